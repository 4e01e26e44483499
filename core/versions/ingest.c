/* Taking in a snapshot, compaction, and what is written back after damage.
 *
 * Entries never change once they are chosen, so those of a snapshot are written where they belong at once; that they
 * are of later revisions than what was applied keeps them out of every read, and they do no harm where the shard goes
 * on by its log instead. One atomic write at the end makes them readable together with the facts. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/memory.h"
#include "core/versions/trim/trim.h"
#include "core/versions/usage/space.h"
#include "core/versions/versions__.h"

void versions__see(struct versions *self)
{
    self->sweep_wanted = true; /* entries may go now that could not before */
    if (self->held <= self->applied)
        self->held = 0;
    self->view.until = self->held != 0 ? self->applied : UINT64_MAX;
    self->view.gaps = self->gaps;
}

static bool is_gap(const struct versions *self, uint64_t revision)
{
    return hot_slot(&self->hot, revision)->kind == HOT_GAP;
}

enum sluice_status versions_next(struct versions *self, uint64_t revision, uint64_t *next)
{
    if (revision == 0)
        revision = 1;
    if (revision < self->hot.first && self->cold != NULL) {
        enum sluice_status status = cold_next(self->cold, self->group, revision, self->hot.first - 1, next);
        if (status != SLUICE_NOT_FOUND)
            return status;
    }
    const struct hot_kept *kept = revision < self->hot.first ? hot_kept_from(&self->hot, revision) : NULL;
    if (kept != NULL) {
        *next = kept->revision;
        return SLUICE_OK;
    }
    if (revision < self->hot.first)
        revision = self->hot.first;
    while (revision <= self->applied && is_gap(self, revision))
        revision++;
    *next = revision;
    return revision <= self->applied ? SLUICE_OK : SLUICE_NOT_FOUND;
}

enum sluice_status versions_header(struct versions *self, uint64_t revision, struct entry *out)
{
    uint32_t body_size;
    if (self->cold != NULL && revision < self->hot.first &&
        cold_entry_header(self->cold, self->group, revision, out, &body_size) == SLUICE_OK)
        return SLUICE_OK;
    enum sluice_status status = versions_entry(self, revision, out);
    if (status == SLUICE_OK) {
        buf_unref(out->body);
        out->body = NULL;
    }
    return status;
}

uint64_t versions_gaps(const struct versions *self)
{
    return self->gaps < self->applied ? self->gaps : self->applied;
}

enum sluice_status versions_compact(struct versions *self, uint64_t upto)
{
    if (upto > self->applied)
        upto = self->applied;
    if (self->stored == NULL) {
        if (upto > self->compacted)
            self->compacted = hot_compact(&self->hot, self->compacted + 1, upto);
        self->gaps = upto > self->gaps ? upto : self->gaps;
        self->sweep_wanted = true;
        return SLUICE_OK;
    }
    if (upto <= self->compacted)
        return SLUICE_OK;
    enum sluice_status status = store__compact(self->stored, upto, upto > self->gaps ? upto : self->gaps);
    if (status != SLUICE_OK)
        return status;
    self->compacted = upto;
    if (upto > self->gaps)
        self->gaps = upto;
    versions__see(self);
    return SLUICE_OK;
}

static void drop_next(struct versions *self)
{
    survivors__forget(self);
    if (self->next == NULL)
        return;
    hot_discard(self->next, self->trash);
    free(self->next);
    self->next = NULL;
    self->copying = false;
}

void versions__ingest_drop(struct versions *self)
{
    drop_next(self);
    self->position = self->position_time = 0;
    versions__see(self);
}

static enum sluice_status discard(struct versions *self)
{
    const enum sluice_status status = store__discard(self->stored);
    if (status == SLUICE_OK) {
        self->held = 0;
        versions__ingest_drop(self);
    }
    return status;
}

/* After a forced recovery, the log can give a snapshot's revisions to other entries. Their times show that. */
enum sluice_status versions__ingest_check(struct versions *self, const struct entry *entry)
{
    struct cold all = self->view;
    struct entry brought;
    uint64_t next = 0;
    uint32_t size = 0;
    all.gaps = UINT64_MAX;
    if (cold_next(&all, self->group, entry->index, self->held, &next) != SLUICE_OK ||
        cold_entry_header(&all, self->group, next, &brought, &size) != SLUICE_OK ||
        (next == entry->index ? brought.time == entry->time : brought.time >= entry->time))
        return SLUICE_OK;
    LOG_WARN("versions", "group=%u discarding an unfinished snapshot: the log differs from it at revision %llu",
             self->group, (unsigned long long)entry->index);
    return discard(self);
}

enum sluice_status versions_ingest_generation(struct versions *self, uint32_t generation)
{
    if (self->stored == NULL || store__generation(self->stored) == generation)
        return SLUICE_OK;
    if (self->held != 0)
        LOG_WARN("versions", "group=%u discarding an unfinished snapshot from before a forced recovery", self->group);
    const enum sluice_status status = self->held != 0 ? discard(self) : SLUICE_OK;
    if (status == SLUICE_OK)
        store__set_generation(self->stored, generation);
    return status;
}

