#include "gateway/mirror/page.h"

#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/text.h"
#include "gateway/mirror/local__.h"
#include "protocol/stored_type.h"

#define MAGIC          "SLMP"
#define HEAD_BYTES_MAX (16u << 10)
#define RECORD_ON_TIME WIRE_RECORD_CREATED /* it was not late at the source */

/* In the order of struct position. */
static const char *const numbers[] = {"time",  "shard",  "restored", "revision", "operation", "cut",
                                      "large", "offset", "history",  "relist",   "overtaken"};
#define NUMBERS (sizeof(numbers) / sizeof(numbers[0]))
_Static_assert(offsetof(struct position, key) == NUMBERS * sizeof(uint64_t), "each number has a name");

static bool copy_member(const json_t *json, const char *name, char *out, size_t size)
{
    return (size_t)snprintf(out, size, "%s", member_text(json, name)) < size;
}

bool position_read(const json_t *json, struct position *out)
{
    uint64_t values[NUMBERS];
    for (size_t i = 0; i < NUMBERS; i++)
        values[i] = member_number(json, numbers[i]);
    memcpy(out, values, sizeof(values));
    return copy_member(json, "key", out->key, sizeof(out->key));
}

json_t *position_json(const struct position *self)
{
    uint64_t values[NUMBERS];
    memcpy(values, self, sizeof(values));
    json_t *json = self->key[0] != '\0' ? json_pack("{s:s}", "key", self->key) : json_object();
    for (size_t i = 0; i < NUMBERS; i++) {
        if (values[i] != 0 && !member_set_number(json, numbers[i], values[i])) {
            json_decref(json);
            return NULL;
        }
    }
    return json;
}

bool position_equal(const struct position *a, const struct position *b)
{
    return memcmp(a, b, offsetof(struct position, key)) == 0 && strcmp(a->key, b->key) == 0;
}

uint64_t position_closed(const struct position *self)
{
    return self->time - (self->time != 0 && (self->shard != 0 || self->cut == self->time));
}

bool page_peek(struct slice bytes, struct page *out)
{
    struct page_frame frame;
    if (bytes.size < sizeof(frame))
        return false;
    memcpy(&frame, bytes.data, sizeof(frame));
    size_t left = bytes.size - sizeof(frame);
    if (memcmp(frame.magic, MAGIC, sizeof(frame.magic)) != 0 || frame.format != PAGE_FORMAT ||
        frame.head_size > MIN(left, HEAD_BYTES_MAX) || frame.head_size % 8 != 0)
        return false;
    const char *text = (const char *)bytes.data + sizeof(frame);
    json_auto_t *head = json_loadb(text, frame.head_size, 0, NULL);
    out->lost_time = member_number(head, "lost_time");
    out->lost_pool_size = member_number(head, "lost_pool_size");
    out->gap = member_number(head, out->lost_time != 0 ? "other_gap" : "gap");
    if (!copy_member(head, "pools", out->pools, sizeof(out->pools)) ||
        !copy_member(head, "lost", out->lost, sizeof(out->lost)))
        return false;
    out->large_size = member_number(head, "large_size");
    out->large_offset = member_number(head, "large_offset");
    out->read_ms = member_number(head, "read_ms");
    out->final = member_number(head, "final");
    out->final_cut = member_number(head, "final_cut");
    out->more = member_flag(head, "more");
    out->records = (struct slice){text + frame.head_size, left - frame.head_size};
    return json_is_object(head) && position_read(json_object_get(head, "from"), &out->from) &&
           position_read(json_object_get(head, "to"), &out->to);
}

static bool record_valid(const struct wire_record_view *view)
{
    const struct wire_record *record = view->record;
    return text_key_error(view->key, record->key_size) == NULL && record->time != 0 && record->time <= INT64_MAX &&
           stored_type_error(view->content_type, record->content_type_size) == NULL;
}

const char *page_read(struct slice bytes, struct page *out)
{
    const struct page_frame *frame = bytes.data;
    if (!page_peek(bytes, out))
        return "this is not a mirror's page in a format that this release reads";
    if (frame->crc != crc32c(frame + 1, bytes.size - sizeof(*frame)))
        return "the page fails its checksum";
    struct wire_record_view view;
    size_t offset = 0, count = 0;
    int found;
    while ((found = wire_record_next(out->records.data, out->records.size, &offset, &view)) == 1 && record_valid(&view))
        count++;
    if (found != 0 || count > PAGE_RECORDS_MAX || (out->large_size != 0 && count != 1))
        return "the page's records are malformed";
    return NULL;
}

