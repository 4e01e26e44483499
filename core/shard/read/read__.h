/* Reads, watches and feeds. */
#ifndef SHARD_READ_INTERNAL_H
#define SHARD_READ_INTERNAL_H

#include "core/shard/host__.h"
#include "protocol/query/query.h"

#define READ__SKIPS_MIN 16u /* keys that a listing skips between two looks at the clock */

/* A read that can't be answered yet: it waits for a lease or for closed time. */
struct host__waiting {
    struct host__waiting *next;
    void *link;
    uint64_t deadline_ns;
    uint32_t tries;                 /* repairs that it has waited for */
    uint64_t repair;                /* revision: it waits until that is whole again; 0 none */
    struct versions_fetch *fetch;   /* it waits for this value; NULL: none */
    struct versions_search *search; /* how far a read by object time has come; NULL: none */
    bool resumes;                   /* a read that has yielded, and goes on in the next round */
    bool leaves;                    /* it can't be read here: another one is to lead and answer it */
    bool asks;                      /* for a round, where there is no lease */
    uint64_t round;                 /* of asking a quorum, in this leadership; 0: none */
    uint64_t barrier;               /* it waits until this revision is stable: see delivered.h */
    struct wire_header header;
    struct query query;
    char texts[]; /* of the query */
};

/* A reader of stable entries: a client's watch, or a feed within the process. */
struct host__reader {
    struct host__reader *next, **at;           /* all of its replica */
    struct host__reader *list_next, **list_at; /* see sleepers.c */
    struct pattern_item *items;                /* its patterns in the index */
    struct host__reader *found_next;           /* see sleepers__find */
    bool found;
    bool asleep;
    struct replica *replica;
    uint64_t next_revision;
    uint32_t next_operation;
    uint64_t after_time;              /* entries up to this time are not wanted */
    bool blocked;                     /* its sink is full */
    bool dead;                        /* to be freed at the end of the round */
    bool late;                        /* what it reads next comes later */
    uint64_t awaits;                  /* the damaged revision that the next value builds on; 0: none */
    struct versions_fetch *fetch;     /* the value that is being read for it; NULL: none */
    struct versions_fetch *gap_fetch; /* the same for finding its start and its gaps */
    bool unplaced;                    /* the revision of `after_time` is not known yet */
    struct index_walk *walk;          /* while it replays what only the disk has; else NULL */
    /* A client's watch. */
    UT_hash_handle hh; /* host->watches */
    void *link;
    uint64_t request_id;
    struct pattern *pattern;
    struct sluice_filter filter; /* its content type is the reader's own */
    bool values, admin, announced;
    uint32_t flags;       /* of its request */
    uint64_t progress_ns; /* monotonic: when the next progress is due */
    uint64_t progress_every_ns;
    uint64_t closed_sent;
    bool takes_gaps;
    uint64_t retention_checked; /* the versions_retained at which its gaps were last looked for */
    uint64_t purges_checked;    /* purges up to this revision have removed none of its events */
    /* A feed. */
    bool is_feed;
    uint64_t behind_upto; /* retention has passed it up to there, and it was said; 0: never */
    struct host_feed_options feed;
    uint64_t passed_sent;
    struct host__reader *feed_next;  /* replica->feeds */
    struct missed__tally *tally;     /* see missed.c; NULL: retention has not passed it */
    struct disk__hold events, reads; /* for its own events, and for what its backlog may read */
    struct unfinished *unfinished;   /* see unfinished.c; owned */
};

/* read.c. Does the version pass the query's label filter? */
bool read__labels_match(const struct query *query, const struct version *version);

/* read_object_time.c: queries by the object clock. */
/* Does it name no commit timestamp? It must then see every acknowledged write, because a late one counts too. */
bool object_time__reads_present(const struct query *query);
/* Must a platform time be closed before this one is answered? False: it is answered like one without a time. */
bool object_time__waits(struct replica *self, const struct wire_header *header, const struct query *query,
                        uint64_t *closed);
/* WIRE_FLAG_CLOSED where the answer is fixed; 0 for any other query. */
uint32_t object_time__reply_flags(struct replica *self, const struct wire_header *header, const struct query *query);
/* Makes the read's time final if the pool's sources have passed it. True: the read should wait for that entry. */
bool object_time__awaits_progress(struct replica *self, const struct wire_header *header, const struct query *query);
enum sluice_status object_time__history(struct replica *self, const struct query *query, bool values,
                                        versions_visit visit, void *arg) SLUICE_MUST_CHECK;

