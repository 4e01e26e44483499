/* The windows of a registration. They start at multiples of the step. */
#ifndef PROTOCOL_LAMBDA_WINDOW_H
#define PROTOCOL_LAMBDA_WINDOW_H

#include <stdlib.h>
#include <string.h>

#include "protocol/map/map.h"

struct window {
    uint64_t span, step;
};

/* False: the watch registers no windows. Otherwise the watch before it has their keys. */
static inline bool window_read(const struct map_watch *watch, struct window *out)
{
    static const char word[] = "window ";
    char *rest = nullptr;
    if (watch->kind != MAP_WATCH_TIMED || strncmp(watch->pattern, word, strlen(word)) != 0)
        return false;
    out->span = strtoull(watch->pattern + strlen(word), &rest, 10);
    out->step = strtoull(rest, nullptr, 10);
    return out->step != 0 && out->step <= out->span && out->span < INT64_MAX;
}

/* The starts of the first and the last window that contain the time. */
static inline uint64_t window_first(struct window self, uint64_t time)
{
    return time < self.span ? 0 : ((time - self.span) / self.step + 1) * self.step;
}
static inline uint64_t window_last(struct window self, uint64_t time)
{
    return time - time % self.step;
}

#endif
