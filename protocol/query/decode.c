#include <string.h>

#include "api/sluice_labels.h"
#include "protocol/backup/restored_order.h"
#include "protocol/lambda/result_origin.h"
#include "protocol/query/layout__.h"
#include "protocol/query/query.h"

static bool has(const struct wire_query *wire, unsigned flag)
{
    return (wire->flags & flag) != 0;
}

static struct slice after_of(const struct wire_query *wire)
{
    return (struct slice){wire_query_after(wire), wire->after_size};
}

static enum query_kind kind_of(uint8_t type, const struct wire_query *wire)
{
    switch (type) {
    case WIRE_GET:
        if (!has(wire, WIRE_QUERY_AUTHOR))
            return QUERY_GET;
        if (wire->key_size > 0 && wire->operation == AUTHORS_QUERY)
            return QUERY_AUTHORS;
        return wire->key_size > 0 && wire->operation == VERDICT_QUERY ? QUERY_VERDICT : QUERY_AUTHOR;
    case WIRE_DIFFERENCE:
        return QUERY_DIFFERENCE;
    case WIRE_LIST:
        return QUERY_LIST;
    case WIRE_HISTORY:
        if (has(wire, WIRE_QUERY_RANGE))
            return QUERY_RANGE;
        return wire->after_size != 0 ? QUERY_SERIES : QUERY_HISTORY;
    default:
        return QUERY_WATCH;
    }
}

/* NULL, or what is wrong with a query whose head is there. */
static const char *error_of(const struct wire_query *wire, size_t size, enum query_kind kind)
{
    if (wire->kind > WIRE_PATTERN_REGEX)
        return "a pattern is a key, a prefix, a glob or a regular expression";
    if (has(wire, WIRE_QUERY_OBJECT_CLOCK) && has(wire, WIRE_QUERY_RANGE))
        return "versions of several keys can be ordered only by commit timestamp";
    if (has(wire, WIRE_QUERY_AUTHOR) && has(wire, ~(WIRE_QUERY_AUTHOR | WIRE_QUERY_VERSION)))
        return "an author is asked for by version or by revision, with no other flag";
    if (kind == QUERY_SERIES && (wire->flags & ~WIRE_QUERY_OBJECT_CLOCK) != (WIRE_QUERY_AT | WIRE_QUERY_CUT))
        return "a series is read at a time and with a cut, and has no other flag but its clock";
    if (kind == QUERY_WATCH && has(wire, WIRE_QUERY_OBJECT_CLOCK))
        return "a watch cannot use the object clock; each event has both its commit timestamp and its event time";
    if (wire->key_size > WIRE_KEY_BYTES_MAX || wire->after_size > WIRE_KEY_BYTES_MAX)
        return "a key, a prefix or a pattern has at most 1,024 bytes";
    if (size != wire_query_bytes(wire))
        return "the query is not as long as its parts";
    return wire->filter_size > 0 ? sluice_label_filter_error(wire_query_filter(wire), wire->filter_size) : NULL;
}

static void decode_time(const struct wire_query *wire, struct query *out)
{
    out->timed = has(wire, WIRE_QUERY_AT);
    out->at = wire->at;
    out->by_event_time = has(wire, WIRE_QUERY_OBJECT_CLOCK);
}

/* What gets and listings share. */
static void decode_state(const struct wire_query *wire, struct query *out)
{
    decode_time(wire, out);
    out->known = wire->to;
    out->joins = wire->kind == WIRE_QUERY_KIND_JOIN;
}

/* What histories, series and ranges share. */
static void decode_span(const struct wire_query *wire, struct query *out)
{
    decode_time(wire, out);
    out->values = has(wire, WIRE_QUERY_VALUES);
    out->limit = wire->limit;
    out->time_from = wire->time_from;
    out->time_to = wire->time_to;
    if (has(wire, WIRE_QUERY_CUT))
        out->cut = (struct query_cut){.applies = true, .time = wire->offset, .origin = wire->epoch};
}

static void decode_get(const struct wire_query *wire, struct query *out)
{
    const bool differs = out->kind == QUERY_DIFFERENCE;
    decode_state(wire, out);
    out->values = !has(wire, WIRE_QUERY_NO_VALUE);
    out->get = (struct query_get){.by_version = has(wire, WIRE_QUERY_VERSION),
                                  .takes_renumbered = !differs && wire->from == GET_TAKES_RENUMBERED,
                                  .version = wire->object_version,
                                  .offset = wire->offset,
                                  .length = wire->length,
                                  .since = differs ? wire->from : 0,
                                  .since_epoch = differs ? wire->epoch : 0};
}

static void decode_author(const struct wire_query *wire, struct query *out)
{
    out->author = (struct query_author){.by_version = has(wire, WIRE_QUERY_VERSION),
                                        .with_evidence = wire->limit == AUTHOR_WITH_EVIDENCE,
                                        .with_copies = wire->length == AUTHOR_WITH_COPIES,
                                        .operation = wire->operation,
                                        .version = wire->object_version,
                                        .revision = wire->from,
                                        .epoch = wire->epoch};
}

