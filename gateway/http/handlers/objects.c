/* PUT, POST, PATCH, GET, HEAD and DELETE of one object. What conditions need is read from the request's headers where
 * it is needed, so that the plain ways keep no state at all. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "gateway/http/common/labels.h"
#include "gateway/http/handlers/copy.h"
#include "gateway/http/handlers/invoke.h"
#include "gateway/http/handlers/large.h"
#include "gateway/service/data/invoke.h"
#include "gateway/service/times.h"
#include "gateway/text/media.h"
#include "gateway/text/parse_date.h"

#define CONDITION_ATTEMPTS_MAX 4

static bool check_etags(struct request *request, const char *name, const char *text)
{
    struct parse_etags etags;
    if (text == NULL || parse_etags(text, &etags))
        return true;
    reply__problem(request, SLUICE_INVALID, "%s must be * or a list of entity tags, for example \"3\", \"4\"", name);
    return false;
}

/* --- Writes --------------------------------------------------------------------------------------------------------
 */

/* The store takes one version as a condition. Lists are resolved here: read, choose, write if nothing has changed. */
enum plan { PLAN_PLAIN, PLAN_VERSION, PLAN_ABSENT, PLAN_PRESENT, PLAN_RESOLVE, PLAN_FAIL };

struct write_state {
    int attempts;
};

static enum plan make_plan(const struct request *request, uint64_t *version, uint64_t *epoch)
{
    struct parse_etags etags;
    const struct headers *headers = &request->headers;
    if (headers->if_match != NULL && parse_etags(headers->if_match, &etags)) {
        if (headers->if_none_match != NULL)
            return PLAN_RESOLVE;
        if (etags.any)
            return PLAN_PRESENT;
        if (etags.count > 1)
            return PLAN_RESOLVE;
        if (!etags.tags[0].ours || etags.tags[0].weak)
            return PLAN_FAIL;
        *version = etags.tags[0].version;
        *epoch = etags.tags[0].epoch;
        return PLAN_VERSION;
    }
    if (headers->if_none_match != NULL && parse_etags(headers->if_none_match, &etags))
        return etags.any ? PLAN_ABSENT : PLAN_RESOLVE;
    return PLAN_PLAIN;
}

static bool read_event_time(struct request *request)
{
    static const char name[] = "Sluice-Object-Time";
    const char *text = request->headers.object_time;
    struct service_call *call = &request->call;
    struct timestamp time = {0};
    return text == NULL || request__passed(request, times_read_text(call, name, text, strlen(text), &time) &&
                                                        times_convert(call, name, time, true, request->key,
                                                                      request->key_size, &request->time_ns));
}

static bool check_write(struct request *request)
{
    const struct headers *headers = &request->headers;
    uint64_t version, epoch;
    if (!check_etags(request, "If-Match", headers->if_match) ||
        !check_etags(request, "If-None-Match", headers->if_none_match))
        return false;
    if (headers->if_unmodified_since != NULL || headers->if_modified_since != NULL) {
        reply__problem(request, SLUICE_INVALID,
                       "dates are too coarse for a condition on a write; use If-Match with the ETag");
        return false;
    }
    if (!read_event_time(request))
        return false;
    if (headers->idempotency_key != NULL && make_plan(request, &version, &epoch) == PLAN_RESOLVE) {
        reply__problem(request, SLUICE_INVALID, "with an Idempotency-Key, a condition must be one entity tag or *");
        return false;
    }
    return true;
}

/* The content type and encoding of a put. Returns NULL, or an error message. */
static const char *set_media(const struct headers *headers, struct sluice_operation *operation,
                             char storage[MEDIA_BYTES_MAX + 1])
{
    operation->content_type = headers->content_type != NULL ? headers->content_type : MEDIA_DEFAULT_TYPE;
    operation->content_type_size = strlen(operation->content_type);
    return media_add_encoding(operation, headers->content_encoding, storage);
}

