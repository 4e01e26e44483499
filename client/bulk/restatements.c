/* Sends the restatements of small values in batches. A log entry for each would cost more than the imported records if
 * there are many keys. A batch fails as a whole, so the keys that remain are then restated one by one. */
#include <stdlib.h>
#include <string.h>

#include "client/bulk/bulk__.h"

#define PUTS_MAX      64U
#define PUT_BYTES_MAX 1024U /* of a content type, labels and value */

struct bulk_restatements {
    size_t count, size;
    struct bulk_key *keys[PUTS_MAX];
    struct sluice_operation puts[PUTS_MAX];
    char contents[PUTS_MAX * PUT_BYTES_MAX];
};

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct bulk_restatements *batch = arg;
    struct bulk *self = batch->keys[0]->bulk;
    if (answer->status == SLUICE_OK) {
        for (size_t i = 0; i < batch->count; i++)
            batch->keys[i]->backdated = 0;
        task__renew(&self->task);
    } else {
        self->must_restate = self->restates_singly = true;
    }
    free(batch);
    bulk__call_ended(self);
}

static void send_batch(struct bulk_lane *lane)
{
    struct bulk *self = lane->bulk;
    struct bulk_restatements *batch = lane->restatements;
    const struct sluice_write write = {
        .call = self->task.call, .operations = batch->puts, .operation_count = batch->count};
    lane->restatements = NULL;
    self->calls++;
    if (write__bulk(self->task.client, &write, on_written, batch) == 0)
        on_written(batch, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE});
}

static const void *keep(struct bulk_restatements *batch, const void *data, size_t size)
{
    char *copy = batch->contents + batch->size;
    batch->size += size;
    return size > 0 ? memcpy(copy, data, size) : copy;
}

bool bulk__queue_restatement(struct bulk_key *key, struct sluice_operation put)
{
    struct bulk_lane *lane = key->lane;
    if (key->bulk->restates_singly || put.content_type_size + put.labels_size + put.data_size > PUT_BYTES_MAX)
        return false;
    if (lane->restatements == NULL)
        lane->restatements = calloc(1, sizeof(*lane->restatements));
    struct bulk_restatements *batch = lane->restatements;
    if (batch == NULL)
        return false;
    put.key = key->records->put->key;
    put.key_size = key->records->put->key_size;
    put.content_type = keep(batch, put.content_type, put.content_type_size);
    put.labels = keep(batch, put.labels, put.labels_size);
    put.data = keep(batch, put.data, put.data_size);
    batch->keys[batch->count] = key;
    batch->puts[batch->count++] = put;
    key->bulk->must_flush = true;
    if (batch->count == PUTS_MAX)
        send_batch(lane);
    return true;
}

void bulk__flush_restatements(struct bulk *self)
{
    for (size_t i = 0; i < self->lane_count; i++)
        if (self->lanes[i].restatements != NULL)
            send_batch(&self->lanes[i]);
}
