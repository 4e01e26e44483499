/* Finds the records that are stored already, by merging them with their keys' histories. The histories are read
 * backward and without a lower bound, because retention makes a read with one fail. */
#include <jansson.h>
#include <string.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"

#define SPAN_RECORDS   512U   /* that a reader takes at a time */
#define PAGE_FIRST     16U    /* versions; pages then grow as long as their versions concern the records */
#define JSON_BYTES_MAX 65536U /* of values that are compared as JSON */
#define JSON_TIES_MAX  8U
#define EXACT_MAX      (INT64_C(1) << 53) /* of integers as doubles */

static void on_page(void *arg, const struct sluice_answer *answer);

static void read_page(struct bulk_reader *reader, size_t limit, const char *cursor)
{
    struct bulk *self = reader->bulk;
    const struct bulk_record *record = self->sorted[reader->at];
    const struct sluice_history history = {.call = self->task.call,
                                           .key = record->put->key,
                                           .key_size = record->put->key_size,
                                           .time_to_ns = record->time,
                                           .limit = (uint32_t)MIN(limit, reader->end - reader->at + reader->ties + 1),
                                           .cursor = cursor,
                                           .descending = true,
                                           .values = true,
                                           .truncate = true,
                                           .by_object_time = true};
    self->calls++;
    sluice_history(self->task.client, &history, on_page, reader);
}

static bool has_pending(const struct bulk *self, size_t first, size_t end)
{
    while (first < end && self->sorted[first]->state != BULK_PENDING)
        first++;
    return first < end;
}

static void take_span(struct bulk *self, struct bulk_reader *reader)
{
    const size_t count = self->request.record_count;
    while (!self->interrupted && self->compared < count) {
        const size_t first = self->compared;
        size_t end = first;
        while (end < count && end - first < SPAN_RECORDS && self->sorted[end]->time != 0 &&
               self->sorted[end]->key == self->sorted[first]->key)
            end = bulk__ties_end(self, end);
        self->compared = MAX(end, first + 1);
        if (has_pending(self, first, end)) {
            bytes_free(&reader->fields);
            *reader = (struct bulk_reader){.bulk = self, .at = first, .end = end};
            read_page(reader, PAGE_FIRST, NULL);
            return;
        }
    }
}

static json_t *parse_reading(const char *text, size_t size)
{
    return size > JSON_BYTES_MAX ? NULL : json_loadb(text, size, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, NULL);
}

static bool is_exact_as_double(const json_t *value)
{
    return json_is_real(value) || (json_is_integer(value) && json_integer_value(value) >= -EXACT_MAX &&
                                   json_integer_value(value) <= EXACT_MAX);
}

/* A member that is missing is NULL. With `loose`, it equals null, because tables do not tell those apart. */
// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
static bool is_same_value(json_t *a, json_t *b, bool loose)
{
    const char *name;
    json_t *member;
    bool same = true;
    if (a == NULL || b == NULL)
        return loose && (json_is_null(a) || json_is_null(b));
    if (is_exact_as_double(a) && is_exact_as_double(b))
        return json_number_value(a) == json_number_value(b);
    if (json_is_array(a) && json_is_array(b) && json_array_size(a) == json_array_size(b)) {
        for (size_t i = 0; same && i < json_array_size(a); i++)
            same = is_same_value(json_array_get(a, i), json_array_get(b, i), loose);
        return same;
    }
    if (!json_is_object(a) || !json_is_object(b))
        return json_equal(a, b);
    json_object_foreach(a, name, member) same = same && is_same_value(member, json_object_get(b, name), loose);
    json_object_foreach(b, name, member) same =
        same && (json_object_get(a, name) != NULL || is_same_value(NULL, member, loose));
    return same;
}

/* Another program may have stored the same reading with other spacing, order of members or spelling of numbers. Only a
 * replacement can add or remove a null. */
static bool is_same_json(const struct sluice_operation *put, const struct sluice_object *version, bool replaces)
{
    static const char type[] = "application/json";
    if (put->labels_size > 0 || put->content_type_size != strlen(type) ||
        memcmp(put->content_type, type, strlen(type)) != 0)
        return false;
    json_auto_t *own = parse_reading(operation_data(put), put->data_size);
    json_auto_t *stored = parse_reading(version->data, version->data_size);
    return own != NULL && stored != NULL && is_same_value(own, stored, !replaces);
}

