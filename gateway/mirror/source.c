/* Reads pages from all that a source retains or, where deletes may be missing, from a listing. It scans metadata first,
 * and then fetches only the values that the page takes. */
#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "api/sluice_large.h"
#include "client/admin/retained.h"
#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/text.h"
#include "gateway/mirror/mirror__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"

#define SCAN_NS         NS_PER_S /* a page ends after so long, however little has passed the filters */
#define SCAN_FACTOR     4u       /* or after this multiple of the time until its first scan had ended */
#define SCAN_FIRST      16u
#define SPAN_FIRST_NS   (4 * NS_PER_S) /* of history in one scan */
#define SPAN_FACTOR     8u
#define SPAN_MAX_NS     (256 * NS_PER_S) /* beyond it, a scan has no bound */
#define RECORD_OVERHEAD 96u

struct reader {
    struct local_store *store;
    const struct map_mirror *end;
    const struct settings *settings;
    struct page *page;
    struct position *at;
    struct emit *records;
    uint64_t now, until;  /* the source's present, and the time at which the page ends at the latest */
    uint64_t deadline_ns; /* for all but the first scans */
    uint64_t budget, used, scanned, count;
    uint64_t span_ns;                           /* grows whenever a scan exhausts it */
    struct withdrawn_range ranges[LOCAL_BATCH]; /* of the last scan's choices */
    uint64_t reinstated[LOCAL_BATCH]; /* of a listing: the commit timestamp at which to reinstate each value, or 0 */
    bool full;
    bool vanished; /* a version that the last scan found was removed before its value was read */
};

/* A page cannot end before its first version, so the search for it must not use up the time of the step. */
static bool await_scan(struct reader *self, struct sluice_answer **answer)
{
    const bool good = local__await(self->store, answer);
    if (self->scanned == 0)
        local__begin_step(self->store);
    return good;
}

static bool read_list(struct reader *self, struct sluice_list list, struct sluice_answer **answer)
{
    sluice_answer_free(*answer);
    *answer = NULL;
    sluice_backup_list(self->store->client, &list, LOCAL_KEEP(*answer));
    return await_scan(self, answer);
}

static bool read_range(struct reader *self, struct sluice_range range, struct sluice_answer **answer)
{
    range.call = local__call(self->store);
    range.prefix = self->end->prefix;
    range.prefix_size = strlen(range.prefix);
    sluice__mirror_range(self->store->client, &range, LOCAL_KEEP(*answer));
    return await_scan(self, answer);
}

/* Finds the present and, if `whole` is not NULL, the time after which the history is complete. */
static bool read_bounds(struct reader *self, uint64_t *whole)
{
    struct sluice_answer *answer = NULL;
    bool good =
        read_range(self, (struct sluice_range){.time_from_ns = whole != NULL ? 0 : INT64_MAX, .limit = 1}, &answer);
    self->now = answer->at_ns;
    if (whole != NULL)
        *whole = answer->from_ns - (answer->from_ns != 0);
    sluice_answer_free(answer);
    return good;
}

static uint64_t place_of(const struct sluice_object *object)
{
    return (object->ranged & RANGE_UNORDERED) != 0 ? RANGE_UNORDERED_TIME : object->time_ns;
}

static bool is_removed(enum sluice_status status)
{
    return status == SLUICE_GONE || status == SLUICE_NOT_FOUND || status == SLUICE_EPOCH_LOST;
}

/* Each shard searches until it finds a version, and may pass many that retention has removed. Without a bound, every
 * scan would cost as much as the whole backlog. Unordered versions come first but can have any time. */
static uint64_t scan_end(const struct reader *self)
{
    const struct position *at = self->at;
    const bool bounded = at->cut == 0 && at->time > RANGE_UNORDERED_TIME && self->span_ns <= SPAN_MAX_NS;
    const uint64_t large_by = at->large | UINT32_MAX; /* its identity has the upper half of its time */
    return bounded ? MIN(MAX(at->time + self->span_ns, large_by), self->now) : self->now;
}

