/* Pipelined puts under faults. */
#ifndef SIM_PIPELINE_H
#define SIM_PIPELINE_H

#include "tests/sim/sim.h"

void sim_pipeline_start(void);

#endif
