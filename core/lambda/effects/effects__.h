/* From a finished run to the store: its state, its commit and its writes. See docs/design/lambdas.md. */
#ifndef LAMBDA_EFFECTS_INTERNAL_H
#define LAMBDA_EFFECTS_INTERNAL_H

#include "core/lambda/delivery/feed__.h"

enum lambda__outcome {
    OUTCOME_DONE,
    OUTCOME_FAILED,   /* the callbacks; to be tried again, or parked */
    OUTCOME_UNSENT,   /* an effect; to be sent again */
    OUTCOME_DISCARD,  /* the feed was stopped */
    OUTCOME_CONFLICT, /* state that the run read has changed: it runs again, and that is no failure */
};

/* send.c. Without the lock, for an event in a worker's hands. */
/* May an earlier generation of the feed have committed a run of it? */
static inline bool lambda__event_inherited(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    if (feed->generation == 0 || event->time > feed->inherited)
        return false;
    uint64_t fresh = atomic_load(&feed->fresh);
    return fresh == 0 || lambda__event_number(event) < fresh;
}
/* Is nothing left to ask of the store for an event that is `sending`? */
static inline bool lambda__all_sent(const struct lambda__event *event)
{
    return event->outbox.first == NULL &&
           (event->outbox.committed || (event->outbox.states == NULL && !lambda__event_inherited(event)));
}
struct lambda__sent {
    struct lambda__statistics statistics;
    const struct lambda__effect *first; /* of those that this call has dealt with */
    enum sluice_status status;          /* with OUTCOME_UNSENT: why */
    const char *overwritten;            /* a key of statistics.stale_writes, in the outbox */
};
/* Commits the run unless that is done, then sends its effects in order until one must wait. */
enum lambda__outcome lambda__send(struct lambda_host *host, struct lambda__event *event, struct lambda__sent *sent);
void lambda__pause_longer(struct lambda__event *event);
/* Borrows from both. */
struct lambda_write lambda__write_of(const struct lambda__outbox *outbox, const struct lambda__effect *effect);

/* commit.c. Between lambda__env_enter and lambda__env_leave. */
/* Fills in the writes and the states from the event's outbox, and commits. If another run has preceded this one, what
 * is left of that one replaces the outbox. `made` is as in the first lambda_write. */
enum sluice_status lambda__commit(struct lambda__event *event, const struct lambda_call *call, uint64_t *made,
                                  struct run_commit *commit) SLUICE_MUST_CHECK;
/* Appends the writes of a stored outbox. The caller has entered the env. */
enum sluice_status lambda__outbox_read(struct lambda_host *host, const struct lambda_call *call, struct slice bytes,
                                       struct lambda__outbox *out) SLUICE_MUST_CHECK;
/* Sends what is left of the run that wrote this version of a state, so that the reader's own effects follow it. */
enum sluice_status lambda__finish_writer(struct lambda_host *host, const struct lambda_call *call,
                                         const struct lambda_object *state) SLUICE_MUST_CHECK;

/* state.c: a run's view of its lambda's state, in the node or in a sandboxed process. A name starts with a letter for
 * its namespace. Results are those of the ABI. */
#define LAMBDA__STATE_USER           's'
#define LAMBDA__STATE_NAME_BYTES_MAX (1 + WIRE_KEY_BYTES_MAX)
/* The run's entry for the name, which is loaded if need be. The commit checks that it has not changed. */
int lambda__state_find(struct sluice_context *context, char space, const char *name, struct lambda__effect **out);
/* Copies the value and the type. */
int lambda__state_set(struct sluice_context *context, struct lambda__effect *entry, const void *value, uint64_t size,
                      const char *content_type);
void lambda__state_clear(struct lambda__effect *entry);
/* Adds an entry as it was loaded; `name` includes the namespace. */
int lambda__state_add(struct sluice_context *context, const char *name, const struct sluice_lambda_object *loaded,
                      struct lambda__effect **out);
int lambda__state_get(struct sluice_context *context, const char *name, const void **value, uint64_t *size);
int lambda__state_put(struct sluice_context *context, const char *name, const void *value, uint64_t size);
int lambda__state_remove(struct sluice_context *context, const char *name);

/* state_cache.c: state as the node reads it. */
struct lambda__state_key {
    char text[WIRE_KEY_BYTES_MAX + 1];
    size_t size;
};
/* What the keys of all of the lambda's state begin with. */
void lambda__state_prefix(const char *lambda, uint64_t identity, struct lambda__state_key *out);
/* The prefix, the namespace, then a slash and the rest of the name, or '#' and its hash if that is no valid key. */
void lambda__state_key(const struct lambda *lambda, const char *name, struct lambda__state_key *out);
/* As sluice_context.load_state. */
int lambda__state_load(struct sluice_context *context, const char *name, struct sluice_lambda_object *out);
/* The run has committed and all of its effects have been sent: later runs may start from its state. */
void lambda__state_publish(const struct lambda__event *event);
/* The run's commit has found that its state was stale. */
void lambda__state_distrust(const struct lambda__event *event);
void lambda__state_cache_free(struct lambda_host *host);

/* context.c */
int lambda__code_of(enum sluice_status status);
/* Adds a copy of `effect` to the run's outbox, if a lambda may write that. `key`, `content_type` and `labels` (or NULL)
 * end with NUL. The copy's content type includes the labels, as in protocol/stored_type.h. */
int lambda__effect_add(struct sluice_context *context, const struct lambda__effect *effect, const char *labels);
/* Marks the puts of the run that overwrite a key that it has read. */
void lambda__effects_match_reads(struct sluice_context *context);

/* effects.c */
/* Lays them out as wire_lambda_effect, one behind the other; returns their size. NULL: only that. */
uint64_t lambda__effects_lay(const struct lambda__outbox *outbox, uint8_t *out);
/* One effect, judged anew: INVALID for what the other side could not have been allowed to put down. Its value is copied
 * while a process may change it; nothing is made of it but bytes. */
int lambda__effect_take(struct sluice_context *context, const uint8_t *at, uint64_t size, uint64_t *used);
/* If the write hands on the event's value, fills in its reference. */
void lambda__refer(const struct lambda__event *event, struct lambda_write *write);

#endif
