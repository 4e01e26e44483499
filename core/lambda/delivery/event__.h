/* An event, and the result of its run. */
#ifndef LAMBDA_EVENT_INTERNAL_H
#define LAMBDA_EVENT_INTERNAL_H

#include "core/lambda/common/arena__.h"
#include "core/lambda/lambda__.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/lambda/total.h"

/* --- Results --- */

/* What is sent for an event: what the lambda wrote, and records of the event itself, see parked.c. */
enum lambda__purpose {
    LAMBDA__EFFECT,
    LAMBDA__PARK,     /* it is parked */
    LAMBDA__SETTLED,  /* what was parked is handled: the record goes */
    LAMBDA__SEQUEL,   /* the request for the rest of its work, see results/withdrawal.c */
    LAMBDA__REFUSALS, /* the record of its refused writes, see commit/refusals.c */
    LAMBDA__VALUE,    /* a large value of such a write is stored, or goes */
    LAMBDA__STATE,    /* no effect: a name of the lambda's state that the run has used, see state.c */
};

/* Of a commit or a write. */
enum lambda__progress { LAMBDA__UNSENT, LAMBDA__IN_FLIGHT, LAMBDA__DONE };

/* What a write carries of its event, if a batch has one commit for several. */
struct lambda__provenance {
    struct run_origin origin; /* its marks are not used: those of the outbox apply */
    const struct sluice_trace *trace;
    const uint8_t *evidence;
    uint64_t event; /* its number; 0: unknown */
};

struct lambda__effect {
    struct lambda__effect *next;
    enum lambda__purpose purpose;
    bool remove, trigger;
    uint16_t member;      /* see protocol/lambda/batches.h */
    uint8_t codec, flags; /* these and the next four as in struct lambda_write */
    uint64_t if_version, object_time;
    uint64_t client, sequence;
    bool was_read;          /* the run has read the key (of a timer: its batch has passed the due time) ... */
    uint64_t read_version;  /* ... or the state, at this version; 0: there was none */
    bool was_live, changed; /* of state, where `remove` says that it has no value now */
    size_t key_size, content_type_size;
    uint64_t value_size;
    const char *key, *content_type;
    const void *value;
    struct lambda__value *shared; /* that holds the value; NULL: the arena does */
    uint32_t shard;               /* that probably has its key; 0: unknown */
    union {
        struct { /* of a write */
            enum lambda__progress progress;
            enum sluice_status status;       /* once it is DONE */
            bool confirms;                   /* its request now makes the refusal in `status` final */
            uint64_t made;                   /* as in struct lambda_write */
            struct lambda__request *request; /* NULL until it is sent */
            const char *source;              /* with `source_version`, as in struct lambda_write */
            uint64_t source_version;
            struct lambda__provenance *own; /* in the arena; NULL: the outbox has it */
        };
        struct {                  /* of state; see commit/names.c */
            const char *stored;   /* its key in the store */
            uint64_t new_version; /* after the commit; a prediction unless it is `confirmed` */
            bool confirmed;
            struct lambda__name *name; /* NULL unless it is pending */
            struct lambda__event *event;
            struct lambda__effect *earlier, *later; /* the name's other pending changes */
        };
    };
};

