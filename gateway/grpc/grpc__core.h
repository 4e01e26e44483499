/* What the two files that speak with gRPC's C core share: grpc.c, the server, and grpc_call.c, its calls. Nobody else
 * includes this. One thread takes completions; sends may start in the loop's thread too. */
#ifndef GATEWAY_GRPC__CORE_H
#define GATEWAY_GRPC__CORE_H

#include <grpc/byte_buffer.h>
#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpc/slice.h>
#include <grpc/support/alloc.h>
#include <grpc/support/log.h>
#include <grpc/support/time.h>

#include "gateway/grpc/grpc__.h"

/* Calls of one method that may arrive before the thread has taken one: more wait inside gRPC. */
#define SLOTS_PER_METHOD 4
#define SLOTS_MAX        (RPC_METHODS_MAX * SLOTS_PER_METHOD)

/* What a completion belongs to. */
struct tag {
    void (*done)(struct tag *self, bool ok);
};
#define OWNER(tag, type, member) ((type *)(void *)((char *)(tag)-offsetof(type, member)))

struct slot {
    struct tag tag;
    struct gateway_grpc *server;
    const struct rpc_method *method; /* NULL: what no method is registered for */
    struct rpc_figures *figures;
    void *registered;
    grpc_call *call;
    gpr_timespec deadline;
    grpc_metadata_array metadata;
    grpc_byte_buffer *payload;
    grpc_call_details details;
};

struct gateway_grpc {
    struct rpc_shared loops[GATEWAY_THREADS_MAX];
    size_t loop_count;
    size_t next_loop; /* that gets the next call; the completion-queue thread's */
    struct rpc_totals totals;
    struct certificate *certificate; /* NULL: no TLS */
    _Atomic uint64_t generation;     /* of the pair that gRPC has */
    atomic_bool shut_down;
    grpc_server *server;
    grpc_completion_queue *queue;
    atomic_uint queue_refs; /* the running server's, each waiting slot's, each grpc_call's */
    pthread_t thread;
    bool has_thread;
    struct tag stopped;
    int port;
    struct accept_limit *limit;
    atomic_uint refs; /* the gateway's, each call's, the posted job's */
    atomic_uint calls;
    atomic_uint sending;            /* calls whose client has not taken the last send yet */
    atomic_uint_fast64_t active_ns; /* when a call last sent or received, or the drain began */
    struct slot slots[SLOTS_MAX];
    size_t slot_count;
};

/* The last reference shuts the completion queue down, after which gRPC aborts on any new batch. The server's shutdown
 * is too early for that: it completes when the connections have closed, possibly before their calls have ended. */
void rpc__queue_ref(struct gateway_grpc *self);
void rpc__queue_unref(struct gateway_grpc *self);

/* Begins the call that has come to a slot; takes it and its payload. */
void rpc__call_create(struct slot *slot);

#endif
