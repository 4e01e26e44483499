/* Damaged entries: whoever reads one asks another replica for it, which has the same, and waits. What comes is checked
 * (checksums; group, epoch and revision; what can still be read of the damaged one), written back, and served. */
#include "core/shard/replication/repair.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/shard/activities.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/corruption/placeholder.h"
#include "protocol/map/map.h"

#define ASK_AGAIN_NS   (200 * NS_PER_MS)
#define GIVE_UP_NS     (5 * NS_PER_S)
#define SILENT_NS      (60 * NS_PER_S) /* a replica that is down may only be restarting */
#define LOST_NS        (10 * NS_PER_S) /* then a reader asks again: a replica with a good copy may have returned */
#define SEARCH_RECORDS 512u            /* between two looks at the clock */

struct host__repair {
    struct host__repair *next;
    uint64_t revision;
    uint64_t asked_ns, since_ns;
    uint16_t node;    /* asked last */
    uint64_t lacking; /* the nodes that have no good copy either */
    bool lost, searched;
    struct placeholder_search *search; /* NULL: none is under way */
    struct entry placeholder;          /* index 0: none yet */
};

/* A long entry that a peer has asked for, and that is being read from the disk. */
struct host__gift {
    struct host__gift *next;
    uint16_t to;
    struct peer_repair wanted;
    struct versions_fetch *fetch;
};
#define GIFTS_MAX 8u /* each may hold 64 MiB; who is left out asks again */

static struct host__repair *find(const struct replica *self, uint64_t revision)
{
    struct host__repair *repair = self->repairs;
    while (repair != NULL && repair->revision != revision)
        repair = repair->next;
    return repair;
}

static void drop(struct replica *self, struct host__repair *repair)
{
    struct host__repair **at = &self->repairs;
    while (*at != repair)
        at = &(*at)->next;
    *at = repair->next;
    self->repair_count--;
    placeholder_search_destroy(repair->search);
    buf_unref(repair->placeholder.body);
    free(repair);
    self->host->next_tick_ns = 0; /* whoever waits for it looks again */
}

static void gift_free(struct host__gift **at)
{
    struct host__gift *gift = *at;
    *at = gift->next;
    versions_fetch_release(gift->fetch);
    free(gift);
}

void repair__drop_all(struct replica *self)
{
    while (self->repairs != NULL)
        drop(self, self->repairs);
    while (self->gifts != NULL)
        gift_free(&self->gifts);
}

static uint64_t other_voters(const struct replica *self)
{
    return self->paxos.members.voters & ~paxos_mask(self->host->options.pairs.node);
}

/* Each of the others in turn, those that can be heard first. 0: there is nobody else. */
static uint16_t whom(const struct replica *self, uint16_t after, uint64_t now)
{
    const struct host *host = self->host;
    uint64_t others = other_voters(self);
    uint16_t silent = 0;
    for (uint16_t i = 1; i <= PAIRS_NODES_MAX; i++) {
        uint16_t node = (uint16_t)((after + i) % PAIRS_NODES_MAX);
        if ((others & paxos_mask(node)) == 0)
            continue;
        if (pairs_alive(&host->pairs, node, 0, now))
            return node;
        silent = silent == 0 ? node : silent;
    }
    return silent;
}

static void ask(struct replica *self, struct host__repair *repair, uint64_t now)
{
    const struct peer_repair body = {.epoch = self->epoch, .revision = repair->revision};
    struct peer_header header = {.kind = PEER_REPAIR_ASK, .group = self->group};
    struct slice parts[2] = {[1] = {&body, sizeof(body)}};
    repair->node = whom(self, repair->node, now);
    repair->asked_ns = now;
    peers__send(self->host, repair->node, &header, parts, 2);
}

/* Lambdas and mirrors do not come back for a lost value, so a silent replica gets time, unless it is being replaced. */
static bool may_return(const struct replica *self, uint16_t node, uint64_t now)
{
    const struct host *host = self->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    const struct map_node *member = map == NULL ? NULL : map_node_find(map, node);
    return (member == NULL || (member->state != MAP_NODE_DRAINING && member->state != MAP_NODE_GONE)) &&
           (now < host->pairs.started_ns + SILENT_NS || now < host->pairs.peers[node].heard_ns + SILENT_NS);
}

