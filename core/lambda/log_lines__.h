#ifndef CORE_LAMBDA_LOG_LINES_INTERNAL_H
#define CORE_LAMBDA_LOG_LINES_INTERNAL_H

struct lambda__slot;

/* As lambda__print, for a message with a traceback or a compiler's output: each of its lines is one of the log. */
void lambda__print_lines(struct lambda__slot *slot, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
