/* sluice.v1.Store, as far as one request has one reply. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_large.h"
#include "gateway/grpc/convert.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/grpc/labels.h"
#include "gateway/grpc/protowire.h"
#include "gateway/service/data/invoke.h"
#include "gateway/service/times.h"
#include "gateway/text/media.h"

#define INVOKE_TIMEOUT_MS_MAX 60000u

/* Ends a call that must not go on. */
static bool malformed(struct rpc *self, const char *error)
{
    if (error != NULL)
        rpc_fail(self, SLUICE_INVALID, error);
    return error != NULL;
}

/* Packs an answer with `convert`, or passes its failure on. */
static void reply(struct rpc *self, const struct sluice_answer *answer,
                  enum sluice_status (*convert)(const struct rpc *, const struct sluice_answer *, struct rpc_message *))
{
    struct rpc_message message = {0};
    if (answer->status != SLUICE_OK) {
        rpc_fail_answer(self, answer);
        return;
    }
    enum sluice_status status = convert(self, answer, &message);
    if (status == SLUICE_OK) {
        rpc_succeed(self, &message);
        return;
    }
    rpc_message_free(&message);
    rpc_fail(self, status, NULL);
}

/* --- Writes ------------------------------------------------------------------------------------------------------*/

/* Protobuf merges messages that follow each other, so a second one adds the warning. */
static enum sluice_status pack_written(const struct rpc *self, const struct sluice_answer *answer, bool absent_before,
                                       struct rpc_message *out)
{
    Sluice__V1__Written more = SLUICE__V1__WRITTEN__INIT;
    more.warning = self->call.warning;
    enum sluice_status status = convert_written(answer, absent_before, &out->head);
    return status == SLUICE_OK && more.warning != NULL ? protowire_append(&out->head, &more.base) : status;
}

static enum sluice_status put_pack(const struct rpc *self, const struct sluice_answer *answer, struct rpc_message *out)
{
    bool absent_before = ((const Sluice__V1__PutRequest *)self->request)->if_absent;
    return pack_written(self, answer, absent_before, out);
}

static void put_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, put_pack);
}

static enum sluice_status delete_pack(const struct rpc *self, const struct sluice_answer *answer,
                                      struct rpc_message *out)
{
    return pack_written(self, answer, false, out);
}

static void delete_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, delete_pack);
}

/* `operations` are those of `write`. */
static void send_write(struct rpc *self, struct sluice_write *write, struct sluice_operation *operations,
                       const char *upload, sluice_done done)
{
    for (struct sluice_operation *each = operations; each < operations + write->operation_count; each++)
        if (!rpc_time(self, "object_time_ns", true, each->key, each->key_size, &each->object_time_ns))
            return;
    write->trace = self->traced ? &self->trace : NULL;
    service_write(rpc_call(self), write, upload, done, self);
}

static void put_into(struct rpc *self, enum sluice_write_into into)
{
    struct sluice_write write;
    struct sluice_operation operation;
    struct sluice_labels labels;
    char media[MEDIA_BYTES_MAX + 1];
    const Sluice__V1__PutRequest *request = (const Sluice__V1__PutRequest *)self->request;
    const char *upload = request->upload[0] != '\0' ? request->upload : NULL;
    bool mixed = upload != NULL ? self->value_size > 0 || into == SLUICE_INTO_TRIGGER : request->offset != 0;
    if (malformed(self, mixed ? "a value is either data, or upload and offset in a Put" : NULL) ||
        malformed(self, convert_put(request, &operation, &write)) ||
        malformed(self, rpc_labels_read(self->request, &labels, &operation)) ||
        malformed(self, media_add_encoding(&operation, request->content_encoding, media)))
        return;
    operation.value = self->value;
    operation.data_size = upload != NULL ? request->offset : self->value_size;
    write.into = into;
    send_write(self, &write, &operation, upload, put_done);
}

static void put_start(struct rpc *self)
{
    put_into(self, SLUICE_INTO_ANY);
}

static void trigger_start(struct rpc *self)
{
    put_into(self, SLUICE_INTO_TRIGGER);
}

