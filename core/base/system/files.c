#include "core/base/system/files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define VALUES_MAX 2048u
#define STORE_MAX  65536u /* containers allow a billion; each open file takes memory */
#define OTHERS     256u

void files_raise_limit(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0)
        return;
    files.rlim_cur = files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
}

static uint32_t limit(void)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur > UINT32_MAX ? UINT32_MAX : (uint32_t)files.rlim_cur;
}

uint32_t files_for_store(void)
{
    uint32_t share = limit() / 4;
    return share < STORE_MAX ? share : STORE_MAX;
}

uint32_t files_for_values(void)
{
    uint32_t share = limit() / 16;
    return share < VALUES_MAX ? share : VALUES_MAX;
}

uint32_t files_for_connections(bool with_store)
{
    uint32_t left = limit() - (with_store ? files_for_store() + 2 * files_for_values() : 0);
    return left > 2 * OTHERS ? left - OTHERS : left / 2;
}

bool files_sync_directory(const char *path)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    const bool synced = fsync(fd) == 0;
    const int error = errno;
    (void)close(fd);
    errno = error;
    return synced;
}

bool files_write_behind(int fd)
{
    return sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0 || errno == ENOSYS;
}

bool files_own_program(char out[PATH_MAX])
{
    static const char unlinked[] = " (deleted)"; /* see proc(5) */
    const ssize_t size = readlink("/proc/self/exe", out, PATH_MAX - 1), bare = size - (ssize_t)strlen(unlinked);
    out[size < 0 ? 0 : size] = '\0';
    if (bare > 0 && strcmp(out + bare, unlinked) == 0)
        out[bare] = '\0';
    return size > 0;
}
