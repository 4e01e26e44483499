#include "gateway/service/data/pipeline.h"

#include <stdlib.h>
#include <string.h>

#include "api/sluice_pipeline.h"
#include "gateway/service/data/data.h"
#include "gateway/service/quota_rates.h"
#include "gateway/service/rules.h"
#include "gateway/service/times.h"
#include "gateway/text/labels.h"
#include "gateway/text/media.h"
#include "gateway/text/parse.h"
#include "protocol/text/base64.h"

#define PUT_OVERHEAD 4096U /* bytes of memory, here and in libsluice */

struct put {
    struct sluice_operation operation;
    struct sluice_labels labels;
    uint8_t *data;
};

struct pipeline {
    struct service_call *call;
    json_t *document, *results;
    uint64_t charged;
    bool incomplete; /* there was no memory for a result */
    size_t count;
    struct sluice_write *writes;
    struct put puts[];
};

static void destroy(struct pipeline *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->puts[i].data);
    free(self->writes);
    json_decref(self->results);
    json_decref(self->document);
    budget_return(&self->call->service->shared->memory, self->charged);
    free(self);
}

static void set_result(struct pipeline *self, size_t index, json_t *result)
{
    self->incomplete |= json_array_set_new(self->results, index, result) != 0;
}

static json_t *failure(enum sluice_status status, const char *detail)
{
    return json_pack("{s:s, s:o*}", "code", sluice_status_code(status), "detail", json_string(detail));
}

static void on_put(void *arg, size_t index, const struct sluice_answer *answer)
{
    const struct sluice_object stored = answer->object_count > 0 ? *answer->objects : (struct sluice_object){0};
    set_result(arg, index,
               answer->status != SLUICE_OK && answer->status != SLUICE_GONE
                   ? failure(answer->status, answer->detail)
                   : json_pack("{s:s, s:o*, s:o*}", "code", "ok", "version",
                               stored.version != 0 ? json_integer((json_int_t)stored.version) : NULL, "late",
                               stored.late ? json_true() : NULL));
}

static void on_done(void *arg, const struct sluice_answer *answer)
{
    struct pipeline *self = arg;
    struct service_call *call = self->call;
    json_auto_t *response = self->incomplete ? NULL : json_pack("{s:O}", "results", self->results);
    char *text = json_dumps(response, JSON_COMPACT);
    struct sluice_answer result = *answer;
    if (result.status == SLUICE_OK && text == NULL)
        result = (struct sluice_answer){.status = SLUICE_OUTCOME_UNKNOWN, .detail = "no memory for the results"};
    else if (result.status == SLUICE_OK)
        result.json = text;
    destroy(self);
    call->done(call->arg, &result);
    free(text);
}

static bool valid(struct service_call *call, const char *error)
{
    return error == NULL || service_refuse(call, SLUICE_INVALID, "%s", error);
}

static bool read_value(struct service_call *call, const char *text, size_t size, struct put *out)
{
    struct sluice_operation *put = &out->operation;
    put->content_type_size = strlen(put->content_type);
    if (!parse_content_type_valid(put->content_type, put->content_type_size))
        return valid(call, "content_type must be a media type");
    put->data = out->data = malloc(size / 4 * 3 + 3);
    if (out->data == NULL)
        return service_no_memory(call);
    return base64_decode(BASE64_PADDED, text, size, out->data, &put->data_size) ||
           valid(call, "data must be base64 with its padding");
}

static bool read_event_time(struct service_call *call, const json_t *value, struct sluice_operation *put)
{
    struct timestamp time = {0};
    put->has_object_time = value != NULL && !json_is_null(value);
    return !put->has_object_time ||
           (times_read_json(call, "object_time", value, &time) &&
            times_convert(call, "object_time", time, true, put->key, put->key_size, &put->object_time_ns));
}

