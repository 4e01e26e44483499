/* What goes of a shard's history, and when. The leader says it in the log, as times before which each object keeps so
 * many versions; every replica then drops the rest by itself, a little at a time and behind what it serves. */
#include <stdlib.h>
#include <string.h>

#include "core/base/audit.h"
#include "core/shard/activities.h"
#include "core/shard/background.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/idempotency.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/read/read__.h"
#include "core/shard/retention/backfills.h"
#include "core/shard/retention/expiry.h"
#include "core/shard/retention/measured_bytes.h"
#include "core/shard/retention/missed.h"
#include "core/shard/retention/pins.h"
#include "core/shard/retention/restate.h"
#include "core/shard/retention/restored.h"
#include "core/shard/retention/retention__.h"
#include "core/shard/retention/samples.h"
#include "core/shard/retention/scoped.h"
#include "core/versions/floors.h"
#include "core/versions/step.h"
#include "protocol/map/mirror.h"

#define SWEEP_MEMORY_NS  (500 * NS_PER_US)
#define SWEEP_STORE_NS   (5 * NS_PER_MS)
#define TAIL_ENTRIES_MIN 8u
#define VOLATILE_SHARE   16u /* a full volatile pool keeps this part of the minimum history, as far as it has room */
/* Beyond its limits, a volatile shard keeps this much of the minimum history, or all of the last RECENT_NS. */
#define SPARE_BYTES_MAX   (UINT64_C(32) << 20)
#define RECENT_NS         (250 * NS_PER_MS)
#define PIN_NS_MAX        (NS_PER_S * 86400 * 7)
#define BACKLOG_BYTES_MIN (UINT64_C(1) << 20) /* a smaller backlog is not worth giving up */
/* An age limit of an hour or more moves in steps, at the same moment in all shards, so that an idle disk can rest. */
#define AGE_STEP_NS (60 * NS_PER_S)
#define COUNT_ON_NS (200 * NS_PER_US) /* pause between two steps of counting missed events */

/* The latest entries, by size: those beyond `end` have options.retain_tail_bytes at most, and a third of that at least,
 * but where a large one ends them. */
struct tail_bytes {
    uint64_t end, next_end;
    uint64_t unmeasured; /* the entries up to here came before this process, or before the pool had limits */
    uint64_t since_next; /* bytes of what came beyond next_end */
};

struct mirror_hold {
    struct host_mirror limits;
    struct disk__backlog backlog;
};

#define KNOWN_TIMES 32u

/* A result of retain__time_before. */
struct known_time {
    uint64_t epoch, revision, time;
};

/* The first decision that has applied a map's limits to all that a restore has brought. */
struct catch_up {
    uint64_t map_epoch, restored;
    uint32_t scope;               /* of its last rule */
    struct wire_retain_rule rule; /* time 0: it had none */
};

struct host__retain {
    struct versions_fetch *fetch;         /* of read_time_before */
    struct known_time known[KNOWN_TIMES]; /* the most recently used first */
    uint64_t count, age_ns, bytes;        /* the pool's, as one shard has them; 0: no limit */
    struct map_backlog backlog;           /* likewise */
    struct expiry expiry;
    struct scoped scoped; /* if the shard has several scopes, this replaces the limits above */
    struct pins pins;
    struct restate restate;
    struct backfills backfills;
    /* The map that last changed its limits. The log names it, so that a leader which has restarted with an older map
     * does not delete objects by limits that were lifted. */
    uint64_t expiry_epoch;
    /* The revisions of the latest purge, as of the last look and the one before. The log is compacted up to the
     * earlier one, by when the followers have usually got it. */
    uint64_t purge_seen, purge_upto;
    uint64_t map_epoch;
    uint64_t holds[VERSIONS_HOLDS_MAX];
    uint32_t hold_count, lambdas, mirror_count;
    struct mirror_hold *mirrors;
    struct disk__backlog backups;
    struct disk__hold unfed; /* of the lambdas that are not running */
    uint64_t due_ns;         /* monotonic: when the leader looks again */
    uint64_t sweep_ns;       /* monotonic: when the next piece may go; UINT64_MAX: nothing does */
    uint64_t retained;       /* versions_retained: as of which word that is */
    uint64_t tail;           /* entries that an eighth of a volatile pool's memory holds; 0: not looked at */
    uint64_t share;          /* budget__share and budget__tight at the last look: too costly to ask for every entry */
    bool tight;
    uint64_t unseen_bytes; /* of the entries that were applied since the last look */
    struct tail_bytes tail_bytes;
    struct samples samples;
    struct measured_bytes measured_bytes;
    uint64_t stepped;   /* the time from which a long age limit counts; see AGE_STEP_NS */
    uint64_t inherited; /* history of unknown event times was committed up to this time; 0: none */
    struct catch_up catch_up;
    bool held_briefly; /* the lambdas' hold ends by itself: it is not that of a parked event or a disabled lambda */
    bool provisional;  /* the last decision lacked a size, or the cursor of a running lambda in the restored past */
    /* For retain__sample. */
    const char *held_by; /* the readers that kept the last cutoff back; NULL: none */
    uint64_t held_at;    /* at this time */
    bool held_by_parked; /* parked events hold back more than the lambdas' backlogs do */
    bool proposing;      /* the last look found a cutoff to commit */
    enum sluice_status swept;
    uint64_t sweeps; /* steps that succeeded */
};

