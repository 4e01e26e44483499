/* Timers within a run: setting and cancelling them, and the run of one that has fired. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "core/lambda/run/crash__.h"
#include "core/lambda/run/lost_pools__.h"
#include "core/lambda/run/members__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/timers/timed__.h"
#include "protocol/text/hex.h"

/* --- Setting and cancelling ---------------------------------------------------------------------------------------*/

static int entry_find(struct sluice_context *context, const struct lambda__timer *timer, struct lambda__effect **out)
{
    struct lambda__timer_name name;
    lambda__timer_name(timer, &name);
    return lambda__state_find(context, LAMBDA__STATE_TIMER, name.text + 1, out);
}

static int entry_set(struct sluice_context *context, struct lambda__effect *entry, const struct lambda__timer *timer)
{
    uint8_t value[LAMBDA__TIMER_BYTES];
    return lambda__state_set(context, entry, value, lambda__timer_write(timer, value), LAMBDA__TIMER_TYPE);
}

/* Makes the commit remove this version of a name that the outbox does not have yet. */
static bool entry_remove(struct lambda__outbox *outbox, const struct lambda__timer_name *name, uint64_t version)
{
    struct lambda__effect *entry = lambda__arena_take(&outbox->arena, sizeof(*entry));
    const char *key = lambda__arena_text(&outbox->arena, name->text, strlen(name->text));
    if (entry == NULL || key == NULL)
        return false;
    *entry = (struct lambda__effect){.next = outbox->states,
                                     .purpose = LAMBDA__STATE,
                                     .key = key,
                                     .key_size = strlen(key),
                                     .was_live = true,
                                     .read_version = version};
    lambda__state_clear(entry);
    outbox->states = entry;
    outbox->state_count++;
    return true;
}

/* The event that the handler works for. */
static const struct sluice_lambda_object *subject(const struct sluice_context *context)
{
    return &(context->member != 0 ? context->event : lambda__running.event)->object;
}

static int user_timer(struct sluice_context *context, const char *name, const char *key, struct lambda__timer *timer,
                      struct lambda__effect **entry)
{
    const struct lambda__library *library = lambda__running.library;
    char text[LAMBDA__TIMED_BYTES];
    if (name == NULL || library == NULL || lambda__running.event == NULL)
        return SLUICE_LAMBDA_INVALID;
    key = key == NULL ? subject(context)->key : key + (key[0] == '/');
    (void)snprintf(text, sizeof(text), "timer %.70s", name);
    if (!lambda__timer_init(timer, text, key) ||
        lambda__timed_find(library->watches, library->watch_count, text, key) == library->watch_count)
        return SLUICE_LAMBDA_INVALID;
    const int result = entry_find(context, timer, entry);
    /* An earlier event of the batch may have set it, unseen by lambda__timer_load. */
    struct lambda__timer held;
    if (result == 0 && context->event_count > 1 && lambda__timer_read(&held, (*entry)->value, (*entry)->value_size) &&
        held.head.due < subject(context)->time_ns)
        (*entry)->was_read = true;
    return result;
}

/* Has a later event set the timer already? Runs can overtake each other, and the later event decides. */
static bool set_later(const struct sluice_context *context, const struct lambda__effect *entry)
{
    struct lambda__timer held;
    return lambda__timer_read(&held, entry->value, entry->value_size) && held.head.since > subject(context)->time_ns;
}

int lambda__timer_set(struct sluice_context *context, const char *name, const char *key, uint64_t due_ns)
{
    struct lambda__timer timer;
    struct lambda__effect *entry;
    int result = due_ns > INT64_MAX ? SLUICE_LAMBDA_INVALID : user_timer(context, name, key, &timer, &entry);
    if (result != 0 || set_later(context, entry))
        return result;
    timer.head.since = subject(context)->time_ns;
    timer.head.due = due_ns > timer.head.since ? due_ns : timer.head.since;
    return entry_set(context, entry, &timer);
}

int lambda__timer_cancel(struct sluice_context *context, const char *name, const char *key)
{
    struct lambda__timer timer;
    struct lambda__effect *entry;
    int result = user_timer(context, name, key, &timer, &entry);
    if (result == 0 && !set_later(context, entry))
        lambda__state_clear(entry);
    return result;
}

static bool holds(const void *value, uint64_t size, const struct lambda__timer *timer)
{
    struct lambda__timer held;
    return lambda__timer_read(&held, value, size) && held.head.since == timer->head.since &&
           held.head.origin.id == timer->head.origin.id &&
           (!timer->timed.listed || !lambda__answers_again(timer) || strcmp(held.key, timer->key) == 0);
}

