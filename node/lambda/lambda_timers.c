/* What the timers of lambdas need from the store, through the inner client. Any thread but the reactor. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "api/sluice_time.h"
#include "client/client.h"
#include "client/lambda/runs/runs.h"
#include "core/base/panic.h"
#include "node/lambda/lambda_env.h"

/* ---- Listing state ---- */

struct listing {
    struct sluice_list request;
    lambda_visit visit;
    void *arg;
    char cursor[LAMBDA_CURSOR_BYTES];
    enum sluice_status status;
    struct inner_call *call;
};

static void listed(void *arg, const struct sluice_answer *answer)
{
    struct listing *self = arg;
    bool more = answer->status == SLUICE_OK;
    self->status = answer->status;
    for (size_t i = 0; more && i < answer->object_count; i++) {
        const struct sluice_object *each = &answer->objects[i];
        const void *data = each->data != NULL ? each->data : "";
        more = self->visit(self->arg, &(struct lambda_object){.key = each->key,
                                                              .key_size = each->key_size,
                                                              .value = each->lost ? NULL : data,
                                                              .value_size = each->data_size,
                                                              .version = each->version,
                                                              .time = each->time_ns,
                                                              .shard = each->shard,
                                                              .revision = each->revision});
    }
    const char *cursor = more && answer->cursor != NULL ? answer->cursor : "";
    if (strlen(cursor) < sizeof(self->cursor))
        memcpy(self->cursor, cursor, strlen(cursor) + 1);
    else
        self->status = SLUICE_INTERNAL;
    inner_done(self->call);
}

static void start_list(struct sluice_client *client, struct inner_call *call)
{
    struct listing *self = call->arg;
    self->call = call;
    self->request.cursor = self->cursor[0] == '\0' ? NULL : self->cursor;
    sluice_backup_list(client, &self->request, listed, self); /* it continues past lost values */
}

static enum sluice_status state_list(void *arg, const struct lambda_call *call, const char *prefix, size_t prefix_size,
                                     bool values, lambda_visit visit, void *visit_arg)
{
    struct node__lambdas *lambdas = arg;
    struct listing self = {.request = {.call = {.timeout_ms = lambda_env__timeout(call), .admin = true},
                                       .prefix = prefix,
                                       .prefix_size = prefix_size,
                                       .values = values},
                           .visit = visit,
                           .arg = visit_arg,
                           .status = lambda_writes__state_pool(lambdas, call)};
    for (bool more = true; more && self.status == SLUICE_OK; more = self.cursor[0] != '\0')
        if (!inner_run(lambdas->inner, start_list, &self))
            return SLUICE_CLOSED;
    return self.status;
}

/* ---- Writing state ----
 *
 * A batch has three steps, each with all of its requests at once: read the awaited keys, read the lambda's cursors,
 * write. A write's status is AGAIN until it is decided. A step begins only when no request of the last one is open. */

struct batch {
    const char *lambda;
    uint32_t timeout_ms;
    size_t count, open;
    struct inner_call *call;
    struct item {
        struct batch *batch;
        struct lambda_state_write *write;
        uint32_t shard;
        uint64_t revision; /* that the lambda has yet to pass in `shard`; 0: none */
    } items[];
};

static void one_done(struct batch *self)
{
    ASSERT(self->open > 0);
    if (--self->open == 0)
        inner_done(self->call);
}

static struct batch *step_begin(struct inner_call *call)
{
    struct batch *self = call->arg;
    self->call = call;
    ASSERT(self->open == 0);
    self->open = 1;
    return self;
}

static void awaited_read(void *arg, const struct sluice_answer *answer)
{
    struct item *item = arg;
    enum sluice_status status = answer->status;
    if ((status == SLUICE_OK || status == SLUICE_DELETED) && answer->object_count == 1) {
        item->shard = answer->objects[0].shard;
        item->revision = answer->objects[0].time_ns >= item->write->awaited_since ? answer->objects[0].revision : 0;
    } else if (status != SLUICE_NOT_FOUND && status != SLUICE_GONE && status != SLUICE_EPOCH_LOST &&
               status != SLUICE_TRIGGER_POOL && status != SLUICE_FORBIDDEN && status != SLUICE_INVALID) {
        item->write->status = SLUICE_UNAVAILABLE;
    }
    one_done(item->batch);
}

static void read_awaited(struct sluice_client *client, struct inner_call *call)
{
    struct batch *self = step_begin(call);
    for (size_t i = 0; i < self->count; i++) {
        const struct lambda_state_write *write = self->items[i].write;
        if (write->awaited == NULL)
            continue;
        const struct sluice_get get = {.call = {.timeout_ms = self->timeout_ms},
                                       .key = write->awaited,
                                       .key_size = strlen(write->awaited),
                                       .at_ns = write->after,
                                       .head = true};
        self->open++;
        sluice_get(client, &get, awaited_read, &self->items[i]);
    }
    one_done(self);
}