static uint64_t every_ns(const struct replica *self)
{
    return self->host->options.retain_kept_ns / 16;
}

void retain__count_anew(struct replica *self)
{
    struct host__retain *retain = self->retain;
    if (retain == NULL && floors_newest(self->versions) != NULL)
        retain = self->retain = calloc(1, sizeof(*retain));
    if (retain == NULL)
        return;
    samples__init(&retain->samples, self, every_ns(self));
    measured_bytes__forget(&retain->measured_bytes);
    retain->share = budget__share(self);
    retain->inherited = machine_superseded(self->machine) > 0 ? host_time(self->host) : 0;
    uint64_t applied = versions_applied(self->versions, NULL);
    retain->tail_bytes = (struct tail_bytes){.unmeasured = applied, .next_end = applied};
}

static struct host__retain *state_of(struct replica *self)
{
    if (self->retain == NULL) {
        self->retain = calloc(1, sizeof(*self->retain));
        retain__count_anew(self);
    }
    return self->retain;
}

/* Is there work for retention even in a pool without limits? */
static bool needs_state(const struct replica *self)
{
    uint64_t map_epoch;
    return self->memory_only || floors_newest(self->versions) != NULL ||
           machine_retention(self->machine, &map_epoch).hold_count > 0;
}

bool retain__has_limits(const struct replica *self)
{
    const struct host__retain *retain = self->retain;
    return retain != NULL && (retain->count != 0 || retain->age_ns != 0 || retain->bytes != 0 ||
                              retain->expiry.max_bytes != 0 || retain->scoped.pool.shared_count != 0);
}

void retain__deinit(struct replica *self)
{
    missed__deinit(self);
    if (self->retain != NULL) {
        expiry__deinit(&self->retain->expiry);
        scoped__deinit(&self->retain->scoped);
        restate__deinit(&self->retain->restate);
        measured_bytes__forget(&self->retain->measured_bytes);
        backfills__deinit(&self->retain->backfills);
        versions_fetch_release(self->retain->fetch);
        free(self->retain->mirrors);
    }
    free(self->retain);
    self->retain = NULL;
}

static bool set_mirrors(struct host__retain *retain, const struct host_retention *wanted)
{
    if (wanted->mirror_count > 0) {
        struct mirror_hold *mirrors = reallocarray(retain->mirrors, wanted->mirror_count, sizeof(*mirrors));
        if (mirrors == NULL)
            return false;
        retain->mirrors = mirrors;
        for (uint32_t i = 0; i < wanted->mirror_count; i++) {
            if (i >= retain->mirror_count || mirrors[i].limits.id != wanted->mirrors[i].id)
                mirrors[i].backlog = (struct disk__backlog){0};
            mirrors[i].limits = wanted->mirrors[i];
        }
    }
    retain->mirror_count = wanted->mirror_count;
    return true;
}

void host_group_retain(struct host *self, uint32_t group, const struct host_retention *wanted)
{
    struct replica *replica = host__replica(self, group);
    bool nothing = wanted->count == 0 && wanted->age_ns == 0 && wanted->bytes == 0 && wanted->hold_count == 0 &&
                   wanted->ttl_ns == 0 && wanted->max_bytes == 0 &&
                   (wanted->pool == NULL || wanted->pool->shared_count == 0);
    if (replica == NULL || replica->machine == NULL || (nothing && replica->retain == NULL && !needs_state(replica)))
        return;
    struct host__retain *retain = state_of(replica);
    if (retain == NULL || !set_mirrors(retain, wanted) ||
        (wanted->pool != NULL && !scoped__set(&retain->scoped, wanted->pool)))
        return; /* with the next map */
    if (wanted->pool != NULL) {
        retain->backlog = wanted->pool->backlog;
        if (retain->backlog.bytes != 0)
            retain->backlog.bytes = (retain->backlog.bytes - 1) / wanted->pool->shard_count + 1;
    }
    retain->count = wanted->count;
    retain->age_ns = wanted->age_ns != 0 ? wanted->age_ns : wanted->ttl_ns;
    retain->bytes = wanted->bytes;
    if ((retain->expiry.ttl_ns != 0 && retain->expiry.ttl_ns != wanted->ttl_ns) ||
        (retain->expiry.max_bytes != 0 && retain->expiry.max_bytes != wanted->max_bytes))
        retain->expiry_epoch = wanted->map_epoch;
    expiry__set(&retain->expiry, wanted->ttl_ns, wanted->max_bytes);
    retain->map_epoch = wanted->map_epoch;
    retain->lambdas = wanted->lambdas;
    retain->stepped = 0;
    retain->hold_count = wanted->hold_count < VERSIONS_HOLDS_MAX ? wanted->hold_count : VERSIONS_HOLDS_MAX;
    if (retain->hold_count > 0)
        memcpy(retain->holds, wanted->holds, retain->hold_count * sizeof(retain->holds[0]));
    retain->due_ns = 0;
    host__busy(replica);
}

/* ---- Bytes ---- */

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t spare_bytes(const struct host__retain *retain)
{
    return lower(SPARE_BYTES_MAX, retain->share / 16);
}

/* A few large values may fill a volatile pool's memory in no time, so it is sampled and trimmed every so many bytes. */
static uint64_t step_bytes(const struct host__retain *retain)
{
    return spare_bytes(retain) / 4;
}

