#include "core/versions/versions.h"

#include <stdlib.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/memory.h"
#include "core/versions/readings/withdrawals.h"
#include "core/versions/usage/meter.h"
#include "core/versions/versions__.h"

enum sluice_status versions_create(const struct versions_options *options, struct versions **out)
{
    struct versions *self = memory__allocate_zeroed(1, sizeof(*self));
    if (self == NULL)
        return SLUICE_MEMORY;
    self->group = options->group;
    self->epoch = options->epoch;
    self->trash = options->trash;
    self->hot_bytes_max = options->hot_bytes_max;
    enum sluice_status status;
    if (options->store != NULL) {
        struct store_found found;
        status = store__group_open(options->store, options->group, options->epoch, &self->stored, &found);
        if (status != SLUICE_OK)
            goto fail;
        self->view = *store__cold(self->stored);
        self->fetches.fetcher = store__fetcher(self->stored);
        self->cold = &self->view;
        self->view.begins = cold_begins(self->cold, self->group);
        self->applied = self->indexed = found.state.applied;
        self->time = found.state.time;
        self->position = self->held = found.held;
        self->gaps = found.gaps;
        versions__see(self);
        self->cache = options->cache;
    } else {
        status = facts_init(&self->facts);
        if (status != SLUICE_OK)
            goto fail;
    }
    status = hot_init(&self->hot, self->applied);
    if (status != SLUICE_OK)
        goto fail_after_store;
    if (self->cache != NULL)
        self->cache->shards++;
    *out = self;
    return SLUICE_OK;

fail_after_store:
    if (self->stored != NULL)
        store__group_close(self->stored);
    else
        facts_deinit(&self->facts);
fail:
    free(self);
    return status;
}

void versions_destroy(struct versions *self)
{
    if (self == NULL)
        return;
    if (self->cache != NULL) {
        self->cache->bytes -= self->cached;
        self->cache->shards--;
    }
    versions__ingest_drop(self);
    versions__forget_built(self);
    fetches__forget(&self->fetches);
    if (self->stored != NULL)
        store__group_close(self->stored);
    dedup__clear(self);
    floors_clear(self);
    facts_discard_all(&self->facts, self->trash);
    hot_discard(&self->hot, self->trash);
    versions_scopes_clear(self);
    free(self->ties);
    free(self->currents);
    free(self->replaced);
    withdrawals_forget(self);
    free(self);
}

enum sluice_status versions_erase(struct versions *self)
{
    struct hot fresh;
    enum sluice_status status = hot_init(&fresh, 0);
    if (status != SLUICE_OK)
        return status;
    if (self->stored != NULL) {
        status = store__erase(self->stored);
    } else {
        struct facts none;
        status = facts_init(&none);
        if (status == SLUICE_OK) {
            facts_discard_all(&self->facts, self->trash);
            self->facts = none;
        }
    }
    if (status != SLUICE_OK) {
        hot_deinit(&fresh);
        return status;
    }
    hot_discard(&self->hot, self->trash);
    versions__forget_built(self);
    fetches__forget(&self->fetches);
    dedup__clear(self);
    floors_clear(self);
    self->hot = fresh;
    self->applied = self->time = self->indexed = self->gaps = self->compacted = self->held = 0;
    self->view.begins = 0;
    memset(&self->cutoffs, 0, sizeof(self->cutoffs));
    versions__ingest_drop(self);
    return SLUICE_OK;
}

uint64_t versions_applied(const struct versions *self, uint64_t *time)
{
    if (time != NULL)
        *time = self->time;
    return self->applied;
}

static enum sluice_status check_apply(const struct versions *self, const struct entry *entry,
                                      const struct version *made, uint32_t made_count,
                                      const struct versions_fact *facts, uint32_t fact_count)
{
    ASSERT(entry->index == self->applied + 1);
    for (uint32_t i = 0; i < made_count; i++) {
        ASSERT(made[i].revision == entry->index && made[i].operation <= HOT_OPERATION_MAX);
        ASSERT(version_time_fits(made[i].flags, made[i].time, entry->time));
        ASSERT(made[i].version > 0 && made[i].content_type_size <= WIRE_STORED_TYPE_BYTES_MAX);
        ASSERT((made[i].flags & ~VERSION_FLAGS) == 0);
    }
    for (uint32_t i = 0; i < fact_count; i++)
        ASSERT(facts[i].name.size > 0 && facts[i].name.size <= FACT_NAME_BYTES_MAX &&
               facts[i].value.size <= FACT_VALUE_BYTES_MAX);
    if (entry->time >= self->time)
        return SLUICE_OK;
    /* Searches by time rest on it. Times come from leaders, so the log says which one broke the promise. */
    LOG_ERROR("versions", "group=%u revision %llu of ballot %llx has a time before its predecessor's", self->group,
              (unsigned long long)entry->index, (unsigned long long)entry->ballot);
    return SLUICE_INTERNAL;
}

