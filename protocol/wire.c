#include "protocol/wire.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/backup/restored_order.h"
#include "protocol/bulk.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/run.h"
#include "protocol/retained.h"
#include "protocol/stored_type.h"

/* The smallest form of each: what a reader may look at before it has checked anything. */
_Static_assert(sizeof(struct wire_header) % 8 == 0, "a body begins aligned");
_Static_assert(sizeof(struct wire_command) % 8 == 0, "operations begin aligned");
_Static_assert(WIRE_OPERATIONS_MAX <= UINT16_MAX, "operation_count is 16 bits");

#define OPERATION_FLAGS (WIRE_IF_VERSION | WIRE_IF_ABSENT | WIRE_IF_PRESENT | WIRE_OBJECT_TIME | WIRE_MIRRORED)

static enum sluice_status refuse(enum sluice_status status, const char *sentence, const char **why)
{
    *why = sentence;
    return status;
}

static int aligned(const void *data)
{
    return ((uintptr_t)data & 7) == 0;
}

enum sluice_status wire_header_read(const void *data, size_t size, const struct wire_header **out, const char **why)
{
    const struct wire_header *header = data;
    if (size < sizeof(*header))
        return refuse(SLUICE_INVALID, "the message is shorter than its 64-byte header", why);
    if (!aligned(data))
        return refuse(SLUICE_INVALID, "a message begins at a multiple of 8 bytes", why);
    if (header->magic != WIRE_MAGIC)
        return refuse(SLUICE_INVALID, "the message is not a core RPC message", why);
    if (header->version != WIRE_VERSION)
        return refuse(SLUICE_VERSION, "the message is of another version of core RPC; this side speaks version 1", why);
    if (header->body_size > WIRE_BODY_BYTES_MAX)
        return refuse(SLUICE_TOO_LARGE, "a message's body has at most 65 MiB", why);
    if (header->body_size != size - sizeof(*header))
        return refuse(SLUICE_INVALID, "the message is not as long as its header says", why);
    *out = header;
    return SLUICE_OK;
}

static const char *const codec_names[] = {
    [WIRE_CODEC_APPEND] = "append", [WIRE_CODEC_MERGE] = "merge", [WIRE_CODEC_ZSTD] = "zstd"};

const char *wire_codec_name(unsigned codec)
{
    return codec <= WIRE_CODEC_MAX ? codec_names[codec] : NULL;
}

unsigned wire_codec_named(const char *name)
{
    unsigned codec = WIRE_CODEC_MAX;
    while (codec > 0 && strcmp(codec_names[codec], name) != 0)
        codec--;
    return codec;
}

/* What a patch says of itself fits what follows it. Its value begins at a multiple of 8, as the operation does. */
static enum sluice_status check_delta(const struct wire_operation *operation, const char **why)
{
    const struct wire_delta *delta =
        (const struct wire_delta *)(const void *)((const uint8_t *)operation +
                                                  wire_operation_value_offset(operation->key_size,
                                                                              operation->content_type_size));
    if (operation->value_size < sizeof(*delta) || delta->bytes != operation->value_size - sizeof(*delta))
        return refuse(SLUICE_INVALID, "a patch is not as long as it says", why);
    bool known = (delta->codec > 0 && delta->codec <= WIRE_CODEC_MAX) ||
                 (delta->codec == WIRE_CODEC_LAMBDA && delta->state == WIRE_DELTA_ASKED);
    if (!known || delta->state > WIRE_DELTA_REFUSED ||
        (delta->state == WIRE_DELTA_ASKED && delta->chain > WIRE_CHAIN_MAX))
        return refuse(SLUICE_INVALID, "a patch has an unknown format", why);
    bool settled = delta->state == WIRE_DELTA_SETTLED, whole = delta->state == WIRE_DELTA_WHOLE;
    if ((settled && (delta->chain == 0 || delta->chain > delta->base || delta->size > WIRE_VALUE_BYTES_MAX)) ||
        (whole && delta->bytes != delta->size) ||
        (delta->state == WIRE_DELTA_REFUSED && !sluice_status_known(delta->size)))
        return refuse(SLUICE_INVALID, "a resolved patch is inconsistent", why);
    return SLUICE_OK;
}

/* One operation with `left` bytes from its first to the command's last. `head`: what its value holds beside the
 * object's. */