bool object__check_put(struct request *request)
{
    const char *type = request->headers.content_type;
    if (type != NULL && type[0] == '\0')
        type = request->headers.content_type = NULL;
    if (type != NULL && !parse_content_type_valid(type, strlen(type))) {
        reply__problem(request, SLUICE_INVALID,
                       "Content-Type must be a media type, printable ASCII of at most 255 bytes");
        return false;
    }
    char storage[MEDIA_BYTES_MAX + 1];
    struct sluice_operation put = {0};
    const char *error = set_media(&request->headers, &put, storage), *length = request->headers.content_length;
    uint64_t size;
    if (error == NULL && put.content_type_size > SLUICE_LARGE_TYPE_BYTES_MAX && length != NULL &&
        parse_u64(length, strlen(length), &size) && size > SERVICE_VALUE_BYTES_MAX)
        error = "the content type of a value over 64 MiB is limited to 202 bytes";
    if (error != NULL) {
        reply__problem(request, SLUICE_INVALID, "%s", error);
        return false;
    }
    return check_write(request) && copy__check(request) && upload__check_parameters(request, false);
}

bool object__check_patch(struct request *request)
{
    const char *type = request->headers.content_type;
    if (type != NULL && parse_patch_type(type) != 0)
        return check_write(request);
    reply__problem(request, SLUICE_UNSUPPORTED_MEDIA, "the Content-Type of a patch must be one of " PARSE_PATCH_TYPES);
    if (request->held != NULL)
        reply__header(request->held, "Accept-Patch", PARSE_PATCH_TYPES);
    return false;
}

bool object__check_delete(struct request *request)
{
    struct parse_etags etags;
    if (!check_write(request))
        return false;
    if (request->headers.if_none_match != NULL && parse_etags(request->headers.if_none_match, &etags) && etags.any) {
        reply__problem(request, SLUICE_INVALID, "If-None-Match: * cannot be used with DELETE");
        return false;
    }
    return true;
}

static void reply_written(struct request *request, const struct sluice_answer *answer, bool absent_before)
{
    const struct sluice_object *object = &answer->objects[0];
    struct emit json = {0};
    emit_char(&json, '{');
    emit_object(&json, object, EMIT_OBJECT_TIME);
    if (!answer->durable)
        emit_text(&json, ",\"durable\":false");
    reply__emit_warning(request, &json);
    emit_char(&json, '}');
    struct MHD_Response *response = reply__json_response(&json, "application/json");
    if (response != NULL) {
        reply__object_headers(response, object);
        reply__trace(request, response, object);
        if (answer->replayed)
            reply__header(response, "Idempotency-Replayed", "true");
    }
    bool created = request->method == METHOD_PUT && (object->created || absent_before);
    reply__response(request, created ? 201 : 200, response);
}

/* An event of a trigger pool: it has no version, so nothing that speaks of one. */
static void reply_dispatched(struct request *request, const struct sluice_object *event)
{
    struct emit json = {0};
    emit_text(&json, "{\"key\":");
    emit_string(&json, event->key, event->key_size);
    emit_text(&json, ",\"shard\":");
    emit_u64(&json, event->shard);
    emit_char(&json, ',');
    emit_times(&json, "time", event->time_ns);
    labels_emit(&json, event->labels, event->labels_size);
    reply__emit_warning(request, &json);
    emit_char(&json, '}');
    struct MHD_Response *response = reply__json_response(&json, "application/json");
    if (response != NULL) {
        reply__time(response, event->time_ns);
        reply__trace(request, response, event);
    }
    reply__response(request, 202, response);
}

static void on_written(void *arg, const struct sluice_answer *answer);
static void on_value(void *arg, const struct sluice_answer *answer);
static void resolve(struct request *request);

