#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/objects/gaps__.h"
#include "protocol/map/shared_pools.h"

#define NAME_BYTES_SHOWN 64U

static const char *pool_of(const struct sluice_client *client, uint32_t id)
{
    const struct map_shard *shard = client->map == NULL ? NULL : map_shard_find(client->map, id);
    return shard == NULL ? "" : client->map->pools[shard->pool].prefix;
}

bool gaps__possible(const struct map_pool *pool)
{
    return pool->kind == MAP_POOL_VOLATILE || pool->retention_count != 0 || pool->retention_age_ns != 0 ||
           pool->retention_bytes != 0 || pool->ttl_ns != 0 || pool->max_bytes != 0 || pool->shared_count != 0;
}

bool gaps__read(const struct sluice_client *client, const struct reply *reply, struct sluice_gap *out)
{
    struct wire_record record;
    if (reply->body_size < sizeof(record))
        return false;
    memcpy(&record, reply->body, sizeof(record));
    if ((record.flags & WIRE_RECORD_GAP) == 0)
        return false;
    *out = (struct sluice_gap){.pool = pool_of(client, record.shard),
                               .until_ns = record.time,
                               .cause = (record.operation & WIRE_GAP_PURGED) != 0   ? SLUICE_GAP_PURGE
                                        : (record.operation & WIRE_GAP_MEMORY) != 0 ? SLUICE_GAP_MEMORY
                                                                                    : SLUICE_GAP_RETENTION,
                               .deletes = (record.operation & WIRE_GAP_KEYS) != 0,
                               .unheld = (record.operation & WIRE_GAP_UNHELD) != 0};
    return true;
}

bool gaps__merge(struct gaps *self, const struct sluice_gap *gap)
{
    for (size_t i = 0; i < self->count; i++) {
        struct sluice_gap *known = &self->items[i];
        if (strcmp(known->pool, gap->pool) != 0)
            continue;
        known->until_ns = MAX(known->until_ns, gap->until_ns);
        known->cause = MAX(known->cause, gap->cause);
        known->deletes |= gap->deletes;
        known->unheld |= gap->unheld;
        return true;
    }
    struct sluice_gap *items = reallocarray(self->items, self->count + 1, sizeof(*items));
    if (items == NULL)
        return false;
    self->items = items;
    items[self->count] = *gap;
    items[self->count].pool = strdup(gap->pool);
    return items[self->count++].pool != NULL;
}

/* The keys of a removed shared pool belong to the pool around it. */
static const char *owner_of(const struct map *map, const char *prefix)
{
    const struct map_pool *host = map == NULL ? NULL : map_pool_of(map, prefix, strlen(prefix));
    const struct map_shared_pool *entry = host == NULL ? NULL : map_shared_entry(host, prefix);
    if (entry == NULL || !entry->removed)
        return prefix;
    const struct map_shared_pool *around = map_shared_around(host, prefix);
    return around != NULL ? around->prefix : host->prefix;
}

bool gaps__take(struct gaps *self, const struct sluice_client *client, struct slice page, size_t *offset)
{
    struct wire_record_view view;
    *offset = 0;
    for (size_t next = 0; wire_record_next(page.data, page.size, &next, &view) == 1; *offset = next) {
        const struct reply record = {.body = (const uint8_t *)view.record, .body_size = sizeof(*view.record)};
        char shared[WIRE_KEY_BYTES_MAX + 1];
        struct sluice_gap gap;
        if (!gaps__read(client, &record, &gap))
            break;
        (void)snprintf(shared, sizeof(shared), "%.*s", (int)view.record->key_size, view.key);
        if (shared[0] != '\0')
            gap.pool = self->names_removed ? shared : owner_of(client->map, shared);
        if (!gaps__merge(self, &gap))
            return false;
    }
    return true;
}

void gaps__free(struct gaps *self)
{
    while (self->count > 0)
        free((char *)self->items[--self->count].pool);
    free(self->items);
    self->items = NULL;
}

const char *gaps__refusal(const struct ask *ask, const struct reply *reply, char out[CLIENT_DETAIL_BYTES])
{
    const char *pool = pool_of(ask->client, ask->shard);
    int shown = (int)strnlen(pool, NAME_BYTES_SHOWN);
    while (((unsigned char)pool[shown] & 0xc0) == 0x80)
        shown--; /* not within a character */
    if (pool[0] == '\0')
        return reply->detail;
    (void)snprintf(out, CLIENT_DETAIL_BYTES, "%s (pool \"%.*s%s\")", reply->detail, shown, pool,
                   pool[shown] != '\0' ? "..." : "");
    return out;
}
