/* The references that calls and loops hold to the server and its queue. */
#include <pthread.h>
#include <stdlib.h>

#include "core/base/panic.h"
#include "gateway/grpc/grpc__core.h"

void rpc__queue_ref(struct gateway_grpc *self)
{
    const unsigned before = atomic_fetch_add(&self->queue_refs, 1);
    ASSERT(before > 0);
}

void rpc__queue_unref(struct gateway_grpc *self)
{
    if (atomic_fetch_sub(&self->queue_refs, 1) == 1)
        grpc_completion_queue_shutdown(self->queue);
}

void rpc__shared_ref(struct rpc_shared *self)
{
    atomic_fetch_add(&self->server->refs, 1);
}

void rpc__shared_unref(struct rpc_shared *self)
{
    struct gateway_grpc *server = self->server;
    if (atomic_fetch_sub(&server->refs, 1) != 1)
        return;
    for (size_t i = 0; i < server->loop_count; i++)
        pthread_mutex_destroy(&server->loops[i].lock);
    free(server);
}