void page_write(const struct page *self, struct emit *out)
{
    struct page_frame frame = {.magic = MAGIC, .format = PAGE_FORMAT};
    json_auto_t *head = json_pack("{s:o, s:o, s:I, s:I, s:I, s:b, s:s*}", "from", position_json(&self->from), "to",
                                  position_json(&self->to), "gap", (json_int_t)self->gap, "large_size",
                                  (json_int_t)self->large_size, "large_offset", (json_int_t)self->large_offset, "more",
                                  self->more, "pools", self->pools[0] != '\0' ? self->pools : NULL);
    if (self->read_ms != 0)
        out->failed |= !member_set_number(head, "read_ms", self->read_ms);
    if (self->final != 0)
        out->failed |=
            !member_set_number(head, "final", self->final) || !member_set_number(head, "final_cut", self->final_cut);
    if (self->lost_time != 0) /* "gap" then covers the lost value too */
        out->failed |=
            json_object_update_new(head, json_pack("{s:s, s:I, s:I, s:I, s:I}", "lost", self->lost, "lost_time",
                                                   (json_int_t)self->lost_time, "lost_pool_size",
                                                   (json_int_t)self->lost_pool_size, "other_gap", (json_int_t)self->gap,
                                                   "gap", (json_int_t)MAX(self->gap, self->lost_time + 1))) != 0;
    emit_bytes(out, &frame, sizeof(frame));
    emit_json(out, head);
    emit_bytes(out, "       ", wire_pad(out->out.size) - out->out.size);
    frame.head_size = (uint32_t)(out->out.size - sizeof(frame));
    emit_bytes(out, self->records.data, self->records.size);
    if (out->failed)
        return;
    frame.crc = crc32c(out->out.data + sizeof(frame), out->out.size - sizeof(frame));
    memcpy(out->out.data, &frame, sizeof(frame));
}

void page_add_record(struct emit *records, const struct sluice_object *object, size_t prefix_size)
{
    static const char padding[8];
    char field[WIRE_STORED_TYPE_BYTES_MAX];
    const struct stored_type type = {.type = object->content_type,
                                     .type_size = object->content_type_size,
                                     .labels = object->labels,
                                     .labels_size = object->labels_size,
                                     .trace = object->trace};
    const unsigned kind = object->deleted ? WIRE_RECORD_TOMBSTONE : object->data != NULL ? WIRE_RECORD_VALUE : 0;
    const struct wire_record record = {.flags = (uint16_t)(kind | (object->late ? 0 : RECORD_ON_TIME)),
                                       .key_size = (uint16_t)(object->key_size - prefix_size),
                                       .content_type_size = (uint16_t)stored_type_size(&type),
                                       .value_size = (uint32_t)object->data_size,
                                       .carried_size = (uint32_t)object->data_size,
                                       .time = object->time_ns,
                                       .object_time = object->object_time_ns};
    stored_type_put(&type, field);
    emit_bytes(records, &record, sizeof(record));
    emit_bytes(records, object->key + prefix_size, record.key_size);
    emit_bytes(records, field, record.content_type_size);
    emit_bytes(records, object->data, object->data_size);
    emit_bytes(records, padding, wire_pad(records->out.size) - records->out.size);
}

bool page_next_record(const struct page *self, size_t *offset, struct sluice_object *out)
{
    struct wire_record_view view;
    if (wire_record_next(self->records.data, self->records.size, offset, &view) != 1)
        return false;
    const struct wire_record *record = view.record;
    const struct stored_type type = stored_type_read(view.content_type, record->content_type_size);
    *out = (struct sluice_object){.key = view.key,
                                  .key_size = record->key_size,
                                  .content_type = type.type,
                                  .content_type_size = type.type_size,
                                  .labels = type.labels,
                                  .labels_size = type.labels_size,
                                  .trace = type.trace,
                                  .data = (record->flags & WIRE_RECORD_VALUE) != 0 ? view.value : NULL,
                                  .data_size = record->carried_size,
                                  .time_ns = record->time,
                                  .object_time_ns = record->object_time,
                                  .late = (record->flags & RECORD_ON_TIME) == 0,
                                  .deleted = (record->flags & WIRE_RECORD_TOMBSTONE) != 0};
    return true;
}
