#include "core/versions/packed/block.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "protocol/wire.h"

#define OPERATION_WEIGHT 4u
#define LIGHT_BYTES      64u /* a get takes such a value from its page */
#define DIGEST_BYTES     (sizeof(struct wire_command) - offsetof(struct wire_command, idempotency))

enum field {
    FIELD_BALLOT,
    FIELD_EPOCH,
    FIELD_OPENED,
    FIELD_KIND,
    FIELD_OPERATIONS, /* 0: the body is not taken apart */
    FIELD_COMMAND,    /* its version and kind */
    FIELD_REVISION,
    FIELD_TIME,
    FIELDS
};

struct table {
    size_t count, operation_count;
    /* For each entry. */
    uint64_t fields[FIELDS][BLOCK_ENTRIES_MAX];
    uint64_t deadlines[BLOCK_ENTRIES_MAX], clients[BLOCK_ENTRIES_MAX];
    uint64_t sequences[BLOCK_ENTRIES_MAX], watermarks[BLOCK_ENTRIES_MAX];
    struct slice digests[BLOCK_ENTRIES_MAX];
    struct slice rests[BLOCK_ENTRIES_MAX]; /* between the command and its operations, or the whole body */
    /* For each operation. */
    uint64_t kinds[COLUMN_ROWS_MAX]; /* with the flags */
    uint64_t conditions[COLUMN_ROWS_MAX], object_times[COLUMN_ROWS_MAX];
    uint64_t times[COLUMN_ROWS_MAX]; /* of their entries; not stored */
    struct slice keys[COLUMN_ROWS_MAX], types[COLUMN_ROWS_MAX], values[COLUMN_ROWS_MAX];
};

/* ---- Encoding ---- */

static bool is_zero(const void *from, const void *to)
{
    const uint8_t *at = from;
    while (at < (const uint8_t *)to && *at == 0)
        at++;
    return at == to;
}

/* The body as a command if its fields and strings determine all of its bytes; else NULL. */
static const struct wire_command *regular_command(const struct entry *entry)
{
    const uint8_t *body = entry->body->data;
    const size_t size = entry->body->size;
    const struct wire_command *command = (const void *)body;
    const char *why = NULL;
    if (size < sizeof(*command) || command->size != size || command->operation_count == 0 ||
        (command->version != 1 && wire_command_read(body, size, &command, &why) != SLUICE_OK))
        return NULL;
    size_t at = wire_operations_begin(command);
    for (uint32_t i = 0; i < command->operation_count; i++) {
        const struct wire_operation *operation = (const void *)(body + at);
        if (at + sizeof(*operation) > size || operation->size > size - at || operation->reserved != 0 ||
            operation->size !=
                wire_operation_bytes(operation->key_size, operation->content_type_size, operation->value_size))
            return NULL;
        const struct wire_operation_view view = wire_operation_at(command, at);
        at += operation->size;
        if (!is_zero(view.content_type + operation->content_type_size, view.value) ||
            !is_zero((const uint8_t *)view.value + operation->value_size, body + at))
            return NULL;
    }
    return at == size ? command : NULL;
}

size_t block_weight(const struct entry *entry)
{
    const struct wire_command *command = regular_command(entry);
    if (command == NULL)
        return entry->body->size;
    size_t weight = 0;
    for (size_t at = wire_operations_begin(command); at < command->size;) {
        const struct wire_operation *operation = wire_operation_at(command, at).operation;
        weight += OPERATION_WEIGHT + (size_t)operation->value_size * (operation->value_size > LIGHT_BYTES ? 3 : 1);
        at += operation->size;
    }
    return weight;
}

static void add_operations(struct table *self, const struct wire_command *command, uint64_t time)
{
    for (size_t at = wire_operations_begin(command); at < command->size;) {
        const struct wire_operation_view view = wire_operation_at(command, at);
        const size_t row = self->operation_count++;
        self->kinds[row] = view.operation->kind | (uint64_t)view.operation->flags << 8;
        self->conditions[row] = view.operation->if_version;
        self->object_times[row] = view.operation->object_time;
        self->times[row] = time;
        self->keys[row] = (struct slice){view.key, view.operation->key_size};
        self->types[row] = (struct slice){view.content_type, view.operation->content_type_size};
        self->values[row] = (struct slice){view.value, view.operation->value_size};
        at += view.operation->size;
    }
}

