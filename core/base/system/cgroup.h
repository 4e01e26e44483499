/* Reads the cgroups of a process from their usual mount point. */
#ifndef BASE_CGROUP_H
#define BASE_CGROUP_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* A cgroup's folder. In a container it may not exist, and the root then stands for it. */
struct cgroup {
    char path[PATH_MAX + 64];
    size_t root_size;
};

/* The cgroup of a process (0: this one) that has the controller. NULL selects that of version 2. */
bool cgroup_find(struct cgroup *self, pid_t pid, const char *controller);
/* Steps to the parent. False at the root. */
bool cgroup_up(struct cgroup *self);
/* The number after `start` in the first line of the file that begins with it. "max" gives `otherwise` too. */
uint64_t cgroup_number(const struct cgroup *self, const char *file, const char *start, uint64_t otherwise);
/* The CPUs that this process can use, by its affinity and its quotas, rounded up. */
unsigned cgroup_cpus(void);

#endif
