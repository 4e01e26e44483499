/* Events and the feeds that queue them. core/lambda/lambda__.h gives the order of the locks. */
#ifndef LAMBDA_FEED_INTERNAL_H
#define LAMBDA_FEED_INTERNAL_H

#include "core/lambda/delivery/deferred__.h"
#include "core/lambda/lambda__.h"
#include "core/lambda/run/arena__.h"
#include "core/versions/events.h"

/* What the reactor hands over, in order. */
enum lambda__item_kind { LAMBDA__ITEM_START, LAMBDA__ITEM_EVENT, LAMBDA__ITEM_STOP };
struct lambda__item {
    struct lambda__item *next;
    struct lambda_feed *feed;
    enum lambda__item_kind kind;
};

/* What is sent for an event: what the lambda wrote, and words on the event itself, see parked.c. */
enum lambda__purpose {
    LAMBDA__EFFECT,
    LAMBDA__PARK,  /* it is parked */
    LAMBDA__CLAIM, /* it is not: decided before effects are sent, where a former leader may have parked it. Has the same
                      identity as the note, so that one of the two counts */
    LAMBDA__PARK_AFTER_ALL, /* a former leader had claimed it, and got no further */
    LAMBDA__SETTLED,        /* what was parked is handled: the note goes */
    LAMBDA__STATE,          /* no effect: a name of the lambda's state that the run has used, see state.c */
};

struct lambda__effect {
    struct lambda__effect *next;
    enum lambda__purpose purpose;
    bool remove, trigger;
    uint8_t codec, flags; /* these and the next four as in struct lambda_write */
    uint64_t if_version, object_time;
    uint64_t client, sequence;
    bool was_read;          /* the run has read the key ... */
    uint64_t read_version;  /* ... or the state, at this version; 0: there was none */
    bool was_live, changed; /* of state, where `remove` says that it has no value now */
    size_t key_size, content_type_size;
    uint64_t value_size;
    const char *key, *content_type;
    const void *value;
    struct lambda__value *shared; /* that holds the value; NULL: the arena does */
    uint64_t arrived_ns;          /* wall clock; 0: not yet, or it was refused */
};

/* Effects of a run whose callbacks have returned 0. */
struct lambda__outbox {
    struct lambda__arena arena;
    struct lambda__effect *first, *last;
    unsigned count;
    struct lambda__effect *states;
    unsigned state_count;
    uint64_t covered;             /* as in struct run_commit */
    struct lambda__value *values; /* see values__.h */
    struct lambda__copy *copies;  /* see copies__.h */
    unsigned values_given;
    uint64_t created_bytes;
    unsigned lost;                    /* effects of an earlier run's outbox that can no longer be sent */
    bool committed;                   /* or it needs no commit */
    const struct sluice_trace *trace; /* of the run, in the arena; NULL: none */
    struct run_origin origin;         /* that its effects carry */
    uint64_t map_stamp;               /* likewise; see struct run_feed */
    uint64_t backfill_to;             /* as in struct lambda_write */
};

enum lambda__event_state {
    LAMBDA__QUEUED,  /* others go first, or its feed is gated */
    LAMBDA__READY,   /* in its lambda's list */
    LAMBDA__HELD,    /* in a worker's hands */
    LAMBDA__WAITING, /* to be tried or sent again, in the host's list */
};

/* Where the order is by key, the events of one key stand in a line. Its first one, the head, is the only one at work,
 * and the one that the feed's buckets hold. */
