#include "core/shard/machine/machine_ledger.h"

#include <utlist.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_cursors.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/trigger_stamp.h"

#define LEDGER_FACT     'j' /* followed by the client ID */
#define RECORD_FACT     'e' /* followed by the client ID and the sequence number; the value is an answer_fact */
#define CHECKPOINT_FACT 'p' /* followed by the client ID */
#define DAY_NS          (UINT64_C(86400) * 1000000000)
/* Records that one entry drops. */
#define DROPS_BY_WRITE 32u
#define DROPS_BY_SWEEP 16384u

/* The frozen value of a ledger's fact. */
struct ledger_fact {
    uint64_t watermark;
    uint64_t map_stamp; /* the highest of its commands */
    /* When the shard learnt that the feed no longer exists; 0: it has not. With RUN_TRIGGER_STAMP, the end of the day
     * of its last command. */
    uint64_t closed;
    uint64_t generation; /* the highest of its commands */
};
_Static_assert(sizeof(struct ledger_fact) == 32, "frozen layout");

struct ledger {
    uint64_t client;
    struct ledger_fact fact;
    struct answer *first, *last; /* in log order */
    uint32_t count;
    struct bytes checkpoint; /* frozen: its sender's run_stamp_recovery, then its stored form; empty: none */
    UT_hash_handle hh;
};

static uint64_t map_stamp_of(const struct wire_run *run)
{
    return run_stamp_untagged(wire_run_map_stamp(run));
}

static struct ledger *find(const struct ledgers *self, uint64_t client)
{
    struct ledger *ledger = NULL;
    HASH_FIND(hh, self->by_client, &client, sizeof(client), ledger);
    return ledger;
}

static struct ledger *find_or_add(struct ledgers *self, uint64_t client)
{
    struct ledger *ledger = find(self, client);
    if (ledger != NULL)
        return ledger;
    ledger = calloc(1, sizeof(*ledger));
    if (ledger == NULL)
        return NULL;
    ledger->client = client;
    HASH_ADD(hh, self->by_client, client, sizeof(client), ledger);
    self->opened++;
    return ledger;
}

static enum sluice_status store_ledger(struct runs_facts *facts, const struct ledger *ledger, bool keeps)
{
    return runs__facts_add(facts, LEDGER_FACT, (struct slice){&ledger->client, sizeof(ledger->client)},
                           keeps ? (struct slice){&ledger->fact, sizeof(ledger->fact)} : (struct slice){0}, false);
}

static enum sluice_status store_record(const struct machine *self, struct runs_facts *facts,
                                       const struct answer *record, bool keeps, bool fresh)
{
    if (self->answers_apart)
        return SLUICE_OK;
    return runs__facts_add(facts, RECORD_FACT, (struct slice){record->id, sizeof(record->id)},
                           keeps ? (struct slice){&record->fact, sizeof(record->fact)} : (struct slice){0}, fresh);
}

static struct answer *record_add(struct ledgers *self, const uint64_t id[2])
{
    struct ledger *ledger = find_or_add(self, id[0]);
    struct answer *record = ledger == NULL ? NULL : answer_table_add(&self->records, RECORD_FACT, id);
    if (record == NULL)
        return NULL;
    *(ledger->first != NULL ? &ledger->last->next_of_client : &ledger->first) = record;
    ledger->last = record;
    ledger->count++;
    return record;
}

static enum sluice_status drop_finished(struct machine *self, struct ledger *ledger, uint32_t most,
                                        struct runs_facts *facts)
{
    enum sluice_status status = SLUICE_OK;
    while (status == SLUICE_OK && most-- > 0 && ledger->first != NULL &&
           ledger->first->id[1] < ledger->fact.watermark) {
        struct answer *record = ledger->first;
        status = store_record(self, facts, record, false, false);
        ledger->first = record->next_of_client;
        ledger->count--;
        answer_table_remove(&self->ledgers.records, record);
    }
    return status;
}

/* A forced recovery can shorten the feed's log, so that new events get revisions below the watermark. */
static bool recovered_since(const struct ledger *ledger, const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    return run != NULL && run_stamp_recovery(map_stamp_of(run)) > run_stamp_recovery(ledger->fact.map_stamp);
}

