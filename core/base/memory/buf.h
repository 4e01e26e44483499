/* Reference-counted immutable bytes: a value is allocated once and shared by log window, store, disk writer and links.
 */
#ifndef BASE_BUF_H
#define BASE_BUF_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"
#include "core/base/panic.h"
#include "protocol/slice.h"

struct buf {
    atomic_uint refs;
    uint32_t size;                              /* bytes valid in data */
    void (*free)(struct buf *self);             /* called when the last reference goes */
    uint8_t data[] __attribute__((aligned(8))); /* to 16 from buf_create */
};

/* A buffer of `size` bytes with one reference, contents undefined. NULL when memory is out (no panic: sizes come from
 * clients). */
struct buf *buf_create(uint32_t size);
/* The same, filled from `data`. */
struct buf *buf_dup(const void *data, uint32_t size);
/* Takes a further reference / gives one back. Any thread. NULL is ignored by unref. */
static inline struct buf *buf_ref(struct buf *self)
{
    /* Whoever takes a reference holds one already, so nothing needs to be ordered here. */
    unsigned before = atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed);
    ASSERT(before > 0 && before < UINT32_MAX);
    return self;
}

static inline void buf_unref(struct buf *self)
{
    if (self == NULL)
        return;
    /* Release what this owner did with the bytes; acquire what all others did before the memory goes. */
    unsigned before = atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel);
    ASSERT(before > 0);
    if (before == 1)
        self->free(self);
}

/* A growable byte string of one owner. Zero-initialise it; bytes_free when done. */
struct bytes {
    uint8_t *data;
    size_t size;
    size_t capacity;
};
enum sluice_status bytes_reserve(struct bytes *self, size_t extra) SLUICE_MUST_CHECK;
enum sluice_status bytes_append(struct bytes *self, const void *data, size_t size) SLUICE_MUST_CHECK;
enum sluice_status bytes_printf(struct bytes *self, const char *format, ...)
    __attribute__((format(printf, 2, 3))) SLUICE_MUST_CHECK;
void bytes_free(struct bytes *self);

#endif
