#include "core/lambda/run/values__.h"

#include <stdio.h>
#include <string.h>

#include "core/base/memory/shared.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/run/copies__.h"
#include "core/lambda/run/large__.h"

#define OVERHEAD_BYTES 128u /* charged for each created value, so that empty ones are bounded too */

static struct lambda__value *(*borrow_from_node)(struct sluice_context *context, uint64_t size);

void lambda__values_borrow_with(struct lambda__value *(*borrow)(struct sluice_context *context, uint64_t size))
{
    borrow_from_node = borrow;
}

struct lambda__value *lambda__value_add(struct sluice_context *context, struct buf *buf, uint64_t size,
                                        enum lambda__value_kind kind)
{
    struct lambda__outbox *outbox = &context->outbox;
    if (buf == NULL || !lambda__arena_hold(&outbox->arena, buf))
        return NULL;
    struct lambda__value *value = lambda__arena_take(&outbox->arena, sizeof(*value));
    if (value == NULL)
        return NULL;
    *value = (struct lambda__value){.next = outbox->values, .buf = buf, .size = size, .kind = kind};
    outbox->values = value;
    outbox->values_given += kind != LAMBDA__VALUE_OUTPUT;
    return value;
}

struct lambda__value *lambda__value_at(const struct sluice_context *context, const void *data)
{
    struct lambda__value *value = context->outbox.values;
    while (value != NULL && value->buf->data != data)
        value = value->next;
    return value;
}

struct lambda__value *lambda__value_note(struct sluice_context *context, struct buf *owner, const void *data,
                                         uint64_t size)
{
    struct buf *shared = shared_find(owner, data, size);
    struct lambda__value *value = shared == NULL ? NULL : lambda__value_at(context, shared->data);
    if (shared == NULL || value != NULL || context->outbox.values_given >= LAMBDA__VALUES_GIVEN_MAX)
        return value;
    return lambda__value_add(context, buf_ref(shared), size, LAMBDA__VALUE_FINAL);
}

struct lambda__value *lambda__value_find(struct sluice_context *context, const void *data, uint64_t size)
{
    struct lambda__value *value = lambda__value_at(context, data);
    if (value == NULL)
        value = lambda__value_note(context, context->event_value, data, size);
    return value != NULL && value->size == size ? value : NULL;
}

struct lambda__value *lambda__value_of_loan(const struct sluice_context *context, uint64_t loan)
{
    struct lambda__value *value = loan == 0 ? NULL : context->outbox.values;
    while (value != NULL && value->loan != loan)
        value = value->next;
    return value;
}

/* ---- New values ---- */

bool lambda__values_charge(struct sluice_context *context, uint64_t size)
{
    if (size > WIRE_VALUE_BYTES_MAX || context->outbox.created_bytes + size > LAMBDA__VALUES_CREATED_BYTES_MAX)
        return false;
    context->outbox.created_bytes += size > OVERHEAD_BYTES ? size : OVERHEAD_BYTES;
    return true;
}

/* `writer` as for shared_create. */
static struct lambda__value *create_shared(struct sluice_context *context, uint64_t size, uint64_t writer)
{
    if (size < SHARED_BYTES_MIN)
        return NULL;
    if (borrow_from_node != NULL)
        return borrow_from_node(context, size);
    return lambda__value_add(context, shared_create(size, writer), size, LAMBDA__VALUE_OUTPUT);
}

struct lambda__value *lambda__value_for_effect(struct sluice_context *context, const void *data, uint64_t size)
{
    if (size < SHARED_BYTES_MIN)
        return NULL;
    struct lambda__value *value = lambda__copies_value_for(context, data, size);
    if (value != NULL || !lambda__values_charge(context, size))
        return value;
    value = create_shared(context, size, 0);
    if (value != NULL)
        memcpy(value->buf->data, data, size);
    return value;
}

void *lambda__buffer(struct sluice_context *context, uint64_t size)
{
    if (!lambda__values_charge(context, size))
        return NULL;
    struct lambda__value *value = create_shared(context, size, (uintptr_t)context->lambda);
    if (value == NULL) {
        value = lambda__value_add(context, buf_create((uint32_t)wire_pad(size)), size, LAMBDA__VALUE_OUTPUT);
        if (value != NULL)
            memset(value->buf->data, 0, value->buf->size);
    }
    return value == NULL ? NULL : value->buf->data;
}

void *lambda__pin(struct sluice_context *context, const void *value)
{
    const struct lambda__value *found = lambda__value_at(context, value);
    if (found == NULL)
        found = lambda__large_find(context, value);
    if (found != NULL)
        return buf_ref(found->buf);
    struct buf *owner = context->event_value;
    for (uint32_t i = 0; context->batch != NULL && i < context->batch->count; i++)
        if (context->batch->members[i].view.object.value == value)
            owner = context->batch->members[i].owner;
    return shared_is_value(owner) && owner->data == value ? buf_ref(owner) : NULL;
}

void lambda__unpin(void *pin)
{
    buf_unref(pin);
}

/* ---- The end of the run ---- */

/* A pin is a second reference, and a sandboxed process may have kept its mapping. */
static bool still_writable(const struct lambda__value *value)
{
    return atomic_load(&value->buf->refs) > 1 || (shared_is_value(value->buf) && !shared_is_private(value->buf));
}

static bool seal(struct sluice_context *context, struct lambda__value *value)
{
    if (value->kind == LAMBDA__VALUE_OUTPUT && still_writable(value)) {
        struct buf *copy = shared_create(value->size, 0);
        if (copy == NULL)
            copy = buf_create(value->buf->size);
        if (copy == NULL || !lambda__arena_hold(&context->outbox.arena, copy))
            return false;
        memcpy(copy->data, value->buf->data, value->size);
        value->buf = copy;
    }
    memset(value->buf->data + value->size, 0, value->buf->size - value->size);
    if (shared_is_value(value->buf))
        shared_filled(value->buf, value->buf->size);
    value->kind = LAMBDA__VALUE_FINAL;
    return true;
}

bool lambda__values_seal(struct sluice_context *context)
{
    for (struct lambda__effect *effect = context->outbox.first; effect != NULL; effect = effect->next) {
        struct lambda__value *value = effect->shared;
        if (value == NULL)
            continue;
        if (value->kind != LAMBDA__VALUE_FINAL && !seal(context, value)) {
            snprintf(context->error, sizeof(context->error), "no memory for its effects");
            return false;
        }
        effect->value = value->buf->data;
    }
    return true;
}
