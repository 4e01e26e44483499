/* What happened under a prefix, over all shards, in the order of time: a merge of each shard's runs. A shard has two,
 * for what a restore brought stands in its log later than its times say. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "client/admin/retained.h"
#include "client/objects/gaps__.h"
#include "client/objects/objects__.h"
#include "client/objects/range.h"
#include "client/objects/reads.h"
#include "protocol/map/shared_pools.h"
#include "protocol/stored_type.h"

#define LIMIT_DEFAULT 1000u
#define LIMIT_MAX     10000u
#define SHARE_EXTRA   64u
#define BYTES_MAX     (8u << 20) /* of one answer; the rest is another page */

/* The place of a version in the stream, and the stream's end. */
struct range_token {
    uint64_t to;
    uint64_t time;
    uint64_t revision;
    uint32_t shard;
    uint16_t operation;
    uint16_t restored;
};
_Static_assert(sizeof(struct range_token) == 32, "users keep it");
_Static_assert(TOKEN_TEXT_BYTES(sizeof(struct range_token)) <= SLUICE_RANGE_CURSOR_BYTES, "a cursor has room");
#define UNCHECKED 2u /* in a cursor's `restored`: its maker could not know the history */
#define WITH_GAPS 4u /* there, and in an object's `ranged`: the range continues past gaps */

struct range_cursor {
    struct range_token place;
    struct history_stamp history; /* left out where it is zero */
};
_Static_assert(TOKEN_TEXT_BYTES(sizeof(struct range_cursor)) <= SLUICE_RANGE_POSITION_BYTES, "a cursor has room");

struct range_job;
struct run {
    struct range_job *range;
    struct ask ask;
    struct query *query;
    struct sluice_value *page;
    size_t page_size, offset;
    struct wire_record_view view; /* the next record, where `has` */
    bool has, more, fetching;
};

struct range_job {
    struct job job;
    struct cut cut;
    struct pages pages;
    char *prefix, *filter;
    size_t prefix_size, filter_size;
    uint32_t *shards;
    size_t shard_count;
    struct run *runs; /* up to two for each shard */
    size_t run_count;
    uint64_t step_ns; /* that each step may take */
    uint64_t from, to;
    struct range_token last; /* what was given before; time 0: nothing */
    uint32_t limit, pool;
    struct read_cut seen; /* until 0: everything */
    struct range_filter where;
    struct gaps gaps;
    bool with_gaps, with_lost;
    bool names_shared; /* a shared pool's gap has its own name, not its host's */
    bool strict;       /* without `with_gaps`, it also fails where a volatile shard has lost its memory */
    bool open, values, skips_purged_later, with_held, hides_delayed;
    uint64_t tags_from;           /* see sluice__site_range */
    bool checked;                 /* it resumes from a cursor whose history must still hold */
    struct history_stamp history; /* of that cursor */
};

static void runs_free(struct range_job *self)
{
    for (size_t i = 0; i < self->run_count; i++) {
        ask__cancel(&self->runs[i].ask);
        sluice_value_unref(self->runs[i].page);
        free(self->runs[i].query);
    }
    free(self->runs);
    self->runs = NULL;
    self->run_count = 0;
}

static void range_deinit(struct job *job)
{
    struct range_job *self = (struct range_job *)job;
    cut__deinit(&self->cut);
    runs_free(self);
    pages__free(&self->pages);
    gaps__free(&self->gaps);
    free(self->shards);
    free(self->prefix);
    free(self->filter);
}

/* --- The order --- */

static struct range_token place(const struct wire_record *record, uint64_t to)
{
    return (struct range_token){.to = to,
                                .time =
                                    (record->flags & WIRE_RECORD_UNORDERED) != 0 ? RANGE_UNORDERED_TIME : record->time,
                                .revision = record->revision,
                                .shard = record->shard,
                                .operation = (uint16_t)record->operation,
                                .restored = (record->flags & WIRE_RECORD_RESTORED) != 0};
}

static int compare(const struct range_token *a, const struct range_token *b)
{
    if (a->time != b->time)
        return a->time < b->time ? -1 : 1;
    if (a->shard != b->shard)
        return a->shard < b->shard ? -1 : 1;
    if (a->restored != b->restored)
        return a->restored < b->restored ? -1 : 1;
    if (a->revision != b->revision)
        return a->revision < b->revision ? -1 : 1;
    return (a->operation > b->operation) - (a->operation < b->operation);
}

