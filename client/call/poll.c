/* Asks the nodes what has become of the calls that have no result yet. One request serves many calls. */
#include <sys/param.h>

#include "client/call/call__.h"
#include "client/control__.h"

#define PAUSE_MIN_NS (25 * NS_PER_MS) /* between a call's polls, which is otherwise a quarter of its age */
#define PAUSE_MAX_NS (250 * NS_PER_MS)
#define PER_CALL_NS  (3 * NS_PER_MS) /* added for each call ahead, so that polls do not slow a busy pipeline */
#define SPACING_NS   (5 * NS_PER_MS) /* between a client's polls */
#define SWEEP_NS     NS_PER_S
#define RESULT_NS    NS_PER_S /* from the report of a result until the watch or the search must have it */

/* --- Sweeps of the lambdas' progress, for calls whose reports are lost --- */

static void sweep_next(struct calls *self);

static void progress_came(void *arg, const struct sluice_answer *answer)
{
    struct calls *self = arg;
    const struct map *map = self->client->map;
    self->sweeping = answer->status == SLUICE_OK && map->epoch == self->sweep.map_epoch;
    if (!self->sweeping)
        return;
    const struct pipeline_progress *found = &self->sweep.progress;
    /* A lambda without an entry counts as lagging. */
    (void)json_object_set_new(self->sweep.found, map->lambdas[self->sweep.index - 1].name,
                              json_pack("{s:I, s:O, s:O}", "oldest", (json_int_t)MIN(found->oldest, self->sweep.began),
                                        "stopped_at", found->stopped_at, "backfill_at", found->backfill_at));
    sweep_next(self);
}

static void sweep_next(struct calls *self)
{
    const struct map *map = self->client->map;
    self->sweeping = self->sweep.index < map->lambda_count;
    if (!self->sweeping) {
        self->swept = self->sweep.began;
        json_decref(self->progress);
        self->progress = json_incref(self->sweep.found);
        self->swept_map = self->sweep.map_epoch;
        return;
    }
    /* A call needs no closed times: each of its uncommitted writes belongs to an unfinished event. */
    sluice__progress(self->client, &(struct sluice_call){.admin = true}, map->lambdas[self->sweep.index++].name, false,
                     &self->sweep.progress, progress_came, self);
}

static void sweep(struct calls *self)
{
    const uint64_t now = clock_monotonic_ns();
    if (self->sweeping || now < self->sweep.next_ns)
        return;
    self->sweep.next_ns = now + SWEEP_NS;
    self->sweep.began = self->client->seen_time;
    json_decref(self->sweep.found);
    self->sweep.found = json_object();
    self->sweep.map_epoch = self->client->map->epoch;
    self->sweep.index = 0;
    sweep_next(self);
}

/* --- Polls --- */

struct poll {
    struct job job;
    struct gather gather;
    uint64_t swept, swept_map; /* as in struct calls, before the requests were sent */
    json_t *progress;          /* likewise */
    size_t count;
    uint64_t origins[CALL_ORIGINS_MAX];
};

uint64_t call_poll__lambdas(const struct map *map)
{
    uint64_t digest = 0;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        digest = digest * 31 + each->registered_ns + each->version + (each->canary != NULL ? each->canary->share : 0);
    return digest;
}

static void wake_by(struct calls *self, uint64_t at_ns)
{
    if (!self->polling && (!self->poll_timer.armed || at_ns < self->poll_timer.at_ns))
        timer__set(&self->client->timers, &self->poll_timer, at_ns);
}

void call_poll__schedule(struct call *call)
{
    const uint64_t now = clock_monotonic_ns();
    const uint64_t queued_ns = MAX(call->ahead * PER_CALL_NS, call->queued_ns / 2 * 3);
    const uint64_t busy_ns = MIN(PAUSE_MIN_NS + queued_ns, (call->deadline_ns - call->started_ns) / 8);
    const uint64_t least_ns = MAX(PAUSE_MIN_NS, busy_ns);
    call->poll_ns = now + MIN(MAX((now - call->started_ns) / 4, least_ns), PAUSE_MAX_NS);
    wake_by(call->calls, call->poll_ns);
}

/* A retry of a stored write waits for the same events, so only those of a trigger event may be dropped. */
static bool is_droppable(const struct call *call)
{
    const struct map *map = call->calls->client->map;
    bool drops = false;
    for (size_t i = 0; i < map->lambda_count; i++)
        drops |= map->lambdas[i].options.late_calls == LAMBDA_LATE_CALLS_DROP;
    return drops && call->revision == 0;
}

void call_poll__timed_out(struct call *call)
{
    if (!is_droppable(call))
        return;
    call->poll_ns = clock_monotonic_ns();
    wake_by(call->calls, call->poll_ns);
}

