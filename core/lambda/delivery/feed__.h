/* A feed: one lambda's cursor over a range of one shard's log, and the events between that cursor and what the reactor
 * has read. The range of a live feed has no end. */
#ifndef LAMBDA_FEED_INTERNAL_H
#define LAMBDA_FEED_INTERNAL_H

#include "core/lambda/delivery/event__.h"
#include "core/lambda/intake/deferred__.h"
#include "core/versions/rules/events.h"

/* The events of a feed that its order puts one after another: those of a key, all of them, or a single one. They run
 * one at a time, and their results reach the store in the same order.
 *
 * Invariant: the events before `runner` are SENDING or STALLED, and those behind it are QUEUED, but for one
 * that is `spoiled`. */
struct lambda__line {
    struct lambda__line **bucket, *bucket_next; /* `bucket` NULL: no further event joins it */
    struct lambda__line *prev, *next;           /* in the list that `listed` names */
    struct lambda__event *first, *last;
    struct lambda__event *runner; /* NULL: all have results */
    enum { LAMBDA__UNLISTED, LAMBDA__TOUCHED, LAMBDA__STARVED } listed;
    unsigned results, stateful; /* the events before `runner`, and those of them that have used state */
    uint64_t adopted;           /* the last event whose writes it has taken over from an earlier generation */
    /* See commit/sender.c. */
    unsigned in_flight, writes_in_flight;
    unsigned window;                     /* at most so many are in flight */
    bool halted;                         /* a request has failed: it rewinds once all have returned */
    bool troubled;                       /* one of its results has stalled: no event runs until all are finished */
    bool spoiled;                        /* an event has begun on top of a result that has been discarded since */
    struct lambda__walk {                /* how far it has come since it last rewound */
        struct lambda__event *committed; /* the last result that needs no further commit of its own */
        struct lambda__event *barrier;   /* no further commit is sent until this one is finished */
        struct lambda__event *own;       /* the last with a commit of its own */
        struct lambda__event *outbox;    /* the last of those with writes left, ... */
        uint32_t outbox_shard;           /* ... which all go to this shard */
        uint32_t outboxes;               /* how many have writes left */
        struct lambda__event *written;   /* the last result whose writes are all sent */
        struct lambda__effect *write;    /* the last write sent of the one behind it; NULL: none */
        struct run_link link;            /* to the last write sent, ... */
        uint32_t link_shard;             /* ... for one to this shard; 0: none can follow it */
        bool link_adopted;               /* that write is of an earlier generation's run */
    } walk;
};

/* A cursor that was durable at this time, on its way to become the watermark. */
struct lambda__mark {
    uint64_t revision, at_ns;
};

