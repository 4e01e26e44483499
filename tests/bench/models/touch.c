/* Reads one byte of a model for each event. The config is {"prefix": PREFIX}, which ends with the way to get the
 * model: "none/", "resource/" or "get/". */
#include <stdio.h>
#include <string.h>

#include "api/sluice_lambda.h"

static const struct sluice_host *host;

static int load(struct sluice_load *given, void *closure)
{
    (void)closure;
    given->loaded = (void *)given->object.value;
    return 0;
}

static const struct sluice_resource model = {.size = sizeof(model), .key = "models/m", .load = load};

static int handle(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    struct sluice_loaded cached;
    struct sluice_lambda_object object;
    (void)closure;
    if (strstr(event->object.key, "resource/") != NULL)
        return host->resource(context, &model, NULL, &cached) != 0 || *(const char *)cached.loaded != 1;
    if (strstr(event->object.key, "get/") != NULL)
        return host->get(context, "models/part", &object) != 0 || *(const char *)object.value != 1;
    return 0;
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config_json, void **state)
{
    char prefix[80];
    (void)state;
    host = given;
    if (sscanf(config_json, "{\"prefix\": \"%79[^\"]", prefix) != 1)
        return 1;
    return host->watch(host, SLUICE_PREFIX, prefix, handle, NULL);
}
