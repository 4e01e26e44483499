/* Decides where the result of an old event goes:
 *
 * 1. Find the event of the key's current value. If that is not newer, the result becomes current.
 * 2. Otherwise it joins the history, unless the key is deleted or its count limit has no room.
 * 3. Decide whether it supersedes an earlier result with its event time.
 *
 * Invariant: the guard follows the latest version, not the current one, so any later write voids the verdict. */
#include "core/shard/read/precedence.h"

#include "core/base/audit.h"
#include "core/shard/read/causes.h"
#include "core/shard/read/read_author.h"
#include "core/shard/replication/repair.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/rules/counted.h"
#include "core/versions/step.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/result_origin.h"

struct inquiry {
    struct replica *replica;
    const struct query_precedence *query;
    struct slice key;
    uint64_t range_end;
    uint64_t *damaged;
};

static bool asks(const struct inquiry *self, uint32_t flag)
{
    return (self->query->marks & flag) != 0;
}

/* --- Who wrote a version --- */

struct writer {
    enum { WRITER_CLIENT, WRITER_RUN, WRITER_UNKNOWN } kind;
    struct run_origin origin; /* of a run */
    uint64_t tag;             /* of a version that was restored without its origin */
    bool patches, batched, restored;
};

static bool find_restored_run(const struct version *version, struct writer *out)
{
    struct result_origin found;
    if (!result_origin_read(version->content_type, version->content_type_size, &found))
        return false;
    *out = (struct writer){.kind = WRITER_RUN,
                           .origin = {.time = found.time, .object_time = found.object_time, .cycle_hops = found.marks},
                           .patches = found.patches};
    return true;
}

static enum sluice_status find_writer(const struct inquiry *self, const struct version *version, struct writer *out)
{
    if (find_restored_run(version, out))
        return SLUICE_OK;
    struct logged logged = {0};
    const enum sluice_status status =
        logged__read(self->replica->versions, version->revision, version->operation, &logged, self->damaged);
    *out = (struct writer){.kind = WRITER_UNKNOWN};
    if (status == SLUICE_OK && logged.command->kind == WIRE_COMMAND_RESTORE) {
        out->tag = restored_tag(wire_restored(&logged.view));
        out->restored = true;
    } else if (status == SLUICE_OK && wire_run_of(logged.command) != NULL) {
        out->kind = WRITER_RUN;
        out->origin = wire_run_of(logged.command)->origin;
        out->patches = logged.view.operation->kind == WIRE_PATCH;
        out->batched = evidence_is_of_batch(wire_run_evidence(wire_run_of(logged.command)));
    } else if (status == SLUICE_OK && !version_is_restated(version) && !version_ends_withdrawal(version)) {
        out->kind = WRITER_CLIENT;
    }
    buf_unref(logged.entry.body);
    if (status != SLUICE_GONE && (status != SLUICE_CORRUPT || !repair__lost(self->replica, version->revision)))
        return status;
    *self->damaged = 0;
    return SLUICE_OK;
}

/* The readings of one event time, from the newest down. */
struct ties {
    struct corrections *corrections;
    enum sluice_status status;
    uint64_t newest;
    uint32_t count; /* up to 2 */
};

static bool count_tie(void *arg, const struct version *version)
{
    struct ties *self = arg;
    AUDIT(self->count < 2 && (self->count == 0 || version->version < self->newest));
    bool hidden = version_is_restated(version);
    if (!hidden)
        self->status = corrections_hide(self->corrections, version, &hidden);
    if (!hidden && self->count++ == 0)
        self->newest = version->version;
    return self->status == SLUICE_OK && self->count < 2;
}

static enum sluice_status find_ties(const struct inquiry *self, uint64_t time, struct ties *out)
{
    struct versions *versions = self->replica->versions;
    const struct versions_timeline span = {
        .from = time, .to = time, .descending = true, .retained = true, .delayed = true};
    *out = (struct ties){0};
    enum sluice_status status = corrections_create(versions, self->key, UINT64_MAX, &out->corrections);
    if (status == SLUICE_OK)
        status = versions_object_history(versions, self->key, &span, count_tie, out);
    corrections_destroy(out->corrections);
    return status == SLUICE_OK || status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? out->status : status;
}