static bool scan_keys(struct reader *self, uint32_t limit, struct sluice_answer **answer)
{
    const struct position *at = self->at;
    char after[PREFIX_BYTES + sizeof(at->key)];
    struct sluice_list list = {.call = local__call(self->store),
                               .prefix = self->end->prefix,
                               .prefix_size = strlen(self->end->prefix),
                               .limit = limit,
                               .at_ns = at->cut,
                               .deleted = true,
                               .start_after = after,
                               .start_after_size =
                                   (size_t)snprintf(after, sizeof(after), "%s%s", self->end->prefix, at->key)};
    const bool good = read_list(self, list, answer);
    if (!is_removed((*answer)->status))
        return good;
    /* The present also tells which keys exist, and the history after the cut brings their later versions. */
    list.at_ns = 0;
    return read_list(self, list, answer);
}

static bool scan(struct reader *self, uint32_t limit, struct sluice_answer **answer)
{
    const struct position *at = self->at;
    if (at->cut != 0)
        return scan_keys(self, limit, answer);
    const uint64_t end = scan_end(self);
    struct sluice_range range = {.time_from_ns = at->time + 1, .time_to_ns = end, .limit = limit, .gaps = true};
    char cursor[SLUICE_RANGE_CURSOR_BYTES];
    if (at->shard != 0) {
        const struct sluice_object last = {.time_ns = at->time,
                                           .shard = (uint32_t)at->shard,
                                           .restored = at->restored != 0,
                                           .revision = at->revision,
                                           .operation = (uint32_t)at->operation};
        sluice_range_cursor(&last, end, cursor);
        range.time_from_ns = at->time;
        range.cursor = cursor;
    }
    return read_range(self, range, answer);
}

/* --- Gaps --- */

static void add_gap(struct reader *self, const char *pool, uint64_t until)
{
    gaps__add_pool(sluice__map(self->store->client), self->end, pool, until, self->page);
}

/* Reports the gaps of a scan. The target learns of missing deletes from a listing at the gap's end. */
static void take_gaps(struct reader *self, const struct sluice_answer *answer)
{
    struct position *at = self->at;
    const bool starts = position_closed(&self->page->from) == 0;
    uint64_t relist = 0;
    for (size_t i = 0; i < answer->gap_count && (self->until > position_closed(at) || starts); i++) {
        const struct sluice_gap *gap = &answer->gaps[i];
        const uint64_t until = MIN(gap->until_ns, self->now);
        if (!starts && at->overtaken != 0 && until <= at->relist)
            continue; /* the source lacked that before the mirror began */
        add_gap(self, gap->pool, until);
        relist = starts || gap->deletes ? MAX(relist, until) : relist;
    }
    if (at->relist != 0 || relist == 0)
        return;
    at->relist = relist;
    at->overtaken = starts;
    self->until = MIN(self->until, relist);
}

static bool look_for_gaps(struct reader *self)
{
    struct sluice_answer *answer = NULL;
    bool good = scan(self, 1, &answer);
    if (good)
        take_gaps(self, answer);
    sluice_answer_free(answer);
    return good;
}

/* A pool was lost or removed, or the whole source was restored or recovered. */
static bool take_change(struct reader *self)
{
    const uint64_t closed = position_closed(self->at);
    const struct sluice_range rest = {.time_from_ns = closed + 1, .time_to_ns = self->now, .limit = 1, .gaps = true};
    struct sluice_answer *answer = NULL;
    const bool named = closed == 0 || sluice__map(self->store->client)->history.id < closed;
    const bool good = !named || read_range(self, rest, &answer);
    const struct map_history *history = &sluice__map(self->store->client)->history;
    for (size_t i = 0; named && good && i < answer->gap_count; i++)
        add_gap(self, answer->gaps[i].pool,
                answer->gaps[i].deletes ? self->now : MIN(answer->gaps[i].until_ns, self->now));
    for (size_t i = 0; named && i < history->removal_count; i++) {
        char folder[KEY_BYTES_MAX + 2];
        (void)snprintf(folder, sizeof(folder), "%s/", history->removals[i].prefix);
        if (history->removals[i].time_ns > closed && mirror_overlap(folder, self->end->prefix))
            add_gap(self, history->removals[i].prefix, self->now);
    }
    sluice_answer_free(answer);
    self->page->gap = self->at->relist = self->now;
    self->at->overtaken = named && closed == 0;
    return good;
}

