/* Adds what lambdas write and join, and that they have outdated results, to the cluster map. */
#include <jansson.h>
#include <sys/param.h>

#include "core/lambda/patience.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"

#define REQUEST_NS (1 * NS_PER_S)  /* of a request, and until it is repeated */
#define ASSUMED_NS (60 * NS_PER_S) /* older changes do not count for assumed joins */

uint64_t lambda__outputs_record(struct lambda__slot *slot)
{
    struct lambda_host *host = slot->host;
    struct lambda__outputs *self = &slot->outputs;
    const uint64_t now_ns = clock_monotonic_ns(), identity = slot->identity, epoch = host->map_epoch;
    if (!lambda__outputs_are_unlisted(self))
        return UINT64_MAX;
    if (now_ns < self->pause_ns)
        return self->pause_ns;
    json_auto_t *facts = lambda__outputs_unlisted(self);
    lambda__unlock(host);
    const struct lambda_env *env = &host->options.env;
    const struct lambda_call call = {.deadline_ns = clock_monotonic_ns() + REQUEST_NS + patience_ns(host)};
    if (json_object_size(facts) > 0)
        (void)env->note_stage(env->arg, &call, slot->name, identity, facts);
    pthread_mutex_lock(&host->lock);
    if (host->map_epoch == epoch) /* the next map shows whether it has succeeded */
        self->pause_ns = now_ns + REQUEST_NS;
    return self->pause_ns;
}

/* With `lambda` NULL: is there any? */
static bool reaches_fan_in(const struct map *map, const struct map_lambda *lambda)
{
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        for (size_t i = 0; i < each->watch_count; i++)
            if (map_watch_is_fan_in(each->watches[i].kind, each->watches[i].pattern) &&
                (lambda == NULL || each == lambda || stages_reaches(map, lambda, each)))
                return true;
    return false;
}

/* The map does not know where the results of such a stage will go. */
static bool reaches_silent_stage(const struct map *map, const struct map_lambda *lambda)
{
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        if (each != lambda && each->outputs == NULL && stages_reaches(map, lambda, each))
            return true;
    return false;
}

/* A fan-in needs all of its inputs again if one of them changes. A replacing backfill would take a result that stays
 * for that of the superseded event. */
static bool rewrites_equal(const struct map *map, const struct map_lambda *lambda)
{
    for (const struct map_background *each = &lambda->background; each != NULL; each = each->next)
        if (replace_is_pending(each))
            return true;
    return reaches_fan_in(map, lambda) || (reaches_fan_in(map, NULL) && reaches_silent_stage(map, lambda));
}

/* The reads from before an upgrade or a restore are not noted. A lambda that only counts what it misses is therefore
 * taken to have read all that it waits for. */
static void assume_joins(struct lambda__outputs *self, const struct map *map, const struct map_lambda *entry)
{
    if (map->level < RUN_REVISIONS_LEVEL || entry->options.wait_for[0] == '\0' || stages_follows(entry))
        return;
    json_auto_t *keys = NULL;
    bool good = true;
    for (const char *prefix = entry->options.wait_for; good && *prefix != '\0'; prefix = wait_for_next(prefix))
        good = outputs_add(&keys, prefix, wait_for_size(prefix));
    const struct joins assumed = {.keys = keys,
                                  .ahead_ns = entry->options.wait_ahead_ms * NS_PER_MS,
                                  .first_ns = 1,
                                  .since_ns = MAX(entry->registered_ns, clock_realtime_ns() - ASSUMED_NS)};
    if (good && !joins_cover(entry->joins, &assumed))
        (void)joins_add(&self->unlisted_joins, &assumed);
}

static void follow_joins(struct lambda__outputs *self, const struct map *map, const struct map_lambda *entry)
{
    struct joins unlisted;
    json_decref(self->listed_joins);
    json_decref(self->followed);
    self->listed_joins = entry != NULL ? json_deep_copy(entry->joins) : NULL;
    self->followed = entry != NULL ? joins_followed(map, entry) : NULL;
    if (entry != NULL)
        assume_joins(self, map, entry);
    if (entry == NULL || (joins_read(self->unlisted_joins, &unlisted) && joins_cover(self->listed_joins, &unlisted))) {
        json_decref(self->unlisted_joins);
        self->unlisted_joins = NULL;
    }
}

static void follow_lambda(struct lambda__outputs *self, const struct map *map, const struct map_lambda *entry)
{
    follow_joins(self, map, entry);
    atomic_store(&self->are_rewritten, entry != NULL && rewrites_equal(map, entry));
    const struct map_background *backfill = entry != NULL ? &entry->background : NULL;
    while (backfill != NULL && !replace_is_pending(backfill))
        backfill = backfill->next;
    atomic_store(&self->are_replaced, backfill != NULL);
    const json_t *listed = entry != NULL ? entry->outputs : NULL;
    if (!json_equal(self->listed, listed)) {
        json_decref(self->listed);
        self->listed = json_deep_copy(listed);
    }
    const bool is_listed_outdated = entry != NULL && entry->missed_ns != 0;
    if (entry == NULL || (self->is_listed_outdated && !is_listed_outdated)) /* a backfill has begun */
        atomic_store(&self->is_outdated, false);
    self->is_listed_outdated = is_listed_outdated;
    self->are_recovered = entry != NULL && map->level >= RUN_REVISIONS_LEVEL;
    self->may_reach_fan_in = reaches_fan_in(map, NULL);
    self->has_unlisted = false;
    self->pause_ns = 0;
    if (entry != NULL)
        lambda__outputs_compare(self);
}

void lambda__outputs_follow(struct lambda_host *host, const struct map *map)
{
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next)
        follow_lambda(&slot->outputs, map, map_lambda_find(map, slot->name));
}

uint64_t lambda_host_outputs_epoch(struct lambda_host *self, const char *name)
{
    pthread_mutex_lock(&self->lock);
    const struct lambda__slot *slot = lambda__slot_find(self, name);
    bool is_unlisted = slot != NULL && slot->outputs.has_unlisted;
    for (const struct lambda_feed *feed = slot != NULL ? slot->feeds : NULL; feed != NULL; feed = feed->next)
        is_unlisted = is_unlisted || lambda__outputs_recover(feed, NULL);
    const uint64_t epoch = is_unlisted                                     ? INT64_MAX
                           : slot == NULL || slot->outputs.written == NULL ? 0
                                                                           : self->map_epoch;
    pthread_mutex_unlock(&self->lock);
    return epoch;
}
