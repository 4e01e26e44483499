/* What people see of lambdas: log lines, counters, status. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/run__.h"

struct lambda_log_subscription {
    struct lambda_log_subscription *next;
    struct lambda__slot *slot;
    lambda_log_line line;
    void *arg;
};

/* --- Log ------------------------------------------------------------------------------------------------------------
 */

size_t lambda__tidy(char *text, size_t size, bool lines)
{
    while (size > 0 && !text_utf8_valid(text, size)) {
        size_t good = size;
        while (!text_utf8_valid(text, good))
            good--;
        if (size - good < 4) {
            size = good; /* cut within a character */
            break;
        }
        text[good] = '?';
    }
    for (size_t i = 0; i < size; i++)
        if (((unsigned char)text[i] < 0x20 && !(lines && text[i] == '\n')) || text[i] == 0x7f)
            text[i] = ' ';
    while (size > 0 && text[size - 1] == ' ')
        size--;
    return size;
}

void lambda__vprint(struct lambda__slot *slot, const char *format, va_list arguments)
{
    char text[LAMBDA_LOG_LINE_BYTES + 1];
    int printed = vsnprintf(text, sizeof(text), format, arguments);
    if (printed < 0)
        return;
    size_t size = lambda__tidy(text, (size_t)printed < sizeof(text) ? (size_t)printed : sizeof(text) - 1, false);
    struct lambda__logged *line = malloc(sizeof(*line) + size + 1);
    if (line == NULL)
        return;
    line->time_ns = clock_realtime_ns();
    line->size = size;
    memcpy(line->text, text, size);
    line->text[size] = '\0';

    struct lambda_host *host = slot->host;
    pthread_mutex_lock(&host->report_lock);
    line->number = ++slot->line_count;
    struct lambda__logged **place = &slot->lines[line->number % LAMBDA_LOG_LINES];
    free(*place);
    *place = line;
    for (struct lambda_log_subscription *each = slot->subscriptions; each != NULL; each = each->next)
        each->line(each->arg, line->number, line->time_ns, line->text, line->size);
    pthread_mutex_unlock(&host->report_lock);
}

void lambda__print(struct lambda__slot *slot, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    lambda__vprint(slot, format, arguments);
    va_end(arguments);
}

enum sluice_status lambda_host_log_subscribe(struct lambda_host *self, const char *name, lambda_log_line line,
                                             void *arg, struct lambda_log_subscription **out)
{
    pthread_mutex_lock(&self->lock);
    struct lambda__slot *slot = lambda__slot_find(self, name);
    bool known = slot != NULL && slot->present;
    pthread_mutex_unlock(&self->lock);
    if (!known)
        return SLUICE_NOT_FOUND;
    struct lambda_log_subscription *subscription = malloc(sizeof(*subscription));
    if (subscription == NULL)
        return SLUICE_MEMORY;
    pthread_mutex_lock(&self->report_lock);
    *subscription = (struct lambda_log_subscription){slot->subscriptions, slot, line, arg};
    slot->subscriptions = subscription;
    uint64_t first = slot->line_count < LAMBDA_LOG_LINES ? 1 : slot->line_count - LAMBDA_LOG_LINES + 1;
    for (uint64_t number = first; number <= slot->line_count; number++) {
        const struct lambda__logged *kept = slot->lines[number % LAMBDA_LOG_LINES];
        if (kept != NULL)
            line(arg, kept->number, kept->time_ns, kept->text, kept->size);
    }
    pthread_mutex_unlock(&self->report_lock);
    *out = subscription;
    return SLUICE_OK;
}

void lambda_log_unsubscribe(struct lambda_log_subscription *subscription)
{
    struct lambda__slot *slot = subscription->slot;
    pthread_mutex_lock(&slot->host->report_lock);
    struct lambda_log_subscription **link = &slot->subscriptions;
    while (*link != subscription)
        link = &(*link)->next;
    *link = subscription->next;
    pthread_mutex_unlock(&slot->host->report_lock);
    free(subscription);
}

/* --- Counters -------------------------------------------------------------------------------------------------------
 */

