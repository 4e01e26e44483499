#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/background.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_prefetch.h"
#include "core/shard/read/read__.h"
#include "core/shard/replication/lookahead.h"
#include "core/shard/replication/replication__.h"
#include "core/shard/survey.h"
#include "core/shard/write/quota.h"
#include "core/shard/write/write__.h"
#include "core/versions/replication/trimmed_log.h"
#include "protocol/lambda/run_request.h"

#define CAUGHT_UP_EVERY_NS (100 * NS_PER_MS)
#define BUSY_TICK_NS       (5 * NS_PER_MS) /* a leader with work is ticked at least so often */

static struct entry *slot(struct replica *self, uint64_t index)
{
    return &self->log[index & (self->host->options.window - 1)];
}

static struct host__pending *pending_slot(struct replica *self, uint64_t index)
{
    return &self->pending[index & (self->host->options.window - 1)];
}

enum sluice_status replica__entry(struct replica *self, uint64_t index, struct entry *out)
{
    if (index <= versions_applied(self->versions, NULL))
        return trim_untrimmed_entry(self->versions, index, out);
    const struct entry *held = slot(self, index);
    if (held->index != index)
        return SLUICE_NOT_FOUND;
    *out = *held;
    if (out->body != NULL)
        buf_ref(out->body);
    return SLUICE_OK;
}

static uint32_t body_size(const struct entry *entry)
{
    return entry->body == NULL ? 0 : entry->body->size;
}

static inline void place(struct replica *self, uint64_t index, struct entry *entry)
{
    struct entry *held = slot(self, index);
    if (held->body != NULL) {
        host__load_drop(self, held->body->size);
        buf_unref(held->body);
    }
    *held = *entry;
    host__load_add(self, body_size(held));
    entry->body = NULL;
}

/* A value file costs a second sync, and saves a second write. That pays where retention lets a stream run for ever. */
static void persist_entry(struct replica *self, uint64_t index, uint64_t sequence)
{
    const struct wal_record record = {.type = WAL_ENTRY,
                                      .group = self->group,
                                      .epoch = self->epoch,
                                      .ballot = slot(self, index)->ballot,
                                      .entry = *slot(self, index),
                                      .one_sync = !retain__has_limits(self)};
    enum sluice_status status = self->host->env.persist(self->host->env.arg, &record);
    if (status != SLUICE_OK)
        self->host->env.fatal(self->host->env.arg, status, "cannot write an entry to the WAL");
    self->persist_sequence = sequence;
    self->dirty = true;
    host__busy(self);
}

static void persist_promise(struct replica *self, uint64_t ballot, uint64_t sequence)
{
    const struct wal_record record = {
        .type = WAL_PROMISE, .group = self->group, .epoch = self->epoch, .ballot = ballot};
    enum sluice_status status = self->host->env.persist(self->host->env.arg, &record);
    if (status != SLUICE_OK)
        self->host->env.fatal(self->host->env.arg, status, "cannot write a ballot promise to the WAL");
    self->persist_sequence = sequence;
    self->dirty = true;
    host__busy(self);
}

/* Values are taken from the event's entries in the order of their indexes; `ballot` is the one they are now accepted
 * under. */
static void effect_store(struct replica *self, const struct paxos_effect *effect, struct entry *entries)
{
    for (uint32_t i = 0; i < effect->count; i++) {
        struct entry *entry = &entries[effect->source + i];
        entry->index = effect->first + i;
        if (effect->ballot != 0)
            entry->ballot = effect->ballot;
        entry->opened = self->slots[entry->index & (self->host->options.window - 1)].opened;
        place(self, entry->index, entry);
        if (effect->sequence != 0 && !self->memory_only)
            persist_entry(self, effect->first + i, effect->sequence);
    }
}

/* Told with each message until it is admitted; the map group need not hear of it that often. */
static void effect_caught_up(struct replica *self)
{
    struct host *host = self->host;
    uint64_t now = host__now(host);
    if (self->caught_up_ns != 0 && now < self->caught_up_ns + CAUGHT_UP_EVERY_NS)
        return;
    self->caught_up_ns = now;
    host->env.caught_up(host->env.arg, self->group, self->epoch);
}

static void effect_store_noop(struct replica *self, const struct paxos_effect *effect)
{
    struct entry noop = {.index = effect->first,
                         .ballot = effect->ballot,
                         .time = self->paxos.last_time,
                         .epoch = self->epoch,
                         .opened = effect->ballot,
                         .group = self->group,
                         .kind = ENTRY_NOOP};
    hlc_merge(&self->host->clock, noop.time);
    place(self, effect->first, &noop);
    if (effect->sequence != 0 && !self->memory_only)
        persist_entry(self, effect->first, effect->sequence);
}

