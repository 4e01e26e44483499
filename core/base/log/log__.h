/* What the log, its JSON encoder and its capture of standard error share. */
#ifndef BASE_LOG__H
#define BASE_LOG__H

#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

/* A write of this size to a pipe is atomic, so the lines of threads and processes do not mix. */
#define LOG__JSON_BYTES_MAX PIPE_BUF
#define LOG__FIELDS_MAX     12

struct log__field {
    const char *name, *value;
    size_t name_size, value_size;
    bool number;
};

struct log__record {
    const char *time, *level, *program, *component;
    unsigned node;
    const char *message;
    size_t message_size;
    bool truncated;
    struct log__field fields[LOG__FIELDS_MAX];
    size_t field_count;
};

/* Finds the fields of a message that was printed from `format` and `arguments`. They are taken from the format, so
 * text from outside cannot forge one. */
void log__find_fields(struct log__record *record, const char *format, va_list arguments);
/* Returns the size of the line, with its line feed. */
size_t log__encode_json(const struct log__record *record, char out[LOG__JSON_BYTES_MAX]);
/* Sends the log to `fd` instead of standard error. */
void log__set_fd(int fd);

#endif
