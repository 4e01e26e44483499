/* Patches for a counter: the value is a whole number as text, a patch the number to be added. So many can count at
 * once, and none reads it first.
 *
 *     sluice lambda put lambdas/count/count.c
 *     sluice pool put visits --policy '{"deltas":{"lambda":"count"}}'
 *     echo 0 | sluice put visits/trough
 *     echo +3 | sluice patch visits/trough --delta */
#include "api/sluice_lambda.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NUMBER_BYTES_MAX 31u

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

/* Bytes have no NUL at their end, and a line feed behind the number is all that may follow it. */
static int number(const void *bytes, uint64_t size, long long *out)
{
    char text[NUMBER_BYTES_MAX + 1] = "", *end;
    if (size == 0 || size > NUMBER_BYTES_MAX)
        return 0;
    memcpy(text, bytes, size);
    errno = 0;
    *out = strtoll(text, &end, 10);
    return errno == 0 && end != text && (*end == '\0' || strcmp(end, "\n") == 0);
}

static int add(struct sluice_context *context, const struct sluice_delta *delta, void *closure)
{
    const struct sluice_host *host = closure;
    long long value, more;
    char text[NUMBER_BYTES_MAX + 1];
    if (!number(delta->value, delta->value_size, &value) || !number(delta->other, delta->other_size, &more) ||
        __builtin_add_overflow(value, more, &value)) {
        host->fail(context, "the value and the patch are whole numbers, and so is their sum");
        return 1;
    }
    return host->give(context, text, (uint64_t)snprintf(text, sizeof(text), "%lld", value));
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    (void)config_json;
    (void)state;
    return host->deltas(host, add, NULL, (void *)(uintptr_t)host);
}
