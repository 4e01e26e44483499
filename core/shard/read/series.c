/* A slice's body begins with the position at which the next slice goes on, followed by steps, rows, events or
 * records.
 *
 * Invariants: the position passes a version only once that is counted, and a slice has at most `limit` steps or rows.
 * The position and the counter come from the client, so no assertion may rely on their contents. */
#include "core/shard/read/series.h"

#include <math.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/base/detections.h"
#include "core/base/state_name.h"
#include "core/shard/machine/machine_timing.h"
#include "core/shard/read/history.h"
#include "core/shard/read/read_cut.h"
#include "core/shard/read/superseded.h"
#include "core/versions/readings/backdated.h"
#include "protocol/series/series.h"
#include "protocol/series/steps.h"
#include "protocol/series/table.h"
#include "protocol/stored_type.h"

#define SHORT_SLICE_NS 300000U
#define SHORT_SLICES   256U   /* after a write */
#define VERSION_WORK   64U    /* what a version costs besides the bytes of its value */
#define SEEK_WORK      32768U /* what the start of a slice costs; it reads as much from pages before it may end */
#define CLOCK_WORK     4096U  /* between two looks at the clock */

struct scan {
    struct replica *replica;
    const struct query *query;
    struct series_slice *slice;
    struct series_request request;
    struct series_tail tail;
    struct series_counter counter;
    size_t tail_size, counter_size; /* 0: the request has none */
    struct reading_path path;
    struct versions_member member;
    const struct reading_path *within; /* the path in the current version's text */
    struct corrections *corrections;
    struct table *table; /* NULL: it aggregates */
    enum sluice_status status;
    uint64_t until_ns; /* monotonic */
    uint32_t left;     /* steps or rows */
    uint32_t visited, work, page_work, page_work_min;
    struct detections *detections; /* NULL: steps or columns */
    struct detection_event picture;
    char state[SLUICE_STATE_BYTES_MAX + 1]; /* of the slice's last record */
    bool has_state;
    bool by_event_time;
    bool looks_back;  /* this slice searches for the number before the range */
    bool looks_ahead; /* or for the one after an unconfirmed number */
    bool with_values; /* of the current walk */
    struct {
        char text[WIRE_CONTENT_TYPE_BYTES_MAX];
        size_t size;
    } known; /* the last stored type that was readable */
};

/* --- Steps --- */

static bool has_open_step(const struct scan *self)
{
    const struct sluice_step *open = &self->request.position.open;
    return open->count != 0 || open->skipped != 0 || self->counter.has_open != 0;
}

static uint64_t step_start(const struct series_request *request, uint64_t time)
{
    return step_start_of(request->step_ns, request->origin_ns, time);
}

static void open_step(struct scan *self, uint64_t time)
{
    if (has_open_step(self))
        return;
    self->request.position.open = (struct sluice_step){
        .start_ns = (int64_t)step_start(&self->request, time), .min = NAN, .max = NAN, .first = NAN, .last = NAN};
    self->request.position.rounding = 0;
}

/* Neumaier's summation. */
static void add_number(struct series_position *position, double number)
{
    struct sluice_step *step = &position->open;
    const double sum = step->sum + number;
    position->rounding += fabs(step->sum) >= fabs(number) ? step->sum - sum + number : number - sum + step->sum;
    step->sum = sum;
    if (step->count++ == 0)
        step->min = step->max = step->first = number;
    step->min = MIN(step->min, number);
    step->max = MAX(step->max, number);
    step->last = number;
}

static void add_tally(struct counter_tally *sum, struct counter_tally tally)
{
    sum->increase += tally.increase;
    sum->resets += tally.resets;
    sum->glitches += tally.glitches;
    sum->unconfirmed += tally.unconfirmed;
}

static bool is_empty_tally(struct counter_tally tally)
{
    return tally.increase == 0 && tally.resets == 0 && tally.glitches == 0 && tally.unconfirmed == 0;
}

static void send_step(struct scan *self, const struct sluice_step *step, const void *extra, size_t extra_size)
{
    AUDIT(self->left > 0);
    self->left--;
    self->status = bytes_append(&self->slice->body, step, sizeof(*step));
    if (self->status == SLUICE_OK)
        self->status = bytes_append(&self->slice->body, extra, extra_size);
}

