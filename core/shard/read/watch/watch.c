/* Readers of stable entries: clients' watches and feeds within the process. Both hold a position in the log and are
 * moved on at the end of a round, as far as their sink takes it; a slow one costs its position and nothing more. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/read/marks.h"
#include "core/shard/read/purged.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/replay.h"
#include "core/shard/read/watch/gaps.h"
#include "core/shard/read/watch/tally.h"
#include "core/shard/read/watch/unfinished.h"
#include "core/shard/replication/repair.h"
#include "core/shard/reread.h"
#include "core/versions/floors.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/rules/trimmed.h"
#include "core/versions/step.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/waiting.h"
#include "protocol/stored_type.h"

#define READER_BATCH_BYTES     (128u << 10)
#define READER_ENTRIES_MAX     256u /* a round reads at most so many entries for one reader */
#define READER_OPERATIONS_MIN  16u  /* between two looks at the clock */
#define READER_VALUE_BYTES_MAX (1u << 20)
_Static_assert(WIRE_EVENT_BYTES_MAX <= READER_VALUE_BYTES_MAX, "what is stored nowhere can't be fetched later");

/* Clients' watches are found by link and request. */
#define WATCH_NAME_BYTES (sizeof(void *) + sizeof(uint64_t))
_Static_assert(offsetof(struct host__reader, request_id) == offsetof(struct host__reader, link) + sizeof(void *),
               "one name");

static bool sink_blocked(const struct host__reader *reader)
{
    if (reader->is_feed)
        return reader->blocked;
    struct host *host = reader->replica->host;
    return host->env.client_pending(host->env.arg, reader->link) > HOST_LINK_PENDING_MAX;
}

bool watch__may_see(const struct host__reader *reader, const char *key, size_t size)
{
    bool internal = wire_key_internal(key, size);
    return !internal || (reader->is_feed ? reader->feed.internal_keys : reader->admin);
}

bool watch__wants(const struct host__reader *reader, const char *key, size_t size)
{
    if (!watch__may_see(reader, key, size))
        return false;
    if (!reader->is_feed)
        return pattern_match(reader->pattern, key, size);
    const struct pattern *pattern;
    for (size_t i = 0; (pattern = reader->feed.pattern(reader->feed.arg, i)) != NULL; i++)
        if (pattern_match(pattern, key, size))
            return true;
    return false;
}

static void send_event(struct host__reader *reader, uint32_t flags, uint64_t time, const struct bytes *body)
{
    struct host *host = reader->replica->host;
    const struct wire_header header = {
        .magic = WIRE_MAGIC,
        .version = WIRE_VERSION,
        .type = WIRE_EVENT,
        .body_size = body == NULL ? 0 : (uint32_t)body->size,
        .request_id = reader->request_id,
        .time = time,
        .map_epoch = host->map_epoch,
        .shard = reader->replica->group,
        .flags = flags,
        .node = host->options.pairs.node,
    };
    const struct slice parts[2] = {{&header, sizeof(header)},
                                   {body == NULL ? NULL : body->data, body == NULL ? 0 : body->size}};
    host->env.send_client(host->env.arg, reader->link, parts, header.body_size > 0 ? 2 : 1, NULL, 0, 0);
}

bool watch__accepts(const struct host__reader *feed, const struct version *version)
{
    return feed->feed.accepts == NULL || feed->feed.accepts(feed->feed.arg, version);
}

static bool offer(struct host__reader *feed, const struct version *version, const struct run_origin *origin)
{
    const bool event = !wire_key_internal(version->key, version->key_size) && watch__accepts(feed, version);
    if ((event || resume_is_key(version->key, version->key_size) || version_is_withdrawal(version)) &&
        !feed->replica->triggers)
        unfinished__note(feed, version, origin->time);
    if (!feed->feed.offer(feed->feed.arg, version, origin))
        return false;
    if (event && feed->tally != NULL)
        missed__offered(feed, version);
    return true;
}

static bool labels_wanted(const struct sluice_filter *filter, const struct version *version)
{
    if (filter->labels_size == 0 || (version->flags & VERSION_TOMBSTONE) != 0)
        return true;
    struct labeled_version scratch;
    const struct version *shown = version_labeled(version, &scratch);
    const struct stored_type parts = stored_type_read(shown->content_type, shown->content_type_size);
    return sluice_labels_match(filter->labels, filter->labels_size, parts.labels, parts.labels_size);
}

