/* The last rounds of a bulk write: restating current values, and counting what count limits will remove. */
#include <sys/param.h>

#include "client/bulk/bulk__.h"

const char *bulk__restated_labels(const struct sluice_object *current, struct stored_labels *out)
{
    if (current->large != NULL)
        return "the record is older than the key's current value, which has over 64 MiB";
    return labels_mark(current->labels, current->labels_size, RESTATED_LABEL, current->object_time_ns, out)
               ? NULL
               : BULK_LABELS_TEXT;
}

struct bulk_condition bulk__restatement(const struct sluice_object *current)
{
    return (struct bulk_condition){
        .guarded = true, .restates = true, .follows = current->version, .backfill = !current->late};
}

static struct sluice_operation copy_of(const struct sluice_object *source, const struct stored_labels *labels,
                                       struct bulk_condition condition)
{
    return (struct sluice_operation){.kind = SLUICE_PUT,
                                     .key = source->key,
                                     .key_size = source->key_size,
                                     .content_type = source->content_type,
                                     .content_type_size = source->content_type_size,
                                     .data = source->data,
                                     .data_size = source->data_size,
                                     .if_version = bulk_condition_pack(condition),
                                     .has_object_time = true,
                                     .object_time_ns = source->object_time_ns,
                                     .labels = labels->text,
                                     .labels_size = labels->size};
}

bool bulk__put_copy(const struct task *task, const struct sluice_object *source, const struct stored_labels *labels,
                    struct bulk_condition condition, sluice_done done, void *arg)
{
    const struct sluice_operation put = copy_of(source, labels, condition);
    const struct sluice_write write = {
        .call = task->call, .operations = &put, .operation_count = 1, .trace = source->trace};
    return write__bulk(task->client, &write, done, arg) != 0;
}

/* NOT_CURRENT: another writer has followed the backdated versions with a current value. Reads find the current value
 * also if its restatement is refused. */
static void on_restated(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    const enum sluice_status status = answer->status;
    if (status == SLUICE_BUSY && clock_monotonic_ns() < key->bulk->task.deadline_ns) {
        key->bulk->must_restate = true;
    } else if (status == SLUICE_OK || status == SLUICE_GONE || status == BULK_NOT_CURRENT ||
               status == SLUICE_NOT_FOUND || status == SLUICE_DELETED || bulk__can_skip(key, status)) {
        key->backdated = 0;
        task__renew(&key->bulk->task);
    } else {
        (void)bulk__fail(key->bulk, key->records, status, answer->detail);
    }
    bulk__key_done(key);
}

static void on_current(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    struct bulk *self = key->bulk;
    const struct sluice_object *current = answer->objects;
    struct stored_labels labels;
    /* After an error, later records may have been stored without a response. */
    if (answer->status != SLUICE_OK || (self->status == SLUICE_OK && current->version > key->backdated)) {
        on_restated(key, answer);
        return;
    }
    const char *why = bulk__restated_labels(current, &labels);
    if (why != NULL) {
        on_restated(key, &(struct sluice_answer){.status = SLUICE_UNPROCESSABLE, .detail = why});
        return;
    }
    const struct bulk_condition condition = bulk__restatement(current);
    /* A command has one trace. */
    if (current->trace == NULL && bulk__queue_restatement(key, copy_of(current, &labels, condition)))
        bulk__key_done(key);
    else if (!bulk__put_copy(&self->task, current, &labels, condition, on_restated, key))
        on_restated(key, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE, .detail = BULK_OVERLOADED_TEXT});
}

bool bulk__restate(struct bulk_key *key)
{
    if (key->backdated == 0)
        return false;
    bulk__read_current(key, true, on_current);
    return true;
}

/* Numbers also rise across a purge, so only the oldest version tells whether the key is full. */
static void on_oldest(void *arg, const struct sluice_answer *answer)
{
    struct bulk_key *key = arg;
    const uint64_t excess = key->written - key->count_limit;
    if (answer->status != SLUICE_OK && answer->status != SLUICE_NOT_FOUND && !bulk__can_skip(key, answer->status))
        (void)bulk__fail(key->bulk, key->records, answer->status, answer->detail);
    else if (answer->object_count > 0 && answer->objects->version <= excess + 1)
        key->bulk->losses->displaced += MIN(key->stored_past, excess);
    bulk__key_done(key);
}

bool bulk__count_displaced(struct bulk_key *key)
{
    if (key->count_limit == 0 || key->written <= key->count_limit || key->stored_past == 0)
        return false;
    bulk__read_history(key, (struct sluice_history){.limit = 1}, on_oldest);
    return true;
}