/* `*time` is the version's commit timestamp. */
static enum sluice_status find_writer_of(const struct inquiry *self, uint64_t number, struct writer *out,
                                         uint64_t *time)
{
    struct version version;
    enum sluice_status status = versions_by_version(self->replica->versions, self->key, number, false, &version);
    if (status != SLUICE_OK)
        return status;
    *time = find_restored_run(&version, out) ? version.object_time : version.time;
    status = find_writer(self, &version, out);
    version_release(&version);
    return status;
}

static bool is_copy(const struct version *version)
{
    return version_is_restated(version) ||
           (version_ends_withdrawal(version) && (version->flags & VERSION_TOMBSTONE) == 0);
}

/* A restatement or reinstatement stands for the version that it copies. `*time` is that one's commit timestamp, which a
 * result without an event time also has as its `object_time`. */
static enum sluice_status find_first_writer(const struct inquiry *self, const struct version *version,
                                            struct writer *out, uint64_t *time)
{
    struct ties ties = {0};
    *time = version->object_time;
    if (find_restored_run(version, out))
        return SLUICE_OK;
    const enum sluice_status status =
        is_copy(version) && self->query->marks != 0 ? find_ties(self, version->object_time, &ties) : SLUICE_OK;
    *time = version->time;
    if (status != SLUICE_OK)
        return status;
    return ties.count > 0 ? find_writer_of(self, ties.newest, out, time) : find_writer(self, version, out);
}

/* --- Backups --- */

/* Spares the read of a log entry for each key that only clients write. */
static bool is_output(const struct inquiry *self)
{
    const struct host_env *env = &self->replica->host->env;
    const struct map *map = env->map != NULL ? env->map(env->arg) : NULL;
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++)
        if (outputs_cover(map->lambdas[i].outputs, self->key.data, self->key.size))
            return true;
    return map == NULL;
}

/* `out` stays as it is for other versions. */
static enum sluice_status find_untimed_writer(const struct inquiry *self, const struct version *version,
                                              struct writer *out)
{
    struct writer writer;
    uint64_t time;
    /* Each result is an entry of its own, so the rows of a client's batch need no read. */
    const bool may_be_result =
        version->object_time == version->time && (version->flags & VERSION_RESTORED) == 0 && version->operation == 0;
    if (find_restored_run(version, out) || (!may_be_result && !is_copy(version)) || !is_output(self))
        return SLUICE_OK;
    const enum sluice_status status = find_first_writer(self, version, &writer, &time);
    if (status == SLUICE_OK && time == version->object_time)
        *out = writer;
    return status;
}

/* 0: it is not known to be replaced by that time. */
static uint64_t replaced_at(const struct inquiry *self, const struct version *version, uint64_t until)
{
    struct version next;
    if (until == 0 ||
        versions_by_version(self->replica->versions, self->key, version->version + 1, false, &next) != SLUICE_OK)
        return 0;
    const uint64_t time = next.time <= until && !version_is_backdated(&next) ? next.time : 0;
    version_release(&next);
    return time;
}