bool watch__passes_filter(const struct host__reader *reader, const struct version *version)
{
    uint64_t size = large_value_size(version->content_type, version->content_type_size, version->value_size);
    return sluice_filter_wants(&reader->filter, (version->flags & VERSION_TOMBSTONE) != 0, size, version->content_type,
                               version->content_type_size) &&
           labels_wanted(&reader->filter, version);
}

bool watch__needs_value(const struct host__reader *reader, const struct version *version)
{
    if (reader->is_feed)
        return wire_key_internal(version->key, version->key_size) || watch__accepts(reader, version);
    return reader->values && version->value_size <= READER_VALUE_BYTES_MAX && watch__passes_filter(reader, version);
}

/* See WIRE_FLAG_CALL_RESULTS. */
__attribute__((noinline)) static enum sluice_status append_result(const struct host__reader *reader,
                                                                  const struct wire_run *run,
                                                                  const struct version *version, bool with_value,
                                                                  struct bytes *body)
{
    if (run == NULL || !run_origin_is_call(&run->origin))
        return SLUICE_OK;
    const struct wire_record origin = {.operation = version->operation,
                                       .revision = version->revision,
                                       .epoch = reader->replica->epoch,
                                       .time = version->time,
                                       .object_time = run->origin.id};
    const enum sluice_status status = bytes_append(body, &origin, sizeof(origin));
    return status != SLUICE_OK ? status : serve__append(body, reader->replica, version, reader->flags, with_value);
}

static bool is_silent(const struct host__reader *reader, const struct version *version)
{
    const bool follows = (reader->flags & WIRE_FLAG_FOLLOWS) != 0;
    return version_is_restated(version) || (version_may_be_marked(version) && version_is_spare(version)) ||
           version_is_relabel(version) ||
           (!follows && !reader->is_feed &&
            (version_is_withdrawal(version) || version_is_retraction(version) || version_is_late_delete(version)));
}

/* See WIRE_FLAG_FOLLOWS. */
__attribute__((noinline)) static enum sluice_status append_change(const struct host__reader *reader,
                                                                  const struct wire_command *command,
                                                                  const struct version *version, struct bytes *body)
{
    struct version marked = *version;
    bool is_late = false;
    const enum sluice_status status = ((reader->flags & WIRE_FLAG_OUT_OF_ORDER) != 0
                                           ? marks__is_out_of_order
                                           : marks__changes_final)(reader->replica, command, version, &is_late);
    marked.flags |= is_late ? VERSION_LATE : 0;
    return status != SLUICE_OK ? status : serve__append(body, reader->replica, &marked, reader->flags, false);
}

/* Hands one version to the sink; false when a feed is full. */
static bool deliver(struct host__reader *reader, const struct wire_command *command, const struct version *version,
                    struct bytes *body)
{
    struct replica *replica = reader->replica;
    if (reader->is_feed) {
        struct run_origin origin;
        struct labeled_version scratch;
        const enum sluice_status marked = marks__origin(replica, &reader->feed.backfill, command, version, &origin);
        return marked == SLUICE_OK ? offer(reader, version_labeled(version, &scratch), &origin)
                                   : marked == SLUICE_NOT_FOUND;
    }
    if (!watch__passes_filter(reader, version))
        return true;
    bool with_value = reader->values && version->value_size <= READER_VALUE_BYTES_MAX;
    const enum sluice_status status = (reader->flags & WIRE_FLAG_CALL_RESULTS) != 0
                                          ? append_result(reader, wire_run_of(command), version, with_value, body)
                                      : (reader->flags & WIRE_FLAG_FOLLOWS) != 0
                                          ? append_change(reader, command, version, body)
                                          : serve__append(body, replica, version, reader->flags, with_value);
    if (status == SLUICE_AGAIN) /* the reader comes back to it, and the earlier versions stay */
        return false;
    if (status != SLUICE_OK) {
        /* Out of memory: the client resumes from its cursor. */
        body->size = 0;
        return false;
    }
    replica->host->figures.watch_events++;
    return true;
}

/* The value is being read, or there is no memory for it now: the reader comes back to it. */
static bool comes_later(enum sluice_status status)
{
    return status == SLUICE_AGAIN || status == SLUICE_MEMORY;
}