int lambda__timer_arm(struct sluice_context *context, struct lambda__timer *timer)
{
    struct lambda__effect *entry;
    int result = entry_find(context, timer, &entry);
    if (result == 0 && !entry->remove && !holds(entry->value, entry->value_size, timer)) {
        timer->head.slot = 0;
        result = entry_find(context, timer, &entry);
    }
    return result != 0 ? result : entry_set(context, entry, timer);
}

int lambda__timer_rearm(struct sluice_context *context, struct lambda__timer *timer)
{
    struct lambda__timer own = *timer;
    struct lambda__effect *entry;
    own.head.slot = 0;
    const int result = entry_find(context, &own, &entry);
    if (result != 0)
        return result;
    return !entry->remove && holds(entry->value, entry->value_size, &own) ? entry_set(context, entry, &own)
                                                                          : lambda__timer_arm(context, timer);
}

/* Will the pending window fire after this event? Otherwise the commit checks that it has not, or voids the run of one
 * that has. 1: it will now; 0: the name does not hold that window. */
static int postpone(struct sluice_context *context, const struct lambda__timer *timer)
{
    struct lambda__timer_name name;
    struct lambda__timer held;
    struct sluice_lambda_object stored = {0};
    struct lambda__effect *entry = context->outbox.states;
    lambda__timer_name(timer, &name);
    while (entry != NULL && strcmp(entry->key, name.text) != 0)
        entry = entry->next;
    if (entry != NULL) /* an earlier event of the batch has seen to it */
        return !entry->remove && holds(entry->value, entry->value_size, timer);
    int result = context->load_state(context, name.text, &stored);
    if (result != 0)
        return result;
    const bool is_held =
        holds(stored.value, stored.size, timer) && lambda__timer_read(&held, stored.value, stored.size);
    /* A replacing backfill brings windows forward, and this node's cache may not know that. */
    const bool is_trusted = context->lambda->background.started_ns == 0;
    if (!is_held || (is_trusted && !held.head.fired && held.head.due > context->event->object.time_ns))
        return is_held;
    result = lambda__state_add(context, name.text, &stored, &entry);
    if (result != 0 || !held.head.fired)
        return result != 0 ? result : 1;
    held.head.fired = 0;
    held.head.due = timer->head.due;
    result = entry_set(context, entry, &held);
    return result != 0 ? result : 1;
}

int lambda__timer_postpone(struct sluice_context *context, const struct lambda__timer *timer)
{
    struct lambda__timer own = *timer;
    own.head.slot = 0;
    return postpone(context, timer) ?: postpone(context, &own);
}

static int load_stored(struct sluice_context *context, const char *name, struct sluice_lambda_object *out)
{
    bool reloads = context->reloads_state;
    context->reloads_state = true;
    int result = lambda__state_load(context, name, out);
    context->reloads_state = reloads;
    return result;
}

int lambda__timer_is_set(struct sluice_context *context, struct lambda__timer timer, bool *out)
{
    struct lambda__timer_name name;
    struct sluice_lambda_object stored;
    lambda__timer_name(&timer, &name);
    const int result = load_stored(context, name.text, &stored);
    *out = result == 0 && holds(stored.value, stored.size, &timer);
    if (result != 0 || *out || timer.head.slot == 0)
        return result;
    timer.head.slot = 0;
    lambda__timer_name(&timer, &name);
    const int own = load_stored(context, name.text, &stored);
    *out = own == 0 && holds(stored.value, stored.size, &timer);
    return own;
}

int lambda__timer_disarm(struct sluice_context *context, const struct lambda__timer *timer)
{
    struct lambda__timer_name name;
    struct sluice_lambda_object stored;
    lambda__timer_name(timer, &name);
    int result = load_stored(context, name.text, &stored);
    if (result != 0 || !holds(stored.value, stored.size, timer))
        return result;
    return entry_remove(&context->outbox, &name, stored.version) ? 0 : SLUICE_LAMBDA_MEMORY;
}

static bool due_before(const struct sluice_lambda_object *loaded, uint64_t time, struct lambda__timer *timer)
{
    return lambda__timer_read(timer, loaded->value, loaded->size) && timer->head.due < time;
}

int lambda__timer_load(struct sluice_context *context, const char *name, struct sluice_lambda_object *out)
{
    struct lambda__timer timer;
    const uint64_t before = context->batch != NULL ? context->event->object.time_ns : context->timers_before;
    int result = lambda__state_load(context, name, out);
    if (result != 0 || name[0] != LAMBDA__STATE_TIMER || !due_before(out, before, &timer))
        return result;
    if (!context->reloads_state) /* it has probably fired on another node */
        result = load_stored(context, name, out);
    if (result != 0 || !due_before(out, before, &timer) || timer.timed.kind != LAMBDA__TIMER)
        return result;
    context->repeats = true;
    return SLUICE_LAMBDA_UNAVAILABLE;
}

