/* How fast a node refills its peers.
 *
 * Snapshots get all the time in which no client waits for the node, and a share of the rest. Their time runs from
 * a chunk's read to its acknowledgement, so it covers the disk, the link and the processors alike. They also stay
 * faster than the writes to their shards, or they would never end.
 *
 * 1. Each round adds that time to one credit, and the written bytes to another.
 * 2. A chunk begins if either credit is left, or if a quorum needs the receiver.
 * 3. The chunk's time and bytes are charged to the credits.
 *
 * Pages of the log have a rate instead. So do snapshots, if the operator has set one. */
#include <sys/param.h>

#include "core/shard/refill/refill.h"
#include "core/shard/replication/replication__.h"

#define DEFAULT_RATE    (16u << 20)
#define CLIENTS_WORK_NS NS_PER_S
#define PAUSE_NS_MAX    NS_PER_S
#define REACTOR_PAUSE   3u    /* times as long as the reactor took for a page or chunk */
#define ENTRY_COST      1024u /* under a rate, an entry counts as at least so many bytes */

#define BUSY_SHARE        16 /* snapshots get at least this part of the time in which clients wait */
#define DOUBLINGS_MAX     3u
#define PERIOD_NS         NS_PER_S
#define PERIODS_MAX       30u /* then the clients' own rate is measured again */
#define KEPT_PERCENT      95u
#define REQUEST_NS        NS_PER_MS         /* a request that is answered at once counts as waiting for so long */
#define STUCK_NS          (250 * NS_PER_MS) /* without a commit for so long, writes wait for a quorum */
#define CREDIT_NS_MAX     ((int64_t)(20 * NS_PER_MS))
#define DEBT_NS_MAX       ((int64_t)(100 * NS_PER_MS))
#define CHUNKS_PER_S_MIN  1
#define GAIN_SHARE        8u /* snapshots are faster than the writes by at least this part */
#define CREDIT_CHUNKS_MAX 128
#define DEBT_CHUNKS_MAX   4
#define SNAPSHOT_CHUNKS   8u /* a smaller backlog is not worth a snapshot */

/* Watching a refill must not slow it down. */
void pace__request(struct host *self, const struct wire_header *header)
{
    if (header->type != WIRE_STATUS && header->type != WIRE_MAP && header->type != WIRE_LAMBDA_STATUS)
        self->refill.pace.client_ns = host__turn(self);
}

void pace__proposed(struct replica *self, uint64_t bytes, uint32_t entries)
{
    self->refill.written_bytes += bytes + (uint64_t)entries * REFILL_ENTRY_BYTES;
    self->host->refill.pace.written_bytes += MAX(bytes, (uint64_t)entries * ENTRY_COST);
}

uint64_t host_written_bytes(struct host *self, uint32_t group)
{
    return host__replica(self, group)->refill.written_bytes;
}

static void charge_rate(struct host *self, uint64_t began_ns, uint64_t bytes, uint64_t entries)
{
    struct refill__pace *pace = &self->refill.pace;
    const uint64_t now = host__now(self);
    if (pace->client_ns == 0 || now - pace->client_ns > CLIENTS_WORK_NS)
        return;
    if (now - pace->written_ns >= NS_PER_S) {
        pace->written_rate = pace->written_bytes * 1000 / ((now - pace->written_ns) / NS_PER_MS);
        pace->written_bytes = 0;
        pace->written_ns = now;
    }
    const uint64_t rate =
        (self->options.catch_up_rate != 0 ? self->options.catch_up_rate : DEFAULT_RATE) + 2 * pace->written_rate;
    const uint64_t by_bytes = MAX(bytes, entries * ENTRY_COST) * NS_PER_MS / (rate / 1000 + 1);
    const uint64_t by_time = MIN((now - began_ns) * REACTOR_PAUSE, PAUSE_NS_MAX);
    self->pace.due_ns = MAX(self->pace.due_ns, began_ns) + MAX(by_time, by_bytes);
}

/* Pages go one at a time, and through the receiver's WAL. A voter that is only a moment behind stays with them. */
static bool wants_snapshot(const struct replica *self, uint16_t node, uint64_t next)
{
    const struct paxos *paxos = &self->paxos;
    const bool votes = (paxos->members.voters & paxos_mask(node)) != 0 && !paxos->followers[node].learner;
    return self->leading && !self->memory_only && self->machine != NULL &&
           self->host->disk.pressure[node] == DISK_FREE && (!votes || versions_on_disk_only(self->versions, next)) &&
           progress__left_bytes(self, node) > (uint64_t)SNAPSHOT_CHUNKS * self->host->options.snapshot_chunk;
}

