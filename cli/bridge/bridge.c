#include "cli/bridge/bridge.h"

#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/param.h>
#include <unistd.h>

#define PAUSE_MS_STEP 50u
#define PAUSE_MS_MAX  2000u

void bridge_fail(struct bridge *self, const char *format, ...)
{
    char message[2 * BRIDGE_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    if (!atomic_exchange(&self->failed, true))
        LOG_ERROR(BRIDGE_LOG, "%s", message);
    self->stopping = true;
    (void)kill(getpid(), SIGTERM); /* the main thread waits for it */
}

bool bridge_back_off(const struct bridge *self, unsigned *pause_ms)
{
    *pause_ms = MIN(MAX(2 * *pause_ms, PAUSE_MS_STEP), PAUSE_MS_MAX);
    for (unsigned waited_ms = 0; waited_ms < *pause_ms && !self->stopping; waited_ms += PAUSE_MS_STEP)
        (void)poll(NULL, 0, PAUSE_MS_STEP);
    return !self->stopping;
}
