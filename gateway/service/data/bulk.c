#include "gateway/service/data/bulk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/bulk/refusals.h"
#include "client/objects/lateness.h"
#include "core/base/clock.h"
#include "core/base/memory/buf.h"
#include "gateway/service/data/bulk_rate.h"
#include "gateway/service/data/data.h"
#include "gateway/service/rules.h"
#include "gateway/service/times.h"

#define RECORD_OVERHEAD 256U /* bytes of memory, here and in libsluice */
#define CHUNK_BYTES     (4U << 20)
#define CHUNK_BYTES_MAX ((uint64_t)RECORD_OVERHEAD * SLUICE_BULK_RECORDS_MAX)
#define RATE_PAUSE_NS   (20 * NS_PER_MS)
#define RATE_STALL_NS   (10 * NS_PER_S)

struct chunk {
    struct chunk *next;
    struct bytes puts;     /* struct sluice_operation; their pointers are set when the chunk is sent */
    struct bytes contents; /* each put's key, content type, labels and value */
    struct bytes lines;    /* a uint64_t for each put, if the stream has lines */
    uint64_t start;        /* the index of its first record */
    uint64_t charged;
};

struct bulk_stream {
    struct service_call *call; /* NULL: destroyed while the store had a chunk */
    struct budget *memory;
    struct bulk_options options;
    char idempotency_key[LIMIT_IDEMPOTENCY_KEY + 1];
    struct chunk *first, *last;
    size_t full;    /* chunks that take no more records */
    bool last_open; /* the last chunk is not one of them */
    bool sending, starting, has_sent;
    bool lacks_admin;        /* it replaces readings of a key without that role, and so none that are final */
    bool unrepeatable;       /* a record has neither an event time nor an idempotency key */
    bool has_relative_clock; /* a record's event time was a bare number of at most a second */
    bool has_history;        /* a record was older than its pool's lateness */
    uint64_t added, stored, skipped, charged, last_time, at_ns;
    uint64_t left_out, displaced, replaced, conflicts;
    uint64_t line; /* of the next record; 0: errors name records */
    struct sluice_bulk_result result;
    struct sluice_bulk_losses losses;
    struct bulk_refusals refusals;
    struct bulk_rate rate;
    struct service_timer timer; /* armed while the first chunk waits for the rate */
    uint64_t stalled_ns;        /* since when it has got no token; 0: it does not wait */
    enum sluice_status status;
    char text[2 * SERVICE_WHY_BYTES];
};

struct bulk_stream *bulk_stream_create(struct service_call *call, const struct bulk_options *options)
{
    const char *key = options->idempotency_key;
    const size_t key_size = key != NULL ? strlen(key) : 0;
    const char *why = rules_write(
        &(struct sluice_write){.operation_count = 1, .idempotency_key = key, .idempotency_key_size = key_size});
    struct bulk_stream *self = why == NULL ? calloc(1, sizeof(*self)) : NULL;
    if (self == NULL) {
        (void)(why != NULL ? service_refuse(call, SLUICE_INVALID, "%s", why) : service_no_memory(call));
        return NULL;
    }
    self->call = call;
    self->losses.size = sizeof(self->losses);
    call->facts.backfills = options->backfill;
    self->memory = &call->service->shared->memory;
    self->options = *options;
    if (key != NULL)
        self->options.idempotency_key = memcpy(self->idempotency_key, key, key_size + 1);
    return self;
}

static void drop_first(struct bulk_stream *self)
{
    struct chunk *chunk = self->first;
    self->first = chunk->next;
    self->charged -= chunk->charged;
    budget_return(self->memory, chunk->charged);
    bytes_free(&chunk->lines);
    bytes_free(&chunk->puts);
    bytes_free(&chunk->contents);
    free(chunk);
}

void bulk_stream_destroy(struct bulk_stream *self)
{
    if (self->call != NULL && self->timer.armed)
        service_timer_clear(self->call->service, &self->timer);
    self->call = NULL;
    if (self->sending)
        return;
    while (self->first != NULL)
        drop_first(self);
    free(self);
}

/* --- Errors --- */

#define PARTIAL_TEXT "Other records may be stored"

size_t bulk_cause_size(const char *message)
{
    const char *denial = strstr(message, "; nothing was ");
    return denial != NULL ? (size_t)(denial - message) : strlen(message);
}

bool bulk_is_partial(const char *message)
{
    return strstr(message, ". " PARTIAL_TEXT) != NULL;
}

