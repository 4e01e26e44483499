/* Snapshots, at the receiver: entries are taken into the versions where nobody reads them yet; the facts are held until
 * all are there; then one atomic step makes both what this replica holds, the state machine is read anew, and consensus
 * is told. A break, or a crash, before that costs what was not on the disk; after it there is nothing to go on with.
 *
 * Only a follower takes one: it comes from a leader that is alive, and whoever stands for election meanwhile follows
 * that leader again or leads itself, and then needs none. All of it happens within the call that brings the last part,
 * so that consensus can't have another role by the time it is told. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/background.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/corruption/placeholder.h"
#include "core/versions/dedup/dedup.h"
#include "core/versions/replication/survivors.h"
#include "core/versions/usage/space.h"
#include "protocol/map/generation.h"

#define COMPARE_KEYS  512u /* of one page of survivors, in one round */
#define PREPARE_STEPS 64u  /* versions that are copied between two looks at the clock */

static uint64_t position_of(const struct replica *self)
{
    uint64_t applied = versions_applied(self->versions, NULL);
    return self->install.begun && self->install.position > applied ? self->install.position : applied;
}

static void send_ack(struct replica *self, uint16_t to, struct peer_snapshot_ack ack)
{
    struct peer_header header = {.kind = PEER_SNAPSHOT_ACK, .group = self->group};
    struct slice parts[2] = {[1] = {&ack, sizeof(ack)}};
    ack.epoch = self->epoch;
    ack.position = position_of(self);
    peers__send(self->host, to, &header, parts, 2);
}

static void acknowledge(struct replica *self, uint16_t to, uint64_t id, enum sluice_status status,
                        enum peer_snapshot_state state)
{
    uint64_t facts = id == self->install.id ? self->install.facts.size : 0;
    send_ack(self, to, (struct peer_snapshot_ack){.id = id, .facts = facts, .status = status, .state = state});
}

void install__drop(struct replica *self)
{
    bytes_free(&self->install.facts);
    self->install.facts = (struct bytes){0};
    self->install.begun = self->install.flushed = false;
    self->install.owed = 0;
    self->install.id = self->install.position = self->install.alone = 0;
}

/* Uses what is left of the round's time. */
static enum sluice_status prepare(struct replica *self, bool anew)
{
    struct host *host = self->host;
    uint32_t most = host->options.scan_keys_max, steps = most < PREPARE_STEPS ? most : PREPARE_STEPS;
    enum sluice_status status = versions_ingest_prepare(self->versions, anew, steps);
    for (uint32_t done = steps;
         status == SLUICE_AGAIN && done < most && host__now(host) < host__turn(host) + HOST__PAGE_NS; done += steps)
        status = versions_ingest_prepare(self->versions, false, steps);
    return status;
}

/* `alone`: see ask in snapshot.c. AGAIN: the versions are not prepared yet. */
static enum sluice_status begin(struct replica *self, uint64_t alone)
{
    uint64_t position = 0;
    bool anew = alone != 0 && alone != self->install.alone;
    enum sluice_status status =
        versions_ingest_generation(self->versions, (uint32_t)generation_of(self->host->options.pairs.incarnation));
    if (status == SLUICE_OK)
        status = prepare(self, anew);
    if (status == SLUICE_AGAIN) {
        self->install.begun = false;
        self->install.alone = alone;
    }
    if (status == SLUICE_OK)
        status = versions_ingest_begin(self->versions, false, &position);
    if (status != SLUICE_OK)
        return status;
    if (!self->install.begun || anew || position > self->install.position)
        self->install.position = position;
    self->install.begun = true;
    self->install.alone = alone;
    return SLUICE_OK;
}

