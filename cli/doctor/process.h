/* What /proc and the cgroup file system say about a process. A `pid` of 0 means this process. */
#ifndef CLI_DOCTOR_PROCESS_H
#define CLI_DOCTOR_PROCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* The node that runs on a data directory; 0: none is visible. It takes no lock, which would fail a starting node. */
pid_t process_of_node(const char *data_path);
/* The hard limit of open files; UINT64_MAX: none, or unknown. */
uint64_t process_file_limit(pid_t pid);
/* Gives this process the user and the groups of that one, for good. */
bool process_take_user(pid_t pid);
/* The lowest memory limit of its cgroup and of those above it; UINT64_MAX: none. */
uint64_t process_memory_limit(pid_t pid);
/* The highest share of scheduling periods in which a CPU quota stopped one of those cgroups. */
unsigned process_throttled_percent(pid_t pid);

#endif
