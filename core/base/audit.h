/* Assertions that cost too much for a node. The simulator and unit tests turn them on. */
#ifndef BASE_AUDIT_H
#define BASE_AUDIT_H

#include <stdbool.h>

#include "core/base/panic.h"

/* Set before any thread starts. */
extern bool audit_enabled;

#define AUDIT(condition) ASSERT(!audit_enabled || (condition))

#endif
