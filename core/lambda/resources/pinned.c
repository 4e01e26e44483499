#include "core/lambda/resources/pinned__.h"

enum sluice_status lambda__pin_find(const struct lambda__event *event, const char *key, struct lambda_pin *out)
{
    if (event->replays) {
        json_auto_t *note = json_loadb(event->value, event->value_size, 0, NULL);
        if (note == NULL) /* it was read when the run began */
            return SLUICE_MEMORY;
        if (lambda_pin_read(json_object_get(json_object_get(note, LAMBDA_PINS), key), out))
            return SLUICE_OK;
    }
    const json_t *pins = lambda__backfill_pins(event);
    return pins != NULL && lambda_pin_read(json_object_get(pins, key), out) ? SLUICE_OK : SLUICE_NOT_FOUND;
}

bool lambda__pins_park(const struct lambda__event *event, json_t *note)
{
    json_t *pins = lambda__backfill_pins(event), *own = json_object_get(note, LAMBDA_PINS);
    if (pins == NULL)
        return true;
    return (json_is_object(own) ? json_object_update_missing(own, pins) : json_object_set(note, LAMBDA_PINS, pins)) ==
           0;
}