/* The versions that the entry made, by the numbers that came with it. */
static enum sluice_status versions_of(const struct entry *entry, const uint8_t *numbers, uint32_t count,
                                      struct version **out, uint32_t *made_count)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view;
    size_t offset = 0;
    *out = NULL;
    *made_count = 0;
    if (count == 0)
        return SLUICE_OK;
    if (entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        !machine_makes_versions(command) || command->operation_count != count ||
        (command->kind == WIRE_COMMAND_RESTORE && wire_restore_read(command, &why) != SLUICE_OK))
        return SLUICE_INVALID;
    struct version *made = calloc(count, sizeof(*made));
    if (made == NULL)
        return SLUICE_MEMORY;
    for (uint32_t i = 0; i < count && wire_operation_next(command, &offset, &view); i++) {
        uint64_t number;
        memcpy(&number, numbers + i * sizeof(number), sizeof(number));
        if (number == 0)
            continue;
        made[*made_count] = command->kind == WIRE_COMMAND_RESTORE
                                ? machine_version_restored(&view, entry, i)
                                : machine_version(&view, entry, i, peer_made_version(number));
        if (view.operation->kind != WIRE_PATCH && (peer_made_flags(number) & PEER_MADE_BACKDATED) != 0)
            made[*made_count].flags = (made[*made_count].flags & ~VERSION_TOMBSTONE) | VERSION_BACKDATED;
        made[*made_count].flags |=
            peer_made_flags(number) & (VERSION_IN_ORDER | VERSION_TIED | VERSION_CORRECTED | VERSION_IMPORTED);
        made[(*made_count)++].flags |= peer_made_flags(number) & (VERSION_LATE | VERSION_OBJECT_TIME | VERSION_AHEAD);
    }
    *out = made;
    return SLUICE_OK;
}

static enum sluice_status take_entry(struct versions *versions, const struct entry *entry, const uint8_t *numbers,
                                     uint32_t count)
{
    bool kept[WIRE_OPERATIONS_MAX], lost = false;
    for (uint32_t i = 0; i < count && i < WIRE_OPERATIONS_MAX; i++) {
        uint64_t number;
        memcpy(&number, numbers + i * sizeof(number), sizeof(number));
        kept[i] = number != 0;
        lost = lost || (peer_made_flags(number) & PEER_MADE_LOST) != 0;
    }
    if (lost)
        return placeholder_ingest(versions, entry, kept, count);
    struct version *made = NULL;
    uint32_t made_count = 0;
    enum sluice_status status = versions_of(entry, numbers, count, &made, &made_count);
    if (status == SLUICE_OK)
        status = versions_ingest_entry(versions, entry, made, made_count);
    free(made);
    return status;
}

/* The deduplication records with which a chunk of entries begins. */
static enum sluice_status take_records(struct versions *versions, const struct peer_snapshot *snapshot,
                                       const uint8_t *data, size_t size)
{
    if (snapshot->facts_size == 0)
        return SLUICE_OK;
    uint64_t count = snapshot->facts_size / sizeof(struct dedup_record), before = snapshot->first - 1;
    if (snapshot->facts_size > size || snapshot->facts_size % sizeof(struct dedup_record) != 0)
        return SLUICE_INVALID;
    struct dedup_record *records = malloc(snapshot->facts_size); /* the message may not be aligned */
    if (records == NULL)
        return SLUICE_MEMORY;
    memcpy(records, data, snapshot->facts_size);
    enum sluice_status status = SLUICE_OK;
    for (uint64_t i = 0; i < count; i++) {
        if (records[i].revision <= before || records[i].revision > snapshot->upto ||
            !sluice_status_known(records[i].status))
            status = SLUICE_INVALID;
        before = records[i].revision;
    }
    if (status == SLUICE_OK)
        status = dedup_ingest(versions, records, (uint32_t)count);
    free(records);
    return status;
}

enum sluice_status install__take_entries(struct versions *versions, uint32_t group, uint64_t epoch, uint64_t *position,
                                         const struct peer_snapshot *snapshot, const uint8_t *data, size_t size)
{
    size_t offset = snapshot->facts_size;
    uint64_t before = snapshot->first - 1;
    enum sluice_status status = take_records(versions, snapshot, data, size);
    for (uint32_t i = 0; i < snapshot->count && status == SLUICE_OK; i++) {
        struct entry entry = {0};
        const uint8_t *numbers = NULL;
        uint32_t count = 0;
        status = peer_snapshot_entry(data, size, &offset, &entry);
        if (status != SLUICE_OK)
            return status;
        status = peer_snapshot_numbers(data, size, &offset, &numbers, &count);
        if (status == SLUICE_OK &&
            (entry.group != group || entry.epoch != epoch || entry.index <= before || entry.index > snapshot->upto))
            status = SLUICE_INVALID;
        if (status == SLUICE_OK && entry.index > MAX(*position, versions_applied(versions, NULL))) {
            status = take_entry(versions, &entry, numbers, count);
            if (status == SLUICE_OK)
                *position = entry.index;
        }
        before = entry.index;
        buf_unref(entry.body);
    }
    if (status == SLUICE_OK && offset != size)
        status = SLUICE_INVALID;
    if (status == SLUICE_OK && snapshot->upto > *position)
        *position = snapshot->upto;
    return status;
}

