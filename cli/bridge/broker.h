/* A connection to the broker. One thread owns it, and the callbacks run within its calls. */
#ifndef CLI_BRIDGE_BROKER_H
#define CLI_BRIDGE_BROKER_H

#include <mosquitto.h>
#include <mqtt_protocol.h>

#include "cli/bridge/bridge.h"

/* Callbacks get this structure as their argument. */
struct broker {
    /* Set by the owner; the rest starts as zero. */
    struct bridge *bridge;
    bool persistent; /* the subscriber's session, which outlives connections */
    void (*set_callbacks)(struct mosquitto *client);
    void *owner;

    struct mosquitto *client; /* NULL while disconnected */
    bool session_present;
    bool overloaded;       /* the broker gave that as its reason to disconnect */
    int connack;           /* its reason code, or -1 before it arrives */
    uint64_t connected_ns; /* when a connection last succeeded; 0: never */
    unsigned pause_ms;
    char error[BRIDGE_ERROR_BYTES]; /* the first one of this connection */
};

/* Does an MQTT 5 reason code mean "try again later"? */
bool broker_is_overload(int reason);
/* Connects unless it is connected, and retries throughout an outage. False: the bridge is stopping. */
bool broker_connect(struct broker *self);
/* Sends and receives, and waits briefly for traffic if `wait`. False: there is no connection any more. */
bool broker_poll(struct broker *self, bool wait);
/* The two halves of broker_poll. Only broker_send writes, so acknowledgements stay queued until then. broker_receive
 * returns false if nothing came within `wait_ms`, or if there is no connection any more. */
bool broker_receive(struct broker *self, int wait_ms);
bool broker_send(struct broker *self);
/* Ensures that nothing more is sent on this connection, including queued acknowledgements. */
void broker_sever(struct broker *self);
void broker_disconnect(struct broker *self);

#endif
