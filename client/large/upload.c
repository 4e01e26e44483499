/* Uploads before their commit: creation, chunks, status and abort. */
#include <stdio.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "client/admin/deploy.h"
#include "client/large/large__.h"
#include "core/base/crc.h"
#include "core/base/panic.h"

#define RENEWAL_MS 3000u

struct step {
    struct large__task task;
    void (*loaded)(struct large__task *task);
    uint64_t offset;
    const void *data;
    size_t size;
    uint32_t crc;
};

static void answer_state(struct large__task *task)
{
    char json[128];
    (void)snprintf(json, sizeof(json), "{\"upload\":\"%s\",\"offset\":%llu,\"chunk_size\":%llu}", task->upload.id,
                   (unsigned long long)task->upload.value.record.size, (unsigned long long)SLUICE_CHUNK_BYTES);
    task__answer(&task->base, &(struct sluice_answer){.status = SLUICE_OK,
                                                      .detail = sluice_status_text(SLUICE_OK),
                                                      .at_ns = task->base.client->seen_time,
                                                      .json = json,
                                                      .durable = true});
}

static void on_stored(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        answer_state(arg);
    else
        large__retry(arg, answer);
}

static void load(struct large__task *task)
{
    large__load(task, ((struct step *)task)->loaded);
}

/* NULL: the call has been refused. */
static struct step *step_create(struct sluice_client *client, const struct sluice_upload *upload, const char *id,
                                void (*loaded)(struct large__task *task), sluice_done done, void *arg)
{
    struct step *self = task__create(client, sizeof(*self), &upload->call, done, arg);
    if (self == NULL || !large__task_name(&self->task, upload->key, upload->key_size, id))
        return NULL;
    self->task.start = load;
    self->loaded = loaded;
    return self;
}

static const char *id_of(const struct sluice_upload *upload)
{
    return upload->id != NULL ? upload->id : "";
}

/* --- The pool of the chunks --- */

/* An operator can give a pool of chunks another selector. It then takes no further uploads for its first one. */
static void find_place(const struct map *map, const struct map_pool *own, char *id)
{
    char prefix[LARGE_POOL_BYTES];
    const struct map_pool *chunks;
    uint32_t hash = crc32c(own->selector, strlen(own->selector)) >> 4;
    do {
        (void)snprintf(prefix, sizeof(prefix), LARGE_POOL_PREFIX "%08x", own->replicas << 28 | (hash++ & 0x0fffffffu));
        chunks = map_pool_find(map, prefix, strlen(prefix));
    } while (chunks != NULL && strcmp(chunks->selector, own->selector) != 0);
    memcpy(id, prefix + strlen(LARGE_POOL_PREFIX), LARGE_PLACE_DIGITS);
}

const char *large__place(const struct sluice_client *client, const char *key, size_t key_size, char *id)
{
    const struct map_pool *pool = map_pool_of(client->map, key, key_size);
    if (pool == NULL || pool->kind != MAP_POOL_PERSISTENT)
        return "values over 64 MiB and uploads need a persistent pool, and this key is in a volatile or trigger pool";
    if (wire_key_internal(key, key_size))
        return "a value below _sluice/ is limited to 64 MiB";
    find_place(client->map, pool, id);
    return NULL;
}

bool large__may_keep(const struct sluice_client *client, const char *key, size_t key_size, const char *id)
{
    char place[LARGE_PLACE_DIGITS], prefix[LARGE_POOL_BYTES];
    if (large__place(client, key, key_size, place) != NULL)
        return false;
    if (memcmp(place, id, sizeof(place)) == 0)
        return true;
    (void)snprintf(prefix, sizeof(prefix), LARGE_POOL_PREFIX "%.8s", id);
    const struct map_pool *own = map_pool_of(client->map, key, key_size);
    const struct map_pool *chunks = map_pool_find(client->map, prefix, strlen(prefix));
    return chunks != NULL && (own->former_replicas >> large_pool_replicas(prefix) & 1) != 0 &&
           chunks->replicas >= own->replicas && strcmp(chunks->selector, own->selector) == 0;
}

static void on_pool(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        load(arg);
    else
        large__retry(arg, answer);
}

