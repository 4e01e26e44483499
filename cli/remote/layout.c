#include "cli/remote/layout.h"

#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "protocol/text/hex.h"

#define STEM_BYTES  200u
#define HASH_DIGITS 32u
#define PERMISSIONS 07777u

mode_t layout_kind(const struct remote_object *object)
{
    if (object->encoding == NULL && object->size == 0 && strcmp(object->type, LAYOUT_FOLDER_TYPE) == 0)
        return S_IFDIR;
    bool fits = object->encoding == NULL && object->size > 0 && object->size < PATH_MAX;
    return fits && strcmp(object->type, LAYOUT_LINK_TYPE) == 0 ? S_IFLNK : S_IFREG;
}

struct layout_attributes layout_defaults(mode_t kind)
{
    const mode_t permissions = kind == S_IFDIR ? 0755 : kind == S_IFLNK ? 0777 : 0644;
    return (struct layout_attributes){.mode = kind | permissions, .uid = LAYOUT_NO_OWNER, .gid = LAYOUT_NO_OWNER};
}

/* --- Labels --- */

/* Reads 1 to 18 digits, which cannot overflow. */
static bool parse_digits(const char *text, size_t size, unsigned base, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < size; i++) {
        if (text[i] < '0' || text[i] >= (char)('0' + base))
            return false;
        *out = *out * base + (uint64_t)(text[i] - '0');
    }
    return size > 0 && size <= 18;
}

bool layout_find_label(const struct remote_object *object, const char *name, struct sluice_label *out)
{
    return object->labels != NULL && sluice_labels_find(object->labels, strlen(object->labels), name, out);
}

static bool find_number(const struct remote_object *object, const char *name, unsigned base, uint64_t *out)
{
    struct sluice_label label;
    return layout_find_label(object, name, &label) && parse_digits(label.value, label.value_size, base, out);
}

/* Decimal seconds, with a sign before 1970. */
static bool parse_time(const char *text, size_t size, struct timespec *out)
{
    const size_t sign = size > 0 && text[0] == '-';
    const char *dot = memchr(text, '.', size);
    const size_t whole = dot != NULL ? (size_t)(dot - text) : size, decimals = dot != NULL ? size - whole - 1 : 0;
    uint64_t seconds, nanoseconds = 0;
    if (!parse_digits(text + sign, whole - sign, 10, &seconds) || decimals > 9 ||
        (dot != NULL && !parse_digits(dot + 1, decimals, 10, &nanoseconds)))
        return false;
    for (size_t i = decimals; i < 9; i++)
        nanoseconds *= 10;
    const bool borrows = sign != 0 && nanoseconds != 0;
    out->tv_sec = sign != 0 ? -(time_t)seconds - borrows : (time_t)seconds;
    out->tv_nsec = (long)(borrows ? NS_PER_S - nanoseconds : nanoseconds);
    return true;
}

struct layout_attributes layout_attributes_of(const struct remote_object *object)
{
    const mode_t kind = layout_kind(object);
    struct layout_attributes attributes = layout_defaults(kind);
    struct sluice_label label;
    uint64_t number;
    if (kind != S_IFLNK && find_number(object, "fs.mode", 8, &number) && number <= PERMISSIONS)
        attributes.mode = kind | (mode_t)number;
    if (find_number(object, "fs.uid", 10, &number) && number < LAYOUT_NO_OWNER)
        attributes.uid = (uint32_t)number;
    if (find_number(object, "fs.gid", 10, &number) && number < LAYOUT_NO_OWNER)
        attributes.gid = (uint32_t)number;
    /* An API client's append inherits the labels, and must still move the mtime. */
    if (!find_number(object, "fs.size", 10, &number) || number != object->size ||
        !layout_find_label(object, "fs.mtime", &label) || !parse_time(label.value, label.value_size, &attributes.mtime))
        attributes.mtime = (struct timespec){(time_t)(object->time_ns / NS_PER_S), (long)(object->time_ns % NS_PER_S)};
    return attributes;
}

static const char *add_label(struct sluice_labels *labels, const char *name, const char *value, size_t value_size)
{
    return sluice_labels_add(labels, &(struct sluice_label){name, strlen(name), value, value_size});
}

