/* Enforces a lambda's permissions. Every read and every effect of a run passes through here, on the node. */
#ifndef LAMBDA_PERMIT_INTERNAL_H
#define LAMBDA_PERMIT_INTERNAL_H

#include "core/lambda/run/run__.h"
#include "protocol/lambda/options/permissions.h"

/* Counts and logs a denied call, and describes it in context->error. Takes host->lock. */
void lambda__deny(struct sluice_context *context, enum permission access, const char *key);

/* May the run use this key, or all keys with this prefix? A denied write fails the run. */
static inline bool lambda__permit(struct sluice_context *context, enum permission access, const char *key, size_t size)
{
    if (context->permissions == NULL || permissions_allow(context->permissions, access, key, size))
        return true;
    context->refused = context->refused || access == PERMISSION_WRITE;
    if (context->deny_write != NULL)
        context->deny_write(key);
    else
        lambda__deny(context, access, key);
    return false;
}

/* May the run be given its events? */
bool lambda__permit_events(struct sluice_context *context);
/* May this node load it? If not, `error` says why. */
bool lambda__permit_load(const struct lambda *lambda, char error[LAMBDA__ERROR_BYTES]);
/* Why this node runs no code of a prefix's admin; NULL if it does. */
const char *lambda__owned_error(void);

#endif