/* --- The run of a timer -------------------------------------------------------------------------------------------*/

/* Also gives the timestamp at which it fired. */
static bool timer_of(const struct lambda__event *event, struct lambda__timer *out, uint64_t *time)
{
    uint8_t value[LAMBDA__TIMER_BYTES];
    *time = event->time;
    if (!event->replays)
        return event->timer && lambda__timer_read(out, event->value, event->value_size);
    json_t *note = event->value == NULL ? NULL : json_loadb(event->value, event->value_size, 0, NULL);
    const json_t *hex = json_object_get(note, "timer_record");
    size_t size = json_string_length(hex) / 2;
    bool found = size > 0 && size <= sizeof(value) && hex_read(json_string_value(hex), value, size) &&
                 lambda__timer_read(out, value, size);
    *time = (uint64_t)json_integer_value(json_object_get(note, "time_ns"));
    json_decref(note);
    return found;
}

bool lambda__timer_open(struct sluice_context *context, const struct lambda__event *event, struct lambda__timer *out,
                        struct sluice_event *view)
{
    uint64_t fired;
    if (!timer_of(event, out, &fired))
        return false;
    bool window = out->timed.kind == LAMBDA__WINDOW;
    context->call.at = window ? fired : out->head.due;
    view->object = (struct sluice_lambda_object){.key = out->key,
                                                 .content_type = "",
                                                 .value = "",
                                                 .time_ns = context->call.at,
                                                 .object_time_ns = event->origin.object_time,
                                                 .shard = view->object.shard,
                                                 .revision = view->object.revision};
    view->timer = out->text;
    view->window_start_ns = window ? out->head.since : 0;
    view->window_end_ns = window ? out->head.since + out->timed.span : 0;
    return true;
}

enum lambda__begun lambda__timed_fail(struct sluice_context *context, const char *what, int result)
{
    const char *gone = lost_pools__has_failed(context) ? "versions that it needs are gone"
                                                       : "retention has dropped versions that it needs";
    const char *why = result == SLUICE_LAMBDA_GONE       ? gone
                      : result == SLUICE_LAMBDA_INVALID  ? "a trigger pool, or more than 256 names of state in one run"
                      : result == SLUICE_LAMBDA_MEMORY   ? "out of memory"
                      : result == SLUICE_LAMBDA_DEADLINE ? "the store did not answer before the deadline"
                                                         : "the store is unavailable";
    if (context->error[0] == '\0')
        (void)snprintf(context->error, sizeof(context->error), "%s failed: %s", what, why);
    return LAMBDA__FAIL;
}