struct lambda_feed {
    struct lambda__item start, news, stop;
    struct delivery *delivery;
    struct lambda_host *host; /* NULL in the simulator */
    struct lambda__slot *slot;
    /* The reactor's: who is given the next event, each with a reference. */
    struct lambda *serving, *canary; /* canary NULL: serving has all keys */
    struct lambda *upcoming;         /* what it alone watches waits for it; NULL: none */
    uint32_t share;
    uint32_t shard;
    uint64_t registered_ns; /* of the lambda, as in struct lambda */
    uint64_t backfill_to;   /* as in struct event_rule */
    bool replaces;          /* its backfill does, and may be newer than the lambda's version */
    uint64_t background;    /* the started_ns of the backfill that it runs beside the live feed; 0: it is that feed */
    uint64_t epoch, tag, client;
    uint64_t inherited;                   /* events up to this time may have been run by a former leader */
    uint64_t ballot_revision, ballot;     /* see lambda_feed_ballot */
    uint64_t generation;                  /* as in struct run_feed */
    char name[LAMBDA_NAME_BYTES_MAX + 1]; /* of its cursor */
    bool triggers;                        /* of a trigger pool */
    bool forgetful;                    /* its cursor is this process's alone: of a trigger pool, or on every replica */
    bool has_state;                    /* its shard holds the lambda's state */
    struct lambda__schedule *schedule; /* of the lambda's timers, the reactor's; NULL: none */
    struct lambda__deferred deferred;
    struct lambda__checkpoint checkpoint;
    /* Between the reactor and the engine. */
    _Atomic uint64_t offered; /* events; it rises before they enter the intake */
    _Atomic uint64_t passed;
    _Atomic uint64_t parked; /* see lambda_feed_take_parked */
    atomic_bool has_news;    /* `news` is in the intake */
    atomic_bool reading;     /* see lambda_feed_reading */
    _Atomic uint64_t queued_bytes, queued_bytes_max;
    atomic_uint queued_events;
    atomic_bool refused; /* an event; tell when there is room */
    atomic_bool stopped;
    _Atomic uint64_t durable;                  /* the cursor as the shard has it */
    atomic_bool settle;                        /* history after it is to go: the cursor follows soon */
    _Atomic uint64_t behind_from, behind_upto; /* retention has passed it there; 0 never */
    _Atomic uint64_t skipped;                  /* missed events that the statistics do not have yet */
    _Atomic uint64_t skipped_at_most;          /* the same, where only an upper bound is known */
    atomic_uint blocked;                       /* how many of its events find no room in the store */
    /* The engine's. */
    struct lambda_feed *prev, *next; /* of its slot */
    enum lambda__feed_state {
        LAMBDA__FEEDING,
        LAMBDA__GATED,    /* another feed of the same lambda and shard is STOPPING */
        LAMBDA__STOPPING, /* it waits for the events that have a worker or a request */
        LAMBDA__STOPPED,  /* and then for its last cursor, and for runs that were given up */
    } state;
    uint64_t serial;               /* see arrived.c; 0 for a guest */
    enum lambda__order order;      /* of its lines */
    enum lambda__order next_order; /* of the version in service; a canary's is the same */
    struct lambda__event *oldest, *newest;
    struct lambda__line **buckets; /* of the order by key: LAMBDA__BUCKETS, or `bucket` alone without memory */
    struct lambda__line *bucket;
    unsigned begun;        /* events that are neither QUEUED, WAITING nor READY */
    unsigned looking;      /* those that are LOOKING */
    unsigned abandoned;    /* runs that were given up and have not returned */
    uint64_t unsent_bytes; /* of its results */
    struct lambda__event *blocked_events;
    bool withholds;          /* events may be QUEUED because of unsent_bytes */
    bool beside_split;       /* the shard may have an unfinished split backfill, see backfill.c */
    uint64_t fresh;          /* as in struct run_commit; 0: not known yet */
    uint64_t adoptions;      /* runs that it has taken over from earlier generations */
    uint64_t without_totals; /* above `adoptions`: those have left no totals */
    /* By event number, see batch.c: events up to these are finished, run one by one, are not superseded. */
    uint64_t covered, alone, pinned;
    uint64_t supersedes_from; /* see latest.c */
    /* See cursor.c. */
    struct alarm alarm;
    uint64_t entered;     /* events that it has taken from the intake */
    uint64_t passed_seen; /* no event up to this revision is still in the intake */
    uint64_t reached;     /* an earlier feed on this node has finished the events up to this revision */
    uint64_t taken;       /* highest revision that was offered */
    uint64_t dropped;     /* lowest revision of an event that was dropped undone; 0 none */
    uint64_t done;        /* highest revision of a handled event */
    unsigned reports;     /* of its cursor, in flight */
    enum { LAMBDA__NO_HURRY, LAMBDA__HURRY, LAMBDA__HURRIED } hurry; /* a report is needed at once, or is in flight */
    uint64_t report_at_ns, report_pause_ns;
    uint64_t unlogged, unlogged_at_most;      /* missed events that the log has not named yet */
    uint64_t log_at_ns;                       /* the earliest time of the next such line */
    struct lambda__mark marks[LAMBDA__MARKS]; /* from `mark_first` on, round */
    unsigned mark_first, mark_count;
    uint64_t confirmed; /* what the watermark is made of without a ledger; 0 none */
    struct lambda_backfill backfill;
    char *stall;                 /* heap: why the event that stalled last did so; NULL: none has */
    uint64_t peers;              /* a mask of the other nodes that may be asked to run an event */
    struct lambda__guest *guest; /* it has one event, for another node; NULL: it is a shard's */
};

static inline bool lambda__feed_stopping(const struct lambda_feed *feed)
{
    return feed->state >= LAMBDA__STOPPING;
}

static inline const char *lambda__feed_stall(const struct lambda_feed *feed)
{
    return feed->stall != NULL ? feed->stall : "";
}

static inline struct event_rule lambda__rule(const struct lambda_feed *feed, const struct lambda *lambda)
{
    return (struct event_rule){.options = &lambda->options, .latest = lambda->latest, .backfill_to = feed->backfill_to};
}

/* Is this version of a watched key one of the feed's events? */
static inline bool lambda__accepts(const struct lambda_feed *feed, const struct lambda *lambda,
                                   const struct version *version)
{
    return (feed->background == 0 || version->time <= feed->backfill_to) &&
           version_is_event(version, lambda__rule(feed, lambda));
}

/* Does it belong to a background backfill? A node that runs it for another goes by its timestamp. */
static inline bool lambda__in_background(const struct lambda__event *event)
{
    return event->item.feed->replaces ||
           ((event->item.feed->background != 0 || event->item.feed->guest != NULL) &&
            map_background_at(&event->lambda->background, event->time, UINT64_MAX) != NULL);
}

static inline uint64_t lambda__map_stamp(const struct lambda_feed *feed)
{
    return feed->generation == 0 ? 0 : atomic_load(&feed->delivery->map_stamp);
}

static inline struct run_feed lambda__feed_of(const struct lambda_feed *feed, uint64_t settled)
{
    return (struct run_feed){.name = feed->name,
                             .shard = feed->shard,
                             .id = feed->client,
                             .generation = feed->generation,
                             .settled = settled,
                             .map_stamp = lambda__map_stamp(feed)};
}

/* The size of the queue. It grows for keys that have no queued event, so that those that lag cannot fill it. */
static inline unsigned lambda__queue_events_max(const struct lambda_feed *feed)
{
    return feed->delivery->options.queue_events_max * (atomic_load(&feed->deferred.enabled) ? 4 : 1);
}
static inline uint64_t lambda__queue_bytes_max(const struct lambda_feed *feed)
{
    return atomic_load(&feed->queued_bytes_max) * (atomic_load(&feed->deferred.first) != 0 ? 2 : 1);
}

/* cursor.c; between steps too. */
/* How far the feed got: every event up to there is done. */
uint64_t lambda__feed_cursor(struct lambda_feed *feed);
/* Has it not got yet beyond where retention has passed it? */
bool lambda__feed_behind(struct lambda_feed *feed);

#endif