static enum sluice_status copy_pack(const struct rpc *self, const struct sluice_answer *answer, struct rpc_message *out)
{
    return pack_written(self, answer, ((const Sluice__V1__CopyRequest *)self->request)->target->if_absent, out);
}

static void copy_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, copy_pack);
}

static const char *copy_error(const Sluice__V1__CopyRequest *request)
{
    const Sluice__V1__PutRequest *put = request->target;
    if (put == NULL || put->data.len > 0 || put->upload[0] != '\0' || put->offset != 0)
        return "a copy needs a target, without data, upload or offset";
    if (put->content_encoding[0] != '\0' && put->content_type[0] == '\0')
        return "a copy replaces content_encoding only together with content_type";
    return request->clear_labels && put->n_labels > 0 ? "clear_labels and labels exclude each other" : NULL;
}

static void copy_start(struct rpc *self)
{
    struct sluice_write write;
    struct sluice_operation put;
    struct sluice_labels labels;
    char media[MEDIA_BYTES_MAX + 1];
    const Sluice__V1__CopyRequest *request = (const Sluice__V1__CopyRequest *)self->request;
    if (malformed(self, copy_error(request)) || malformed(self, convert_put(request->target, &put, &write)) ||
        malformed(self, rpc_labels_read(&request->target->base, &labels, &put)) ||
        malformed(self, media_add_encoding(&put, request->target->content_encoding, media)) ||
        !rpc_time(self, "object_time_ns", true, put.key, put.key_size, &put.object_time_ns))
        return;
    struct sluice_copy copy = {.source = request->source,
                               .source_size = strlen(request->source),
                               .version = request->version,
                               .epoch = request->epoch,
                               .keep_type = put.content_type_size == 0,
                               .keep_labels = put.labels_size == 0 && !request->clear_labels};
    write.trace = self->traced ? &self->trace : NULL;
    service_copy(rpc_call(self), &write, &copy, copy_done, self);
}

static void patch_start(struct rpc *self)
{
    struct sluice_write write;
    struct sluice_operation operation;
    struct sluice_labels labels;
    if (malformed(self, convert_patch((const Sluice__V1__PatchRequest *)self->request, &operation, &write)) ||
        malformed(self, rpc_labels_read(self->request, &labels, &operation)))
        return;
    operation.value = self->value;
    operation.data_size = self->value_size;
    send_write(self, &write, &operation, NULL, delete_done);
}

static void delete_start(struct rpc *self)
{
    struct sluice_write write;
    struct sluice_operation operation;
    if (malformed(self, convert_delete((const Sluice__V1__DeleteRequest *)self->request, &operation, &write)))
        return;
    send_write(self, &write, &operation, NULL, delete_done);
}

static enum sluice_status batch_pack(const struct rpc *self, const struct sluice_answer *answer,
                                     struct rpc_message *out)
{
    Sluice__V1__BatchResponse more = SLUICE__V1__BATCH_RESPONSE__INIT;
    more.warning = self->call.warning;
    enum sluice_status status =
        convert_batch_answer(answer, (const Sluice__V1__BatchRequest *)self->request, &out->head);
    return status == SLUICE_OK && more.warning != NULL ? protowire_append(&out->head, &more.base) : status;
}

static void batch_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, batch_pack);
}

/* The put or patch of an operation, if it has labels. */
static const ProtobufCMessage *labeled(const Sluice__V1__Operation *operation)
{
    if (operation->kind_case == SLUICE__V1__OPERATION__KIND_PUT && operation->put->n_labels > 0)
        return &operation->put->base;
    bool patch = operation->kind_case == SLUICE__V1__OPERATION__KIND_PATCH && operation->patch->n_labels > 0;
    return patch ? &operation->patch->base : NULL;
}