static bool has_limit(const struct host__retain *retain)
{
    return retain->count != 0 || retain->age_ns != 0 || retain->bytes != 0 || retain->expiry.max_bytes != 0 ||
           retain->scoped.count != 0;
}

static void measure_tail(struct tail_bytes *self, const struct entry *entry, uint64_t most)
{
    uint64_t size = entry->body == NULL ? 0 : entry->body->size;
    self->since_next += size;
    if (self->since_next < most / 3)
        return;
    self->end = size < most / 3 ? self->next_end : entry->index;
    self->next_end = entry->index;
    self->since_next = 0;
}

/* Can an entry have given work to a shard without limits? Backdated versions may need their restatements. */
static bool gains_state(const struct replica *self)
{
    return self->memory_only || floors_newest(self->versions) != NULL ||
           machine_imports(self->machine) == IMPORTS_BACKDATED;
}

void retain__applied(struct replica *self, const struct entry *entry)
{
    if (self->machine == NULL || (self->retain == NULL && (!gains_state(self) || state_of(self) == NULL)))
        return;
    if (self->retain->scoped.count == 0)
        expiry__applied(&self->retain->expiry, self, entry);
    else
        scoped__applied(&self->retain->scoped, self, entry);
    restate__applied(&self->retain->restate, self, entry);
    pins__applied(&self->retain->pins, entry, self);
    samples__take(&self->retain->samples, self, entry->time, self->memory_only ? step_bytes(self->retain) : UINT64_MAX);
    measure_tail(&self->retain->tail_bytes, entry, self->host->options.retain_tail_bytes);
    measured_bytes__applied(&self->retain->measured_bytes, self, entry->time);
    self->retain->unseen_bytes += entry->body == NULL ? 0 : entry->body->size;
    /* Retention's own entries must not trigger it, however small the budget is. */
    if (self->memory_only && self->retain->unseen_bytes > step_bytes(self->retain) && watch__command(entry) != NULL) {
        self->retain->due_ns = 0;
        host__busy(self);
    }
    if (self->retain->retained == versions_retained(self->versions))
        return;
    /* At once: where nothing else happens, no later turn may come. */
    self->retain->retained = versions_retained(self->versions);
    self->retain->sweep_ns = 0;
}

static uint64_t time_of_bytes(const struct replica *self, uint64_t most)
{
    return samples__time_of(&self->retain->samples, self, most);
}

/* History before this time exceeds the pool's limits in bytes. It gets what the objects leave of the size limit. */
static uint64_t time_of_size(const struct replica *self, uint64_t now)
{
    struct host__retain *retain = self->retain;
    uint64_t limit = retain->bytes == 0 ? UINT64_MAX : retain->bytes, most = limit;
    uint64_t size = retain->expiry.max_bytes, live = 0;
    if (size != 0) {
        (void)machine_live_bytes(self->machine, &live);
        limit = lower(limit, size);
        most = lower(most, size - lower(size, live));
    }
    const bool promised = retain->bytes != 0 && most == retain->bytes;
    const uint64_t time =
        measured_bytes__cutoff(&retain->measured_bytes, self, &retain->samples, limit, most, promised);
    const struct machine_sample *last = samples__last(&retain->samples);
    /* If no history is left, a later cutoff costs none, and lets the last tombstones go. */
    const bool none_left = time == last->time && last->bytes == machine_superseded(self->machine);
    return size != 0 && none_left ? now : time;
}

/* Superseded, and not said to go yet, as far as that is known. */
static uint64_t history_bytes(const struct replica *self)
{
    uint64_t bytes = samples__bytes_since(&self->retain->samples, self, samples__cutoff(self));
    /* Under a count limit, most of that may have gone already. */
    return self->memory_only ? lower(bytes, versions_hot_bytes(self->versions)) : bytes;
}

uint32_t retain__owner(const struct replica *self, struct slice key)
{
    return self->retain == NULL ? 0 : scoped__owner(&self->retain->scoped, self, key);
}

struct scope_size retain__size(const struct replica *self, uint32_t owner)
{
    const struct host__retain *retain = self->retain;
    if (retain->scoped.count != 0)
        return scoped__size(&retain->scoped, self, owner);
    const uint64_t cutoff = samples__cutoff(self);
    const uint64_t first = retain->samples.items[retain->samples.items[0].time == 0 && retain->samples.count > 1].time;
    struct scope_size size = {.bytes = retain->bytes,
                              .max_bytes = retain->expiry.max_bytes,
                              .history = samples__bytes_since(&self->retain->samples, self, cutoff),
                              .since = cutoff != 0 ? cutoff : first};
    const struct machine_usage *usage = measured_bytes__usage(&retain->measured_bytes);
    if (usage != NULL)
        size.history = machine_usage_whole_history(usage, cutoff).bytes;
    (void)machine_live_bytes(self->machine, &size.live);
    return size;
}

uint64_t retain__newest_superseded(const struct replica *self)
{
    return higher(self->retain->inherited, machine_newest_superseded(self->machine));
}

/* A volatile pool has a bounded memory, whatever its policy says: of history as much stays as leaves it half free, so
 * that writes go on. */
static uint64_t time_of_memory(const struct replica *self)
{
    uint64_t most = budget__share(self), held = versions_hot_bytes(self->versions);
    if (!self->memory_only || held < most / 2)
        return 0;
    uint64_t history = history_bytes(self), excess = held - most / 2;
    /* A snapshot or an image brings history that the samples have not counted. */
    if (history == 0 && self->retain->inherited != 0)
        return self->retain->inherited;
    /* What went is given back a while later: so never all at once. */
    uint64_t left = history > excess ? history - excess : 0;
    return time_of_bytes(self, left > history / 4 ? left : history / 4);
}

