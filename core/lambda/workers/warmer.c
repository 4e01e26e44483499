/* Warms a version's processes on a thread beside the runs, which exists only while it has work. It is the only place
 * that starts sandboxes for a lambda with declared resources, and it starts the further ones of any other. See
 * docs/design/warm-up.md. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>

#include "core/base/system/thread.h"
#include "core/lambda/process/process__.h"
#include "core/lambda/resources/warm__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/slots/slots__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/map/takeover.h"

#define SURVEY_NS    (500 * NS_PER_MS) /* until a look that the store has not answered is repeated */
#define CANCEL_NS    (100 * NS_PER_MS) /* between looks whether a warmer's version is still wanted */
#define RETRY_MIN_NS (2 * NS_PER_S)    /* of a refused version; it doubles */
#define RETRY_MAX_NS (300 * NS_PER_S)
#define POLL_US      500U

static constexpr uint64_t START_PAUSE_NS = NS_PER_S; /* after a further sandbox has failed to start */

struct lambda__warmer {
    struct lambda__warmer *next;
    struct lambda *lambda; /* a reference */
    struct lambda_feed *feed;
    uint64_t bytes;       /* of each key's candidate, or else of its latest version */
    uint64_t newest;      /* the highest timestamp of the latest versions */
    uint64_t freed_bytes; /* by the sandboxes that it has ended */
    bool takes_turns;
    int lane;                        /* the one that it starts; LANE_NONE if the lambda has declared keys */
    char error[LAMBDA__ERROR_BYTES]; /* why a process did not start */
    struct resource__declared declared[];
};

/* Which version of each key a process loads. */
enum load {
    LOAD_STORED,     /* the latest */
    LOAD_CANDIDATES, /* its candidate, if it has one */
    LOAD_PROVEN,     /* its candidate, if another process has loaded that */
    LOAD_NEXT,       /* its candidate, or else the latest */
};

/* Everything here runs under host->lock, and releases it while it waits. */

static bool is_cancelled(const struct lambda__warmer *self)
{
    return atomic_load(&self->feed->stopped);
}

static void rest(const struct lambda__warmer *self)
{
    pthread_mutex_unlock(&self->lambda->host->lock);
    (void)usleep(POLL_US);
    pthread_mutex_lock(&self->lambda->host->lock);
}

/* --- Loading ----------------------------------------------------------------------------------------------------- */

static bool load_key(struct lambda__warmer *self, struct lambda__process *process, unsigned index, bool candidate)
{
    struct lambda *lambda = self->lambda;
    struct resource__declared *declared = &self->declared[index];
    struct lambda__verdict *verdict = &lambda->warmth.keys[index];
    char error[LAMBDA__ERROR_BYTES];
    bool good = false;
    memcpy(error, self->error, sizeof(error));
    pthread_mutex_unlock(&lambda->host->lock);
    if (process != NULL || !lambda->isolated)
        good = lambda__warm_up(lambda, self->feed, process, declared, candidate, error);
    if (!good && !is_cancelled(self))
        lambda__print_lines(lambda->slot, "%s of %s failed: %s", candidate ? "the trial" : "the warm-up", declared->key,
                            error);
    pthread_mutex_lock(&lambda->host->lock);
    declared->proven |= good && candidate;
    if (!good)
        memcpy(candidate ? verdict->candidate_error : verdict->stored_error, error, sizeof(error));
    return good;
}

/* False: a load has failed, and its key's verdict says why. */
static bool load(struct lambda__warmer *self, struct lambda__process *process, enum load which)
{
    bool good = true;
    for (unsigned i = 0; i < self->lambda->warmth.key_count; i++) {
        const struct resource__declared *each = &self->declared[i];
        const bool candidate = which == LOAD_PROVEN ? each->proven : which != LOAD_STORED && each->candidate.time != 0;
        if (is_cancelled(self) || (process != NULL && process->pid == 0))
            return false;
        if (candidate || ((which == LOAD_STORED || which == LOAD_NEXT) && each->latest.version != 0))
            good &= load_key(self, process, i, candidate);
    }
    return good;
}

/* --- Processes --------------------------------------------------------------------------------------------------- */

static uint64_t live_lanes(const struct lambda *lambda)
{
    return lambda->process_lanes & lambda->lanes.open;
}