static void send_closed_step(struct scan *self)
{
    struct series_counter *counter = &self->counter;
    if (counter->held == SERIES_HELD_CLOSED) {
        add_tally(&counter->closed_tally, counter->held_tally);
        counter->held = SERIES_HELD_SENT;
    }
    const bool has_values = counter->closed.count != 0 || counter->closed.skipped != 0;
    if (counter->has_closed != 0 && (has_values || !is_empty_tally(counter->closed_tally)))
        send_step(self, &counter->closed, &counter->closed_tally, sizeof(counter->closed_tally));
    counter->has_closed = 0;
}

/* Sends at most one step. */
static void close_step(struct scan *self)
{
    struct series_position *position = &self->request.position;
    struct series_counter *counter = &self->counter;
    struct sluice_step step = position->open;
    step.sum += isfinite(step.sum) ? position->rounding : 0;
    step.mean = step.count == 0 ? NAN : step.sum / (double)step.count;
    position->open = (struct sluice_step){0};
    if (self->counter_size == 0) {
        send_step(self, &step, NULL, 0);
        return;
    }
    send_closed_step(self);
    counter->closed = step;
    counter->closed_tally = counter->open_tally;
    counter->open_tally = (struct counter_tally){0};
    counter->has_closed = 1;
    counter->has_open = 0;
    if (counter->held == SERIES_HELD_OPEN)
        counter->held = SERIES_HELD_CLOSED;
}

/* Closes the open step if it ends by this time. False: the slice is full, or its run of steps has ended. */
static bool advance_to(struct scan *self, uint64_t time)
{
    if (has_open_step(self) && time - (uint64_t)self->request.position.open.start_ns >= self->request.step_ns) {
        close_step(self);
        if (self->status != SLUICE_OK || self->left == 0)
            return false;
    }
    if (!has_open_step(self) && time >= self->tail.until_ns) {
        self->tail.run_ns = time;
        return false;
    }
    return true;
}

/* Keeps or drops the last number's tally, now that the next number is known. */
static void settle_held(struct series_counter *self, bool retracted)
{
    self->held_tally.unconfirmed = 0;
    if (self->held == SERIES_HELD_SENT && retracted)
        return;
    if (self->held == SERIES_HELD_OPEN && !retracted)
        add_tally(&self->open_tally, self->held_tally);
    if (self->held == SERIES_HELD_CLOSED && !retracted)
        add_tally(&self->closed_tally, self->held_tally);
    self->held = SERIES_HELD_NONE;
}

/* A rise has happened before its reading, so it counts 1 ns earlier: for a reading at midnight, in the day that ends.
 * False: the slice ends first, and the next one repeats the call. */
static bool add_rise(struct scan *self, uint64_t time, double number)
{
    struct series_counter *counter = &self->counter;
    const bool repeats_start = has_open_step(self) && self->request.position.open.start_ns == (int64_t)time;
    const uint64_t before = repeats_start || time == 0 ? time : time - 1;
    settle_held(counter, counter_retracts(&counter->counter, number));
    if (!advance_to(self, before))
        return false;
    struct counter_tally tally = counter_judge(&counter->counter, number);
    if (counter->held == SERIES_HELD_SENT) /* too late to retract, but the total stays right */
        tally.increase -= counter->held_tally.increase;
    counter->held = SERIES_HELD_NONE;
    counter_append(&counter->counter, number);
    counter->judged = 1;
    tally.unconfirmed = counter_is_unconfirmed(&counter->counter);
    const bool ends_step = step_start(&self->request, time) == time && !repeats_start && counter->past_end == 0;
    const bool outside = ends_step ? time == self->request.from_ns : time > counter->to_ns;
    if (outside || is_empty_tally(tally))
        return true;
    open_step(self, before);
    counter->has_open = 1;
    counter->held_tally = tally;
    counter->held = SERIES_HELD_OPEN;
    counter->looked_ahead = 0;
    return true;
}

