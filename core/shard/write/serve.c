/* Core RPC: requests of clients to the shards, and their answers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "core/base/text.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/machine/idempotency.h"
#include "core/shard/machine/machine_runs.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/waiting.h"
#include "core/shard/replication/replication__.h"
#include "core/shard/retention/pins.h"
#include "core/shard/retention/restate.h"
#include "core/shard/retention/retention__.h"
#include "core/shard/write/bulk_admit.h"
#include "core/shard/write/delivered.h"
#include "core/shard/write/mirrored.h"
#include "core/shard/write/quota.h"
#include "core/shard/write/write__.h"
#include "core/versions/delta.h"
#include "protocol/bulk.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/precedence.h"
#include "protocol/map/quota.h"
#include "protocol/stored_type.h"

void serve__send(struct host *self, void *link, const struct wire_header *header, const struct slice *parts,
                 unsigned count, struct buf *payload, uint32_t offset, uint32_t size)
{
    struct slice all[4] = {{header, sizeof(*header)}};
    ASSERT(count <= 3);
    for (unsigned i = 0; i < count; i++)
        all[1 + i] = parts[i];
    self->env.send_client(self->env.arg, link, all, count + 1, payload, offset, size);
}

inline struct wire_header serve__header(struct host *self, uint64_t request_id, uint32_t shard,
                                        enum sluice_status status, uint32_t flags, size_t body_size)
{
    return (struct wire_header){
        .magic = WIRE_MAGIC,
        .version = WIRE_VERSION,
        .type = WIRE_REPLY,
        .body_size = (uint32_t)body_size,
        .request_id = request_id,
        .time = self->clock.last,
        .map_epoch = self->map_epoch,
        .shard = shard,
        .status = status,
        .flags = flags,
        .node = self->options.pairs.node,
    };
}

void host_reply(struct host *self, void *link, const struct wire_header *request, enum sluice_status status,
                uint32_t flags, const void *body, size_t size)
{
    const struct wire_header header = serve__header(self, request->request_id, request->shard, status, flags, size);
    const struct slice part = {body, size};
    serve__send(self, link, &header, &part, size > 0 ? 1 : 0, NULL, 0, 0);
}

void host_reply_record(struct host *self, void *link, const struct wire_header *request,
                       const struct wire_record *record, const char *key, const char *type, struct buf *value)
{
    size_t size = sizeof(*record) + record->key_size + record->content_type_size + record->carried_size;
    const struct wire_header header = serve__header(self, request->request_id, request->shard, SLUICE_OK, 0, size);
    const struct slice parts[3] = {
        {record, sizeof(*record)}, {key, record->key_size}, {type, record->content_type_size}};
    serve__send(self, link, &header, parts, 3, value, 0, record->carried_size);
}

void serve__text(struct host *self, void *link, const struct wire_header *request, enum sluice_status status,
                 const char *text)
{
    host_reply(self, link, request, status, 0, text, strlen(text));
}

void serve__elsewhere(struct replica *self, void *link, uint64_t request_id)
{
    struct host *host = self->host;
    uint32_t alive = (self->paxos.members.voters & paxos_mask(host->options.pairs.node)) != 0;
    uint64_t voters = self->paxos.members.voters;
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        uint16_t node = (uint16_t)__builtin_ctzll(rest);
        if (node != host->options.pairs.node && pairs_alive(&host->pairs, node, 0, host__now(host)))
            alive++;
    }
    const char *text = "another replica leads this shard";
    enum sluice_status status = SLUICE_NOT_LEADER;
    if (voters != 0 && alive < quorum_size((uint32_t)__builtin_popcountll(voters))) {
        status = SLUICE_UNAVAILABLE;
        text = "this shard has lost its quorum: no majority of its replicas is reachable; nothing was applied";
    }
    struct wire_header header = serve__header(host, request_id, self->group, status, 0, strlen(text));
    header.node = self->paxos.leader == host->options.pairs.node ? 0 : self->paxos.leader;
    const struct slice part = {text, strlen(text)};
    serve__send(host, link, &header, &part, 1, NULL, 0, 0);
}

void serve__not_leader(struct replica *self, void *link, uint64_t request_id)
{
    if (link != NULL)
        serve__elsewhere(self, link, request_id);
}

void serve__lost(struct replica *self, const struct host__pending *who)
{
    static const char text[] = "the leader changed while the write was under way; it may have been applied: retry with "
                               "the same idempotency key";
    if (who->link == NULL)
        return;
    const struct wire_header header =
        serve__header(self->host, who->request_id, self->group, SLUICE_OUTCOME_UNKNOWN, 0, sizeof(text) - 1);
    const struct slice part = {text, sizeof(text) - 1};
    serve__send(self->host, who->link, &header, &part, 1, NULL, 0, 0);
}

inline void serve__record(const struct replica *self, const struct version *version, size_t type_size, uint32_t carried,
                          struct wire_record *record)
{
    *record = (struct wire_record){
        .flags =
            (uint16_t)(((version->flags & VERSION_TOMBSTONE) ? WIRE_RECORD_TOMBSTONE : 0) |
                       ((version->flags & VERSION_RESTORED) ? WIRE_RECORD_RESTORED : 0) |
                       ((version->flags & VERSION_LOST) ? WIRE_RECORD_LOST : 0) |
                       ((version->flags & VERSION_LATE) ? WIRE_RECORD_LATE : 0) |
                       (carried > 0 || (version->value != NULL && version->value_size == 0) ? WIRE_RECORD_VALUE : 0)),
        .key_size = (uint16_t)version->key_size,
        .content_type_size = (uint16_t)type_size,
        .value_size = version->value_size,
        .carried_size = carried,
        .shard = self->group,
        .operation = version->operation,
        .version = version->version,
        .revision = version->revision,
        .epoch = self->epoch,
        .time = version->time,
        .object_time = version->object_time,
    };
    /* A client that knows no descriptors must see a value that is missing, not an empty one. */
    if (version->value_size == 0 && large_find(version->content_type, version->content_type_size) != NULL) {
        record->flags &= (uint16_t)~WIRE_RECORD_VALUE;
        record->value_size = WIRE_VALUE_BYTES_MAX;
    }
}