/* A page reports one lost value, and ends behind it. */
static void take_lost(struct reader *self, const struct sluice_object *object)
{
    const struct map_pool *pool = map_pool_of(sluice__map(self->store->client), object->key, object->key_size);
    self->full = true;
    LOG_WARN("mirror", "the mirror %s skips version %llu of %s: its value is corrupt on all replicas", self->end->name,
             (unsigned long long)object->version, object->key);
    self->page->lost_time = object->time_ns;
    self->page->lost_pool_size = pool != NULL ? strlen(pool->prefix) : 0;
    (void)snprintf(self->page->lost, sizeof(self->page->lost), "%s", object->key);
}

/* --- Versions --- */

static void pass(struct reader *self, const struct sluice_object *object)
{
    struct position *at = self->at;
    at->large = at->offset = 0;
    if (at->cut != 0) {
        (void)snprintf(at->key, sizeof(at->key), "%s", object->key + strlen(self->end->prefix));
        return;
    }
    at->time = place_of(object);
    at->shard = object->shard;
    at->restored = object->restored;
    at->revision = object->revision;
    at->operation = object->operation;
}

/* The listing, or the history up to `until`, has been read to its end. */
static void pass_end(struct reader *self)
{
    struct position *at = self->at;
    struct position next = {.time = at->cut != 0 ? at->cut : self->until, .history = at->history};
    if (next.time < at->time)
        return; /* the interval of subsampling has grown */
    next.relist = at->relist > next.time ? at->relist : 0;
    if (at->cut != 0 || next.relist != 0)
        next.overtaken = at->overtaken;
    else if (at->relist != next.relist)
        next.cut = next.time;
    self->page->more = at->cut != 0 || next.cut != 0;
    *at = next;
}

/* A withdrawal that follows a delete does not stand for it at the target. */
static bool lasts_until(const struct sluice_object *object, const struct sluice_object *last)
{
    return last->version == object->version ||
           (object->deleted && last->deleted && last->object_time_ns == WITHDRAWAL_TIME);
}

/* Keeps only the versions that their keys still had at the end of their intervals. */
static bool subsample(struct reader *self, const struct sluice_object *objects, size_t count, enum choice *choices)
{
    struct sluice_answer *answers[LOCAL_BATCH];
    uint64_t every = self->settings->every_ns;
    bool good = true;
    for (size_t i = 0; i < count; i++) {
        const struct sluice_get get = {.at_ns = (objects[i].time_ns + every - 1) / every * every, .head = true};
        if (choices[i] == SEND)
            local__get(self->store, &objects[i], get, &answers[i]);
    }
    for (size_t i = 0; i < count; i++) {
        if (choices[i] != SEND)
            continue;
        sluice_await(self->store->client, &answers[i]);
        self->vanished |= is_removed(answers[i]->status);
        if (answers[i]->status != SLUICE_DELETED && !is_removed(answers[i]->status) &&
            !local__await(self->store, &answers[i]))
            good = false;
        else if (is_removed(answers[i]->status) || !lasts_until(&objects[i], answers[i]->objects))
            choices[i] = SKIP;
        sluice_answer_free(answers[i]);
    }
    return good;
}

static bool choose(struct reader *self, const struct sluice_object *objects, size_t count, enum choice *choices)
{
    bool listing = self->at->cut != 0;
    for (size_t i = 0; i < count; i++) {
        const uint64_t time = MAX(objects[i].time_ns, self->reinstated[i]);
        bool is_later = listing && time > self->at->cut;
        bool is_new = !listing || (!is_later && time > position_closed(self->at));
        bool is_value = objects[i].deleted || !labels_have(objects[i].labels, objects[i].labels_size, WITHDRAWS_LABEL);
        choices[i] = is_new && is_value && settings__select(self->settings, &objects[i]) ? SEND : SKIP;
        if (choices[i] == SKIP && listing && (is_later || !objects[i].deleted) && !self->settings->filter.no_deletes &&
            settings__has_key(self->settings, &objects[i]))
            choices[i] = NAME_ONLY;
    }
    if (listing)
        return true;
    return (self->settings->every_ns == 0 || subsample(self, objects, count, choices)) &&
           corrections__choose(self->store, self->settings, objects, count, choices, self->ranges);
}

