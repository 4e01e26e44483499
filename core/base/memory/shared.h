/* Shared values: large buffers that are stored once per node, however many log entries and lambdas use them.
 *
 * Each one is a memory file, so it can be mapped behind an entry's header and into a sandboxed process. It is an
 * ordinary `struct buf` otherwise. Its creator fills it; once a second owner has it, nobody writes to it. Any thread
 * may call these functions. */
#ifndef BASE_SHARED_H
#define BASE_SHARED_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

#define SHARED_BYTES_MIN (64u << 10) /* a smaller value is cheaper to copy than to map */

/* Off by default, for the whole process: new pages of a memory file cost more than those of the heap. */
void shared_enable(bool enabled);

/* A value of `size` bytes, followed by zeros up to a multiple of 8, which its `size` field includes.
 *
 * With `writer` 0 the contents are undefined, and the caller overwrites all of them. Any other number stands for a
 * writer that must not see the data of others: the value then holds only zeros and bytes of that writer's earlier
 * values.
 *
 * NULL: sharing is off, the size is below SHARED_BYTES_MIN, or the process has too many files. Use the heap then. */
struct buf *shared_create(uint64_t size, uint64_t writer);
/* The creator's promise that the first `size` bytes are final. They are checksummed now, and never again. */
void shared_filled(struct buf *value, uint32_t size);
bool shared_is_value(const struct buf *buf);

/* One buffer of a copy of `head`, whose size is a multiple of 8, and the value's own pages. It holds a reference to the
 * value. NULL: too many mappings. */
struct buf *shared_join(const void *head, uint32_t head_size, struct buf *value);
bool shared_is_joined(const struct buf *buf);
/* The value with which a joined buffer ends; borrowed. NULL: it is another kind of buffer. */
struct buf *shared_tail(const struct buf *buf);
/* The value that consists of exactly these bytes of `owner`, and their padding; borrowed from `owner`. NULL: none. */
struct buf *shared_find(struct buf *owner, const void *data, uint64_t size);
/* crc32c_extend over the first `size` bytes of any buffer, without reading a shared value again. */
uint32_t shared_crc_extend(uint32_t crc, const struct buf *buf, uint32_t size);

/* ---- Other processes ----
 * A descriptor gives access to one value. The value's memory is reused only after the kernel has confirmed that no
 * process has such a descriptor or a mapping of it any more. */

/* Read-only, and borrowed from the value. -1: none can be opened, the kernel has no leases, or other
 * processes already keep 1 GiB of released values. */
int shared_read_fd(struct buf *value);
/* For the creator, to have the value filled: readable and writable, and the caller closes it. -1 as above. */
int shared_open_to_write(struct buf *value);
/* For the creator: true if the kernel confirms that no other process can reach the value. */
bool shared_is_private(struct buf *value);
/* The receiving side: a buffer of `size` bytes that maps `fd`, which stays the caller's. NULL: no address space. */
struct buf *shared_map(int fd, uint32_t size, bool writable);

#endif
