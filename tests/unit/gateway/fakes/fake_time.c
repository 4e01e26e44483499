/* The fake store's pools have no unit for event times, and only the event time 1 is late. */
#include "api/sluice_time.h"
#include "client/objects/lateness.h"

bool sluice_event_time_unit(const struct sluice_client *client, const char *key, size_t size, uint64_t *out_ns)
{
    (void)client;
    (void)key;
    (void)size;
    *out_ns = 0;
    return true;
}

bool sluice__is_late(const struct sluice_client *client, const char *key, size_t key_size, uint64_t object_time_ns)
{
    (void)client;
    (void)key;
    (void)key_size;
    return object_time_ns == 1;
}