static void send_batch(struct rpc *self, struct sluice_write *write, struct sluice_operation *operations)
{
    const Sluice__V1__BatchRequest *request = (const Sluice__V1__BatchRequest *)self->request;
    struct sluice_labels *labels = NULL;
    const char *error = NULL;
    for (size_t i = 0; error == NULL && i < request->n_operations; i++) {
        const ProtobufCMessage *message = labeled(request->operations[i]);
        if (message != NULL && labels == NULL && (labels = malloc(request->n_operations * sizeof(*labels))) == NULL) {
            rpc_fail(self, SLUICE_MEMORY, NULL);
            return;
        }
        error = message != NULL ? rpc_labels_read(message, &labels[i], &operations[i]) : NULL;
    }
    if (!malformed(self, error))
        send_write(self, write, operations, NULL, batch_done);
    free(labels);
}

static void batch_start(struct rpc *self)
{
    const Sluice__V1__BatchRequest *request = (const Sluice__V1__BatchRequest *)self->request;
    if (request->n_operations > LIMIT_BATCH_OPERATIONS) {
        rpc_fail(self, SLUICE_TOO_LARGE, "a batch holds at most 1,024 operations");
        return;
    }
    struct sluice_operation *operations =
        malloc((request->n_operations + 1) * (sizeof(*operations) + MEDIA_BYTES_MAX + 1));
    if (operations == NULL) {
        rpc_fail(self, SLUICE_MEMORY, NULL);
        return;
    }
    char(*media)[MEDIA_BYTES_MAX + 1] = (void *)(operations + request->n_operations);
    struct sluice_write write;
    if (malformed(self, convert_batch(request, operations, &write)))
        goto done;
    for (size_t i = 0; i < write.operation_count; i++)
        if (operations[i].kind == SLUICE_PUT &&
            malformed(self,
                      media_add_encoding(&operations[i], request->operations[i]->put->content_encoding, media[i])))
            goto done;
    send_batch(self, &write, operations);
done:
    free(operations);
}

/* --- Reads -------------------------------------------------------------------------------------------------------*/

static enum sluice_status get_pack(const struct rpc *self, const struct sluice_answer *answer, struct rpc_message *out)
{
    (void)self;
    return answer->object_count > 0 ? convert_object(&answer->objects[0], answer->fixed, out) : SLUICE_INTERNAL;
}

static void get_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, get_pack);
}

static void get_start(struct rpc *self)
{
    struct sluice_get get;
    if (malformed(self, convert_get((const Sluice__V1__GetRequest *)self->request, &get)) ||
        !rpc_time(self, "at_ns", get.by_object_time, get.key, get.key_size, &get.at_ns) ||
        !rpc_time(self, "after_ns", false, NULL, 0, &get.call.after_ns))
        return;
    if (get.call.after_ns > self->call.store.after_ns)
        self->call.store.after_ns = get.call.after_ns;
    self->call.source_clock = ((const Sluice__V1__GetRequest *)self->request)->clock == SLUICE__V1__CLOCK__SOURCE;
    service_get(rpc_call(self), &get, get_done, self);
}

static void call_start(struct rpc *self)
{
    const Sluice__V1__CallRequest *request = (const Sluice__V1__CallRequest *)self->request;
    Sluice__V1__PutRequest input = SLUICE__V1__PUT_REQUEST__INIT;
    input.key = request->key;
    input.content_type = request->content_type;
    input.idempotency_key = request->idempotency_key;
    input.object_time_ns = request->object_time_ns;
    struct sluice_write write;
    struct sluice_operation put;
    struct sluice_labels labels;
    char media[MEDIA_BYTES_MAX + 1];
    if (malformed(self, request->timeout_ms > INVOKE_TIMEOUT_MS_MAX ? "timeout_ms is at most 60,000" : NULL) ||
        malformed(self, convert_put(&input, &put, &write)) ||
        malformed(self, rpc_labels_read(self->request, &labels, &put)) ||
        malformed(self, media_add_encoding(&put, request->content_encoding, media)) ||
        !rpc_time(self, "object_time_ns", true, put.key, put.key_size, &put.object_time_ns))
        return;
    put.value = self->value;
    put.data_size = self->value_size;
    write.trace = self->traced ? &self->trace : NULL;
    struct service_call *call = rpc_call(self);
    if (request->timeout_ms != 0 && (self->deadline_ns == UINT64_MAX || request->timeout_ms < call->store.timeout_ms))
        call->store.timeout_ms = request->timeout_ms;
    service_invoke(call, &write, request->result + (request->result[0] == '/'), rpc_has_gone, get_done, self);
}

