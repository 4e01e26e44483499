/* Remembers the last successful call for each result prefix. Its reports show which lambdas lead to the result. */
#include <stdlib.h>

#include "client/call/call__.h"

static struct call_precedent *create(uint64_t origin, const char *key, const struct call *call)
{
    const size_t key_size = strlen(key) + 1, prefix_size = call->prefix_size + 1;
    struct call_precedent *self = malloc(sizeof(*self) + prefix_size + key_size);
    if (self == NULL)
        return NULL;
    *self = (struct call_precedent){.origin = origin, .lambdas = call->lambdas};
    memcpy(self->prefix, call->prefix, prefix_size);
    self->trace.key = memcpy(self->prefix + prefix_size, key, key_size);
    return self;
}

void call_precedent__destroy(struct call_precedent *self)
{
    if (self != NULL)
        json_decref(self->trace.reports);
    free(self);
}

/* The index for the call's prefix, or else the first free one, or else the last. */
static size_t index_of(const struct call *call)
{
    struct call_precedent *const *all = call->calls->precedents;
    size_t at = 0;
    while (at < CALL_PRECEDENTS_MAX - 1 && all[at] != NULL && strcmp(all[at]->prefix, call->prefix) != 0)
        at++;
    return at;
}

void call_precedent__remember(const struct call *call)
{
    struct call_precedent **all = call->calls->precedents, *fresh = create(call->origin, call->key, call);
    if (fresh == NULL)
        return;
    const size_t at = index_of(call);
    call_precedent__destroy(all[at]);
    memmove(all + 1, all, at * sizeof(struct call_precedent *));
    all[0] = fresh;
}

struct call_precedent *call_precedent__copy(const struct call *call)
{
    const struct call_precedent *last = call->calls->precedents[index_of(call)];
    if (last == NULL || last->lambdas != call->lambdas || strcmp(last->prefix, call->prefix) != 0)
        return NULL;
    return create(last->origin, last->trace.key, call);
}
