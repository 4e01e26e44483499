/* The inputs of a fan-in. fan_in.c decides what a run does with them, fan_in_lists.c finds those of a list, and
 * fan_in_revisions.c makes the answer follow them. */
#ifndef LAMBDA_FAN_IN_INTERNAL_H
#define LAMBDA_FAN_IN_INTERNAL_H

#include "core/lambda/timers/timed__.h"

constexpr uint32_t FAN_IN__SLOTS = 4096; /* of timeouts, and as many of the timers that answer again */

/* A version that an origin has caused. */
struct fan_in__input {
    const char *key;
    uint64_t time, version; /* 0: there is none */
    uint64_t event_time;
    uint32_t shard, operation;
    bool deleted;
    bool is_followed; /* of a list's result: the origin has a later version of its key */
};

/* What one call of the handler waits for. */
struct fan_in__inputs {
    struct fan_in__input *each;
    uint32_t count;
    uint32_t lists_before;             /* of the same origin */
    const struct fan_in__input *first; /* the timeout counts from it */
    bool is_over;                      /* a correction or a withdrawal has ended its origin */
    bool misses_event;                 /* a list names the event's key, but has not taken this version */
};

/* The key is borrowed during the call. False: no memory. */
typedef bool (*fan_in__take)(void *arg, const struct fan_in__input *input);
/* Visits the origin's versions below a prefix, up to the run's time. Results are those of the ABI. */
int fan_in__scan(struct sluice_context *context, const struct run_origin *origin, const char *prefix, fan_in__take take,
                 void *arg);
/* The same for one key below the prefix. */
int fan_in__scan_key(struct sluice_context *context, const struct run_origin *origin, const char *prefix,
                     const char *key, fan_in__take take, void *arg);
/* When a timeout of `span` that began at `since` ends. */
int fan_in__due(struct sluice_context *context, uint64_t since, uint64_t span, uint64_t *out);
/* Has downtime extended a timeout beyond the commit of an input that came after `due`? Its next run takes that input.
 */
bool fan_in__extends_to(const struct sluice_context *context, uint64_t since, uint64_t span, uint64_t due,
                        uint64_t time);
/* The inputs of on_all: the origin's first version below each prefix, or the first that is `counting` now. */
int fan_in__prefixes_read(struct sluice_context *context, const struct lambda__watch *prefixes,
                          const struct lambda__timer *timer, bool counting, struct fan_in__inputs *self);
/* Gives them to `view`, so that the run calls the handler. */
int fan_in__inputs_load(struct sluice_context *context, const struct fan_in__inputs *self, struct sluice_event *view);
/* The input that came last; NULL while one is missing. */
const struct fan_in__input *fan_in__completed_by(const struct fan_in__inputs *self);
/* Makes `timer` their timeout. */
int fan_in__find_timeout(struct sluice_context *context, const struct fan_in__inputs *inputs,
                         struct lambda__timer *timer);
bool fan_in__is_event(const struct fan_in__input *input, const struct sluice_lambda_object *event);
bool fan_in__has_event(const struct fan_in__inputs *self, const struct sluice_lambda_object *event);

/* The list that a change belongs to, or whose timeout this is, and its results. `prefixes` are those of the lists and
 * of the results. `out->count` stays 0 for a change that belongs to no list, and may for one that completes none. */
int fan_in__list_read(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct lambda__timer *timer, bool timed_out, const struct sluice_lambda_object *event,
                      struct fan_in__inputs *out);
/* The last revision of the list that a timer answers again, and its results: those that end it, and those that count
 * now. `counting` has none if the list does not count. */
int fan_in__list_again(struct sluice_context *context, const struct lambda__watch *prefixes,
                       const struct lambda__timer *timer, struct fan_in__inputs *first,
                       struct fan_in__inputs *counting);
/* Sets the timers of the origin's lists that name the key. */
int fan_in__result_revised(struct sluice_context *context, const struct lambda__watch *prefixes,
                           const struct lambda__timer *timer, const char *key);

/* The origin's cut shows no later corrections, so this asks for them. It sets `*is_over` if the input was withdrawn, or
 * superseded under another origin. */
int fan_in__is_superseded(struct sluice_context *context, const struct fan_in__input *input, bool *out, bool *is_over);
/* The first version of the input's origin whose place the input has taken, or else its own. */
int fan_in__first_version(struct sluice_context *context, const struct fan_in__input *input, uint64_t *out);
/* Sets the timer that answers again for `origin`. `timer` has the run's own origin. */
int fan_in__revise(struct sluice_context *context, struct lambda__timer timer, const struct run_origin *origin,
                   uint64_t since);
/* The same for one of the run's origin's lists. */
int fan_in__list_revised(struct sluice_context *context, const struct lambda__timer *timer,
                         const struct fan_in__input *list);
/* The same for the answers that the run's event changes by superseding their input. */
int fan_in__input_supersedes(struct sluice_context *context, const struct lambda__watch *prefixes,
                             const struct lambda__timer *timer);
/* A list has all its results, or has timed out. Answers, unless a timer or a later list does that. */
int fan_in__list_ends(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct lambda__timer *timer, const struct fan_in__inputs *inputs,
                      struct sluice_event *view);
/* The run of that timer. If it gives `view` no inputs and does not wait, the run takes the earlier answer back. */
int fan_in__answer_again(struct sluice_context *context, const struct lambda__watch *prefixes,
                         const struct lambda__timer *timer, struct sluice_event *view);

#endif
