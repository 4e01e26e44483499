/* Heartbeats, dismissals and the list of inputs. */
#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "gateway/service/inputs/request__.h"

#define ATTEMPTS_MAX 8U

static const struct sluice_answer success = {.status = SLUICE_OK, .detail = ""};

static void on_refreshed(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    if (answer->status == SLUICE_OK)
        input_table_emit_inputs(self->table, self->call, &self->response);
    inputs_request__respond(self, answer);
}

void inputs__list(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    if (self != NULL)
        input_table_refresh(self->table, &self->caller, false, on_refreshed);
}

/* --- The record --- */

static void read_record(struct inputs_request *self, sluice_done done)
{
    char key[INPUTS_KEY_BYTES];
    self->record = (struct input_record){0};
    (void)snprintf(self->record.name, sizeof(self->record.name), "%s", service_text(self->call, "name"));
    if (++self->attempts <= ATTEMPTS_MAX)
        inputs_get(&self->caller, inputs_key(INPUT_PREFIX, self->record.name, key), false, done);
    else
        inputs_request__refuse(self, SLUICE_UNAVAILABLE, "other requests kept changing this input; try again");
}

/* False: the request has ended. A missing record keeps the version 0. */
static bool take_record(struct inputs_request *self, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK && !inputs_absent(answer))
        inputs_request__respond(self, answer);
    else if (answer->status == SLUICE_OK && !input_decode(&answer->objects[0], &self->record))
        inputs_request__refuse(self, SLUICE_VERSION, "this gateway cannot read the input's record; upgrade it");
    else
        return true;
    return false;
}

static void show_record(struct inputs_request *self)
{
    emit_char(&self->response, '{');
    input_emit(&self->response, self->record.name, &self->record.status, self->record.error);
    emit_char(&self->response, '}');
}

/* `again` starts over with the record that another writer has stored. */
static void after_save(struct inputs_request *self, const struct sluice_answer *answer, sluice_done again)
{
    if (answer->status == SLUICE_CONDITION_FAILED) {
        read_record(self, again);
        return;
    }
    show_record(self);
    inputs_request__signal(self, answer);
}

/* --- Heartbeats --- */

static void on_heartbeat_record(void *arg, const struct sluice_answer *answer);

static enum input_kind kind_of(const struct service_call *call)
{
    return service_text(call, "kind") != NULL ? input_kind_find(service_text(call, "kind")) : INPUT_JOB;
}

static void on_declared(void *arg, const struct sluice_answer *answer)
{
    after_save(arg, answer, on_heartbeat_record);
}

/* The monitors need not hear of a later time, because they read the record at the deadline. */
static void on_renewed(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_CONDITION_FAILED) {
        read_record(arg, on_heartbeat_record);
        return;
    }
    show_record(arg);
    inputs_request__respond(arg, answer);
}

static void update_record(struct inputs_request *self)
{
    struct input_status *status = &self->record.status;
    const bool works = service_text(self->call, "error") == NULL, is_new = self->record.version == 0;
    const bool enters = is_new || (works && status->state != INPUT_OK);
    const bool changes = enters || status->kind != kind_of(self->call) || status->every_ms != self->every_ms;
    const bool renews = works && self->every_ms >= INPUT_DURABLE_MS &&
                        self->heartbeat_ns > status->last_seen_ns + self->every_ms * NS_PER_MS / 10;
    status->kind = kind_of(self->call);
    status->every_ms = self->every_ms;
    if (enters)
        input_enter(status, INPUT_OK, self->heartbeat_ns);
    if (works) {
        status->last_seen_ns = MAX(status->last_seen_ns, self->heartbeat_ns);
        self->record.error[0] = '\0';
    }
    if (changes || renews) {
        input_save(&self->caller, &self->record, changes ? on_declared : on_renewed);
        return;
    }
    show_record(self);
    if (input_table_has(self->table, self->record.name))
        inputs_request__respond(self, &success);
    else /* the signal of its first heartbeat may have failed */
        inputs_request__signal(self, &success);
}

static void on_heartbeat_stored(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    if (answer->status != SLUICE_OK) {
        inputs_request__respond(self, answer);
        return;
    }
    self->heartbeat_ns = answer->objects[0].time_ns;
    update_record(self);
}