static void decode_list(const struct wire_query *wire, struct query *out)
{
    const bool tags = wire->epoch != 0 && wire->epoch != ORDER_WITHOUT_TAGS;
    decode_state(wire, out);
    out->values = has(wire, WIRE_QUERY_VALUES);
    out->skips_purged = has(wire, WIRE_QUERY_SKIP_PURGED);
    out->limit = wire->limit;
    out->list = (struct query_list){
        .after = after_of(wire),
        .tombstones = has(wire, WIRE_QUERY_TOMBSTONES),
        .shared = wire->operation <= SHARED_LIST_PRESENT ? (enum shared_list)wire->operation : SHARED_LIST_SKIP,
        .accepted_losses = wire->from,
        .skip_rounds = wire->offset,
        .readings = wire->length <= LIST_LACKING_READINGS ? (enum list_readings)wire->length : LIST_WITHOUT_READINGS,
        .orders = wire->epoch != 0,
        .tags = tags,
        .tags_from = tags ? wire->epoch : 0,
        .backup_time = wire->length == LIST_LACKING_READINGS ? wire->time_to : 0,
        .written_from = wire->time_from,
        .replaced_by = wire->object_version};
}

static void decode_history(const struct wire_query *wire, struct query *out)
{
    decode_span(wire, out);
    out->history = (struct query_history){.descending = has(wire, WIRE_QUERY_DESCENDING),
                                          .version_from = wire->from,
                                          .version_to = wire->to,
                                          .behind = wire->object_version};
}

enum range_detail range_detail_of(uint64_t tags_from)
{
    switch (tags_from) {
    case 0:
        return RANGE_PLAIN;
    case ORDER_WITHOUT_TAGS:
        return RANGE_ORDERS;
    case RANGE_WITH_ORIGINS:
        return RANGE_ORIGINS;
    default:
        return RANGE_TAGS;
    }
}

static void decode_range(const struct wire_query *wire, struct query *out)
{
    decode_span(wire, out);
    out->skips_purged = has(wire, WIRE_QUERY_SKIP_PURGED);
    out->with_gaps = has(wire, WIRE_QUERY_RETAINED);
    out->range = (struct query_range){.restored = has(wire, WIRE_QUERY_RESTORED),
                                      .skips_purged_later = has(wire, WIRE_QUERY_SKIP_PURGED_LATER),
                                      .with_held = wire->object_version != 0,
                                      .names_shared = wire->length == SHARED_RANGE_NAMES,
                                      .needs_tags = wire->to == CUT_NEEDS_TAGS,
                                      .unordered = has(wire, WIRE_QUERY_UNORDERED),
                                      .detail = out->cut.applies ? RANGE_PLAIN : range_detail_of(wire->epoch),
                                      .operation = wire->operation,
                                      .revision = wire->from,
                                      .unordered_until = has(wire, WIRE_QUERY_UNORDERED) ? wire->offset : 0};
    if (wire->after_size >= sizeof(out->range.filter))
        memcpy(&out->range.filter, wire_query_after(wire), sizeof(out->range.filter));
}

static void decode_watch(const struct wire_query *wire, struct query *out)
{
    const bool by_time = has(wire, WIRE_QUERY_FROM_TIME);
    const bool bounded = wire->length != 0 && wire->length < UINT64_MAX - wire->offset;
    out->values = has(wire, WIRE_QUERY_VALUES);
    out->with_gaps = has(wire, WIRE_QUERY_RETAINED);
    out->watch = (struct query_watch){.pattern = wire->kind,
                                      .by_time = by_time,
                                      .operation = wire->operation,
                                      .progress_ms = wire->limit,
                                      .time = by_time ? wire->from : 0,
                                      .revision = by_time ? 0 : wire->from,
                                      .epoch = wire->epoch,
                                      .no_puts = (wire->at & WIRE_WATCH_NO_PUTS) != 0,
                                      .no_deletes = (wire->at & WIRE_WATCH_NO_DELETES) != 0,
                                      .size_min = wire->offset,
                                      .size_end = bounded ? wire->offset + wire->length : 0,
                                      .content_type = after_of(wire)};
}

static void decode(const struct wire_query *wire, struct query *out)
{
    out->key = (struct slice){wire_query_key(wire), wire->key_size};
    out->labels = (struct slice){wire_query_filter(wire), wire->filter_size};
    switch (out->kind) {
    case QUERY_TIME:
        break;
    case QUERY_GET:
    case QUERY_DIFFERENCE:
        decode_get(wire, out);
        break;
    case QUERY_AUTHOR:
        decode_author(wire, out);
        break;
    case QUERY_AUTHORS:
        out->authors = (struct query_authors){wire->time_from, wire->time_to, wire->object_version};
        break;
    case QUERY_VERDICT:
        break;
    case QUERY_LIST:
        decode_list(wire, out);
        break;
    case QUERY_HISTORY:
        decode_history(wire, out);
        break;
    case QUERY_SERIES:
        decode_span(wire, out);
        out->series.request = after_of(wire);
        break;
    case QUERY_RANGE:
        decode_range(wire, out);
        break;
    case QUERY_WATCH:
        decode_watch(wire, out);
        break;
    }
}

static enum sluice_status refuse(enum sluice_status status, const char *sentence, const char **why)
{
    *why = sentence;
    return status;
}

enum sluice_status query_decode(uint8_t type, const void *body, size_t size, struct query *out, const char **why)
{
    const struct wire_query *wire = body;
    *out = (struct query){.kind = QUERY_TIME};
    if (type == WIRE_TIME)
        return SLUICE_OK;
    if (size < sizeof(*wire))
        return refuse(SLUICE_INVALID, "the query is shorter than 88 bytes", why);
    if ((uintptr_t)body % 8 != 0)
        return refuse(SLUICE_INVALID, "a query begins at a multiple of 8 bytes", why);
    if (wire->version != 1)
        return refuse(SLUICE_VERSION, "the query is of another version; this side reads version 1", why);
    out->kind = kind_of(type, wire);
    const char *error = error_of(wire, size, out->kind);
    if (error != NULL)
        return refuse(SLUICE_INVALID, error, why);
    decode(wire, out);
    return SLUICE_OK;
}
