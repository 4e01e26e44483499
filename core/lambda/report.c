/* The status of lambdas. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/map/takeover.h"

void lambda__slot_clear(struct lambda__slot *slot)
{
    memset(&slot->statistics, 0, sizeof(slot->statistics));
    memset(&slot->recent, 0, sizeof(slot->recent));
    lambda__arrivals_free(slot);
    atomic_store(&slot->cycles, false);
    slot->last_failure[0] = slot->awaited[0] = '\0';
    struct lambda__outputs *outputs = &slot->outputs;
    json_decref(outputs->written);
    json_decref(outputs->listed);
    json_decref(outputs->listed_joins);
    json_decref(outputs->unlisted_joins);
    json_decref(outputs->followed);
    *outputs = (struct lambda__outputs){0};
    pthread_mutex_lock(&slot->host->report_lock);
    for (size_t i = 0; i < LAMBDA_LOG_LINES; i++) {
        free(slot->lines[i]);
        slot->lines[i] = NULL;
    }
    free(slot->counters);
    slot->counters = NULL;
    slot->counter_count = 0;
    pthread_mutex_unlock(&slot->host->report_lock);
}

/* --- Status ---------------------------------------------------------------------------------------------------------
 */

static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

static json_t *counters_json(struct lambda__slot *slot)
{
    json_t *counters = json_object();
    pthread_mutex_lock(&slot->host->report_lock);
    for (size_t i = 0; i < slot->counter_count; i++)
        json_object_set_new(counters, slot->counters[i].name, json_integer(slot->counters[i].value));
    pthread_mutex_unlock(&slot->host->report_lock);
    return counters;
}

/* The feeds of a name: where they are, how many events wait, and for how long the oldest one. */
static json_t *cursors_json(const struct lambda__slot *slot, uint64_t *queued, uint64_t *lag_ns)
{
    json_t *list = json_array();
    uint64_t now = clock_realtime_ns();
    *queued = *lag_ns = 0;
    for (struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next) {
        if (lambda__feed_stopping(feed) || feed->background != 0)
            continue;
        uint64_t events = atomic_load(&feed->queued_events) + atomic_load(&feed->deferred.count);
        *queued += events;
        if (feed->oldest != NULL && now > feed->oldest->time && now - feed->oldest->time > *lag_ns)
            *lag_ns = now - feed->oldest->time;
        json_t *each = json_object();
        json_object_set_new(each, "shard", number(feed->shard));
        json_object_set_new(each, "epoch", number(feed->epoch));
        json_object_set_new(each, "revision", number(feed->durable));
        json_object_set_new(each, "handled", number(lambda__feed_cursor(feed)));
        json_object_set_new(each, "queued", number(events));
        if (lambda__deferred_before(&feed->deferred,
                                    feed->oldest == NULL ? UINT64_MAX : lambda__event_number(feed->oldest)))
            json_object_set_new(each, "oldest_ns", json_string("0"));
        else if (feed->oldest != NULL || atomic_load(&feed->reading))
            json_object_set_new(each, "oldest_ns",
                                json_sprintf("%llu", feed->oldest == NULL ? 0ull : feed->oldest->time));
        lambda__backfill_show(feed, each);
        if (feed->behind_upto > 0) {
            json_object_set_new(each, "skipped_from", number(feed->behind_from));
            json_object_set_new(each, "skipped_to", number(feed->behind_upto));
        }
        json_array_append_new(list, each);
    }
    return list;
}

/* A feed that retention has passed, and that has not got beyond that yet; NULL none. */
static const struct lambda_feed *behind_of(const struct lambda__slot *slot)
{
    struct lambda_feed *feed = slot->feeds;
    while (feed != NULL && (lambda__feed_stopping(feed) || !lambda__feed_behind(feed) || feed->background != 0 ||
                            feed->behind_upto < feed->backfill.end)) /* a backfill reports its own gaps */
        feed = feed->next;
    return feed;
}

/* Counts the events that have been unable to go on for a while, and describes one of them. */
static uint64_t stalled_of(const struct lambda__slot *slot, char error[LAMBDA__ERROR_BYTES])
{
    uint64_t count = 0, now = clock_monotonic_ns();
    for (const struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next)
        for (const struct lambda__event *event = !lambda__feed_stopping(feed) ? feed->oldest : NULL; event != NULL;
             event = event->newer)
            if (event->stall.since_ns != 0 && now > event->stall.since_ns + LAMBDA__STALL_NS && count++ == 0)
                snprintf(error, LAMBDA__ERROR_BYTES, "stalled for %llu s on shard %u, and still trying: %s",
                         (unsigned long long)((now - event->stall.since_ns) / NS_PER_S), feed->shard,
                         lambda__feed_stall(feed));
    return count;
}

/* The version whose events wait for a node that it selects; NULL: none. */
static const struct lambda *stranded_of(const struct lambda__slot *slot)
{
    return lambda__away_stranded(slot->current) > 0  ? slot->current
           : lambda__away_stranded(slot->canary) > 0 ? slot->canary
                                                     : NULL;
}

