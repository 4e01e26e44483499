/* What a version of a lambda knows about its warm-ups. See docs/design/warm-up.md. Guarded by host->lock. */
#ifndef LAMBDA_WARMTH_INTERNAL_H
#define LAMBDA_WARMTH_INTERNAL_H

#include "core/lambda/load/code__.h"
#include "protocol/large.h"

/* A declared key, and what came of loading it. */
struct lambda__verdict {
    char *key;
    bool known;
    uint64_t time;                    /* of the stored version that the verdict is about; 0: there is none */
    char upload[LARGE_ID_DIGITS + 1]; /* the candidate that it is about instead; may be empty */
    bool takes_turns;                 /* memory cannot hold both versions */
    /* Empty if the load has succeeded. */
    char stored_error[LAMBDA__ERROR_BYTES], candidate_error[LAMBDA__ERROR_BYTES];
};

enum lambda__takeover {
    TAKEOVER_WARMING, /* the previous version serves meanwhile, as in the next two */
    TAKEOVER_REFUSED, /* a loader has failed */
    TAKEOVER_WAITING, /* it has loaded a candidate, which has yet to be stored */
    TAKEOVER_READY,
};

struct lambda__warmth {
    struct lambda__verdict *keys; /* their number and their keys never change once they are set */
    unsigned key_count;
    enum lambda__takeover takeover;
    bool gates;         /* an event never starts a sandbox: the warmer does */
    bool running;       /* it has a warmer */
    bool blind;         /* the store did not answer its last look */
    bool sheds;         /* a warmer has lowered its number of lanes to make room */
    uint64_t until_ns;  /* if it is still blind then, it takes over */
    uint64_t due_ns;    /* of the next look at the store; UINT64_MAX: after a change */
    uint64_t pause_ns;  /* before a refused version tries again */
    uint64_t record_ns; /* the cluster map should name the previous version from then on */
    bool has_recorded;  /* this node has asked for that */
    uint64_t stamp;     /* identifies the latest versions of the keys */
    /* Until it takes over, the previous version loads no declared key's version that is newer than `since`, and none at
     * all while it `has_turn`. Such runs are repeated. `yielded` is the oldest version that one has asked for. */
    uint64_t since, yielded;
    bool has_turn;
    /* Masks of lanes. */
    uint64_t wanted; /* an event would have started their process */
    uint64_t held;   /* the warmer has their process, or waits for it */
    uint64_t stale;  /* their process may lack the latest versions */
    uint64_t roomy;  /* they have had room before the takeover */
    /* Without declared keys, each wanted lane gets a warmer of its own, which only starts its process. */
    uint64_t starting;     /* a mask of the lanes that have one */
    uint64_t started;      /* and of those that have had one since they opened */
    uint64_t start_due_ns; /* after a start has failed */
};

static inline const char *lambda__verdict_error(const struct lambda__verdict *self)
{
    return self->upload[0] != '\0' ? self->candidate_error : self->stored_error;
}

#endif
