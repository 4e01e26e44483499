/* Finds the value that a reference names, and rebuilds a command around it. Sources are entries that the node has in
 * memory anyway: nothing is kept for references, and nothing is read from disk for them.
 *
 * 1. Find the source by its shard and index. It may be an earlier entry of the same ACCEPT.
 * 2. Compare its epoch, ballot and timestamp, and take the operation's value.
 * 3. Join the command's head and that value, and verify the rebuilt body's checksum.
 *
 * References come from peers and clients, so any mismatch only means that the source is missing.
 *
 * Invariant: a rebuilt body has the size of the head and the padded value, whether it shares or copies the value. */
#include <string.h>

#include "core/base/audit.h"
#include "core/base/memory/shared.h"
#include "core/shard/bodies/bodies__.h"
#include "core/shard/common/common__.h"
#include "core/shard/write/write__.h"

/* The reactor copies a value in one step, but receives it in slices. A longer copy could cost a lease. */
#define COPY_BYTES_MAX (16U << 20)

static bool entry_in_memory(struct replica *replica, uint64_t index, struct entry *out)
{
    return replica != NULL && !versions_on_disk_only(replica->versions, index) &&
           replica__entry(replica, index, out) == SLUICE_OK;
}

uint64_t host_entry_ballot(struct host *self, uint32_t group, uint64_t index)
{
    struct entry entry;
    if (!entry_in_memory(host__replica(self, group), index, &entry))
        return 0;
    buf_unref(entry.body);
    return entry.ballot;
}

bool source__expected(const struct replica *self, const struct wire_reference *reference)
{
    const struct replica *source = host__replica(self->host, reference->group);
    return source != NULL && source != self && source->epoch == reference->epoch &&
           source->paxos.ballot == reference->ballot && source->paxos.match < reference->index &&
           source->paxos.leader_stable <= source->paxos.match && replica__follows(source, host__turn(self->host));
}

static const void *value_in(const struct entry *entry, const struct wire_reference *reference)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view;
    size_t offset = 0;
    if (entry->epoch != reference->epoch || entry->ballot != reference->ballot || entry->time != reference->time)
        return NULL;
    if (entry->kind != ENTRY_COMMAND || entry->body == NULL ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        command->kind != WIRE_COMMAND_WRITE)
        return NULL;
    for (uint32_t i = 0; wire_operation_next(command, &offset, &view); i++)
        if (i == reference->operation && view.operation->kind == WIRE_PUT &&
            view.operation->value_size == reference->size)
            return view.value;
    return NULL;
}

/* The value's own pages if it has any. Otherwise a copy, which the next stage can then share. */
static struct buf *shared_value(struct buf *owner, const void *value, uint32_t size)
{
    struct buf *shared = shared_find(owner, value, size);
    if (shared != NULL)
        return buf_ref(shared);
    shared = size <= COPY_BYTES_MAX ? shared_create(size, 0) : NULL;
    if (shared != NULL) {
        memcpy(shared->data, value, size);
        shared_filled(shared, shared->size);
    }
    return shared;
}

static struct buf *join(struct slice head, struct buf *owner, const void *value, uint32_t size)
{
    struct buf *shared = shared_value(owner, value, size);
    struct buf *body = shared == NULL ? NULL : shared_join(head.data, (uint32_t)head.size, shared);
    buf_unref(shared);
    if (body != NULL || size > COPY_BYTES_MAX)
        return body;
    body = buf_create((uint32_t)(head.size + wire_pad(size)));
    if (body != NULL) {
        memcpy(body->data, head.data, head.size);
        memcpy(body->data + head.size, value, size);
        memset(body->data + head.size + size, 0, wire_pad(size) - size);
    }
    return body;
}

static struct buf *rebuild_from(const struct entry *source, const struct wire_reference *reference, struct slice head,
                                uint32_t crc)
{
    const void *value = value_in(source, reference);
    struct buf *body = value == NULL ? NULL : join(head, source->body, value, reference->size);
    AUDIT(body == NULL || body->size == head.size + wire_pad(reference->size));
    if (body == NULL || shared_crc_extend(0, body, body->size) == crc)
        return body;
    buf_unref(body);
    return NULL;
}

static struct buf *rebuild(struct host *host, const struct wire_reference *reference, struct slice head, uint32_t crc)
{
    struct entry source;
    if (!entry_in_memory(host__replica(host, reference->group), reference->index, &source))
        return NULL;
    struct buf *body = rebuild_from(&source, reference, head, crc);
    buf_unref(source.body);
    return body;
}

/* An ACCEPT can repeat an entry whose source has gone meanwhile. Consensus skips that entry. */
static struct buf *accepted_body(struct replica *self, const struct paxos_message *message, uint64_t index)
{
    struct entry entry;
    const bool accepted =
        message->epoch == self->epoch && message->ballot == self->paxos.ballot && index <= self->paxos.match;
    return accepted && entry_in_memory(self, index, &entry) ? entry.body : NULL;
}

struct buf *source__resolve(void *arg, const struct wire_reference *reference, struct slice head, uint32_t crc,
                            uint32_t earlier)
{
    struct replica *self = arg;
    struct host *host = self->host;
    const uint64_t first = host->message.first;
    struct buf *accepted = accepted_body(self, &host->message, first + earlier);
    if (accepted != NULL || bodies__of(self) == NULL)
        return accepted;
    self->bodies->lacking = *reference;
    if (reference->index == 0)
        return head.size == 0 ? ahead__take(self, reference, crc, first + earlier) : NULL;
    if (reference->group == self->group && reference->index >= first && reference->index - first < earlier)
        return rebuild_from(&host->received[reference->index - first], reference, head, crc);
    return rebuild(host, reference, head, crc);
}

void source__serve(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    static const char missing[] = "this node does not hold the value that the write refers to; nothing was applied";
    struct host *host = self->host;
    struct wire_reference reference;
    if (peer_reference_read(body, header->body_size, &reference) != SLUICE_OK || header->body_size % 8 != 0) {
        serve__text(host, link, header, SLUICE_CORRUPT, "the write's reference is malformed; send it again");
        return;
    }
    if (self->paxos.role != PAXOS_LEADER) {
        serve__elsewhere(self, link, header->request_id);
        return;
    }
    const struct slice head = {body + sizeof(reference), header->body_size - sizeof(reference)};
    struct buf *whole = rebuild(host, &reference, head, header->body_crc);
    if (whole == NULL) {
        const bool expected = source__expected(self, &reference);
        host->figures.references_missed += !expected;
        host_reply(host, link, header, SLUICE_AGAIN, expected ? 0 : WIRE_FLAG_REFERENCE, missing, sizeof(missing) - 1);
        return;
    }
    struct wire_header full = *header;
    full.body_size = whole->size;
    if (serve__rebuilt(self, link, &full, whole))
        refer__queued(self, &reference, host_group_members(host, reference.group), NULL);
    buf_unref(whole);
}
