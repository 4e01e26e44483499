/* Runs for other nodes: an event of a shard that is led elsewhere, as a feed of its own. It takes its turn among the
 * node's own events; what comes of it is told to whoever asked, and nothing of it is sent, parked or tried again here.
 */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/lambda__.h"

#define WAIT_DEADLINES 2u /* of a run: who asked has given it up when it would begin later */
#define BACKLOG        4u /* events that wait, for each worker: with so many this node has enough to do */

struct lambda__guest {
    struct lambda__guest *next; /* host->guests */
    lambda_guest_done done;
    void *arg;
    uint64_t until_ns; /* it has to begin */
    struct lambda_feed feed;
};

/* Under the lock: that version, if it is in service or on trial. */
static struct lambda *find(struct lambda_host *self, const char *name, uint64_t version)
{
    const struct lambda__slot *slot = lambda__slot_find(self, name);
    struct lambda *const both[] = {slot == NULL ? NULL : slot->current, slot == NULL ? NULL : slot->canary};
    for (unsigned i = 0; i < 2; i++)
        if (both[i] != NULL && both[i]->version == version && lambda_active(both[i]))
            return lambda_ref(both[i]);
    return NULL;
}

enum sluice_status lambda_host_run(struct lambda_host *self, const char *name, uint64_t version, uint32_t shard,
                                   uint64_t epoch, const struct version *event, const struct run_origin *origin,
                                   lambda_guest_done done, void *arg)
{
    struct lambda__guest *guest = calloc(1, sizeof(*guest));
    if (guest == NULL)
        return SLUICE_MEMORY;
    pthread_mutex_lock(&self->lock);
    lambda__intake_drain(self);
    struct lambda *lambda = find(self, name, version);
    bool busy = lambda != NULL && lambda->ready >= BACKLOG * self->options.workers;
    pthread_mutex_unlock(&self->lock);
    enum sluice_status status = lambda == NULL ? SLUICE_NOT_FOUND : SLUICE_BUSY;
    if (lambda == NULL || busy)
        goto fail;
    guest->done = done;
    guest->arg = arg;
    guest->until_ns = clock_monotonic_ns() + WAIT_DEADLINES * lambda__deadline_ns(lambda);
    guest->feed.host = self;
    guest->feed.slot = lambda->slot;
    guest->feed.shard = shard;
    guest->feed.epoch = epoch;
    guest->feed.client = lambda__client(name, shard, epoch);
    guest->feed.triggers = event->revision == 0;
    guest->feed.forgetful = true;
    guest->feed.guest = guest;
    status = SLUICE_MEMORY;
    struct lambda__event *own = lambda__event_create(&guest->feed, lambda, event, origin);
    if (own == NULL)
        goto fail;
    atomic_store(&guest->feed.queued_events, 1);
    atomic_store(&guest->feed.queued_bytes, event->value_size);
    pthread_mutex_lock(&self->lock);
    guest->next = self->guests;
    self->guests = guest;
    pthread_mutex_unlock(&self->lock);
    lambda__event_push(own);
    lambda_unref(lambda); /* the event has its own */
    return SLUICE_OK;

fail:
    lambda_unref(lambda);
    free(guest);
    return status;
}

bool lambda__guest_late(const struct lambda__guest *self, uint64_t now)
{
    return now > self->until_ns;
}

void lambda__guests_stop(struct lambda_host *host)
{
    for (struct lambda__guest *guest = host->guests; guest != NULL; guest = guest->next)
        atomic_store(&guest->feed.stopped, true);
}

void lambda__guests_free(struct lambda_host *host)
{
    pthread_mutex_lock(&host->lock); /* runs that were given up may return */
    for (struct lambda__guest **link = &host->guests; *link != NULL;) {
        struct lambda__guest *guest = *link;
        if (guest->feed.oldest == NULL) { /* its run was given up and has not returned */
            link = &guest->next;
            continue;
        }
        *link = guest->next;
        lambda__event_free(guest->feed.oldest);
        free(guest);
    }
    pthread_mutex_unlock(&host->lock);
}

void lambda__guest_answer(const struct lambda__guest *self, enum sluice_status status, const void *body, size_t size)
{
    if (!lambda__env_enter(self->feed.host))
        return;
    self->done(self->arg, status, body, size);
    lambda__env_leave(self->feed.host);
}

static void tell(const struct lambda__guest *self, const struct lambda__event *event, enum sluice_status status,
                 const char *error)
{
    if (status != SLUICE_OK) {
        lambda__guest_answer(self, status, error, strlen(error));
        return;
    }
    uint64_t size = lambda__effects_lay(&event->outbox, NULL);
    uint8_t *effects = calloc(1, size + 1);
    if (effects == NULL) {
        lambda__guest_answer(self, SLUICE_MEMORY, NULL, 0);
        return;
    }
    (void)lambda__effects_lay(&event->outbox, effects);
    lambda__guest_answer(self, SLUICE_OK, effects, size);
    free(effects);
}

void lambda__guest_end(struct lambda_host *host, struct lambda__event *event, enum sluice_status status,
                       const char *error, bool abandoned)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__guest *self = feed->guest, **link = &host->guests;
    if (!abandoned) {
        feed->held--;
        event->lambda->running--;
        host->held--;
        lambda__event_remove(event);
    }
    while (*link != self)
        link = &(*link)->next;
    *link = self->next;
    pthread_mutex_unlock(&host->lock);
    if (!abandoned)
        tell(self, event, status, error);
    lambda__event_free(event);
    free(self);
    pthread_mutex_lock(&host->lock);
}
