/* Snapshots, at the sender: the stable entries that are kept, in order and perhaps with gaps, then the state machine's
 * facts as of the end, past consensus and its window, to a replica that lacks more than it should be fed.
 *
 * The log is the data, and its entries are immutable and chosen: so making a snapshot stops nobody and copies nothing
 * but the facts, which are bounded. It begins at what the receiver holds, so it goes on by itself after a break,
 * whoever leads by then (but see ask). The receiver's position is the truth; whenever something seems lost it is asked
 * where it stands. See install.c for the other end. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/shard/activities.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/dedup/dedup.h"
#include "core/versions/replication/export.h"
#include "core/versions/replication/survivors.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/step.h"

#define CHUNKS_IN_FLIGHT 4u
#define PAGE_KEYS        256u /* of the list of survivors */
#define CHUNKS_PER_NODE  6u   /* that are being read for one receiver or are on their way to it, of all shards */
#define LAST_LAP_ENTRIES 256u
#define FLUSH_NS         (100 * NS_PER_MS) /* for the receiver's flush before the last step */
#define ASK_AGAIN_NS     (500 * NS_PER_MS)
#define REPAIR_NS        (50 * NS_PER_MS) /* a damaged entry is on its way from elsewhere */
#define GIVE_UP_NS       (15 * NS_PER_S)
#define OPENING_NS       (100 * NS_PER_MS) /* so long a new leader may take until it knows all that was chosen */

/* The list of survivors goes between the two laps, one page at a time. */
struct listing {
    uint64_t token; /* 0: it has not begun */
    uint64_t end;   /* of the first lap */
    uint32_t sent;  /* pages */
    bool waits, done;
    struct survivors_key after, last; /* of the page that was sent last */
};

struct host__sending {
    struct listing listing;
    struct replica *replica;
    struct host__sending *next;
    struct host__sending *turn_prev, *turn_next; /* in the host's list */
    uint16_t node;
    uint64_t id;
    uint64_t revision; /* the next to be sent; 0: the receiver has not said where it stands */
    uint64_t end;      /* what was there when it began, and in the second lap what has come since */
    bool answered;     /* a node that is down is asked over and over, and must hold nothing back */
    bool second_lap, finish_sent;
    struct snapshot__state state; /* second lap: as of `end` */
    size_t facts_sent;
    uint64_t retained;               /* second lap: versions_retained as of `end` */
    uint64_t acked;                  /* the receiver's position, and the bytes of facts that it holds */
    uint64_t upto[CHUNKS_IN_FLIGHT]; /* where the latest chunks end, the oldest at `chunks` modulo their number */
    uint64_t chunks, entries;
    uint64_t sent_ns, heard_ns, pace_ns;
    struct versions_fetch *fetch; /* the entry that is being read for it; NULL: none */
    struct export_job *job;       /* the chunk from `revision` on that is being read; NULL: none */
    uint64_t stuck;               /* a job could not read on from this revision */
    uint64_t extended;            /* by how much the first lap was last extended; 0: never */
    uint64_t written_bytes;       /* the shard's, as the pace knows them */
    bool queued;                  /* other shards' chunks take up the receiver's share */
};

static struct host__sending *sending_to(const struct replica *self, uint16_t node)
{
    struct host__sending *sending = self->sendings;
    while (sending != NULL && sending->node != node)
        sending = sending->next;
    return sending;
}

static void keep_tombstones(struct replica *self)
{
    const struct host__sending *sending = self->sendings;
    while (sending != NULL && !sending->answered)
        sending = sending->next;
    survivors_keep_tombstones(self->versions, sending != NULL);
}

static void drop_job(struct host__sending *sending)
{
    export_release(sending->job);
    sending->job = NULL;
}

static void sending_free(struct replica *self, struct host__sending *sending)
{
    struct host__sending **at = &self->sendings;
    while (*at != sending)
        at = &(*at)->next;
    *at = sending->next;
    DL_DELETE2(self->host->refill.turns, sending, turn_prev, turn_next);
    drop_job(sending);
    snapshot__state_drop(&sending->state);
    versions_fetch_release(sending->fetch);
    free(sending);
    keep_tombstones(self);
}