static const char *state_name(const struct lambda__slot *slot)
{
    if (!slot->enabled)
        return "disabled";
    if (slot->upcoming != NULL || slot->current == NULL)
        return "loading";
    if (slot->current->state == LAMBDA__FAILED)
        return "failed";
    if (stranded_of(slot) != NULL)
        return "waiting";
    return behind_of(slot) != NULL ? "behind" : "active";
}

/* How one of two versions fares; NULL: it is not loaded yet. */
static json_t *trial_json(const struct lambda *lambda)
{
    char error[LAMBDA__ERROR_BYTES];
    if (lambda == NULL)
        return json_null();
    const struct lambda__trial *trial = &lambda->trial;
    json_t *out = json_object();
    json_object_set_new(out, "version", number(lambda->version));
    json_object_set_new(out, "state", json_string(lambda->state == LAMBDA__FAILED ? "failed" : "active"));
    json_object_set_new(out, "events", number(trial->events));
    json_object_set_new(out, "runs", number(trial->runs));
    json_object_set_new(out, "failures", number(trial->failures));
    json_object_set_new(out, "parked", number(trial->parked));
    json_object_set_new(out, "run_ns", number(trial->run_ns));
    json_object_set_new(out, "run_ns_max", number(trial->run_ns_max));
    snprintf(error, sizeof(error), "%s", lambda->error[0] != '\0' ? lambda->error : lambda->last_failure);
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    if (error[0] != '\0')
        json_object_set_new(out, "last_error", json_string(error));
    return out;
}

static json_t *text_json(const char *text)
{
    char tidy[LAMBDA__ERROR_BYTES];
    (void)snprintf(tidy, sizeof(tidy), "%s", text);
    tidy[lambda__tidy(tidy, strlen(tidy), true)] = '\0';
    return tidy[0] != '\0' ? json_string(tidy) : NULL;
}

/* A version that cannot read the store has no verdicts, so that nobody waits for them. */
static void add_verdicts(json_t *list, const struct lambda *lambda)
{
    for (unsigned i = 0; lambda != NULL && !lambda->warmth.blind && i < lambda->warmth.key_count; i++) {
        const struct lambda__verdict *each = &lambda->warmth.keys[i];
        json_array_append_new(list,
                              json_pack("{s:s, s:I, s:o*, s:o*, s:o*, s:b}", "key", each->key, "lambda_version",
                                        (json_int_t)lambda->version, "time_ns",
                                        each->known ? json_sprintf("%llu", (unsigned long long)each->time) : NULL,
                                        "upload", text_json(each->upload), "error",
                                        text_json(lambda__verdict_error(each)), "takes_turns", each->takes_turns));
    }
}

/* Why a version cannot take over; NULL: it has not been refused. */
static const char *refusal_of(const struct lambda *lambda)
{
    for (unsigned i = 0; lambda != NULL && lambda->warmth.takeover == TAKEOVER_REFUSED && i < lambda->warmth.key_count;
         i++)
        if (lambda__verdict_error(&lambda->warmth.keys[i])[0] != '\0')
            return lambda__verdict_error(&lambda->warmth.keys[i]);
    return NULL;
}

static void add_warmth(json_t *out, const struct lambda__slot *slot)
{
    const struct lambda *upcoming = slot->upcoming;
    json_auto_t *verdicts = json_array();
    add_verdicts(verdicts, upcoming ?: slot->current);
    add_verdicts(verdicts, slot->canary_upcoming ?: slot->canary);
    if (json_array_size(verdicts) > 0)
        json_object_set(out, "resources", verdicts);
    if (upcoming != NULL &&
        (upcoming->warmth.takeover == TAKEOVER_REFUSED || upcoming->warmth.takeover == TAKEOVER_WAITING))
        json_object_set_new(out, "held", json_true());
}

