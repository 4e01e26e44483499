/* The keys that a run reads and then writes; see protocol/lambda/total.h. Results are those of the ABI. */
#ifndef LAMBDA_TOTALS_INTERNAL_H
#define LAMBDA_TOTALS_INTERNAL_H

#include "core/lambda/run/run__.h"

/* rewrites.c: where the handler runs, in the node or in a sandboxed process. */
typedef int (*lambda__getter)(struct sluice_context *context, const char *key, struct sluice_lambda_object *out);
/* A plain get. It returns the run's own write of a key that the run had read, and otherwise calls `get`. */
int lambda__rewrites_get(struct sluice_context *context, const char *key, lambda__getter get,
                         struct sluice_lambda_object *out);
/* Sets `was_read` in the run's last effect if that replaces what a plain get has returned. */
void lambda__rewrites_mark(struct sluice_context *context);
/* The version that an effect with `was_read` makes, in the context's arena. It has the event's timestamp. */
int lambda__rewrite_view(struct sluice_context *context, const struct lambda__effect *effect,
                         struct sluice_lambda_object *out);

/* totals.c: in the node. */
/* The latest value of a total, or any other key at the cut. */
int lambda__totals_get(struct sluice_context *context, const char *key, struct sluice_lambda_object *out);
/* After a successful run: gives its result the names of state that protect its totals, or sets `repeats`. False: the
 * run has failed. */
bool lambda__totals_protect(struct sluice_context *context) SLUICE_MUST_CHECK;

#endif
