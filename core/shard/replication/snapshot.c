/* Snapshots, at the sender: the stable entries that are kept, in order and perhaps with gaps, then the state machine's
 * facts as of the end, past consensus and its window, to a replica that lacks more than it should be fed.
 *
 * The log is the data, and its entries are immutable and chosen: so making a snapshot stops nobody and copies nothing
 * but the facts, which are bounded. It begins at what the receiver holds, so it goes on by itself after a break,
 * whoever leads by then (but see ask). The receiver's position is the truth; whenever something seems lost it is asked
 * where it stands. See install.c for the other end. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/activities.h"
#include "core/shard/read/read__.h"
#include "core/shard/replication/repair.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/dedup.h"
#include "core/versions/space.h"
#include "core/versions/survivors.h"

#define CHUNKS_IN_FLIGHT 4u
#define PAGE_KEYS        256u /* of the list of survivors */
#define CHUNK_ENTRIES    1024u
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
    struct host__sending *next;
    uint16_t node;
    uint64_t id;
    uint64_t revision; /* the next to be sent; 0: the receiver has not said where it stands */
    uint64_t end;      /* what was there when it began, and in the second lap what has come since */
    bool answered;     /* a node that is down is asked over and over, and must hold nothing back */
    bool second_lap, finish_sent;
    struct bytes facts; /* second lap: as of `end`, as they are sent */
    size_t facts_sent;
    uint64_t retained;               /* second lap: versions_retained as of `end` */
    uint32_t dedup_second;           /* second lap: the deduplication table's time as of `end` */
    uint64_t time, opened;           /* second lap: of the entry `end` */
    uint64_t acked;                  /* the receiver's position, and the bytes of facts that it holds */
    uint64_t upto[CHUNKS_IN_FLIGHT]; /* where the latest chunks end, the oldest at `chunks` modulo their number */
    uint64_t chunks;
    uint64_t sent_ns, heard_ns, pace_ns;
    struct versions_fetch *fetch; /* the entry that is being read for it; NULL: none */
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