struct lambda__event {
    struct lambda__item item;            /* first: the intake hands out items */
    struct lambda__event *older, *newer; /* undone events of the feed, in order */
    struct lambda__event *behind;        /* the next one in its line */
    struct lambda__event *line_end;      /* of a head */
    struct lambda__event *bucket_next;   /* of a head */
    struct lambda__event *list_next;     /* ready (its lambda's) or waiting (the host's, by due_ns) */
    struct lambda *lambda;               /* who has it, with a reference */
    struct lambda__share *share;         /* of the queue, see deferred.c; NULL: it is charged to none */
    struct buf *owner;
    const void *value;
    uint64_t value_size;
    uint64_t version, revision, time, object_time;
    uint64_t ballot; /* of its entry; 0: unknown */
    struct run_origin origin;
    uint64_t due_ns;
    uint64_t retry_end_ns; /* a failure before this time does not park it */
    uint64_t pause_ns;     /* before an effect is sent again */
    uint64_t stalled_ns;   /* since when it has been unable to go on; 0: it is not */
    uint64_t unsent_bytes; /* its part of the feed's */
    uint64_t entered_ns;   /* when it began to wait for a batch or a join */
    uint64_t listed_ns;    /* when it entered the ready list of a sandboxed lambda */
    uint64_t routed_ns;    /* when a node was first chosen for its next run; 0: none was */
    uint64_t batch_end;    /* the number of the last event of the batch that it runs; 0: it runs alone */
    uint32_t operation;
    uint32_t hash; /* of the key */
    uint32_t attempts;
    uint32_t conflicts;
    bool deleted;
    bool late;            /* it belongs to no window */
    bool superseded;      /* by a newer event of its key: it has no value, and does not run */
    bool lost;            /* its value is corrupt on all replicas: it has none, and no handler gets it */
    bool oldest;          /* all earlier events of its feed are finished; its worker may read this without the lock */
    bool gathering;       /* WAITING for its batch to fill */
    bool postponed;       /* by a join, so it has not superseded its predecessor yet */
    bool throttled;       /* it has had its pause */
    bool replays;         /* asks that a parked event be handled again; its value is the note */
    bool timer;           /* a timer has fired: the key is the timer's, the version and the value are its record's */
    bool parked;          /* now, or by a former leader */
    bool stays;           /* another node has failed to run it, so this one does if it can */
    bool moved;           /* the previous run of its key may have been on another node */
    uint8_t refusals;     /* in a row, by nodes that were too busy */
    uint16_t bound;       /* READY in the queue for that node; 0: in its lambda's list */
    uint16_t node;        /* is away there; 0: it is not */
    uint64_t ticket;      /* by which the answer finds it */
    bool sending;         /* the callbacks have returned 0, or it is being parked; the outbox is what is left to do */
    bool blocked;         /* its last attempt found no room in the store, see unsent.c */
    bool awaits_backfill; /* its result does, which is no stall */
    bool overtaken;       /* READY behind its lambda's ready_live_last */
    bool reread;          /* it was deferred */
    bool pooled;          /* its memory goes back to the host's, see event.c */
    enum lambda__event_state state;
    struct lambda__outbox outbox;
    uint32_t key_size, content_type_size;
    char text[]; /* key, NUL, content type, NUL */
};

static inline const char *lambda__event_key(const struct lambda__event *event)
{
    return event->text;
}
static inline const char *lambda__event_content_type(const struct lambda__event *event)
{
    return event->text + event->key_size + 1;
}

static inline uint64_t lambda__event_number(const struct lambda__event *event)
{
    return run_event(event->revision, event->operation);
}
/* Is it a replay or a timer, rather than a change? */
static inline bool lambda__event_internal(const struct lambda__event *event)
{
    return event->replays || event->timer;
}

/* Of the change; NULL: none. */
static inline const struct sluice_trace *lambda__event_trace(const struct lambda__event *event)
{
    return wire_trace(lambda__event_content_type(event), event->content_type_size);
}

/* A cursor that was durable at this time, on its way to become the watermark. */
struct lambda__mark {
    uint64_t revision, at_ns;
};