static unsigned count(uint64_t lanes)
{
    return (unsigned)__builtin_popcountll(lanes);
}

static void await_lane(const struct lambda__warmer *self, struct lambda *lambda, int lane)
{
    lambda->warmth.held |= LANE_BIT(lane);
    while ((lambda->lanes.busy & LANE_BIT(lane)) != 0 && !is_cancelled(self))
        rest(self);
}

/* The process of a lane, between two runs; it is started if need be. NULL: self->error says why, or it is in-process.
 */
static struct lambda__process *hold(struct lambda__warmer *self, struct lambda *lambda, int lane)
{
    if (!lambda->isolated)
        return NULL;
    await_lane(self, lambda, lane);
    pthread_mutex_unlock(&lambda->host->lock);
    struct lambda__process *process =
        is_cancelled(self) ? NULL : lambda__process_take(lambda, lane, &self->feed->stopped, self->error);
    pthread_mutex_lock(&lambda->host->lock);
    return process;
}

/* Gives the lane back to the runs. Without a live process, they start their own, and so count and report failures. */
static void release(struct lambda *lambda, int lane, struct lambda__process *process)
{
    if (!lambda->isolated)
        return;
    pthread_mutex_unlock(&lambda->host->lock);
    const bool alive = process != NULL && lambda__process_rest(lambda, process);
    pthread_mutex_lock(&lambda->host->lock);
    lambda->warm_lanes |= LANE_BIT(lane) & lambda->lanes.open;
    lambda->warmth.gates &= alive;
    lambda->warmth.held &= ~LANE_BIT(lane);
    lambda->warmth.wanted &= ~LANE_BIT(lane);
    lambda__workers_call(lambda->host);
}

/* A broken model does not keep a process from its events: their handler may catch the error, or not need the model. */
static void warm_lane(struct lambda__warmer *self, int lane)
{
    struct lambda__process *process = hold(self, self->lambda, lane);
    if (process != NULL || !self->lambda->isolated) {
        (void)load(self, process, LOAD_STORED);
        if (!self->takes_turns && lambda__resources_have_room(self->lambda, 1, self->bytes))
            (void)load(self, process, LOAD_PROVEN);
    }
    self->lambda->warmth.stale &= ~LANE_BIT(lane);
    release(self->lambda, lane, process);
}

static void add_wanted(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    while (lambda->warmth.wanted != 0 && !is_cancelled(self)) {
        const int lane = __builtin_ctzll(lambda->warmth.wanted);
        lambda->host->slots_due_ns = 0; /* the last load has shown how many fit */
        lambda__slots_refresh(lambda->host, clock_monotonic_ns());
        if (count(lambda->lanes.open & ~LANE_BIT(lane)) < lambda->lanes.limit ||
            (lambda->lanes.open & LANE_BIT(lane)) != 0)
            warm_lane(self, lane);
        lambda->warmth.wanted &= ~LANE_BIT(lane);
    }
    lambda__workers_call(lambda->host);
}

static void discard(struct lambda *lambda, struct lambda__process *process)
{
    if (process == NULL)
        return;
    process->next = NULL;
    pthread_mutex_unlock(&lambda->host->lock);
    if (process->pid != 0)
        lambda__processes_end(process);
    else
        lambda__processes_kill(process);
    pthread_mutex_lock(&lambda->host->lock);
}

/* --- Memory ------------------------------------------------------------------------------------------------------ */

static bool has_room(const struct lambda__warmer *self, const struct lambda *like, unsigned copies)
{
    return self->bytes == 0 ||
           (lambda__resources_have_room(like, copies, self->bytes) &&
            (!like->isolated || sandbox_room().spare_bytes + self->freed_bytes >= like->sandbox_bytes));
}

/* Ends sandboxes among the owner's `lanes`, but not its last, until there is room for a new one. */
static bool make_room(struct lambda__warmer *self, struct lambda *owner, uint64_t lanes, unsigned copies)
{
    while (!has_room(self, owner, copies)) {
        lanes &= live_lanes(owner) & ~owner->warmth.held;
        if (lanes == 0 || count(live_lanes(owner)) == 1 || is_cancelled(self))
            return false;
        const int lane = LANES_MAX - 1 - __builtin_clzll(lanes);
        struct lambda__process *process = hold(self, owner, lane);
        if (process != NULL)
            process->retires = true;
        owner->warmth.sheds = true;
        owner->lanes.limit = MAX(count(owner->lanes.open), 2) - 1;
        release(owner, lane, process);
        self->freed_bytes += owner->sandbox_bytes;
        lanes &= ~LANE_BIT(lane);
    }
    return true;
}

