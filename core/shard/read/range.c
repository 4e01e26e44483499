/* The history of many keys at once, in the order of its times: read from the log, whose order that is.
 *
 * Versions that a restore brought stand in the log after the time of the restore, in an order of their own; they are
 * another run, which whoever asks merges with the first. A page looks at a bounded part of the log, whether it finds
 * anything there or not, so that a rare prefix holds up nobody's put. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/machine/machine_scopes.h"
#include "core/shard/read/gaps.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/read_cut.h"
#include "core/shard/read/superseded.h"
#include "core/shard/replication/repair.h"
#include "core/shard/retention/purged.h"
#include "core/shard/write/write__.h"
#include "core/versions/backdated.h"
#include "core/versions/step.h"
#include "protocol/map/shared_pools.h"
#include "protocol/stored_type.h"

#define RANGE_ENTRIES_MAX 256u
#define RANGE_BYTES_MAX   (1u << 20) /* of entries looked at, beyond the first */
#define SEARCH_STEPS_MAX  1024u      /* entries without a version of its run that a search passes at one place */

struct range {
    struct replica *replica;
    const struct wire_query *query;
    struct bytes body;
    uint64_t next;       /* the revision to go on at */
    uint32_t skip;       /* operations of it that were seen */
    uint32_t left;       /* records */
    uint64_t until_ns;   /* monotonic */
    uint32_t flags;      /* of the request */
    size_t head;         /* bytes of the body that report a gap */
    uint64_t held_until; /* a backup leaves out the versions up to this time that only other holds keep */
    bool internal, values, restored, unordered;
    bool full, end;             /* the page; the run, within the times that were asked for */
    uint64_t corrupt;           /* the revision whose repair it waits for */
    char lost[LOST_TEXT_BYTES]; /* the error message, if it stopped at a lost value */
};

static bool wanted(const struct range *self, const char *key, size_t size)
{
    const struct wire_query *query = self->query;
    if (!self->internal && wire_key_internal(key, size))
        return false;
    return size >= query->key_size && memcmp(key, wire_query_key(query), query->key_size) == 0;
}

static enum sluice_status read_entry(struct range *self, uint64_t revision, struct entry *out)
{
    enum sluice_status status = repair__entry(self->replica, revision, out);
    self->corrupt = status == SLUICE_CORRUPT ? revision : 0;
    return status;
}

/* The command of an entry that belongs to this run; NULL: it is none. */
static const struct wire_command *command_of(const struct range *self, const struct entry *entry)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    if (entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        command->kind != (self->restored ? WIRE_COMMAND_RESTORE : WIRE_COMMAND_WRITE))
        return NULL;
    return self->restored && wire_restore_read(command, &why) != SLUICE_OK ? NULL : command;
}

/* Is the version outside its key's history, and not the key's state at the end of the range? `*replaced` is set if the
 * range has a later state of the key. */
static bool is_stray(const struct range *self, const struct version *version, bool *replaced)
{
    struct versions *versions = self->replica->versions;
    struct version last;
    if (version->time > self->held_until || !gaps__only_held(versions, version))
        return false;
    if (versions_by_time(versions, (struct slice){version->key, version->key_size}, self->query->time_to, false,
                         &last) != SLUICE_OK)
        return true;
    const bool stray = last.version != version->version;
    version_release(&last);
    *replaced = stray;
    return stray;
}

/* Backups and mirrors need every version as it is stored. */
static bool copies(const struct range *self)
{
    return self->query->object_version != 0 || (self->query->flags & WIRE_QUERY_SKIP_PURGED) != 0;
}

static enum sluice_status check_repeated(const struct range *self, const struct version *version, bool *out)
{
    *out = false;
    return !copies(self) && version_is_restated(version) ? versions_repeats(self->replica->versions, version, out)
                                                         : SLUICE_OK;
}

