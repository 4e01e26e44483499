/* A snapshot's chunks of entries.
 *
 * 1. Gather the entries that are kept, until the chunk is full, the time is up, or one has to be read or repaired.
 * 2. Encode the deduplication records of that range, and then each entry with the numbers of its versions.
 *
 * Invariant: the entries ascend within the range that the chunk's head names. */
#include <string.h>

#include "core/base/audit.h"
#include "core/shard/host__.h"
#include "core/shard/replication/repair.h"
#include "core/versions/replication/export.h"
#include "core/versions/step.h"

static enum sluice_status add_entry(struct replica *self, uint64_t revision, struct export_run *run)
{
    struct entry entry;
    enum sluice_status status = repair__entry(self, revision, &entry);
    if (status != SLUICE_OK)
        return status == SLUICE_CORRUPT ? SLUICE_BUSY : status == SLUICE_GONE ? SLUICE_OK : status;
    status = export_run_add(run, self->versions, &entry);
    buf_unref(entry.body);
    return status;
}

static enum sluice_status gather(struct replica *self, uint64_t last, uint32_t entries_max, struct export_run *run)
{
    const struct host *host = self->host;
    const uint64_t until_ns = host__now(host) + HOST__PAGE_NS;
    enum sluice_status status = export_run_add_records(run, self->versions, &last);
    while (status == SLUICE_OK && run->next <= last && run->count < entries_max &&
           (run->count == 0 || (run->bytes < host->options.snapshot_chunk && host__now(host) < until_ns))) {
        uint64_t found = 0;
        status = versions_next(self->versions, run->next, &found);
        if (status == SLUICE_NOT_FOUND || (status == SLUICE_OK && found > last)) {
            run->next = last + 1;
            return SLUICE_OK;
        }
        if (status == SLUICE_OK)
            status = add_entry(self, found, run);
        if (status == SLUICE_OK)
            run->next = found + 1;
    }
    return status;
}

enum sluice_status chunk__gather_step(struct replica *self, uint64_t last, bool only_one, struct export_run *run,
                                      struct versions_fetch **fetch)
{
    versions_read_as(self->versions, &versions_patient);
    enum sluice_status status = gather(self, last, only_one ? 1 : EXPORT_ENTRIES_MAX, run);
    if (!versions_step_end(self->versions, fetch) && status != SLUICE_AGAIN) {
        run->next = run->first;
        status = SLUICE_AGAIN;
    }
    if ((status == SLUICE_BUSY || status == SLUICE_AGAIN) && run->next > run->first)
        status = SLUICE_OK; /* up to there; the one that can't be read yet is met again with the next chunk */
    return status;
}

static uint8_t *encode_entry(const struct export_entry *item, const struct export_made *made, size_t first, uint8_t *at)
{
    const struct buf *body = item->entry.body;
    const uint64_t count = item->made_count;
    struct entry_header header;
    entry_header_write(&item->entry, &header);
    at = mempcpy(at, &header, sizeof(header));
    if (body != NULL) {
        memset(mempcpy(at, body->data, body->size), 0, wire_pad(body->size) - body->size);
        at += wire_pad(body->size);
    }
    at = mempcpy(at, &count, sizeof(count));
    for (size_t i = first; i < first + count; i++) {
        const uint32_t flags = (made[i].flags & ~VERSION_BACKDATED) | (item->entry.lost ? PEER_MADE_LOST : 0) |
                               ((made[i].flags & VERSION_BACKDATED) != 0 ? PEER_MADE_BACKDATED : 0);
        const uint64_t number = made[i].version == 0 ? 0 : peer_made(made[i].version, flags);
        at = mempcpy(at, &number, sizeof(number));
    }
    return at;
}

static bool is_in_order(const struct export_run *run)
{
    const struct export_entry *items = (const void *)run->entries.data;
    uint64_t next = run->first;
    for (size_t i = 0; i < run->count; next = items[i++].entry.index + 1)
        if (items[i].entry.index < next)
            return false;
    return next <= run->next;
}

struct buf *chunk__encode(const struct export_run *run, struct peer_snapshot head)
{
    const struct dedup_record *records = (const void *)run->records.data;
    const struct export_entry *items = (const void *)run->entries.data;
    AUDIT(is_in_order(run));
    head.type = PEER_SNAPSHOT_ENTRIES;
    head.count = run->count;
    head.first = run->first;
    head.upto = run->next - 1;
    while (head.facts_size < run->records.size && records[head.facts_size / sizeof(*records)].revision < run->next)
        head.facts_size += sizeof(*records);
    struct buf *message = buf_create((uint32_t)(sizeof(head) + head.facts_size + run->bytes));
    if (message == NULL)
        return NULL;
    uint8_t *at = mempcpy(message->data, &head, sizeof(head));
    if (head.facts_size > 0)
        at = mempcpy(at, records, head.facts_size);
    for (size_t i = 0, made = 0; i < run->count; made += items[i++].made_count)
        at = encode_entry(&items[i], (const void *)run->made.data, made, at);
    ASSERT(at == message->data + message->size);
    return message;
}