/* How much history a volatile shard keeps for lambdas and readers: half of what its latest versions leave free. */
static uint64_t room_bytes(const struct replica *self)
{
    uint64_t most = budget__share(self), latest = versions_hot_bytes(self->versions) - history_bytes(self);
    return higher((most - lower(latest, most)) / 2, most / 32);
}

/* A volatile shard keeps the last `age_ns`, and the times at which lambdas may still read, as far as it has room. */
static uint64_t time_of_readers(const struct replica *self, uint64_t age_ns)
{
    uint64_t wanted = lower(clock__before(self->host, age_ns), budget__needed(self->host));
    return higher(wanted, time_of_bytes(self, room_bytes(self)));
}

/* The pool's limits remove nothing after this time. */
static uint64_t time_of_minimum(const struct replica *self)
{
    uint64_t kept = self->host->options.retain_kept_ns, limit = clock__before(self->host, kept);
    if (!self->memory_only)
        return limit;
    return higher(limit, lower(time_of_bytes(self, spare_bytes(self->retain)), time_of_readers(self, RECENT_NS)));
}

/* ---- The decision ---- */

/* 0: the entry is being read from the disk, or the read has failed. */
static uint64_t read_time_before(const struct replica *self, uint64_t revision)
{
    struct versions *versions = self->versions;
    struct entry entry;
    uint64_t next = 0, time = UINT64_MAX;
    const bool cold = versions_on_disk_only(versions, revision);
    if (cold && !versions_step_begin(versions, self->retain->fetch))
        return 0;
    /* The next entry's time stands in for that of a corrupt one. */
    for (; time == UINT64_MAX; revision = next + 1) {
        enum sluice_status status = versions_next(versions, revision, &next);
        if (status != SLUICE_OK) {
            time = status == SLUICE_NOT_FOUND ? UINT64_MAX : 0;
            break;
        }
        status = versions_header(versions, next, &entry);
        if (status != SLUICE_CORRUPT && status != SLUICE_GONE && status != SLUICE_NOT_FOUND)
            time = status == SLUICE_OK ? entry.time - 1 : 0;
    }
    return !cold || versions_step_end(versions, &self->retain->fetch) ? time : 0;
}

/* Every decision asks this for every lambda, and the storage engine reads a whole batch for its header. Lambdas that
 * wait at a large one would keep the reactor too busy to let them pass it. A remembered time is too early at worst. */
uint64_t retain__time_before(const struct replica *self, uint64_t revision)
{
    struct known_time *known = self->retain->known, wanted = {.epoch = self->epoch, .revision = revision};
    uint32_t at = 0;
    while (at < KNOWN_TIMES &&
           (known[at].time == 0 || known[at].epoch != wanted.epoch || known[at].revision != revision))
        at++;
    wanted.time = at < KNOWN_TIMES ? known[at].time : read_time_before(self, revision);
    if (wanted.time != UINT64_MAX && wanted.time != 0) {
        memmove(known + 1, known, lower(at, KNOWN_TIMES - 1) * sizeof(*known));
        known[0] = wanted;
    }
    return wanted.time;
}

/* The earliest time to which a reader with these limits can hold retention back. */
static uint64_t time_of_limits(const struct replica *self, uint64_t age_ns, uint64_t bytes)
{
    if (self->memory_only)
        bytes = lower(bytes, room_bytes(self));
    return higher(clock__before(self->host, age_ns), time_of_bytes(self, bytes));
}

/* Each lambda yields by itself, so a stalled one costs the others nothing. A quota on part of the pool takes events
 * only from a lambda that waits for space, because it may be another team's. A lambda is asked to move its cursor only
 * if that is before `needed`, because each move is an entry. */
static uint64_t time_of_feed(const struct replica *self, struct host__reader *reader, struct disk__shortage shortage,
                             uint64_t needed)
{
    uint64_t done = reader->next_revision - 1;
    if (reader->feed.settled != NULL)
        done = lower(done, reader->feed.settled(reader->feed.arg, false));
    const uint64_t events = retain__time_before(self, done + 1), reads = backlog__needed(reader);
    const bool is_short =
        shortage.disks || shortage.pool_quota ||
        (shortage.any_quota && reader->feed.blocked != NULL && reader->feed.blocked(reader->feed.arg));
    if (reader->feed.settled != NULL && (events < needed || is_short))
        (void)reader->feed.settled(reader->feed.arg, true);
    /* This hold moves in larger steps, which must not make a lambda that advances look stalled. */
    const bool reads_yield = disk__overrules(self, &reader->reads, reads, is_short || shortage.lambda_refused);
    if (disk__overrules(self, &reader->events, done, is_short && events != UINT64_MAX))
        return UINT64_MAX;
    return reads_yield ? events : lower(events, reads);
}

/* A parked event may wait for ever, so it yields at once when space is short. */
static uint64_t time_of_parked(const struct replica *self, const struct host__reader *reader,
                               struct disk__shortage shortage)
{
    if (reader->feed.parked == NULL || shortage.disks || shortage.any_quota || shortage.pool_quota)
        return UINT64_MAX;
    const uint64_t revision = reader->feed.parked(reader->feed.arg, versions_whole_from(self->versions));
    const uint64_t own = revision == 0 || revision == UINT64_MAX ? revision : retain__time_before(self, revision);
    return lower(own, backlog__parked(reader));
}

