/* Many puts in few commits, in order for each key. */
#ifndef CLI_BRIDGE_PUTS_H
#define CLI_BRIDGE_PUTS_H

#include "cli/bridge/bridge.h"

enum put_state { PUT_PENDING, PUT_ALONE /* pending, and not for a pipeline */, PUT_STORED, PUT_REFUSED };

/* It owns what it points to. */
struct put {
    char *key, *type;
    struct bytes value;
    json_t *labels;    /* NULL: none */
    uint64_t event_ns; /* 0: none */
    enum put_state state;
    bool late;   /* it came after its event time was final */
    char *error; /* why it was refused */

    char idempotency_key[40];
    struct put *previous; /* of the same key */
    bool chosen;          /* for the current pipeline */
};

/* Copies its arguments. */
void put_init(struct put *self, const char *key, struct slice value, const char *type);
void put_deinit(struct put *self);
/* Retries throughout an outage, until each put is stored or refused. False: the bridge is stopping. */
bool puts_send(struct bridge *bridge, struct put *puts, size_t count);

#endif
