/* What a lambda writes on this node, and what the cluster map must learn from that. The engine collects findings, and
 * its caller records them in the map. A result that has caused one is sent only then, so that a crash cannot lose the
 * finding and keep the result. See docs/design/watermarks.md. */
#ifndef LAMBDA_OUTPUTS_INTERNAL_H
#define LAMBDA_OUTPUTS_INTERNAL_H

#include <stdatomic.h>

#include "protocol/lambda/graph/stages.h"

struct lambda__event;
struct lambda__outbox;
struct lambda__slot;

/* Results that later stages may have missed. Each time is the lowest among such results; 0: there is none. */
struct lambda__findings {
    uint64_t new_from, new_at; /* the event time at a key that is new to the lambda, and when that run ended */
    bool new_is_overdue;       /* one of those came later than a join of an empty prefix waits */
    uint64_t passed_from;      /* the event time, if the event had been parked or had waited too long for the lambda */
};

/* Under the host's lock. */
struct lambda__outputs {
    struct json_t *written;                       /* on this node; see protocol/lambda/graph/stages.h */
    struct json_t *listed;                        /* a copy of the map's */
    bool has_unlisted;                            /* the map lacks some of `written` */
    bool is_refused;                              /* and cannot take them, so no result waits until the next map */
    struct json_t *listed_joins, *unlisted_joins; /* the map's, and those that it lacks; see joins.h. May be NULL */
    struct json_t *followed;                      /* as joins_followed gives them */
    atomic_bool are_rewritten;                    /* even by a repeat that leaves them equal; needs no lock */
    struct lambda__findings findings;
    bool is_awaited;           /* a result waits for the next round */
    uint64_t rounds, recorded; /* the last round that has begun, and the last one that has succeeded */
    uint64_t pause_ns;         /* the caller's; monotonic: no round begins before */
};

void lambda__findings_add(struct lambda__findings *self, const struct lambda__findings *more);
/* Sets `has_unlisted`. */
void lambda__outputs_compare(struct lambda__outputs *self);
/* The event's run has returned these writes. Sets outbox->round. */
void lambda__outputs_note(const struct lambda__event *event, struct lambda__outbox *outbox);
/* Between steps: begins a round. The caller ends it with DELIVERY_RECORDED, or adds the findings again. */
struct lambda__findings lambda__outputs_begin_round(struct lambda__outputs *self);
/* DELIVERY_RECORDED */
void lambda__outputs_end_round(struct lambda__slot *slot);

#endif
