/* The requests that read or watch a shard. A node decodes each once, and libsluice encodes it as it sends it, so only
 * this folder knows their layout. */
#ifndef PROTOCOL_QUERY_QUERY_H
#define PROTOCOL_QUERY_QUERY_H

#include "protocol/query/range_filter.h"
#include "protocol/slice.h"
#include "protocol/wire.h"

enum query_kind : uint8_t {
    QUERY_TIME, /* has no fields */
    QUERY_GET,
    QUERY_DIFFERENCE,
    QUERY_AUTHOR,
    QUERY_AUTHORS,
    QUERY_VERDICT, /* only from a node of level 7 */
    QUERY_LIST,
    QUERY_HISTORY,
    QUERY_SERIES,
    QUERY_RANGE,
    QUERY_WATCH,
};

/* One version of a key. A difference also names the version that the client has. */
struct query_get {
    bool by_version;
    bool takes_renumbered; /* the number comes from a read by event time; see protocol/backup/restored_order.h */
    uint64_t version;
    uint64_t offset, length; /* of the part of the value; length UINT64_MAX: to its end */
    uint64_t since;
    uint64_t since_epoch; /* the shard's epoch of that version; 0: the first */
};

/* Who wrote a version; see protocol/lambda/author.h. Without a key, it is the version that an operation of a revision
 * made in an epoch of the shard. */
struct query_author {
    bool by_version; /* with a key; otherwise its current value */
    bool with_evidence;
    bool with_copies; /* asks for WIRE_AUTHOR_COPY and WIRE_AUTHOR_WITHDRAWAL */
    uint16_t operation;
    uint64_t version, revision, epoch;
};

/* The same for a key's versions in a span of event times, superseded ones included. */
struct query_authors {
    uint64_t from, to; /* inclusive */
    uint64_t behind;   /* the page begins behind this version, whose event time is `from`; 0: at that time */
};

/* If a shared pool inside the prefix has lost a listing's time, the node responds GONE with that pool's prefix as the
 * body, and a bit in the header's `after`. The client accepts the loss by asking again with that bit. Frozen numbers.
 */
enum shared_list : uint16_t {
    SHARED_LIST_FAIL,    /* the node names no pool */
    SHARED_LIST_SKIP,    /* the keys that lack the time are left out */
    SHARED_LIST_PRESENT, /* they are read at the present */
};

/* What a backup's listing says about the keys' last readings; see protocol/backup/restored_order.h. Frozen numbers. */
enum list_readings : uint8_t {
    LIST_WITHOUT_READINGS,
    LIST_CARRIES_READINGS, /* a key's record can follow a carried one, which is always in the same page */
    /* Only the keys that need an earlier cut than `at` in a backup of `backup_time`. A record's `epoch` is the cut to
     * try next. */
    LIST_LACKING_READINGS,
};

/* One version of each key under a prefix, in the order of the keys. */
struct query_list {
    struct slice after; /* the key behind which the page begins */
    bool tombstones;
    enum shared_list shared;
    uint64_t accepted_losses;
    uint64_t skip_rounds; /* see protocol/query/list_progress.h; 0: no limit */

    /* For backups. */
    enum list_readings readings;
    bool orders; /* see protocol/backup/restored_order.h */
    bool tags;   /* with orders, for the versions from `tags_from` on; see protocol/lambda/restored.h */
    uint64_t tags_from;
    uint64_t backup_time;
    /* With `replaced_by`, only the versions that were written from `written_from` on and replaced by that time. */
    uint64_t written_from, replaced_by;
};

/* The versions of one key. The page may end with a WIRE_RECORD_HIDDEN, as may that of a listing with labels. */
struct query_history {
    bool descending;
    uint64_t version_from, version_to; /* inclusive; 0 and UINT64_MAX: open */
    /* By event time: the page begins behind this version, which is at the near end of the span. 0: at that end. */
    uint64_t behind;
};

struct query_series {
    struct slice request; /* see protocol/series/series.h */
};

/* What a backup's range adds to each record. Each includes those before it. */
enum range_detail : uint8_t { RANGE_PLAIN, RANGE_ORDERS, RANGE_TAGS, RANGE_ORIGINS };
/* From 0, ORDER_WITHOUT_TAGS, 1 or RANGE_WITH_ORIGINS. */
enum range_detail range_detail_of(uint64_t tags_from);

/* The versions of all keys under a prefix, in the order of their commit timestamps. While a reply says MORE, its
 * header's `after` is the revision at which to go on. With GONE, it is the time after which nothing is missing. */
