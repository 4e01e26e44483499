#include "cli/common/retry.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"

#define PAUSE_MS_FIRST 50u
#define PAUSE_MS_MAX   2000u
#define STOP_CHECK_MS  50u

static bool is_stopping(const struct retry *self)
{
    return self->stopping != NULL && *self->stopping;
}

static uint64_t ms_until(uint64_t time_ns)
{
    const uint64_t now_ns = clock_monotonic_ns();
    return time_ns > now_ns ? (time_ns - now_ns + NS_PER_MS - 1) / NS_PER_MS : 0;
}

bool retry_wait_as_asked(struct retry *self, const char *retry_after)
{
    const long asked_s = retry_after != NULL ? strtol(retry_after, NULL, 10) : 0;
    const unsigned pause_ms = self->pause_ms != 0 ? self->pause_ms : PAUSE_MS_FIRST;
    const uint64_t pause_ns = asked_s > 0 ? (uint64_t)MIN(asked_s, INT32_MAX) * NS_PER_S : pause_ms * NS_PER_MS;
    const uint64_t end_ns = clock_monotonic_ns() + pause_ns;
    if (self->deadline_ns != 0 && end_ns >= self->deadline_ns)
        return false;
    self->pause_ms = MIN(2 * pause_ms, self->pause_ms_max != 0 ? self->pause_ms_max : PAUSE_MS_MAX);
    for (uint64_t left_ms = ms_until(end_ns); left_ms > 0 && !is_stopping(self); left_ms = ms_until(end_ns))
        (void)poll(NULL, 0, (int)MIN(left_ms, STOP_CHECK_MS));
    return !is_stopping(self);
}

bool retry_wait(struct retry *self)
{
    return retry_wait_as_asked(self, NULL);
}

uint64_t retry_left_ms(const struct retry *self)
{
    const uint64_t left_ms = ms_until(self->deadline_ns);
    return MAX(left_ms, 1);
}

bool retry_is_futile(CURLcode code)
{
    return code == HTTP_NOT_SENT || code == HTTP_WRONG_SIZE || code == CURLE_READ_ERROR ||
           code == CURLE_URL_MALFORMAT || code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
}