static void end_transfer(struct replica *self, struct host__sending *sending, bool done)
{
    struct paxos_event event = {.type = PAXOS_EVENT_SNAPSHOT_ENDED, .node = sending->node};
    LOG_INFO("shard", "group=%u the snapshot for node %u %s", self->group, sending->node,
             done ? "is installed there" : "was not installed");
    self->host->figures.snapshots_sent += done;
    sending_free(self, sending);
    if (self->paxos.role == PAXOS_LEADER)
        replica__step(self, &event, NULL, NULL);
}

void snapshot__drop_all(struct replica *self)
{
    while (self->sendings != NULL)
        sending_free(self, self->sendings);
    progress__forget(self);
}

uint64_t snapshot__position(const struct replica *self, uint16_t node)
{
    const struct host__sending *sending = sending_to(self, node);
    return sending == NULL ? 0 : sending->acked + sending->listing.sent;
}

uint64_t snapshot__receivers(const struct replica *self)
{
    uint64_t mask = 0;
    for (const struct host__sending *sending = self->sendings; sending != NULL; sending = sending->next)
        mask |= UINT64_C(1) << sending->node;
    return mask;
}

/* `owner`: the buffer that consists of the message, or NULL. */
static void send(struct replica *self, struct host__sending *sending, struct slice message, struct buf *owner,
                 uint64_t now)
{
    struct peer_header header = {.kind = PEER_SNAPSHOT, .group = self->group};
    struct slice parts[3] = {[1] = message};
    struct buf *payload = NULL;
    if (message.size >= self->host->options.large_bytes && self->host->env.send_peer_stream != NULL)
        payload = owner != NULL ? buf_ref(owner) : buf_dup(message.data, (uint32_t)message.size);
    /* In order among themselves; clients' values need not wait for them. */
    peers__send_stream(self->host, sending->node, PEER_STREAM_SNAPSHOT(self->group), &header, parts,
                       payload != NULL ? 1 : 2, payload);
    buf_unref(payload);
    self->host->figures.snapshot_bytes += message.size;
    sending->sent_ns = now;
}

static void send_bare(struct replica *self, struct host__sending *sending, struct peer_snapshot snapshot, uint64_t now)
{
    snapshot.epoch = self->epoch;
    snapshot.id = sending->id;
    snapshot.end = sending->end;
    send(self, sending, (struct slice){&snapshot, sizeof(snapshot)}, NULL, now);
}

/* A leader whose ballot has not opened may have applied less than the one before it, and may need the receiver to get
 * any further. What that one sent can reach beyond where this snapshot ends, and lacks what had gone by retention that
 * these facts do not know of yet: so nothing is built on it. */
static void ask(struct replica *self, struct host__sending *sending, uint64_t now)
{
    uint64_t alone = self->leading ? 0 : self->paxos.ballot;
    uint64_t outdated = disk__outdated_before(self, sending->node);
    sending->revision = 0;
    drop_job(sending);
    send_bare(self, sending, (struct peer_snapshot){.type = PEER_SNAPSHOT_BEGIN, .first = alone, .upto = outdated},
              now);
}

void snapshot__begin(struct replica *self, uint16_t node)
{
    uint64_t now = host__turn(self->host);
    if (sending_to(self, node) != NULL)
        return;
    struct host__sending *sending = calloc(1, sizeof(*sending));
    if (sending == NULL)
        return; /* consensus asks again */
    sending->replica = self;
    sending->written_bytes = self->refill.written_bytes;
    sending->node = node;
    sending->id = random_next(&self->host->random) | 1;
    sending->end = versions_applied(self->versions, NULL);
    sending->heard_ns = now;
    sending->next = self->sendings;
    self->sendings = sending;
    DL_APPEND2(self->host->refill.turns, sending, turn_prev, turn_next);
    host__busy(self);
    LOG_INFO("shard", "group=%u node %u is too far behind to catch up from the log; sending it a snapshot", self->group,
             node);
    if (self->leading)
        ask(self, sending, now);
    else
        sending->sent_ns = now + OPENING_NS - ASK_AGAIN_NS; /* what the receiver holds may count very soon */
}

/* ---- Chunks ---- */

