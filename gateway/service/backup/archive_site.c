/* What a copy of versions has beyond the latest ones: those that holds keep, and those that reads by event time need.
 *
 * A history gets both from its ranges. In a cut, a pool begins with one listing for each hold. If archive_readings.c
 * has found an earlier cut for the pool, the pool's history from there follows. */
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "gateway/service/backup/archive__.h"

#define NOTABLE_HISTORY_NS (600 * NS_PER_S) /* from there on, the user learns which key's readings need it */

/* --- Holds --- */

static bool is_covered(const struct plan *plan, const struct map_hold *hold)
{
    return hold->live && hold->time <= plan->at && hold->since <= plan->site.holds_epoch;
}

static uint64_t count_holds(const struct archive_writer *self, uint64_t from, uint64_t before)
{
    const struct map *map = sluice__map(self->client);
    uint64_t count = 0;
    for (size_t i = 0; i < map->hold_count; i++)
        count += is_covered(&self->plan, &map->holds[i]) && map->holds[i].time >= from && map->holds[i].time < before;
    return count;
}

bool archive__has_hold(const struct archive_writer *self, uint64_t from, uint64_t before)
{
    return self->plan.site.holds != 0 && count_holds(self, from, before) != 0;
}

void archive__plan_holds(struct archive_writer *self)
{
    const struct map *map = sluice__map(self->client);
    struct site_plan *site = &self->plan.site;
    for (size_t i = 0; i < map->hold_count; i++)
        if (map->holds[i].live)
            site->holds_epoch = MAX(site->holds_epoch, map->holds[i].since);
    site->holds = count_holds(self, 0, UINT64_MAX);
}

bool archive__holds_changed(const struct archive_writer *self)
{
    return self->plan.site.holds != 0 && count_holds(self, 0, UINT64_MAX) != self->plan.site.holds;
}

void archive__note_unheld(struct archive_writer *self, uint64_t before)
{
    if (archive__has_hold(self, 0, before))
        archive__note(self, json_pack("{s:s, s:s, s:o}", "note", "unheld", "prefix",
                                      sluice__pool_prefix(self->client, self->plan.pool), "time_ns",
                                      archive__time_json(before)));
}

void archive__next_hold(struct archive_writer *self)
{
    const struct map *map = sluice__map(self->client);
    struct plan *plan = &self->plan;
    if (plan->gap == 0)
        plan->site.listed = plan->site.hold;
    plan->gap = 0;
    for (size_t i = 0; i < map->hold_count; i++) {
        const struct map_hold *hold = &map->holds[i];
        if (is_covered(plan, hold) && hold->time > plan->site.hold && hold->time < plan->site.cut) {
            plan->site.hold = hold->time;
            plan->phase = PHASE_HELD;
            return;
        }
    }
    plan->phase = PHASE_CUT;
}

/* --- Earlier cuts --- */

const struct map_pool *archive__current_pool(const struct archive_writer *self)
{
    const struct map *map = sluice__map(self->client);
    const struct map_shard *shard = map_shard_find(map, self->plan.pool);
    return shard != NULL ? &map->pools[shard->pool] : NULL;
}

/* With 0, the pool comes with all that it retains. */
static void begin_history(struct archive_writer *self, uint64_t cut)
{
    struct plan *plan = &self->plan;
    json_t *cause = plan->at - cut > NOTABLE_HISTORY_NS ? self->readings.key : NULL;
    archive__note(self, json_pack("{s:s, s:s, s:o, s:O*}", "note", "windows", "pool",
                                  sluice__pool_prefix(self->client, plan->pool), "until_ns", archive__time_json(cut),
                                  "readings_of", cause));
    plan->after = plan->site.cut = cut;
    plan->phase = PHASE_RANGE;
    if (cut != 0)
        archive__next_hold(self);
    archive__ask_page(self);
}

static void on_listed(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (!self->given_up && (answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST))
        begin_history(self, 0);
    else if (!archive__over(self, answer))
        begin_history(self, self->plan.site.cut);
}

static void on_probed(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, answer))
        return;
    const struct plan *plan = &self->plan;
    const struct sluice_list list = {
        .call = self->call, .prefix = "", .limit = 1, .at_ns = plan->site.cut, .pool = plan->pool};
    self->asking = true;
    if (answer->gap_count > 0 || list.at_ns == 1)
        begin_history(self, 0);
    else
        sluice_backup_list(self->client, &list, on_listed, self);
}

void archive__begin_site_pool(struct archive_writer *self)
{
    struct plan *plan = &self->plan;
    const struct sluice_range range = {.call = self->call,
                                       .prefix = "",
                                       .time_from_ns = self->readings.cut,
                                       .time_to_ns = plan->at,
                                       .limit = 1,
                                       .gaps = true,
                                       .pool = plan->pool};
    if (self->readings.key != NULL) {
        plan->site.cut = range.time_from_ns;
        sluice_backup_range(self->client, &range, on_probed, self);
        return;
    }
    archive__next_hold(self);
    archive__ask_page(self);
}

/* --- The BEGIN block --- */

static json_t *holds_json(const struct archive_writer *self)
{
    const struct map *map = sluice__map(self->client);
    json_auto_t *holds = json_array();
    for (size_t i = 0; i < map->hold_count; i++)
        if (is_covered(&self->plan, &map->holds[i]) &&
            json_array_append_new(holds, json_pack("{s:s, s:o}", "name", map->holds[i].name, "at_ns",
                                                   archive__time_json(map->holds[i].time))) != 0)
            return NULL;
    return json_incref(holds);
}

/* By name, how each mirror reaches the other cluster. */
static json_t *remotes_json(const struct map *map)
{
    json_auto_t *remotes = json_object();
    for (size_t i = 0; i < map->mirror_count; i++) {
        json_t *remote = mirror_remote(&map->mirrors[i]);
        if (remote != NULL && json_object_set_new(remotes, map->mirrors[i].name, json_deep_copy(remote)) != 0)
            return NULL;
    }
    return json_incref(remotes);
}

bool archive__describe_site(const struct archive_writer *self, json_t *content)
{
    return json_object_set_new(content, "holds", holds_json(self)) == 0 &&
           json_object_set(content, "work_in_progress", json_false()) == 0 &&
           archive__describe_inventory(self->inventory, content) &&
           (!self->remotes || json_object_set_new(content, "remotes", remotes_json(sluice__map(self->client))) == 0);
}
