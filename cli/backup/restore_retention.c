/* Waits until each restored shard has committed the cutoffs of its pools' retention. Reads follow those at once. */
#include <string.h>
#include <time.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "core/base/clock.h"

#define POLL_NS (50 * NS_PER_MS)

/* A shard in which nothing was restored does not say. */
static bool has_applied(const json_t *shard, uint64_t map_epoch)
{
    const json_t *replicas = json_object_get(shard, "replicas");
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        const json_t *replica = json_array_get(replicas, i);
        if (strcmp(backup_text(replica, "role"), "leader") == 0)
            return json_object_get(replica, "retention_epoch") == NULL ||
                   backup_time(replica, "retention_epoch") >= map_epoch;
    }
    return false;
}

void restore_retention_await(struct restore_site *site)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + site->common->timeout_ms * NS_PER_MS;
    uint64_t map_epoch = 0;
    for (;;) {
        json_auto_t *cluster = NULL;
        bool applied = http_get_json(site->common, "/v1/cluster", NULL, &cluster) == CLI_OK;
        const json_t *shards = json_object_get(cluster, "shards");
        if (map_epoch == 0)
            map_epoch = (uint64_t)json_integer_value(json_object_get(cluster, "map_epoch"));
        for (size_t i = 0; i < json_array_size(shards); i++)
            applied = applied && has_applied(json_array_get(shards, i), map_epoch);
        if (applied)
            return;
        if (cluster == NULL || clock_monotonic_ns() >= deadline_ns)
            break;
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
    restore_site_omit(site, "perhaps the removal of old versions: this store's retention has not caught up yet");
}
