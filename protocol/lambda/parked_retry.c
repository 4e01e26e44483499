#include "protocol/lambda/parked_retry.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/lambda/parked.h"
#include "protocol/lambda/run.h"

constexpr uint64_t PAUSE_MAX_NS = 86400 * UINT64_C(1000000000); /* a day */

const char *parked_retry_name(enum parked_retry retry)
{
    static const char *const names[] = {[PARKED_RETRY_MANUAL] = "manual",
                                        [PARKED_RETRY_AFTER_UPLOAD] = "after_upload",
                                        [PARKED_RETRY_AUTOMATIC] = "automatic"};
    return names[retry];
}

bool parked_retry_set(json_t *record, enum parked_retry retry, uint64_t identity, uint64_t version)
{
    return json_object_set_new(record, PARKED_SCHEDULE,
                               json_pack("{s:s, s:I, s:I}", "retry", parked_retry_name(retry), "identity",
                                         (json_int_t)identity, "version", (json_int_t)version)) == 0;
}

enum parked_retry parked_retry_of(const json_t *record, uint64_t identity)
{
    const json_t *schedule = json_object_get(record, PARKED_SCHEDULE);
    const char *name = json_string_value(json_object_get(schedule, "retry"));
    if (name == NULL || (uint64_t)json_integer_value(json_object_get(schedule, "identity")) != identity)
        return PARKED_RETRY_MANUAL;
    if (strcmp(name, parked_retry_name(PARKED_RETRY_AUTOMATIC)) == 0)
        return PARKED_RETRY_AUTOMATIC;
    return strcmp(name, parked_retry_name(PARKED_RETRY_AFTER_UPLOAD)) == 0 ? PARKED_RETRY_AFTER_UPLOAD
                                                                           : PARKED_RETRY_MANUAL;
}

uint64_t parked_retry_version(const json_t *record)
{
    return (uint64_t)json_integer_value(json_object_get(json_object_get(record, PARKED_SCHEDULE), "version"));
}

/* The pause is half of the time for which the event has been parked, so it grows without a count of the attempts. */
uint64_t parked_retry_due(const json_t *record, uint64_t time)
{
    const uint64_t since = (uint64_t)json_integer_value(json_object_get(record, PARKED_SINCE));
    const uint64_t age = since != 0 && since < time ? time - since : 0;
    return time + MIN(MAX(age / 2, PARKED_PAUSE_MIN_NS), PAUSE_MAX_NS);
}

bool parked_keeps_refusal(enum sluice_status status, bool removes)
{
    return run_write_refused(status) && status != SLUICE_CONDITION_FAILED && status != SLUICE_IDEMPOTENCY_MISMATCH &&
           !(removes && (status == SLUICE_NOT_FOUND || status == SLUICE_DELETED));
}

bool parked_request(json_t *record, uint64_t time, bool automatic)
{
    (void)json_object_del(record, PARKED_AUTOMATIC);
    return (json_object_get(record, PARKED_SINCE) != NULL ||
            json_object_set_new(record, PARKED_SINCE, json_integer((json_int_t)time)) == 0) &&
           (!automatic || json_object_set_new(record, PARKED_AUTOMATIC, json_true()) == 0);
}

bool parked_is_automatic(const json_t *record)
{
    return json_is_true(json_object_get(record, PARKED_AUTOMATIC));
}

bool parked_is_replaying(const char *type, size_t type_size, uint64_t time, uint64_t registered_ns)
{
    return type_size == strlen(PARKED_REPLAY_TYPE) && memcmp(type, PARKED_REPLAY_TYPE, type_size) == 0 &&
           time > registered_ns;
}

/* "origin" begins with its commit timestamp and its event time. A record of an early release has only "time_ns". */
uint64_t parked_event_time(const json_t *record)
{
    const char *origin = json_string_value(json_object_get(record, "origin"));
    const char *second = origin != NULL ? strchr(origin, ' ') : NULL;
    return second != NULL ? strtoull(second, NULL, 10)
                          : (uint64_t)json_integer_value(json_object_get(record, "time_ns"));
}
