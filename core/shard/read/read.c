/* Reads: under a lease or by asking a quorum, at a closed time, or at the stable prefix. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_scopes.h"
#include "core/shard/read/purged.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/read_author.h"
#include "core/shard/replication/repair.h"
#include "core/shard/replication/replication__.h"
#include "core/shard/write/delivered.h"
#include "core/shard/write/write__.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/order.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/event_time/progress.h"
#include "protocol/lambda/waiting.h"
#include "protocol/retained.h"
#include "protocol/stored_type.h"

#define REPAIR_TRIES 3u             /* entries that one read may wait for */
#define SEARCH_STEPS 4096u          /* versions that a read by object time skips in one round */
#define LEAVE_NS     (2 * NS_PER_S) /* so long a read waits for another leader */
#define SILENCE_NS   (4 * NS_PER_S) /* so long a silent replica may still serve what this one cannot read */

/* One record with its value, or with the part of it that was asked for; the value goes out of the entry's own buffer.
 */
static void reply_version(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                          const struct version *version)
{
    struct wire_record record;
    uint32_t offset = 0, carried = 0;
    enum sluice_status status = SLUICE_OK;
    uint32_t flags = object_time__reply_flags(self, header, query);
    if (version->flags & VERSION_TOMBSTONE) {
        status = SLUICE_DELETED;
        flags |= WIRE_FLAG_RECORD;
    } else if (query->values) {
        if (version->value_size == 0 && large_find(version->content_type, version->content_type_size) != NULL) {
            status = SLUICE_TOO_LARGE;
            flags |= WIRE_FLAG_RECORD;
        } else if (query->get.offset > 0 && query->get.offset >= version->value_size) {
            status = SLUICE_RANGE;
            flags |= WIRE_FLAG_RECORD;
        } else {
            offset = (uint32_t)query->get.offset;
            uint64_t rest = version->value_size - offset;
            carried = (uint32_t)(query->get.length < rest ? query->get.length : rest);
        }
    }
    char scratch[WIRE_STORED_TYPE_BYTES_MAX];
    size_t type_size = 0;
    const char *type = serve__type(version, header->flags, &type_size, scratch);
    serve__record(self, version, type_size, carried, &record);
    if (!query->values)
        record.flags &= (uint16_t)~WIRE_RECORD_VALUE;
    size_t plain = sizeof(record) + record.key_size + record.content_type_size + carried;
    const struct wire_header reply = serve__header(self->host, header->request_id, self->group, status, flags, plain);
    const struct slice parts[3] = {{&record, sizeof(record)}, {version->key, version->key_size}, {type, type_size}};
    uint32_t start = 0;
    if (carried > 0)
        start = (uint32_t)((const uint8_t *)version->value - version->owner->data) + offset - version->value_from;
    serve__send(self->host, link, &reply, parts, 3, carried > 0 ? version->owner : NULL, start, carried);
}

bool read__labels_match(const struct query *query, const struct version *version)
{
    struct labeled_version scratch;
    const struct version *shown = query->labels.size > 0 ? version_labeled(version, &scratch) : version;
    return query_labels_match(query, shown->content_type, shown->content_type_size);
}

/* Does the answer wait for a platform time to be closed, and for which? */
static bool timed_read(struct replica *self, const struct wire_header *header, const struct query *query,
                       uint64_t *time)
{
    if (query->by_event_time)
        return object_time__waits(self, header, query, time);
    *time = query->at;
    return query->timed;
}

/* Is everything here that the client has heard of? */
static bool has_heard(struct replica *self, const struct wire_header *header)
{
    return header->after == 0 || replica__closed_time(self) >= header->after;
}

/* Once `time` is closed, is all known here that was up to it? A restore alone adds to the past, and this replica may
 * have missed some of one. */
static bool knows_past(struct replica *self, const struct wire_header *header, const struct query *query, uint64_t time)
{
    return !object_time__reads_present(query) && !machine_restorable(self->machine, time) &&
           (header->after <= time || has_heard(self, header));
}