enum sluice_status versions_apply(struct versions *self, const struct entry *entry, const struct version *made,
                                  uint32_t made_count, const struct versions_fact *facts, uint32_t fact_count)
{
    struct store_item *item = NULL;
    struct fact *prepared = NULL;
    enum sluice_status status = check_apply(self, entry, made, made_count, facts, fact_count);
    if (status == SLUICE_OK && self->held != 0)
        status = versions__ingest_check(self, entry);
    if (status != SLUICE_OK)
        return status;
    /* All that can fail comes first. */
    if (self->stored != NULL) {
        item = store__item_create(self->stored, entry, made, made_count, facts, fact_count);
        if (item == NULL)
            return SLUICE_MEMORY;
    } else if (fact_count > 0) {
        status = facts_prepare(facts, fact_count, &prepared);
        if (status != SLUICE_OK)
            return status;
    }
    if (self->meters != NULL)
        meter__note(self, made, made_count);
    status = hot_apply(&self->hot, entry, made, made_count);
    if (status != SLUICE_OK) {
        store__item_destroy(item);
        facts_discard(prepared);
        return status;
    }
    self->applied = entry->index;
    self->time = entry->time;
    if (self->view.begins == 0)
        self->view.begins = entry->time;
    if (self->held != 0 || self->next != NULL)
        versions__ingest_passed(self);
    if (self->stored == NULL) {
        if (fact_count > 0)
            facts_commit(&self->facts, facts, fact_count, prepared);
        return SLUICE_OK;
    }
    status = store__push(self->stored, item);
    versions__evict(self, VERSIONS_EVICT_STEPS);
    return status;
}

/* How many bytes the shard may keep. Where all together have too many, those give way that have more than their part:
 * by as much as is too many, and no further than to that part. */
static uint64_t cache_allows(struct versions *self)
{
    struct versions_cache *cache = self->cache;
    uint64_t bytes = self->hot.bytes;
    if (cache == NULL)
        return self->hot_bytes_max;
    cache->bytes += bytes - self->cached;
    self->cached = bytes;
    if (cache->bytes <= cache->bytes_max)
        return bytes;
    uint64_t part = cache->bytes_max / cache->shards, over = cache->bytes - cache->bytes_max;
    return bytes > part + over ? bytes - over : part;
}

void versions__evict(struct versions *self, uint32_t steps_max)
{
    uint64_t allowed = self->stored == NULL ? UINT64_MAX : cache_allows(self);
    if (self->hot.bytes <= allowed)
        return;
    uint64_t indexed = store__indexed(self->stored);
    if (indexed > self->indexed)
        self->indexed = indexed;
    hot_evict(&self->hot, self->indexed, allowed, steps_max);
}

void versions_indexed(struct versions *self, uint64_t revision)
{
    ASSERT(revision <= self->applied);
    if (revision > self->indexed)
        self->indexed = revision;
    dedup__trim(self);
    versions__evict(self, VERSIONS_EVICT_STEPS_NEWS);
}

uint64_t versions_hot_bytes(const struct versions *self)
{
    /* A snapshot that is being taken in shares its values with what is here. */
    uint64_t hot = self->next != NULL && self->next->bytes > self->hot.bytes ? self->next->bytes : self->hot.bytes;
    return hot + self->facts.bytes + dedup_bytes(self) + (self->stored == NULL ? self->built_bytes : 0);
}

uint64_t versions_tail(const struct versions *self, uint64_t bytes, uint64_t most)
{
    uint64_t taken = 0;
    for (uint64_t count = 0; count < most && count < self->hot.last + 1 - self->hot.first; count++) {
        taken += hot_slot(&self->hot, self->hot.last - count)->body_size;
        if (taken > bytes)
            return count;
    }
    return most;
}

enum sluice_status versions_facts(struct versions *self, void (*each)(void *arg, struct slice name, struct slice value),
                                  void *arg)
{
    if (self->stored == NULL) {
        facts_each(&self->facts, each, arg);
        return SLUICE_OK;
    }
    enum sluice_status status = store__drain(self->stored);
    if (status != SLUICE_OK)
        return status;
    return cold_facts(self->cold, self->group, each, arg);
}

void versions_forget_fact(struct versions *self, struct slice name)
{
    ASSERT(self->stored == NULL);
    facts_forget(&self->facts, name);
}

bool versions_on_disk_only(const struct versions *self, uint64_t revision)
{
    return self->cold != NULL && revision < self->hot.first;
}

enum sluice_status versions_entry(struct versions *self, uint64_t revision, struct entry *out)
{
    if (revision == 0 || revision > self->applied)
        return SLUICE_NOT_FOUND;
    const struct hot_slot *slot = NULL;
    if (revision < self->hot.first && self->cold == NULL) {
        const struct hot_kept *kept = hot_kept_from(&self->hot, revision);
        if (kept == NULL || kept->revision != revision)
            return SLUICE_GONE;
        slot = &kept->slot;
    } else if (revision < self->hot.first) {
        enum sluice_status status = cold_entry_if_kept(self->cold, self->group, revision, out);
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    }
    if (slot == NULL)
        slot = hot_slot(&self->hot, revision);
    if (slot->kind == HOT_GAP)
        return SLUICE_GONE;
    *out = (struct entry){
        .index = revision,
        .ballot = slot->ballot,
        .opened = slot->opened,
        .time = slot->time,
        .epoch = slot->epoch,
        .group = self->group,
        .kind = slot->kind,
        .body_crc = slot->body_crc,
        .body = slot->body == NULL ? NULL : buf_ref(slot->body),
    };
    return SLUICE_OK;
}

enum sluice_status versions_revision_after(struct versions *self, uint64_t time, uint64_t *out)
{
    if (time >= self->time) {
        *out = self->applied + 1;
        return SLUICE_OK;
    }
    const struct hot_kept *kept = hot_kept_after(&self->hot, time);
    if (kept != NULL) {
        *out = kept->revision;
        return SLUICE_OK;
    }
    /* The answer lies in the deque if it is not its first entry, or if nothing lies before that. */
    uint64_t hot = hot_revision_after(&self->hot, time);
    if (self->cold == NULL || self->hot.first == 1 || hot > self->hot.first) {
        while (hot <= self->hot.last && hot_slot(&self->hot, hot)->kind == HOT_GAP)
            hot++;
        *out = hot;
        return SLUICE_OK;
    }
    return cold_revision_after(self->cold, self->group, time, self->hot.first - 1, out);
}
