/* An incremental backup of a pool whose shards hold shared pools, where retention has removed versions since the
 * previous backup. Replacing that pool would copy the unchanged data of all its prefixes. The backup instead has the
 * versions that remain, and KEYS blocks from which a restore can tell which of its keys are outdated:
 *
 * 1. Rely on the present limits to remove the same versions from a restored store. If a limit was loosened since the
 *    previous backup, replace the pool instead, even for an earlier gap: the chain may have relied on the old limit.
 * 2. Ask which of the prefixes have a gap.
 * 3. For each, list the keys that have changed, with their first remaining version. If a delete may have vanished,
 *    list its unchanged keys too, and say which of the changed ones still have an earlier version.
 *
 * The blocks have no marks between them, so a broken stream repeats them all. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "client/objects/reads.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "gateway/service/backup/archive__.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/map/shared_pools.h"

#define PAGE_VERSIONS  4096U
#define CLOCK_ERROR_NS (2 * HLC_AHEAD_MAX_NS) /* between the leaders of the map and of a shard */

/* The start of a pool's keys. */
static bool add_if_inside(json_t *folders, const char *outer, const char *pool)
{
    return strcmp(outer, pool) == 0 || !text_prefix_holds(outer, strlen(outer), pool, strlen(pool)) ||
           json_array_append_new(folders, vanished_folder(pool)) == 0;
}

/* The folders of the shared pools inside a prefix, whose gaps are their own. */
static json_t *shared_inside(const struct map_pool *host, const char *prefix, bool removed_too)
{
    json_auto_t *folders = json_array();
    for (size_t i = 0; host != NULL && i < host->shared_count; i++)
        if ((removed_too || !host->shared[i].removed) && !add_if_inside(folders, prefix, host->shared[i].prefix))
            return NULL;
    return json_incref(folders);
}

static bool is_excepted(const json_t *list, const struct sluice_object *object)
{
    const json_t *folders = json_object_get(list, "except");
    for (size_t i = 0; i < json_array_size(folders); i++) {
        const json_t *folder = json_array_get(folders, i);
        if (object->key_size >= json_string_length(folder) &&
            memcmp(object->key, json_string_value(folder), json_string_length(folder)) == 0)
            return true;
    }
    return false;
}

/* NULL: no memory. */
static json_t *keys_json(const struct archive_writer *self, const json_t *list, const struct sluice_answer *answer)
{
    json_auto_t *keys = json_object();
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        const json_t *earlier = json_object_getn(keys, object->key, object->key_size);
        if (is_excepted(list, object) || json_array_size(earlier) > 0)
            continue;
        json_t *first = object->time_ns > self->plan.since
                            ? json_pack("[I, o, b]", (json_int_t)object->version, archive__time_json(object->time_ns),
                                        earlier != NULL)
                            : json_array();
        if (json_object_setn_new(keys, object->key, object->key_size, first) != 0)
            return NULL;
    }
    return json_incref(keys);
}

static void on_keys(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct emit out = {0};
    if (archive__over(self, answer))
        return;
    json_t *list = json_array_get(self->key_lists, 0);
    json_t *block = json_pack("{s:o, s:b}", "keys", keys_json(self, list, answer), "last", answer->cursor == NULL);
    if (json_object_update(block, list) != 0) {
        json_decref(block);
        block = NULL;
    }
    archive__put_document(self, BACKUP_KEYS, block);
    archive__keep_cursor(self, answer, &out);
    if (answer->cursor == NULL)
        (void)json_array_remove(self->key_lists, 0);
    archive__send(self, &out, false);
}

bool archive__ask_keys(struct archive_writer *self)
{
    const json_t *list = json_array_get(self->key_lists, 0);
    if (list == NULL)
        return false;
    const json_t *prefix = json_object_get(list, "prefix");
    const bool complete = json_is_true(json_object_get(list, "complete"));
    const struct sluice_range range = {.call = self->call,
                                       .prefix = json_string_value(prefix),
                                       .prefix_size = json_string_length(prefix),
                                       .time_from_ns = complete ? 1 : self->plan.since + 1,
                                       .time_to_ns = self->plan.at,
                                       .limit = PAGE_VERSIONS,
                                       .cursor = self->cursor,
                                       .gaps = true,
                                       .pool = self->plan.pool};
    self->asking = true;
    sluice__site_range(self->client, &range, !complete, 0, on_keys, self);
    return true;
}