/* Must a read that waits know that this replica still leads? */
static bool needs_lead(struct replica *self, const struct wire_header *header, const struct query *query)
{
    uint64_t time;
    return !timed_read(self, header, query, &time) || !knows_past(self, header, query, time);
}

static struct host__waiting *wait_for_it(struct replica *self, void *link, const struct wire_header *header,
                                         const struct query *query)
{
    size_t size = sizeof(struct host__waiting) + query_texts_size(query);
    if (self->waiting_count >= self->host->options.requests_max || !host__load_room(self, size)) {
        self->host->figures.refused_busy++;
        serve__text(self->host, link, header, SLUICE_BUSY,
                    "the shard's queue of waiting reads is full (at most 16384, fewer if memory is short); try again "
                    "in a moment");
        return NULL;
    }
    struct host__waiting *waiting = calloc(1, size);
    const struct versions_search *search = &self->host->search;
    if (waiting != NULL && search->key_size > 0 && (waiting->search = malloc(sizeof(*search))) != NULL)
        *waiting->search = *search;
    if (waiting == NULL || (search->key_size > 0 && waiting->search == NULL)) {
        free(waiting);
        serve__text(self->host, link, header, SLUICE_MEMORY, "the node is out of memory");
        return NULL;
    }
    uint64_t timeout_ms = header->timeout_ms == 0 ? 5000 : header->timeout_ms;
    waiting->link = link;
    waiting->header = *header;
    waiting->deadline_ns = host__now(self->host) + timeout_ms * NS_PER_MS;
    waiting->asks = needs_lead(self, header, query);
    waiting->query = query_copy(query, waiting->texts);
    *self->waiting_tail = waiting;
    self->waiting_tail = &waiting->next;
    self->waiting_count++;
    host__busy(self);
    host__load_add(self, size);
    self->read_bytes += size;
    return waiting;
}

bool read__wait_for_repair(struct replica *self, void *link, const struct wire_header *header,
                           const struct query *query, uint64_t revision, uint32_t tries)
{
    if (tries >= REPAIR_TRIES || !repair__want(self, revision))
        return false;
    struct host__waiting *waiting = wait_for_it(self, link, header, query);
    if (waiting != NULL) {
        waiting->repair = revision;
        waiting->tries = tries + 1;
    }
    return true;
}

/* Heartbeats may be yet to come after this node's start, and be late after a pause of either node. */
static bool anybody_else(const struct replica *self)
{
    const struct pairs *pairs = &self->host->pairs;
    const uint64_t now = host__now(self->host);
    for (uint64_t rest = self->paxos.members.voters & ~paxos_mask(pairs->options.node); rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (now < MAX(pairs->started_ns, pairs->peers[node].granted_ns) + SILENCE_NS ||
            pairs_alive(pairs, node, 0, now))
            return true;
    }
    return false;
}

void read__leave_it(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                    bool found)
{
    struct host *host = self->host;
    uint64_t now = host__now(host);
    bool leads = self->paxos.role == PAXOS_LEADER;
    if (!found && host->figures.unreadable++ == 0)
        LOG_ERROR("shard",
                  "group=%u cannot read the index: the local database is corrupt; redirecting reads to other replicas",
                  self->group);
    if (leads && self->leave_ns == 0)
        self->leave_ns = now + LEAVE_NS;
    if (!anybody_else(self) || (leads && now >= self->leave_ns)) {
        serve__text(host, link, header, SLUICE_CORRUPT, sluice_status_text(SLUICE_CORRUPT));
    } else if (leads) {
        struct host__waiting *waiting = wait_for_it(self, link, header, query);
        if (waiting != NULL)
            waiting->leaves = true;
    } else {
        serve__elsewhere(self, link, header->request_id);
    }
}

static void resume_next_round(struct replica *self, struct host__waiting *waiting, uint32_t tries)
{
    waiting->resumes = true;
    waiting->tries = tries;
    self->host->next_tick_ns = 0;
}

