/* The fake store's pools have no unit for event times. */
#include "api/sluice_time.h"

bool sluice_event_time_unit(const struct sluice_client *client, const char *key, size_t size, uint64_t *out_ns)
{
    (void)client;
    (void)key;
    (void)size;
    *out_ns = 0;
    return true;
}
