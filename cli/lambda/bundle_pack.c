/* Packs a folder into a zip archive. The result depends only on the files' names, contents and execute permissions. */
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zip.h>

#include "cli/lambda/bundle.h"
#include "core/base/text.h"

#define ARCHIVE_BYTES_MAX (64u << 20)
#define DEPTH_MAX         32
#define SECRET_BYTES_MAX  (64u << 10)
#define NAMES_SHOWN_MAX   20u
#define DOS_DATE          (1 << 5 | 1) /* 1980-01-01 */

struct packer {
    const struct cli_common *common;
    const char *folder;
    json_t *manifest;
    const struct cli_bundle *bundle;
    zip_t *zip;
    uint64_t files, bytes;
    char largest[BUNDLE_NAME_BYTES];
    uint64_t largest_size;
    bool holds_site; /* or one of its private files */
};

static bool add(struct packer *self, const char *name, zip_source_t *source, bool executable)
{
    zip_int64_t index = source == NULL ? -1 : zip_file_add(self->zip, name, source, ZIP_FL_ENC_UTF_8);
    zip_uint32_t mode = S_IFREG | (executable ? 0755 : 0644);
    if (index < 0)
        zip_source_free(source);
    else if (zip_file_set_dostime(self->zip, (zip_uint64_t)index, 0, DOS_DATE, 0) == 0 &&
             zip_set_file_compression(self->zip, (zip_uint64_t)index, ZIP_CM_DEFLATE, 6) == 0 &&
             zip_file_set_external_attributes(self->zip, (zip_uint64_t)index, 0, ZIP_OPSYS_UNIX, mode << 16) == 0)
        return true;
    cli_complain(self->common, "%s cannot be packed: %s", name, zip_strerror(self->zip));
    return false;
}

static bool add_document(struct packer *self, const char *name, const json_t *document)
{
    char *text = cli_must(json_dumps(document, JSON_INDENT(1)));
    return add(self, name, cli_must(zip_source_buffer(self->zip, text, strlen(text), 1)), false);
}

static bool add_file(struct packer *self, const char *name, const char *path, const struct stat *facts)
{
    const char *why = !S_ISREG(facts->st_mode)  ? "it is not a regular file"
                      : access(path, R_OK) != 0 ? strerror(errno)
                      : !text_utf8_valid(name, strlen(name)) || strchr(name, '\\') != NULL
                          ? "its name is not UTF-8, or has a backslash"
                          : NULL;
    if (why != NULL) {
        cli_complain(self->common, "%s cannot be packed: %s", path, why);
        return false;
    }
    if ((uint64_t)facts->st_size >= self->largest_size) {
        self->largest_size = (uint64_t)facts->st_size;
        (void)snprintf(self->largest, sizeof(self->largest), "%s", name);
    }
    self->bytes += (uint64_t)facts->st_size;
    if (self->bytes <= BUNDLE_UNPACKED_BYTES_MAX)
        return add(self, name, zip_source_file(self->zip, path, 0, -1), (facts->st_mode & S_IXUSR) != 0);
    cli_complain(self->common, "%s holds more than a bundle's limit of 1 GiB; its largest file is %s", self->folder,
                 self->largest);
    return false;
}

/* A pattern with a slash inside or in front applies to the path, and any other one to each name. */
static bool is_excluded(const struct packer *self, const char *name, const char *last)
{
    const json_t *patterns = json_object_get(self->manifest, "exclude");
    bool excluded = last[0] == '.' || strcmp(last, "__pycache__") == 0 || strcmp(name, BUNDLE_MANIFEST) == 0 ||
                    strcmp(name, BUNDLE_LOCK) == 0 || fnmatch(BUNDLE_WHEELS "/*.whl", name, FNM_PATHNAME) == 0;
    for (size_t i = 0; !excluded && i < json_array_size(patterns); i++) {
        char *pattern = cli_must(strdup(json_string_value(json_array_get(patterns, i))));
        size_t size = strlen(pattern), root = strncmp(pattern, "./", 2) == 0 ? 2 : pattern[0] == '/';
        if (size > root && pattern[size - 1] == '/')
            pattern[size - 1] = '\0';
        excluded = fnmatch(pattern + root, strchr(pattern, '/') != NULL ? name : last, FNM_PATHNAME) == 0;
        free(pattern);
    }
    return excluded;
}

bool cli_folder_holds(const char *folder, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof(path), "%s/%s", folder, name) < PATH_MAX && access(path, F_OK) == 0;
}

static bool is_file(const char *path, const struct stat *facts)
{
    struct stat other;
    return path != NULL && stat(path, &other) == 0 && other.st_dev == facts->st_dev && other.st_ino == facts->st_ino;
}

static bool is_private(const struct cli_bundle *bundle, const struct stat *facts)
{
    for (size_t i = 0; i < json_array_size(bundle->private_files); i++)
        if (is_file(json_string_value(json_array_get(bundle->private_files, i)), facts))
            return true;
    return is_file(bundle->secret, facts);
}

