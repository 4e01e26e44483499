/* The bridge's requests to the gateway. Any thread. */
#ifndef CLI_BRIDGE_STORE_H
#define CLI_BRIDGE_STORE_H

#include "cli/bridge/bridge.h"
#include "cli/common/retry.h"

enum store_result {
    STORE_DONE,
    STORE_REFUSED,     /* a retry would not help */
    STORE_UNAVAILABLE, /* a write may have been applied */
};

struct store_call {
    struct bridge *bridge;
    struct http_request request; /* its sink gets this call as the argument */
    struct http_answer answer;
    struct bytes path;
    const char *put_key; /* NULL for other requests */
    char error[BRIDGE_ERROR_BYTES];
    uint64_t moved_bytes, moved_ns; /* to notice a silent gateway */
    /* For store_call_send alone. */
    struct retry retry;
    enum store_result result;
    bool waiting;
};

/* The path is `route` followed by the key. */
void store_call_init(struct store_call *self, struct bridge *bridge, const char *method, const char *route,
                     const char *key);
/* A put that is safe to retry. It borrows the key and the value. `idempotency_key` NULL: a random one. */
void store_call_init_put(struct store_call *self, struct bridge *bridge, const char *key, struct slice value,
                         const char *type, const char *idempotency_key);
void store_call_deinit(struct store_call *self);
/* Retries throughout an outage, so STORE_UNAVAILABLE means that the bridge is stopping. */
enum store_result store_call_send(struct store_call *self);
/* One attempt and its outcome, for a stream. The second fills `error`, and logs an outage. */
CURLcode store_call_attempt(struct store_call *self);
enum store_result store_call_classify(struct store_call *self, CURLcode code);

/* Waits until the store supports labels, which a new cluster does only once all of its initial members are up. Until
 * then it would refuse every message. False: the bridge is stopping. */
bool store_await_labels(struct bridge *bridge);

/* JSON documents under --state. False means that the bridge is stopping, or has failed because of a refusal. */

/* `*out` is the caller's, and NULL if there is no such document. */
bool store_load_state(struct bridge *bridge, const char *name, json_t **out);
/* These take the document. */
bool store_save_state(struct bridge *bridge, const char *name, json_t *document);
/* These two concern one message, so a refusal because of their size fails nothing. */
bool store_save_note(struct bridge *bridge, const char *name, json_t *document);
bool store_dead_letter(struct bridge *bridge, const char *kind, const char *error, json_t *document);
#define STORE_LETTER_NAME_BYTES 64
/* The name of a new dead letter. */
void store_name_letter(const char *kind, char out[STORE_LETTER_NAME_BYTES]);

#endif
