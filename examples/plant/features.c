/* Reduces each block of vib/MACHINE to its RMS and its crest factor, which rises when a bearing knocks. */
#include <math.h>
#include <sluice_lambda.h>
#include <stdio.h>

static int reduce(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    struct sluice_samples block;
    if (sluice_samples_decode(&event->object, &block) != 0) {
        host->fail(context, "%s: %s", event->object.key, block.error);
        return 1;
    }
    const uint64_t count = block.count * block.channels;
    double squares = 0, peak = 0;
    for (uint64_t i = 0; i < count; i++) {
        squares += block.values[i] * block.values[i];
        peak = fmax(peak, fabs(block.values[i]));
    }
    free(block.values);
    const double rms = count > 0 ? sqrt(squares / (double)count) : 0;
    char key[1100], text[80];
    (void)snprintf(key, sizeof(key), "features/%s", event->object.key + strlen("vib/"));
    const int size = snprintf(text, sizeof(text), "{\"rms\": %.4g, \"crest\": %.4g}", rms, rms > 0 ? peak / rms : 0);
    return host->put(context, key, text, (uint64_t)size, "application/json");
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config, void **state)
{
    (void)config;
    (void)state;
    return host->watch(host, SLUICE_PREFIX, "vib/", reduce, (void *)host);
}
