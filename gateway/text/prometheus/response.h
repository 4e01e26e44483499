/* Builds the response to a remote read: for each query and each of its keys, from the readings in the order of time. */
#ifndef GATEWAY_TEXT_PROMETHEUS_RESPONSE_H
#define GATEWAY_TEXT_PROMETHEUS_RESPONSE_H

#include "gateway/text/emit.h"
#include "gateway/text/prometheus/query.h"
#include "protocol/text/json_scan.h"

/* All zero at first. After an error, only prometheus_response_deinit has an effect. */
struct prometheus_response {
    enum sluice_status status; /* TOO_LARGE with `error`, or MEMORY */
    const char *error;
    size_t bytes; /* of all series so far */
    size_t series_count, sample_count;
    const struct prometheus_query *query;
    struct prometheus_names names;     /* of the current key */
    struct prometheus_member *members; /* of that key, by their pointers */
    struct bytes result, results;      /* of the current query, and of those before it */
};

void prometheus_response_begin_key(struct prometheus_response *self, const struct prometheus_query *query,
                                   const char *key);
/* Takes valid JSON. Of a series' samples within one millisecond, the last one stays. */
void prometheus_response_add(struct prometheus_response *self, uint64_t time_ns, struct json_text reading);
void prometheus_response_end_key(struct prometheus_response *self);
void prometheus_response_end_query(struct prometheus_response *self);
/* Writes the compressed message. */
void prometheus_response_emit(const struct prometheus_response *self, struct emit *out);
void prometheus_response_deinit(struct prometheus_response *self);

#endif
