#include "gateway/service/inputs/record.h"

#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/admin/mirror.h"
#include "protocol/map/map.h"
#include "protocol/text/hex.h"

#define JSON_TYPE "application/json"

const char *const input_kind_names[INPUT_KINDS] = {"sensor", "camera", "bridge", "backup", "job"};
const char *const input_state_names[INPUT_STATES] = {"ok", "silent", "dismissed"};

static unsigned index_of(const char *const *names, unsigned count, const char *name)
{
    unsigned index = 0;
    while (index < count && strcmp(names[index], name) != 0)
        index++;
    return index;
}

enum input_kind input_kind_find(const char *name)
{
    return index_of(input_kind_names, INPUT_KINDS, name);
}

void input_enter(struct input_status *self, enum input_state state, uint64_t now_ns)
{
    self->unannounced |= self->state == INPUT_SILENT || state == INPUT_SILENT;
    self->state = state;
    self->since_ns = MAX(now_ns, self->since_ns + 1);
}

static bool is_interval(json_int_t ms)
{
    return ms >= (json_int_t)INPUT_EVERY_MS_MIN && ms <= (json_int_t)INPUT_EVERY_MS_MAX;
}

static json_t *document_of(const struct sluice_object *object)
{
    json_auto_t *document = object->data != NULL ? json_loadb(object->data, object->data_size, 0, NULL) : NULL;
    return json_integer_value(json_object_get(document, "format")) == INPUTS_FORMAT ? json_incref(document) : NULL;
}

bool input_decode(const struct sluice_object *object, struct input_record *out)
{
    json_auto_t *document = document_of(object);
    const char *name = "", *kind = "", *state = "", *error = "";
    json_int_t every_ms = 0, since_ns = 0, last_seen_ns = 0;
    int unannounced = 0;
    if (json_unpack(document, "{s:s, s:s, s:s, s:s, s:I, s:I, s:I, s:b}", "name", &name, "kind", &kind, "state", &state,
                    "error", &error, "every_ms", &every_ms, "since_ns", &since_ns, "last_seen_ns", &last_seen_ns,
                    "unannounced", &unannounced) != 0)
        return false;
    const struct input_status status = {.kind = input_kind_find(kind),
                                        .state = index_of(input_state_names, INPUT_STATES, state),
                                        .every_ms = (uint64_t)every_ms,
                                        .since_ns = (uint64_t)since_ns,
                                        .last_seen_ns = (uint64_t)last_seen_ns,
                                        .unannounced = unannounced != 0};
    if (status.kind == INPUT_KINDS || status.state == INPUT_STATES || !is_interval(every_ms) || since_ns < 0 ||
        last_seen_ns < 0 || text_key_error(name, strlen(name)) != NULL || strlen(error) > INPUT_ERROR_BYTES_MAX)
        return false;
    out->status = status;
    out->version = object->version;
    (void)snprintf(out->name, sizeof(out->name), "%s", name);
    (void)snprintf(out->error, sizeof(out->error), "%s", error);
    return true;
}

/* A good heartbeat is empty. One with an error carries the time of the last good one. */
void input_decode_heartbeat(const struct sluice_object *object, struct input_activity *out)
{
    json_auto_t *document = document_of(object);
    const char *error = "";
    json_int_t seen_ns = (json_int_t)object->time_ns;
    if (object->size > 0 && json_unpack(document, "{s:s, s:I}", "error", &error, "seen_ns", &seen_ns) != 0)
        seen_ns = 0;
    out->written_ns = object->time_ns;
    out->seen_ns = (uint64_t)seen_ns;
    (void)snprintf(out->error, sizeof(out->error), "%s", error);
}

json_t *expectation_decode(const struct sluice_object *object)
{
    json_auto_t *document = document_of(object);
    const char *prefix = "", *notify = "";
    json_int_t every_ms = (json_int_t)INPUT_EVERY_MS_MIN;
    if (json_unpack(document, "{s:s, s?I, s?s}", "prefix", &prefix, "every_ms", &every_ms, "notify", &notify) != 0 ||
        !is_interval(every_ms) || strlen(prefix) > KEY_BYTES_MAX || strlen(notify) > KEY_BYTES_MAX)
        return NULL;
    (void)json_object_del(document, "format");
    return json_incref(document);
}

static void emit_member(struct emit *out, const char *start, const char *text)
{
    emit_text(out, start);
    emit_string(out, text, strlen(text));
}

