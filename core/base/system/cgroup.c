#include "core/base/system/cgroup.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ROOT "/sys/fs/cgroup/"

/* A controller of version 1 has a hierarchy of its own, which comes before that of version 2. */
bool cgroup_find(struct cgroup *self, pid_t pid, const char *controller)
{
    char path[64] = "/proc/self/cgroup", line[PATH_MAX], wanted[32], names[128];
    if (pid != 0)
        (void)snprintf(path, sizeof(path), "/proc/%ld/cgroup", (long)pid);
    FILE *file = fopen(path, "re");
    bool found = false;
    if (file == NULL)
        return false;
    controller = controller != NULL ? controller : "";
    (void)snprintf(wanted, sizeof(wanted), ",%s,", controller);
    /* "4:cpu,cpuacct:/system.slice", or "0::/system.slice" */
    while (!found && fgets(line, sizeof(line), file) != NULL) {
        const char *first = strchr(line, ':'), *second = first != NULL ? strchr(first + 1, ':') : NULL;
        if (second == NULL)
            continue;
        line[strcspn(line, "\n")] = '\0';
        const bool unified = second == first + 1;
        const char *hierarchy = unified ? "." : controller;
        (void)snprintf(names, sizeof(names), ",%.*s,", (int)(second - first - 1), first + 1);
        found = unified || strstr(names, wanted) != NULL;
        (void)snprintf(self->path, sizeof(self->path), ROOT "%s%s", hierarchy, second + 1);
        self->root_size = strlen(ROOT) + strlen(hierarchy);
    }
    (void)fclose(file);
    return found;
}

bool cgroup_up(struct cgroup *self)
{
    char *slash = strrchr(self->path + self->root_size, '/');
    if (slash != NULL)
        *slash = '\0';
    return slash != NULL;
}

uint64_t cgroup_number(const struct cgroup *self, const char *file, const char *start, uint64_t otherwise)
{
    char path[sizeof(self->path) + 32], line[128], *end = NULL;
    (void)snprintf(path, sizeof(path), "%s/%s", self->path, file);
    FILE *stream = fopen(path, "re");
    bool found = false;
    if (stream == NULL)
        return otherwise;
    while (!found && fgets(line, sizeof(line), stream) != NULL)
        found = strncmp(line, start, strlen(start)) == 0;
    (void)fclose(stream);
    if (!found)
        return otherwise;
    const uint64_t number = strtoull(line + strlen(start), &end, 10);
    return end == line + strlen(start) ? otherwise : number;
}

/* Version 2 has "QUOTA PERIOD" or "max PERIOD" in one file. Version 1 has two files, and a quota of -1 for none. */
static uint64_t quota_cpus(const struct cgroup *self)
{
    char start[32];
    const uint64_t quota = cgroup_number(self, "cpu.max", "", cgroup_number(self, "cpu.cfs_quota_us", "", UINT64_MAX));
    (void)snprintf(start, sizeof(start), "%llu ", (unsigned long long)quota);
    const uint64_t period = cgroup_number(self, "cpu.max", start, cgroup_number(self, "cpu.cfs_period_us", "", 0));
    return quota == UINT64_MAX || period == 0 ? UINT64_MAX : (quota + period - 1) / period;
}

unsigned cgroup_cpus(void)
{
    cpu_set_t allowed;
    struct cgroup each;
    long cpus = sched_getaffinity(getpid(), sizeof(allowed), &allowed) == 0 ? CPU_COUNT(&allowed)
                                                                            : sysconf(_SC_NPROCESSORS_ONLN);
    for (bool more = cgroup_find(&each, 0, "cpu"); more; more = cgroup_up(&each)) {
        const uint64_t quota = quota_cpus(&each);
        cpus = quota < (uint64_t)cpus ? (long)quota : cpus;
    }
    return cpus < 1 ? 1 : (unsigned)cpus;
}