void lambda__count(struct lambda__slot *slot, const char *name, int64_t delta)
{
    size_t size = name == NULL ? 0 : strlen(name);
    if (size == 0 || size >= sizeof(slot->counters->name) || !text_utf8_valid(name, size))
        return;
    pthread_mutex_lock(&slot->host->report_lock);
    size_t i = 0;
    while (i < slot->counter_count && strcmp(slot->counters[i].name, name) != 0)
        i++;
    if (i == slot->counter_count && i < LAMBDA_COUNTERS_MAX) {
        struct lambda__counter *grown = realloc(slot->counters, (i + 1) * sizeof(*grown));
        if (grown != NULL) {
            slot->counters = grown;
            memset(&grown[i], 0, sizeof(grown[i]));
            memcpy(grown[i].name, name, size);
            slot->counter_count++;
        }
    }
    if (i < slot->counter_count)
        __builtin_add_overflow(slot->counters[i].value, delta, &slot->counters[i].value);
    pthread_mutex_unlock(&slot->host->report_lock);
}

void lambda__slot_clear(struct lambda__slot *slot)
{
    memset(&slot->statistics, 0, sizeof(slot->statistics));
    memset(&slot->recent, 0, sizeof(slot->recent));
    lambda__arrivals_free(slot);
    atomic_store(&slot->cycles, false);
    slot->last_failure[0] = '\0';
    pthread_mutex_lock(&slot->host->report_lock);
    for (size_t i = 0; i < LAMBDA_LOG_LINES; i++) {
        free(slot->lines[i]);
        slot->lines[i] = NULL;
    }
    free(slot->counters);
    slot->counters = NULL;
    slot->counter_count = 0;
    pthread_mutex_unlock(&slot->host->report_lock);
}

/* --- Status ---------------------------------------------------------------------------------------------------------
 */

static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

static json_t *counters_json(struct lambda__slot *slot)
{
    json_t *counters = json_object();
    pthread_mutex_lock(&slot->host->report_lock);
    for (size_t i = 0; i < slot->counter_count; i++)
        json_object_set_new(counters, slot->counters[i].name, json_integer(slot->counters[i].value));
    pthread_mutex_unlock(&slot->host->report_lock);
    return counters;
}

/* The feeds of a name: where they are, how many events wait, and for how long the oldest one. */
static json_t *cursors_json(const struct lambda__slot *slot, uint64_t *queued, uint64_t *lag_ns)
{
    json_t *list = json_array();
    uint64_t now = clock_realtime_ns();
    *queued = *lag_ns = 0;
    for (struct lambda_feed *feed = slot->host->feeds; feed != NULL; feed = feed->next)
        feed->passed_seen = atomic_load(&feed->passed);
    lambda__intake_drain(slot->host);
    if (slot->host->turn_first != NULL)
        lambda__worker_wake(slot->host);
    for (const struct lambda_feed *feed = slot->host->feeds; feed != NULL; feed = feed->next) {
        if (feed->slot != slot || feed->stop_seen || feed->background != 0)
            continue;
        uint64_t events = atomic_load(&feed->queued_events) + atomic_load(&feed->deferred.count);
        *queued += events;
        if (feed->oldest != NULL && now > feed->oldest->time && now - feed->oldest->time > *lag_ns)
            *lag_ns = now - feed->oldest->time;
        json_t *each = json_object();
        json_object_set_new(each, "shard", number(feed->shard));
        json_object_set_new(each, "epoch", number(feed->epoch));
        json_object_set_new(each, "revision", number(feed->durable));
        json_object_set_new(each, "handled", number(lambda__feed_cursor(feed, feed->passed_seen)));
        json_object_set_new(each, "queued", number(events));
        if (lambda__deferred_before(&feed->deferred,
                                    feed->oldest == NULL ? UINT64_MAX : lambda__event_number(feed->oldest)))
            json_object_set_new(each, "oldest_ns", json_string("0"));
        else if (feed->oldest != NULL || atomic_load(&feed->reading))
            json_object_set_new(each, "oldest_ns",
                                json_sprintf("%llu", feed->oldest == NULL ? 0ull : feed->oldest->time));
        lambda__backfill_show(feed, each);
        if (feed->behind_upto > 0) {
            json_object_set_new(each, "skipped_from", number(feed->behind_from));
            json_object_set_new(each, "skipped_to", number(feed->behind_upto));
        }
        json_array_append_new(list, each);
    }
    return list;
}

