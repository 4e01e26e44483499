#include "video/camera.h"

#include <time.h>

#define SLEEP_STEP_NS (50 * NS_PER_MS)

void camera_refused(struct camera *self, bool at_start, const char *key, const char *error)
{
    if (repeat_is_new(clock_monotonic_ns(), "%s: %s", key, error))
        LOG_ERROR(CAMERA_LOG, "%s: %s", key, error);
    if (self->options->kind == SOURCE_FILE || (at_start && self->bridge->config == NULL && self->bridge->one_of == 0))
        self->failed = self->stopping = true;
}

void camera_explain_silence(struct camera *self, struct bytes *out)
{
    if (self->store_waiting > 0 || self->frames.count > 1 || self->store_refuses)
        cli_must_status(bytes_printf(out, "the store does not accept frames"));
    else
        diagnosis_append(&self->diagnosis, out);
}

bool camera_sleep(const atomic_bool *interrupt, uint64_t duration_ns)
{
    uint64_t now = clock_monotonic_ns();
    for (const uint64_t end = now + duration_ns; now < end && !*interrupt; now = clock_monotonic_ns())
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)FFMIN(end - now, SLEEP_STEP_NS)}, NULL);
    return !*interrupt;
}
