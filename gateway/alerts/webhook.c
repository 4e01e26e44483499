#include <curl/curl.h>
#include <openssl/sha.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_version.h"
#include "gateway/alerts/webhook__.h"
#include "gateway/text/emit.h"
#include "protocol/text/hex.h"

constexpr long TIMEOUT_S = 10;
constexpr size_t KEY_BYTES = 16;

struct webhook_call {
    pthread_t thread;
    CURL *curl;
    struct curl_slist *headers;
    CURLcode code;
    atomic_bool has_ended;
};

static size_t discard(const char *data, size_t size, size_t count, void *arg)
{
    (void)data;
    (void)arg;
    return size * count;
}

static void *perform(void *arg)
{
    struct webhook_call *self = arg;
    self->code = curl_easy_perform(self->curl);
    atomic_store(&self->has_ended, true);
    return nullptr;
}

static void destroy(struct webhook_call *self)
{
    curl_easy_cleanup(self->curl);
    curl_slist_free_all(self->headers);
    free(self);
}

/* Chat services show only `text`, so that has the link too. */
static char *body_of(const char *console, const char *id, json_t *value)
{
    struct emit link = {};
    if (console != nullptr) {
        emit_bytes(&link, console, strlen(console) - (console[strlen(console) - 1] == '/'));
        emit_text(&link, "/#/alerts?id=");
        emit_path(&link, id, strlen(id));
        emit_char(&link, '\0');
    }
    const char *address = (const char *)link.out.data, *text = json_string_value(json_object_get(value, "text"));
    const bool good = !link.failed && text != nullptr &&
                      json_object_update_new(value, json_pack("{s:s, s:s*, s:s++}", "id", id, "link", address, "text",
                                                              text, address != nullptr ? " " : "", address ?: "")) == 0;
    emit_free(&link);
    return good ? json_dumps(value, JSON_COMPACT | JSON_REAL_PRECISION(15)) : nullptr;
}

struct webhook_call *webhook__start(const char *url, const char *console, const char *id, json_t *value)
{
    struct webhook_call *self = calloc(1, sizeof(*self));
    if (self == nullptr)
        return nullptr;
    uint8_t hash[SHA256_DIGEST_LENGTH];
    char header[sizeof("Idempotency-Key: ") + 2 * KEY_BYTES] = "Idempotency-Key: ";
    hex_write(SHA256((const uint8_t *)id, strlen(id), hash), KEY_BYTES, header + strlen(header));
    char *body = body_of(console, id, value);
    self->curl = curl_easy_init();
    self->headers = curl_slist_append(nullptr, header);
    const bool good = body != nullptr && self->curl != nullptr && self->headers != nullptr &&
                      curl_slist_append(self->headers, "Content-Type: application/json") != nullptr &&
                      curl_slist_append(self->headers, "Expect:") != nullptr &&
                      curl_easy_setopt(self->curl, CURLOPT_URL, url) == CURLE_OK &&
                      curl_easy_setopt(self->curl, CURLOPT_COPYPOSTFIELDS, body) == CURLE_OK &&
                      curl_easy_setopt(self->curl, CURLOPT_HTTPHEADER, self->headers) == CURLE_OK &&
                      curl_easy_setopt(self->curl, CURLOPT_USERAGENT, "sluice/" SLUICE_RELEASE) == CURLE_OK &&
                      curl_easy_setopt(self->curl, CURLOPT_WRITEFUNCTION, discard) == CURLE_OK &&
                      curl_easy_setopt(self->curl, CURLOPT_TIMEOUT, TIMEOUT_S) == CURLE_OK &&
                      curl_easy_setopt(self->curl, CURLOPT_NOSIGNAL, 1L) == CURLE_OK &&
                      pthread_create(&self->thread, nullptr, perform, self) == 0;
    free(body);
    if (good)
        return self;
    destroy(self);
    return nullptr;
}

bool webhook__has_ended(const struct webhook_call *self)
{
    return atomic_load(&self->has_ended);
}

void webhook__finish(struct webhook_call *self, char why[ALERTS_WHY_BYTES])
{
    long status = 0;
    pthread_join(self->thread, nullptr);
    (void)curl_easy_getinfo(self->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status / 100 == 2)
        why[0] = '\0';
    else if (status / 100 == 3) /* most clients would follow it with a GET, and lose the page */
        (void)snprintf(why, ALERTS_WHY_BYTES, "it redirects with HTTP %ld; give the rule the final URL", status);
    else if (status != 0)
        (void)snprintf(why, ALERTS_WHY_BYTES, "it responds with HTTP %ld", status);
    else
        (void)snprintf(why, ALERTS_WHY_BYTES, "%s", curl_easy_strerror(self->code));
    destroy(self);
}