static void restore_limit(struct lambda *owner, unsigned limit)
{
    if (owner->warmth.sheds && owner->options.limits.processes != 0) /* otherwise it adapts */
        owner->lanes.limit = MAX(owner->lanes.limit, limit);
    owner->warmth.sheds = false;
}

static void take_turns(struct lambda__warmer *self)
{
    if (!self->takes_turns)
        lambda__print(self->lambda->slot,
                      "memory cannot hold both versions, so they take turns, and events wait for the load");
    self->takes_turns = true;
}

/* --- Verdicts ---------------------------------------------------------------------------------------------------- */

static bool is_tried(const struct lambda__warmer *self, unsigned index)
{
    return strcmp(self->lambda->warmth.keys[index].upload, self->declared[index].candidate.trial.upload) == 0;
}

/* Reads the store, and withdraws the verdicts that are out of date. */
static bool survey(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    struct lambda__warmth *warmth = &lambda->warmth;
    uint64_t stamp = 0;
    warmth->due_ns = UINT64_MAX;
    for (unsigned i = 0; i < warmth->key_count; i++) {
        self->declared[i].key = warmth->keys[i].key;
        if (!lambda__warm_survey(lambda, &self->declared[i]))
            return false;
    }
    for (unsigned i = 0; i < warmth->key_count; i++) {
        struct resource__declared *each = &self->declared[i];
        struct lambda__verdict *verdict = &warmth->keys[i];
        stamp += each->latest.time;
        self->newest = MAX(self->newest, each->latest.time);
        self->bytes += each->candidate.time != 0 ? each->candidate.trial.size : each->latest.size;
        if (verdict->time != each->latest.time) {
            verdict->known = false;
            verdict->time = each->latest.time;
            verdict->stored_error[0] = '\0';
        }
        if (!is_tried(self, i)) {
            verdict->known = verdict->takes_turns = false;
            verdict->upload[0] = verdict->candidate_error[0] = '\0';
        }
        each->proven = verdict->upload[0] != '\0' && verdict->candidate_error[0] == '\0' &&
                       each->latest.time < each->candidate.time;
    }
    if (stamp != warmth->stamp) {
        warmth->stamp = stamp;
        warmth->stale = lambda->isolated && live_lanes(lambda) != 0 ? live_lanes(lambda) : 1;
        warmth->gates = lambda->isolated && stamp != 0;
    }
    return true;
}

static void publish(struct lambda__warmer *self, bool has_tried)
{
    for (unsigned i = 0; i < self->lambda->warmth.key_count && !is_cancelled(self); i++) {
        struct lambda__verdict *verdict = &self->lambda->warmth.keys[i];
        verdict->known = true;
        verdict->takes_turns |= self->takes_turns;
        if (has_tried)
            memcpy(verdict->upload, self->declared[i].candidate.trial.upload, sizeof(verdict->upload));
    }
}

/* --- Before a version takes over --------------------------------------------------------------------------------- */

/* The version that serves the keys which this one is about to get; NULL: none does on this node. */
static struct lambda *predecessor(const struct lambda *lambda)
{
    struct lambda *current = lambda->slot->current;
    return current != NULL && current != lambda && lambda_active(current) && !current->absent ? current : NULL;
}

static bool is_broken(const struct lambda *lambda)
{
    for (unsigned i = 0; i < lambda->warmth.key_count; i++)
        if (lambda->warmth.keys[i].stored_error[0] != '\0')
            return true;
    return false;
}

static uint64_t oldest_event(const struct lambda__slot *slot)
{
    uint64_t time = UINT64_MAX;
    for (const struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next)
        if (feed->oldest != NULL && feed->background == 0)
            time = MIN(time, feed->oldest->time);
    return time;
}

/* Events from before a new model need the former one, which perhaps only the former code can load. So that code gets
 * them first, for as long as it makes progress. */
