/* Several objects at once: a snapshot is one cut, a batch is one entry of a shard's log. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/http/http__.h"
#include "gateway/service/times.h"
#include "gateway/text/batch_body.h"
#include "gateway/text/labels.h"
#include "gateway/text/media.h"
#include "protocol/text/base64.h"

/* False: it has replied, naming the member. */
static bool check_members(struct request *request, const json_t *object, const char *const *known)
{
    const char *name;
    json_t *member;
    json_object_foreach((json_t *)(uintptr_t)object, name, member)
    {
        bool found = false;
        for (size_t i = 0; known[i] != NULL; i++)
            found = found || strcmp(known[i], name) == 0;
        if (!found) {
            reply__problem(request, SLUICE_INVALID, "the member \"%.60s\" is not known here", name);
            return false;
        }
    }
    return true;
}

/* Text with what a key may begin with dropped. */
static const char *json_key(const json_t *json, size_t *size)
{
    const char *text = json_string_value(json);
    *size = text != NULL ? json_string_length(json) : 0;
    if (*size > 0 && text[0] == '/') {
        text++;
        (*size)--;
    }
    return text;
}

/* --- Snapshot -------------------------------------------------------------------------------------------------------
 */

struct names {
    const char **texts;
    size_t *sizes;
    size_t count;
};

static void names_free(struct names *self)
{
    free(self->texts);
    free(self->sizes);
}

static bool read_names(struct request *request, const char *member, struct names *out)
{
    const json_t *list = json_object_get(request->call.arguments, member);
    out->count = json_array_size(list);
    out->texts = calloc(out->count + 1, sizeof(*out->texts));
    out->sizes = calloc(out->count + 1, sizeof(*out->sizes));
    if (out->texts == NULL || out->sizes == NULL)
        return request__passed(request, service_no_memory(&request->call));
    for (size_t i = 0; i < out->count; i++)
        out->texts[i] = json_key(json_array_get(list, i), &out->sizes[i]);
    return true;
}

static void on_snapshot(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    uint64_t bytes = 0;
    for (size_t i = 0; i < answer->object_count; i++)
        bytes += answer->objects[i].data_size / 3 * 4 + 512;
    if (!request__charge(request, bytes)) {
        reply__problem(request, SLUICE_BUSY, "requests in flight have reached the gateway's --memory limit; try again");
        return;
    }
    struct emit json = {0};
    size_t shown = 0;
    reply__closed(request, answer);
    emit_char(&json, '{');
    emit_times(&json, "at", answer->at_ns);
    reply__emit_closed(request, &json);
    emit_text(&json, ",\"objects\":[");
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (object->version == 0 || object->deleted)
            continue;
        emit_text(&json, shown++ > 0 ? ",{" : "{");
        emit_object(&json, object, EMIT_CONTENT_TYPE | EMIT_OBJECT_TIME | EMIT_DATA);
        emit_char(&json, '}');
    }
    emit_text(&json, "],\"missing\":[");
    shown = 0;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (object->version != 0 && !object->deleted)
            continue;
        if (shown++ > 0)
            emit_char(&json, ',');
        emit_string(&json, object->key, object->key_size);
    }
    emit_char(&json, ']');
    if (answer->watch_cursor != NULL) {
        emit_text(&json, ",\"watch_cursor\":");
        emit_string(&json, answer->watch_cursor, strlen(answer->watch_cursor));
    }
    emit_char(&json, '}');
    reply__json_at(request, &json, answer->known_ns != 0 ? answer->known_ns : answer->at_ns);
}

void snapshot__run(struct request *request)
{
    struct names keys = {0}, prefixes = {0};
    if (request__members(request) && read_names(request, "keys", &keys) && read_names(request, "prefixes", &prefixes)) {
        request->object_clock = service_chose(&request->call, "clock", "object");
        struct sluice_snapshot snapshot = {.keys = keys.texts,
                                           .key_sizes = keys.sizes,
                                           .key_count = keys.count,
                                           .prefixes = prefixes.texts,
                                           .prefix_sizes = prefixes.sizes,
                                           .prefix_count = prefixes.count,
                                           .by_object_time = request->object_clock};
        if (request__passed(request, times_convert_snapshot(&request->call, times_at(&request->call), &snapshot)))
            service_snapshot(&request->call, &snapshot, on_snapshot, request);
    }
    names_free(&keys);
    names_free(&prefixes);
}

