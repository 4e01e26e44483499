/* libsluice: the unit of event times. libsluice itself always takes nanoseconds. */
#ifndef SLUICE_TIME_H
#define SLUICE_TIME_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Gives the "event_time_unit" of the pool that holds `key`, in nanoseconds, or 0 if the pool has none. Returns false
 * if the client has no cluster map yet. For programs that convert their users' numbers, as a gateway does. */
bool sluice_event_time_unit(const struct sluice_client *client, const char *key, size_t size, uint64_t *out_ns);

#ifdef __cplusplus
}
#endif
#endif
