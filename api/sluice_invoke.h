/* libsluice: calls of pipelines. See sluice.h for how calls are answered, and docs/lambdas/calls.md for the rules. */
#ifndef SLUICE_INVOKE_H
#define SLUICE_INVOKE_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Applies `write`, which is one put, and answers with the first object under the prefix `result` that lambdas put in
 * response to it. TOO_LARGE comes with the object if that exceeds 64 MiB, as from sluice_get.
 *
 * An answer with `json` means that the write was applied. That document has the "reason" why there is no result, with
 * the status UNPROCESSABLE, DEADLINE, GONE or BUSY. Under sluice_act_for, it and `detail` describe only lambdas that
 * the user owns. */
void sluice_invoke(struct sluice_client *client, const struct sluice_write *write, const char *result,
                   size_t result_size, sluice_done done, void *arg);

/* The same on behalf of a caller who may leave. Until `done`, the client's thread may ask `has_gone` a few times a
 * second. After true, as after the timeout, lambdas with late_calls "drop" skip the call's trigger events. */
void sluice_invoke_for(struct sluice_client *client, const struct sluice_write *write, const char *result,
                       size_t result_size, bool (*has_gone)(void *caller), void *caller, sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif

#endif
