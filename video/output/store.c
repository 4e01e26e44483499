#include "video/output/store.h"

#include "cli/common/retry.h"

#define ERROR_BYTES   640
#define REORDERED_MAX 32             /* more than the B-frames in a row */
#define SILENCE_NS    (5 * NS_PER_S) /* beyond the timeout of a request */
#define PAUSE_MS_MAX  1000u
#define RIVAL_NS      (2 * NS_PER_S)
#define RECOVERED_NS  (10 * NS_PER_S) /* a filling disk accepts a write now and then */

static _Atomic uint64_t failed_ns; /* when a request last had to wait; 0: the store has recovered since */

struct call {
    struct camera *camera;
    const atomic_bool *interrupt;
    struct http_request request;
    struct http_answer answer;
    struct bytes path;
    uint64_t moved_bytes, moved_ns; /* to notice a silent gateway */
    struct retry retry;
    bool waiting;
    char error[ERROR_BYTES];
};

static bool may_continue(void *arg, uint64_t sent, uint64_t received)
{
    struct call *self = arg;
    if (sent + received != self->moved_bytes)
        self->moved_ns = clock_monotonic_ns();
    self->moved_bytes = sent + received;
    const uint64_t since_ns = FFMAX(self->moved_ns, self->retry.attempt_ns);
    const uint64_t deadline_ns = since_ns + self->camera->bridge->common.timeout_ms * NS_PER_MS + SILENCE_NS;
    return !*self->interrupt && clock_monotonic_ns() < deadline_ns;
}

/* Sets the error. Returns whether a retry may help. */
static bool explain(struct call *self, CURLcode code)
{
    const long status = self->answer.status;
    /* A server that refuses a body may close the connection without reading it. */
    if (code != CURLE_OK && status != 413) {
        (void)snprintf(self->error, sizeof(self->error), "%s",
                       code == CURLE_COULDNT_CONNECT ? "cannot connect" : http_failure(code));
        return !retry_is_futile(code);
    }
    json_auto_t *problem = json_loads(cli_text(&self->answer.body), 0, NULL);
    const char *detail = json_string_value(json_object_get(problem, "detail"));
    (void)snprintf(self->error, sizeof(self->error), "the store responded with %ld: %s", status,
                   detail != NULL ? detail : "no details");
    return status == 408 || status == 429 || status >= 500;
}

static bool succeeded(const struct http_answer *answer, CURLcode code)
{
    return code == CURLE_OK && answer->status / 100 == 2;
}

static bool again(const struct http_request *request, const struct http_answer *answer, CURLcode code)
{
    struct call *self = request->arg;
    if (succeeded(answer, code) || *self->interrupt || !explain(self, code))
        return false;
    const bool begins = atomic_exchange(&failed_ns, clock_monotonic_ns()) == 0;
    if (repeat_is_new(clock_monotonic_ns(), "store %d %ld", code, answer->status) || begins)
        LOG_WARN(CAMERA_LOG, "waiting for the store at %s: %s", self->camera->bridge->common.url, self->error);
    self->camera->store_waiting += !self->waiting;
    self->waiting = true;
    return true;
}

static bool send_call(struct call *self)
{
    if (*self->interrupt)
        return false;
    self->request.path = cli_text(&self->path);
    self->request.moved = may_continue;
    self->request.arg = self;
    self->retry = (struct retry){.again = again, .pause_ms_max = PAUSE_MS_MAX, .stopping = self->interrupt};
    self->waiting = false;
    const CURLcode code = http_repeat(&self->camera->bridge->common, &self->request, &self->retry, &self->answer);
    const bool done = succeeded(&self->answer, code);
    self->camera->store_waiting -= self->waiting;
    uint64_t failed = failed_ns;
    if (done && failed != 0 && clock_monotonic_ns() - failed > RECOVERED_NS &&
        atomic_compare_exchange_strong(&failed_ns, &failed, 0))
        LOG_INFO(CAMERA_LOG, "the store is available again");
    return done;
}

static void call_deinit(struct call *self)
{
    curl_slist_free_all(self->request.headers);
    http_answer_free(&self->answer);
    bytes_free(&self->path);
}

/* A page of the history, newest first; NULL after an error. */
static json_t *read_latest(struct camera *camera, const atomic_bool *interrupt, const char *limit)
{
    struct call call = {.camera = camera, .interrupt = interrupt, .request.method = "GET"};
    cli_key_path(&call.path, "/v1/history/", camera->options->key);
    cli_query(&call.path, "order", "desc");
    cli_query(&call.path, "limit", limit);
    json_t *page = send_call(&call) ? json_loads(cli_text(&call.answer.body), 0, NULL) : NULL;
    call_deinit(&call);
    return page;
}