/* --- Batch ----------------------------------------------------------------------------------------------------------
 */

static void on_batch(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK || answer->object_count == 0) {
        reply__answer_problem(request, answer);
        return;
    }
    struct emit json = {0};
    emit_text(&json, "{\"revision\":");
    emit_u64(&json, answer->objects[0].revision);
    emit_text(&json, ",\"shard\":");
    emit_u64(&json, answer->objects[0].shard);
    emit_char(&json, ',');
    emit_times(&json, "time", answer->objects[0].time_ns);
    if (!answer->durable)
        emit_text(&json, ",\"durable\":false");
    reply__emit_warning(request, &json);
    emit_text(&json, ",\"results\":[");
    for (size_t i = 0; i < answer->object_count; i++) {
        emit_text(&json, i > 0 ? ",{" : "{");
        emit_object(&json, &answer->objects[i], EMIT_OBJECT_TIME | EMIT_DELETED);
        emit_char(&json, '}');
    }
    emit_text(&json, "]}");
    struct MHD_Response *response = reply__json_response(&json, "application/json");
    if (response != NULL) {
        reply__time(response, answer->objects[0].time_ns);
        reply__trace(request, response, &answer->objects[0]);
        if (answer->replayed)
            reply__header(response, "Idempotency-Replayed", "true");
    }
    reply__response(request, 200, response);
}

struct batch {
    struct sluice_operation operations[LIMIT_BATCH_OPERATIONS];
    struct sluice_value *values[LIMIT_BATCH_OPERATIONS];
    char *media[LIMIT_BATCH_OPERATIONS]; /* content types that have an encoding added */
    char *labels[LIMIT_BATCH_OPERATIONS];
    struct json_text data[LIMIT_BATCH_OPERATIONS]; /* in the body, if batch_body_split took it out */
    size_t count;
};

static bool read_condition(struct request *request, size_t i, const json_t *json, struct sluice_operation *out)
{
    const json_t *match = json_object_get(json, "if_match"), *none = json_object_get(json, "if_none_match");
    const char *text = json_string_value(none);
    if (none != NULL) {
        out->if_absent = text != NULL && strcmp(text, "*") == 0;
        if (!out->if_absent) {
            reply__problem(request, SLUICE_INVALID, "operations[%zu]: if_none_match must be \"*\"", i);
            return false;
        }
    }
    if (match == NULL)
        return true;
    struct parse_etags etags;
    text = json_string_value(match);
    if (json_is_integer(match) && json_integer_value(match) > 0) {
        out->if_version = (uint64_t)json_integer_value(match);
        out->if_epoch = 0;
        out->if_match = true;
    } else if (text != NULL && strcmp(text, "*") == 0) {
        out->if_present = true;
    } else if (text != NULL && parse_etags(text, &etags) && etags.count == 1 && etags.tags[0].ours &&
               !etags.tags[0].weak) {
        out->if_version = etags.tags[0].version;
        out->if_epoch = etags.tags[0].epoch;
        out->if_match = true;
    } else {
        reply__problem(request, SLUICE_INVALID,
                       "operations[%zu]: if_match must be a version (3), an entity tag (\"\\\"3\\\"\") or \"*\"", i);
        return false;
    }
    return true;
}

