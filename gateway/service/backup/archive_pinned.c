/* The versions of resources that waiting and parked events have pinned. A backup without history lacks those that were
 * replaced before its cut.
 *
 * 1. Collect the events' pins.
 * 2. Before the stream begins, look up each key's oldest pinned version that has been replaced.
 * 3. Before a pool's cut, send the key's versions from that one on, because a key's numbers have no gaps.
 *
 * Step 3 works only for ordinary versions in a store without holds, where a restore closes no gap with a cutoff. Any
 * other key's pool is cut before the replacement instead, but not for a parked event, which may wait for ever. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/admin/mirror.h"
#include "gateway/service/backup/archive__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/text/hex.h"

#define SEARCHED_VERSIONS 10000U /* of a key, from its latest one back */

/* --- The plan's list, in which a key is "VERSION.KEY." in hexadecimal --- */

struct pinned_key {
    uint64_t version;
    char key[PINNED_TEXT_BYTES / 2];
    size_t key_size;
    uint64_t end; /* the offset of the next one */
};

static bool read_key(const struct site_plan *site, uint64_t offset, struct pinned_key *out)
{
    char *at;
    if (offset >= strlen(site->pinned))
        return false;
    out->version = strtoull(site->pinned + offset, &at, 16);
    const char *end = *at == '.' ? strchr(++at, '.') : NULL;
    if (end == NULL)
        return false;
    out->key_size = (size_t)(end - at) / 2;
    out->end = (uint64_t)(end + 1 - site->pinned);
    return hex_read(at, (uint8_t *)out->key, out->key_size);
}

/* False: a mark has no room for it. */
static bool append_key(struct site_plan *site, const char *key, uint64_t version)
{
    char *at = site->pinned + strlen(site->pinned);
    if (sizeof("ffffffffffffffff..") + 2 * strlen(key) > (size_t)(site->pinned + sizeof(site->pinned) - at))
        return false;
    at += sprintf(at, "%llx.", (unsigned long long)version);
    hex_write((const uint8_t *)key, strlen(key), at);
    memcpy(at + 2 * strlen(key), ".", sizeof("."));
    return true;
}

bool archive__is_pinned(const struct archive_writer *self, const struct sluice_object *object)
{
    struct pinned_key each;
    for (uint64_t offset = 0; read_key(&self->plan.site, offset, &each); offset = each.end)
        if (each.key_size == object->key_size && memcmp(each.key, object->key, each.key_size) == 0)
            return each.version < object->version;
    return false;
}

/* 0: none has the key. */
static uint32_t pool_of(const struct archive_writer *self, const char *key, size_t size)
{
    const struct map_pool *pool = map_pool_of(sluice__map(self->client), key, size);
    return pool != NULL && pool->shard_count > 0 ? pool->shards[0] : 0;
}

/* --- Before the stream --- */

bool archive__note_pins(struct archive_writer *self, json_t *pins, bool waits)
{
    struct lambda_pin pin;
    for (void *at = json_object_iter(pins); at != NULL && !self->plan.ranges; at = json_object_iter_next(pins, at)) {
        const char *key = json_object_iter_key(at);
        char time[24];
        if (!lambda_pin_read(json_object_iter_value(at), &pin))
            continue;
        (void)snprintf(time, sizeof(time), "%llu", (unsigned long long)pin.time);
        if (self->pins == NULL)
            self->pins = json_object();
        if (json_object_get(self->pins, key) == NULL && json_object_set_new(self->pins, key, json_object()) != 0)
            return false;
        json_t *times = json_object_get(self->pins, key);
        if (json_object_set_new(times, time, json_boolean(waits || json_is_true(json_object_get(times, time)))) != 0)
            return false;
    }
    return true;
}

static void keep_pool(struct archive_writer *self, const char *key, uint64_t cut)
{
    struct site_plan *site = &self->plan.site;
    site->pinned_cut = site->pinned_pools == 0 ? cut : MIN(site->pinned_cut, cut);
    site->pinned_pools |= archive__pool_bit(pool_of(self, key, strlen(key)));
}

/* Event times, and the hidden versions of imports, need what only a listing or a range says about them. */
static bool are_ordinary(const struct sluice_answer *history)
{
    for (size_t i = 0; i < history->object_count; i++) {
        const struct sluice_object *object = &history->objects[i];
        if (object->object_time_ns != object->time_ns || labels_backdated(object->labels, object->labels_size) ||
            object->version + i != history->objects[0].version)
            return false;
    }
    return true;
}