static void drain(const struct lambda__warmer *self, const struct lambda *former)
{
    const struct lambda *lambda = self->lambda;
    uint64_t changed = lambda->warmth.yielded ?: UINT64_MAX, seen = 0, until_ns = 0;
    for (unsigned i = 0; i < lambda->warmth.key_count; i++)
        if (self->declared[i].latest.time > lambda->warmth.since)
            changed = MIN(changed, self->declared[i].latest.time);
    if (changed == UINT64_MAX || lambda->slot->upcoming != lambda)
        return;
    for (uint64_t oldest; (oldest = oldest_event(lambda->slot)) < changed && !is_cancelled(self); rest(self)) {
        if (oldest != seen)
            until_ns = clock_monotonic_ns() + former->limits.deadline_ms * NS_PER_MS;
        else if (clock_monotonic_ns() >= until_ns)
            return;
        seen = oldest;
    }
}

/* Warms as many processes as the former version has, or one for a canary. False: a loader has failed. */
static bool warm_successors(struct lambda__warmer *self, struct lambda *former)
{
    struct lambda *lambda = self->lambda;
    struct lambda__warmth *warmth = &lambda->warmth;
    const bool replaces = lambda->slot->upcoming == lambda;
    const unsigned lanes = replaces && lambda->isolated ? MIN(count(live_lanes(former)), lambda->lanes.limit) : 1;
    bool good = true;
    for (int lane = 0; lane < (int)MAX(lanes, 1) && good && !warmth->has_turn; lane++) {
        if ((warmth->roomy & LANE_BIT(lane)) != 0 || make_room(self, former, UINT64_MAX, 1)) {
            warmth->roomy |= LANE_BIT(lane);
        } else if (lane > 0) {
            break;
        } else {
            take_turns(self);
            drain(self, former);
            warmth->has_turn = true;
            lambda__resources_evict(former, NULL);
        }
        struct lambda__process *process = hold(self, lambda, lane);
        if (lane == 0 || process != NULL)
            good = load(self, process, LOAD_NEXT);
        warmth->stale &= ~LANE_BIT(lane);
        release(lambda, lane, process);
    }
    return good;
}

static void refuse(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    struct lambda__warmth *warmth = &lambda->warmth;
    const bool is_news = warmth->takeover != TAKEOVER_REFUSED;
    warmth->takeover = TAKEOVER_REFUSED;
    atomic_store(&lambda->refused, true);
    warmth->since = MAX(warmth->since, self->newest);
    warmth->yielded = warmth->roomy = 0;
    warmth->pause_ns = MIN(MAX(2 * warmth->pause_ns, RETRY_MIN_NS), RETRY_MAX_NS);
    if (!self->takes_turns) /* the cause may pass, but another try must not stop the former version again */
        warmth->due_ns = MIN(warmth->due_ns, clock_monotonic_ns() + warmth->pause_ns);
    lambda__resources_evict(lambda, NULL);
    if (!is_news)
        return;
    lambda__print(lambda->slot, TAKEOVER_REFUSAL, (unsigned long long)lambda->version);
    pthread_mutex_unlock(&lambda->host->lock);
    lambda__tell_changed(lambda->host);
    pthread_mutex_lock(&lambda->host->lock);
}

static void prepare_takeover(struct lambda__warmer *self, struct lambda *former)
{
    struct lambda__warmth *warmth = &self->lambda->warmth;
    const unsigned limit = former->lanes.limit;
    bool has_candidates = false, good = true;
    warmth->since = warmth->since ?: MAX(self->newest, 1);
    for (unsigned i = 0; i < warmth->key_count; i++) {
        has_candidates |= self->declared[i].candidate.time != 0;
        good &= warmth->keys[i].candidate_error[0] == '\0';
    }
    good = good && warm_successors(self, former);
    /* A previous version that cannot load its own models is no better. */
    const bool goes = !has_candidates && (good || (is_broken(former) && warmth->takeover == TAKEOVER_WARMING));
    if (goes && !warmth->has_turn)
        drain(self, former);
    warmth->has_turn &= goes;
    restore_limit(former, limit);
    publish(self, true);
    if (warmth->takeover == TAKEOVER_READY || is_cancelled(self))
        return;
    if (goes || good)
        warmth->takeover = goes ? TAKEOVER_READY : TAKEOVER_WAITING;
    else
        refuse(self);
}

static bool has_fallback(const struct lambda *lambda)
{
    return lambda->slot->upcoming == lambda && lambda->slot->fallback != NULL;
}

