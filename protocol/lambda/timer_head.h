/* A timer as a value in the state of its lambda. Backups and restores read it too. Frozen. */
#ifndef SLUICE_TIMER_HEAD_H
#define SLUICE_TIMER_HEAD_H

#include "protocol/lambda/run.h"

#define LAMBDA__STATE_USER  's'
#define LAMBDA__STATE_TIMER 't'
#define LAMBDA__TIMER_TYPE  "application/vnd.sluice.timer"
/* How the registration of a daily timer begins. */
#define TIMER_DAILY "every day "

/* The start of the value, which goes on with the registration's text, the key and, from cluster level 5, a window's
 * upstream (see core/lambda/timers/upstream__.h). */
struct lambda__timer_head {
    uint64_t due;
    uint64_t since;           /* the time of the run that set it; of a window, the window's start */
    struct run_origin origin; /* of a fan-in */
    uint32_t slot;            /* not 0: it uses a name that later timers use again, which bounds the tombstones */
    uint16_t key_size;
    uint8_t text_size;
    uint8_t fired; /* this version is an event */
};
_Static_assert(sizeof(struct lambda__timer_head) == 56, "frozen layout");

struct timer_view {
    struct lambda__timer_head head;
    const char *text, *key; /* borrowed, without a NUL */
};

/* False: this object of RUN_STATE_POOL is not a timer. */
static inline bool timer_view_read(const char *key, size_t key_size, const void *value, size_t size,
                                   struct timer_view *out)
{
    const size_t pool = strlen(RUN_STATE_POOL "/");
    const char *slash = key_size > pool ? memchr(key + pool, '/', key_size - pool - 1) : NULL;
    if (slash == NULL || slash[1] != LAMBDA__STATE_TIMER || size < sizeof(out->head))
        return false;
    memcpy(&out->head, value, sizeof(out->head));
    if (size < sizeof(out->head) + out->head.text_size + out->head.key_size)
        return false;
    out->text = (const char *)value + sizeof(out->head);
    out->key = out->text + out->head.text_size;
    return true;
}

/* `kind` is "timer", "every", "window" or "fan-in". */
static inline bool timer_view_is(const struct timer_view *self, const char *kind)
{
    return self->head.text_size > strlen(kind) && memcmp(self->text, kind, strlen(kind)) == 0;
}

/* Such a window is due at its end, which only its pool's sources or the lateness make final. */
static inline bool window_awaits_sources(const struct lambda__timer_head *head, uint64_t span)
{
    return head->due == head->since + span;
}

/* Of a window. */
static inline uint64_t timer_view_span(const struct timer_view *self)
{
    uint64_t span = 0;
    for (size_t at = strlen("window "); at < self->head.text_size && self->text[at] != ' '; at++)
        span = span * 10 + (uint64_t)(self->text[at] - '0');
    return span;
}

#endif