enum sluice_status precedence__label_origin(struct replica *replica, const struct version *version, uint64_t until,
                                            struct version *labeled, char field[WIRE_STORED_TYPE_BYTES_MAX])
{
    uint64_t damaged = 0;
    const struct inquiry self = {.replica = replica,
                                 .query = &(struct query_precedence){.marks = PRECEDENCE_WHOLE},
                                 .key = {version->key, version->key_size},
                                 .damaged = &damaged};
    struct writer writer = {.kind = WRITER_UNKNOWN};
    struct version current;
    enum sluice_status status;
    if (!version_is_backdated(version)) {
        status = find_untimed_writer(&self, version, &writer);
    } else if ((status = versions_current(replica->versions, self.key, version->version, false, &current)) ==
               SLUICE_OK) {
        if (current.object_time == labeled->object_time)
            status = find_untimed_writer(&self, &current, &writer);
        version_release(&current);
    }
    const uint64_t replaced = writer.kind == WRITER_RUN ? replaced_at(&self, version, until) : 0;
    if (status == SLUICE_AGAIN || versions_deferred(replica->versions))
        return SLUICE_AGAIN;
    if (writer.kind != WRITER_RUN) /* a damaged entry must not cost the backup a readable value */
        return status == SLUICE_MEMORY || status == SLUICE_IO ? status : SLUICE_OK;
    const struct result_origin origin = {writer.origin.time, writer.origin.object_time,
                                         run_origin_marks(&writer.origin), writer.patches};
    labeled->content_type_size =
        (uint32_t)result_origin_label(labeled->content_type, labeled->content_type_size, &origin, replaced, field);
    labeled->content_type = field;
    return SLUICE_OK;
}

/* --- Which is newer --- */

/* Event times that cannot be compared, as those of a relative or wrong clock, leave it to the commit timestamps. */
static bool is_later(uint64_t event_time, uint64_t time, uint64_t other_event_time, uint64_t other_time)
{
    const uint64_t bound = backdated_below(event_time, time);
    if (bound == 0 || other_event_time < BACKDATED_ABSOLUTE_NS ||
        (other_event_time >= bound && other_event_time <= event_time))
        return time > other_time;
    return other_event_time < bound;
}

/* A background backfill replaces the results that its range had before, and rebuilds those that a client has deleted.
 */
static bool follows_range(const struct inquiry *self, const struct version *version, const struct writer *writer,
                          uint64_t time)
{
    if (time <= self->range_end)
        return false;
    if (writer->kind == WRITER_RUN)
        return writer->origin.time >
               (run_origin_in_background(&writer->origin) ? self->range_end : self->query->origin_time);
    if ((writer->tag & ORIGIN_TAG_RUN) != 0)
        return (writer->tag & ORIGIN_TAG_BACKGROUND) == 0;
    return (version->flags & VERSION_TOMBSTONE) == 0;
}

/* An event is parked in its turn, so a result that came later is that of a later event. A client's delete is none. */
static enum sluice_status follows_parking(const struct inquiry *self, const struct version *version,
                                          const struct writer *writer, uint64_t time, bool *out)
{
    uint64_t parked;
    const enum sluice_status status = causes__parked_at(self->replica->versions, self->query->origin_time, &parked);
    *out = time > parked && ((writer->tag & ORIGIN_TAG_RUN) != 0 || (version->flags & VERSION_TOMBSTONE) == 0);
    return status;
}

/* Nobody has asked for such a write, so it must not displace what others have written since its event. */
static bool is_repeat(const struct inquiry *self)
{
    return asks(self, PRECEDENCE_WHOLE) && asks(self, RUN_ORIGIN_BACKGROUND) && asks(self, RUN_ORIGIN_REPLACES) &&
           !asks(self, RUN_ORIGIN_RECOMPUTES);
}

/* Must the write leave this version in place? Patches and conditional writes build on each other, and a client's write
 * is the result of no event, so only the range of a background backfill decides about those. Where the events are
 * unknown, as in a batch or for a version that was restored without its origin, the results' own event times stand for
 * them. */
