/* What the files of this folder share. The cache is a folder of the lambda host:
 *
 *     wheel.SHA256/files/      an unpacked wheel
 *     wheel.SHA256/used        an empty file, with one more hard link for each bundle that uses the wheel
 *     bundle.SHA256/code/      an unpacked bundle
 *     bundle.SHA256/packages/  hard links to the files of its wheels
 *     bundle.SHA256/uses-NAME  a hard link to `used` for each wheel, named after its distribution
 *
 * Each is built under another name and then renamed, so it is complete if it exists. */
#ifndef LAMBDA_BUNDLE_INTERNAL_H
#define LAMBDA_BUNDLE_INTERNAL_H

#include <jansson.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/stat.h>

#include "core/lambda/bundle/bundle.h"

#define BUNDLE__LAYOUT_SUFFIX      ".bundle"
#define BUNDLE__PACKAGES_FILES_MAX 200000u
#define BUNDLE__PACKAGES_BYTES_MAX (UINT64_C(16) << 30)

struct bundle_cache {
    struct lambda_host_options options;
    char *folder;         /* a real path; NULL until the first bundle */
    pthread_mutex_t lock; /* held while anything in `folder` changes */
    atomic_bool stopping, stores_wheels;
    pthread_mutex_t thread_lock;
    bool started;
    pthread_t thread;
    sem_t wake;
    /* See folders.c. */
    pthread_mutex_t folders_lock;
    char *folders; /* NULL until the first one */
    uint64_t folder_links;
    atomic_bool has_folders;
};

/* Functions that return false have set both members. */
struct bundle__job {
    struct bundle_cache *cache;
    enum sluice_status status;
    char *error;      /* BUNDLE_ERROR_BYTES */
    const char *disk; /* a folder on the disk that it fills; NULL: the cache's */
};

/* What may still be unpacked. */
struct bundle__budget {
    const char *subject; /* for messages */
    uint64_t files_max, bytes_max;
    uint64_t files, bytes;
};

/* --- cache.c --- */

uint64_t bundle__changed_ns(const struct stat *facts);
/* If it fails, the next call tries again. */
void bundle__collector_start(struct bundle_cache *self);

/* --- folders.c --- */

/* Under folders_lock: removes the folders whose names have the prefix, and that no loader has had for `keep_ns`. */
void bundle__folders_sweep(const struct bundle_cache *self, const char *prefix, uint64_t keep_ns);

/* --- onnx_weights.c --- */

/* Adds to `paths`, as keys, the files that the ONNX models directly in `folder` name as their external weights. */
bool bundle__weights_find(struct bundle__job *job, const char *folder, json_t *paths);
/* Makes a read-only copy, which shares its blocks if the file system can do that. */
bool bundle__weights_copy(struct bundle__job *job, const char *from, const char *to);

/* --- unpack.c --- */

/* These return false. The first one is for faults of the bundle, the second one for errno. */
bool bundle__refuse(struct bundle__job *job, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool bundle__io_failed(struct bundle__job *job, const char *name);
bool bundle__path(struct bundle__job *job, char out[PATH_MAX], const char *folder, const char *name);
/* Whatever the umask, other users can enter it. It may exist. */
bool bundle__mkdir(struct bundle__job *job, const char *path);
void bundle__remove(const char *folder);
bool bundle__write(struct bundle__job *job, int fd, const void *data, size_t size, const char *name);
/* False if the node is stopping. */
bool bundle__continues(struct bundle__job *job);
bool bundle__has_space(struct bundle__job *job, uint64_t bytes);
bool bundle__spend(struct bundle__job *job, struct bundle__budget *budget, uint64_t files, uint64_t bytes);
/* Creates `folder`, and in it only folders and read-only regular files. A wheel's files go where an installer puts
 * them, relative to site-packages. */
bool bundle__unpack(struct bundle__job *job, struct zip *zip, size_t skip, bool wheel, struct bundle__budget *budget,
                    const char *folder);

/* --- packages.c --- */

/* Before an upload: are the wheels of the lock for this node, and in the store? */
bool bundle__wheels_claim(struct bundle__job *job, const struct bundle *bundle);
/* Makes ROOT/packages, if the bundle that is unpacked in ROOT/code has wheels or a lock that lists none. */
bool bundle__packages_install(struct bundle__job *job, const struct bundle *bundle, const char *root);
/* Finds an installed environment and its site-packages. */
bool bundle__environment_find(struct bundle__job *job, const char *name, char environment[PATH_MAX],
                              char packages[PATH_MAX]);

/* --- conda.c --- */

#define BUNDLE__PRELOAD_BYTES (4 * (PATH_MAX + 32))

/* The value of LD_PRELOAD for a sandbox with this environment; empty: none. */
void bundle__conda_preload(const char *environment, char list[BUNDLE__PRELOAD_BYTES]);

/* --- platform.c --- */

struct bundle__platform {
    unsigned python, glibc; /* the minor versions */
    char machine[65];
};
struct bundle__platform bundle__platform(void);
/* By the compatibility tags in the wheel's file name (PEP 425 and 600). */
bool bundle__wheel_fits(const struct bundle__platform *platform, const char *name);

/* --- layout.c --- */

/* Writes `file` and its layout, for the bundle that is unpacked in `root`. */
bool bundle__layout_write(struct bundle__job *job, const struct bundle *bundle, const char *root, const char *file);

#endif