/* Has every replica that could help said that it has no good copy? */
static bool is_hopeless(const struct replica *self, const struct host__repair *repair, uint64_t now)
{
    const uint64_t undecided = other_voters(self) & ~repair->lacking;
    for (uint64_t rest = undecided; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (pairs_alive(&self->host->pairs, node, 0, now) || may_return(self, node, now))
            return false;
    }
    return placeholder_possible(self->versions) && (undecided == 0 || repair->lacking != 0);
}

static void declare_lost(struct replica *self, struct host__repair *repair, uint64_t now)
{
    LOG_ERROR("shard", "group=%u revision %llu is corrupt, and no reachable replica has a good copy", self->group,
              (unsigned long long)repair->revision);
    repair->lost = true;
    repair->since_ns = now;
    self->host->figures.repairs_failed++;
    self->host->next_tick_ns = 0;
}

static bool make_room(struct replica *self)
{
    struct host__repair *oldest = NULL;
    if (self->repair_count < REPAIRS_MAX)
        return true;
    for (struct host__repair *repair = self->repairs; repair != NULL; repair = repair->next)
        if (repair->lost && repair->search == NULL)
            oldest = repair;
    if (oldest != NULL)
        drop(self, oldest);
    return oldest != NULL;
}

/* NULL: it cannot begin now. */
static struct host__repair *find_or_begin(struct replica *self, uint64_t revision)
{
    uint64_t now = host__turn(self->host);
    const bool alone = other_voters(self) == 0;
    struct host__repair *repair = find(self, revision);
    if (repair != NULL || revision == 0 || (alone && !placeholder_possible(self->versions)) || !make_room(self))
        return repair;
    repair = calloc(1, sizeof(*repair));
    if (repair == NULL)
        return NULL;
    repair->revision = revision;
    repair->since_ns = now;
    repair->next = self->repairs;
    self->repairs = repair;
    self->repair_count++;
    host__busy(self);
    if (alone) {
        declare_lost(self, repair, now);
        return repair;
    }
    LOG_WARN("shard", "group=%u revision %llu is corrupt on this node; requesting it from another replica", self->group,
             (unsigned long long)revision);
    ask(self, repair, now);
    return repair;
}

bool repair__want(struct replica *self, uint64_t revision)
{
    return find_or_begin(self, revision) != NULL && repair__pending(self, revision);
}

bool repair__pending(const struct replica *self, uint64_t revision)
{
    const struct host__repair *repair = find(self, revision);
    return repair != NULL && (!repair->lost || repair->search != NULL);
}

bool repair__lost(struct replica *self, uint64_t revision)
{
    const struct host__repair *repair = find_or_begin(self, revision);
    return repair != NULL && repair->lost;
}

uint64_t repair__unheard(const struct replica *self, uint64_t revision)
{
    const struct host__repair *repair = find(self, revision);
    return repair != NULL && repair->lost ? other_voters(self) & ~repair->lacking : 0;
}

enum sluice_status repair__entry(struct replica *self, uint64_t revision, struct entry *out)
{
    enum sluice_status status =
        find(self, revision) != NULL ? SLUICE_CORRUPT : versions_entry(self->versions, revision, out);
    struct host__repair *repair = status == SLUICE_CORRUPT ? find_or_begin(self, revision) : NULL;
    if (repair == NULL || !repair->lost)
        return status;
    if (repair->placeholder.index != 0) {
        *out = repair->placeholder;
        if (out->body != NULL)
            buf_ref(out->body);
        return SLUICE_OK;
    }
    if (!repair->searched) {
        const uint64_t cut = self->machine == NULL ? 0 : machine_restored(self->machine)->cut;
        repair->search = placeholder_search_create(self->versions, revision, cut);
        repair->searched = true;
    }
    return repair->search != NULL ? SLUICE_CORRUPT : SLUICE_IO;
}

enum sluice_status repair__made(struct replica *self, const struct entry *entry, const struct wire_command *command,
                                const struct wire_operation_view *view, uint32_t operation, bool with_value,
                                struct version *out, uint64_t *awaits)
{
    uint64_t base = 0; /* the corrupt revision that a patch builds on */
    *awaits = 0;
    if (!entry->lost) {
        enum sluice_status status = machine_made(self->versions, entry, command, view, operation, with_value, out);
        if (status != SLUICE_CORRUPT || !with_value)
            return status;
        base = versions_damaged(self->versions);
    }
    if (base != 0 && !repair__lost(self, base)) {
        *awaits = base;
        return SLUICE_CORRUPT;
    }
    enum sluice_status status = machine_made(self->versions, entry, command, view, operation, false, out);
    if (status == SLUICE_OK && (out->flags & VERSION_TOMBSTONE) == 0)
        out->flags |= VERSION_LOST;
    return status;
}

