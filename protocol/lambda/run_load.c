#include "protocol/lambda/run_load.h"

#include <string.h>

#include "protocol/wire.h"

#define PLAIN_BYTES (sizeof(struct wire_run_terms) - sizeof(struct wire_run_join))

size_t run_terms_size(const struct wire_run_join *join)
{
    return join->at_least != 0 || join->final_at != 0 ? sizeof(struct wire_run_terms) : PLAIN_BYTES;
}

void run_terms_write(const struct wire_run_terms *terms, uint8_t *request, size_t size)
{
    const size_t used = run_terms_size(&terms->join);
    struct wire_run_terms flagged = *terms;
    flagged.flags |= used > PLAIN_BYTES ? RUN_TERMS_JOIN : 0;
    request[offsetof(struct wire_lambda_run, reserved)] |= WIRE_LAMBDA_RUN_TERMS;
    memcpy(request + size - used, (const uint8_t *)(&flagged + 1) - used, used);
}

static bool take_last(const uint8_t *request, size_t *size, void *out, size_t wanted)
{
    if (*size < sizeof(struct wire_lambda_run) + wanted)
        return false;
    *size -= wanted;
    memcpy(out, request + *size, wanted);
    return true;
}

bool run_terms_take(const void *request, size_t *size, struct wire_run_terms *out)
{
    const uint8_t *bytes = request;
    *out = (struct wire_run_terms){0};
    if (*size < sizeof(struct wire_lambda_run) ||
        (bytes[offsetof(struct wire_lambda_run, reserved)] & WIRE_LAMBDA_RUN_TERMS) == 0)
        return false;
    return take_last(bytes, size, (uint8_t *)out + sizeof(out->join), PLAIN_BYTES) &&
           ((out->flags & RUN_TERMS_JOIN) == 0 || take_last(bytes, size, &out->join, sizeof(out->join))) &&
           out->caller > 0 && out->caller < 64;
}

bool run_report_take(const void *response, size_t *size, struct wire_run_report *out)
{
    if (*size >= sizeof(*out)) {
        memcpy(out, (const uint8_t *)response + *size - sizeof(*out), sizeof(*out));
        if (out->magic == RUN_REPORT_MAGIC) {
            *size -= sizeof(*out);
            return true;
        }
    }
    *out = (struct wire_run_report){0};
    return false;
}
