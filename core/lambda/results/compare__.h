/* What a run has in common with the earlier run of its event. */
#ifndef LAMBDA_COMPARE_INTERNAL_H
#define LAMBDA_COMPARE_INTERNAL_H

#include "core/lambda/results/earlier__.h"

/* Only such a write can take the place of an earlier one. */
bool compare__is_plain_put(const struct lambda__effect *effect);
/* Has that run read the key other than by event time? `evidence` may be NULL. */
bool compare__has_read_in_order(const uint8_t *evidence, const char *key);
/* Did the earlier run use state, or read a key that it wrote? Its results then depend on the order of arrival. */
bool compare__built_on_order(const struct earlier *self);
/* Once the puts have their targets: are they just the earlier results? It blocks. */
bool compare__results(const struct earlier *self);
enum compare_items { COMPARE_READS, COMPARE_JOINS, COMPARE_MODELS };
/* Do two records of evidence show the same reads, the same reads by event time, or the same models? */
bool compare__evidence(const uint8_t *left, const uint8_t *right, enum compare_items items);

#endif
