/* The chunks of a copy or an append: in the source's own upload, in a fork of it, or in a new upload. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/large/derive__.h"
#include "core/base/crc.h"

#define BLOCKED_NS NS_PER_S /* an append that makes no progress for so long is taken to have failed */

static const struct sluice_answer raced = {.status = SLUICE_CONDITION_FAILED};
static const struct sluice_answer collected = {.status = SLUICE_UNAVAILABLE,
                                               .detail = "the chunks were collected meanwhile; try again"};

static struct large_record *record_of(struct derive *self)
{
    return &self->task.upload.value.record;
}

static uint64_t final_size(const struct derive *self)
{
    return self->source.size + self->operation.data_size;
}

/* False: the answer has no record that can still be used, and the task goes on elsewhere. */
static bool read_record(struct derive *self, const struct sluice_answer *answer, struct large__upload *out)
{
    if (answer->status == SLUICE_OK && !large__upload_read(&answer->objects[0], out))
        large__fail(&self->task, SLUICE_CORRUPT, "the record of an upload cannot be read");
    else if (answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED ||
             (answer->status == SLUICE_OK && out->value.record.state == LARGE_DEAD))
        derive__again(self, &collected);
    else if (answer->status != SLUICE_OK)
        large__retry(&self->task, answer);
    else
        return true;
    return false;
}

/* --- The version --- */

static void on_version(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    if (answer->status == SLUICE_CONDITION_FAILED && self->operation.kind == SLUICE_PATCH)
        derive__again(self, answer);
    else
        task__answer(&self->task.base, answer);
}

static void write_version(struct derive *self)
{
    char type[WIRE_CONTENT_TYPE_BYTES_MAX];
    struct sluice_operation put = derive__put(self);
    const uint32_t crc = self->operation.data_size > 0 ? record_of(self)->crc : large_crc(self->source.large);
    const struct sluice_large large = large_make(self->task.upload.id, final_size(self), crc);
    memcpy(mempcpy(type, put.content_type, put.content_type_size), &large, sizeof(large));
    put.content_type = type;
    put.content_type_size += sizeof(large);
    derive__write(self, &put, record_of(self)->until_ns, self->operation.kind == SLUICE_PATCH, on_version);
}

/* --- Pieces, each of which lies within one chunk --- */

static void next_piece(struct derive *self);

static void on_reloaded(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    struct large__upload upload;
    if (!read_record(self, answer, &upload))
        return;
    self->task.upload = upload;
    next_piece(self);
}

static void reload(struct large__task *task)
{
    large__get_record(task, task->upload.id, on_reloaded);
}

/* No other call adds to a fork or an upload that this one has made, so its record tells where to continue. */
static void interrupted(struct derive *self, const struct sluice_answer *failure)
{
    self->task.start = reload;
    if (failure->status == SLUICE_GONE) /* a write was applied, and its record has changed again since */
        failure = &raced;
    if (self->in_place)
        derive__again(self, failure);
    else
        large__retry(&self->task, failure);
}

static void on_sealed(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        write_version(arg);
    else
        interrupted(arg, answer);
}

static void on_stored(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    if (answer->status != SLUICE_OK) {
        interrupted(self, answer);
        return;
    }
    self->task.upload.version = answer->objects[0].version;
    if (++self->pieces > self->furthest) {
        self->furthest = self->pieces;
        task__renew(&self->task.base);
    }
    if (self->in_place) {
        self->extended.source = self->source_large;
        self->extended.size = record_of(self)->size;
    }
    if (self->in_place && record_of(self)->size == final_size(self))
        write_version(self);
    else
        next_piece(self);
}

