/* The reads of lambdas. lambda_reads.c fetches pages through the node's client; lambda_queries.c makes the answers to
 * a lambda's calls from them. Any thread but the reactor and the client's. */
#ifndef NODE_LAMBDA_READS_H
#define NODE_LAMBDA_READS_H

#include "client/objects/reads.h"
#include "node/lambda/lambda_env.h"

enum lambda_read_kind {
    LAMBDA_READ_GET,      /* `version`, or as of `to`; a tombstone is OK */
    LAMBDA_READ_LIST,     /* as of `to` */
    LAMBDA_READ_SNAPSHOT, /* `keys` as of `to` */
    LAMBDA_READ_HISTORY,  /* of one key */
    LAMBDA_READ_RANGE,    /* of a prefix */
    LAMBDA_READ_SERIES,   /* of one key */
};

/* The cut of the call applies to a history and a range. The others show what was committed by the cut's `time` if they
 * go by the object clock, and ignore the cut otherwise. */
struct lambda_read {
    enum lambda_read_kind kind;
    const char *key; /* or prefix */
    size_t key_size;
    const char *const *keys;
    const size_t *key_sizes;
    size_t key_count;
    uint64_t version;
    const struct lambda_series *series;
    uint64_t at;        /* of a series or a history: an earlier cut; 0: none */
    uint64_t from, to;  /* inclusive; 0: open */
    uint64_t limit;     /* of this page; 0: the default */
    const char *cursor; /* NULL or empty: the first page */
    bool by_object_time, descending, values, tombstones;
    bool on_time;    /* leaves out versions that came late */
    bool skips_lost; /* leaves out corrupt values, if the call is partial */
};

/* Owns its objects. */
struct lambda_page {
    struct lambda_object *objects;
    size_t count, capacity;
    char cursor[LAMBDA_CURSOR_BYTES]; /* empty: the last page */
};

struct read_cut lambda_reads__cut(const struct lambda_call *call);
/* Appends one page to `page` and replaces its cursor, which `read` may point to. */
enum sluice_status lambda_reads__fetch(struct node__lambdas *self, const struct lambda_call *call,
                                       const struct lambda_read *read, struct lambda_page *page) SLUICE_MUST_CHECK;
/* Releases the objects from this index on. */
void lambda_reads__truncate(struct lambda_page *page, size_t count);
/* Releases all objects and their array. The cursor stays. */
void lambda_reads__free(struct lambda_page *page);

/* lambda_origins.c: the times at which a range with `origin_prefix` can have versions. False: they are not known. */
bool lambda_origins__span(struct node__lambdas *self, const struct lambda_call *call, const struct lambda_query *query,
                          struct origin_span *out);

/* As in struct lambda_env. */
enum sluice_status lambda_queries__get(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                       uint64_t version, struct lambda_object *out);
enum sluice_status lambda_queries__list(void *arg, const struct lambda_call *call, const char *prefix,
                                        size_t prefix_size, lambda_visit visit, void *visit_arg);
enum sluice_status lambda_queries__history(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                           uint32_t limit, bool values, lambda_visit visit, void *visit_arg);
enum sluice_status lambda_queries__snapshot(void *arg, const struct lambda_call *call, const char *const *keys,
                                            const size_t *key_sizes, size_t count, lambda_visit visit, void *visit_arg);
enum sluice_status lambda_queries__query(void *arg, const struct lambda_call *call, const struct lambda_query *query,
                                         struct lambda_position *position, lambda_visit visit, void *visit_arg);

#endif