static void cursors_read(void *arg, const struct sluice_answer *answer)
{
    struct batch *self = arg;
    json_t *status = answer->status == SLUICE_OK && answer->json != NULL ? json_loads(answer->json, 0, NULL) : NULL;
    const json_t *cursor;
    size_t index;
    json_array_foreach(json_object_get(status, "cursors"), index, cursor)
    {
        json_int_t shard = json_integer_value(json_object_get(cursor, "shard"));
        uint64_t revision = (uint64_t)json_integer_value(json_object_get(cursor, "handled"));
        for (size_t i = 0; i < self->count; i++)
            if (self->items[i].shard == shard && self->items[i].revision <= revision)
                self->items[i].revision = 0;
    }
    json_decref(status);
    one_done(self);
}

static void read_cursors(struct sluice_client *client, struct inner_call *call)
{
    struct batch *self = step_begin(call);
    const struct sluice_call options = {.timeout_ms = self->timeout_ms, .admin = true};
    for (size_t i = 0; i < self->count; i++)
        if (self->items[i].revision != 0) {
            sluice_lambda_get(client, &options, self->lambda, cursors_read, self);
            return;
        }
    one_done(self);
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct item *item = arg;
    item->write->status = answer->status;
    one_done(item->batch);
}

static void send_writes(struct sluice_client *client, struct inner_call *call)
{
    struct batch *self = step_begin(call);
    for (size_t i = 0; i < self->count; i++) {
        const struct lambda_state_write *write = self->items[i].write;
        if (write->status != SLUICE_AGAIN || self->items[i].revision != 0)
            continue;
        const struct sluice_operation operation = {.kind = write->value == NULL ? SLUICE_DELETE : SLUICE_PUT,
                                                   .key = write->key,
                                                   .key_size = write->key_size,
                                                   .content_type = write->content_type,
                                                   .content_type_size =
                                                       write->content_type == NULL ? 0 : strlen(write->content_type),
                                                   .data = write->value,
                                                   .data_size = write->value_size,
                                                   .if_match = write->if_version != 0,
                                                   .if_version = write->if_version,
                                                   .if_absent = write->if_version == 0};
        const struct sluice_write request = {
            .call = {.timeout_ms = self->timeout_ms, .after_ns = write->after, .admin = true},
            .operations = &operation,
            .operation_count = 1};
        self->open++;
        if (write->beside != NULL)
            sluice__run_write_beside(client, &request, write->beside, written, &self->items[i]);
        else
            sluice_write(client, &request, written, &self->items[i]);
    }
    one_done(self);
}

static void state_write(void *arg, const struct lambda_call *call, struct lambda_state_write *writes, size_t count)
{
    struct node__lambdas *lambdas = arg;
    struct batch *self = malloc(sizeof(*self) + count * sizeof(*self->items));
    for (size_t i = 0; i < count; i++)
        writes[i].status = SLUICE_AGAIN;
    if (self == NULL)
        return;
    *self = (struct batch){.lambda = call->lambda, .timeout_ms = lambda_env__timeout(call), .count = count};
    for (size_t i = 0; i < count; i++)
        self->items[i] = (struct item){.batch = self, .write = &writes[i]};
    if (inner_run(lambdas->inner, read_awaited, self) && inner_run(lambdas->inner, read_cursors, self))
        (void)inner_run(lambdas->inner, send_writes, self);
    free(self);
}

/* ---- A pool's settings for event times ---- */

struct setting {
    const char *key;
    uint64_t ns;
    bool is_unit, known;
};

static void read_setting(struct sluice_client *client, struct inner_call *call)
{
    struct setting *self = call->arg;
    self->known = self->is_unit ? sluice_event_time_unit(client, self->key, strlen(self->key), &self->ns)
                                : sluice__lateness(client, self->key, &self->ns);
    inner_done(call);
}

static enum sluice_status get_setting(struct node__lambdas *lambdas, struct setting self, uint64_t *out)
{
    bool known = inner_run(lambdas->inner, read_setting, &self) && self.known;
    *out = self.ns;
    return known ? SLUICE_OK : SLUICE_UNAVAILABLE;
}

static enum sluice_status lateness(void *arg, const char *key, uint64_t *out)
{
    return get_setting(arg, (struct setting){.key = key}, out);
}

static enum sluice_status time_unit(void *arg, const char *key, uint64_t *out)
{
    return get_setting(arg, (struct setting){.key = key, .is_unit = true}, out);
}

void lambda_timers__offer(struct lambda_env *env)
{
    env->state_list = state_list;
    env->state_write = state_write;
    env->lateness = lateness;
    env->time_unit = time_unit;
}
