#include <stdlib.h>
#include <string.h>

#include "core/lambda/timers/window_queues__.h"
#include "protocol/text/fnv.h"

#include <uthash.h>

#define STALE_NS (10 * NS_PER_S) /* a window that has not come back by then was removed */

/* The last window that was put back. Those before it wake earlier. */
struct window_queue {
    UT_hash_handle hh;
    uint64_t id, start, wake_ns;
};

static uint64_t id_of(const struct lambda__timer *window)
{
    return fnv1a(fnv1a(FNV_BASIS, window->text, strlen(window->text) + 1), window->key, window->head.key_size);
}

static struct window_queue *find(struct window_queue *list, uint64_t id)
{
    struct window_queue *found = NULL;
    HASH_FIND(hh, list, &id, sizeof(id), found);
    return found;
}

uint64_t window_queues_turn(struct window_queue *list, const struct lambda__timer *window, uint64_t now)
{
    const struct window_queue *self = list != NULL ? find(list, id_of(window)) : NULL;
    return self != NULL && self->start < window->head.since && now < self->wake_ns + STALE_NS ? self->wake_ns + 1 : 0;
}

void window_queues_note(struct window_queue **list, const struct lambda__timer *window, uint64_t wake_ns)
{
    const uint64_t id = id_of(window);
    struct window_queue *self = find(*list, id);
    if (wake_ns == 0) {
        if (self != NULL && self->start <= window->head.since) {
            HASH_DEL(*list, self);
            free(self);
        }
        return;
    }
    if (self == NULL && (self = calloc(1, sizeof(*self))) != NULL) {
        self->id = id;
        HASH_ADD(hh, *list, id, sizeof(self->id), self);
    }
    if (self != NULL) {
        self->start = window->head.since;
        self->wake_ns = wake_ns;
    }
}

void window_queues_free(struct window_queue *list)
{
    struct window_queue *each = list;
    HASH_CLEAR(hh, list);
    for (struct window_queue *next; each != NULL; each = next) {
        next = each->hh.next;
        free(each);
    }
}
