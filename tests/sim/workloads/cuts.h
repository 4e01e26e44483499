/* The reference model of the users' keys. */
#ifndef TESTS_SIM_CUTS_H
#define TESTS_SIM_CUTS_H

#include <stdint.h>

/* The value of sim.now when the latest version of any key was first applied; 0 if there is none. */
uint64_t sim_model_changed_at(void);

#endif
