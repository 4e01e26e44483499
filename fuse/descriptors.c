/* The kernel tells FUSE of each close, but waits only for those and not for the release after the last one. A shell
 * closes a descriptor of the still empty file in each redirection, so the mount looks in /proc for the others. */
#include "fuse/descriptors.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static uint64_t field(const char *text, const char *name, int base)
{
    const char *found = strstr(text, name);
    return found != NULL ? strtoull(found + strlen(name), NULL, base) : 0;
}

static bool writes_to(int folder, const char *name, uint64_t ino)
{
    char text[256];
    int fd = openat(folder, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, text, sizeof(text) - 1);
    (void)close(fd);
    text[size > 0 ? size : 0] = '\0';
    return field(text, "\nino:", 10) == ino && (field(text, "\nflags:", 8) & O_ACCMODE) != O_RDONLY;
}

/* Following the links in fd/ could wait for an exec, which in turn waits for this close; fdinfo/ takes no such lock. */
unsigned descriptors_writing(pid_t thread, uint64_t ino)
{
    char path[64];
    unsigned count = 0;
    (void)snprintf(path, sizeof(path), "/proc/%d/fdinfo", (int)thread);
    DIR *folder = thread > 0 ? opendir(path) : NULL;
    if (folder == NULL)
        return 0;
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;)
        count += entry->d_name[0] != '.' && writes_to(dirfd(folder), entry->d_name, ino);
    (void)closedir(folder);
    return count;
}