enum sluice_status serve__append(struct bytes *out, const struct replica *self, const struct version *version,
                                 uint32_t flags, bool with_value)
{
    static const uint8_t padding[8];
    struct wire_record record;
    uint32_t carried = with_value && version->value != NULL ? version->value_size : 0;
    char scratch[WIRE_CONTENT_TYPE_BYTES_MAX];
    size_t type_size = version->content_type_size;
    const char *type = stored_type_shown(version->content_type, &type_size, flags, scratch);
    serve__record(self, version, type_size, carried, &record);
    if (!with_value)
        record.flags &= (uint16_t)~WIRE_RECORD_VALUE;
    size_t plain = sizeof(record) + version->key_size + record.content_type_size + carried;
    enum sluice_status status = bytes_reserve(out, wire_pad(plain));
    if (status == SLUICE_OK)
        status = bytes_append(out, &record, sizeof(record));
    if (status == SLUICE_OK)
        status = bytes_append(out, version->key, version->key_size);
    if (status == SLUICE_OK)
        status = bytes_append(out, type, record.content_type_size);
    if (status == SLUICE_OK && carried > 0)
        status = bytes_append(out, version->value, carried);
    if (status == SLUICE_OK)
        status = bytes_append(out, padding, wire_pad(plain) - plain);
    return status;
}

/* Was nothing there before this version, or a tombstone? What has gone by the time that somebody asks again was an
 * object, most likely; what has gone before the object came again was none. */
static bool created(struct replica *self, const struct version *made, bool replayed)
{
    struct version before;
    const struct slice key = {made->key, made->key_size};
    if ((made->flags & VERSION_TOMBSTONE) != 0)
        return false;
    if (made->version == 1)
        return true;
    enum sluice_status status = versions_by_version(self->versions, key, made->version - 1, false, &before);
    if (status != SLUICE_OK)
        return !replayed || status != SLUICE_GONE;
    bool tombstone = (before.flags & VERSION_TOMBSTONE) != 0;
    version_release(&before);
    return tombstone;
}

