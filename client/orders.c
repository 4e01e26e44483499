/* Commands to several shards of which all have to answer before a job goes on. */
#include <stdlib.h>

#include "client/control__.h"
#include "client/objects/objects__.h"

void orders__drop(struct orders *self)
{
    for (size_t i = 0; i < self->count; i++) {
        ask__cancel(&self->items[i].ask);
        free(self->items[i].command);
    }
    free(self->items);
    *self = (struct orders){0};
}

bool orders__add(struct orders *self, struct job *job, struct wire_command *command, uint32_t shard,
                 void (*done)(struct ask *ask, const struct reply *reply))
{
    struct order *grown = command == NULL ? NULL : reallocarray(self->items, self->count + 1, sizeof(*self->items));
    if (grown == NULL) {
        free(command);
        return false;
    }
    self->items = grown;
    struct order *order = &grown[self->count++];
    order->command = command;
    job__ask(job, &order->ask, WIRE_WRITE, done);
    write__ask(&order->ask, command, shard);
    return true;
}

void orders__start(struct orders *self)
{
    self->left = self->count;
    for (size_t i = 0; i < self->count; i++)
        ask__start(&self->items[i].ask);
}

bool orders__answered(struct orders *self)
{
    if (--self->left > 0)
        return false;
    orders__drop(self);
    return true;
}