/* Without retention, the receiver of a long transfer would also need space for all that is written meanwhile. */
static void send_rules(struct replica *self, struct host__sending *sending, uint64_t now)
{
    uint64_t map_epoch = 0;
    if (self->machine == NULL || self->memory_only)
        return;
    const struct {
        struct peer_snapshot head;
        struct versions_retention retention;
    } message = {{.type = PEER_SNAPSHOT_RULES, .epoch = self->epoch, .id = sending->id, .end = sending->end},
                 machine_retention(self->machine, &map_epoch)};
    /* The receiver would apply these rules to the keys of all scopes. */
    if (message.retention.rule_count > 0 && versions_scope_count(self->versions) == 1)
        send(self, sending, (struct slice){&message, sizeof(message)}, NULL, now);
}

static enum sluice_status send_run(struct replica *self, struct host__sending *sending, const struct export_run *run,
                                   uint64_t now)
{
    ASSERT(run->first == sending->revision && run->next <= sending->end + 1);
    struct buf *message =
        chunk__encode(run, (struct peer_snapshot){.epoch = self->epoch, .id = sending->id, .end = sending->end});
    if (message == NULL)
        return SLUICE_MEMORY;
    send(self, sending, (struct slice){message->data, message->size}, message, now);
    buf_unref(message);
    send_rules(self, sending, now);
    sending->revision = run->next;
    sending->entries += run->count;
    sending->upto[sending->chunks++ % CHUNKS_IN_FLIGHT] = run->next - 1;
    progress__sent(self, sending->node, run->first, run->next, run->count, run->bytes);
    return SLUICE_OK;
}

/* The reactor reads what only memory has, and a single entry at which a job is stuck. */
static enum sluice_status gather_and_send(struct replica *self, struct host__sending *sending, uint64_t now)
{
    struct export_run run = {.first = sending->revision, .next = sending->revision};
    enum sluice_status status =
        chunk__gather_step(self, sending->end, sending->stuck == run.first, &run, &sending->fetch);
    if (status == SLUICE_OK)
        status = send_run(self, sending, &run, now);
    export_run_deinit(&run);
    return status;
}

/* What is kept of the entries from sending->revision on, up to the end or a chunk's size. */
static enum sluice_status send_entries(struct replica *self, struct host__sending *sending, uint64_t now)
{
    if (sending->job == NULL) {
        if (sending->stuck != sending->revision)
            sending->job = export_start(&self->host->refill.exporter, self->versions, sending->revision, sending->end,
                                        self->host->options.snapshot_chunk, NULL);
        return sending->job != NULL ? SLUICE_OK : gather_and_send(self, sending, now);
    }
    const struct export_run *run = export_result(sending->job);
    const enum sluice_status status = run->next > run->first ? send_run(self, sending, run, now) : SLUICE_OK;
    sending->stuck = run->stuck ? run->next : 0;
    drop_job(sending);
    return status;
}

/* The second lap ends at what is applied now, and the facts are those of now: consensus feeds the rest. */
static enum sluice_status begin_second_lap(struct replica *self, struct host__sending *sending)
{
    sending->second_lap = true;
    sending->retained = versions_retained(self->versions);
    const enum sluice_status status = snapshot__state_capture(self, &sending->state);
    sending->end = sending->state.end;
    return status;
}

static bool awaits_facts(const struct host__sending *sending)
{
    return sending->state.job != NULL && sending->revision > sending->end && export_result(sending->state.job) == NULL;
}

static enum sluice_status send_facts(struct replica *self, struct host__sending *sending, uint64_t now)
{
    struct bytes message = {0};
    const struct peer_snapshot head = {.epoch = self->epoch, .id = sending->id};
    const enum sluice_status status =
        snapshot__state_page(&sending->state, head, self->host->options.snapshot_chunk, &sending->facts_sent, &message);
    if (status == SLUICE_OK) {
        send(self, sending, (struct slice){message.data, message.size}, NULL, now);
        sending->upto[sending->chunks++ % CHUNKS_IN_FLIGHT] = sending->end + sending->facts_sent;
    }
    bytes_free(&message);
    return status;
}

static bool needs_survivors(const struct replica *self, const struct host__sending *sending)
{
    return !sending->listing.done && survivors_needed(self->versions);
}