static bool has_disabled_lambda(const struct host *host)
{
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++)
        if (!map->lambdas[i].enabled)
            return true;
    return false;
}

/* What a lambda is not done with is held back, within bounds. One that has no feed, since it is being loaded or since
 * this replica has only begun to lead, may need everything. */
static uint64_t time_of_feeds(struct replica *self, uint64_t now, uint64_t needed)
{
    const struct host_options *options = &self->host->options;
    const struct disk__shortage shortage = disk__shortage(self);
    const struct map_backlog *limits = &self->retain->backlog;
    uint64_t least = now, parked = UINT64_MAX;
    uint32_t fed = 0;
    for (struct host__reader *reader = self->feeds; reader != NULL; reader = reader->feed_next) {
        if (reader->feed.unawaited)
            continue;
        least = lower(least, time_of_feed(self, reader, shortage, needed));
        parked = lower(parked, time_of_parked(self, reader, shortage));
        fed += reader->feed.beside == NULL;
    }
    const bool unfed = fed < self->retain->lambdas && missed__awaits_feed(self);
    if (!disk__overrules(self, &self->retain->unfed, 0, unfed && shortage.disks) && unfed)
        least = 0;
    self->retain->held_by_parked = parked < least;
    self->retain->held_briefly = (parked == 0 || least < parked) && !(unfed && has_disabled_lambda(self->host));
    const uint64_t age_ns = limits->age_ns != 0 ? limits->age_ns : options->retain_lambda_ns;
    least = higher(lower(least, parked),
                   time_of_limits(self, backlog__follows_restore(self->host, age_ns) ? UINT64_MAX : age_ns,
                                  limits->bytes != 0 ? limits->bytes : options->retain_lambda_bytes));
    const uint64_t pinned = backfills__cutoff(&self->retain->backfills, self);
    return lower(least, self->memory_only ? higher(pinned, time_of_bytes(self, room_bytes(self))) : pinned);
}

/* On full disks, a reader that stands still gives up the older half of the history since `held`, step by step. */
static uint64_t time_of_backlog(const struct replica *self, struct disk__backlog *backlog, uint64_t position,
                                uint64_t held)
{
    if (disk__shortens(self, backlog, position)) {
        const uint64_t passed = versions_cutoffs(self->versions, UINT64_MAX).time;
        const uint64_t bytes = samples__bytes_since(&self->retain->samples, self, higher(held, passed));
        if (bytes > BACKLOG_BYTES_MIN)
            backlog->cutoff = higher(backlog->cutoff, time_of_bytes(self, bytes / 2));
    }
    return higher(held, backlog->cutoff);
}

/* The pinned times themselves always stay readable. */
static uint64_t time_of_backups(const struct replica *self)
{
    struct machine_pin pins[VERSIONS_HOLDS_MAX];
    const uint64_t oldest = machine_pins(self->machine, pins) == 0 ? 0 : pins[0].time;
    const uint64_t limit = time_of_limits(self, PIN_NS_MAX, self->host->options.retain_lambda_bytes);
    return time_of_backlog(self, &self->retain->backups, oldest, pins__cutoff(self, limit));
}

/* History that a mirror has not sent is held back, within that mirror's limits. */
static uint64_t time_of_mirrors(const struct replica *self)
{
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < self->retain->mirror_count; i++) {
        const struct host_mirror *mirror = &self->retain->mirrors[i].limits;
        char name[MIRROR_CURSOR_BYTES];
        size_t size = mirror_cursor_name(mirror->id, name);
        uint64_t limit = time_of_limits(self, mirror->age_ns, mirror->bytes);
        uint64_t sent = machine_cursor(self->machine, name, size);
        least = lower(least, time_of_backlog(self, &self->retain->mirrors[i].backlog, sent, higher(sent, limit)));
    }
    return least;
}

static bool passes(const struct versions_retention *state, uint64_t time, uint64_t keep)
{
    for (uint32_t i = 0; i < state->rule_count; i++)
        if (state->rules[i].time >= time && state->rules[i].keep <= keep)
            return false;
    return time > 0;
}

static bool reports_tombstones(const struct replica *self)
{
    return machine_scope_pending(self->machine, 0).new_tombstones;
}

static struct scope_limits limits_of(const struct replica *self, uint32_t scope)
{
    const struct host__retain *retain = self->retain;
    if (retain->scoped.count != 0)
        return scoped__limits(&retain->scoped, self, scope);
    struct scope_limits limits = {retain->count, retain->age_ns, time_of_size(self, host_time(self->host)),
                                  machine_scope_pending(self->machine, 0)};
    /* A sample stands for all that was superseded until the next one is due. */
    if (samples__last(&retain->samples)->time != 0)
        limits.pending.superseded_time = samples__last(&retain->samples)->time + retain->samples.step_ns;
    limits.pending.new_tombstones = reports_tombstones(self);
    return limits;
}