static void copy_labels_except(const struct remote_object *object, const char *const *names, struct sluice_labels *out)
{
    const size_t size = object->labels != NULL ? strlen(object->labels) : 0;
    struct sluice_label label;
    out->size = 0;
    for (size_t offset = 0; size > 0 && sluice_labels_next(object->labels, size, &offset, &label);) {
        const char *const *name = names;
        while (*name != NULL && (strlen(*name) != label.name_size || memcmp(*name, label.name, label.name_size) != 0))
            name++;
        if (*name == NULL)
            (void)sluice_labels_add(out, &label);
    }
}

static void replace_labels(struct remote_object *object, const struct sluice_labels *labels)
{
    free(object->labels);
    object->labels = labels->size > 0 ? cli_must(strdup(labels->text)) : NULL;
}

const char *layout_set_label(struct remote_object *object, const char *name, const char *value, size_t value_size)
{
    struct sluice_labels labels;
    copy_labels_except(object, (const char *const[]){name, NULL}, &labels);
    const char *why = value != NULL ? add_label(&labels, name, value, value_size) : NULL;
    if (why == NULL)
        replace_labels(object, &labels);
    return why;
}

static bool add_number(struct sluice_labels *labels, const char *name, uint64_t number, bool octal)
{
    char text[CLI_NUMBER_BYTES];
    int size = snprintf(text, sizeof(text), octal ? "%llo" : "%llu", (unsigned long long)number);
    return add_label(labels, name, text, (size_t)size) == NULL;
}

static bool add_time(struct sluice_labels *labels, struct timespec time)
{
    char text[2 * CLI_NUMBER_BYTES];
    const bool negative = time.tv_sec < 0, borrows = negative && time.tv_nsec != 0;
    const unsigned long long seconds = (unsigned long long)time.tv_sec;
    int size =
        snprintf(text, sizeof(text), "%s%llu.%09ld", negative ? "-" : "", negative ? 0 - seconds - borrows : seconds,
                 borrows ? (long)NS_PER_S - time.tv_nsec : time.tv_nsec);
    return add_label(labels, "fs.mtime", text, (size_t)size) == NULL;
}

bool layout_store_attributes(struct remote_object *object, const struct layout_attributes *attributes, uint64_t size)
{
    struct sluice_labels labels;
    copy_labels_except(object, (const char *const[]){"fs.mode", "fs.uid", "fs.gid", "fs.mtime", "fs.size", NULL},
                       &labels);
    if ((attributes->mode != layout_defaults(attributes->mode & S_IFMT).mode &&
         !add_number(&labels, "fs.mode", attributes->mode & PERMISSIONS, true)) ||
        (attributes->uid != LAYOUT_NO_OWNER && !add_number(&labels, "fs.uid", attributes->uid, false)) ||
        (attributes->gid != LAYOUT_NO_OWNER && !add_number(&labels, "fs.gid", attributes->gid, false)))
        return false;
    struct sluice_labels timed = labels;
    bool fits = add_time(&timed, attributes->mtime) && add_number(&timed, "fs.size", size, false);
    replace_labels(object, fits ? &timed : &labels);
    return true;
}

/* --- Names --- */

char *path_join(const char *folder, const char *name)
{
    const size_t length = strlen(folder);
    char *path = NULL;
    const bool bare = length == 0 || folder[length - 1] == '/';
    return cli_must(asprintf(&path, "%s%s%s", folder, bare ? "" : "/", name) < 0 ? NULL : path);
}

static bool is(const char *segment, size_t size, const char *name)
{
    return size == strlen(name) && memcmp(segment, name, size) == 0;
}

void layout_name(const char *segment, size_t size, bool top, char out[NAME_MAX + 1])
{
    const bool plain =
        size <= NAME_MAX && !is(segment, size, LAYOUT_OWN_OBJECT) && !(top && is(segment, size, LAYOUT_PAST));
    size_t stem = plain || size < STEM_BYTES ? size : STEM_BYTES;
    while (stem > 1 && stem < size && (segment[stem] & 0xc0) == 0x80) /* inside a character */
        stem--;
    memcpy(out, segment, stem);
    out[stem] = '\0';
    if (plain)
        return;
    unsigned char hash[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)segment, size, hash);
    out[stem++] = '~';
    hex_write(hash, HASH_DIGITS / 2, out + stem);
    out[stem + HASH_DIGITS] = '\0';
}

size_t layout_alias_stem(const char *name)
{
    const char *tilde = strrchr(name, '~');
    bool hashed =
        tilde != NULL && strlen(tilde + 1) == HASH_DIGITS && strspn(tilde + 1, "0123456789abcdef") == HASH_DIGITS;
    return hashed ? (size_t)(tilde - name) : 0;
}
