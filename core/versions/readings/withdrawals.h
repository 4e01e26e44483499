/* A key's retained withdrawals, ordered so that a lookup costs the logarithm of their number. Private to
 * core/versions. */
#ifndef VERSIONS_READINGS_WITHDRAWALS_H
#define VERSIONS_READINGS_WITHDRAWALS_H

#include "core/versions/versions.h"
#include "protocol/event_time/corrections.h"

/* For one read, during which no entry is applied. NULL stands for a key without withdrawals. */
struct withdrawals;

enum sluice_status withdrawals_open(struct versions *versions, struct slice key,
                                    struct withdrawals **out) SLUICE_MUST_CHECK;
void withdrawals_release(struct withdrawals *self);
/* Empties the shard's cache. */
void withdrawals_forget(struct versions *versions);

/* A range that hides the version with this event time and number at the commit timestamp `known`, or NULL. A
 * withdrawal hides itself too. */
const struct withdrawn_range *withdrawals_find(const struct withdrawals *self, uint64_t time, uint64_t number,
                                               uint64_t known);
/* Narrows `gap`, which lies around `time`, to the times that no withdrawal has. False: one has `time`. */
bool withdrawals_narrow(const struct withdrawals *self, uint64_t time, struct withdrawn_range *gap);

#endif