static uint32_t choose_rules(struct replica *self, uint32_t scope, struct wire_retain_rule rules[2])
{
    struct host__retain *retain = self->retain;
    const struct versions_retention *state = versions_scope_rules(self->versions, scope);
    const struct scope_limits limits = limits_of(self, scope);
    uint64_t now = host_time(self->host), kept = self->host->options.retain_kept_ns;
    uint64_t age =
        limits.age_ns == 0 || clock__skewed(self->host) ? 0 : clock__history_before(self->host, limits.age_ns);
    if (now / AGE_STEP_NS != retain->stepped / AGE_STEP_NS || now < retain->stepped)
        retain->stepped = now;
    if (limits.age_ns >= 60 * AGE_STEP_NS)
        age = (age - lower(age, now - retain->stepped)) / NS_PER_MS * NS_PER_MS;
    uint64_t bytes = limits.size_time;
    const uint64_t minimum = time_of_minimum(self);
    uint64_t limit = minimum, memory = time_of_memory(self);
    if (memory != 0)
        memory = lower(memory, time_of_readers(self, kept / VOLATILE_SHARE));
    uint64_t all = higher(lower(higher(age, bytes), limit), memory);
    uint64_t last = limits.pending.superseded_time;
    uint32_t count = 0;
    /* Where nothing was superseded since the last word, another one would drop nothing; but tombstones may wait for it,
     * and what was superseded before this process had the shard is not known. A stricter policy also drops more. */
    if (state->rule_count > 0 && last != 0 && last < state->rules[0].time &&
        (state->rules[0].keep > 1 ? all == 0 && (limits.count == 0 || limits.count >= state->rules[0].keep)
                                  : !limits.pending.tombstones && !limits.pending.new_tombstones))
        return 0;
    if (!passes(state, all, 1) && (limits.count == 0 || !passes(state, limit, limits.count)))
        return 0;
    const uint64_t backups = time_of_backups(self), mirrors = time_of_mirrors(self);
    const uint64_t wanted = limits.count > 0 ? higher(all, limit) : all;
    /* Cursors should be ahead of the next decisions too, unless another reader holds those back. */
    const uint64_t needed =
        self->memory_only ? UINT64_MAX : lower(wanted + 2 * every_ns(self), lower(mirrors, backups));
    const uint64_t lambdas = backups == 0 && !disk__shortage(self).disks ? now : time_of_feeds(self, now, needed);
    const uint64_t imports = restate__cutoff(&retain->restate, self, wanted, memory != 0);
    const uint64_t feeds = lower(lower(lambdas, mirrors), lower(imports, backups));
    retain->held_at = feeds;
    retain->provisional |=
        lambdas < lower(wanted, host_group_restored_time(self->host, self->group)) && retain->held_briefly;
    if (feeds < wanted)
        retain->held_by = feeds == lambdas && retain->held_by_parked ? "parked events to be replayed or skipped"
                          : feeds == lambdas                         ? "a lambda to handle older events"
                          : feeds == mirrors                         ? "a mirror to send older versions"
                          : feeds == imports                         ? "an import to restate current values"
                                                                     : "a backup to read older versions";
    all = lower(all, feeds);
    limit = lower(limit, feeds);
    if (passes(state, all, 1))
        rules[count++] = (struct wire_retain_rule){.time = all, .keep = 1};
    if (limits.count > 0 && limit > all && passes(state, limit, limits.count))
        rules[count++] = (struct wire_retain_rule){.time = limit, .keep = limits.count};
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(rules[i].time <= feeds && (self->memory_only || rules[i].time <= minimum));
        AUDIT(restate__allows(&retain->restate, rules[i].time));
    }
    return count;
}

static bool same_holds(const struct host__retain *retain, const struct versions_retention *state)
{
    return retain->hold_count == state->hold_count &&
           memcmp(retain->holds, state->holds, state->hold_count * sizeof(state->holds[0])) == 0;
}

/* The rules of scope 0, and the holds. */
static void propose(struct replica *self, const struct wire_retain_rule *rules, uint32_t count)
{
    const struct host__retain *retain = self->retain;
    uint64_t map_epoch = 0;
    const struct versions_retention state = machine_retention(self->machine, &map_epoch);
    /* A hold whose time had gone before it came here is not taken, however often it is named. */
    bool holds = !same_holds(retain, &state) && map_epoch < retain->map_epoch;
    if ((count == 0 && !holds && map_epoch >= retain->expiry_epoch) || !replica__takes_writes(self))
        return;
    const struct wire_retain head = {.version = 1,
                                     .kind = WIRE_RETAIN_RULES,
                                     .flags = reports_tombstones(self) ? WIRE_RETAIN_TOMBSTONES : 0,
                                     .rule_count = (uint16_t)count,
                                     .hold_count = (uint16_t)retain->hold_count,
                                     .map_epoch = retain->map_epoch};
    struct wire_command *command = wire_retain_command(&head, rules, retain->holds);
    /* Without memory, it is said the next time. */
    if (command != NULL && replica__queue_own(self, command, command->size, ENTRY_COMMAND) && !holds &&
        map_epoch >= retain->expiry_epoch && !disk__pressed(self))
        replica__defer_last(self, every_ns(self) / 4);
    free(command);
    self->host->next_tick_ns = 0; /* it goes with the next round */
}

static void follow_scopes(struct replica *self)
{
    struct host__retain *retain = self->retain;
    if (!scoped__follow(&retain->scoped, self))
        return;
    expiry__deinit(&retain->expiry);
    measured_bytes__forget(&retain->measured_bytes);
    retain->expiry_epoch = retain->map_epoch;
    retain->due_ns = 0;
}

