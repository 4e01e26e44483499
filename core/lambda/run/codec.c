/* Delta codecs: users' functions on the way of a patch. They run in processes of their own, whatever the lambda's
 * isolation: whoever waits for a patch shall not depend on code that hangs or crashes. */
#include <stdio.h>

#include "core/lambda/run/permit__.h"

/* The version in service, with a reference; NULL: `status` says why there is none. */
static struct lambda *find(struct lambda_host *self, const char *name, const struct lambda_coding *coding,
                           enum sluice_status *status, const char **why)
{
    pthread_mutex_lock(&self->lock);
    const struct lambda__slot *slot = lambda__slot_find(self, name);
    struct lambda *lambda = slot == NULL || !slot->present ? NULL : slot->current;
    if (lambda != NULL && lambda == slot->upcoming)
        lambda = NULL;
    *status = slot != NULL && slot->present && slot->enabled && lambda == NULL ? SLUICE_UNAVAILABLE : SLUICE_CONFLICT;
    *why = slot == NULL || !slot->present
               ? "there is no such lambda; upload it, or name another one in the pool's deltas"
           : !slot->enabled ? "it is disabled"
           : lambda == NULL ? "this node is loading it"
                            : "this node can't load it; see its status";
    /* Before its state is told, since it may be another team's. */
    if (lambda != NULL && !permissions_allow(lambda->permissions, coding->diff ? PERMISSION_READ : PERMISSION_WRITE,
                                             coding->key.data, coding->key.size)) {
        *why = "its permissions do not cover this key";
    } else if (lambda != NULL && lambda_active(lambda) && lambda->state == LAMBDA__ACTIVE) {
        bool codes = false;
        for (size_t i = 0; i < lambda->wanted_count; i++)
            codes = codes || lambda->wanted[i].kind == MAP_WATCH_DELTAS;
        *status = codes ? SLUICE_OK : SLUICE_CONFLICT;
        *why = "it is no delta codec: its initialize does not call host->deltas";
    }
    lambda = *status == SLUICE_OK ? lambda_ref(lambda) : NULL;
    pthread_mutex_unlock(&self->lock);
    return lambda;
}

enum sluice_status lambda_host_code(struct lambda_host *self, const char *name, const struct lambda_coding *coding,
                                    struct buf **made, char *words, size_t words_size)
{
    char error[LAMBDA__ERROR_BYTES];
    enum sluice_status status;
    const char *why;
    struct lambda *lambda = find(self, name, coding, &status, &why);
    if (lambda == NULL) {
        snprintf(words, words_size, "the delta codec %s: %s", name, why);
        return status;
    }
    struct lambda__process *process = lambda__process_take(lambda, LANE_NONE, coding->stopped, error);
    status = SLUICE_UNAVAILABLE;
    if (process != NULL) {
        uint64_t until_ns = clock_monotonic_ns() + lambda__deadline_ns(lambda);
        if (coding->until_ns != 0 && coding->until_ns < until_ns)
            until_ns = coding->until_ns;
        status = lambda__process_code(process, lambda->slot, coding, until_ns, made, error);
        (void)lambda__process_rest(lambda, process);
    }
    if (status != SLUICE_OK)
        snprintf(words, words_size, "the delta codec %s: %s", name, error);
    lambda_unref(lambda);
    return status;
}