/* What one reader has done in this round. */
struct effort {
    uint32_t operations;
    uint64_t until_ns; /* monotonic; 0 until the reader has done enough to look at the clock */
};

static bool out_of_time(struct host *host, struct effort *effort)
{
    if (++effort->operations % READER_OPERATIONS_MIN != 0)
        return false;
    uint64_t now = host__now(host);
    if (effort->until_ns == 0)
        effort->until_ns = now + HOST__PAGE_NS;
    if (now < effort->until_ns)
        return false;
    host->next_tick_ns = 0; /* it goes on in the next round */
    return true;
}

/* The versions that the entry made and the reader wants. False: the sink is full at reader->next_operation, or that
 * value builds on a damaged one (then reader->awaits names it), or comes later (reader->late). */
static bool read_entry(struct host__reader *reader, struct entry_reader *log, struct bytes *body, struct effort *effort)
{
    const struct entry *entry = &log->entry;
    const struct wire_command *command = log->command;
    const bool stored = versions_on_disk_only(reader->replica->versions, entry->index);
    if (stored)
        replay__note_entry(reader, log);
    if (command == NULL || (command->kind != WIRE_COMMAND_WRITE && !reader->feed.backfill.restored) ||
        entry->time <= reader->after_time)
        return true;
    struct wire_operation_view view;
    size_t offset = 0;
    for (uint32_t number = 0; wire_operation_next(command, &offset, &view); number++) {
        struct slice key = {view.key, view.operation->key_size};
        struct version version;
        if (number < reader->next_operation)
            continue;
        if (out_of_time(reader->replica->host, effort)) {
            reader->late = true;
            reader->next_operation = number;
            return false;
        }
        if (reader->is_feed && entry->index <= reader->behind_upto && trim_is_filler(&view))
            missed__uncounted(reader, entry->index, entry->index);
        if (!watch__wants(reader, key.data, key.size))
            continue;
        /* The entry says what was asked for; what became of it stands in the versions: nothing, where a condition
         * failed. */
        bool with_value = !stored && (reader->is_feed || reader->values);
        enum sluice_status status =
            repair__made(reader->replica, entry, command, &view, number, with_value, &version, &reader->awaits);
        if (status == SLUICE_OK && stored)
            status = replay__complete(reader, log, &version);
        reader->late = comes_later(status);
        if (reader->late || reader->awaits != 0) {
            reader->next_operation = number;
            return false;
        }
        if (status != SLUICE_OK && !wire_key_internal(key.data, key.size))
            missed__uncounted(reader, entry->index, entry->index);
        if (status != SLUICE_OK)
            continue;
        bool taken = is_silent(reader, &version) || deliver(reader, command, &version, body);
        version_release(&version);
        if (!taken) {
            reader->late = versions_deferred(reader->replica->versions);
            reader->next_operation = number;
            return false;
        }
    }
    return true;
}

static void pump_progress(struct host__reader *reader, uint64_t now)
{
    struct replica *replica = reader->replica;
    struct host *host = replica->host;
    if (reader->is_feed || (reader->announced && now < reader->progress_ns))
        return;
    if (reader->announced && replica->leading) {
        /* Asks for a ceiling where none is held; then this progress says what is closed by now and the next one says
         * more. */
        (void)replica__closed(replica, host_time(host));
    }
    uint64_t closed = replica__closed_time(replica);
    /* The watch has seen more of the log elsewhere than this replica holds: until that has come, what is closed here
     * says nothing of it. */
    uint64_t applied = versions_applied(replica->versions, NULL);
    if (reader->next_revision > applied + 1 || (reader->next_revision > applied && reader->next_operation > 0))
        closed = 0;
    if (!reader->announced || closed > reader->closed_sent) {
        send_event(reader, WIRE_FLAG_CLOSED, closed, NULL);
        reader->closed_sent = closed;
    }
    reader->announced = true;
    reader->progress_ns += reader->progress_every_ns;
    if (reader->progress_ns <= now)
        reader->progress_ns = now + reader->progress_every_ns;
}

/* It is freed at the end of the round. */
static void kill_reader(struct host__reader *reader)
{
    struct host *host = reader->replica->host;
    if (reader->dead)
        return;
    reader->dead = true;
    if (!reader->is_feed)
        HASH_DELETE(hh, host->watches, reader);
    for (struct host__reader **at = &reader->replica->feeds; reader->is_feed && *at != NULL; at = &(*at)->feed_next)
        if (*at == reader) {
            *at = reader->feed_next;
            reader->tally = NULL;
            break;
        }
    /* A feed's patterns go with its lambda. */
    sleepers__forget_patterns(reader);
    sleepers__wake(reader);
}

