/* Runs for other nodes: an event of a shard that is led elsewhere, as a feed of its own. It takes its turn among the
 * node's own events; what comes of it is told to whoever asked, and nothing of it is sent, parked or tried again here.
 */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/slots/slots__.h"
#include "protocol/lambda/errand.h"

#define WAIT_DEADLINES 2u   /* of a run: who asked has given it up when it would begin later */
#define BACKLOG        4u   /* events that wait, for each worker: with so many this node has enough to do */
#define ERRANDS_MAX    256u /* of a lambda with a selector, whose events may have no other node to go to */

struct lambda__guest {
    struct lambda__guest *next; /* host->guests */
    lambda_guest_done done;
    void *arg;
    uint64_t until_ns;           /* it has to begin */
    struct lambda__batch *batch; /* that begins with its event, or NULL */
    uint32_t caller;             /* 0: its request has no terms */
    uint64_t return_ns;          /* see lambda__guests_return */
    struct wire_run_report report;
    struct lambda_feed feed;
};

/* Under the lock: that version, if it is in service or on trial. */
static struct lambda *find(struct lambda_host *self, const char *name, uint64_t version)
{
    const struct lambda__slot *slot = lambda__slot_find(self, name);
    struct lambda *const both[] = {slot == NULL ? NULL : slot->current, slot == NULL ? NULL : slot->canary};
    for (unsigned i = 0; i < 2; i++)
        if (both[i] != NULL && both[i]->version == version && lambda_active(both[i]) && !both[i]->absent)
            return both[i];
    return NULL;
}

/* Under the lock, for a request without terms. */
static bool is_busy(const struct lambda_host *self, const struct lambda *lambda)
{
    unsigned errands = 0;
    if (!lambda->selects)
        return lambda->ready >= BACKLOG * self->options.workers;
    for (const struct lambda__guest *guest = self->guests; guest != NULL; guest = guest->next)
        errands += guest->feed.slot == lambda->slot;
    return errands >= ERRANDS_MAX;
}

/* With OK, `out` has a reference. */
static enum sluice_status admit(struct lambda_host *self, const char *name, uint64_t version,
                                const struct wire_run_terms *terms, struct lambda **out)
{
    pthread_mutex_lock(&self->lock);
    lambda__intake_drain(self);
    struct lambda *lambda = find(self, name, version);
    enum sluice_status status = lambda == NULL || lambda->routes == NULL      ? SLUICE_NOT_FOUND
                                : terms->caller == 0 && is_busy(self, lambda) ? SLUICE_BUSY
                                                                              : SLUICE_OK;
    *out = status == SLUICE_OK ? lambda_ref(lambda) : NULL;
    pthread_mutex_unlock(&self->lock);
    return status;
}

static struct lambda__guest *guest_create(const struct lambda *lambda, uint32_t shard, uint64_t epoch, bool triggers)
{
    struct lambda__guest *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->until_ns =
        clock_monotonic_ns() +
        (lambda__sends_events(lambda) ? LAMBDA__ERRAND_WAIT_NS : WAIT_DEADLINES * lambda__deadline_ns(lambda));
    self->feed.host = lambda->host;
    self->feed.slot = lambda->slot;
    self->feed.shard = shard;
    self->feed.epoch = epoch;
    self->feed.client = author_feed(lambda->cursor, shard, epoch);
    self->feed.triggers = triggers;
    self->feed.forgetful = true;
    self->feed.guest = self;
    return self;
}

static void guest_free(struct lambda__guest *self)
{
    if (self != NULL)
        lambda__batch_unref(self->batch);
    free(self);
}

/* Under the lock. False: the leader has a better node. */
static bool accept_terms(struct lambda__guest *self, struct lambda__event *event, const struct wire_run_terms *terms)
{
    const uint64_t now = clock_monotonic_ns(), waited_ns = terms->waited_us * NS_PER_US;
    struct balance *balance = lambda__balance(event, now);
    const struct wire_run_load load = balance_report(balance, terms->caller);
    self->report = (struct wire_run_report){.load = load, .ahead = load.runs, .magic = RUN_REPORT_MAGIC};
    if (!balance_admits(balance, terms))
        return false;
    balance_guest_enter(balance, terms);
    self->caller = terms->caller;
    self->return_ns = now + balance_patience_ns(balance, event->lambda->latest && !lambda__in_background(event));
    event->routed_ns = now > waited_ns ? now - waited_ns : 1;
    return true;
}

