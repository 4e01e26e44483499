/* The windows in which a version of a lambda has seen each key's last reading. Most readings follow another one in the
 * same windows, and their runs then need not ask the store whether they open one. It is only a cache. */
#ifndef LAMBDA_SEEN_WINDOWS_INTERNAL_H
#define LAMBDA_SEEN_WINDOWS_INTERNAL_H

#include "core/lambda/run/run__.h"
#include "protocol/lambda/window.h"

/* The caller frees it. NULL: no memory. */
struct seen_windows *seen_windows_create();
/* Did the windows of the run's event have an earlier reading? Remembers the event. Takes host->lock. */
bool seen_windows_add(const struct sluice_context *context, struct window window);

#endif