static void on_named_gaps(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    const struct plan *plan = &self->plan;
    if (archive__over(self, answer))
        return;
    json_decref(self->key_lists);
    self->key_lists = json_array();
    for (size_t i = 0; i < answer->gap_count; i++) {
        const struct sluice_gap *gap = &answer->gaps[i];
        json_t *list =
            json_pack("{s:s, s:o, s:o, s:o, s:o, s:b}", "pool", sluice__pool_prefix(self->client, plan->pool),
                      "since_ns", archive__time_json(plan->since), "until_ns",
                      archive__time_json(MIN(plan->gap, plan->at)), "prefix", vanished_folder(gap->pool), "except",
                      shared_inside(archive__current_pool(self), gap->pool, false), "complete", gap->deletes);
        self->notes.failed |= json_array_append_new(self->key_lists, list) != 0;
    }
    archive__ask_vanished(self, archive__ask_page);
}

/* Only such a pool can continue past a gap. A volatile one also loses history to its memory, whatever its limits. */
static const struct map_pool *continuing_host(const struct archive_writer *self)
{
    const struct map_pool *host = archive__current_pool(self);
    return host != NULL && host->shared_count > 0 && host->kind == MAP_POOL_PERSISTENT ? host : NULL;
}

/* May this time of the map be after the previous backup? */
static bool is_recent(const struct archive_writer *self, uint64_t time)
{
    return time != 0 && time + CLOCK_ERROR_NS > self->plan.since;
}

bool archive__lists_keys(const struct archive_writer *self, const struct sluice_gap *gap)
{
    const struct map_pool *host = continuing_host(self);
    /* Without the pin, a delete could vanish after its key has been listed. */
    return host != NULL && gap->cause == SLUICE_GAP_RETENTION && !gap->unheld && !is_recent(self, host->loosened_ns) &&
           !is_recent(self, sluice__map(self->client)->loosened_known_ns);
}

/* Asks for the pool's gaps after that time. */
static struct sluice_range gap_range(const struct archive_writer *self, uint64_t after)
{
    return (struct sluice_range){.call = self->call,
                                 .prefix = "",
                                 .time_from_ns = after + 1,
                                 .time_to_ns = self->plan.at,
                                 .limit = 1,
                                 .gaps = true,
                                 .pool = self->plan.pool};
}

void archive__begin_keys(struct archive_writer *self)
{
    const struct sluice_gap gap = {.pool = sluice__pool_prefix(self->client, self->plan.pool),
                                   .until_ns = self->plan.gap};
    const struct sluice_range range = gap_range(self, self->plan.since);
    archive__note_gap(self, &gap, "gap");
    self->asking = true;
    sluice__range_in(self->client, &range, &(struct read_cut){0}, on_named_gaps, self);
}

static void note_vanished(struct archive_writer *self, const char *pool, uint64_t time_ns, json_t *except)
{
    archive__note(self, json_pack("{s:s, s:o, s:o, s:o}", "note", VANISHED_NOTE, "folder", vanished_folder(pool),
                                  "except", except, "time_ns", archive__time_json(MIN(time_ns, self->plan.at))));
}

/* A cut has no history to lose, so it does not fail for lack of the response. */
static void on_vanished(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    const bool unknown = answer->status != SLUICE_OK && !self->plan.ranges;
    if (archive__over(self, unknown ? &(struct sluice_answer){.status = SLUICE_OK} : answer))
        return;
    if (unknown)
        note_vanished(self, sluice__pool_prefix(self->client, self->plan.pool), self->plan.at, json_array());
    for (const struct sluice_gap *gap = answer->gaps; gap != NULL && gap < answer->gaps + answer->gap_count; gap++)
        if (gap->deletes)
            note_vanished(self, gap->pool, gap->until_ns, shared_inside(archive__current_pool(self), gap->pool, true));
    self->asking = true;
    self->after_vanished(self);
}

void archive__ask_vanished(struct archive_writer *self, void (*next)(struct archive_writer *self))
{
    struct sluice_range range = gap_range(self, self->plan.after);
    if (!self->plan.ranges)
        range.call.timeout_ms = MIN(range.call.timeout_ms, PROBE_WAIT_MS);
    self->after_vanished = next;
    self->asking = true;
    sluice__backup_gaps(self->client, &range, on_vanished, self);
}

static void on_earlier_gap(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, answer))
        return;
    if (answer->gap_count > 0)
        archive__replace_pool(self, answer->gaps);
    else
        archive__ask_page(self);
}

void archive__begin_gapless(struct archive_writer *self)
{
    const struct map_pool *host = continuing_host(self);
    if (host == NULL || !is_recent(self, host->loosened_ns)) {
        archive__ask_page(self);
        return;
    }
    const struct sluice_range range = gap_range(self, 0);
    self->asking = true;
    sluice_backup_range(self->client, &range, on_earlier_gap, self);
}
