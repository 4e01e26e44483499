/* Responses to clients. */
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_order.h"
#include "core/shard/machine/machine_runs.h"
#include "core/versions/readings/backdated.h"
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

const char *serve__type(const struct version *version, uint32_t flags, size_t *size,
                        char scratch[WIRE_STORED_TYPE_BYTES_MAX])
{
    struct labeled_version labeled;
    const struct version *shown = version_labeled(version, &labeled);
    *size = shown->content_type_size;
    return stored_type_shown(shown == version ? shown->content_type : memcpy(scratch, labeled.type, *size), size, flags,
                             scratch);
}

enum sluice_status serve__append(struct bytes *out, const struct replica *self, const struct version *version,
                                 uint32_t flags, bool with_value)
{
    static const uint8_t padding[8];
    struct wire_record record;
    uint32_t carried = with_value && version->value != NULL ? version->value_size : 0;
    char scratch[WIRE_STORED_TYPE_BYTES_MAX];
    size_t type_size = 0;
    const char *type = serve__type(version, flags, &type_size, scratch);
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
        if (status == SLUICE_OK && machine_came_late(self->machine, command, view.operation, &version))
            ((struct wire_record *)(void *)(out->data + at))->flags |= WIRE_RECORD_LATE;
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
    char scratch[WIRE_STORED_TYPE_BYTES_MAX];
    size_t type_size = 0;
    const char *type = serve__type(made, who->flags, &type_size, scratch);
    size_t size = wire_record_bytes(made->key_size, type_size, 0);
    serve__record(self, made, type_size, 0, &reply.record);
    reply.record.flags =
        (uint16_t)((reply.record.flags & ~WIRE_RECORD_VALUE) | (outcome->created ? WIRE_RECORD_CREATED : 0) |
                   (outcome->late > 0 ? WIRE_RECORD_LATE : 0));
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
