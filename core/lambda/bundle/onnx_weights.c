/* The onnx package refuses a file of external weights that has several hard links, so each loader needs a copy. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/lambda/bundle/bundle__.h"

/* How protobuf encodes a tensor's entry "location", up to the length of the path. A chance match costs only a copy. */
static constexpr char LOCATION[] = "\x0a\x08location\x12";
static constexpr size_t COPY_STEP_BYTES = 64U << 20;

static bool add_locations(const char *model, size_t size, const char *folder, json_t *paths)
{
    const char *end = model + size;
    for (const char *at = model; (at = memmem(at, (size_t)(end - at), LOCATION, sizeof(LOCATION) - 1)) != NULL;) {
        char path[PATH_MAX];
        at += sizeof(LOCATION) - 1;
        if (end - at < 2)
            break;
        size_t length = (uint8_t)*at++;
        if (length >= 0x80) /* two bytes of a varint are enough for every name that can be unpacked */
            length = (length & 0x7f) | (size_t)(uint8_t)*at++ << 7;
        if (length > (size_t)(end - at))
            continue;
        const size_t dot = length > 2 && memcmp(at, "./", 2) == 0 ? 2 : 0;
        if (snprintf(path, sizeof(path), "%s/%.*s", folder, (int)(length - dot), at + dot) < PATH_MAX &&
            json_object_get(paths, path) == NULL && access(path, F_OK) == 0 &&
            json_object_set_new_nocheck(paths, path, json_true()) != 0)
            return false;
    }
    return true;
}

static bool search_model(struct bundle__job *job, const char *folder, const char *name, json_t *paths)
{
    char path[PATH_MAX];
    struct stat facts;
    if (!bundle__path(job, path, folder, name))
        return false;
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return bundle__io_failed(job, name);
    bool good = fstat(fd, &facts) == 0;
    if (good && S_ISREG(facts.st_mode) && facts.st_size > 0) {
        const size_t size = (size_t)facts.st_size;
        void *model = mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
        good = model != MAP_FAILED && add_locations(model, size, folder, paths);
        if (model != MAP_FAILED)
            (void)munmap(model, size);
    }
    good = good || bundle__io_failed(job, name);
    (void)close(fd);
    return good;
}

bool bundle__weights_find(struct bundle__job *job, const char *folder, json_t *paths)
{
    DIR *entries = opendir(folder);
    if (entries == NULL)
        return bundle__io_failed(job, folder);
    bool good = true;
    for (const struct dirent *entry; good && (entry = readdir(entries)) != NULL;) {
        const char *suffix = strrchr(entry->d_name, '.');
        if (suffix != NULL && strcmp(suffix, ".onnx") == 0)
            good = search_model(job, folder, entry->d_name, paths);
    }
    (void)closedir(entries);
    return good;
}

static bool copy_contents(struct bundle__job *job, int from, int to, const char *name)
{
    struct stat facts;
    if (fstat(from, &facts) != 0 || fchmod(to, facts.st_mode & 0777) != 0)
        return bundle__io_failed(job, name);
    if (!bundle__has_space(job, (uint64_t)facts.st_size))
        return false;
    while (bundle__continues(job)) {
        const ssize_t copied = copy_file_range(from, NULL, to, NULL, COPY_STEP_BYTES, 0);
        if (copied == 0)
            return true;
        if (copied < 0 && errno != EINTR)
            return bundle__io_failed(job, name);
    }
    return false;
}

bool bundle__weights_copy(struct bundle__job *job, const char *from, const char *to)
{
    const char *name = strrchr(from, '/') + 1;
    const int source = open(from, O_RDONLY | O_CLOEXEC);
    if (source < 0)
        return bundle__io_failed(job, name);
    const int copy = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool good = copy >= 0 ? copy_contents(job, source, copy, name) : bundle__io_failed(job, name);
    if (copy >= 0 && close(copy) != 0)
        good = good && bundle__io_failed(job, name);
    (void)close(source);
    return good;
}
