#include "protocol/lambda/files/bundle.h"

#include <jansson.h>
#include <patchlevel.h> /* of Python */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <zip.h>

#include "protocol/lambda/graph/stages.h"
#include "protocol/text/bom.h"

#define COUNT(array)       (sizeof(array) / sizeof((array)[0]))
#define TEXT(token)        #token
#define NUMBER_TEXT(macro) TEXT(macro)

const char bundle_python[] = "3." NUMBER_TEXT(PY_MINOR_VERSION);

bool bundle_fail(char error[BUNDLE_ERROR_BYTES], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error, BUNDLE_ERROR_BYTES, format, arguments);
    va_end(arguments);
    return false;
}

bool bundle_is(const void *data, size_t size)
{
    return size >= 4 && (memcmp(data, "PK\003\004", 4) == 0 || memcmp(data, "PK\005\006", 4) == 0);
}

/* --- Names --- */

static bool stays_inside(const char *path)
{
    for (const char *part = path;; part += strcspn(part, "/") + 1) {
        size_t size = strcspn(part, "/");
        if (size <= 2 && strspn(part, ".") == size)
            return false;
        if (part[size] == '\0')
            return true;
    }
}

enum bundle_entry bundle_entry_name(struct zip *zip, uint64_t index, size_t skip, char out[BUNDLE_NAME_BYTES])
{
    const char *name = zip_get_name(zip, index, ZIP_FL_ENC_GUESS);
    name = name == NULL ? "" : strncmp(name, "./", 2) == 0 && name[2] != '\0' ? name + 2 : name;
    if (snprintf(out, BUNDLE_NAME_BYTES, "%s", name) >= (int)BUNDLE_NAME_BYTES)
        return BUNDLE_ENTRY_UNSAFE;
    for (char *at = out; (at = strchr(at, '\\')) != NULL;) /* as some Windows tools write them */
        *at = '/';
    const char *slash = strrchr(out, '/'), *last = slash == NULL ? out : slash + 1;
    if ((slash != NULL && *last == '\0') || strncmp(out, "__MACOSX/", 9) == 0 || strcmp(last, ".DS_Store") == 0)
        return BUNDLE_ENTRY_IGNORED;
    if (!stays_inside(out) || strlen(out) <= skip)
        return BUNDLE_ENTRY_UNSAFE;
    memmove(out, out + skip, strlen(out + skip) + 1);
    return BUNDLE_ENTRY_FILE;
}

static size_t common_folder(zip_t *zip, uint64_t count)
{
    char first[BUNDLE_NAME_BYTES], name[BUNDLE_NAME_BYTES];
    size_t size = 0;
    for (uint64_t i = 0; i < count; i++) {
        if (bundle_entry_name(zip, i, 0, name) != BUNDLE_ENTRY_FILE)
            continue;
        const char *slash = strchr(name, '/');
        if (slash == NULL || (size != 0 && strncmp(name, first, size) != 0))
            return 0;
        size = (size_t)(slash - name) + 1;
        memcpy(first, name, size);
    }
    return size;
}

/* --- The manifest --- */

static bool is_among(const char *name, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(names[i], name) == 0)
            return true;
    return false;
}

bool bundle_is_upload_field(const char *name)
{
    static const char *const own[] = {"entry", "environment", "exclude", "platform"};
    return !is_among(name, own, COUNT(own));
}

static json_t *parse_object(const char *file, const char *text, size_t size, char error[BUNDLE_ERROR_BYTES])
{
    json_error_t where;
    json_t *document = bom_json_load(text, size, JSON_REJECT_DUPLICATES, &where);
    if (json_is_object(document))
        return document;
    if (document == NULL)
        (void)bundle_fail(error, "%s is not valid JSON: line %d, column %d: %s", file, where.line, where.column,
                          where.text);
    else
        (void)bundle_fail(error, "%s must hold a JSON object", file);
    json_decref(document);
    return NULL;
}

static bool is_word(const json_t *value, const char *others)
{
    const char *text = json_string_value(value);
    for (const char *at = text; at != NULL && *at != '\0'; at++)
        if (!(*at >= 'a' && *at <= 'z') && !(*at >= 'A' && *at <= 'Z') && !(*at >= '0' && *at <= '9') &&
            (at == text || strchr(others, *at) == NULL))
            return false;
    return text != NULL && text[0] != '\0' && strlen(text) <= 255;
}

