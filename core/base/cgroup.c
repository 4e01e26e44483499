#include "core/base/cgroup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
