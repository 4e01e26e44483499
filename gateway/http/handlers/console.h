/* The files of the web console. scripts/embed-console makes the table from gateway/console and Debian's libraries. */
#ifndef GATEWAY_HTTP_CONSOLE_H
#define GATEWAY_HTTP_CONSOLE_H

#include <stddef.h>

struct console_file {
    const char *name; /* below /console/; NULL ends the table */
    const char *tag;  /* a hash of the content, in quotes */
    const char *data;
    size_t size;
};

extern const struct console_file console_files[];

#endif
