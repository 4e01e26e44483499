/* Validates clients' writes, and admits them to the leader's queue. */
#include <stdio.h>
#include <stdlib.h>

#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "core/base/text.h"
#include "core/shard/background.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/idempotency.h"
#include "core/shard/machine/machine_runs.h"
#include "core/shard/write/delivered.h"
#include "core/shard/write/mirrored.h"
#include "core/shard/write/quota.h"
#include "core/shard/write/write__.h"
#include "core/versions/delta.h"
#include "protocol/bulk.h"
#include "protocol/lambda/run.h"
#include "protocol/lambda/run_request.h"
#include "protocol/lambda/total.h"
#include "protocol/lambda/waiting.h"
#include "protocol/stored_type.h"

/* Only a restored version may have a hidden line. */
static const char *type_error(const struct wire_command *command, const struct wire_operation_view *view)
{
    char scratch[WIRE_STORED_TYPE_BYTES_MAX];
    size_t size = view->operation->content_type_size;
    const char *type = command->kind == WIRE_COMMAND_RESTORE
                           ? stored_type_shown(view->content_type, &size, STORED_TYPE_ALL_PARTS, scratch)
                           : view->content_type;
    return stored_type_error(type, size);
}

static const char *write_error(const struct wire_header *header, const struct wire_command *command)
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
            (why = type_error(command, &view)) != NULL)
            return why;
        if ((view.operation->flags & WIRE_EXPIRED) && view.operation->kind == WIRE_DELETE)
            return "only a shard's leader expires objects";
    }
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
            !resume_is_key(view.key, view.operation->key_size) &&
            !text_prefix_holds(TOTAL_STOPS, strlen(TOTAL_STOPS), view.key, view.operation->key_size))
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

/* Of one group; what gets done within a second is taken beyond it. */
#define LOAD_BYTES_MIN (1u << 20)

/* Nor more than it gets done in a while: who would wait for longer is told at once. */
static bool write_room(struct replica *self, uint64_t bytes)
{
    uint64_t writes = self->load_bytes - self->read_bytes;
    if (writes + bytes > LOAD_BYTES_MIN && self->bodies != NULL && bytes < self->host->options.large_bytes)
        writes -= stage__bytes(self);
    return host__load_room(self, bytes) &&
           (writes == 0 || drain_allows(&self->drain, host__turn(self->host), writes + bytes, LOAD_BYTES_MIN));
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
    if (is_purge(command) && !retain__holds_follow(self, header->map_epoch))
        return "the leader has not learnt the client's cluster map yet; nothing was purged";
    if (header->map_epoch > host->map_epoch && patch__needs_codec(command) && !machine_answered(self->machine, command))
        return "the leader has not learnt the client's cluster map yet, which may change the codec; nothing was "
               "applied";
    if (command->kind == WIRE_COMMAND_WRITE && wire_run_of(command) != NULL)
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
    if (!replica__takes_writes(self) || (!staged && !write_room(self, header->body_size)))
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
    if ((who.flags & WIRE_FLAG_UNHURRIED) != 0)
        replica__defer_last(self, RUN_UNHURRIED_MS * NS_PER_MS);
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
    why = write_error(header, command);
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

void serve__write(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    (void)serve_write(self, link, header, body, owner_of(self->host, body, header->body_size));
}

bool serve__rebuilt(struct replica *self, void *link, const struct wire_header *header, struct buf *body)
{
    return serve_write(self, link, header, body->data, body);
}

bool serve__admit(struct replica *self, void *link, const struct wire_header *header, struct buf *body)
{
    return admit(self, link, header, (const void *)body->data, body, WAS_STAGED);
}

void serve__map_change(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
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
