/* Puts go to /v1/pipeline. One that fails there is repeated as a single request with the same idempotency key, which
 * waits out an outage or yields the refusal. The other puts then continue in a new pipeline. */
#include "cli/bridge/puts.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/store.h"
#include "core/base/random.h"

#define RATE_PAUSE_MS      100
#define PIPELINE_PUTS_MAX  256U
#define PIPELINE_BYTES_MAX 1000000U /* below the limits of the gateway and of nginx */
#define VALUE_BYTES_MAX    8192U    /* beyond it, JSON costs more time than a fast commit */
#define PUT_JSON_BYTES     1024U    /* at most, besides the key and the value */

static size_t json_bytes(const struct put *self)
{
    return PUT_JSON_BYTES + 2 * strlen(self->key) + self->value.size / 3 * 4;
}

void put_init(struct put *self, const char *key, struct slice value, const char *type)
{
    /* A header cannot keep outer spaces, and both kinds of request must give the same put. */
    const struct slice trimmed = http_client_trim(type);
    *self = (struct put){.key = cli_must(strdup(key)), .type = cli_must(strndup(trimmed.data, trimmed.size))};
    if (value.size > 0)
        cli_must_status(bytes_append(&self->value, value.data, value.size));
    (void)snprintf(self->idempotency_key, sizeof(self->idempotency_key), "%016" PRIx64 "%016" PRIx64, random_os(),
                   random_os());
    self->state = value.size > VALUE_BYTES_MAX ? PUT_ALONE : PUT_PENDING;
}

void put_deinit(struct put *self)
{
    free(self->error);
    json_decref(self->labels);
    bytes_free(&self->value);
    free(self->type);
    free(self->key);
}

static bool is_finished(const struct put *self)
{
    return self == NULL || self->state == PUT_STORED || self->state == PUT_REFUSED;
}

static const char *event_time(const struct put *self, char text[CLI_NUMBER_BYTES])
{
    (void)snprintf(text, CLI_NUMBER_BYTES, "%" PRIu64, self->event_ns);
    return self->event_ns != 0 ? text : NULL;
}

static bool send_alone(struct bridge *bridge, struct put *self)
{
    char time[CLI_NUMBER_BYTES];
    struct bytes labels = {0};
    const char *name;
    const json_t *value;
    json_object_foreach(self->labels, name, value)
    {
        cli_must_status(bytes_printf(&labels, "%s%s=%s", labels.size > 0 ? "," : "", name, json_string_value(value)));
    }
    struct store_call call;
    store_call_init_put(&call, bridge, self->key, (struct slice){self->value.data, self->value.size}, self->type,
                        self->idempotency_key);
    http_add(&bridge->options.common, &call.request, "Sluice-Object-Time", event_time(self, time));
    http_add(&bridge->options.common, &call.request, "Sluice-Labels", labels.size > 0 ? cli_text(&labels) : NULL);
    enum store_result result = store_call_send(&call);
    /* A stop waits for a rate limit, within its grace period, because the whole group would be delivered again. */
    while (result == STORE_UNAVAILABLE && call.answer.status == 429) {
        (void)poll(NULL, 0, RATE_PAUSE_MS);
        result = store_call_send(&call);
    }
    /* 410: an earlier attempt was applied, and retention has removed its version since. */
    if (result == STORE_DONE || (call.answer.status == 410 && call.answer.sender == HTTP_FROM_GATEWAY)) {
        json_auto_t *stored = json_loadb((const char *)call.answer.body.data, call.answer.body.size, 0, NULL);
        self->state = PUT_STORED;
        self->late = json_is_true(json_object_get(stored, "late"));
    } else if (result == STORE_REFUSED) {
        self->state = PUT_REFUSED;
        self->error = cli_must(strdup(call.error));
    }
    store_call_deinit(&call);
    bytes_free(&labels);
    return is_finished(self);
}

static char *pipeline_body(struct put *const *puts, size_t count)
{
    json_auto_t *body = cli_must(json_pack("{s:[]}", "puts"));
    for (size_t i = 0; i < count; i++) {
        const struct put *put = puts[i];
        char time[CLI_NUMBER_BYTES];
        struct bytes data = {0};
        cli_base64_encode(put->value.data, put->value.size, &data);
        json_t *json = json_pack("{s:s, s:s, s:s, s:s, s:O*, s:s*}", "key", put->key, "data", cli_text(&data),
                                 "content_type", put->type, "idempotency_key", put->idempotency_key, "labels",
                                 put->labels, "object_time", event_time(put, time));
        if (json_array_append_new(json_object_get(body, "puts"), json) != 0)
            cli_must(NULL);
        bytes_free(&data);
    }
    return cli_must(json_dumps(body, JSON_COMPACT));
}