static void sending_free(struct replica *self, struct host__sending *sending)
{
    struct host__sending **at = &self->sendings;
    while (*at != sending)
        at = &(*at)->next;
    *at = sending->next;
    bytes_free(&sending->facts);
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

static void send(struct replica *self, struct host__sending *sending, const struct bytes *message, uint64_t now)
{
    struct peer_header header = {.kind = PEER_SNAPSHOT, .group = self->group};
    struct slice parts[3] = {[1] = {message->data, message->size}};
    struct buf *payload = message->size >= self->host->options.large_bytes && self->host->env.send_peer_stream != NULL
                              ? buf_dup(message->data, (uint32_t)message->size)
                              : NULL;
    /* In order among themselves; clients' values need not wait for them. */
    peers__send_stream(self->host, sending->node, PEER_STREAM_SNAPSHOT(self->group), &header, parts,
                       payload != NULL ? 1 : 2, payload);
    buf_unref(payload);
    self->host->figures.snapshot_bytes += message->size;
    sending->sent_ns = now;
}

static void send_bare(struct replica *self, struct host__sending *sending, struct peer_snapshot snapshot, uint64_t now)
{
    struct bytes message = {.data = (uint8_t *)&snapshot, .size = sizeof(snapshot)};
    snapshot.epoch = self->epoch;
    snapshot.id = sending->id;
    snapshot.end = sending->end;
    send(self, sending, &message, now);
}

/* A leader whose ballot has not opened may have applied less than the one before it, and may need the receiver to get
 * any further. What that one sent can reach beyond where this snapshot ends, and lacks what had gone by retention that
 * these facts do not know of yet: so nothing is built on it. */
static void ask(struct replica *self, struct host__sending *sending, uint64_t now)
{
    uint64_t alone = self->leading ? 0 : self->paxos.ballot;
    uint64_t outdated = disk__outdated_before(self, sending->node);
    sending->revision = 0;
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
    sending->node = node;
    sending->id = random_next(&self->host->random) | 1;
    sending->end = versions_applied(self->versions, NULL);
    sending->heard_ns = now;
    sending->next = self->sendings;
    self->sendings = sending;
    host__busy(self);
    LOG_INFO("shard", "group=%u node %u is too far behind to catch up from the log; sending it a snapshot", self->group,
             node);
    if (self->leading)
        ask(self, sending, now);
    else
        sending->sent_ns = now + OPENING_NS - ASK_AGAIN_NS; /* what the receiver holds may count very soon */
}

/* ---- Chunks ---- */

/* The numbers of the versions that the entry made, and their flags, as peer.h lays them out. The entry says what was
 * asked for; what became of it stands in the versions: nothing, where a condition failed. GONE: it is a placeholder,
 * and none is left. */
static enum sluice_status append_numbers(struct replica *self, const struct entry *entry, struct bytes *message)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view;
    size_t offset = 0, at = message->size;
    uint64_t count = 0;
    bool any = false;
    enum sluice_status status = bytes_append(message, &count, sizeof(count));
    if (self->machine == NULL || entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        !machine_makes_versions(command))
        return entry->lost ? SLUICE_GONE : status;
    for (uint32_t number = 0; status == SLUICE_OK && wire_operation_next(command, &offset, &view); number++) {
        struct version version;
        uint64_t made = 0;
        status = machine_made_here(self->versions, entry, command, &view, number, &version);
        if (status == SLUICE_OK) {
            made = peer_made(version.version, version.flags | (entry->lost ? PEER_MADE_LOST : 0));
            any = true;
            version_release(&version);
        } else if (status == SLUICE_NOT_FOUND || status == SLUICE_GONE) {
            status = SLUICE_OK;
        }
        if (status == SLUICE_OK)
            status = bytes_append(message, &made, sizeof(made));
        count++;
    }
    if (status == SLUICE_OK)
        memcpy(message->data + at, &count, sizeof(count));
    return status == SLUICE_OK && entry->lost && !any ? SLUICE_GONE : status;
}

static enum sluice_status append_entry(struct replica *self, const struct entry *entry, struct bytes *message)
{
    static const uint8_t padding[8];
    struct entry_header header;
    uint32_t size = entry->body == NULL ? 0 : entry->body->size;
    size_t before = message->size;
    entry_header_write(entry, &header);
    enum sluice_status status = bytes_reserve(message, sizeof(header) + wire_pad(size));
    if (status == SLUICE_OK)
        status = bytes_append(message, &header, sizeof(header));
    if (status == SLUICE_OK && size > 0)
        status = bytes_append(message, entry->body->data, size);
    if (status == SLUICE_OK)
        status = bytes_append(message, padding, wire_pad(size) - size);
    if (status == SLUICE_OK)
        status = append_numbers(self, entry, message);
    if (status != SLUICE_OK)
        message->size = before;
    return status;
}

static void chunk_sent(struct replica *self, struct host__sending *sending, struct bytes *message,
                       const struct peer_snapshot *head, uint64_t upto, uint64_t now)
{
    memcpy(message->data, head, sizeof(*head));
    send(self, sending, message, now);
    sending->upto[sending->chunks++ % CHUNKS_IN_FLIGHT] = upto;
}

/* The deduplication records from sending->revision on. If they fill a chunk, `*last` is lowered to where they end. */
static enum sluice_status append_records(struct replica *self, const struct host__sending *sending,
                                         struct bytes *message, uint64_t *last)
{
    uint32_t count = CHUNK_ENTRIES;
    enum sluice_status status = bytes_reserve(message, count * sizeof(struct dedup_record));
    if (status != SLUICE_OK)
        return status;
    struct dedup_record *records = (struct dedup_record *)(void *)(message->data + message->size);
    status = dedup_read(self->versions, sending->revision, *last, records, &count);
    if (status != SLUICE_OK)
        return status == SLUICE_CORRUPT ? SLUICE_IO : status; /* no peer can repair a record */
    message->size += count * sizeof(*records);
    if (count == CHUNK_ENTRIES)
        *last = records[count - 1].revision;
    return SLUICE_OK;
}

