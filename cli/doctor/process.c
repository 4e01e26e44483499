#include "cli/doctor/process.h"

#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "core/base/system/cgroup.h"

#define LINE_BYTES  (PATH_MAX + 256)
#define PERIODS_MIN 100 /* fewer say nothing: a program that starts is often throttled */
#define PROC_BYTES  64

static void proc_path(pid_t pid, const char *name, char out[PROC_BYTES])
{
    if (pid == 0)
        (void)snprintf(out, PROC_BYTES, "/proc/self/%s", name);
    else
        (void)snprintf(out, PROC_BYTES, "/proc/%ld/%s", (long)pid, name);
}

/* Copies what follows `start` in the first line that begins with it. */
static bool read_line(const char *path, const char *start, char out[LINE_BYTES])
{
    FILE *file = fopen(path, "re");
    bool found = false;
    if (file == NULL)
        return false;
    while (!found && fgets(out, LINE_BYTES, file) != NULL)
        found = strncmp(out, start, strlen(start)) == 0;
    (void)fclose(file);
    if (found)
        memmove(out, out + strlen(start), strlen(out) - strlen(start) + 1);
    return found;
}

/* "max" and "unlimited" are `otherwise` too. */
static uint64_t parse_number(const char *text, uint64_t otherwise)
{
    char *end = NULL;
    const uint64_t number = strtoull(text, &end, 10);
    return end == text ? otherwise : number;
}

/* Btrfs and overlayfs report another device to stat than in /proc/locks, so the program's name can stand in for it. */
static bool is_sluice(pid_t pid)
{
    char path[PROC_BYTES], line[LINE_BYTES];
    proc_path(pid, "comm", path);
    return read_line(path, "sluice", line);
}

pid_t process_of_node(const char *data_path)
{
    char line[LINE_BYTES], inode[32], device[32];
    struct stat lock;
    (void)snprintf(line, sizeof(line), "%s/lock", data_path);
    FILE *locks = stat(line, &lock) == 0 ? fopen("/proc/locks", "re") : NULL;
    if (locks == NULL)
        return 0;
    (void)snprintf(inode, sizeof(inode), ":%llu ", (unsigned long long)lock.st_ino);
    (void)snprintf(device, sizeof(device), " %02x:%02x:", major(lock.st_dev), minor(lock.st_dev));
    pid_t found = 0;
    /* "1: FLOCK  ADVISORY  WRITE 25683 fe:00:10954343 0 EOF" */
    while (found == 0 && fgets(line, sizeof(line), locks) != NULL) {
        const char *mode = strstr(line, " WRITE ");
        if (mode == NULL || strstr(line, ": FLOCK ") == NULL || strstr(mode, inode) == NULL)
            continue;
        const pid_t pid = (pid_t)parse_number(mode + strlen(" WRITE "), 0);
        if (pid > 0 && (strstr(mode, device) != NULL || is_sluice(pid)))
            found = pid;
    }
    (void)fclose(locks);
    return found;
}

uint64_t process_file_limit(pid_t pid)
{
    char path[PROC_BYTES], line[LINE_BYTES];
    proc_path(pid, "limits", path);
    if (!read_line(path, "Max open files", line))
        return UINT64_MAX;
    const char *soft = line + strspn(line, " ");
    return parse_number(soft + strcspn(soft, " "), UINT64_MAX);
}

bool process_take_user(pid_t pid)
{
    char path[PROC_BYTES], user[LINE_BYTES], group[LINE_BYTES], line[LINE_BYTES], *rest = NULL;
    gid_t groups[LINE_BYTES / 2];
    size_t count = 0;
    proc_path(pid, "status", path);
    if (!read_line(path, "Uid:", user) || !read_line(path, "Gid:", group) || !read_line(path, "Groups:", line))
        return false;
    if (parse_number(user, 0) == geteuid())
        return true;
    for (const char *each = strtok_r(line, " \t\n", &rest); each != NULL; each = strtok_r(NULL, " \t\n", &rest))
        groups[count++] = (gid_t)parse_number(each, 0);
    return setgroups(count, groups) == 0 && setgid((gid_t)parse_number(group, 0)) == 0 &&
           setuid((uid_t)parse_number(user, 0)) == 0;
}

uint64_t process_memory_limit(pid_t pid)
{
    struct cgroup cgroup;
    uint64_t lowest = UINT64_MAX;
    for (bool more = cgroup_find(&cgroup, pid, "memory"); more; more = cgroup_up(&cgroup)) {
        const uint64_t limit =
            cgroup_number(&cgroup, "memory.max", "", cgroup_number(&cgroup, "memory.limit_in_bytes", "", UINT64_MAX));
        lowest = limit < lowest ? limit : lowest;
    }
    return lowest;
}

unsigned process_throttled_percent(pid_t pid)
{
    struct cgroup cgroup;
    uint64_t highest = 0;
    for (bool more = cgroup_find(&cgroup, pid, "cpu"); more; more = cgroup_up(&cgroup)) {
        const uint64_t periods = cgroup_number(&cgroup, "cpu.stat", "nr_periods ", 0);
        const uint64_t throttled = cgroup_number(&cgroup, "cpu.stat", "nr_throttled ", 0);
        if (periods >= PERIODS_MIN && throttled * 100 / periods > highest)
            highest = throttled * 100 / periods;
    }
    return (unsigned)highest;
}
