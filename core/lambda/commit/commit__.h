/* From a result to the store. Part of the engine: all of it runs within a step unless a comment says otherwise. */
#ifndef LAMBDA_COMMIT_INTERNAL_H
#define LAMBDA_COMMIT_INTERNAL_H

#include "core/lambda/delivery/delivery__.h"
#include "protocol/lambda/checkpoint.h"

#define LAMBDA__IN_FLIGHT_MAX 512U /* requests of one lambda on a node; half of a shard's window */

#define LAMBDA__NAMED_BYTES_MIN (16U << 10) /* a shorter value is cheaper to copy than to compare and read again */

#define LAMBDA__DISTRUST_LOADS 64U /* after a conflict: another node probably writes the name too */

/* In the sequence of run_own_client. The record of a parked event has index 0. */
enum { LAMBDA__INDEX_SETTLED = 1 };

struct lambda__request {
    struct lambda__item item;      /* first: its response comes through the intake */
    struct lambda__event *event;   /* NULL: it moves a cursor */
    struct lambda__effect *effect; /* that it writes; NULL: none */
    struct run_request request;
};

static inline struct lambda__request *lambda__request_of(struct run_request *request)
{
    return (void *)((char *)request - offsetof(struct lambda__request, request));
}

/* requests.c */
/* Gives the effects the identities that every run of the event uses, and decides how the result commits. */
void lambda__result_identify(struct lambda__event *event);
/* As in struct lambda_write, once the result has its origin. */
uint64_t lambda__result_since(const struct lambda__event *event);
/* The shard of its own commit; 0: unknown. */
uint32_t lambda__commit_shard(const struct lambda__event *event);
/* What names its own commit, or a write, as the predecessor of another command. */
struct run_link lambda__link_to(const struct lambda__event *event, const struct lambda__effect *effect);
/* The effect as the store gets it. Borrows from the event. */
void lambda__write_fill(const struct lambda__event *event, struct lambda__effect *effect, struct lambda_write *out);
/* These three fill in a request in the event's arena. NULL: no memory. */
struct lambda__request *lambda__commit_request(struct lambda__event *event, struct run_link link,
                                               struct run_earlier_writes earlier);
struct lambda__request *lambda__write_request(struct lambda__event *event, struct lambda__effect *effect,
                                              struct run_link link);
struct lambda__request *lambda__look_request(struct lambda__event *event);
/* Adds it to the step's actions. */
void lambda__request_send(struct lambda__request *request);

/* sender.c */
/* The event has a result, and is its line's runner. */
void lambda__result_take(struct lambda__event *event);
/* Finishes what the store has applied, and sends what may go. The line may be gone afterward: false. */
bool lambda__line_send(struct lambda__line *line);

/* responses.c */
void lambda__responded(struct lambda__request *request);
/* Makes a QUEUED runner LOOKING. */
void lambda__look_back(struct lambda__event *event);
/* The first effect has its final response, and leaves the outbox. */
void lambda__effect_report(struct lambda__event *event);

/* refusals.c */
/* Was the write refused in a way that the event's record has to keep? */
bool lambda__refusal_kept(const struct lambda__event *event, const struct lambda__effect *effect);
/* Is its value an object that a record has named? */
bool lambda__effect_parked(const struct lambda__effect *effect);
/* "put", "patch", "remove" or "trigger". */
const char *lambda__effect_verb(const struct lambda__effect *effect);
const char *lambda__refusal_reason(const struct lambda__event *event, const struct lambda__effect *effect);
/* All of the result's writes have their responses: gives it the record and its values as more, and deletes the values
 * that are no longer needed. False: no memory. */
bool lambda__refusals_record(struct lambda__event *event) SLUICE_MUST_CHECK;

/* unsent.c */
/* Counts the memory of its result, or that it has none any more. */
void lambda__unsent_count(struct lambda__event *event);
/* The event cannot go on because of `status`. Returns the time of its next attempt. */
uint64_t lambda__unsent_stall(struct lambda__event *event, enum sluice_status status);
/* It is no longer stalled. */
void lambda__unsent_resume(struct lambda__event *event);
/* It has just left its feed. If it was blocked, or the oldest, blocked events try again early. */
void lambda__unsent_leave(struct lambda__event *event, bool was_oldest);
/* Must it stay QUEUED, because its feed holds too many unsent effects? */
bool lambda__unsent_withholds(const struct lambda__event *event);

/* names.c: the state that this node's runs have committed, or are about to. */
struct lambda__state_value {
    uint64_t version;
    bool live;
    struct slice type, value; /* borrowed until the next step */
};
/* Between steps, for the run of `event`. `stored` is the name's key. False: it must be read from the store. */
bool lambda__name_read(const struct lambda__event *event, struct slice stored, struct lambda__state_value *out);
/* Likewise: the last write of the key that the results ahead of it have not finished, and its result. NULL: none. */
const struct lambda__effect *lambda__write_ahead(const struct lambda__event *event, const char *key,
                                                 const struct lambda__outbox **outbox);
enum lambda__claim {
    LAMBDA__CLAIMED,
    LAMBDA__CONTENDED, /* event->name is a name for which it has to wait */
    LAMBDA__OUTDATED,  /* it has read a version that is known to be old */
};
/* For a new result. If it is CLAIMED, its changes are pending. */
enum lambda__claim lambda__names_claim(struct lambda__event *event);
/* Makes the event wait for event->name. */
void lambda__name_await(struct lambda__event *event);
/* It no longer waits for event->name, nor has its turn. */
void lambda__name_leave(struct lambda__event *event);
/* Its changes are no longer pending. `committed`: and all of its effects are applied, so that other runs may read them.
 */
void lambda__names_release(struct lambda__event *event, bool committed);
/* The store may have other versions of its names: the next `loads` reads of each go there. */
void lambda__names_distrust(const struct lambda__event *event, uint32_t loads);
/* Gives each name that has become free to the next event that waits for it. */
void lambda__names_hand_on(struct delivery *self);
void lambda__names_free(struct delivery *self);

#endif