/* An effect is never older than its origin, so this record is of a lost event that had the same revision. */
static bool is_obsolete(const struct answer *record, const struct wire_run *run)
{
    return run != NULL && run_stamp_recovery(map_stamp_of(run)) != 0 && record->fact.time < run->origin.time;
}

static void record_remove(struct ledgers *self, struct answer *record)
{
    struct ledger *ledger = find(self, record->id[0]);
    struct answer **link = &ledger->first, *before = NULL;
    for (; *link != record; link = &before->next_of_client)
        before = *link;
    *link = record->next_of_client;
    if (ledger->last == record)
        ledger->last = before;
    ledger->count--;
    answer_table_remove(&self->records, record);
}

/* ---- Checkpoints ---- */

static uint64_t checkpoint_recovery(const struct ledger *ledger)
{
    uint64_t recovery = 0;
    if (ledger->checkpoint.size >= sizeof(recovery))
        memcpy(&recovery, ledger->checkpoint.data, sizeof(recovery));
    return recovery;
}

/* One from before a forced recovery says nothing about the events after it. */
static struct run_checkpoint checkpoint_for(const struct ledger *ledger, const struct wire_run *run)
{
    if (ledger->checkpoint.size < sizeof(uint64_t) ||
        run_stamp_recovery(map_stamp_of(run)) > checkpoint_recovery(ledger))
        return (struct run_checkpoint){0};
    return run_checkpoint_read(ledger->checkpoint.data + sizeof(uint64_t), ledger->checkpoint.size - sizeof(uint64_t));
}

static bool covers(struct run_checkpoint checkpoint, uint64_t sequence, uint64_t tagged)
{
    return run_checkpoint_covers_tag(checkpoint, run_event_revision(run_sequence_event(sequence)),
                                     run_stamp_tag(tagged));
}

/* Takes the bytes. */
static enum sluice_status set_checkpoint(struct ledger *ledger, struct bytes value, struct runs_facts *facts)
{
    bytes_free(&ledger->checkpoint);
    ledger->checkpoint = value;
    return runs__facts_add(facts, CHECKPOINT_FACT, (struct slice){&ledger->client, sizeof(ledger->client)},
                           (struct slice){value.data, value.size}, false);
}

static enum sluice_status drop_covered(struct machine *self, struct ledger *ledger, struct run_checkpoint checkpoint,
                                       struct runs_facts *facts)
{
    enum sluice_status status = SLUICE_OK;
    struct answer **link = &ledger->first, *kept = NULL;
    for (uint32_t drops = 0; *link != NULL && drops < DROPS_BY_SWEEP && status == SLUICE_OK;) {
        struct answer *record = *link;
        if (record->id[1] >= ledger->fact.watermark && !covers(checkpoint, record->id[1], record->fact.digest)) {
            kept = record;
            link = &record->next_of_client;
            continue;
        }
        status = store_record(self, facts, record, false, false);
        *link = record->next_of_client;
        if (ledger->last == record)
            ledger->last = kept;
        ledger->count--;
        drops++;
        answer_table_remove(&self->ledgers.records, record);
    }
    return status;
}

static enum sluice_status prune(struct machine *self, uint64_t client, const struct wire_run *run,
                                const struct run_checkpoint *checkpoint, struct runs_facts *facts)
{
    struct ledger *ledger = find(&self->ledgers, client);
    const uint64_t recovery = run_stamp_recovery(map_stamp_of(run));
    if (ledger == NULL || ledger->first == NULL || recovery < run_stamp_recovery(ledger->fact.map_stamp) ||
        recovery < checkpoint_recovery(ledger) || checkpoint->revision < checkpoint_for(ledger, run).revision)
        return SLUICE_OK;
    struct bytes merged = {0};
    if (bytes_append(&merged, &recovery, sizeof(recovery)) != SLUICE_OK ||
        cursors__merge(checkpoint_for(ledger, run), *checkpoint, &merged) != SLUICE_OK) {
        bytes_free(&merged);
        return SLUICE_MEMORY;
    }
    const enum sluice_status status = set_checkpoint(ledger, merged, facts);
    return status != SLUICE_OK ? status : drop_covered(self, ledger, checkpoint_for(ledger, run), facts);
}