static const char *consequence(const struct bulk_stream *self)
{
    if (!self->has_sent)
        return "No record of this request was stored";
    return self->unrepeatable ? PARTIAL_TEXT "; a retry repeats those without an event time"
                              : PARTIAL_TEXT "; a retry skips them";
}

/* The line or the number of a record, which is in the first chunk or is the next one to be added. */
static uint64_t number_of(const struct bulk_stream *self, uint64_t index)
{
    if (self->line == 0)
        return index + 1;
    return index == self->added ? self->line : ((const uint64_t *)self->first->lines.data)[index - self->first->start];
}

static bool fail(struct bulk_stream *self, uint64_t index, enum sluice_status status, const char *why)
{
    if (self->status != SLUICE_OK)
        return false;
    /* These two statuses tell clients that any request can be repeated. */
    const bool invites_retry = sluice_status_http(status) == 429 || sluice_status_http(status) == 503;
    self->status = invites_retry && self->has_sent && self->unrepeatable ? SLUICE_OUTCOME_UNKNOWN : status;
    if (self->timer.armed)
        service_timer_clear(self->call->service, &self->timer);
    (void)snprintf(self->text, sizeof(self->text), "%s %" PRIu64 ": %.*s. %s", self->line != 0 ? "line" : "record",
                   number_of(self, index), (int)bulk_cause_size(why), why, consequence(self));
    return false;
}

bool bulk_stream_refuse(struct bulk_stream *self, enum sluice_status status, const char *why)
{
    return fail(self, self->added, status, why);
}

/* --- To the store --- */

static void send_next(struct bulk_stream *self);

static void report_refusals(struct bulk_stream *self)
{
    const struct sluice_operation *put = (const struct sluice_operation *)self->first->puts.data + self->refusals.first;
    self->refusals.why[bulk_cause_size(self->refusals.why)] = '\0';
    self->options.refused(self->options.arg,
                          &(struct bulk_refusal){.count = self->refusals.count,
                                                 .line = number_of(self, self->first->start + self->refusals.first),
                                                 .key = {put->key, put->key_size},
                                                 .why = self->refusals.why});
}

static void on_stored(void *arg, const struct sluice_answer *answer)
{
    struct bulk_stream *self = arg;
    const uint64_t position = self->stored + self->skipped;
    self->sending = false;
    if (self->call == NULL) {
        bulk_stream_destroy(self);
        return;
    }
    self->stored += self->result.stored;
    self->skipped += self->result.skipped;
    self->left_out += self->losses.left_out;
    self->displaced += self->losses.displaced;
    self->replaced += self->losses.replaced;
    self->conflicts += self->losses.conflicts;
    self->at_ns = answer->at_ns;
    self->has_sent = self->stored > 0 || sluice_status_http(answer->status) >= 500;
    if (answer->status != SLUICE_OK)
        (void)fail(self, position + self->result.failed, answer->status, answer->detail);
    else if (self->refusals.count > 0)
        report_refusals(self);
    drop_first(self);
    self->full--;
    send_next(self);
    if (!self->starting)
        self->options.progressed(self->options.arg);
}

static void point_to_contents(struct sluice_operation *puts, size_t count, const char *at)
{
    for (struct sluice_operation *put = puts; put < puts + count; put++) {
        put->key = at;
        put->content_type = put->key + put->key_size;
        put->labels = put->content_type + put->content_type_size;
        put->data = put->labels + put->labels_size;
        at = (const char *)put->data + put->data_size;
    }
}

static void on_timer(struct service_timer *timer)
{
    struct bulk_stream *self = (struct bulk_stream *)((char *)timer - offsetof(struct bulk_stream, timer));
    send_next(self);
    if (!self->timer.armed)
        self->options.progressed(self->options.arg);
}

/* False: the stream waits, or has failed. */
static bool pay_rate(struct bulk_stream *self)
{
    struct service *service = self->call->service;
    const uint64_t paid = self->rate.paid, position = self->stored + self->skipped;
    if (bulk_rate_pay(&self->rate, service->now_ns)) {
        self->stalled_ns = 0;
        return true;
    }
    if (self->stalled_ns == 0 || self->rate.paid > paid)
        self->stalled_ns = service->now_ns;
    if (service->draining)
        return fail(self, position, SLUICE_UNAVAILABLE, "the gateway is stopping");
    if (service->now_ns - self->stalled_ns > RATE_STALL_NS)
        return fail(self, position, SLUICE_RATE_LIMITED, "other requests have used up a quota's rate for 10 s");
    self->timer.run = on_timer;
    service_timer_set(service, &self->timer, service->now_ns + RATE_PAUSE_NS);
    return false;
}