static bool read_put(struct service_call *call, json_t *json, struct put *out, struct sluice_write *write)
{
    struct sluice_operation *put = &out->operation;
    const char *data = "";
    size_t data_size = 0;
    json_t *labels = NULL, *time = NULL;
    *put = (struct sluice_operation){.kind = SLUICE_PUT, .content_type = MEDIA_DEFAULT_TYPE};
    *write =
        (struct sluice_write){.operations = put, .operation_count = 1, .subject = auth_subject_name(call->subject)};
    if (json_unpack(json, "{s:s%, s:s%, s?s, s?s%, s?o, s?o !}", "key", &put->key, &put->key_size, "data", &data,
                    &data_size, "content_type", &put->content_type, "idempotency_key", &write->idempotency_key,
                    &write->idempotency_key_size, "labels", &labels, "object_time", &time) != 0)
        return valid(call, "a put has the strings key and data, and can have content_type, idempotency_key, labels "
                           "and object_time");
    put->key_size -= put->key[0] == '/';
    put->key += put->key[0] == '/';
    if (labels != NULL && !valid(call, labels_from_json(labels, &out->labels)))
        return false;
    put->labels = out->labels.text;
    put->labels_size = out->labels.size;
    return read_value(call, data, data_size, out) && valid(call, rules_write(write)) &&
           service_allow_operation(call, put, call->service->options->value_bytes_max) &&
           read_event_time(call, time, put);
}

static bool read_puts(struct pipeline *self, const json_t *list)
{
    struct service_call *call = self->call;
    json_auto_t *skipped = json_pack("{s:s}", "code", "skipped");
    self->writes = calloc(self->count, sizeof(*self->writes));
    self->results = json_array();
    memset(call->charged, 0xff, sizeof(call->charged)); /* charge_rates does that, if all puts are valid */
    for (size_t i = 0; i < self->count; i++) {
        if (self->writes == NULL || json_array_append(self->results, skipped) != 0)
            return service_no_memory(call);
        if (!read_put(call, json_array_get(list, i), &self->puts[i], &self->writes[i]))
            return service_refuse(call, call->status, "puts[%zu]: %s", i, call->why);
    }
    return true;
}

/* Each put counts as a request. Returns how many the quotas allow now; with 0, the call is refused. */
static size_t charge_rates(struct pipeline *self)
{
    struct service_call *call = self->call;
    for (size_t i = 0; i < self->count; i++) {
        const struct sluice_operation *put = &self->puts[i].operation;
        memset(call->charged, 0, sizeof(call->charged));
        if (!quotas__charge(call, PARAMETER_KEY, put->key, put->key_size)) {
            set_result(self, i, failure(call->status, call->why));
            return i;
        }
    }
    return self->count;
}

static bool charge_memory(struct pipeline *self, size_t body_bytes)
{
    struct budget *memory = &self->call->service->shared->memory;
    const uint64_t bytes = 2 * body_bytes + self->count * PUT_OVERHEAD;
    if (!budget_take(memory, bytes))
        return service_refuse(self->call, body_bytes + bytes > memory->limit ? SLUICE_TOO_LARGE : SLUICE_BUSY,
                              "requests in flight have reached the gateway's --memory limit");
    self->charged = bytes;
    return true;
}

/* False: the call is refused. */
static bool start(struct service_call *call, json_t *document, size_t body_bytes)
{
    const json_t *list = json_object_get(document, "puts");
    const size_t count = json_array_size(list);
    if (count == 0 || count > SLUICE_PIPELINE_PUTS_MAX || json_object_size(document) != 1)
        return service_refuse(call, SLUICE_INVALID, "a pipeline's only member is puts, a list of 1 to %u puts",
                              SLUICE_PIPELINE_PUTS_MAX);
    struct pipeline *self = calloc(1, sizeof(*self) + count * sizeof(struct put));
    if (self == NULL)
        return service_no_memory(call);
    *self = (struct pipeline){.call = call, .document = json_incref(document), .count = count};
    const size_t allowed = charge_memory(self, body_bytes) && read_puts(self, list) ? charge_rates(self) : 0;
    if (allowed == 0) {
        destroy(self);
        return false;
    }
    call->status = SLUICE_OK;
    const struct sluice_pipeline request = {
        .size = sizeof(request), .call = call->store, .puts = self->writes, .put_count = allowed, .each = on_put};
    sluice_pipeline(call->service->client, &request, on_done, self);
    return true;
}

void pipeline__run(struct service_call *call)
{
    const char *text = service_text(call, "pipeline");
    const size_t size = strlen(text);
    json_auto_t *document = service_object(call, "the pipeline", text, size);
    if (document == NULL || !start(call, document, size))
        service_fail(call, call->done, call->arg);
}
