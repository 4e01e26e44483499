/* A file of lines that a thread of its own writes, so that a slow or full disk never delays a request. It is opened
 * again after reload_request (core/base/options/reload.h). Any thread may append. */
#ifndef GATEWAY_SERVICE_LOG_FILE_H
#define GATEWAY_SERVICE_LOG_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"

#define LOG_FILE_BUFFER_BYTES (4u << 20)

struct log_file;

/* The path "-" is standard output. IO or MEMORY, and `error` names the cause. */
enum sluice_status log_file_create(const char *path, struct log_file **out, char *error,
                                   size_t error_size) SLUICE_MUST_CHECK;
/* Waits up to two seconds for the buffered lines to be written. NULL is ignored. */
void log_file_destroy(struct log_file *self);

/* Appends a line, which ends with a line feed, or counts it as dropped if the buffer is full. Half of the buffer is
 * reserved for important lines. */
void log_file_append(struct log_file *self, const void *line, size_t size, bool important);
/* Counts a line that the caller left out. The file gets a JSON line with the count, at most once a second. */
void log_file_drop(struct log_file *self);
uint64_t log_file_dropped(const struct log_file *self);

#endif
