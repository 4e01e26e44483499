/* Builds and receives placeholders:
 *
 * 1. Scan the shard's index, a part at a time, for the versions of the lost revision.
 * 2. Assemble a command with an operation for each, and fillers between them.
 * 3. A snapshot's receiver lays those out at their original offsets, and indexes them. */
#include "core/versions/corruption/placeholder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/versions/cold/cursor.h"
#include "core/versions/versions__.h"

/* The value of each operation. Snapshots carry it, so the layout is frozen. */
struct described {
    struct wire_restored restored;
    struct cold_record record;
};
_Static_assert(sizeof(struct described) == 80, "frozen layout");

struct placeholder_search {
    struct versions *versions;
    uint64_t revision, restored_cut;
    uint64_t time;    /* of the entry, or a lower bound if it was a restore */
    uint32_t missing; /* versions that may still be found */
    uint32_t count;   /* operations up to the last one that was found */
    bool restored;
    struct hot_place key; /* of the next version to look at; empty: the first of all */
    uint64_t number;
    struct wire_operation *operations[WIRE_OPERATIONS_MAX];
};

bool placeholder_possible(const struct versions *versions)
{
    return versions->cold != NULL;
}

struct placeholder_search *placeholder_search_create(struct versions *versions, uint64_t revision,
                                                     uint64_t restored_cut)
{
    uint32_t left = 0;
    struct entry header;
    struct placeholder_search *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->versions = versions;
    self->revision = revision;
    self->restored_cut = restored_cut;
    self->time = versions_header(versions, revision, &header) == SLUICE_OK ? header.time : 0;
    const bool several = cold_entry_versions(versions->cold, versions->group, revision, &left) != SLUICE_OK || left > 1;
    self->missing = several ? WIRE_OPERATIONS_MAX : 1;
    return self;
}

void placeholder_search_destroy(struct placeholder_search *self)
{
    for (uint32_t i = 0; self != NULL && i < self->count; i++)
        free(self->operations[i]);
    free(self);
}

static enum sluice_status add_operation(struct placeholder_search *self, struct slice key, uint64_t number,
                                        const struct cold_record *record, const char *type)
{
    const struct described value = {
        .restored = {.time = record->time, .cut = record->time <= self->restored_cut ? self->restored_cut : 0},
        .record = *record};
    if (record->operation >= WIRE_OPERATIONS_MAX || self->operations[record->operation] != NULL)
        return SLUICE_CORRUPT;
    const size_t size = wire_operation_bytes(key.size, record->type_size, sizeof(value));
    struct wire_operation *operation = calloc(1, size);
    if (operation == NULL)
        return SLUICE_MEMORY;
    *operation = (struct wire_operation){.kind = WIRE_PUT,
                                         .key_size = (uint16_t)key.size,
                                         .content_type_size = (uint16_t)record->type_size,
                                         .value_size = sizeof(value),
                                         .size = (uint32_t)size,
                                         .if_version = number,
                                         .object_time = record->object_time};
    memcpy(operation + 1, key.data, key.size);
    memcpy((char *)(operation + 1) + key.size, type, record->type_size);
    memcpy((char *)operation + size - sizeof(value), &value, sizeof(value));
    self->operations[record->operation] = operation;
    self->count = MAX(self->count, record->operation + 1);
    return SLUICE_OK;
}

static enum sluice_status visit(struct placeholder_search *self, const struct cursor *cursor)
{
    const struct page_row *row = cursor_row(cursor);
    if (row == NULL || row->record.revision != self->revision)
        return cursor->page_status;
    self->missing--;
    self->restored = (row->record.flags & VERSION_RESTORED) != 0;
    self->time = MAX(self->time, row->record.time + self->restored);
    return add_operation(self, cursor->key, cursor->number, &row->record, row->type);
}

static enum sluice_status scan(struct placeholder_search *self, uint32_t records)
{
    const struct cold *cold = self->versions->cold;
    enum sluice_status status = SLUICE_OK;
    struct cursor cursor;
    cursor_init(&cursor, cold, self->versions->group, cold->walk);
    cursor_seek(&cursor, (struct slice){self->key.key, self->key.size}, self->number);
    while (status == SLUICE_OK && self->missing > 0 && cursor.valid) {
        if (records-- == 0) {
            memcpy(self->key.key, cursor.key.data, cursor.key.size);
            self->key.size = cursor.key.size;
            self->number = cursor.number;
            status = SLUICE_AGAIN;
        } else {
            status = visit(self, &cursor);
            cursor_next(&cursor);
        }
    }
    if (status == SLUICE_OK)
        status = cursor_status(&cursor);
    cursor_deinit(&cursor);
    return status;
}

