/* How other threads reach the reactor. */
#include <stdlib.h>
#include <unistd.h>

#include "node/node__.h"

#define POST_RETRY_US 100U

bool node__post(struct node *self, void (*run)(struct node *node, void *arg), void *arg)
{
    struct node__task *task = malloc(sizeof(*task));
    if (task == NULL)
        return false;
    *task = (struct node__task){.run = run, .arg = arg};
    if (queue_push(self->tasks, task))
        return true;
    free(task);
    return false;
}

bool node__post_waiting(struct node *self, void (*run)(struct node *node, void *arg), void *arg)
{
    while (!node__post(self, run, arg)) {
        if (atomic_load(&self->gone))
            return false;
        usleep(POST_RETRY_US);
    }
    return true;
}

static void nothing(struct node *self, void *arg)
{
    (void)self;
    (void)arg;
}

/* A reactor whose queue is full is awake. */
void node__wake(struct node *self)
{
    (void)node__post(self, nothing, NULL);
}

void node__leave(struct node *self)
{
    uint64_t until = clock_monotonic_ns() + 2 * HAND_OVER_NS;
    atomic_store(&self->handing_over, true);
    node__wake(self);
    while (!atomic_load(&self->gone) && clock_monotonic_ns() < until)
        usleep(HAND_OVER_LOOK_NS / 1000);
}