void read__wait_for_value(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                          uint32_t tries)
{
    struct versions_fetch *fetch = versions_awaited(self->versions);
    struct host__waiting *waiting = wait_for_it(self, link, header, query);
    if (waiting == NULL) {
        versions_fetch_release(fetch);
        return;
    }
    waiting->fetch = fetch;
    waiting->tries = tries;
    if (self->host->search.stopped)
        resume_next_round(self, waiting, tries);
}

void read__yield(struct replica *self, void *link, const struct wire_header *header, const struct query *rest,
                 enum sluice_status status, uint32_t tries)
{
    if (status == SLUICE_AGAIN) {
        read__wait_for_value(self, link, header, rest, tries);
        return;
    }
    struct host__waiting *waiting = wait_for_it(self, link, header, rest);
    if (waiting != NULL)
        resume_next_round(self, waiting, tries);
}

uint64_t read__restored_cut(const struct replica *self, const struct query *query, uint64_t scopes)
{
    const uint64_t cut = machine_restored_cut(self->machine, scopes);
    const bool keys_tell = query->by_event_time && query->known >= cut;
    return keys_tell && machine_restored_all_keys(self->machine, cut) ? 0 : cut;
}

bool read__before_restored(const struct replica *self, const struct query *query)
{
    const struct slice key = query->key;
    return query->timed && self->machine != NULL &&
           query->at < read__restored_cut(self, query, versions_scopes_under(self->versions, key)) &&
           (query->by_event_time || !machine_restored_hold(self->machine, query->at, query->at + 1));
}

/* A restored stand-in does not say when its key was deleted. */
static bool is_missing_time(const struct replica *self, const struct query *query, const struct version *found)
{
    const uint32_t flags = VERSION_RESTORED | VERSION_TOMBSTONE;
    return restored_is_stand_in((found->flags & flags) == flags, found->content_type, found->content_type_size) &&
           read__before_restored(self, query);
}

/* The version that had a renumbered copy's number, or was the latest at its commit timestamp, is missing. */
static bool is_missing_version(const struct query *query, const struct version *found)
{
    const bool asks_for_original =
        query->get.by_version ? !query->get.takes_renumbered : query->timed && !query->by_event_time;
    return asks_for_original && version_is_renumbered(found);
}

static bool is_missing_value(const struct query *query, const struct version *found)
{
    if ((found->flags & VERSION_RESTORED) == 0 || found->value_size != 0 ||
        !(query->get.by_version || query->by_event_time))
        return false;
    const struct stored_type type = stored_type_read(found->content_type, found->content_type_size);
    return type.type_size == strlen(RESTORED_LOST_TYPE) && memcmp(type.type, RESTORED_LOST_TYPE, type.type_size) == 0;
}

static enum sluice_status find_version(struct replica *self, const struct query *query, bool with_value,
                                       struct version *version)
{
    struct slice key = query->key;
    enum sluice_status status;
    if (query->get.by_version) {
        status = versions_by_version(self->versions, key, query->get.version, with_value, version);
    } else if (query->by_event_time) {
        uint64_t at = query->timed ? query->at : host_time(self->host);
        status = (query->joins ? versions_joined_at : versions_by_object_time)(self->versions, key, at, query->known,
                                                                               with_value, version);
    } else if (query->timed) {
        status = purged__may_cover(self, key, query->at)
                     ? SLUICE_GONE
                     : versions_by_time(self->versions, key, query->at, with_value, version);
    } else {
        status = versions_latest(self->versions, key, with_value, version);
    }
    if (status == SLUICE_OK && (is_missing_time(self, query, version) || is_missing_version(query, version) ||
                                is_missing_value(query, version))) {
        version_release(version);
        return SLUICE_GONE;
    }
    if (query->get.by_version)
        return status;
    if (status == SLUICE_OK && !query->by_event_time)
        return versions_to_current(self->versions, key, with_value, version);
    return status == SLUICE_NOT_FOUND && read__before_restored(self, query) ? SLUICE_GONE : status;
}

