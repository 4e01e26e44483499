/* Preloaded by tests: writes to RocksDB wait while the file STALL_FILE exists. */
#include <dlfcn.h>
#include <stdlib.h>
#include <unistd.h>

#define POLL_US 2000

typedef void write_function(void *db, const void *options, void *batch, char **error);
write_function rocksdb_write;

void rocksdb_write(void *db, const void *options, void *batch, char **error)
{
    const char *path = getenv("STALL_FILE");
    while (path != NULL && access(path, F_OK) == 0)
        (void)usleep(POLL_US);
    ((write_function *)dlsym(RTLD_NEXT, "rocksdb_write"))(db, options, batch, error);
}