static uint64_t number(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

/* The poll's count if it has not asked for that origin. */
static size_t index_of(const struct poll *poll, uint64_t origin)
{
    size_t index = 0;
    while (index < poll->count && (poll->origins[index] & ~CALL_CALLER_GONE) != origin)
        index++;
    return index;
}

/* False: some reports are missing. */
static bool merge_entry(json_t **reports, const json_t *entry)
{
    if (*reports == NULL)
        *reports = json_object();
    return !json_is_object(entry) || (json_object_update(*reports, json_object_get(entry, "reports")) == 0 &&
                                      !json_is_true(json_object_get(entry, "partial")));
}

/* False: no node has replied, or one has a newer map, which may have other lambdas. */
static bool merge_reports(const struct poll *poll, size_t index, struct call *call)
{
    const struct sluice_client *client = poll->job.client;
    uint64_t journals = 0, map_epoch = 0;
    for (size_t i = 0; i < poll->gather.count; i++) {
        const json_t *reply = poll->gather.nodes[i].json, *entries = json_object_get(reply, "calls");
        const json_t *entry = json_array_get(entries, index);
        journals = journals * 31 + number(reply, "journal") + number(entry, "count");
        map_epoch = MAX(map_epoch, number(reply, "map_epoch"));
        call->partial |= !merge_entry(&call->reports, entry);
    }
    if (journals != call->journals)
        call->quiet = client->seen_time;
    call->journals = journals;
    return map_epoch != 0 && map_epoch <= client->map->epoch;
}

/* Without all reports, a pipeline is finished if no lambda has an event of it left from before its last report, and
 * none has reported anything since. */
static void judge(const struct poll *poll, struct call *call)
{
    const struct sluice_client *client = poll->job.client;
    const struct call_outcome outcome = call_failure__outcome(call);
    const uint64_t quiet = call->quiet + HLC_AHEAD_MAX_NS + outcome.fan_in_ns;
    /* The lambdas of a retry's first attempt may have been others, so its search ends first. */
    const bool certain = !outcome.uncertain && !call->partial && call->lambdas == call_poll__lambdas(client->map) &&
                         call->searched >= call->search_end;
    if (outcome.written) {
        /* The first such poll leaves the result to the watch. */
        if (call->gone_ns == 0)
            call->gone_ns = clock_monotonic_ns() + RESULT_NS;
        else
            call->search_end = client->seen_time;
        call->finished = clock_monotonic_ns() > call->gone_ns;
    } else if (certain && outcome.awaited == NULL) {
        call_failure__report(call, &outcome);
        call__end(call);
        return;
    } else if (client->seen_time > quiet) {
        /* A first attempt that waits for a slow lambda adds no reads to the load. */
        const bool queued =
            !call->replayed && outcome.awaited != NULL && call_trail__oldest(poll->progress, outcome.awaited) <= quiet;
        sweep(call->calls);
        if (poll->swept > quiet && poll->swept_map == client->map->epoch && !queued) {
            call_trail__follow(call, poll->progress, quiet);
            return;
        }
    }
    call_search__advance(call);
}

static void gathered(struct gather *gather)
{
    struct poll *self = LIST__OF(gather, struct poll, gather);
    CALLS_EACH(item, self->job.client->calls)
    {
        struct call *call = LIST__OF(item, struct call, link);
        const size_t index = index_of(self, call->origin);
        if (index == self->count)
            continue;
        call_poll__schedule(call);
        if (call->candidate != NULL || call->finished)
            call_search__advance(call);
        else if (merge_reports(self, index, call))
            judge(self, call);
    }
    job__answer(&self->job, &(struct sluice_answer){.detail = ""});
}

static void poll_ended(void *arg, const struct sluice_answer *answer)
{
    struct calls *self = arg;
    (void)answer;
    self->polling = false;
    wake_by(self, clock_monotonic_ns() + SPACING_NS);
}

static void poll_deinit(struct job *job)
{
    struct poll *self = (struct poll *)job;
    gather__deinit(&self->gather);
    json_decref(self->progress);
}

/* Takes the calls that are due by `until_ns`. */
static void choose(struct poll *self, struct calls *calls, uint64_t until_ns)
{
    CALLS_EACH(item, calls)
    {
        struct call *call = LIST__OF(item, struct call, link);
        if (call->origin != 0 && call->poll_ns <= until_ns && self->count < CALL_ORIGINS_MAX) {
            call->abandoned =
                is_droppable(call) && (call->done == NULL || (call->has_gone != NULL && call->has_gone(call->caller)));
            self->origins[self->count++] = call->origin | (call->abandoned ? CALL_CALLER_GONE : 0);
            call_poll__schedule(call);
        }
    }
}

void call_poll__due(struct timer *timer)
{
    struct calls *calls = LIST__OF(timer, struct calls, poll_timer);
    const uint64_t now = clock_monotonic_ns();
    uint64_t first_ns = CLIENT_NEVER;
    CALLS_EACH(item, calls)
    {
        const struct call *call = LIST__OF(item, struct call, link);
        first_ns = call->origin != 0 ? MIN(first_ns, call->poll_ns) : first_ns;
    }
    if (first_ns > now) {
        if (first_ns != CLIENT_NEVER)
            wake_by(calls, first_ns);
        return;
    }
    calls->polling = true;
    struct poll *self =
        job__create(calls->client, sizeof(*self), &(struct sluice_call){.admin = true}, poll_ended, calls, poll_deinit);
    if (self == NULL)
        return;
    choose(self, calls, first_ns + (now - first_ns) / 2); /* those that have waited longest go first */
    choose(self, calls, now);
    self->swept = calls->swept;
    self->swept_map = calls->swept_map;
    self->progress = json_incref(calls->progress);
    self->gather.prompt = true;
    if (!gather__start(&self->gather, &self->job, WIRE_CALL_REPORTS, self->origins, self->count * sizeof(uint64_t),
                       gathered))
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
}
