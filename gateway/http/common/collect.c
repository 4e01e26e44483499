/* Gathers the pieces of a body in one value. */
#include <stdlib.h>
#include <string.h>

#include "core/base/memory/shared.h"
#include "gateway/http/http__.h"

#define COLLECT_BYTES_MIN 4096u

static uint8_t *collected(const struct collect *self)
{
    return self->value != NULL ? sluice_value_data(self->value) : self->beyond;
}

bool collect__reserve(struct collect *self, uint64_t extra, uint64_t limit)
{
    uint64_t needed = self->size + extra;
    if (needed <= self->capacity)
        return true;
    if (needed > limit || limit > UINT32_MAX)
        return false;
    uint64_t capacity = self->capacity > 0 ? (uint64_t)self->capacity * 2 : extra;
    if (capacity < needed)
        capacity = needed;
    if (capacity < COLLECT_BYTES_MIN && self->capacity > 0)
        capacity = COLLECT_BYTES_MIN;
    if (capacity > limit)
        capacity = limit;
    struct collect grown = {.capacity = (uint32_t)capacity, .size = self->size};
    if (capacity > SERVICE_VALUE_BYTES_MAX)
        grown.beyond = malloc(capacity);
    else
        grown.value = sluice_value_create(grown.capacity);
    if (grown.value == NULL && grown.beyond == NULL)
        return false;
    if (self->size > 0)
        memcpy(collected(&grown), collected(self), self->size);
    struct collect old = *self;
    *self = grown;
    collect__free(&old);
    return true;
}

bool collect__append(struct collect *self, const void *data, size_t size, uint64_t limit)
{
    if (!collect__reserve(self, size, limit))
        return false;
    if (data != collected(self) + self->size)
        memcpy(collected(self) + self->size, data, size);
    self->size += (uint32_t)size;
    struct buf *buf = (struct buf *)(void *)self->value;
    if (buf != NULL && shared_is_value(buf))
        shared_filled(buf, self->size);
    return true;
}

const char *collect__data(const struct collect *self)
{
    return self->capacity > 0 ? (const char *)collected(self) : "";
}

void collect__free(struct collect *self)
{
    if (self->value != NULL)
        sluice_value_unref(self->value);
    free(self->beyond);
    *self = (struct collect){0};
}
