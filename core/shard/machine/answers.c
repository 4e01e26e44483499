/* Answers that may be asked for again: exactly once, across retries and leaders. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/machine/machine__.h"

#define SESSION_NAME_BYTES 9u

/* Writes come in runs from one client, so the busiest session is usually the one. */
static inline struct session *session_find(const struct machine *self, uint64_t client)
{
    struct session *session = self->busiest;
    if (session != NULL && session->client == client)
        return session;
    HASH_FIND(hh, self->sessions, &client, sizeof(client), session);
    return session;
}

static void session_unlink(struct machine *self, struct session *session)
{
    *(session->older != NULL ? &session->older->newer : &self->idlest) = session->newer;
    *(session->newer != NULL ? &session->newer->older : &self->busiest) = session->older;
}

void answers__session_append(struct machine *self, struct session *session)
{
    session->older = self->busiest;
    session->newer = NULL;
    *(self->busiest != NULL ? &self->busiest->newer : &self->idlest) = session;
    self->busiest = session;
}

struct session *answers__session(struct machine *self, uint64_t client)
{
    struct session *session = session_find(self, client);
    if (session != NULL)
        return session;
    session = calloc(1, sizeof(*session));
    if (session == NULL)
        return NULL;
    session->client = client;
    answers__session_append(self, session);
    self->session_count++;
    HASH_ADD(hh, self->sessions, client, sizeof(client), session);
    return session;
}

static inline struct session *session_of(struct machine *self, uint64_t client)
{
    return self->busiest != NULL && self->busiest->client == client ? self->busiest : answers__session(self, client);
}

static inline enum sluice_status answer_add(struct machine *self, uint8_t kind, const uint64_t id[2],
                                            const struct answer_fact *fact)
{
    struct session *session = kind == ANSWER_OF_CLIENT ? session_of(self, id[0]) : NULL;
    struct answer *answer =
        kind == ANSWER_OF_CLIENT && session == NULL ? NULL : answer_table_add(&self->answers, kind, id);
    if (answer == NULL)
        return SLUICE_MEMORY;
    answer->fact = *fact;
    answer->session = session;
    if (session == NULL) {
        self->keyed_count++;
        return SLUICE_OK;
    }
    *(session->last != NULL ? &session->last->next_of_client : &session->first) = answer;
    session->last = answer;
    session->highest = id[1] > session->highest ? id[1] : session->highest;
    session->count++;
    self->answer_count++;
    return SLUICE_OK;
}

enum sluice_status answers__add(struct machine *self, uint8_t kind, const uint64_t id[2],
                                const struct answer_fact *fact)
{
    return answer_add(self, kind, id, fact);
}

static void answer_name(uint8_t name[ANSWER_NAME_BYTES], uint8_t kind, const uint64_t id[2])
{
    name[0] = kind;
    memcpy(name + 1, id, ANSWER_NAME_BYTES - 1);
}

static void session_name(uint8_t name[SESSION_NAME_BYTES], uint64_t client)
{
    name[0] = 'w';
    memcpy(name + 1, &client, sizeof(client));
}

/* `value` NULL: the answer is forgotten. */
static void note_answer(struct facts *facts, uint8_t kind, const uint64_t id[2], const struct answer_fact *value)
{
    uint8_t name[ANSWER_NAME_BYTES];
    answer_name(name, kind, id);
    facts__add(facts, name, sizeof(name), value, value != NULL ? sizeof(*value) : 0);
    facts->items[facts->count - 1].fresh = value != NULL; /* a request that has an answer is never applied again */
}

static void note_session(struct facts *facts, uint64_t client, const struct session_fact *value)
{
    uint8_t name[SESSION_NAME_BYTES];
    session_name(name, client);
    facts__add(facts, name, sizeof(name), value, value != NULL ? sizeof(*value) : 0);
}

/* An answer that belongs to a session is the first of that session's list. */
static inline void answer_drop(struct machine *self, struct facts *facts, struct answer *answer)
{
    struct session *session = answer->session;
    if (!self->answers_apart)
        note_answer(facts, answer->kind, answer->id, NULL);
    if (session != NULL) {
        ASSERT(session->first == answer);
        session->first = answer->next_of_client;
        if (session->first == NULL)
            session->last = NULL;
        session->count--;
        self->answer_count--;
    } else {
        self->keyed_count--;
    }
    answer_table_remove(&self->answers, answer);
}