/* The previous version is loaded only if this one is refused, because the stored model may no longer suit it. */
static void prepare_start(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    struct lambda__process *process = hold(self, lambda, 0);
    const bool good = load(self, process, LOAD_STORED);
    lambda->warmth.stale &= ~LANE_BIT(0);
    release(lambda, 0, process);
    publish(self, false);
    if (lambda->warmth.takeover == TAKEOVER_READY || is_cancelled(self))
        return;
    if (good)
        lambda->warmth.takeover = TAKEOVER_READY;
    else
        refuse(self);
}

/* --- While a version serves -------------------------------------------------------------------------------------- */

/* What would evict other resources waits for a run that needs it. */
static void refresh(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    struct lambda__warmth *warmth = &lambda->warmth;
    const struct lambda *next = lambda->slot->upcoming;
    const bool cannot_fit = self->bytes > lambda->host->resources->devices[RESOURCE__CPU].device.budget_bytes;
    if (next != NULL && next != lambda && next->warmth.takeover == TAKEOVER_WAITING)
        return;
    while (warmth->stale != 0 && !is_cancelled(self) &&
           (cannot_fit || lambda__resources_have_room(lambda, 1, self->bytes))) {
        const int lane = __builtin_ctzll(warmth->stale & ~lambda->lanes.busy ?: warmth->stale);
        if (live_lanes(lambda) == 0 || (live_lanes(lambda) & LANE_BIT(lane)) != 0)
            warm_lane(self, lane);
        warmth->stale &= ~LANE_BIT(lane);
    }
}

/* Prepares a process with both versions in a lane that is not open, and exchanges it for the lane's between two runs.
 */
static bool replace_lane(struct lambda__warmer *self, int lane, int spare)
{
    struct lambda *lambda = self->lambda;
    struct lambda__process *fresh = hold(self, lambda, spare);
    const bool good = load(self, fresh, LOAD_CANDIDATES);
    if (good) /* last, so that it stays if the sandbox's memory limit cannot hold both */
        (void)load(self, fresh, LOAD_STORED);
    lambda->process_lanes &= ~LANE_BIT(spare);
    lambda->warmth.held &= ~LANE_BIT(spare);
    if (!good || fresh == NULL || fresh->pid == 0 || (live_lanes(lambda) & LANE_BIT(lane)) == 0) {
        discard(lambda, fresh);
        return good;
    }
    struct lambda__process *former = hold(self, lambda, lane);
    fresh->lane = lane;
    release(lambda, lane, former != NULL ? fresh : NULL);
    discard(lambda, former ?: fresh);
    return true;
}

static bool try_in_place(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    const int lane = live_lanes(lambda) != 0 ? __builtin_ctzll(live_lanes(lambda)) : 0;
    struct lambda__process *process = hold(self, lambda, lane);
    if (self->takes_turns)
        lambda__resources_evict(lambda, process);
    const bool good = load(self, process, LOAD_CANDIDATES);
    release(lambda, lane, process);
    return good;
}

/* A sandbox cannot serve while it loads, so each is replaced. */
static void try_candidates(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    const unsigned limit = lambda->lanes.limit;
    uint64_t lanes = live_lanes(lambda);
    bool good = true, has_tried = false;
    if (!lambda->isolated && !has_room(self, lambda, 1))
        take_turns(self);
    for (; good && (lanes &= live_lanes(lambda)) != 0; lanes &= lanes - 1) {
        const uint64_t unused = ~(lambda->process_lanes | lambda->lanes.open);
        const int lane = __builtin_ctzll(lanes);
        const bool fits = make_room(self, lambda, lanes, 2) && unused != 0;
        if (!fits && !has_tried)
            take_turns(self);
        if (!fits || (live_lanes(lambda) & LANE_BIT(lane)) == 0)
            break;
        good = replace_lane(self, lane, LANES_MAX - 1 - __builtin_clzll(unused));
        has_tried = true;
        if (good)
            add_wanted(self);
    }
    if (!has_tried)
        good = try_in_place(self);
    for (unsigned i = 0; good && i < lambda->warmth.key_count && !is_cancelled(self); i++)
        if (self->declared[i].candidate.time != 0 && !resource__candidate_loaded(lambda, &self->declared[i]))
            take_turns(self);
    restore_limit(lambda, limit);
}