static void add_entry(struct table *self, const struct entry *entry)
{
    static const struct wire_command none;
    const struct wire_command *command = regular_command(entry);
    const size_t row = self->count++;
    if (command == NULL || self->operation_count + command->operation_count > COLUMN_ROWS_MAX) {
        command = &none;
        self->rests[row] = (struct slice){entry->body->data, entry->body->size};
    } else {
        self->rests[row] = (struct slice){command + 1, wire_operations_begin(command) - sizeof(*command)};
        add_operations(self, command, entry->time);
    }
    self->fields[FIELD_BALLOT][row] = entry->ballot;
    self->fields[FIELD_EPOCH][row] = entry->epoch;
    self->fields[FIELD_OPENED][row] = entry->opened;
    self->fields[FIELD_KIND][row] = entry->kind;
    self->fields[FIELD_OPERATIONS][row] = command->operation_count;
    self->fields[FIELD_COMMAND][row] = command->version | (uint64_t)command->kind << 8;
    self->fields[FIELD_REVISION][row] = entry->index;
    self->fields[FIELD_TIME][row] = entry->time;
    self->deadlines[row] = command->deadline;
    self->clients[row] = command->client;
    self->sequences[row] = command->sequence;
    self->watermarks[row] = command->watermark;
    const uint8_t *digests = (const uint8_t *)(command + 1) - DIGEST_BYTES;
    self->digests[row] = (struct slice){digests, is_zero(digests, command + 1) ? 0 : DIGEST_BYTES};
}

/* The clients by dictionary, each with its first sequence number, and each entry's step from its client's last one. */
static void put_clients(const struct table *self, struct column_writer *writer)
{
    uint64_t clients[BLOCK_ENTRIES_MAX] = {0}, firsts[BLOCK_ENTRIES_MAX] = {0}, lasts[BLOCK_ENTRIES_MAX];
    uint64_t codes[BLOCK_ENTRIES_MAX] = {0}, steps[BLOCK_ENTRIES_MAX] = {0};
    size_t count = 0;
    for (size_t row = 0; row < self->count; row++) {
        size_t code = 0;
        while (code < count && clients[code] != self->clients[row])
            code++;
        if (code == count) {
            clients[count++] = self->clients[row];
            firsts[code] = lasts[code] = self->sequences[row] - 1;
        }
        codes[row] = code;
        steps[row] = self->sequences[row] - lasts[code];
        lasts[code] = self->sequences[row];
    }
    column_put_varint(writer, count);
    column_put_numbers(writer, clients, count);
    column_put_numbers(writer, firsts, count);
    column_put_numbers(writer, codes, self->count);
    column_put_numbers(writer, steps, self->count);
}

static uint32_t crc_of_bodies(const struct entry *entries, size_t count)
{
    uint32_t crcs[BLOCK_ENTRIES_MAX] = {0};
    for (size_t i = 0; i < count; i++)
        crcs[i] = entries[i].body_crc;
    return crc32c(crcs, count * sizeof(*crcs));
}