static void send_next(struct bulk_stream *self)
{
    while (!self->sending && !self->starting && !self->timer.armed && bulk_stream_backlog(self) > 0) {
        if (self->call->service->closing) {
            (void)fail(self, self->stored + self->skipped, SLUICE_UNAVAILABLE, "the gateway is stopping");
            return;
        }
        if (!pay_rate(self))
            return;
        struct sluice_operation *puts = (void *)self->first->puts.data;
        const bool replaces_final = self->options.replace && !self->lacks_admin;
        self->call->facts.corrects |= replaces_final;
        const struct sluice_put_many request = {.call = self->call->store,
                                                .records = puts,
                                                .record_count = self->first->puts.size / sizeof(*puts),
                                                .backfill =
                                                    self->options.backfill || self->has_history || replaces_final,
                                                .idempotency_key = self->options.idempotency_key,
                                                .idempotency_key_size = strlen(self->idempotency_key),
                                                .position = self->stored + self->skipped,
                                                .subject = auth_subject_name(self->call->subject),
                                                .result = &self->result};
        point_to_contents(puts, request.record_count, (const char *)self->first->contents.data);
        self->sending = self->starting = self->has_sent = true;
        const uint32_t flags =
            (self->options.evict ? SLUICE_IMPORT_EVICT : 0) | (self->options.replace ? SLUICE_IMPORT_REPLACE : 0);
        sluice__import_each(self->call->service->client, &request, flags, &self->losses,
                            self->options.refused != NULL ? &self->refusals : NULL, on_stored, self);
        self->starting = false;
    }
}

static void close_chunk(struct bulk_stream *self)
{
    self->full += self->last_open;
    self->last_open = false;
    send_next(self);
}

/* --- From the transport --- */

static bool is_admin(const struct bulk_stream *self, const struct sluice_operation *put)
{
    const char *why = NULL;
    return auth_key(self->call->subject, AUTH_ADMIN, put->key, put->key_size, &why) == SLUICE_OK;
}

static bool allow(struct bulk_stream *self, struct sluice_operation *put, struct timestamp time)
{
    struct service_call *call = self->call;
    if (!service_allow_operation(call, put, call->service->options->value_bytes_max))
        return false;
    if (self->options.backfill && !is_admin(self, put))
        return service_refuse(call, SLUICE_FORBIDDEN, "backfill needs the admin role for the key");
    if (!put->has_object_time)
        return true;
    /* Line protocol has its `precision` for old points, and its bare numbers are nanoseconds by definition. */
    const bool is_bare = time.form == TIMESTAMP_BARE && timestamp_needs_unit(time);
    const bool is_point = is_bare && strcmp(call->operation->name, "putMany") != 0;
    self->has_relative_clock |= is_bare && time.ns <= NS_PER_S;
    time.may_be_old = is_bare && !is_point && !self->has_relative_clock;
    if (times_convert(call, "object_time", time, true, put->key, put->key_size, &put->object_time_ns))
        return true;
    return is_point && call->status == SLUICE_INVALID &&
           service_refuse(call, SLUICE_INVALID,
                          "the timestamp needs its unit: add precision=s, ms, us or ns to the request, or correct the "
                          "pool's event_time_unit");
}

/* Equal records with one event time all count only if the store gets them together. */
static bool ends_chunk(const struct bulk_stream *self, const struct sluice_operation *next)
{
    const bool tied = next->has_object_time && next->object_time_ns == self->last_time;
    return self->last_open && self->last->charged >= (tied ? CHUNK_BYTES_MAX : CHUNK_BYTES);
}

static bool open_chunk(struct bulk_stream *self)
{
    struct chunk *chunk = calloc(1, sizeof(*chunk));
    if (chunk == NULL)
        return service_no_memory(self->call);
    *(self->first != NULL ? &self->last->next : &self->first) = chunk;
    chunk->start = self->added;
    self->last = chunk;
    self->last_open = true;
    return true;
}

static bool append(struct bulk_stream *self, const struct sluice_operation *put)
{
    struct chunk *chunk = self->last;
    const uint64_t bytes = RECORD_OVERHEAD + put->key_size + put->content_type_size + put->labels_size + put->data_size;
    if (!budget_take(self->memory, bytes))
        return service_refuse(self->call, self->charged + bytes > self->memory->limit ? SLUICE_TOO_LARGE : SLUICE_BUSY,
                              "requests in flight have reached the gateway's --memory limit");
    chunk->charged += bytes;
    self->charged += bytes;
    return (bytes_append(&chunk->contents, put->key, put->key_size) == SLUICE_OK &&
            bytes_append(&chunk->contents, put->content_type, put->content_type_size) == SLUICE_OK &&
            bytes_append(&chunk->contents, put->labels, put->labels_size) == SLUICE_OK &&
            bytes_append(&chunk->contents, put->data, put->data_size) == SLUICE_OK &&
            (self->line == 0 || bytes_append(&chunk->lines, &self->line, sizeof(self->line)) == SLUICE_OK) &&
            bytes_append(&chunk->puts, put, sizeof(*put)) == SLUICE_OK) ||
           service_no_memory(self->call);
}