/* True: the next slice searches for the number that confirms or retracts the held tally. */
static bool start_lookahead(struct scan *self)
{
    struct series_counter *counter = &self->counter;
    if (counter->held == SERIES_HELD_NONE || counter->held_tally.unconfirmed == 0 || counter->looked_ahead != 0)
        return false;
    counter->looked_ahead = 1;
    counter->looked = 0;
    self->tail.lookback = SERIES_LOOKBACK_AHEAD;
    self->tail.version = self->request.position.version;
    self->tail.time = self->request.position.time;
    return true;
}

/* These seven take an empty text for a value that is not readable. False: the slice ends before this version. */
static bool seek_previous(struct scan *self, struct json_text text)
{
    struct series_counter *counter = &self->counter;
    struct reading_value value;
    bool needs_more = counter->counter.numbers == 0 || ++counter->looked < SERIES_COUNTER_REACH;
    if (reading_find(text, self->within, &value) && reading_is_number(value.kind))
        needs_more &= counter_prepend(&counter->counter, value.number);
    if (!needs_more)
        self->tail.lookback = SERIES_LOOKBACK_NONE;
    return needs_more;
}

static bool seek_next(struct scan *self, struct json_text text)
{
    struct series_counter *counter = &self->counter;
    struct reading_value value;
    if (reading_find(text, self->within, &value) && reading_is_number(value.kind))
        settle_held(counter, counter_retracts(&counter->counter, value.number));
    else if (++counter->looked < SERIES_COUNTER_REACH)
        return true;
    self->tail.lookback = SERIES_LOOKBACK_NONE;
    return false;
}

static bool add_to_step(struct scan *self, uint64_t time, struct json_text text)
{
    struct series_position *position = &self->request.position;
    struct reading_value value;
    const bool is_number = reading_find(text, self->within, &value) && reading_is_number(value.kind);
    if (is_number && self->tail.lookback == SERIES_LOOKBACK_DUE) {
        self->tail.lookback = SERIES_LOOKBACK_RUNNING;
        return false;
    }
    /* This version may close another step, which sends the one with the held tally. */
    if (!is_number && self->counter.held == SERIES_HELD_CLOSED && start_lookahead(self))
        return false;
    if (is_number && self->counter_size != 0 && self->counter.judged == 0 && !add_rise(self, time, value.number))
        return false;
    if (time <= self->counter.to_ns) {
        if (!advance_to(self, time))
            return false;
        open_step(self, time);
        if (is_number)
            add_number(position, value.number);
        else
            position->open.skipped++;
    }
    self->counter.judged = 0;
    self->counter.past_end = time > self->counter.to_ns;
    return true;
}

static bool add_row(struct scan *self, const struct version *version, uint64_t time, struct json_text text)
{
    const bool times_only = (self->request.flags & SERIES_TIMES_ONLY) != 0;
    if (self->left == 0 || table_full(self->table))
        return false;
    self->left--;
    if ((version->flags & VERSION_TOMBSTONE) != 0)
        return table_add(self->table, -time, text, NULL);
    if (text.size > 0 && table_add(self->table, time, text, times_only ? NULL : self->within))
        return true;
    (void)snprintf(self->slice->error, sizeof(self->slice->error),
                   "version %llu does not fit into columns, which take uncompressed JSON or numbers as text, with at "
                   "most 64 KiB and 256 distinct members; read the history instead",
                   (unsigned long long)version->version);
    self->status = SLUICE_UNPROCESSABLE;
    return false;
}

static bool send_record(struct scan *self, uint64_t time, struct json_text text)
{
    const struct series_record record = {time, (uint32_t)text.size};
    if (self->slice->body.size >= READING_BYTES_MAX)
        return false;
    self->status = bytes_append(&self->slice->body, &record, sizeof(record));
    if (self->status == SLUICE_OK)
        self->status = bytes_append(&self->slice->body, text.data, text.size);
    return self->status == SLUICE_OK;
}

static bool add_value(struct scan *self, uint64_t time, struct json_text text)
{
    struct reading_value value;
    return !reading_find(text, self->within, &value) || value.kind == READING_MISSING || value.kind == READING_ARRAY ||
           send_record(self, time, value.text);
}

static bool wants_states(const struct scan *self)
{
    return (self->request.flags & SERIES_STATES) != 0;
}

