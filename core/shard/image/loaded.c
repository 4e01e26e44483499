/* One shard that is being loaded from images. It takes a seal as a follower takes a snapshot, and applies a tail as a
 * follower applies its log. The bytes are not trusted. Whatever comes twice is ignored, and whatever is missing is
 * noticed by a later message or by the founding. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "core/base/crc.h"
#include "core/shard/image/image__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/replication/survivors.h"

constexpr uint32_t MESSAGE_BYTES_MAX = ENTRY_BODY_BYTES_MAX + (16U << 20);
constexpr uint64_t REVISION_MAX = UINT64_C(1) << 42; /* leaves room for the restored shard's own revisions */

static uint64_t applied_of(const struct image__loaded *self)
{
    return versions_applied(self->versions, NULL);
}

static enum sluice_status begin_ingest(struct image__loaded *self)
{
    uint64_t position = 0;
    const enum sluice_status status =
        self->ingests ? SLUICE_OK : versions_ingest_begin(self->versions, false, &position);
    self->ingests = status == SLUICE_OK;
    return status;
}

/* The state machine is built anew, which also checks the facts. */
static enum sluice_status install(struct image__loaded *self, uint64_t upto, uint64_t time)
{
    struct versions_fact *facts = NULL;
    struct paxos_members members;
    uint64_t count = 0;
    enum sluice_status status = begin_ingest(self);
    if (status == SLUICE_OK)
        status = install__read_facts(&self->facts, &facts, &count, &members);
    if (status == SLUICE_OK)
        status = versions_ingest_finish(self->versions, upto, time, facts, count);
    free(facts);
    bytes_free(&self->facts);
    machine_destroy(self->machine);
    self->machine = NULL;
    self->ingests = false;
    return status;
}

/* --- Passes and seals --- */

static enum sluice_status take_survivors(struct image__loaded *self, const struct peer_snapshot *head,
                                         struct slice page)
{
    enum sluice_status status = head->upto > self->position ? SLUICE_CONFLICT : begin_ingest(self);
    if (status != SLUICE_OK)
        return status;
    do
        status = survivors_take(self->versions, head->first, page, UINT32_MAX);
    while (status == SLUICE_AGAIN);
    return status == SLUICE_CONFLICT ? SLUICE_OK : status; /* the FINISH finds out whether the list is complete */
}

static enum sluice_status take_facts(struct image__loaded *self, const struct peer_snapshot *head, struct slice page)
{
    if (head->id != self->facts_id)
        self->facts.size = 0;
    self->facts_id = head->id;
    return head->first > self->facts.size ? SLUICE_CONFLICT
                                          : install__take_facts(&self->facts, head, page.data, page.size);
}

static enum sluice_status finish(struct image__loaded *self, const struct peer_snapshot *head)
{
    if (head->upto != self->position || head->id != self->facts_id || head->facts_size != self->facts.size ||
        (head->first != 0 && !survivors_complete(self->versions, head->first)))
        return SLUICE_CONFLICT;
    self->ballot = MAX(self->ballot, head->opened);
    const enum sluice_status status = install(self, head->upto, head->time);
    return status == SLUICE_OK ? machine_create(self->versions, &self->machine) : status;
}

static enum sluice_status take_snapshot(struct image__loaded *self, const struct peer_snapshot *head, struct slice rest)
{
    if (head->type == PEER_SNAPSHOT_ENTRIES) {
        const enum sluice_status status = head->first > self->position + 1 ? SLUICE_CONFLICT : begin_ingest(self);
        return status != SLUICE_OK ? status
                                   : install__take_entries(self->versions, self->group, self->epoch, &self->position,
                                                           head, rest.data, rest.size);
    }
    if (head->type == PEER_SNAPSHOT_SURVIVORS)
        return head->upto < applied_of(self) ? SLUICE_OK : take_survivors(self, head, rest);
    if (head->type != PEER_SNAPSHOT_FACTS && head->type != PEER_SNAPSHOT_FINISH)
        return SLUICE_INVALID;
    if (head->upto <= applied_of(self))
        return SLUICE_OK;
    return head->type == PEER_SNAPSHOT_FACTS ? take_facts(self, head, rest) : finish(self, head);
}

/* --- Tails --- */

static enum sluice_status apply(struct image__loaded *self, struct entry *entry)
{
    uint64_t time = 0;
    const uint64_t applied = versions_applied(self->versions, &time);
    if (entry->index <= applied)
        return SLUICE_OK;
    if (entry->index != applied + 1 || self->position != applied || self->machine == NULL)
        return SLUICE_CONFLICT;
    if (entry->group != self->group || entry->epoch != self->epoch || entry->time <= time || entry->kind == ENTRY_MAP ||
        entry->ballot > IMAGE_BALLOT_MAX || (entry->kind == ENTRY_COMMAND && entry->body == NULL))
        return SLUICE_INVALID;
    struct machine_outcome outcome;
    /* The original's members mean nothing here. */
    const enum sluice_status status = entry->kind == ENTRY_MEMBERS
                                          ? versions_apply(self->versions, entry, NULL, 0, NULL, 0)
                                          : machine_apply(self->machine, entry, &outcome);
    self->position = applied_of(self);
    self->ballot = MAX(self->ballot, entry->ballot);
    self->ingests = false;
    return status;
}