/* The versions that an entry made, as records. They are looked up: a replayed write's are in the past. */
static enum sluice_status written_records(struct replica *self, const struct entry *entry,
                                          const struct machine_outcome *outcome, uint32_t flags, struct bytes *out)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    enum sluice_status status = wire_command_read(entry->body->data, entry->body->size, &command, &why);
    struct wire_operation_view view;
    size_t offset = 0;
    if (status != SLUICE_OK)
        return status;
    const struct wire_run *run = wire_run_of(command);
    if (command->kind == WIRE_COMMAND_FENCE && (run->flags & WIRE_RUN_LISTS) != 0)
        return machine_fenced(self->machine, command, out);
    if (command->kind != WIRE_COMMAND_WRITE || (run != NULL && outcome->replayed))
        return status;
    while (wire_operation_next(command, &offset, &view)) {
        struct version version;
        struct slice key = {view.key, view.operation->key_size};
        status = versions_by_time(self->versions, key, outcome->time, false, &version);
        if (status == SLUICE_GONE && command->operation_count == 1 && outcome->version != 0 &&
            view.operation->kind != WIRE_PATCH) {
            /* It says itself what it made, but for a patch; the number is kept with the answer. */
            const struct entry then = {.index = outcome->revision, .time = outcome->time};
            version = machine_version(&view, &then, 0, outcome->version);
            status = SLUICE_OK;
        }
        if (status != SLUICE_OK)
            return status;
        size_t at = out->size;
        status = serve__append(out, self, &version, flags, false);
        if (status == SLUICE_OK && created(self, &version, outcome->replayed))
            ((struct wire_record *)(void *)(out->data + at))->flags |= WIRE_RECORD_CREATED;
        version_release(&version);
        if (status != SLUICE_OK)
            return status;
    }
    return SLUICE_OK;
}

/* 412, 404 and the count of a refused CLOSE_PREFIX carry the version that decided. */
static enum sluice_status refusal_record(struct replica *self, const struct machine_outcome *outcome, struct bytes *out)
{
    const struct version version = {.version = outcome->version,
                                    .revision = outcome->revision,
                                    .time = outcome->time,
                                    .operation = outcome->operation,
                                    .key = "",
                                    .content_type = ""};
    return serve__append(out, self, &version, 0, false);
}

/* The response to a single put or delete that was applied just now, without lookups or allocation. */
static void send_made(struct replica *self, const struct host__pending *who, const struct machine_outcome *outcome)
{
    const struct version *made = outcome->made;
    struct {
        struct wire_header header;
        struct wire_record record;
        char text[WIRE_KEY_BYTES_MAX + WIRE_STORED_TYPE_BYTES_MAX + 2 * sizeof(uint64_t)];
    } reply;
    char scratch[WIRE_CONTENT_TYPE_BYTES_MAX];
    size_t type_size = made->content_type_size;
    const char *type = stored_type_shown(made->content_type, &type_size, who->flags, scratch);
    size_t size = wire_record_bytes(made->key_size, type_size, 0);
    serve__record(self, made, type_size, 0, &reply.record);
    reply.record.flags =
        (uint16_t)((reply.record.flags & ~WIRE_RECORD_VALUE) | (outcome->created ? WIRE_RECORD_CREATED : 0));
    memcpy(reply.text, made->key, made->key_size);
    memcpy(reply.text + made->key_size, type, type_size);
    memset(reply.text + made->key_size + type_size, 0, sizeof(uint64_t));
    reply.header = serve__header(self->host, who->request_id, self->group, SLUICE_OK, 0, size);
    const struct slice whole = {&reply, sizeof(reply.header) + size};
    self->host->env.send_client(self->host->env.arg, who->link, &whole, 1, NULL, 0, 0);
}