static bool is_version(const json_t *value, char major)
{
    const char *text = json_string_value(value);
    return text != NULL && strlen(text) >= 3 && strlen(text) <= 4 && text[0] == major && text[1] == '.' &&
           strspn(text + 2, "0123456789") == strlen(text + 2);
}

static bool is_platform(json_t *platform)
{
    const char *name;
    json_t *value;
    json_object_foreach(platform, name, value)
    {
        if (!(strcmp(name, "python") == 0  ? is_version(value, '3')
              : strcmp(name, "glibc") == 0 ? is_version(value, '2')
                                           : strcmp(name, "machine") == 0 && is_word(value, "_")))
            return false;
    }
    return json_is_object(platform);
}

static bool is_text_list(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!json_is_string(json_array_get(list, i)))
            return false;
    return json_is_array(list);
}

/* NULL, or the rest of a sentence that begins with the member's name. */
static const char *member_error(const char *name, json_t *value)
{
    static const char *const of_one_upload[] = {
        "object",       "from",       "to",       "in_order",        "pins",
        "canary",       "signature",  "identity", "bundle_defaults", "backfilled",
        "renamed_from", "first_name", "replace",  STAGES_LEARNED,    "skip_backlog"};
    const char *text = json_string_value(value);
    if (is_among(name, of_one_upload, COUNT(of_one_upload)))
        return "belongs to one upload; give it on the command line or in the request's manifest";
    if (strcmp(name, "name") == 0 && text == NULL)
        return "must be a string";
    if (strcmp(name, "entry") == 0 &&
        (text == NULL || strlen(text) >= BUNDLE_NAME_BYTES || !stays_inside(text + (strncmp(text, "./", 2) ? 0 : 2))))
        return "must be the path of a file inside the bundle, such as \"main.py\"";
    if (strcmp(name, "environment") == 0 && !is_word(value, "_-."))
        return "must be a name of letters, digits and _ - . and not a path";
    if (strcmp(name, "exclude") == 0 && !is_text_list(value))
        return "must be a list of patterns, such as [\"tests\", \"*.ipynb\"]";
    if (strcmp(name, "platform") == 0 && !is_platform(value))
        return "must be like {\"python\": \"3.11\", \"machine\": \"x86_64\", \"glibc\": \"2.36\"}";
    return NULL;
}

json_t *bundle_manifest_parse(const char *text, size_t size, char error[BUNDLE_ERROR_BYTES])
{
    const char *name;
    json_t *value, *manifest = parse_object(BUNDLE_MANIFEST, text, size, error);
    json_object_foreach(manifest, name, value)
    {
        const char *why = member_error(name, value);
        if (why != NULL) {
            (void)bundle_fail(error, BUNDLE_MANIFEST ": \"%s\" %s", name, why);
            json_decref(manifest);
            return NULL;
        }
    }
    return manifest;
}

/* --- The archive --- */

static bool read_lock(struct bundle *self, char error[BUNDLE_ERROR_BYTES])
{
    const json_t *wheels = json_object_get(self->lock, "wheels");
    size_t count = json_array_size(wheels);
    if (json_integer_value(json_object_get(self->lock, "format")) != BUNDLE_LOCK_FORMAT ||
        (wheels != NULL && (!json_is_array(wheels) || !is_version(json_object_get(self->lock, "python"), '3'))))
        return bundle_fail(error, BUNDLE_LOCK " has an unknown format; upload the folder with sluice lambda put");
    if (count > WHEELS_COUNT_MAX)
        return bundle_fail(error, BUNDLE_LOCK " lists %zu wheels; the limit is %u", count, WHEELS_COUNT_MAX);
    self->wheels = calloc(count + 1, sizeof(*self->wheels));
    if (self->wheels == NULL)
        return bundle_fail(error, "no memory for " BUNDLE_LOCK);
    for (; self->wheel_count < count; self->wheel_count++) {
        const json_t *item = json_array_get(wheels, self->wheel_count), *name = json_object_get(item, "name");
        struct wheel *wheel = &self->wheels[self->wheel_count];
        *wheel = (struct wheel){.name = json_string_value(name),
                                .sha256 = json_string_value(json_object_get(item, "sha256")),
                                .size = (uint64_t)json_integer_value(json_object_get(item, "size"))};
        if (!is_word(name, "_-.+!") || wheel->sha256 == NULL || strlen(wheel->sha256) != 64 ||
            strspn(wheel->sha256, "0123456789abcdef") != 64 || wheel->size == 0 || wheel->size > WHEELS_BYTES_MAX)
            return bundle_fail(error, BUNDLE_LOCK ": wheel %zu needs a name, a sha256 and a size of at most 2 GiB",
                               self->wheel_count + 1);
    }
    return true;
}

