#include "core/lambda/run/copies__.h"

#include <stdlib.h>

#include "core/base/memory/shared_copies.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/run/values__.h"

struct lambda__copy {
    struct lambda__copy *next;
    const void *bytes;
    struct buf *value;  /* borrowed from `mapped`, or else from the outbox */
    struct buf *mapped; /* NULL: `bytes` is an output buffer itself, which each put has to copy */
};

static void remove_at(struct lambda__copy **link)
{
    struct lambda__copy *self = *link;
    *link = self->next;
    buf_unref(self->mapped);
    free(self);
}

/* So that a loop that reads one value again and again needs only one mapping. */
static void release_unpinned(struct sluice_context *context)
{
    for (struct lambda__copy **link = &context->outbox.copies; *link != NULL;) {
        if ((*link)->mapped != NULL && atomic_load(&(*link)->mapped->refs) == 1)
            remove_at(link);
        else
            link = &(*link)->next;
    }
}

void *lambda__copy_on_write(struct sluice_context *context, void *pin, void **bytes)
{
    struct buf *value = pin;
    if (context == NULL)
        return shared_copy_create(value, false, bytes);
    release_unpinned(context);
    const struct lambda__value *listed = lambda__value_at(context, value->data);
    const bool fills = listed != NULL && listed->kind == LAMBDA__VALUE_OUTPUT;
    struct lambda__copy *self = malloc(sizeof(*self));
    *bytes = value->data;
    struct buf *mapped = self == NULL ? NULL : shared_copy_create(value, fills, bytes);
    if (self == NULL || (mapped == NULL && !fills)) {
        free(self);
        return NULL;
    }
    *self = (struct lambda__copy){.next = context->outbox.copies, .bytes = *bytes, .value = value, .mapped = mapped};
    context->outbox.copies = self;
    return buf_ref(mapped != NULL ? mapped : value);
}

struct lambda__value *lambda__copies_value_for(struct sluice_context *context, const void *data, uint64_t size)
{
    const struct lambda__copy *copy = context->outbox.copies;
    while (copy != NULL && copy->bytes != data)
        copy = copy->next;
    if (copy == NULL)
        return lambda__value_find(context, data, size);
    struct lambda__value *value = copy->mapped == NULL ? NULL : lambda__value_find(context, copy->value->data, size);
    return value != NULL && shared_copy_equals_value(copy->mapped) ? value : NULL;
}

void lambda__copies_release(struct sluice_context *context)
{
    while (context->outbox.copies != NULL)
        remove_at(&context->outbox.copies);
}