bool read__refuse_foreign(struct replica *self, void *link, const struct wire_header *header, const struct query *query)
{
    struct host *host = self->host;
    if (host->env.owns(host->env.arg, self->group, query->key.data, query->key.size) ||
        resume_is_key(query->key.data, query->key.size))
        return false;
    serve__text(host, link, header, SLUICE_STALE_MAP, "the key belongs to another shard in the current cluster map");
    return true;
}

/* A corrupt backdated version must not hide the current value behind it. */
static enum sluice_status find_behind_corrupt(struct replica *self, const struct query *query, struct version *version)
{
    if (query->get.by_version || query->by_event_time || find_version(self, query, false, version) != SLUICE_OK)
        return SLUICE_CORRUPT;
    if ((version->flags & VERSION_TOMBSTONE) != 0)
        return SLUICE_OK;
    const uint64_t number = version->version;
    version_release(version);
    return versions_by_version(self->versions, query->key, number, true, version);
}

static void serve_get(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                      uint32_t tries)
{
    struct version version;
    const struct versions_manner part = {.offset = query->get.offset, .size = query->get.length};
    versions_read_as(self->versions, &part);
    enum sluice_status status = find_version(self, query, query->values, &version);
    if (status == SLUICE_CORRUPT && query->values)
        status = find_behind_corrupt(self, query, &version);
    versions_read_as(self->versions, NULL);
    if (status == SLUICE_AGAIN) {
        read__wait_for_value(self, link, header, query, tries);
        return;
    }
    versions_search_with(self->versions, NULL);
    /* The index says which entry it is, unless it is one that the version builds on. */
    bool found = status == SLUICE_CORRUPT && find_version(self, query, false, &version) == SLUICE_OK;
    if (found) {
        uint64_t damaged = versions_damaged(self->versions);
        uint64_t revision = damaged != 0 ? damaged : version.revision;
        const bool lost = repair__lost(self, revision);
        if (lost) {
            char text[LOST_TEXT_BYTES];
            repair__lost_text(&version, text);
            serve__text(self->host, link, header, SLUICE_CORRUPT, text);
        }
        version_release(&version);
        if (lost || read__wait_for_repair(self, link, header, query, revision, tries))
            return;
    }
    if (status == SLUICE_CORRUPT) {
        read__leave_it(self, link, header, query, found);
        return;
    }
    if (status != SLUICE_OK) {
        const char *text = sluice_status_text(status);
        uint32_t flags = object_time__reply_flags(self, header, query);
        if (!read__refuse_foreign(self, link, header, query))
            host_reply(self->host, link, header, status, flags, text, strlen(text));
        return;
    }
    reply_version(self, link, header, query, &version);
    version_release(&version);
}

static void serve_author(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                         uint32_t tries)
{
    struct bytes body = {0};
    uint64_t damaged;
    versions_read_as(self->versions, &versions_patient);
    enum sluice_status status = read_author__reply(self, query, header->flags, &body, &damaged);
    versions_read_as(self->versions, NULL);
    if (status == SLUICE_OK) {
        host_reply(self->host, link, header, SLUICE_OK, 0, body.data, body.size);
    } else if (status == SLUICE_AGAIN) {
        read__wait_for_value(self, link, header, query, tries);
    } else if (status == SLUICE_CORRUPT) {
        if (damaged == 0 || !read__wait_for_repair(self, link, header, query, damaged, tries))
            read__leave_it(self, link, header, query, damaged != 0);
    } else if (query->key.size == 0 || !read__refuse_foreign(self, link, header, query)) {
        serve__text(self->host, link, header, status, sluice_status_text(status));
    }
    bytes_free(&body);
}

static void serve_range(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                        uint32_t tries)
{
    uint64_t damaged = 0;
    versions_read_as(self->versions, &versions_patient);
    const enum sluice_status status = range__serve(self, link, header, query, &damaged);
    versions_read_as(self->versions, NULL);
    if (status == SLUICE_AGAIN)
        read__wait_for_value(self, link, header, query, tries);
    else if (status == SLUICE_CORRUPT && !read__wait_for_repair(self, link, header, query, damaged, tries))
        read__leave_it(self, link, header, query, true);
}

