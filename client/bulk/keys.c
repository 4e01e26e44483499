/* Rounds that do something for each key, with a bounded number of keys at a time. */
#include <sys/param.h>

#include "client/bulk/bulk__.h"

#define KEYS_IN_FLIGHT  256U
#define BYTES_IN_FLIGHT (16U << 20)

static void start_next(struct bulk *self)
{
    while (!self->interrupted && self->visited < self->key_count) {
        self->calls++;
        if (self->visit(&self->keys[self->visited++]))
            return;
        self->calls--;
    }
}

void bulk__each_key(struct bulk *self, bool (*visit)(struct bulk_key *key))
{
    const size_t width = MIN(KEYS_IN_FLIGHT, self->task.client->in_flight_max / 16);
    self->visit = visit;
    self->visited = 0;
    for (size_t i = 0; i <= MIN(width, BYTES_IN_FLIGHT / (self->largest_current + 1)); i++)
        start_next(self);
}

void bulk__key_done(struct bulk_key *key)
{
    start_next(key->bulk);
    bulk__call_ended(key->bulk);
}

void bulk__read_current(struct bulk_key *key, bool with_value, sluice_done done)
{
    const struct sluice_operation *put = key->records->put;
    const struct sluice_get get = {
        .call = key->bulk->task.call, .key = put->key, .key_size = put->key_size, .head = !with_value};
    sluice_get(key->bulk->task.client, &get, done, key);
}

void bulk__read_history(struct bulk_key *key, struct sluice_history history, sluice_done done)
{
    history.call = key->bulk->task.call;
    history.key = key->records->put->key;
    history.key_size = key->records->put->key_size;
    sluice_history(key->bulk->task.client, &history, done, key);
}
