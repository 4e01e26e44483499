/* What the files of a bulk write share. */
#ifndef CLIENT_BULK___H
#define CLIENT_BULK___H

#include "client/bulk/refusals.h"
#include "client/objects/write__.h"
#include "protocol/bulk.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"

#define BULK_BATCH_MAX 256U /* records in one command */
#define BULK_READERS   16U

#define BULK_EVICTS_TEXT "would push newer readings out; raise the limit, or allow that with the option evict"
#define BULK_LABELS_TEXT                                                                                               \
    "a record that is older than the key's current value may have 31 labels with 1004 bytes, and that value 31 with "  \
    "986"
#define BULK_OVERLOADED_TEXT "the client is overloaded or closing; try again"

enum bulk_state { BULK_PENDING, BULK_DONE, BULK_OMITTED /* a duplicate within this call, left out, or refused */ };

struct bulk_record {
    const struct sluice_operation *put;
    uint64_t time;                   /* its event time; 0: none */
    struct coverage coverage;        /* if it is backdated */
    const struct bulk_record *bound; /* see coverage.c */
    struct bulk_key *key;
    struct bulk_record *next;                   /* in its lane */
    struct bulk_record *later;                  /* of its key */
    uint32_t run;                               /* equal for consecutive records with one event time */
    uint32_t ties;                              /* see bulk_condition */
    uint32_t sent_count, sent_bytes, sent_cost; /* of the command that begins with this record */
    enum bulk_state state;
    bool matched; /* with a stored version, during a comparison */
    bool guarded; /* see bulk_condition */
    bool backdated;
    bool stored;    /* by this call */
    bool replaces;  /* it gets REPLACES_LABEL, and supersedes `ties` readings */
    bool conflicts; /* it is counted in the losses */
    /* For merge.c. */
    const struct sluice_operation *own; /* `put` without stored fields; NULL: that has none */
    uint64_t merged;                    /* the number of the newest version that they come from */
};

/* Of backdated records. */
struct bulk_span {
    uint64_t last, interval; /* the highest event time, and the longest interval */
};

/* The stored reading that a walk back through event times has met last. */
struct bulk_neighbor {
    uint64_t time; /* UINT64_MAX: none */
    bool backdated, tied;
};

/* What plan.c, room.c and coverage.c know about a key. */
struct bulk_plan {
    uint64_t since;          /* see struct coverage */
    uint64_t oldest, latest; /* version numbers; 0: none */
    uint64_t oldest_time;
    uint64_t arriving;               /* pending records that count toward the limit */
    uint64_t live_from;              /* the earliest backdated record, if all are live; else 0 */
    uint64_t unread;                 /* the highest version number that has not been read */
    uint64_t counted, earliest_time; /* of the versions that have */
    uint64_t replaced_time;          /* of the last current value among them, if that is a replacement */
    uint64_t used;                   /* uncounted versions from the oldest needed reading on */
    bool has_needed;                 /* there is such a reading */
    uint64_t weighted, weightless;   /* versions that are known to take room, and to take none */
    uint64_t room;                   /* for further backdated records */
    uint64_t ceiling;                /* the highest version number for a record that takes room; 0: any */
    struct bulk_span spans[2];       /* from oldest_time on, and before it */
    size_t covered, lowest;          /* sorted records: the next one without coverage, and the earliest backdated one */
    const struct bulk_record *above, *beyond; /* the first records at the last two event times with coverage */
    uint64_t read_from;                       /* the event time at which the walk began */
    struct bulk_neighbor equal, later;        /* at the last event time met, and at the one before */
};

