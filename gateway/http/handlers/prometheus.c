/* For each query of a remote read:
 *
 * 1. List the keys that its matchers and the token's grants leave, and keep those that can have a selected series.
 * 2. Scan the readings of each by event time, all at the cut of the request's first listing.
 *
 * The protocol has no pages, so the whole response is built in memory, within limits. */
#include "gateway/http/handlers/prometheus.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/service/data/series.h"
#include "gateway/text/prometheus/response.h"
#include "protocol/series/series.h"

constexpr size_t LISTED_MAX = 100'000;
constexpr size_t KEYS_MAX = 10'000;
constexpr uint64_t SECONDS_MAX = 60;
constexpr uint32_t PAGE_KEYS = 1000;
constexpr size_t COPIES = 3; /* of a sample, while the response is packed and compressed */
#define LAST_CHARACTER "\U0010FFFF"

struct read {
    struct request *request; /* NULL: it ended during a call of the store */
    struct prometheus_request asked;
    struct prometheus_response response;
    struct prometheus_names names; /* of a listed key */
    size_t query;                  /* the current one */
    struct bytes prefixes, keys;   /* of that query, each with a NUL */
    size_t prefix_at, key_at;      /* the current ones */
    size_t listed_count, key_count, charged_bytes;
    uint64_t at_ns;
    bool waiting;
};

static void destroy(struct read *self)
{
    prometheus_request_deinit(&self->asked);
    prometheus_response_deinit(&self->response);
    bytes_free(&self->prefixes);
    bytes_free(&self->keys);
    free(self);
}

static void release(struct request *request)
{
    struct read *self = request->state;
    self->request = nullptr;
    if (!self->waiting)
        destroy(self);
}

static const struct prometheus_query *query_of(const struct read *self)
{
    return &self->asked.queries[self->query];
}

static const char *text_at(const struct bytes *texts, size_t at)
{
    return (const char *)texts->data + at;
}

/* False: it has replied. */
static bool add_text(struct read *self, struct bytes *texts, const void *data, size_t size, const char *suffix)
{
    return bytes_printf(texts, "%.*s%s%c", (int)size, (const char *)data, suffix, '\0') == SLUICE_OK ||
           request__passed(self->request, service_no_memory(&self->request->call));
}

/* Takes the store's answer. False: the request has ended. */
static bool goes_on(struct read *self, const struct sluice_answer *answer)
{
    struct request *request = self->request;
    self->waiting = false;
    if (request == nullptr)
        destroy(self);
    else if (answer->status != SLUICE_OK && answer->status != SLUICE_NOT_FOUND) /* a key can go after its listing */
        reply__answer_problem(request, answer);
    else if (clock_monotonic_ns() - request->started_ns > SECONDS_MAX * NS_PER_S)
        reply__problem(request, SLUICE_DEADLINE, "the query has run for the limit of %llu seconds; shorten its range",
                       (unsigned long long)SECONDS_MAX);
    else
        return request__passed(request, service_recheck(&request->call));
    return false;
}

static void proceed(struct read *self);

/* --- Readings --- */

static void on_readings(void *arg, const struct sluice_answer *answer);

static void scan(struct read *self, const char *cursor)
{
    const char *key = text_at(&self->keys, self->key_at);
    struct sluice_series series = {.key = key,
                                   .key_size = strlen(key),
                                   .time_from_ns = query_of(self)->from_ns,
                                   .time_to_ns = query_of(self)->to_ns,
                                   .at_ns = self->at_ns,
                                   .step_ns = 1, /* so not columns */
                                   .cursor = cursor,
                                   .by_object_time = true,
                                   .gaps = true};
    if (cursor == nullptr)
        prometheus_response_begin_key(&self->response, query_of(self), key);
    self->waiting = true;
    service_series(&self->request->call, &series, &(struct step_options){.values = true}, on_readings, self);
}

static void on_readings(void *arg, const struct sluice_answer *answer)
{
    struct read *self = arg;
    struct prometheus_response *response = &self->response;
    if (!goes_on(self, answer))
        return;
    for (size_t i = 0; i < answer->object_count; i++) {
        struct json_text rest = {answer->objects[i].data, answer->objects[i].data_size}, reading;
        for (uint64_t time_ns = 0; series_record_next(&rest, &time_ns, &reading);)
            prometheus_response_add(response, time_ns, reading);
    }
    const size_t grown = response->bytes - self->charged_bytes;
    self->charged_bytes = response->bytes;
    if (response->status != SLUICE_OK) {
        reply__problem(self->request, response->status, "%s", response->error);
    } else if (!request__charge(self->request, COPIES * grown)) {
        reply__problem(self->request, SLUICE_BUSY, "the gateway has no memory for this many samples now; try again");
    } else if (answer->cursor != nullptr) {
        scan(self, answer->cursor);
    } else {
        prometheus_response_end_key(response);
        self->key_at += strlen(text_at(&self->keys, self->key_at)) + 1;
        proceed(self);
    }
}

/* --- Keys --- */

static void on_keys(void *arg, const struct sluice_answer *answer);

/* With tombstones, because a deleted key keeps its readings. */
static void list(struct read *self, const char *after, const char *cursor)
{
    const char *prefix = text_at(&self->prefixes, self->prefix_at);
    struct sluice_list list = {.prefix = prefix,
                               .prefix_size = strlen(prefix),
                               .start_after = after,
                               .start_after_size = strlen(after),
                               .cursor = cursor,
                               .limit = PAGE_KEYS,
                               .deleted = true};
    self->waiting = true;
    service_list(&self->request->call, &list, on_keys, self);
}