struct lambda_feed {
    struct lambda__item start, stop;
    struct lambda_host *host;
    struct lambda__slot *slot;
    /* The reactor's: who is given the next event, each with a reference. */
    struct lambda *serving, *canary; /* canary NULL: serving has all keys */
    struct lambda *upcoming;         /* what it alone watches waits for it; NULL: none */
    uint32_t share;
    uint32_t shard;
    uint64_t registered_ns; /* of the lambda, as in struct lambda */
    uint64_t backfill_to;   /* as in struct event_rule */
    uint64_t background;    /* the started_ns of the backfill that it runs beside the live feed; 0: it is that feed */
    uint64_t epoch, tag, client;
    uint64_t parked_client;               /* who sends words on events */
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
    /* Between the reactor and the workers. */
    _Atomic uint64_t passed;
    _Atomic uint64_t parked; /* see lambda_feed_take_parked */
    atomic_bool reading;     /* see lambda_feed_reading */
    _Atomic uint64_t queued_bytes, queued_bytes_max;
    _Atomic uint64_t fresh; /* as in struct run_commit; 0: not known yet */
    atomic_uint queued_events;
    atomic_bool refused; /* an event; tell when there is room */
    atomic_bool stopped;
    _Atomic uint64_t durable;                  /* the cursor as the shard has it */
    atomic_bool settle;                        /* history after it is to go: the cursor follows at once */
    _Atomic uint64_t behind_from, behind_upto; /* retention has passed it there; 0 never */
    _Atomic uint64_t skipped;                  /* missed events that the statistics do not have yet */
    _Atomic uint64_t skipped_at_most;          /* the same, where only an upper bound is known */
    /* host->lock */
    struct lambda_feed *next;      /* of the host */
    uint64_t serial;               /* see arrived.c; 0 for a guest */
    enum lambda__order order;      /* of the version in service; a canary's is the same */
    enum lambda__order next_order; /* what it is to be, where it is BETWEEN; else the same */
    struct lambda__event *oldest, *newest;
    struct lambda__event *buckets[LAMBDA__BUCKETS]; /* order by key */
    unsigned held;                                  /* events in a worker's hands */
    unsigned abandoned;                             /* runs that were given up and have not returned */
    bool gated;                                     /* a former feed of the same lambda and shard still sends */
    uint64_t unsent_bytes;                          /* of the outboxes that wait to be sent again */
    atomic_uint blocked;                            /* how many of its events are blocked */
    bool withholds;                                 /* events may be QUEUED because of those, see unsent.c */
    atomic_bool beside_split; /* the shard may have an unfinished split backfill, see backfill.c */
    bool stop_seen;
    bool last_tried;                     /* the report that a stopped feed is owed */
    uint64_t taken;                      /* highest revision that was offered */
    uint64_t dropped;                    /* lowest revision of an event that was dropped undone; 0 none */
    uint64_t done;                       /* highest revision of a handled event */
    uint64_t unlogged, unlogged_at_most; /* missed events that the log has not named yet */
    uint64_t log_at_ns;                  /* the earliest time of the next such line */
    uint64_t report_at_ns, report_pause_ns;
    /* By event number, see batch.c: events up to these are finished, run one by one, are not superseded. */
    uint64_t covered, alone, pinned;
    struct lambda_backfill backfill;
    struct lambda__mark marks[LAMBDA__MARKS]; /* from `mark_first` on, round */
    unsigned mark_first, mark_count;
    uint64_t sent, sent_confirmed;        /* effects; those that may be forgotten */
    _Atomic uint64_t confirmed;           /* what the watermark is made of; 0 none */
    uint64_t passed_seen;                 /* before the intake was last drained */
    char stall[WIRE_KEY_BYTES_MAX + 256]; /* why the event that stalled last did so */
    bool starved;                         /* refused for want of memory */
    uint64_t peers;                       /* a mask of the other nodes that may be asked to run an event */
    struct lambda__guest *guest;          /* it has one event, for another node; NULL: it is a shard's */
};

/* Has it nothing to wait for that its order puts before it? */
static inline bool lambda__event_may_begin(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    enum lambda__order order = feed->order;
    /* Such a feed is about to restart (lambda_feed_can_serve), unless its last batch delays the order "key". */
    if (order != LAMBDA__BY_KEY && atomic_load(&feed->deferred.used) &&
        (feed->slot->current == NULL || feed->slot->current->order != LAMBDA__BY_KEY))
        return false;
    return order == LAMBDA__BY_KEY ? event->line_end != NULL
                                   : order == LAMBDA__FREE || (order == LAMBDA__BY_SHARD && event->older == NULL);
}