static bool matches(const char *name, const char *pattern)
{
    return fnmatch(pattern, name, FNM_EXTMATCH) == 0;
}

static bool declares_secrets(const char *path)
{
    char line[256];
    bool found = false;
    FILE *file = fopen(path, "re");
    while (file != NULL && !found && fgets(line, sizeof(line), file) != NULL)
        found = matches(line, "?(\xef\xbb\xbf)secrets*( ):*");
    if (file != NULL)
        (void)fclose(file);
    return found;
}

static void note_if_maybe_secret(struct packer *self, const char *name, const char *path, const struct stat *facts)
{
    if (!S_ISREG(facts->st_mode) || facts->st_size == 0 || facts->st_size > SECRET_BYTES_MAX ||
        matches(name, "@(*.@(py|pyi|c|h|cc|hpp|so|md)|requirements.txt)"))
        return;
    self->holds_site |= matches(name, "*.y?(a)ml") && declares_secrets(path);
    json_array_append_new(self->bundle->maybe_secret, cli_must(json_string_nocheck(name)));
}

void cli_bundle_warn_of_secrets(const struct cli_common *common, const json_t *maybe_secret)
{
    struct bytes list = {0};
    const size_t count = json_array_size(maybe_secret);
    for (size_t i = 0; i < count && i < NAMES_SHOWN_MAX; i++)
        cli_must_status(
            bytes_printf(&list, "%s%s", i > 0 ? ", " : "", json_string_value(json_array_get(maybe_secret, i))));
    if (count > NAMES_SHOWN_MAX)
        cli_must_status(bytes_printf(&list, " and %zu more", count - NAMES_SHOWN_MAX));
    if (count > 0)
        cli_complain(common,
                     "warning: its folder also holds a site's files, and the bundle gets %s; if one of these is a "
                     "secret, list it under \"exclude\" in " BUNDLE_MANIFEST ", or give the code a folder of its own",
                     cli_text(&list));
    bytes_free(&list);
}

static bool add_folder(struct packer *self, const char *prefix, unsigned depth);

static bool add_entry(struct packer *self, const char *prefix, const char *last, unsigned depth)
{
    char name[BUNDLE_NAME_BYTES], path[PATH_MAX];
    struct stat facts;
    size_t size = (size_t)snprintf(name, sizeof(name), "%s%s", prefix, last);
    if (is_excluded(self, name, last))
        return true;
    errno = ENAMETOOLONG;
    if (size + 2 >= sizeof(name) || snprintf(path, sizeof(path), "%s/%s", self->folder, name) >= PATH_MAX ||
        stat(path, &facts) != 0) {
        cli_complain(self->common, "%s/%s: %s", self->folder, name, strerror(errno));
        return false;
    }
    const bool private = is_private(self->bundle, &facts);
    self->holds_site |= private && !is_file(self->bundle->secret, &facts);
    if (private ||
        (S_ISDIR(facts.st_mode) && (cli_folder_holds(path, "pyvenv.cfg") || cli_folder_holds(path, "conda-meta"))))
        return true;
    note_if_maybe_secret(self, name, path, &facts);
    if (++self->files > BUNDLE_FILES_MAX - 2) {
        cli_complain(self->common, "%s holds more than a bundle's limit of %u files and folders", self->folder,
                     BUNDLE_FILES_MAX);
        return false;
    }
    if (!S_ISDIR(facts.st_mode))
        return add_file(self, name, path, &facts);
    memcpy(name + size, "/", 2);
    if (depth < DEPTH_MAX)
        return add_folder(self, name, depth + 1);
    cli_complain(self->common, "%s lies below more than %d folders; does a symbolic link form a loop?", path,
                 DEPTH_MAX);
    return false;
}

static int by_bytes(const struct dirent **left, const struct dirent **right)
{
    return strcmp((*left)->d_name, (*right)->d_name);
}

static bool add_folder(struct packer *self, const char *prefix, unsigned depth)
{
    char path[PATH_MAX + BUNDLE_NAME_BYTES];
    struct dirent **entries = NULL;
    (void)snprintf(path, sizeof(path), "%s/%s", self->folder, prefix);
    int count = scandir(path, &entries, NULL, by_bytes);
    bool good = count >= 0;
    if (!good)
        cli_complain(self->common, "%s: %s", path, strerror(errno));
    for (int i = 0; i < count; i++) {
        good = good && add_entry(self, prefix, entries[i]->d_name, depth);
        free(entries[i]);
    }
    free((void *)entries);
    return good;
}