/* A replica that is new or has lost data lacks objects of any age, until it reaches a leader's commit index. */
static bool is_refilling(const struct replica *self)
{
    const struct paxos *paxos = &self->paxos;
    const bool votes = !paxos->options.amnesiac && (paxos->members.voters & paxos_mask(paxos->options.node)) != 0;
    return !votes && (paxos->leader_stable == 0 || paxos->stable < paxos->leader_stable);
}

/* May this read be answered from here, now? OK; AGAIN: wait; anything else is the answer. `round`: the one that a
 * linearizable read waits for, where there is no lease. */
static enum sluice_status read_gate(struct replica *self, const struct wire_header *header, const struct query *query,
                                    uint64_t round)
{
    bool stable = (header->flags & WIRE_FLAG_STABLE) != 0;
    bool leads = self->paxos.role == PAXOS_LEADER;
    if (leads && object_time__awaits_progress(self, header, query))
        return SLUICE_AGAIN;
    uint64_t time;
    bool timed = timed_read(self, header, query, &time);
    if (timed && !replica__closed(self, time))
        return leads ? SLUICE_AGAIN : SLUICE_NOT_LEADER;
    if (timed ? knows_past(self, header, query, time) : stable && has_heard(self, header) && !is_refilling(self))
        return SLUICE_OK;
    /* Only a read that misses nothing will do: who leads may have been replaced and not have heard of it. */
    if (!leads)
        return SLUICE_NOT_LEADER;
    if (!self->leading)
        return SLUICE_AGAIN;
    if (!self->host->options.leases_off && paxos_lease_valid(&self->paxos, host__now(self->host)))
        return SLUICE_OK;
    return round != 0 && round <= self->rounds_done ? SLUICE_OK : SLUICE_AGAIN;
}

void read__forget_rounds(struct replica *self)
{
    self->rounds_done = 0;
    for (struct host__waiting *waiting = self->waiting; waiting != NULL; waiting = waiting->next) {
        waiting->asks = waiting->asks || waiting->round != 0;
        waiting->round = waiting->barrier = 0;
    }
}

/* Without a lease a quorum is asked whether this replica still leads: one round for all reads that came by now (Raft
 * thesis, 6.4). What is stable when it began has everything in it that was acknowledged before. */
static bool begin_round(struct replica *self)
{
    struct paxos_event event = {.type = PAXOS_EVENT_READ};
    bool wanted = false;
    for (struct host__waiting *waiting = self->waiting; waiting != NULL; waiting = waiting->next)
        wanted = wanted || waiting->asks;
    if (!wanted || !self->leading)
        return false;
    uint64_t before = self->paxos.read_sequence;
    replica__step(self, &event, NULL, NULL);
    if (!self->leading || self->paxos.read_sequence == before)
        return false;
    self->host->figures.read_rounds++;
    for (struct host__waiting *waiting = self->waiting; waiting != NULL; waiting = waiting->next)
        if (waiting->asks) {
            waiting->asks = false;
            waiting->round = self->paxos.read_sequence;
        }
    return self->rounds_done >= self->paxos.read_sequence; /* there is nobody else to ask */
}

/* Does the answer depend on what was in the shard's memory before that was lost? */
static bool is_lost(const struct replica *self, const struct query *query)
{
    if (query->kind == QUERY_TIME || query->kind == QUERY_RANGE)
        return false;
    const uint64_t began = machine_began(self->machine);
    if (query->kind == QUERY_HISTORY && query->history.behind != 0)
        return false; /* a later page by the object clock begins at a version that is there */
    if (query_has_span(query))
        return query->time_from != 0 && query->time_from < began;
    return query->timed && query->at < began;
}

