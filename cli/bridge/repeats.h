/* Tells a reading that arrives again from a new one with the same event time and bytes. See README.md. */
#ifndef CLI_BRIDGE_REPEATS_H
#define CLI_BRIDGE_REPEATS_H

#include "cli/bridge/puts.h"

#define REPEATS_SLOTS 65536U

/* All zero at first. */
struct repeats {
    uint64_t connection, packet_count;
    uint64_t busy_ns; /* in which the bridge has not listened; its owner adds to it */
    struct repeats_packet {
        uint64_t digest, connection, number;
    } packets[REPEATS_SLOTS]; /* the last one with each packet identifier */
    struct repeats_reading {
        uint64_t digest, connection, listened_ns;
    } readings[REPEATS_SLOTS]; /* the last one of each key, by the key's hash */
};

/* True: the message is stored already. Otherwise its put may get an idempotency key that its redelivery gets too, also
 * after a restart. `packet` is 0 with QoS 0. */
bool repeats_take(struct repeats *self, const char *bridge_name, uint16_t packet, struct put *put);

#endif