void repair__lost_text(const struct version *version, char out[LOST_TEXT_BYTES])
{
    (void)snprintf(out, LOST_TEXT_BYTES,
                   "version %llu of %.*s is corrupt on disk, and no reachable replica has a good copy",
                   (unsigned long long)version->version, (int)version->key_size, version->key);
}

static void log_keys(const struct replica *self, const struct entry *placeholder)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (placeholder->body != NULL && wire_operation_next((const void *)placeholder->body->data, &offset, &view))
        if (!wire_key_internal(view.key, view.operation->key_size))
            LOG_ERROR("shard", "group=%u continuing without the corrupt value of %.*s, version %llu", self->group,
                      (int)view.operation->key_size, view.key, (unsigned long long)view.operation->if_version);
}

static void search_on(struct replica *self, struct host__repair *repair, uint64_t now)
{
    struct entry found;
    enum sluice_status status = SLUICE_AGAIN;
    do
        status = placeholder_search_step(repair->search, SEARCH_RECORDS, &found);
    while (status == SLUICE_AGAIN && host__now(self->host) < now + HOST__PAGE_NS);
    if (status == SLUICE_AGAIN)
        return;
    placeholder_search_destroy(repair->search);
    repair->search = NULL;
    repair->since_ns = now;
    self->host->next_tick_ns = 0;
    if (status == SLUICE_OK) {
        repair->placeholder = found;
        log_keys(self, &found);
    }
}

uint64_t repair__pump(struct replica *self, uint64_t now)
{
    uint64_t last_lost = 0;
    for (struct host__repair *repair = self->repairs, *next; repair != NULL; repair = next) {
        next = repair->next;
        if (repair->lost && repair->revision > last_lost)
            last_lost = repair->revision;
        if (repair->search != NULL) {
            search_on(self, repair, now);
        } else if (repair->lost) {
            if (now - repair->since_ns >= LOST_NS)
                drop(self, repair);
        } else if (is_hopeless(self, repair, now)) {
            declare_lost(self, repair, now);
        } else if (now - repair->since_ns > GIVE_UP_NS) {
            LOG_ERROR("shard", "group=%u no replica sent revision %llu in time; it stays corrupt on this node",
                      self->group, (unsigned long long)repair->revision);
            drop(self, repair);
        } else if (now - repair->asked_ns >= ASK_AGAIN_NS) {
            ask(self, repair, now);
        }
    }
    return last_lost;
}

void repair__sample(const struct replica *self, struct activities *out)
{
    for (const struct host__repair *repair = self->repairs; repair != NULL; repair = repair->next)
        if (!repair->lost || repair->search != NULL)
            activities_note(
                out, (struct activity_sample){.kind = ACTIVITY_REPAIR, .shard = self->group, .part = repair->revision},
                "%s of the corrupt revision %llu", repair->lost ? "a search for the keys" : "another replica's copy",
                (unsigned long long)repair->revision);
}

uint64_t repair__next_ns(const struct replica *self)
{
    uint64_t next = UINT64_MAX;
    for (const struct host__repair *repair = self->repairs; repair != NULL; repair = repair->next) {
        if (repair->search != NULL)
            return 0;
        const uint64_t due = repair->lost ? repair->since_ns + LOST_NS : repair->asked_ns + ASK_AGAIN_NS;
        next = due < next ? due : next;
    }
    return next;
}

static void give_later(struct replica *self, uint16_t to, const struct peer_repair *wanted)
{
    struct versions_fetch *fetch = versions_awaited(self->versions);
    uint32_t count = 0;
    bool asked = false;
    for (const struct host__gift *gift = self->gifts; gift != NULL; gift = gift->next, count++)
        asked = asked || (gift->to == to && gift->wanted.revision == wanted->revision);
    struct host__gift *gift = asked || count >= GIFTS_MAX ? NULL : malloc(sizeof(*gift));
    if (gift == NULL) {
        versions_fetch_release(fetch);
        return;
    }
    *gift = (struct host__gift){.next = self->gifts, .to = to, .wanted = *wanted, .fetch = fetch};
    self->gifts = gift;
    host__busy(self);
}

/* An entry that this replica has accepted but not applied can be given soon. */
static bool lacks(const struct replica *self, uint64_t revision, enum sluice_status status)
{
    if (status == SLUICE_NOT_FOUND)
        return revision > self->paxos.match || self->paxos.role != PAXOS_FOLLOWER;
    return status != SLUICE_OK && status != SLUICE_AGAIN && status != SLUICE_MEMORY;
}