/* The result of a run whose callbacks have returned 0, or what stands for one. */
struct lambda__outbox {
    struct lambda__arena arena;
    struct lambda__effect *first, *last; /* `first` advances as they get their responses */
    unsigned count;
    struct lambda__effect *states;
    unsigned state_count;
    struct lambda__value *values; /* see values__.h */
    struct lambda__copy *copies;  /* see copies__.h */
    unsigned values_given;
    uint64_t created_bytes;
    const struct sluice_trace *trace; /* of the run, in the arena; NULL: none */
    const uint8_t *evidence;          /* likewise */
    const uint8_t **member_evidence;  /* in its place, that of each event of a batch whose writes name theirs */
    unsigned member_count;
    const char *unlisted; /* see lambda__outputs_attach; in the arena */
    uint64_t after;       /* of a batch's event: its writes must follow this timestamp */
    enum lambda__result_kind {
        LAMBDA__RAN_HERE,
        LAMBDA__RAN_ELSEWHERE,
        LAMBDA__PARKS,   /* its one effect is the record of a parked event */
        LAMBDA__ADOPTED, /* it is what an earlier generation's run has left */
    } kind;
    /* The rest is filled in when the engine takes the result. */
    enum lambda__commit_kind {
        LAMBDA__NO_COMMIT,
        LAMBDA__FIRST_COMMITS, /* its first write is the commit */
        LAMBDA__OWN_COMMIT,
    } commit_kind;
    enum lambda__progress commit;
    bool counted;                    /* among its line's walk.outboxes */
    uint32_t run;                    /* as in struct run_link */
    uint32_t results;                /* as in struct lambda_write */
    enum sluice_status failure;      /* of a request since its line was last rewound */
    struct lambda__request *request; /* of its commit */
    uint64_t covered;                /* as in struct run_commit */
    struct run_origin origin;        /* that its effects carry */
    uint64_t map_stamp;              /* likewise; see struct run_feed */
    uint64_t since;                  /* as in struct lambda_write */
    struct lambda__effect *refused;  /* the first write before `first` that needs a record or leaves a value, or NULL */
};

static inline bool lambda__names_total(const char *name)
{
    return name[0] == LAMBDA__STATE_TOTAL || name[0] == LAMBDA__STATE_DIRECT;
}
/* Is its first write that of a direct total? Its only name of state then stands for that total. */
static inline bool lambda__outbox_direct(const struct lambda__outbox *self)
{
    return self->states != NULL && self->states->key[0] == LAMBDA__STATE_DIRECT;
}
/* Is it the write of a total? That becomes the key's current value, however old its event is. */
static inline bool lambda__effect_is_total(const struct lambda__outbox *outbox, const struct lambda__effect *effect)
{
    return effect->was_read && outbox->states != NULL;
}

/* --- Events --- */

/* event.c has the transitions. */
enum lambda__event_state {
    LAMBDA__NEW,     /* in the intake */
    LAMBDA__QUEUED,  /* its line or its feed does not let it begin */
    LAMBDA__LOOKING, /* for the commit of an earlier generation */
    LAMBDA__WAITING, /* for the reason in `wait` */
    LAMBDA__READY,   /* in its lambda's list, or in the queue for another node */
    LAMBDA__RUNNING, /* a worker has it */
    LAMBDA__AWAY,    /* another node has it */
    LAMBDA__HELD,    /* it has a result, which must follow a backfill */
    LAMBDA__SENDING, /* it has a result, which goes to the store as its line allows */
    LAMBDA__STALLED, /* that has failed, and is tried again when its alarm is due */
    LAMBDA__GONE,    /* finished, or left to the next leader */
};

enum lambda__wait {
    LAMBDA__FOR_JOIN,     /* until its event time is final */
    LAMBDA__FOR_BATCH,    /* to fill */
    LAMBDA__FOR_THROTTLE, /* of a long chain */
    LAMBDA__FOR_RETRY,
    LAMBDA__FOR_EARLIER,  /* runs, whose results it must find */
    LAMBDA__FOR_STATE,    /* until another line's change of `name` is finished. This wait has no alarm */
    LAMBDA__FOR_BRANCHES, /* of the same fan-in; see branches.c */
};

struct lambda__event {
    struct lambda__item item;             /* first: the intake hands out items */
    struct lambda__event *older, *newer;  /* the unfinished events of its feed */
    struct lambda__event *ahead, *behind; /* those of its line */
    struct lambda__event *prev, *next;    /* the list that its state names */
    struct lambda__line *line;
    struct lambda__line *line_memory; /* each event owns that of one line, so that the engine allocates none */
    struct lambda *lambda;            /* the version that has it, with a reference */
    struct lambda__guest *guest;      /* of its feed, which it may outlive */
    struct lambda__share *share;      /* of the queue, see deferred.c; NULL: it is charged to none */

