/* The memory limit that the node shares with its sandboxes. With cgroup v2, Kubernetes has the kernel kill a whole
 * container that reaches it, so the monitor must act first. With version 1 the kernel kills only a sandbox. */
#include "core/lambda/sandbox/sandbox__.h"

#define RESERVE_MAX SANDBOX_MIB(256) /* more than a process touches between two samples */

bool sandbox__container_find(struct cgroup *out)
{
    struct cgroup each;
    uint64_t lowest = UINT64_MAX;
    for (bool more = cgroup_find(&each, 0, NULL); more; more = cgroup_up(&each)) {
        const uint64_t limit = cgroup_number(&each, "memory.max", "", UINT64_MAX);
        if (limit < lowest) {
            lowest = limit;
            *out = each;
        }
    }
    return lowest != UINT64_MAX;
}

struct sandbox__memory sandbox__container_memory(const struct cgroup *cgroup)
{
    /* The page cache may grow meanwhile. It is read last, so that its growth is not taken for other use. */
    static const char *const reclaimable[] = {"inactive_file ", "active_file ", "slab_reclaimable "};
    struct sandbox__memory self = {.limit = cgroup_number(cgroup, "memory.max", "", UINT64_MAX),
                                   .used = cgroup_number(cgroup, "memory.current", "", 0)};
    self.allowed = self.limit - (self.limit / 8 < RESERVE_MAX ? self.limit / 8 : RESERVE_MAX);
    for (size_t i = 0; i < sizeof(reclaimable) / sizeof(reclaimable[0]); i++) {
        const uint64_t bytes = cgroup_number(cgroup, "memory.stat", reclaimable[i], UINT64_MAX);
        self.used -= bytes < self.used ? bytes : self.used;
    }
    return self;
}
