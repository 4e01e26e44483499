/* The memory of one run. */
#ifndef LAMBDA_ARENA_INTERNAL_H
#define LAMBDA_ARENA_INTERNAL_H

#include "core/base/memory/buf.h"

struct lambda__arena {
    struct lambda__chunk *chunks;
    uint64_t bytes;
};
/* 16-byte aligned; NULL when memory is out. */
void *lambda__arena_take(struct lambda__arena *self, size_t size);
/* Takes over a reference, which ends with the arena; or at once, with false, if memory is out. */
bool lambda__arena_hold(struct lambda__arena *self, struct buf *buf);
/* A copy with a NUL behind it. */
char *lambda__arena_text(struct lambda__arena *self, const char *text, size_t size);
void lambda__arena_clear(struct lambda__arena *self);
static inline void lambda__arena_free(struct lambda__arena *self)
{
    if (self->chunks != NULL)
        lambda__arena_clear(self);
}

#endif