static json_t *slot_json(struct lambda__slot *slot)
{
    const struct lambda *lambda = slot->upcoming != NULL ? slot->upcoming : slot->current;
    const struct lambda_feed *behind = behind_of(slot);
    char error[LAMBDA__ERROR_BYTES] = "";
    if (lambda != NULL)
        snprintf(error, sizeof(error), "%s", lambda->error);
    const struct lambda *refused = refusal_of(slot->upcoming) != NULL ? slot->upcoming : slot->canary_upcoming;
    if (refusal_of(refused) != NULL)
        snprintf(error, sizeof(error), TAKEOVER_REFUSAL ": %.1900s", (unsigned long long)refused->version,
                 refusal_of(refused));
    if (behind != NULL)
        snprintf(
            error, sizeof(error),
            "too slow for the write rate: of revisions %llu to %llu of shard %u, it gets only those that retention "
            "still keeps. Make its runs shorter, raise --lambda-workers, or lengthen the pool's retention",
            (unsigned long long)behind->behind_from, (unsigned long long)behind->behind_upto, behind->shard);
    char stall[LAMBDA__ERROR_BYTES];
    uint64_t stalled = stalled_of(slot, lambda != NULL && lambda->state == LAMBDA__FAILED ? stall : error);
    const struct lambda *stranded = stranded_of(slot);
    if (stranded != NULL)
        snprintf(error, sizeof(error), "events wait: node %u reaches no node that matches the selector \"%s\"",
                 slot->host->options.node, stranded->options.selector);
    if (lambda != NULL && lambda->overdue > 0)
        snprintf(error, sizeof(error),
                 "%u run%s past the deadline and not returned; code in this process can't be stopped%s",
                 lambda->overdue, lambda->overdue == 1 ? " is" : "s are",
                 lambda->overdue < LAMBDA__OVERDUE_MAX ? "" : ": no further event is handled until one returns");
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    uint64_t queued, lag_ns;
    json_t *cursors = cursors_json(slot, &queued, &lag_ns);
    json_t *out = json_object();
    json_object_set_new(out, "name", json_string(slot->name));
    json_object_set_new(out, "version", number(slot->wanted));
    json_object_set_new(out, "state", json_string(state_name(slot)));
    json_object_set_new(out, "error", error[0] == '\0' ? json_null() : json_string(error));
    snprintf(error, sizeof(error), "%s", slot->last_failure);
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    json_object_set_new(out, "last_error", error[0] == '\0' ? json_null() : json_string(error));
    json_object_set_new(out, "events", number(slot->statistics.events));
    json_object_set_new(out, "runs", number(slot->statistics.runs));
    json_object_set_new(out, "failures", number(slot->statistics.failures));
    json_object_set_new(out, "crashes", number(slot->statistics.crashes));
    json_object_set_new(out, "parked", number(slot->statistics.parked));
    json_object_set_new(out, "effects", number(slot->statistics.effects));
    json_object_set_new(out, "refused", number(slot->statistics.refused));
    json_object_set_new(out, "denied", number(slot->statistics.denied));
    json_object_set_new(out, "skipped", number(slot->statistics.skipped));
    json_object_set_new(out, "superseded", number(slot->statistics.superseded));
    json_object_set_new(out, "throttled", number(slot->statistics.throttled));
    json_object_set_new(out, "conflicts", number(slot->statistics.conflicts));
    json_object_set_new(out, "stale_writes", number(slot->statistics.stale_writes));
    json_object_set_new(out, "resource_hits", number(slot->statistics.resource_hits));
    json_object_set_new(out, "resource_loads", number(slot->statistics.resource_loads));
    json_object_set_new(out, "resource_load_ns", number(slot->statistics.resource_load_ns));
    json_object_set_new(out, "resource_evictions", number(slot->statistics.resource_evictions));
    json_object_set_new(out, "resource_bytes", number(lambda__resources_bytes(slot)));
    add_warmth(out, slot);
    json_object_set_new(out, "stalled",
                        number(stalled > lambda__away_stranded(stranded) ? stalled : lambda__away_stranded(stranded)));
    json_object_set_new(out, "queued", number(queued));
    json_object_set_new(out, "lag_ns", number(lag_ns));
    json_object_set_new(out, "run_ns", number(slot->statistics.run_ns));
    json_object_set_new(out, "overdue", number(lambda == NULL ? 0 : lambda->overdue));
    if (lambda != NULL && lambda->unselected)
        json_object_set_new(out, "selected", json_false());
    else if (lambda != NULL && lambda->isolated && sandbox_warning() != NULL)
        json_object_set_new(out, "warning", json_string(sandbox_warning()));
    if (slot->current != NULL && slot->current->results == LAMBDA__UNNAMED)
        json_object_set_new(out, "shares_origins", json_true());
    if (slot->arrival_count > 0) {
        json_object_set_new(out, "times", lambda__arrivals_json(slot, false));
        json_object_set_new(out, "steps", lambda__arrivals_json(slot, true));
    }
    if (slot->share > 0) {
        json_object_set_new(out, "canary", trial_json(slot->canary));
        json_object_set_new(out, "beside_canary", trial_json(slot->current));
    }
    json_object_set_new(out, "recent", lambda__recent_json(slot));
    json_object_set_new(out, "counters", counters_json(slot));
    json_object_set_new(out, "cursors", cursors);
    return out;
}

char *lambda_host_status(struct lambda_host *self, const char *name)
{
    json_t *list = json_array();
    pthread_mutex_lock(&self->lock);
    lambda__step(self, &(struct delivery_input){.fact = DELIVERY_INTAKE});
    for (struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next)
        if (slot->present && (name == NULL || strcmp(name, slot->name) == 0))
            json_array_append_new(list, slot_json(slot));
    lambda__unlock(self);
    char *text = json_dumps(list, JSON_COMPACT);
    json_decref(list);
    return text;
}
