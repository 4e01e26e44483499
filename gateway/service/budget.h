/* The memory that the requests in flight may hold, over all threads and both transports. Any thread. */
#ifndef GATEWAY_SERVICE_BUDGET_H
#define GATEWAY_SERVICE_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "core/base/panic.h"

struct budget {
    _Atomic uint64_t used; /* <= limit */
    uint64_t limit;
};

/* False: there is too little left, and nothing was taken. */
static inline bool budget_take(struct budget *self, uint64_t bytes)
{
    uint64_t used = atomic_load_explicit(&self->used, memory_order_relaxed);
    do {
        if (bytes > self->limit - used)
            return false;
    } while (bytes > 0 && !atomic_compare_exchange_weak(&self->used, &used, used + bytes));
    return true;
}

static inline void budget_return(struct budget *self, uint64_t bytes)
{
    uint64_t before = bytes > 0 ? atomic_fetch_sub(&self->used, bytes) : 0;
    ASSERT(before >= bytes);
}

#endif
