#include "cli/common/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zip.h>

#include "core/base/text.h"
#include "protocol/lambda/files/bundle.h"

#define DOS_DATE     ((1U << 5) | 1) /* 1980-01-01 */
#define DEPTH_MAX    64
#define RECORD_BYTES 76U /* that the archive adds to a file, besides its name twice */
#define END_BYTES    22U

struct packer {
    zip_t *zip;
    const json_t *private_files;
    size_t root_size;
    uint64_t entries, bytes;
};

bool cli_is_folder(const char *path)
{
    struct stat facts;
    return stat(path, &facts) == 0 && S_ISDIR(facts.st_mode);
}

static bool is_left_out(const struct packer *self, const FTSENT *entry)
{
    struct stat other;
    for (size_t i = 0; entry->fts_info == FTS_F && i < json_array_size(self->private_files); i++)
        if (stat(json_string_value(json_array_get(self->private_files, i)), &other) == 0 &&
            other.st_dev == entry->fts_statp->st_dev && other.st_ino == entry->fts_statp->st_ino)
            return true;
    return entry->fts_level > 0 && entry->fts_name[0] == '.';
}

/* Returns why it cannot, or NULL. Model weights hardly compress. */
static const char *add_file(struct packer *self, const FTSENT *entry)
{
    const char *name = entry->fts_path + self->root_size;
    name += strspn(name, "/");
    if (!text_utf8_valid(name, strlen(name)) || strchr(name, '\\') != NULL || strlen(name) >= BUNDLE_NAME_BYTES)
        return "its name is not UTF-8, has a backslash, or is longer than 1,023 bytes";
    if (access(entry->fts_path, R_OK) != 0)
        return strerror(errno);
    self->bytes += (uint64_t)entry->fts_statp->st_size + RECORD_BYTES + 2 * strlen(name);
    if (self->bytes + END_BYTES > FOLDER_ARCHIVE_BYTES_MAX)
        return "with it, the folder exceeds the limit of 2,047 MiB";
    const zip_uint32_t mode = S_IFREG | ((entry->fts_statp->st_mode & S_IXUSR) != 0 ? 0755 : 0644);
    zip_source_t *source = zip_source_file(self->zip, entry->fts_path, 0, -1);
    const zip_int64_t index = source == NULL ? -1 : zip_file_add(self->zip, name, source, ZIP_FL_ENC_UTF_8);
    if (index < 0)
        zip_source_free(source);
    else if (zip_file_set_dostime(self->zip, (zip_uint64_t)index, 0, DOS_DATE, 0) == 0 &&
             zip_set_file_compression(self->zip, (zip_uint64_t)index, ZIP_CM_STORE, 0) == 0 &&
             zip_file_set_external_attributes(self->zip, (zip_uint64_t)index, 0, ZIP_OPSYS_UNIX, mode << 16) == 0)
        return NULL;
    return zip_strerror(self->zip);
}

static const char *add_entry(struct packer *self, const FTSENT *entry)
{
    if (entry->fts_level > 0 && ++self->entries > FOLDER_FILES_MAX)
        return "with it, the folder exceeds the limit of 20,000 files and folders";
    switch (entry->fts_info) {
    case FTS_F:
        return add_file(self, entry);
    case FTS_D:
        return entry->fts_level > DEPTH_MAX ? "it lies below more than 64 folders" : NULL;
    case FTS_DC:
        return "a symbolic link forms a loop";
    case FTS_SLNONE:
        return "it is a symbolic link to nothing";
    case FTS_DEFAULT:
        return "it is not a regular file";
    default:
        return strerror(entry->fts_errno);
    }
}

static int by_bytes(const FTSENT **left, const FTSENT **right)
{
    return strcmp((*left)->fts_name, (*right)->fts_name);
}

/* Follows symbolic links, of which Hugging Face's cache consists. */
static bool add_all(struct packer *self, const char *path, char error[CLI_FOLDER_ERROR_BYTES])
{
    char *roots[] = {cli_must(strdup(path)), NULL};
    FTS *walk = cli_must(fts_open(roots, FTS_LOGICAL | FTS_NOCHDIR, by_bytes));
    const char *why = NULL;
    for (FTSENT *entry; why == NULL && (entry = fts_read(walk)) != NULL;) {
        if (entry->fts_level == 0)
            self->root_size = entry->fts_pathlen;
        if (is_left_out(self, entry))
            (void)fts_set(walk, entry, FTS_SKIP);
        else if (entry->fts_info != FTS_DP && (why = add_entry(self, entry)) != NULL)
            (void)snprintf(error, CLI_FOLDER_ERROR_BYTES, "%.1100s cannot be packed: %s", entry->fts_path, why);
    }
    (void)fts_close(walk);
    free(roots[0]);
    if (why == NULL && self->bytes == 0)
        (void)snprintf(error, CLI_FOLDER_ERROR_BYTES, "%.1100s is a folder without files", path);
    return why == NULL && self->bytes > 0;
}

int cli_folder_pack(const char *path, const json_t *private_files, char error[CLI_FOLDER_ERROR_BYTES])
{
    char folder[PATH_MAX], archive[PATH_MAX + 16];
    const char *temporary = getenv("TMPDIR");
    temporary = temporary != NULL && temporary[0] != '\0' ? temporary : "/tmp";
    (void)snprintf(folder, sizeof(folder), "%s/.sluice-folder-XXXXXX", temporary);
    if (mkdtemp(folder) == NULL) {
        (void)snprintf(error, CLI_FOLDER_ERROR_BYTES, "cannot pack a folder in %.1100s (TMPDIR): %s", temporary,
                       strerror(errno));
        return -1;
    }
    (void)snprintf(archive, sizeof(archive), "%s/folder.zip", folder);
    struct packer self = {.zip = cli_must(zip_open(archive, ZIP_CREATE, NULL)), .private_files = private_files};
    const bool added = add_all(&self, path, error), written = added && zip_close(self.zip) == 0;
    const int fd = written ? open(archive, O_RDONLY | O_CLOEXEC) : -1;
    if (added && fd < 0)
        (void)snprintf(error, CLI_FOLDER_ERROR_BYTES, "%.500s cannot be packed in %.500s (TMPDIR): %s", path, temporary,
                       written ? strerror(errno) : zip_strerror(self.zip));
    if (!written)
        zip_discard(self.zip);
    (void)unlink(archive);
    (void)rmdir(folder);
    return fd;
}