static bool add_state(struct scan *self, const struct version *version, uint64_t time, struct json_text text)
{
    char name[sizeof(self->state)] = "";
    if (((version->flags & VERSION_TOMBSTONE) == 0 && !state_name_find(text, self->within, name)) ||
        (self->has_state && strcmp(name, self->state) == 0))
        return true;
    if (!send_record(self, MAX(time, self->request.from_ns), (struct json_text){name, strlen(name)}))
        return false;
    memcpy(self->state, name, sizeof(name));
    self->has_state = true;
    self->tail.lookback = SERIES_LOOKBACK_NONE;
    return !self->looks_back;
}

static bool is_picture(const struct version *version)
{
    static const char *const starts[] = {"video/h26", "image/", "application/x-npy"};
    const struct stored_type parts = stored_type_read(version->content_type, version->content_type_size);
    for (size_t i = 0; i < sizeof(starts) / sizeof(*starts); i++)
        if (parts.type_size >= strlen(starts[i]) && strncasecmp(parts.type, starts[i], strlen(starts[i])) == 0)
            return true;
    return false;
}

static bool add_result(struct scan *self, const struct version *version, uint64_t time, struct json_text text)
{
    if (self->slice->body.size >= READING_BYTES_MAX)
        return false;
    if (text.size == 0 && is_picture(version))
        detections_widen(&self->picture, time, time, version->version);
    self->status = detections_add_result(self->detections, version->version, time, text);
    return self->status == SLUICE_OK;
}

/* --- The walk --- */

static bool is_readable(struct scan *self, const struct version *version)
{
    const size_t size = version->content_type_size;
    if (version->value_size == 0 || version->value_size > READING_BYTES_MAX)
        return false;
    if (size > 0 && size == self->known.size && memcmp(version->content_type, self->known.text, size) == 0)
        return true;
    const struct stored_type parts = stored_type_read(version->content_type, size);
    if (!reading_type_fits(parts.type, parts.type_size, self->table == NULL))
        return false;
    self->known.size = size <= sizeof(self->known.text) ? size : 0;
    memcpy(self->known.text, version->content_type, self->known.size);
    return true;
}

static bool read_succeeded(struct scan *self, const struct version *version, enum sluice_status status)
{
    self->status = status;
    self->work += CLOCK_WORK / 8;
    if (status == SLUICE_CORRUPT) {
        const uint64_t base = versions_damaged(self->replica->versions);
        self->slice->corrupt = base != 0 ? base : version->revision;
        if (repair__lost(self->replica, self->slice->corrupt))
            repair__lost_text(version, self->slice->error);
    }
    return status == SLUICE_OK;
}

static bool take(struct scan *self, const struct version *version, uint64_t time)
{
    const bool readable = is_readable(self, version);
    const bool needed = readable && (self->request.flags & SERIES_TIMES_ONLY) == 0;
    struct json_text text = {readable ? version->value : "", readable ? version->value_size : 0};
    struct buf *owner = NULL;
    if (time > INT64_MAX && self->table != NULL) {
        (void)snprintf(self->slice->error, sizeof(self->slice->error),
                       "version %llu of %.*s has an event time after the year 2262; give the range an earlier end",
                       (unsigned long long)version->version, (int)version->key_size, version->key);
        self->status = SLUICE_INVALID;
        return false;
    }
    if (needed && !self->with_values) {
        struct version whole;
        const struct slice key = {version->key, version->key_size};
        if (!read_succeeded(self, version,
                            versions_by_version(self->replica->versions, key, version->version, true, &whole)))
            return false;
        text.data = whole.value;
        owner = whole.owner;
    }
    const bool is_member = needed && self->with_values && version->value == NULL;
    if (is_member)
        text = (struct json_text){self->member.text.data, self->member.text.size};
    self->within = is_member ? &reading_root : &self->path;
    /* A camera's frames are thus counted without being read. */
    if (needed || version->value_size > CLOCK_WORK)
        self->request.position.eager = needed;
    const bool wants_values = (self->request.flags & SERIES_VALUES) != 0;
    const bool taken = self->table != NULL        ? add_row(self, version, time, text)
                       : self->detections != NULL ? add_result(self, version, time, text)
                       : wants_states(self)       ? add_state(self, version, time, text)
                       : wants_values             ? add_value(self, time, text)
                       : self->looks_back         ? seek_previous(self, text)
                       : self->looks_ahead        ? seek_next(self, text)
                                                  : add_to_step(self, MIN(time, INT64_MAX), text);
    buf_unref(owner);
    return taken;
}