static void note_results(const struct bytes *body, struct put *const *puts, size_t count)
{
    json_auto_t *response = json_loadb((const char *)body->data, body->size, 0, NULL);
    const json_t *results = json_object_get(response, "results");
    bool failed = false;
    for (size_t i = 0; i < count; i++) {
        const char *code = "";
        if (json_array_size(results) == count)
            (void)json_unpack(json_array_get(results, i), "{s:s}", "code", &code);
        if (strcmp(code, "ok") == 0) {
            puts[i]->state = PUT_STORED;
            puts[i]->late = json_is_true(json_object_get(json_array_get(results, i), "late"));
        } else if (!failed || strcmp(code, "quota_exceeded") == 0) { /* one put is enough to wait out an outage */
            puts[i]->state = PUT_ALONE;
            failed = true;
        }
    }
}

/* The gateway names the put that it refuses. Otherwise a proxy refused the request, or it was too large. */
static void note_refusal(const char *error, struct put *const *puts, size_t count)
{
    static const char start[] = "puts[";
    const size_t named = strncmp(error, start, strlen(start)) == 0 ? strtoul(error + strlen(start), NULL, 10) : count;
    if (named >= count)
        LOG_WARN_ONCE(BRIDGE_LOG, "storing messages one at a time, because /v1/pipeline is refused: %s", error);
    for (size_t i = 0; i < count; i++)
        if (named >= count || i == named)
            puts[i]->state = PUT_ALONE;
}

/* Afterwards, at least one of the puts is no longer PUT_PENDING. */
static void send_pipeline(struct bridge *bridge, struct put *const *puts, size_t count)
{
    struct store_call call;
    char *body = pipeline_body(puts, count);
    store_call_init(&call, bridge, "POST", "/v1/pipeline", "");
    http_add_json(&bridge->options.common, &call.request, body);
    const enum store_result result = store_call_classify(&call, store_call_attempt(&call));
    if (result == STORE_DONE)
        note_results(&call.answer.body, puts, count);
    else if (result == STORE_REFUSED)
        note_refusal(call.error, puts, count);
    else
        puts[0]->state = PUT_ALONE;
    store_call_deinit(&call);
    free(body);
}

static void send_pending(struct bridge *bridge, struct put *puts, const struct put *end)
{
    struct put *chosen[PIPELINE_PUTS_MAX];
    size_t count = 0, bytes = 0;
    for (struct put *put = puts; put < end && count < PIPELINE_PUTS_MAX; put++) {
        put->chosen = put->state == PUT_PENDING && (is_finished(put->previous) || put->previous->chosen) &&
                      bytes + json_bytes(put) <= PIPELINE_BYTES_MAX;
        if (put->chosen) {
            chosen[count++] = put;
            bytes += json_bytes(put);
        }
    }
    if (count > 1)
        send_pipeline(bridge, chosen, count);
    else if (count == 1)
        chosen[0]->state = PUT_ALONE;
}

/* A put that follows a refused one is probably refused too, which takes no commit. */
static bool goes_alone(const struct put *self)
{
    return !is_finished(self) && is_finished(self->previous) &&
           (self->state == PUT_ALONE || (self->previous != NULL && self->previous->state == PUT_REFUSED));
}

bool puts_send(struct bridge *bridge, struct put *puts, size_t count)
{
    for (size_t i = 0; i < count; i++)
        for (size_t k = i; k-- > 0 && puts[i].previous == NULL;)
            if (!is_finished(&puts[k]) && strcmp(puts[k].key, puts[i].key) == 0)
                puts[i].previous = &puts[k];
    for (bool finished = false; !finished;) {
        send_pending(bridge, puts, puts + count);
        finished = true;
        for (struct put *put = puts; put < puts + count; put++) {
            if (goes_alone(put) && !send_alone(bridge, put))
                return false;
            finished = finished && is_finished(put);
        }
    }
    return true;
}
