/* sluice.v1.Holds: instants that retention keeps. */
#include "api/proto/sluice.pb-c.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/grpc/protowire.h"

enum { LIST_HOLDS = 1 };

static enum sluice_status append_hold(const json_t *object, uint32_t field, struct bytes *out)
{
    Sluice__V1__Hold hold = SLUICE__V1__HOLD__INIT;
    hold.name = rpc_json_text(object, "name");
    hold.at_ns = (int64_t)rpc_json_number(object, "at_ns");
    hold.state = rpc_json_text(object, "state");
    enum sluice_status status = SLUICE_OK;
    if (field != 0)
        status = protowire_append_head(out, field, protobuf_c_message_get_packed_size(&hold.base));
    return status == SLUICE_OK ? protowire_append(out, &hold.base) : status;
}

static enum sluice_status convert_hold(const char *json, struct bytes *out)
{
    json_t *object = json_loads(json, 0, NULL);
    enum sluice_status status = object != NULL ? append_hold(object, 0, out) : SLUICE_INTERNAL;
    json_decref(object);
    return status;
}

static enum sluice_status convert_holds(const char *json, struct bytes *out)
{
    json_t *document = json_loads(json, 0, NULL);
    const json_t *holds = json_object_get(document, "holds");
    enum sluice_status status = json_is_array(holds) ? SLUICE_OK : SLUICE_INTERNAL;
    for (size_t i = 0; i < json_array_size(holds) && status == SLUICE_OK; i++)
        status = append_hold(json_array_get(holds, i), LIST_HOLDS, out);
    json_decref(document);
    return status;
}

static void held(void *arg, const struct sluice_answer *answer)
{
    rpc_reply_json(arg, answer, convert_hold);
}

static void listed(void *arg, const struct sluice_answer *answer)
{
    rpc_reply_json(arg, answer, convert_holds);
}

static void deleted(void *arg, const struct sluice_answer *answer)
{
    rpc_reply_json(arg, answer, NULL);
}

static void put_start(struct rpc *rpc)
{
    const Sluice__V1__PutHoldRequest *request = (const Sluice__V1__PutHoldRequest *)rpc->request;
    const struct sluice_call call = rpc_call(rpc);
    if (request->at_ns < 0)
        rpc_fail(rpc, SLUICE_INVALID, "times are nanoseconds since 1970 and not negative");
    else
        sluice_hold_put(rpc->shared->service->client, &call, request->name, (uint64_t)request->at_ns, held, rpc);
}

static void list_start(struct rpc *rpc)
{
    const struct sluice_call call = rpc_call(rpc);
    sluice_hold_get(rpc->shared->service->client, &call, NULL, listed, rpc);
}

static void delete_start(struct rpc *rpc)
{
    const struct sluice_call call = rpc_call(rpc);
    sluice_hold_delete(rpc->shared->service->client, &call, ((const Sluice__V1__DeleteHoldRequest *)rpc->request)->name,
                       deleted, rpc);
}

const struct rpc_method rpc_holds_methods[] = {
    {.path = "/sluice.v1.Holds/Put",
     .role = AUTH_ADMIN,
     .request = &sluice__v1__put_hold_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = put_start},
    {.path = "/sluice.v1.Holds/List",
     .role = AUTH_READ,
     .request = &sluice__v1__list_holds_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = list_start},
    {.path = "/sluice.v1.Holds/Delete",
     .role = AUTH_ADMIN,
     .request = &sluice__v1__delete_hold_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = delete_start},
};
const size_t rpc_holds_method_count = sizeof(rpc_holds_methods) / sizeof(rpc_holds_methods[0]);