static enum sluice_status take_version(struct range *self, const struct version *version, uint32_t number, bool ordered)
{
    const size_t at = self->body.size;
    bool held = false, repeated = false, superseded = false;
    char field[WIRE_STORED_TYPE_BYTES_MAX];
    struct version marked;
    enum sluice_status status = check_repeated(self, version, &repeated);
    if (status == SLUICE_OK && !repeated && !copies(self))
        status = superseded__check(self->replica, self->query, version, &superseded);
    if (status != SLUICE_OK || repeated)
        return status;
    if (superseded) {
        marked = version_marked_superseded(version, field);
        version = &marked;
        if (!stored_type_matches(self->query, marked.content_type, marked.content_type_size))
            return SLUICE_OK;
    }
    const bool stray = is_stray(self, version, &held);
    if (versions_deferred(self->replica->versions))
        return SLUICE_AGAIN;
    if (stray && (!held || self->query->object_version == 0))
        return SLUICE_OK;
    size_t size =
        wire_record_bytes(version->key_size, version->content_type_size, self->values ? version->value_size : 0);
    if (self->left == 0 || (self->body.size > self->head && self->body.size + size > WIRE_PAGE_BYTES)) {
        self->full = true;
        self->skip = number;
        return SLUICE_OK;
    }
    if (self->values && (version->flags & VERSION_LOST) != 0 && (self->flags & WIRE_FLAG_LOST) == 0) {
        repair__lost_text(version, self->lost);
        return SLUICE_CORRUPT;
    }
    self->left = host__now(self->replica->host) < self->until_ns ? self->left - 1 : 0;
    status = serve__append(&self->body, self->replica, version, self->flags, self->values);
    if (status != SLUICE_OK)
        return status;
    struct wire_record *record = (struct wire_record *)(void *)(self->body.data + at);
    if (!ordered)
        record->flags |= WIRE_RECORD_UNORDERED;
    if (held)
        record->flags |= WIRE_RECORD_HELD;
    if (self->query->object_version != 0 && (version->flags & VERSION_DELAYED) == VERSION_DELAYED)
        record->flags |= WIRE_RECORD_DELAYED;
    return SLUICE_OK;
}

/* A backdated version that only a hold keeps stands for its key's state in a backup. */
static enum sluice_status take_state(struct range *self, const struct version *version, uint32_t number, bool ordered)
{
    struct versions *versions = self->replica->versions;
    struct version current;
    if (self->query->object_version == 0 || !version_is_backdated(version) ||
        version->time > versions_cutoffs(versions, UINT64_MAX).time || !gaps__only_held(versions, version))
        return take_version(self, version, number, ordered);
    enum sluice_status status = versions_current_as(versions, version, self->values, &current);
    self->corrupt = status == SLUICE_CORRUPT ? versions_damaged(versions) : 0;
    if (status != SLUICE_OK)
        return status;
    status = take_version(self, current.version == version->version ? &current : version, number, ordered);
    version_release(&current);
    return status;
}

static enum sluice_status take_entry(struct range *self, const struct entry *entry)
{
    const struct wire_command *command = command_of(self, entry);
    struct wire_operation_view view;
    size_t offset = 0;
    enum sluice_status status = SLUICE_OK;
    if (command == NULL)
        return SLUICE_OK;
    for (uint32_t number = 0; status == SLUICE_OK && !self->full && wire_operation_next(command, &offset, &view);
         number++) {
        uint64_t time = self->restored ? wire_restored(&view)->time : entry->time;
        const bool ordered = !self->restored || wire_restored_in_order(wire_restored(&view));
        struct version version;
        if (number < self->skip || time < self->query->time_from || !wanted(self, view.key, view.operation->key_size) ||
            (!ordered && (!self->unordered || time > self->query->time_to)))
            continue;
        if (view.operation->kind == WIRE_DELETE &&
            purged__left_behind(self->replica, view.key, view.operation->key_size))
            continue;
        if (time > self->query->time_to) {
            self->end = true;
            return SLUICE_OK;
        }
        if (!read_cut__sees(self->query, time, view.operation->object_time, command) ||
            !stored_type_matches(self->query, view.content_type, view.operation->content_type_size))
            continue;
        bool patched = self->values && view.operation->kind == WIRE_PATCH; /* what is at hand is not the value */
        status = repair__made(self->replica, entry, command, &view, number, patched, &version, &self->corrupt);
        if (status == SLUICE_OK) {
            /* The value is at hand: it need not be read a second time. */
            if (self->values && !patched && !entry->lost)
                version.value = self->restored ? (const void *)(wire_restored(&view) + 1) : view.value;
            status = take_state(self, &version, number, ordered);
            version_release(&version);
        } else if (status == SLUICE_NOT_FOUND || status == SLUICE_GONE) {
            status = SLUICE_OK;
        }
    }
    if (!self->full)
        self->skip = 0;
    return status;
}