static inline enum sluice_status answer_keep(struct machine *self, struct facts *facts, uint8_t kind,
                                             const uint64_t id[2], const struct machine_outcome *outcome,
                                             uint64_t digest)
{
    struct answer_fact *value = &facts->answers[kind == ANSWER_OF_KEY];
    *value = (struct answer_fact){.status = outcome->status,
                                  .operation = outcome->operation,
                                  .version = outcome->version,
                                  .revision = outcome->revision,
                                  .time = outcome->time,
                                  .digest = digest};
    if (!self->answers_apart)
        note_answer(facts, kind, id, value);
    return answer_add(self, kind, id, value);
}

/* Forgets what the client has confirmed; a bounded number at a time, so that no entry pays for many. */
enum sluice_status answers__advance(struct machine *self, struct facts *facts, const struct wire_command *command,
                                    uint64_t now)
{
    struct session *session = session_of(self, command->client);
    if (session == NULL)
        return SLUICE_MEMORY;
    session->time = now;
    if (session != self->busiest) {
        session_unlink(self, session);
        answers__session_append(self, session);
    }
    if (command->watermark > session->watermark)
        session->watermark = command->watermark;
    for (int i = 0; i < 12 && session->first != NULL && session->first->id[1] < session->watermark; i++)
        answer_drop(self, facts, session->first);
    if (self->answers_apart)
        return SLUICE_OK;
    facts->session = (struct session_fact){.watermark = session->watermark, .time = now};
    note_session(facts, session->client, &facts->session);
    return SLUICE_OK;
}

/* Forgets what is too old for anybody to ask for. */
void answers__expire(struct machine *self, struct facts *facts, uint64_t now)
{
    for (int i = 0;
         i < 12 && self->answers.oldest != NULL && self->answers.oldest->fact.time + MACHINE_ANSWER_KEPT_NS < now; i++)
        answer_drop(self, facts, self->answers.oldest);
    for (int i = 0; i < 4 && self->idlest != NULL && self->idlest->first == NULL &&
                    self->idlest->time + MACHINE_ANSWER_KEPT_NS < now;
         i++) {
        struct session *session = self->idlest;
        if (!self->answers_apart)
            note_session(facts, session->client, NULL);
        session_unlink(self, session);
        HASH_DEL(self->sessions, session);
        free(session);
        self->session_count--;
    }
}

void machine_each_answer(const struct machine *self, void (*each)(void *arg, struct slice name, struct slice value),
                         void *arg)
{
    uint8_t name[ANSWER_NAME_BYTES];
    if (!self->answers_apart)
        return;
    ledger__each_record(&self->ledgers, each, arg);
    for (const struct answer *answer = self->answers.oldest; answer != NULL; answer = answer->newer) {
        answer_name(name, answer->kind, answer->id);
        each(arg, (struct slice){name, ANSWER_NAME_BYTES}, (struct slice){&answer->fact, sizeof(answer->fact)});
    }
    for (const struct session *session = self->idlest; session != NULL; session = session->newer) {
        const struct session_fact fact = {.watermark = session->watermark, .time = session->time};
        session_name(name, session->client);
        each(arg, (struct slice){name, SESSION_NAME_BYTES}, (struct slice){&fact, sizeof(fact)});
    }
}

static void forget_fact(void *versions, struct slice name, struct slice value)
{
    (void)value;
    versions_forget_fact(versions, name);
}

void machine_hold_answers(struct machine *self)
{
    self->answers_apart = true;
    machine_each_answer(self, forget_fact, self->versions);
}

uint64_t machine_answer_bytes(const struct machine *self)
{
    return (self->answers.count + self->ledgers.records.count) * sizeof(struct answer) +
           self->session_count * sizeof(struct session);
}

static void outcome_from_answer(const struct answer_fact *answer, struct machine_outcome *outcome)
{
    outcome->status = (enum sluice_status)answer->status;
    outcome->operation = answer->operation;
    outcome->version = answer->version;
    outcome->revision = answer->revision;
    outcome->time = answer->time;
    outcome->replayed = true;
    outcome->detail = sluice_status_text(outcome->status);
}

void answers__keyed_outcome(const struct answer_fact *answer, const struct wire_command *command,
                            struct machine_outcome *outcome)
{
    outcome_from_answer(answer, outcome);
    if (answer->digest != command->request_digest) {
        outcome->status = SLUICE_IDEMPOTENCY_MISMATCH;
        outcome->replayed = false;
        outcome->detail =
            "this Idempotency-Key was used for a request with another body, conditions or query; use a new key";
    }
}

