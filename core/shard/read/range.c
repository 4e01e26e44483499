/* The history of many keys at once, in the order of its times, which is that of the log. An index walk finds the
 * versions where it can, and the log is read otherwise.
 *
 * Versions that a restore brought stand in the log after the time of the restore, in an order of their own; they are
 * another run, which whoever asks merges with the first. A page looks at a bounded part of the log, whether it finds
 * anything there or not, so that a rare prefix holds up nobody's put. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_scopes.h"
#include "core/shard/read/causes.h"
#include "core/shard/read/entry_reader.h"
#include "core/shard/read/purged.h"
#include "core/shard/read/range_walks.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/read_cut.h"
#include "core/shard/read/superseded.h"
#include "core/shard/read/watch/gaps.h"
#include "core/shard/replication/repair.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/order.h"
#include "core/versions/step.h"
#include "protocol/query/range_filter.h"
#include "protocol/stored_type.h"

#define RANGE_ENTRIES_MAX 256u
#define RANGE_BYTES_MAX   (1u << 20) /* of entries looked at, beyond the first */
#define SEARCH_STEPS_MAX  1024u      /* entries without a version of its run that a search passes at one place */

struct range {
    struct replica *replica;
    const struct query *query;
    struct range_filter filter;
    struct entry_reader log;
    struct range_walk *walk; /* NULL: none */
    struct bytes body;
    struct corrected_key *corrected;
    uint64_t next;       /* the revision to go on at */
    uint32_t skip;       /* operations of it that were seen */
    uint32_t left;       /* records */
    uint64_t until_ns;   /* monotonic */
    uint32_t flags;      /* of the request */
    size_t head;         /* bytes of the body that report a gap */
    uint64_t held_until; /* a backup leaves out the versions up to this time that only other holds keep */
    bool internal, values, restored, unordered;
    bool untagged;              /* see query_range.needs_tags */
    bool prepared;              /* the index walk has done work that the next page need not repeat */
    bool full, end;             /* the page; the run, within the times that were asked for */
    uint64_t corrupt;           /* the revision whose repair it waits for */
    char lost[LOST_TEXT_BYTES]; /* the error message, if it stopped at a lost value */
};

static enum sluice_status read_entry(struct range *self, uint64_t revision)
{
    enum sluice_status status = entry_reader__open(&self->log, revision);
    self->corrupt = status == SLUICE_CORRUPT ? revision : 0;
    return status;
}

/* Moves to an operation of the open entry. False: it has none such of this run. */
static bool seek(struct range *self, uint32_t number)
{
    return entry_reader__seek(&self->log, number) &&
           self->log.command->kind == (self->restored ? WIRE_COMMAND_RESTORE : WIRE_COMMAND_WRITE);
}

/* One key's versions are in the order of time even if they were restored from a cut. */
static bool in_order(const struct range *self)
{
    return !self->restored || range_filter_is_exact(&self->filter) ||
           wire_restored_in_order(wire_restored(&self->log.view));
}

static bool has_room(const struct range *self, const struct version *version)
{
    const size_t size =
        wire_record_bytes(version->key_size, version->content_type_size, self->values ? version->value_size : 0);
    return self->left > 0 && (self->body.size == self->head || self->body.size + size <= WIRE_PAGE_BYTES);
}

static bool is_backup(const struct query *query)
{
    return query->skips_purged && !query->range.skips_purged_later;
}

/* Is the version outside its key's history, and no part of the key's state at the end of the range? `*replaced` is set
 * if a hold keeps it, and the range has a later state of the key. */
static bool is_stray(const struct range *self, const struct version *version, bool *replaced)
{
    struct versions *versions = self->replica->versions;
    const struct slice key = {version->key, version->key_size};
    const bool is_early = version->time <= self->held_until;
    struct version last;
    if (!(is_early || (range_walks__backs_up(self->query) && version_ends_withdrawal(version))) ||
        !gaps__only_held(versions, version))
        return false;
    if (versions_by_time(versions, key, self->query->time_to, false, &last) != SLUICE_OK)
        return true;
    struct held_value state = {.number = last.version};
    if (version_is_backdated(&last) && versions_find_held(versions, &last, UINT64_MAX, &state) != SLUICE_OK)
        state.number = last.version;
    version_release(&last);
    *replaced = is_early && version->version < state.number;
    return version->version < state.number;
}

