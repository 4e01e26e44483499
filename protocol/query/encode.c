#include <string.h>

#include "protocol/backup/restored_order.h"
#include "protocol/lambda/result_origin.h"
#include "protocol/query/layout__.h"
#include "protocol/query/query.h"

static_assert(sizeof(struct wire_query) == QUERY_HEAD_BYTES, "frozen layout");

enum wire_type query_type(const struct query *self)
{
    static const enum wire_type types[] = {
        [QUERY_TIME] = WIRE_TIME,      [QUERY_GET] = WIRE_GET,       [QUERY_DIFFERENCE] = WIRE_DIFFERENCE,
        [QUERY_AUTHOR] = WIRE_GET,     [QUERY_LIST] = WIRE_LIST,     [QUERY_HISTORY] = WIRE_HISTORY,
        [QUERY_SERIES] = WIRE_HISTORY, [QUERY_RANGE] = WIRE_HISTORY, [QUERY_WATCH] = WIRE_WATCH,
        [QUERY_AUTHORS] = WIRE_GET,
    };
    return types[self->kind];
}

static void set(struct wire_query *wire, unsigned flag, bool wanted)
{
    if (wanted)
        wire->flags |= (uint16_t)flag;
}

static void encode_time(const struct query *self, struct wire_query *wire)
{
    set(wire, WIRE_QUERY_AT, self->timed);
    set(wire, WIRE_QUERY_OBJECT_CLOCK, self->by_event_time);
    wire->at = self->at;
}

/* What gets and listings share. */
static void encode_state(const struct query *self, struct wire_query *wire)
{
    encode_time(self, wire);
    wire->to = self->by_event_time ? self->known : UINT64_MAX;
    wire->kind = self->joins ? WIRE_QUERY_KIND_JOIN : 0;
}

/* What histories, series and ranges share. */
static void encode_span(const struct query *self, struct wire_query *wire)
{
    encode_time(self, wire);
    set(wire, WIRE_QUERY_VALUES, self->values);
    set(wire, WIRE_QUERY_CUT, self->cut.applies);
    wire->limit = self->limit;
    wire->time_from = self->time_from;
    wire->time_to = self->time_to;
    if (self->cut.applies) {
        wire->offset = self->cut.time;
        wire->epoch = self->cut.origin;
    }
}

static void encode_get(const struct query *self, struct wire_query *wire)
{
    const struct query_get *get = &self->get;
    encode_state(self, wire);
    set(wire, WIRE_QUERY_VERSION, get->by_version);
    set(wire, WIRE_QUERY_NO_VALUE, !self->values);
    wire->object_version = get->version;
    wire->offset = get->offset;
    wire->length = get->length;
    if (self->kind == QUERY_DIFFERENCE) {
        wire->from = get->since;
        wire->epoch = get->since_epoch;
    } else if (get->takes_renumbered) {
        wire->from = GET_TAKES_RENUMBERED;
    }
}

static void encode_author(const struct query_author *author, struct wire_query *wire)
{
    wire->flags = WIRE_QUERY_AUTHOR;
    set(wire, WIRE_QUERY_VERSION, author->by_version);
    wire->limit = author->with_evidence ? AUTHOR_WITH_EVIDENCE : 0;
    wire->length = author->with_copies ? AUTHOR_WITH_COPIES : UINT64_MAX;
    wire->object_version = author->version;
    wire->from = author->revision;
    wire->operation = author->operation;
    wire->epoch = author->epoch;
}

static void encode_authors(const struct query_authors *authors, struct wire_query *wire)
{
    wire->flags = WIRE_QUERY_AUTHOR;
    wire->operation = AUTHORS_QUERY;
    wire->time_from = authors->from;
    wire->time_to = authors->to;
    wire->object_version = authors->behind;
}

static void encode_list(const struct query *self, struct wire_query *wire)
{
    const struct query_list *list = &self->list;
    encode_state(self, wire);
    set(wire, WIRE_QUERY_VALUES, self->values);
    set(wire, WIRE_QUERY_TOMBSTONES, list->tombstones);
    set(wire, WIRE_QUERY_SKIP_PURGED, self->skips_purged);
    wire->limit = self->limit;
    wire->operation = list->shared;
    wire->from = list->accepted_losses;
    wire->offset = list->skip_rounds;
    wire->time_from = list->written_from;
    wire->object_version = list->replaced_by;
    if (list->orders)
        wire->epoch = list->tags ? list->tags_from : ORDER_WITHOUT_TAGS;
    if (list->readings != LIST_WITHOUT_READINGS)
        wire->length = list->readings;
    if (list->readings == LIST_LACKING_READINGS)
        wire->time_to = list->backup_time;
}

