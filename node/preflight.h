/* What a node would need from this host, for `sluice doctor`. Nothing here opens a data directory or a port. */
#ifndef NODE_PREFLIGHT_H
#define NODE_PREFLIGHT_H

#include "node/node.h"

/* Replaces the zeros of the sizes and limits that have a default. */
void preflight_fill_defaults(struct node_options *options);
/* Resident memory when the budgets are full, by the formula of docs/operations/memory.md. */
uint64_t preflight_memory_bytes(const struct node_options *options);

/* For --check-config: makes the checks of node_create that need no port, lock or write. */
bool node_check(const struct node_options *options, char *error, size_t error_size);

bool preflight_has_seccomp(void);
/* What else the kernel lacks for a complete sandbox; NULL: nothing. */
const char *preflight_sandbox_warning(void);
/* Initializes a device such as "cuda:0" in a child process. The caller must have only one thread. */
bool preflight_check_device(const struct node_options *options, const char *device, bool sandboxed, char *error,
                            size_t error_size);
/* A shell pattern of the files in /dev that its driver may use. */
const char *preflight_device_files(const char *device);

bool preflight_uses_verbs(const struct node_options *options);
/* Is there an RDMA device, and may this process lock enough memory? Otherwise `error` says what to do. */
bool preflight_check_verbs(const struct node_options *options, char *error, size_t error_size);

#endif