static bool has_time(const struct scan *self)
{
    const struct host *host = self->replica->host;
    return self->visited < host->options.scan_keys_max && host__now(host) < self->until_ns;
}

static bool visit(void *arg, const struct version *version)
{
    struct scan *self = arg;
    struct series_position *position = &self->request.position;
    struct version reading;
    version = version_as_reading(version, &reading);
    const uint64_t time = self->by_event_time ? version->object_time : version->time;
    bool shown = (self->table != NULL || wants_states(self) || (version->flags & VERSION_TOMBSTONE) == 0) &&
                 (time >= self->request.from_ns || self->looks_back);
    self->slice->more = true;
    if (shown && version->time > self->query->cut.time &&
        !read_succeeded(self, version, read_cut__sees_version(self->replica->versions, self->query, version, &shown)))
        return false;
    bool repeats = false;
    if (shown && version_is_restated(version) &&
        !read_succeeded(self, version, versions_repeats(self->replica->versions, version, &repeats)))
        return false;
    if (shown && !repeats &&
        (self->status = superseded__check_late(self->replica, self->query, version, &repeats)) != SLUICE_OK)
        return false;
    if (self->corrections != NULL && shown && !repeats) {
        self->status = corrections_hide(self->corrections, version, &repeats);
        if (self->status != SLUICE_OK)
            return false;
    }
    if (shown && !repeats && !take(self, version, time))
        return false;
    if (self->looks_back || self->looks_ahead) {
        self->tail.version = version->version;
        self->tail.time = time;
    } else {
        position->version = version->version;
        position->time = time;
    }
    self->visited++;
    const uint32_t work = VERSION_WORK + (version->value != NULL ? version->value_size : 0);
    if (version->owner == NULL && self->page_work < self->page_work_min)
        self->page_work += work;
    else
        self->work += work;
    if (self->work >= CLOCK_WORK) {
        self->work = 0;
        if (!has_time(self))
            return false;
    }
    self->slice->more = self->with_values != (position->eager != 0);
    return !self->slice->more;
}

static bool sees_delayed(const struct scan *self)
{
    return (self->request.flags & SERIES_DELAYED) != 0 && machine_may_have_late(self->replica->machine);
}

static struct versions_member *member_of(struct scan *self)
{
    self->member.path = &self->path;
    return self->with_values && self->detections == NULL && self->path.count > 0 ? &self->member : NULL;
}

static enum sluice_status walk_back(struct scan *self, struct slice key)
{
    const struct series_tail *tail = &self->tail;
    const uint64_t to = tail->version != 0 ? tail->time : self->request.from_ns - 1;
    if (self->by_event_time) {
        const struct versions_timeline span = {.to = to,
                                               .behind = tail->version,
                                               .known = superseded__known(self->query),
                                               .delayed = sees_delayed(self),
                                               .retained = true,
                                               .descending = true,
                                               .values = self->with_values,
                                               .member = member_of(self)};
        return versions_object_history(self->replica->versions, key, &span, visit, self);
    }
    const struct versions_span span = {.version_to = tail->version != 0 ? tail->version - 1 : UINT64_MAX,
                                       .time_to = to,
                                       .descending = true,
                                       .values = self->with_values,
                                       .member = member_of(self)};
    return versions_history(self->replica->versions, key, &span, visit, self);
}

static enum sluice_status walk_ahead(struct scan *self, struct slice key)
{
    if (self->by_event_time) {
        const struct versions_timeline span = {.from = self->tail.time,
                                               .to = UINT64_MAX,
                                               .behind = self->tail.version,
                                               .known = superseded__known(self->query),
                                               .delayed = sees_delayed(self),
                                               .retained = true,
                                               .values = self->with_values,
                                               .member = member_of(self)};
        return versions_object_history(self->replica->versions, key, &span, visit, self);
    }
    const struct versions_span span = {.version_from = self->tail.version + 1,
                                       .version_to = UINT64_MAX,
                                       .time_to = self->query->at,
                                       .values = self->with_values,
                                       .member = member_of(self)};
    return versions_history(self->replica->versions, key, &span, visit, self);
}

