/* A page of aggregates or columns: the slices that the shards scan, key after key. */
#include "client/objects/series.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/level.h"
#include "client/objects/objects__.h"
#include "client/objects/state_times.h"
#include "client/objects/steps.h"
#include "core/base/calendar.h"
#include "core/base/crc.h"
#include "core/base/detections.h"
#include "protocol/series/series.h"
#include "protocol/series/table.h"

#define STEPS_DEFAULT 1000U
#define PAGE_BYTES    (1U << 20)
#define PAGE_KEYS     256U
#define RESTARTS_MAX  3U

/* The cursor. Only that of a prefix includes the key, and only that of a request with options the tail and the counter.
 * A request for states appends its struct state_times. */
struct progress {
    struct series_counter counter;
    struct series_tail tail;
    struct series_position position;
    struct history_stamp history;
    uint64_t at, epoch;
    uint32_t request_crc;
    uint16_t key_size;
    uint8_t scanning;   /* 0: the key is finished */
    uint8_t incomplete; /* its start has been removed */
    char key[WIRE_KEY_BYTES_MAX];
};
_Static_assert(offsetof(struct progress, key) == offsetof(struct progress, position) + 144, "users keep it");

struct sent {
    struct series_request request;
    struct series_tail tail;
    struct series_counter counter;
};

struct series_job {
    struct job job;
    struct ask ask;
    struct cut clock;
    struct job *listing; /* NULL: none is under way */
    struct query query;
    char key[WIRE_KEY_BYTES_MAX]; /* of the query, as is `sent` */
    struct sent sent;
    struct sluice_series wanted; /* its key is the job's name, and its other pointers are stale */
    struct series_request request;
    struct step_options options;
    size_t tail_size;    /* 0 without options */
    size_t counter_size; /* 0 without increases */
    struct read_cut cut; /* a lambda's; otherwise it hides nothing */
    struct progress progress;
    struct state_times states;
    struct bytes keys; /* of the listing, each with a NUL */
    size_t next_key;
    struct bytes data; /* of the current key */
    struct pages results;
    uint64_t until_ns;
    uint32_t left, taken; /* steps or rows: for this page before the current key, and of that key */
    uint32_t restarts_left;
    bool resumes, listed, more_keys, fixed;
};

static void series_deinit(struct job *job)
{
    struct series_job *self = (struct series_job *)job;
    if (self->listing != NULL)
        self->listing->done = job__nothing;
    ask__cancel(&self->ask);
    cut__deinit(&self->clock);
    pages__free(&self->results);
    bytes_free(&self->keys);
    bytes_free(&self->data);
}

static void no_memory(struct series_job *self)
{
    job__refuse(&self->job, SLUICE_MEMORY, "no memory for the response");
}

static char *cursor_start(struct series_job *self)
{
    return (char *)&self->progress + offsetof(struct progress, position) - self->tail_size - self->counter_size;
}

static size_t cursor_size(const struct series_job *self, size_t key_size)
{
    return offsetof(struct progress, key) - offsetof(struct progress, position) + self->tail_size + self->counter_size +
           (self->wanted.prefix ? key_size : 0);
}

static uint32_t request_crc(const struct series_job *self);

static void answer(struct series_job *self, bool more)
{
    char raw[sizeof(self->progress) + sizeof(self->states)], cursor[TOKEN_TEXT_BYTES(sizeof(raw))];
    self->progress.request_crc = request_crc(self);
    char *end = mempcpy(raw, cursor_start(self), cursor_size(self, self->progress.key_size));
    end = mempcpy(end, &self->states, self->options.states ? state_times__size(&self->states) : 0);
    token__encode(TOKEN_SERIES, raw, (size_t)(end - raw), cursor);
    job__answer(&self->job, &(struct sluice_answer){.status = SLUICE_OK,
                                                    .detail = sluice_status_text(SLUICE_OK),
                                                    .objects = self->results.objects,
                                                    .object_count = self->results.object_count,
                                                    .at_ns = self->progress.at,
                                                    .cursor = more ? cursor : NULL,
                                                    .durable = true,
                                                    .fixed = self->fixed && !self->wanted.prefix});
}

