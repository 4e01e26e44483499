/* In line protocol, the lines of one series and timestamp are one point, and a field's last value wins.
 *
 * The records of a call are merged before they are sent. If the key has a reading at that time, the record takes over
 * its other fields and replaces it. REPLACES_LABEL then names that version, so that two writers lose no field. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"
#include "protocol/series/reading.h"

constexpr size_t MERGED_BYTES_MAX = 1U << 20; /* as much as a line may have */

struct bulk_merged {
    struct bulk_merged *next;
    struct sluice_operation put;
    char text[];
};

/* --- JSON objects --- */

struct field {
    struct json_text name, value;
    size_t place;
};

static bool add_field(void *arg, struct json_text name, const struct reading_value *value)
{
    struct bytes *fields = arg;
    const struct field field = {name, value->text, fields->size};
    return bytes_append(fields, &field, sizeof(field)) == SLUICE_OK;
}

/* The fields borrow from the text. False: it is no JSON object. */
static bool add_fields(struct bytes *fields, const void *text, size_t size)
{
    struct reading_value whole;
    return size > 0 && reading_each((struct json_text){text, size}, add_field, fields, &whole) &&
           whole.kind == READING_OBJECT;
}

/* Without the quotes, as the parser of line protocol sorts them. */
static int compare_names(const struct field *a, const struct field *b)
{
    const int order = memcmp(a->name.data, b->name.data, MIN(a->name.size, b->name.size) - 1);
    return order != 0 ? order : (a->name.size > b->name.size) - (a->name.size < b->name.size);
}

static int compare_fields(const void *left, const void *right)
{
    const struct field *a = left, *b = right;
    const int order = compare_names(a, b);
    return order != 0 ? order : (a->place > b->place) - (a->place < b->place);
}

/* Writes an object with the last value of each name. Values keep their text, and so all their digits. */
static bool write_fields(struct bytes *fields, struct bytes *out)
{
    struct field *all = (void *)fields->data;
    const size_t count = fields->size / sizeof(*all);
    bool good = bytes_append(out, "{", 1) == SLUICE_OK;
    if (count > 0)
        qsort(all, count, sizeof(*all), compare_fields);
    for (size_t i = 0; good && i < count; i++)
        if (i + 1 == count || compare_names(&all[i], &all[i + 1]) != 0)
            good = bytes_printf(out, "%s%.*s:%.*s", out->size > 1 ? "," : "", (int)all[i].name.size, all[i].name.data,
                                (int)all[i].value.size, all[i].value.data) == SLUICE_OK;
    return good && bytes_append(out, "}", 1) == SLUICE_OK && out->size <= MERGED_BYTES_MAX;
}

/* `newer` may be empty. */
static bool overlay(struct slice older, struct slice newer, struct bytes *out)
{
    struct bytes fields = {0};
    const bool good = add_fields(&fields, older.data, older.size) &&
                      (newer.size == 0 || add_fields(&fields, newer.data, newer.size)) && write_fields(&fields, out);
    bytes_free(&fields);
    return good;
}

/* --- Records --- */

/* False: no memory. */
static bool set_value(struct bulk *self, struct bulk_record *record, const struct bytes *text)
{
    struct bulk_merged *merged = malloc(sizeof(*merged) + text->size);
    if (merged == NULL)
        return false;
    *merged = (struct bulk_merged){.next = self->merged, .put = *record->put};
    merged->put.value = NULL;
    merged->put.data = memcpy(merged->text, text->data, text->size);
    merged->put.data_size = text->size;
    self->merged = merged;
    record->put = &merged->put;
    return true;
}

bool bulk__merge_ties(struct bulk *self, size_t first, size_t end)
{
    struct bytes fields = {0}, text = {0};
    bool good = true;
    for (size_t i = first; good && i < end; i++)
        good = add_fields(&fields, operation_data(self->sorted[i]->put), self->sorted[i]->put->data_size);
    good = good && write_fields(&fields, &text) && set_value(self, self->sorted[first], &text);
    for (size_t i = first + 1; good && i < end; i++) {
        self->sorted[i]->state = BULK_OMITTED;
        self->request.result->skipped++;
    }
    bytes_free(&fields);
    bytes_free(&text);
    return good;
}

void bulk__merge_version(struct bulk_reader *reader, const struct sluice_object *version)
{
    struct bytes fields = {0};
    reader->newest = MAX(reader->newest, version->version);
    reader->unmergeable = reader->unmergeable || version->deleted || version->data == NULL ||
                          !overlay((struct slice){version->data, version->data_size},
                                   (struct slice){reader->fields.data, reader->fields.size}, &fields);
    bytes_free(&reader->fields);
    reader->fields = fields;
}

bool bulk__merge_stored(struct bulk_reader *reader)
{
    struct bulk *self = reader->bulk;
    struct bulk_record *record = self->sorted[reader->at];
    const size_t end = bulk__ties_end(self, reader->at);
    bool is_alone = record->state == BULK_PENDING;
    for (size_t i = reader->at + 1; i < end; i++)
        is_alone = is_alone && self->sorted[i]->state == BULK_OMITTED;
    if (!is_alone)
        return false;
    record->put = record->own = record->own != NULL ? record->own : record->put;
    const struct slice stored = {reader->fields.data, reader->fields.size};
    struct bytes text = {0};
    bool merges = reader->ties > 0 && !reader->unmergeable &&
                  overlay(stored, (struct slice){operation_data(record->put), record->put->data_size}, &text);
    if (merges && text.size == stored.size && memcmp(text.data, stored.data, text.size) == 0) {
        record->state = BULK_DONE;
        self->request.result->skipped++;
    } else {
        merges = merges && set_value(self, record, &text);
    }
    record->merged = merges ? reader->newest : 0;
    bytes_free(&text);
    return merges;
}

void bulk__merge_deinit(struct bulk *self)
{
    for (size_t i = 0; i < BULK_READERS; i++)
        bytes_free(&self->readers[i].fields);
    for (struct bulk_merged *each = self->merged, *next = NULL; each != NULL; each = next) {
        next = each->next;
        free(each);
    }
}
