/* Checks the operations of a write, and lays them out as a command. */
#include <stdlib.h>
#include <string.h>

#include "client/objects/write__.h"
#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "protocol/bulk.h"
#include "protocol/event_time/backdated.h"
#include "protocol/stored_type.h"

/* Only a bulk write, a mirror and a backfill may set the labels of protocol/event_time/backdated.h. */
static bool keeps_marks(const struct sluice_operation *operation)
{
    const struct wire_operation head = {.if_version = operation->if_version};
    return operation->mirrored || (!operation->if_match && bulk_condition_of(&head).guarded);
}

static const char *labels_error(const struct sluice_operation *operation)
{
    struct stored_labels labels;
    if (operation->kind == SLUICE_DELETE && !keeps_marks(operation))
        return "a delete carries no labels";
    return stored_labels_read(operation->labels, operation->labels_size, &labels);
}

const char *write__operation_error(const struct sluice_operation *operation, bool admin, enum sluice_status *status)
{
    const char *why = NULL;
    *status = query__check_key(operation->key, operation->key_size, admin, &why);
    if (*status != SLUICE_OK)
        return why;
    *status = SLUICE_INVALID;
    if (operation->kind < SLUICE_PUT || operation->kind > SLUICE_PATCH)
        return "an operation must be a put, a delete or a patch";
    if (operation->kind == SLUICE_PATCH &&
        (operation->codec < SLUICE_CODEC_APPEND || operation->codec > SLUICE_CODEC_LAMBDA))
        return "a patch must be an append, a JSON merge patch, a zstd frame or in the format of the pool's lambda";
    if (operation->kind == SLUICE_PATCH && operation->content_type_size > 0)
        return "a patch cannot change the object's content type";
    if (operation->content_type_size > WIRE_CONTENT_TYPE_BYTES_MAX)
        return "a content type must be at most 255 bytes long";
    if (operation->has_object_time && operation->object_time_ns == 0)
        return "an event time must be after 1970";
    if (operation->kind == SLUICE_DELETE && operation->data_size > 0)
        return "a delete carries no value";
    if (operation->data_size > WIRE_VALUE_BYTES_MAX) {
        *status = SLUICE_TOO_LARGE;
        return "a value must be at most 64 MiB long in one write; a larger one needs an upload";
    }
    if (stored_type_may_have_labels(operation->content_type, operation->content_type_size) &&
        stored_type_read(operation->content_type, operation->content_type_size).labels != NULL)
        return "the content type has a zero byte, and would be read as labels";
    return operation->labels_size > 0 ? labels_error(operation) : NULL;
}

/* Of what lies behind the names. */
static size_t value_bytes(const struct sluice_operation *operation)
{
    return operation->data_size + (operation->kind == SLUICE_PATCH ? sizeof(struct wire_delta) : 0);
}

static struct stored_type type_of(const struct sluice_operation *operation, const struct sluice_trace *trace,
                                  struct sluice_labels *scratch)
{
    struct stored_type type = {.type = operation->content_type,
                               .type_size = operation->content_type_size,
                               .labels = operation->labels,
                               .labels_size = operation->labels_size,
                               .trace = trace};
    if (type.labels_size > 0 && !keeps_marks(operation))
        type.labels = labels_unmarked(type.labels, &type.labels_size, scratch);
    return type;
}

static size_t operation_bytes(const struct sluice_operation *operation, const struct sluice_trace *trace)
{
    struct sluice_labels scratch;
    const struct stored_type type = type_of(operation, trace, &scratch);
    return wire_operation_bytes(operation->key_size, stored_type_size(&type), value_bytes(operation));
}

/* Writes head, names and (unless it travels in its own buffer) value; returns the bytes written. `at` is zeroed. */
static size_t put_operation(uint8_t *at, const struct sluice_operation *operation, const struct sluice_trace *trace,
                            bool with_value)
{
    struct sluice_labels scratch;
    const struct stored_type type = type_of(operation, trace, &scratch);
    size_t type_size = stored_type_size(&type);
    size_t value_at = wire_operation_value_offset(operation->key_size, type_size);
    const struct wire_operation head = {
        .kind = (uint8_t)operation->kind,
        .flags = operation_flags(operation),
        .key_size = (uint16_t)operation->key_size,
        .content_type_size = (uint16_t)type_size,
        .value_size = (uint32_t)value_bytes(operation),
        .size = (uint32_t)operation_bytes(operation, trace),
        .if_version = operation->if_version,
        .object_time = operation->has_object_time ? operation->object_time_ns : 0,
    };
    memcpy(at, &head, sizeof(head));
    memcpy(at + sizeof(head), operation->key, operation->key_size);
    stored_type_put(&type, at + sizeof(head) + operation->key_size);
    if (!with_value)
        return value_at;
    if (operation->kind == SLUICE_PATCH) {
        const struct wire_delta delta = {.codec = (uint8_t)operation->codec, .bytes = (uint32_t)operation->data_size};
        memcpy(at + value_at, &delta, sizeof(delta));
        value_at += sizeof(delta);
    }
    if (operation->data_size > 0)
        memcpy(at + value_at, operation_data(operation), operation->data_size);
    return head.size;
}