/* Removes the records beyond the chunk's last revision; the entries behind them move up. */
static void trim_records(struct bytes *message, struct peer_snapshot *head)
{
    uint8_t *records = message->data + sizeof(*head);
    size_t size = 0;
    while (size < head->facts_size && ((const struct dedup_record *)(void *)(records + size))->revision <= head->upto)
        size += sizeof(struct dedup_record);
    memmove(records + size, records + head->facts_size, message->size - sizeof(*head) - head->facts_size);
    message->size -= head->facts_size - size;
    head->facts_size = size;
}

/* BUSY: it is being repaired, or is lost and the receiver's release knows no placeholders. */
static enum sluice_status read_entry(struct replica *self, const struct host__sending *sending, uint64_t revision,
                                     struct entry *out)
{
    versions_read_as(self->versions, &versions_patient);
    enum sluice_status status = repair__entry(self, revision, out);
    versions_read_as(self->versions, NULL);
    if (status == SLUICE_OK && out->lost && host_peer_version(self->host, sending->node) < PEER_VERSION_LOST) {
        buf_unref(out->body);
        return SLUICE_BUSY;
    }
    return status == SLUICE_CORRUPT ? SLUICE_BUSY : status;
}

/* The cache outlasts retention, and the receiver may have no space for what retention removed. Deletes are still sent,
 * since the versions before them may have been. */
static bool is_freed(const struct replica *self, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    size_t offset = 0;
    while (command != NULL && wire_operation_next(command, &offset, &view))
        if (view.operation->kind == WIRE_DELETE)
            return false;
    return command != NULL && versions_entry_freed(self->versions, entry->index);
}

/* What is kept of the entries from sending->revision on, up to the end or a chunk's size. */
static enum sluice_status send_entries(struct replica *self, struct host__sending *sending, uint64_t now)
{
    struct bytes message = {0};
    struct peer_snapshot head = {.type = PEER_SNAPSHOT_ENTRIES,
                                 .epoch = self->epoch,
                                 .id = sending->id,
                                 .first = sending->revision,
                                 .end = sending->end};
    uint64_t next = sending->revision, last = sending->end, until_ns = host__now(self->host) + HOST__PAGE_NS;
    enum sluice_status status = bytes_append(&message, &head, sizeof(head));
    if (status == SLUICE_OK)
        status = append_records(self, sending, &message, &last);
    head.facts_size = message.size - sizeof(head);
    while (status == SLUICE_OK && next <= last && head.count < CHUNK_ENTRIES &&
           (head.count == 0 || (message.size - head.facts_size < self->host->options.snapshot_chunk &&
                                host__now(self->host) < until_ns))) {
        struct entry entry;
        uint64_t found = 0;
        status = versions_next(self->versions, next, &found);
        if (status == SLUICE_NOT_FOUND || (status == SLUICE_OK && found > last)) {
            next = last + 1; /* nothing more is kept */
            status = SLUICE_OK;
            break;
        }
        if (status == SLUICE_OK)
            status = read_entry(self, sending, found, &entry);
        if (status != SLUICE_OK)
            break;
        status = is_freed(self, &entry) ? SLUICE_GONE : append_entry(self, &entry, &message);
        buf_unref(entry.body);
        if (status != SLUICE_OK && status != SLUICE_GONE)
            break;
        next = found + 1;
        head.count += status == SLUICE_OK;
        status = SLUICE_OK;
    }
    if (status == SLUICE_AGAIN || sending->fetch != NULL)
        versions_await(self->versions, &sending->fetch, status != SLUICE_AGAIN);
    if ((status == SLUICE_BUSY || status == SLUICE_AGAIN) && next > sending->revision)
        status = SLUICE_OK; /* up to there; the one that can't be read yet is met again with the next chunk */
    if (status == SLUICE_OK) {
        head.upto = next - 1;
        sending->revision = next;
        trim_records(&message, &head);
        chunk_sent(self, sending, &message, &head, head.upto, now);
    }
    bytes_free(&message);
    return status;
}

