/* Decides which mirrors this gateway runs. A lease only saves bandwidth: two gateways can safely run one mirror. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/log/log.h"
#include "core/base/random.h"
#include "gateway/mirror/mirror__.h"

#define LEASE_NS    (4 * NS_PER_S)
#define CONNECT_NS  (3 * NS_PER_S)
#define STEP_NS     (5 * NS_PER_S) /* for the listing and for each lease: either may wait for slow disks */
#define TURN_MS_MAX 60000u

static void runner_free(struct runner *runner)
{
    pthread_mutex_destroy(&runner->lock);
    json_decref(runner->end.document);
    free(runner);
}

static struct runner *runner_start(const struct local_store *store, const struct map_mirror *end)
{
    struct runner *runner = calloc(1, sizeof(*runner));
    if (runner == NULL)
        return NULL;
    runner->store = (struct local_store){
        .options = store->options, .value_bytes_max = store->value_bytes_max, .stop = &runner->stop};
    runner->end = *end;
    runner->end.document = json_deep_copy(end->document);
    pthread_mutex_init(&runner->lock, NULL);
    if (runner->end.document == NULL || pthread_create(&runner->thread, NULL, pump__run, runner) != 0) {
        runner_free(runner);
        return NULL;
    }
    LOG_INFO("mirror", "running the mirror %s", end->name);
    return runner;
}

static void runner_join(struct runner **slot)
{
    pthread_join((*slot)->thread, NULL);
    runner_free(*slot);
    *slot = NULL;
}

/* The slot of the mirror's runner, or else a free one. NULL: there is none. */
static struct runner **slot_of(struct supervisor *self, uint64_t id)
{
    struct runner **vacant = NULL;
    for (size_t i = 0; i < MIRROR_OWN_MAX; i++) {
        if (self->runners[i] == NULL)
            vacant = &self->runners[i];
        else if (self->runners[i]->end.id == id)
            return &self->runners[i];
    }
    return vacant;
}

/* A holder renews once a turn, and on slow disks a turn takes seconds. */
static uint64_t lease_ns(const json_t *lease)
{
    return LEASE_NS + 2 * MIN(member_number(lease, "turn_ms"), TURN_MS_MAX) * NS_PER_MS;
}

static bool hold_lease(struct supervisor *self, struct local_store *store, uint64_t id, struct runner *runner)
{
    const struct sluice_object *object = NULL;
    json_auto_t *lease = status__record(self->records, id, "lease", &object);
    if (lease != NULL && strcmp(member_text(lease, "holder"), self->holder) != 0 &&
        object->time_ns + lease_ns(lease) > self->records->at_ns)
        return false;
    char error[MIRROR_WHY_BYTES] = "";
    if (runner != NULL) {
        pthread_mutex_lock(&runner->lock);
        memcpy(error, runner->error, sizeof(error));
        pthread_mutex_unlock(&runner->lock);
    }
    json_auto_t *renewed = json_pack("{s:s, s:s, s:I}", "holder", self->holder, "error", error, "turn_ms",
                                     (json_int_t)(self->turn_ns / NS_PER_MS));
    store->deadline_ns = clock_monotonic_ns() + STEP_NS;
    if (renewed != NULL && local__save(store, id, "lease", renewed, object != NULL ? object->version : 0))
        return true;
    /* Sending is what lets retention free a full disk. */
    return store->status == SLUICE_STORAGE_FULL || (runner != NULL && store->status != SLUICE_CONDITION_FAILED);
}

static void supervise(struct supervisor *self, struct local_store *store, struct map_mirror end)
{
    struct runner **slot = slot_of(self, end.id);
    if (slot == NULL || json_object_get(end.document, "remote") == NULL)
        return;
    json_incref(end.document); /* the map can change during a call */
    bool held = hold_lease(self, store, end.id, *slot);
    if (held && *slot == NULL)
        *slot = runner_start(store, &end);
    else if (!held && *slot != NULL)
        atomic_store(&(*slot)->stop, true);
    json_decref(end.document);
}

static void retire_outdated(struct supervisor *self, const struct map *map)
{
    for (size_t i = 0; i < MIRROR_OWN_MAX; i++) {
        struct runner *runner = self->runners[i];
        if (runner == NULL)
            continue;
        const struct map_mirror *end = mirror_find(map, runner->end.name);
        if (end == NULL || !json_equal(end->document, runner->end.document))
            atomic_store(&runner->stop, true);
        if (atomic_load(&runner->ended))
            runner_join(&self->runners[i]);
    }
}

void supervisor__turn(struct supervisor *self, struct local_store *store)
{
    if (self->holder[0] == '\0')
        emit_u64_text(random_os(), self->holder);
    store->deadline_ns = clock_monotonic_ns() + CONNECT_NS;
    if (!local__connect(store))
        return;
    retire_outdated(self, sluice__map(store->client));
    const uint64_t began_ns = clock_monotonic_ns();
    store->deadline_ns = began_ns + STEP_NS;
    struct sluice_answer *records = sluice__map(store->client)->mirror_count > 0 ? status__records(store) : NULL;
    if (records == NULL)
        return;
    sluice_answer_free(self->records);
    self->records = records;
    for (size_t i = 0; i < sluice__map(store->client)->mirror_count; i++)
        supervise(self, store, sluice__map(store->client)->mirrors[i]);
    self->turn_ns = clock_monotonic_ns() - began_ns;
}

void supervisor__deinit(struct supervisor *self)
{
    for (size_t i = 0; i < MIRROR_OWN_MAX; i++)
        if (self->runners[i] != NULL)
            atomic_store(&self->runners[i]->stop, true);
    for (size_t i = 0; i < MIRROR_OWN_MAX; i++)
        if (self->runners[i] != NULL)
            runner_join(&self->runners[i]);
    sluice_answer_free(self->records);
}