static enum sluice_status look_outside(struct scan *self, struct slice key)
{
    const enum sluice_status walked = self->looks_back ? walk_back(self, key) : walk_ahead(self, key);
    const enum sluice_status status = walked == SLUICE_GONE ? SLUICE_OK : walked;
    if (status == SLUICE_OK && !self->slice->more)
        self->tail.lookback = SERIES_LOOKBACK_NONE;
    self->slice->more = true;
    return status;
}

static enum sluice_status walk(struct scan *self)
{
    const struct query *query = self->query;
    const struct series_position *position = &self->request.position;
    const struct slice key = query->key;
    self->with_values = position->eager != 0;
    self->slice->more = false;
    self->looks_back = self->tail.lookback == SERIES_LOOKBACK_RUNNING;
    self->looks_ahead = self->tail.lookback == SERIES_LOOKBACK_AHEAD;
    if (self->looks_back || self->looks_ahead)
        return look_outside(self, key);
    if (self->by_event_time) {
        const struct versions_timeline span = {.from = position->version != 0 ? position->time : query->time_from,
                                               .to = query->time_to,
                                               .behind = position->version,
                                               .known = superseded__known(query),
                                               .values = self->with_values,
                                               .member = member_of(self),
                                               .delayed = sees_delayed(self)};
        return versions_object_history(self->replica->versions, key, &span, visit, self);
    }
    const struct versions_span span = {.version_from = position->version + 1,
                                       .version_to = UINT64_MAX,
                                       .time_from = position->version != 0 ? 0 : query->time_from,
                                       .time_to = MIN(query->time_to, query->at),
                                       .values = self->with_values,
                                       .member = member_of(self)};
    return history__walk(self->replica, key, &span, visit, self);
}

static enum sluice_status run(struct scan *self)
{
    enum sluice_status status = walk(self);
    /* Only a walk without values can tell which one is corrupt. */
    if (status == SLUICE_CORRUPT && self->with_values) {
        self->request.position.eager = 0;
        status = walk(self);
    }
    status = self->status != SLUICE_OK ? self->status : status;
    if (status != SLUICE_OK || self->slice->more)
        return status;
    if (self->visited == 0) {
        struct version latest;
        const struct slice key = self->query->key;
        status = versions_latest(self->replica->versions, key, false, &latest);
        if (status != SLUICE_OK)
            return status;
        version_release(&latest);
    }
    self->slice->more = start_lookahead(self);
    if (self->table != NULL || self->slice->more)
        return SLUICE_OK;
    if (has_open_step(self))
        close_step(self);
    if (self->status == SLUICE_OK && self->left > 0)
        send_closed_step(self);
    self->slice->more = self->counter.has_closed != 0;
    return self->status;
}

/* --- Detections, and the slice --- */

static bool add_summary(struct scan *self, const struct detection_event *summary, const char *label)
{
    return summary->version == 0 || detections_add_event(self->detections, summary, label) == SLUICE_OK;
}

static enum sluice_status run_detections(struct scan *self)
{
    struct detections detections = {
        .pause_ns = self->request.step_ns, .events = &self->slice->body, .wanted = self->request.member};
    self->detections = &detections;
    self->request.flags |= SERIES_DELAYED; /* a detector can lag by more than its pool's lateness */
    /* About a millisecond. Cameras always write, and the shortest slices would decompress each page twice. */
    self->page_work_min = (detections.wanted[0] != '\0' ? 8 : 4) * SEEK_WORK;
    enum sluice_status status = run(self);
    if (!add_summary(self, &self->picture, DETECTIONS_PICTURE))
        status = SLUICE_MEMORY;
    self->detections = NULL;
    detections_deinit(&detections);
    return status;
}

static enum sluice_status finish_body(struct scan *self)
{
    struct bytes *body = &self->slice->body;
    ASSERT(body->size >= sizeof(self->request.position) + self->tail_size + self->counter_size);
    memcpy(body->data, &self->request.position, sizeof(self->request.position));
    memcpy(body->data + sizeof(self->request.position), &self->tail, self->tail_size);
    memcpy(body->data + sizeof(self->request.position) + self->tail_size, &self->counter, self->counter_size);
    if (self->table == NULL)
        return SLUICE_OK;
    const enum sluice_status status = bytes_reserve(body, table_size(self->table));
    if (status == SLUICE_OK) {
        table_write(self->table, body->data + body->size);
        body->size += table_size(self->table);
    }
    return status;
}