static struct range_token place_of(const struct sluice_object *object, uint64_t to)
{
    return (struct range_token){.to = to,
                                .time =
                                    (object->ranged & RANGE_UNORDERED) != 0 ? RANGE_UNORDERED_TIME : object->time_ns,
                                .revision = object->revision,
                                .shard = object->shard,
                                .operation = (uint16_t)object->operation,
                                .restored = (uint16_t)(object->restored | (object->ranged & WITH_GAPS))};
}

void sluice_range_position(const struct sluice_client *client, const struct sluice_object *object, uint64_t to_ns,
                           char out[SLUICE_RANGE_POSITION_BYTES])
{
    const struct range_cursor cursor = {place_of(object, to_ns), history__stamp(client->map)};
    token__encode(TOKEN_RANGE, &cursor, cursor.history.changed != 0 ? sizeof(cursor) : sizeof(cursor.place), out);
}

void sluice_range_cursor(const struct sluice_object *object, uint64_t to_ns, char out[SLUICE_RANGE_CURSOR_BYTES])
{
    struct range_token token = place_of(object, to_ns);
    token.restored |= UNCHECKED;
    token__encode(TOKEN_RANGE, &token, sizeof(token), out);
}

static bool read_cursor(struct range_job *self, const char *text)
{
    struct range_cursor cursor = {0};
    size_t size;
    if (!token__read(TOKEN_RANGE, text, &cursor, sizeof(cursor), &size) ||
        (size != sizeof(cursor) && size != sizeof(cursor.place)))
        return false;
    self->checked = (cursor.place.restored & UNCHECKED) == 0;
    self->with_gaps |= (cursor.place.restored & WITH_GAPS) != 0;
    self->history = cursor.history;
    self->last = cursor.place;
    self->last.restored &= 1;
    self->to = self->last.to;
    return self->last.time != 0 && self->last.to >= self->last.time;
}

/* --- Runs --- */

static void fetch(struct run *run)
{
    run->has = false;
    run->fetching = true;
    run->ask.deadline_ns = clock_monotonic_ns() + run->range->step_ns;
    ask__start(&run->ask);
}

/* The next record of the page that was not given before. False: malformed. */
static bool read_record(struct run *run)
{
    struct range_job *self = run->range;
    for (;;) {
        int last = wire_record_next(sluice_value_data(run->page), run->page_size, &run->offset, &run->view);
        run->has = last == 1;
        if (last != 1)
            return last == 0;
        run->query->range.operation =
            run->view.record->revision == run->query->range.revision ? (uint16_t)(run->view.record->operation + 1) : 0;
        const struct range_token here = place(run->view.record, self->to);
        if ((self->last.time == 0 || compare(&here, &self->last) > 0) &&
            range_filter_has_time(&self->where, run->view.record->object_time))
            return true;
    }
}

static bool ready(const struct range_job *self)
{
    for (size_t i = 0; i < self->run_count; i++)
        if (self->runs[i].fetching)
            return false;
    return true;
}

static void merge(struct range_job *self);
static void start(struct range_job *self);

/* A node reveals lost memory only as a gap. It refuses the other gaps itself, with their reasons, if not asked for
 * them. */
static void refuse_gap(struct run *run, const struct sluice_gap *gap)
{
    struct job *job = &run->range->job;
    if (gap->cause == SLUICE_GAP_MEMORY) {
        const struct reply lost = {
            .detail =
                "a volatile shard has lost its memory since the start of this range; begin later, or ask for gaps"};
        job__fail(job, SLUICE_EPOCH_LOST, gaps__refusal(&run->ask, &lost, job->detail));
        return;
    }
    run->query->with_gaps = false;
    fetch(run);
}

