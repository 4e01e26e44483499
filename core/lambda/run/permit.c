#include <stdio.h>
#include <string.h>

#include "core/lambda/run/permit__.h"

void lambda__deny(struct sluice_context *context, enum permission access, const char *key)
{
    struct lambda__slot *slot = context->feed->slot;
    (void)snprintf(context->error, sizeof(context->error),
                   "permission denied: the lambda's permissions do not allow %s \"%.900s\"",
                   access == PERMISSION_READ ? "reading" : "writing", key);
    lambda__print(slot, "%s", context->error);
    pthread_mutex_lock(&context->host->lock);
    slot->statistics.denied++;
    memcpy(slot->last_failure, context->error, sizeof(slot->last_failure));
    pthread_mutex_unlock(&context->host->lock);
}

/* Its watches were checked when it was loaded, but an event can pass from one version to another. A timer's key is only
 * a name that the lambda has chosen. */
bool lambda__permit_events(struct sluice_context *context)
{
    for (uint32_t i = 0; i < context->event_count || i == 0; i++) {
        const struct sluice_event *event = context->event_count == 0 ? context->event : context->events[i];
        if (event->timer == NULL &&
            !lambda__permit(context, PERMISSION_READ, event->object.key, strlen(event->object.key)))
            return false;
    }
    return true;
}

const char *lambda__owned_error(void)
{
    return sandbox_warning() == NULL ? NULL
                                     : "a lambda that a prefix owns needs Landlock, which this node's kernel does not "
                                       "have: without it, a sandbox can read the node's data files";
}

bool lambda__permit_load(const struct lambda *lambda, char error[LAMBDA__ERROR_BYTES])
{
    for (size_t i = 0; i < lambda->wanted_count; i++) {
        size_t size = 0;
        const struct lambda__watch *watch = &lambda->wanted[i];
        const char *start = watch->pattern == NULL ? NULL : pattern_prefix(watch->pattern, &size);
        if (watch->pattern != NULL && !permissions_allow(lambda->permissions, PERMISSION_READ, start, size)) {
            (void)snprintf(error, LAMBDA__ERROR_BYTES, "it watches \"%.900s\", which its permissions do not cover",
                           watch->text);
            return false;
        }
    }
    if (lambda->unselected || permissions_owner(lambda->permissions) == NULL || lambda__owned_error() == NULL)
        return true;
    (void)snprintf(error, LAMBDA__ERROR_BYTES, "%s", lambda__owned_error());
    return false;
}
