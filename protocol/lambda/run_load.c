#include "protocol/lambda/run_load.h"

#include <string.h>

#include "protocol/wire.h"

void run_terms_write(const struct wire_run_terms *terms, uint8_t *request, size_t size)
{
    request[offsetof(struct wire_lambda_run, reserved)] |= WIRE_LAMBDA_RUN_TERMS;
    memcpy(request + size - sizeof(*terms), terms, sizeof(*terms));
}

bool run_terms_take(const void *request, size_t *size, struct wire_run_terms *out)
{
    const uint8_t *bytes = request;
    *out = (struct wire_run_terms){0};
    if (*size < sizeof(struct wire_lambda_run) ||
        (bytes[offsetof(struct wire_lambda_run, reserved)] & WIRE_LAMBDA_RUN_TERMS) == 0)
        return true;
    if (*size < sizeof(struct wire_lambda_run) + sizeof(*out))
        return false;
    *size -= sizeof(*out);
    memcpy(out, bytes + *size, sizeof(*out));
    return out->caller > 0 && out->caller < 64;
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