/* Was this very request answered before? Fills the outcome then. */
bool answers__replay(const struct machine *self, const struct wire_command *command, struct machine_outcome *outcome)
{
    uint64_t id[2] = {command->client, command->sequence};
    const struct answer_fact *recorded = ledger__find(&self->ledgers, command);
    if (recorded != NULL) {
        outcome_from_answer(recorded, outcome);
        return true;
    }
    if (command->client != 0) {
        const struct session *session = session_find(self, command->client);
        const struct answer *answer = session == NULL || command->sequence > session->highest
                                          ? NULL
                                          : answer_table_find(&self->answers, ANSWER_OF_CLIENT, id);
        if (answer != NULL) {
            outcome_from_answer(&answer->fact, outcome);
            return true;
        }
        if (session != NULL && command->sequence < session->watermark) {
            /* Anybody may send a committed run's effects, and needs to know only that they are done with. */
            outcome->replayed = wire_run_of(command) != NULL;
            outcome->status = outcome->replayed ? SLUICE_OK : SLUICE_OUTCOME_UNKNOWN;
            outcome->detail =
                "the client has already acknowledged the response to this request; it was not applied again";
            return true;
        }
    }
    if (!answers__keyed(command))
        return false;
    memcpy(id, command->idempotency, sizeof(id));
    const struct answer *answer = answer_table_find(&self->answers, ANSWER_OF_KEY, id);
    if (answer == NULL)
        return false;
    answers__keyed_outcome(&answer->fact, command, outcome);
    return true;
}

bool machine_answered(const struct machine *self, const struct wire_command *command)
{
    struct machine_outcome outcome;
    return answers__replay(self, command, &outcome) || idempotency__replay(self, command, &outcome) == SLUICE_OK;
}

/* Kept out before the shard is full, and refuses everybody. What the writer confirms makes room a little at a time. */
bool machine_crowded(const struct machine *self, const struct wire_command *command)
{
    if (command->client == 0 || self->answer_count < MACHINE_ANSWERS_MAX / 4 * 3 || wire_command_in_ledger(command))
        return false;
    const struct session *session = session_find(self, command->client);
    if (session == NULL || session->count < MACHINE_ANSWERS_CROWD)
        return false;
    uint64_t first = session->first->id[1];
    return first >= command->watermark && first >= session->watermark && !machine_answered(self, command);
}

bool answers__full(const struct machine *self, const struct wire_command *command)
{
    return (command->client != 0 &&
            (self->answer_count >= MACHINE_ANSWERS_MAX || self->session_count >= MACHINE_SESSIONS_MAX) &&
            !wire_command_in_ledger(command)) ||
           (answers__keyed(command) && self->dedup.time == 0 && self->keyed_count >= MACHINE_IDEMPOTENCY_MAX);
}

static bool is_tentative(const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    return wire_operation_next(command, &offset, &view) && (view.operation->flags & WIRE_TENTATIVE) != 0;
}

enum sluice_status answers__keep(struct machine *self, const struct wire_command *command, struct facts *facts,
                                 const struct machine_outcome *outcome)
{
    /* What the client will send again elsewhere or later under the same name must not be answered from memory. */
    if (outcome->status == SLUICE_STALE_MAP || outcome->status == SLUICE_BUSY || outcome->status == SLUICE_DEADLINE ||
        outcome->status == SLUICE_IDEMPOTENCY_MISMATCH)
        return SLUICE_OK;
    if (wire_command_in_ledger(command))
        return ledger__keep(self, command, outcome, &facts->runs);
    uint64_t id[2] = {command->client, command->sequence};
    enum sluice_status status = SLUICE_OK;
    if (command->client != 0) {
        const struct wire_run *run = wire_run_of(command);
        bool commits = run != NULL && (run->flags & WIRE_RUN_COMMITS) != 0;
        status = answer_keep(self, facts, ANSWER_OF_CLIENT, id, outcome, commits ? ANSWER_COMMITS : 0);
    }
    if (outcome->status != SLUICE_OK && is_tentative(command))
        return status;
    if (status == SLUICE_OK && answers__keyed(command) && self->dedup.time != 0) {
        status = idempotency__keep(self, command, outcome);
    } else if (status == SLUICE_OK && answers__keyed(command)) {
        memcpy(id, command->idempotency, sizeof(id));
        status = answer_keep(self, facts, ANSWER_OF_KEY, id, outcome, command->request_digest);
    }
    return status;
}