void serve__written(struct replica *self, const struct host__pending *who, const struct entry *entry,
                    const struct machine_outcome *outcome, char *reply)
{
    struct host *host = self->host;
    if (who->link == NULL)
        return;
    if (outcome->status == SLUICE_OK && outcome->made != NULL) {
        send_made(self, who, outcome);
        return;
    }
    struct bytes body = {0};
    uint32_t flags = outcome->replayed ? WIRE_FLAG_REPLAYED : 0;
    enum sluice_status status = outcome->status, built = SLUICE_OK;
    if (who->type == WIRE_MAP_CHANGE) {
        const char *text = reply != NULL ? reply : outcome->detail;
        built = bytes_append(&body, text, strlen(text));
    } else if (status == SLUICE_OK) {
        built = written_records(self, entry, outcome, who->flags, &body);
    } else if (outcome->version != 0) {
        flags |= WIRE_FLAG_RECORD;
        built = refusal_record(self, outcome, &body);
    } else {
        built = bytes_append(&body, outcome->detail, strlen(outcome->detail));
    }
    if (built == SLUICE_GONE) {
        static const char text[] = "an earlier attempt of this write was applied, but its version is no longer kept";
        status = SLUICE_GONE;
        body.size = 0;
        built = bytes_append(&body, text, sizeof(text) - 1);
    }
    if (built != SLUICE_OK) {
        /* It is applied; what fails is telling so. A retry with the same name is answered from memory. */
        status = SLUICE_OUTCOME_UNKNOWN;
        body.size = 0;
    }
    const struct wire_header header = serve__header(host, who->request_id, self->group, status, flags, body.size);
    const struct slice part = {body.data, body.size};
    serve__send(host, who->link, &header, &part, body.size > 0 ? 1 : 0, NULL, 0, 0);
    bytes_free(&body);
}

static const char *write_error(struct host *self, const struct wire_header *header, const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (command->kind == WIRE_COMMAND_LATENESS)
        return "only a shard's leader sets the lateness; change the pool's policy";
    if (command->kind == WIRE_COMMAND_CLOCK)
        return "only a shard's leader reports clock steps";
    if (command->kind == WIRE_COMMAND_FORGET)
        return "only a shard's leader drops the records of a removed lambda";
    if (command->kind == WIRE_COMMAND_DEDUP)
        return "only a shard's leader starts its deduplication table";
    if (command->kind != WIRE_COMMAND_WRITE && (header->flags & WIRE_FLAG_ADMIN) == 0)
        return "this kind of command needs admin";
    if (wire_run_of(command) != NULL && wire_run_of(command)->feed != 0 && (header->flags & WIRE_FLAG_ADMIN) == 0)
        return "the commit of a run needs admin";
    if (command->kind == WIRE_COMMAND_FENCE && command->client != 0)
        return "a fence has no client ID";
    if (command->kind == WIRE_COMMAND_CURSOR || command->kind == WIRE_COMMAND_OPEN_PREFIX ||
        command->kind == WIRE_COMMAND_COMMIT || command->kind == WIRE_COMMAND_FENCE ||
        command->kind == WIRE_COMMAND_CLOSE_PREFIX || command->kind == WIRE_COMMAND_RETAIN)
        return command->operation_count == 1 ? NULL : "expected one operation";
    const char *why = NULL;
    if (command->kind == WIRE_COMMAND_RESTORE && wire_restore_read(command, &why) != SLUICE_OK)
        return why;
    while (wire_operation_next(command, &offset, &view)) {
        why = text_key_error(view.key, view.operation->key_size);
        if (why != NULL)
            return why;
        if (wire_key_internal(view.key, view.operation->key_size) && (header->flags & WIRE_FLAG_ADMIN) == 0)
            return "keys below _sluice/ are reserved for the store";
        if ((view.operation->flags & WIRE_OBJECT_TIME) && view.operation->object_time == 0)
            return "an event time must be after 1970";
        if (stored_type_may_have_labels(view.content_type, view.operation->content_type_size) &&
            (why = stored_type_error(view.content_type, view.operation->content_type_size)) != NULL)
            return why;
        if ((view.operation->flags & WIRE_EXPIRED) && view.operation->kind == WIRE_DELETE)
            return "only a shard's leader expires objects";
    }
    (void)self;
    return NULL;
}

static bool all_owned(struct replica *self, const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (!machine_makes_versions(command))
        return true;
    while (wire_operation_next(command, &offset, &view))
        if (!self->host->env.owns(self->host->env.arg, self->group, view.key, view.operation->key_size) &&
            !resume_is_key(view.key, view.operation->key_size))
            return false;
    return true;
}

