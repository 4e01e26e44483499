/* Reports a sum of the event's value and of NAME/other. For NAME/in/copy it puts the event's value instead. */
#include <stdio.h>
#include <string.h>

#include "api/sluice_lambda.h"

static const struct sluice_host *host;
static char name[64];

static unsigned long long sum(const struct sluice_lambda_object *object)
{
    unsigned long long total = 0;
    for (uint64_t at = 0; at < object->size; at += 4099)
        total += ((const unsigned char *)object->value)[at];
    return total;
}

static int handle(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    char key[80], text[128];
    struct sluice_lambda_object other;
    (void)closure;
    if (strstr(event->object.key, "/in/copy") != NULL)
        return host->put(context, "copy", event->object.value, event->object.size, NULL);
    (void)snprintf(key, sizeof(key), "%s/other", name);
    int result = host->get(context, key, &other);
    if (result != 0)
        return result;
    int size = snprintf(text, sizeof(text), "[[%llu, %llu], [%llu, %llu]]", (unsigned long long)event->object.size,
                        sum(&event->object), (unsigned long long)other.size, sum(&other));
    (void)snprintf(key, sizeof(key), "%s/out/1", name);
    return host->put(context, key, text, (uint64_t)size, NULL);
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config_json, void **state)
{
    char prefix[80];
    (void)state;
    host = given;
    if (sscanf(config_json, "{\"name\": \"%63[^\"]", name) != 1)
        return 1;
    (void)snprintf(prefix, sizeof(prefix), "%s/in/", name);
    return host->watch(host, SLUICE_PREFIX, prefix, handle, NULL);
}