void expectation_emit(struct emit *out, const json_t *expectation)
{
    const json_t *every_ms = json_object_get(expectation, "every_ms"), *notify = json_object_get(expectation, "notify");
    emit_member(out, "{\"prefix\":", json_string_value(json_object_get(expectation, "prefix")));
    if (every_ms != NULL) {
        emit_text(out, ",\"every_ms\":");
        emit_u64(out, (uint64_t)json_integer_value(every_ms));
    }
    if (notify != NULL)
        emit_member(out, ",\"notify\":", json_string_value(notify));
    emit_char(out, '}');
}

void input_emit(struct emit *out, const char *name, const struct input_status *status, const char *error)
{
    emit_member(out, "\"name\":", name);
    emit_member(out, ",\"kind\":", input_kind_names[status->kind]);
    emit_member(out, ",\"state\":", input_state_names[status->state]);
    emit_text(out, ",\"every_ms\":");
    emit_u64(out, status->every_ms);
    emit_char(out, ',');
    emit_times(out, "since", status->since_ns);
    if (status->state != INPUT_OK && status->last_seen_ns != 0) {
        emit_char(out, ',');
        emit_times(out, "last_seen", status->last_seen_ns);
    }
    if (error != NULL && error[0] != '\0')
        emit_member(out, ",\"error\":", error);
}

const char *inputs_key(const char *prefix, const char *name, char out[INPUTS_KEY_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    (void)SHA256((const uint8_t *)name, strlen(name), digest);
    hex_write(digest, sizeof(digest), stpcpy(out, prefix));
    return out;
}

bool inputs_have_pool(const struct sluice_client *client)
{
    const struct map *map = sluice__map(client);
    const struct map_pool *pool = map != NULL ? map_pool_find(map, RESERVATION_POOL, strlen(RESERVATION_POOL)) : NULL;
    return pool != NULL && pool->state == MAP_POOL_LIVE;
}

bool inputs_absent(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED;
}

void inputs_get(const struct inputs_caller *caller, const char *key, bool head, sluice_done done)
{
    const struct sluice_get get = {
        .call = {.timeout_ms = caller->timeout_ms, .admin = true}, .key = key, .key_size = strlen(key), .head = head};
    sluice_get(caller->client, &get, done, caller->arg);
}

void inputs_write(const struct inputs_caller *caller, struct sluice_operation operation, sluice_done done)
{
    operation.key_size = strlen(operation.key);
    if (operation.data_size > 0) {
        operation.content_type = JSON_TYPE;
        operation.content_type_size = strlen(JSON_TYPE);
    }
    const struct sluice_write write = {.call = {.timeout_ms = caller->timeout_ms, .admin = true},
                                       .operations = &operation,
                                       .operation_count = 1,
                                       .into = SLUICE_INTO_STORED};
    sluice_write(caller->client, &write, done, caller->arg);
}

void inputs_put_json(const struct inputs_caller *caller, struct sluice_operation operation, json_t *document,
                     sluice_done done)
{
    const bool complete = json_object_set_new(document, "format", json_integer(INPUTS_FORMAT)) == 0;
    char *text = complete ? json_dumps(document, JSON_COMPACT) : NULL;
    json_decref(document);
    if (text == NULL) {
        done(caller->arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = "no memory; try again"});
        return;
    }
    operation.kind = SLUICE_PUT;
    operation.data = text;
    operation.data_size = strlen(text);
    inputs_write(caller, operation, done);
    free(text);
}

void input_save(const struct inputs_caller *caller, const struct input_record *record, sluice_done done)
{
    const struct input_status *status = &record->status;
    char key[INPUTS_KEY_BYTES];
    json_t *document =
        json_pack("{s:s, s:s, s:s, s:s, s:I, s:I, s:I, s:b}", "name", record->name, "kind",
                  input_kind_names[status->kind], "state", input_state_names[status->state], "error", record->error,
                  "every_ms", (json_int_t)status->every_ms, "since_ns", (json_int_t)status->since_ns, "last_seen_ns",
                  (json_int_t)status->last_seen_ns, "unannounced", status->unannounced);
    const struct sluice_operation put = {.key = inputs_key(INPUT_PREFIX, record->name, key),
                                         .if_absent = record->version == 0,
                                         .if_match = record->version != 0,
                                         .if_version = record->version};
    inputs_put_json(caller, put, document, done);
}
