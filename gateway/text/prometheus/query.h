/* A request of Prometheus's remote read, and which keys and series its queries select. */
#ifndef GATEWAY_TEXT_PROMETHEUS_QUERY_H
#define GATEWAY_TEXT_PROMETHEUS_QUERY_H

#include "core/base/memory/buf.h"
#include "gateway/text/prometheus/names.h"

constexpr size_t PROMETHEUS_REQUEST_BYTES_MAX = 65536; /* uncompressed */
constexpr size_t PROMETHEUS_QUERIES_MAX = 16;
constexpr size_t PROMETHEUS_MATCHERS_MAX = 64; /* of all queries together */
constexpr size_t PROMETHEUS_ERROR_BYTES = 256;

struct prometheus_matcher {
    const char *label, *value;
    struct pattern *pattern; /* NULL: the value is compared as it is */
    bool negated;
};

struct prometheus_query {
    uint64_t from_ns, to_ns; /* inclusive; to_ns is 0 if the range is empty */
    const struct prometheus_matcher *matchers;
    size_t matcher_count;
};

/* Points into itself, so it must not be copied. */
struct prometheus_request {
    struct prometheus_query queries[PROMETHEUS_QUERIES_MAX];
    struct prometheus_matcher matchers[PROMETHEUS_MATCHERS_MAX];
    size_t query_count, matcher_count;
    struct Prometheus__ReadRequest *message;
};

/* INVALID, TOO_LARGE or MEMORY, with `error`. The caller calls prometheus_request_deinit in any case. */
enum sluice_status prometheus_request_init(struct prometheus_request *self, struct slice body,
                                           char error[PROMETHEUS_ERROR_BYTES]) SLUICE_MUST_CHECK;
void prometheus_request_deinit(struct prometheus_request *self);

/* Whole characters with which the keys of all selected series start. Borrowed from the request. */
struct slice prometheus_query_prefix(const struct prometheus_query *self);
/* These two take the names of a folder or a key, without a member. False: no series in it is selected. */
bool prometheus_query_may_select_folder(const struct prometheus_query *self, const struct prometheus_names *names);
bool prometheus_query_may_select_key(const struct prometheus_query *self, const struct prometheus_names *names);
bool prometheus_query_selects(const struct prometheus_query *self, const struct prometheus_names *names);

#endif