/* With the command line's environment, and validated. `entry` NULL: the folder may have one. */
static json_t *manifest_make(const struct cli_common *common, const struct cli_bundle *bundle, const char *entry)
{
    char error[BUNDLE_ERROR_BYTES] = "the names of the file and the environment must be UTF-8";
    struct bytes path = {0}, text = {0};
    json_t *manifest = NULL;
    cli_must_status(bytes_printf(&path, "%s/" BUNDLE_MANIFEST, bundle->path));
    if (entry != NULL || !cli_folder_holds(bundle->path, BUNDLE_MANIFEST))
        manifest = json_pack("{s:s*}", "entry", entry);
    else if (cli_read_file(common, cli_text(&path), &text))
        manifest = bundle_manifest_parse(cli_text(&text), text.size, error);
    else
        error[0] = '\0';
    if (manifest != NULL && bundle->environment != NULL) {
        char *changed = json_object_set_new(manifest, "environment", json_string(bundle->environment)) == 0
                            ? cli_must(json_dumps(manifest, 0))
                            : NULL;
        json_decref(manifest);
        manifest = changed == NULL ? NULL : bundle_manifest_parse(changed, strlen(changed), error);
        free(changed);
    }
    if (manifest == NULL && error[0] != '\0')
        cli_complain(common, "%s", error);
    bytes_free(&path);
    bytes_free(&text);
    return manifest;
}

static int is_over_limit(zip_t *zip, void *source)
{
    (void)zip;
    return zip_source_tell_write(source) > ARCHIVE_BYTES_MAX;
}

/* Compresses the added files and closes the archive. It stops at the limit. */
static bool write_archive(struct packer *self, zip_source_t *source, zip_stat_t *facts)
{
    if (zip_register_cancel_callback_with_state(self->zip, is_over_limit, NULL, source) != 0)
        cli_must(NULL);
    if (zip_close(self->zip) == 0) {
        self->zip = NULL;
        if (zip_source_stat(source, facts) != 0)
            cli_must(NULL);
        if (facts->size <= ARCHIVE_BYTES_MAX)
            return true;
    } else if (zip_error_code_zip(zip_get_error(self->zip)) != ZIP_ER_CANCELLED) {
        cli_complain(self->common, "%s cannot be packed: %s", self->folder, zip_strerror(self->zip));
        return false;
    }
    cli_complain(self->common, "%s packs to more than a bundle's limit of 64 MiB; its largest file is %s", self->folder,
                 self->largest);
    return false;
}

/* Finds out whether large files fit before packages are resolved and stored. The archive stays open if they do. */
static bool check_size(struct packer *self, zip_source_t *source)
{
    zip_stat_t facts;
    if (self->bytes <= ARCHIVE_BYTES_MAX)
        return true;
    if (!write_archive(self, source, &facts))
        return false;
    self->zip = cli_must(zip_open_from_source(source, 0, NULL));
    zip_source_keep(source);
    return true;
}

/* Closes the archive. */
static bool finish(struct packer *self, zip_source_t *source, struct bytes *out)
{
    zip_stat_t facts;
    if (!write_archive(self, source, &facts))
        return false;
    cli_must_status(bytes_reserve(out, facts.size));
    if (zip_source_open(source) != 0 || zip_source_read(source, out->data, facts.size) != (zip_int64_t)facts.size)
        cli_must(NULL);
    out->size = facts.size;
    (void)zip_source_close(source);
    return true;
}

int cli_bundle_pack(const struct cli_common *common, const struct cli_bundle *bundle, struct bytes *archive)
{
    struct packer self = {.common = common, .folder = bundle->path, .bundle = bundle};
    struct stat facts;
    json_t *lock = NULL;
    if (stat(bundle->path, &facts) != 0) {
        cli_complain(common, "%s: %s", bundle->path, strerror(errno));
        return CLI_ERROR;
    }
    const char *entry = S_ISDIR(facts.st_mode) ? NULL : basename(bundle->path);
    if ((self.manifest = manifest_make(common, bundle, entry)) == NULL)
        return CLI_ERROR;
    zip_source_t *source = cli_must(zip_source_buffer_create(NULL, 0, 0, NULL));
    self.zip = cli_must(zip_open_from_source(source, ZIP_TRUNCATE, NULL));
    zip_source_keep(source);
    bool good = add_document(&self, BUNDLE_MANIFEST, self.manifest) &&
                (entry == NULL ? add_folder(&self, "", 0) : add_file(&self, entry, bundle->path, &facts)) &&
                check_size(&self, source);
    int code = good ? CLI_OK : CLI_ERROR;
    if (!self.holds_site)
        json_array_clear(bundle->maybe_secret);
    if (good && json_object_get(self.manifest, "environment") == NULL)
        code = cli_wheels_provide(common, bundle, self.manifest, &lock);
    if (code == CLI_OK && !((lock == NULL || add_document(&self, BUNDLE_LOCK, lock)) && finish(&self, source, archive)))
        code = CLI_ERROR;
    if (self.zip != NULL)
        zip_discard(self.zip);
    zip_source_free(source);
    json_decref(lock);
    json_decref(self.manifest);
    return code;
}
