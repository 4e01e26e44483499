/* Generations of a cluster. A forced recovery from a minority starts a new generation, and nodes of different
 * generations never work together.
 *
 * The generation is the upper part of every node's incarnation, so it travels in the fabric's handshake and every
 * replica opened after a recovery has a higher instance than all replicas before it. */
#ifndef SLUICE_GENERATION_H
#define SLUICE_GENERATION_H

#include <stdint.h>

#define GENERATION_SHIFT 30
#define GENERATION_MAX   ((UINT64_C(1) << 14) - 1) /* an incarnation has 44 bits */

static inline uint64_t generation_of(uint64_t incarnation)
{
    return incarnation >> GENERATION_SHIFT;
}

/* Every incarnation of the generation is above this number. */
static inline uint64_t generation_floor(uint64_t generation)
{
    return generation << GENERATION_SHIFT;
}

/* The generation that these survivors (a mask of nodes, not 0) start. It depends on the lowest of them, so two parts of
 * a cluster that are recovered independently get different generations. */
static inline uint64_t generation_after(uint64_t generation, uint64_t survivors)
{
    return generation + (uint64_t)__builtin_ctzll(survivors);
}

#endif