static enum sluice_status is_newer(const struct inquiry *self, const struct version *version, struct writer *writer,
                                   bool *out)
{
    const struct query_precedence *query = self->query;
    uint64_t time;
    *out = false;
    *writer = (struct writer){.kind = WRITER_UNKNOWN};
    if (version_is_backdated(version) && query->marks == 0)
        return SLUICE_OK;
    const enum sluice_status status = find_first_writer(self, version, writer, &time);
    if (asks(self, PRECEDENCE_BUILDS) &&
        (query->earlier_until == BUILDS_ON_DATED ? (writer->origin.cycle_hops & RUN_ORIGIN_DATED) != 0
                                                 : time > query->earlier_until))
        return status;
    const bool in_range =
        query->marks == 0 || (asks(self, RUN_ORIGIN_BACKGROUND) && self->range_end != query->origin_time);
    const bool batched = asks(self, PRECEDENCE_BATCH) || writer->batched;
    const bool by_result = batched && asks(self, PRECEDENCE_TIMED) && version->object_time != time;
    /* Without an origin and an event time, it may be the result of any event before it, older or newer. */
    const bool is_open = writer->restored && version->object_time == time && query->origin_time < time &&
                         !asks(self, RUN_ORIGIN_RECOMPUTES);
    const bool is_no_result = writer->patches || writer->kind == WRITER_CLIENT;
    if (is_no_result && is_repeat(self))
        *out = (version->flags & VERSION_TOMBSTONE) == 0 && time > query->origin_time &&
               is_later(version->object_time, time, query->event_time, query->origin_time);
    else if (!asks(self, PRECEDENCE_WHOLE) || is_no_result || is_open || (asks(self, PRECEDENCE_BATCH) && !by_result))
        *out = in_range && follows_range(self, version, writer, time);
    else if (writer->kind == WRITER_RUN && !by_result)
        *out = is_later(writer->origin.object_time, writer->origin.time, query->origin_event_time, query->origin_time);
    else
        *out = version->object_time != WITHDRAWAL_TIME && version->object_time != query->event_time &&
               is_later(version->object_time, time, query->event_time, query->origin_time);
    const bool may_replay = is_open && asks(self, PRECEDENCE_WHOLE) && asks(self, RUN_ORIGIN_BACKGROUND);
    return status == SLUICE_OK && may_replay && !*out ? follows_parking(self, version, writer, time, out) : status;
}

/* Would the count limit remove a newer result for a backdated version and its restatement, now or after more live
 * results? As in an import, a key that is full of newer results takes no older one. */
static enum sluice_status evicts_newer(const struct inquiry *self, uint64_t latest, bool *out)
{
    struct versions *versions = self->replica->versions;
    const uint64_t limit = self->query->count_limit;
    uint64_t uncounted = 0;
    if (limit == 0)
        return SLUICE_OK;
    enum sluice_status status = versions_uncounted(versions, self->key, limit, self->query->range_end, &uncounted);
    *out = *out || uncounted + 2 > limit;
    for (uint64_t added = latest + 1; added <= latest + 2 && status == SLUICE_OK && !*out; added++) {
        struct version evicted;
        struct writer writer;
        if (added <= limit)
            continue;
        status = versions_by_version(versions, self->key, added - limit, false, &evicted);
        if (status == SLUICE_OK) {
            status = version_is_backdated(&evicted) ? SLUICE_OK : is_newer(self, &evicted, &writer, out);
            version_release(&evicted);
        } else if (status == SLUICE_GONE || status == SLUICE_NOT_FOUND) {
            status = SLUICE_OK;
        }
    }
    return status;
}

/* --- The verdict --- */

static enum sluice_status find_place(const struct inquiry *self, const struct version *current, uint64_t latest,
                                     struct wire_precedence *out)
{
    struct writer writer;
    bool newer, no_place = (current->flags & VERSION_TOMBSTONE) != 0;
    if (no_place && current->object_time == WITHDRAWAL_TIME) /* nothing is left, whoever has taken it back */
        return SLUICE_OK;
    enum sluice_status status = is_newer(self, current, &writer, &newer);
    if (status != SLUICE_OK || !newer)
        return status;
    status = evicts_newer(self, latest, &no_place);
    /* The earlier results are withdrawn, so this one must not be lost. The newer event will run again too. */
    const bool rebuilds =
        asks(self, PRECEDENCE_OPEN_ENDED) && self->query->count_limit != 1 &&
        (writer.kind == WRITER_RUN ? writer.origin.time : current->time) <= self->query->earlier_until;
    out->verdict = !no_place ? PRECEDENCE_BACKDATED : rebuilds ? PRECEDENCE_CURRENT : PRECEDENCE_NONE;
    return status;
}

