#include "cli/common/service/late_log.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/log/repeat.h"
#include "core/base/text.h"
#include "protocol/event_time/late.h"

void late_log_add(struct late_log *self, const char *key, uint64_t event_ns)
{
    self->unreported++;
    self->late_by_ns = MAX(clock_realtime_ns(), event_ns) - event_ns;
    (void)snprintf(self->key, sizeof(self->key), "%s", key);
    for (size_t size = strlen(self->key); !text_utf8_valid(self->key, size);)
        self->key[--size] = '\0'; /* it was cut within a character */
}

void late_log_flush(struct late_log *self, const char *component, bool ending)
{
    if (self->unreported == 0 || (!ending && clock_monotonic_ns() < self->due_ns))
        return;
    LOG_WARN(component,
             "stored %" PRIu64 " late reading%s, which " LATE_EFFECT "; the last was %s, "
             "%.3f s after its event time; " LATE_REMEDY,
             self->unreported, self->unreported == 1 ? "" : "s", self->key, (double)self->late_by_ns / NS_PER_S);
    self->unreported = 0;
    self->due_ns = clock_monotonic_ns() + REPEAT_QUIET_NS;
}