enum sluice_status ledger__prune(struct machine *self, const struct wire_run *run,
                                 const struct run_checkpoint *checkpoint, struct runs_facts *facts)
{
    const enum sluice_status status = prune(self, run->feed, run, checkpoint, facts);
    return status != SLUICE_OK ? status : prune(self, run_own_client(run->feed), run, checkpoint, facts);
}

/* ---- Effects ---- */

const struct answer_fact *ledger__find(const struct ledgers *self, const struct wire_command *command)
{
    static const struct answer_fact finished = {.status = SLUICE_OK};
    const struct ledger *ledger = find(self, command->client);
    if (ledger == NULL)
        return NULL;
    const uint64_t id[2] = {command->client, command->sequence};
    const struct answer *record = answer_table_find(&self->records, RECORD_FACT, id);
    if (record != NULL && !is_obsolete(record, wire_run_of(command)))
        return &record->fact;
    const struct wire_run *run = wire_run_of(command);
    if (ledger->checkpoint.size > 0 && run != NULL &&
        covers(checkpoint_for(ledger, run), command->sequence, wire_run_map_stamp(run)))
        return &finished;
    return command->sequence < ledger->fact.watermark && !recovered_since(ledger, command) ? &finished : NULL;
}

bool ledger__superseded(const struct ledgers *self, const struct wire_command *command)
{
    const uint64_t generation = wire_run_of(command)->generation;
    if (generation == 0 || command->kind != WIRE_COMMAND_WRITE)
        return false;
    const struct ledger *ledger = find(self, command->client);
    return ledger != NULL && generation < ledger->fact.generation && !recovered_since(ledger, command);
}

bool ledger__follows(const struct ledgers *self, const struct run_link *link)
{
    if (link == NULL || link->client == 0)
        return true;
    const uint64_t id[2] = {link->client, link->sequence};
    const struct answer *record = answer_table_find(&self->records, RECORD_FACT, id);
    return record != NULL && (link->run == 0 || link->run == (uint32_t)(record->fact.digest >> ANSWER_RUN_SHIFT));
}

uint64_t ledger__applied_at(const struct ledgers *self, uint64_t client, uint64_t sequence)
{
    const uint64_t id[2] = {client, sequence};
    const struct answer *record = answer_table_find(&self->records, RECORD_FACT, id);
    return record != NULL && record->fact.status == SLUICE_OK ? record->fact.revision : 0;
}

bool ledger__fits(const struct ledgers *self, const struct wire_command *command)
{
    if (self->records.count < LEDGER_RECORDS_MAX / 2 || (wire_run_of(command)->flags & WIRE_RUN_OLDEST) != 0)
        return true;
    const struct ledger *ledger = find(self, command->client);
    if (ledger == NULL || ledger->count < LEDGER_SHARE || self->records.count + ledger->count < LEDGER_RECORDS_MAX)
        return true;
    /* The command frees at least as much as it takes. */
    return ledger->first->id[1] < command->watermark || ledger->first->id[1] < ledger->fact.watermark;
}

enum sluice_status ledger__keep(struct machine *self, const struct wire_command *command,
                                const struct machine_outcome *outcome, struct runs_facts *facts)
{
    if (command->client == 0 || command->sequence < command->watermark)
        return SLUICE_OK;
    const uint64_t id[2] = {command->client, command->sequence};
    struct answer *obsolete = answer_table_find(&self->ledgers.records, RECORD_FACT, id);
    const bool fresh = obsolete == NULL;
    if (!fresh)
        record_remove(&self->ledgers, obsolete);
    struct answer *record = record_add(&self->ledgers, id);
    if (record == NULL)
        return SLUICE_MEMORY;
    record->fact =
        (struct answer_fact){.status = outcome->status,
                             .operation = outcome->operation,
                             .version = outcome->version,
                             .revision = outcome->revision,
                             .time = outcome->time,
                             .digest = (wire_run_of(command)->flags & WIRE_RUN_COMMITS) != 0 ? ANSWER_COMMITS : 0};
    record->fact.digest |= (uint64_t)run_stamp_tag(wire_run_map_stamp(wire_run_of(command))) << RUN_TAG_SHIFT;
    const struct run_link *link = wire_run_link(wire_run_of(command));
    if (link != NULL)
        record->fact.digest |= (uint64_t)link->own_run << ANSWER_RUN_SHIFT;
    return store_record(self, facts, record, true, fresh);
}