int lambda__timed_query(struct sluice_context *context, const struct lambda_call *call,
                        const struct lambda_query *query, lambda_visit visit, void *arg)
{
    const struct lambda_env *env = &context->host->options.env;
    struct lambda_position position = {0};
    enum sluice_status status;
    if (!lambda__permit(context, PERMISSION_READ, query->key, strlen(query->key)))
        return SLUICE_LAMBDA_FORBIDDEN;
    if (env->query == NULL || !lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    do
        status = env->query(env->arg, call, query, &position, visit, arg);
    while (status == SLUICE_OK && position.cursor[0] != '\0');
    lambda__env_leave(context->host);
    return lost_pools__code(context, query->key, status);
}

/* A tick has no entry of its own to remove, and parking has removed that of a replay. */
static bool removes_entry(const struct lambda__event *event, const struct lambda__timer *timer)
{
    return event->timer && timer != NULL && timer->timed.kind != LAMBDA__EVERY;
}

/* If that fails, as with more windows than one run can open, the events run one by one. */
static enum lambda__begun windows_open_for_batch(struct sluice_context *context, size_t index)
{
    enum lambda__begun begun = LAMBDA__CALL;
    for (uint32_t i = 0; i < context->batch->count && begun != LAMBDA__FAIL; i++) {
        lambda__member_select(context, i + 1);
        begun = lambda__windows_open(context, index, &context->batch->members[i].origin);
    }
    lambda__member_select(context, BATCH_WHOLE);
    context->repeats |= begun == LAMBDA__FAIL;
    return begun;
}

static enum lambda__begun change_begin(struct sluice_context *context, const struct lambda__event *event,
                                       struct sluice_event *view)
{
    const struct lambda *lambda = context->lambda;
    enum lambda__begun begun = LAMBDA__CALL;
    size_t windows = 0;
    context->timers_before = event->replays ? 0 : event->time;
    for (size_t i = 0; i < lambda->wanted_count && begun != LAMBDA__FAIL; i++) {
        struct lambda__timed timed;
        if (lambda->wanted[i].kind != MAP_WATCH_TIMED || lambda__timed_parse(lambda->wanted[i].text, &timed) != NULL)
            continue;
        windows += timed.kind == LAMBDA__WINDOW;
        if (timed.kind == LAMBDA__WINDOW)
            begun = context->batch != NULL ? windows_open_for_batch(context, i)
                                           : lambda__windows_open(context, i, &event->origin);
        else if (timed.kind == LAMBDA__FAN_IN)
            begun = lambda__fan_in(context, i, &event->origin, NULL, view);
    }
    const bool has_only_windows = 2 * windows == lambda->wanted_count; /* each has its pattern */
    return begun == LAMBDA__FAIL ? begun : has_only_windows ? LAMBDA__SKIP : LAMBDA__CALL;
}

enum lambda__begun lambda__timed_begin(struct sluice_context *context, const struct lambda__event *event,
                                       const struct lambda__timer *timer, struct sluice_event *view)
{
    const struct lambda *lambda = context->lambda;
    context->load_state = lambda__timer_load;
    context->timers_before = 0;
    context->timer_void = false;
    if (timer == NULL) /* the stand-in for an abandoned run of a timer has no value, and runs only if that is void */
        return event->timer ? LAMBDA__SKIP : change_begin(context, event, view);
    if (removes_entry(event, timer)) {
        struct lambda__timer_name name;
        struct sluice_lambda_object stored;
        lambda__timer_name(timer, &name);
        context->reloads_state = true;
        int result = lambda__state_load(context, name.text, &stored);
        if (result != 0)
            return lambda__timed_fail(context, "reading the timer", result);
        context->timer_void = context->timer_waits = stored.version != event->version;
        if (context->timer_void)
            return LAMBDA__SKIP;
    }
    size_t index = lambda__timed_find(lambda->wanted, lambda->wanted_count, timer->text, timer->key);
    if (index == lambda->wanted_count) {
        context->timer_waits = true;
        lambda__count(lambda->slot, "dropped_timers", 1);
        lambda__print(lambda->slot, "%s is dropped: this version of the lambda has no handler for it",
                      lambda__event_label(event).text);
        return LAMBDA__SKIP;
    }
    if (timer->timed.kind == LAMBDA__FAN_IN)
        return lambda__fan_in(context, index, &timer->head.origin, timer, view);
    return timer->timed.kind == LAMBDA__WINDOW && event->timer ? lambda__window_close(context, timer) : LAMBDA__CALL;
}

bool lambda__timed_end(struct sluice_context *context, const struct lambda__event *event,
                       const struct lambda__timer *timer)
{
    struct lambda__timer_name name;
    for (const struct lambda__effect *entry = context->outbox.states; entry != NULL; entry = entry->next)
        context->repeats |= context->batch != NULL && entry->was_read;
    if (context->repeats || !removes_entry(event, timer) || context->timer_void)
        return !context->repeats;
    lambda__timer_name(timer, &name);
    /* A handler that has set or cancelled its own timer has replaced the version that fired. */
    for (const struct lambda__effect *entry = context->outbox.states; entry != NULL; entry = entry->next)
        if (strcmp(entry->key, name.text) == 0) {
            context->repeats = entry->read_version != event->version;
            return !context->repeats;
        }
    int result = context->outbox.state_count == RUN_CHECKS_MAX           ? SLUICE_LAMBDA_INVALID
                 : entry_remove(&context->outbox, &name, event->version) ? 0
                                                                         : SLUICE_LAMBDA_MEMORY;
    if (result != 0)
        (void)lambda__timed_fail(context, "removing the timer", result);
    return result == 0;
}

bool lambda__timer_park(const struct lambda__event *event, json_t *note, struct lambda__outbox *outbox)
{
    struct lambda__timer timer;
    struct lambda__timer_name name;
    char hex[2 * LAMBDA__TIMER_BYTES + 1];
    if (!event->timer || !lambda__timer_read(&timer, event->value, event->value_size))
        return true;
    hex_write(event->value, event->value_size, hex);
    lambda__timer_name(&timer, &name);
    return json_object_set_new(note, "timer", json_string(timer.text)) == 0 &&
           json_object_set_new(note, "timer_record", json_string(hex)) == 0 &&
           (!removes_entry(event, &timer) || entry_remove(outbox, &name, event->version));
}