static void choose_pool(struct large__task *task)
{
    char prefix[LARGE_POOL_BYTES], policy[192 + SELECTOR_BYTES];
    const char *key = task->upload.value.key;
    const size_t key_size = task->upload.value.record.key_size;
    const struct map *map = task->base.client->map;
    const struct map_pool *own = map_pool_of(map, key, key_size);
    const char *why = large__place(task->base.client, key, key_size, task->upload.id);
    if (task->is_trial && own != NULL && own->kind == MAP_POOL_VOLATILE && !wire_key_internal(key, key_size)) {
        find_place(map, own, task->upload.id);
    } else if (why != NULL) {
        large__fail(task, SLUICE_TOO_LARGE, "%s", why);
        return;
    }
    ASSERT(own != NULL);
    (void)snprintf(prefix, sizeof(prefix), LARGE_POOL_PREFIX "%.8s", task->upload.id);
    const struct map_pool *pool = map_pool_find(map, prefix, strlen(prefix));
    if (pool != NULL && pool->state == MAP_POOL_LIVE) {
        load(task);
        return;
    }
    const struct sluice_call call = task__call(&task->base);
    (void)snprintf(
        policy, sizeof(policy),
        "{\"shards\":%u,\"replicas\":%u,\"selector\":\"%s\",\"affinity\":\"%s\",\"retention\":{\"count\":1}}",
        LARGE_POOL_SHARDS, own->replicas, own->selector, LARGE_POOL_AFFINITY);
    sluice_pool_put(task->base.client, &call, prefix, policy, on_pool, task);
}

static void on_map(void *arg, const struct sluice_answer *answer)
{
    struct large__task *task = arg;
    const struct sluice_client *client = task->base.client;
    if (client->map == NULL || client->closing)
        large__retry(task, answer);
    else if (barrier_holds(client->map))
        large__fail(task, SLUICE_UNAVAILABLE, "%s", client->barrier);
    else
        task->loaded(task);
}

void large__renew_map(struct large__task *task, void (*renewed)(struct large__task *task))
{
    struct sluice_backup_state request = {.call = task__call(&task->base)};
    if (request.call.timeout_ms > RENEWAL_MS)
        request.call.timeout_ms = RENEWAL_MS;
    task->loaded = renewed;
    sluice_backup_state(task->base.client, &request, on_map, task);
}

static void renew_map(struct large__task *task)
{
    large__renew_map(task, choose_pool);
}

/* --- Creation, status and abort --- */

static void store_new(struct large__task *task)
{
    if (task->upload.version != 0)
        answer_state(task);
    else
        large__store(task->base.client, task__call(&task->base), &task->upload, on_stored, task);
}

static void begin(struct sluice_client *client, const struct sluice_upload *upload, bool is_trial, sluice_done done,
                  void *arg)
{
    struct step *self = step_create(client, upload, NULL, store_new, done, arg);
    if (self == NULL)
        return;
    (void)snprintf(self->task.upload.id, sizeof(self->task.upload.id), "%016llx%016llx",
                   (unsigned long long)random_os(), (unsigned long long)random_os());
    self->task.creates = true;
    self->task.is_trial = is_trial;
    self->task.start = renew_map;
    renew_map(&self->task);
}

void sluice_upload_begin(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg)
{
    begin(client, upload, false, done, arg);
}

void sluice__upload_begin_trial(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done,
                                void *arg)
{
    begin(client, upload, true, done, arg);
}

void sluice_upload_status(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg)
{
    struct step *self = step_create(client, upload, id_of(upload), answer_state, done, arg);
    if (self != NULL)
        load(&self->task);
}

static void store_dead(struct large__task *task)
{
    if (task->upload.value.record.until_ns != 0) {
        large__fail(
            task, SLUICE_CONFLICT,
            "the upload has been committed, or may have been; its chunks are collected once no version has them");
        return;
    }
    task->upload.value.record.state = LARGE_DEAD;
    large__store(task->base.client, task__call(&task->base), &task->upload, on_stored, task);
}

void sluice_upload_abort(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg)
{
    struct step *self = step_create(client, upload, id_of(upload), store_dead, done, arg);
    if (self != NULL)
        load(&self->task);
}

/* --- Chunks --- */

