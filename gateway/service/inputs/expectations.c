/* An expectation gives the keys of a prefix an interval, or its inputs a place for their notices. */
#include <string.h>

#include "gateway/service/inputs/request__.h"

#define MISSING "this prefix has no expectation; `sluice expect ls` lists them"

static const char *key_of(const struct inputs_request *self, char out[INPUTS_KEY_BYTES])
{
    return inputs_key(EXPECTATION_PREFIX, service_text(self->call, "prefix"), out);
}

static void on_listed(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    if (answer->status == SLUICE_OK)
        input_table_emit_expectations(self->table, self->call, &self->response);
    inputs_request__respond(self, answer);
}

void expectations__list(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    if (self != NULL)
        input_table_refresh(self->table, &self->caller, false, on_listed);
}

static void on_read(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    json_auto_t *expectation = answer->status == SLUICE_OK ? expectation_decode(&answer->objects[0]) : NULL;
    if (expectation != NULL)
        expectation_emit(&self->response, expectation);
    if (expectation == NULL && (answer->status == SLUICE_OK || inputs_absent(answer)))
        inputs_request__refuse(self, SLUICE_NOT_FOUND, MISSING);
    else
        inputs_request__respond(self, answer);
}

void expectations__get(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    char key[INPUTS_KEY_BYTES];
    if (self != NULL)
        inputs_get(&self->caller, key_of(self, key), false, on_read);
}

static size_t count_resets(const struct inputs_request *self, const char *member)
{
    const json_t *list = json_object_get(self->call->arguments, "reset");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(list); i++)
        count += strcmp(json_string_value(json_array_get(list, i)), member) == 0;
    return count;
}

/* It keeps the options of `former` that the request does not name. NULL: no memory. */
static json_t *wanted(const struct inputs_request *self, const json_t *former)
{
    const char *notify = service_text(self->call, "notify");
    json_auto_t *out =
        json_pack("{s:s, s:O*, s:O*}", "prefix", service_text(self->call, "prefix"), "every_ms",
                  count_resets(self, "every") == 0 ? json_object_get(former, "every_ms") : NULL, "notify",
                  count_resets(self, "notify") == 0 ? json_object_get(former, "notify") : NULL);
    if (self->every_ms != 0 && json_object_set_new(out, "every_ms", json_integer((json_int_t)self->every_ms)) != 0)
        return NULL;
    if (notify != NULL && json_object_set_new(out, "notify", json_sprintf("%s/", notify)) != 0)
        return NULL;
    return json_incref(out);
}

static void on_current(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    char key[INPUTS_KEY_BYTES];
    pthread_mutex_lock(&self->table->lock);
    json_auto_t *former =
        json_deep_copy(json_object_get(self->table->expectations, service_text(self->call, "prefix")));
    const bool fits = json_object_size(self->table->expectations) < EXPECTATIONS_MAX || former != NULL;
    pthread_mutex_unlock(&self->table->lock);
    json_auto_t *expectation = wanted(self, former);
    if (answer->status != SLUICE_OK) {
        inputs_request__respond(self, answer);
    } else if (!fits) {
        inputs_request__refuse(self, SLUICE_CONFLICT, "the cluster has its limit of %u expectations; remove one",
                               EXPECTATIONS_MAX);
    } else if (json_object_size(expectation) == 1) {
        inputs_request__refuse(self, SLUICE_INVALID, "an expectation needs every, notify or both; remove it instead");
    } else {
        if (expectation != NULL)
            expectation_emit(&self->response, expectation);
        inputs_put_json(&self->caller, (struct sluice_operation){.key = key_of(self, key)}, json_incref(expectation),
                        inputs_request__signal);
    }
}

static void on_prepared(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    if (answer->status == SLUICE_OK)
        input_table_refresh(self->table, &self->caller, false, on_current);
    else
        inputs_request__respond(self, answer);
}

void expectations__put(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    const char *notify = service_text(call, "notify"), *why = NULL;
    if (self == NULL || !inputs_request__check_name(self, "prefix", true) || !inputs_request__read_interval(self) ||
        (notify != NULL && !inputs_request__check_name(self, "notify", false)))
        return;
    const size_t resets = json_array_size(json_object_get(call->arguments, "reset"));
    if (count_resets(self, "every") + count_resets(self, "notify") != resets)
        inputs_request__refuse(self, SLUICE_INVALID, "reset can name only every and notify");
    else if (self->every_ms == 0 && notify == NULL && resets == 0)
        inputs_request__refuse(self, SLUICE_INVALID, "an expectation needs every, notify or both");
    else if (self->every_ms != 0 && service_text(call, "prefix")[0] == '\0')
        inputs_request__refuse(self, SLUICE_INVALID,
                               "every would make all keys sensors; give it for a prefix other than /");
    else if (notify != NULL && strlen(notify) > INPUT_NOTIFY_BYTES_MAX)
        inputs_request__refuse(self, SLUICE_INVALID, "notify exceeds the limit of %d bytes", INPUT_NOTIFY_BYTES_MAX);
    else if (notify != NULL && auth_pool(call->subject, AUTH_WRITE, notify, strlen(notify), &why) != SLUICE_OK)
        inputs_request__refuse(self, SLUICE_FORBIDDEN, "notify needs the role write for its prefix: %s", why);
    else
        inputs_request__prepare(self, on_prepared);
}

static void on_deleted(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    const char *prefix = service_text(self->call, "prefix");
    emit_text(&self->response, "{\"prefix\":");
    emit_string(&self->response, prefix, strlen(prefix));
    emit_text(&self->response, ",\"deleted\":true}");
    if (answer->status == SLUICE_CONDITION_FAILED || inputs_absent(answer))
        inputs_request__refuse(self, SLUICE_NOT_FOUND, MISSING);
    else
        inputs_request__signal(self, answer);
}

void expectations__delete(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    char key[INPUTS_KEY_BYTES];
    if (self != NULL)
        inputs_write(&self->caller,
                     (struct sluice_operation){.kind = SLUICE_DELETE, .key = key_of(self, key), .if_present = true},
                     on_deleted);
}