static void note_catch_up(struct replica *self, struct wire_retain_rule rules[][2], const uint32_t *counts)
{
    struct host__retain *retain = self->retain;
    const uint64_t restored = host_group_restored_time(self->host, self->group);
    if (restored == 0 || retain->provisional ||
        (retain->catch_up.map_epoch == retain->map_epoch && retain->catch_up.restored == restored))
        return;
    struct catch_up next = {.map_epoch = retain->map_epoch, .restored = restored};
    for (uint32_t scope = 0; scope < versions_scope_count(self->versions); scope++) {
        if (scope < retain->scoped.count && scoped__size(&retain->scoped, self, scope).counting)
            return;
        if (counts[scope] > 0) {
            next.scope = scope;
            next.rule = rules[scope][counts[scope] - 1];
        }
    }
    retain->catch_up = next;
}

uint64_t host_group_retention_epoch(const struct host *self, uint32_t group)
{
    const struct replica *replica = host__replica(self, group);
    if (replica == NULL || replica->retain == NULL)
        return UINT64_MAX;
    const struct catch_up *last = &replica->retain->catch_up;
    if (!replica->leading || last->restored != host_group_restored_time(self, group) ||
        passes(versions_scope_rules(replica->versions, last->scope), last->rule.time, last->rule.keep))
        return 0;
    return last->map_epoch;
}

static void decide(struct replica *self)
{
    struct host__retain *retain = self->retain;
    struct wire_retain_rule rules[SCOPES_MAX][2];
    uint32_t counts[SCOPES_MAX] = {0};
    uint64_t cutoff = 0;
    ASSERT(self->leading);
    retain->held_by = NULL;
    retain->provisional = retain->scoped.incomplete;
    if (retain->scoped.incomplete)
        scoped__propose_missing(&retain->scoped, self);
    for (uint32_t scope = 0; !retain->scoped.incomplete && scope < versions_scope_count(self->versions); scope++) {
        counts[scope] = choose_rules(self, scope, rules[scope]);
        ASSERT(counts[scope] < 2 || rules[scope][0].time < rules[scope][1].time);
        if (counts[scope] > 0)
            cutoff = higher(cutoff, rules[scope][counts[scope] - 1].time);
    }
    retain->provisional |= retain->measured_bytes.counting;
    retain->proposing = cutoff != 0 || retain->scoped.incomplete;
    if (cutoff != 0 && !missed__prepare(self, cutoff)) {
        memset(counts, 0, sizeof(counts));
        retain->due_ns = host__now(self->host) + COUNT_ON_NS;
        retain->provisional = true;
    }
    note_catch_up(self, rules, counts);
    propose(self, rules[0], counts[0]);
    for (uint32_t scope = 1; scope < retain->scoped.count; scope++)
        if (counts[scope] > 0)
            scoped__propose(self, scope, rules[scope], counts[scope]);
}

bool retain__holds_follow(struct replica *self, uint64_t map_epoch)
{
    uint64_t known = 0;
    if (self->retain == NULL || machine_retention(self->machine, &known).hold_count == 0)
        return true;
    if (self->retain->map_epoch < map_epoch || !self->leading)
        return false;
    follow_scopes(self);
    if (self->retain->due_ns == 0)
        decide(self);
    return true;
}

/* ---- Carrying it out ---- */

static void sweep(struct replica *self, uint64_t now)
{
    if (self->image_holds > 0) {
        self->retain->sweep_ns = UINT64_MAX; /* until the next look */
        return;
    }
    bool more = false;
    enum sluice_status status = versions_sweep(self->versions, &more);
    self->retain->swept = status;
    self->retain->sweeps += status == SLUICE_OK;
    budget__account(self);
    if (status != SLUICE_OK)
        LOG_DEBUG("shard", "group=%u dropping history waits: %s", self->group, sluice_status_text(status));
    self->retain->sweep_ns =
        more || status != SLUICE_OK ? now + (self->memory_only ? SWEEP_MEMORY_NS : SWEEP_STORE_NS) : UINT64_MAX;
}

/* So many of the latest entries stay for followers that lag, who get a snapshot beyond that. */
static uint64_t tail_entries(const struct replica *self)
{
    return self->retain == NULL || self->retain->tail == 0 ? self->host->options.window : self->retain->tail;
}

/* Entries of unknown size stay in the tail only as long as little has been superseded. */
static uint64_t tail_end(const struct replica *self)
{
    const struct tail_bytes *tail = &self->retain->tail_bytes;
    bool may_be_large =
        tail->end < tail->unmeasured && machine_superseded(self->machine) > self->host->options.retain_tail_bytes;
    return may_be_large ? tail->unmeasured : tail->end;
}

/* Up to where entries may go though followers could still be fed from them: those that are many, a quarter of the tail
 * at a time, and large ones at once, since nothing may come after them for long. */
uint64_t retain__compact_upto(const struct replica *self)
{
    uint64_t whole = versions_whole_from(self->versions), tail = tail_entries(self);
    /* Refused writes are no history, and would fill the budget for good. */
    if (self->retain != NULL && self->retain->tight && self->paxos.stable > self->compacted + tail + tail / 4)
        return self->paxos.stable - tail;
    uint64_t many = self->paxos.stable > tail ? lower(whole - 1, self->paxos.stable - tail) : 0;
    bool by_bytes = self->retain != NULL && !self->memory_only;
    uint64_t large = by_bytes ? lower(whole - 1, disk__pressed(self) ? self->paxos.stable : tail_end(self)) : 0;
    uint64_t purged = self->retain == NULL ? 0 : self->retain->purge_upto;
    if (whole <= 1)
        return purged;
    return higher(higher(large, purged), many > self->compacted + tail / 4 ? many : 0);
}