/* `history` begins with the latest version. A pinned one that the store has lost is of no use to its own events. */
static void plan_key(struct archive_writer *self, const char *key, json_t *times, const struct sluice_answer *history)
{
    uint64_t version = 0, cut = UINT64_MAX;
    bool unseen = false;
    for (void *at = json_object_iter(times); at != NULL; at = json_object_iter_next(times, at)) {
        const uint64_t time = strtoull(json_object_iter_key(at), NULL, 10);
        const bool waits = json_is_true(json_object_iter_value(at));
        size_t i = 0;
        while (i < history->object_count && history->objects[i].time_ns > time)
            i++;
        if (i == history->object_count && history->cursor != NULL && waits) {
            unseen = true;
            cut = MIN(cut, time);
        } else if (i > 0 && i < history->object_count && history->objects[i].time_ns == time) {
            version = version == 0 ? history->objects[i].version : MIN(version, history->objects[i].version);
            cut = waits ? MIN(cut, history->objects[i - 1].time_ns - 1) : cut;
        }
    }
    const bool by_key = version != 0 && !unseen && self->plan.format_9 && self->plan.site.holds == 0 &&
                        are_ordinary(history) && append_key(&self->plan.site, key, version);
    if (!by_key && cut != UINT64_MAX)
        keep_pool(self, key, cut);
}

static void on_history(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer empty = {.status = SLUICE_OK};
    struct archive_writer *self = arg;
    if (answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST ||
        answer->status == SLUICE_INVALID || answer->status == SLUICE_CORRUPT)
        answer = &empty;
    if (archive__over(self, answer))
        return;
    void *first = json_object_iter(self->pins);
    plan_key(self, json_object_iter_key(first), json_object_iter_value(first), answer);
    (void)json_object_del(self->pins, json_object_iter_key(first));
    archive__find_pinned(self);
}

void archive__find_pinned(struct archive_writer *self)
{
    const char *key = json_object_iter_key(json_object_iter(self->pins));
    if (key == NULL) {
        archive__begin_stream(self);
        return;
    }
    const struct sluice_history history = {.call = self->call,
                                           .key = key,
                                           .key_size = strlen(key),
                                           .time_to_ns = self->plan.at,
                                           .limit = SEARCHED_VERSIONS,
                                           .descending = true};
    self->asking = true;
    sluice_history(self->client, &history, on_history, self);
}

/* --- Before a pool's cut --- */

void archive__next_pinned(struct archive_writer *self)
{
    struct plan *plan = &self->plan;
    struct pinned_key each;
    uint64_t offset = plan->phase == PHASE_PINNED && read_key(&plan->site, plan->site.pinned_at, &each) ? each.end : 0;
    while (read_key(&plan->site, offset, &each) && pool_of(self, each.key, each.key_size) != plan->pool)
        offset = each.end;
    plan->site.pinned_at = offset;
    plan->phase = read_key(&plan->site, offset, &each) ? PHASE_PINNED : PHASE_CUT;
}

/* The key is skipped if its versions have gone meanwhile, unless some of this page's were sent. */
static void on_versions(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer empty = {.status = SLUICE_OK};
    const struct archive_writer *self = arg;
    const bool gone =
        answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST;
    archive__on_page(arg, gone && self->plan.sent == 0 ? &empty : answer);
}

static void on_listed_version(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct pinned_key pinned;
    const bool found = answer->status == SLUICE_OK || answer->status == SLUICE_DELETED;
    if (self->given_up || !found) {
        on_versions(self, answer);
        return;
    }
    if (!read_key(&self->plan.site, self->plan.site.pinned_at, &pinned) || answer->object_count == 0 ||
        answer->objects[0].version <= pinned.version) {
        on_versions(self, &(struct sluice_answer){.status = SLUICE_NOT_FOUND});
        return;
    }
    const struct sluice_history history = {.call = self->call,
                                           .key = pinned.key,
                                           .key_size = pinned.key_size,
                                           .version_from = pinned.version,
                                           .version_to = answer->objects[0].version - 1,
                                           .cursor = self->cursor,
                                           .values = true,
                                           .truncate = true};
    sluice_history(self->client, &history, on_versions, self);
}

/* The cut's listing has the key's last version, so the page ends before that one. */
void archive__ask_pinned(struct archive_writer *self)
{
    struct pinned_key pinned = {0};
    (void)read_key(&self->plan.site, self->plan.site.pinned_at, &pinned); /* the store refuses an empty key */
    const struct sluice_get get = {
        .call = self->call, .key = pinned.key, .key_size = pinned.key_size, .at_ns = self->plan.site.cut, .head = true};
    sluice_get(self->client, &get, on_listed_version, self);
}
