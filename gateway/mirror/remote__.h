/* Requests to the other cluster's gateway. An end that this cluster runs has "remote": {url, name, token?, ca?}. */
#ifndef GATEWAY_MIRROR_REMOTE___H
#define GATEWAY_MIRROR_REMOTE___H

#include <curl/curl.h>

#include "gateway/mirror/mirror__.h"

#define SILENCE_S (UINT64_C(2) * STEP_TIMEOUT_S) /* a request fails after so long without a byte */

/* Zero-initialize it, and fill `request`. It must not move once it is open. */
struct exchange {
    struct emit request, response;
    bool held;             /* the request's last byte waits until remote__release */
    uint64_t extra_wait_s; /* beyond SILENCE_S */
    CURL *curl;
    /* Private. */
    size_t sent;
    uint64_t receive_rate; /* bytes a second; 0: no limit */
    uint64_t paced_ns;     /* when what has arrived is due at that rate */
    bool paused;
    struct curl_slist *headers;
    char error[CURL_ERROR_SIZE];
};
/* Also trims the token. */
bool remote__check(struct local_store *store, json_t *remote);
/* Prepares self->curl for the caller to perform. remote__close is due either way. */
bool remote__open(struct local_store *store, const struct map_mirror *end, const char *step, struct exchange *self);
void remote__release(struct exchange *self);
/* Limits the request's or the response's bytes a second; 0: no limit. Call remote__pace several times a second. */
void remote__limit_rate(struct exchange *self, uint64_t rate, bool response);
void remote__pace(struct exchange *self);
/* Sets the error for a response that no gateway with mirrors has sent, and returns false. */
bool remote__refuse_foreign(struct local_store *store, long code);
/* Has the performed request succeeded? TOO_LARGE: a proxy refused the size of its body. */
bool remote__succeeded(struct local_store *store, const struct exchange *self, CURLcode result);
json_t *remote__json(struct local_store *store, const struct exchange *self);
void remote__close(struct exchange *self);
/* All of that, within the store's deadline. `request` may be NULL. */
json_t *remote__call(struct local_store *store, const struct map_mirror *end, const char *step, const json_t *request);

#endif
