/* What the cluster map must learn about a lambda from this node. See docs/design/watermarks.md. */
#ifndef LAMBDA_OUTPUTS_INTERNAL_H
#define LAMBDA_OUTPUTS_INTERNAL_H

#include <stdatomic.h>

struct lambda__event;
struct lambda__outbox;

/* Under the host's lock. */
struct lambda__outputs {
    struct json_t *written;                       /* on this node; see protocol/lambda/graph/stages.h */
    struct json_t *listed;                        /* a copy of the map's */
    bool has_unlisted;                            /* the map lacks some of `written` */
    struct json_t *listed_joins, *unlisted_joins; /* the map's, and those that it lacks; see joins.h. May be NULL */
    struct json_t *followed;                      /* as joins_followed gives them */
    atomic_bool are_rewritten;                    /* even by a repeat that leaves them equal; needs no lock */
    atomic_bool are_replaced;                     /* a backfill has yet to sweep the earlier ones; needs no lock */
    atomic_bool is_outdated; /* it has left a result outdated since its last backfill; needs no lock */
    bool is_listed_outdated; /* the map says so */
    uint64_t pause_ns;       /* the caller's; monotonic: no change is sent before */
};

/* Sets `has_unlisted`. */
void lambda__outputs_compare(struct lambda__outputs *self);
/* The event's run has returned these writes. */
void lambda__outputs_note(const struct lambda__event *event, const struct lambda__outbox *outbox);

#endif