/* A single value goes out of the user's buffer, where its room ends at a multiple of 8 as sluice_value_create's does.
 * What lies between the value's end and that multiple is sent too: zeroes, as the log should not keep stray bytes. */
static bool goes_uncopied(const struct sluice_write *request)
{
    const struct sluice_operation *operation = &request->operations[0];
    struct buf *buf = (struct buf *)(void *)operation->value;
    if (request->operation_count != 1 || buf == NULL || operation->kind == SLUICE_PATCH || operation->data_size == 0 ||
        wire_pad(operation->data_size) > buf->size)
        return false;
    for (size_t i = operation->data_size; i < wire_pad(operation->data_size); i++)
        if (buf->data[i] != 0)
            buf->data[i] = 0;
    return true;
}

/* A large value gets a buffer of its own, which is its only copy here. NULL: it goes inside the command. */
static struct buf *value_apart(const struct sluice_write *request)
{
    const struct sluice_operation *operation = &request->operations[0];
    if (goes_uncopied(request))
        return buf_ref((struct buf *)(void *)operation->value);
    if (request->operation_count != 1 || operation->kind != SLUICE_PUT || operation->data_size < FABRIC_BULK_BYTES_MIN)
        return NULL;
    struct buf *copy = shared_create(operation->data_size, 0);
    if (copy == NULL)
        copy = (struct buf *)(void *)sluice_value_create((uint32_t)operation->data_size);
    if (copy != NULL)
        memcpy(copy->data, operation_data(operation), operation->data_size);
    if (shared_is_value(copy))
        shared_filled(copy, copy->size);
    return copy;
}

bool write__build(struct write_job *self, const struct sluice_write *request, const struct wire_run *run)
{
    self->value = value_apart(request);
    bool uncopied = self->value != NULL;
    const struct sluice_trace *trace = request->trace;
    size_t total = sizeof(struct wire_command) + (run == NULL ? 0 : run->size), held = total;
    for (size_t i = 0; i < request->operation_count; i++) {
        const struct sluice_operation *operation = &request->operations[i];
        size_t size = operation_bytes(operation, trace);
        total += size;
        held += uncopied ? size - wire_pad(operation->data_size) : size;
        if (total > WIRE_BODY_BYTES_MAX) {
            job__refuse(&self->job, SLUICE_TOO_LARGE, "a batch must be at most 65 MiB long, its keys included");
            return false;
        }
    }
    self->command = calloc(1, held);
    if (self->command == NULL) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the write; nothing was applied");
        return false;
    }
    *self->command = (struct wire_command){
        .version = run == NULL ? 1 : RUN_COMMAND_VERSION,
        .kind = WIRE_COMMAND_WRITE,
        .operation_count = (uint16_t)request->operation_count,
        .size = (uint32_t)total,
    };
    if (run != NULL)
        memcpy(self->command + 1, run, run->size);
    uint8_t *at = (uint8_t *)self->command + wire_command_head_size(self->command);
    for (size_t i = 0; i < request->operation_count; i++)
        at += put_operation(at, &request->operations[i], trace, !uncopied);
    self->command_size = held;
    return true;
}

/* --- Commands without values --- */

struct wire_command *write__command(enum wire_command_kind kind, const char *key, size_t key_size, uint64_t if_version)
{
    const struct sluice_operation operation = {
        .kind = SLUICE_PUT, .key = key, .key_size = key_size, .if_version = if_version};
    size_t size = sizeof(struct wire_command) + wire_operation_bytes(key_size, 0, 0);
    struct wire_command *command = calloc(1, size);
    if (command == NULL)
        return NULL;
    *command = (struct wire_command){.version = 1, .kind = (uint8_t)kind, .operation_count = 1, .size = (uint32_t)size};
    (void)put_operation((uint8_t *)(command + 1), &operation, NULL, true);
    return command;
}

void write__ask(struct ask *ask, const struct wire_command *command, uint32_t shard)
{
    ask->target = ASK_SHARD;
    ask->shard = shard;
    ask->writes = true;
    ask->flags |= WIRE_FLAG_ADMIN;
    ask->body = command;
    ask->body_size = command->size;
    ask->body_crc = crc32c(command, command->size);
}
