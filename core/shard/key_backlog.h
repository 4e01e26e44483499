/* A range of a key's versions whose events a lambda has yet to get. */
#ifndef SHARD_KEY_BACKLOG_H
#define SHARD_KEY_BACKLOG_H

#include "core/versions/versions.h"

struct key_backlog {
    struct slice key;
    uint64_t next_version, last_version;
    uint64_t next_event, last_event; /* bounds of their numbers (run_event) */
    uint64_t count;                  /* of the events; 0 only if the range is empty */
    bool sparse;                     /* some of the versions are no events */
};

#endif