static void send_write(struct request *request, enum plan plan, uint64_t version, uint64_t epoch)
{
    const struct headers *headers = &request->headers;
    bool post = request->method == METHOD_POST, put = request->method == METHOD_PUT || post;
    bool patch = request->method == METHOD_PATCH;
    struct sluice_operation operation = {
        .kind = put     ? SLUICE_PUT
                : patch ? SLUICE_PATCH
                        : SLUICE_DELETE,
        .key = request->key,
        .key_size = request->key_size,
        .if_match = plan == PLAN_VERSION,
        .if_version = version,
        .if_epoch = epoch,
        .if_absent = plan == PLAN_ABSENT,
        .if_present = plan == PLAN_PRESENT,
    };
    char media[MEDIA_BYTES_MAX + 1];
    operation.labels = labels__text(request, &operation.labels_size);
    if (put)
        (void)set_media(headers, &operation, media); /* checked before the body was read */
    if (patch)
        operation.codec = parse_patch_type(headers->content_type);
    if (put || patch) {
        operation.value = request->body.value;
        operation.data = request->body.value == NULL ? "" : NULL;
        operation.data_size = request->body.size;
    }
    operation.has_object_time = headers->object_time != NULL;
    operation.object_time_ns = request->time_ns;
    struct sluice_trace trace;
    struct sluice_write write = {
        .operations = &operation,
        .operation_count = 1,
        .idempotency_key = headers->idempotency_key,
        .idempotency_key_size = headers->idempotency_key != NULL ? strlen(headers->idempotency_key) : 0,
        .ack_delivered = service_chose(&request->call, "ack", "delivered"),
        .into = post ? SLUICE_INTO_TRIGGER : SLUICE_INTO_ANY,
        .trace = request__trace(request, &trace),
    };
    if (post && invoke__wanted(request))
        service_invoke(&request->call, &write, service_text(&request->call, "result"), invoke__has_gone, on_value,
                       request);
    else if (copy__wanted(request))
        copy__send(request, &write, on_written);
    else if (request->upload != NULL)
        upload__commit(request, &write, on_written);
    else
        service_write(&request->call, &write, NULL, on_written, request);
}

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    const struct headers *headers = &request->headers;
    bool absent =
        headers->if_match == NULL && headers->if_none_match != NULL && strchr(headers->if_none_match, '*') != NULL;
    if (answer->status == SLUICE_OK) {
        ASSERT(answer->object_count == 1);
        if (answer->objects[0].version == 0)
            reply_dispatched(request, &answer->objects[0]);
        else
            reply_written(request, answer, absent);
        return;
    }
    struct write_state *state = request->state;
    if (answer->status == SLUICE_CONDITION_FAILED && state != NULL && ++state->attempts < CONDITION_ATTEMPTS_MAX)
        resolve(request); /* the object has changed since it was looked at; the list may name the new version too */
    else
        reply__answer_problem(request, answer);
}

static void on_present(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    const struct headers *headers = &request->headers;
    bool there = answer->status == SLUICE_OK && answer->object_count == 1;
    if (answer->status == SLUICE_TRIGGER_POOL) {
        reply__problem(request, SLUICE_INVALID,
                       "a trigger pool stores nothing, so a write cannot have a condition; leave it out");
        return;
    }
    if (!there && answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED) {
        reply__answer_problem(request, answer);
        return;
    }
    struct parse_etags etags;
    const struct sluice_object *object = there ? &answer->objects[0] : NULL;
    bool met = true;
    if (headers->if_match != NULL)
        met = there && parse_etags(headers->if_match, &etags) &&
              parse_etags_match(&etags, object->epoch, object->version, false);
    if (met && headers->if_none_match != NULL)
        met = !there || !parse_etags(headers->if_none_match, &etags) ||
              !parse_etags_match(&etags, object->epoch, object->version, true);
    if (!met) {
        struct sluice_answer failed = *answer;
        failed.status = SLUICE_CONDITION_FAILED;
        failed.detail =
            there ? "the object's version does not satisfy If-Match or If-None-Match" : "there is no such object";
        reply__answer_problem(request, &failed);
        return;
    }
    send_write(request, there ? PLAN_VERSION : PLAN_ABSENT, there ? object->version : 0, there ? object->epoch : 0);
}

static void resolve(struct request *request)
{
    struct sluice_get get = {.key = request->key, .key_size = request->key_size, .head = true};
    service_get(&request->call, &get, on_present, request);
}

static void release_state(struct request *request)
{
    free(request->state);
}

