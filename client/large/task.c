/* The retries of tasks, and the records of uploads. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/large/large__.h"

#define RETRY_NS (100 * NS_PER_MS)

bool large__task_name(struct large__task *self, const char *key, size_t key_size, const char *id)
{
    const char *why = NULL;
    enum sluice_status status = query__check_key(key, key_size, self->base.call.admin, &why);
    if (status == SLUICE_OK && id != NULL && !large_id_valid(id, strlen(id))) {
        status = SLUICE_INVALID;
        why = "this is not the ID of an upload; expected the 32 hexadecimal digits that its creation returned";
    }
    if (status != SLUICE_OK) {
        task__refuse(&self->base, status, why);
        return false;
    }
    if (id != NULL)
        memcpy(self->upload.id, id, sizeof(self->upload.id));
    memcpy(self->upload.value.key, key, key_size);
    self->upload.value.record.key_size = (uint16_t)key_size;
    return true;
}

void large__fail(struct large__task *self, enum sluice_status status, const char *format, ...)
{
    char detail[CLIENT_DETAIL_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(detail, sizeof(detail), format, arguments);
    va_end(arguments);
    task__answer(&self->base,
                 &(struct sluice_answer){.status = status, .detail = detail, .at_ns = self->base.client->seen_time});
}

static void paused(void *arg, const struct sluice_answer *answer)
{
    struct large__task *self = arg;
    if (answer->status == SLUICE_OK)
        self->start(self);
    else
        task__answer(&self->base, answer);
}

void large__retry(struct large__task *self, const struct sluice_answer *failure)
{
    large__retry_after(self, failure, RETRY_NS);
}

void large__retry_after(struct large__task *self, const struct sluice_answer *failure, uint64_t pause_ns)
{
    enum sluice_status status = failure->status;
    uint64_t again_ns = clock_monotonic_ns() + pause_ns;
    bool raced = status == SLUICE_CONDITION_FAILED;
    bool passes = raced || status == SLUICE_BUSY || status == SLUICE_UNAVAILABLE || status == SLUICE_OUTCOME_UNKNOWN;
    if (!passes || self->base.client->closing || again_ns + RETRY_NS >= self->base.deadline_ns) {
        /* Without the objects, which are the store's own. */
        large__fail(self, raced ? SLUICE_BUSY : status, "%s",
                    raced ? "another request is changing this upload; try again" : failure->detail);
        return;
    }
    struct job *pause = job__create(self->base.client, sizeof(*pause), &self->base.call, paused, self, NULL);
    if (pause != NULL)
        timer__set(&self->base.client->timers, &pause->verdict, again_ns);
}

/* --- Records --- */

size_t large__record_key(const char *id, char out[LARGE__KEY_BYTES])
{
    return (size_t)snprintf(out, LARGE__KEY_BYTES, LARGE_POOL_PREFIX "%.8s/u/%.32s", id, id);
}

size_t large__chunk_key(const char *id, uint64_t offset, char out[LARGE__KEY_BYTES])
{
    return (size_t)snprintf(out, LARGE__KEY_BYTES, LARGE_POOL_PREFIX "%.8s/c/%.32s/%u", id, id,
                            (unsigned)(offset / SLUICE_CHUNK_BYTES));
}

bool large__chunk_crc(const struct sluice_object *chunk, uint32_t *out)
{
    char text[LARGE__CRC_BYTES] = "", *end;
    if (chunk->labels_size == strlen(LARGE__CRC_LABEL) + LARGE__CRC_BYTES)
        memcpy(text, chunk->labels + strlen(LARGE__CRC_LABEL), sizeof(text) - 1);
    else if (chunk->content_type_size == sizeof(text) - 1)
        memcpy(text, chunk->content_type, sizeof(text) - 1);
    *out = (uint32_t)strtoul(text, &end, 16);
    return end == text + sizeof(text) - 1;
}

bool large__chunk_has(const struct sluice_object *chunk, uint32_t crc)
{
    uint32_t found;
    return large__chunk_crc(chunk, &found) && found == crc;
}

bool large__upload_read(const struct sluice_object *object, struct large__upload *out)
{
    if (object->key_size < LARGE_ID_DIGITS)
        return false;
    const char *id = object->key + object->key_size - LARGE_ID_DIGITS;
    if (!large_id_valid(id, LARGE_ID_DIGITS) || !large_record_read(object->data, object->data_size, &out->value.record))
        return false;
    memcpy(&out->value, object->data, object->data_size);
    memcpy(out->id, id, LARGE_ID_DIGITS);
    out->id[LARGE_ID_DIGITS] = '\0';
    out->version = object->version;
    return true;
}

struct sluice_operation large__record_put(const struct large__upload *self, char key[LARGE__KEY_BYTES])
{
    return (struct sluice_operation){.kind = SLUICE_PUT,
                                     .key = key,
                                     .key_size = large__record_key(self->id, key),
                                     .data = &self->value,
                                     .data_size = sizeof(self->value.record) + self->value.record.key_size,
                                     .if_version = self->version,
                                     .if_match = self->version != 0,
                                     .if_absent = self->version == 0};
}

void large__store(struct sluice_client *client, struct sluice_call call, const struct large__upload *upload,
                  sluice_done done, void *arg)
{
    char key[LARGE__KEY_BYTES];
    const struct sluice_operation put = large__record_put(upload, key);
    sluice_write(client, &(struct sluice_write){.call = call, .operations = &put, .operation_count = 1}, done, arg);
}

static void on_record(void *arg, const struct sluice_answer *answer)
{
    struct large__task *self = arg;
    struct large__upload found;
    const uint16_t key_size = self->upload.value.record.key_size;
    bool missing = answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED;
    if (missing && self->creates) {
        self->upload.version = 0;
        self->upload.value.record = (struct large_record){
            .format = 1, .state = LARGE_OPEN, .key_size = key_size, .from_ns = self->base.client->seen_time};
        self->loaded(self);
    } else if (!missing && answer->status != SLUICE_OK) {
        large__retry(self, answer);
    } else if (!missing && !large__upload_read(&answer->objects[0], &found)) {
        large__fail(self, SLUICE_CORRUPT, "the record of upload %s cannot be read", self->upload.id);
    } else if (missing || found.value.record.state == LARGE_DEAD || found.value.record.key_size != key_size ||
               memcmp(found.value.key, self->upload.value.key, key_size) != 0) {
        large__fail(self, SLUICE_NOT_FOUND, "this key has no upload %s; it may have been aborted or have expired",
                    self->upload.id);
    } else {
        self->upload = found;
        self->loaded(self);
    }
}

void large__get_record(struct large__task *self, const char *id, sluice_done done)
{
    char key[LARGE__KEY_BYTES];
    const struct sluice_get get = {.call = task__call(&self->base), .key = key, .key_size = large__record_key(id, key)};
    sluice_get(self->base.client, &get, done, self);
}

void large__load(struct large__task *self, void (*loaded)(struct large__task *self))
{
    self->loaded = loaded;
    large__get_record(self, self->upload.id, on_record);
}