static enum sluice_status check_operation(const struct wire_operation *operation, size_t left, uint32_t head,
                                          const char **why)
{
    if (left < sizeof(*operation))
        return refuse(SLUICE_INVALID, "the command ends within an operation", why);
    if (operation->kind < WIRE_PUT || operation->kind > WIRE_PATCH)
        return refuse(SLUICE_INVALID, "an operation must be a put, a delete or a patch", why);
    uint32_t known = OPERATION_FLAGS | (operation->kind == WIRE_DELETE ? WIRE_EXPIRED | WIRE_PURGE : WIRE_TENTATIVE);
    if (wire_is_chained(operation))
        known = WIRE_BULK | WIRE_OBJECT_TIME | WIRE_TENTATIVE;
    const uint32_t reserved =
        operation->reserved & (head != 0 ? ~(WIRE_RESTORED_CLASS | WIRE_RESTORED_SPARES) : UINT32_MAX);
    if ((operation->flags & ~known) != 0 ||
        (reserved != 0 && (reserved != WIRE_OPERATION_CALL || operation->kind != WIRE_PUT)))
        return refuse(SLUICE_INVALID, "an operation has an unknown flag", why);
    if (operation->key_size == 0 || operation->key_size > WIRE_KEY_BYTES_MAX)
        return refuse(SLUICE_INVALID, "a key has 1 to 1,024 bytes", why);
    if (operation->content_type_size > WIRE_STORED_TYPE_BYTES_MAX)
        return refuse(SLUICE_INVALID, "a content type has at most 255 bytes, and labels 1,024", why);
    uint32_t patch = operation->kind == WIRE_PATCH ? sizeof(struct wire_delta) : 0;
    if (operation->value_size > WIRE_VALUE_BYTES_MAX + head + patch)
        return refuse(SLUICE_TOO_LARGE, "a value has at most 64 MiB", why);
    if (operation->kind == WIRE_DELETE && operation->value_size != 0)
        return refuse(SLUICE_INVALID, "a delete carries no value", why);
    if (operation->size !=
        wire_operation_bytes(operation->key_size, operation->content_type_size, operation->value_size))
        return refuse(SLUICE_INVALID, "an operation's size does not fit its parts", why);
    if (operation->size > left)
        return refuse(SLUICE_INVALID, "the command ends within an operation", why);
    if (operation->content_type_size > WIRE_CONTENT_TYPE_BYTES_MAX &&
        !stored_type_fits((const char *)(operation + 1) + operation->key_size, operation->content_type_size))
        return refuse(SLUICE_INVALID, "a content type has at most 255 bytes", why);
    if ((operation->flags & WIRE_MIRRORED) != 0 &&
        !stored_type_may_have_labels((const char *)(operation + 1) + operation->key_size, operation->content_type_size))
        return refuse(SLUICE_INVALID, "a mirrored operation has its source time as a label", why);
    if (operation->kind == WIRE_PATCH)
        return check_delta(operation, why);
    return SLUICE_OK;
}

struct named {
    const char *key;
    size_t size;
};

static int compare_named(const void *left, const void *right)
{
    const struct named *a = left, *b = right;
    if (a->size != b->size)
        return a->size < b->size ? -1 : 1;
    return memcmp(a->key, b->key, a->size);
}

/* All operations of an entry happen at one revision, so a key can't be named twice. Sorting bounds what a hostile
 * sender can make this cost. */
static int keys_differ(const struct wire_command *command)
{
    struct named keys[WIRE_OPERATIONS_MAX];
    struct wire_operation_view view;
    size_t offset = 0, count = 0;
    while (wire_operation_next(command, &offset, &view))
        keys[count++] = (struct named){view.key, view.operation->key_size};
    qsort(keys, count, sizeof(keys[0]), compare_named);
    for (size_t i = 1; i < count; i++)
        if (compare_named(&keys[i - 1], &keys[i]) == 0)
            return 0;
    return 1;
}

size_t wire_operations_offset(const struct wire_command *command)
{
    return wire_command_head_size(command);
}