static void reader_end(struct host__reader *reader, enum sluice_status status, const char *why)
{
    struct host *host = reader->replica->host;
    if (!reader->is_feed) {
        const struct wire_header request = {.request_id = reader->request_id, .shard = reader->replica->group};
        host_reply(host, reader->link, &request, status, 0, why, strlen(why));
    }
    kill_reader(reader);
}

static const char gone_text[] =
    "the pool's retention has dropped versions that come after this cursor; list again and watch from there";

static const char purged_text[] =
    "a purge has removed versions that come after this cursor; list again and watch from there";

static const char *unplaced_text(enum sluice_status status)
{
    return status == SLUICE_GONE
               ? "the shard no longer keeps its log back to that time; list again and watch from there"
               : "the node could not read its log at that time; run sluice doctor";
}

static void add_purge(struct host__reader *reader, struct gap *gap)
{
    const struct floor_mark *newest = &floors_newest(reader->replica->versions)->mark;
    gaps__add(gap, newest->time, WIRE_GAP_PURGED);
    reader->purges_checked = newest->revision;
}

/* `revision` 0: the watch starts at its time. */
static void add_retention(struct host__reader *reader, uint64_t revision, struct gap *gap)
{
    const struct versions *versions = reader->replica->versions;
    struct gap_scope scope = {.pattern = reader->pattern, .time = reader->after_time + 1, .revision = revision};
    scope.prefix.data = pattern_prefix(reader->pattern, &scope.prefix.size);
    gaps__add_retention(gap, reader->replica, &scope, versions_whole_after(versions));
    if (!versions_deferred(versions))
        reader->retention_checked = versions_retained(versions);
}

/* Tells the client of the gap, if there is one. False: that has ended the watch. */
static bool pass_gap(struct host__reader *reader, const struct gap *gap)
{
    struct bytes body = {0};
    if (gap->until == 0)
        return true;
    if (!reader->takes_gaps || gaps__append(gap, reader->replica, &body) != SLUICE_OK) {
        reader_end(reader, SLUICE_GONE, (gap->flags & WIRE_GAP_PURGED) != 0 ? purged_text : gone_text);
        return false;
    }
    send_event(reader, 0, reader->replica->host->clock.last, &body);
    bytes_free(&body);
    return true;
}

/* Finds the revision at which a watch from a time starts, and what it has missed. AGAIN: it stays unplaced. */
static enum sluice_status place_by_time(struct host__reader *reader, struct gap *gap)
{
    struct versions *versions = reader->replica->versions;
    struct gap found = *gap;
    uint64_t revision = 0;
    if (!versions_step_begin(versions, reader->gap_fetch))
        return SLUICE_AGAIN;
    const enum sluice_status status = versions_revision_after(versions, reader->after_time, &revision);
    if (status == SLUICE_OK && reader->after_time < versions_whole_after(versions))
        add_retention(reader, 0, &found);
    reader->unplaced = !versions_step_end(versions, &reader->gap_fetch);
    if (reader->unplaced)
        return SLUICE_AGAIN;
    *gap = found;
    if (purged__after_time(reader))
        add_purge(reader, gap);
    reader->next_revision = revision;
    return status;
}

/* False: the watch has ended, or waits for the disk. */
static bool finish_placing(struct host__reader *reader)
{
    struct gap gap = {0};
    const enum sluice_status status = place_by_time(reader, &gap);
    if (status != SLUICE_OK && status != SLUICE_AGAIN)
        reader_end(reader, status, unplaced_text(status));
    return status == SLUICE_OK && pass_gap(reader, &gap);
}

/* Has retention or a purge overtaken the client's watch? False: that has ended it, or is being read from the disk. */
static bool check_gaps(struct host__reader *reader)
{
    struct versions *versions = reader->replica->versions;
    struct gap gap = {0};
    if (reader->next_revision < versions_whole_from(versions) &&
        reader->retention_checked != versions_retained(versions)) {
        if (!versions_step_begin(versions, reader->gap_fetch))
            return false;
        add_retention(reader, reader->next_revision, &gap);
        if (!versions_step_end(versions, &reader->gap_fetch))
            return false;
    }
    if (purged__from_watch(reader))
        add_purge(reader, &gap);
    return pass_gap(reader, &gap);
}

