/* What a process gives up before it runs users' code. The node's side is sandbox/sandbox.h. */
#ifndef LAMBDA_JAIL_INTERNAL_H
#define LAMBDA_JAIL_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>

#include "protocol/lambda/options/lambda_limits.h"

/* Limits for a compiler, and the signals as a new process has them. `memory` is of its addresses, `file_bytes` of each
 * file that it writes, `cpu_seconds` for good. Ends the process where they can't be had. */
void jail_limit(uint64_t memory, rlim_t file_bytes, rlim_t cpu_seconds);
/* The same for a lambda, with the limits that the node has passed, which are returned. A `temporary` process also gets
 * a limit of CPU time. */
struct lambda_limits jail_limit_lambda(bool temporary);
/* Before the limits: afterward, /proc/self/pagemap opens without physical addresses. False: it may still have them. */
bool jail_hide_page_frames(void);
/* From here on the process can compute, have threads, know the time, use its scratch folder, and read what is installed
 * on the machine and what it has open. It may also read `file`, and below `folders` (absolute paths and a NULL, or
 * NULL), and do what its limits add. Any other system call fails. */
void jail_enter(const struct lambda_limits *limits, int file, const char *const *folders);
/* The same for a compiler, which may also start what is installed, and write files in the folder where it stands, and
 * reads nothing else. False: the kernel can't lock it in. */
bool jail_enter_compiler(void);
/* If the sandbox of this process may have caused a lambda's error, adds a line that says what to change. */
void jail_explain(char *error, size_t size);
/* How the new user opens `file`: it may not enter the folder where that lies. */
const char *jail_path(int file, char words[32]);

#endif