static void run_write(struct request *request)
{
    uint64_t version = 0, epoch = 0;
    enum plan plan = make_plan(request, &version, &epoch);
    if (plan == PLAN_FAIL) {
        reply__problem(request, SLUICE_CONDITION_FAILED,
                       "If-Match names no version of this store: its tags are \"VERSION\"");
        return;
    }
    if (plan != PLAN_RESOLVE) {
        send_write(request, plan, version, epoch);
        return;
    }
    request->state = calloc(1, sizeof(struct write_state));
    request->release = release_state;
    if (request->state == NULL)
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
    else
        resolve(request);
}

void object__put(struct request *request)
{
    if (request->upload != NULL)
        upload__flush(request, run_write);
    else
        run_write(request);
}

void object__delete(struct request *request)
{
    run_write(request);
}

/* --- Reads ---------------------------------------------------------------------------------------------------------
 */

/* An instant in whole seconds stands for its end, so that what Memento-Datetime says leads back to the same version;
 * one to come means now (RFC 7089, 4.5). */
static bool memento_time(const struct request *request, uint64_t *out)
{
    int64_t seconds;
    if (request->headers.accept_datetime == NULL || request__parameter(request, "at", NULL) != NULL ||
        request__parameter(request, "version", NULL) != NULL)
        return false;
    if (!parse_http_date(request->headers.accept_datetime, &seconds) || seconds < 0 ||
        (uint64_t)seconds >= UINT64_MAX / NS_PER_S)
        return false;
    *out = (uint64_t)seconds * NS_PER_S + NS_PER_S - 1;
    return true;
}

static bool check_get_header_fields(struct request *request)
{
    const struct headers *headers = &request->headers;
    struct parse_range range;
    int64_t seconds;
    if (!check_etags(request, "If-Match", headers->if_match) ||
        !check_etags(request, "If-None-Match", headers->if_none_match))
        return false;
    if (headers->accept_datetime != NULL && !parse_http_date(headers->accept_datetime, &seconds)) {
        reply__problem(request, SLUICE_INVALID, "Accept-Datetime must be a date like Mon, 23 Nov 2026 02:40:00 GMT");
        return false;
    }
    if (headers->range != NULL && request->method == METHOD_GET && !parse_range(headers->range, &range)) {
        reply__problem(request, SLUICE_RANGE,
                       "Range is malformed; write bytes=FIRST-LAST, bytes=FIRST- or bytes=-COUNT");
        return false;
    }
    return true;
}

bool object__check_get(struct request *request)
{
    size_t size;
    if (!check_get_header_fields(request))
        return false;
    uint64_t since, epoch;
    const char *tag = request__parameter(request, "since", &size);
    if (tag != NULL && !parse_tag(tag, size, &epoch, &since)) {
        reply__problem(request, SLUICE_INVALID,
                       "since must be the version that you have, as in its ETag: 7, or 2.7 where it has an epoch");
        return false;
    }
    /* A version is the same by any clock, and Accept-Datetime speaks of the store's. */
    bool platform = request__parameter(request, "version", NULL) != NULL || request->headers.accept_datetime != NULL;
    request->object_clock = request->object_clock && (service_number(&request->call, "at") != 0 || !platform);
    return request->query.count == 0 ||
           request__passed(request, times_convert(&request->call, "at", times_at(&request->call), request->object_clock,
                                                  request->key, request->key_size, &request->time_ns));
}

static void fill_get(const struct request *request, struct sluice_get *out)
{
    size_t size;
    *out = (struct sluice_get){.key = request->key, .key_size = request->key_size};
    if (request->query.count == 0 && request->headers.accept_datetime == NULL)
        return;
    out->version = service_number(&request->call, "version");
    out->at_ns = request->time_ns;
    out->by_object_time = request->object_clock;
    if (memento_time(request, &out->at_ns) && out->at_ns >= sluice_now_ns(request->call.service->client))
        out->at_ns = 0;
    const char *text = request__parameter(request, "since", &size);
    if (text != NULL && !parse_tag(text, size, &out->since_epoch, &out->since))
        out->since = 0;
    out->stable = service_chose(&request->call, "consistency", "stable");
}

static ssize_t no_body(void *arg, uint64_t position, char *out, size_t size)
{
    (void)arg;
    (void)position;
    (void)out;
    (void)size;
    return MHD_CONTENT_READER_END_WITH_ERROR;
}

static void unref_value(void *arg)
{
    sluice_value_unref(arg);
}