/* Goes on after this key, or after its outermost folder in which the query selects nothing. */
static void list_after(struct read *self, const char *key, size_t size)
{
    char after[KEY_BYTES_MAX + 1];
    *(char *)mempcpy(after, key, size) = '\0';
    for (size_t at = 0; at + sizeof(LAST_CHARACTER) <= KEY_BYTES_MAX && at < size; at++) {
        if (key[at] != '/')
            continue;
        prometheus_names_init(&self->names, key, at);
        if (!prometheus_query_may_select_folder(query_of(self), &self->names) &&
            strcmp(after + at + 1, LAST_CHARACTER) < 0) {
            memcpy(after + at + 1, LAST_CHARACTER, sizeof(LAST_CHARACTER));
            break;
        }
    }
    list(self, after, nullptr);
}

static void on_keys(void *arg, const struct sluice_answer *answer)
{
    struct read *self = arg;
    if (!goes_on(self, answer))
        return;
    if (self->at_ns == 0)
        self->at_ns = answer->at_ns;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        prometheus_names_init(&self->names, object->key, object->key_size);
        if (!prometheus_query_may_select_key(query_of(self), &self->names))
            continue;
        if (!add_text(self, &self->keys, object->key, object->key_size, ""))
            return;
        self->key_count++;
    }
    self->listed_count += answer->object_count;
    if (self->key_count > KEYS_MAX || self->listed_count > LISTED_MAX) {
        const bool selects = self->key_count > KEYS_MAX;
        reply__problem(self->request, SLUICE_TOO_LARGE,
                       "the query %s more than the limit of %zu keys; give more of the start of its metric name, or of "
                       "the label key",
                       selects ? "selects" : "searches", selects ? KEYS_MAX : LISTED_MAX);
    } else if (answer->cursor != nullptr && answer->object_count == 0) {
        list(self, "", answer->cursor);
    } else if (answer->cursor != nullptr) {
        list_after(self, answer->objects[answer->object_count - 1].key,
                   answer->objects[answer->object_count - 1].key_size);
    } else {
        self->prefix_at += strlen(text_at(&self->prefixes, self->prefix_at)) + 1;
        proceed(self);
    }
}

/* Is the grant for reading, and not within another such grant? Of equal ones, the first counts. */
static bool is_outermost(const struct auth_grant *grants, size_t count, const struct auth_grant *grant)
{
    for (const struct auth_grant *other = grants; other < grants + count; other++)
        if (other->role >= AUTH_READ && (other < grant || other->prefix_size < grant->prefix_size) &&
            text_prefix_holds(other->prefix, other->prefix_size, grant->prefix, grant->prefix_size))
            return false;
    return grant->role >= AUTH_READ;
}

/* The query's own prefix, or else the grants below it. False: it has replied. */
static bool choose_prefixes(struct read *self)
{
    const struct auth_subject *subject = self->request->call.subject;
    const struct slice prefix = prometheus_query_prefix(query_of(self));
    const char *why = nullptr;
    size_t count = 0;
    self->prefixes.size = self->keys.size = self->prefix_at = self->key_at = 0;
    if (query_of(self)->to_ns == 0 || auth_internal(prefix.data, prefix.size))
        return true;
    if (auth_prefix(subject, AUTH_READ, prefix.data, prefix.size, &why) == SLUICE_OK)
        return add_text(self, &self->prefixes, prefix.data, prefix.size, "");
    const struct auth_grant *grants = auth_subject_grants(subject, &count);
    for (const struct auth_grant *grant = grants; grant < grants + count; grant++)
        if (grant->prefix_size >= prefix.size && memcmp(grant->prefix, prefix.data, prefix.size) == 0 &&
            is_outermost(grants, count, grant) &&
            !add_text(self, &self->prefixes, grant->prefix, grant->prefix_size, "/"))
            return false;
    return true;
}

/* --- The request --- */

static void reply(struct read *self)
{
    struct emit body = {0};
    prometheus_response_emit(&self->response, &body);
    struct MHD_Response *response = reply__json_response(&body, "application/x-protobuf");
    if (response != nullptr)
        reply__header(response, "Content-Encoding", "snappy");
    reply__response(self->request, 200, response);
}

static void proceed(struct read *self)
{
    while (self->prefix_at == self->prefixes.size && self->key_at == self->keys.size) {
        prometheus_response_end_query(&self->response);
        if (++self->query == self->asked.query_count) {
            reply(self);
            return;
        }
        if (!choose_prefixes(self))
            return;
    }
    if (self->prefix_at < self->prefixes.size)
        list(self, "", nullptr);
    else
        scan(self, nullptr);
}

void prometheus__read(struct request *request)
{
    char error[PROMETHEUS_ERROR_BYTES];
    struct read *self = calloc(1, sizeof(*self));
    if (self == nullptr) {
        (void)request__passed(request, service_no_memory(&request->call));
        return;
    }
    self->request = request;
    request->state = self;
    request->release = release;
    const struct slice body = {collect__data(&request->body), request->body.size};
    const enum sluice_status status = prometheus_request_init(&self->asked, body, error);
    if (status != SLUICE_OK)
        reply__problem(request, status, "%s", error);
    else if (self->asked.query_count == 0)
        reply(self);
    else if (choose_prefixes(self))
        proceed(self);
}
