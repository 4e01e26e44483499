/* Keeps a condition that recurs with every retry from flooding the log. Any thread; one table for the process. */
#ifndef BASE_REPEAT_H
#define BASE_REPEAT_H

#include <stdbool.h>
#include <stdint.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"

#define REPEAT_QUIET_NS  (60 * NS_PER_S)
#define REPEAT_TEXTS_MAX 256u /* beyond that, the one that was seen longest ago is forgotten */

/* Records the text. True: it was not seen within REPEAT_QUIET_NS before `now_ns`, which is monotonic. */
bool repeat_is_new(uint64_t now_ns, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Logs the line unless it keeps recurring. Evaluates its arguments twice. */
#define LOG_WARN_ONCE(component, ...)                                                                                  \
    do {                                                                                                               \
        if (repeat_is_new(clock_monotonic_ns(), __VA_ARGS__))                                                          \
            LOG_WARN(component, __VA_ARGS__);                                                                          \
    } while (0)

#endif
