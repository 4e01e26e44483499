/* Writes each value under noisy/ to standard output and standard error, and aborts for the key noisy/abort. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_lambda.h"

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

static int print(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    (void)context, (void)closure;
    (void)fwrite(event->object.value, 1, event->object.size, stdout);
    (void)fwrite(event->object.value, 1, event->object.size, stderr);
    if (strcmp(event->object.key, "noisy/abort") == 0)
        abort();
    return 0;
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    (void)config_json, (void)state;
    return host->watch(host, SLUICE_PREFIX, "noisy/", print, NULL);
}