/* Backups and mirrors need every version as it is stored. Programs and earlier gateways make an incremental backup with
 * a plain range over the values of all keys. */
static bool copies(const struct range *self)
{
    const struct query *query = self->query;
    const bool incremental = query->key.size == 0 && query->labels.size == 0 && range_filter_is_empty(&self->filter) &&
                             self->values && !query->cut.applies;
    return incremental || query->range.with_held || query->skips_purged;
}

static enum sluice_status check_repeated(const struct range *self, const struct version *version, bool *out)
{
    *out = false;
    return !copies(self) && version_is_restated(version) ? versions_repeats(self->replica->versions, version, out)
                                                         : SLUICE_OK;
}

/* Only a version that retention or a restored cut has reached can be the oldest of a key that had earlier ones. */
static enum sluice_status find_order(const struct range *self, const struct version *version, uint32_t *out)
{
    struct versions *versions = self->replica->versions;
    struct version previous;
    bool is_first = false;
    *out = ORDER_UNKNOWN;
    if (self->query->range.detail == RANGE_PLAIN)
        return SLUICE_OK;
    if ((version->flags & VERSION_OBJECT_TIME) != 0 && !version_is_in_order(version->flags) && version->version > 1 &&
        version->time <=
            MAX(versions_cutoffs(versions, UINT64_MAX).time, machine_restored(self->replica->machine)->cut)) {
        const struct slice key = {version->key, version->key_size};
        is_first = ((version->flags & VERSION_RESTORED) != 0 && version_is_reimported(version->flags)) ||
                   versions_by_version(versions, key, version->version - 1, false, &previous) != SLUICE_OK;
        if (!is_first)
            version_release(&previous);
    }
    return versions_order_of(versions, version, is_first, out);
}

static enum sluice_status take_version(struct range *self, const struct version *version, uint32_t number, bool ordered)
{
    const size_t at = self->body.size;
    bool held = false, repeated = false, superseded = false;
    char field[WIRE_STORED_TYPE_BYTES_MAX], purge_field[WIRE_STORED_TYPE_BYTES_MAX];
    struct version marked;
    struct labeled_version late;
    enum sluice_status status = check_repeated(self, version, &repeated);
    if (status == SLUICE_OK && !repeated && !copies(self))
        status = superseded__check(&self->corrected, self->replica, self->query, version, &superseded);
    if (status != SLUICE_OK || repeated)
        return status;
    if (superseded) {
        marked = version_marked_superseded(version, field);
        version = &marked;
        if (!read__labels_match(self->query, &marked))
            return SLUICE_OK;
    }
    uint32_t order;
    const bool stray = is_stray(self, version, &held);
    status = find_order(self, version, &order);
    if (versions_deferred(self->replica->versions))
        return SLUICE_AGAIN;
    if (status != SLUICE_OK)
        return status;
    if (stray && (!held || !self->query->range.with_held))
        return SLUICE_OK;
    if ((version->flags & VERSION_LATE) != 0 && self->query->range.detail != RANGE_PLAIN &&
        range_walks__backs_up(self->query))
        version = versions_label_late(self->replica->versions, version, &late);
    if ((version->flags & VERSION_TOMBSTONE) != 0 &&
        (self->query->range.detail == RANGE_ORIGINS || self->query->range.detail == RANGE_ORDERS)) {
        marked = purged__marked(self->replica, version, purge_field);
        version = &marked;
        if (versions_deferred(self->replica->versions))
            return SLUICE_AGAIN;
    }
    if (!has_room(self, version)) {
        self->full = true;
        self->skip = number;
        return SLUICE_OK;
    }
    if (self->values && (version->flags & VERSION_LOST) != 0 && (self->flags & WIRE_FLAG_LOST) == 0) {
        repair__lost_text(version, self->lost);
        return SLUICE_CORRUPT;
    }
    self->left = host__now(self->replica->host) < self->until_ns ? self->left - 1 : 0;
    struct version reading;
    version = copies(self) ? version : version_as_reading(version, &reading);
    status = serve__append(&self->body, self->replica, version, self->flags, self->values);
    if (status != SLUICE_OK)
        return status;
    struct wire_record *record = (struct wire_record *)(void *)(self->body.data + at);
    if (self->query->range.detail >= RANGE_ORDERS)
        record->epoch = order_tag(order);
    if (self->query->range.detail >= RANGE_TAGS)
        record->epoch |= causes__tag(self->replica->group, self->log.command, &self->log.view, version);
    if (!ordered)
        record->flags |= WIRE_RECORD_UNORDERED;
    if (held)
        record->flags |= WIRE_RECORD_HELD;
    if (self->query->range.with_held && (version->flags & VERSION_DELAYED) == VERSION_DELAYED)
        record->flags |= WIRE_RECORD_DELAYED;
    return SLUICE_OK;
}

