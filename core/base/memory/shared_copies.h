/* Copy-on-write copies of shared values, for code that cannot be trusted to leave a value as it is.
 *
 * A copy is a private mapping of the value's file. Reading it costs nothing, and a write copies only the page that it
 * touches. It is a `struct buf` without data of its own, and holds a reference to its value. Any thread may call these
 * functions, but only one at a time for each copy. */
#ifndef BASE_SHARED_COPIES_H
#define BASE_SHARED_COPIES_H

#include "core/base/memory/shared.h"

/* Opens the process's page table, by which it knows that a copy is unchanged. Otherwise the first copy opens it, which
 * a sandboxed process may not do. Without the table, every copy counts as changed. */
void shared_copies_init(void);
/* Prepares one copy of a buffer from shared_map, which does not keep its descriptor. */
void shared_copy_prepare(struct buf *mapped, int fd);

/* A copy of a shared value or of a buffer from shared_map, at `*bytes`. With `fills`, which is for the value's creator,
 * writes go to the value until the first call of shared_copy_equals_value. NULL: it cannot be mapped. */
struct buf *shared_copy_create(struct buf *value, bool fills, void **bytes);
/* True only if the copy still has the bytes of its value. Later writes to the copy then leave the value as it is. */
bool shared_copy_equals_value(struct buf *copy);

#endif