static void on_earlier_chunk(void *arg, const struct sluice_answer *answer)
{
    struct step *self = arg;
    if (answer->status != SLUICE_OK)
        large__retry(&self->task, answer);
    else if (answer->objects[0].size == self->size && large__chunk_has(&answer->objects[0], self->crc))
        answer_state(&self->task);
    else
        large__fail(&self->task, SLUICE_CONFLICT,
                    "the upload already has other bytes at offset %llu; if the source has changed, start a new upload",
                    (unsigned long long)self->offset);
}

/* The chunk and the record change in one batch, so there is no chunk that its record does not count. */
static void store_chunk(struct large__task *task)
{
    const struct step *self = (struct step *)task;
    struct large_record *record = &task->upload.value.record;
    char key[LARGE__KEY_BYTES], record_key[LARGE__KEY_BYTES], type[LARGE__CRC_BYTES];
    size_t key_size = large__chunk_key(task->upload.id, self->offset, key);
    if (self->offset < record->size) {
        const struct sluice_get get = {.call = task__call(&task->base), .key = key, .key_size = key_size, .head = true};
        sluice_get(task->base.client, &get, on_earlier_chunk, task);
        return;
    }
    if (self->offset > record->size || record->until_ns != 0) {
        large__fail(task, SLUICE_CONFLICT, "the upload %s %llu bytes, so it cannot continue at offset %llu",
                    record->until_ns != 0 || record->size % SLUICE_CHUNK_BYTES != 0 ? "has ended with" : "has",
                    (unsigned long long)record->size, (unsigned long long)self->offset);
        return;
    }
    record->crc = crc32c_combine(record->crc, self->crc, self->size);
    record->size += self->size;
    (void)snprintf(type, sizeof(type), "%08x", self->crc);
    const struct sluice_operation operations[2] = {large__record_put(&task->upload, record_key),
                                                   {.kind = SLUICE_PUT,
                                                    .key = key,
                                                    .key_size = key_size,
                                                    .content_type = type,
                                                    .content_type_size = sizeof(type) - 1,
                                                    .data = self->data,
                                                    .data_size = self->size}};
    const struct sluice_write write = {.call = task__call(&task->base), .operations = operations, .operation_count = 2};
    sluice_write(task->base.client, &write, on_stored, task);
}

static void append(struct step *self, uint64_t offset, const void *data, size_t size)
{
    if (offset % SLUICE_CHUNK_BYTES != 0 || size == 0 || size > SLUICE_CHUNK_BYTES) {
        task__refuse(&self->task.base, SLUICE_INVALID,
                     "a chunk has 1 byte to 4 MiB, and begins at a multiple of 4 MiB");
        return;
    }
    if (offset >= SLUICE_LARGE_BYTES_MAX) {
        task__refuse(&self->task.base, SLUICE_TOO_LARGE, "a value is limited to 16 GiB");
        return;
    }
    self->offset = offset;
    self->data = data;
    self->size = size;
    self->crc = crc32c(data, size);
    self->task.start(&self->task);
}

void sluice_upload_append(struct sluice_client *client, const struct sluice_upload *upload, uint64_t offset,
                          const void *data, size_t size, sluice_done done, void *arg)
{
    struct step *self = step_create(client, upload, id_of(upload), store_chunk, done, arg);
    if (self != NULL)
        append(self, offset, data, size);
}

void sluice_restore_chunk(struct sluice_client *client, const struct sluice_call *call,
                          const struct sluice_version *chunk, uint64_t offset, sluice_done done, void *arg)
{
    const struct sluice_upload upload = {.call = *call, .key = chunk->key, .key_size = chunk->key_size};
    const struct sluice_large *large = large_find(chunk->content_type, chunk->content_type_size);
    struct step *self = step_create(client, &upload, NULL, store_chunk, done, arg);
    if (self == NULL)
        return;
    if (!call->admin || large == NULL) {
        task__refuse(&self->task.base, SLUICE_INVALID,
                     "restoring a chunk needs admin and the descriptor of its version");
        return;
    }
    large_restored_id(large, self->task.upload.id);
    self->task.creates = offset == 0;
    self->task.start = renew_map;
    append(self, offset, chunk->data, chunk->data_size);
}