/* Is this spare the key's value at a hold on the withdrawal that follows it? */
static enum sluice_status check_spare(struct versions *versions, const struct version *spare, bool *out)
{
    struct version next;
    struct held_value held = {0};
    enum sluice_status status =
        versions_by_version(versions, (struct slice){spare->key, spare->key_size}, spare->version + 1, false, &next);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    if (version_is_backdated(&next))
        status = versions_find_held(versions, &next, UINT64_MAX, &held);
    version_release(&next);
    *out = held.number == spare->version;
    return status;
}

/* A restored store cannot look back across a gap. So a backup leaves out a backdated version that only a hold keeps,
 * and has the value behind it instead, which is the spare if the current value is withdrawn. */
static enum sluice_status take_state(struct range *self, const struct version *version, uint32_t number, bool ordered)
{
    struct versions *versions = self->replica->versions;
    const struct slice key = {version->key, version->key_size};
    struct held_value held = {0};
    struct version value;
    bool is_value = false;
    if (!range_walks__backs_up(self->query) || !version_is_backdated(version) ||
        version->time > versions_cutoffs(versions, UINT64_MAX).time || !gaps__only_held(versions, version))
        return take_version(self, version, number, ordered);
    enum sluice_status status = version_is_spare(version) ? check_spare(versions, version, &is_value) : SLUICE_OK;
    if (status == SLUICE_OK && !is_value)
        status = versions_find_held(versions, version, UINT64_MAX, &held);
    if (status != SLUICE_OK)
        return status;
    /* The previous backup may have the spare as a backdated version, which then needs its withdrawal. */
    if (!is_value && held.number != version->version)
        return held.is_withdrawn ? take_version(self, version, number, ordered) : SLUICE_OK;
    status = is_value ? versions_by_version(versions, key, version->version, self->values, &value)
                      : versions_current_as(versions, version, self->values, &value);
    if (status == SLUICE_OK && is_value)
        status = version_reinstate(&value);
    self->corrupt = status == SLUICE_CORRUPT ? versions_damaged(versions) : 0;
    if (status != SLUICE_OK)
        return status;
    status = take_version(self, value.version == version->version ? &value : version, number, ordered);
    version_release(&value);
    return status;
}

/* Reads the value only if the page takes it. */
static enum sluice_status take_found(struct range *self, const struct version *version, bool ordered)
{
    struct versions *versions = self->replica->versions;
    struct version whole;
    if (!range_filter_has_time(&self->filter, version->object_time) ||
        ((version->flags & VERSION_TOMBSTONE) != 0 &&
         purged__left_behind(self->replica, version->key, version->key_size)))
        return SLUICE_OK;
    if (range_filter_is_exact(&self->filter) && version->time <= versions_cutoffs(versions, UINT64_MAX).time &&
        gaps__only_held(versions, version))
        return versions_deferred(versions) ? SLUICE_AGAIN : SLUICE_OK;
    if (!self->values || version->value != NULL)
        return take_state(self, version, version->operation, ordered);
    self->full = !has_room(self, version);
    if (self->full)
        return SLUICE_OK;
    enum sluice_status status = entry_reader__value(&self->log, version, &whole);
    self->corrupt = self->log.corrupt;
    if (status != SLUICE_OK)
        return status;
    status = take_state(self, &whole, version->operation, ordered);
    version_release(&whole);
    return status;
}

