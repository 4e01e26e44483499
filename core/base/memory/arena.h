/* The memory of a node's buffers: an allocator for one thread, on huge pages that it reuses.
 *
 * A process has one arena. The thread that owns it allocates and frees without locks; other threads may only free.
 * docs/design/storage.md says why this is not malloc. */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ARENA_BYTES_MAX ((size_t)33 << 20) /* of one allocation */

/* Makes the calling thread the owner. False: another thread is. */
bool arena_attach(void);
/* Ends the calling thread's ownership, if any. Allocations stay valid. */
void arena_detach(void);
/* For the owner. While large allocations take new memory, `prepare` is told which pages the next one will probably get.
 * They count as spare memory. */
void arena_look_ahead(void (*prepare)(void *start, size_t bytes));

/* Aligned to 16, contents undefined. NULL: the caller is not the owner, the size exceeds ARENA_BYTES_MAX, or the kernel
 * has no memory. */
void *arena_allocate(size_t bytes);
/* Any thread. */
void arena_free(void *memory);

/* The owner calls this from its loop. It collects what other threads freed and returns memory that has been unused for
 * a second or two to the kernel, a bounded amount per call. Returns when to call again at the latest. */
uint64_t arena_tend(uint64_t now_ns);

#endif