static int64_t number_of(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    return av_clip64(json_is_string(value) ? strtoll(json_string_value(value), NULL, 10) : json_integer_value(value), 0,
                     INT64_MAX / 2);
}

struct recording_end store_recording_end(struct camera *camera)
{
    json_auto_t *page = read_latest(camera, &camera->stopping, "128"); /* more than the frames of a second */
    const json_t *versions = json_object_get(page, "versions");
    struct recording_end end = {0};
    for (size_t i = 0; i < json_array_size(versions); i++) {
        const json_t *version = json_array_get(versions, i), *labels = json_object_get(version, "labels");
        const int64_t time_ns = number_of(version, "object_time_ns");
        if (json_object_get(labels, "video-group") == NULL)
            continue;
        if (i == 0) {
            end.time_ns = time_ns;
            end.size = number_of(version, "size");
            end.group =
                (struct frame_group){number_of(labels, "video-group"), (uint64_t)number_of(labels, "video-index") + 1};
        }
        if (i < REORDERED_MAX)
            end.latest_ns = FFMAX(end.latest_ns, time_ns);
        if (end.resumed_ns == 0 && json_object_get(labels, "video-gap") != NULL)
            end.resumed_ns = time_ns;
    }
    return end;
}

int64_t store_find_frame(struct camera *camera, int64_t time_ns, int64_t size)
{
    struct call call = {.camera = camera, .interrupt = &camera->stopping, .request.method = "GET"};
    char time[CLOCK_TEXT_BYTES];
    clock_format_rfc3339((uint64_t)time_ns, time);
    cli_key_path(&call.path, "/v1/history/", camera->options->key);
    cli_query(&call.path, "clock", "object");
    cli_query(&call.path, "from", time);
    cli_query(&call.path, "to", time);
    json_auto_t *page = send_call(&call) ? json_loads(cli_text(&call.answer.body), 0, NULL) : NULL;
    call_deinit(&call);
    const json_t *versions = json_object_get(page, "versions");
    for (size_t i = 0; i < json_array_size(versions); i++)
        if (number_of(json_array_get(versions, i), "size") == size)
            return number_of(json_array_get(versions, i), "version");
    return 0;
}

static void add_labels(struct call *self, json_t *labels)
{
    struct bytes text = {0};
    for (void *at = json_object_iter(labels); at != NULL; at = json_object_iter_next(labels, at))
        cli_must_status(bytes_printf(&text, "%s%s=%s", text.size > 0 ? "," : "", json_object_iter_key(at),
                                     json_string_value(json_object_iter_value(at))));
    if (text.size > 0)
        http_add(&self->camera->bridge->common, &self->request, "Sluice-Labels", cli_text(&text));
    bytes_free(&text);
}

static void expect_response(struct expectation *self, const struct http_answer *answer)
{
    const char *etag = http_header(answer, "ETag");
    self->absent = answer->status == 404;
    (void)snprintf(self->etag, sizeof(self->etag), "%s", etag != NULL && !self->absent ? etag : "");
}

void store_expect_latest(struct camera *camera, const atomic_bool *interrupt, struct expectation *out)
{
    struct call call = {.camera = camera, .interrupt = interrupt, .request.method = "HEAD"};
    cli_key_path(&call.path, "/v1/objects/", camera->options->key);
    (void)send_call(&call);
    expect_response(out, &call.answer);
    call_deinit(&call);
}

static bool send_put(struct call *self, struct camera *camera, const char *key, const struct frame *frame,
                     json_t *labels, const struct expectation *expected)
{
    const struct cli_common *common = &camera->bridge->common;
    *self = (struct call){.camera = camera,
                          .interrupt = &camera->abandoning,
                          .request = {.method = "PUT", .body = frame->data->data, .body_size = frame->data->size}};
    char time[CLI_TIME_BYTES];
    (void)snprintf(time, sizeof(time), "%" PRId64 "ns", frame->time_ns);
    cli_key_path(&self->path, "/v1/objects/", key);
    http_add(common, &self->request, "Content-Type", codec_content_type(frame->format.codec));
    http_add(common, &self->request, "Sluice-Object-Time", time);
    add_labels(self, labels);
    if (expected->absent)
        http_add(common, &self->request, "If-None-Match", "*");
    else if (*expected->etag != '\0')
        http_add_if_match(common, &self->request, expected->etag);
    http_add_idempotency(common, &self->request, NULL);
    return send_call(self);
}