static void effect_rewrite(struct replica *self, const struct paxos_effect *effect)
{
    for (uint64_t index = effect->first; index < effect->first + effect->count; index++) {
        slot(self, index)->ballot = effect->ballot;
        slot(self, index)->opened = self->slots[index & (self->host->options.window - 1)].opened;
        if (effect->sequence != 0 && !self->memory_only)
            persist_entry(self, index, effect->sequence);
    }
}

void replica__forget_until(struct replica *self, uint64_t index)
{
    for (uint32_t i = 0; i < self->host->options.window; i++)
        if (self->log[i].index != 0 && self->log[i].index <= index) {
            host__load_drop(self, body_size(&self->log[i]));
            buf_unref(self->log[i].body);
            self->log[i] = (struct entry){0};
        }
}

static void answer_pending(struct replica *self, const struct entry *entry, struct machine_outcome *outcome,
                           char *reply)
{
    struct host__pending *who = pending_slot(self, entry->index);
    if (who->type != 0) {
        struct host__pending copy = *who;
        struct survey_counters *counters = &self->host->counters;
        who->type = 0;
        if (self->paxos.role == PAXOS_LEADER)
            latency_add(self->memory_only ? &counters->volatile_commits : &counters->persistent_commits,
                        host__turn(self->host) - copy.proposed_ns);
        /* Another leader's value may have taken the place of ours: then ours is not this one. */
        if (self->paxos.role == PAXOS_LEADER && patch__applied(self, &copy, outcome))
            return;
        if (self->paxos.role == PAXOS_LEADER)
            serve__written(self, &copy, entry, outcome, reply);
        else
            serve__lost(self, &copy);
    }
}

enum sluice_status replica__apply(struct replica *self, const struct entry *entry, struct machine_outcome *outcome,
                                  char **reply)
{
    struct host *host = self->host;
    if (entry->kind == ENTRY_MEMBERS)
        return replica__members_apply(self->versions, &self->members, &self->members_map, entry);
    if (self->machine == NULL)
        return host->env.map_apply(host->env.arg, entry, self->versions, outcome, reply);
    enum sluice_status status = machine_apply(self->machine, entry, outcome);
    host->figures.late_writes += self->leading ? outcome->late : 0;
    if (status == SLUICE_OK && self->leading && (outcome->late_key != NULL || outcome->behind_key != NULL) &&
        host->env.late != NULL)
        host->env.late(host->env.arg, outcome);
    return status;
}

/* Up to where entries that hold nothing may go; no further than before: it is not worth it yet. */
static uint64_t compact_upto(const struct replica *self)
{
    if (self->image_holds > 0)
        return self->compacted;
    uint64_t tail = self->host->options.compact_tail, retained = retain__compact_upto(self);
    uint64_t upto = self->paxos.stable > self->compacted + tail + tail / 4 ? self->paxos.stable - tail : 0;
    if (retained > upto)
        upto = retained;
    uint64_t spent = self->memory_only ? 0 : trim_compact_upto(self->versions);
    if (spent > upto)
        upto = spent;
    return upto > self->compacted ? upto : self->compacted;
}

/* Prepares for applying the entries from `index` on, and returns the index after them. */
static uint64_t prefetch(struct replica *self, uint64_t index, uint64_t last)
{
    const struct buf *bodies[PREFETCH_KEYS_MAX];
    uint32_t count = 0;
    for (; index <= last && count < PREFETCH_KEYS_MAX; index++) {
        __builtin_prefetch(&pending_slot(self, index)->type);
        if (slot(self, index)->body != NULL)
            bodies[count++] = slot(self, index)->body;
    }
    if (count > 0 && self->machine != NULL)
        machine_prefetch(self->machine, bodies, count);
    return index;
}