void block_encode(const struct entry *entries, size_t count, struct column_writer *writer)
{
    struct table table;
    size_t bytes = 0;
    ASSERT(count > 0 && count <= BLOCK_ENTRIES_MAX);
    table.count = table.operation_count = 0;
    for (size_t i = 0; i < count; i++) {
        add_entry(&table, &entries[i]);
        bytes += entries[i].body->size;
    }
    ASSERT(bytes <= BLOCK_BODY_BYTES_MAX);
    column_put_varint(writer, crc_of_bodies(entries, count));
    column_put_varint(writer, count);
    column_put_varint(writer, bytes);
    for (size_t field = 0; field < FIELDS; field++)
        column_put_numbers(writer, table.fields[field], count);
    column_put_near(writer, table.deadlines, table.fields[FIELD_TIME], count);
    put_clients(&table, writer);
    column_put_near(writer, table.watermarks, table.sequences, count);
    column_put_strings(writer, table.digests, count);
    column_put_strings(writer, table.rests, count);
    column_put_numbers(writer, table.kinds, table.operation_count);
    column_put_numbers(writer, table.conditions, table.operation_count);
    column_put_strings(writer, table.types, table.operation_count);
    column_put_strings(writer, table.keys, table.operation_count);
    column_put_near(writer, table.object_times, table.times, table.operation_count);
    column_put_strings(writer, table.values, table.operation_count);
}

/* ---- Decoding ---- */

static bool get_clients(struct table *self, struct column_reader *reader)
{
    uint64_t clients[BLOCK_ENTRIES_MAX], lasts[BLOCK_ENTRIES_MAX], codes[BLOCK_ENTRIES_MAX], steps[BLOCK_ENTRIES_MAX];
    const uint64_t count = column_get_varint(reader);
    if (count > self->count)
        return false;
    column_get_numbers(reader, count, clients);
    column_get_numbers(reader, count, lasts);
    column_get_numbers(reader, self->count, codes);
    column_get_numbers(reader, self->count, steps);
    for (size_t row = 0; row < self->count; row++) {
        if (codes[row] >= count)
            return false;
        self->clients[row] = clients[codes[row]];
        self->sequences[row] = lasts[codes[row]] += steps[row];
    }
    return true;
}

static bool get_table(struct table *self, struct column_reader *reader)
{
    for (size_t field = 0; field < FIELDS; field++)
        column_get_numbers(reader, self->count, self->fields[field]);
    column_get_near(reader, self->fields[FIELD_TIME], self->count, self->deadlines);
    if (!get_clients(self, reader))
        return false;
    column_get_near(reader, self->sequences, self->count, self->watermarks);
    column_get_strings(reader, self->count, self->digests);
    column_get_strings(reader, self->count, self->rests);
    self->operation_count = 0;
    for (size_t row = 0; row < self->count; row++) {
        if (self->fields[FIELD_OPERATIONS][row] > COLUMN_ROWS_MAX - self->operation_count ||
            self->fields[FIELD_KIND][row] > ENTRY_MEMBERS || self->digests[row].size > DIGEST_BYTES)
            return false;
        for (uint64_t i = 0; i < self->fields[FIELD_OPERATIONS][row]; i++)
            self->times[self->operation_count++] = self->fields[FIELD_TIME][row];
    }
    column_get_numbers(reader, self->operation_count, self->kinds);
    column_get_numbers(reader, self->operation_count, self->conditions);
    column_get_strings(reader, self->operation_count, self->types);
    column_get_strings(reader, self->operation_count, self->keys);
    column_get_near(reader, self->times, self->operation_count, self->object_times);
    column_get_strings(reader, self->operation_count, self->values);
    return !reader->failed && is_zero(reader->at, reader->end);
}

static size_t operation_bytes(const struct table *self, size_t row)
{
    return wire_operation_bytes(self->keys[row].size, self->types[row].size, self->values[row].size);
}

/* `at` is zeroed. */
static uint8_t *build_operation(const struct table *self, size_t row, uint8_t *at)
{
    const struct slice key = self->keys[row], type = self->types[row], value = self->values[row];
    const struct wire_operation operation = {.kind = (uint8_t)self->kinds[row],
                                             .flags = (uint8_t)(self->kinds[row] >> 8),
                                             .key_size = (uint16_t)key.size,
                                             .content_type_size = (uint16_t)type.size,
                                             .value_size = (uint32_t)value.size,
                                             .size = (uint32_t)operation_bytes(self, row),
                                             .if_version = self->conditions[row],
                                             .object_time = self->object_times[row]};
    memcpy(mempcpy(mempcpy(at, &operation, sizeof(operation)), key.data, key.size), type.data, type.size);
    memcpy(at + wire_operation_value_offset(key.size, type.size), value.data, value.size);
    return at + operation.size;
}

