#include "gateway/service/times.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/sluice_time.h"
#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "protocol/event_time/late.h"

#define WARNING_BYTES 512

static bool refuse(struct service_call *call, const char *name, const char *why)
{
    return service_refuse(call, SLUICE_INVALID, "%s: %s", name, why);
}

static bool was_read(struct service_call *call, const char *name, const char *why, const struct timestamp *time)
{
    if (why == NULL && time->ns == 0)
        why = "a time must be later than 1970-01-01T00:00:00Z; the earliest is 1";
    return why == NULL || refuse(call, name, why);
}

bool times_read_text(struct service_call *call, const char *name, const char *text, size_t size, struct timestamp *out)
{
    return was_read(call, name, timestamp_parse(text, size, out), out);
}

bool times_read_json(struct service_call *call, const char *name, const json_t *value, struct timestamp *out)
{
    return was_read(call, name, timestamp_from_json(value, out), out);
}

struct timestamp times_at(const struct service_call *call)
{
    return (struct timestamp){.ns = service_number(call, "at"), .form = call->at_form};
}

bool times_commit(struct service_call *call, const char *name, struct timestamp time, uint64_t *out)
{
    char error[TIMESTAMP_ERROR_BYTES];
    *out = time.ns;
    return timestamp_check_commit(time, error) || refuse(call, name, error);
}

/* A caller that may not use the name learns nothing about its pool; the operation refuses it next. */
static bool unit_of(struct service_call *call, const char *key, size_t size, uint64_t *out_ns)
{
    const enum auth_role role = call->operation->role;
    const char *why = NULL;
    *out_ns = 1; /* with which no whole number is refused */
    if (auth_key(call->subject, role, key, size, &why) != SLUICE_OK &&
        auth_prefix(call->subject, role, key, size, &why) != SLUICE_OK)
        return true;
    return sluice_event_time_unit(call->service->client, key, size, out_ns) ||
           service_refuse(call, SLUICE_UNAVAILABLE,
                          "the gateway has not reached a node yet, so the pool's unit of event times is unknown");
}

static bool convert_event(struct service_call *call, const char *name, struct timestamp time, uint64_t unit_ns,
                          uint64_t *out)
{
    char error[TIMESTAMP_ERROR_BYTES];
    return timestamp_event(time, unit_ns, timestamp_needs_unit(time) ? clock_realtime_ns() : 0, out, error) ||
           refuse(call, name, error);
}

bool times_convert(struct service_call *call, const char *name, struct timestamp time, bool is_event_time,
                   const char *key, size_t size, uint64_t *out)
{
    uint64_t unit_ns = 0;
    if (!is_event_time)
        return times_commit(call, name, time, out);
    return (!timestamp_needs_unit(time) || unit_of(call, key, size, &unit_ns)) &&
           convert_event(call, name, time, unit_ns, out);
}

bool times_convert_snapshot(struct service_call *call, struct timestamp time, struct sluice_snapshot *snapshot)
{
    if (!snapshot->by_object_time)
        return times_commit(call, "at", time, &snapshot->at_ns);
    size_t keys = snapshot->key_count;
    snapshot->at_ns = time.ns;
    for (size_t i = 0; timestamp_needs_unit(time) && i < keys + snapshot->prefix_count; i++) {
        const char *name = i < keys ? snapshot->keys[i] : snapshot->prefixes[i - keys];
        size_t size = i < keys ? snapshot->key_sizes[i] : snapshot->prefix_sizes[i - keys];
        uint64_t ns = 0;
        if (!times_convert(call, "at", time, true, name, size, &ns))
            return false;
        if (i > 0 && ns != snapshot->at_ns)
            return refuse(call, "at", "the pools of this snapshot differ in their event_time_unit; add the unit");
        snapshot->at_ns = ns;
    }
    return true;
}

/* Without memory, the response's other members still tell. */
static void add_warning(struct service_call *call, const char *text)
{
    char *all = NULL;
    if (asprintf(&all, "%s%s%s", call->warning == NULL ? "" : call->warning, call->warning == NULL ? "" : "; ", text) <
        0)
        return;
    free(call->warning);
    call->warning = all;
}

void times_warn_if_late(struct service_call *call, const struct sluice_answer *answer)
{
    uint64_t lag_ns = 0;
    size_t count = 0;
    for (size_t i = 0; answer->status == SLUICE_OK && i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (object->late && count++ == 0)
            lag_ns = object->time_ns - object->object_time_ns;
    }
    if (count == 0)
        return;
    char which[96] = "the write is late: its", text[WARNING_BYTES];
    if (answer->object_count > 1)
        (void)snprintf(which, sizeof(which), "%zu of %zu writes came late: the first one's", count,
                       answer->object_count);
    (void)snprintf(text, sizeof(text),
                   "%s event time is %.3f s old, and was final already; it counts, but " LATE_EFFECT
                   " it; " LATE_REMEDY,
                   which, (double)lag_ns / 1e9);
    add_warning(call, text);
}

bool times_precedes_restore(const struct service_call *call, const struct sluice_object *object)
{
    const struct map *map = sluice__map(call->service->client);
    return object->restored || (map != NULL && object->time_ns <= map->history.restore.until_ns);
}