static bool read_document(struct bundle *self, uint64_t index, const char *name, char error[BUNDLE_ERROR_BYTES])
{
    bool is_lock = strcmp(name, BUNDLE_LOCK) == 0;
    json_t **document = is_lock ? &self->lock : &self->manifest;
    if (*document != NULL)
        return bundle_fail(error, "the bundle has %s twice", name);
    char *text = malloc(BUNDLE_DOCUMENT_BYTES_MAX + 1);
    if (text == NULL)
        return bundle_fail(error, "no memory for %s", name);
    zip_file_t *file = zip_fopen_index(self->zip, index, 0);
    zip_int64_t size = file == NULL ? -1 : zip_fread(file, text, BUNDLE_DOCUMENT_BYTES_MAX + 1);
    if (size < 0)
        (void)bundle_fail(error, "%s cannot be unpacked: %s", name,
                          file == NULL ? zip_strerror(self->zip) : zip_file_strerror(file));
    else if (size > BUNDLE_DOCUMENT_BYTES_MAX)
        (void)bundle_fail(error, "%s is larger than the limit of %u KiB", name, BUNDLE_DOCUMENT_BYTES_MAX >> 10);
    else
        *document =
            is_lock ? parse_object(name, text, (size_t)size, error) : bundle_manifest_parse(text, (size_t)size, error);
    if (file != NULL)
        (void)zip_fclose(file);
    free(text);
    return *document != NULL && (!is_lock || read_lock(self, error));
}

static bool read_entries(struct bundle *self, char error[BUNDLE_ERROR_BYTES])
{
    static const char *const special[] = {BUNDLE_MANIFEST, BUNDLE_LOCK, "requirements.txt", "pyproject.toml"};
    char name[BUNDLE_NAME_BYTES];
    uint64_t count = (uint64_t)zip_get_num_entries(self->zip, 0);
    if (count > BUNDLE_FILES_MAX)
        return bundle_fail(error, "the bundle has more than the limit of %u files and folders", BUNDLE_FILES_MAX);
    self->skip = common_folder(self->zip, count);
    for (uint64_t i = 0; i < count; i++) {
        if (bundle_entry_name(self->zip, i, self->skip, name) != BUNDLE_ENTRY_FILE)
            continue;
        for (size_t k = 0; k < COUNT(special); k++)
            if (strcasecmp(name, special[k]) == 0 && strcmp(name, special[k]) != 0)
                return bundle_fail(error, "%s would be ignored; rename it to %s", name, special[k]);
        if (is_among(name, special, 2) && !read_document(self, i, name, error))
            return false;
    }
    self->manifest = self->manifest != NULL ? self->manifest : json_object();
    return self->manifest != NULL || bundle_fail(error, "no memory for the bundle");
}

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) > strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* 0: it cannot be the entry. The entry is the only file of the highest rank. */
static unsigned entry_rank(const char *name, const char *wanted)
{
    static const char *const usual[] = {"main.py", "lambda.py", "lambda.so"};
    if (wanted != NULL)
        return strcmp(name, wanted) == 0;
    if (is_among(name, usual, COUNT(usual)))
        return 2;
    return strchr(name, '/') == NULL && (ends_with(name, ".py") || ends_with(name, ".so"));
}