struct gathering {
    struct bytes *facts;
    enum sluice_status status;
};

static void gather_fact(void *arg, struct slice name, struct slice value)
{
    static const uint8_t padding[8];
    struct gathering *gathering = arg;
    const struct peer_fact fact = {.name_size = (uint32_t)name.size, .value_size = (uint32_t)value.size};
    size_t size = sizeof(fact) + name.size + value.size;
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(gathering->facts, &fact, sizeof(fact));
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(gathering->facts, name.data, name.size);
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(gathering->facts, value.data, value.size);
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(gathering->facts, padding, wire_pad(size) - size);
}

static void gather_other_fact(void *arg, struct slice name, struct slice value)
{
    if (!replica__is_own_fact(name))
        gather_fact(arg, name, value);
}

/* The second lap ends at what is applied now, and the facts are those of now: consensus feeds the rest. The members are
 * said even where no entry has changed them yet, since the receiver may know none. */
static enum sluice_status begin_second_lap(struct replica *self, struct host__sending *sending)
{
    struct gathering gathering = {&sending->facts, SLUICE_OK};
    struct entry newest;
    sending->second_lap = true;
    sending->retained = versions_retained(self->versions);
    sending->dedup_second = dedup_second(self->versions);
    sending->end = versions_applied(self->versions, &sending->time);
    enum sluice_status status = versions_header(self->versions, sending->end, &newest);
    if (status == SLUICE_OK) {
        sending->opened = newest.opened;
    } else if (status == SLUICE_GONE || status == SLUICE_CORRUPT) {
        sending->opened = self->paxos.stable_opened; /* GONE: this replica got a snapshot up to there itself */
        status = SLUICE_OK;
    }
    if (status == SLUICE_OK)
        status = versions_facts(self->versions, gather_other_fact, &gathering);
    if (self->machine != NULL)
        machine_each_answer(self->machine, gather_fact, &gathering);
    const struct host__opened at_end = {sending->end, sending->opened};
    const struct versions_fact members = replica__members_fact(self), opened = replica__opened_fact(&at_end);
    gather_fact(&gathering, members.name, members.value);
    gather_fact(&gathering, opened.name, opened.value);
    if (status == SLUICE_OK && gathering.status == SLUICE_OK && sending->facts.size > PEER_FACTS_BYTES_MAX)
        status = SLUICE_TOO_LARGE;
    return status != SLUICE_OK ? status : gathering.status;
}

static enum sluice_status send_facts(struct replica *self, struct host__sending *sending, uint64_t now)
{
    struct bytes message = {0};
    struct peer_snapshot head = {.type = PEER_SNAPSHOT_FACTS,
                                 .epoch = self->epoch,
                                 .id = sending->id,
                                 .first = sending->facts_sent,
                                 .upto = sending->end,
                                 .end = sending->end};
    size_t offset = sending->facts_sent;
    while (offset < sending->facts.size && offset - sending->facts_sent < self->host->options.snapshot_chunk) {
        struct slice name, value;
        enum sluice_status status =
            peer_snapshot_fact(sending->facts.data, sending->facts.size, &offset, &name, &value);
        if (status != SLUICE_OK)
            return status;
        head.count++;
    }
    enum sluice_status status = bytes_append(&message, &head, sizeof(head));
    if (status == SLUICE_OK)
        status = bytes_append(&message, sending->facts.data + sending->facts_sent, offset - sending->facts_sent);
    if (status == SLUICE_OK) {
        sending->facts_sent = offset;
        chunk_sent(self, sending, &message, &head, sending->end + offset, now);
    }
    bytes_free(&message);
    return status;
}

