/* The bridge's progress, which it learns from markers that it sends to itself through the broker. README.md explains
 * why that works. For the subscriber's thread. */
#ifndef CLI_BRIDGE_MARKER_H
#define CLI_BRIDGE_MARKER_H

#include "cli/bridge/broker.h"
#include "cli/common/service/reporter.h"

struct marker {
    struct broker *broker;
    struct reporter reporter;
    const char *topic;
    bool is_accepted;     /* the broker has acknowledged a marker on that topic */
    unsigned refusals;    /* connections that ended before it did */
    uint64_t resumes_ns;  /* monotonic: when to try again after the last of them */
    struct marker_round { /* of one connection */
        enum { MARKER_UNSUBSCRIBED, MARKER_SUBSCRIBING, MARKER_SUBSCRIBED } state;
        int subscription;   /* its packet ID */
        bool is_downgraded; /* the broker grants only QoS 0 for one of the bridge's filters */
        unsigned doublings; /* of the step from one marker's time to the next */
        uint64_t nonce;
        uint64_t sent_ns, returned_ns; /* the times in the last markers that were sent and have come back */
        uint64_t due_ns;               /* monotonic: when the next one is sent if the last has come back */
        uint64_t waiting_since_ns;     /* monotonic; 0: the last one has come back */
    } round;
};

void marker_init(struct marker *self, struct broker *broker);
/* Call it for each new connection. */
void marker_reset(struct marker *self);
/* Call it when a connection has ended, unless the bridge ended it or the broker was overloaded. */
void marker_note_disconnect(struct marker *self);
/* These two return false if the packet is not the marker's business. */
bool marker_take_message(struct marker *self, const struct mosquitto_message *message);
bool marker_take_suback(struct marker *self, int id, int granted);
/* Call it while the bridge is subscribed, and only when all messages that it has received are committed. Reports the
 * progress and queues the next marker. Returns the milliseconds until it should be called again. */
int marker_step(struct marker *self);

#endif