static enum sluice_status send_survivors(struct replica *self, struct host__sending *sending, uint64_t now)
{
    struct listing *listing = &sending->listing;
    struct bytes message = {0};
    uint32_t most = self->host->options.scan_keys_max;
    if (listing->token == 0)
        *listing =
            (struct listing){.token = random_next(&self->host->random) | 1, .end = sending->end, .sent = listing->sent};
    const struct peer_snapshot head = {.type = PEER_SNAPSHOT_SURVIVORS,
                                       .count = ++listing->sent,
                                       .epoch = self->epoch,
                                       .id = sending->id,
                                       .first = listing->token,
                                       .upto = sending->end,
                                       .end = sending->end};
    enum sluice_status status = bytes_append(&message, &head, sizeof(head));
    versions_read_as(self->versions, &versions_patient);
    if (status == SLUICE_OK)
        status = survivors_list(self->versions, &listing->after, machine_restored(self->machine)->last,
                                most < PAGE_KEYS ? most : PAGE_KEYS, &message, &listing->last);
    if (!versions_step_end(self->versions, &sending->fetch))
        status = SLUICE_AGAIN;
    if (status == SLUICE_OK) {
        send(self, sending, (struct slice){message.data, message.size}, NULL, now);
        listing->waits = true;
    }
    bytes_free(&message);
    return status == SLUICE_CORRUPT ? SLUICE_IO : status; /* no peer can repair the index */
}

/* The second lap will end later, with other facts. */
static void put_off_end(struct replica *self, struct host__sending *sending)
{
    sending->id = random_next(&self->host->random) | 1;
    sending->second_lap = false;
    snapshot__state_drop(&sending->state);
}

/* What is written during the second lap goes by the log, which is slower. So the first goes on while it gains. */
static void extend_first_lap(const struct replica *self, struct host__sending *sending)
{
    const uint64_t more = versions_applied(self->versions, NULL) - sending->end;
    if (more <= MIN(LAST_LAP_ENTRIES, self->host->options.behind_max / 8) ||
        (sending->extended != 0 && more >= sending->extended))
        return;
    sending->extended = more;
    sending->end += more;
}

static enum sluice_status send_next(struct replica *self, struct host__sending *sending, uint64_t now)
{
    /* Retention may have dropped since what the facts say is there. */
    if (sending->second_lap && sending->revision <= sending->end &&
        (sending->retained != versions_retained(self->versions) ||
         !dedup_unchanged(self->versions, sending->revision, sending->state.dedup_second)))
        put_off_end(self, sending);
    if (sending->revision > sending->end && !sending->second_lap) {
        if (needs_survivors(self, sending))
            return send_survivors(self, sending, now);
        extend_first_lap(self, sending);
        enum sluice_status status = sending->revision > sending->end ? begin_second_lap(self, sending) : SLUICE_OK;
        if (status != SLUICE_OK)
            return status;
    }
    if (sending->revision <= sending->end)
        return send_entries(self, sending, now);
    if (sending->state.job != NULL)
        return awaits_facts(sending) ? SLUICE_OK : snapshot__state_complete(&sending->state);
    if (sending->state.facts.size > PEER_FACTS_BYTES_MAX)
        return SLUICE_TOO_LARGE;
    if (sending->facts_sent < sending->state.facts.size)
        return send_facts(self, sending, now);
    send_bare(self, sending,
              (struct peer_snapshot){.type = PEER_SNAPSHOT_FINISH,
                                     .first = sending->listing.token,
                                     .upto = sending->end,
                                     .time = sending->state.time,
                                     .opened = sending->state.opened,
                                     .facts_size = sending->state.facts.size},
              now);
    sending->finish_sent = true;
    return SLUICE_OK;
}

/* It is this side's turn. Answers may come twice or never, so it is the position in them that counts. */
static bool may_send(const struct host__sending *sending)
{
    return sending->revision != 0 && !sending->finish_sent && !sending->listing.waits &&
           versions_fetch_done(sending->fetch) && sending->upto[sending->chunks % CHUNKS_IN_FLIGHT] <= sending->acked;
}

/* ---- Turns ---- */