/* read.c */
void read__serve(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body);
void read__waiting(struct replica *self, uint64_t now);
void read__drop_waiting(struct replica *self, void *link);
/* Rounds of a leadership that has ended say nothing in the next one. */
void read__forget_rounds(struct replica *self);
/* False: nobody can give the damaged entry, or it was damaged again and again. */
bool read__wait_for_repair(struct replica *self, void *link, const struct wire_header *header,
                           const struct query *query, uint64_t revision, uint32_t tries);
/* What was asked for can't be read here, and nobody could mend it, so another replica answers. A follower's client is
 * sent to the leader; a leader's waits until another one leads. `found`: only entries are damaged, not what finds them;
 * else the node gives its leads away (host_unsound). Where nobody takes them the damage is told. */
void read__leave_it(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                    bool found);
/* After AGAIN: the value is being read, or a search has used up its steps; others are answered meanwhile. */
void read__wait_for_value(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                          uint32_t tries);
void read__yield(struct replica *self, void *link, const struct wire_header *header, const struct query *rest,
                 enum sluice_status status, uint32_t tries);
/* Before this time, a read cannot trust the absence of a key from these scopes. By event time, each restored key can
 * tell for itself which times it lacks. */
uint64_t read__restored_cut(const struct replica *self, const struct query *query, uint64_t scopes);
/* What came back from a backup is all that there is from that one's time on; before, there may have been more. */
bool read__before_restored(const struct replica *self, const struct query *query);
/* A key that is missing here may be in a pool that the client's map lacks. True: the request has been answered. */
bool read__refuse_foreign(struct replica *self, void *link, const struct wire_header *header,
                          const struct query *query);

/* pages.c */
void pages__serve_list(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                       uint32_t tries);
void pages__serve_history(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                          uint32_t tries);
void pages__serve_series(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                         uint32_t tries);

/* range.c */
/* In a step: answers a page of a range, unless it returns AGAIN, or CORRUPT for the revision `*corrupt`. */
enum sluice_status range__serve(struct replica *self, void *link, const struct wire_header *header,
                                const struct query *query, uint64_t *corrupt);

/* watch.c */
void watch__start(struct replica *self, void *link, const struct wire_header *header, const struct query *query);
/* Does the key match one of the reader's patterns, and may the reader see it? */
bool watch__wants(const struct host__reader *reader, const char *key, size_t size);
/* For a version of a key that the feed wants. */
bool watch__accepts(const struct host__reader *feed, const struct version *version);
bool watch__needs_value(const struct host__reader *reader, const struct version *version);
/* Not for a feed. */
bool watch__passes_filter(const struct host__reader *reader, const struct version *version);
void watch__cancel(struct host *self, void *link, uint64_t request_id);
void watch__link_down(struct host *self, void *link);
void watch__writable(struct host *self, void *link);
/* Moves all readers of the replica on, as far as their sinks take it. */
void watch__pump(struct replica *self, uint64_t now);
void watch__end_all(struct replica *self, enum sluice_status status, const char *why);
void watch__drop_all(struct replica *self);
/* Hands an event of a trigger pool to all who want it and have room. */
void watch__dispatch(struct replica *self, const struct wire_command *command, const struct version *event);
uint64_t watch__next_ns(const struct replica *self);
/* The store's own keys are for administrators, and for feeds that ask for them. */
bool watch__may_see(const struct host__reader *reader, const char *key, size_t size);
/* A feed has been offered all that it wants up to `revision`. */
void watch__passed(struct host__reader *feed, uint64_t revision);

/* sleepers.c */
enum sluice_status sleepers__add(struct replica *replica, struct host__reader *reader) SLUICE_MUST_CHECK;
void sleepers__remove(struct host__reader *reader);
/* Its patterns are not looked at any more; and from now on those that it has by now. */
void sleepers__forget_patterns(struct host__reader *reader);
enum sluice_status sleepers__learn_patterns(struct host__reader *reader) SLUICE_MUST_CHECK;
void sleepers__wake(struct host__reader *reader);
/* Who wants the key, awake or asleep: a list by `found_next`. The caller clears the `found` of each. */
struct host__reader *sleepers__find(struct replica *replica, const char *key, size_t size);
/* Wakes whoever may want what has become stable, or is to tell progress. Returns the list of all who are awake. */
struct host__reader *sleepers__look(struct replica *replica, uint64_t now);
/* It has read on as far as it could: it sleeps if there is nothing left for it. */
void sleepers__rest(struct host__reader *reader);
uint64_t sleepers__next_ns(const struct replica *replica);
/* All readers were removed. */
void sleepers__destroy(struct replica *replica);

#endif