static void deny(struct replica *self, uint16_t to, const struct peer_repair *wanted)
{
    struct peer_header header = {.kind = PEER_REPAIR, .group = self->group};
    struct slice parts[2] = {[1] = {wanted, sizeof(*wanted)}};
    peers__send(self->host, to, &header, parts, 2);
}

static void give(struct replica *self, uint16_t to, const struct peer_repair *wanted)
{
    static const uint8_t padding[8];
    struct entry entry;
    versions_read_as(self->versions, &versions_patient);
    enum sluice_status status = versions_entry(self->versions, wanted->revision, &entry);
    versions_read_as(self->versions, NULL);
    if (status == SLUICE_AGAIN)
        give_later(self, to, wanted);
    if (status == SLUICE_CORRUPT)
        (void)repair__want(self, wanted->revision);
    if (lacks(self, wanted->revision, status))
        deny(self, to, wanted);
    if (status != SLUICE_OK)
        return; /* it asks the next one */
    struct entry_header entry_header;
    struct peer_header header = {.kind = PEER_REPAIR, .group = self->group};
    size_t size = entry.body == NULL ? 0 : entry.body->size;
    struct slice parts[5] = {[1] = {wanted, sizeof(*wanted)},
                             [2] = {&entry_header, sizeof(entry_header)},
                             [3] = {size == 0 ? NULL : entry.body->data, size},
                             [4] = {padding, wire_pad(size) - size}};
    entry_header_write(&entry, &entry_header);
    if (size >= self->host->options.large_bytes)
        peers__send_stream(self->host, to, 0, &header, parts, 3, entry.body);
    else
        peers__send(self->host, to, &header, parts, 5);
    buf_unref(entry.body);
}

void repair__give(struct replica *self)
{
    for (struct host__gift **at = &self->gifts; *at != NULL;) {
        if (!versions_fetch_done((*at)->fetch)) {
            at = &(*at)->next;
            continue;
        }
        /* It is held until it was read again. */
        struct host__gift *gift = *at;
        *at = gift->next;
        give(self, gift->to, &gift->wanted);
        gift->next = NULL;
        gift_free(&gift);
    }
}

static void take(struct replica *self, uint16_t from, const struct peer_repair *given, const uint8_t *data, size_t size,
                 struct buf *payload)
{
    struct entry entry;
    struct host__repair *repair = find(self, given->revision);
    if (repair == NULL)
        return; /* somebody else gave it already */
    if (size == 0) {
        const bool news = (repair->lacking & paxos_mask(from)) == 0;
        repair->lacking |= paxos_mask(from);
        if (news && !repair->lost && (other_voters(self) & ~repair->lacking) != 0)
            ask(self, repair, host__turn(self->host));
        return;
    }
    enum sluice_status status = peer_entry_read(data, size, payload, &entry);
    if (status == SLUICE_OK) {
        if (entry.group != self->group || entry.epoch != self->epoch || entry.index != given->revision)
            status = SLUICE_INVALID;
        if (status == SLUICE_OK)
            status = versions_repair(self->versions, &entry);
        buf_unref(entry.body);
    }
    if (status == SLUICE_BUSY) /* the copy is trimmed further than this replica is yet, so it asks again */
        return;
    if (status != SLUICE_OK) {
        LOG_WARN("shard", "group=%u cannot use node %u's copy of the corrupt revision %llu: %s", self->group, from,
                 (unsigned long long)given->revision, sluice_status_text(status));
        if (status == SLUICE_CONFLICT)
            repair->lacking |= paxos_mask(from);
        return;
    }
    self->host->figures.repairs++;
    drop(self, repair);
}

void repair__message(struct replica *self, uint16_t from, uint8_t kind, const void *data, size_t size,
                     struct buf *payload)
{
    struct peer_repair head;
    if (size < sizeof(head) || (kind == PEER_REPAIR_ASK && size != sizeof(head))) {
        LOG_WARN("shard", "group=%u node %u sent a malformed repair message", self->group, from);
        return;
    }
    memcpy(&head, data, sizeof(head));
    if (head.epoch != self->epoch)
        return;
    if (kind == PEER_REPAIR_ASK)
        give(self, from, &head);
    else
        take(self, from, &head, (const uint8_t *)data + sizeof(head), size - sizeof(head), payload);
}