enum sluice_status install__take_facts(struct bytes *facts, const struct peer_snapshot *snapshot, const uint8_t *data,
                                       size_t size)
{
    size_t offset = 0;
    for (uint32_t i = 0; i < snapshot->count; i++) {
        struct slice name, value;
        enum sluice_status status = peer_snapshot_fact(data, size, &offset, &name, &value);
        if (status != SLUICE_OK)
            return status;
    }
    if (offset != size)
        return SLUICE_INVALID;
    if (snapshot->first < facts->size)
        return SLUICE_OK; /* it came twice */
    return bytes_append(facts, data, size);
}

enum sluice_status install__read_facts(const struct bytes *bytes, struct versions_fact **out, uint64_t *out_count,
                                       struct paxos_members *members)
{
    struct versions_fact *facts = NULL;
    uint64_t count = 0, capacity = 0;
    size_t offset = 0;
    enum sluice_status status = SLUICE_OK;
    *members = (struct paxos_members){0};
    while (status == SLUICE_OK && offset < bytes->size) {
        if (count == capacity) {
            capacity = capacity == 0 ? 256 : 2 * capacity;
            struct versions_fact *grown = reallocarray(facts, capacity, sizeof(*facts));
            if (grown == NULL) {
                status = SLUICE_MEMORY;
                break;
            }
            facts = grown;
        }
        struct versions_fact *fact = &facts[count++];
        status = peer_snapshot_fact(bytes->data, bytes->size, &offset, &fact->name, &fact->value);
        if (status == SLUICE_OK && replica__is_members_fact(fact->name)) {
            status = fact->value.size == sizeof(*members) ? SLUICE_OK : SLUICE_INVALID;
            if (status == SLUICE_OK)
                memcpy(members, fact->value.data, sizeof(*members));
        }
    }
    if (status == SLUICE_OK && members->voters == 0)
        status = SLUICE_INVALID;
    if (status != SLUICE_OK) {
        free(facts);
        return status;
    }
    *out = facts;
    *out_count = count;
    return SLUICE_OK;
}

/* The versions are others by now: what was made of them is made anew, and consensus builds on them. */
static enum sluice_status take_over(struct replica *self, const struct paxos_snapshot *snapshot)
{
    struct host *host = self->host;
    struct paxos_event event = {.type = PAXOS_EVENT_INSTALLED, .snapshot = snapshot};
    if (self->machine != NULL) {
        struct machine *fresh = NULL;
        enum sluice_status status = machine_create(self->versions, &fresh);
        if (status != SLUICE_OK)
            return status;
        if (self->memory_only)
            machine_hold_answers(fresh);
        machine_discard(self->machine, &host->trash);
        self->machine = fresh;
        retain__count_anew(self);
    }
    self->members_map = 0;
    enum sluice_status read = replica__load_facts(self);
    if (read != SLUICE_OK)
        return read;
    self->compacted = versions_gaps(self->versions);
    hlc_merge(&host->clock, snapshot->time);
    replica__forget_until(self, snapshot->index);
    replica__step(self, &event, NULL, NULL);
    if (host->env.installed != NULL)
        host->env.installed(host->env.arg, self->group, self->epoch);
    host->figures.snapshots_installed++;
    LOG_INFO("shard", "group=%u a snapshot up to revision %llu is installed", self->group,
             (unsigned long long)snapshot->index);
    return SLUICE_OK;
}

/* The last step waits until the store has flushed everything before it. So that it does not wait for long, the store is
 * asked to begin, and the step is taken when the sender asks again. */
static bool flushed_before(struct replica *self)
{
    if (self->memory_only || self->host->options.store == NULL || self->install.flushed)
        return true;
    self->install.flushed = true;
    store_flush(self->host->options.store);
    return false;
}