static void note_time(struct range *self, uint64_t time)
{
    if (self->walk != NULL)
        self->walk->reached = MAX(self->walk->reached, time);
}

/* Is a version of this time within the range? Sets `end` if no later one can be. */
static bool check_time(struct range *self, uint64_t time, bool ordered)
{
    note_time(self, time);
    self->end = ordered && time > self->query->time_to;
    return time >= self->query->time_from && time <= self->query->time_to && (ordered || self->unordered);
}

/* A lookup by time misses what a hold keeps behind a backdated version. */
static enum sluice_status find_behind_hold(const struct range *self, struct version *out)
{
    struct versions *versions = self->replica->versions;
    const struct entry *entry = &self->log.entry;
    const struct slice key = {self->log.view.key, self->log.view.operation->key_size};
    enum sluice_status status = versions_here(versions, key, 0, entry->time, out);
    if (status != SLUICE_OK)
        return status;
    const uint64_t number = out->revision == entry->index && out->operation == self->skip ? out->version : 0;
    version_release(out);
    return number != 0 ? versions_by_version(versions, key, number, false, out) : SLUICE_GONE;
}

static enum sluice_status take_entry(struct range *self)
{
    const struct entry_reader *log = &self->log;
    const struct wire_operation_view *view = &log->view;
    const struct slice filter = self->query->labels;
    /* Only the index knows whether a plain put was backdated. */
    const bool asks_flag =
        filter.size > 0 && memmem(filter.data, filter.size, BACKDATED_LABEL, strlen(BACKDATED_LABEL)) != NULL;
    for (; !self->end && seek(self, self->skip); self->skip++) {
        const uint64_t time = self->restored ? wire_restored(view)->time : log->entry.time;
        if (!range_walks__wants_key(self->query, self->internal,
                                    (struct slice){view->key, view->operation->key_size}) ||
            !check_time(self, time, in_order(self)) ||
            !(asks_flag || query_labels_match(self->query, view->content_type, view->operation->content_type_size)))
            continue;
        struct version version;
        bool seen;
        enum sluice_status status = read_cut__sees(self->query, time, log->command, view, &seen);
        if (status != SLUICE_OK)
            return status;
        if (!seen)
            continue;
        status =
            repair__made(self->replica, &log->entry, log->command, view, self->skip, false, &version, &self->corrupt);
        if (status == SLUICE_GONE && !self->restored && range_walks__backs_up(self->query))
            status = find_behind_hold(self, &version);
        if (status == SLUICE_OK) {
            if (!asks_flag || read__labels_match(self->query, &version))
                status = take_found(self, &version, in_order(self));
            version_release(&version);
        }
        if (self->full || (status != SLUICE_OK && status != SLUICE_NOT_FOUND && status != SLUICE_GONE))
            return status;
    }
    self->next += !self->end;
    self->skip = 0;
    return SLUICE_OK;
}

/* Only its entry has a version's origin, and says whether it was restored from a cut. */
static enum sluice_status take_indexed(struct range *self, const struct version *version)
{
    const bool in_cut = self->restored && version->time <= machine_restored(self->replica->machine)->cut;
    const bool by_origin = self->query->cut.applies && version->time > self->query->cut.time;
    enum sluice_status status = in_cut || by_origin || self->query->range.detail >= RANGE_TAGS
                                    ? entry_reader__find(&self->log, version)
                                    : SLUICE_OK;
    self->corrupt = self->log.corrupt;
    if (status != SLUICE_OK)
        return status;
    const bool ordered = !in_cut || in_order(self);
    bool seen = check_time(self, version->time, ordered);
    if (seen && by_origin)
        status = read_cut__sees(self->query, version->time, self->log.command, &self->log.view, &seen);
    self->untagged = status == SLUICE_GONE;
    return status == SLUICE_OK && seen ? take_found(self, version, ordered) : status;
}