/* How many of the objects the page has room for. A large one never fits. */
static size_t fit(struct reader *self, const struct sluice_object *objects, size_t count, const enum choice *choices)
{
    for (size_t i = 0; i < count; i++) {
        const struct sluice_object *object = &objects[i];
        if (choices[i] == SKIP)
            continue;
        uint64_t size = RECORD_OVERHEAD + object->key_size;
        if (choices[i] == SEND)
            size += object->content_type_size + object->labels_size + object->size;
        self->full = (choices[i] == SEND && object->large != NULL) || self->count == PAGE_RECORDS_MAX ||
                     (self->count > 0 && self->used + size > self->budget);
        if (self->full)
            return i;
        self->used += size;
        self->count++;
    }
    return count;
}

/* A listing names a key whose value is not sent, so that the target keeps what it has. */
static void add_name(struct reader *self, const struct sluice_object *object)
{
    const struct sluice_object name = {.key = object->key, .key_size = object->key_size, .time_ns = object->time_ns};
    if (self->at->cut != 0)
        page_add_record(self->records, &name, strlen(self->end->prefix));
}

static void add_value(struct reader *self, const struct sluice_object *object, uint64_t reinstated)
{
    struct sluice_object sent = *object;
    struct stored_labels labels;
    if (reinstated != 0 && labels_mark(object->labels, object->labels_size, REINSTATED_LABEL, 0, &labels)) {
        sent.time_ns = reinstated;
        sent.labels = labels.text;
        sent.labels_size = labels.size;
    }
    page_add_record(self->records, &sent, strlen(self->end->prefix));
}

/* Lowers `*count` if the page ends at a corrupt value. */
static bool add_records(struct reader *self, const struct sluice_object *objects, size_t *count,
                        const enum choice *choices)
{
    struct sluice_answer *answers[LOCAL_BATCH] = {NULL};
    const size_t asked = *count;
    bool good = true;
    /* Without by_object_time, a restored store withholds its renumbered copies (protocol/backup/restored_order.h). */
    for (size_t i = 0; i < asked; i++)
        if (choices[i] == SEND && objects[i].size > 0)
            local__get(self->store, &objects[i],
                       (struct sluice_get){.version = objects[i].version, .by_object_time = true}, &answers[i]);
    for (size_t i = 0; i < asked; i++) {
        struct sluice_object object = objects[i];
        enum sluice_status status = SLUICE_OK;
        object.data = "";
        if (object.deleted && self->at->cut != 0) /* in a listing, a withdrawal only tells that the key is deleted */
            object.labels_size = 0;
        if (choices[i] == SEND && object.size > 0) {
            sluice_await(self->store->client, &answers[i]);
            status = answers[i]->status;
            object = status == SLUICE_OK ? answers[i]->objects[0] : object;
        }
        if (i < *count && status != SLUICE_OK && sluice__value_lost(answers[i])) {
            take_lost(self, &object);
            *count = i + 1;
        } else if (i < *count && is_removed(status))
            self->vanished = true;
        else if (i < *count && status != SLUICE_OK)
            good = local__await(self->store, &answers[i]);
        struct stored_labels labels;
        if (i < *count && choices[i] == SEND && status == SLUICE_OK)
            good = corrections__retarget(self->store, &object, &labels) && good;
        if (i < *count && choices[i] == SEND && status == SLUICE_OK)
            add_value(self, &object, self->reinstated[i]);
        else if (i < *count && choices[i] == WITHDRAW)
            corrections__add_withdrawal(self->records, &object, self->ranges[i], strlen(self->end->prefix));
        else if (i < *count && choices[i] != SKIP)
            add_name(self, &object);
        sluice_answer_free(answers[i]);
    }
    return good;
}

static bool add_chunk(struct reader *self, const struct sluice_object *object)
{
    struct position *at = self->at;
    uint64_t identity = object->time_ns ^ crc32c(object->key, object->key_size);
    uint64_t offset = at->large == identity && at->offset < object->size ? at->offset : 0;
    uint64_t size = MIN(SLUICE_CHUNK_BYTES, object->size - offset);
    const struct sluice_call call = local__call(self->store);
    struct sluice_answer *answer = NULL;
    sluice_large_read(self->store->client, &call, object, offset, size, LOCAL_KEEP(answer));
    const bool good = local__await(self->store, &answer), lost = sluice__value_lost(answer);
    if (good) {
        struct sluice_object chunk = answer->objects[0];
        chunk.late = object->late;
        page_add_record(self->records, &chunk, strlen(self->end->prefix));
    }
    sluice_answer_free(answer);
    if (lost) {
        take_lost(self, object);
        add_name(self, object);
        pass(self, object);
        return true;
    }
    self->page->large_size = object->size;
    self->page->large_offset = offset;
    at->large = identity;
    at->offset = offset + size;
    if (at->offset == object->size)
        pass(self, object);
    return good;
}

