#include "cli/bridge/retained.h"

#include <stdlib.h>

#include "cli/bridge/payload.h"
#include "cli/bridge/store.h"

#define VERSIONS_MAX 1000u

static bool has_label(const json_t *version, const char *name)
{
    return json_object_get(json_object_get(version, "labels"), name) != NULL;
}

static uint64_t event_time_of(const json_t *version)
{
    const char *text = json_string_value(json_object_get(version, "object_time_ns"));
    return text != NULL && !has_label(version, "mqtt-time") ? strtoull(text, NULL, 10) : 0;
}

/* `versions` starts with the newest. Only those that came from messages count. */
static enum retained_age compare(const json_t *versions, struct slice payload, uint64_t event_ns)
{
    char crc[PAYLOAD_CRC_BYTES];
    payload_crc(payload, crc);
    const size_t count = json_array_size(versions);
    const json_t *last_message = NULL;
    for (size_t i = 0; i < count; i++) {
        const json_t *version = json_array_get(versions, i);
        if (payload_crc_is_label(crc, version))
            return last_message == NULL || event_ns != 0 ? RETAINED_OLD : RETAINED_UNDECIDED;
        if (last_message == NULL && has_label(version, "mqtt-crc"))
            last_message = version;
    }
    const uint64_t last_ns = event_time_of(last_message);
    if (event_ns != 0 && last_ns != 0 && event_ns != last_ns)
        return event_ns > last_ns ? RETAINED_NEW : RETAINED_UNDECIDED;
    const bool complete = (size_t)json_integer_value(json_object_get(json_array_get(versions, 0), "version")) == count;
    return complete ? RETAINED_NEW : RETAINED_UNDECIDED;
}

static enum retained_age judge_by(struct bridge *bridge, const char *key, struct slice payload, uint64_t event_ns,
                                  unsigned versions)
{
    struct store_call call;
    store_call_init(&call, bridge, "GET", "/v1/history/", key);
    cli_must_status(bytes_printf(&call.path, "?order=desc&limit=%u", versions));
    json_t *page = store_call_send(&call) == STORE_DONE ? json_loads(cli_text(&call.answer.body), 0, NULL) : NULL;
    const enum retained_age age = compare(json_object_get(page, "versions"), payload, event_ns);
    json_decref(page);
    store_call_deinit(&call);
    return age;
}

enum retained_age retained_judge(struct bridge *bridge, const char *key, struct slice payload, uint64_t event_ns)
{
    /* Most retained messages equal the latest version. */
    if (judge_by(bridge, key, payload, event_ns, 1) == RETAINED_OLD)
        return RETAINED_OLD;
    return judge_by(bridge, key, payload, event_ns, VERSIONS_MAX);
}