/* The first entry at or after `revision` whose version belongs to the restored run, and that version's time.
 * NOT_FOUND: none up to `last`, or none near. */
static enum sluice_status restored_at(struct range *self, uint64_t revision, uint64_t last, uint64_t *at,
                                      uint64_t *time)
{
    struct versions *versions = self->replica->versions;
    for (uint32_t step = 0; step < SEARCH_STEPS_MAX && revision <= last; step++) {
        enum sluice_status status = versions_next(versions, revision, &revision);
        if (status != SLUICE_OK || revision > last)
            return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
        status = read_entry(self, revision);
        if (status != SLUICE_OK)
            return status;
        const struct entry_reader *log = &self->log;
        bool found = false;
        for (uint32_t number = 0; !found && seek(self, number); number++) {
            struct version version;
            if (!wire_restored_in_order(wire_restored(&log->view)) ||
                machine_made(versions, &log->entry, log->command, &log->view, number, false, &version) != SLUICE_OK)
                continue;
            *at = revision;
            *time = version.time;
            found = true;
            version_release(&version);
        }
        if (versions_deferred(versions))
            return SLUICE_AGAIN;
        if (found)
            return SLUICE_OK;
        revision++;
    }
    return SLUICE_NOT_FOUND;
}

/* Where the restored run may first have a version of `time` or later: its times rise, so a binary search finds it. An
 * answer that is too low costs time alone. */
static enum sluice_status restored_search(struct range *self, uint64_t time, uint64_t *out)
{
    const struct machine_restored *restored = machine_restored(self->replica->machine);
    uint64_t low = restored->first, high = restored->last + 1;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2, at, found;
        enum sluice_status status = restored_at(self, middle, high - 1, &at, &found);
        if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
            return status;
        if (status == SLUICE_OK && found < time)
            low = at + 1;
        else
            high = middle;
    }
    /* An entry has versions of several times: the one before may hold some that are late enough. */
    while (low > restored->first && low > 1) {
        uint64_t at, found;
        if (restored_at(self, --low, restored->last, &at, &found) != SLUICE_OK || found < time)
            break;
    }
    *out = low;
    return SLUICE_OK;
}

/* For a page that names no revision. */
static enum sluice_status find_start(struct range *self)
{
    const uint64_t time = self->query->time_from;
    const uint64_t first = machine_restored(self->replica->machine)->first;
    self->next = 1;
    if (self->walk != NULL && index_walk_is_ready(self->walk->index) && time <= self->walk->end_time) {
        self->next = self->walk->first;
        return SLUICE_OK;
    }
    if (!self->restored)
        return time == 0 ? SLUICE_OK : versions_revision_after(self->replica->versions, time - 1, &self->next);
    if (first == 0 || self->unordered || range_filter_is_exact(&self->filter))
        return SLUICE_OK;
    self->next = first;
    return time == 0 ? SLUICE_OK : restored_search(self, time, &self->next);
}

static enum sluice_status begin(struct range *self, uint64_t *last)
{
    const struct query *query = self->query;
    const struct machine_restored *restored = machine_restored(self->replica->machine);
    *last = self->restored ? restored->last : versions_applied(self->replica->versions, NULL);
    if (self->unordered && restored->last == 0 && restored->cut != 0) {
        enum sluice_status status =
            versions_revision_after(self->replica->versions, query->range.unordered_until, last);
        if (status != SLUICE_OK)
            return status;
        --*last;
    }
    if (self->restored && restored->cut != 0 && range_filter_is_exact(&self->filter))
        *last = versions_applied(self->replica->versions, NULL);
    self->walk = range_walks__find(self->replica, query, self->internal);
    self->next = query->range.revision;
    self->skip = query->range.revision == 0 ? 0 : query->range.operation;
    const enum sluice_status status = query->range.revision == 0 ? find_start(self) : SLUICE_OK;
    if (status == SLUICE_OK && self->walk == NULL && self->next <= *last && !versions_deferred(self->replica->versions))
        self->walk = range_walks__start(self->replica, query, self->internal, self->next);
    return status;
}

