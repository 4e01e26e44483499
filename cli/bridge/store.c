#include "cli/bridge/store.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/pool_limits.h"
#include "core/base/text.h"

#define SILENCE_NS (15 * NS_PER_S) /* beyond the timeout of a request */

static bool on_moved(void *arg, uint64_t sent, uint64_t received)
{
    struct store_call *self = arg;
    const uint64_t now = clock_monotonic_ns();
    if (sent + received != self->moved_bytes) {
        self->moved_bytes = sent + received;
        self->moved_ns = now;
    }
    /* A write gets to finish: abandoning it could cause a duplicate. */
    if (self->bridge->stopping && self->request.body == NULL)
        return false;
    const uint64_t silent_ns = now - MAX(self->moved_ns, self->retry.attempt_ns);
    return silent_ns < self->bridge->options.common.timeout_ms * NS_PER_MS + SILENCE_NS;
}

void store_call_init(struct store_call *self, struct bridge *bridge, const char *method, const char *route,
                     const char *key)
{
    *self = (struct store_call){.bridge = bridge, .request = {.method = method, .moved = on_moved, .arg = self}};
    cli_key_path(&self->path, route, key);
}

void store_call_init_put(struct store_call *self, struct bridge *bridge, const char *key, struct slice value,
                         const char *type, const char *idempotency_key)
{
    store_call_init(self, bridge, "PUT", "/v1/objects/", key);
    self->put_key = key;
    self->request.body = value.size > 0 ? value.data : "";
    self->request.body_size = value.size;
    http_add(&bridge->options.common, &self->request, "Content-Type", type);
    http_add_idempotency(&bridge->options.common, &self->request, idempotency_key);
}

void store_call_deinit(struct store_call *self)
{
    curl_slist_free_all(self->request.headers);
    http_answer_free(&self->answer);
    bytes_free(&self->path);
}

CURLcode store_call_attempt(struct store_call *self)
{
    const struct cli_common *common = &self->bridge->options.common;
    self->request.path = cli_text(&self->path);
    self->moved_ns = clock_monotonic_ns();
    return http_attempt(common, &self->request, common->timeout_ms, &self->answer);
}

/* A full disk and a full volatile pool have the same error code, so the kind of the key's pool tells them apart. */
static bool puts_into_volatile_pool(const struct store_call *self)
{
    if (self->put_key == NULL)
        return false;
    struct store_call call;
    store_call_init(&call, self->bridge, "GET", "/v1/pools", "");
    json_auto_t *list = store_call_attempt(&call) == CURLE_OK && call.answer.status == 200
                            ? json_loadb((const char *)call.answer.body.data, call.answer.body.size, 0, NULL)
                            : NULL;
    store_call_deinit(&call);
    const json_t *pool = pool_limits_around(json_object_get(list, "pools"), self->put_key + (*self->put_key == '/'));
    const char *kind = json_string_value(json_object_get(pool, "kind"));
    return kind != NULL && strcmp(kind, "volatile") == 0;
}

static enum store_result classify_status(struct store_call *self)
{
    const long status = self->answer.status;
    if (status >= 200 && status < 300)
        return STORE_DONE;
    json_t *problem = json_loadb((const char *)self->answer.body.data, self->answer.body.size, 0, NULL);
    const char *code = "", *detail = "";
    if (json_unpack(problem, "{s:s, s:s}", "code", &code, "detail", &detail) == 0)
        (void)snprintf(self->error, sizeof(self->error), "%s (%s)", detail, code);
    else
        (void)snprintf(self->error, sizeof(self->error), "HTTP status %ld", status);
    for (size_t size = strlen(self->error); !text_utf8_valid(self->error, size);)
        self->error[--size] = '\0'; /* it was cut within a character */
    /* Waiting for one prefix's quota, or for a value to fit a volatile pool, would hold up all other topics. */
    const bool local =
        strcmp(code, "quota_exceeded") == 0 || (strcmp(code, "storage_full") == 0 && puts_into_volatile_pool(self));
    const bool proxy_denies = (status == 401 || status == 403) && self->answer.sender != HTTP_FROM_GATEWAY;
    const bool transient = status == 408 || status == 429 || (status >= 500 && !local) || proxy_denies;
    json_decref(problem);
    return transient ? STORE_UNAVAILABLE : STORE_REFUSED;
}