/* `first`: the row of its first operation. Returns the body's size; 0: it does not fit. */
static size_t build_body(const struct table *self, size_t row, size_t first, uint8_t *at, size_t room)
{
    const size_t count = self->fields[FIELD_OPERATIONS][row];
    size_t size = self->rests[row].size + (count > 0 ? sizeof(struct wire_command) : 0);
    for (size_t i = 0; i < count; i++)
        size += operation_bytes(self, first + i);
    if (size > room)
        return 0;
    if (count > 0) {
        const struct wire_command command = {.version = (uint8_t)self->fields[FIELD_COMMAND][row],
                                             .kind = (uint8_t)(self->fields[FIELD_COMMAND][row] >> 8),
                                             .operation_count = (uint16_t)count,
                                             .size = (uint32_t)size,
                                             .deadline = self->deadlines[row],
                                             .client = self->clients[row],
                                             .sequence = self->sequences[row],
                                             .watermark = self->watermarks[row]};
        at = mempcpy(at, &command, sizeof(command));
        memcpy(at - DIGEST_BYTES, self->digests[row].data, self->digests[row].size);
    }
    at = mempcpy(at, self->rests[row].data, self->rests[row].size);
    for (size_t i = 0; i < count; i++)
        at = build_operation(self, first + i, at);
    return size;
}

static bool build_block(const struct table *self, uint32_t group, size_t bytes, struct block *out)
{
    size_t used = 0, operation = 0;
    for (size_t row = 0; row < self->count; row++) {
        uint8_t *body = out->bytes + used;
        const size_t size = build_body(self, row, operation, body, bytes - used);
        if (size == 0)
            return false;
        out->bodies[row] = (struct slice){body, size};
        out->entries[row] = (struct entry){.index = self->fields[FIELD_REVISION][row],
                                           .ballot = self->fields[FIELD_BALLOT][row],
                                           .time = self->fields[FIELD_TIME][row],
                                           .epoch = self->fields[FIELD_EPOCH][row],
                                           .opened = self->fields[FIELD_OPENED][row],
                                           .group = group,
                                           .kind = (uint16_t)self->fields[FIELD_KIND][row],
                                           .body_crc = crc32c(body, size)};
        used += size;
        operation += self->fields[FIELD_OPERATIONS][row];
    }
    out->count = (uint32_t)self->count;
    return used == bytes;
}

enum sluice_status block_decode(struct slice encoded, uint32_t group, struct block **out)
{
    struct table table;
    struct column_reader reader = {.at = encoded.data, .end = (const uint8_t *)encoded.data + encoded.size};
    const uint64_t crc = column_get_varint(&reader);
    table.count = column_get_varint(&reader);
    const uint64_t bytes = column_get_varint(&reader);
    if (table.count == 0 || table.count > BLOCK_ENTRIES_MAX || bytes == 0 || bytes > BLOCK_BODY_BYTES_MAX)
        return SLUICE_CORRUPT;
    struct block *block = calloc(1, sizeof(*block) + bytes);
    uint8_t *text = malloc(bytes);
    reader.text = text;
    reader.text_room = bytes;
    enum sluice_status status = block == NULL || text == NULL ? SLUICE_MEMORY : SLUICE_OK;
    if (status == SLUICE_OK && !(get_table(&table, &reader) && build_block(&table, group, bytes, block) &&
                                 crc == crc_of_bodies(block->entries, block->count)))
        status = SLUICE_CORRUPT;
    free(text);
    if (status == SLUICE_OK)
        *out = block;
    else
        free(block);
    return status;
}

enum sluice_status block_entry(const struct block *self, uint64_t revision, struct entry *out)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (self->entries[i].index == revision) {
            *out = self->entries[i];
            out->body = buf_dup(self->bodies[i].data, (uint32_t)self->bodies[i].size);
            return out->body == NULL ? SLUICE_MEMORY : SLUICE_OK;
        }
    return SLUICE_CORRUPT;
}