void versions__ingest_passed(struct versions *self)
{
    if (self->next != NULL && self->next->last < self->applied)
        drop_next(self);
    versions__see(self);
}

static enum sluice_status create_next(struct versions *self)
{
    struct hot *next = memory__allocate(sizeof(*next));
    enum sluice_status status = next == NULL ? SLUICE_MEMORY : hot_init(next, 0);
    if (status != SLUICE_OK) {
        free(next);
        return status;
    }
    next->jumps = true;
    self->next = next;
    self->next_applied = self->applied;
    self->next_time = self->time;
    self->copying = true;
    self->position = self->applied;
    return SLUICE_OK;
}

enum sluice_status versions_ingest_prepare(struct versions *self, bool anew, uint64_t steps)
{
    if (anew) {
        drop_next(self);
        dedup_table_discard(&self->dedup.ingested, self->trash);
        self->position = self->position_time = 0;
    }
    enum sluice_status status = self->stored == NULL && self->next == NULL ? create_next(self) : SLUICE_OK;
    if (status != SLUICE_OK || !self->copying)
        return status;
    status = hot_copy(&self->hot, self->group, steps, self->next);
    if (status == SLUICE_OK)
        self->copying = false;
    else if (status != SLUICE_AGAIN)
        drop_next(self);
    return status;
}

enum sluice_status versions_ingest_begin(struct versions *self, bool anew, uint64_t *position)
{
    enum sluice_status status = versions_ingest_prepare(self, anew, UINT64_MAX);
    if (status != SLUICE_OK)
        return status;
    if (self->position < self->applied)
        self->position = self->applied;
    if (self->position_time < self->time)
        self->position_time = self->time;
    *position = self->position;
    return SLUICE_OK;
}

/* Keys are checked here, since the twin that would refuse them is not asked over a store. */
static bool fits(const struct versions *self, const struct entry *entry, const struct version *made,
                 uint32_t made_count)
{
    bool ok = entry->group == self->group && entry->epoch == self->epoch && entry->index > self->position &&
              entry->time >= self->position_time && (made_count == 0 || entry->body != NULL);
    for (uint32_t i = 0; i < made_count && ok; i++)
        ok = made[i].key_size > 0 && made[i].key_size <= KEY_BYTES_MAX &&
             memchr(made[i].key, 0, made[i].key_size) == NULL && made[i].version > 0 &&
             made[i].revision == entry->index && version_time_fits(made[i].flags, made[i].time, entry->time) &&
             made[i].content_type_size <= WIRE_STORED_TYPE_BYTES_MAX;
    return ok;
}

enum sluice_status versions_ingest_entry(struct versions *self, const struct entry *entry, const struct version *made,
                                         uint32_t made_count)
{
    enum sluice_status status;
    if (self->stored == NULL && (self->next == NULL || self->copying))
        return SLUICE_CONFLICT;
    if (!fits(self, entry, made, made_count)) {
        LOG_ERROR("versions", "group=%u revision %llu of a snapshot does not follow revision %llu", self->group,
                  (unsigned long long)entry->index, (unsigned long long)self->position);
        return SLUICE_INVALID;
    }
    if (self->stored == NULL) {
        status = hot_append(self->next, entry, made, made_count);
    } else if (entry->index <= self->applied) {
        status = SLUICE_OK; /* the log has brought it meanwhile, and this copy may be trimmed */
    } else {
        struct store_item *item = store__item_create(self->stored, entry, made, made_count, NULL, 0);
        if (item == NULL)
            return SLUICE_MEMORY;
        /* Before it can be read: what is beyond `applied` is hidden from now on. */
        self->held = entry->index > self->held ? entry->index : self->held;
        versions__see(self);
        status = store__push_ingested(self->stored, item, self->held);
    }
    if (status == SLUICE_OK) {
        self->position = entry->index;
        self->position_time = entry->time;
    }
    return status;
}

/* A prefix of a key's history loses no version that the whole would keep. Tombstones stay for the list of survivors. */
void versions_ingest_retain(struct versions *self, struct versions_retention retention)
{
    enum sluice_status status = SLUICE_OK;
    bool more = false;
    const struct scope_rules rules = {.retention = &retention};
    if (retention.purged_time != VERSIONS_SPARES_READINGS)
        retention.purged_time = 0;
    if (self->stored != NULL && self->applied == 0)
        status = store__sweep(self->stored, &rules, self->position, true, &more);
    else if (self->next != NULL && !self->copying)
        status = hot_sweep(self->next, &rules, self->position, &more);
    if (status != SLUICE_OK)
        LOG_DEBUG("versions", "group=%u dropping a snapshot's history waits: %s", self->group,
                  sluice_status_text(status));
}

bool versions_ingest_crowded(const struct versions *self)
{
    return self->stored != NULL && store__crowded(self->stored);
}

