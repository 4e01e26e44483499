/* What the files of this folder share with each other and with ../jail.c. */
#ifndef LAMBDA_SANDBOX_INTERNAL_H
#define LAMBDA_SANDBOX_INTERNAL_H

#include <stdatomic.h>

#include "core/lambda/sandbox/sandbox.h"

#define SANDBOX_MIB(count) ((uint64_t)(count) << 20)

struct sandbox {
    struct lambda_limits limits;
    bool confined;
    char *scratch;      /* its path; NULL: there is none */
    char **environment; /* ends with NULL */
    atomic_bool paused;
    _Atomic int64_t exempt_bytes;
    /* Under the monitor's lock. */
    struct sandbox *next;
    pid_t pid; /* 0: not watched */
    uint64_t scratch_due_ns;
    char exceeded[96];
};

/* --- environment.c --- */

bool sandbox__environment_create(struct sandbox *self, const char *inherited, const char *file);
void sandbox__environment_free(struct sandbox *self);
/* In the child: removes the limits from its environment. False: a node did not start it. */
bool sandbox__limits_take(struct lambda_limits *out);
/* How many threads each numeric library should start. */
uint32_t sandbox__pool_threads(const struct lambda_limits *limits);

/* --- scratch.c --- */

#define SANDBOX_SCRATCH_ENTRIES_MAX 20000u
#define SANDBOX_SCRATCH_DEPTH_MAX   32u

/* The path of a new folder, to be freed; NULL with a message in `error`. */
char *sandbox__scratch_create(const struct lambda_host_options *host, char *error, size_t error_size);
void sandbox__scratch_remove(const char *path);
/* The disk space in use; UINT64_MAX if the folder has too many entries or levels. */
uint64_t sandbox__scratch_bytes(const char *path);

/* --- files.c: Landlock --- */

/* The kernel's Landlock ABI version; 0: it has none. */
int sandbox__landlock_version(void);
#define SANDBOX_LANDLOCK_SIGNALS 6 /* from this version on, signals do not leave the sandbox */

/* These build a rule set, and return -1 if they cannot. `folders` ends with NULL, or is NULL. */
int sandbox__files_of_lambda(const struct lambda_limits *limits, int file, const char *const *folders,
                             const char *scratch);
int sandbox__files_of_compiler(void);
/* Closes `rules`. */
bool sandbox__files_enforce(int rules);

/* --- filter.c: seccomp --- */

struct sandbox__calls {
    bool writes;       /* open, create and remove files; Landlock must already say which */
    bool chmod;        /* otherwise chmod succeeds and does nothing */
    bool subprocesses; /* fork and exec */
    bool signals;      /* to other processes; the kernel must already protect those outside */
    bool network;
    bool devices; /* any ioctl */
};
/* Every other system call returns an error from now on. */
bool sandbox__calls_enforce(const struct sandbox__calls *allowed);

#endif