static void page_came(struct ask *ask, const struct reply *reply)
{
    struct run *run = ask->owner;
    struct range_job *self = run->range;
    run->fetching = false;
    sluice_value_unref(run->page);
    run->page = NULL;
    if (reply->status == SLUICE_GONE && reply->header != NULL && self->open && !self->with_gaps &&
        reply->header->after >= self->from) {
        /* Nobody said from where on: from where nothing is missing. */
        self->from = reply->header->after + 1;
        runs_free(self);
        pages__free(&self->pages); /* or the answer would have a gap, and some versions twice */
        start(self);
        return;
    }
    if (reply->status == SLUICE_GONE) {
        job__fail(&self->job, SLUICE_GONE, gaps__refusal(ask, reply, self->job.detail));
        return;
    }
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
        return;
    }
    struct sluice_gap gap;
    const bool has_gap = gaps__read(self->job.client, reply, &gap);
    if (has_gap && !self->with_gaps) {
        refuse_gap(run, &gap);
        return;
    }
    run->more = (reply->flags & WIRE_FLAG_MORE) != 0;
    run->query->range.revision = reply->header->after;
    run->query->range.operation = 0;
    run->query->limit = MAX(run->query->limit, (self->limit - (uint32_t)self->pages.object_count) / 2);
    if (reply->body_size > 0) {
        run->page = sluice_value_create((uint32_t)reply->body_size);
        const struct slice page = {run->page == NULL ? NULL : sluice_value_data(run->page), reply->body_size};
        if (run->page != NULL)
            memcpy(sluice_value_data(run->page), reply->body, reply->body_size);
        if (run->page == NULL || !gaps__take(&self->gaps, self->job.client, page, &run->offset)) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
            return;
        }
        run->page_size = reply->body_size;
        if (!read_record(run)) {
            job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
            return;
        }
    }
    for (size_t i = 0; i < self->run_count; i++) /* large values come one after the other */
        ask__allow(&self->runs[i].ask, clock_monotonic_ns() + self->step_ns);
    if (!run->has && run->more)
        fetch(run);
    else if (ready(self))
        merge(self);
}

static struct run *first_run(struct range_job *self)
{
    struct run *first = NULL;
    struct range_token least = {0};
    for (size_t i = 0; i < self->run_count; i++) {
        struct run *run = &self->runs[i];
        if (!run->has)
            continue;
        const struct range_token here = place(run->view.record, self->to);
        if (first == NULL || compare(&here, &least) < 0) {
            first = run;
            least = here;
        }
    }
    return first;
}

static void answer(struct range_job *self, bool more)
{
    char cursor[SLUICE_RANGE_POSITION_BYTES];
    uint64_t from = self->from;
    for (size_t i = 0; i < self->gaps.count; i++)
        from = self->gaps.items[i].until_ns < from ? from : self->gaps.items[i].until_ns + 1;
    if (more)
        sluice_range_position(self->job.client, &self->pages.objects[self->pages.object_count - 1], self->to, cursor);
    const struct sluice_answer answer = {
        .status = SLUICE_OK,
        .detail = sluice_status_text(SLUICE_OK),
        .objects = self->pages.objects,
        .object_count = self->pages.object_count,
        .at_ns = self->to,
        .from_ns = from,
        .gaps = self->gaps.items,
        .gap_count = self->gaps.count,
        .cursor = more ? cursor : NULL,
        .durable = true,
    };
    job__answer(&self->job, &answer);
}

static void merge(struct range_job *self)
{
    while (ready(self)) {
        struct run *run = first_run(self);
        bool full = self->pages.object_count >= self->limit || self->pages.bytes >= BYTES_MAX;
        if (run == NULL || full) {
            answer(self, run != NULL);
            return;
        }
        struct sluice_object object;
        record__object(&run->view, self->values, run->page, &object);
        if (self->tags_from != 0)
            record__show_purge(&run->view, &object);
        object.ranged =
            (uint8_t)((self->with_gaps ? WITH_GAPS : 0) |
                      ((run->view.record->flags & WIRE_RECORD_UNORDERED) != 0 ? RANGE_UNORDERED : 0) |
                      ((run->view.record->flags & WIRE_RECORD_HELD) != 0 ? RANGE_HELD : 0) |
                      ((run->view.record->flags & WIRE_RECORD_DELAYED) != 0 && !self->hides_delayed ? RANGE_DELAYED
                                                                                                    : 0));
        if ((!pages__holds(&self->pages, run->page) && !pages__hold(&self->pages, run->page)) ||
            !pages__add(&self->pages, &object)) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
            return;
        }
        if (!read_record(run)) {
            job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
            return;
        }
        if (!run->has && run->more)
            fetch(run);
    }
}