static bool take(struct reader *self, const struct sluice_answer *scanned)
{
    const struct sluice_object *objects = scanned->objects;
    enum choice choices[LOCAL_BATCH] = {SKIP};
    const uint64_t end = scan_end(self);
    size_t count = 0;
    self->vanished = false;
    take_gaps(self, scanned);
    while (count < scanned->object_count && (self->at->cut != 0 || place_of(&objects[count]) <= self->until))
        count++;
    if (!choose(self, objects, count, choices))
        return false;
    size_t taken = fit(self, objects, count, choices);
    if (!add_records(self, objects, &taken, choices) || (self->vanished && !look_for_gaps(self)))
        return false;
    if (taken > 0)
        pass(self, &objects[taken - 1]);
    self->scanned += taken;
    if (self->at->cut == 0 && self->at->relist != 0 && self->at->relist < self->at->time) /* found by look_for_gaps */
        self->until = self->at->relist = self->at->time;
    if (self->full)
        return self->count > 0 || add_chunk(self, &objects[taken]);
    if (scanned->cursor == NULL && end < self->until) {
        self->span_ns *= SPAN_FACTOR;
    } else if (scanned->cursor == NULL || count < scanned->object_count) {
        self->full = true;
        self->page->more = false;
        pass_end(self);
    }
    return true;
}

/* A backdated version in a listing stands for its key's current value. The target may have that reading already, so it
 * gets it as a reinstatement. */
static bool take_listing(struct reader *self, const struct sluice_answer *scanned)
{
    struct sluice_answer *answers[LOCAL_BATCH] = {NULL}, resolved = *scanned;
    struct sluice_object *objects = calloc(scanned->object_count + 1, sizeof(*objects));
    bool asked[LOCAL_BATCH] = {false}, good = true;
    if (objects == NULL)
        return local__no_memory(self->store);
    for (size_t i = 0; i < resolved.object_count; i++) {
        objects[i] = scanned->objects[i];
        asked[i] = !objects[i].deleted && labels_backdated(objects[i].labels, objects[i].labels_size);
        const struct sluice_get get = {.at_ns = MAX(objects[i].time_ns, self->at->cut), .head = true};
        if (asked[i])
            local__get(self->store, &objects[i], get, &answers[i]);
    }
    for (size_t i = 0; i < resolved.object_count; i++) {
        if (!asked[i])
            continue;
        sluice_await(self->store->client, &answers[i]);
        const enum sluice_status status = answers[i]->status;
        if (status == SLUICE_OK && answers[i]->objects->large == NULL)
            self->reinstated[i] = objects[i].time_ns;
        if (status == SLUICE_OK || status == SLUICE_DELETED)
            objects[i] = answers[i]->objects[0];
        else if (!is_removed(status))
            good = local__await(self->store, &answers[i]) && good;
    }
    resolved.objects = objects;
    good = good && take(self, &resolved);
    for (size_t i = 0; i < resolved.object_count; i++) {
        self->reinstated[i] = 0;
        sluice_answer_free(answers[i]);
    }
    free(objects);
    return good;
}

/* The mirror begins with a listing or continues with one after a scan found its time gone. Retention keeps moving
 * while the mirror is at its limit, so each further attempt leaves a wider margin. */
static bool skip_to_listing(struct reader *self)
{
    struct position *at = self->at;
    uint64_t whole, closed = position_closed(at), overtaken = at->overtaken;
    if (!read_bounds(self, &whole))
        return false;
    whole = MIN(MAX(whole, MAX(at->cut, closed + 1)), self->now);
    uint64_t cut = overtaken == 0 ? whole : overtaken == 1 ? whole + (self->now - whole) / 8 : self->now;
    if (closed == 0 && self->settings->no_history)
        cut = self->now;
    *at = (struct position){
        .time = closed, .cut = cut, .history = at->history, .relist = at->relist, .overtaken = overtaken + 1};
    self->page->gap = cut;
    return true;
}