static void memento_headers(const struct request *request, struct MHD_Response *response,
                            const struct sluice_object *object)
{
    bool negotiated = request->headers.accept_datetime != NULL;
    if (!negotiated && request__parameter(request, "at", NULL) == NULL &&
        request__parameter(request, "version", NULL) == NULL)
        return;
    char date[PARSE_HTTP_DATE_BYTES];
    parse_http_date_format((int64_t)(object->time_ns / NS_PER_S), date);
    reply__header(response, "Memento-Datetime", date);
    struct emit link = {0};
    emit_text(&link, "</v1/objects/");
    emit_path(&link, object->key, object->key_size);
    emit_text(&link, ">; rel=\"original timegate\"");
    emit_char(&link, '\0');
    if (!link.failed)
        reply__header(response, "Link", (const char *)link.out.data);
    emit_free(&link);
    if (negotiated)
        reply__header(response, "Vary", "Accept-Datetime");
}

static void value_headers(const struct request *request, struct MHD_Response *response,
                          const struct sluice_object *object)
{
    char text[MEDIA_BYTES_MAX + 1];
    const struct media media = media_for_headers(object);
    snprintf(text, sizeof(text), "%.*s", (int)media.type_size, media.type);
    reply__header(response, "Content-Type", text);
    if (media.encoding_size > 0) {
        snprintf(text, sizeof(text), "%.*s", (int)media.encoding_size, media.encoding);
        reply__header(response, "Content-Encoding", text);
    }
    reply__object_headers(response, object);
    labels__reply(response, object);
    if (object->patch)
        reply__header(response, "Sluice-Since", request__parameter(request, "since", NULL));
    if (object->object_time_ns != object->time_ns) {
        emit_time_text(object->object_time_ns, text);
        reply__header(response, "Sluice-Object-Time", text);
    }
    if (request->method == METHOD_POST) {
        invoke__headers(request, response, object);
        reply__sandbox(response);
        return;
    }
    parse_http_date_format((int64_t)(object->time_ns / NS_PER_S), text);
    reply__header(response, "Last-Modified", text);
    reply__header(response, "Accept-Ranges", "bytes");
    reply__header(response, "Cache-Control", "no-cache");
    reply__sandbox(response);
    if (request->query.count > 0 || request->headers.accept_datetime != NULL)
        memento_headers(request, response, object);
}

/* HEAD and 304: the headers of the whole, and its length. */
static void reply_headers(struct request *request, unsigned status, const struct sluice_object *object)
{
    struct MHD_Response *response = MHD_create_response_from_callback(object->size, 1, no_body, NULL, NULL);
    if (response != NULL)
        value_headers(request, response, object);
    reply__response(request, status, response);
}

static void reply_whole(struct request *request, struct MHD_Response *response, const struct sluice_object *object,
                        uint64_t offset, uint64_t length)
{
    (void)offset;
    (void)length;
    if (response != NULL)
        value_headers(request, response, object);
    reply__response(request, 200, response);
}

static void reply_part(struct request *request, struct MHD_Response *response, const struct sluice_object *object,
                       uint64_t offset, uint64_t length)
{
    char text[80];
    snprintf(text, sizeof(text), "bytes %llu-%llu/%llu", (unsigned long long)offset,
             (unsigned long long)(offset + length - 1), (unsigned long long)object->size);
    if (response != NULL) {
        value_headers(request, response, object);
        reply__header(response, "Content-Range", text);
    }
    reply__response(request, 206, response);
}

static void reply_value(struct request *request, const struct sluice_object *object, const struct parse_range *range)
{
    struct MHD_Response *response;
    if (!request__charge(request, object->data_size)) {
        reply__problem(request, SLUICE_BUSY, "requests in flight have reached the gateway's --memory limit; try again");
        return;
    }
    request->call.service->metrics.sent_bytes += object->data_size;
    if (object->value != NULL && object->data_size > 0)
        response = MHD_create_response_from_buffer_with_free_callback_cls(
            object->data_size, (void *)(uintptr_t)object->data, unref_value, sluice_value_ref(object->value));
    else
        response = MHD_create_response_from_buffer(
            object->data_size, (void *)(uintptr_t)(object->data_size > 0 ? object->data : ""), MHD_RESPMEM_MUST_COPY);
    if (response == NULL) {
        if (object->value != NULL && object->data_size > 0)
            sluice_value_unref(object->value);
        reply__response(request, 500, NULL);
        return;
    }
    if (range != NULL)
        reply_part(request, response, object, range->first, object->data_size);
    else
        reply_whole(request, response, object, 0, object->data_size);
}

