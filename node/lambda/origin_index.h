/* When each origin wrote below a prefix. A fan-in looks for its origin's versions between the origin and its event, and
 * behind a lag most versions there belong to other origins. The index notes them once for all runs.
 *
 * It holds only facts about closed times, so nothing in it becomes wrong, and forgetting costs only time. Any thread.
 */
#ifndef NODE_ORIGIN_INDEX_H
#define NODE_ORIGIN_INDEX_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#define ORIGIN_INDEX_SLOTS    32U
#define ORIGIN_INDEX_ROWS_MAX (1U << 19) /* of one slot */

struct origin_row {
    uint64_t time;
    uint64_t tag; /* see origin_tag */
};

/* Commit timestamps, both inclusive. It is empty if `first` is above `last`. */
struct origin_span {
    uint64_t first, last;
};

struct origin_index {
    pthread_mutex_t lock;
    struct origin_slot {
        char *name;               /* NULL: the slot is free */
        struct origin_span known; /* `rows` has every version of these times, in order */
        struct origin_row *rows;
        size_t count, capacity;
        uint64_t used_ns;
    } slots[ORIGIN_INDEX_SLOTS];
};

struct origin_search {
    const char *name;        /* of a lambda and a prefix */
    struct origin_span span; /* from the origin's time */
    uint64_t tag;
    uint64_t now_ns; /* monotonic */
};

void origin_index_init(struct origin_index *self);
void origin_index_deinit(struct origin_index *self);
/* True: `out` covers the versions of the search that have its tag or its first time. False: `out` is the span that the
 * index needs before it can tell. */
bool origin_index_find(struct origin_index *self, const struct origin_search *search, struct origin_span *out);
/* `rows` has every version of `span` in order, and may have later ones. */
void origin_index_add(struct origin_index *self, const struct origin_search *search, struct origin_span span,
                      const struct origin_row *rows, size_t count);

#endif
