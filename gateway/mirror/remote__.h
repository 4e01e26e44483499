/* Requests to the other cluster's gateway. An end that this cluster runs has "remote": {url, name, token?, ca?}. */
#ifndef GATEWAY_MIRROR_REMOTE___H
#define GATEWAY_MIRROR_REMOTE___H

#include <curl/curl.h>

#include "gateway/mirror/mirror__.h"

/* Zero-initialize it, and fill `request`. It must not move once it is open. */
struct exchange {
    struct emit request, response;
    bool held; /* the request's last byte waits until remote__release */
    CURL *curl;
    /* Private. */
    size_t sent;
    struct curl_slist *headers;
    char error[CURL_ERROR_SIZE];
};
bool remote__check(struct local_store *store, const json_t *remote);
/* Prepares self->curl for the caller to perform. remote__close is due either way. */
bool remote__open(struct local_store *store, const struct map_mirror *end, const char *step, struct exchange *self);
void remote__release(struct exchange *self);
/* Has the performed request succeeded? */
bool remote__succeeded(struct local_store *store, const struct exchange *self, CURLcode result);
json_t *remote__json(struct local_store *store, const struct exchange *self);
void remote__close(struct exchange *self);
/* All of that, within the store's deadline. `request` may be NULL. */
json_t *remote__call(struct local_store *store, const struct map_mirror *end, const char *step, const json_t *request);

#endif
