#include <string.h>

#include "client/client.h"
#include "client/client__.h"

bool sluice__lateness(const struct sluice_client *client, const char *key, uint64_t *out)
{
    const struct map_pool *pool = client->map == NULL ? NULL : map_pool_of(client->map, key, strlen(key));
    *out = pool == NULL ? 0 : pool->lateness_ns;
    return pool != NULL;
}
