/* The job of sluice_cause. cause.c finds the lambda and its event, cause_run.c presents the run's evidence, and
 * cause_cut.c finds the cut that the run read. */
#ifndef CLIENT_CAUSE___H
#define CLIENT_CAUSE___H

#include <jansson.h>

#include "client/control__.h"
#include "client/objects/reads.h"
#include "protocol/lambda/author.h"

struct cause_job {
    struct job job; /* its name is the key */
    struct change change;
    struct ask ask;
    struct query *query;
    uint64_t version; /* that was asked for */
    json_t *document;
    bool broken; /* the document lacks a part, because memory ran out */

    struct wire_author author; /* of the result */
    uint64_t time;             /* of the result */
    char lambda[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    uint64_t replayed_time; /* of the event that a replay's note names */
    bool batch;
    bool brief; /* of sluice__writer */
    bool timer; /* the event is a timer's record */

    bool recorded; /* the result has evidence */
    uint8_t evidence[EVIDENCE_BYTES_MAX];
    struct evidence_head head;
    struct cause_lookup *lookups; /* of the versions that it names */
    size_t lookups_open;
    void (*described)(struct cause_job *self);

    struct read_cut cut;
    bool presumed;     /* an upload with other options may have made the run */
    json_t *also;      /* NULL: the cut is the event's */
    bool more;         /* `also` is incomplete */
    uint32_t pool;     /* whose versions are being read; see sluice_pool_after */
    struct job *range; /* that reads them; NULL: none */
    struct timer limit;
};

/* Sets a member of the document. Takes `value`; NULL stands for a failed allocation. */
void cause__set(struct cause_job *self, const char *name, json_t *value);
/* Adds a sentence to the document's "reason". */
void cause__explain(struct cause_job *self, const char *sentence);
/* NULL: no memory. */
json_t *cause__time(uint64_t time_ns);
/* Replaces the bytes outside ASCII unless the text is UTF-8. */
json_t *cause__text(const char *text, size_t size);
json_t *cause__object(const struct sluice_object *object);
/* May the caller learn of this key? */
bool cause__readable(const struct cause_job *self, const char *key, size_t size);
/* Replaces the job's query by a copy of this one, and its ask by one for the caller to complete and start. False: the
 * job has failed. */
bool cause__get(struct cause_job *self, const struct query *query,
                void (*done)(struct ask *ask, const struct reply *reply)) SLUICE_MUST_CHECK;
/* Answers, which ends the job. */
void cause__finish(struct cause_job *self);

/* Adds "run", and then calls `described`. `named`: the caller may learn of the lambda. */
void cause__describe_run(struct cause_job *self, bool named, void (*described)(struct cause_job *self));
/* Adds the times that the evidence gives relative to the run's own. */
void cause__describe_times(struct cause_job *self, uint64_t time_ns);
void cause__run_deinit(struct cause_job *self);

/* These add the cut and finish: of a run that read at this timestamp, and of a timer's run without evidence. */
void cause__cut_of_event(struct cause_job *self, uint64_t time_ns);
void cause__cut_of_timer(struct cause_job *self);

#endif
