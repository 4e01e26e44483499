/* Pins: the versions of resources that a backfill or a replay uses instead of those at its cuts.
 *
 * A request has {KEY: VERSION or "latest"}. libsluice resolves that once, so that retries and new leaders agree. The
 * cluster map and parked events have the result, {KEY: {"version", "time_ns", "size"}}, as their member LAMBDA_PINS. */
#ifndef SLUICE_LAMBDA_PINS_H
#define SLUICE_LAMBDA_PINS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define LAMBDA_PINS             "pins"
#define LAMBDA_PINS_LEVEL       5U
#define LAMBDA_PINS_MAX         8U
#define LAMBDA_PINS_ERROR_BYTES 320U

struct lambda_pin {
    uint64_t version;
    uint64_t time; /* a pool that is created again repeats version numbers */
    uint64_t size;
};

/* A checked copy of requested pins, whose keys have no leading slash. NULL: `error` says why. */
json_t *lambda_pins_read(json_t *requested, char error[LAMBDA_PINS_ERROR_BYTES]);
/* False: `json` is NULL or not a resolved pin. */
bool lambda_pin_read(const json_t *json, struct lambda_pin *out);
json_t *lambda_pin_json(const struct lambda_pin *pin);
/* Is it a valid set of resolved pins? */
bool lambda_pins_resolved(json_t *pins);
/* Can `resolved` be the result of `requested`? Either may be NULL. */
bool lambda_pins_match(json_t *requested, const json_t *resolved);
/* {KEY: VERSION}, for responses. NULL if there are no pins, or no memory. */
json_t *lambda_pins_show(json_t *resolved);

#endif