/* A feed that retention has passed, and that has not got beyond that yet; NULL none. */
static const struct lambda_feed *behind_of(const struct lambda__slot *slot)
{
    const struct lambda_feed *feed = slot->host->feeds;
    while (feed != NULL &&
           (feed->slot != slot || feed->stop_seen || !lambda__feed_behind(feed) || feed->background != 0 ||
            feed->behind_upto < feed->backfill.end)) /* a backfill reports its own gaps */
        feed = feed->next;
    return feed;
}

/* Counts the events that have been unable to go on for a while, and describes one of them. */
static uint64_t stalled_of(const struct lambda__slot *slot, char error[LAMBDA__ERROR_BYTES])
{
    uint64_t count = 0, now = clock_monotonic_ns();
    for (const struct lambda_feed *feed = slot->host->feeds; feed != NULL; feed = feed->next)
        for (const struct lambda__event *event = feed->slot == slot && !feed->stop_seen ? feed->oldest : NULL;
             event != NULL; event = event->newer)
            if (event->stalled_ns != 0 && !event->awaits_backfill && now > event->stalled_ns + LAMBDA__STALL_NS &&
                count++ == 0)
                snprintf(error, LAMBDA__ERROR_BYTES, "stalled for %llu s on shard %u, and still trying: %s",
                         (unsigned long long)((now - event->stalled_ns) / NS_PER_S), feed->shard, feed->stall);
    return count;
}

/* The version whose events wait for a node that it selects; NULL: none. */
static const struct lambda *stranded_of(const struct lambda__slot *slot)
{
    return lambda__away_stranded(slot->current) > 0  ? slot->current
           : lambda__away_stranded(slot->canary) > 0 ? slot->canary
                                                     : NULL;
}

static const char *state_name(const struct lambda__slot *slot)
{
    if (!slot->enabled)
        return "disabled";
    if (slot->upcoming != NULL || slot->current == NULL)
        return "loading";
    if (slot->current->state == LAMBDA__FAILED)
        return "failed";
    if (stranded_of(slot) != NULL)
        return "waiting";
    return behind_of(slot) != NULL ? "behind" : "active";
}

/* How one of two versions fares; NULL: it is not loaded yet. */
static json_t *trial_json(const struct lambda *lambda)
{
    char error[LAMBDA__ERROR_BYTES];
    if (lambda == NULL)
        return json_null();
    const struct lambda__trial *trial = &lambda->trial;
    json_t *out = json_object();
    json_object_set_new(out, "version", number(lambda->version));
    json_object_set_new(out, "state", json_string(lambda->state == LAMBDA__FAILED ? "failed" : "active"));
    json_object_set_new(out, "events", number(trial->events));
    json_object_set_new(out, "runs", number(trial->runs));
    json_object_set_new(out, "failures", number(trial->failures));
    json_object_set_new(out, "parked", number(trial->parked));
    json_object_set_new(out, "run_ns", number(trial->run_ns));
    json_object_set_new(out, "run_ns_max", number(trial->run_ns_max));
    snprintf(error, sizeof(error), "%s", lambda->error[0] != '\0' ? lambda->error : lambda->last_failure);
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    if (error[0] != '\0')
        json_object_set_new(out, "last_error", json_string(error));
    return out;
}

