/* Bundles on a node: what the rest of the lambda host calls.
 *
 * The file that a lambda is loaded from is a copy of its bundle's entry. Beside it lies FILE.bundle, a JSON document
 * with the members of struct bundle_layout. The unpacked bundle is kept for as long as both files exist. */
#ifndef LAMBDA_BUNDLE_BUNDLE_H
#define LAMBDA_BUNDLE_BUNDLE_H

#include <limits.h>

#include "core/lambda/lambda.h"
#include "protocol/lambda/files/bundle.h"

/* All zero for a lambda that is no bundle. Paths are absolute, and borrowed from `document`. */
struct bundle_layout {
    struct json_t *document;
    const char *root;        /* of all that was unpacked for it */
    const char *directory;   /* its own files */
    const char *entry;       /* relative to `directory` */
    const char *packages;    /* its site-packages; NULL: those of the system */
    const char *environment; /* the installed environment that `packages` is in, or NULL */
    const char *preload;     /* LD_PRELOAD: that environment's libraries that replace the system's, or NULL */
    bool python;
    bool libraries; /* it has shared libraries besides its entry */
};

/* --- layout.c --- */

/* False: the file is a bundle's, and its layout cannot be read. */
bool bundle_layout_read(const char *file, struct bundle_layout *out) SLUICE_MUST_CHECK;
void bundle_layout_free(struct bundle_layout *self);
/* Says that the file is no bundle's. */
void bundle_layout_remove(const char *file);

/* --- cache.c --- */

struct bundle_cache;

/* Copies the options, whose strings outlive it. NULL: no memory. */
struct bundle_cache *bundle_cache_create(const struct lambda_host_options *options);
/* Reactor. */
void bundle_cache_follow(struct bundle_cache *self, const struct map *map);
/* Makes unpacking fail from now on, and ends the cache's thread. */
void bundle_cache_stop(struct bundle_cache *self);
void bundle_cache_destroy(struct bundle_cache *self);
/* Unpacks a bundle with its wheels, unless that has been done, and writes `file` and its layout. For an `upload`, it
 * first claims the wheels in the store, and waits for other unpacking. UNAVAILABLE: try again. */
enum sluice_status bundle_install(struct bundle_cache *self, const char *file, const void *data, size_t size,
                                  bool upload, char error[BUNDLE_ERROR_BYTES]) SLUICE_MUST_CHECK;

/* --- folders.c --- */

/* One version of a resource that is a folder. */
struct bundle_folder {
    const char *key;
    uint64_t version, time;
    const void *data; /* its archive, or NULL */
    size_t size;
};

/* Unpacks it, unless that has been done, and links its files into a new folder `out` below `parent` (NULL: one of the
 * node's). Waits for other folders. NOT_FOUND: it is not unpacked, and there is no archive. */
enum sluice_status bundle_folder_link(struct bundle_cache *self, const struct bundle_folder *folder, const char *parent,
                                      char out[PATH_MAX], char error[BUNDLE_ERROR_BYTES]) SLUICE_MUST_CHECK;
void bundle_folder_unlink(const char *path);

/* --- libraries.c --- */

/* dlopen for the entry of a bundle with shared libraries, in a process of its own. NULL with a message. */
void *bundle_dlopen(const struct bundle_layout *layout, char error[BUNDLE_ERROR_BYTES]);

#endif
