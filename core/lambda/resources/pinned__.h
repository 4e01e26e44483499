/* Which pins apply to an event: those in its record if it is a replay, and then those of the lambda's backfill. */
#ifndef LAMBDA_PINNED_INTERNAL_H
#define LAMBDA_PINNED_INTERNAL_H

#include "core/lambda/delivery/feed__.h"
#include "protocol/lambda/backfill/lambda_pins.h"

/* OK, NOT_FOUND if the key is not pinned, or MEMORY. */
enum sluice_status lambda__pin_find(const struct lambda__event *event, const char *key, struct lambda_pin *out);
/* Adds the pins to a parked event's record, which outlasts the backfill and is backed up. False: out of memory. */
bool lambda__pins_park(const struct lambda__event *event, json_t *note);
/* follow.c: adds PARKED_SHARDS likewise. */
bool lambda__resources_park(const struct lambda__event *event, json_t *note);

#endif
