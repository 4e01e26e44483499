/* Makes the call that its event names, as "CALL KEY", and writes the result below a/out/. It ignores a failed call. */
#include "api/sluice_lambda.h"

#include <stdio.h>
#include <string.h>

static int count(void *seen, const struct sluice_lambda_object *object)
{
    *(int *)seen += object->version != 0;
    return 0;
}

static int load(struct sluice_load *loading, void *closure)
{
    loading->loaded = closure;
    return 0;
}

static int query(const struct sluice_host *host, struct sluice_context *context, const char *key, uint32_t flags,
                 int *seen)
{
    const struct sluice_query range = {.size = sizeof(range), .kind = SLUICE_QUERY_RANGE, .flags = flags, .key = key};
    return host->query(context, &range, count, seen);
}

static int call(const struct sluice_host *host, struct sluice_context *context, const char *name, const char *key,
                uint64_t now)
{
    static const struct sluice_resource resource = {.size = sizeof(resource), .load = load};
    const char *const keys[] = {"a/data/x", key};
    const struct sluice_lambda_write patch = {.key = key, .value = "+", .size = 1, .patch = SLUICE_LAMBDA_APPEND};
    struct sluice_lambda_object object;
    struct sluice_loaded loaded;
    int seen = 0;
    return strcmp(name, "get") == 0            ? host->get(context, key, &object)
           : strcmp(name, "get_version") == 0  ? host->get_version(context, key, 1, &object)
           : strcmp(name, "get_at") == 0       ? host->get_at(context, key, now, &object)
           : strcmp(name, "history") == 0      ? host->history(context, key, 10, 1, count, &seen)
           : strcmp(name, "snapshot") == 0     ? host->snapshot(context, keys, 2, count, &seen)
           : strcmp(name, "nearest") == 0      ? sluice_get_nearest(host, context, key, now, now, &object)
           : strcmp(name, "event_time") == 0   ? sluice_get_by_event_time(host, context, key, now, &object)
           : strcmp(name, "range") == 0        ? query(host, context, key, 0, &seen)
           : strcmp(name, "resource") == 0     ? host->resource(context, &resource, key, &loaded)
           : strcmp(name, "list") == 0         ? host->list(context, key, count, &seen)
           : strcmp(name, "prefix_range") == 0 ? query(host, context, key, SLUICE_QUERY_PREFIX, &seen)
           : strcmp(name, "put") == 0          ? host->put(context, key, "new", 3, NULL)
           : strcmp(name, "patch") == 0        ? host->write(context, &patch)
           : strcmp(name, "remove") == 0       ? host->remove(context, key)
           : strcmp(name, "trigger") == 0      ? host->trigger(context, key, "new", 3, NULL)
           : strcmp(name, "state") == 0        ? host->state_put(context, key, "new", 3)
                                               : SLUICE_LAMBDA_INVALID;
}

static int handle(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    char text[256], out[256];
    (void)snprintf(text, sizeof(text), "%.*s", (int)event->object.size, (const char *)event->object.value);
    char *key = strchr(text, ' ');
    if (key == NULL)
        return 1;
    *key++ = '\0';
    int result = call(host, context, text, key, event->object.time_ns);
    const char *word = result == 0 ? "ok" : result == SLUICE_LAMBDA_FORBIDDEN ? "denied" : "failed";
    (void)snprintf(out, sizeof(out), "a/out/%s", event->object.key + strlen("a/in/"));
    return host->put(context, out, word, strlen(word), NULL);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    (void)config_json;
    (void)state;
    return host->watch(host, SLUICE_PREFIX, "a/in/c/", handle, (void *)(uintptr_t)host);
}