/* --- One key --- */

static void append_request(struct series_job *self)
{
    struct sent after = {self->request, self->progress.tail, self->progress.counter};
    after.counter.counter.resets = (uint8_t)self->options.resets;
    after.counter.to_ns = self->query.time_to;
    if (self->counter_size != 0 && self->query.time_to < INT64_MAX)
        self->query.time_to++;
    after.request.position = self->progress.position;
    after.tail.reports_increase = self->options.increase;
    after.tail.until_ns = UINT64_MAX;
    if (self->options.find_run != NULL && !self->options.states) {
        const struct step_run run = self->options.find_run(&self->options.calendar, MIN(after.tail.run_ns, INT64_MAX));
        after.request.step_ns = run.step_ns;
        after.request.origin_ns = after.tail.until_ns = run.until_ns;
    }
    self->sent = after;
    self->query.series.request =
        (struct slice){&self->sent, sizeof(after.request) + self->tail_size + self->counter_size};
}

static void ask_slice(struct series_job *self)
{
    const struct progress *progress = &self->progress;
    const struct sluice_series *wanted = &self->wanted;
    self->query =
        (struct query){.kind = QUERY_SERIES,
                       .key = {memcpy(self->key, progress->key, progress->key_size), progress->key_size},
                       .timed = true,
                       .by_event_time = wanted->by_object_time,
                       .limit = self->left - self->taken,
                       .time_from = progress->incomplete != 0 ? 0 : wanted->time_from_ns,
                       .time_to = wanted->time_to_ns == 0 ? UINT64_MAX : wanted->time_to_ns,
                       .at = MIN(progress->at, self->cut.until),
                       .cut = {.applies = true, .time = MIN(progress->at, self->cut.time), .origin = self->cut.origin}};
    self->ask.key_size = progress->key_size;
    append_request(self);
    ask__start(&self->ask);
}

static void set_key(struct progress *progress, const char *key)
{
    progress->key_size = (uint16_t)strlen(key);
    memcpy(progress->key, key, progress->key_size);
}

static void scan_from_start(struct series_job *self)
{
    const struct series_position last = self->progress.position;
    self->progress.position =
        (struct series_position){.writes = last.writes, .short_slices = last.short_slices, .eager = last.eager};
    self->progress.tail = (struct series_tail){.run_ns = self->wanted.time_from_ns};
    self->progress.counter = (struct series_counter){0};
    if (self->options.increase && self->wanted.time_from_ns > 0)
        self->progress.tail.lookback = SERIES_LOOKBACK_DUE;
    if (self->options.states && self->wanted.time_from_ns > 0 && self->progress.incomplete == 0)
        self->progress.tail.lookback = SERIES_LOOKBACK_RUNNING;
    self->states = (struct state_times){0};
    self->data.size = 0;
    self->taken = 0;
    ask_slice(self);
}

static void begin_key(struct series_job *self, const char *key)
{
    set_key(&self->progress, key);
    self->progress.scanning = 1;
    self->progress.incomplete = 0;
    self->restarts_left = RESTARTS_MAX;
    scan_from_start(self);
}

/* Retention has passed the start, or has overtaken a scan of which the caller has seen nothing yet. */
static bool restart(struct series_job *self, enum sluice_status status)
{
    if ((status != SLUICE_GONE && status != SLUICE_EPOCH_LOST) || self->restarts_left == 0)
        return false;
    if (self->progress.position.version == 0) {
        if (!self->wanted.gaps)
            return false;
        self->progress.incomplete = 1;
    }
    self->restarts_left--;
    scan_from_start(self);
    return true;
}

