#include <stdlib.h>
#include <sys/param.h>

#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "core/base/random.h"
#include "gateway/service/inputs/monitor__.h"

#define CHECKS_MAX 64U
#define STALL_NS   (5 * NS_PER_S)
#define RELOAD_NS  (600 * NS_PER_S) /* a gateway can fail between a change and its signal */

static void on_checked(struct input_monitor *self);

static void start_queued(struct input_monitor *self)
{
    if (self->starting) /* a check can end before it returns */
        return;
    self->starting = true;
    while (self->first != NULL && self->running < CHECKS_MAX && !self->service->closing) {
        struct input_entry *entry = self->first;
        self->first = entry->next;
        if (self->first == NULL)
            self->last = &self->first;
        self->running++;
        check__start(self, entry, on_checked);
    }
    self->starting = false;
}

static void on_checked(struct input_monitor *self)
{
    self->running--;
    start_queued(self);
}

static void queue_due(struct input_monitor *self)
{
    struct input_table *table = self->table;
    const uint64_t now_ns = clock_monotonic_ns();
    pthread_mutex_lock(&table->lock);
    if (table->due_ns <= now_ns) {
        table->due_ns = UINT64_MAX;
        for (struct input_entry *entry = table->entries; entry != NULL; entry = entry->hh.next) {
            if (!entry->busy && entry->due_ns <= now_ns) {
                entry->busy = true;
                entry->due_ns = UINT64_MAX;
                entry->next = NULL;
                *self->last = entry;
                self->last = &entry->next;
            }
            table->due_ns = MIN(table->due_ns, entry->due_ns);
        }
    }
    pthread_mutex_unlock(&table->lock);
}

static void on_refreshed(void *arg, const struct sluice_answer *answer)
{
    struct input_monitor *self = arg;
    const uint64_t now_ns = clock_monotonic_ns();
    self->refreshing = false;
    if (answer->status != SLUICE_OK || self->service->closing) {
        self->disturbed_ns = now_ns;
        self->reload_ns = 0; /* the volatile pool may have lost a signal */
        return;
    }
    if (now_ns - self->refreshed_ns > STALL_NS) /* the store or this process has hung */
        self->disturbed_ns = now_ns;
    self->refreshed_ns = now_ns;
    if (self->reload_ns <= now_ns)
        self->reload_ns = now_ns + RELOAD_NS;
    survey__start_due(self);
    queue_due(self);
    start_queued(self);
}

static void on_presence(void *arg, const struct sluice_answer *answer)
{
    struct input_monitor *self = arg;
    if (answer->status == SLUICE_OK)
        input_table_refresh(self->table, &(struct inputs_caller){.client = self->service->client, .arg = self},
                            self->reload_ns <= clock_monotonic_ns(), on_refreshed);
    else
        on_refreshed(self, answer);
}

void input_monitor_tick(struct input_monitor *self)
{
    if (self->refreshing || self->service->closing || !inputs_have_pool(self->service->client) ||
        sluice__map(self->service->client)->image.phase != MAP_IMAGE_NONE)
        return;
    self->refreshing = true;
    presence__update(self, on_presence);
}

struct input_monitor *input_monitor_create(struct service *service)
{
    struct input_monitor *self = malloc(sizeof(*self));
    if (self == NULL)
        return NULL;
    *self = (struct input_monitor){.service = service,
                                   .table = service->shared->inputs,
                                   .disturbed_ns = clock_monotonic_ns(),
                                   .last = &self->first,
                                   .surveys = json_object()};
    (void)emit_u64_text(random_os(), self->id);
    if (self->surveys != NULL)
        return self;
    free(self);
    return NULL;
}

void input_monitor_destroy(struct input_monitor *self)
{
    if (self != NULL)
        json_decref(self->surveys);
    free(self);
}
