/* The C twin of the lambdas in test_timers.py, test_windows.py and test_fan_in*.py. */
#include <stdio.h>
#include <string.h>

#include "api/sluice_lambda.h"

#define MS UINT64_C(1000000)

static const struct sluice_host *host;

/* Under a key that no other run uses. */
static int report(struct sluice_context *context, const char *kind, const char *line)
{
    char key[64];
    unsigned long long unique;
    arc4random_buf(&unique, sizeof(unique));
    (void)snprintf(key, sizeof(key), "out/%s/%llx", kind, unique);
    return host->put(context, key, line, strlen(line), "application/json");
}

static int heard(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    (void)closure;
    return event->object.deleted ? host->timer_cancel(context, "silent", NULL)
                                 : host->timer_set(context, "silent", NULL, event->object.time_ns + 400 * MS);
}

static int due(struct sluice_context *context, const struct sluice_event *event, void *kind)
{
    char line[1100];
    (void)snprintf(line, sizeof(line), "[\"%s\", %llu]", event->object.key, (unsigned long long)event->object.time_ns);
    return report(context, kind, line);
}

struct total {
    long count, sum;
};

static int add(void *arg, const struct sluice_lambda_object *object)
{
    struct total *total = arg;
    char text[24];
    if (object->deleted)
        return 0;
    (void)snprintf(text, sizeof(text), "%.*s", (int)object->size, (const char *)object->value);
    total->count++;
    total->sum += strtol(text, NULL, 10);
    return 0;
}

static int window(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_query query = {.size = sizeof(query),
                                       .kind = SLUICE_QUERY_RANGE,
                                       .flags = SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_VALUES,
                                       .key = event->object.key,
                                       .from_ns = event->window_start_ns,
                                       .to_ns = event->window_end_ns - 1};
    struct total total = {0};
    char line[1200];
    (void)closure;
    int result = host->query(context, &query, add, &total);
    (void)snprintf(line, sizeof(line), "[\"%s\", %llu, %llu, %ld, %ld]", event->object.key,
                   (unsigned long long)event->window_start_ns, (unsigned long long)event->window_end_ns, total.count,
                   total.sum);
    return result != 0 ? result : report(context, "window", line);
}

static int joined(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    char line[512];
    int size = snprintf(line, sizeof(line), "[%llu", (unsigned long long)event->origin_time_ns);
    (void)closure;
    for (const struct sluice_lambda_object *each = event->inputs; each < event->inputs + event->input_count; each++)
        size += snprintf(line + size, sizeof(line) - (size_t)size, ", \"%.*s\"", (int)each->size,
                         each->version == 0 ? "" : (const char *)each->value);
    (void)snprintf(line + size, sizeof(line) - (size_t)size, "]");
    return report(context, "joined", line);
}

static int answer(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    char line[1024];
    int size =
        snprintf(line, sizeof(line), "[%llu, \"%s\"", (unsigned long long)event->origin_time_ns, event->inputs[0].key);
    (void)closure;
    for (int missing = 0; missing < 2; missing++)
        for (const struct sluice_lambda_object *each = event->inputs + 1; each < event->inputs + event->input_count;
             each++)
            if ((each->version == 0) == missing)
                size +=
                    snprintf(line + size, sizeof(line) - (size_t)size, ", \"%s=%.*s\"", each->key + strlen("classes/"),
                             (int)each->size, missing ? "" : (const char *)each->value);
    (void)snprintf(line + size, sizeof(line) - (size_t)size, "]");
    return report(context, "answer", line);
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config, void **state)
{
    static const char *const inputs[] = {"line/raw/", "line/left/", "line/right/"};
    static char silent[] = "silent", tick[] = "tick";
    (void)state;
    host = given;
    if (strstr(config, "windows") != NULL)
        return host->on_window(host, SLUICE_PREFIX, "in/", 200 * MS, 0, window, NULL) ||
               host->on_window(host, SLUICE_GLOB, "in/*", 500 * MS, 150 * MS, window, NULL);
    if (strstr(config, "daily") != NULL)
        return host->daily(host, "2:30", "Europe/Berlin", due, tick);
    if (strstr(config, "results") != NULL)
        return host->on_results(host, "found/", "classes/", 1500 * MS, answer, NULL);
    if (strstr(config, "fan-in") != NULL)
        return host->on_all(host, inputs, 3, 600 * MS, joined, NULL);
    return host->watch(host, SLUICE_PREFIX, "in/", heard, NULL) || host->on_timer(host, "silent", due, silent) ||
           host->every(host, 200 * MS, due, tick);
}