/* Under the lock, while the lambda's load includes the guest. */
static void report_leave(struct lambda__guest *self, const struct lambda__event *event)
{
    if (self->caller == 0)
        return;
    self->report.load = balance_report(&lambda__routes_of(event)->balance, self->caller);
    balance_guest_leave(&lambda__routes_of(event)->balance, self->caller);
    self->caller = 0;
}

static void turn_away(struct lambda__guest *self, struct lambda__event *event)
{
    lambda__guest_answer(self, SLUICE_BUSY, &self->report, sizeof(self->report));
    lambda__event_free(event);
    guest_free(self);
}

static void guest_begin(struct lambda__guest *self, struct lambda__event *event, const struct wire_run_terms *terms,
                        lambda_guest_done done, void *arg)
{
    struct lambda_host *host = self->feed.host;
    self->done = done;
    self->arg = arg;
    atomic_store(&self->feed.queued_events, 1);
    atomic_store(&self->feed.queued_bytes, event->value_size);
    event->moved = terms->caller == 0 || (terms->flags & RUN_TERMS_ARRIVES) != 0;
    pthread_mutex_lock(&host->lock);
    self->feed.slot->has_peers = true;
    const bool accepted = terms->caller == 0 || accept_terms(self, event, terms);
    if (accepted) {
        self->next = host->guests;
        host->guests = self;
    }
    pthread_mutex_unlock(&host->lock);
    if (accepted)
        lambda__event_push(event);
    else
        turn_away(self, event);
}