/* --- Starting --- */

/* Versions from a restored cut are ordered by shard and revision. The end of the restore bounds the search for them. */
static void include_unordered(const struct range_job *self, struct query *query, uint32_t shard)
{
    const struct map_history *history = &self->job.client->map->history;
    if (query->time_from > RANGE_UNORDERED_TIME || shard < self->last.shard)
        return;
    query->range.unordered = true;
    query->range.unordered_until =
        history->cause == MAP_HISTORY_RESTORED && history->restore.current[0] == '\0' ? history->id : UINT64_MAX;
    query->range.revision = shard == self->last.shard ? self->last.revision : 0;
}

static bool run_init(struct range_job *self, struct run *run, uint32_t shard, bool restored)
{
    run->range = self;
    run->query = query_dup(
        &(struct query){.kind = QUERY_RANGE,
                        .key = {self->prefix, self->prefix_size},
                        .labels = {self->filter, self->filter_size},
                        .timed = true,
                        .at = self->to,
                        .time_from = MAX(self->last.time, self->from),
                        .time_to = self->to,
                        .values = self->values,
                        .skips_purged = self->job.skips_purged,
                        .with_gaps = self->with_gaps || self->strict,
                        /* What a shard sends beyond the end of the merged page is read again for the next one. */
                        .limit = MIN(self->limit / (uint32_t)self->shard_count + SHARE_EXTRA, self->limit + 1),
                        .range = {.filter = self->where,
                                  .restored = restored,
                                  .skips_purged_later = self->skips_purged_later,
                                  .with_held = self->with_held,
                                  .names_shared = self->names_shared,
                                  .detail = range_detail_of(self->tags_from)}});
    if (run->query == NULL)
        return false;
    if (self->with_gaps && restored && !range_filter_is_exact(&self->where))
        include_unordered(self, run->query, shard);
    if (self->seen.until != 0)
        query__cut(run->query, &self->seen);
    job__ask_shard(&self->job, &run->ask, run->query, shard, page_came);
    run->ask.flags |= self->with_lost ? WIRE_FLAG_LOST : 0;
    run->ask.owner = run;
    return true;
}

static void start(struct range_job *self)
{
    /* After its time, a cut shows only its origin's versions, and a new origin has no restored ones. */
    const uint64_t restored = self->job.client->map->history.restore.until_ns;
    const size_t each = self->seen.until != 0 && self->from > MAX(self->seen.time, restored) ? 1 : 2;
    self->runs = calloc(self->shard_count * each, sizeof(*self->runs));
    bool good = self->runs != NULL;
    for (size_t i = 0; good && i < self->shard_count * each; i++) {
        good = run_init(self, &self->runs[i], self->shards[i / each], i % each == 1);
        self->run_count = i + 1;
    }
    if (!good) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    for (size_t i = 0; i < self->run_count; i++)
        fetch(&self->runs[i]);
}

static void go(struct job *job);

static void cut_known(struct cut *cut, const struct reply *failed)
{
    struct range_job *self = LIST__OF(cut, struct range_job, cut);
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
        return;
    }
    if (cut__outdated_shards(cut, &self->shards, &self->shard_count)) {
        go(&self->job);
        return;
    }
    self->to = cut->time;
    start(self);
}

static bool choose_shards(struct range_job *self)
{
    const struct sluice_client *client = self->job.client;
    if (!route__shards_of_pool(client, self->pool, self->prefix, self->prefix_size, &self->shards, &self->shard_count))
        return false;
    const struct route *own =
        range_filter_is_exact(&self->where) ? route__of_key(client, self->prefix, self->prefix_size) : NULL;
    for (size_t i = 0; own != NULL && i < self->shard_count; i++)
        if (route__find(client, self->shards[i]) == own) {
            self->shards[0] = self->shards[i];
            self->shard_count = 1;
        }
    return true;
}

static void go(struct job *job)
{
    struct range_job *self = (struct range_job *)job;
    char detail[HISTORY_DETAIL_BYTES];
    const struct history_scope scope = {.text = self->pool == 0 ? self->prefix : NULL, .size = self->prefix_size};
    if (self->checked && !history__continues(job->client->map, self->history, self->to, scope, detail))
        job__refuse(job, SLUICE_GONE, "%s", detail);
    else if (!choose_shards(self))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
    else if (self->shard_count == 0)
        job__refuse(job, SLUICE_UNAVAILABLE, "no live pool can hold such keys; try again");
    else if (self->to != 0)
        start(self);
    else if (!cut__start(&self->cut, job->client, self->shards, self->shard_count, job->after, job->deadline_ns,
                         cut_known))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
}