    /* What it is. */
    struct buf *owner;
    const void *value;
    uint64_t value_size;
    uint64_t version, revision, time, object_time;
    uint64_t ballot; /* of its entry; 0: unknown */
    struct run_origin origin;
    uint32_t operation;
    uint32_t hash; /* of the key */
    bool deleted;
    bool lost;       /* its value is corrupt on all replicas: it has none, and no handler gets it */
    bool superseded; /* by a newer event of its key: it has no value, and does not run */
    bool replays;    /* asks that a parked event be handled again; its value is the record */
    bool resends;    /* that record has writes, which are sent in place of a run */
    bool withdraws;  /* that record names withdrawn readings, whose results the run takes back */
    bool automatic;  /* a node has asked for that, and not a user: it gets one attempt */
    bool timer;      /* a timer has fired: the key is the timer's, the version and the value are its record's */
    bool overtaken;  /* an earlier leader has committed the run of a later event, but none of this one */
    bool reread;     /* it was deferred */
    bool pooled;     /* its memory goes back to the reactor, see memory.c */

    /* Where it is. */
    enum lambda__event_state state;
    enum lambda__wait wait;
    enum { LAMBDA__FRESH, LAMBDA__LOOKED, LAMBDA__THROTTLED } gates; /* the last that it has passed for good */
    struct alarm alarm;
    struct lambda__name *name;    /* that it waits for, or whose turn it has; see commit/names.c */
    uint64_t entered_ns;          /* when it began to wait for a batch or a join */
    uint64_t listed_ns;           /* when it became READY */
    uint64_t claimed_until_ns;    /* the branches of its fan-in have agreed on it; 0: they have not */
    uint64_t offers_due_ns;       /* until then it waits for the other branches to get it; 0: it does not */
    uint64_t batch_end;           /* the number of the last event of the batch that it runs; 0: it runs alone */
    char *park_reason;            /* heap; if not NULL, its next worker parks it */
    enum parked_retry park_retry; /* with that */
    char *own_error;              /* heap, or NULL: of its last try that no signal has ended */
    /* See batch.c. */
    struct lambda__event *next_part; /* the first event of the next feed's part of its batch */
    uint16_t member;                 /* its position in its last batch, from 1 */
    uint16_t batch_size;             /* these two: of the batch that it has formed */
    bool batch_is_wide;
    struct {
        uint32_t attempts, conflicts;
        uint32_t results;      /* that it has had */
        uint64_t retry_end_ns; /* a failure before this time does not park it */
    };
    struct lambda__stall {
        uint64_t since_ns;          /* it has been unable to go on; 0: it is not */
        uint64_t pause_ns;          /* before its next attempt */
        uint64_t bytes;             /* its part of the feed's unsent_bytes */
        struct lambda__event *prev; /* among the feed's blocked events; NULL: it is not one */
        struct lambda__event *next;
    } stall;
    struct lambda__route_state {
        uint64_t since_ns; /* when a node was first chosen for its next run; 0: none was */
        uint64_t ticket;   /* by which the response finds it */
        uint16_t node;     /* in whose queue it is, or that is to run it; 0: this one */
        uint8_t refusals;  /* in a row, by nodes that were too busy */
        bool stays;        /* another node has failed to run it, so this one does if it can */
        bool moved;        /* the previous run of its key may have been on another node */
        bool overtaken;    /* READY behind its lambda's ready_live_last */
    } route;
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
/* May it take the place of an earlier event, or repeat one, although no user has asked for that? */
static inline bool lambda__event_revises(const struct lambda__event *event)
{
    return (run_origin_marks(&event->origin) & (RUN_ORIGIN_REPLACES | RUN_ORIGIN_RECOMPUTES)) == RUN_ORIGIN_REPLACES;
}
/* Has a restore, a withdrawal or a join's follower queued it? See resumed__.h. */
static inline bool lambda__event_resumed(const struct lambda__event *event)
{
    return event->replays && !wire_key_internal(event->text, event->key_size);
}
/* Of the change; NULL: none. */
static inline const struct sluice_trace *lambda__event_trace(const struct lambda__event *event)
{
    return wire_trace(lambda__event_content_type(event), event->content_type_size);
}
/* Is its result one of those that its line sends? */
static inline bool lambda__event_sends(const struct lambda__event *event)
{
    return event->state == LAMBDA__SENDING || event->state == LAMBDA__STALLED;
}

/* common/views.c: any thread. */
/* As its handler sees it, without trace contexts. Borrows from the event. */
struct sluice_event lambda__event_view(const struct lambda__event *event);
/* The trace context of a run of the event, given that of the change. */
void lambda__trace_step(const struct lambda__event *event, struct sluice_trace *trace);
/* What people are told of an event: "KEY version N", of the parked one where this asks for that again. */
struct lambda__label {
    char text[WIRE_KEY_BYTES_MAX + 32];
};
struct lambda__label lambda__event_label(const struct lambda__event *event);
/* Says why an event whose value is lost cannot be handled. */
void lambda__lost_error(const struct lambda__event *event, char error[LAMBDA__ERROR_BYTES]);
/* The record of a parked event; NULL: the value is none. */
struct json_t *lambda__record_read(const void *value, uint64_t size);
/* A new reference to the event's own record if it is a replay, or else to one that names it. NULL: no memory. */
struct json_t *lambda__record_of(const struct lambda__event *event);
/* Adds the origin that a replay is to have. False: no memory. */
bool lambda__record_origin(struct json_t *record, const struct run_origin *origin) SLUICE_MUST_CHECK;
/* The map_key_place of the key whose event is to be handled again; MAP_SHARE_WHOLE: the record names none. */
uint32_t lambda__replayed_place(const void *value, uint64_t size);
/* Does this version watch the key? */
bool lambda__watched(const struct lambda *lambda, const char *key, size_t size);
/* Is it a change below a prefix of its lambda's fan-in? */
bool lambda__event_is_input(const struct lambda__event *event);
/* The background backfill whose cursor has the event, or NULL. */
const struct map_background *lambda__own_backfill(const struct lambda__event *event);
/* Borrowed. NULL: the lambda's backfill has no pins, or the event is not part of it. */
struct json_t *lambda__backfill_pins(const struct lambda__event *event);
/* The flags of struct wire_run_terms by which another node finds the same pins. */
uint32_t lambda__backfill_terms(const struct lambda__event *event);
uint64_t lambda__mix(uint64_t hash); /* as splitmix64 finishes */

/* common/outbox.c: any thread. */
/* Appends the writes of a stored outbox. */
enum sluice_status lambda__outbox_read(struct slice bytes, struct lambda__outbox *out) SLUICE_MUST_CHECK;
/* Copies the run's evidence. False: no memory. */
bool lambda__outbox_attest(struct lambda__outbox *self, const uint8_t *evidence) SLUICE_MUST_CHECK;
/* Of those that it still has; NULL: none. */
const struct lambda__effect *lambda__last_write(const struct lambda__outbox *self, const char *key);
/* Does each write name one of a batch's `count` events? */
bool lambda__outbox_names_events(const struct lambda__outbox *self, uint32_t count);
/* Gives the event's writes in such a result its origin, trace context and evidence. False: no memory. */
bool lambda__outbox_attribute(struct lambda__outbox *self, const struct lambda__event *event) SLUICE_MUST_CHECK;
/* Copies the event's share of such a result, which has used no state, to an empty outbox. False: no memory. */
bool lambda__outbox_share(const struct lambda__outbox *whole, const struct lambda__event *event,
                          struct lambda__outbox *out) SLUICE_MUST_CHECK;
void lambda__outbox_clear(struct lambda__outbox *self);

#endif
