#include "core/versions/packed/page.h"

#include <string.h>
#include <sys/param.h>

#include "core/versions/packed/columns.h"

#define INLINE_BYTES_MAX       64u
#define INLINE_TIMED_BYTES_MAX 256u /* for a key with event times, whose history is likely to be scanned */
#define INLINE_ROW_BYTES_MAX   384u /* with the content type */
#define FIXED_BYTES            64u  /* of a page, about */

#define MARK_PAGE 0x80u /* where a struct cold_record has its format */
#define MARK_FULL 1u

struct __attribute__((packed)) page_head {
    uint32_t crc; /* CRC32C of the whole key and of what follows */
    uint8_t mark, count;
};
_Static_assert(sizeof(struct page_head) == 6 &&
                   offsetof(struct page_head, mark) == offsetof(struct cold_record, format),
               "frozen layout");

/* The content types come before these columns, and the values after them. Those that rarely change come first, so
 * that RocksDB's compression finds them in the previous page. */
enum field {
    FIELD_FORMAT,
    FIELD_FLAGS,
    FIELD_KEY_OFFSET,
    FIELD_TYPE_OFFSET,
    FIELD_VALUE_OFFSET,
    FIELD_VALUE_SIZE, /* 0 for a value that the page holds */
    FIELD_OPERATION,
    FIELD_REVISION,
    FIELD_TIME,
    FIELD_OBJECT_TIME,
    FIELDS
};

bool page_inlines(const struct cold_record *record)
{
    const uint32_t most = (record->flags & VERSION_OBJECT_TIME) != 0 ? INLINE_TIMED_BYTES_MAX : INLINE_BYTES_MAX;
    return (record->flags & VERSION_DELTA) == 0 && record->value_size <= most &&
           record->type_size + record->value_size <= INLINE_ROW_BYTES_MAX;
}

/* Where the operation begins if all of its batch have the same size. */
static uint64_t likely_offset(struct slice name, const struct cold_record *record)
{
    return record->operation *
           wire_operation_bytes(name.size + 1 - COLD_INDEX_KEY_BYTES_MIN, record->type_size, record->value_size);
}

/* An empty part has no offset of its own. */
static uint64_t origin(const struct cold_record *record, uint32_t part_size)
{
    return part_size == 0 ? 0 : record->key_offset;
}

static void spread(struct slice name, const struct page_row *row, uint64_t fields[FIELDS][PAGE_ROWS_MAX], size_t i)
{
    const struct cold_record *record = &row->record;
    ASSERT(record->format != COLD_RECORD_INLINE || row->value != NULL);
    fields[FIELD_FORMAT][i] = record->format;
    fields[FIELD_FLAGS][i] = record->flags;
    fields[FIELD_KEY_OFFSET][i] = record->key_offset - likely_offset(name, record);
    fields[FIELD_TYPE_OFFSET][i] = record->type_offset - origin(record, record->type_size);
    fields[FIELD_VALUE_OFFSET][i] = record->value_offset - origin(record, record->value_size);
    fields[FIELD_VALUE_SIZE][i] = record->format == COLD_RECORD_INLINE ? 0 : record->value_size;
    fields[FIELD_OPERATION][i] = record->operation;
    fields[FIELD_REVISION][i] = record->revision;
    fields[FIELD_TIME][i] = record->time;
    fields[FIELD_OBJECT_TIME][i] = record->object_time;
}

size_t page_copied_bytes(const struct page_row *rows, size_t count)
{
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += rows[i].record.format == COLD_RECORD_COPIED ? rows[i].record.value_size : 0;
    return bytes;
}

void page_set_copy(struct slice name, uint8_t *page, size_t size, struct page_copy copy)
{
    memcpy(page + size - sizeof(copy), &copy, sizeof(copy));
    cold__seal(name, page, size);
}

uint32_t page_encode(struct slice name, const struct page_row *rows, size_t count, uint8_t out[PAGE_BYTES_MAX],
                     size_t *size)
{
    uint64_t fields[FIELDS][PAGE_ROWS_MAX];
    struct slice types[PAGE_ROWS_MAX], values[PAGE_ROWS_MAX];
    size_t taken = 0;
    for (size_t text = 0; taken < MIN(count, PAGE_ROWS_MAX); taken++) {
        const struct page_row *row = &rows[taken];
        types[taken] = (struct slice){row->type, row->record.type_size};
        values[taken] =
            (struct slice){row->value, row->record.format == COLD_RECORD_INLINE ? row->record.value_size : 0};
        text += types[taken].size + values[taken].size;
        if (text > PAGE_TEXT_BYTES_MAX)
            break;
        spread(name, row, fields, taken);
    }
    ASSERT(taken > 0);
    for (;;) {
        struct column_writer writer = {.data = out, .capacity = PAGE_BYTES_MAX, .size = sizeof(struct page_head)};
        column_put_strings(&writer, types, taken);
        for (size_t field = 0; field < FIELD_OBJECT_TIME; field++)
            column_put_numbers(&writer, fields[field], taken);
        column_put_near(&writer, fields[FIELD_OBJECT_TIME], fields[FIELD_TIME], taken);
        column_put_strings(&writer, values, taken);
        if (page_copied_bytes(rows, taken) > 0)
            column_put_bytes(&writer, &(struct page_copy){0}, sizeof(struct page_copy));
        *size = writer.size;
        if (writer.size <= COLD_TABLE_BYTES_MAX || taken == 1)
            break;
        const size_t fixed = MIN(FIXED_BYTES + types[0].size + values[0].size, COLD_TABLE_BYTES_MAX);
        taken = MAX(1, taken * (COLD_TABLE_BYTES_MAX - fixed) / (writer.size - fixed));
    }
    ASSERT(*size <= PAGE_BYTES_MAX);
    out[offsetof(struct page_head, mark)] = MARK_PAGE | (taken < count ? MARK_FULL : 0);
    out[offsetof(struct page_head, count)] = (uint8_t)taken;
    cold__seal(name, out, *size);
    return (uint32_t)taken;
}