static enum sluice_status take_tail(struct image__loaded *self, const struct peer_snapshot *head, struct slice rest)
{
    size_t offset = head->facts_size; /* applying the entries makes their deduplication records again */
    enum sluice_status status = head->type == PEER_SNAPSHOT_ENTRIES && offset <= rest.size ? SLUICE_OK : SLUICE_INVALID;
    for (uint32_t i = 0; i < head->count && status == SLUICE_OK; i++) {
        struct entry entry = {0};
        const uint8_t *numbers = NULL;
        uint32_t count = 0;
        status = peer_snapshot_entry(rest.data, rest.size, &offset, &entry);
        if (status == SLUICE_OK)
            status = peer_snapshot_numbers(rest.data, rest.size, &offset, &numbers, &count);
        if (status == SLUICE_OK)
            status = apply(self, &entry);
        buf_unref(entry.body);
    }
    return status;
}

/* --- Messages --- */

static enum sluice_status take_plain(struct image__loaded *self, const struct image_part *part,
                                     const struct peer_snapshot *head, struct slice rest)
{
    return part->stage == IMAGE_TAIL ? take_tail(self, head, rest) : take_snapshot(self, head, rest);
}

static enum sluice_status take_compressed(struct image__loaded *self, const struct image_part *part,
                                          const struct peer_snapshot *head, struct slice frame)
{
    const unsigned long long size = ZSTD_getFrameContentSize(frame.data, frame.size); /* its errors are huge */
    if (size == 0 || size > IMAGE_FRAME_BYTES_MAX)
        return SLUICE_INVALID;
    uint8_t *plain = malloc(size);
    if (plain == NULL)
        return SLUICE_MEMORY;
    const enum sluice_status status = ZSTD_decompress(plain, size, frame.data, frame.size) == size
                                          ? take_plain(self, part, head, (struct slice){plain, size})
                                          : SLUICE_INVALID;
    free(plain);
    return status;
}

static enum sluice_status take_message(struct image__loaded *self, const struct image_part *part, const uint8_t *data)
{
    struct peer_snapshot head;
    if (crc32c(data, part->size) != part->crc || peer_snapshot_read(data, part->size, &head) != SLUICE_OK ||
        head.epoch != self->epoch || MAX(head.upto, part->after) > REVISION_MAX || head.opened > IMAGE_BALLOT_MAX)
        return SLUICE_INVALID;
    /* A shard that is new here was created after `since_ns`. */
    if (part->since_ns > self->reached_ns && self->reached_ns != 0)
        return SLUICE_CONFLICT;
    if (part->since_ns != 0)
        self->position = MAX(self->position, part->after);
    const struct slice rest = {data + sizeof(head), part->size - sizeof(head)};
    enum sluice_status status = SLUICE_OK;
    if (head.type != PEER_SNAPSHOT_BEGIN)
        status = (part->compressed != 0 ? take_compressed : take_plain)(self, part, &head, rest);
    if (status != SLUICE_OK || part->until_ns == 0)
        return status;
    if (head.upto > (part->stage == IMAGE_TAIL ? applied_of(self) : self->position))
        return SLUICE_CONFLICT;
    self->reached_ns = MAX(self->reached_ns, part->until_ns);
    if (part->stage == IMAGE_TAIL)
        self->cut_ns = MAX(self->cut_ns, part->until_ns);
    return SLUICE_OK;
}

enum sluice_status loaded__take(struct image__loaded *self, const struct image_part *part, const uint8_t *data,
                                size_t size)
{
    if (part->stage < IMAGE_PASS || part->stage > IMAGE_TAIL || part->size > MESSAGE_BYTES_MAX ||
        part->compressed > 1 || part->offset > part->size || size > part->size - part->offset || self->founded)
        return SLUICE_INVALID;
    if (size == part->size)
        return take_message(self, part, data);
    if (part->offset == 0) {
        self->collected = *part;
        self->message.size = 0;
    }
    if (part->offset != self->message.size || part->crc != self->collected.crc || part->size != self->collected.size)
        return SLUICE_OK;
    enum sluice_status status = bytes_append(&self->message, data, size);
    if (status == SLUICE_OK && self->message.size < part->size)
        return SLUICE_OK;
    if (status == SLUICE_OK)
        status = take_message(self, part, self->message.data);
    bytes_free(&self->message);
    return status;
}

/* --- Founding --- */

static void gather_machine_fact(void *arg, struct slice name, struct slice value)
{
    if (!replica__is_placement_fact(name))
        snapshot__gather_fact(arg, name, value);
}

/* It ends like a snapshot whose last entry has changed the members. */
enum sluice_status loaded__found(struct image__loaded *self, uint16_t node, uint64_t instance, uint64_t time)
{
    uint64_t applied_ns = 0;
    const uint64_t end = versions_applied(self->versions, &applied_ns) + 1;
    if (self->machine == NULL || self->cut_ns != time || applied_ns > time || self->position != end - 1)
        return SLUICE_CONFLICT;
    const struct paxos_members members = {.voters = paxos_mask(node), .index = end, .instances = {instance}};
    const struct host__opened opened = {.index = end, .ballot = self->ballot};
    const struct versions_fact own[] = {replica__fact_of_members(&members), replica__opened_fact(&opened)};
    struct export_facts gathering = {.status = SLUICE_OK};
    enum sluice_status status = versions_facts(self->versions, gather_machine_fact, &gathering);
    for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++)
        snapshot__gather_fact(&gathering, own[i].name, own[i].value);
    bytes_free(&self->facts);
    self->facts = gathering.bytes;
    if (status == SLUICE_OK)
        status = gathering.status;
    return status == SLUICE_OK ? install(self, end, time + 1) : status;
}
