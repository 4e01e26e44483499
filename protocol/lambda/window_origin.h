/* The origin of a window's run. Its time is when the window ran, which says nothing about whether its results are on
 * time, so its ID has a mark. Frozen. */
#ifndef SLUICE_WINDOW_ORIGIN_H
#define SLUICE_WINDOW_ORIGIN_H

#include "protocol/lambda/run.h"

#define WINDOW_ORIGIN_MARK UINT64_C(0xfffff00000000000)

static inline bool run_origin_is_window(const struct run_origin *origin)
{
    return (origin->id & WINDOW_ORIGIN_MARK) == WINDOW_ORIGIN_MARK;
}

#endif
