#include "api/sluice_time.h"
#include "client/client__.h"

bool sluice_event_time_unit(const struct sluice_client *client, const char *key, size_t size, uint64_t *out_ns)
{
    const struct map_pool *pool = client->map == NULL ? NULL : map_pool_of(client->map, key, size);
    *out_ns = pool == NULL ? 0 : pool->event_time_unit_ns;
    return client->map != NULL;
}