static bool keep_result(struct series_job *self)
{
    const size_t size = self->data.size, key_size = self->progress.key_size;
    if (size == 0 && self->progress.incomplete == 0)
        return true;
    struct sluice_value *value = sluice_value_create((uint32_t)(size + key_size));
    const bool held = value != NULL && pages__hold(&self->results, value);
    sluice_value_unref(value);
    if (!held)
        return false;
    uint8_t *data = sluice_value_data(value);
    if (size > 0)
        memcpy(data, self->data.data, size);
    self->left -= self->taken;
    return pages__add(&self->results, &(struct sluice_object){.key = memcpy(data + size, self->progress.key, key_size),
                                                              .key_size = key_size,
                                                              .content_type = "",
                                                              .data = data,
                                                              .data_size = size,
                                                              .size = size,
                                                              .value = value,
                                                              .lost = self->progress.incomplete != 0});
}

/* AGAIN: the page is full, and the next one reads this slice again. */
static enum sluice_status take_states(struct series_job *self, struct slice records, bool is_last)
{
    const uint64_t to_ns = self->wanted.time_to_ns != 0 ? self->wanted.time_to_ns : UINT64_MAX;
    struct state_page page = {.series = &self->wanted,
                              .options = &self->options,
                              .out = &self->data,
                              .bytes_max = PAGE_BYTES - MIN(self->results.bytes, PAGE_BYTES),
                              .steps_left = self->left - self->taken};
    enum sluice_status status = state_times__add(&self->states, &page, records);
    if (status == SLUICE_OK && is_last)
        status = state_times__finish(&self->states, &page, MIN(to_ns, self->progress.at));
    self->taken = self->left - page.steps_left;
    return status;
}

static enum sluice_status take_slice(struct series_job *self, const struct reply *reply)
{
    struct table_head head = {0};
    const size_t state_size = sizeof(struct series_position) + self->tail_size + self->counter_size;
    const size_t step_size = series_step_size(self->options.increase);
    if (reply->body_size < state_size)
        return SLUICE_INTERNAL;
    const uint8_t *data = reply->body + state_size;
    const size_t size = reply->body_size - state_size;
    memcpy(&head, data, MIN(size, sizeof(head)));
    self->fixed = (reply->flags & WIRE_FLAG_CLOSED) != 0;
    const bool states = self->options.states;
    const enum sluice_status status =
        states ? take_states(self, (struct slice){data, size}, (reply->flags & WIRE_FLAG_MORE) == 0) : SLUICE_OK;
    if (status != SLUICE_OK)
        return status;
    const size_t steps = self->options.detections || self->options.values || states ? 0 : size / step_size;
    const size_t count = self->wanted.step_ns != 0 ? steps : head.rows;
    if (count > self->left - self->taken)
        return SLUICE_INTERNAL;
    memcpy(&self->progress.position, reply->body, sizeof(struct series_position));
    memcpy(&self->progress.tail, reply->body + sizeof(struct series_position), self->tail_size);
    memcpy(&self->progress.counter, data - self->counter_size, self->counter_size);
    self->taken += (uint32_t)count;
    return states ? SLUICE_OK : bytes_append(&self->data, data, size);
}

static void next_key(struct series_job *self);

static void slice_came(struct ask *ask, const struct reply *reply)
{
    struct series_job *self = ask->owner;
    struct progress *progress = &self->progress;
    const uint64_t epoch = history__current_epoch(self->job.client, progress->key, progress->key_size);
    if (restart(self, reply->status))
        return;
    if (progress->position.version != 0 && (epoch != progress->epoch || reply->status == SLUICE_NOT_FOUND)) {
        job__fail(&self->job, SLUICE_GONE, "the key's history was removed or replaced while it was being read");
        return;
    }
    if (reply->status != SLUICE_OK && !(reply->status == SLUICE_NOT_FOUND && self->wanted.prefix)) {
        job__fail_reply(&self->job, reply);
        return;
    }
    const enum sluice_status status = reply->status == SLUICE_OK ? take_slice(self, reply) : SLUICE_OK;
    const bool full = self->taken == self->left || self->results.bytes + self->data.size >= PAGE_BYTES ||
                      clock_monotonic_ns() >= self->until_ns;
    progress->epoch = epoch;
    progress->scanning = (reply->flags & WIRE_FLAG_MORE) != 0 || status == SLUICE_AGAIN;
    if (status == SLUICE_UNPROCESSABLE)
        job__refuse(&self->job, status, STATE_TIMES_ERROR " (key %.*s)", (int)progress->key_size, progress->key);
    else if (status != SLUICE_OK && status != SLUICE_AGAIN)
        job__fail(&self->job, status, sluice_status_text(status));
    else if (progress->scanning != 0 && !full)
        ask_slice(self);
    else if (!keep_result(self))
        no_memory(self);
    else if (full || !self->wanted.prefix)
        answer(self, progress->scanning != 0 || self->wanted.prefix);
    else
        next_key(self);
}

