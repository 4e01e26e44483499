/* For guarantees.py. With the configuration "state" it counts each key's events in its state. Without, it keeps no
 * state and puts one object of the same size per event. */
#include <stdio.h>
#include <string.h>

#include "api/sluice_lambda.h"

static int count(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    const void *before = NULL;
    uint64_t size = 0, total = 0;
    int result = host->state_get(context, event->object.key, &before, &size);
    if (result != 0 && result != SLUICE_LAMBDA_NOT_FOUND)
        return result;
    if (size == sizeof(total))
        memcpy(&total, before, sizeof(total));
    total++;
    return host->state_put(context, event->object.key, &total, sizeof(total));
}

static int put(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    char key[128];
    snprintf(key, sizeof(key), "out/%s", event->object.key);
    return host->put(context, key, &event->object.version, sizeof(event->object.version), NULL);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    (void)state;
    return host->watch(host, SLUICE_PREFIX, "in/", strstr(config_json, "state") != NULL ? count : put,
                       (void *)(uintptr_t)host);
}