static enum store_result classify_transfer(struct store_call *self, CURLcode code)
{
    (void)snprintf(self->error, sizeof(self->error), "%s",
                   code == CURLE_ABORTED_BY_CALLBACK ? "no response" : http_failure(code));
    return retry_is_futile(code) ? STORE_REFUSED : STORE_UNAVAILABLE;
}

enum store_result store_call_classify(struct store_call *self, CURLcode code)
{
    /* A server that refuses a body may close the connection without reading it. */
    const enum store_result result =
        code == CURLE_OK || self->answer.status == 413 ? classify_status(self) : classify_transfer(self, code);
    if (result == STORE_UNAVAILABLE && !self->bridge->stopping)
        LOG_WARN_ONCE(BRIDGE_LOG, "waiting for the store at %s: %s", self->bridge->options.common.url, self->error);
    return result;
}

static bool again(const struct http_request *request, const struct http_answer *answer, CURLcode code)
{
    struct store_call *self = request->arg;
    (void)answer;
    self->result = store_call_classify(self, code);
    if (self->result == STORE_UNAVAILABLE && !self->waiting) {
        self->waiting = true;
        self->bridge->metrics.values[BRIDGE_STORE_WAITING]++;
    }
    return self->result == STORE_UNAVAILABLE;
}

enum store_result store_call_send(struct store_call *self)
{
    self->request.path = cli_text(&self->path);
    self->retry = (struct retry){.again = again, .stopping = &self->bridge->stopping};
    self->waiting = false;
    (void)http_repeat(&self->bridge->options.common, &self->request, &self->retry, &self->answer);
    if (!self->waiting)
        return self->result;
    self->bridge->metrics.values[BRIDGE_STORE_WAITING]--;
    if (self->result != STORE_UNAVAILABLE && repeat_is_new(clock_monotonic_ns(), "the store is back"))
        LOG_INFO(BRIDGE_LOG, "the store is available again");
    return self->result;
}

bool store_await_labels(struct bridge *bridge)
{
    struct store_call call;
    store_call_init(&call, bridge, "GET", "/v1/objects?limit=1&label=!mqtt-crc&prefix=", bridge->options.state);
    unsigned pause_ms = 0;
    while (store_call_send(&call) == STORE_REFUSED && call.answer.status == 400 && bridge_back_off(bridge, &pause_ms))
        LOG_WARN_ONCE(BRIDGE_LOG, "waiting for the store to support labels: %s", call.error);
    store_call_deinit(&call);
    return !bridge->stopping;
}

bool store_load_state(struct bridge *bridge, const char *name, json_t **out)
{
    char key[KEY_BYTES_MAX + 1];
    (void)snprintf(key, sizeof(key), "%s%s", bridge->options.state, name);
    struct store_call call;
    store_call_init(&call, bridge, "GET", "/v1/objects/", key);
    const enum store_result result = store_call_send(&call);
    const bool absent = result == STORE_REFUSED && call.answer.status == 404;
    *out =
        result == STORE_DONE ? json_loadb((const char *)call.answer.body.data, call.answer.body.size, 0, NULL) : NULL;
    if (result == STORE_DONE && *out == NULL)
        bridge_fail(bridge, "%s is not a bridge's state; delete it, or choose another --state", key);
    else if (result == STORE_REFUSED && !absent)
        bridge_fail(bridge, "cannot read %s from the store: %s", key, call.error);
    store_call_deinit(&call);
    return absent || *out != NULL;
}