static bool read_data(struct request *request, size_t i, const json_t *json, struct batch *out)
{
    struct sluice_operation *operation = &out->operations[i];
    const json_t *data = json_object_get(json, "data"), *type = json_object_get(json, "content_type");
    if (operation->kind == SLUICE_DELETE) {
        if (data == NULL && type == NULL)
            return true;
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: a delete has no data", i);
        return false;
    }
    if (operation->kind == SLUICE_PATCH) {
        operation->codec = json_is_string(type) ? parse_patch_type(json_string_value(type)) : 0;
        if (operation->codec == 0) {
            reply__problem(request, SLUICE_INVALID,
                           "operations[%zu]: a patch's content_type must be one of " PARSE_PATCH_TYPES, i);
            return false;
        }
        type = NULL;
    }
    operation->content_type = type != NULL ? json_string_value(type) : "application/octet-stream";
    operation->content_type_size = operation->content_type != NULL ? strlen(operation->content_type) : 0;
    if (!parse_content_type_valid(operation->content_type, operation->content_type_size)) {
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: content_type must be a media type", i);
        return false;
    }
    if (operation->kind == SLUICE_PATCH)
        operation->content_type_size = 0; /* it is the object's own */
    const char *text = data != NULL ? json_string_value(data) : "";
    size_t size = text != NULL && data != NULL ? json_string_length(data) : 0;
    const struct json_text split = out->data[i];
    size += split.size;
    operation->data = "";
    if (size == 0 && text != NULL)
        return true;
    struct sluice_value *value = text != NULL ? sluice_value_create((uint32_t)(size / 4 * 3 + 3)) : NULL;
    out->values[i] = value;
    if (text != NULL && value == NULL) {
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
        return false;
    }
    if (text == NULL ||
        !(split.size > 0 ? batch_body_decode(split, sluice_value_data(value), &operation->data_size)
                         : base64_decode(BASE64_PADDED, text, size, sluice_value_data(value), &operation->data_size))) {
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: data must be base64 with its padding", i);
        return false;
    }
    operation->data = NULL;
    operation->value = value;
    return true;
}

static bool read_encoding(struct request *request, size_t i, const json_t *json, struct batch *out)
{
    const json_t *encoding = json_object_get(json, "content_encoding");
    if (encoding == NULL)
        return true;
    const char *error = "content_encoding is a string, and only a put has one";
    if (json_is_string(encoding) && out->operations[i].kind == SLUICE_PUT) {
        out->media[i] = malloc(MEDIA_BYTES_MAX + 1);
        if (out->media[i] == NULL) {
            reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
            return false;
        }
        error = media_add_encoding(&out->operations[i], json_string_value(encoding), out->media[i]);
    }
    if (error != NULL)
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: %s", i, error);
    return error == NULL;
}

static bool read_labels(struct request *request, size_t i, const json_t *json, struct batch *out)
{
    const json_t *given = json_object_get(json, "labels");
    struct sluice_labels labels;
    labels.size = 0;
    const char *why = given != NULL ? labels_from_json(given, &labels) : NULL;
    if (why != NULL) {
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: labels: %s", i, why);
        return false;
    }
    if (labels.size == 0)
        return true;
    out->operations[i].labels = out->labels[i] = strdup(labels.text);
    out->operations[i].labels_size = labels.size;
    if (out->labels[i] == NULL)
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
    return out->labels[i] != NULL;
}

static bool read_event_time(struct request *request, const json_t *json, struct sluice_operation *out)
{
    static const char name[] = "object_time";
    const json_t *value = json_object_get(json, name);
    struct timestamp time = {0};
    out->has_object_time = value != NULL && !json_is_null(value);
    return !out->has_object_time ||
           request__passed(request, times_read_json(&request->call, name, value, &time) &&
                                        times_convert(&request->call, name, time, true, out->key, out->key_size,
                                                      &out->object_time_ns));
}

static bool read_operation(struct request *request, size_t i, const json_t *json, struct batch *out)
{
    static const char *const known[] = {
        "op",     "key", "data", "content_type", "if_match", "if_none_match", "object_time", "content_encoding",
        "labels", NULL};
    struct sluice_operation *operation = &out->operations[i];
    if (!json_is_object(json)) {
        reply__problem(request, SLUICE_INVALID, "operations[%zu] is not an object", i);
        return false;
    }
    if (!check_members(request, json, known))
        return false;
    const char *op = json_string_value(json_object_get(json, "op"));
    if (op == NULL || (strcmp(op, "put") != 0 && strcmp(op, "patch") != 0 && strcmp(op, "delete") != 0)) {
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: op must be \"put\", \"patch\" or \"delete\"", i);
        return false;
    }
    operation->kind = op[0] == 'd' ? SLUICE_DELETE : op[1] == 'u' ? SLUICE_PUT : SLUICE_PATCH;
    operation->key = json_key(json_object_get(json, "key"), &operation->key_size);
    if (operation->key == NULL) {
        reply__problem(request, SLUICE_INVALID, "operations[%zu]: the key is malformed: it is missing", i);
        return false;
    }
    return read_event_time(request, json, operation) && read_condition(request, i, json, operation) &&
           read_data(request, i, json, out) && read_encoding(request, i, json, out) &&
           read_labels(request, i, json, out);
}

