/* Sections are records of kind 'B' with high numbers. The first lists the others, and the second has the command's
 * head. Frozen. */
#include "core/versions/cold/sections.h"

#include <string.h>
#include <sys/param.h>

#include "core/versions/cold/nowait.h"
#include "core/versions/cold/store__.h"

#define DIRECTORY_PIECE 0x80000000u
#define SECTIONS_MAX    (WIRE_OPERATIONS_MAX + 1u)

struct directory {
    uint32_t count;
    struct section_end {
        uint32_t operation, offset;
    } ends[SECTIONS_MAX];
};
_Static_assert(sizeof(struct section_end) == 8, "frozen layout");

static uint32_t piece_of(uint32_t section)
{
    return DIRECTORY_PIECE + 1 + section;
}

static uint32_t start_of(const struct directory *self, uint32_t section)
{
    return section == 0 ? 0 : self->ends[section - 1].offset;
}

static enum sluice_status read_directory(const struct cold *cold, uint32_t group, uint64_t revision,
                                         struct directory *out)
{
    struct cold_piece piece;
    const enum sluice_status status = cold__piece_open(cold, group, revision, DIRECTORY_PIECE, &piece);
    if (status != SLUICE_OK)
        return status;
    const bool fits = piece.bytes.size <= sizeof(out->ends) && piece.bytes.size % sizeof(out->ends[0]) == 0;
    out->count = (uint32_t)(piece.bytes.size / sizeof(out->ends[0]));
    if (fits)
        memcpy(out->ends, piece.bytes.data, piece.bytes.size);
    rocksdb_pinnableslice_destroy(piece.pin);
    return fits ? SLUICE_OK : SLUICE_CORRUPT;
}

/* ---- Writing ---- */

bool sections_put(struct store *store, uint32_t group, const struct entry *entry)
{
    const bool is_long = !entry->lost && entry->body != NULL && entry->body->size > SECTION_BYTES;
    const struct wire_command *command = is_long ? trim_command_of(entry) : NULL;
    if (command == NULL || command->operation_count < 2)
        return false;
    struct directory directory;
    struct wire_operation_view view;
    size_t offset = 0;
    directory.count = 0;
    for (uint32_t number = 0; wire_operation_next(command, &offset, &view); number++) {
        const uint32_t at = (uint32_t)((const uint8_t *)view.operation - entry->body->data);
        if (number == 0 || at + view.operation->size - start_of(&directory, directory.count) > SECTION_BYTES)
            directory.ends[directory.count++] = (struct section_end){number, at};
    }
    ASSERT(directory.count < SECTIONS_MAX);
    directory.ends[directory.count++] = (struct section_end){command->operation_count, entry->body->size};
    store__piece_encode(store, group, entry->index, DIRECTORY_PIECE,
                        (struct slice){directory.ends, directory.count * sizeof(directory.ends[0])});
    for (uint32_t i = 0; i < directory.count; i++) {
        const uint32_t start = start_of(&directory, i);
        store__piece_encode(store, group, entry->index, piece_of(i),
                            (struct slice){entry->body->data + start, directory.ends[i].offset - start});
    }
    return true;
}

bool sections_drop(struct store *store, uint32_t group, uint64_t revision)
{
    struct directory directory;
    cold_key key, end;
    const enum sluice_status status = read_directory(&store->cold, group, revision, &directory);
    if (status == SLUICE_OK) {
        for (uint32_t piece = DIRECTORY_PIECE; piece < piece_of(directory.count); piece++)
            rocksdb_writebatch_delete(store->batch, (const char *)key, cold__piece_key(key, group, revision, piece));
    } else if (status != SLUICE_NOT_FOUND) {
        const size_t size = cold__piece_key(key, group, revision, DIRECTORY_PIECE);
        cold__piece_key(end, group, revision, piece_of(SECTIONS_MAX));
        rocksdb_writebatch_delete_range(store->batch, (const char *)key, size, (const char *)end, size);
    }
    return status != SLUICE_NOT_FOUND;
}

/* ---- Reading ---- */

enum sluice_status sections_read(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t from,
                                 uint64_t size, uint8_t *out)
{
    struct directory directory;
    enum sluice_status status = read_directory(cold, group, revision, &directory);
    if (status != SLUICE_OK)
        return status;
    for (uint32_t i = 0; i < directory.count && size > 0; i++) {
        const uint32_t start = start_of(&directory, i), end = directory.ends[i].offset;
        struct cold_piece piece;
        if (from >= end)
            continue;
        status = cold__piece_open(cold, group, revision, piece_of(i), &piece);
        if (status != SLUICE_OK)
            return status == SLUICE_NOT_FOUND ? SLUICE_CORRUPT : status;
        const size_t here = piece.bytes.size == end - start ? MIN(size, end - from) : 0;
        if (here > 0)
            out = mempcpy(out, (const uint8_t *)piece.bytes.data + (from - start), here);
        rocksdb_pinnableslice_destroy(piece.pin);
        if (here == 0)
            break;
        from += here;
        size -= here;
    }
    return size == 0 ? SLUICE_OK : SLUICE_CORRUPT;
}

/* An entry has each key once, so the result is right even if the entry was trimmed after its directory was read. */
static const uint8_t *find_value(struct slice section, const struct version *version)
{
    struct wire_operation operation;
    for (size_t at = 0; section.size - at >= sizeof(operation); at += operation.size) {
        const uint8_t *start = (const uint8_t *)section.data + at;
        memcpy(&operation, start, sizeof(operation));
        if (operation.size > section.size - at ||
            operation.size !=
                wire_operation_bytes(operation.key_size, operation.content_type_size, operation.value_size))
            return NULL;
        /* A restore puts its own fields before the value. */
        if (operation.key_size == version->key_size && operation.value_size >= version->value_size &&
            memcmp(start + sizeof(operation), version->key, version->key_size) == 0)
            return start + wire_operation_value_offset(operation.key_size, operation.content_type_size) +
                   (operation.value_size - version->value_size);
    }
    return NULL;
}

enum sluice_status sections_version(const struct cold *cold, uint32_t group, const struct version *bare,
                                    struct version *out)
{
    struct directory directory;
    struct cold_piece piece;
    uint32_t section = 1;
    enum sluice_status status = read_directory(cold, group, bare->revision, &directory);
    if (status == SLUICE_OK && bare->value_size >= COLD_LONG_BYTES && cold->fetches != NULL)
        return SLUICE_AGAIN;
    while (status == SLUICE_OK && section < directory.count && directory.ends[section].operation <= bare->operation)
        section++;
    if (status == SLUICE_OK)
        status = cold__piece_open(cold, group, bare->revision, piece_of(section), &piece);
    if (status != SLUICE_OK)
        return nowait_missed() ? SLUICE_AGAIN : SLUICE_NOT_FOUND;
    const uint8_t *value = find_value(piece.bytes, bare);
    uint8_t *copy = value == NULL ? NULL : cold__version_with_room(bare, out);
    if (copy != NULL)
        memcpy(copy, value, bare->value_size);
    rocksdb_pinnableslice_destroy(piece.pin);
    return copy != NULL ? SLUICE_OK : SLUICE_NOT_FOUND;
}