static inline struct event_rule lambda__rule(const struct lambda_feed *feed, const struct lambda *lambda)
{
    return (struct event_rule){.options = &lambda->options, .latest = lambda->latest, .backfill_to = feed->backfill_to};
}

/* Does it belong to a background backfill? A node that runs it for another goes by its timestamp. */
static inline bool lambda__in_background(const struct lambda__event *event)
{
    return event->time <= event->lambda->background.to_ns &&
           (event->item.feed->background != 0 || event->item.feed->guest != NULL);
}

/* May a newer event supersede it? The origin decides, because later stages get a backfill's results as new writes. */
static inline bool lambda__skips(const struct lambda__event *event, const struct lambda *lambda)
{
    return event_rule_skips(lambda__rule(event->item.feed, lambda), event->origin.time);
}

static inline uint64_t lambda__map_stamp(const struct lambda_feed *feed)
{
    return feed->generation == 0 ? 0 : atomic_load(&feed->host->map_stamp);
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

/* event.c: views of the caller's become the event's own, with the bytes that they point to. NULL: no memory. */
struct lambda__event *lambda__event_create(struct lambda_feed *feed, struct lambda *lambda,
                                           const struct version *version, const struct run_origin *origin);
/* As its handler sees it, without trace contexts. Borrows from the event. */
struct sluice_event lambda__event_view(const struct lambda__event *event);
void lambda__event_free(struct lambda__event *event);
void lambda__garbage_free(struct lambda__event *garbage);
/* All events are free. */
void lambda__spares_free(struct lambda_host *host);

/* feed.c */
/* Hands it to the workers. */
void lambda__event_push(struct lambda__event *event);
/* The others under host->lock. */
void lambda__intake_drain(struct lambda_host *self);
/* The next event to be worked on, lambdas taking turns; NULL: nothing that may run. */
struct lambda__event *lambda__pick(struct lambda_host *self);
/* It is to be worked on as soon as its order allows that, by whoever has it or has taken its place. */
void lambda__event_ready(struct lambda__event *event);
/* Is it for the version that it was given to, whatever comes of it there? That one is in service, or the next one does
 * not watch the key. Another node's event is for the version that was asked for. */
bool lambda__event_stays(const struct lambda__event *event);
/* Puts a live or `sending` event into its lambda's ready list, behind another such event or (NULL) at the front. */
void lambda__ready_insert(struct lambda__event *before, struct lambda__event *event);
/* Takes it out of its lambda's ready list. */
void lambda__ready_remove(const struct lambda__event *event);
/* Takes a feed's events out of the lists of those that are ready; they may be with several versions. */
void lambda__turn_forget(struct lambda_feed *feed);
/* It is out of service, but not let go of yet: others take over what it has not begun. */
void lambda__retire(struct lambda *former);
/* lambda__event_remove for an event that is given up undone: the cursor stays before it. */
void lambda__event_discard(struct lambda__event *event);
/* After a worker let go of an event: opens the gates that waited for the feed. */
void lambda__feed_settle(struct lambda_feed *feed);
/* Has an event been refused, and is there room again? Answers true once; the caller then calls env.room outside the
 * lock. */
bool lambda__feed_room(struct lambda_feed *feed);
/* How far the feed got: every event up to there is done. `passed` was read before the intake was last drained. */
uint64_t lambda__feed_cursor(const struct lambda_feed *feed, uint64_t passed);
/* Has it not got yet beyond where retention has passed it? */
bool lambda__feed_behind(const struct lambda_feed *feed);
/* Outside the lock; `told` is what lambda__feed_room said. */
void lambda__room_tell(struct lambda_host *self, bool told, uint64_t tag);

/* lines.c; all but the first one under host->lock. */
enum lambda__order lambda__ordered(const struct map_lambda *map);
/* The feed's newest event, or one that was deferred. */
void lambda__event_enter(struct lambda__event *event);
/* Handled, parked or dropped: leaves the feed, and the one behind it takes its place. Its memory stays the caller's. */
void lambda__event_remove(struct lambda__event *event);
/* `fresh` takes the place of a head that was in a worker's hands, ready to be worked on. The old one's memory stays the
 * caller's. */
void lambda__event_replace(struct lambda__event *event, struct lambda__event *fresh);
/* Of a feed that was stopped: what is in a worker's hands waits for nobody. */
void lambda__line_alone(struct lambda__event *event);
/* Another version may be in service: what its feeds have queued goes on in its order, as soon as nothing is at work in
 * the one before. */
void lambda__order_follow(struct lambda_feed *feed);
void lambda__orders_follow(const struct lambda__slot *slot); /* for each of its feeds */
/* For a feed that is between two orders: something has ceased to be at work. */
void lambda__order_settle(struct lambda_feed *feed);

/* parked.c */
enum sluice_status lambda__parked_pattern(const char *lambda, struct pattern **out) SLUICE_MUST_CHECK;
uint64_t lambda__parked_client(const char *lambda, uint32_t shard, uint64_t epoch);
/* Reactor: is this change of an object below _sluice/ for the lambda? */
bool lambda__asks_replay(const struct lambda *lambda, const struct version *version);
/* Does this version watch the key? Any thread. */
bool lambda__watched(const struct lambda *lambda, const char *key, size_t size);
/* What people are told of an event: "KEY version N", of the parked one where this asks for that again. */
struct lambda__label {
    char text[WIRE_KEY_BYTES_MAX + 32];
};
struct lambda__label lambda__event_label(const struct lambda__event *event);
/* The map_key_place of the key whose event is to be handled again; MAP_SHARE_WHOLE: the note names none. */
uint32_t lambda__replayed_place(const void *value, uint64_t size);
/* Makes the outbox that parks the event; an empty one where that is not noted. False: no memory. */
bool lambda__park(const struct lambda__event *event, const char *error, struct lambda__outbox *out) SLUICE_MUST_CHECK;
/* Any thread: the store has the record that parks the event. */
void lambda__parked_stored(const struct lambda__event *event);
/* Says why an event whose value is lost cannot be handled. */
void lambda__lost_error(const struct lambda__event *event, char error[LAMBDA__ERROR_BYTES]);
/* The callbacks have returned 0: adds to the event's outbox what is to be said of the event itself. False: no memory.
 */
bool lambda__outbox_finish(struct lambda__event *event) SLUICE_MUST_CHECK;
/* The version that was parked, for a run of `event` that replays it; the context reads as of its time from now on.
 * False: context->error says why it can't be had. */
bool lambda__replay_open(struct sluice_context *context, const struct lambda__event *event,
                         struct sluice_event *out) SLUICE_MUST_CHECK;
/* The trace context that the parked event had. False: none. */
bool lambda__replay_trace(const struct lambda__event *event, struct sluice_trace *out);

/* keeper.c */
enum sluice_status lambda__keeper_start(struct lambda_host *self) SLUICE_MUST_CHECK;
void lambda__keeper_stop(struct lambda_host *self);
/* Any thread: it looks at its list again. */
void lambda__keeper_wake(struct lambda_host *self);
/* Under the lock: it should look by then. It is woken once the lock is free, since it could do no more than wait for
 * that. */
void lambda__keeper_due(struct lambda_host *self, uint64_t at_ns);
/* How long it may sleep while something runs: until that is overdue; but soon it has to see whether more workers are
 * needed where none is left that sleeps. Under the lock. */
uint64_t lambda__keeper_pause(const struct lambda_host *self);
/* Under host->lock. */
void lambda__wait(struct lambda_host *self, struct lambda__event *event, uint64_t due_ns);

#endif