static enum sluice_status finish(struct replica *self, const struct peer_snapshot *end)
{
    struct versions_fact *facts = NULL;
    uint64_t count = 0;
    struct paxos_snapshot snapshot = {.index = end->upto, .time = end->time, .opened = end->opened};
    enum sluice_status status = install__read_facts(&self->install.facts, &facts, &count, &snapshot.members);
    if (status != SLUICE_OK)
        return status;
    status = versions_ingest_finish(self->versions, end->upto, end->time, facts, count);
    free(facts);
    if (status != SLUICE_OK)
        return status;
    install__drop(self);
    status = take_over(self, &snapshot);
    if (status != SLUICE_OK)
        self->host->env.fatal(self->host->env.arg, status, "the state of a snapshot could not be read");
    return SLUICE_OK;
}

/* What the message says to do, once it is known to follow what is held. */
static enum sluice_status take(struct replica *self, const struct peer_snapshot *snapshot, const uint8_t *data,
                               size_t size)
{
    switch (snapshot->type) {
    case PEER_SNAPSHOT_ENTRIES:
        return install__take_entries(self->versions, self->group, self->epoch, &self->install.position, snapshot, data,
                                     size);
    case PEER_SNAPSHOT_FACTS:
        return install__take_facts(&self->install.facts, snapshot, data, size);
    case PEER_SNAPSHOT_FINISH:
        return snapshot->upto <= versions_applied(self->versions, NULL) ? SLUICE_OK : finish(self, snapshot);
    default:
        return SLUICE_OK;
    }
}

static bool follows(const struct replica *self, const struct peer_snapshot *snapshot)
{
    uint64_t position = position_of(self);
    size_t facts = self->install.facts.size;
    switch (snapshot->type) {
    case PEER_SNAPSHOT_ENTRIES:
        return snapshot->first <= position + 1;
    case PEER_SNAPSHOT_SURVIVORS:
        return snapshot->upto <= position;
    case PEER_SNAPSHOT_FACTS:
        return snapshot->upto <= position && snapshot->first <= facts;
    case PEER_SNAPSHOT_FINISH:
        return snapshot->upto <= versions_applied(self->versions, NULL) ||
               (snapshot->upto == position && facts == snapshot->facts_size);
    default:
        return true;
    }
}

/* True: the message was a page of survivors, or a FINISH that lacks some, and has got its response. */
static bool take_survivors(struct replica *self, uint16_t from, const struct peer_snapshot *snapshot, struct slice page)
{
    struct peer_snapshot_ack ack = {.id = snapshot->id, .facts = snapshot->count, .state = PEER_SNAPSHOT_LIST_LOST};
    if (snapshot->type == PEER_SNAPSHOT_SURVIVORS) {
        uint32_t most = self->host->options.scan_keys_max;
        enum sluice_status status =
            survivors_take(self->versions, snapshot->first, page, most < COMPARE_KEYS ? most : COMPARE_KEYS);
        if (status == SLUICE_OK)
            ack.state = survivors_complete(self->versions, snapshot->first) ? PEER_SNAPSHOT_LIST_TAKEN
                                                                            : PEER_SNAPSHOT_PAGE_TAKEN;
        else if (status == SLUICE_AGAIN)
            ack.state = PEER_SNAPSHOT_PAGE_AGAIN;
        else if (status != SLUICE_CONFLICT)
            ack.status = status;
    } else if (snapshot->type != PEER_SNAPSHOT_FINISH || snapshot->first == 0 ||
               survivors_complete(self->versions, snapshot->first)) {
        return false;
    }
    send_ack(self, from, ack);
    return true;
}

static void take_rules(struct replica *self, const struct peer_snapshot *snapshot, const uint8_t *data)
{
    struct versions_retention retention;
    memcpy(&retention, data, sizeof(retention));
    if (self->install.begun && snapshot->id == self->install.id)
        versions_ingest_retain(self->versions, retention);
}