void pace__page_sent(struct replica *self, uint16_t node, uint64_t began_ns, uint64_t first, uint32_t entries,
                     uint64_t bytes)
{
    /* Pages that a quorum needs do not wait for their turn, so their cost could add up to minutes. */
    if (self->host->pace.due_ns <= began_ns + PAUSE_NS_MAX)
        charge_rate(self->host, began_ns, bytes, entries);
    if (self->paxos.role != PAXOS_LEADER || entries == 0)
        return;
    progress__sent(self, node, first, first + entries, entries, bytes + (uint64_t)entries * REFILL_ENTRY_BYTES);
    paxos_prefer_snapshot(&self->paxos, node, wants_snapshot(self, node, first + entries));
}

/* Cameras keep a node busy without using it up. The share therefore grows for as long as the clients keep their rate.
 */
static void adapt_share(struct refill__pace *pace, uint64_t work)
{
    const uint64_t passed_ns = pace->looked_ns - pace->period_ns;
    if (passed_ns < PERIOD_NS)
        return;
    const uint64_t rate = (work - pace->period_work) * 1000 / (passed_ns / NS_PER_MS);
    pace->period_ns = pace->looked_ns;
    pace->period_work = work;
    if (pace->doublings == 0) {
        pace->base_rate = MAX(rate, pace->base_rate * KEPT_PERCENT / 100);
        pace->periods = 0;
    }
    if (passed_ns > 2 * PERIOD_NS || ++pace->periods > PERIODS_MAX)
        pace->base_rate = pace->doublings = 0;
    else if (rate * 100 >= pace->base_rate * KEPT_PERCENT)
        pace->doublings += pace->doublings < DOUBLINGS_MAX;
    else
        pace->doublings -= pace->doublings > 0;
}

void pace__begin(struct host *self, uint64_t written_bytes)
{
    struct refill__pace *pace = &self->refill.pace;
    const int64_t chunk = self->options.snapshot_chunk;
    const uint64_t now = MAX(host__turn(self), pace->looked_ns), from = MAX(pace->looked_ns, now - MIN(now, NS_PER_S));
    const int64_t passed = (int64_t)(now - from), busy = (int64_t)(MAX(from, MIN(now, pace->busy_until_ns)) - from);
    pace->looked_ns = now;
    adapt_share(pace, self->figures.applied + self->figures.reads);
    ASSERT(busy >= 0 && busy <= passed && pace->doublings <= DOUBLINGS_MAX);
    pace->credit_ns += passed - busy + (busy << pace->doublings) / BUSY_SHARE - (pace->sending ? passed : 0);
    pace->credit_ns = MAX(MIN(pace->credit_ns, CREDIT_NS_MAX), -DEBT_NS_MAX);
    pace->credit_bytes +=
        passed * chunk * CHUNKS_PER_S_MIN / (int64_t)NS_PER_S + (int64_t)(written_bytes + written_bytes / GAIN_SHARE);
    pace->credit_bytes = MIN(pace->credit_bytes, CREDIT_CHUNKS_MAX * chunk);
}

/* Entries that the node holds as a follower count too: their writers wait for its disk. */
void pace__end(struct host *self, bool sending)
{
    struct refill__pace *pace = &self->refill.pace;
    if (pace->applied != self->figures.applied || self->load_bytes == 0)
        pace->applied_ns = pace->looked_ns;
    pace->applied = self->figures.applied;
    pace->busy_until_ns = MAX(pace->client_ns + REQUEST_NS, self->load_bytes > 0 ? pace->applied_ns + STUCK_NS : 0);
    pace->sending = sending;
}

uint64_t pace__chunk_due_ns(const struct replica *self)
{
    const struct refill__pace *pace = &self->host->refill.pace;
    const struct paxos *paxos = &self->paxos;
    if (self->host->options.catch_up_rate != 0)
        return self->host->pace.due_ns;
    const bool needed = paxos->last > paxos->stable && pace->looked_ns > paxos->waiting_ns + STUCK_NS;
    if (needed || pace->credit_ns >= 0 || pace->credit_bytes >= 0)
        return 0;
    return pace->looked_ns + MAX((uint64_t)-pace->credit_ns, NS_PER_MS);
}

void pace__chunk_sent(struct host *self, uint64_t began_ns, uint64_t bytes, uint64_t entries)
{
    struct refill__pace *pace = &self->refill.pace;
    const int64_t debt_max = DEBT_CHUNKS_MAX * (int64_t)self->options.snapshot_chunk;
    if (self->options.catch_up_rate != 0)
        charge_rate(self, began_ns, bytes, entries);
    pace->credit_bytes = MAX(pace->credit_bytes, -debt_max) - (int64_t)bytes;
}
