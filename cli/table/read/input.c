#include "cli/table/read/input.h"

#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cli/common/temporary.h"
#include "core/base/clock.h"
#include "protocol/text/bom.h"

#define PIECE_BYTES 16384

struct input {
    const struct cli_common *common;
    const char *path, *encoding;
    FILE *file;
    char piece[PIECE_BYTES];
    size_t size;
};

bool scratch_failed(const struct cli_common *common)
{
    const char *cause = strerror(errno);
    cli_complain(common, "cannot use a temporary file in %s: %s; set TMPDIR to another folder", temporary_folder(),
                 cause);
    return false;
}

FILE *scratch_create(const struct cli_common *common)
{
    struct bytes name = {0};
    cli_must_status(bytes_printf(&name, "%s/sluice-XXXXXX", temporary_folder()));
    const int fd = mkstemp((char *)cli_text(&name));
    if (fd < 0)
        (void)scratch_failed(common);
    else
        (void)unlink(cli_text(&name));
    bytes_free(&name);
    return fd < 0 ? NULL : cli_must(fdopen(fd, "w+"));
}

static bool fail(const struct input *self, const char *why)
{
    cli_complain(self->common, "%s: %s", self->path, why);
    return false;
}

static bool fill(struct input *self)
{
    self->size += fread(self->piece + self->size, 1, PIECE_BYTES - self->size, self->file);
    return !ferror(self->file) || fail(self, strerror(errno));
}

static bool starts_with(const struct input *self, const char *magic)
{
    return strncmp(self->piece, magic, strlen(magic)) == 0;
}

static bool detect_encoding(struct input *self)
{
    if (starts_with(self, "PK\3\4") || starts_with(self, "\xd0\xcf\x11\xe0"))
        return fail(self, "this is a workbook or an archive; save the sheet as CSV");
    if (starts_with(self, "\x1f\x8b") || starts_with(self, "\x28\xb5\x2f\xfd"))
        return fail(self, "the file is compressed; decompress it into a pipe, and give - as FILE");
    if (self->encoding == NULL)
        self->encoding = bom_encoding(self->piece, self->size);
    return true;
}

static bool copy_plain(struct input *self, FILE *out)
{
    bool good = true;
    while (good && self->size > 0) {
        good = fwrite(self->piece, self->size, 1, out) == 1 || scratch_failed(self->common);
        self->size = 0;
        good = good && fill(self);
    }
    return good;
}

static bool copy_decoded(struct input *self, FILE *out)
{
    iconv_t decoder = iconv_open("UTF-8", self->encoding);
    if ((intptr_t)decoder == -1)
        return fail(self, "the --encoding is unknown; iconv -l lists the names");
    bool good = true;
    while (good && self->size > 0) {
        char decoded[PIECE_BYTES], *from = self->piece, *to = decoded;
        size_t room = sizeof(decoded);
        (void)iconv(decoder, &from, &self->size, &to, &room);
        memmove(self->piece, from, self->size);
        const size_t size = (size_t)(to - decoded);
        good = (from > self->piece ||
                fail(self, "the text is truncated, or not valid in its encoding; check --encoding")) &&
               (fwrite(decoded, 1, size, out) == size || scratch_failed(self->common)) && fill(self);
    }
    (void)iconv_close(decoder);
    return good;
}

static FILE *copy(struct input *self)
{
    FILE *out = scratch_create(self->common);
    if (out == NULL)
        return NULL;
    if ((self->encoding != NULL ? copy_decoded(self, out) : copy_plain(self, out)) &&
        (fflush(out) == 0 || scratch_failed(self->common)))
        return out;
    (void)fclose(out);
    return NULL;
}

/* Linux grants a read lease only without writers. One that arrives meanwhile causes a signal, so choose an ignored one.
 */
static bool is_being_written(FILE *file)
{
    const int fd = fileno(file);
    struct statfs system;
    if ((fcntl(fd, F_GETFL) & O_ACCMODE) != O_RDONLY || fcntl(fd, F_SETSIG, SIGURG) != 0 || fstatfs(fd, &system) != 0)
        return false;
    if (system.f_type == NFS_SUPER_MAGIC || system.f_type == CIFS_SUPER_MAGIC || system.f_type == SMB2_SUPER_MAGIC)
        return false; /* they refuse leases for other reasons too */
    if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0)
        return errno == EAGAIN;
    (void)fcntl(fd, F_SETLEASE, F_UNLCK);
    return false;
}

static uint64_t modified_ns(FILE *file)
{
    struct stat status;
    const bool known = fstat(fileno(file), &status) == 0 && S_ISREG(status.st_mode) && status.st_mtime > 0;
    return known ? (uint64_t)status.st_mtime * NS_PER_S : 0;
}

FILE *input_open(const struct cli_common *common, const char *path, const char *encoding,
                 struct input_activity *activity)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    struct input self = {.common = common, .path = path, .encoding = encoding, .file = file};
    if (file == NULL) {
        (void)fail(&self, strerror(errno));
        return NULL;
    }
    *activity = (struct input_activity){is_being_written(file), modified_ns(file)};
    const bool seekable = ftello(file) == 0, good = fill(&self) && detect_encoding(&self);
    if (good && seekable && self.encoding == NULL)
        return file;
    FILE *out = good ? copy(&self) : NULL;
    (void)fclose(file);
    return out;
}
