/* The section "objects". */
#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/sluice_labels.h"
#include "cli/apply/record.h"
#include "cli/apply/trials.h"
#include "cli/common/folder.h"
#include "cli/common/rollout.h"
#include "cli/remote/remote.h"
#include "core/base/clock.h"
#include "protocol/applied_label.h"
#include "protocol/text/hex.h"

#define COMPARE_BYTES  (UINT64_C(8) << 20)
#define TYPE_BYTES_MAX 255U
#define MARK_DIGITS    32U

struct local_value {
    int fd; /* -1: the entry has the value */
    uint64_t size;
};

static void close_value(const struct local_value *value)
{
    if (value->fd >= 0)
        (void)close(value->fd);
}

static bool is_folder(const struct site *site, const struct site_entry *entry)
{
    char *path = site_text(entry->fields, "file") == NULL ? NULL : site_path(site, site_text(entry->fields, "file"));
    const bool found = path != NULL && cli_is_folder(path);
    free(path);
    return found;
}

/* The caller closes it, also after a failure. */
static int open_value(const struct site *site, const struct site_entry *entry, struct local_value *out)
{
    struct stat about = {0};
    *out = (struct local_value){.fd = -1, .size = entry->content.size};
    if (site_text(entry->fields, "file") == NULL)
        return CLI_OK;
    char *path = site_path(site, site_text(entry->fields, "file"));
    char error[CLI_FOLDER_ERROR_BYTES] = "";
    out->fd = cli_is_folder(path) ? cli_folder_pack(path, site->private_files, error)
                                  : open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (error[0] != '\0') {
        free(path);
        return site_error(entry->fields, "file", "%s", error);
    }
    const char *why = out->fd < 0 || fstat(out->fd, &about) != 0         ? strerror(errno)
                      : !S_ISREG(about.st_mode)                          ? "it is not a regular file"
                      : (uint64_t)about.st_size > SLUICE_LARGE_BYTES_MAX ? "it is over the limit of 16 GiB"
                                                                         : NULL;
    const int code = why == NULL ? CLI_OK : site_error(entry->fields, "file", "%s: %s", path, why);
    out->size = (uint64_t)about.st_size;
    free(path);
    return code;
}

static int read_labels(const struct site_entry *entry, struct sluice_labels *out)
{
    json_t *labels = json_object_get(entry->fields, "labels"), *value;
    const char *name;
    if (labels != NULL && !json_is_object(labels))
        return site_error(entry->fields, "labels", "labels must be a mapping, such as {stage: test}");
    int code = CLI_OK;
    json_object_foreach(labels, name, value)
    {
        const char *text = json_string_value(value), *why = "expected a text as its value";
        if (text != NULL)
            why = sluice_labels_add(out, &(struct sluice_label){name, strlen(name), text, strlen(text)});
        if (why != NULL)
            code = site_error(labels, name, "label %s: %s", name, why);
    }
    return code;
}

/* With 15 digits if those keep every number, so that 0.8 is not stored as 0.80000000000000004. */
static void write_json(const json_t *value, struct bytes *out)
{
    const size_t flags = JSON_ENCODE_ANY | JSON_COMPACT;
    char *brief = cli_must(json_dumps(value, flags | JSON_REAL_PRECISION(15))),
         *exact = cli_must(json_dumps(value, flags));
    json_auto_t *again = json_loads(brief, JSON_DECODE_ANY, NULL);
    cli_must_status(bytes_printf(out, "%s", json_equal(again, value) ? brief : exact));
    free(brief);
    free(exact);
}

static const char *type_of(const struct site *site, const struct site_entry *entry)
{
    if (site_text(entry->fields, "content_type") != NULL)
        return site_text(entry->fields, "content_type");
    if (is_folder(site, entry))
        return FOLDER_CONTENT_TYPE;
    if (site_text(entry->fields, "file") != NULL)
        return cli_content_type(site_text(entry->fields, "file"));
    return site_text(entry->fields, "value") != NULL ? "text/plain" : "application/json";
}