/* --- The keys of a prefix --- */

static void keys_came(void *arg, const struct sluice_answer *listing)
{
    struct series_job *self = arg;
    self->listing = NULL;
    if (listing->status != SLUICE_OK) {
        job__fail(&self->job, listing->status, listing->detail);
        return;
    }
    for (size_t i = 0; i < listing->object_count; i++) {
        if (bytes_append(&self->keys, listing->objects[i].key, listing->objects[i].key_size) != SLUICE_OK ||
            bytes_append(&self->keys, "", 1) != SLUICE_OK) {
            no_memory(self);
            return;
        }
    }
    if (self->progress.at == 0)
        self->progress.at = listing->at_ns;
    self->listed = true;
    self->more_keys = listing->cursor != NULL;
    next_key(self);
}

/* Lists the present with its tombstones, which has every key that still has a version from before the cut. The listing
 * must wait for a cut in the future, as the scans do. */
static void list_keys(struct series_job *self)
{
    const bool future = self->progress.at > client__cluster_time(self->job.client);
    const struct sluice_list list = {.call = {.timeout_ms = (uint32_t)(job__left_ns(&self->job) / NS_PER_MS) + 1,
                                              .after_ns = self->job.after,
                                              .admin = self->job.admin},
                                     .prefix = self->wanted.key,
                                     .prefix_size = self->wanted.key_size,
                                     .at_ns = future ? self->progress.at : 0,
                                     .start_after = self->progress.key,
                                     .start_after_size = self->progress.key_size,
                                     .limit = PAGE_KEYS,
                                     .deleted = true};
    self->listing = list__start(self->job.client, &list, keys_came, self);
    if (self->listing == NULL)
        job__refuse(&self->job, SLUICE_BUSY, "this client has too many calls in flight; try again in a moment");
}

static void next_key(struct series_job *self)
{
    if (!self->listed) {
        list_keys(self);
    } else if (self->next_key == self->keys.size) {
        answer(self, self->more_keys);
    } else {
        const char *key = (const char *)self->keys.data + self->next_key;
        self->next_key += strlen(key) + 1;
        begin_key(self, key);
    }
}

/* --- The start --- */

static void go(struct job *job);

static void cut_known(struct cut *cut, const struct reply *failed)
{
    struct series_job *self = LIST__OF(cut, struct series_job, clock);
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
    } else if (cut__outdated(cut)) {
        go(&self->job);
    } else {
        self->progress.at = cut->time;
        begin_key(self, self->wanted.key);
    }
}

static void choose_cut(struct series_job *self)
{
    struct job *job = &self->job;
    const struct route *route = route__of_key(job->client, self->wanted.key, self->wanted.key_size);
    if (route == NULL)
        job__refuse(job, SLUICE_UNAVAILABLE, "no live pool can hold this key; try again");
    else if (!cut__start(&self->clock, job->client, &route->id, 1, job->after, job->deadline_ns, cut_known))
        no_memory(self);
}