/* Retention has passed a feed: it gets what is left. Said again where that goes on while the feed stands still. */
static void feed_behind(struct host__reader *reader, uint64_t revision)
{
    const struct versions *versions = reader->replica->versions;
    const struct pattern *pattern;
    uint64_t scopes = 0;
    for (size_t i = 0; (pattern = reader->feed.pattern(reader->feed.arg, i)) != NULL; i++) {
        struct slice prefix;
        prefix.data = pattern_prefix(pattern, &prefix.size);
        if (!wire_key_internal(prefix.data, prefix.size))
            scopes |= versions_scopes_under(versions, prefix);
    }
    const uint64_t upto = versions_cutoffs(versions, scopes != 0 ? scopes : scope_bit(0)).whole_from - 1;
    uint64_t from = reader->behind_upto < revision ? revision : reader->behind_upto + 1;
    if (from > upto)
        return;
    if (from == revision)
        LOG_DEBUG("shard", "group=%u a lambda is far behind: from revision %llu on it gets what retention has left",
                  reader->replica->group, (unsigned long long)from);
    reader->behind_upto = upto;
    if (reader->feed.behind != NULL)
        reader->feed.behind(reader->feed.arg, from, upto);
}

void host_feed_check_behind(struct host_feed *feed, uint64_t revision)
{
    struct host__reader *reader = (struct host__reader *)(void *)feed;
    if (revision < versions_whole_from(reader->replica->versions))
        feed_behind(reader, revision);
}

/* Takes the next version from the reader's index walk. False: read the log instead. */
static bool read_indexed(struct host__reader *reader, struct entry_reader *log, struct bytes *body, bool *full)
{
    struct versions *versions = reader->replica->versions;
    struct version version;
    const struct wire_command *command = NULL;
    versions_read_as(versions, &versions_patient);
    const enum sluice_status status = replay__next(reader, log, &version, &command);
    if (status == SLUICE_OK) {
        *full = !is_silent(reader, &version) && !deliver(reader, command, &version, body);
        reader->next_operation += !*full;
        reader->blocked = reader->is_feed && *full && !versions_deferred(versions);
        version_release(&version);
    }
    reader->late = status == SLUICE_AGAIN || (*full && versions_deferred(versions));
    *full = *full || reader->late;
    versions_read_as(versions, NULL);
    if (status != SLUICE_NOT_FOUND)
        versions_await(versions, &reader->fetch, !reader->late);
    return status != SLUICE_NOT_FOUND;
}

/* Sends the events if they are enough for a message. True: the sink is full now. */
static bool send_batch(struct host__reader *reader, struct bytes *body)
{
    if (body->size < READER_BATCH_BYTES)
        return false;
    send_event(reader, 0, reader->replica->host->clock.last, body);
    body->size = 0;
    return sink_blocked(reader);
}

/* The entry at next_revision, and what it made. GONE: `*next` is the next entry that is kept, or stays 0 if the
 * index is corrupt. */
static enum sluice_status read_next(struct host__reader *reader, struct entry_reader *log, struct bytes *body,
                                    struct effort *effort, bool *full, uint64_t *next)
{
    struct versions *versions = reader->replica->versions;
    versions_read_as(versions, &versions_patient);
    enum sluice_status status = entry_reader__open(log, reader->next_revision);
    if (status == SLUICE_GONE) {
        uint64_t kept = 0;
        const enum sluice_status found = versions_next(versions, reader->next_revision, &kept);
        if (comes_later(found))
            status = found;
        else if (found != SLUICE_CORRUPT)
            *next = kept > reader->next_revision ? kept : versions_applied(versions, NULL) + 1;
    }
    reader->late = comes_later(status);
    if (status == SLUICE_OK)
        *full = !read_entry(reader, log, body, effort);
    versions_read_as(versions, NULL);
    if (reader->late || reader->fetch != NULL)
        versions_await(versions, &reader->fetch, !reader->late);
    return status;
}

