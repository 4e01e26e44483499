/* Unpacks a zip archive within limits, and within its folder. No link is ever created, so a checked name cannot lead
 * anywhere else. */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <zip.h>

#include "core/lambda/bundle/bundle__.h"
#include "core/lambda/lambda__.h"

#define DEPTH_MAX 64

bool bundle__refuse(struct bundle__job *job, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(job->error, BUNDLE_ERROR_BYTES, format, arguments);
    va_end(arguments);
    job->error[lambda__tidy(job->error, strlen(job->error), false)] = '\0';
    job->status = SLUICE_UNPROCESSABLE;
    return false;
}

bool bundle__io_failed(struct bundle__job *job, const char *name)
{
    (void)bundle__refuse(job, "the node cannot unpack %.300s: %s", name, strerror(errno));
    job->status = SLUICE_IO;
    return false;
}

bool bundle__path(struct bundle__job *job, char out[PATH_MAX], const char *folder, const char *name)
{
    return snprintf(out, PATH_MAX, "%s/%s", folder, name) < PATH_MAX ||
           bundle__refuse(job, "the path of %.300s would be longer than %d bytes", name, PATH_MAX - 1);
}

bool bundle__mkdir(struct bundle__job *job, const char *path)
{
    return (mkdir(path, 0755) == 0 ? chmod(path, 0755) == 0 : errno == EEXIST) || bundle__io_failed(job, path);
}

void bundle__remove(const char *folder)
{
    lambda__folder_empty(folder);
    (void)rmdir(folder);
}

bool bundle__write(struct bundle__job *job, int fd, const void *data, size_t size, const char *name)
{
    for (size_t done = 0; done < size;) {
        ssize_t written = write(fd, (const char *)data + done, size - done);
        if (written < 0 && errno != EINTR)
            return bundle__io_failed(job, name);
        done += written < 0 ? 0 : (size_t)written;
    }
    return true;
}

bool bundle__continues(struct bundle__job *job)
{
    if (!atomic_load(&job->cache->stopping))
        return true;
    (void)bundle__refuse(job, "the node is stopping");
    job->status = SLUICE_UNAVAILABLE;
    return false;
}

bool bundle__has_space(struct bundle__job *job, uint64_t bytes)
{
    struct statvfs disk;
    if (statvfs(job->disk != NULL ? job->disk : job->cache->folder, &disk) != 0)
        return bundle__io_failed(job, "the bundle");
    uint64_t reserved = disk.f_blocks / 100 * job->cache->options.free_percent;
    uint64_t available = disk.f_bavail > reserved ? (disk.f_bavail - reserved) * disk.f_frsize : 0;
    return bytes <= available ||
           bundle__refuse(job, "unpacking needs %llu MiB more, and the node's disk has %llu MiB above its reserve",
                          (unsigned long long)(bytes >> 20) + 1, (unsigned long long)(available >> 20));
}

bool bundle__spend(struct bundle__job *job, struct bundle__budget *budget, uint64_t files, uint64_t bytes)
{
    if (files > budget->files_max - budget->files)
        return bundle__refuse(job, "%s has more than the limit of %llu files and folders", budget->subject,
                              (unsigned long long)budget->files_max);
    if (bytes > budget->bytes_max - budget->bytes)
        return bundle__refuse(job, "%s unpacks to more than the limit of %llu GiB", budget->subject,
                              (unsigned long long)(budget->bytes_max >> 30));
    budget->files += files;
    budget->bytes += bytes;
    return true;
}

struct unpacking {
    struct bundle__job *job;
    zip_t *zip;
    size_t skip;
    bool wheel;
    struct bundle__budget *budget;
};

struct member {
    char name[BUNDLE_NAME_BYTES]; /* empty: it is not unpacked */
    uint64_t size;
    mode_t mode;
};

/* Of NAME.data/, purelib/ and platlib/ belong in site-packages. Nothing else does. */
static void place_in_packages(char *name)
{
    const char *slash = strchr(name, '/');
    if (slash == NULL || slash - name < 5 || memcmp(slash - 5, ".data", 5) != 0)
        return;
    const char *rest = strncmp(slash, "/purelib/", 9) == 0 || strncmp(slash, "/platlib/", 9) == 0 ? slash + 9 : "";
    memmove(name, rest, strlen(rest) + 1);
}

