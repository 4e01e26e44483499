#include "gateway/text/version_columns.h"

#include <string.h>
#include <strings.h>

#include "core/base/text.h"
#include "gateway/text/labels.h"
#include "gateway/text/media.h"
#include "protocol/series/table.h"
#include "protocol/text/json_parse.h"
#include "protocol/wire.h"

enum { ROW_DELETED = 1, ROW_LATE = 2 };

static bool is_utf8_text(struct media media)
{
    static const char charset[] = "charset=utf-8";
    const char *end = media.type + media.type_size, *at = media.type;
    while (at < end && *at != ';' && *at != ' ')
        at++;
    const char *parameter = at < end && *at == ';' ? json_skip_space(at + 1, end) : end;
    return media.encoding_size == 0 && reading_type_fits(media.type, media.type_size, false) &&
           (at == end ||
            (end - parameter == sizeof(charset) - 1 && strncasecmp(parameter, charset, sizeof(charset) - 1) == 0));
}

/* Stricter than a scan, so that a client's own JSON parser would give the same. */
static bool fits(const struct sluice_object *object)
{
    if (object->object_time_ns > INT64_MAX || object->lost || !text_utf8_valid(object->key, object->key_size))
        return false;
    if (object->deleted)
        return true;
    if (object->large != nullptr || object->data_size == 0 || object->data_size > READING_BYTES_MAX ||
        !is_utf8_text(media_of(object)))
        return false;
    struct json_parser parser = {.end = (const char *)object->data + object->data_size, .depth_max = READING_DEPTH_MAX};
    const char *start = json_skip_space(object->data, parser.end), *after = json_parse_value(&parser, start, 0);
    return after != nullptr && json_skip_space(after, parser.end) == parser.end && *start != '[' &&
           text_utf8_valid(object->data, object->data_size);
}

static void emit_number(struct emit *out, uint64_t number)
{
    emit_bytes(out, &number, sizeof(number));
}

static void pad(struct emit *out)
{
    emit_bytes(out, &(uint64_t){0}, wire_pad(out->out.size) - out->out.size);
}

static void emit_metadata(struct emit *out, const struct sluice_object *objects, size_t count)
{
    struct emit labels = {};
    for (size_t i = 0; i < count; i++)
        if (objects[i].labels_size > 0) {
            emit_text(&labels, labels.out.size == 0 ? "[{\"row\":" : ",{\"row\":");
            emit_u64(&labels, i);
            labels_emit(&labels, objects[i].labels, objects[i].labels_size);
            emit_char(&labels, '}');
        }
    emit_text(&labels, labels.out.size == 0 ? "[]" : "]");
    emit_bytes(out, (uint32_t[]){(uint32_t)count, (uint32_t)labels.out.size}, 2 * sizeof(uint32_t));
    for (size_t i = 0; i < count; i++)
        emit_number(out, objects[i].version);
    for (size_t i = 0; i < count; i++)
        emit_number(out, objects[i].object_time_ns);
    emit_number(out, 0);
    for (size_t i = 0, end = 0; i < count; i++)
        emit_number(out, end += objects[i].key_size);
    for (size_t i = 0; i < count; i++)
        emit_char(out, (char)((objects[i].deleted ? ROW_DELETED : 0) | (objects[i].late ? ROW_LATE : 0)));
    for (size_t i = 0; i < count; i++)
        emit_bytes(out, objects[i].key, objects[i].key_size);
    emit_bytes(out, labels.out.data, labels.out.size);
    pad(out);
    out->failed |= labels.failed;
    emit_free(&labels);
}

/* Writes one block from this version on, and returns the version at which it has stopped. */
static const struct sluice_object *emit_block(struct emit *out, const struct sluice_object *object,
                                              const struct sluice_object *end, bool *refused)
{
    struct table *table = table_create();
    out->failed |= table == nullptr;
    for (; table != nullptr && object < end && !table_full(table); object++) {
        const struct json_text text = {object->data, object->data_size};
        *refused = !fits(object) || !table_add(table, object->time_ns, text, object->deleted ? nullptr : &reading_root);
        if (*refused)
            break;
    }
    if (!out->failed && !*refused)
        out->failed = bytes_reserve(&out->out, table_size(table)) != SLUICE_OK;
    if (!out->failed && !*refused) {
        table_write(table, out->out.data + out->out.size);
        out->out.size += table_size(table);
    }
    table_destroy(table);
    return object;
}

const struct sluice_object *version_columns_emit(struct emit *out, const struct sluice_answer *page)
{
    const char *cursor = page->cursor != nullptr ? page->cursor : "";
    uint32_t sizes[2] = {(uint32_t)strlen(cursor)};
    bool refused = false;
    emit_bytes(out, sizes, sizeof(sizes));
    emit_metadata(out, page->objects, page->object_count);
    for (size_t done = 0; done < page->object_count && !out->failed;) {
        const struct sluice_object *next =
            emit_block(out, page->objects + done, page->objects + page->object_count, &refused);
        if (refused)
            return next;
        done = (size_t)(next - page->objects);
    }
    if (!out->failed) {
        sizes[1] = (uint32_t)(out->out.size - sizeof(sizes));
        memcpy(out->out.data, sizes, sizeof(sizes));
    }
    emit_text(out, cursor);
    return nullptr;
}
