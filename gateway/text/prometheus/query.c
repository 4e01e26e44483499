#include "gateway/text/prometheus/query.h"

#include <snappy-c.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/pattern.h"
#include "gateway/text/prometheus/remote.pb-c.h"
#include "protocol/wire.h"

#define REFUSE(status, error, ...) ((void)snprintf(error, PROMETHEUS_ERROR_BYTES, __VA_ARGS__), (status))

/* --- The request --- */

static enum sluice_status unpack(struct prometheus_request *self, struct slice body, char *error)
{
    char plain[PROMETHEUS_REQUEST_BYTES_MAX];
    size_t size = 0;
    if (snappy_uncompressed_length(body.data, body.size, &size) == SNAPPY_OK && size > sizeof(plain))
        return REFUSE(SLUICE_TOO_LARGE, error, "the request has %zu bytes without compression; the limit is %zu", size,
                      sizeof(plain));
    if (snappy_uncompress(body.data, body.size, plain, &size) != SNAPPY_OK)
        return REFUSE(SLUICE_INVALID, error, "the body must be compressed in Snappy's block format");
    self->message = prometheus__read_request__unpack(nullptr, size, (const uint8_t *)plain);
    return self->message != nullptr ? SLUICE_OK
                                    : REFUSE(SLUICE_INVALID, error, "the body is not a ReadRequest of Prometheus");
}

static enum sluice_status add_matcher(struct prometheus_request *self, const Prometheus__LabelMatcher *given,
                                      char *error)
{
    char why[PROMETHEUS_ERROR_BYTES / 2];
    const bool is_regex =
        given->type == PROMETHEUS__LABEL_MATCHER__TYPE__RE || given->type == PROMETHEUS__LABEL_MATCHER__TYPE__NRE;
    const bool negated =
        given->type == PROMETHEUS__LABEL_MATCHER__TYPE__NEQ || given->type == PROMETHEUS__LABEL_MATCHER__TYPE__NRE;
    if (!is_regex && !negated && given->type != PROMETHEUS__LABEL_MATCHER__TYPE__EQ)
        return REFUSE(SLUICE_INVALID, error, "a matcher has the unknown type %d", (int)given->type);
    if (self->matcher_count == PROMETHEUS_MATCHERS_MAX)
        return REFUSE(SLUICE_TOO_LARGE, error, "the request has too many matchers; the limit is %zu",
                      PROMETHEUS_MATCHERS_MAX);
    struct prometheus_matcher *matcher = &self->matchers[self->matcher_count++];
    *matcher = (struct prometheus_matcher){.label = given->name, .value = given->value, .negated = negated};
    if (!is_regex || given->value[0] == '\0')
        return SLUICE_OK;
    const enum sluice_status status =
        pattern_compile(WIRE_PATTERN_REGEX, given->value, strlen(given->value), &matcher->pattern, why, sizeof(why));
    return status == SLUICE_OK ? status : REFUSE(status, error, "the matcher of %.64s: %s", given->name, why);
}

static uint64_t ns_of(int64_t time_ms)
{
    return MIN((uint64_t)MAX(time_ms, 0), INT64_MAX / NS_PER_MS - 1) * NS_PER_MS;
}

static enum sluice_status add_query(struct prometheus_request *self, const Prometheus__Query *given, char *error)
{
    const bool is_empty = given->end_timestamp_ms < MAX(given->start_timestamp_ms, 0);
    if (self->query_count == PROMETHEUS_QUERIES_MAX)
        return REFUSE(SLUICE_TOO_LARGE, error, "the request has too many queries; the limit is %zu",
                      PROMETHEUS_QUERIES_MAX);
    self->queries[self->query_count++] =
        (struct prometheus_query){.from_ns = ns_of(given->start_timestamp_ms),
                                  .to_ns = is_empty ? 0 : ns_of(given->end_timestamp_ms) + NS_PER_MS - 1,
                                  .matchers = self->matchers + self->matcher_count,
                                  .matcher_count = given->n_matchers};
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; status == SLUICE_OK && i < given->n_matchers; i++)
        status = add_matcher(self, given->matchers[i], error);
    return status;
}