static void go(struct job *job)
{
    struct series_job *self = (struct series_job *)job;
    const struct map *map = job->client->map;
    const struct history_scope scope = {
        .text = self->wanted.key, .size = self->wanted.key_size, .exact = !self->wanted.prefix};
    char detail[HISTORY_DETAIL_BYTES];
    if (!self->resumes)
        self->progress.history = history__stamp(map);
    const bool too_early = (self->options.states || self->options.values) && map->level < SERIES_RECORDS_LEVEL;
    if (too_early && sluice__level_pending(job->client))
        job__refuse(job, SLUICE_UNAVAILABLE, LEVEL_PENDING_ERROR);
    else if (too_early)
        job__refuse(job, SLUICE_UNPROCESSABLE, "this read needs release 0.8.0 on every node; upgrade all nodes first");
    else if (self->resumes && !history__continues(map, self->progress.history, self->progress.at, scope, detail))
        job__refuse(job, SLUICE_GONE, "%s", detail);
    else if (self->progress.scanning != 0)
        ask_slice(self);
    else if (self->wanted.prefix)
        list_keys(self);
    else if (self->progress.at != 0)
        begin_key(self, self->wanted.key);
    else
        choose_cut(self);
}

static uint32_t request_crc(const struct series_job *self)
{
    const struct sluice_series *wanted = &self->wanted;
    const uint64_t parts[] = {crc32c(&self->request, sizeof(self->request)), crc32c(wanted->key, wanted->key_size),
                              wanted->time_to_ns, wanted->by_object_time, wanted->prefix};
    const struct calendar *calendar = &self->options.calendar;
    const size_t calendar_size = calendar->shifts.count != 0 ? sizeof(*calendar) : offsetof(struct calendar, shifts);
    const uint32_t options = crc32c(calendar, calendar_size) + self->options.increase + 2U * self->options.resets +
                             (uint32_t)self->counter_size;
    return crc32c(parts, sizeof(parts)) ^ (self->tail_size != 0 ? options : 0);
}

/* The caller was authorized for the request's key or prefix, so the cursor must not lead elsewhere. */
static bool read_cursor(struct series_job *self, const char *cursor)
{
    struct progress *progress = &self->progress;
    const struct sluice_series *wanted = &self->wanted;
    const char *why;
    char raw[sizeof(*progress) + sizeof(self->states)];
    size_t size;
    self->resumes = true;
    if (!token__read(TOKEN_SERIES, cursor, raw, sizeof(raw), &size))
        return false;
    memcpy(cursor_start(self), raw, MIN(size, cursor_size(self, sizeof(progress->key))));
    const size_t used = cursor_size(self, progress->key_size);
    if (progress->key_size > sizeof(progress->key) || used > size || progress->request_crc != request_crc(self) ||
        progress->at == 0 ||
        (self->options.states ? !state_times__load(&self->states, raw + used, size - used) : used != size))
        return false;
    if (!wanted->prefix)
        set_key(progress, wanted->key);
    return progress->key_size >= wanted->key_size && memcmp(progress->key, wanted->key, wanted->key_size) == 0 &&
           query__check_key(progress->key, progress->key_size, self->job.admin, &why) == SLUICE_OK;
}

static enum sluice_status check(const struct sluice_series *request, const char **why)
{
    struct reading_path path;
    *why = request->member == NULL ? NULL : reading_path_init(&path, request->member);
    if (request->time_to_ns != 0 && request->time_from_ns > request->time_to_ns)
        *why = "the start of the range is after its end";
    if (request->step_ns > INT64_MAX)
        *why = "step must be at most 292 years";
    if (*why == NULL && !request->prefix)
        return query__check_key(request->key, request->key_size, request->call.admin, why);
    if (*why == NULL)
        *why = query__prefix_error(request->key, request->key_size);
    return *why == NULL ? SLUICE_OK : SLUICE_INVALID;
}