enum sluice_status wire_command_read(const void *data, size_t size, const struct wire_command **out, const char **why)
{
    const struct wire_command *command = data;
    if (size < sizeof(*command))
        return refuse(SLUICE_INVALID, "the command is shorter than 64 bytes", why);
    if (!aligned(data))
        return refuse(SLUICE_INVALID, "a command begins at a multiple of 8 bytes", why);
    if (command->version != 1 && command->version != RUN_COMMAND_VERSION)
        return refuse(SLUICE_VERSION, "the command is of another version; this side reads versions 1 and 2", why);
    if (command->kind < WIRE_COMMAND_WRITE || command->kind > WIRE_COMMAND_FORGET)
        return refuse(SLUICE_INVALID, "this kind of command is not known here", why);
    if (size > WIRE_BODY_BYTES_MAX)
        return refuse(SLUICE_TOO_LARGE, "a command has at most 65 MiB", why);
    if (command->size != size)
        return refuse(SLUICE_INVALID, "the command is not as long as it says", why);
    if (command->operation_count == 0 || command->operation_count > WIRE_OPERATIONS_MAX)
        return refuse(SLUICE_INVALID, "a command has 1 to 1,024 operations", why);
    bool plain = command->version == 1 && command->kind == WIRE_COMMAND_WRITE;
    const char *run_error = plain ? NULL : wire_run_error(command);
    if (run_error != NULL)
        return refuse(SLUICE_INVALID, run_error, why);
    size_t offset = wire_command_head_size(command);
    uint32_t head = command->kind == WIRE_COMMAND_RESTORE ? sizeof(struct wire_restored) : 0;
    for (uint16_t i = 0; i < command->operation_count; i++) {
        const struct wire_operation *operation =
            (const struct wire_operation *)(const void *)((const uint8_t *)data + offset);
        enum sluice_status status = check_operation(operation, size - offset, head, why);
        if (status != SLUICE_OK)
            return status;
        if ((operation->flags & WIRE_PURGE) != 0 && command->operation_count != 1)
            return refuse(SLUICE_INVALID, "a purge cannot be part of a batch", why);
        if ((operation->flags & WIRE_TENTATIVE) != 0 && command->operation_count != 1)
            return refuse(SLUICE_INVALID, "a tentative write cannot be part of a batch", why);
        offset += operation->size;
    }
    if (offset != size)
        return refuse(SLUICE_INVALID, "bytes follow the command's last operation", why);
    if (command->operation_count > 1 && !keys_differ(command))
        return refuse(SLUICE_INVALID, "a batch names each key at most once", why);
    *out = command;
    return SLUICE_OK;
}

enum sluice_status wire_restore_read(const struct wire_command *command, const char **why)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (wire_operation_next(command, &offset, &view)) {
        const struct wire_operation *operation = view.operation;
        const struct wire_restored *head = view.value;
        if (operation->kind != WIRE_PUT || operation->value_size < sizeof(*head) || operation->if_version == 0)
            return refuse(SLUICE_INVALID, "a restored version has a number, and a value that begins with its times",
                          why);
        if ((head->flags & (WIRE_RESTORED_TIED | WIRE_RESTORED_IN_ORDER)) == WIRE_RESTORED_TIED)
            return refuse(SLUICE_INVALID, "a restored version has an unknown flag", why);
        if ((head->flags & WIRE_RESTORED_TOMBSTONE) != 0 && operation->value_size != sizeof(*head))
            return refuse(SLUICE_INVALID, "a tombstone carries no value", why);
        if (head->time == 0 || operation->object_time == 0 || (!wire_restored_in_order(head) && head->time > head->cut))
            return refuse(SLUICE_INVALID, "a restored version needs two times, and none after its cut", why);
    }
    return SLUICE_OK;
}

void wire_traced_put(uint8_t *at, const char *type, size_t type_size, const struct sluice_trace *trace)
{
    if (type_size > 0)
        memcpy(at, type, type_size);
    if (wire_traced_size(type_size, trace) == type_size)
        return;
    memcpy(at + type_size, trace, sizeof(*trace));
    at[type_size] = 0; /* whatever the caller has as its version */
}

int wire_record_next(const void *data, size_t size, size_t *offset, struct wire_record_view *out)
{
    if (*offset == size)
        return 0;
    if (*offset > size || size - *offset < sizeof(struct wire_record) || !aligned(data))
        return -1;
    const uint8_t *at = (const uint8_t *)data + *offset;
    const struct wire_record *record = (const struct wire_record *)(const void *)at;
    if (record->key_size > WIRE_KEY_BYTES_MAX || record->content_type_size > WIRE_STORED_TYPE_BYTES_MAX ||
        record->carried_size > record->value_size || record->value_size > WIRE_VALUE_BYTES_MAX ||
        (record->carried_size > 0 && (record->flags & WIRE_RECORD_VALUE) == 0))
        return -1;
    size_t plain = sizeof(*record) + record->key_size + record->content_type_size + record->carried_size;
    size_t left = size - *offset;
    if (plain > left || (record->content_type_size > WIRE_CONTENT_TYPE_BYTES_MAX &&
                         !stored_type_fits((const char *)(record + 1) + record->key_size, record->content_type_size)))
        return -1;
    out->record = record;
    out->key = (const char *)(record + 1);
    out->content_type = out->key + record->key_size;
    out->value = out->content_type + record->content_type_size;
    /* The last record of a reply goes without its padding, so that a value can be sent out of its own buffer. */
    *offset += wire_pad(plain) < left ? wire_pad(plain) : left;
    return 1;
}
