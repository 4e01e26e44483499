/* What holds the value files: a directory, or a test's disk that fails and loses power. */
#ifndef VERSIONS_VALUES_DEVICE_H
#define VERSIONS_VALUES_DEVICE_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "core/base/memory/buf.h"

#define VALUE_FILE_SUFFIX ".values"
#define VALUE_BLOCK_BYTES 4096u /* each value begins on a block */

/* The functions return 0 or an errno value. Several threads call them, each with handles of its own. */
struct value_device {
    void *context;
    const char *name;    /* for messages */
    uint32_t file_bytes; /* the write that passes this size is a file's last */
    uint64_t retry_ns;   /* how long a writer pauses after a failure */
    /* Appends each file's number as a uint32_t. */
    int (*list)(void *context, struct bytes *numbers);
    int (*measure)(void *context, uint32_t file, uint64_t *size, uint64_t *allocated);
    /* The empty file is durable on return. EOPNOTSUPP: the device cannot punch holes. */
    int (*create)(void *context, uint32_t file, int *handle);
    int (*open)(void *context, uint32_t file, bool writable, int *handle);
    void (*close)(void *context, int handle);
    /* ENODATA: the file ends earlier. EAGAIN, only without `waits`: the bytes are not in memory. */
    int (*read)(void *context, int handle, uint64_t offset, void *data, uint32_t size, bool waits);
    /* Begins on a block, and fills the last one with zeros. Until `sync`, a crash can lose any part of it. */
    int (*write)(void *context, int handle, uint64_t offset, const void *data, uint32_t size);
    /* Waits until the disk has taken what was written, which does not make it durable. May be NULL. */
    int (*write_back)(void *context, int handle);
    /* Writing past the page cache, in whole blocks from aligned memory. It needs `sync` too. Both may be NULL. */
    int (*open_direct)(void *context, uint32_t file, int *handle);
    int (*write_direct)(void *context, int handle, uint64_t offset, const void *data, uint32_t size);
    int (*sync)(void *context, int handle);
    /* A crash can undo these two. */
    int (*punch)(void *context, int handle, uint64_t offset, uint64_t size);
    int (*remove)(void *context, uint32_t file);
};

/* Borrows `directory`. */
struct value_device value_device_directory(char *directory);
void values_path(char out[PATH_MAX], const char *directory, uint64_t file);

#endif
