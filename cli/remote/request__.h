#ifndef CLI_REMOTE_REQUEST_H
#define CLI_REMOTE_REQUEST_H

#include "cli/common/retry.h"
#include "cli/remote/remote.h"

struct remote__call {
    struct http_request request; /* without `moved` and `arg`; the sink gets this call */
    struct http_answer answer;
    struct bytes path;
    int expected; /* an errno value that the caller handles, so it is not reported */
    int failed;   /* set by a sink that ends the transfer */
    void (*sent)(void *arg, uint64_t total);
    uint64_t sent_before;
    void *arg;
    uint64_t work_ns; /* the response may take so much longer than the timeout, while the key can still be read */
    /* For remote__send alone. */
    struct remote *remote;
    struct retry retry;
    uint64_t patience_ns, furthest;
};

/* Begins a call whose path is `route` and the key. */
void remote__begin(struct remote__call *call, const char *method, const char *route, const char *key);
void remote__query_number(struct remote__call *call, const char *name, uint64_t number);
/* EAGAIN: the response broke off after the sink had taken some of it. */
int remote__send(struct remote *self, struct remote__call *call);
/* The same, for a response in JSON. */
int remote__send_json(struct remote *self, struct remote__call *call, json_t **out);
void remote__end(struct remote__call *call);

char *remote__labels_text(const json_t *labels);

#endif