static bool accepts_samples(const Prometheus__ReadRequest *message)
{
    for (size_t i = 0; i < message->n_accepted_response_types; i++)
        if (message->accepted_response_types[i] == 0)
            return true;
    return message->n_accepted_response_types == 0;
}

enum sluice_status prometheus_request_init(struct prometheus_request *self, struct slice body,
                                           char error[PROMETHEUS_ERROR_BYTES])
{
    *self = (struct prometheus_request){0};
    enum sluice_status status = unpack(self, body, error);
    if (status == SLUICE_OK && !accepts_samples(self->message))
        return REFUSE(SLUICE_INVALID, error, "the gateway responds with SAMPLES, which the request does not accept");
    for (size_t i = 0; status == SLUICE_OK && i < self->message->n_queries; i++)
        status = add_query(self, self->message->queries[i], error);
    return status;
}

void prometheus_request_deinit(struct prometheus_request *self)
{
    for (size_t i = 0; i < self->matcher_count; i++)
        pattern_destroy(self->matchers[i].pattern);
    prometheus__read_request__free_unpacked(self->message, nullptr);
}

/* --- Selection --- */

static bool is_about(const struct prometheus_matcher *self, const char *label)
{
    return strcmp(self->label, label) == 0;
}

static bool matches(const struct prometheus_matcher *self, const struct prometheus_names *names)
{
    const char *value = prometheus_names_value(names, self->label);
    return self->negated != (self->pattern != nullptr ? pattern_match(self->pattern, value, strlen(value))
                                                      : strcmp(value, self->value) == 0);
}

/* What all values that it matches start with. */
static struct slice start_of(const struct prometheus_matcher *self)
{
    struct slice start = {self->value, self->negated ? 0 : strlen(self->value)};
    if (self->pattern != nullptr && !self->negated)
        start.data = pattern_prefix(self->pattern, &start.size);
    return start;
}

struct slice prometheus_query_prefix(const struct prometheus_query *self)
{
    struct slice longest = {"", 0};
    for (size_t i = 0; i < self->matcher_count; i++) {
        struct slice start = start_of(&self->matchers[i]);
        if (is_about(&self->matchers[i], PROMETHEUS_NAME))
            start.size = prometheus_names_key_start(start.data, start.size);
        else if (!is_about(&self->matchers[i], PROMETHEUS_KEY))
            continue;
        if (start.size > longest.size)
            longest = start;
    }
    longest.size = MIN(longest.size, KEY_BYTES_MAX);
    while (!text_utf8_valid(longest.data, longest.size))
        longest.size--;
    return longest;
}

/* A name in the folder is the folder's own, perhaps followed by an underscore and more. */
bool prometheus_query_may_select_folder(const struct prometheus_query *self, const struct prometheus_names *names)
{
    const size_t size = names->key_name_size;
    for (size_t i = 0; i < self->matcher_count; i++) {
        const struct prometheus_matcher *matcher = &self->matchers[i];
        if (!is_about(matcher, PROMETHEUS_NAME) || matcher->negated)
            continue;
        const struct slice start = start_of(matcher);
        if (memcmp(start.data, names->name, MIN(start.size, size)) != 0 ||
            (start.size > size && ((const char *)start.data)[size] != '_') ||
            (start.size < size && matcher->pattern == nullptr))
            return false;
    }
    return true;
}

bool prometheus_query_may_select_key(const struct prometheus_query *self, const struct prometheus_names *names)
{
    for (size_t i = 0; i < self->matcher_count; i++) {
        const struct prometheus_matcher *matcher = &self->matchers[i];
        if (!is_about(matcher, PROMETHEUS_NAME) && !is_about(matcher, PROMETHEUS_MEMBER) && !matches(matcher, names))
            return false;
    }
    return prometheus_query_may_select_folder(self, names);
}

bool prometheus_query_selects(const struct prometheus_query *self, const struct prometheus_names *names)
{
    for (size_t i = 0; i < self->matcher_count; i++)
        if (!matches(&self->matchers[i], names))
            return false;
    return true;
}