static uint32_t unacknowledged(const struct host__sending *sending)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < CHUNKS_IN_FLIGHT; i++)
        count += sending->upto[i] > sending->acked;
    return count;
}

static uint32_t under_way(const struct host__sending *sending)
{
    return unacknowledged(sending) + (sending->job != NULL);
}

/* False: it waits for this node alone. */
static bool awaits_receiver(const struct host__sending *sending)
{
    return !may_send(sending) || (sending->queued && unacknowledged(sending) > 0);
}

static void check(struct host__sending *sending, uint64_t now)
{
    struct replica *self = sending->replica;
    if (self->paxos.role != PAXOS_LEADER) {
        sending_free(self, sending); /* the next leader has its own */
        return;
    }
    if (may_send(sending) && unacknowledged(sending) == 0 && self->repair_count == 0)
        sending->heard_ns = now; /* the receiver owes no response */
    if (now - sending->heard_ns > GIVE_UP_NS) {
        end_transfer(self, sending, false);
        return;
    }
    disk__check_entries(self, sending->node, &sending->fetch);
    if (awaits_receiver(sending) && now - sending->sent_ns > ASK_AGAIN_NS)
        ask(self, sending, now);
}

/* `chunks`: under way to the receiver. With a full disk, that takes only the map and volatile pools, so those never
 * wait for other shards. */
static bool has_turn(struct host__sending *sending, uint32_t chunks, uint64_t now)
{
    const struct replica *self = sending->replica;
    const bool exempt = (self->memory_only || self->machine == NULL) && under_way(sending) == 0;
    sending->queued = sending->job == NULL && chunks >= CHUNKS_PER_NODE && !exempt;
    if (!may_send(sending) || sending->queued || awaits_facts(sending))
        return false;
    if (sending->job != NULL)
        return export_result(sending->job) != NULL;
    return now >= sending->pace_ns && now >= pace__chunk_due_ns(self);
}

/* Starts to read a chunk, or sends one. The sending then goes to the end of the list, unless it has failed. */
static void take_turn(struct host__sending *sending, uint32_t *chunks, uint64_t now)
{
    struct replica *self = sending->replica;
    struct host *host = self->host;
    const uint64_t began = host__now(host), bytes = host->figures.snapshot_bytes, entries = sending->entries;
    *chunks -= under_way(sending);
    const enum sluice_status status = send_next(self, sending, now);
    if (status != SLUICE_OK && status != SLUICE_AGAIN && status != SLUICE_BUSY) {
        LOG_WARN("shard", "group=%u the snapshot for node %u stops at revision %llu: %s", self->group, sending->node,
                 (unsigned long long)sending->revision, sluice_status_text(status));
        end_transfer(self, sending, false);
        return;
    }
    *chunks += under_way(sending);
    if (status != SLUICE_OK)
        sending->pace_ns = now + (status == SLUICE_BUSY ? REPAIR_NS : 1);
    else
        pace__chunk_sent(host, began, host->figures.snapshot_bytes - bytes, sending->entries - entries);
    DL_DELETE2(host->refill.turns, sending, turn_prev, turn_next);
    DL_APPEND2(host->refill.turns, sending, turn_prev, turn_next);
}

void snapshot__pump(struct host *host, uint64_t now)
{
    uint32_t chunks[PAIRS_NODES_MAX] = {0};
    uint64_t written_bytes = 0;
    bool active = false;
    for (struct host__sending *sending = host->refill.turns, *next; sending != NULL; sending = next) {
        next = sending->turn_next;
        check(sending, now);
    }
    for (struct host__sending *sending = host->refill.turns; sending != NULL; sending = sending->turn_next) {
        chunks[sending->node] += under_way(sending);
        if (sending->answered)
            written_bytes += sending->replica->refill.written_bytes - sending->written_bytes;
        sending->written_bytes = sending->replica->refill.written_bytes;
    }
    pace__begin(host, written_bytes);
    for (struct host__sending *sending = host->refill.turns; sending != NULL;) {
        if (has_turn(sending, chunks[sending->node], now)) {
            take_turn(sending, &chunks[sending->node], now);
            sending = host->refill.turns;
        } else {
            active = active || (sending->revision != 0 && under_way(sending) > 0);
            sending = sending->turn_next;
        }
    }
    pace__end(host, active);
}

