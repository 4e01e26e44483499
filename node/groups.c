/* What ties this node's part in the cluster (core/cluster/participant.h) to its host, its log and its store. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/base/crc.h"
#include "core/cluster/balance/balance.h"
#include "core/versions/usage/footprint.h"
#include "node/node__.h"

static uint64_t env_monotonic(void *arg)
{
    (void)arg;
    return clock_monotonic_ns();
}

/* The shards' are the host's to make. */
static enum sluice_status env_versions(void *arg, const struct host_group *group, struct versions **out)
{
    const struct node *self = arg;
    const struct versions_options options = {
        .group = MAP_GROUP, .epoch = 1, .store = self->store, .hot_bytes_max = 4u << 20};
    return group->group == MAP_GROUP ? versions_create(&options, out) : SLUICE_OK;
}

static bool env_lost(void *arg, uint32_t group)
{
    const struct node *self = arg;
    return wal_lost(self->wal, group);
}

static enum sluice_status env_mend(void *arg, uint32_t group, uint64_t epoch)
{
    struct node *self = arg;
    return wal_mend(self->wal, group, epoch);
}

static bool env_stored_bytes(void *arg, uint32_t group, uint64_t *bytes)
{
    struct node *self = arg;
    if (!footprint_of(&self->footprint, self->store, group, bytes))
        return false;
    *bytes += footprint_reserve(self->footprint, group);
    return true;
}

static const char *env_address(void *arg, unsigned index)
{
    return members__own_address(arg, index);
}

static char *env_bootstrap(void *arg)
{
    const struct node *self = arg;
    return cluster_bootstrap(self->identity.cluster, self->identity.founders, self->identity.founder_count,
                             discover__root_shards(self), MAP_LEVEL, host_time(self->host));
}

static void check_root_shards(const struct node *self, const struct map *map)
{
    const struct map_pool *root = map_pool_of(map, "", 0);
    if (self->options.root_shards != 0 && root != NULL && root->shard_count != self->options.root_shards)
        LOG_WARN("node", "--root-shards %u is ignored: the cluster was founded with %zu, and that cannot change",
                 self->options.root_shards, root->shard_count);
}

static bool env_map_comes(void *arg, const struct map *map)
{
    struct node *self = arg;
    if (self->level_seen == 0) /* the first map of this process */
        check_root_shards(self, map);
    levels__follow_map(self, map);
    if (!self->failed)
        members__follow_map(self, map);
    if (data__keep_founders(self, map->group.founders) != SLUICE_OK)
        node__fail(self, SLUICE_IO, "node.json cannot be written");
    data__mark_founded(self);
    return !self->failed;
}

static void env_map_came(void *arg, const struct map *map)
{
    struct node *self = arg;
    (void)map;
    control__map_changed(self);
    lambdas__map_changed(self);
}

/* Containers on one host see the same boot ID and device numbers. Directories with quotas of their own differ in size.
 */
static uint64_t file_system_id(const struct node *self)
{
    char boot[64] = "";
    struct stat info;
    uint64_t total = 0;
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    const bool known = file != NULL && fgets(boot, sizeof(boot), file) != NULL;
    if (file != NULL)
        (void)fclose(file);
    if (!known || stat(self->options.data_path, &info) != 0)
        return self->options.id;
    (void)store_free_bytes(self->options.data_path, &total);
    const uint64_t device[] = {info.st_dev, total};
    return (uint64_t)(crc32c(boot, strlen(boot)) | 1) << 32 | crc32c(device, sizeof(device));
}

enum sluice_status groups__open(struct node *self, char *error, size_t error_size)
{
    struct participant_options options = {.node = self->options.id,
                                          .incarnation = self->identity.incarnation,
                                          .joined = self->identity.joined,
                                          .life = self->identity.life,
                                          .survivors = self->identity.survivors,
                                          .host = self->host,
                                          .replace_after_ns = self->options.replace_after_ns,
                                          .compute = self->options.compute,
                                          .labels = self->options.labels};
    const struct participant_env env = {
        .arg = self,
        .monotonic_ns = env_monotonic,
        .send = links__send_node,
        .versions = env_versions,
        .lost = env_lost,
        .mend = env_mend,
        .stored_bytes = env_stored_bytes,
        .address = env_address,
        .bootstrap = env_bootstrap,
        .map_comes = env_map_comes,
        .map_came = env_map_came,
        .restart = rebuild__restart,
        .fatal = node__fail,
    };
    memcpy(options.cluster, self->identity.cluster, sizeof(options.cluster));
    for (size_t i = 0; i < self->identity.founder_count; i++)
        options.founders |= UINT64_C(1) << self->identity.founders[i];
    enum sluice_status status = participant_create(&options, &env, &self->participant);
    if (status != SLUICE_OK) {
        snprintf(error, error_size, "out of memory");
        return status;
    }
    balance_set_file_system(self->participant, file_system_id(self));
    status = participant_open(self->participant, error, error_size);
    if (status == SLUICE_OK && node__map(self) != NULL)
        members__follow_map(self, node__map(self));
    return status;
}

/* ---- What the host asks for ---- */

bool groups__owns(void *arg, uint32_t shard, const char *key, size_t size)
{
    const struct node *self = arg;
    return participant_owns(self->participant, shard, key, size);
}

enum sluice_status groups__map_apply(void *arg, const struct entry *entry, struct versions *versions,
                                     struct machine_outcome *outcome, char **reply)
{
    struct node *self = arg;
    return participant_map_apply(self->participant, entry, versions, outcome, reply);
}

void groups__caught_up(void *arg, uint32_t group, uint64_t epoch)
{
    struct node *self = arg;
    (void)epoch;
    participant_caught_up(self->participant, group);
}

void groups__members_changed(void *arg, uint32_t group, uint64_t epoch, uint64_t members)
{
    struct node *self = arg;
    participant_members_changed(self->participant, group, epoch, members);
}

void groups__installed(void *arg, uint32_t group, uint64_t epoch)
{
    struct node *self = arg;
    (void)epoch;
    participant_installed(self->participant, group);
}