static void pump_reader(struct host__reader *reader, uint64_t now)
{
    struct replica *replica = reader->replica;
    struct bytes body = {0};
    uint64_t applied = versions_applied(replica->versions, NULL);
    uint32_t read = 0;
    struct effort effort = {0};
    struct entry_reader log = {.replica = replica};
    bool full = sink_blocked(reader) || !versions_fetch_done(reader->fetch);
    uint64_t whole_from = versions_whole_from(replica->versions);
    /* A blocked client hears of a gap once, when it reads on. */
    if (!reader->is_feed && !(full && reader->takes_gaps) && !check_gaps(reader))
        return;
    if (reader->is_feed && reader->next_revision < whole_from)
        feed_behind(reader, reader->next_revision);
    while (!full && !reader->dead && reader->next_revision <= applied && read++ < READER_ENTRIES_MAX) {
        uint64_t next = 0;
        if (reader->walk != NULL && read_indexed(reader, &log, &body, &full)) {
            full = send_batch(reader, &body) || full || out_of_time(replica->host, &effort);
            continue;
        }
        enum sluice_status status = read_next(reader, &log, &body, &effort, &full, &next);
        if (reader->late) { /* whoever reads far back waits for the disk by itself */
            full = true;
            break;
        }
        if (status == SLUICE_GONE && next != 0) {
            /* Left out were entries that made nothing, or what retention dropped. */
            missed__uncounted(reader, reader->next_revision, next - 1);
            reader->next_revision = next;
            reader->next_operation = 0;
            continue;
        }
        if (status == SLUICE_CORRUPT || (status == SLUICE_IO && reader->is_feed)) {
            full = true; /* looked at again when it has come */
            break;
        }
        if (status != SLUICE_OK) {
            reader_end(reader, status == SLUICE_GONE ? SLUICE_GONE : status, "that part of the log is no longer kept");
            break;
        }
        if (!full) {
            reader->next_revision++;
            reader->next_operation = 0;
        } else if (reader->awaits != 0) {
            reader->awaits = 0; /* looked at again when it has come */
        } else if (reader->is_feed) {
            reader->blocked = true;
        }
        full = send_batch(reader, &body) || full;
    }
    entry_reader__close(&log);
    if (reader->walk != NULL && !versions_on_disk_only(replica->versions, reader->next_revision))
        replay__stop(reader);
    if (body.size > 0)
        send_event(reader, 0, replica->host->clock.last, &body);
    bytes_free(&body);
    if (reader->dead)
        return;
    /* Progress says that nothing earlier will come. A new leader that has not applied yet what the reader saw elsewhere
     * can't say so: its closed time is older than that. */
    if (reader->next_revision == applied + 1 && reader->next_operation == 0)
        pump_progress(reader, now);
    else if (!full && reader->next_revision <= applied)
        replica->host->next_tick_ns = now; /* more to read: go on in the next round */
    if (reader->is_feed)
        watch__passed(reader, reader->next_revision - 1);
}

void watch__passed(struct host__reader *feed, uint64_t revision)
{
    feed->next_revision = revision + 1;
    if (feed->tally != NULL)
        missed__passed(feed);
    if (feed->feed.passed == NULL || revision <= feed->passed_sent)
        return;
    feed->passed_sent = revision;
    feed->feed.passed(feed->feed.arg, revision);
}

/* False: the reader has missed it. An event has no place in the log that it could be taken from later. */
static bool hand_over(struct host__reader *reader, const struct wire_command *command, const struct version *event,
                      struct bytes *body)
{
    if ((!reader->is_feed && sink_blocked(reader)) || !deliver(reader, command, event, body))
        return false;
    if (!reader->is_feed)
        send_event(reader, 0, event->time, body);
    return true;
}

void watch__dispatch(struct replica *self, const struct wire_command *command, const struct version *event)
{
    struct bytes body = {0};
    struct host__reader *reader = sleepers__find(self, event->key, event->key_size);
    for (; reader != NULL; reader = reader->found_next) {
        reader->found = false;
        body.size = 0;
        self->host->figures.triggers_missed += !hand_over(reader, command, event, &body);
    }
    bytes_free(&body);
}

static void reader_free(struct host__reader *reader)
{
    versions_fetch_release(reader->fetch);
    versions_fetch_release(reader->gap_fetch);
    replay__stop(reader);
    pattern_destroy(reader->pattern);
    free((char *)reader->filter.content_type);
    free((char *)reader->filter.labels);
    free(reader->unfinished);
    free(reader);
}