/* BUSY: nothing was found yet. NOT_FOUND: read the log. */
static enum sluice_status step_in_index(struct range *self, uint64_t last)
{
    struct walk_place at = {self->next, self->skip, self->query->time_from};
    struct version version = {0};
    enum sluice_status status = index_walk_next(self->walk->index, &at, &version);
    const bool moved = at.revision != self->next || at.operation != self->skip;
    const bool passed_removed = moved && version.key != NULL;
    self->prepared |= status == SLUICE_BUSY && !passed_removed;
    self->next = at.revision;
    self->skip = at.operation;
    /* The pages of other shards go on, and ask this one again with later times. */
    if (self->next > last || self->next > index_walk_end(self->walk->index))
        note_time(self, self->walk->end_time);
    if (self->next > last)
        return status == SLUICE_AGAIN ? status : SLUICE_OK;
    if (status == SLUICE_BUSY && !self->restored)
        (void)check_time(self, version.time, true);
    if (status != SLUICE_OK)
        return status;
    status = take_indexed(self, &version);
    if (self->untagged || (status != SLUICE_OK && status != SLUICE_NOT_FOUND && status != SLUICE_GONE))
        return status;
    self->skip += !self->full;
    return SLUICE_OK;
}

/* Adds what the entry has cost to `*bytes`. */
static enum sluice_status step_in_log(struct range *self, uint64_t last, uint64_t *bytes)
{
    uint64_t next = 0;
    enum sluice_status status = read_entry(self, self->next);
    if (status == SLUICE_GONE) {
        status = versions_next(self->replica->versions, self->next, &next);
        if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
            return status;
        self->next = status == SLUICE_OK ? next : last + 1;
        self->skip = 0;
        return SLUICE_OK;
    }
    if (status != SLUICE_OK)
        return status;
    *bytes += entry_reader__pay(&self->log, self->walk == NULL ? NULL : self->walk->index);
    if (!self->restored)
        (void)check_time(self, self->log.entry.time, true);
    return take_entry(self);
}

/* After an empty page, a client starts at the entry's first operation. A page that has only passed some operations of
 * its first entry would thus be requested for ever. */
static bool may_stop(const struct range *self)
{
    return self->next > self->query->range.revision || self->body.size > self->head ||
           (self->prepared && self->query->range.operation == 0);
}

/* Reads on from self->next. CORRUPT: the entry there is damaged. */
static enum sluice_status walk(struct range *self, uint64_t last)
{
    const struct host *host = self->replica->host;
    uint64_t bytes = 0;
    self->until_ns = host__now(host) + HOST__PAGE_NS;
    for (uint32_t steps = 0, entries = 0; !self->end && !self->full && self->next <= last; steps++) {
        const bool spent = steps >= RANGE_WALK_STEPS_MAX || entries >= RANGE_ENTRIES_MAX || bytes >= RANGE_BYTES_MAX ||
                           (steps > 0 && host__now(host) >= self->until_ns);
        if (spent && may_stop(self))
            break;
        enum sluice_status status = self->walk == NULL || spent ? SLUICE_NOT_FOUND : step_in_index(self, last);
        if (status == SLUICE_NOT_FOUND) {
            status = step_in_log(self, last, &bytes);
            entries++;
        }
        if (status != SLUICE_OK && status != SLUICE_BUSY)
            return status;
    }
    self->end = self->end || self->next > last;
    return SLUICE_OK;
}

static void reply(struct range *self, void *link, const struct wire_header *request, enum sluice_status status,
                  uint64_t after, const void *body, size_t size)
{
    struct host *host = self->replica->host;
    const bool more = status == SLUICE_OK && !self->end;
    struct wire_header header =
        serve__header(host, request->request_id, self->replica->group, status, more ? WIRE_FLAG_MORE : 0, size);
    const struct slice part = {body, size};
    header.after = after;
    serve__send(host, link, &header, &part, size > 0 ? 1 : 0, NULL, 0, 0);
}