enum sluice_status lambda_host_run(struct lambda_host *self, const char *name, uint64_t version, uint32_t shard,
                                   uint64_t epoch, const struct version *event, const struct run_origin *origin,
                                   const struct wire_run_terms *terms, lambda_guest_done done, void *arg)
{
    struct lambda *lambda;
    enum sluice_status status = admit(self, name, version, terms, &lambda);
    if (status != SLUICE_OK)
        return status;
    struct lambda__guest *guest = guest_create(lambda, shard, epoch, event->revision == 0);
    struct lambda__event *own = guest == NULL ? NULL : lambda__event_create(&guest->feed, lambda, event, origin);
    if (own != NULL)
        guest_begin(guest, own, terms, done, arg);
    else
        guest_free(guest);
    lambda_unref(lambda); /* the event has its own */
    return own != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

static struct lambda__event *event_of(struct lambda__guest *self, struct lambda *lambda,
                                      const struct errand_event *carried, struct buf *request)
{
    const struct wire_errand_event *head = &carried->head;
    const struct version version = {.key = carried->key,
                                    .key_size = head->key_size,
                                    .content_type = carried->content_type,
                                    .content_type_size = head->content_type_size,
                                    .value = head->deleted != 0 ? NULL : carried->value,
                                    .value_size = head->deleted != 0 ? 0 : head->value_size,
                                    .owner = request,
                                    .version = head->version,
                                    .revision = head->revision,
                                    .time = head->time,
                                    .object_time = head->object_time,
                                    .operation = head->operation,
                                    .flags = head->deleted != 0 ? VERSION_TOMBSTONE : 0};
    return lambda__event_create(&self->feed, lambda, &version, &head->origin);
}

/* Returns the first event, and gives the guest the batch if there are several. NULL: no memory. */
static struct lambda__event *unpack(struct lambda__guest *self, struct lambda *lambda, const struct errand *errand,
                                    struct buf *request)
{
    struct lambda__event *events[LAMBDA_BATCH_MAX];
    uint32_t count = 0;
    while (count < errand->head.count &&
           (events[count] = event_of(self, lambda, &errand->events[count], request)) != NULL)
        count++;
    bool good = count > 0 && count == errand->head.count &&
                (count == 1 || (self->batch = lambda__batch_of(events, count)) != NULL);
    for (uint32_t i = good ? 1 : 0; i < count; i++)
        lambda__event_free(events[i]);
    if (!good)
        return NULL;
    events[0]->attempts = errand->head.attempts;
    events[0]->conflicts = errand->head.conflicts;
    events[0]->timer = (errand->head.flags & ERRAND_TIMER) != 0;
    events[0]->replays = (errand->head.flags & ERRAND_REPLAY) != 0;
    return events[0];
}

enum sluice_status lambda_host_run_errand(struct lambda_host *self, uint32_t shard, struct buf *request,
                                          lambda_guest_done done, void *arg)
{
    struct errand errand;
    struct lambda *lambda;
    struct wire_run_terms terms;
    size_t size = request->size;
    if (!run_terms_take(request->data, &size, &terms) || !errand_read(&errand, request->data, size))
        return SLUICE_INVALID;
    enum sluice_status status = admit(self, errand.head.name, errand.lambda, &terms, &lambda);
    if (status != SLUICE_OK)
        return status;
    struct lambda__guest *guest = guest_create(lambda, shard, errand.epoch, (errand.head.flags & ERRAND_TRIGGER) != 0);
    struct lambda__event *own = guest == NULL ? NULL : unpack(guest, lambda, &errand, request);
    if (own != NULL)
        guest_begin(guest, own, &terms, done, arg);
    else
        guest_free(guest);
    lambda_unref(lambda);
    return own != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

struct lambda__batch *lambda__guest_batch(const struct lambda__guest *self)
{
    return lambda__batch_ref(self->batch);
}

bool lambda__guest_late(const struct lambda__guest *self, uint64_t now)
{
    return now > self->until_ns;
}

void lambda__guest_ran(struct lambda__event *event, uint32_t took_us)
{
    struct lambda__guest *self = event->item.feed->guest;
    self->report.took_us = took_us;
    report_leave(self, event);
}

void lambda__guests_return(struct lambda_host *host, uint64_t now, uint64_t *until)
{
    for (struct lambda__guest **link = &host->guests; *link != NULL;) {
        struct lambda__guest *self = *link;
        struct lambda__event *event = self->feed.oldest;
        /* Beside a free slot it waits for its key's sandbox, and must stay to be given another. */
        const bool waits = self->caller != 0 && event != NULL && event->state == LAMBDA__READY &&
                           (event->lambda->calling >= lambda__slots(event->lambda) || !event->lambda->isolated);
        if (!waits || now < self->return_ns) {
            *until = waits && self->return_ns < *until ? self->return_ns : *until;
            link = &self->next;
            continue;
        }
        *link = self->next;
        self->report.returned = 1;
        (void)lambda__balance(event, now);
        report_leave(self, event);
        lambda__ready_remove(event);
        lambda__event_remove(event);
        turn_away(self, event);
    }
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
        guest_free(guest);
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
    const size_t report_size = self->report.magic != 0 ? sizeof(self->report) : 0;
    uint64_t size = lambda__effects_lay(&event->outbox, NULL) + report_size;
    if (size > WIRE_BODY_BYTES_MAX) {
        lambda__guest_answer(self, SLUICE_TOO_LARGE, NULL, 0);
        return;
    }
    uint8_t *effects = calloc(1, size + 1);
    if (effects == NULL) {
        lambda__guest_answer(self, SLUICE_MEMORY, NULL, 0);
        return;
    }
    (void)lambda__effects_lay(&event->outbox, effects);
    memcpy(effects + size - report_size, &self->report, report_size);
    lambda__guest_answer(self, SLUICE_OK, effects, size);
    free(effects);
}

void lambda__guest_end(struct lambda_host *host, struct lambda__event *event, enum sluice_status status,
                       const char *error, bool abandoned)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__guest *self = feed->guest, **link = &host->guests;
    report_leave(self, event);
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
    guest_free(self);
    pthread_mutex_lock(&host->lock);
}
