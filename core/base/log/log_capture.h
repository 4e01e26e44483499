/* Turns what libraries and in-process lambdas write to standard error into log records, so that a JSON log has only
 * JSON lines. */
#ifndef BASE_LOG_CAPTURE_H
#define BASE_LOG_CAPTURE_H

#include <stdbool.h>

/* Does nothing for a text log. Call it once, from the main thread, before others start. */
void log_capture_begin(bool with_stdout);
/* Writes what is left and restores the descriptors. Exit and abort do this; call it before an exec. A signal handler
 * may call it. */
void log_capture_end(void);

#endif
