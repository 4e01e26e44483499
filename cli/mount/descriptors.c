/* The kernel tells FUSE of each close, but waits only for those and not for the release after the last one. A shell
 * closes a descriptor of the still empty file in each redirection, so the mount looks in /proc for the others. */
#include "cli/mount/descriptors.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TEXT_BYTES 512

static uint64_t field(const char *text, const char *name, int base)
{
    const char *found = strstr(text, name);
    return found != NULL ? strtoull(found + strlen(name), NULL, base) : 0;
}

/* The beginning of a file; empty if it cannot be read. */
static void read_text(int folder, const char *name, char text[TEXT_BYTES])
{
    /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd does not fail for an open folder */
    int fd = openat(folder, name, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd >= 0 ? read(fd, text, TEXT_BYTES - 1) : 0;
    if (fd >= 0)
        (void)close(fd);
    text[size > 0 ? size : 0] = '\0';
}

static bool writes_to(int folder, const char *name, uint64_t ino, unsigned ignored_flags)
{
    char text[TEXT_BYTES];
    read_text(folder, name, text);
    const uint64_t flags = field(text, "\nflags:", 8);
    return field(text, "\nino:", 10) == ino && (flags & O_ACCMODE) != O_RDONLY && (flags & ignored_flags) == 0;
}

/* Following the links in fd/ could wait for an exec, which in turn waits for this close; fdinfo/ takes no such lock. */
static unsigned count_writing(pid_t thread, uint64_t ino, unsigned ignored_flags)
{
    char path[64];
    unsigned count = 0;
    (void)snprintf(path, sizeof(path), "/proc/%d/fdinfo", (int)thread);
    DIR *folder = thread > 0 ? opendir(path) : NULL;
    if (folder == NULL)
        return 0;
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;)
        count += entry->d_name[0] != '.' && writes_to(dirfd(folder), entry->d_name, ino, ignored_flags);
    (void)closedir(folder);
    return count;
}

unsigned descriptors_writing(pid_t thread, uint64_t ino)
{
    return count_writing(thread, ino, 0);
}

unsigned descriptors_writing_in_parent(pid_t thread, uint64_t ino)
{
    char path[64], text[TEXT_BYTES];
    (void)snprintf(path, sizeof(path), "/proc/%d/status", (int)thread);
    read_text(AT_FDCWD, path, text);
    return descriptors_writing((pid_t)field(text, "\nPPid:", 10), ino);
}

pid_t descriptors_newest_process(void)
{
    char text[TEXT_BYTES];
    read_text(AT_FDCWD, "/proc/loadavg", text);
    const char *last = strrchr(text, ' ');
    return last != NULL ? (pid_t)strtol(last, NULL, 10) : 0;
}

/* Descriptors with O_CLOEXEC do not count. A child has them between its fork and its exec, and a close in another
 * thread of the parent would then return before the commit. */
bool descriptors_inherited(pid_t newest, uint64_t ino)
{
    const pid_t now = descriptors_newest_process();
    DIR *folder = newest != 0 && now != newest ? opendir("/proc") : NULL;
    bool found = false;
    if (folder == NULL)
        return false;
    for (const struct dirent *entry; !found && (entry = readdir(folder)) != NULL;) {
        const pid_t process = (pid_t)strtol(entry->d_name, NULL, 10);
        const bool later = now > newest ? process > newest && process <= now : process > newest || process <= now;
        found = later && count_writing(process, ino, O_CLOEXEC) > 0;
    }
    (void)closedir(folder);
    return found;
}
