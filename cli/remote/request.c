/* One request with its retries, and its result as an errno value. */
#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "cli/remote/request__.h"
#include "core/base/clock.h"

#define PAUSE_MS_FIRST 20u
#define PAUSE_MS_MAX   500u
#define DOWN_NS        NS_PER_S /* the timeout during an outage */
#define GRACE_NS       NS_PER_S /* for the gateway's own report of the timeout to arrive */

void remote__begin(struct remote__call *call, const char *method, const char *route, const char *key)
{
    *call = (struct remote__call){.request = {.method = method, .what = key}};
    cli_key_path(&call->path, route, key != NULL ? key : "");
}

void remote__query_number(struct remote__call *call, const char *name, uint64_t number)
{
    char text[CLI_NUMBER_BYTES];
    (void)snprintf(text, sizeof(text), "%llu", (unsigned long long)number);
    cli_query(&call->path, name, text);
}

void remote__end(struct remote__call *call)
{
    curl_slist_free_all(call->request.headers);
    http_answer_free(&call->answer);
    bytes_free(&call->path);
}

static void *probe(void *arg)
{
    const struct remote__call *call = arg;
    struct remote_object object;
    (void)remote_stat(call->remote, call->request.what, 0, 0, &object);
    remote_object_free(&object);
    return NULL;
}

/* Asks from another thread, because this one's connection is waiting. */
static bool store_responds(struct remote__call *call)
{
    pthread_t thread;
    return pthread_create(&thread, NULL, probe, call) == 0 && pthread_join(thread, NULL) == 0 && !call->remote->down;
}

/* A transfer that gets further than any attempt before it restarts the timeout. */
static bool on_moved(void *arg, uint64_t sent, uint64_t received)
{
    struct remote__call *call = arg;
    uint64_t now = clock_monotonic_ns(), moved = sent + (call->answer.sunk ? received : 0);
    if (moved > call->furthest) {
        call->furthest = moved;
        call->retry.deadline_ns = now + call->patience_ns;
        if (call->sent != NULL)
            call->sent(call->arg, call->sent_before + sent);
    }
    if (now >= call->retry.deadline_ns + GRACE_NS && call->work_ns > 0 && store_responds(call)) {
        const uint64_t more = call->work_ns < call->patience_ns ? call->work_ns : call->patience_ns;
        call->work_ns -= more;
        call->retry.deadline_ns = now + more;
    }
    return now < call->retry.deadline_ns + GRACE_NS && !call->remote->stopping;
}

static int errno_of_status(const struct remote__call *call)
{
    const struct http_answer *answer = &call->answer;
    switch (answer->status) {
    case 400:
        return EINVAL;
    case 401:
    case 403:
        return EACCES;
    case 404:
    case 405: /* a trigger pool, which stores nothing */
        return ENOENT;
    case 409:
        return call->expected == EEXIST ? EEXIST : EIO;
    case 410:
    case 416:
        return ESTALE;
    case 412:
        return ECANCELED;
    case 413:
        return EFBIG;
    case 414:
        return ENAMETOOLONG;
    case 415:
        return EOPNOTSUPP;
    case 429:
    case 502:
    case 503:
    case 504:
        return ETIMEDOUT;
    case 507:
        return http_has_code(answer, "quota_exceeded") ? EDQUOT : ENOSPC;
    default:
        return answer->status >= 200 && answer->status < 300 ? 0 : EIO;
    }
}

/* ETIMEDOUT: worth another attempt. */
static int errno_of(const struct remote__call *call, CURLcode code)
{
    switch (code) {
    case CURLE_OK:
        return errno_of_status(call);
    case CURLE_WRITE_ERROR:
        return call->failed != 0 ? call->failed : EIO;
    case HTTP_NOT_SENT:
        return EINVAL;
    case HTTP_NOT_GATEWAY:
        return call->request.optional ? EACCES : ETIMEDOUT;
    default:
        if (retry_is_futile(code) || code == CURLE_UNSUPPORTED_PROTOCOL)
            return EIO;
        return call->answer.sunk && code != CURLE_ABORTED_BY_CALLBACK ? EAGAIN : ETIMEDOUT;
    }
}

static bool again(const struct http_request *request, const struct http_answer *answer, CURLcode code)
{
    (void)answer;
    return errno_of(request->arg, code) == ETIMEDOUT;
}

int remote__send(struct remote *self, struct remote__call *call)
{
    const uint64_t timeout_ns = self->common->timeout_ms * NS_PER_MS;
    call->remote = self;
    call->patience_ns = self->down && timeout_ns > DOWN_NS ? DOWN_NS : timeout_ns;
    call->retry = (struct retry){.again = again,
                                 .limit_ms = call->patience_ns / NS_PER_MS,
                                 .pause_ms = PAUSE_MS_FIRST,
                                 .pause_ms_max = PAUSE_MS_MAX,
                                 .stopping = &self->stopping};
    call->request.path = cli_text(&call->path);
    call->request.moved = on_moved;
    call->request.arg = call;
    const CURLcode code = http_repeat(self->common, &call->request, &call->retry, &call->answer);
    const int error = errno_of(call, code);
    self->down = error == ETIMEDOUT;
    if (error != 0 && error != ENOENT && error != ECANCELED && error != EAGAIN && error != call->expected &&
        call->failed == 0) {
        http_complain(self->common, &call->request, &call->answer, code);
        self->unauthenticated = http_has_code(&call->answer, "unauthenticated");
    }
    return error == ETIMEDOUT ? EIO : error;
}

int remote__send_json(struct remote *self, struct remote__call *call, json_t **out)
{
    int error = remote__send(self, call);
    *out = error == 0 ? http_json(self->common, &call->answer) : NULL;
    return error == 0 && *out == NULL ? EIO : error;
}

int remote_get_json(struct remote *self, const char *path, json_t **out)
{
    struct remote__call call;
    remote__begin(&call, "GET", path, NULL);
    call.expected = EACCES;
    call.request.optional = true;
    int error = remote__send_json(self, &call, out);
    remote__end(&call);
    return error;
}