static bool is_late(struct http_answer *answer)
{
    json_auto_t *stored =
        http_header(answer, "Sluice-Warning") != NULL ? json_loads(cli_text(&answer->body), 0, NULL) : NULL;
    return json_is_true(json_object_get(stored, "late"));
}

/* Reports the outcome of a put, counts it in `*stored`, and frees the call. */
static bool end_put(struct call *self, bool done, const char *key, _Atomic uint64_t *stored)
{
    struct camera *camera = self->camera;
    const char *warning = http_header(&self->answer, "Sluice-Warning");
    const bool counted = stored == &camera->stored && is_late(&self->answer);
    if (warning != NULL && !counted && repeat_is_new(clock_monotonic_ns(), "warning %s", key))
        LOG_WARN(CAMERA_LOG, "%s: %s", key, warning);
    if (!done && !camera->abandoning) {
        camera_refused(camera, *stored == 0, key, self->error);
        if (camera->failed)
            camera->abandoning = true;
    }
    *stored += done;
    call_deinit(self);
    return done;
}

bool store_put_picture(struct camera *camera, const struct frame *picture)
{
    struct call call;
    const char *key = camera->options->pictures;
    const bool done = send_put(&call, camera, key, picture, NULL, &(const struct expectation){0});
    return end_put(&call, done, key, &camera->stored_pictures);
}

bool store_put_frame(struct camera *camera, const struct frame *frame, json_t *labels, struct expectation *expected)
{
    struct call call;
    const char *key = camera->options->key;
    bool done = send_put(&call, camera, key, frame, labels, expected);
    /* A delete or a restore changes the key once. Another bridge changes it again during the pause. */
    if (!done && call.answer.status == 412) {
        LOG_WARN_ONCE(CAMERA_LOG, "%s: the key was changed by someone else", key);
        call_deinit(&call);
        store_expect_latest(camera, &camera->abandoning, expected);
        (void)camera_sleep(&camera->abandoning, RIVAL_NS);
        done = send_put(&call, camera, key, frame, labels, expected);
    }
    camera->standing_by = !done && call.answer.status == 412;
    if (done && is_late(&call.answer)) {
        camera->late_frames++;
        late_log_add(&camera->late, key, (uint64_t)frame->time_ns);
    }
    if (done)
        expect_response(expected, &call.answer);
    else if (camera->standing_by)
        (void)snprintf(call.error, sizeof(call.error),
                       "another bridge or client is writing to this key; stop it, or give this camera another key");
    return end_put(&call, done, key, &camera->stored);
}

/* How many of these frames a refused request has stored; -1 if the store does not say. */
static ssize_t count_stored(struct camera *camera, const struct frame *frames, size_t count)
{
    json_auto_t *page = read_latest(camera, &camera->abandoning, "1");
    const char *time = "0";
    (void)json_unpack(page, "{s:[{s:s}]}", "versions", "object_time_ns", &time);
    while (count > 0 && frames[count - 1].time_ns != strtoll(time, NULL, 10))
        count--;
    return page != NULL ? (ssize_t)count : -1;
}

ssize_t store_put_many(struct camera *camera, const struct frame *frames, json_t *const *labels, size_t count)
{
    struct call call = {.camera = camera, .interrupt = &camera->abandoning, .request.method = "POST"};
    struct bytes body = {0};
    for (size_t i = 0; i < count; i++) {
        json_auto_t *put = json_pack("{s:s, s:s, s:o, s:O}", "key", camera->options->key, "content_type",
                                     codec_content_type(frames[i].format.codec), "object_time",
                                     json_sprintf("%" PRId64 "ns", frames[i].time_ns), "labels", labels[i]);
        /* Jansson would check and escape the value byte by byte. */
        char *members = cli_must(json_dumps(put, JSON_COMPACT | JSON_EMBED));
        cli_must_status(bytes_printf(&body, "{%s,\"data\":\"", members));
        cli_base64_encode(frames[i].data->data, frames[i].data->size, &body);
        cli_must_status(bytes_printf(&body, "\"}\n"));
        free(members);
    }
    cli_must_status(bytes_printf(&call.path, "/v1/bulk")); /* a retry skips what is stored already */
    http_add(&camera->bridge->common, &call.request, "Content-Type", "application/x-ndjson");
    call.request.body = body.data;
    call.request.body_size = body.size;
    const ssize_t stored = send_call(&call) ? (ssize_t)count : count_stored(camera, frames, count);
    camera->stored += (uint64_t)FFMAX(stored, 0);
    call_deinit(&call);
    bytes_free(&body);
    return stored;
}
