/* Administrative operations: the fields of a request become arguments for the service, and its document becomes the
 * response. */
#include <stdlib.h>
#include <string.h>

#include "api/proto/sluice.pb-c.h"
#include "core/base/panic.h"
#include "gateway/grpc/document.h"
#include "gateway/grpc/grpc__.h"

void rpc_done(void *arg, const struct sluice_answer *answer)
{
    struct rpc *self = arg;
    struct rpc_message message = {0};
    if (answer->status != SLUICE_OK) {
        rpc_fail_answer(self, answer);
        return;
    }
    enum sluice_status status =
        document_pack(self->method->response, answer->json != NULL ? answer->json : "{}", &message.head);
    if (status == SLUICE_OK) {
        rpc_succeed(self, &message);
        return;
    }
    rpc_message_free(&message);
    rpc_fail(self, status, NULL);
}

bool rpc__arguments(struct rpc *self)
{
    const struct parameter *parameter = self->call.operation->parameters;
    for (; parameter != NULL && parameter->name != NULL; parameter++) {
        char storage[PARAMETER_FIELD_BYTES];
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field_by_name(
            self->request->descriptor, parameter_field(parameter, storage));
        if (field != NULL && parameter->type != PARAMETER_BYTES && document_has(self->request, field) &&
            !service_argument(&self->call, parameter, document_field(self->request, field)))
            return false;
    }
    return true;
}

void rpc__control(struct rpc *self)
{
    self->call.value = self->value;
    self->call.value_size = self->value_size;
    if (rpc_passed(self, rpc__arguments(self)))
        service_run(rpc_call(self), rpc_done, self);
}

/* --- Upload ------------------------------------------------------------------------------------------------------*/

struct part {
    struct part *next;
    struct sluice_value *value;
    size_t size;
};

struct upload {
    struct part *first, *last;
    struct sluice_value *file; /* the parts in one piece */
    size_t size;
};

static void upload_release(void *state)
{
    struct upload *self = state;
    for (struct part *next; self->first != NULL; self->first = next) {
        next = self->first->next;
        sluice_value_unref(self->first->value);
        free(self->first);
    }
    sluice_value_unref(self->file);
    free(self);
}

static enum sluice_status upload_first(struct rpc *rpc, const char **why)
{
    if (!rpc__arguments(rpc)) {
        *why = rpc->call.why;
        return rpc->call.status;
    }
    rpc->state = calloc(1, sizeof(struct upload));
    return rpc->state != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

static enum sluice_status upload_received(struct rpc *rpc, const char **why)
{
    const Sluice__V1__UploadRequest *request = (const Sluice__V1__UploadRequest *)rpc->request;
    enum sluice_status status = SLUICE_OK;
    if (rpc->state == NULL) {
        status = upload_first(rpc, why);
    } else if (request->name[0] != '\0' || request->manifest_json[0] != '\0') {
        *why = "name and manifest are allowed only in the first message of an upload";
        status = SLUICE_INVALID;
    }
    if (status != SLUICE_OK || rpc->value == NULL)
        return status;

    struct upload *self = rpc->state;
    if (rpc->value_size > rpc->shared->value_bytes_max - self->size) {
        *why = "the file exceeds the limit of 64 MiB, or the gateway's lower --value-limit";
        return SLUICE_TOO_LARGE;
    }
    struct part *part = malloc(sizeof(*part));
    if (part == NULL)
        return SLUICE_MEMORY;
    *part = (struct part){.value = rpc->value, .size = rpc->value_size};
    rpc->value = NULL;
    self->size += part->size;
    if (self->last != NULL)
        self->last->next = part;
    else
        self->first = part;
    self->last = part;
    return SLUICE_OK;
}

/* The file in one piece: a single part is one already. */
static struct sluice_value *upload_file(struct upload *self)
{
    if (self->first == self->last)
        return sluice_value_ref(self->first->value);
    struct sluice_value *out = sluice_value_create((uint32_t)self->size);
    if (out == NULL)
        return NULL;
    size_t at = 0;
    for (struct part *part = self->first; part != NULL; part = part->next) {
        memcpy(sluice_value_data(out) + at, sluice_value_data(part->value), part->size);
        at += part->size;
    }
    ASSERT(at == self->size);
    return out;
}

static void upload_start(struct rpc *rpc)
{
    struct upload *self = rpc->state;
    if (self != NULL && self->size > 0) {
        rpc->call.value = self->file = upload_file(self);
        rpc->call.value_size = self->size;
        if (!rpc_passed(rpc, self->file != NULL || service_no_memory(&rpc->call)))
            return;
    }
    service_run(rpc_call(rpc), rpc_done, rpc);
}

const struct rpc_method rpc_control_methods[] = {
    {.path = "/sluice.v1.Lambdas/Upload",
     .takes_stream = true,
     .request = &sluice__v1__upload_request__descriptor,
     .value_field = 3, /* file */
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .received = upload_received,
     .start = upload_start,
     .release = upload_release},
};
const size_t rpc_control_method_count = sizeof(rpc_control_methods) / sizeof(rpc_control_methods[0]);
