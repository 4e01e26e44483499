#include "cli/bridge/bridge.h"

#include <signal.h>
#include <stdarg.h>
#include <unistd.h>

#include "cli/common/retry.h"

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
    struct retry retry = {.pause_ms = *pause_ms, .stopping = &self->stopping};
    const bool running = retry_wait(&retry);
    *pause_ms = retry.pause_ms;
    return running;
}