static bool gather(struct slice name, uint64_t fields[FIELDS][PAGE_ROWS_MAX], size_t i, struct slice type,
                   struct slice value, struct page_row *out)
{
    const uint64_t format = fields[FIELD_FORMAT][i];
    struct cold_record *record = &out->record;
    *record = (struct cold_record){
        .format = (uint16_t)format,
        .flags = (uint16_t)fields[FIELD_FLAGS][i],
        .revision = fields[FIELD_REVISION][i],
        .time = fields[FIELD_TIME][i],
        .object_time = fields[FIELD_OBJECT_TIME][i],
        .operation = (uint32_t)fields[FIELD_OPERATION][i],
        .value_size = (uint32_t)(format == COLD_RECORD_INLINE ? value.size : fields[FIELD_VALUE_SIZE][i]),
        .type_size = (uint32_t)type.size,
    };
    record->key_offset = (uint32_t)(fields[FIELD_KEY_OFFSET][i] + likely_offset(name, record));
    record->type_offset = (uint32_t)(fields[FIELD_TYPE_OFFSET][i] + origin(record, record->type_size));
    record->value_offset = (uint32_t)(fields[FIELD_VALUE_OFFSET][i] + origin(record, record->value_size));
    out->type = type.data;
    out->value = format == COLD_RECORD_INLINE ? value.data : NULL;
    return format >= 1 && format <= COLD_RECORD_PENDING &&
           (format <= COLD_RECORD_INLINE || (record->value_size > 0 && record->value_size <= PAGE_COPY_BYTES_MAX)) &&
           (out->value == NULL || page_inlines(record)) && type.size <= WIRE_STORED_TYPE_BYTES_MAX &&
           cold__record_fits(record);
}

static bool get_copy(const struct column_reader *reader, size_t copied_bytes, struct page_copy *out)
{
    struct page_copy copy;
    if (copied_bytes == 0 || reader->end - reader->at != sizeof(copy))
        return copied_bytes == 0 && column_done(reader);
    memcpy(&copy, reader->at, sizeof(copy));
    if (copy.size < copied_bytes || copy.size > PAGE_COPY_BYTES_MAX || copy.stored_size == 0 ||
        copy.stored_size > copy.size)
        return false;
    *out = copy;
    return true;
}

enum sluice_status page_decode(struct slice name, struct slice stored, struct page *out)
{
    uint64_t fields[FIELDS][PAGE_ROWS_MAX];
    struct slice types[PAGE_ROWS_MAX], values[PAGE_ROWS_MAX];
    struct page_head head = {0};
    const uint8_t *bytes = stored.data;
    if (stored.size >= sizeof(head))
        memcpy(&head, bytes, sizeof(head));
    out->first = cold__index_key_version(name.data, name.size);
    out->count = 1;
    out->copy = (struct page_copy){0};
    out->packed = (head.mark & ~MARK_FULL) == MARK_PAGE;
    out->full = out->packed && (head.mark & MARK_FULL) != 0;
    if (!out->packed) {
        out->rows[0].value = NULL;
        return cold__record_read(name.data, name.size, bytes, stored.size, &out->rows[0].record, &out->rows[0].type);
    }
    if (!cold__is_sealed(name, stored) || head.count == 0 || head.count > PAGE_ROWS_MAX ||
        out->first > UINT64_MAX - (head.count - 1u))
        return SLUICE_CORRUPT;
    struct column_reader reader = {
        .at = bytes + sizeof(head), .end = bytes + stored.size, .text = out->text, .text_room = sizeof(out->text)};
    column_get_strings(&reader, head.count, types);
    for (size_t field = 0; field < FIELD_OBJECT_TIME; field++)
        column_get_numbers(&reader, head.count, fields[field]);
    column_get_near(&reader, fields[FIELD_TIME], head.count, fields[FIELD_OBJECT_TIME]);
    column_get_strings(&reader, head.count, values);
    if (reader.failed)
        return SLUICE_CORRUPT;
    for (size_t i = 0; i < head.count; i++)
        if (!gather(name, fields, i, types[i], values[i], &out->rows[i]))
            return SLUICE_CORRUPT;
    if (!get_copy(&reader, page_copied_bytes(out->rows, head.count), &out->copy))
        return SLUICE_CORRUPT;
    out->count = head.count;
    return SLUICE_OK;
}