void bulk_stream_set_line(struct bulk_stream *self, uint64_t line)
{
    self->line = line;
}

static bool exceeds_lateness(const struct bulk_stream *self, const struct sluice_operation *put)
{
    return put->has_object_time &&
           sluice__is_late(self->call->service->client, put->key, put->key_size, put->object_time_ns);
}

/* This spares the store the records that it would certainly refuse. */
static bool is_timely(const struct bulk_stream *self, const struct sluice_operation *put)
{
    return self->options.refused == NULL || !self->options.replace || is_admin(self, put) ||
           !exceeds_lateness(self, put) || service_refuse(self->call, SLUICE_INVALID, BULK_LATE_TEXT);
}

/* Reports why the call has refused a record. False: the cause must fail the stream. */
static bool skip(struct bulk_stream *self, const struct sluice_operation *put)
{
    struct service_call *call = self->call;
    const bool forbidden = call->status == SLUICE_FORBIDDEN;
    if (self->options.refused == NULL ||
        !(forbidden ? self->options.skips_forbidden
                    : call->status == SLUICE_INVALID || call->status == SLUICE_TOO_LARGE))
        return false;
    self->options.refused(self->options.arg, &(struct bulk_refusal){.count = 1,
                                                                    .line = self->line,
                                                                    .key = {put->key, put->key_size},
                                                                    .forbidden = forbidden,
                                                                    .why = call->why});
    call->status = SLUICE_OK;
    return true;
}

bool bulk_stream_add(struct bulk_stream *self, struct sluice_operation *put, struct timestamp time)
{
    if (self->status != SLUICE_OK)
        return false;
    const bool allowed = allow(self, put, time) && is_timely(self, put);
    if (!allowed && skip(self, put))
        return true;
    if (allowed && ends_chunk(self, put))
        close_chunk(self);
    if (!allowed || !(self->last_open || open_chunk(self)) || !append(self, put))
        return bulk_stream_refuse(self, self->call->status, self->call->why);
    /* An import of history is no late sensor. */
    self->has_history |= self->options.refused == NULL && !self->options.replace && exceeds_lateness(self, put);
    self->lacks_admin |= self->options.replace && !is_admin(self, put);
    self->unrepeatable |= !put->has_object_time && self->options.idempotency_key == NULL;
    bulk_rate_add(&self->rate, self->call->service->client, put->key, put->key_size);
    self->last_time = put->object_time_ns;
    self->added++;
    return self->status == SLUICE_OK;
}

void bulk_stream_end(struct bulk_stream *self)
{
    self->options.deferred = false;
    close_chunk(self);
}

size_t bulk_stream_backlog(const struct bulk_stream *self)
{
    return self->status != SLUICE_OK || self->options.deferred ? self->sending : self->full;
}

bool bulk_stream_failed(const struct bulk_stream *self)
{
    return self->status != SLUICE_OK;
}

uint64_t bulk_stream_left_out(const struct bulk_stream *self)
{
    return self->left_out;
}

static void add_count(struct bulk_stream *self, const char *name, uint64_t count)
{
    const size_t brace = strlen(self->text) - 1;
    if (count > 0)
        (void)snprintf(self->text + brace, sizeof(self->text) - brace, ",\"%s\":%" PRIu64 "}", name, count);
}

struct sluice_answer bulk_stream_answer(struct bulk_stream *self)
{
    if (self->status != SLUICE_OK)
        return (struct sluice_answer){.status = self->status, .detail = self->text};
    (void)snprintf(self->text, sizeof(self->text), "{\"stored\":%" PRIu64 ",\"skipped\":%" PRIu64 "}", self->stored,
                   self->skipped);
    add_count(self, "left_out", self->left_out);
    add_count(self, "displaced", self->displaced);
    add_count(self, "replaced", self->replaced);
    add_count(self, "conflicts", self->conflicts);
    return (struct sluice_answer){.status = SLUICE_OK, .detail = "", .json = self->text, .at_ns = self->at_ns};
}
