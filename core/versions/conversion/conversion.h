/* The progress of the background conversion of data from before store format 6 (convert.c). */
#ifndef VERSIONS_CONVERSION_H
#define VERSIONS_CONVERSION_H

#include <stdint.h>

struct store;

enum conversion_state {
    CONVERSION_NONE,    /* it has finished */
    CONVERSION_RUNNING, /* it reads the shards' logs */
    CONVERSION_PAUSED,  /* for lack of free space */
    CONVERSION_STOPPED, /* by corruption, until the next start */
};

struct conversion_progress {
    enum conversion_state state;
    uint32_t percent; /* of the shards' revisions */
};

/* Any thread. Reads nothing from the disk. */
struct conversion_progress store_conversion(const struct store *self);

#endif