static void reader_remove(struct host__reader *reader)
{
    kill_reader(reader);
    sleepers__remove(reader);
    *reader->at = reader->next;
    if (reader->next != NULL)
        reader->next->at = reader->at;
    reader_free(reader);
}

void watch__pump(struct replica *self, uint64_t now)
{
    struct host__reader *next;
    for (struct host__reader *reader = sleepers__look(self, now); reader != NULL; reader = next) {
        if (!reader->dead && (!reader->unplaced || finish_placing(reader)))
            pump_reader(reader, now);
        next = reader->list_next;
        if (reader->dead)
            reader_remove(reader);
        else
            sleepers__rest(reader);
    }
    if (self->readers == NULL)
        sleepers__destroy(self);
}

void watch__drop_all(struct replica *self)
{
    while (self->readers != NULL)
        reader_remove(self->readers);
    sleepers__destroy(self);
}

uint64_t watch__next_ns(const struct replica *self)
{
    return self->readers == NULL ? UINT64_MAX : sleepers__next_ns(self);
}

/* Often enough to be of use, and not so often that it costs the others anything to speak of. */
static uint64_t progress_every(const struct host *self, uint32_t wanted_ms)
{
    if (wanted_ms == 0)
        return self->options.progress_ns;
    if (wanted_ms < WIRE_PROGRESS_MS_MIN)
        return WIRE_PROGRESS_MS_MIN * NS_PER_MS;
    return (wanted_ms < WIRE_PROGRESS_MS_MAX ? wanted_ms : WIRE_PROGRESS_MS_MAX) * NS_PER_MS;
}

static enum sluice_status add(struct replica *self, struct host__reader *reader)
{
    reader->replica = self;
    enum sluice_status status = sleepers__add(self, reader);
    if (status != SLUICE_OK)
        return status;
    reader->next = self->readers;
    reader->at = &self->readers;
    if (reader->next != NULL)
        reader->next->at = &reader->next;
    self->readers = reader;
    if (!reader->is_feed)
        HASH_ADD(hh, self->host->watches, link, WATCH_NAME_BYTES, reader);
    host__busy(self);
    self->host->next_tick_ns = 0;
    return SLUICE_OK;
}

