/* The frozen layout of all queries, little-endian. A field's meaning depends on the kind, as decode.c and encode.c
 * spell out. */
#ifndef PROTOCOL_QUERY_LAYOUT_H
#define PROTOCOL_QUERY_LAYOUT_H

#include <stddef.h>
#include <stdint.h>

#define WIRE_QUERY_VERSION           1U
#define WIRE_QUERY_AT                2U
#define WIRE_QUERY_VALUES            4U
#define WIRE_QUERY_DESCENDING        8U
#define WIRE_QUERY_TOMBSTONES        16U
#define WIRE_QUERY_NO_VALUE          32U
#define WIRE_QUERY_FROM_TIME         64U
#define WIRE_QUERY_OBJECT_CLOCK      128U
#define WIRE_QUERY_RANGE             256U
#define WIRE_QUERY_RESTORED          512U
#define WIRE_QUERY_CUT               1024U
#define WIRE_QUERY_SKIP_PURGED       2048U
#define WIRE_QUERY_AUTHOR            4096U
#define WIRE_QUERY_SKIP_PURGED_LATER 8192U
#define WIRE_QUERY_RETAINED          16384U
#define WIRE_QUERY_UNORDERED         32768U

/* Values that switch something on, and the field that carries each. */
#define WIRE_QUERY_KIND_JOIN  1U /* kind of a get or a listing */
#define GET_TAKES_RENUMBERED  1U /* from */
#define VERDICT_QUERY         1U /* operation, with WIRE_QUERY_AUTHOR and a key */
#define AUTHORS_QUERY         2U /* likewise */
#define AUTHOR_WITH_EVIDENCE  1U /* limit */
#define AUTHOR_WITH_COPIES    1U /* length */
#define CUT_NEEDS_TAGS        1U /* to, of a range */
#define SHARED_RANGE_NAMES    1U /* length */
#define WIRE_WATCH_NO_PUTS    1U /* a bit of at */
#define WIRE_WATCH_NO_DELETES 2U

struct wire_query {
    uint8_t version; /* 1 */
    uint8_t kind;
    uint16_t flags;
    uint16_t key_size;
    uint16_t after_size;
    uint32_t limit;
    uint16_t operation;
    uint16_t filter_size;
    uint64_t object_version;
    uint64_t at;
    uint64_t from, to;
    uint64_t time_from, time_to;
    uint64_t offset, length;
    uint64_t epoch;
    /* The key, the label filter and `after` follow. */
};

static inline const char *wire_query_key(const struct wire_query *query)
{
    return (const char *)(query + 1);
}

static inline const char *wire_query_filter(const struct wire_query *query)
{
    return wire_query_key(query) + query->key_size;
}

static inline const char *wire_query_after(const struct wire_query *query)
{
    return wire_query_filter(query) + query->filter_size;
}

static inline size_t wire_query_bytes(const struct wire_query *query)
{
    return sizeof(*query) + query->key_size + query->filter_size + query->after_size;
}

#endif
