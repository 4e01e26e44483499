/* Between shared.c (values, and buffers that map them), shared_files.c (memory files and their reuse) and
 * shared_copies.c (copy-on-write mappings). */
#ifndef BASE_SHARED_INTERNAL_H
#define BASE_SHARED_INTERNAL_H

#include "core/base/memory/shared.h"

#define SHARED__UNUSED UINT64_MAX /* as a file's writer: it holds only zeros */

/* Further mappings of a whole file that nobody uses, or NULL. They follow the file's contents. Faulting in a new one
 * costs more than copying the bytes. */
struct shared__spare_mappings {
    _Atomic(uint8_t *) copy; /* copy-on-write, and clean */
    _Atomic(uint8_t *) fill; /* shared and writable */
};
void shared__spare_mappings_deinit(struct shared__spare_mappings *self, size_t bytes);

/* Lies at the end of a private page, so that `buf.data` is the start of the file's mapping. */
struct shared__file {
    struct shared__file *next; /* among the spares, or the held files */
    size_t bytes;
    uint64_t writer;
    uint64_t spare_since_ns;
    struct shared__spare_mappings mappings;
    int fd;
    _Atomic int read_fd;   /* -1: not opened yet */
    atomic_bool lent;      /* another process may have it */
    bool held;             /* it has outlived its value in such a process */
    uint32_t checked, crc; /* of the first `checked` bytes */
    struct buf buf;
};
_Static_assert(offsetof(struct shared__file, buf.data) == sizeof(struct shared__file), "the mapping follows");

/* A file of at least `size` bytes that no other process can reach; one of this writer's if possible. NULL: none. */
struct shared__file *shared__take(size_t size, uint64_t writer);
void shared__give_back(struct shared__file *self);
/* A new open file description; -1 on failure. */
int shared__open(struct shared__file *self, int access);
bool shared__reclaim(struct shared__file *self);

/* The file behind a shared value, or behind a buffer from shared_map. */
struct shared__backing {
    struct shared__spare_mappings *spares; /* NULL: it is another kind of buffer */
    size_t bytes;
    int fd; /* -1: the file belongs to another process */
};
struct shared__backing shared__backing_of(const struct buf *buf);

enum shared__access { SHARED__READ, SHARED__WRITE, SHARED__COPY_ON_WRITE };
/* Maps `bytes` of the file directly behind `front` bytes of private memory, and returns the address between the two.
 * NULL on failure. */
uint8_t *shared__map(int fd, size_t front, size_t bytes, enum shared__access access);
/* Does nothing if `start` is NULL. */
void shared__unmap(uint8_t *start, size_t front, size_t bytes);

#endif