void install__message(struct replica *self, uint16_t from, const void *data, size_t size)
{
    struct peer_snapshot snapshot;
    enum sluice_status status = peer_snapshot_read(data, size, &snapshot);
    if (status != SLUICE_OK) {
        LOG_WARN("shard", "group=%u node %u sent a part of a snapshot that is malformed", self->group, from);
        return;
    }
    /* Who led before may have applied less than what the present leader's part goes by. */
    if (snapshot.epoch != self->epoch || self->paxos.role != PAXOS_FOLLOWER || self->paxos.leader != from)
        return;
    if (snapshot.type == PEER_SNAPSHOT_RULES) {
        take_rules(self, &snapshot, (const uint8_t *)data + sizeof(snapshot));
        return;
    }
    if (disk__declines_snapshot(self, &snapshot, size))
        return;
    uint64_t applied = versions_applied(self->versions, NULL);
    bool over = snapshot.type == PEER_SNAPSHOT_FINISH && snapshot.upto <= applied;
    if (snapshot.type != PEER_SNAPSHOT_BEGIN && !self->install.begun && !over)
        return; /* a former process of this node was asked whether what it held counts */
    const bool owed = self->install.owed != 0;
    self->install.owed = 0; /* the answer to this message stands for it */
    self->installing = snapshot.end > applied ? snapshot.end : 0;
    self->installing_ns = host__now(self->host);
    if (snapshot.id != self->install.id) {
        self->install.id = snapshot.id; /* facts are as of another end; entries are entries */
        self->install.facts.size = 0;
        self->install.flushed = false;
    }
    if (snapshot.type == PEER_SNAPSHOT_BEGIN) {
        status = begin(self, snapshot.first);
        self->install.asker = status == SLUICE_AGAIN ? from : 0;
        self->install.asked = snapshot;
        self->install.asked_at = applied;
    }
    if (status == SLUICE_AGAIN) {
        host__busy(self);
        return;
    }
    if (status == SLUICE_OK && !follows(self, &snapshot)) {
        acknowledge(self, from, snapshot.id, SLUICE_OK, PEER_SNAPSHOT_BEHIND);
        return;
    }
    if (status == SLUICE_OK && !over &&
        take_survivors(self, from, &snapshot,
                       (struct slice){(const uint8_t *)data + sizeof(snapshot), size - sizeof(snapshot)}))
        return;
    /* The store becomes durable independently of the write-ahead log. If it got ahead of the record of the placement, a
     * restart would take this replica for one of an earlier placement and erase what it has acknowledged. */
    if (status == SLUICE_OK && snapshot.type == PEER_SNAPSHOT_FINISH && snapshot.upto > applied &&
        (!flushed_before(self) || self->placement_ticket != 0)) {
        acknowledge(self, from, snapshot.id, SLUICE_OK, PEER_SNAPSHOT_GOING);
        return;
    }
    if (status == SLUICE_OK)
        status = take(self, &snapshot, (const uint8_t *)data + sizeof(snapshot), size - sizeof(snapshot));
    if (status == SLUICE_CONFLICT) {
        /* The log has gone on past what was taken in: begin again from there. */
        install__drop(self);
        return;
    }
    if (status != SLUICE_OK)
        LOG_WARN("shard", "group=%u cannot install part of node %u's snapshot, revisions %llu to %llu: %s", self->group,
                 from, (unsigned long long)snapshot.first, (unsigned long long)snapshot.upto,
                 sluice_status_text(status));
    /* Without the acknowledgement the sender pauses, and the reactor need not wait for the store. */
    if (status == SLUICE_OK && (snapshot.type == PEER_SNAPSHOT_ENTRIES || owed) &&
        snapshot.type != PEER_SNAPSHOT_FINISH && versions_ingest_crowded(self->versions)) {
        self->install.owed = from;
        host__busy(self);
        return;
    }
    acknowledge(self, from, snapshot.id, status,
                snapshot.type == PEER_SNAPSHOT_FINISH ? PEER_SNAPSHOT_INSTALLED : PEER_SNAPSHOT_GOING);
}

static void resume_begin(struct replica *self)
{
    const struct peer_snapshot asked = self->install.asked;
    uint16_t from = self->install.asker;
    /* An entry that was applied meanwhile has undone the work, and shows that the log still reaches this replica. */
    bool fed = versions_applied(self->versions, NULL) != self->install.asked_at;
    enum sluice_status status = fed ? SLUICE_CONFLICT : prepare(self, false);
    if (status == SLUICE_AGAIN)
        return;
    self->install.asker = 0;
    if (status == SLUICE_OK) /* else the sender asks again */
        install__message(self, from, &asked, sizeof(asked));
}

void install__pump(struct replica *self)
{
    if (self->install.asker != 0)
        resume_begin(self);
    if (self->install.owed == 0 || versions_ingest_crowded(self->versions))
        return;
    acknowledge(self, self->install.owed, self->install.id, SLUICE_OK, PEER_SNAPSHOT_GOING);
    self->install.owed = 0;
}
