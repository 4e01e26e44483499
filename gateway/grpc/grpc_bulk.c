#include "gateway/grpc/grpc_bulk.h"

#include "gateway/grpc/convert.h"
#include "gateway/grpc/labels.h"
#include "gateway/service/data/bulk.h"
#include "gateway/service/times.h"
#include "gateway/text/media.h"

static bool add_record(struct bulk_stream *stream, const Sluice__V1__PutRequest *record)
{
    struct sluice_operation put;
    struct sluice_write write;
    struct sluice_labels labels;
    char media[MEDIA_BYTES_MAX + 1];
    const char *why = convert_put(record, &put, &write);
    if (why == NULL && (write.idempotency_key != NULL || write.ack_delivered || record->upload[0] != '\0'))
        why = "a record has no idempotency_key, ack or upload";
    if (why == NULL)
        why = rpc_labels_read(&record->base, &labels, &put);
    if (why == NULL)
        why = media_add_encoding(&put, record->content_encoding, media);
    put.data = record->data.data;
    put.data_size = record->data.len;
    return why == NULL ? bulk_stream_add(stream, &put, times_bare(put.object_time_ns))
                       : bulk_stream_refuse(stream, SLUICE_INVALID, why);
}

/* Between two messages the call belongs to another thread, so the store must have finished by then. */
static void on_progress(void *arg)
{
    struct rpc *rpc = arg;
    if (bulk_stream_backlog(rpc->state) > 0)
        return;
    if (rpc->request != NULL && !bulk_stream_failed(rpc->state)) {
        rpc_next(rpc, 0);
        return;
    }
    const struct sluice_answer answer = bulk_stream_answer(rpc->state);
    rpc_done(rpc, &answer);
}

static void take_message(struct rpc *rpc)
{
    const Sluice__V1__PutManyRequest *message = (const void *)rpc->request;
    struct service_call *call = rpc_call(rpc);
    if (rpc->state == NULL) {
        const bool keyed = message != NULL && message->idempotency_key[0] != '\0';
        const struct bulk_options options = {.backfill = message != NULL && message->backfill,
                                             .evict = message != NULL && message->evict,
                                             .replace = message != NULL && message->replace,
                                             .idempotency_key = keyed ? message->idempotency_key : NULL,
                                             .progressed = on_progress,
                                             .arg = rpc};
        rpc->state = bulk_stream_create(call, &options);
    }
    if (!rpc_passed(rpc, rpc->state != NULL && service_recheck(call)))
        return;
    if (message == NULL)
        bulk_stream_end(rpc->state);
    for (size_t i = 0; message != NULL && i < message->n_records; i++)
        if (!add_record(rpc->state, message->records[i]))
            break;
    on_progress(rpc);
}

static void on_gone(struct rpc *rpc)
{
    if (rpc->state != NULL)
        bulk_stream_destroy(rpc->state);
    rpc->state = NULL;
    rpc_fail(rpc, SLUICE_OUTCOME_UNKNOWN, "the call was cancelled; some of its records may be stored");
}

static void release(void *state)
{
    bulk_stream_destroy(state);
}

const struct rpc_method rpc_bulk_method = {.path = "/sluice.v1.Store/PutMany",
                                           .takes_stream = true,
                                           .by_turns = true,
                                           .request = &sluice__v1__put_many_request__descriptor,
                                           .request_bytes_max = (size_t)65 << 20,
                                           .start = take_message,
                                           .gone = on_gone,
                                           .release = release};
