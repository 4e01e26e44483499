/* The file reads below RocksDB and the value files, while their thread is in a step (step.h) and must not wait for the
 * disk. Other threads read as usual. Private to core/versions; fetch.c has the state. */
#ifndef VERSIONS_COLD_NOWAIT_H
#define VERSIONS_COLD_NOWAIT_H

#include <rocksdb/c.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Is this thread in a step? */
bool nowait_active(void);
/* Has the step failed a read of RocksDB? Its iterators do not report every such failure, and can skip records instead,
 * so nothing that one of them yields afterwards may be used. */
bool nowait_missed(void);

/* Reads `*size` bytes, or up to the end of the file. Returns 0 or an errno; EAGAIN: a thread is reading them. */
int nowait_read(const char *path, int fd, uint64_t offset, void *out, size_t *size);
/* False: a thread is opening that table. */
bool nowait_may_open(const char *path);

/* file_system.cc. New options, with which RocksDB reads its tables and blob files through the two functions above. */
rocksdb_options_t *nowait_options_create(void);

#ifdef __cplusplus
}
#endif

#endif