static void encode_history(const struct query *self, struct wire_query *wire)
{
    encode_span(self, wire);
    set(wire, WIRE_QUERY_DESCENDING, self->history.descending);
    wire->from = self->history.version_from;
    wire->to = self->history.version_to;
    wire->object_version = self->history.behind;
    if (self->timed && self->by_event_time && !self->cut.applies)
        wire->offset = self->at; /* nodes of 0.7.0 take it for the cut's time when they tell whether a page is final */
}

static void encode_range(const struct query *self, struct wire_query *wire)
{
    static const uint64_t details[] = {
        [RANGE_PLAIN] = 0, [RANGE_ORDERS] = ORDER_WITHOUT_TAGS, [RANGE_TAGS] = 1, [RANGE_ORIGINS] = RANGE_WITH_ORIGINS};
    const struct query_range *range = &self->range;
    /* A cut takes the place of these two. */
    wire->epoch = details[range->detail];
    wire->offset = range->unordered_until;
    encode_span(self, wire);
    set(wire, WIRE_QUERY_RANGE, true);
    set(wire, WIRE_QUERY_RESTORED, range->restored);
    set(wire, WIRE_QUERY_SKIP_PURGED, self->skips_purged);
    set(wire, WIRE_QUERY_SKIP_PURGED_LATER, range->skips_purged_later);
    set(wire, WIRE_QUERY_RETAINED, self->with_gaps);
    set(wire, WIRE_QUERY_UNORDERED, range->unordered);
    wire->from = range->revision;
    wire->operation = range->operation;
    wire->object_version = range->with_held ? self->time_to : 0;
    wire->length = range->names_shared ? SHARED_RANGE_NAMES : UINT64_MAX;
    wire->to = range->needs_tags ? CUT_NEEDS_TAGS : UINT64_MAX;
}

static void encode_watch(const struct query *self, struct wire_query *wire)
{
    const struct query_watch *watch = &self->watch;
    set(wire, WIRE_QUERY_VALUES, self->values);
    set(wire, WIRE_QUERY_RETAINED, self->with_gaps);
    set(wire, WIRE_QUERY_FROM_TIME, watch->by_time);
    wire->kind = watch->pattern;
    wire->limit = watch->progress_ms;
    wire->from = watch->by_time ? watch->time : watch->revision;
    wire->operation = watch->by_time ? 0 : watch->operation;
    wire->epoch = watch->epoch;
    wire->at = (watch->no_puts ? WIRE_WATCH_NO_PUTS : 0U) | (watch->no_deletes ? WIRE_WATCH_NO_DELETES : 0U);
    wire->offset = watch->size_min;
    wire->length = watch->size_end == 0 ? UINT64_MAX : watch->size_end - watch->size_min;
}

/* Returns the query's `after`. */
static struct slice encode(const struct query *self, struct wire_query *wire)
{
    switch (self->kind) {
    case QUERY_TIME:
        break;
    case QUERY_GET:
    case QUERY_DIFFERENCE:
        encode_get(self, wire);
        break;
    case QUERY_AUTHOR:
        encode_author(&self->author, wire);
        break;
    case QUERY_AUTHORS:
        encode_authors(&self->authors, wire);
        break;
    case QUERY_VERDICT:
        break;
    case QUERY_LIST:
        encode_list(self, wire);
        return self->list.after;
    case QUERY_HISTORY:
        encode_history(self, wire);
        break;
    case QUERY_SERIES:
        encode_span(self, wire);
        wire->to = wire->length = 0;
        return self->series.request;
    case QUERY_RANGE:
        encode_range(self, wire);
        if (!range_filter_is_empty(&self->range.filter))
            return (struct slice){&self->range.filter, sizeof(self->range.filter)};
        break;
    case QUERY_WATCH:
        encode_watch(self, wire);
        return self->watch.content_type;
    }
    return (struct slice){0};
}

static void add_part(struct query_body *body, struct slice part)
{
    if (part.size > 0)
        body->parts[body->part_count++] = part;
    body->size += part.size;
}

void query_encode(const struct query *self, struct query_body *out)
{
    struct wire_query wire = {.version = 1,
                              .key_size = (uint16_t)self->key.size,
                              .filter_size = (uint16_t)self->labels.size,
                              .to = UINT64_MAX,
                              .time_to = UINT64_MAX,
                              .length = UINT64_MAX};
    const struct slice after = encode(self, &wire);
    wire.after_size = (uint16_t)after.size;
    memcpy(out->head, &wire, sizeof(wire));
    out->part_count = 0;
    out->size = 0;
    if (self->kind == QUERY_TIME)
        return;
    add_part(out, (struct slice){out->head, sizeof(wire)});
    add_part(out, self->key);
    add_part(out, self->labels);
    add_part(out, after);
}