/* Restored versions are older than the log, so retention can reach them before it has passed any entry. If it has, and
 * the range starts there, this raises `*whole` to the cutoff. */
static enum sluice_status restored_whole_after(struct range *self, uint64_t cutoff, uint64_t *whole)
{
    uint64_t oldest = 0;
    /* A backup lists the objects where its history begins, which is impossible before the cutoff. */
    if (self->query->skips_purged && *whole != 0 && *whole < cutoff)
        *whole = cutoff;
    self->next = machine_restored(self->replica->machine)->first;
    if (self->next == 0 || cutoff <= *whole || cutoff < self->query->time_from)
        return SLUICE_OK;
    enum sluice_status status = read_entry(self, self->next);
    if (status == SLUICE_OK) {
        const struct wire_operation_view *view = &self->log.view;
        for (uint32_t number = 0; oldest == 0 && seek(self, number); number++)
            oldest = wire_restored_in_order(wire_restored(view)) ? wire_restored(view)->time : 0;
    } else if (status != SLUICE_GONE) {
        return status;
    }
    if (oldest <= cutoff)
        *whole = cutoff;
    return SLUICE_OK;
}

/* What retention, or a restore of less than the whole history, has taken from the range in a set of scopes. */
static enum sluice_status find_gap(struct range *self, uint64_t wanted, struct gap *out)
{
    const struct query *query = self->query;
    const struct machine_restored *restored = machine_restored(self->replica->machine);
    const struct gap_scope scope = {.prefix = query->key, .time = query->time_from, .ignored = ~wanted};
    const uint64_t scopes = versions_scopes_under(self->replica->versions, scope.prefix) & wanted;
    const struct scope_cutoffs cutoffs = versions_cutoffs(self->replica->versions, scopes);
    const uint64_t cut = machine_restored_cut(self->replica->machine, scopes);
    uint64_t whole = MAX(cut, cutoffs.whole_after);
    if (self->restored && restored->first == 0 && restored->cut == 0)
        return SLUICE_OK; /* the run is empty, and the other one reports the gap */
    enum sluice_status status = self->restored ? restored_whole_after(self, cutoffs.time, &whole) : SLUICE_OK;
    if (cut != 0 && query->time_from <= cut)
        gaps__add(out, whole, WIRE_GAP_KEYS);
    else if (whole != 0 && query->time_from <= whole)
        gaps__add_retention(out, self->replica, &scope, whole);
    return status;
}

/* The scopes whose gaps get records of their own. */
static uint64_t named_scopes(const struct range *self)
{
    const struct query *query = self->query;
    const struct slice prefix = query->key;
    if (!query->with_gaps || !query->range.names_shared)
        return 0;
    return versions_scopes_under(self->replica->versions, prefix) & ~scope_bit(0);
}

static enum sluice_status report_shared_gaps(struct range *self)
{
    enum sluice_status status = SLUICE_OK;
    for (uint64_t rest = named_scopes(self); status == SLUICE_OK && rest != 0; rest &= rest - 1) {
        const struct slice folder = versions_scope_folder(self->replica->versions, scope_first(rest));
        struct gap gap = {.pool = {folder.data, folder.size - 1}};
        status = find_gap(self, scope_bit(scope_first(rest)), &gap);
        if (versions_deferred(self->replica->versions))
            return SLUICE_AGAIN;
        if (status == SLUICE_OK)
            status = gaps__append(&gap, self->replica, &self->body);
    }
    return status;
}