static void reply_range_error(struct request *request, const struct sluice_answer *answer, uint64_t size)
{
    struct emit json = {0};
    char text[48];
    reply__problem_emit(&json, SLUICE_RANGE, 416, answer->detail, NULL);
    struct MHD_Response *response = reply__json_response(&json, "application/problem+json");
    snprintf(text, sizeof(text), "bytes */%llu", (unsigned long long)size);
    if (response != NULL)
        reply__header(response, "Content-Range", text);
    reply__response(request, 416, response);
}

static void on_size_of_range_error(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK || answer->object_count != 1) {
        reply__answer_problem(request, answer);
        return;
    }
    struct sluice_answer failed = {.detail = "the range begins at or beyond the end of the value"};
    reply_range_error(request, &failed, answer->objects[0].size);
}

/* Does `since` name this very version? An empty value looks the same whether it was sent or left out, so the numbers
 * tell. */
static bool client_has(const struct request *request, const struct sluice_object *object)
{
    size_t size;
    uint64_t epoch, version;
    const char *tag = request__parameter(request, "since", &size);
    return tag != NULL && parse_tag(tag, size, &epoch, &version) && version == object->version &&
           epoch == (object->epoch > 1 ? object->epoch : 1);
}

/* More was asked for than one answer carries, so it is sent chunk by chunk. */
static bool needs_download(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_TOO_LARGE && answer->object_count == 1 && answer->objects[0].large != NULL;
}

static void on_value(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status == SLUICE_OK || needs_download(answer)) {
        reply__closed(request, answer);
        ASSERT(answer->object_count == 1);
        const struct sluice_object *object = &answer->objects[0];
        if (request->method == METHOD_HEAD)
            reply_headers(request, 200, object);
        else if (client_has(request, object))
            reply_headers(request, 304, object);
        else if (needs_download(answer))
            download__start(request, object, 0, object->size, reply_whole);
        else
            reply_value(request, object, NULL);
        return;
    }
    reply__answer_problem(request, answer);
}

static void on_part(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    struct parse_range range;
    if (needs_download(answer) && parse_range(request->headers.range, &range)) {
        const uint64_t size = answer->objects[0].size, within = range.last < size ? range.last : size;
        bool suffix = range.kind == PARSE_RANGE_SUFFIX;
        uint64_t first = suffix ? size - within : range.first, end = suffix || within == size ? size : within + 1;
        reply__closed(request, answer);
        download__start(request, &answer->objects[0], first, end - first, reply_part);
        return;
    }
    if (answer->status == SLUICE_OK) {
        reply__closed(request, answer);
        ASSERT(answer->object_count == 1);
        const struct sluice_object *object = &answer->objects[0];
        if (!parse_range(request->headers.range, &range))
            range.kind = PARSE_RANGE_NONE;
        if (range.kind == PARSE_RANGE_SUFFIX)
            range.first = object->size - object->data_size;
        reply_value(request, object, object->data_size > 0 ? &range : NULL);
        return;
    }
    if (answer->status != SLUICE_RANGE) {
        reply__answer_problem(request, answer);
    } else if (answer->object_count == 1) {
        reply_range_error(request, answer, answer->objects[0].size);
    } else {
        struct sluice_get get;
        fill_get(request, &get);
        get.head = true;
        service_get(&request->call, &get, on_size_of_range_error, request);
    }
}