static bool is_media_type(const char *text)
{
    const size_t size = strlen(text);
    for (size_t i = 0; i < size; i++)
        if (text[i] < ' ' || text[i] > '~')
            return false;
    return size <= TYPE_BYTES_MAX && strchr(text, '/') != NULL && text[0] != ' ' && text[size - 1] != ' ';
}

static int read_object(struct site *site, struct site_entry *entry)
{
    const json_t *given = json_object_get(entry->fields, "value");
    struct sluice_labels labels = {0};
    struct local_value value;
    const bool known = site_allow(entry->fields, "file, value, content_type, labels") == CLI_OK;
    int code = site_expect_texts(entry->fields, "file, content_type") | !known;
    code |= read_labels(entry, &labels);
    if (known && ((given == NULL) == (json_object_get(entry->fields, "file") == NULL) || json_is_null(given)))
        code = site_error(NULL, NULL, "expected either a file or a value");
    if (!is_media_type(type_of(site, entry)))
        code =
            site_error(entry->fields, "content_type", "expected a media type of at most 255 bytes, such as image/png");
    if (json_is_string(given))
        cli_must_status(bytes_append(&entry->content, json_string_value(given), json_string_length(given)));
    else if (given != NULL)
        write_json(given, &entry->content);
    entry->wanted = cli_must(json_pack("{s:s, s:s}", "content_type", type_of(site, entry), "labels", labels.text));
    entry->preview = cli_must(json_object());
    if (is_folder(site, entry)) /* the plan packs it */
        return code;
    code |= open_value(site, entry, &value);
    close_value(&value);
    return code;
}

/* The store keeps no digest, so this reads the value up to its first difference. Returns an errno value. */
static int compare_value(struct remote *remote, const struct site_entry *entry, const struct local_value *value,
                         const struct remote_object *object, bool *same)
{
    uint8_t *stored = cli_must(malloc(2 * COMPARE_BYTES)), *local = stored + COMPARE_BYTES;
    int error = 0;
    *same = object->size == value->size && object->encoding == NULL;
    for (uint64_t at = 0; *same && at < value->size; at += COMPARE_BYTES) {
        const size_t size = MIN(COMPARE_BYTES, value->size - at);
        error = remote_read(remote, entry->name, object, at, size, stored);
        *same = error == 0 && (value->fd < 0 || pread(value->fd, local, size, (off_t)at) == (ssize_t)size) &&
                memcmp(stored, value->fd < 0 ? entry->content.data + at : local, size) == 0;
    }
    free(stored);
    return error;
}

/* The type and the labels of a stored object, in the form of entry->wanted. */
static json_t *metadata_of(const struct remote_object *object)
{
    char *labels = cli_must(strdup(object->labels != NULL ? object->labels : ""));
    const size_t size = rollout_labels_remove(labels);
    json_t *metadata = cli_must(
        json_pack("{s:s, s:s%}", "content_type", object->type != NULL ? object->type : "", "labels", labels, size));
    free(labels);
    return metadata;
}

static void compare_metadata(struct site_entry *entry, const json_t *stored, const char *name)
{
    if (json_object_get(entry->fields, name) != NULL &&
        !json_equal(json_object_get(stored, name), json_object_get(entry->wanted, name)))
        site_change(entry, "%s: changed", name);
}

/* A pool that is created again numbers its versions from the start, so this has the timestamp too. */
static json_t *version_text(const struct remote_object *object)
{
    return cli_must(
        json_sprintf("%llu@%llu", (unsigned long long)object->version, (unsigned long long)object->time_ns));
}

static bool is_as_applied(const struct site *site, const struct site_entry *entry, const struct remote_object *object)
{
    json_auto_t *version = version_text(object);
    return json_equal(version, json_object_get(record_find(site, &site_objects, entry->name), "written"));
}

/* Of a value with its type and labels: the stored one, or without `object` the one that the file declares. NULL: it
 * cannot be read. */