uint64_t retain__pressed(struct replica *self)
{
    if (self->retain == NULL)
        return 0;
    self->retain->due_ns = 0; /* it may be all that happens here */
    host__busy(self);
    return history_bytes(self);
}

static bool follower_lags(const struct replica *self, uint64_t entries)
{
    const struct paxos *paxos = &self->paxos;
    uint64_t others = (paxos->members.voters | paxos_learners(paxos)) & ~paxos_mask(paxos->options.node);
    for (; others != 0; others &= others - 1)
        if (paxos->followers[__builtin_ctzll(others)].match + entries < paxos->stable)
            return true;
    return false;
}

/* Versions in the tail stay in memory whatever the rules say, so a pool with limits has a long tail only on demand. */
static uint64_t volatile_tail(const struct replica *self)
{
    const struct host__retain *retain = self->retain;
    uint64_t window = self->host->options.window;
    uint64_t least = retain->tight ? 1 : higher(1, versions_tail(self->versions, retain->share / 4, TAIL_ENTRIES_MIN));
    uint64_t brief = higher(least, versions_tail(self->versions, spare_bytes(retain), window));
    if (has_limit(retain) && !(self->leading && follower_lags(self, brief / 2)))
        return brief;
    return higher(least, versions_tail(self->versions, retain->share / 8, window));
}

static void look_at_budget(struct replica *self)
{
    struct host__retain *retain = self->retain;
    budget__account(self);
    AUDIT(budget__adds_up(self->host));
    retain->share = budget__share(self);
    retain->tight = budget__tight(self);
    retain->tail = volatile_tail(self);
    retain->unseen_bytes = 0;
    if (retain__compact_upto(self) > self->compacted)
        host__busy(self);
}

/* Purged versions can go only with their entries, so the log keeps no tail before a purge. */
static void look_at_purges(struct replica *self)
{
    struct host__retain *retain = self->retain;
    const struct floor *newest = floors_newest(self->versions);
    retain->purge_upto = retain->purge_seen;
    retain->purge_seen = newest == NULL ? 0 : newest->mark.revision;
    if (retain__compact_upto(self) > self->compacted)
        host__busy(self);
}

void retain__turn(struct replica *self, uint64_t now)
{
    struct host__retain *retain = self->retain;
    if (retain == NULL || self->machine == NULL)
        return;
    follow_scopes(self);
    const bool due = now >= retain->due_ns;
    if (due) {
        retain->due_ns = now + every_ns(self) / (self->memory_only ? 8 : 1);
        if (self->memory_only)
            look_at_budget(self);
        look_at_purges(self);
        pins__expire(&retain->pins, self, now);
        retain->sweep_ns = lower(retain->sweep_ns, now);
        if (self->leading)
            decide(self);
        idempotency__lead(self);
    }
    /* A version that is made before a restore has ended would count as the store's own data, and forbid a repeat. */
    const bool writes = self->host->image.restore.phase == MAP_IMAGE_NONE;
    if (writes && (due || restate__has_work(&retain->restate)))
        restate__turn(&retain->restate, self, now);
    measured_bytes__turn(&retain->measured_bytes, self, now);
    const bool current = writes && retain->map_epoch >= machine_retention_epoch(self->machine);
    if (retain->scoped.count == 0 && !retain->scoped.incomplete)
        expiry__turn(&retain->expiry, self, current, now);
    else
        scoped__turn(&retain->scoped, self, current, now);
    if (now >= retain->sweep_ns)
        sweep(self, now);
    /* Also where nothing else happens: a node alone hears no beats. */
    if (retain->sweep_ns != UINT64_MAX)
        host__busy(self);
    host__due(self->host, retain->due_ns);
}

uint64_t retain__next_ns(const struct replica *self)
{
    return self->retain == NULL ? UINT64_MAX : self->retain->sweep_ns;
}

void retain__sample(const struct replica *self, struct activities *out)
{
    enum { SWEEP, HOLD, CUTOFF };
    const struct host__retain *retain = self->retain;
    if (retain == NULL)
        return;
    struct activity_sample sample = {
        .kind = ACTIVITY_RETENTION, .shard = self->group, .part = SWEEP, .position = retain->sweeps};
    if (retain->swept != SLUICE_OK)
        activities_note(out, sample, "a retry: old versions cannot be deleted: %s", sluice_status_text(retain->swept));
    if (!self->leading)
        return;
    if (retain->held_by != NULL) { /* within limits, and the reader reports its own stall */
        sample.part = HOLD;
        sample.position = retain->held_at;
        sample.patience_ns = ACTIVITY_PATIENT;
        activities_note(out, sample, "%s", retain->held_by);
    } else if (retain->proposing) {
        sample.part = CUTOFF;
        sample.position = retain->retained;
        sample.patience_ns = every_ns(self);
        activities_note(out, sample, "the shard to commit its next cutoff");
    }
    if (retain->scoped.count == 0)
        expiry__sample(&retain->expiry, self, out);
    scoped__sample(&retain->scoped, self, out);
}
