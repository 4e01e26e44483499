/* The lambda of cameras.py. It appends to a file how long after its put was due each event arrived. For a frame it
 * reads every cache line and puts a small result. It runs in process, because a sandbox cannot open the file.
 *
 * Config: {"samples": PATH}. A sample is a uint32_t: twice the microseconds, plus 1 for a frame. */
#include "api/sluice_lambda.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

static int samples = -1;

static int on_put(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    const uint8_t *value = event->object.value;
    struct timespec now;
    uint64_t due_ns, sum = 0;
    clock_gettime(CLOCK_MONOTONIC, &now);
    if (event->object.size < sizeof(due_ns))
        return SLUICE_LAMBDA_INVALID;
    memcpy(&due_ns, value, sizeof(due_ns));
    uint32_t is_frame = event->object.key[0] == 'f';
    uint32_t sample = (uint32_t)(((uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec - due_ns) / 1000);
    sample = 2 * sample + is_frame;
    if (write(samples, &sample, sizeof(sample)) != sizeof(sample))
        return SLUICE_LAMBDA_MEMORY;
    if (!is_frame)
        return 0;
    for (uint64_t i = 0; i < event->object.size; i += 64)
        sum += value[i];
    char key[128];
    (void)snprintf(key, sizeof(key), "results/%s", event->object.key);
    return host->put(context, key, &sum, sizeof(sum), "application/octet-stream");
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    json_t *config = json_loads(config_json, 0, NULL);
    const char *path = json_string_value(json_object_get(config, "samples"));
    (void)state;
    /* The trial load of an upload may not be allowed to open it. Where it matters, every run then fails. */
    if (path != NULL && samples < 0)
        samples = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    json_decref(config);
    int result = host->watch(host, SLUICE_PREFIX, "frames/", on_put, (void *)host);
    return result != 0 ? result : host->watch(host, SLUICE_PREFIX, "readings/", on_put, (void *)host);
}
