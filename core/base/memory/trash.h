/* Frees large structures a bounded piece at a time, for a thread that must not pause. Owned by one thread. */
#ifndef BASE_TRASH_H
#define BASE_TRASH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A step is one call of free, or this many bytes that may go back to the kernel. */
#define TRASH_STEP_BYTES 4096u

/* Frees a part of `object` and subtracts the steps that it took, stopping once none are left. True: all is freed. */
typedef bool (*trash_release)(void *object, int64_t *steps);

/* Zeroed when empty. */
struct trash {
    struct trash_item *items;
};

/* Takes over the `size` bytes of `object`, which must not be pointed to; the caller may reuse them. Frees everything
 * at once if `self` is NULL or memory is out. */
void trash_add(struct trash *self, trash_release release, void *object, size_t size);
/* Does so many steps; the last one may exceed them by the size of one allocation. */
void trash_release_some(struct trash *self, int64_t steps);

static inline bool trash_is_empty(const struct trash *self)
{
    return self->items == NULL;
}

#endif
