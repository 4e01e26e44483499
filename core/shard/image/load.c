/* The requests of a restore, at a node of the store that takes an image. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/image/image.h"
#include "core/shard/image/image__.h"
#include "core/shard/write/write__.h"

constexpr uint64_t CHECK_NS = 50 * NS_PER_MS;
constexpr size_t REFUSAL_BYTES = 400;

static const char interrupted[] = "a node has restarted, or a block is missing; run the restore again";

/* --- Loaded shards --- */

static struct image__loaded **find(struct host *host, uint32_t group)
{
    struct image__loaded **at = &host->image.loaded;
    while (*at != NULL && (*at)->group != group)
        at = &(*at)->next;
    return at;
}

static struct versions *detach(struct image__loaded **at)
{
    struct image__loaded *self = *at;
    struct versions *versions = self->versions;
    *at = self->next;
    machine_destroy(self->machine);
    bytes_free(&self->facts);
    bytes_free(&self->message);
    free(self);
    return versions;
}

static void erase(struct host *host, struct image__loaded **at)
{
    struct versions *versions = detach(at);
    const enum sluice_status status = versions_erase(versions);
    versions_destroy(versions);
    if (status != SLUICE_OK)
        host->env.fatal(host->env.arg, status, "cannot erase a shard of an unfinished restore");
}

struct versions *image_take_founded(struct host *self, uint32_t group, uint64_t epoch)
{
    struct image__loaded **at = find(self, group);
    if (*at != NULL && (!(*at)->founded || (*at)->epoch != epoch))
        erase(self, at);
    at = find(self, group);
    return *at != NULL ? detach(at) : NULL;
}

void image_erase_loaded(struct host *self)
{
    while (self->image.loaded != NULL)
        erase(self, &self->image.loaded);
}

void image__indexed(struct host *host, uint32_t group, uint64_t revision)
{
    const struct image__loaded *self = *find(host, group);
    if (self != NULL)
        versions_indexed(self->versions, revision);
}

void image__destroy(struct host *host)
{
    while (host->image.loaded != NULL)
        versions_destroy(detach(&host->image.loaded));
}

/* --- Is the store empty? --- */

struct search {
    struct host *host;
    uint64_t time_ns, until_ns;
    enum sluice_status status;
    char *refusal;
};

static bool visit(void *arg, const struct version *version)
{
    struct search *self = arg;
    struct image__host *image = &self->host->image;
    if (version->time > self->time_ns) {
        const struct map *map = self->host->env.map == NULL ? NULL : self->host->env.map(self->host->env.arg);
        const char *other = map != NULL && map->history.restore.first[0] != '\0' ? " from another backup" : "";
        (void)snprintf(self->refusal, REFUSAL_BYTES,
                       "the store has data%s, such as \"%.*s\"; restore into an empty store",
                       self->time_ns != 0 ? " that is not from the backup" : other, (int)MIN(version->key_size, 200),
                       version->key);
        self->status = SLUICE_CONFLICT;
    } else if (host__now(self->host) > self->until_ns) {
        memcpy(image->checked_key, version->key, version->key_size);
        image->checked_size = version->key_size;
        self->status = SLUICE_AGAIN;
    }
    return self->status == SLUICE_OK;
}

/* A leader takes no further write in a closed store. One that it has acknowledged may be only in the logs of its
 * followers, if it has lost its memory or disk since. */
static bool may_write(const struct replica *replica)
{
    return replica->paxos.last > versions_applied(replica->versions, NULL) ||
           (replica->paxos.role == PAXOS_LEADER && (replica->queued_count > 0 || patch__waiting(replica) ||
                                                    (replica->bodies != NULL && bodies__busy(replica))));
}

/* AGAIN: the next request goes on where this one has stopped, unless the map has changed. */
static enum sluice_status check(struct host *host, uint64_t time_ns, char *refusal)
{
    struct image__host *image = &host->image;
    struct search search = {host, time_ns, host__now(host) + CHECK_NS, SLUICE_OK, refusal};
    if (image->checked_epoch != image->map_epoch || image->checked_ns != time_ns || image->checked_group == 0) {
        image->checked_epoch = image->map_epoch;
        image->checked_ns = time_ns;
        image->checked_group = 1;
        image->checked_size = 0;
    }
    for (; image->checked_group < host->table_size; image->checked_group++, image->checked_size = 0) {
        const struct replica *replica = host__replica(host, image->checked_group);
        if (replica == NULL)
            continue;
        if (image->restore.phase == MAP_IMAGE_CLOSED && may_write(replica))
            return SLUICE_AGAIN;
        char after[sizeof(image->checked_key)];
        memcpy(after, image->checked_key, image->checked_size);
        const struct versions_range range = {.except = {WIRE_INTERNAL_PREFIX, strlen(WIRE_INTERNAL_PREFIX)},
                                             .after = {after, image->checked_size},
                                             .at = UINT64_MAX,
                                             .tombstones = true};
        const enum sluice_status status = versions_list(replica->versions, &range, visit, &search);
        if (status != SLUICE_OK || search.status != SLUICE_OK) {
            search.status = status != SLUICE_OK ? status : search.status;
            break;
        }
    }
    if (search.status != SLUICE_AGAIN)
        image->checked_group = 0;
    return search.status;
}

/* --- The steps of a restore --- */

static enum sluice_status wipe(struct host *host)
{
    const uint64_t since = host->image.restore.since;
    if (host->image.wiped_since == since)
        return SLUICE_OK;
    const enum sluice_status status =
        host_erasing(host) ? SLUICE_AGAIN : image__discard(host, host__now(host) + CHECK_NS);
    if (status == SLUICE_OK)
        host->image.wiped_since = since;
    return status;
}