/* The first entry at or after `revision` whose version belongs to the restored run, and that version's time.
 * NOT_FOUND: none up to `last`, or none near. */
static enum sluice_status restored_at(struct range *self, uint64_t revision, uint64_t last, uint64_t *at,
                                      uint64_t *time)
{
    struct versions *versions = self->replica->versions;
    for (uint32_t step = 0; step < SEARCH_STEPS_MAX && revision <= last; step++) {
        struct entry entry;
        enum sluice_status status = versions_next(versions, revision, &revision);
        if (status != SLUICE_OK || revision > last)
            return status != SLUICE_OK ? status : SLUICE_NOT_FOUND;
        status = read_entry(self, revision, &entry);
        if (status != SLUICE_OK)
            return status;
        const struct wire_command *command = command_of(self, &entry);
        struct wire_operation_view view;
        size_t offset = 0;
        bool found = false;
        for (uint32_t number = 0; !found && command != NULL && wire_operation_next(command, &offset, &view); number++) {
            struct version version;
            if (!wire_restored_in_order(wire_restored(&view)) ||
                machine_made(versions, &entry, command, &view, number, false, &version) != SLUICE_OK)
                continue;
            *at = revision;
            *time = version.time;
            found = true;
            version_release(&version);
        }
        buf_unref(entry.body);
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

static enum sluice_status begin(struct range *self, uint64_t *last)
{
    const struct wire_query *query = self->query;
    const struct machine_restored *restored = machine_restored(self->replica->machine);
    *last = self->restored ? restored->last : versions_applied(self->replica->versions, NULL);
    if (self->unordered && restored->last == 0 && restored->cut != 0) {
        enum sluice_status status = versions_revision_after(self->replica->versions, query->offset, last);
        if (status != SLUICE_OK)
            return status;
        --*last;
    }
    self->next = query->from;
    self->skip = query->operation;
    if (query->from != 0)
        return SLUICE_OK;
    self->skip = 0;
    self->next = 1;
    if (self->restored)
        return restored->first == 0 || self->unordered ? SLUICE_OK
                                                       : restored_search(self, query->time_from, &self->next);
    return versions_revision_after(self->replica->versions, query->time_from == 0 ? 0 : query->time_from - 1,
                                   &self->next);
}

/* Reads on from self->next. CORRUPT: the entry there is damaged. */
static enum sluice_status walk(struct range *self, uint64_t last)
{
    struct versions *versions = self->replica->versions;
    const struct host *host = self->replica->host;
    uint64_t bytes = 0;
    self->until_ns = host__now(host) + HOST__PAGE_NS;
    for (uint32_t read = 0; read < RANGE_ENTRIES_MAX && bytes < RANGE_BYTES_MAX && self->next <= last; read++) {
        if (read > 0 && host__now(host) >= self->until_ns)
            break;
        struct entry entry;
        uint64_t next = 0;
        enum sluice_status status = read_entry(self, self->next, &entry);
        if (status == SLUICE_GONE) {
            status = versions_next(versions, self->next, &next);
            if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
                return status;
            self->next = status == SLUICE_OK ? next : last + 1;
            self->skip = 0;
            continue;
        }
        if (status != SLUICE_OK)
            return status;
        if (!self->restored && entry.time > self->query->time_to)
            self->end = true;
        else
            status = take_entry(self, &entry);
        bytes += entry.body == NULL ? 0 : entry.body->size;
        buf_unref(entry.body);
        if (status != SLUICE_OK || self->end || self->full)
            return status;
        self->next++;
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
    struct entry entry;
    /* A backup lists the objects where its history begins, which is impossible before the cutoff. */
    if ((self->query->flags & WIRE_QUERY_SKIP_PURGED) != 0 && *whole != 0 && *whole < cutoff)
        *whole = cutoff;
    self->next = machine_restored(self->replica->machine)->first;
    if (self->next == 0 || cutoff <= *whole || cutoff < self->query->time_from)
        return SLUICE_OK;
    enum sluice_status status = read_entry(self, self->next, &entry);
    if (status == SLUICE_OK) {
        const struct wire_command *command = command_of(self, &entry);
        struct wire_operation_view view;
        size_t offset = 0;
        while (oldest == 0 && command != NULL && wire_operation_next(command, &offset, &view))
            oldest = wire_restored_in_order(wire_restored(&view)) ? wire_restored(&view)->time : 0;
        buf_unref(entry.body);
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
    const struct wire_query *query = self->query;
    const struct machine_restored *restored = machine_restored(self->replica->machine);
    const struct gap_scope scope = {
        .prefix = {wire_query_key(query), query->key_size}, .time = query->time_from, .ignored = ~wanted};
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
    const struct wire_query *query = self->query;
    const struct slice prefix = {wire_query_key(query), query->key_size};
    if ((query->flags & WIRE_QUERY_RETAINED) == 0 || query->length != SHARED_RANGE_NAMES)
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
    const struct wire_query *query = self->query;
    const bool backup =
        (query->flags & (WIRE_QUERY_SKIP_PURGED | WIRE_QUERY_SKIP_PURGED_LATER)) == WIRE_QUERY_SKIP_PURGED;
    uint64_t map_epoch, began = machine_began(self->replica->machine);
    const struct versions_retention state = machine_retention(self->replica->machine, &map_epoch);
    gap.flags |= WIRE_GAP_UNHELD;
    for (uint32_t i = 0; i < state.hold_count; i++) {
        if (state.holds[i] == query->time_to && began <= query->time_to)
            gap.flags &= ~WIRE_GAP_UNHELD;
        else if (backup && state.holds[i] < MIN(query->time_to, gap.until))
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
                                const struct wire_query *query, uint64_t *corrupt)
{
    struct range range = {.replica = self,
                          .query = query,
                          .left = query->limit == 0 ? UINT32_MAX : query->limit,
                          .internal = (header->flags & WIRE_FLAG_ADMIN) != 0,
                          .values = (query->flags & WIRE_QUERY_VALUES) != 0,
                          .flags = header->flags,
                          .unordered = (query->flags & WIRE_QUERY_UNORDERED) != 0,
                          .restored = (query->flags & WIRE_QUERY_RESTORED) != 0};
    const bool retained = (query->flags & WIRE_QUERY_RETAINED) != 0;
    uint64_t last = 0;
    struct gap gap = {0};
    enum sluice_status status = find_gap(&range, ~named_scopes(&range), &gap);
    if (versions_deferred(self->versions))
        return SLUICE_AGAIN;
    if (gap.until != 0 && !retained) {
        static const char text[] =
            "the history before that time is not kept here: retention has dropped it, or a restored cut had none";
        reply(&range, link, header, SLUICE_GONE, gap.until, text, sizeof(text) - 1);
        return SLUICE_OK;
    }
    uint64_t purged = purged__from_range(self, query);
    if (purged != 0 && (!retained || (query->flags & WIRE_QUERY_SKIP_PURGED) != 0)) {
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
    uint64_t damaged = status == SLUICE_CORRUPT ? range.corrupt : 0;
    if (status == SLUICE_CORRUPT && damaged == 0)
        damaged = range.next;
    /* What was read before a damaged or deferred entry is an answer; the next page begins at it. */
    if ((damaged != 0 || status == SLUICE_AGAIN) && (range.body.size > range.head || range.next > began)) {
        status = SLUICE_OK;
        damaged = 0;
    }
    if (status == SLUICE_OK)
        reply(&range, link, header, status, range.next, range.body.data, range.body.size);
    else if (range.lost[0] != '\0')
        serve__text(self->host, link, header, status, range.lost);
    else if (damaged == 0 && status != SLUICE_AGAIN)
        serve__text(self->host, link, header, status, sluice_status_text(status));
    bytes_free(&range.body);
    *corrupt = range.lost[0] != '\0' ? 0 : damaged;
    if (status == SLUICE_AGAIN)
        return status;
    versions_fetch_release(versions_awaited(self->versions));
    return *corrupt != 0 ? SLUICE_CORRUPT : SLUICE_OK;
}