static void effect_stable(struct replica *self, uint64_t stable)
{
    struct host *host = self->host;
    uint64_t drained = 0, prefetched = 0;
    for (uint64_t index = versions_applied(self->versions, NULL) + 1; index <= stable; index++) {
        if (index >= prefetched && index < stable)
            prefetched = prefetch(self, index, stable);
        struct entry *entry = slot(self, index);
        ASSERT(entry->index == index);
        struct machine_outcome outcome = {
            .status = SLUICE_OK, .revision = index, .time = entry->time, .detail = "success"};
        char *reply = NULL;
        hlc_merge(&host->clock, entry->time);
        enum sluice_status status = replica__apply(self, entry, &outcome, &reply);
        if (status != SLUICE_OK) {
            free(reply);
            host->env.fatal(host->env.arg, status, "cannot apply a committed entry");
            return;
        }
        host->figures.applied++;
        retain__applied(self, entry);
        struct entry done = *entry;
        *entry = (struct entry){0};
        host__load_drop(self, body_size(&done));
        drained += body_size(&done);
        answer_pending(self, &done, &outcome, reply);
        buf_unref(done.body);
        if (reply != NULL)
            free(reply);
    }
    if (drained > 0)
        host__drained(self, drained);
    budget__account(self);
    if (compact_upto(self) > self->compacted)
        host__busy(self);
}

/* What made no version (ballots' first entries, cursors, members, changes of the map, conditions that failed) says
 * nothing any more once its facts are kept: beyond a tail it goes, a quarter of the tail at a time. The tail is no
 * shorter than what a follower is fed that lags: who needs more gets a snapshot, so nobody is fed from what goes. Where
 * retention drops versions, entries of before go with them, beyond a tail that is shorter and has few bytes. */
void replica__compact(struct replica *self)
{
    uint64_t upto = compact_upto(self);
    if (upto == self->compacted)
        return;
    enum sluice_status status = versions_compact(self->versions, upto);
    if (status != SLUICE_OK) {
        LOG_DEBUG("shard", "group=%u compaction waits: %s", self->group, sluice_status_text(status));
        return; /* the next entry tries again */
    }
    self->compacted = upto;
    budget__account(self);
    self->host->figures.compactions++;
    struct paxos_event event = {.type = PAXOS_EVENT_COMPACT, .index = upto};
    replica__step(self, &event, NULL, NULL);
}

void survey__leader(struct replica *self, uint16_t node)
{
    struct host__surveyed *seen = &self->surveyed;
    if (node == self->host->options.pairs.node) {
        seen->took_over = true;
        seen->taken_from = seen->leader == node ? 0 : seen->leader;
    }
    if (node == 0 || node >= PAIRS_NODES_MAX || node == seen->leader)
        return;
    self->host->counters.leader_changes += seen->leader != 0;
    seen->leader = node;
}

static void effect_following(struct replica *self)
{
    read__forget_rounds(self);
    for (uint32_t i = 0; i < self->host->options.window; i++)
        if (self->pending[i].type != 0) {
            struct host__pending who = self->pending[i];
            self->pending[i].type = 0;
            serve__lost(self, &who);
        }
    patch__drop_all(self);
    quota__follows(self);
    self->leave_ns = 0;
    self->clock_said_ns = 0;
    self->order_said = 0;
    if (self->leading) {
        self->leading = false;
        watch__end_all(self, SLUICE_NOT_LEADER, "another replica leads this shard now");
        self->host->env.role(self->host->env.arg, self->group, self->epoch, false);
    }
}

/* Returns how many effects it has carried out, from `at` on. */
static uint32_t carry_out(struct replica *self, const struct paxos_effects *effects, uint32_t at, struct entry *entries)
{
    const struct paxos_effect *effect = &effects->items[at];
    switch (effect->type) {
    case PAXOS_EFFECT_STORE:
        effect_store(self, effect, entries);
        break;
    case PAXOS_EFFECT_STORE_NOOP:
        effect_store_noop(self, effect);
        break;
    case PAXOS_EFFECT_REWRITE:
        effect_rewrite(self, effect);
        break;
    case PAXOS_EFFECT_PERSIST_PROMISE:
        self->host->counters.elections += paxos_ballot_node(effect->ballot) == self->host->options.pairs.node;
        persist_promise(self, effect->ballot, effect->sequence);
        break;
    case PAXOS_EFFECT_SEND:
        return send__effects(self, effects, at);
    case PAXOS_EFFECT_STABLE:
        effect_stable(self, effect->first);
        break;
    case PAXOS_EFFECT_LEADING:
        self->leading = true;
        survey__leader(self, self->host->options.pairs.node);
        lateness__leads(self);
        clock__leads(self);
        quota__leads(self);
        self->host->env.role(self->host->env.arg, self->group, self->epoch, true);
        break;
    case PAXOS_EFFECT_FOLLOWING:
        survey__leader(self, effect->node);
        effect_following(self);
        break;
    case PAXOS_EFFECT_MEMBERS:
        if (self->host->env.members != NULL)
            self->host->env.members(self->host->env.arg, self->group, self->epoch, self->paxos.members.voters);
        break;
    case PAXOS_EFFECT_READ:
        self->rounds_done = effect->sequence;
        break;
    case PAXOS_EFFECT_SNAPSHOT:
        snapshot__begin(self, effect->node);
        break;
    case PAXOS_EFFECT_LOST:
        if (group__note_lost(self) != SLUICE_OK)
            self->host->env.fatal(self->host->env.arg, SLUICE_IO, "cannot record the loss of log entries in the WAL");
        break;
    case PAXOS_EFFECT_CAUGHT_UP:
        effect_caught_up(self);
        break;
    }
    return 1;
}