static bool needs_survivors(const struct replica *self, const struct host__sending *sending)
{
    return !sending->listing.done && survivors_needed(self->versions) &&
           host_peer_version(self->host, sending->node) >= PEER_VERSION_SURVIVORS;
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
    if (status == SLUICE_OK)
        status = survivors_list(self->versions, &listing->after, machine_restored(self->machine)->last,
                                most < PAGE_KEYS ? most : PAGE_KEYS, &message, &listing->last);
    if (status == SLUICE_OK) {
        send(self, sending, &message, now);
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
    sending->facts.size = 0;
}

static enum sluice_status send_next(struct replica *self, struct host__sending *sending, uint64_t now)
{
    /* Retention may have dropped since what the facts say is there. */
    if (sending->second_lap && sending->revision <= sending->end &&
        (sending->retained != versions_retained(self->versions) ||
         !dedup_unchanged(self->versions, sending->revision, sending->dedup_second)))
        put_off_end(self, sending);
    if (sending->revision > sending->end && !sending->second_lap) {
        if (needs_survivors(self, sending))
            return send_survivors(self, sending, now);
        enum sluice_status status = begin_second_lap(self, sending);
        if (status != SLUICE_OK)
            return status;
    }
    if (sending->revision <= sending->end)
        return send_entries(self, sending, now);
    if (sending->facts_sent < sending->facts.size)
        return send_facts(self, sending, now);
    send_bare(self, sending,
              (struct peer_snapshot){.type = PEER_SNAPSHOT_FINISH,
                                     .first = sending->listing.token,
                                     .upto = sending->end,
                                     .time = sending->time,
                                     .opened = sending->opened,
                                     .facts_size = sending->facts.size},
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

void snapshot__pump(struct replica *self, uint64_t now)
{
    for (struct host__sending *sending = self->sendings, *next; sending != NULL; sending = next) {
        next = sending->next;
        if (self->paxos.role != PAXOS_LEADER) {
            sending_free(self, sending); /* the next leader has its own */
            continue;
        }
        if (now - sending->heard_ns > GIVE_UP_NS) {
            end_transfer(self, sending, false);
            continue;
        }
        disk__check_entries(self, sending->node, &sending->fetch);
        if (!may_send(sending) && now - sending->sent_ns > ASK_AGAIN_NS)
            ask(self, sending, now);
        while (may_send(sending) && now >= sending->pace_ns && now >= self->host->pace.due_ns) {
            uint64_t began = host__now(self->host), bytes = self->host->figures.snapshot_bytes;
            uint64_t revision = sending->revision;
            enum sluice_status status = send_next(self, sending, now);
            if (status == SLUICE_AGAIN)
                break;
            if (status == SLUICE_BUSY) {
                sending->pace_ns = now + REPAIR_NS;
                break;
            }
            if (status != SLUICE_OK) {
                LOG_WARN("shard", "group=%u the snapshot for node %u stops at revision %llu: %s", self->group,
                         sending->node, (unsigned long long)sending->revision, sluice_status_text(status));
                end_transfer(self, sending, false);
                break;
            }
            host__pace(self->host, began, self->host->figures.snapshot_bytes - bytes, sending->revision - revision);
        }
    }
}

uint64_t snapshot__next_ns(const struct replica *self)
{
    uint64_t due = UINT64_MAX;
    for (const struct host__sending *sending = self->sendings; sending != NULL; sending = sending->next) {
        uint64_t pace_ns = sending->pace_ns > self->host->pace.due_ns ? sending->pace_ns : self->host->pace.due_ns;
        uint64_t at = may_send(sending) ? pace_ns : sending->sent_ns + ASK_AGAIN_NS + 1;
        uint64_t check = disk__check_next_ns(self, sending->node);
        due = at < due ? at : due;
        due = check < due ? check : due;
    }
    return due;
}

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
    if (ack->position + ack->facts > sending->acked)
        sending->acked = ack->position + ack->facts;
    if (sending->revision != 0 && ack->state != PEER_SNAPSHOT_BEHIND)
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
    sending->facts_sent = sending->second_lap && ack->facts <= sending->facts.size ? ack->facts : 0;
    sending->acked = ack->position + ack->facts;
    memset(sending->upto, 0, sizeof(sending->upto));
}
