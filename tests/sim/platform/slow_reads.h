#ifndef SIM_SLOW_READS_H
#define SIM_SLOW_READS_H

#include "core/versions/versions.h"

/* Does this read find its bytes in no cache? Only ever in a step. */
bool sim_read_deferred(const struct versions *versions);

#endif