static enum sluice_status open_loaded(struct host *host, const struct image_part *part, char *refusal)
{
    const struct host_group group = {.group = part->shard, .epoch = part->epoch, .memory_only = part->is_volatile != 0};
    if (group__latest_epoch(host, group.group) > group.epoch) {
        (void)snprintf(refusal, REFUSAL_BYTES,
                       "a volatile pool of this store had the number of the backup's shard %u; restore into nodes with "
                       "empty data directories",
                       group.group);
        return SLUICE_CONFLICT;
    }
    struct image__loaded *self = malloc(sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    *self = (struct image__loaded){
        .next = host->image.loaded, .group = group.group, .epoch = group.epoch, .is_volatile = group.memory_only};
    enum sluice_status status =
        host->env.versions != NULL ? host->env.versions(host->env.arg, &group, &self->versions) : SLUICE_OK;
    if (status == SLUICE_OK && self->versions == NULL)
        status = group__create_versions(host, &group, &self->versions);
    if (status != SLUICE_OK) {
        free(self);
        return status;
    }
    /* A restart interrupts the restore, so one flush at its end serves all shards. */
    versions_ingest_defer_flush(self->versions, true);
    host->image.loaded = self;
    return SLUICE_OK;
}

static enum sluice_status take(struct host *host, const uint8_t *data, size_t size, char *refusal)
{
    struct image_part part;
    if (size < sizeof(part))
        return SLUICE_INVALID;
    memcpy(&part, data, sizeof(part));
    if (part.shard == MAP_GROUP || part.shard > MAP_IMAGE_SHARD_MAX || part.epoch == 0)
        return SLUICE_INVALID;
    if (part.is_volatile == 0 && host->disk.pressure[host->options.pairs.node] != DISK_FREE) {
        (void)snprintf(refusal, REFUSAL_BYTES, "the disk of node %u is too full for the backup",
                       host->options.pairs.node);
        return SLUICE_STORAGE_FULL;
    }
    struct image__loaded **at = find(host, part.shard);
    if (*at != NULL && (*at)->epoch < part.epoch)
        erase(host, at); /* the shard had lost its memory */
    const enum sluice_status status = *find(host, part.shard) == NULL ? open_loaded(host, &part, refusal) : SLUICE_OK;
    struct image__loaded *self = *find(host, part.shard);
    if (self == NULL || self->epoch > part.epoch)
        return status;
    if (versions_ingest_crowded(self->versions))
        return SLUICE_AGAIN;
    return loaded__take(self, &part, data + sizeof(part), size - sizeof(part));
}

static enum sluice_status found(struct host *host, const struct image_order *order)
{
    struct image__loaded *self = *find(host, order->shard);
    if (self == NULL || self->epoch != order->epoch)
        return SLUICE_CONFLICT;
    if (self->founded)
        return SLUICE_OK;
    const uint64_t instance = group__next_instance(host);
    versions_ingest_defer_flush(self->versions, order->step == IMAGE_FOUND_EARLY);
    enum sluice_status status = loaded__found(self, host->options.pairs.node, instance, host->image.restore.at_ns);
    versions_ingest_defer_flush(self->versions, false);
    const struct host_group group = {
        .group = self->group, .epoch = self->epoch, .memory_only = self->is_volatile, .since = order->since};
    if (status == SLUICE_OK)
        status = group__note_founded(host, &group, instance, self->ballot, order->step == IMAGE_FOUND_EARLY);
    self->founded = status == SLUICE_OK;
    return status;
}

static enum sluice_status carry_out(struct host *host, const struct image_order *order, struct slice rest,
                                    char *refusal)
{
    const struct map_image *restore = &host->image.restore;
    if (order->step == IMAGE_CHECK)
        return check(host, order->time_ns, refusal);
    if (order->since != restore->since || restore->phase != MAP_IMAGE_LOADING) {
        (void)snprintf(refusal, REFUSAL_BYTES, "this restore has ended, or another one has begun");
        return SLUICE_CONFLICT;
    }
    if (order->step == IMAGE_WIPE)
        return wipe(host);
    if (host->image.wiped_since != restore->since)
        return SLUICE_CONFLICT;
    if (order->step == IMAGE_TAKE)
        return take(host, rest.data, rest.size, refusal);
    return order->step == IMAGE_FOUND || order->step == IMAGE_FOUND_EARLY ? found(host, order) : SLUICE_INVALID;
}

void image__load(struct host *host, void *link, const struct wire_header *header, const uint8_t *body)
{
    char refusal[REFUSAL_BYTES] = "";
    struct image_order order;
    enum sluice_status status = SLUICE_INVALID;
    if (header->body_size >= sizeof(order) && (header->flags & WIRE_FLAG_ADMIN) != 0) {
        memcpy(&order, body, sizeof(order));
        const struct slice rest = {body + sizeof(order), header->body_size - sizeof(order)};
        status = header->map_epoch > host->image.map_epoch ? SLUICE_AGAIN : carry_out(host, &order, rest, refusal);
    }
    const char *text = sluice_status_text(status);
    if (refusal[0] != '\0') {
        text = refusal;
    } else if (status == SLUICE_CONFLICT) {
        text = interrupted;
    } else if (status == SLUICE_INVALID || status == SLUICE_CORRUPT) {
        status = SLUICE_INVALID;
        text = "a shard of the backup is corrupt";
    }
    serve__text(host, link, header, status, text);
}