static json_t *digest_of(struct remote *remote, const struct site_entry *entry, const struct local_value *value,
                         const struct remote_object *object)
{
    json_auto_t *described = object != NULL ? metadata_of(object) : json_incref(entry->wanted);
    uint8_t *part = cli_must(malloc(COMPARE_BYTES)), digest[EVP_MAX_MD_SIZE];
    char *metadata = cli_must(json_dumps(described, JSON_COMPACT)), text[2 * EVP_MAX_MD_SIZE + 1];
    const uint64_t total = object != NULL ? object->size : value->size;
    unsigned digest_size = 0;
    EVP_MD_CTX *context = cli_must(EVP_MD_CTX_new());
    bool good = EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1 &&
                EVP_DigestUpdate(context, metadata, strlen(metadata)) == 1;
    for (uint64_t at = 0; good && at < total; at += COMPARE_BYTES) {
        const size_t size = MIN(COMPARE_BYTES, total - at);
        if (object != NULL)
            good = remote_read(remote, entry->name, object, at, size, part) == 0;
        else if (value->fd >= 0)
            good = pread(value->fd, part, size, (off_t)at) == (ssize_t)size;
        else
            memcpy(part, entry->content.data + at, size);
        good = good && EVP_DigestUpdate(context, part, size) == 1;
    }
    good = good && EVP_DigestFinal_ex(context, digest, &digest_size) == 1;
    if (good)
        hex_write(digest, digest_size, text);
    EVP_MD_CTX_free(context);
    free(metadata);
    free(part);
    return good ? cli_must(json_string(text)) : NULL;
}

/* Has a run of any site file written this version? To tell, this downloads it. */
static bool is_marked(struct remote *remote, const struct site_entry *entry, const struct remote_object *object)
{
    struct sluice_label mark;
    if (object->labels == NULL || !sluice_labels_find(object->labels, strlen(object->labels), APPLIED_LABEL, &mark))
        return false;
    json_auto_t *digest = object->encoding == NULL ? digest_of(remote, entry, NULL, object) : NULL;
    return digest != NULL && mark.value_size == MARK_DIGITS &&
           memcmp(mark.value, json_string_value(digest), MARK_DIGITS) == 0;
}

