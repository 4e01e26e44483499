/* Any bytes as the request for a run. One that is accepted has its events inside it, and is written back as long. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "protocol/lambda/errand.h"
#include "protocol/lambda/run_load.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct errand errand, again;
    struct wire_run_terms terms;
    struct wire_run_report report;
    size_t rest = size;
    const bool reported = run_report_take(data, &rest, &report);
    ASSERT(rest + (reported ? sizeof(report) : 0) == size);
    if (!run_terms_take(data, &size, &terms) || !errand_read(&errand, data, size))
        return 0;
    uint8_t *written = malloc(size);
    ASSERT(written != NULL && errand_write(&errand, NULL) == size && errand_write(&errand, written) == size);
    ASSERT(errand_read(&again, written, size) && strcmp(again.head.name, errand.head.name) == 0);
    for (uint32_t i = 0; i < errand.head.count; i++)
        ASSERT(memcmp(again.events[i].value, errand.events[i].value, errand.events[i].head.value_size) == 0);
    free(written);
    return 0;
}
