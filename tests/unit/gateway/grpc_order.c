/* The program's definitions of gRPC's functions take precedence over the library's. */
#include "tests/unit/gateway/grpc_order.h"

#include <dlfcn.h>
#include <grpc/grpc.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "core/base/panic.h"

#define HELD_MAX       1024
#define ORIGINAL(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

static atomic_bool holding;
static void *_Atomic shutdown_tag;
static grpc_event held[HELD_MAX];
static atomic_uint held_count, delivered;

void grpc_order_shutdown_first(void)
{
    holding = true;
}

unsigned grpc_order_held(void)
{
    return held_count;
}

void grpc_server_shutdown_and_notify(grpc_server *server, grpc_completion_queue *cq, void *tag)
{
    shutdown_tag = tag;
    ORIGINAL(grpc_server_shutdown_and_notify)(server, cq, tag);
}

grpc_event grpc_completion_queue_next(grpc_completion_queue *cq, gpr_timespec deadline, void *reserved)
{
    if (delivered < held_count)
        return held[delivered++];
    for (;;) {
        const grpc_event event = ORIGINAL(grpc_completion_queue_next)(cq, deadline, reserved);
        if (event.tag == shutdown_tag)
            holding = false;
        if (!holding)
            return event;
        ASSERT(held_count < HELD_MAX);
        held[held_count++] = event;
    }
}