static enum sluice_status advance(struct machine *self, const struct wire_command *command, uint64_t client,
                                  uint64_t time, struct runs_facts *facts)
{
    struct ledger *ledger = find_or_add(&self->ledgers, client);
    if (ledger == NULL)
        return SLUICE_MEMORY;
    const struct ledger_fact before = ledger->fact;
    const uint64_t map_stamp = map_stamp_of(wire_run_of(command));
    if (command->watermark > before.watermark || recovered_since(ledger, command))
        ledger->fact.watermark = command->watermark;
    if (wire_run_of(command)->generation > before.generation || recovered_since(ledger, command))
        ledger->fact.generation = wire_run_of(command)->generation;
    if (map_stamp > before.map_stamp)
        ledger->fact.map_stamp = map_stamp;
    ledger->fact.closed = map_stamp == RUN_TRIGGER_STAMP ? time - time % DAY_NS + DAY_NS : 0;
    self->ledgers.opened += before.closed != ledger->fact.closed;
    enum sluice_status status = drop_finished(self, ledger, DROPS_BY_WRITE, facts);
    if (status == SLUICE_OK && ledger->checkpoint.size > 0 &&
        run_stamp_recovery(map_stamp) == checkpoint_recovery(ledger) &&
        checkpoint_for(ledger, wire_run_of(command)).revision <
            run_event_revision(run_sequence_event(ledger->fact.watermark)))
        status = set_checkpoint(ledger, (struct bytes){0}, facts);
    if (status == SLUICE_OK && memcmp(&before, &ledger->fact, sizeof(before)) != 0)
        status = store_ledger(facts, ledger, true);
    return status;
}

enum sluice_status ledger__advance(struct machine *self, const struct wire_command *command, uint64_t time,
                                   struct runs_facts *facts)
{
    /* The ledger of the feed's own ID also dates its fence and its outboxes. */
    const uint64_t feed = wire_run_of(command)->feed;
    enum sluice_status status = SLUICE_OK;
    if (feed != 0 && feed != command->client && command->kind != WIRE_COMMAND_CURSOR)
        status = advance(self, command, feed, time, facts);
    return status == SLUICE_OK && command->client != 0 ? advance(self, command, command->client, time, facts) : status;
}

const struct answer *ledger__records(const struct ledgers *self, uint64_t client)
{
    const struct ledger *ledger = find(self, client);
    return ledger == NULL ? NULL : ledger->first;
}

/* ---- Feeds that no longer exist ---- */

static bool outlived(const struct ledger *ledger, uint64_t now)
{
    return ledger->fact.closed != 0 && ledger->fact.closed + LEDGER_CLOSED_KEPT_NS < now;
}

/* Can the feed exist although the map with this stamp lacks it? */
static bool may_exist(const struct ledger *ledger, uint64_t map_stamp, uint64_t now)
{
    return ledger->fact.map_stamp == RUN_TRIGGER_STAMP ? !outlived(ledger, now) : ledger->fact.map_stamp > map_stamp;
}

enum sluice_status ledger__forget(struct machine *self, const struct entry *entry, const struct wire_command *command,
                                  struct runs_facts *facts)
{
    const struct wire_operation_view view = wire_operation_first(command);
    uint64_t id = 0;
    if (view.operation->key_size != sizeof(id))
        return SLUICE_OK;
    memcpy(&id, view.key, sizeof(id));
    struct ledger *ledger = find(&self->ledgers, id);
    if (ledger != NULL && may_exist(ledger, view.operation->if_version, entry->time))
        return SLUICE_OK;
    enum sluice_status status = runs__forget(&self->runs, id, facts);
    if (status != SLUICE_OK || ledger == NULL)
        return status;
    if (ledger->first == NULL && outlived(ledger, entry->time)) {
        if (ledger->checkpoint.size > 0)
            status = set_checkpoint(ledger, (struct bytes){0}, facts);
        if (status == SLUICE_OK)
            status = store_ledger(facts, ledger, false);
        HASH_DEL(self->ledgers.by_client, ledger);
        free(ledger);
        return status;
    }
    for (const struct answer *record = ledger->first; record != NULL; record = record->next_of_client)
        if (record->id[1] >= ledger->fact.watermark)
            ledger->fact.watermark = record->id[1] + 1;
    if (ledger->fact.map_stamp != RUN_TRIGGER_STAMP)
        ledger->fact.closed = entry->time;
    status = drop_finished(self, ledger, DROPS_BY_SWEEP, facts);
    return status != SLUICE_OK ? status : store_ledger(facts, ledger, true);
}