/* Another's value gives way only to an entry that is known to have changed since the last run. */
static void plan_overwrite(const struct site *site, struct remote *remote, struct site_entry *entry,
                           const struct remote_object *object)
{
    const json_t *before = json_object_get(record_find(site, &site_objects, entry->name), "digest");
    char time[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(object->time_ns, time);
    if (is_as_applied(site, entry, object) || (before == NULL && is_marked(remote, entry, object))) {
        entry->replaced = (typeof(entry->replaced)){object->version, object->epoch};
    } else if (before != NULL && !json_equal(before, entry->digest)) {
        entry->replaced = (typeof(entry->replaced)){object->version, object->epoch};
        (void)site_error(NULL, NULL,
                         "warning: it was edited since it was applied; this overwrites its version %llu of %s",
                         (unsigned long long)object->version, time);
    } else {
        json_array_clear(entry->changes);
        (void)site_error(NULL, NULL, "warning: %s; to get the file's value, delete the object and apply again",
                         before != NULL ? "it was edited since it was applied, and stays so"
                                        : "no site file is known to have written it, so it stays as it is");
    }
}

int site_inspect_leftover_object(struct site *site, struct site_entry *entry)
{
    struct remote remote = {.common = &site->common};
    struct remote_object object = {0};
    char tag[REMOTE_TAG_BYTES];
    const int error = remote_stat(&remote, entry->name, 0, 0, &object);
    remote_object_tag(&object, tag);
    entry->current = error == 0 ? cli_must(json_string(tag)) : NULL;
    entry->stays = is_as_applied(site, entry, &object) ? NULL : "it stays, because it was edited since it was applied";
    remote_object_free(&object);
    return remote_exit_code(&remote, error == ENOENT || error == ESTALE ? 0 : error);
}

static int plan_object(struct site *site, struct site_entry *entry)
{
    struct remote remote = {.common = &site->common};
    struct remote_object object = {0};
    struct local_value value;
    char size[CLI_NUMBER_BYTES];
    bool same = false;
    int error = open_value(site, entry, &value) == CLI_OK ? remote_stat(&remote, entry->name, 0, 0, &object) : EIO;
    if (error == 0) {
        entry->current = json_true();
        json_auto_t *stored = metadata_of(&object);
        compare_metadata(entry, stored, "content_type");
        compare_metadata(entry, stored, "labels");
        error = compare_value(&remote, entry, &value, &object, &same);
    }
    cli_size_text(value.size, size);
    if (!same)
        site_change(entry, "value: %s", size);
    const bool known = error == 0 || error == ENOENT || error == ESTALE;
    entry->digest = known ? digest_of(NULL, entry, &value, NULL) : NULL;
    if (!site_changes(entry))
        entry->written = version_text(&object);
    else if (known && entry->current != NULL)
        plan_overwrite(site, &remote, entry, &object);
    else if (known && record_find(site, &site_objects, entry->name) != NULL)
        (void)site_error(NULL, NULL,
                         "warning: it was deleted or has expired since it was applied; this creates it again");
    remote_object_free(&object);
    close_value(&value);
    return remote_exit_code(&remote, error == ENOENT || error == ESTALE ? 0 : error);
}

int site_upload_object(struct site *site, struct site_entry *entry)
{
    struct remote remote = {.common = &site->common};
    const struct remote_write write = {.key = entry->name};
    struct remote_upload *upload = &entry->trial->upload;
    struct local_value value;
    int code = open_value(site, entry, &value);
    while (code == CLI_OK && upload->offset < value.size)
        code = remote_exit_code(&remote,
                                remote_upload_part(&remote, &write, upload,
                                                   value.fd < 0 ? entry->content.data + upload->offset : NULL, value.fd,
                                                   MIN(value.size - upload->offset, REMOTE_PLAIN_BYTES)));
    close_value(&value);
    return code;
}

/* The declared labels and the mark. If those fill the limits, only the record knows the version. */
static struct sluice_labels marked_labels(const struct site_entry *entry)
{
    const char *declared = site_text(entry->wanted, "labels");
    struct sluice_labels plain = {0};
    (void)sluice_labels_read(declared, strlen(declared), &plain);
    struct sluice_labels marked = plain;
    const struct sluice_label mark = {APPLIED_LABEL, strlen(APPLIED_LABEL), json_string_value(entry->digest),
                                      MARK_DIGITS};
    return entry->digest != NULL && sluice_labels_add(&marked, &mark) == NULL ? marked : plain;
}

static int apply_object(struct site *site, struct site_entry *entry)
{
    struct remote remote = {.common = &site->common};
    struct sluice_labels labels = marked_labels(entry);
    if (entry->trial != NULL && entry->current != NULL)
        rollout_label_add(&labels, entry->trial->rollout_ns);
    const struct remote_object metadata = {.type = (char *)site_text(entry->wanted, "content_type"),
                                           .labels = labels.size > 0 ? labels.text : NULL};
    const struct remote_object replaced = {.version = entry->replaced.version, .epoch = entry->replaced.epoch};
    const struct remote_write write = {
        .key = entry->name, .facts = &metadata, .if_match = replaced.version != 0 ? &replaced : NULL};
    struct remote_object written = {0};
    struct local_value value = {.fd = -1};
    const bool is_uploaded = entry->trial != NULL && entry->trial->upload.id[0] != '\0';
    int code = is_uploaded ? CLI_OK : open_value(site, entry, &value);
    const int error = code != CLI_OK  ? 0
                      : is_uploaded   ? remote_upload_commit(&remote, &write, &entry->trial->upload, &written)
                      : value.fd >= 0 ? remote_put_file(&remote, &write, NULL, value.fd, value.size, &written)
                                      : remote_put(&remote, &write, cli_text(&entry->content), value.size, &written);
    if (error == ECANCELED)
        code = site_error(NULL, NULL, "it has changed during this run, and stays so; apply again");
    else if (error == ENOENT && is_uploaded)
        code = site_error(NULL, NULL, "its upload has expired");
    else if (error != 0)
        code = remote_exit_code(&remote, error);
    if (code == CLI_OK)
        entry->written = version_text(&written);
    trials_end(site, entry, code == CLI_UNAVAILABLE);
    remote_object_free(&written);
    close_value(&value);
    return code;
}

const struct site_section site_objects = {.name = "objects",
                                          .kind = "object",
                                          .is_path = true,
                                          .has_file = true,
                                          .read = read_object,
                                          .plan = plan_object,
                                          .apply = apply_object};