static json_t *slot_json(struct lambda__slot *slot)
{
    const struct lambda *lambda = slot->upcoming != NULL ? slot->upcoming : slot->current;
    const struct lambda_feed *behind = behind_of(slot);
    char error[LAMBDA__ERROR_BYTES] = "";
    if (lambda != NULL)
        snprintf(error, sizeof(error), "%s", lambda->error);
    if (behind != NULL)
        snprintf(
            error, sizeof(error),
            "too slow for the write rate: of revisions %llu to %llu of shard %u, it gets only those that retention "
            "still keeps. Make its runs shorter, raise --lambda-workers, or lengthen the pool's retention",
            (unsigned long long)behind->behind_from, (unsigned long long)behind->behind_upto, behind->shard);
    uint64_t stalled = stalled_of(slot, error);
    const struct lambda *stranded = stranded_of(slot);
    if (stranded != NULL)
        snprintf(error, sizeof(error), "events wait: node %u reaches no node that matches the selector \"%s\"",
                 slot->host->options.node, stranded->options.selector);
    if (lambda != NULL && lambda->overdue > 0)
        snprintf(error, sizeof(error),
                 "%u run%s past the deadline and not returned; code in this process can't be stopped%s",
                 lambda->overdue, lambda->overdue == 1 ? " is" : "s are",
                 lambda->overdue < LAMBDA__OVERDUE_MAX ? "" : ": no further event is handled until one returns");
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    uint64_t queued, lag_ns;
    json_t *cursors = cursors_json(slot, &queued, &lag_ns);
    json_t *out = json_object();
    json_object_set_new(out, "name", json_string(slot->name));
    json_object_set_new(out, "version", number(slot->wanted));
    json_object_set_new(out, "state", json_string(state_name(slot)));
    json_object_set_new(out, "error", error[0] == '\0' ? json_null() : json_string(error));
    snprintf(error, sizeof(error), "%s", slot->last_failure);
    error[lambda__tidy(error, strlen(error), true)] = '\0';
    json_object_set_new(out, "last_error", error[0] == '\0' ? json_null() : json_string(error));
    json_object_set_new(out, "events", number(slot->statistics.events));
    json_object_set_new(out, "runs", number(slot->statistics.runs));
    json_object_set_new(out, "failures", number(slot->statistics.failures));
    json_object_set_new(out, "crashes", number(slot->statistics.crashes));
    json_object_set_new(out, "parked", number(slot->statistics.parked));
    json_object_set_new(out, "effects", number(slot->statistics.effects));
    json_object_set_new(out, "refused", number(slot->statistics.refused));
    json_object_set_new(out, "denied", number(slot->statistics.denied));
    json_object_set_new(out, "skipped", number(slot->statistics.skipped));
    json_object_set_new(out, "superseded", number(slot->statistics.superseded));
    json_object_set_new(out, "throttled", number(slot->statistics.throttled));
    json_object_set_new(out, "conflicts", number(slot->statistics.conflicts));
    json_object_set_new(out, "stale_writes", number(slot->statistics.stale_writes));
    json_object_set_new(out, "resource_hits", number(slot->statistics.resource_hits));
    json_object_set_new(out, "resource_loads", number(slot->statistics.resource_loads));
    json_object_set_new(out, "resource_load_ns", number(slot->statistics.resource_load_ns));
    json_object_set_new(out, "resource_evictions", number(slot->statistics.resource_evictions));
    json_object_set_new(out, "resource_bytes", number(lambda__resources_bytes(slot)));
    json_object_set_new(out, "stalled",
                        number(stalled > lambda__away_stranded(stranded) ? stalled : lambda__away_stranded(stranded)));
    json_object_set_new(out, "queued", number(queued));
    json_object_set_new(out, "lag_ns", number(lag_ns));
    json_object_set_new(out, "run_ns", number(slot->statistics.run_ns));
    json_object_set_new(out, "overdue", number(lambda == NULL ? 0 : lambda->overdue));
    if (lambda != NULL && lambda->absent)
        json_object_set_new(out, "selected", json_false());
    else if (lambda != NULL && lambda->isolated && sandbox_warning() != NULL)
        json_object_set_new(out, "warning", json_string(sandbox_warning()));
    if (slot->arrival_count > 0) {
        json_object_set_new(out, "times", lambda__arrivals_json(slot, false));
        json_object_set_new(out, "steps", lambda__arrivals_json(slot, true));
    }
    if (slot->share > 0) {
        json_object_set_new(out, "canary", trial_json(slot->canary));
        json_object_set_new(out, "beside_canary", trial_json(slot->current));
    }
    json_object_set_new(out, "recent", lambda__recent_json(slot));
    json_object_set_new(out, "counters", counters_json(slot));
    json_object_set_new(out, "cursors", cursors);
    return out;
}

char *lambda_host_status(struct lambda_host *self, const char *name)
{
    json_t *list = json_array();
    pthread_mutex_lock(&self->lock);
    for (struct lambda__slot *slot = self->slots; slot != NULL; slot = slot->next)
        if (slot->present && (name == NULL || strcmp(name, slot->name) == 0))
            json_array_append_new(list, slot_json(slot));
    pthread_mutex_unlock(&self->lock);
    char *text = json_dumps(list, JSON_COMPACT);
    json_decref(list);
    return text;
}
