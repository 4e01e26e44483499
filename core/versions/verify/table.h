/* Verifies one of RocksDB's table files, which its C interface cannot do. */
#ifndef VERSIONS_VERIFY_TABLE_H
#define VERSIONS_VERIFY_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Reads every block, past all caches. `proceed` precedes each read, and can end the work with an error.
 * Returns NULL, or RocksDB's error message, which the caller frees. */
char *table_verify(const char *path, bool (*proceed)(void *arg, uint64_t bytes), void *arg);

#ifdef __cplusplus
}
#endif
#endif
