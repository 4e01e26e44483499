/* Adds what lambdas write, and who may have missed it, to the cluster map; see delivery/outputs__.h. */
#include <jansson.h>

#include "core/lambda/patience.h"
#include "core/lambda/watermarks/missed__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"

#define REQUEST_NS (1 * NS_PER_S) /* of a request, and until it is repeated */

/* The members of a STAGES_CHANGE; none if the map needs no change. NULL: no memory. */
static json_t *facts_of(const struct survey *survey, const char *stage, json_t *outputs, bool are_listed, json_t *joins,
                        const struct lambda__findings *findings)
{
    json_auto_t *suspects = missed_suspects(survey, stage, outputs, are_listed, findings);
    if (suspects == NULL || (outputs == NULL && !are_listed))
        return NULL;
    return json_pack("{s:O*, s:O*, s:O*}", JOINS_MEMBER, joins, STAGES_OUTPUTS, are_listed ? NULL : outputs,
                     STAGES_SUSPECTS, json_object_size(suspects) > 0 ? suspects : NULL);
}

/* `findings` is NULL if another lambda has taken the name. A map that is too large must not stop the results. */
static void end_round(struct lambda__slot *slot, enum sluice_status status, bool was_awaited,
                      const struct lambda__findings *findings)
{
    struct lambda__outputs *self = &slot->outputs;
    const bool has_failed = status != SLUICE_OK && status != SLUICE_NOT_FOUND;
    const bool is_refused = status == SLUICE_CONFLICT || status == SLUICE_INVALID;
    if (has_failed && was_awaited && !self->is_refused)
        lambda__print(slot,
                      is_refused ? "later lambdas may miss its results, because the cluster map refuses a change: %s"
                                 : "its results wait for a change of the cluster map: %s",
                      sluice_status_text(status));
    if (has_failed && findings != NULL)
        lambda__findings_add(&self->findings, findings);
    self->is_awaited |= has_failed && was_awaited;
    self->is_refused = is_refused;
    if (was_awaited && (!has_failed || is_refused))
        lambda__step(slot->host, &(struct delivery_input){.fact = DELIVERY_RECORDED, .slot = slot});
}

uint64_t lambda__outputs_record(struct lambda__slot *slot, const struct survey *survey)
{
    struct lambda_host *host = slot->host;
    struct lambda__outputs *self = &slot->outputs;
    const uint64_t now_ns = clock_monotonic_ns(), identity = slot->identity, epoch = host->map_epoch;
    const bool are_listed = !self->has_unlisted, was_awaited = self->is_awaited;
    if (are_listed && !was_awaited && self->findings.new_at == 0 && self->unlisted_joins == NULL)
        return UINT64_MAX;
    if (now_ns < self->pause_ns)
        return self->pause_ns;
    const struct lambda__findings findings = lambda__outputs_begin_round(self);
    json_auto_t *outputs = json_deep_copy(self->written);
    json_auto_t *joins = json_deep_copy(self->unlisted_joins);
    lambda__unlock(host);
    json_auto_t *facts = facts_of(survey, slot->name, outputs, are_listed, joins, &findings);
    const struct lambda_env *env = &host->options.env;
    const struct lambda_call call = {.deadline_ns = clock_monotonic_ns() + REQUEST_NS + patience_ns(host)};
    const bool changes = json_object_size(facts) > 0;
    const enum sluice_status status = changes         ? env->note_stage(env->arg, &call, slot->name, identity, facts)
                                      : facts != NULL ? SLUICE_OK
                                                      : SLUICE_MEMORY;
    pthread_mutex_lock(&host->lock);
    /* The next round needs the map that has this change. */
    if ((changes || status != SLUICE_OK) && host->map_epoch == epoch)
        self->pause_ns = now_ns + REQUEST_NS;
    end_round(slot, status, was_awaited, slot->identity == identity ? &findings : NULL);
    return self->has_unlisted || self->is_awaited || self->unlisted_joins != NULL ? self->pause_ns : UINT64_MAX;
}

/* A fan-in needs all of its inputs again if one of them changes. A replacing backfill would take a result that stays
 * for that of the superseded event. */
static bool rewrites_equal(const struct map *map, const struct map_lambda *lambda)
{
    for (const struct map_background *each = &lambda->background; each != NULL; each = each->next)
        if (replace_is_pending(each))
            return true;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        for (size_t i = 0; i < each->watch_count; i++)
            if (map_watch_is_fan_in(each->watches[i].kind, each->watches[i].pattern) &&
                (each == lambda || stages_reaches(map, lambda, each)))
                return true;
    return false;
}

static void follow_joins(struct lambda__outputs *self, const struct map *map, const struct map_lambda *entry)
{
    struct joins unlisted;
    json_decref(self->listed_joins);
    json_decref(self->followed);
    self->listed_joins = entry != NULL ? json_deep_copy(entry->joins) : NULL;
    self->followed = entry != NULL ? joins_followed(map, entry) : NULL;
    if (entry == NULL || (joins_read(self->unlisted_joins, &unlisted) && joins_cover(self->listed_joins, &unlisted))) {
        json_decref(self->unlisted_joins);
        self->unlisted_joins = NULL;
    }
}

static void follow_lambda(struct lambda__outputs *self, const struct map *map, const struct map_lambda *entry)
{
    follow_joins(self, map, entry);
    atomic_store(&self->are_rewritten, entry != NULL && rewrites_equal(map, entry));
    const json_t *listed = entry != NULL ? entry->outputs : NULL;
    if (!json_equal(self->listed, listed)) {
        json_decref(self->listed);
        self->listed = json_deep_copy(listed);
    }
    self->has_unlisted = self->is_refused = false;
    self->pause_ns = 0;
    if (entry != NULL)
        lambda__outputs_compare(self);
}

/* True: the lambda or its canary is a join. */
static bool add_read_prefixes(json_t *prefixes, const struct map_lambda *lambda)
{
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        (void)json_array_append_new(prefixes, json_stringn_nocheck(prefix, wait_for_size(prefix)));
    for (const struct map_watch *each = lambda->watches; each < lambda->watches + lambda->watch_count; each++)
        if (stages_watch_start(each) != SIZE_MAX)
            (void)json_array_append_new(prefixes, json_stringn_nocheck(each->pattern, stages_watch_start(each)));
    return (lambda->canary != NULL && add_read_prefixes(prefixes, lambda->canary)) ||
           lambda->options.wait_for[0] != '\0';
}

void lambda__outputs_follow(struct lambda_host *host, const struct map *map, bool may_miss)
{
    json_t *prefixes = may_miss ? json_array() : NULL;
    bool has_join = false;
    for (size_t i = 0; prefixes != NULL && i < map->lambda_count; i++)
        has_join |= add_read_prefixes(prefixes, &map->lambdas[i]);
    if (!has_join)
        (void)json_array_clear(prefixes);
    json_decref(host->delivery.read_prefixes);
    host->delivery.read_prefixes = prefixes;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next)
        follow_lambda(&slot->outputs, map, map_lambda_find(map, slot->name));
}

uint64_t lambda_host_outputs_epoch(struct lambda_host *self, const char *name)
{
    pthread_mutex_lock(&self->lock);
    const struct lambda__slot *slot = lambda__slot_find(self, name);
    const uint64_t epoch =
        slot == NULL || slot->outputs.written == NULL ? 0 : self->map_epoch + slot->outputs.has_unlisted;
    pthread_mutex_unlock(&self->lock);
    return epoch;
}
