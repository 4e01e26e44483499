/* Levelled log lines to standard error: `time level component: message key=value …`, or the same as JSON objects
 * (docs/operations/logs.md). Any thread; one write per line. */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include <stdbool.h>
#include <stddef.h>

enum log_level { LOG_LEVEL_DEBUG, LOG_LEVEL_INFO, LOG_LEVEL_WARN, LOG_LEVEL_ERROR, LOG_LEVEL_NONE };

/* Lines below `level` are dropped. The default is INFO. */
void log_set_level(enum log_level level);
bool log_enabled(enum log_level level);
/* Parses "debug", "info", "warn", "error", "none"; returns -1 for anything else. */
int log_level_parse(const char *text);
/* In JSON, each `name=%…` of the format also becomes a field. */
void log_write(enum log_level level, const char *component, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#define LOG_DEBUG(component, ...) log_write(LOG_LEVEL_DEBUG, component, __VA_ARGS__)
#define LOG_INFO(component, ...)  log_write(LOG_LEVEL_INFO, component, __VA_ARGS__)
#define LOG_WARN(component, ...)  log_write(LOG_LEVEL_WARN, component, __VA_ARGS__)
#define LOG_ERROR(component, ...) log_write(LOG_LEVEL_ERROR, component, __VA_ARGS__)

/* Writes `size` bytes of any kind as one line, regardless of the log level. It takes no lock and no memory. */
void log_always(enum log_level level, const char *component, const char *text, size_t size);
/* Reports why a program cannot run, regardless of the log level. As text, this is "PROGRAM: MESSAGE". */
void log_failure(const char *program, const char *message);

/* --- For the main thread of a server, before it starts others ---------------------------------------------------- */

void log_set_json(bool json);
bool log_is_json(void);
/* Holds lines back until log_begin or exit, because the format is not known until all options have been read. */
void log_hold(void);
/* Names the program and its node (0: none) in JSON lines, and writes the lines that were held. */
void log_begin(const char *program, unsigned node);

#endif