/* `before` is the checksum of what the chunk has so far. */
static void store_piece(struct derive *self, const void *data, size_t size, uint32_t before)
{
    struct large_record *record = record_of(self);
    char key[LARGE__KEY_BYTES], record_key[LARGE__KEY_BYTES], label[sizeof(LARGE__CRC_LABEL) + LARGE__CRC_BYTES];
    const uint32_t crc = crc32c(data, size);
    const size_t label_size =
        (size_t)snprintf(label, sizeof(label), LARGE__CRC_LABEL "%08x", crc32c_combine(before, crc, size));
    struct sluice_operation chunk = {.key = key, .data = data, .data_size = size};
    chunk.key_size = large__chunk_key(self->task.upload.id, record->size, key);
    if (record->size % SLUICE_CHUNK_BYTES == 0) {
        chunk.kind = SLUICE_PUT;
        chunk.content_type = label + strlen(LARGE__CRC_LABEL);
        chunk.content_type_size = LARGE__CRC_BYTES - 1;
    } else {
        chunk.kind = SLUICE_PATCH;
        chunk.codec = SLUICE_CODEC_APPEND;
        chunk.labels = label;
        chunk.labels_size = label_size;
    }
    if (record->shared == 0 || record->size >= self->source.size)
        record->crc = crc32c_combine(record->crc, crc, size);
    record->size += size;
    if (self->in_place)
        large__mark_sealed(&self->task);
    const struct sluice_operation operations[2] = {large__record_put(&self->task.upload, record_key), chunk};
    const struct sluice_write write = {
        .call = task__call(&self->task.base), .operations = operations, .operation_count = 2};
    sluice_write(self->task.base.client, &write, on_stored, self);
}

static void store_appended(struct derive *self, uint32_t before)
{
    const uint64_t at = record_of(self)->size;
    store_piece(self, sluice_value_data(self->operation.value) + (at - self->source.size),
                MIN(final_size(self) - at, SLUICE_CHUNK_BYTES - at % SLUICE_CHUNK_BYTES), before);
}

static void on_last_chunk(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    uint32_t crc;
    if (answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED)
        interrupted(self, &raced);
    else if (answer->status != SLUICE_OK)
        interrupted(self, answer);
    else if (!large__chunk_crc(&answer->objects[0], &crc))
        large__fail(&self->task, SLUICE_CORRUPT, "the last chunk of upload %s has no checksum", self->task.upload.id);
    else
        store_appended(self, crc);
}

static void on_source_chunk(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        store_piece(arg, answer->objects[0].data, answer->objects[0].data_size, 0);
    else if (answer->status == SLUICE_GONE)
        derive__again(arg, &collected);
    else
        interrupted(arg, answer);
}

/* An append takes an ordinary value beyond 64 MiB. It gives up early if another write has come first. */
static void on_latest_range(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    const enum sluice_status status = answer->status;
    if (status == SLUICE_OK && answer->objects[0].version == self->source.version &&
        answer->objects[0].epoch == self->source.epoch)
        store_piece(self, answer->objects[0].data, answer->objects[0].data_size, 0);
    else if (status == SLUICE_OK || status == SLUICE_RANGE || status == SLUICE_NOT_FOUND || status == SLUICE_DELETED)
        derive__again(self, &raced);
    else
        interrupted(self, answer);
}

static void next_piece(struct derive *self)
{
    const uint64_t at = record_of(self)->size;
    const struct sluice_call call = task__call(&self->task.base);
    char key[LARGE__KEY_BYTES];
    if (at >= final_size(self)) {
        large__seal(&self->task, on_sealed);
    } else if (at < self->source.size && self->source.large != NULL) {
        const struct sluice_object source = {
            .key = "", .content_type = "", .size = self->source.size, .large = self->source.large};
        sluice_large_read(self->task.base.client, &call, &source, at, SLUICE_CHUNK_BYTES, on_source_chunk, self);
    } else if (at < self->source.size) {
        const struct sluice_get get = {.call = call,
                                       .key = self->operation.key,
                                       .key_size = self->operation.key_size,
                                       .offset = at,
                                       .length = SLUICE_CHUNK_BYTES};
        sluice_get(self->task.base.client, &get, on_latest_range, self);
    } else if (at % SLUICE_CHUNK_BYTES == 0) {
        store_appended(self, 0);
    } else {
        const struct sluice_get get = {
            .call = call, .key = key, .key_size = large__chunk_key(self->task.upload.id, at, key), .head = true};
        sluice_get(self->task.base.client, &get, on_last_chunk, self);
    }
}

/* --- A new upload --- */