/* The body of a request for as long as it is needed: without a copy where it came by itself, as `owner`. */
static struct buf *keep(struct buf *owner, const void *body, uint32_t size)
{
    return owner != NULL ? buf_ref(owner) : buf_dup(body, size);
}

static uint32_t body_crc(const struct buf *owner, const uint8_t *body, uint32_t size)
{
    return owner != NULL ? shared_crc_extend(0, owner, size) : crc32c(body, size);
}

static struct buf *owner_of(const struct host *self, const uint8_t *body, uint32_t size)
{
    return self->arriving != NULL && self->arriving->data == body && self->arriving->size == size ? self->arriving
                                                                                                  : NULL;
}

/* The leader settles it first. What is no patch whatever it meets is refused here. */
static void serve_patch(struct replica *self, struct buf *copy, const struct wire_header *header,
                        const struct host__pending *who)
{
    struct wire_operation_view view;
    size_t offset = 0;
    char error[200] = "the node is out of memory; nothing was applied";
    enum sluice_status status = SLUICE_OK;
    while (status == SLUICE_OK && wire_operation_next((const void *)copy->data, &offset, &view)) {
        const struct wire_delta *delta = view.value;
        if (view.operation->kind == WIRE_PATCH)
            status = delta_check(delta->codec, (struct slice){delta + 1, delta->bytes}, error, sizeof(error));
    }
    if (status == SLUICE_OK)
        status = patch__take(self, copy, who);
    if (status == SLUICE_OK) {
        self->host->figures.writes++;
        return;
    }
    if (status == SLUICE_BUSY)
        snprintf(error, sizeof(error),
                 "the shard has reached its limit of 512 waiting patches; nothing was applied, try again");
    buf_unref(copy);
    serve__text(self->host, who->link, header, status, error);
}

static bool is_purge(const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    return wire_operation_next(command, &offset, &view) && (view.operation->flags & WIRE_PURGE) != 0;
}

static bool has_put(const struct wire_command *command, bool (*is_wanted)(const struct wire_operation *))
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (wire_operation_next(command, &offset, &view))
        if (is_wanted(view.operation))
            return true;
    return false;
}

static bool may_import(const struct wire_operation *operation)
{
    return (operation->flags & (WIRE_BULK | WIRE_MIRRORED)) != 0 && operation->kind == WIRE_PUT &&
           !wire_is_pipelined(operation);
}

/* Why the leader does not take this write now; NULL: it does. */
static const char *refusal(struct replica *self, const struct wire_header *header, const struct wire_command *command,
                           bool staged, enum sluice_status *status)
{
    struct host *host = self->host;
    const char *why = mirrored__refusal(host, header, command, status);
    if (why != NULL && !machine_answered(self->machine, command))
        return why;
    *status = SLUICE_AGAIN;
    if (is_purge(command) && (host->level < MAP_LEVEL_EXPIRY || !retain__holds_follow(self, header->map_epoch)))
        return "the leader has not learnt the client's cluster map yet, or the cluster is below level 4; nothing was "
               "purged";
    if (host->level < PIPELINE_LEVEL && has_put(command, wire_is_pipelined))
        return "pipelined puts need cluster level 6, which the leader has not reached";
    if (wire_command_in_background(command))
        restate__announce(self, command);
    if (has_put(command, may_import)) {
        restate__announce(self, command);
        why = bulk_admit__refusal(self, command, status);
        if (why != NULL)
            return why;
    }
    *status = SLUICE_STORAGE_FULL;
    why = disk__refusal(self, command);
    if (why != NULL)
        return why;
    *status = budget__admit(self, command);
    if (*status == SLUICE_STORAGE_FULL)
        return "the volatile pools' memory is used up on a node of this shard; delete objects or a pool, or raise "
               "--volatile-bytes";
    if (*status != SLUICE_OK)
        return "the volatile pool is dropping history to free memory; nothing was applied, try again";
    (void)host__turn_wall(host); /* brings the clock up to date where no round has */
    *status = SLUICE_DEADLINE;   /* its entry's time would lie beyond: that it is not proposed costs nobody anything */
    if (command->deadline != 0 && host->clock.last > command->deadline && !machine_answered(self->machine, command))
        return "the write arrived after its deadline; it was not applied";
    /* Such an entry would stop the node, which needs peers to rebuild its database. */
    *status = SLUICE_IO; /* for the client, the outcome is unknown */
    if (self->paxos.members.voters == paxos_mask(host->options.pairs.node) &&
        idempotency__unreadable(self->machine, command))
        return "the record of this idempotency key is corrupt; this request was not applied, but an earlier one may "
               "have been";
    *status = SLUICE_BUSY;
    if (machine_crowded(self->machine, command))
        return "the shard's deduplication table is nearly full, and this client has reached its limit of 4096 "
               "unacknowledged responses; nothing was applied, try again later";
    if (machine_outbox_waits(self->machine, command)) /* or every replica would log it only to refuse it */
        return "too many committed effects of lambdas have yet to be sent";
    if (!replica__takes_writes(self) || (!staged && !host__write_room(self, header->body_size)))
        return "the shard's write queue is full; nothing was applied, try again";
    return NULL;
}