/* A revision takes its target's place: as the current value, or in the history. A backfill's becomes current by the
 * verdict so far, because it may rebuild a key that a client has overwritten or deleted. */
static enum sluice_status place_revision(const struct inquiry *self, const struct version *current, uint64_t latest,
                                         struct wire_precedence *out)
{
    bool no_place = (current->flags & VERSION_TOMBSTONE) != 0;
    enum sluice_status status = SLUICE_OK;
    if (asks(self, PRECEDENCE_RETRACTS)) {
        out->verdict = no_place ? PRECEDENCE_NONE : PRECEDENCE_BACKDATED;
    } else if (!no_place && current->object_time == self->query->event_time) {
        out->verdict = PRECEDENCE_CURRENT;
    } else if (out->verdict == PRECEDENCE_CURRENT && is_repeat(self)) {
        status = evicts_newer(self, latest, &no_place);
        out->verdict = no_place ? PRECEDENCE_NONE : PRECEDENCE_BACKDATED;
    }
    return status;
}

/* Several events can have one event time. A backfill does not supersede what it has written itself, and a single
 * replacement cannot tell which of several results is its own. */
static enum sluice_status find_replaced(const struct inquiry *self, struct wire_precedence *out)
{
    struct ties ties;
    struct writer writer;
    uint64_t time;
    enum sluice_status status = find_ties(self, self->query->event_time, &ties);
    out->replaces = ties.count == 1;
    if (status != SLUICE_OK || ties.count == 0 || self->query->earlier_until == 0)
        return status;
    status = find_writer_of(self, ties.newest, &writer, &time);
    out->replaces = status == SLUICE_OK && (time <= self->query->earlier_until ||
                                            (run_origin_marks(&writer.origin) & RUN_ORIGIN_RECOMPUTES) == 0);
    return status;
}

/* A restored cluster map has no backfills, so the sender gives its origin's time as the end of the range. */
static enum sluice_status find_range_end(struct inquiry *self)
{
    const struct query_precedence *query = self->query;
    uint64_t listed = UINT64_MAX;
    const enum sluice_status status = query->range_end == query->origin_time
                                          ? causes__backfill_end(self->replica->versions, query->origin_time, &listed)
                                          : SLUICE_OK;
    self->range_end = listed != UINT64_MAX ? listed : query->range_end;
    return status;
}

enum sluice_status precedence__find(struct replica *replica, const struct query *query, struct wire_precedence *out,
                                    uint64_t *damaged)
{
    const struct query_precedence *asked = &query->precedence;
    struct inquiry self = {.replica = replica, .query = asked, .key = query->key, .damaged = damaged};
    struct version current;
    *out = (struct wire_precedence){.guard = 1, .verdict = PRECEDENCE_CURRENT};
    enum sluice_status status = versions_latest(replica->versions, self.key, false, &current);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    const uint64_t latest = current.version;
    out->guard = current.revision + 1;
    status = versions_to_current(replica->versions, self.key, false, &current);
    if (status != SLUICE_OK)
        return status;
    AUDIT(current.version <= latest && current.revision < out->guard);
    status = find_range_end(&self);
    if (status == SLUICE_OK && (asked->marks == 0 || asks(&self, RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED)))
        status = find_place(&self, &current, latest, out);
    const bool hits_current = out->verdict != PRECEDENCE_CURRENT && current.object_time == asked->event_time;
    if (status == SLUICE_OK && asks(&self, PRECEDENCE_REVISES))
        status = place_revision(&self, &current, latest, out);
    version_release(&current);
    if (status != SLUICE_OK || asks(&self, PRECEDENCE_MATCHED) || !asks(&self, RUN_ORIGIN_REPLACES) ||
        (hits_current && asked->earlier_until == 0))
        return status;
    status = find_replaced(&self, out);
    if (hits_current && out->replaces) /* only a new current value may replace the current one */
        out->verdict = PRECEDENCE_CURRENT;
    return status;
}