void machine_each_forgettable(const struct machine *self, uint64_t map_stamp, uint64_t now,
                              void (*each)(void *arg, uint64_t id), void *arg)
{
    for (const struct ledger *ledger = self->ledgers.by_client; ledger != NULL; ledger = ledger->hh.next)
        if (!may_exist(ledger, map_stamp, now) &&
            (ledger->fact.closed == 0 || ledger->first != NULL || outlived(ledger, now)))
            each(arg, ledger->client);
    /* A feed without a ledger is from an old release, and so older than the map. */
    uint64_t id = 0;
    for (const struct runs_feed *feed = NULL; (feed = runs__next_feed(&self->runs, feed, &id)) != NULL;)
        if (find(&self->ledgers, id) == NULL)
            each(arg, id);
}

uint64_t machine_ledgers_opened(const struct machine *self)
{
    return self->ledgers.opened;
}

/* ---- Snapshots and restarts ---- */

void ledger__each_record(const struct ledgers *self, void (*each)(void *arg, struct slice name, struct slice value),
                         void *arg)
{
    uint8_t name[ANSWER_NAME_BYTES] = {RECORD_FACT};
    for (const struct answer *record = self->records.oldest; record != NULL; record = record->newer) {
        memcpy(name + 1, record->id, sizeof(record->id));
        each(arg, (struct slice){name, sizeof(name)}, (struct slice){&record->fact, sizeof(record->fact)});
    }
}

static enum sluice_status load_value(void *to, size_t size, struct slice value)
{
    if (value.size != size)
        return SLUICE_CORRUPT;
    memcpy(to, value.data, size);
    return SLUICE_OK;
}

bool ledger__load(struct ledgers *self, struct slice name, struct slice value, enum sluice_status *status)
{
    const uint8_t *bytes = name.data;
    uint64_t id[2];
    if (bytes[0] == LEDGER_FACT && name.size == 1 + sizeof(id[0])) {
        memcpy(id, bytes + 1, sizeof(id[0]));
        struct ledger *ledger = find_or_add(self, id[0]);
        *status = ledger == NULL ? SLUICE_MEMORY : load_value(&ledger->fact, sizeof(ledger->fact), value);
        return true;
    }
    if (bytes[0] == CHECKPOINT_FACT && name.size == 1 + sizeof(id[0])) {
        memcpy(id, bytes + 1, sizeof(id[0]));
        struct ledger *ledger = find_or_add(self, id[0]);
        *status = ledger == NULL ? SLUICE_MEMORY : bytes_append(&ledger->checkpoint, value.data, value.size);
        return true;
    }
    if (bytes[0] != RECORD_FACT || name.size != 1 + sizeof(id))
        return false;
    memcpy(id, bytes + 1, sizeof(id));
    struct answer *record = record_add(self, id);
    *status = record == NULL ? SLUICE_MEMORY : load_value(&record->fact, sizeof(record->fact), value);
    return true;
}

static int log_order(const struct answer *a, const struct answer *b)
{
    return a->fact.revision < b->fact.revision ? -1 : a->fact.revision > b->fact.revision;
}

void ledger__loaded(struct ledgers *self)
{
    for (struct ledger *ledger = self->by_client; ledger != NULL; ledger = ledger->hh.next) {
        LL_SORT2(ledger->first, log_order, next_of_client);
        for (struct answer *record = ledger->first; record != NULL; record = record->next_of_client)
            ledger->last = record;
    }
}

bool ledger__release(struct ledgers *self, int64_t *steps)
{
    struct ledger *ledger = self->by_client;
    HASH_CLEAR(hh, self->by_client);
    while (ledger != NULL) {
        struct ledger *next = ledger->hh.next;
        bytes_free(&ledger->checkpoint);
        free(ledger);
        ledger = next;
    }
    return answer_table_release(&self->records, steps);
}