static bool read_batch(struct request *request, const json_t *json, struct batch *out)
{
    static const char *const known[] = {"operations", NULL};
    const json_t *list = json_object_get(json, "operations");
    if (!check_members(request, json, known))
        return false;
    size_t count = json_is_array(list) ? json_array_size(list) : 0;
    if (count < 1 || count > LIMIT_BATCH_OPERATIONS) {
        reply__problem(request, SLUICE_INVALID, "operations must be a list of 1 to %u operations",
                       LIMIT_BATCH_OPERATIONS);
        return false;
    }
    for (out->count = 0; out->count < count;) {
        size_t i = out->count++;
        if (!read_operation(request, i, json_array_get(list, i), out))
            return false;
    }
    return true;
}

static bool check_batch_headers(struct request *request)
{
    const struct headers *headers = &request->headers;
    if (headers->if_match != NULL || headers->if_none_match != NULL) {
        reply__problem(request, SLUICE_INVALID,
                       "a batch's conditions belong in its operations: if_match, if_none_match");
        return false;
    }
    return true;
}

/* NULL: it has replied. */
static json_t *parse_batch(struct request *request, struct batch *out)
{
    const struct json_text body = {collect__data(&request->body), request->body.size};
    if (!request__takes_json(request, "the body"))
        return NULL;
    if (!json_scan_fits(body, JSON_SCAN_VALUES_MAX)) {
        reply__problem(request, SLUICE_INVALID,
                       "operations must be a list of 1 to %u operations, and the body has at most %u JSON values",
                       LIMIT_BATCH_OPERATIONS, JSON_SCAN_VALUES_MAX);
        return NULL;
    }
    if (body.size <= HTTP_JSON_BYTES_MAX)
        return request__json(request);
    struct service_call *call = &request->call;
    struct bytes outline = {0};
    json_t *json = NULL;
    enum sluice_status status = batch_body_split(body, &outline, out->data, LIMIT_BATCH_OPERATIONS);
    if (status == SLUICE_OK)
        json = service_object(call, "the body without its data", (const char *)outline.data, outline.size);
    else if (status == SLUICE_TOO_LARGE)
        (void)service_refuse(call, SLUICE_INVALID,
                             "a batch is JSON with at most %u operations, and %u MiB besides their data",
                             LIMIT_BATCH_OPERATIONS, BATCH_BODY_OUTLINE_MAX >> 20);
    else
        (void)service_no_memory(call);
    bytes_free(&outline);
    return request__passed(request, json != NULL) ? json : NULL;
}

void batch__run(struct request *request)
{
    const struct headers *headers = &request->headers;
    if (!check_batch_headers(request))
        return;
    struct batch *batch = calloc(1, sizeof(*batch));
    json_t *json = batch != NULL ? parse_batch(request, batch) : NULL;
    if (batch == NULL) {
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
    } else if (json != NULL && read_batch(request, json, batch)) {
        struct sluice_trace trace;
        struct sluice_write write = {
            .operations = batch->operations,
            .operation_count = batch->count,
            .idempotency_key = headers->idempotency_key,
            .idempotency_key_size = headers->idempotency_key != NULL ? strlen(headers->idempotency_key) : 0,
            .ack_delivered = service_chose(&request->call, "ack", "delivered"),
            .into = SLUICE_INTO_STORED,
            .trace = request__trace(request, &trace),
        };
        service_write(&request->call, &write, NULL, on_batch, request);
    }
    for (size_t i = 0; batch != NULL && i < batch->count; i++) {
        if (batch->values[i] != NULL)
            sluice_value_unref(batch->values[i]);
        free(batch->media[i]);
        free(batch->labels[i]);
    }
    free(batch);
    json_decref(json);
}