/* Is there a new candidate, and none on hold? The candidates of one deployment are thus tried together. */
static bool has_trial(const struct lambda__warmer *self)
{
    const struct lambda *lambda = self->lambda;
    bool is_new = false;
    for (unsigned i = 0; i < lambda->warmth.key_count; i++) {
        if (self->declared[i].candidate.trial.step == MODEL_TRIAL_HOLD)
            return false;
        is_new |= !is_tried(self, i);
    }
    return is_new && (lambda != lambda->slot->current || lambda->slot->upcoming == NULL);
}

static void look_again(struct lambda__warmth *warmth)
{
    warmth->due_ns = MIN(warmth->due_ns, clock_monotonic_ns() + SURVEY_NS);
}

static void work(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda, *former;
    lambda->warmth.blind = !survey(self);
    if (lambda->warmth.blind) {
        memset(self->declared, 0, lambda->warmth.key_count * sizeof(self->declared[0]));
        add_wanted(self); /* their runs load what they need */
        look_again(&lambda->warmth);
    } else if (lambda->warmth.takeover == TAKEOVER_READY) {
        refresh(self);
        add_wanted(self);
        const bool tries = has_trial(self);
        if (tries)
            try_candidates(self);
        publish(self, tries);
    } else if ((former = predecessor(lambda)) != NULL) {
        prepare_takeover(self, lambda_ref(former));
        lambda_unref(former);
    } else if (has_fallback(lambda)) {
        prepare_start(self);
    }
}

static void start_lane(struct lambda__warmer *self)
{
    struct lambda *lambda = self->lambda;
    pthread_mutex_unlock(&lambda->host->lock);
    struct lambda__process *process = lambda__process_take(lambda, self->lane, &self->feed->stopped, self->error);
    if (process != NULL)
        (void)lambda__process_rest(lambda, process);
    else if (!is_cancelled(self))
        lambda__print_lines(lambda->slot, "a further sandbox did not start: %s", self->error);
    pthread_mutex_lock(&lambda->host->lock);
    if (process == NULL)
        lambda->warmth.start_due_ns = clock_monotonic_ns() + START_PAUSE_NS;
    lambda->warmth.starting &= ~LANE_BIT(self->lane);
    lambda__workers_call(lambda->host);
}

static void *warmer(void *arg)
{
    struct lambda__warmer *self = arg;
    struct lambda *lambda = self->lambda;
    struct lambda_host *host = lambda->host;
    thread_runs_user_code();
    void *stack = lambda__crash_join(host);
    pthread_mutex_lock(&host->lock);
    if (self->lane != LANE_NONE)
        start_lane(self);
    else
        work(self);
    lambda->warmth.running = false;
    lambda__keeper_due(host, 0);
    lambda__keeper_wake(host);
    lambda_unref(lambda);
    lambda__crash_part(stack);
    LL_DELETE(host->warmers, self);
    pthread_cond_broadcast(&host->gone);
    pthread_mutex_unlock(&host->lock);
    free(self->feed);
    free(self);
    return NULL;
}

/* --- For the keeper and the loader ------------------------------------------------------------------------------- */

static bool start(struct lambda *lambda, int lane)
{
    pthread_t thread;
    struct lambda__warmer *self = calloc(1, sizeof(*self) + lambda->warmth.key_count * sizeof(self->declared[0]));
    if (self == NULL)
        return false;
    self->lambda = lambda;
    self->lane = lane;
    self->feed = lambda__warm_feed(lambda);
    if (self->feed == NULL || pthread_create(&thread, NULL, warmer, self) != 0) {
        lambda->warmth.gates = false;
        free(self->feed);
        free(self);
        return false;
    }
    (void)pthread_detach(thread);
    (void)lambda_ref(lambda);
    lambda->warmth.running = lane == LANE_NONE;
    LL_PREPEND(lambda->host->warmers, self);
    return true;
}

/* Events that still wait ask again for the lanes that are not started now. */
static void start_wanted(struct lambda *lambda, uint64_t now)
{
    struct lambda__warmth *warmth = &lambda->warmth;
    uint64_t lanes = warmth->wanted & ~lambda->process_lanes & ~lambda->lanes.busy;
    for (warmth->wanted = 0; lanes != 0; lanes &= lanes - 1) {
        const int lane = __builtin_ctzll(lanes);
        lambda->host->slots_due_ns = 0; /* other lambdas must not count on the same memory */
        lambda__slots_refresh(lambda->host, now);
        if ((lambda->lanes.open & LANE_BIT(lane)) == 0 &&
            count(lambda->lanes.open | warmth->starting) >= lambda->lanes.limit)
            continue;
        if (!start(lambda, lane)) {
            warmth->start_due_ns = now + START_PAUSE_NS;
            return;
        }
        warmth->starting |= LANE_BIT(lane);
        warmth->started |= LANE_BIT(lane);
    }
}