struct bulk_key {
    struct bulk *bulk;
    struct bulk_lane *lane;
    struct bulk_record *records;   /* in their order */
    size_t first, end;             /* of the sorted records */
    uint64_t count_limit;          /* of its pool; 0: none */
    uint64_t batch;                /* the latest command that has the key */
    uint64_t sent_time;            /* the event time in that command */
    uint64_t stored, stored_past;  /* records; those that are not live and not yet counted as displacing */
    uint64_t written;              /* the number of the last one, less `uncounted` */
    uint64_t backdated;            /* the number of the last backdated one; 0: no restatement is due */
    uint64_t uncounted;            /* stored records that are backdated or supersede others */
    bool has_planned, has_covered; /* its room and its coverage, once */
    struct bulk_plan plan;
    /* For refusals.c. */
    bool is_suspect;                        /* it was in a refused command, so its next record goes alone */
    const struct bulk_record *refused_from; /* this record and the later ones are to be left out; NULL: none */
    uint64_t refused_until;                 /* so are those up to this event time */
};

/* The records of one shard. */
struct bulk_lane {
    struct bulk *bulk;
    uint32_t shard;
    uint32_t refusals; /* earlier rounds that ended for lack of space */
    bool refused;      /* so does this one */
    bool is_volatile;
    struct bulk_record *unsent;
    struct bulk_restatements *restatements; /* not sent yet, or NULL */
    size_t cost_in_flight, bytes_in_flight;
    uint64_t sequence; /* of the latest command */
    bool open;         /* a command of this round has succeeded */
    bool large;        /* the latest command travels apart from small ones, which could overtake it */
};

/* Compares sorted[at] to sorted[end - 1], which have one key, with that key's history. */
struct bulk_reader {
    struct bulk *bulk;
    size_t at, end;
    uint32_t ties;         /* versions seen so far at the event time of sorted[at] */
    bool surplus, differs; /* one of them stands for no record; it also equals none */
    struct bytes fields;   /* for merge.c: those of these versions, as a JSON object */
    uint64_t newest;       /* the number of the first one */
    bool unmergeable;      /* one of them is no JSON object */
};

struct bulk {
    struct task task;
    struct sluice_put_many request;
    bool evicts, replaces, merges;
    struct bulk_merged *merged; /* the puts that merge.c has made */
    struct sluice_bulk_losses *losses, unreported;
    struct bulk_refusals *refusals; /* NULL: a refused record fails the call */
    char *subject;
    struct bytes identity; /* a record's position, then the idempotency key */
    struct bulk_record *records;
    struct bulk_record **sorted; /* by key, falling event time and position */
    struct bulk_lane *lanes;
    size_t lane_count;
    size_t calls;                                           /* in flight */
    uint64_t batches;                                       /* commands built so far */
    uint64_t done_before;                                   /* records that were done when this round began */
    bool interrupted;                                       /* this round sends no more */
    bool must_omit;                                         /* see refusals.c */
    bool must_compare, must_plan, must_restate, must_count; /* rounds that are due, in this order */
    bool must_flush, restates_singly;                       /* see restatements.c */
    bool has_compared, has_count_limit;
    struct bulk_key *keys;
    size_t key_count, visited;
    bool (*visit)(struct bulk_key *key);
    uint64_t largest_current;      /* value, in bytes */
    struct stored_labels mark;     /* of the last backdated record */
    struct coverage mark_coverage; /* its value; all zero: the record has other labels too */
    struct bytes labels;           /* of the batch */
    size_t compared;               /* sorted records that have been given to a reader */
    struct bulk_reader readers[BULK_READERS];
    struct sluice_operation batch[BULK_BATCH_MAX];
    enum sluice_status status;
    char detail[CLIENT_DETAIL_BYTES];
};

/* bulk.c. Keeps the error of the earliest record, and returns false. */
bool bulk__fail(struct bulk *self, const struct bulk_record *record, enum sluice_status status, const char *detail);
/* One of `calls` has ended. After the last one, the next round begins or the bulk write is answered and freed. */
void bulk__call_ended(struct bulk *self);

/* For job__later: succeeds, so the job only waits for the map. */
void bulk__mapped(struct job *job);

/* refusals.c. Without self->refusals, these three fail the bulk write, and return false. Otherwise they leave out
 * pending records, none of which may be in flight: one, all of a key, or its backdated records and corrections. */
