/* One stage as a C lambda; see stage.py. The configuration is {"stage": ["SOURCE", "TARGET", "WORK"]}. */
#include "api/sluice_lambda.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define FRAMES_MAX 65536u

struct header {
    uint64_t sent_ns, number, count;
};

static const struct sluice_host *host;
static char target[64];
static uint64_t ages[FRAMES_MAX];
static size_t age_count;

static int record(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    struct timespec now;
    struct header header;
    (void)closure;
    clock_gettime(CLOCK_MONOTONIC, &now);
    memcpy(&header, event->object.value, sizeof(header));
    if (age_count == FRAMES_MAX)
        return SLUICE_LAMBDA_MEMORY;
    ages[age_count++] = (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec - header.sent_ns;
    if (header.number + 1 < header.count)
        return 0;
    size_t size = age_count * sizeof(ages[0]);
    age_count = 0;
    return host->put(context, target, ages, size, NULL);
}

static int change(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const uint8_t *restrict in = event->object.value;
    uint64_t size = event->object.size;
    uint8_t *restrict out = host->buffer(context, size);
    (void)closure;
    if (out == NULL)
        return SLUICE_LAMBDA_MEMORY;
    for (uint64_t i = 0; i < size; i++)
        out[i] = (uint8_t)(in[i] + 1);
    memcpy(out, in, sizeof(struct header));
    return host->put(context, target, out, size, NULL);
}

static int forward(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    (void)closure;
    return host->put(context, target, event->object.value, event->object.size, NULL);
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config_json, void **state)
{
    char source[64], work[16];
    (void)state;
    host = given;
    if (sscanf(config_json, "%*[^[][ \"%63[^\"]\" , \"%63[^\"]\" , \"%15[^\"]\"", source, target, work) != 3)
        return SLUICE_LAMBDA_INVALID;
    sluice_callback callback = strcmp(work, "record") == 0 ? record : strcmp(work, "change") == 0 ? change : forward;
    return host->watch(host, SLUICE_KEY, source, callback, NULL);
}