static enum sluice_status take_filter(struct host__reader *reader, const struct query *query)
{
    const struct query_watch *watch = &query->watch;
    struct sluice_filter filter = {.no_puts = watch->no_puts,
                                   .no_deletes = watch->no_deletes,
                                   .size_min = watch->size_min,
                                   .size_end = watch->size_end,
                                   .labels_size = query->labels.size};
    if (watch->content_type.size > 0) {
        filter.content_type = strndup(watch->content_type.data, watch->content_type.size);
        if (filter.content_type == NULL)
            return SLUICE_MEMORY;
        filter.content_type_size = strlen(filter.content_type);
    }
    if (filter.labels_size > 0)
        filter.labels = strndup(query->labels.data, filter.labels_size);
    reader->filter = filter;
    return filter.labels_size > 0 && filter.labels == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* Finds where the watch starts in the log, and what it has missed already. */
static enum sluice_status place(struct host__reader *reader, const struct query *query, struct gap *gap, char *error,
                                size_t error_size)
{
    struct replica *self = reader->replica;
    const bool by_time = query->watch.by_time,
               other_epoch = query->watch.epoch != 0 && query->watch.epoch != self->epoch;
    const uint64_t began = machine_began(self->machine);
    if (other_epoch || (by_time && query->watch.time < began)) {
        snprintf(error, error_size,
                 "the shard's memory was lost after this cursor, and events with it; list again and watch from there");
        if (!reader->takes_gaps)
            return SLUICE_EPOCH_LOST;
        gaps__add(gap, began != 0 ? began : host_time(self->host), WIRE_GAP_MEMORY | WIRE_GAP_KEYS);
    }
    if (!by_time) {
        reader->next_revision = other_epoch                  ? 1
                                : query->watch.revision == 0 ? versions_applied(self->versions, NULL) + 1
                                                             : query->watch.revision;
        reader->next_operation = other_epoch ? 0 : query->watch.operation;
        return SLUICE_OK;
    }
    /* The time may be one that is not closed yet: what was on its way then has an earlier one. */
    reader->after_time = query->watch.time;
    reader->next_revision = 1;
    const enum sluice_status status = place_by_time(reader, gap);
    snprintf(error, error_size, "%s", unplaced_text(status));
    return status == SLUICE_AGAIN ? SLUICE_OK : status;
}

void watch__start(struct replica *self, void *link, const struct wire_header *header, const struct query *query)
{
    struct host *host = self->host;
    char error[256] = "out of memory";
    enum sluice_status status = SLUICE_MEMORY;
    struct host__reader *reader = calloc(1, sizeof(*reader));
    if (reader == NULL)
        goto fail;
    status = take_filter(reader, query);
    if (status != SLUICE_OK)
        goto fail;
    status =
        pattern_compile(query->watch.pattern, query->key.data, query->key.size, &reader->pattern, error, sizeof(error));
    if (status != SLUICE_OK)
        goto fail;
    reader->link = link;
    reader->request_id = header->request_id;
    reader->values = query->values;
    reader->flags = header->flags;
    reader->admin = (header->flags & WIRE_FLAG_ADMIN) != 0;
    reader->progress_every_ns = progress_every(host, query->watch.progress_ms);
    reader->takes_gaps = query->with_gaps;
    reader->replica = self;
    struct gap gap = {0};
    status = place(reader, query, &gap, error, sizeof(error));
    if (status != SLUICE_OK)
        goto fail;
    status = add(self, reader);
    if (status == SLUICE_OK) {
        (void)pass_gap(reader, &gap);
        return;
    }
    snprintf(error, sizeof(error), "no memory for a watch");

fail:
    host_reply(host, link, header, status, 0, error, strlen(error));
    if (reader != NULL)
        reader_free(reader);
}

void watch__cancel(struct host *self, void *link, uint64_t request_id)
{
    const struct {
        void *link;
        uint64_t request_id;
    } name = {link, request_id};
    struct host__reader *reader;
    /* A client may have given several the same number. */
    for (;;) {
        HASH_FIND(hh, self->watches, &name, WATCH_NAME_BYTES, reader);
        if (reader == NULL)
            return;
        kill_reader(reader);
    }
}

void watch__link_down(struct host *self, void *link)
{
    struct host__reader *reader, *next;
    HASH_ITER(hh, self->watches, reader, next)
    if (reader->link == link)
        kill_reader(reader);
}

void watch__writable(struct host *self, void *link)
{
    (void)link;
    self->next_tick_ns = 0;
}

void watch__end_all(struct replica *self, enum sluice_status status, const char *why)
{
    for (struct host__reader *reader = self->readers; reader != NULL; reader = reader->next)
        if (!reader->dead && !reader->is_feed)
            reader_end(reader, status, why);
}

enum sluice_status host_feed_start(struct host *self, const struct host_feed_options *options, struct host_feed **out)
{
    struct replica *replica = host__replica(self, options->group);
    if (replica == NULL || replica->epoch != options->epoch)
        return SLUICE_NOT_FOUND;
    struct host__reader *reader = calloc(1, sizeof(*reader));
    if (reader == NULL)
        return SLUICE_MEMORY;
    reader->is_feed = true;
    reader->feed = *options;
    reader->next_revision = options->from == 0 ? 1 : options->from;
    reader->passed_sent = reader->next_revision - 1;
    reader->after_time = options->after;
    reader->unfinished = unfinished__create(host__turn(self));
    enum sluice_status status = reader->unfinished == NULL ? SLUICE_MEMORY : add(replica, reader);
    if (status != SLUICE_OK) {
        reader_free(reader);
        return status;
    }
    reader->feed_next = replica->feeds;
    replica->feeds = reader;
    missed__attach(reader);
    *out = (struct host_feed *)(void *)reader;
    return SLUICE_OK;
}

enum sluice_status host_feed_rewatch(struct host_feed *feed)
{
    struct host__reader *reader = (struct host__reader *)(void *)feed;
    if (reader->dead)
        return SLUICE_OK;
    replay__stop(reader);
    sleepers__forget_patterns(reader);
    return sleepers__learn_patterns(reader);
}

void host_feed_stop(struct host_feed *feed)
{
    struct host__reader *reader = (struct host__reader *)(void *)feed;
    kill_reader(reader);
    reader->replica->host->next_tick_ns = 0;
}

void host_feed_kick(struct host_feed *feed)
{
    struct host__reader *reader = (struct host__reader *)(void *)feed;
    reader->blocked = false;
    reader->replica->host->next_tick_ns = 0;
}