/* An operation that left no version gets a key that has none, so that the others keep their numbers. */
static enum sluice_status add_filler(struct placeholder_search *self, uint32_t operation)
{
    char key[32];
    const int size = snprintf(key, sizeof(key), WIRE_INTERNAL_PREFIX "lost/%u", operation);
    const struct cold_record record = {.operation = operation, .time = 1, .object_time = 1};
    return add_operation(self, (struct slice){key, (size_t)size}, 1, &record, "");
}

static enum sluice_status assemble(struct placeholder_search *self, struct entry *out)
{
    struct wire_command command = {.version = 1,
                                   .kind = self->restored ? WIRE_COMMAND_RESTORE : WIRE_COMMAND_WRITE,
                                   .operation_count = (uint16_t)self->count,
                                   .size = sizeof(command)};
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->operations[i] == NULL && add_filler(self, i) != SLUICE_OK)
            return SLUICE_MEMORY;
        command.size += self->operations[i]->size;
    }
    struct buf *body = buf_create(command.size);
    if (body == NULL)
        return SLUICE_MEMORY;
    uint8_t *at = mempcpy(body->data, &command, sizeof(command));
    for (uint32_t i = 0; i < self->count; i++)
        at = mempcpy(at, self->operations[i], self->operations[i]->size);
    out->kind = ENTRY_COMMAND;
    out->body = body;
    out->body_crc = crc32c(body->data, body->size);
    return SLUICE_OK;
}

enum sluice_status placeholder_search_step(struct placeholder_search *self, uint32_t records, struct entry *out)
{
    enum sluice_status status = scan(self, records);
    if (status != SLUICE_OK)
        return status;
    *out = (struct entry){.index = self->revision,
                          .time = self->time,
                          .epoch = self->versions->epoch,
                          .group = self->versions->group,
                          .kind = ENTRY_NOOP,
                          .lost = true};
    return self->count == 0 ? SLUICE_OK : assemble(self, out);
}

/* ---- The receiver of a snapshot ---- */

static const struct cold_record *record_of(const struct wire_operation_view *view)
{
    return &((const struct described *)view->value)->record;
}

/* The size of a body that has room for all keys and content types at their original offsets; 0: malformed. */
static uint32_t body_bytes(const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    uint64_t size = 0;
    while (wire_operation_next(command, &offset, &view)) {
        if (view.operation->value_size != sizeof(struct described))
            return 0;
        const struct cold_record *record = record_of(&view);
        const uint64_t held = (record->flags & VERSION_DELTA) != 0 ? sizeof(struct wire_delta) : record->value_size;
        if ((record->flags & ~VERSION_FLAGS) != 0 || record->value_size > WIRE_VALUE_BYTES_MAX ||
            record->value_offset + held > WIRE_BODY_BYTES_MAX)
            return 0;
        size = MAX(size, (uint64_t)record->key_offset + view.operation->key_size);
        size = MAX(size, (uint64_t)record->type_offset + view.operation->content_type_size);
        size = MAX(size, record->value_offset);
    }
    return size <= WIRE_BODY_BYTES_MAX ? (uint32_t)size : 0;
}

/* The index gets the original offsets, so that it fits the real entry if a replica with a good copy returns. */
static struct version lay_out(const struct wire_operation_view *view, uint32_t operation, struct buf *body)
{
    const struct cold_record *record = record_of(view);
    const uint32_t key_size = view->operation->key_size, type_size = view->operation->content_type_size;
    return (struct version){.key = memcpy(body->data + record->key_offset, view->key, key_size),
                            .content_type = memcpy(body->data + record->type_offset, view->content_type, type_size),
                            .value = body->data + record->value_offset,
                            .key_size = key_size,
                            .content_type_size = type_size,
                            .value_size = record->value_size,
                            .flags = record->flags,
                            .version = view->operation->if_version,
                            .revision = record->revision,
                            .time = record->time,
                            .object_time = record->object_time,
                            .operation = operation};
}

enum sluice_status placeholder_ingest(struct versions *versions, const struct entry *entry, const bool *kept,
                                      uint32_t count)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    if (!placeholder_possible(versions) || entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        command->operation_count != count || body_bytes(command) == 0)
        return SLUICE_INVALID;
    struct entry stored = *entry;
    stored.lost = true;
    if (command->kind == WIRE_COMMAND_RESTORE)
        stored.time = MAX(stored.time, versions->position_time);
    stored.body = buf_create(body_bytes(command));
    struct version *made = calloc(count, sizeof(*made));
    enum sluice_status status = SLUICE_MEMORY;
    if (stored.body != NULL && made != NULL) {
        struct wire_operation_view view;
        size_t offset = 0;
        uint32_t made_count = 0;
        for (uint32_t i = 0; i < count && wire_operation_next(command, &offset, &view); i++)
            if (kept[i])
                made[made_count++] = lay_out(&view, i, stored.body);
        status = versions_ingest_entry(versions, &stored, made, made_count);
    }
    free(made);
    buf_unref(stored.body);
    return status;
}
