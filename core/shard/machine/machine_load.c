/* The state machine as the store holds it: facts, read at start. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_cursors.h"
#include "core/versions/floors.h"

struct loaded_answer {
    uint8_t kind;
    uint64_t id[2];
    struct answer_fact fact;
};

/* Answers come back from the store in the order of their names; log order is restored by revision. */
struct loading {
    struct machine *self;
    struct loaded_answer *answers;
    size_t count, capacity;
    enum sluice_status status;
};

static void load_answer(struct loading *loading, const uint8_t *name, struct slice value)
{
    if (value.size != sizeof(struct answer_fact)) {
        loading->status = SLUICE_CORRUPT;
        return;
    }
    if (loading->count == loading->capacity) {
        size_t capacity = loading->capacity == 0 ? 1024 : loading->capacity * 2;
        struct loaded_answer *grown = realloc(loading->answers, capacity * sizeof(*grown));
        if (grown == NULL) {
            loading->status = SLUICE_MEMORY;
            return;
        }
        loading->answers = grown;
        loading->capacity = capacity;
    }
    struct loaded_answer *answer = &loading->answers[loading->count++];
    answer->kind = name[0];
    memcpy(answer->id, name + 1, sizeof(answer->id));
    memcpy(&answer->fact, value.data, sizeof(answer->fact));
}

static void load_session(struct loading *loading, const uint8_t *name, struct slice value)
{
    struct session_fact fact;
    uint64_t client;
    memcpy(&client, name + 1, 8);
    struct session *session = answers__session(loading->self, client);
    if (session == NULL || value.size != sizeof(fact)) {
        loading->status = session == NULL ? SLUICE_MEMORY : SLUICE_CORRUPT;
        return;
    }
    memcpy(&fact, value.data, sizeof(fact));
    session->watermark = fact.watermark;
    session->time = fact.time;
}

static void load_closed(struct loading *loading, struct slice value)
{
    const char *text = value.data;
    size_t at = 0;
    while (at < value.size && loading->status == SLUICE_OK) {
        size_t size = strnlen(text + at, value.size - at);
        loading->status = machine__closed_add(loading->self, text + at, size);
        at += size + 1;
    }
}

static void load_fact(void *arg, struct slice name, struct slice value)
{
    struct loading *loading = arg;
    const uint8_t *bytes = name.data;
    if (loading->status != SLUICE_OK || name.size == 0)
        return;
    if (machine__load_retention(loading->self, name, value, &loading->status) ||
        scopes__load(loading->self, name, value, &loading->status) ||
        machine__clock_load(loading->self, name, value, &loading->status) ||
        machine__timing_load(loading->self, name, value, &loading->status) ||
        machine__bulk_load(loading->self, name, value) ||
        machine__purge_load(loading->self, name, value, &loading->status) ||
        ledger__load(&loading->self->ledgers, name, value, &loading->status) ||
        runs__load(&loading->self->runs, name, value, &loading->status))
        return;
    if ((bytes[0] == ANSWER_OF_CLIENT || bytes[0] == ANSWER_OF_KEY) && name.size == ANSWER_NAME_BYTES) {
        load_answer(loading, bytes, value);
    } else if (bytes[0] == 'w' && name.size == 9) {
        load_session(loading, bytes, value);
    } else if (bytes[0] == 'P') {
        load_closed(loading, value);
    } else if (bytes[0] == 'B' && value.size == sizeof(loading->self->restored)) {
        memcpy(&loading->self->restored, value.data, value.size);
    } else if (bytes[0] == KEYED_CUT_FACT[0] && value.size == sizeof(loading->self->keyed_cut)) {
        memcpy(&loading->self->keyed_cut, value.data, value.size);
    } else if (bytes[0] == 'U' && value.size == sizeof(loading->self->restorable_until)) {
        memcpy(&loading->self->restorable_until, value.data, value.size);
    } else if (bytes[0] == 'E' && value.size == sizeof(loading->self->began)) {
        memcpy(&loading->self->began, value.data, value.size);
    } else if (bytes[0] == IDEMPOTENCY_FACT[0] && value.size == sizeof(loading->self->dedup)) {
        memcpy(&loading->self->dedup, value.data, value.size);
    } else if (bytes[0] == 'L' && value.size >= sizeof(uint64_t)) {
        loading->status = cursors__load(loading->self, (struct slice){bytes + 1, name.size - 1}, value);
    }
}

static int answer_order(const void *a, const void *b)
{
    const struct loaded_answer *left = a, *right = b;
    if (left->fact.revision != right->fact.revision)
        return left->fact.revision < right->fact.revision ? -1 : 1;
    return left->kind - right->kind; /* as one entry adds them */
}

static int session_order(struct session *a, struct session *b)
{
    return a->time < b->time ? -1 : a->time > b->time;
}

/* Facts come in the order of their names; sessions expire in the order of their times. */
static void order_sessions(struct machine *self)
{
    HASH_SORT(self->sessions, session_order);
    self->idlest = self->busiest = NULL;
    struct session *session, *next;
    HASH_ITER(hh, self->sessions, session, next)
    {
        answers__session_append(self, session);
    }
}

enum sluice_status machine_create(struct versions *versions, struct machine **out)
{
    struct machine *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->versions = versions;
    struct loading loading = {.self = self, .status = SLUICE_OK};
    floors_clear(versions);
    enum sluice_status status = versions_facts(versions, load_fact, &loading);
    floors_sort(versions);
    if (status == SLUICE_OK)
        status = loading.status;
    if (status == SLUICE_OK)
        status = runs__loaded(&self->runs);
    if (status == SLUICE_OK)
        status = scopes__loaded(self);
    if (loading.count > 0)
        qsort(loading.answers, loading.count, sizeof(*loading.answers), answer_order);
    for (size_t i = 0; i < loading.count && status == SLUICE_OK; i++)
        status = answers__add(self, loading.answers[i].kind, loading.answers[i].id, &loading.answers[i].fact);
    free(loading.answers);
    order_sessions(self);
    ledger__loaded(&self->ledgers);
    if (status == SLUICE_OK)
        status = idempotency__resume(self);
    if (status != SLUICE_OK) {
        machine_destroy(self);
        return status;
    }
    machine__retain(self);
    versions_set_ahead(versions, &self->ahead);
    versions_set_late(versions, self->late);
    *out = self;
    return SLUICE_OK;
}

static bool release(void *arg, int64_t *steps)
{
    struct machine *self = *(struct machine **)arg;
    if (!answer_table_release(&self->answers, steps) || !ledger__release(&self->ledgers, steps))
        return false;
    struct session *session, *next_session;
    HASH_ITER(hh, self->sessions, session, next_session)
    {
        if (--*steps < 0)
            return false;
        HASH_DEL(self->sessions, session);
        free(session);
    }
    cursors__deinit(self);
    for (size_t i = 0; i < self->closed_count; i++)
        free(self->closed[i]);
    free(self->closed);
    free(self->live);
    free(self->shared_timings);
    scopes__deinit(self);
    runs__deinit(&self->runs);
    free(self);
    return true;
}

void machine_discard(struct machine *self, struct trash *trash)
{
    if (self != NULL)
        trash_add(trash, release, (void *)&self, sizeof(struct machine *));
}

void machine_destroy(struct machine *self)
{
    machine_discard(self, NULL);
}
