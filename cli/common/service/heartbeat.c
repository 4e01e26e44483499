#include "cli/common/service/heartbeat.h"

#include <string.h>
#include <time.h>

#include "cli/common/http.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "protocol/input.h"

#define EVERY      "15s" /* with the gateways' tolerance, two heartbeats in a row may be lost */
#define PERIOD_NS  (HEARTBEAT_PERIOD_S * NS_PER_S)
#define TIMEOUT_MS 2500u
#define LIMIT_NS   (3 * NS_PER_S)

struct limit {
    uint64_t deadline_ns;
    const atomic_bool *stopping; /* or NULL */
};

static bool may_continue(void *arg, uint64_t sent, uint64_t received)
{
    const struct limit *limit = arg;
    (void)sent, (void)received;
    return clock_monotonic_ns() < limit->deadline_ns && (limit->stopping == NULL || !*limit->stopping);
}

/* Returns the HTTP status, or 0 without a response. `body` may be NULL. */
static long request(const struct cli_common *common, const char *name, const char *body, const atomic_bool *stopping)
{
    struct limit limit = {.deadline_ns = clock_monotonic_ns() + LIMIT_NS, .stopping = stopping};
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/inputs/", name);
    struct http_request request = {
        .method = body != NULL ? "PUT" : "DELETE", .path = cli_text(&path), .moved = may_continue, .arg = &limit};
    if (body != NULL)
        http_add_json(common, &request, body);
    const long status = http_attempt(common, &request, TIMEOUT_MS, &answer) == CURLE_OK ? answer.status : 0;
    curl_slist_free_all(request.headers);
    http_answer_free(&answer);
    bytes_free(&path);
    return status;
}

/* An error can be long, and can quote a device, but that must not cost the heartbeat. */
static const char *printable(const char *error, char out[INPUT_ERROR_BYTES_MAX + 1])
{
    if (snprintf(out, INPUT_ERROR_BYTES_MAX + 1, "%s", error) > INPUT_ERROR_BYTES_MAX)
        memcpy(out + INPUT_ERROR_BYTES_MAX - 3, "...", 4);
    const bool valid = text_utf8_valid(out, strlen(out));
    for (unsigned char *each = (unsigned char *)out; *each != '\0'; each++)
        if (!valid && *each > '~')
            *each = '?';
    return out;
}

static long send_one(const struct cli_common *common, const struct heartbeat *input, const char *error,
                     const atomic_bool *stopping)
{
    char text[INPUT_ERROR_BYTES_MAX + 1];
    json_auto_t *body = json_pack("{s:s, s:s, s:s*}", "kind", input->kind, "every", EVERY, "error",
                                  error != NULL ? printable(error, text) : NULL);
    char *json = cli_must(json_dumps(body, JSON_COMPACT));
    const long status = request(common, input->name, json, stopping);
    free(json);
    return status;
}

bool heartbeat_send(const struct cli_common *common, const char *name, const char *kind, const char *error)
{
    return send_one(common, &(struct heartbeat){.name = name, .kind = kind}, error, NULL) == 200;
}

bool heartbeat_dismiss(const struct cli_common *common, const char *name)
{
    const long status = request(common, name, NULL, NULL);
    return status == 200 || status == 404;
}

void heartbeat_report(struct heartbeat_thread *thread, struct heartbeat *self, const char *error)
{
    const uint64_t now_ns = clock_monotonic_ns();
    if (self->error_due_ns == 0)
        self->error_due_ns = now_ns + PERIOD_NS;
    if (thread->stopping || thread->store_failed || now_ns < (error == NULL ? self->good_due_ns : self->error_due_ns))
        return;
    const long status = send_one(thread->common, self, error, &thread->stopping);
    /* After an outage, the next round repeats it. A refusal waits for the next period. */
    thread->store_failed = status == 0 || status == 429 || status >= 500;
    if (thread->store_failed)
        return;
    self->error_due_ns = now_ns + PERIOD_NS;
    if (error == NULL)
        self->good_due_ns = now_ns + PERIOD_NS;
}

static void *run(void *arg)
{
    struct heartbeat_thread *self = arg;
    for (;;) {
        struct timespec until;
        (void)clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec++;
        (void)sem_clockwait(&self->wake, CLOCK_MONOTONIC, &until);
        if (self->stopping)
            return NULL;
        self->store_failed = false;
        self->report(self);
    }
}

int heartbeat_start(struct heartbeat_thread *self)
{
    (void)sem_init(&self->wake, 0, 0);
    const int error = pthread_create(&self->thread, NULL, run, self);
    self->running = error == 0;
    return error;
}

void heartbeat_stop(struct heartbeat_thread *self)
{
    if (!self->running)
        return;
    self->stopping = true;
    (void)sem_post(&self->wake);
    (void)pthread_join(self->thread, NULL);
    (void)sem_destroy(&self->wake);
    self->running = false;
}
