/* Timers, and the windows and fan-ins that are built on them. See docs/design/lambdas.md. */
#ifndef LAMBDA_TIMED_INTERNAL_H
#define LAMBDA_TIMED_INTERNAL_H

#include "core/lambda/effects/effects__.h"
#include "protocol/lambda/timer_head.h"

/* --- timed.c: registrations ---------------------------------------------------------------------------------------*/

#define LAMBDA__TIMED_BYTES      80u /* of a registration's text, with its NUL */
#define LAMBDA__TIMER_NAME_BYTES 64u
#define LAMBDA__SPAN_MIN_NS      (10 * NS_PER_MS) /* of a period, a window's size and step, and a timeout */
#define LAMBDA__SPAN_MAX_NS      (NS_PER_S * 3600 * 24 * 366)
#define LAMBDA__OVERLAP_MAX      100u              /* sliding windows that contain one instant */
#define LAMBDA__GATHER_NS        (200 * NS_PER_MS) /* in which further changes share the repeat of a window or a fan-in */
#define LAMBDA__ANSWERS_AGAIN    1u                /* the `since` of the timer that repeats on_all */
#define LAMBDA__INPUTS_MAX       16u

/* Bits of lambda.timed. */
enum lambda__timed_kind { LAMBDA__TIMER = 1, LAMBDA__EVERY = 2, LAMBDA__WINDOW = 4, LAMBDA__FAN_IN = 8 };

/* A watch of the kind MAP_WATCH_TIMED. Its text identifies it across versions of the lambda, and is frozen:
 * "timer NAME", "every PERIOD", "window SIZE STEP" or "fan-in TIMEOUT INPUTS", in nanoseconds, or
 * "every day HH:MM:SS ZONE"; see also protocol/lambda/listed.h. The watch before a window is its pattern, and the
 * watches before a fan-in are its inputs. Their callbacks do nothing. */
struct lambda__timed {
    enum lambda__timed_kind kind;
    uint64_t span; /* the period, size or timeout */
    uint64_t step;
    uint32_t inputs;
    bool listed; /* of on_results, whose two watches are those of the lists and of the results */
    uint32_t second_of_day;
    uint32_t zone_at; /* of a daily timer, whose span is a day: where its zone begins in the text; else 0 */
};
/* NULL, or what is wrong with the text. */
const char *lambda__timed_parse(const char *text, struct lambda__timed *out);
/* Of a periodic timer whose text lambda__timed_error has accepted: its first tick after this time. */
uint64_t lambda__timed_next_tick(const char *text, const struct lambda__timed *timed, uint64_t after_ns);
/* The index of the first registration with this text that applies to the key; `count` if there is none. */
size_t lambda__timed_find(const struct lambda__watch *watches, size_t count, const char *text, const char *key);
bool lambda__timed_handles(const struct lambda *lambda, const char *text, const char *key);
/* Adds the registering calls to a library's interface. */
void lambda__timed_offer(struct sluice_host *host);
/* Calls the callbacks that an event with a timer or with inputs is for. */
int lambda__timed_call(const struct lambda__library *library, struct sluice_context *context,
                       const struct sluice_event *event);
/* Sets lambda.timed and the members that depend on it from the map's watches. False: no memory. */
bool lambda__timed_adopt(struct lambda *lambda) SLUICE_MUST_CHECK;
void lambda__timed_release(struct lambda *lambda);
/* NULL, or why the lambda cannot run with its registrations. */
const char *lambda__timed_error(const struct lambda *lambda);

/* --- timer_record.c: a timer as a name of state -------------------------------------------------------------------*/

#define LAMBDA__UPSTREAM_BYTES 1024u /* with its NUL */
#define LAMBDA__TIMER_BYTES                                                                                            \
    (sizeof(struct lambda__timer_head) + LAMBDA__TIMED_BYTES + WIRE_KEY_BYTES_MAX + LAMBDA__UPSTREAM_BYTES)

struct lambda__timer {
    struct lambda__timer_head head;
    struct lambda__timed timed;
    char text[LAMBDA__TIMED_BYTES];
    char key[WIRE_KEY_BYTES_MAX + 1];
    char upstream[LAMBDA__UPSTREAM_BYTES];
};
/* With its namespace. */
struct lambda__timer_name {
    char text[LAMBDA__STATE_NAME_BYTES_MAX + 1];
};
/* With a head of zeros. False: the text or the key is invalid. The key may be empty. */
bool lambda__timer_init(struct lambda__timer *self, const char *text, const char *key) SLUICE_MUST_CHECK;
bool lambda__timer_read(struct lambda__timer *self, const void *value, uint64_t size) SLUICE_MUST_CHECK;
size_t lambda__timer_write(const struct lambda__timer *self, uint8_t out[LAMBDA__TIMER_BYTES]);
void lambda__timer_name(const struct lambda__timer *self, struct lambda__timer_name *out);

