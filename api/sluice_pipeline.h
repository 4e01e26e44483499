/* libsluice: ordinary puts that share a group commit. See sluice.h for how calls are answered. */
#ifndef SLUICE_PIPELINE_H
#define SLUICE_PIPELINE_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_PIPELINE_PUTS_MAX 1024U

struct sluice_pipeline {
    size_t size; /* of this struct */
    struct sluice_call call;
    /* Each is one put without conditions, in any pool. Their `call` is ignored. Borrowed until the answer. */
    const struct sluice_write *puts;
    size_t put_count;
    /* Gets the call's `arg`, and the answer that sluice_write would give for puts[index]. */
    void (*each)(void *arg, size_t index, const struct sluice_answer *answer);
};

/* Applies the puts in order for each key. A put is applied only if the previous one of its key was, and other keys are
 * not affected. A put that gets no call of `each` was skipped: an earlier one failed, or the timeout passed.
 *
 * `done` comes last, and has an error only if no put was sent. */
void sluice_pipeline(struct sluice_client *client, const struct sluice_pipeline *request, sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif
#endif