struct query_range {
    struct range_filter filter;
    bool restored;           /* the versions that a restore brought; otherwise those that were written here */
    bool skips_purged_later; /* with skips_purged: also those that were purged after its end */
    bool with_held;          /* also what only holds keep, as a backup needs */
    bool names_shared;       /* with gaps: that of each shared pool has a record with the pool's prefix as its key */
    bool needs_tags;         /* with a cut: GONE at a restored version that has no origin tag */
    /* With gaps and restored: it begins with the versions that were restored from a cut, which are in the log's entries
     * up to `unordered_until`. */
    bool unordered;
    enum range_detail detail;
    uint16_t operation; /* the page begins at this operation of `revision` */
    uint64_t revision;  /* 0: where the span begins */
    uint64_t unordered_until;
};

/* The events of the keys that match a pattern. */
struct query_watch {
    uint8_t pattern; /* enum wire_pattern_kind */
    bool by_time;    /* it begins after `time`; otherwise at `operation` of `revision` */
    uint16_t operation;
    uint32_t progress_ms; /* between two progress events, within WIRE_PROGRESS_MS_...; 0: the node decides */
    uint64_t time;
    uint64_t revision; /* 0: from now on */
    uint64_t epoch;    /* of the shard, to which the start belongs; 0: any */
    /* As in struct sluice_filter. */
    bool no_puts, no_deletes;
    uint64_t size_min, size_end;
    struct slice content_type;
};

/* What a run of a lambda sees: all versions up to `time`, and up to the query's `at` those of one origin. */
struct query_cut {
    bool applies;
    uint64_t time;
    uint64_t origin; /* run_origin.id; 0: none */
};

/* It borrows its texts. A field that its kind does not have is zero. */
struct query {
    enum query_kind kind;
    bool timed;          /* get, list, history, series, range: it reads at `at` instead of now */
    bool by_event_time;  /* get, list, history, series: the span, or a get's or listing's `at`, is in event time */
    bool joins;          /* get, list, by event time: it also sees VERSION_DELAYED */
    bool values;         /* get, list, history, range, watch */
    bool skips_purged;   /* list, range: purged versions are left out, instead of making the result GONE */
    bool with_gaps;      /* range, watch: a WIRE_RECORD_GAP takes the place of GONE or EPOCH_LOST */
    uint32_t limit;      /* list, history, series, range: of records; 0: the page's bytes decide */
    struct slice key;    /* or the prefix, or the pattern */
    struct slice labels; /* list, history, range, watch: a label filter */
    uint64_t at;
    uint64_t known;              /* get, list, by event time: as of this commit timestamp; UINT64_MAX: now */
    uint64_t time_from, time_to; /* history, series, range: the span, inclusive */
    struct query_cut cut;        /* history, series, range */
    union {
        struct query_get get; /* and difference */
        struct query_author author;
        struct query_authors authors;
        struct query_list list;
        struct query_history history;
        struct query_series series;
        struct query_range range;
        struct query_watch watch;
    };
};

static inline bool query_has_span(const struct query *self)
{
    return self->kind == QUERY_HISTORY || self->kind == QUERY_SERIES || self->kind == QUERY_RANGE;
}

/* Checks the body of a message of that type, which came from outside and is 8-byte aligned. `out` borrows from it. On
 * failure, `*why` is a static sentence. */
[[nodiscard]] enum sluice_status query_decode(uint8_t type, const void *body, size_t size, struct query *out,
                                              const char **why);

enum { QUERY_HEAD_BYTES = 88, QUERY_PARTS_MAX = 4 };

/* The body of a message. Its parts borrow from the query, and from `head`. */
struct query_body {
    uint64_t head[QUERY_HEAD_BYTES / sizeof(uint64_t)];
    struct slice parts[QUERY_PARTS_MAX];
    unsigned part_count;
    size_t size;
};
void query_encode(const struct query *self, struct query_body *out);
enum wire_type query_type(const struct query *self);

/* A get of the key's latest value, whole. */
struct query query_of_latest(struct slice key);

/* The room that a copy needs for its texts. */
size_t query_texts_size(const struct query *self);
struct query query_copy(const struct query *self, char *texts);
/* A copy with its texts in one allocation, for free(). NULL: no memory. */
struct query *query_dup(const struct query *self);

/* Does a version with this stored type meet the query's label filter, if that has one? */
bool query_labels_match(const struct query *self, const char *stored_type, size_t size);

#endif