static enum sluice_status list_pack(const struct rpc *self, const struct sluice_answer *answer, struct rpc_message *out)
{
    (void)self;
    return convert_list_answer(answer, &out->head);
}

static void list_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, list_pack);
}

static void list_start(struct rpc *self)
{
    struct sluice_list list;
    struct sluice_labels filter;
    const Sluice__V1__ListRequest *request = (const Sluice__V1__ListRequest *)self->request;
    self->call.source_clock = request->clock == SLUICE__V1__CLOCK__SOURCE;
    if (!malformed(self, convert_list(request, &list)) &&
        !malformed(self, rpc_label_filter_read(request->label, request->n_label, &filter, &list.label_filter,
                                               &list.label_filter_size)) &&
        rpc_time(self, "at_ns", list.by_object_time, list.prefix, list.prefix_size, &list.at_ns))
        service_list(rpc_call(self), &list, list_done, self);
}

static enum sluice_status snapshot_pack(const struct rpc *self, const struct sluice_answer *answer,
                                        struct rpc_message *out)
{
    (void)self;
    return convert_snapshot_answer(answer, &out->head);
}

static void snapshot_done(void *arg, const struct sluice_answer *answer)
{
    reply(arg, answer, snapshot_pack);
}

static void snapshot_start(struct rpc *self)
{
    const Sluice__V1__SnapshotRequest *request = (const Sluice__V1__SnapshotRequest *)self->request;
    size_t keys = request->n_keys, count = keys + request->n_prefixes;
    const char **names = malloc((count + 1) * sizeof(*names));
    size_t *sizes = malloc((count + 1) * sizeof(*sizes));
    struct sluice_snapshot snapshot;
    if (names == NULL || sizes == NULL) {
        rpc_fail(self, SLUICE_MEMORY, NULL);
        goto done;
    }
    if (malformed(self, convert_snapshot(request, names, sizes, names + keys, sizes + keys, &snapshot)) ||
        !rpc_passed(self, times_convert_snapshot(&self->call, times_bare(snapshot.at_ns), &snapshot)))
        goto done;
    self->call.source_clock = request->clock == SLUICE__V1__CLOCK__SOURCE;
    service_snapshot(rpc_call(self), &snapshot, snapshot_done, self);
done:
    free(names);
    free(sizes);
}

const struct rpc_method rpc_store_methods[] = {
    {.path = "/sluice.v1.Store/Put",
     .request = &sluice__v1__put_request__descriptor,
     .value_field = 2, /* data */
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = put_start},
    {.path = "/sluice.v1.Store/Copy",
     .request = &sluice__v1__copy_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = copy_start},
    {.path = "/sluice.v1.Store/Trigger",
     .request = &sluice__v1__put_request__descriptor,
     .value_field = 2, /* data */
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = trigger_start},
    {.path = "/sluice.v1.Store/Call",
     .request = &sluice__v1__call_request__descriptor,
     .value_field = 2, /* data */
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = call_start},
    {.path = "/sluice.v1.Store/Patch",
     .request = &sluice__v1__patch_request__descriptor,
     .value_field = 2, /* data */
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = patch_start},
    {.path = "/sluice.v1.Store/Get",
     .request = &sluice__v1__get_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = get_start},
    {.path = "/sluice.v1.Store/Delete",
     .request = &sluice__v1__delete_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = delete_start},
    {.path = "/sluice.v1.Store/List",
     .request = &sluice__v1__list_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = list_start},
    {.path = "/sluice.v1.Store/Snapshot",
     .request = &sluice__v1__snapshot_request__descriptor,
     .request_bytes_max = (size_t)LIMIT_SNAPSHOT_NAMES * 1100,
     .start = snapshot_start},
    {.path = "/sluice.v1.Store/Batch",
     .request = &sluice__v1__batch_request__descriptor,
     .request_bytes_max = (size_t)65 << 20,
     .start = batch_start},
};
const size_t rpc_store_method_count = sizeof(rpc_store_methods) / sizeof(rpc_store_methods[0]);