/* For all scans in one iteration of the event loop. Each slice has to seek in the index again, so they are short only
 * while the node has writes. */
static uint64_t choose_slice_ns(const struct host *host, struct series_position *position)
{
    const uint32_t writes = (uint32_t)(host->figures.writes + host->figures.applied);
    if (position->writes != writes) /* at a key's start, the count may be another node's, or none */
        position->short_slices = position->version == 0 ? SHORT_SLICES / 16 : SHORT_SLICES;
    else if (position->short_slices > 0)
        position->short_slices--;
    position->writes = writes;
    return position->short_slices > 0 ? SHORT_SLICE_NS : HOST__PAGE_NS;
}

/* A scan leaves out no late versions, so there are none to ask for separately. */
static bool asks_for_late(const struct series_request *request)
{
    return (request->flags & SERIES_LATE) != 0 ||
           ((request->flags & SERIES_DETECTIONS) != 0 && request->origin_ns != 0);
}

enum sluice_status series__scan(struct replica *replica, const struct query *query, struct series_slice *out)
{
    const char *request = query->series.request.data;
    struct scan self = {.replica = replica,
                        .query = query,
                        .slice = out,
                        .page_work_min = SEEK_WORK,
                        .tail.until_ns = UINT64_MAX,
                        .tail_size = query->series.request.size > sizeof(self.request) ? sizeof(self.tail) : 0,
                        .counter.to_ns = UINT64_MAX,
                        .counter_size = query->series.request.size > sizeof(self.request) + sizeof(self.tail)
                                            ? sizeof(self.counter)
                                            : 0,
                        .left = MIN(query->limit, WIRE_PAGE_BYTES / (uint32_t)series_step_size(true)),
                        .by_event_time = query->by_event_time};
    if (query->series.request.size != sizeof(self.request) + self.tail_size + self.counter_size || query->limit == 0)
        return SLUICE_INVALID;
    memcpy(&self.request, request, sizeof(self.request));
    memcpy(&self.tail, request + sizeof(self.request), self.tail_size);
    memcpy(&self.counter, request + sizeof(self.request) + self.tail_size, self.counter_size);
    if ((self.tail.reports_increase != 0) != (self.counter_size != 0))
        return SLUICE_INVALID;
    self.until_ns = host__turn(replica->host) + choose_slice_ns(replica->host, &self.request.position);
    const bool columns = self.request.step_ns == 0;
    if (reading_path_init(&self.path, self.request.member) != NULL ||
        (self.request.flags & ~(uint64_t)(SERIES_DELAYED | (columns ? SERIES_TIMES_ONLY
                                                                    : SERIES_DETECTIONS | SERIES_LATE | SERIES_STATES |
                                                                          SERIES_VALUES))) != 0)
        return SLUICE_INVALID;
    self.table = columns ? table_create() : NULL;
    if (columns && self.table == NULL)
        return SLUICE_MEMORY;
    ASSERT(out->body.size == 0);
    enum sluice_status status = bytes_append(&out->body, &self.request.position, sizeof(self.request.position));
    if (status == SLUICE_OK)
        status = bytes_append(&out->body, &self.tail, self.tail_size);
    if (status == SLUICE_OK)
        status = bytes_append(&out->body, &self.counter, self.counter_size);
    if (status == SLUICE_OK)
        status = superseded__open(replica, query, &self.corrections);
    out->more = false;
    if (status == SLUICE_OK && !asks_for_late(&self.request))
        status = (self.request.flags & SERIES_DETECTIONS) != 0 ? run_detections(&self) : run(&self);
    corrections_destroy(self.corrections);
    if (status != SLUICE_OK && (status != SLUICE_AGAIN || self.visited == 0))
        out->body.size = 0;
    else if (finish_body(&self) != SLUICE_OK)
        status = SLUICE_MEMORY;
    table_destroy(self.table);
    return status;
}
