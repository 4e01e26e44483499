/* Files that a running process reads again: when their contents change, and when the operator sends SIGHUP. Contents
 * are compared, so a write in place, a rename and a swapped symbolic link all count. Any thread may call. */
#ifndef BASE_RELOAD_H
#define BASE_RELOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RELOAD_FILES_MAX 3
#define RELOAD_POLL_MS   500

/* A value that changes with the contents of the file, or with the reason why it cannot be read. */
uint64_t reload_stamp(const char *path);

struct reload;

/* `load` gets the absolute paths, in the order given. It runs in any thread, but never beside another `load`, and it
 * must not call this module. If it cannot use the files, it keeps what it has and logs why; it runs again at the next
 * change. */
typedef void reload_fn(void *arg, const char *const *paths);

/* Remembers the files as they are now, so call it before they are first read. With no files, `load` runs only on
 * request. If one of them is a pipe, which can be read only once, `load` never runs. NULL: no memory. */
struct reload *reload_create(const char *const *paths, size_t count);
/* From now on `load` may run. */
void reload_start(struct reload *self, reload_fn *load, void *arg);
/* Once it has returned, `load` does not run. NULL is ignored. */
void reload_destroy(struct reload *self);

/* Makes the next reload_poll run every `load`, whether its files changed or not. Safe in a signal handler. */
void reload_request(void);
/* Runs each `load` that is due. A server calls it after reload_request, and every RELOAD_POLL_MS while it returns
 * true, which means that there are files to follow. */
bool reload_poll(void);
/* For a library, whose program may never poll: checks these files, unless that happened within the last second. */
void reload_check(struct reload *self);

#endif