void replica__step(struct replica *self, struct paxos_event *event, struct entry *entries,
                   const struct host__pending *who)
{
    struct host *host = self->host;
    event->now_ns = host__turn(host);
    event->time = hlc_now(&host->clock, host__turn_wall(host));
    uint64_t first = self->paxos.last + 1;
    enum sluice_status status = paxos_step(&self->paxos, event, &host->effects);
    uint16_t fence = host->effects.fence;
    if (status == SLUICE_AGAIN && fence != 0) {
        direct__fence_before(self, fence, event, entries);
        return;
    }
    if (status != SLUICE_OK) {
        if (event->type == PAXOS_EVENT_MESSAGE)
            LOG_DEBUG("shard", "group=%u a message of node %u was refused: %s", self->group, event->message->from,
                      sluice_status_text(status));
        for (uint32_t i = 0; who != NULL && i < event->proposal_count; i++)
            if (who[i].type != 0) {
                serve__not_leader(self, who[i].link, who[i].request_id);
                patch__gone(self, who[i].patch);
            }
        return;
    }
    /* The clients are noted before the effects run: with one replica in memory an entry is stable at once. */
    for (uint32_t i = 0; who != NULL && i < event->proposal_count; i++) {
        struct host__pending *pending = pending_slot(self, first + i);
        *pending = who[i];
        pending->proposed_ns = event->now_ns;
    }
    /* Effects may be long-lived while callbacks never step the group again: replies and feeds only queue. */
    for (uint32_t i = 0; i < host->effects.count;)
        i += carry_out(self, &host->effects, i, entries);
    if (fence != 0)
        direct__fence(self, fence);
    if (self->paxos.role == PAXOS_LEADER && self->paxos.wanted != 0) {
        self->stepped = true;
        host__busy(self);
    }
    bool busy = event->type == PAXOS_EVENT_PROPOSE || event->type == PAXOS_EVENT_PLACED;
    if (busy && self->due_ns <= event->now_ns + BUSY_TICK_NS)
        return; /* when exactly, that tick finds out */
    self->due_ns = busy ? event->now_ns + BUSY_TICK_NS : paxos_next_tick_ns(&self->paxos);
    /* Without a leader that is heard, the next beat may tell more. */
    if (self->due_ns == UINT64_MAX && self->paxos.role != PAXOS_LEADER &&
        (self->paxos.leader == 0 ||
         !pairs_alive(&host->pairs, self->paxos.leader, self->paxos.leader_incarnation, event->now_ns)))
        self->due_ns = event->now_ns + host->options.pairs.beat_ns;
    host__due(host, self->due_ns);
}

/* One batch of what is queued from `first` on, that fits one message and the window. Returns how many it took. */
static uint32_t propose_batch(struct replica *self, uint32_t first, uint32_t most)
{
    struct host *host = self->host;
    struct paxos_proposal proposals[PAXOS_MESSAGE_ENTRIES_MAX];
    struct entry entries[PAXOS_MESSAGE_ENTRIES_MAX];
    struct host__pending who[PAXOS_MESSAGE_ENTRIES_MAX];
    uint32_t count = 0;
    uint64_t bytes = 0;
    bool has_write = false;
    who[0].type = 0;
    hlc_merge(&host->clock, paxos_time_floor(&self->paxos));
    while (first + count < self->queued_count && count < most) {
        struct host__queued *queued = &self->queued[first + count];
        uint32_t size = queued->body == NULL ? 0 : queued->body->size;
        if (count > 0 && bytes + size > PAXOS_MESSAGE_BYTES_MAX)
            break;
        bytes += size;
        uint64_t time = hlc_now(&host->clock, host__turn_wall(host));
        proposals[count] = (struct paxos_proposal){.time = time, .size = size, .flags = queued->kind};
        entries[count] = (struct entry){.index = self->paxos.last + 1 + count,
                                        .ballot = self->paxos.ballot,
                                        .time = time,
                                        .epoch = self->epoch,
                                        .opened = self->paxos.ballot,
                                        .group = self->group,
                                        .kind = queued->kind,
                                        .body_crc = queued->body_crc,
                                        .body = queued->body};
        who[count] = queued->who;
        has_write |= queued->who.type != 0 && (queued->who.flags & WIRE_FLAG_UNHURRIED) == 0;
        if (self->bodies != NULL)
            refer__proposing(self, &entries[count]);
        count++;
    }
    host__load_drop(self, bytes);
    pace__proposed(self, bytes, count);
    /* Who asks for a cut of now while clients write finds that time can be closed. Bookkeeping is not worth the sync.
     */
    if (has_write)
        replica__want_ceiling(self, host->clock.last, host__turn_wall(host));
    struct paxos_event event = {.type = PAXOS_EVENT_PROPOSE, .proposals = proposals, .proposal_count = count};
    replica__step(self, &event, entries, who);
    host->figures.proposals += count;
    for (uint32_t i = 0; i < count; i++)
        buf_unref(entries[i].body);
    return count;
}

