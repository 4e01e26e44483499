/* A lambda's log lines and counters. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lambda/lambda__.h"

struct lambda_log_subscription {
    struct lambda_log_subscription *next;
    struct lambda__slot *slot;
    lambda_log_line line;
    void *arg;
};

/* --- Log ------------------------------------------------------------------------------------------------------------
 */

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

void lambda__print_lines(struct lambda__slot *slot, const char *format, ...)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* runs often fail together; keep their lines apart */
    char text[2 * LAMBDA__ERROR_BYTES] = "", *rest = NULL;   /* an error, and a key before it */
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    pthread_mutex_lock(&lock);
    for (const char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        lambda__print(slot, "%s", line);
    pthread_mutex_unlock(&lock);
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

/* Counters start anew with the node, so the cluster map keeps the fact that these have risen. */
void lambda__outdated(struct lambda__slot *slot, enum lambda__outdated why)
{
    if (!atomic_exchange(&slot->outputs.is_outdated, true))
        sem_post(&slot->host->watermarks_wake);
    lambda__count(slot, why == LAMBDA__WITHHELD_REVISIONS ? "withheld_revisions" : "outdated_runs", 1);
}