static void on_begun(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    if (answer->status != SLUICE_OK) {
        derive__again(self, answer);
    } else if (sscanf(answer->json, "{\"upload\":\"%32[0-9a-f]", self->task.upload.id) != 1) {
        large__fail(&self->task, SLUICE_INTERNAL, "the new upload has no ID");
    } else {
        self->task.start = reload;
        reload(&self->task);
    }
}

void derive__upload(struct derive *self)
{
    const struct sluice_upload upload = {
        .call = task__call(&self->task.base), .key = self->operation.key, .key_size = self->operation.key_size};
    self->in_place = false;
    self->pieces = 0;
    sluice_upload_begin(self->task.base.client, &upload, on_begun, self);
}

/* --- Sharing --- */

static void on_forked(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    if (answer->status != SLUICE_OK) {
        derive__again(self, answer->status == SLUICE_GONE ? &raced : answer);
        return;
    }
    self->task.upload.version = answer->objects[0].version;
    next_piece(self);
}

/* The batch also writes the source's record, so it fails if the collector has changed that. */
static void fork_upload(struct derive *self, const struct large__upload *source)
{
    struct large__upload *fork = &self->task.upload;
    char keys[2][LARGE__KEY_BYTES];
    const uint64_t shared = self->source.size / SLUICE_CHUNK_BYTES * SLUICE_CHUNK_BYTES;
    (void)snprintf(fork->id, sizeof(fork->id), "%.20s%012llx", source->id, (unsigned long long)(random_os() >> 16));
    fork->version = 0;
    fork->value.record = (struct large_record){.format = 1,
                                               .state = LARGE_OPEN,
                                               .key_size = (uint16_t)self->operation.key_size,
                                               .crc = large_crc(self->source.large),
                                               .size = shared,
                                               .from_ns = self->task.base.client->seen_time,
                                               .shared = shared};
    memcpy(fork->value.record.parent, shared == source->value.record.shared ? source->value.record.parent : source->id,
           LARGE_ID_DIGITS);
    const struct sluice_operation operations[2] = {large__record_put(fork, keys[0]),
                                                   large__record_put(source, keys[1])};
    const struct sluice_write write = {
        .call = task__call(&self->task.base), .operations = operations, .operation_count = 2};
    sluice_write(self->task.base.client, &write, on_forked, self);
}

/* Another append has stored bytes behind the source's end. Waiting for its version only saves a fork. */
static bool worth_waiting(struct derive *self, uint64_t size)
{
    const uint64_t now = clock_monotonic_ns();
    if (self->blocked.version != self->source.version || self->blocked.size != size) {
        self->blocked.version = self->source.version;
        self->blocked.size = size;
        self->blocked.since_ns = now;
        return true;
    }
    const uint64_t waited = now - self->blocked.since_ns;
    return waited < BLOCKED_NS && now + 2 * waited < self->task.base.deadline_ns;
}

static void on_source_record(void *arg, const struct sluice_answer *answer)
{
    struct derive *self = arg;
    struct large__upload upload;
    if (!read_record(self, answer, &upload))
        return;
    const struct large_record *record = &upload.value.record;
    /* Only forks grow, because a client may still repeat the commit of an upload that it has made. */
    const bool own = record->shared != 0 && record->key_size == self->operation.key_size &&
                     memcmp(upload.value.key, self->operation.key, record->key_size) == 0;
    const bool extended = memcmp(&self->extended.source, self->source.large, sizeof(self->source_large)) == 0;
    const bool relabels = self->operation.kind == SLUICE_PATCH && self->operation.data_size == 0;
    self->in_place = own && (relabels || record->size == (extended ? self->extended.size : self->source.size));
    if (self->in_place) {
        self->task.upload = upload;
        next_piece(self);
    } else if (own && self->operation.data_size > 0 && worth_waiting(self, record->size)) {
        derive__again(self, &raced);
    } else {
        fork_upload(self, &upload);
    }
}

void derive__share(struct derive *self)
{
    self->pieces = 0;
    self->task.start = self->read_source;
    large__get_record(&self->task, self->source.large->id, on_source_record);
}