/* Applying the command counts every version under the prefix in one step, on every replica. Where there are many, the
 * leader refuses it without that. */
static bool refuse_crowded_prefix(struct replica *self, void *link, const struct wire_header *header,
                                  const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    struct machine_outcome outcome = {.status = SLUICE_CONFLICT};
    if (command->kind != WIRE_COMMAND_CLOSE_PREFIX || !wire_operation_next(command, &offset, &view) ||
        machine_count_blockers(self->versions, &view, WIRE_PREFIX_COUNT_MAX, &outcome.version) != SLUICE_OK ||
        outcome.version < WIRE_PREFIX_COUNT_MAX)
        return false;
    const struct host__pending who = {.link = link, .request_id = header->request_id, .type = WIRE_WRITE};
    serve__written(self, &who, NULL, &outcome, NULL);
    return true;
}

enum staging { NOT_STAGED, TO_STAGE, WAS_STAGED };

/* True: the command is queued as it is. */
static inline bool admit(struct replica *self, void *link, const struct wire_header *header,
                         const struct wire_command *command, struct buf *owner, enum staging stage)
{
    struct host *host = self->host;
    if (self->paxos.role != PAXOS_LEADER) {
        serve__elsewhere(self, link, header->request_id);
        return false;
    }
    if (!all_owned(self, command)) {
        serve__text(host, link, header, SLUICE_STALE_MAP,
                    "the key belongs to another shard in the current cluster map");
        return false;
    }
    if (self->triggers && machine_makes_versions(command)) {
        trigger__serve(self, link, header, command);
        return false;
    }
    if (command->kind == WIRE_COMMAND_RESTORE) {
        bool there = false;
        if (machine_restored_all(self->machine, command, &there) == SLUICE_OK && there) {
            host_reply(host, link, header, SLUICE_OK, WIRE_FLAG_REPLAYED, NULL, 0);
            return false;
        }
        restate__announce(self, command);
    }
    if (refuse_crowded_prefix(self, link, header, command))
        return false;
    idempotency__lead(self);
    enum sluice_status status;
    const char *why = refusal(self, header, command, stage == WAS_STAGED, &status);
    if (why != NULL) {
        host->figures.refused_busy += status == SLUICE_BUSY;
        serve__text(host, link, header, status, why);
        return false;
    }
    if (stage == TO_STAGE) {
        struct buf *staged = keep(owner, command, header->body_size);
        if (staged == NULL || !stage__begin(self, link, header, staged))
            serve__text(host, link, header, SLUICE_MEMORY, "the node is out of memory; nothing was applied");
        buf_unref(staged);
        return false;
    }
    if (host->quotas != NULL && quota__refuses(self, link, header, command))
        return false;
    clock__note_write(self, command);
    struct buf *copy = keep(owner, command, header->body_size);
    const struct host__pending who = {
        .link = link, .request_id = header->request_id, .type = WIRE_WRITE, .flags = header->flags};
    if (copy != NULL && patch__concerns(self, command)) {
        serve_patch(self, copy, header, &who);
        return false;
    }
    if (copy == NULL || replica__queue(self, copy, header->body_crc, ENTRY_COMMAND, &who) != SLUICE_OK) {
        buf_unref(copy);
        serve__text(host, link, header, SLUICE_MEMORY, "the node is out of memory; nothing was applied");
        return false;
    }
    if ((who.flags & WIRE_FLAG_DELIVERED) != 0)
        delivered__want(self);
    host->figures.writes++;
    return true;
}

