/* When a node replays a parked event by itself. The event's record (parked.h) holds the whole schedule. */
#ifndef PROTOCOL_PARKED_RETRY_H
#define PROTOCOL_PARKED_RETRY_H

#include <jansson.h>
#include <stdint.h>

#include "protocol/wire.h"

/* From this level on, records have a schedule, refused writes get a record, and a lambda's append creates its key. */
constexpr uint32_t PARKED_RETRY_LEVEL = 8;
constexpr uint64_t PARKED_PAUSE_MIN_NS = 10000000000;

/* An optional member of a record: its schedule. */
#define PARKED_SCHEDULE "schedule"
/* An optional member: a node has requested the pending or the last replay, and not a user. */
#define PARKED_AUTOMATIC "automatic"

enum parked_retry {
    PARKED_RETRY_MANUAL,       /* another run cannot succeed, or would continue a loop */
    PARKED_RETRY_AFTER_UPLOAD, /* only another version of the lambda can handle it */
    PARKED_RETRY_AUTOMATIC,    /* after a pause, and after an upload */
};

/* As the status shows it. */
const char *parked_retry_name(enum parked_retry retry);

/* `identity` and `version` are those of the lambda that parks the event. False: no memory. */
[[nodiscard]] bool parked_retry_set(json_t *record, enum parked_retry retry, uint64_t identity, uint64_t version);
/* A record outlasts its lambda, and a later lambda of that name does not retry it. */
enum parked_retry parked_retry_of(const json_t *record, uint64_t identity);
/* The version of the lambda that has parked it. */
uint64_t parked_retry_version(const json_t *record);
/* When the pause ends of a record with this commit timestamp. */
uint64_t parked_retry_due(const json_t *record, uint64_t time);

/* Is a run's write with this response parked? A condition that fails and a delete of a missing key have done what the
 * handler asked for. After a mismatch, another run's write has the identity. */
bool parked_keeps_refusal(enum sluice_status status, bool removes);

/* Prepares a record with this commit timestamp for being written as a request for a replay. False: no memory. */
[[nodiscard]] bool parked_request(json_t *record, uint64_t time, bool automatic);
bool parked_is_automatic(const json_t *record);
/* By a record's content type and commit timestamp: is its replay pending? A lambda ignores the requests from before its
 * `registered_ns`. */
bool parked_is_replaying(const char *type, size_t type_size, uint64_t time, uint64_t registered_ns);
/* The event time of the event's origin. */
uint64_t parked_event_time(const json_t *record);

#endif
