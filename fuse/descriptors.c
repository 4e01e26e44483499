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

#define TEXT_BYTES 512

static uint64_t field(const char *text, const char *name, int base)
{
    const char *found = strstr(text, name);
    return found != NULL ? strtoull(found + strlen(name), NULL, base) : 0;
}

/* The beginning of a file; empty if it cannot be read. */
static void read_text(int folder, const char *name, char text[TEXT_BYTES])
{
    int fd = openat(folder, name, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd >= 0 ? read(fd, text, TEXT_BYTES - 1) : 0;
    if (fd >= 0)
        (void)close(fd);
    text[size > 0 ? size : 0] = '\0';
}

static bool writes_to(int folder, const char *name, uint64_t ino)
{
    char text[TEXT_BYTES];
    read_text(folder, name, text);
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

unsigned descriptors_writing_in_parent(pid_t thread, uint64_t ino)
{
    char path[64], text[TEXT_BYTES];
    (void)snprintf(path, sizeof(path), "/proc/%d/status", (int)thread);
    read_text(AT_FDCWD, path, text);
    return descriptors_writing((pid_t)field(text, "\nPPid:", 10), ino);
}

unsigned descriptors_writing_in_children(pid_t thread, uint64_t ino)
{
    char path[64], *word = NULL;
    size_t capacity = 0;
    unsigned most = 0;
    (void)snprintf(path, sizeof(path), "/proc/%d/task/%d/children", (int)thread, (int)thread);
    FILE *children = fopen(path, "re");
    if (children == NULL)
        return 0;
    while (getdelim(&word, &capacity, ' ', children) > 0) {
        const unsigned count = descriptors_writing((pid_t)strtol(word, NULL, 10), ino);
        most = count > most ? count : most;
    }
    free(word);
    (void)fclose(children);
    return most;
}