static bool serve_write(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body,
                        struct buf *owner)
{
    struct host *host = self->host;
    const struct wire_command *command = NULL;
    const char *why = "malformed";
    enum sluice_status status = wire_command_read(body, header->body_size, &command, &why);
    if (status != SLUICE_OK) {
        serve__text(host, link, header, status, why);
        return false;
    }
    if ((header->flags & WIRE_FLAG_REFERENCE) == 0 && body_crc(owner, body, header->body_size) != header->body_crc) {
        serve__text(host, link, header, SLUICE_CORRUPT, "the write's checksum does not match its bytes; send it again");
        return false;
    }
    why = write_error(host, header, command);
    if (why != NULL) {
        serve__text(host, link, header, SLUICE_INVALID, why);
        return false;
    }
    const bool large = header->body_size >= host->options.large_bytes;
    const bool stages = large && stage__wanted(self, header, command);
    if (!large && command->kind == WIRE_COMMAND_WRITE)
        self->small_write_ns = host->client_ns;
    if (!stages && self->bodies != NULL)
        stage__make_way(self, link, command);
    return admit(self, link, header, command, owner, stages ? TO_STAGE : NOT_STAGED);
}

bool serve__rebuilt(struct replica *self, void *link, const struct wire_header *header, struct buf *body)
{
    return serve_write(self, link, header, body->data, body);
}

bool serve__admit(struct replica *self, void *link, const struct wire_header *header, struct buf *body)
{
    return admit(self, link, header, (const void *)body->data, body, WAS_STAGED);
}

static void serve_outbox(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    uint64_t revision;
    if (header->body_size != sizeof(revision) || (header->flags & WIRE_FLAG_ADMIN) == 0) {
        serve__text(self->host, link, header, SLUICE_INVALID, "a request for an outbox is a revision, and needs admin");
        return;
    }
    memcpy(&revision, body, sizeof(revision));
    const struct slice outbox = machine_outbox(self->machine, revision);
    if (self->paxos.role != PAXOS_LEADER)
        serve__elsewhere(self, link, header->request_id);
    else if (versions_applied(self->versions, NULL) < revision)
        serve__text(self->host, link, header, SLUICE_AGAIN, "this replica has not applied that revision yet");
    else
        host_reply(self->host, link, header, outbox.size > 0 ? SLUICE_OK : SLUICE_NOT_FOUND, 0, outbox.data,
                   outbox.size);
}

static void serve_map_change(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    if (self->paxos.role != PAXOS_LEADER) {
        serve__elsewhere(self, link, header->request_id);
        return;
    }
    struct buf *copy = keep(owner_of(self->host, body, header->body_size), body, header->body_size);
    const struct host__pending who = {.link = link, .request_id = header->request_id, .type = WIRE_MAP_CHANGE};
    if (copy == NULL || !replica__takes_writes(self) || !host__load_room(self, header->body_size) ||
        replica__queue(self, copy, crc32c(body, header->body_size), ENTRY_MAP, &who) != SLUICE_OK) {
        buf_unref(copy);
        serve__text(self->host, link, header, SLUICE_BUSY,
                    "the queue of cluster map changes is full; nothing was applied, try again");
    }
}

/* A client's time may lead ours a little; more than that must not drag the cluster's time along. False: the request
 * was answered. */
