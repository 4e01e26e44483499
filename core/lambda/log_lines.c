#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "core/lambda/lambda__.h"
#include "core/lambda/log_lines__.h"

void lambda__print_lines(struct lambda__slot *slot, const char *format, ...)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* runs often fail together; keep their lines apart */
    char text[2 * LAMBDA__ERROR_BYTES] = "", *rest = NULL;   /* an error, and a key before it */
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    pthread_mutex_lock(&lock);
    for (const char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        lambda__print(slot, "%s", line);
    pthread_mutex_unlock(&lock);
}
