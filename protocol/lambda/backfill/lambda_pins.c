#include "protocol/lambda/backfill/lambda_pins.h"

#include <stdio.h>
#include <string.h>

#include "protocol/wire.h"

static bool is_latest(const json_t *version)
{
    return json_is_string(version) && strcmp(json_string_value(version), "latest") == 0;
}

/* NULL, or why it cannot be added. */
static const char *add(json_t *pins, const char *key, json_t *version)
{
    if (strlen(key) > WIRE_KEY_BYTES_MAX) /* reading the object checks the rest */
        return "a key must be at most 1,024 bytes long";
    if (json_integer_value(version) <= 0 && !is_latest(version))
        return "the version must be a whole number from 1, or \"latest\"";
    if (json_object_get(pins, key) != NULL)
        return "the key is pinned twice";
    return json_object_set(pins, key, version) == 0 ? NULL : "out of memory";
}

json_t *lambda_pins_read(json_t *requested, char error[LAMBDA_PINS_ERROR_BYTES])
{
    const char *key;
    json_t *version;
    if (!json_is_object(requested) || json_object_size(requested) > LAMBDA_PINS_MAX) {
        (void)snprintf(error, LAMBDA_PINS_ERROR_BYTES, "pins must map at most %u keys to a version or to \"latest\"",
                       LAMBDA_PINS_MAX);
        return NULL;
    }
    (void)snprintf(error, LAMBDA_PINS_ERROR_BYTES, "pins: out of memory");
    json_auto_t *pins = json_object();
    json_object_foreach(requested, key, version)
    {
        const char *why = add(pins, key + (key[0] == '/'), version);
        if (why != NULL) {
            (void)snprintf(error, LAMBDA_PINS_ERROR_BYTES, "pin of \"%.160s\": %s", key, why);
            return NULL;
        }
    }
    return json_incref(pins);
}

bool lambda_pin_read(const json_t *json, struct lambda_pin *out)
{
    const json_int_t version = json_integer_value(json_object_get(json, "version"));
    const json_int_t time = json_integer_value(json_object_get(json, "time_ns"));
    const json_int_t size = json_integer_value(json_object_get(json, "size"));
    *out = (struct lambda_pin){.version = (uint64_t)version, .time = (uint64_t)time, .size = (uint64_t)size};
    return version > 0 && time > 0 && size >= 0;
}

json_t *lambda_pin_json(const struct lambda_pin *pin)
{
    return json_pack("{s:I, s:I, s:I}", "version", (json_int_t)pin->version, "time_ns", (json_int_t)pin->time, "size",
                     (json_int_t)pin->size);
}

bool lambda_pins_resolved(json_t *pins)
{
    const char *key;
    json_t *json;
    json_object_foreach(pins, key, json)
    {
        if (strlen(key) > WIRE_KEY_BYTES_MAX || !lambda_pin_read(json, &(struct lambda_pin){0}))
            return false;
    }
    return json_is_object(pins) && json_object_size(pins) <= LAMBDA_PINS_MAX;
}

bool lambda_pins_match(json_t *requested, const json_t *resolved)
{
    char error[LAMBDA_PINS_ERROR_BYTES];
    const char *key;
    json_t *version;
    json_auto_t *pins = lambda_pins_read(requested, error);
    json_object_foreach(pins, key, version)
    {
        const json_t *found = json_object_get(json_object_get(resolved, key), "version");
        if (found == NULL || !(is_latest(version) || json_equal(version, found)))
            return false;
    }
    return (requested == NULL || pins != NULL) && json_object_size(pins) == json_object_size(resolved);
}

json_t *lambda_pins_show(json_t *resolved)
{
    const char *key;
    json_t *pin;
    json_auto_t *shown = json_object_size(resolved) == 0 ? NULL : json_object();
    json_object_foreach(resolved, key, pin)
    {
        if (json_object_set(shown, key, json_object_get(pin, "version")) != 0)
            return NULL;
    }
    return json_incref(shown);
}