static bool scan_and_take(struct reader *self, uint32_t limit)
{
    struct sluice_answer *answer = NULL;
    bool good;
    if (scan(self, limit, &answer)) {
        good = (self->at->cut != 0 ? take_listing : take)(self, answer);
    } else {
        bool lost = answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST;
        good = lost && (self->scanned > 0 || skip_to_listing(self));
        self->full = true;
    }
    sluice_answer_free(answer);
    return good;
}

/* If the nodes are too slow for this scan, the page ends before it. */
static bool extend(struct reader *self)
{
    const struct page before = *self->page;
    const size_t size = self->records->out.size;
    /* The nodes read whole log entries, so ask for little more than will fit. */
    const uint64_t room = self->budget - MIN(self->used, self->budget);
    if (scan_and_take(self, (uint32_t)MIN(LOCAL_BATCH, 2 + room * self->scanned / (self->used + 1))))
        return true;
    *self->page = before;
    self->records->out.size = size;
    self->full = true;
    return self->store->status == SLUICE_DEADLINE || self->store->status == SLUICE_OUTCOME_UNKNOWN;
}

/* Each page costs several round trips and syncs. With a fixed time for scans, slow nodes would shrink every page to its
 * small first scan, and the mirror would fall ever further behind. */
static bool fill(struct reader *self, uint64_t began_ns)
{
    bool good = true;
    while (good && !self->full && self->scanned == 0)
        good = local__has_time(self->store) && scan_and_take(self, SCAN_FIRST);
    const uint64_t first_ns = clock_monotonic_ns() - began_ns;
    self->store->deadline_ns = self->deadline_ns;
    const uint64_t end_ns = MIN(began_ns + MAX(SCAN_NS, SCAN_FACTOR * first_ns), self->deadline_ns);
    while (good && !self->full && clock_monotonic_ns() < end_ns && local__has_time(self->store))
        good = extend(self);
    return good;
}

bool source__may_send(struct local_store *store, const json_t *target)
{
    return member_flag(target, "takes_all_marks") || local__fail(store, SLUICE_INVALID, MIRROR_TOO_OLD);
}

bool source__read(struct local_store *store, const struct map_mirror *end, const struct settings *settings,
                  size_t budget, struct page *page, struct emit *records)
{
    struct position *at = &page->to;
    struct reader self = {.store = store,
                          .end = end,
                          .settings = settings,
                          .page = page,
                          .at = at,
                          .records = records,
                          .deadline_ns = store->deadline_ns,
                          .span_ns = SPAN_FIRST_NS,
                          .budget = MIN(budget, PAGE_BYTES_MAX)};
    const uint64_t began_ns = clock_monotonic_ns();
    uint64_t history = local__history(store, end);
    const struct position before = *at;
    bool starts = at->history == 0;
    bool changed = starts ? !settings->no_history && (history & HISTORY_WHOLE) == 0 : at->history != history;
    if (!watermark__read(store, end, settings->wanted, page) || !read_bounds(&self, NULL) ||
        !local__has_end(store, end))
        return false;
    if (self.now < at->time) {
        /* Each shard has its own clock, and a new one may not have heard of the time that was closed. */
        store->after_ns = at->time;
        bool good = read_bounds(&self, NULL);
        store->after_ns = 0;
        if (!good)
            return local__fail(store, store->status, "the source has not reached the mirror's time: %s", store->why);
    }
    self.until = self.now - (settings->every_ns != 0 ? self.now % settings->every_ns : 0);
    self.until = at->relist != 0 ? MIN(self.until, at->relist) : self.until;
    at->history = history;
    page->more = true;
    if (!(changed                          ? take_change(&self)
          : starts && settings->no_history ? skip_to_listing(&self)
                                           : fill(&self, began_ns)))
        return false;
    page->more |= page->gap != 0; /* a push drops a page that has nothing to say */
    page->records = (struct slice){records->out.data, records->out.size};
    if (history != local__history(store, end))
        return local__fail(store, SLUICE_UNAVAILABLE, "a pool of the source was lost or removed during the read");
    if (page->more && position_equal(at, &before)) /* such pages would pass for progress in the status */
        return local__fail(store, SLUICE_INTERNAL, "the source cannot read past its position in the history");
    return !records->failed || local__no_memory(store);
}