static void range_begin(struct range_job *self, const struct sluice_range *request, const struct read_cut *cut)
{
    const char *why = query__prefix_error(request->prefix, request->prefix_size);
    if (why == NULL)
        why = sluice_label_filter_error(request->label_filter, request->label_filter_size);
    if (why == NULL && !range_filter_has_time(&self->where, self->where.object_from))
        why = "the earliest event time is after the latest one";
    if (why == NULL && range_filter_is_exact(&self->where) && request->prefix_size == 0)
        why = "exact needs a key as the prefix";
    if (why != NULL) {
        job__refuse(&self->job, SLUICE_INVALID, "%s", why);
        return;
    }
    self->prefix = text__dup(request->prefix, request->prefix_size);
    self->filter_size = request->label_filter_size;
    if (self->filter_size > 0)
        self->filter = text__dup(request->label_filter, self->filter_size);
    if (self->prefix == NULL || (self->filter_size > 0 && self->filter == NULL)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    self->prefix_size = request->prefix_size;
    self->from = request->time_from_ns;
    self->to = request->time_to_ns;
    self->open = request->time_from_ns == 0 && request->cursor == NULL;
    self->with_gaps = request->gaps || (self->open && !self->job.skips_purged && cut->until == 0);
    self->with_lost = request->gaps || request->truncate;
    self->values = request->values;
    self->job.whole_values = request->values && !request->truncate;
    self->pool = request->pool;
    self->seen = *cut;
    self->limit = request->limit == 0 ? LIMIT_DEFAULT : request->limit > LIMIT_MAX ? LIMIT_MAX : request->limit;
    self->step_ns = job__left_ns(&self->job);
    if (request->cursor != NULL && !read_cursor(self, request->cursor)) {
        job__refuse(&self->job, SLUICE_INVALID, "the cursor does not belong to a range; begin again without one");
        return;
    }
    job__when_mapped(&self->job, NULL, go);
}

void sluice_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->strict = true;
    range_begin(self, request, &(struct read_cut){0});
}

void sluice__range_where(struct sluice_client *client, const struct sluice_range *request,
                         const struct range_filter *filter, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->strict = true;
    self->where = *filter;
    self->where.flags |= request->prefix_size == 0 ? RANGE_FILTER_READINGS : 0;
    range_begin(self, request, &(struct read_cut){0});
}

void sluice__range_in(struct sluice_client *client, const struct sluice_range *request, const struct read_cut *cut,
                      sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->names_shared = true;
    self->where.flags = request->prefix_size == 0 ? RANGE_FILTER_READINGS : 0;
    range_begin(self, request, cut);
}

void sluice_backup_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->job.skips_purged = true;
    range_begin(self, request, &(struct read_cut){0});
}

void sluice__backup_gaps(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->job.skips_purged = self->names_shared = self->gaps.names_removed = true;
    range_begin(self, request, &(struct read_cut){0});
}

void sluice__site_range(struct sluice_client *client, const struct sluice_range *request, bool incremental,
                        uint64_t tags_from, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->job.skips_purged = !incremental;
    self->job.has_tags = tags_from != 0;
    self->tags_from = tags_from;
    self->with_held = true;
    range_begin(self, request, &(struct read_cut){0});
}

void sluice__stored_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->with_held = self->hides_delayed = true;
    range_begin(self, request, &(struct read_cut){0});
}

void sluice__mirror_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    struct range_job *self = job__create(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return;
    self->job.skips_purged = self->skips_purged_later = true;
    range_begin(self, request, &(struct read_cut){0});
}

struct job *range__start(struct sluice_client *client, const struct sluice_range *request, const struct read_cut *cut,
                         sluice_done done, void *arg)
{
    struct range_job *self = job__create_inner(client, sizeof(*self), &request->call, done, arg, range_deinit);
    if (self == NULL)
        return NULL;
    self->job.skips_purged = true;
    range_begin(self, request, cut);
    return &self->job;
}