/* An import starts a key's history anew after a loss of memory, as it does after a purge. */
static bool is_reimported(const struct replica *self, const struct query *query)
{
    const uint64_t began = machine_began(self->machine), time = query_has_span(query) ? query->time_from : query->at;
    const struct slice key = query->key;
    struct version version;
    if (!self->memory_only || query->kind == QUERY_LIST || !query->by_event_time || began - time < BACKDATED_LIVE_NS ||
        versions_by_object_time(self->versions, key, began - BACKDATED_LIVE_NS, UINT64_MAX, false, &version) !=
            SLUICE_OK)
        return false;
    const bool absolute = version.object_time >= BACKDATED_ABSOLUTE_NS;
    version_release(&version);
    return absolute;
}

/* Reads that search share a round's time: once that is used up, each takes a few steps only. */
static void search_begin(struct replica *self, const struct versions_search *before)
{
    struct host *host = self->host;
    uint32_t steps = host__now(host) < host__turn(host) + HOST__PAGE_NS ? SEARCH_STEPS : READ__SKIPS_MIN;
    if (before != NULL)
        host->search = *before;
    host->search.steps = steps < host->options.scan_keys_max ? steps : host->options.scan_keys_max;
    host->search.stopped = false;
    versions_search_with(self->versions, &host->search);
}

static void serve_read_now(struct replica *self, void *link, const struct wire_header *header,
                           const struct query *query, uint32_t tries, const struct versions_search *search)
{
    self->host->figures.reads++;
    if (is_lost(self, query) && !is_reimported(self, query)) {
        serve__text(self->host, link, header, SLUICE_EPOCH_LOST,
                    "the pool has lost its memory since that time; read at a later one");
        return;
    }
    if (query->by_event_time && query->timed)
        search_begin(self, search);
    switch (query->kind) {
    case QUERY_GET:
        serve_get(self, link, header, query, tries);
        break;
    case QUERY_AUTHOR:
    case QUERY_AUTHORS:
    case QUERY_VERDICT:
        serve_author(self, link, header, query, tries);
        break;
    case QUERY_LIST:
        pages__serve_list(self, link, header, query, tries);
        break;
    case QUERY_HISTORY:
        pages__serve_history(self, link, header, query, tries);
        break;
    case QUERY_SERIES:
        pages__serve_series(self, link, header, query, tries);
        break;
    case QUERY_RANGE:
        serve_range(self, link, header, query, tries);
        break;
    default:
        (void)host_time(self->host);
        host_reply(self->host, link, header, SLUICE_OK, 0, NULL, 0);
        break;
    }
    versions_search_with(self->versions, NULL);
    self->host->search.key_size = 0;
    self->host->search.stopped = false;
}

static void waiting_free(struct replica *self, struct host__waiting *waiting)
{
    const size_t size = sizeof(*waiting) + query_texts_size(&waiting->query);
    self->waiting_count--;
    host__load_drop(self, size);
    self->read_bytes -= size;
    versions_fetch_release(waiting->fetch);
    free(waiting->search);
    free(waiting);
}

/* What must be stable before this read, because it was acknowledged early. */
static uint64_t barrier_of(struct replica *self, const struct wire_header *header, const struct query *query)
{
    if (self->delivered == NULL || !needs_lead(self, header, query) ||
        ((header->flags & WIRE_FLAG_STABLE) != 0 && has_heard(self, header)))
        return 0;
    return delivered__barrier(self, query);
}

void read__serve(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    struct query query;
    const char *why = "malformed";
    const enum sluice_status status = query_decode(header->type, body, header->body_size, &query, &why);
    if (status != SLUICE_OK) {
        serve__text(self->host, link, header, status, why);
        return;
    }
    if (trigger__refuses_read(self, &query)) {
        serve__text(self->host, link, header, SLUICE_TRIGGER_POOL,
                    "a trigger pool dispatches events and stores nothing; watch the key instead");
        return;
    }
    enum sluice_status gate = read_gate(self, header, &query, 0);
    uint64_t barrier = barrier_of(self, header, &query);
    if (gate == SLUICE_OK && barrier <= self->paxos.stable) {
        serve_read_now(self, link, header, &query, 0, NULL);
    } else if (gate == SLUICE_OK || gate == SLUICE_AGAIN) {
        struct host__waiting *waiting = wait_for_it(self, link, header, &query);
        if (waiting != NULL)
            waiting->barrier = barrier;
    } else {
        serve__elsewhere(self, link, header->request_id);
    }
}