/* --- timers.c: timers within a run. Results are those of the ABI. -------------------------------------------------*/

int lambda__timer_set(struct sluice_context *context, const char *name, const char *key, uint64_t due_ns);
int lambda__timer_cancel(struct sluice_context *context, const char *name, const char *key);
/* Sets the timer under the name of its slot, or under a name of its own if another timer has that. */
int lambda__timer_arm(struct sluice_context *context, struct lambda__timer *timer);
/* The same for a timer that may be set already, under either name. */
int lambda__timer_rearm(struct sluice_context *context, struct lambda__timer *timer);
/* If the timer's window is pending, makes its run include the run's event, and returns 1. Otherwise 0, or an error. */
int lambda__timer_postpone(struct sluice_context *context, const struct lambda__timer *timer);
/* Cancels the timer if its slot holds it. */
int lambda__timer_disarm(struct sluice_context *context, const struct lambda__timer *timer);
/* Is it pending, or has its run yet to commit? */
int lambda__timer_is_set(struct sluice_context *context, struct lambda__timer timer, bool *out);
/* As sluice_context.load_state. Makes the run wait if it touches a timer that was due before its event. */
int lambda__timer_load(struct sluice_context *context, const char *name, struct sluice_lambda_object *out);

/* Is the event a timer's, or the replay of one? Then `view` and the context's time become the timer's. */
bool lambda__timer_open(struct sluice_context *context, const struct lambda__event *event, struct lambda__timer *out,
                        struct sluice_event *view);
enum lambda__begun { LAMBDA__CALL, LAMBDA__SKIP, LAMBDA__FAIL /* context->error says why */ };
/* Before and after the callbacks of a lambda that has `timed` registrations. `timer` is NULL for a change. */
enum lambda__begun lambda__timed_begin(struct sluice_context *context, const struct lambda__event *event,
                                       const struct lambda__timer *timer, struct sluice_event *view);
bool lambda__timed_end(struct sluice_context *context, const struct lambda__event *event,
                       const struct lambda__timer *timer) SLUICE_MUST_CHECK;
/* LAMBDA__FAIL, with a message for the result unless the run has one. */
enum lambda__begun lambda__timed_fail(struct sluice_context *context, const char *what, int result);
/* Visits all results of a query as of `call`. */
int lambda__timed_query(struct sluice_context *context, const struct lambda_call *call,
                        const struct lambda_query *query, lambda_visit visit, void *arg);
/* A timer's event is being parked: copies the timer to the note and removes it from the state. False: no memory. */
bool lambda__timer_park(const struct lambda__event *event, struct json_t *note,
                        struct lambda__outbox *outbox) SLUICE_MUST_CHECK;

/* --- windows.c, fan_in.c: the parts of lambda__timed_begin, for the registration at `index` -----------------------*/

enum lambda__begun lambda__windows_open(struct sluice_context *context, size_t index, const struct run_origin *origin);
/* For all registrations: a reading of the event's key with this event time was withdrawn. Returns a lambda's code. */
int lambda__windows_reopen(struct sluice_context *context, uint64_t time);
enum lambda__begun lambda__window_close(struct sluice_context *context, const struct lambda__timer *timer);
/* That of on_results has a list's version as its `since`, and a timeout has a commit timestamp. */
static inline bool lambda__answers_again(const struct lambda__timer *timer)
{
    return timer->timed.kind == LAMBDA__FAN_IN && timer->head.since >> 56 == 0;
}
/* `timeout` is NULL for a change. */
enum lambda__begun lambda__fan_in(struct sluice_context *context, size_t index, const struct run_origin *origin,
                                  const struct lambda__timer *timeout, struct sluice_event *view);

/* --- schedule.c: the thread that fires timers ---------------------------------------------------------------------*/

enum sluice_status lambda__scheduler_start(struct lambda_host *host) SLUICE_MUST_CHECK;
/* All feeds have been stopped. */
void lambda__scheduler_stop(struct lambda_host *host);
/* NULL: timeouts run through downtime. */
struct downtime *lambda__scheduler_downtime(const struct lambda_host *host);
/* The others are the reactor's. The feed has other versions now, or has been stopped. */
void lambda__schedule_follow(struct lambda_feed *feed);
/* The event that a fired timer becomes. */
struct lambda__fired {
    struct lambda *lambda; /* NULL: the version is no event */
    struct version version;
    struct run_origin origin;
};
/* Is it a version of one of the lambda's timers? */
bool lambda__schedule_watches(const struct lambda_feed *feed, const struct version *version);
/* For such a version. False: no memory. */
bool lambda__schedule_offer(struct lambda_feed *feed, const struct version *version, const struct run_origin *origin,
                            struct lambda__fired *out) SLUICE_MUST_CHECK;
/* Under host->lock, after the slots have followed the map: orders the state pool if timers need it, and the
 * deletion of the state of removed lambdas. */
void lambda__scheduler_map(struct lambda_host *host, const struct map *map);

#endif