/* Each version stands for one record. */
static void match(struct bulk_reader *reader, const struct sluice_object *version)
{
    struct bulk *self = reader->bulk;
    const size_t first = reader->at, end = bulk__ties_end(self, first);
    bool equals_one = false;
    for (size_t i = first; i < end && !version->deleted && version->large == NULL; i++) {
        struct bulk_record *record = self->sorted[i];
        if ((record->matched && equals_one) || record->state == BULK_OMITTED)
            continue;
        /* Parsing every pair of a long run of ties would take seconds. */
        if (!bulk__is_stored_as(record, (struct slice){version->data, version->data_size},
                                (struct slice){version->labels, version->labels_size}) &&
            (end - first > JSON_TIES_MAX || !is_same_json(record->put, version, self->replaces)))
            continue;
        equals_one = true;
        if (record->matched)
            continue;
        self->request.result->skipped += record->state == BULK_PENDING;
        record->state = BULK_DONE;
        record->matched = true;
        if (record->guarded && labels_backdated(version->labels, version->labels_size)) { /* its writer may have died */
            record->key->backdated = MAX(record->key->backdated, version->version);
            self->must_restate = true;
        }
        return;
    }
    reader->surplus = true;
    reader->differs |= !equals_one && !version->deleted;
}

/* A replacement supersedes all readings of its time, so those that are to stay must be stored again. */
static void store_again(struct bulk_reader *reader, struct bulk_record *record)
{
    struct sluice_bulk_result *result = reader->bulk->request.result;
    if (record->state == BULK_DONE)
        --*(record->stored ? &result->stored : &result->skipped);
    record->state = BULK_PENDING;
    record->stored = false;
    reader->bulk->must_plan = true;
}

/* All readings at the event time of sorted[at] have been seen. If there is none, a record still replaces: a late
 * version is not among them, and a mirror's target may retain more. */
static void end_ties(struct bulk_reader *reader)
{
    struct bulk *self = reader->bulk;
    const bool merges = self->merges && bulk__merge_stored(reader);
    for (size_t i = reader->at, end = bulk__ties_end(self, i); !merges && reader->surplus && i < end; i++) {
        struct bulk_record *record = self->sorted[i];
        if (record->state == BULK_OMITTED)
            continue;
        if (self->replaces) {
            store_again(reader, record);
        } else if (reader->differs && !record->conflicts) {
            record->conflicts = true;
            self->losses->conflicts++;
        }
    }
    const bool replaces = merges || (self->replaces && (reader->surplus || reader->ties == 0));
    bytes_free(&reader->fields);
    *reader = (struct bulk_reader){
        .bulk = self, .at = bulk__expect_ties(self, reader->at, reader->ties, replaces), .end = reader->end};
}

/* All versions after `time` have been seen. */
static void advance_to(struct bulk_reader *reader, uint64_t time)
{
    while (reader->at < reader->end && reader->bulk->sorted[reader->at]->time > time)
        end_ties(reader);
}

static void merge_page(struct bulk *self, struct bulk_reader *reader, const struct sluice_answer *page)
{
    const size_t first = reader->at;
    for (size_t i = 0; i < page->object_count; i++) {
        const struct sluice_object *version = &page->objects[i];
        advance_to(reader, version->object_time_ns);
        if (reader->at < reader->end && self->sorted[reader->at]->time == version->object_time_ns) {
            reader->ties++;
            match(reader, version);
            if (self->merges && self->sorted[reader->at]->state == BULK_PENDING)
                bulk__merge_version(reader, version);
        }
    }
    if (page->cursor == NULL)
        advance_to(reader, 0);
    if (reader->at == reader->end)
        take_span(self, reader);
    else if (!self->interrupted)
        read_page(reader, 4 * (reader->at - first + reader->ties) + 1, reader->ties > 0 ? page->cursor : NULL);
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct bulk_reader *reader = arg;
    struct bulk *self = reader->bulk;
    struct bulk_key *key = self->sorted[reader->at]->key;
    /* Seeing too few versions is safe: the put's condition then fails again. */
    if (answer->status == SLUICE_OK || answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_GONE)
        merge_page(self, reader, answer);
    else if (!bulk__can_skip(key, answer->status))
        (void)bulk__fail(self, self->sorted[reader->at], answer->status, answer->detail);
    else if (bulk__refuse_key(key, answer->status, answer->detail))
        take_span(self, reader);
    bulk__call_ended(self);
}

void bulk__compare(struct bulk *self)
{
    self->compared = 0;
    self->has_compared = true;
    for (size_t i = 0; i < BULK_READERS; i++)
        take_span(self, &self->readers[i]);
}