/* Begins the page of a range that continues past gaps. */
static enum sluice_status report_gap(struct range *self, struct gap gap, uint64_t purged)
{
    const struct query *query = self->query;
    uint64_t map_epoch, began = machine_began(self->replica->machine);
    const struct versions_retention state = machine_retention(self->replica->machine, &map_epoch);
    gap.flags |= WIRE_GAP_UNHELD;
    for (uint32_t i = 0; i < state.hold_count; i++) {
        if (state.holds[i] == query->time_to && began <= query->time_to)
            gap.flags &= ~WIRE_GAP_UNHELD;
        else if (is_backup(query) && state.holds[i] < MIN(query->time_to, gap.until))
            self->held_until = state.holds[i];
    }
    if (query->time_from < began)
        gaps__add(&gap, began, WIRE_GAP_MEMORY | WIRE_GAP_KEYS);
    if (purged > machine_restored(self->replica->machine)->cut)
        gaps__add(&gap, purged, WIRE_GAP_PURGED);
    enum sluice_status status = gaps__append(&gap, self->replica, &self->body);
    if (status == SLUICE_OK)
        status = report_shared_gaps(self);
    self->head = self->body.size;
    return status;
}

enum sluice_status range__serve(struct replica *self, void *link, const struct wire_header *header,
                                const struct query *query, uint64_t *corrupt)
{
    struct range range = {.replica = self,
                          .query = query,
                          .filter = query->range.filter,
                          .log.replica = self,
                          .left = query->limit == 0 ? UINT32_MAX : query->limit,
                          .internal = (header->flags & WIRE_FLAG_ADMIN) != 0,
                          .values = query->values,
                          .flags = header->flags,
                          .unordered = query->range.unordered,
                          .restored = query->range.restored};
    const bool retained = query->with_gaps;
    uint64_t last = 0;
    struct gap gap = {0};
    enum sluice_status status = find_gap(&range, ~named_scopes(&range), &gap);
    entry_reader__close(&range.log);
    if (versions_deferred(self->versions))
        return SLUICE_AGAIN;
    if (gap.until != 0 && !retained) {
        static const char text[] =
            "the history before that time is not kept here: retention has dropped it, or a restored cut had none";
        reply(&range, link, header, SLUICE_GONE, gap.until, text, sizeof(text) - 1);
        return SLUICE_OK;
    }
    uint64_t purged = purged__from_range(self, query);
    if (purged != 0 && (!retained || query->skips_purged)) {
        static const char text[] = "a purge has removed versions from this part of the history; begin after the purge, "
                                   "or choose a prefix without that key";
        reply(&range, link, header, SLUICE_GONE, purged, text, sizeof(text) - 1);
        return SLUICE_OK;
    }
    if (status == SLUICE_OK && retained)
        status = report_gap(&range, gap, purged);
    if (status == SLUICE_OK)
        status = begin(&range, &last);
    uint64_t began = range.next;
    if (status == SLUICE_OK)
        status = versions_deferred(self->versions) ? SLUICE_AGAIN : walk(&range, last);
    entry_reader__close(&range.log);
    uint64_t damaged = status == SLUICE_CORRUPT ? range.corrupt : 0;
    if (status == SLUICE_CORRUPT && damaged == 0)
        damaged = range.next;
    /* What was read before a damaged or deferred entry is an answer; the next page begins at it. */
    if ((damaged != 0 || status == SLUICE_AGAIN) && (range.body.size > range.head || range.next > began)) {
        status = SLUICE_OK;
        damaged = 0;
    }
    /* On a slow disk, a walk over many keys takes longer than one page may wait. */
    if (status == SLUICE_AGAIN && range.prepared && may_stop(&range))
        status = SLUICE_OK;
    if (status == SLUICE_OK)
        reply(&range, link, header, status, range.next, range.body.data, range.body.size);
    else if (range.lost[0] != '\0')
        serve__text(self->host, link, header, status, range.lost);
    else if (damaged == 0 && status != SLUICE_AGAIN)
        serve__text(self->host, link, header, status, sluice_status_text(status));
    bytes_free(&range.body);
    superseded__release(range.corrected);
    *corrupt = range.lost[0] != '\0' ? 0 : damaged;
    if (status == SLUICE_AGAIN)
        return status;
    versions_fetch_release(versions_awaited(self->versions));
    return *corrupt != 0 ? SLUICE_CORRUPT : SLUICE_OK;
}