static enum sluice_status finish_in_memory(struct versions *self, uint64_t upto, const struct versions_fact *facts,
                                           uint32_t fact_count)
{
    struct facts fresh;
    struct fact *prepared = NULL;
    if (self->next == NULL || self->copying)
        return SLUICE_CONFLICT;
    enum sluice_status status = facts_init(&fresh);
    if (status != SLUICE_OK)
        return status;
    status = facts_prepare(facts, fact_count, &prepared);
    if (status == SLUICE_OK)
        status = dedup__ingest_finish(self);
    if (status == SLUICE_OK)
        status = hot_skip(self->next, upto);
    if (status != SLUICE_OK) {
        facts_discard(prepared);
        facts_deinit(&fresh);
        return status;
    }
    facts_commit(&fresh, facts, fact_count, prepared);
    facts_discard_all(&self->facts, self->trash);
    hot_discard(&self->hot, self->trash);
    self->facts = fresh;
    self->hot = *self->next;
    free(self->next);
    self->next = NULL;
    self->gaps = upto;
    self->compacted = 0; /* compactions during the transfer did not reach the copy */
    return SLUICE_OK;
}

static enum sluice_status finish_stored(struct versions *self, uint64_t upto, uint64_t time,
                                        const struct versions_fact *facts, uint32_t fact_count)
{
    struct hot fresh;
    enum sluice_status status = hot_init(&fresh, upto);
    if (status != SLUICE_OK)
        return status;
    status = store__finish(self->stored, upto, time, self->held, facts, fact_count,
                           (struct slice){self->survivors.stale.data, self->survivors.stale.size}, self->defers_flush);
    if (status != SLUICE_OK) {
        hot_deinit(&fresh);
        return status;
    }
    hot_discard(&self->hot, self->trash);
    self->hot = fresh;
    self->indexed = upto;
    self->gaps = upto;
    return SLUICE_OK;
}

void versions_ingest_defer_flush(struct versions *self, bool defers)
{
    self->defers_flush = defers;
}

enum sluice_status versions_ingest_finish(struct versions *self, uint64_t upto, uint64_t time,
                                          const struct versions_fact *facts, uint64_t fact_total)
{
    if (upto < self->position || upto <= self->applied || time < self->position_time || fact_total > UINT32_MAX)
        return SLUICE_INVALID;
    uint32_t fact_count = (uint32_t)fact_total;
    for (uint32_t i = 0; i < fact_count; i++)
        if (facts[i].name.size == 0 || facts[i].name.size > FACT_NAME_BYTES_MAX || facts[i].value.size == 0 ||
            facts[i].value.size > FACT_VALUE_BYTES_MAX)
            return SLUICE_INVALID;
    enum sluice_status status = self->stored == NULL ? finish_in_memory(self, upto, facts, fact_count)
                                                     : finish_stored(self, upto, time, facts, fact_count);
    if (status != SLUICE_OK)
        return status;
    self->applied = upto;
    self->time = time;
    versions__ingest_drop(self);
    return SLUICE_OK;
}

/* Is the time of a neighbour that can be read in order with this entry's? */
static bool in_order(struct versions *self, const struct entry *entry)
{
    struct entry near;
    uint32_t size;
    uint64_t next;
    if (entry->index > 1 && cold_entry_header(self->cold, self->group, entry->index - 1, &near, &size) == SLUICE_OK &&
        near.time > entry->time)
        return false;
    if (versions_next(self, entry->index + 1, &next) == SLUICE_OK &&
        cold_entry_header(self->cold, self->group, next, &near, &size) == SLUICE_OK && near.time < entry->time)
        return false;
    return entry->time <= self->time;
}

enum sluice_status versions_repair(struct versions *self, const struct entry *entry)
{
    struct entry before;
    uint32_t size = entry->body == NULL ? 0 : entry->body->size, before_size;
    if (entry->group != self->group || entry->epoch != self->epoch || entry->index == 0 ||
        entry->index > self->applied || (size > 0 && crc32c(entry->body->data, size) != entry->body_crc))
        return SLUICE_INVALID;
    /* What the store lacks, it gets from memory. */
    if (self->stored == NULL || (entry->index >= self->hot.first && entry->index > store__indexed(self->stored)))
        return SLUICE_OK;
    enum sluice_status status = cold_entry_header(self->cold, self->group, entry->index, &before, &before_size);
    if (status == SLUICE_OK && (before.time != entry->time || before.kind != entry->kind))
        return SLUICE_CONFLICT;
    if (status == SLUICE_OK && (before_size != size || (size > 0 && before.body_crc != entry->body_crc)) &&
        !trim_may_differ(self, entry))
        return SLUICE_CONFLICT;
    if (status != SLUICE_OK && status != SLUICE_CORRUPT && status != SLUICE_NOT_FOUND)
        return status;
    if (!in_order(self, entry))
        return SLUICE_CONFLICT;
    status = trim_admit_repair(self, entry);
    return status != SLUICE_OK ? status : store__repair(self->stored, entry);
}
