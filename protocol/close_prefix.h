/* What operation[0].if_version of a WIRE_COMMAND_CLOSE_PREFIX says. */
#ifndef PROTOCOL_CLOSE_PREFIX_H
#define PROTOCOL_CLOSE_PREFIX_H

enum close_prefix_mode {
    CLOSE_PREFIX_PLAIN,
    CLOSE_PREFIX_RECOUNT,     /* counts even if the prefix is closed, as it may be over purged keys */
    CLOSE_PREFIX_OVER_PURGED, /* keys that have only the tombstone of a purge do not count */
};

#endif