static void look_at(struct lambda *lambda, uint64_t now, uint64_t *until)
{
    if (lambda == NULL || lambda->host->stopping)
        return;
    struct lambda__warmth *warmth = &lambda->warmth;
    if (warmth->key_count == 0) {
        if (now >= warmth->start_due_ns)
            start_wanted(lambda, now);
        else if (warmth->wanted != 0)
            *until = MIN(*until, warmth->start_due_ns);
        return;
    }
    if (!warmth->running && (now >= warmth->due_ns || warmth->wanted != 0))
        (void)start(lambda, LANE_NONE);
    *until = MIN(*until, warmth->due_ns > now ? warmth->due_ns : now + CANCEL_NS);
}

/* False: no lambda declares the key. */
static bool look_soon(struct lambda_host *host, const char *key, uint64_t due_ns)
{
    bool declared = false;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        struct lambda *const versions[] = {slot->current, slot->upcoming, slot->canary, slot->canary_upcoming};
        for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++) {
            if (lambda__warm_verdict(versions[i], key) == NULL)
                continue;
            declared = true;
            versions[i]->warmth.due_ns = MIN(versions[i]->warmth.due_ns, due_ns);
        }
    }
    return declared;
}

void lambda__warmers_look(struct lambda_host *host, uint64_t now, uint64_t *until)
{
    for (struct resource__candidate *ended; (ended = resource__candidate_expire(host, now, until)) != NULL;) {
        (void)look_soon(host, ended->trial.key, 0);
        free(ended);
    }
    for (struct lambda__warmer *each = host->warmers; each != NULL; each = each->next) {
        const struct lambda *lambda = each->lambda;
        const struct lambda__slot *slot = lambda->slot;
        if (lambda != slot->current && lambda != slot->upcoming && lambda != slot->canary &&
            lambda != slot->canary_upcoming)
            atomic_store(&each->feed->stopped, true);
        *until = MIN(*until, now + CANCEL_NS);
    }
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        look_at(slot->current, now, until);
        look_at(slot->canary, now, until);
    }
}

bool lambda__warm_enough(struct lambda *lambda)
{
    struct lambda__warmth *warmth = &lambda->warmth;
    const uint64_t now = clock_monotonic_ns();
    if (warmth->key_count == 0)
        return true;
    if (warmth->until_ns == 0)
        warmth->until_ns = now + resource__load_timeout_ns(lambda);
    if ((predecessor(lambda) == NULL && !has_fallback(lambda)) ||
        (warmth->blind && warmth->takeover == TAKEOVER_WARMING && now >= warmth->until_ns))
        warmth->takeover = TAKEOVER_READY;
    const bool is_ready = warmth->takeover == TAKEOVER_READY;
    if (is_ready)
        warmth->due_ns = 0;
    else if (!warmth->running && now >= warmth->due_ns)
        (void)start(lambda, LANE_NONE);
    if (is_ready || warmth->running)
        lambda__keeper_due(lambda->host, is_ready ? now : now + CANCEL_NS);
    return is_ready;
}

bool lambda_host_resource_changed(struct lambda_host *self, const char *key, bool ended)
{
    pthread_mutex_lock(&self->lock);
    const bool declared = look_soon(self, key, ended ? clock_monotonic_ns() + SURVEY_NS : 0);
    lambda__keeper_due(self, 0);
    lambda__release(self);
    return declared;
}

void lambda_host_trial(struct lambda_host *self, const struct model_trial *trial)
{
    pthread_mutex_lock(&self->lock);
    if (resource__candidate_announce(self, trial))
        (void)look_soon(self, trial->key, 0);
    lambda__keeper_due(self, 0);
    lambda__release(self);
}

void lambda__warmers_stop(struct lambda_host *host)
{
    for (struct lambda__warmer *each = host->warmers; each != NULL; each = each->next)
        atomic_store(&each->feed->stopped, true);
}