static bool take_time(struct host *self, void *link, const struct wire_header *header)
{
    uint64_t time = header->time > header->after ? header->time : header->after;
    if (clock__may_reach(self, time)) {
        hlc_merge(&self->clock, time);
        return true;
    }
    if (header->after > header->time || !clock__in_doubt(self)) {
        serve__text(self, link, header, SLUICE_INVALID,
                    "Sluice-After is in the future, more than 500 ms ahead of the store's time; pass only a "
                    "Sluice-Time that this store returned");
        return false;
    }
    /* The client has this time from another node, and this one is about to hear of it too. */
    if (header->type == WIRE_MAP || header->type == WIRE_STATUS || header->type == WIRE_CANCEL)
        return true;
    serve__text(self, link, header, SLUICE_AGAIN, "this node has not learnt the cluster's time yet; retry");
    return false;
}

void serve__message(struct host *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    if (!take_time(self, link, header))
        return;
    switch (header->type) {
    case WIRE_CANCEL:
        watch__cancel(self, link, header->request_id);
        self->env.control(self->env.arg, link, header, body);
        return;
    case WIRE_MAP:
        /* Its answer is what a new client sets its deadlines by, and this clock may have stood still for long. */
        (void)hlc_now(&self->clock, host__turn_wall(self));
        self->env.control(self->env.arg, link, header, body);
        return;
    case WIRE_QUOTA_USAGE:
        quota__serve(self, link, header, body);
        return;
    case WIRE_STATUS:
    case WIRE_TRANSFER:
    case WIRE_RECOVER:
    case WIRE_SCRUB:
    case WIRE_LAMBDA_CHECK:
    case WIRE_LAMBDA_STATUS:
    case WIRE_LAMBDA_LOG:
    case WIRE_LAMBDA_RUN:
    case WIRE_CALL_REPORTS:
    case WIRE_DIFFERENCE:
        self->env.control(self->env.arg, link, header, body);
        return;
    default:
        break;
    }
    struct replica *replica = host__replica(self, header->type == WIRE_MAP_CHANGE ? MAP_GROUP : header->shard);
    bool of_map = header->type == WIRE_MAP_CHANGE || (header->type == WIRE_TIME && header->shard == MAP_GROUP);
    if (replica == NULL || (replica->group == MAP_GROUP) != of_map) {
        serve__text(self, link, header, SLUICE_STALE_MAP, "this node holds no replica of that shard");
        return;
    }
    switch (header->type) {
    case WIRE_WRITE:
        if ((header->flags & WIRE_FLAG_REFERENCE) != 0)
            source__serve(replica, link, header, body);
        else
            (void)serve_write(replica, link, header, body, owner_of(self, body, header->body_size));
        break;
    case WIRE_OUTBOX:
        serve_outbox(replica, link, header, body);
        break;
    case WIRE_WAITING:
        waiting__serve(replica, link, header, body);
        break;
    case WIRE_PINS:
        pins__serve(replica, link, header);
        break;
    case WIRE_MAP_CHANGE:
        serve_map_change(replica, link, header, body);
        break;
    case WIRE_GET:
        /* Reservations expire by the time in the response, and an idle node's clock stands still. */
        if ((header->flags & WIRE_FLAG_ADMIN) != 0)
            (void)hlc_now(&self->clock, host__turn_wall(self));
        read__serve(replica, link, header, body);
        break;
    case WIRE_LIST:
    case WIRE_HISTORY:
    case WIRE_TIME:
        read__serve(replica, link, header, body);
        break;
    case WIRE_WATCH: {
        const struct wire_query *query = NULL;
        const char *why = "malformed";
        enum sluice_status status = wire_query_read(body, header->body_size, &query, &why);
        if (status != SLUICE_OK)
            serve__text(self, link, header, status, why);
        else if (query->flags & WIRE_QUERY_OBJECT_CLOCK)
            serve__text(
                self, link, header, SLUICE_INVALID,
                "a watch cannot use the object clock; each event has both its commit timestamp and its event time");
        else if (replica->paxos.role != PAXOS_LEADER ||
                 (replica->epoch > 1 && machine_began(replica->machine) == 0)) /* it cannot tell yet what was lost */
            serve__elsewhere(replica, link, header->request_id);
        else
            watch__start(replica, link, header, query);
        break;
    }
    default:
        serve__text(self, link, header, SLUICE_INVALID, "this type of request is not known here");
        break;
    }
}
