/* Batches whose writes belong to single events. */
#ifndef PROTOCOL_BATCHES_H
#define PROTOCOL_BATCHES_H

/* A write of a lambda with batches names its event in wire_effect_more.member, and the reply to a request for a run may
 * have one record of evidence for each event. Below this level, a map has no batches beside windows or fan-in. */
#define BATCH_SPLIT_LEVEL 7U

/* A member is the position of an event in its run, from 1. It is 0 without batches. */
#define BATCH_WHOLE 0xffffU /* the handler has named no event */

#endif