/* Proposes what was gathered. Where this replica leads no more, that is how its clients come to know. */
void replica__propose(struct replica *self)
{
    uint32_t done = 0;
    while (done < self->queued_count) {
        uint32_t room = self->paxos.role == PAXOS_LEADER ? paxos_room(&self->paxos) : PAXOS_MESSAGE_ENTRIES_MAX;
        bool corrupt = false;
        if (room > 0)
            room = lookahead__queued(self, done, MIN(room, PAXOS_MESSAGE_ENTRIES_MAX), &corrupt);
        if (corrupt) {
            lookahead__refuse(self, &self->queued[done++]);
            continue;
        }
        if (room == 0)
            break;
        clock__before_proposing(self, done);
        done += propose_batch(self, done, room);
    }
    self->queued_unhurried = 0;
    self->queued_count -= done;
    memmove(self->queued, self->queued + done, self->queued_count * sizeof(*self->queued));
}

void replica__tick(struct replica *self)
{
    struct paxos_event event = {.type = PAXOS_EVENT_TICK};
    replica__step(self, &event, NULL, NULL);
}

void replica__submitted(struct replica *self, uint64_t ticket)
{
    if (self->ticket_count == self->ticket_capacity) {
        uint32_t capacity = self->ticket_capacity == 0 ? 64 : self->ticket_capacity * 2;
        struct host__ticket *grown = calloc(capacity, sizeof(*grown));
        if (grown == NULL) {
            self->host->env.fatal(self->host->env.arg, SLUICE_MEMORY, "no memory to track WAL writes");
            return;
        }
        for (uint32_t i = 0; i < self->ticket_count; i++)
            grown[i] = self->tickets[(self->ticket_first + i) % self->ticket_capacity];
        free(self->tickets);
        self->tickets = grown;
        self->ticket_first = 0;
        self->ticket_capacity = capacity;
    }
    uint32_t at = (self->ticket_first + self->ticket_count++) % self->ticket_capacity;
    self->tickets[at] = (struct host__ticket){.ticket = ticket, .sequence = self->persist_sequence};
    if (self->placement_ticket == UINT64_MAX)
        self->placement_ticket = ticket;
    self->dirty = false;
}

void replica__persisted(struct replica *self, uint64_t ticket)
{
    uint64_t sequence = 0;
    if (self->placement_ticket <= ticket)
        self->placement_ticket = 0;
    while (self->ticket_count > 0 && self->tickets[self->ticket_first].ticket <= ticket) {
        sequence = self->tickets[self->ticket_first].sequence;
        self->ticket_first = (self->ticket_first + 1) % self->ticket_capacity;
        self->ticket_count--;
    }
    if (sequence != 0) {
        struct paxos_event event = {.type = PAXOS_EVENT_PERSISTED, .sequence = sequence};
        replica__step(self, &event, NULL, NULL);
    }
}

void host_group_transfer(struct host *self, uint32_t group, uint16_t node)
{
    struct replica *replica = host__replica(self, group);
    struct paxos_event event = {.type = PAXOS_EVENT_TRANSFER, .node = node};
    if (replica != NULL && replica->paxos.role == PAXOS_LEADER)
        replica__step(replica, &event, NULL, NULL);
}

void host_set_unreached(struct host *self, uint64_t nodes)
{
    self->pairs.unreached = nodes;
}

void host_transfer_all(struct host *self)
{
    for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        host_group_transfer(self, replica->group, 0);
}