/* An error keeps the time of the last good heartbeat. */
static void on_last_heartbeat(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    struct input_activity last = {0};
    char key[INPUTS_KEY_BYTES];
    if (answer->status != SLUICE_OK && !inputs_absent(answer)) {
        inputs_request__respond(self, answer);
        return;
    }
    if (answer->status == SLUICE_OK)
        input_decode_heartbeat(&answer->objects[0], &last);
    json_t *document =
        json_pack("{s:s, s:I}", "error", service_text(self->call, "error"), "seen_ns", (json_int_t)last.seen_ns);
    inputs_put_json(&self->caller,
                    (struct sluice_operation){.key = inputs_key(HEARTBEAT_PREFIX, self->record.name, key)}, document,
                    on_heartbeat_stored);
}

/* Even a volatile write makes a node sync its clock's ceiling. */
static bool keep_heartbeat(struct inputs_request *self)
{
    const uint64_t now_ns = sluice_now_ns(self->caller.client);
    if (self->every_ms <= INPUT_FREQUENT_MS &&
        input_table_keep_heartbeat(self->table, self->record.name, now_ns, service_text(self->call, "error")))
        self->heartbeat_ns = now_ns;
    return self->heartbeat_ns != 0;
}

static void on_heartbeat_record(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    char key[INPUTS_KEY_BYTES];
    if (!take_record(self, answer))
        return;
    (void)inputs_key(HEARTBEAT_PREFIX, self->record.name, key);
    if (self->record.status.kind == INPUT_SENSOR && !input_table_has_room(self->table)) /* also without a record */
        inputs_request__refuse(
            self, SLUICE_QUOTA_EXCEEDED,
            "the cluster has its limit of %u inputs that send heartbeats; a dismissed one is forgotten "
            "after a day",
            INPUTS_HEARTBEAT_MAX);
    else if (self->heartbeat_ns != 0 || keep_heartbeat(self))
        update_record(self);
    else if (service_text(self->call, "error") != NULL)
        inputs_get(&self->caller, key, false, on_last_heartbeat);
    else
        inputs_write(&self->caller, (struct sluice_operation){.kind = SLUICE_PUT, .key = key}, on_heartbeat_stored);
}

static void on_prepared(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        read_record(arg, on_heartbeat_record);
    else
        inputs_request__respond(arg, answer);
}

void inputs__heartbeat(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    if (self == NULL || !inputs_request__check_name(self, "name", false) || !inputs_request__read_interval(self))
        return;
    const json_t *error = json_object_get(call->arguments, "error");
    const size_t size = json_string_length(error);
    if (kind_of(call) == INPUT_KINDS || kind_of(call) == INPUT_SENSOR)
        inputs_request__refuse(self, SLUICE_INVALID, "kind must be camera, bridge, backup or job");
    else if (error != NULL && (size == 0 || size > INPUT_ERROR_BYTES_MAX || strlen(json_string_value(error)) != size))
        inputs_request__refuse(self, SLUICE_INVALID, "error must be a text of 1 to %d bytes", INPUT_ERROR_BYTES_MAX);
    else
        inputs_request__prepare(self, on_prepared);
}

/* --- Dismissals --- */

static void on_dismissal_record(void *arg, const struct sluice_answer *answer);

static void on_dismissed(void *arg, const struct sluice_answer *answer)
{
    after_save(arg, answer, on_dismissal_record);
}

static void on_dismissal_record(void *arg, const struct sluice_answer *answer)
{
    struct inputs_request *self = arg;
    struct input_status *status = &self->record.status;
    if (!take_record(self, answer))
        return;
    if (self->record.version == 0) {
        inputs_request__refuse(self, SLUICE_NOT_FOUND, "there is no such input; `sluice input ls` lists them");
    } else if (status->state == INPUT_DISMISSED) {
        on_dismissed(self, &success);
    } else {
        if (status->state == INPUT_OK) /* it may have been seen since */
            status->last_seen_ns = 0;
        input_enter(status, INPUT_DISMISSED, sluice_now_ns(self->caller.client));
        input_save(&self->caller, &self->record, on_dismissed);
    }
}

void inputs__dismiss(struct service_call *call)
{
    struct inputs_request *self = inputs_request__create(call);
    if (self != NULL)
        read_record(self, on_dismissal_record);
}
