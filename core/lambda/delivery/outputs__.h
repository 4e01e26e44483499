/* What the cluster map must learn about a lambda from this node. See docs/design/watermarks.md. */
#ifndef LAMBDA_OUTPUTS_INTERNAL_H
#define LAMBDA_OUTPUTS_INTERNAL_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct lambda__event;
struct lambda__outbox;
struct lambda_feed;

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
    bool may_reach_fan_in;   /* the map has one, whose inputs may be among the unlisted keys */
    bool are_recovered;      /* the cluster's level lets outboxes carry what the map lacks */
    uint64_t pause_ns;       /* the caller's; monotonic: no change is sent before */
};

static inline bool lambda__outputs_are_unlisted(const struct lambda__outputs *self)
{
    return self->has_unlisted || self->unlisted_joins != nullptr ||
           (!self->is_listed_outdated && atomic_load(&self->is_outdated));
}
/* While this holds, commits carry what the map lacks, and no cursor moves. The next leader thus finds it again. */
static inline bool lambda__outputs_hold_cursors(const struct lambda__outputs *self)
{
    return self->are_recovered && lambda__outputs_are_unlisted(self);
}
/* What the map lacks, as new members of a STAGES_CHANGE. NULL: no memory. */
struct json_t *lambda__outputs_unlisted(const struct lambda__outputs *self);
/* Sets `unlisted` to their text, or to NULL if the cursors may move. False: no memory. */
bool lambda__outputs_attach(const struct lambda__event *event, struct lambda__outbox *outbox);
/* Takes over such a text from another node's run of the event. False: no memory. */
bool lambda__outputs_adopt(const struct lambda__event *event, const char *text, size_t size);
/* Sets `has_unlisted`. */
void lambda__outputs_compare(struct lambda__outputs *self);
/* The event's run has returned these writes. */
void lambda__outputs_note(const struct lambda__event *event, const struct lambda__outbox *outbox);
/* gates.c: may an earlier leader's commit, which the feed has yet to read, be all that knows of an output? It looks at
 * the events before that one, or with NULL at all. */
bool lambda__outputs_recover(const struct lambda_feed *feed, const struct lambda__event *before);

#endif