static bool find_entry(struct bundle *self, char error[BUNDLE_ERROR_BYTES])
{
    const char *wanted = json_string_value(json_object_get(self->manifest, "entry"));
    char name[BUNDLE_NAME_BYTES];
    unsigned best = 0, equals = 0, libraries = 0;
    wanted = wanted != NULL && strncmp(wanted, "./", 2) == 0 ? wanted + 2 : wanted;
    if (wanted != NULL && !ends_with(wanted, ".py") && !ends_with(wanted, ".so"))
        return bundle_fail(error, "the entry %s is neither a .py file nor a compiled .so file", wanted);
    for (uint64_t i = 0; i < (uint64_t)zip_get_num_entries(self->zip, 0); i++) {
        if (bundle_entry_name(self->zip, i, self->skip, name) != BUNDLE_ENTRY_FILE)
            continue;
        unsigned rank = entry_rank(name, wanted);
        libraries += ends_with(name, ".so") || strstr(name, ".so.") != NULL;
        if (rank == 0 || rank < best)
            continue;
        equals = rank > best ? 1 : equals + 1;
        best = rank;
        memcpy(self->entry, name, strlen(name) + 1);
    }
    if (wanted != NULL && equals == 0)
        return bundle_fail(error, "the entry %s is not in the bundle", wanted);
    if (wanted == NULL && equals != 1)
        return bundle_fail(error,
                           "the bundle has %s at its top; say which file to load with \"entry\" in " BUNDLE_MANIFEST,
                           equals == 0 ? "no .py or .so file" : "several .py or .so files");
    self->python = ends_with(self->entry, ".py");
    self->libraries = !self->python && libraries > 1;
    return self->python || json_object_get(self->manifest, "environment") == NULL ||
           bundle_fail(error, "an environment holds Python packages, and the entry %s is not Python", self->entry);
}

const char *bundle_inprocess_error(bool python, bool libraries)
{
    if (python)
        return "a Python bundle needs the isolation \"process\": lambdas in the node's process share one interpreter, "
               "and would get each other's modules and packages";
    if (libraries)
        return "a bundle with several shared libraries needs the isolation \"process\": a process loads one library of "
               "each name, so lambdas in the node's process would get each other's versions";
    return NULL;
}

bool bundle_open(struct bundle *self, const void *data, size_t size, char error[BUNDLE_ERROR_BYTES])
{
    zip_error_t why;
    zip_error_init(&why);
    zip_source_t *source = zip_source_buffer_create(data, size, 0, &why);
    *self = (struct bundle){.zip = source == NULL ? NULL : zip_open_from_source(source, ZIP_RDONLY, &why)};
    if (self->zip == NULL) {
        (void)bundle_fail(error, "this is a zip archive that is corrupt or incomplete: %s", zip_error_strerror(&why));
        zip_source_free(source);
    }
    zip_error_fini(&why);
    if (self->zip != NULL && !(read_entries(self, error) && find_entry(self, error)))
        bundle_close(self);
    return self->zip != NULL;
}

bool bundle_has_packages(const struct bundle *self)
{
    char name[BUNDLE_NAME_BYTES];
    bool found = self->wheel_count > 0 || json_object_get(self->manifest, "environment") != NULL;
    for (int64_t i = 0; !found && i < zip_get_num_entries(self->zip, 0); i++)
        found = bundle_entry_name(self->zip, (uint64_t)i, self->skip, name) == BUNDLE_ENTRY_FILE &&
                strncmp(name, BUNDLE_WHEELS "/", sizeof(BUNDLE_WHEELS)) == 0;
    return found;
}

void bundle_close(struct bundle *self)
{
    if (self->zip != NULL)
        zip_discard(self->zip);
    json_decref(self->manifest);
    json_decref(self->lock);
    free(self->wheels);
    *self = (struct bundle){0};
}

char *bundle_name(const void *data, size_t size)
{
    char error[BUNDLE_ERROR_BYTES];
    struct bundle bundle;
    if (!bundle_is(data, size) || !bundle_open(&bundle, data, size, error))
        return NULL;
    const char *name = json_string_value(json_object_get(bundle.manifest, "name"));
    char *copy = name == NULL ? NULL : strdup(name);
    bundle_close(&bundle);
    return copy;
}