bool bulk__refuse(struct bulk *self, struct bulk_record *record, enum sluice_status status, const char *why);
bool bulk__refuse_key(struct bulk_key *key, enum sluice_status status, const char *why);
void bulk__refuse_past(struct bulk_key *key, const struct bulk_record *cause, const char *why);
/* Does the bulk write continue with other keys after this error? */
bool bulk__can_skip(const struct bulk_key *key, enum sluice_status status);
/* Notes a refused command. `for_age`: the key's older records would be refused too; otherwise its later ones would. */
void bulk__note_refused(struct bulk_record *first, bool for_age, const char *why);
/* Between two rounds. */
void bulk__omit_refused(struct bulk *self);

/* records.c. Needs the cluster map. */
void bulk__group(struct bulk *self);
/* The end of the sorted records that have the key and event time of sorted[first]. */
size_t bulk__ties_end(const struct bulk *self, size_t first);
/* Sets the conditions of those records, given how many readings their time has, and whether they replace those.
 * Returns their end. */
size_t bulk__expect_ties(struct bulk *self, size_t first, uint32_t stored, bool replaces);
bool bulk__is_stored_as(const struct bulk_record *record, struct slice value, struct slice labels);

/* merge.c. Makes one record of sorted[first] to sorted[end - 1]. False: they stay apart. */
bool bulk__merge_ties(struct bulk *self, size_t first, size_t end);
/* Takes the stored readings at the reader's event time, from the newest on. */
void bulk__merge_version(struct bulk_reader *reader, const struct sluice_object *version);
/* Afterward: adds their fields to the pending record. True: it must replace them, unless it is done now. */
bool bulk__merge_stored(struct bulk_reader *reader);
void bulk__merge_deinit(struct bulk *self);

/* keys.c. Starts a round. If `visit` returns true, it has begun work that ends with bulk__key_done. */
void bulk__each_key(struct bulk *self, bool (*visit)(struct bulk_key *key));
void bulk__key_done(struct bulk_key *key);
/* `done` gets the key as its argument. */
void bulk__read_current(struct bulk_key *key, bool with_value, sluice_done done);
void bulk__read_history(struct bulk_key *key, struct sluice_history history, sluice_done done);

static inline bool bulk__is_pending_past(const struct bulk_record *record)
{
    return record->state == BULK_PENDING && record->backdated;
}

static inline bool bulk__supersedes(const struct bulk_record *record)
{
    return record->state == BULK_PENDING && record->replaces && record->ties > 0;
}

/* plan.c. Does a pending record supersede the readings of this event time? */
bool bulk__will_replace(const struct bulk_key *key, uint64_t time);
/* Do its labels leave room for the mark of a restatement, and so for that of a backdated record? */
bool bulk__can_restate(const struct bulk_record *record);
/* Omits the backdated records before this event time. */
void bulk__leave_out_below(struct bulk_key *key, uint64_t time);
/* False: the key's turn has ended. One that has changed meanwhile is planned again. */
bool bulk__has_versions(struct bulk_key *key, const struct sluice_answer *answer);
/* room.c, and then coverage.c. They complete the plan, and end the key's turn. */
void bulk__plan_room(struct bulk_key *key);
void bulk__plan_coverage(struct bulk_key *key);

/* plan.c and finish.c, for bulk__each_key. */
bool bulk__plan(struct bulk_key *key);
bool bulk__restate(struct bulk_key *key);
bool bulk__count_displaced(struct bulk_key *key);
/* Returns why this value cannot be restated, or NULL. */
const char *bulk__restated_labels(const struct sluice_object *current, struct stored_labels *out);
struct bulk_condition bulk__restatement(const struct sluice_object *current);
/* Stores a version again with other labels. False: the client is overloaded, and `done` will not be called. */
bool bulk__put_copy(const struct task *task, const struct sluice_object *source, const struct stored_labels *labels,
                    struct bulk_condition condition, sluice_done done, void *arg);

/* restatements.c. Copies the put into its shard's batch. False: it must go alone. */
bool bulk__queue_restatement(struct bulk_key *key, struct sluice_operation put);
/* Starts a round. */
void bulk__flush_restatements(struct bulk *self);

/* send.c and compare.c. Each starts a round. */
void bulk__send(struct bulk *self);
void bulk__compare(struct bulk *self);

#endif
