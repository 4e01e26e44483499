/* An early response promises that a quorum has held the entry, that the entry is lost only if crashes leave less than a
 * quorum of those replicas with it, and that its numbers are right unless it is lost. A write that is kept counts as
 * any other in the history, so reads after its response must see it. One that is lost must be seen by nobody. */
#include "tests/sim/workloads/delivered.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"

#define RECORDS_MAX 2

struct identity {
    uint64_t index, time;
    uint32_t group, crc;
};

/* An entry that some replica has held before it was stable. */
struct held {
    UT_hash_handle hh;
    struct identity identity;
    uint64_t holders;   /* mask of nodes; frozen at the early response */
    uint64_t forgetful; /* those that crashed before they knew it to be on their disk */
    uint32_t quorum;    /* 0: there was no early response */
    uint32_t record_count;
    struct {
        uint32_t key;
        uint64_t version;
        bool created;
    } records[RECORDS_MAX];
};

static struct held *table;

static bool enabled(void)
{
    return sim.seed % 7 == 4 && !sim.memory_only;
}

void sim_delivered_draw(void)
{
    if (enabled() && sim.seed % 3 != 0)
        sim.faults.disk_ns_max = 40 * NS_PER_MS;
}

bool sim_delivered_asks(const struct sim_operation *write)
{
    return enabled() && write->kind <= SIM_DELETE && write->started % 4 != 0;
}

static struct held *held_at(const struct replica *replica, uint64_t index)
{
    const struct entry *entry = &replica->log[index & (replica->host->options.window - 1)];
    const struct identity identity = {
        .index = index, .time = entry->time, .group = replica->group, .crc = entry->body_crc};
    struct held *held = NULL;
    unsigned hash = (unsigned)(index ^ entry->time);
    HASH_FIND_BYHASHVALUE(hh, table, &identity, sizeof(identity), hash, held);
    if (held == NULL) {
        held = calloc(1, sizeof(*held));
        ASSERT(held != NULL);
        held->identity = identity;
        HASH_ADD_BYHASHVALUE(hh, table, identity, sizeof(identity), hash, held);
    }
    return held;
}

void sim_delivered_look(const struct sim_node *node, bool crashes)
{
    for (uint32_t group = 1; enabled() && group <= sim.group_count; group++) {
        const struct replica *replica = host__replica(node->host, group);
        if (replica == NULL)
            continue;
        const struct paxos *paxos = &replica->paxos;
        for (uint64_t index = paxos->stable + 1; index <= paxos->last; index++) {
            struct held *held = held_at(replica, index);
            if (held->quorum == 0)
                held->holders |= paxos_mask((uint16_t)node->id);
            if (crashes && paxos->slots[index & (paxos->options.window - 1)].sequence > paxos->sequence_durable)
                held->forgetful |= paxos_mask((uint16_t)node->id);
        }
    }
}

void sim_delivered_sent(const struct sim_node *node, const struct slice *parts, unsigned count)
{
    struct wire_header header;
    if (!enabled() || count != 2 || parts[0].size != sizeof(header))
        return;
    memcpy(&header, parts[0].data, sizeof(header));
    if (header.type != WIRE_REPLY || (header.flags & WIRE_FLAG_DELIVERED) == 0)
        return;
    const struct replica *replica = host__replica(node->host, header.shard);
    struct wire_record_view view;
    struct held *held = NULL;
    size_t offset = 0;
    while (wire_record_next(parts[1].data, parts[1].size, &offset, &view) == 1) {
        held = held_at(replica, view.record->revision);
        if (held->record_count == RECORDS_MAX || view.record->time != held->identity.time)
            sim_fail("delivered: an early response does not describe its entry");
        held->records[held->record_count].key = sim_key_number(view.key, view.record->key_size);
        held->records[held->record_count].created = (view.record->flags & WIRE_RECORD_CREATED) != 0;
        held->records[held->record_count++].version = view.record->version;
    }
    ASSERT(held != NULL);
    uint64_t voters = replica->paxos.members.voters;
    held->holders = (held->holders | paxos_mask((uint16_t)node->id)) & voters;
    held->quorum = quorum_size(paxos_mask_count(voters));
    if (paxos_mask_count(held->holders) < held->quorum)
        sim_fail("delivered: revision %llu of group %u was acknowledged before a quorum had it",
                 (unsigned long long)held->identity.index, header.shard);
    sim.totals.delivered++;
    if (random_below(&sim.random, 100) == 0)
        sim_strike(header.shard, NS_PER_MS);
}

static void check_response(const struct held *held)
{
    const struct identity *identity = &held->identity;
    const struct sim_log *log = &sim.logs[identity->group];
    if (identity->index > log->count || log->entries[identity->index - 1].time != identity->time ||
        log->entries[identity->index - 1].crc != identity->crc) {
        if (paxos_mask_count(held->holders & ~held->forgetful) >= held->quorum)
            sim_fail("delivered: revision %llu of group %u is lost, although a quorum never forgot it",
                     (unsigned long long)identity->index, identity->group);
        sim.totals.delivered_lost++;
        return;
    }
    for (uint32_t i = 0; i < held->record_count; i++) {
        const struct sim_model *model = &sim.models[held->records[i].key];
        uint64_t version = held->records[i].version;
        if (version == 0 || version > model->count || model->states[version - 1].time != identity->time ||
            held->records[i].created != (version == 1 || model->states[version - 2].version == SIM_CUT_DELETED))
            sim_fail("delivered: revision %llu of group %u did not make version %llu of key %u as its response said",
                     (unsigned long long)identity->index, identity->group, (unsigned long long)version,
                     held->records[i].key);
    }
}

/* A duplicate of a lost write's request may have been applied instead; then its outcome is merely unknown. */
static void settle_write(struct sim_operation *write)
{
    char text[SIM_TEXT_BYTES];
    const struct sim_model *model = &sim.models[write->key];
    bool deletes = write->kind == SIM_DELETE, applied = false;
    uint32_t crc = deletes ? 0 : crc32c(text, sim_text(write->value, text));
    for (size_t i = 0; i < model->count; i++) {
        if (model->states[i].crc != crc)
            continue;
        if (model->states[i].time == write->time && i + 1 == write->version)
            return;
        applied = true;
    }
    write->seen = write->deleted = false;
    write->version = 0;
    write->failed = !applied;
    if (applied)
        write->ended = 0;
}

void sim_delivered_settle(void)
{
    for (const struct held *held = table; held != NULL; held = held->hh.next)
        if (held->quorum != 0)
            check_response(held);
    for (size_t i = 0; i < sim.history_count; i++)
        if (sim.history[i].provisional)
            settle_write(&sim.history[i]);
}

void sim_delivered_free(void)
{
    struct held *held = table;
    HASH_CLEAR(hh, table);
    while (held != NULL) {
        struct held *next = held->hh.next;
        free(held);
        held = next;
    }
}