static void look_again(struct replica *self, uint64_t now)
{
    struct host__waiting *list = self->waiting;
    self->waiting = NULL;
    self->waiting_tail = &self->waiting;
    while (list != NULL) {
        struct host__waiting *waiting = list;
        list = list->next;
        waiting->next = NULL;
        const struct query *query = &waiting->query;
        enum sluice_status gate = repair__pending(self, waiting->repair) || !versions_fetch_done(waiting->fetch)
                                      ? SLUICE_AGAIN
                                      : read_gate(self, &waiting->header, query, waiting->round);
        if (gate == SLUICE_OK && waiting->barrier > self->paxos.stable)
            gate = SLUICE_AGAIN;
        if (waiting->leaves)
            gate = self->paxos.role != PAXOS_LEADER ? SLUICE_NOT_LEADER
                   : now < self->leave_ns           ? SLUICE_AGAIN
                                                    : SLUICE_CORRUPT;
        if (gate == SLUICE_AGAIN && now < waiting->deadline_ns) {
            if (!waiting->asks && waiting->round == 0) /* a restore may have begun meanwhile */
                waiting->asks = needs_lead(self, &waiting->header, query);
            *self->waiting_tail = waiting;
            self->waiting_tail = &waiting->next;
            continue;
        }
        if (gate == SLUICE_OK && waiting->resumes && now >= waiting->deadline_ns) {
            serve__text(
                self->host, waiting->link, &waiting->header, SLUICE_DEADLINE,
                waiting->search != NULL
                    ? "the read did not get past the key's newer versions before its deadline; allow more time"
                    : "the listing did not get past the deleted keys before its deadline; allow more time, or use a "
                      "longer prefix");
        } else if (gate == SLUICE_OK) {
            struct host__waiting **again = self->waiting_tail;
            /* Should it come to wait again, that is for what is left of its time. */
            uint64_t left = waiting->deadline_ns > now ? (waiting->deadline_ns - now) / NS_PER_MS + 1 : 1;
            waiting->header.timeout_ms = (uint32_t)left;
            serve_read_now(self, waiting->link, &waiting->header, query, waiting->tries, waiting->search);
            if (*again != NULL && (*again)->resumes)
                (*again)->deadline_ns = waiting->deadline_ns;
        } else if (gate == SLUICE_CORRUPT)
            serve__text(self->host, waiting->link, &waiting->header, gate, sluice_status_text(gate));
        else if (gate == SLUICE_AGAIN)
            serve__text(self->host, waiting->link, &waiting->header, SLUICE_DEADLINE,
                        waiting->fetch != NULL ? "the value could not be read from the disk before the deadline"
                        : waiting->barrier > self->paxos.stable
                            ? "a write with ack=delivered did not reach a quorum's disks before the read's deadline"
                            : "the shard could not close that time, or reach its quorum, before the deadline");
        else
            serve__elsewhere(self, waiting->link, waiting->header.request_id);
        waiting_free(self, waiting);
    }
}

void read__waiting(struct replica *self, uint64_t now)
{
    look_again(self, now);
    if (begin_round(self))
        look_again(self, now);
}

void read__drop_waiting(struct replica *self, void *link)
{
    struct host__waiting **at = &self->waiting;
    while (*at != NULL) {
        struct host__waiting *waiting = *at;
        if (link == NULL || waiting->link == link) {
            *at = waiting->next;
            waiting_free(self, waiting);
        } else {
            at = &waiting->next;
        }
    }
    self->waiting_tail = at;
}
