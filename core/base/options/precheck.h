/* For --check-config: would this host let a server use a path or an address? These change nothing, and do not mind
 * that the server already runs. A NULL path or address passes. On failure, `error` names the option and the cause. */
#ifndef BASE_PRECHECK_H
#define BASE_PRECHECK_H

#include <stdbool.h>
#include <stddef.h>

/* For what may be right in the server's own surroundings: an address of another host, a path that this user cannot
 * write, or an option that the service adds. The checks below warn of these, and pass. */
void precheck_warn(const char *text);
/* A directory that the server creates with its parents. */
bool precheck_directory(const char *option, const char *path, char *error, size_t error_size);
/* A file that the server creates or appends to. */
bool precheck_output(const char *option, const char *path, char *error, size_t error_size);
/* HOST:PORT to listen on. */
bool precheck_listen(const char *option, const char *address, char *error, size_t error_size);

#endif