static bool describe(const struct unpacking *self, uint64_t index, struct member *out)
{
    const char *subject = self->budget->subject;
    zip_stat_t stat;
    zip_uint8_t system = 0;
    zip_uint32_t attributes = 0;
    enum bundle_entry kind = bundle_entry_name(self->zip, index, self->skip, out->name);
    out->size = 0;
    if (kind == BUNDLE_ENTRY_UNSAFE)
        return bundle__refuse(self->job, "%s has the entry \"%.200s\", which %s", subject, out->name,
                              strlen(out->name) == BUNDLE_NAME_BYTES - 1 ? "is longer than the limit of 1023 bytes"
                                                                         : "is not a plain path inside its folder");
    if (kind == BUNDLE_ENTRY_IGNORED) {
        out->name[0] = '\0';
        return true;
    }
    if (zip_stat_index(self->zip, index, 0, &stat) != 0 ||
        zip_file_get_external_attributes(self->zip, index, 0, &system, &attributes) != 0)
        return bundle__refuse(self->job, "%s is corrupt: %s", subject, zip_strerror(self->zip));
    mode_t mode = system == ZIP_OPSYS_UNIX ? attributes >> 16 : 0;
    if ((mode & S_IFMT) != 0 && !S_ISREG(mode))
        return bundle__refuse(self->job, "%s has %.200s as a symbolic link or special file; pack the file itself",
                              subject, out->name);
    unsigned depth = 0;
    for (const char *at = out->name; *at != '\0'; at++)
        depth += *at == '/';
    if (depth > DEPTH_MAX)
        return bundle__refuse(self->job, "%s has %.200s below more than %d folders", subject, out->name, DEPTH_MAX);
    out->size = stat.size;
    out->mode = (mode & 0100) != 0 ? 0555 : 0444;
    if (self->wheel)
        place_in_packages(out->name);
    return true;
}

/* The declared size has been charged, and is not trusted. */
static bool copy(const struct unpacking *self, uint64_t index, const struct member *entry, int fd)
{
    char buffer[1 << 16];
    zip_file_t *file = zip_fopen_index(self->zip, index, 0);
    const char *why = file == NULL ? zip_strerror(self->zip) : NULL;
    bool good = true;
    for (uint64_t left = entry->size; good && why == NULL;) {
        zip_int64_t got = zip_fread(file, buffer, sizeof(buffer));
        if (got < 0)
            why = zip_file_strerror(file);
        else if ((uint64_t)got > left || (got == 0 && left > 0))
            why = "its size is not the declared one";
        else if (got == 0)
            break;
        else
            good = bundle__continues(self->job) && bundle__write(self->job, fd, buffer, (size_t)got, entry->name);
        left -= (uint64_t)got;
    }
    if (why != NULL)
        good =
            bundle__refuse(self->job, "%.200s in %s cannot be unpacked: %s", entry->name, self->budget->subject, why);
    if (file != NULL)
        (void)zip_fclose(file);
    return good;
}

/* A name implies its folders, whether the archive lists them or not. `known` has the charged ones as its keys. */
static bool charge_folders(const struct unpacking *self, const char *name, json_t *known)
{
    for (const char *slash = strrchr(name, '/'); slash != NULL; slash = memrchr(name, '/', (size_t)(slash - name))) {
        const size_t size = (size_t)(slash - name);
        if (json_object_getn(known, name, size) != NULL)
            return true;
        if (!bundle__spend(self->job, self->budget, 1, 0))
            return false;
        if (json_object_setn_new_nocheck(known, name, size, json_true()) != 0)
            return bundle__io_failed(self->job, name);
    }
    return true;
}

static bool make_parents(const struct unpacking *self, char *path, size_t from)
{
    for (char *slash = path + from; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        if (access(path, F_OK) != 0 && !bundle__mkdir(self->job, path))
            return false;
    }
    return true;
}

static bool extract(const struct unpacking *self, uint64_t index, const struct member *entry, const char *folder)
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;
    char path[PATH_MAX];
    if (!bundle__path(self->job, path, folder, entry->name))
        return false;
    int fd = open(path, flags, 0600);
    if (fd < 0 && errno == ENOENT) {
        if (!make_parents(self, path, strlen(folder)))
            return false;
        fd = open(path, flags, 0600);
    }
    if (fd < 0 && (errno == EEXIST || errno == ENOTDIR || errno == ENAMETOOLONG))
        return bundle__refuse(self->job, "%s has the entry %.200s, whose name %s", self->budget->subject, entry->name,
                              errno == ENAMETOOLONG ? "is too long" : "conflicts with another one");
    if (fd < 0)
        return bundle__io_failed(self->job, entry->name);
    bool good = copy(self, index, entry, fd) && (fchmod(fd, entry->mode) == 0 || bundle__io_failed(self->job, path));
    return close(fd) == 0 ? good : good && bundle__io_failed(self->job, entry->name);
}

bool bundle__unpack(struct bundle__job *job, struct zip *zip, size_t skip, bool wheel, struct bundle__budget *budget,
                    const char *folder)
{
    const struct unpacking self = {.job = job, .zip = zip, .skip = skip, .wheel = wheel, .budget = budget};
    uint64_t count = (uint64_t)zip_get_num_entries(zip, 0);
    struct member entry;
    json_auto_t *folders = json_object();
    for (uint64_t i = 0; i < count; i++)
        if (!describe(&self, i, &entry) || !bundle__spend(job, budget, entry.name[0] != '\0', entry.size) ||
            !charge_folders(&self, entry.name, folders))
            return false;
    if (!bundle__has_space(job, budget->bytes + 4096 * budget->files) || !bundle__mkdir(job, folder))
        return false;
    for (uint64_t i = 0; i < count; i++)
        if (!describe(&self, i, &entry) || (entry.name[0] != '\0' && !extract(&self, i, &entry, folder)))
            return false;
    return true;
}
