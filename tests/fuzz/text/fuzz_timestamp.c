/* Times as people type them: an accepted time keeps its value when it is written again, in any pool. */
#include <string.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/timestamp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint64_t units[] = {0, 1, NS_PER_US, NS_PER_MS, NS_PER_S};
    struct timestamp time, again;
    char text[CLOCK_TEXT_BYTES], message[TIMESTAMP_ERROR_BYTES];
    if (timestamp_parse((const char *)data, size, &time) != NULL)
        return 0;
    clock_format_rfc3339(time.ns, text);
    ASSERT(timestamp_parse(text, strlen(text), &again) == NULL && again.ns == time.ns);
    ASSERT(timestamp_check_commit(again, message));
    ASSERT(timestamp_check_commit(time, message) || time.ns < TIMESTAMP_SMALL);
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        uint64_t ns = 0;
        bool good = timestamp_event(time, units[i], 1795401000 * NS_PER_S, &ns, message);
        ASSERT(strlen(message) + 1 < sizeof(message) && (good || message[0] != '\0'));
        if (units[i] == 0 && time.form == TIMESTAMP_BARE && !timestamp_check_commit(time, message))
            ASSERT(!good || (ns >= TIMESTAMP_SMALL && ns % time.ns == 0));
        else if (units[i] == 0 || !timestamp_needs_unit(time))
            ASSERT(good && ns == time.ns);
        else if (good)
            ASSERT(ns == time.ns * (time.form == TIMESTAMP_BARE ? units[i] : 1));
    }
    return 0;
}
