#ifndef PROTOCOL_SLICE_H
#define PROTOCOL_SLICE_H

#include <stddef.h>

/* A borrowed run of bytes. */
struct slice {
    const void *data;
    size_t size;
};

#endif