uint64_t snapshot__next_ns(const struct replica *self)
{
    uint64_t due = UINT64_MAX;
    for (const struct host__sending *sending = self->sendings; sending != NULL; sending = sending->next) {
        const uint64_t pace_ns = pace__chunk_due_ns(self), check_ns = disk__check_next_ns(self, sending->node);
        if (awaits_receiver(sending))
            due = MIN(due, sending->sent_ns + ASK_AGAIN_NS + 1);
        else if (!sending->queued && sending->job == NULL && !awaits_facts(sending))
            due = MIN(due, MAX(sending->pace_ns, pace_ns));
        due = MIN(due, check_ns);
    }
    return due;
}

/* ---- Responses ---- */

/* The facts must be taken after the list, so a new list also ends the second lap. */
static void list_again(struct replica *self, struct host__sending *sending)
{
    sending->listing = (struct listing){.sent = sending->listing.sent};
    if (sending->second_lap)
        put_off_end(self, sending);
}

static void survivors_acknowledged(struct replica *self, struct host__sending *sending,
                                   const struct peer_snapshot_ack *ack)
{
    struct listing *listing = &sending->listing;
    bool of_page = listing->waits && ack->facts == listing->sent;
    if (ack->state == PEER_SNAPSHOT_LIST_LOST && (of_page || sending->finish_sent)) {
        list_again(self, sending);
        ask(self, sending, host__turn(self->host));
    } else if (of_page) {
        listing->waits = false;
        listing->done = ack->state == PEER_SNAPSHOT_LIST_TAKEN;
        if (ack->state == PEER_SNAPSHOT_PAGE_TAKEN)
            listing->after = listing->last;
    }
}

void snapshot__acknowledged(struct replica *self, uint16_t from, const struct peer_snapshot_ack *ack)
{
    struct host__sending *sending = sending_to(self, from);
    if (sending == NULL || sending->id != ack->id || ack->epoch != self->epoch)
        return;
    sending->heard_ns = host__turn(self->host);
    self->host->next_tick_ns = 0;
    if (ack->status != SLUICE_OK || ack->state == PEER_SNAPSHOT_INSTALLED) {
        if (ack->status != SLUICE_OK)
            LOG_WARN("shard", "group=%u node %u refuses the snapshot: %s", self->group, from,
                     sluice_status_text((enum sluice_status)ack->status));
        end_transfer(self, sending, ack->status == SLUICE_OK);
        return;
    }
    if (!sending->answered) {
        /* The list of survivors covers the first lap, and no tombstone goes after this point. */
        sending->answered = true;
        sending->end = versions_applied(self->versions, NULL);
        keep_tombstones(self);
    }
    if (ack->state > PEER_SNAPSHOT_INSTALLED) {
        survivors_acknowledged(self, sending, ack);
        return;
    }
    const bool advanced = ack->position + ack->facts > sending->acked;
    if (advanced)
        sending->acked = ack->position + ack->facts;
    else if (sending->finish_sent && sending->revision != 0 && !self->memory_only)
        sending->sent_ns = sending->heard_ns + FLUSH_NS - ASK_AGAIN_NS;
    /* On a slow link, the responses to earlier chunks precede the one to a question. Nothing is lost then. */
    if (ack->state != PEER_SNAPSHOT_BEHIND && (sending->revision != 0 || (advanced && unacknowledged(sending) > 0)))
        return;
    /* It says where it stands: go on from there. It may hold more than this replica has applied so far; then it is
     * asked again, or fed. */
    if (ack->position > versions_applied(self->versions, NULL))
        return;
    if (sending->second_lap && ack->position > sending->end)
        put_off_end(self, sending); /* an earlier snapshot had come further */
    if (ack->position < sending->listing.end)
        list_again(self, sending);
    sending->listing.waits = false;
    sending->finish_sent = false;
    sending->revision = ack->position + 1;
    drop_job(sending);
    sending->facts_sent = sending->second_lap && ack->facts <= sending->state.facts.size ? ack->facts : 0;
    sending->acked = ack->position + ack->facts;
    memset(sending->upto, 0, sizeof(sending->upto));
}
