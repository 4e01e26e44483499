/* What the files of this folder share with each other and with ../jail.c. */
#ifndef LAMBDA_SANDBOX_INTERNAL_H
#define LAMBDA_SANDBOX_INTERNAL_H

#include <stdatomic.h>

#include "core/base/system/cgroup.h"
#include "core/lambda/sandbox/sandbox.h"

#define SANDBOX_MIB(count) ((uint64_t)(count) << 20)

#define SANDBOX_RESOURCES_VARIABLE "SLUICE_LAMBDA_RESOURCES"

struct sandbox__stderr {
    int ends[2];      /* of the pipe; -1: closed */
    uint64_t dropped; /* bytes that have left `text` before they were logged */
    size_t size;
    size_t logged, recent; /* where the next line begins, and the tail at the earliest */
    char text[16U << 10];
};

struct sandbox {
    struct lambda_limits limits;
    bool confined;
    char *scratch;      /* its path; NULL: there is none */
    char *resources;    /* the same */
    char **environment; /* ends with NULL */
    uint32_t cores;     /* its share */
    struct sandbox__stderr errors;
    uint64_t resolver_stamp, system_stamp;
    atomic_bool paused;
    _Atomic int64_t exempt_bytes;
    _Atomic uint64_t peak_bytes, last_bytes;
    /* Under the monitor's lock. */
    struct sandbox *next;
    pid_t pid; /* 0: not watched */
    uint64_t scratch_due_ns;
    uint64_t bytes; /* of its largest process, at the last sample */
    char exceeded[160];
};

/* --- environment.c --- */

bool sandbox__environment_create(struct sandbox *self, const char *inherited, const char *file);
void sandbox__environment_free(struct sandbox *self);
/* In the child: removes the limits from its environment. False: a node did not start it. */
bool sandbox__limits_take(struct lambda_limits *out);
/* How many threads each numeric library should start. */
uint32_t sandbox__pool_threads(const struct lambda_limits *limits);

/* --- stderr.c --- */

bool sandbox__stderr_open(struct sandbox__stderr *self);
void sandbox__stderr_close(struct sandbox__stderr *self, unsigned end);

/* --- room.c --- */

/* `container` is the result of sandbox__container_find, or NULL. */
void sandbox__room_measure(const struct cgroup *container);

/* --- scratch.c --- */

#define SANDBOX_SCRATCH_ENTRIES_MAX 20000u
#define SANDBOX_SCRATCH_DEPTH_MAX   32u

void sandbox__scratch_remove(const char *path);
/* The disk space in use; UINT64_MAX if the folder has too many entries or levels. */
uint64_t sandbox__scratch_bytes(const char *path);

/* --- files.c: Landlock --- */

/* The kernel's Landlock ABI version; 0: it has none. */
int sandbox__landlock_version(void);
#define SANDBOX_LANDLOCK_SIGNALS 6 /* from this version on, signals do not leave the sandbox */

/* These build a rule set, and return -1 if they cannot. `folders` ends with NULL, or is NULL. */
int sandbox__files_of_lambda(const struct lambda_limits *limits, int file, const char *const *folders,
                             const char *scratch, const char *resources);
int sandbox__files_of_compiler(void);
/* A rule holds for an inode, not for a name. These change if a name has come to mean another inode. */
uint64_t sandbox__resolver_stamp(const struct lambda_limits *limits);
uint64_t sandbox__system_stamp(const struct lambda_limits *limits);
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
    bool cuda;    /* what NVIDIA's driver does besides */
};
/* Every other system call returns an error from now on. */
bool sandbox__calls_enforce(const struct sandbox__calls *allowed);

/* --- driver_socket.c, drivers.c --- */

/* Installs the handler for a trapped call of socket. False: this architecture has none. */
bool sandbox__driver_socket_emulate(void);
/* Initializes a device in this process. False with a line of text written to the descriptor `report`. */
bool sandbox__driver_start(const char *device, int report);

/* --- container.c --- */

struct sandbox__memory {
    uint64_t limit;
    uint64_t allowed; /* the limit less a reserve */
    uint64_t used;    /* without what the kernel can reclaim; 0 if that is unknown */
};
/* The node's cgroup of version 2, or the one above it, that has the lowest memory limit. False: none has a limit. */
bool sandbox__container_find(struct cgroup *out);
struct sandbox__memory sandbox__container_memory(const struct cgroup *cgroup);

/* --- advice.c --- */

/* NULL if the error does not look like a refusal by the sandbox. */
const char *sandbox__advice(const struct lambda_limits *limits, const char *error);
/* Makes the advice the second line of the error, whose buffer must be larger than the advice. */
void sandbox__advice_insert(const char *advice, char *error, size_t size);

#endif