enum save_result { SAVED, TOO_LARGE, OVER_QUOTA, STOPPING };

static enum save_result save(struct bridge *bridge, const char *name, const json_t *document)
{
    char key[KEY_BYTES_MAX + 1];
    (void)snprintf(key, sizeof(key), "%s%s", bridge->options.state, name);
    char *text = cli_must(json_dumps(document, JSON_COMPACT));
    struct store_call call;
    store_call_init_put(&call, bridge, key, (struct slice){text, strlen(text)}, "application/json", NULL);
    const enum store_result sent = store_call_send(&call);
    enum save_result result = sent == STORE_DONE ? SAVED : STOPPING;
    if (sent == STORE_REFUSED && (call.answer.status == 413 || call.answer.status == 507))
        result = call.answer.status == 413 ? TOO_LARGE : OVER_QUOTA;
    else if (sent == STORE_REFUSED)
        bridge_fail(bridge, "cannot write %s to the store: %s", key, call.error);
    store_call_deinit(&call);
    free(text);
    return result;
}

static enum save_result save_within_quota(struct bridge *bridge, const char *name, const json_t *document)
{
    enum save_result result = save(bridge, name, document);
    for (unsigned pause_ms = 0; result == OVER_QUOTA;) {
        LOG_WARN_ONCE(BRIDGE_LOG, "waiting for space in the quota of %s", bridge->options.state);
        bridge->metrics.values[BRIDGE_STORE_WAITING]++;
        const bool running = bridge_back_off(bridge, &pause_ms);
        bridge->metrics.values[BRIDGE_STORE_WAITING]--;
        result = running ? save(bridge, name, document) : STOPPING;
    }
    return result;
}

bool store_save_state(struct bridge *bridge, const char *name, json_t *document)
{
    const enum save_result result = save_within_quota(bridge, name, document);
    json_decref(document);
    if (result == TOO_LARGE)
        bridge_fail(bridge, "cannot write %s%s: it exceeds the gateway's --value-limit", bridge->options.state, name);
    return result == SAVED;
}

bool store_save_note(struct bridge *bridge, const char *name, json_t *document)
{
    const enum save_result result = save(bridge, name, document);
    json_decref(document);
    if (result == TOO_LARGE || result == OVER_QUOTA)
        LOG_WARN(BRIDGE_LOG, "%s%s was not written: it exceeds a size limit or quota", bridge->options.state, name);
    return result != STOPPING;
}

void store_name_letter(const char *kind, char out[STORE_LETTER_NAME_BYTES])
{
    (void)snprintf(out, STORE_LETTER_NAME_BYTES, "dead-letters/%llu-%s", (unsigned long long)clock_realtime_ns(), kind);
}

bool store_dead_letter(struct bridge *bridge, const char *kind, const char *error, json_t *document)
{
    json_auto_t *record = document;
    char name[STORE_LETTER_NAME_BYTES];
    store_name_letter(kind, name);
    if (json_object_update_new(record, json_pack("{s:s, s:s}", "kind", kind, "error", error)) != 0)
        cli_must(NULL);
    enum save_result result = save(bridge, name, record);
    if (result == TOO_LARGE || result == OVER_QUOTA) {
        json_object_del(record, "data");
        if (json_string_length(json_object_get(record, "topic")) > KEY_BYTES_MAX)
            json_object_del(record, "topic");
        result = save_within_quota(bridge, name, record);
    }
    if (result == STOPPING)
        return false;
    const char *key = json_string_value(json_object_get(record, "key"));
    bridge->metrics.values[BRIDGE_DEAD_LETTERS]++;
    if (result == SAVED)
        LOG_WARN(BRIDGE_LOG, "dead letter %s%s: %s", bridge->options.state, name, error);
    else
        LOG_WARN(BRIDGE_LOG, "dead letter for %.200s, too large to record: %s", key != NULL ? key : kind, error);
    return true;
}
