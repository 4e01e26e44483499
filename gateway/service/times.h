/* The times of a request. A transport reads one as a struct timestamp, and these functions convert it to nanoseconds:
 * they refuse a commit time in the wrong unit, and read an event time in its pool's unit or as the present.
 * `name` is for messages. A function that returns false has refused the call. */
#ifndef GATEWAY_SERVICE_TIMES_H
#define GATEWAY_SERVICE_TIMES_H

#include "core/base/timestamp.h"
#include "gateway/service/call.h"

/* These refuse the time 0, which to libsluice means that no time was given. Any thread. */
bool times_read_text(struct service_call *call, const char *name, const char *text, size_t size, struct timestamp *out);
bool times_read_json(struct service_call *call, const char *name, const json_t *value, struct timestamp *out);

/* An integer field of gRPC. */
static inline struct timestamp times_bare(uint64_t number)
{
    return (struct timestamp){.ns = number, .form = TIMESTAMP_BARE};
}

/* The argument "at" of an operation that also takes a clock, which service_argument has therefore not converted. */
struct timestamp times_at(const struct service_call *call);

/* Any thread. */
bool times_commit(struct service_call *call, const char *name, struct timestamp time, uint64_t *out);
/* For the loop's thread. `key` may be a prefix. */
bool times_convert(struct service_call *call, const char *name, struct timestamp time, bool is_event_time,
                   const char *key, size_t size, uint64_t *out);
/* Sets `at_ns`. */
bool times_convert_snapshot(struct service_call *call, struct timestamp time, struct sluice_snapshot *snapshot);
/* Adds a warning to the call if one of the versions that it has written is late. */
void times_warn_if_late(struct service_call *call, const struct sluice_answer *answer);

/* Did a restore bring this version? Only those of a copy of versions are marked. It refuses nothing. */
bool times_precedes_restore(const struct service_call *call, const struct sluice_object *object);

#endif
