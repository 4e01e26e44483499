/* How much memory is left for further sandboxes, on the host and in the node's cgroups. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/sandbox/sandbox__.h"

#define RESERVE_SHARE 8U /* this fraction of the memory is left to the store and the page cache */

static _Atomic uint64_t spare_bytes;
static atomic_bool is_short;

static void restrict_to(struct sandbox_room *room, uint64_t total, uint64_t used)
{
    const uint64_t available = total > used ? total - used : 0, reserve = total / RESERVE_SHARE;
    room->spare_bytes = MIN(room->spare_bytes, available > reserve ? available - reserve : 0);
    room->is_short |= available < reserve / 2;
}

static void restrict_to_host(struct sandbox_room *room)
{
    static const char total_name[] = "MemTotal:", available_name[] = "MemAvailable:";
    char text[256];
    FILE *file = fopen("/proc/meminfo", "re");
    if (file == NULL)
        return;
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    const char *total_at = strstr(text, total_name), *available_at = strstr(text, available_name);
    if (total_at == NULL || available_at == NULL)
        return;
    const uint64_t total = strtoull(total_at + strlen(total_name), NULL, 10) << 10;
    const uint64_t available = strtoull(available_at + strlen(available_name), NULL, 10) << 10;
    restrict_to(room, total, total - MIN(total, available));
}

static void restrict_to_version_1(struct sandbox_room *room)
{
    struct cgroup each;
    for (bool more = cgroup_find(&each, 0, "memory"); more; more = cgroup_up(&each)) {
        const uint64_t limit = cgroup_number(&each, "memory.limit_in_bytes", "", UINT64_MAX);
        if (limit < UINT64_MAX / 4) /* "unlimited" is about 2^63 */
            restrict_to(room, limit,
                        cgroup_number(&each, "memory.stat", "total_rss ", 0) +
                            cgroup_number(&each, "memory.stat", "total_shmem ", 0));
    }
}

void sandbox__room_measure(const struct cgroup *container)
{
    struct sandbox_room room = {.spare_bytes = UINT64_MAX};
    restrict_to_host(&room);
    if (container != NULL) {
        const struct sandbox__memory memory = sandbox__container_memory(container);
        restrict_to(&room, memory.allowed, memory.used);
    } else {
        restrict_to_version_1(&room);
    }
    atomic_store(&spare_bytes, room.spare_bytes);
    atomic_store(&is_short, room.is_short);
}

struct sandbox_room sandbox_room(void)
{
    return (struct sandbox_room){.spare_bytes = atomic_load(&spare_bytes), .is_short = atomic_load(&is_short)};
}
