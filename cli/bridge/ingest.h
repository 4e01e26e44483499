/* Messages as versions, in groups that are committed together. */
#ifndef CLI_BRIDGE_INGEST_H
#define CLI_BRIDGE_INGEST_H

#include <mosquitto.h>

#include "cli/bridge/repeats.h"
#include "cli/common/service/late_log.h"

struct ingest {
    struct bridge *bridge; /* set by the owner; the rest starts as zero */
    struct late_log late;
    struct repeats repeats;
    size_t count, bytes;
    struct put puts[BRIDGE_IN_FLIGHT_MAX];
    struct {
        char *topic;
        const char *kind; /* of its dead letter, if it becomes one */
    } sources[BRIDGE_IN_FLIGHT_MAX];
};

/* These two return false if the bridge is stopping. No message of the group may then be acknowledged. */

/* Adds a message to the group. `resumed`: the session had a filter for this topic before this connection. */
bool ingest_add(struct ingest *self, const struct mosquitto_message *message, const mosquitto_property *properties,
                bool resumed);
/* Empties the group. Each of its messages is then committed, is a committed dead letter, or was known already. */
bool ingest_commit(struct ingest *self);
void ingest_discard(struct ingest *self);

#endif