static bool init(struct series_job *self, const struct sluice_series *request, const struct read_cut *cut)
{
    const bool columns = request->step_ns == 0;
    self->wanted = *request;
    self->wanted.key = self->job.name = text__dup(request->key, request->key_size);
    if (self->job.name == NULL)
        return false;
    self->request = (struct series_request){.step_ns = request->step_ns,
                                            .origin_ns = request->origin_ns,
                                            .from_ns = request->time_from_ns,
                                            .flags = (columns && request->times_only ? SERIES_TIMES_ONLY : 0) |
                                                     (cut != NULL ? SERIES_DELAYED : 0)};
    if (self->options.detections)
        self->request.flags |= SERIES_DETECTIONS;
    if (self->options.states)
        self->request.flags |= SERIES_STATES;
    if (self->options.values)
        self->request.flags |= SERIES_VALUES;
    if (request->member != NULL)
        memcpy(self->request.member, request->member, strlen(request->member));
    self->cut = cut != NULL ? *cut : (struct read_cut){.time = UINT64_MAX, .until = UINT64_MAX};
    self->progress.at = cut != NULL && request->at_ns == 0 ? cut->until : request->at_ns;
    self->left = MIN(request->limit, columns ? SLUICE_ROWS_MAX : SLUICE_STEPS_MAX);
    if (self->left == 0)
        self->left = columns ? SLUICE_ROWS_MAX : STEPS_DEFAULT;
    self->until_ns = clock_monotonic_ns() + MIN(job__left_ns(&self->job) / 2, NS_PER_S);
    self->query = (struct query){.kind = QUERY_SERIES, .key = {self->key, 0}};
    job__ask_key(&self->job, &self->ask, &self->query, slice_came);
    return true;
}

static void start(struct sluice_client *client, const struct sluice_series *request, const struct step_options *options,
                  const struct read_cut *cut, sluice_done done, void *arg)
{
    const char *why;
    struct series_job *self = job__create(client, sizeof(*self), &request->call, done, arg, series_deinit);
    if (self == NULL)
        return;
    if (options != NULL)
        self->options = *options;
    if (self->options.find_run != NULL || self->options.increase || self->options.states)
        self->tail_size = sizeof(struct series_tail);
    if (self->options.increase)
        self->counter_size = sizeof(struct series_counter);
    const enum sluice_status status = check(request, &why);
    if (status != SLUICE_OK)
        job__refuse(&self->job, status, "%s", why);
    else if (!init(self, request, cut))
        no_memory(self);
    else if (request->cursor != NULL && !read_cursor(self, request->cursor))
        job__refuse(&self->job, SLUICE_INVALID, "the cursor belongs to another request; begin again without one");
    else
        job__when_mapped(&self->job, NULL, go);
}

void sluice__series_in(struct sluice_client *client, const struct sluice_series *request, const struct read_cut *cut,
                       sluice_done done, void *arg)
{
    start(client, request, NULL, cut, done, arg);
}

void sluice__series_with(struct sluice_client *client, const struct sluice_series *request,
                         const struct step_options *options, sluice_done done, void *arg)
{
    start(client, request, options, NULL, done, arg);
}

void sluice_series(struct sluice_client *client, const struct sluice_series *request, sluice_done done, void *arg)
{
    start(client, request, NULL, NULL, done, arg);
}

/* Returns NULL, or a static message. */
static const char *choose_steps(const struct sluice_aggregate *options, struct sluice_series *request,
                                struct step_options *out)
{
    struct step_length length = {.ns = request->step_ns};
    if (options->size < sizeof(*options))
        return "set the size of struct sluice_aggregate to its sizeof";
    if ((options->step != NULL) == (request->step_ns != 0))
        return "give either step or step_ns";
    if (options->step != NULL && !calendar_parse_step(options->step, &length))
        return "step must be " STEP_EXPECTED;
    request->step_ns = length.ns;
    out->states = options->states;
    return calendar_choose(length, options->time_zone, request->origin_ns, out);
}

void sluice_aggregate(struct sluice_client *client, const struct sluice_series *request,
                      const struct sluice_aggregate *options, sluice_done done, void *arg)
{
    struct sluice_series series = *request;
    struct step_options chosen = {0};
    const char *why = choose_steps(options, &series, &chosen);
    struct job *refused = why == NULL ? NULL : job__create(client, sizeof(*refused), &request->call, done, arg, NULL);
    if (why == NULL)
        start(client, &series, &chosen, NULL, done, arg);
    else if (refused != NULL)
        job__refuse(refused, SLUICE_INVALID, "%s", why);
}