/* RFC 9110, 13.2.2: the order of conditions. 0: go on. */
static unsigned precondition(const struct request *request, const struct sluice_object *object)
{
    const struct headers *headers = &request->headers;
    struct parse_etags etags;
    int64_t seconds, modified = (int64_t)(object->time_ns / NS_PER_S);
    /* A restore takes a key back to an older version, so the client's later date may be that of a lost one. */
    bool rewound = times_precedes_restore(&request->call, object);
    if (headers->if_match != NULL) {
        if (!parse_etags(headers->if_match, &etags) ||
            !parse_etags_match(&etags, object->epoch, object->version, false))
            return 412;
    } else if (headers->if_unmodified_since != NULL && parse_http_date(headers->if_unmodified_since, &seconds) &&
               (modified > seconds || (rewound && headers->range != NULL && modified != seconds))) {
        return 412;
    }
    if (headers->if_none_match != NULL) {
        if (parse_etags(headers->if_none_match, &etags) &&
            parse_etags_match(&etags, object->epoch, object->version, true))
            return 304;
    } else if (headers->if_modified_since != NULL && parse_http_date(headers->if_modified_since, &seconds) &&
               (rewound ? modified == seconds : modified <= seconds)) {
        return 304;
    }
    return 0;
}

/* Does If-Range let the range stand? Dates are weak here, since versions come faster than seconds. */
static bool range_stands(const struct request *request, const struct sluice_object *object)
{
    struct parse_etags etags;
    if (request->headers.if_range == NULL)
        return true;
    return parse_etags(request->headers.if_range, &etags) && !etags.any &&
           parse_etags_match(&etags, object->epoch, object->version, false);
}

/* What the conditions need is known; the value is fetched by its version, so that both are of one. */
static void on_facts(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    reply__closed(request, answer);
    ASSERT(answer->object_count == 1);
    const struct sluice_object *object = &answer->objects[0];
    unsigned status = precondition(request, object);
    if (status == 412) {
        struct sluice_answer failed = *answer;
        failed.status = SLUICE_CONDITION_FAILED;
        failed.detail = "the object's version does not satisfy the conditions";
        reply__answer_problem(request, &failed);
        return;
    }
    if (status == 304 || request->method == METHOD_HEAD) {
        reply_headers(request, status == 304 ? 304 : 200, object);
        return;
    }
    struct sluice_get get;
    struct parse_range range = {.kind = PARSE_RANGE_NONE};
    fill_get(request, &get);
    get.at_ns = 0;
    get.version = object->version;
    if (request->headers.range != NULL && range_stands(request, object) && !parse_range(request->headers.range, &range))
        range.kind = PARSE_RANGE_NONE;
    if (range.kind == PARSE_RANGE_NONE) {
        service_get(&request->call, &get, on_value, request);
        return;
    }
    uint64_t last = range.last;
    if (range.kind == PARSE_RANGE_SUFFIX) {
        if (last == 0 || object->size == 0) {
            struct sluice_answer failed = {.detail = "the range holds no byte of the value"};
            reply_range_error(request, &failed, object->size);
            return;
        }
        get.offset = last < object->size ? object->size - last : 0;
    } else {
        get.offset = range.first;
        get.length = last == UINT64_MAX ? 0 : last - range.first + 1;
    }
    service_get(&request->call, &get, on_part, request);
}

void object__get(struct request *request)
{
    const struct headers *headers = &request->headers;
    struct sluice_get get;
    struct parse_range range = {.kind = PARSE_RANGE_NONE};
    fill_get(request, &get);
    bool conditions = headers->if_match != NULL || headers->if_none_match != NULL ||
                      headers->if_modified_since != NULL || headers->if_unmodified_since != NULL;
    if (headers->range != NULL && request->method == METHOD_GET && !parse_range(headers->range, &range))
        range.kind = PARSE_RANGE_NONE;
    bool facts_first =
        conditions || range.kind == PARSE_RANGE_SUFFIX || (range.kind != PARSE_RANGE_NONE && headers->if_range != NULL);
    get.head = request->method == METHOD_HEAD || facts_first;
    if (!facts_first && range.kind == PARSE_RANGE_FROM) {
        get.offset = range.first;
        get.length = range.last == UINT64_MAX ? 0 : range.last - range.first + 1;
    }
    service_get(&request->call, &get,
                facts_first                      ? on_facts
                : range.kind == PARSE_RANGE_FROM ? on_part
                                                 : on_value,
                request);
}
