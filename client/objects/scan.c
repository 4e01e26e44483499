/* A k-way merge of the shards' sorted keys at one time. Shards are few, so the smallest of their next keys is looked
 * for one by one. */
#include <stdlib.h>
#include <string.h>

#include "client/objects/objects__.h"
#include "protocol/backup/restored_order.h"
#include "protocol/event_time/progress.h"
#include "protocol/query/list_progress.h"

#define SKIP_ROUNDS 4u /* after which a node reports its progress, if that extends the deadline */

static void page_drop(struct scan_shard *shard)
{
    sluice_value_unref(shard->page);
    shard->page = NULL;
}

void scan__deinit(struct scan *self)
{
    for (size_t i = 0; i < self->count; i++) {
        ask__cancel(&self->shards[i].ask);
        page_drop(&self->shards[i]);
        free(self->shards[i].query);
    }
    free(self->shards);
    self->shards = NULL;
    self->count = 0;
}

bool scan__is_ready(const struct scan *self)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->shards[i].fetching)
            return false;
    return true;
}

static void fail(struct scan *self, enum sluice_status status, const char *detail)
{
    const struct reply reply = {.status = status, .detail = detail};
    self->failed(self, &reply);
}

/* The next record of the page. False: malformed. */
static bool read_record(struct scan_shard *shard)
{
    int last = wire_record_next(sluice_value_data(shard->page), shard->page_size, &shard->offset, &shard->view);
    shard->has = last == 1;
    return last >= 0;
}

/* False: the response does not name a shared pool that has lost the scan's time. */
static bool pass_shared_loss(struct scan_shard *shard, const struct reply *reply)
{
    struct scan *self = shard->scan;
    if (self->shared_mode == SHARED_LIST_FAIL || reply->status != SLUICE_GONE || reply->header == NULL ||
        (reply->header->after & ~shard->query->list.accepted_losses) == 0)
        return false;
    shard->query->list.accepted_losses |= reply->header->after;
    shard->fetching = true;
    if (self->shared_lost(self, (struct slice){reply->body, reply->body_size}))
        ask__start(&shard->ask);
    else
        fail(self, SLUICE_MEMORY, "no memory for the response");
    return true;
}

static void fetch(struct scan_shard *shard, const char *after, size_t after_size)
{
    shard->has = false;
    shard->fetching = true;
    if (shard->scan->step_ns != 0)
        shard->ask.deadline_ns = clock_monotonic_ns() + shard->scan->step_ns;
    if (after_size > 0)
        memcpy(shard->after, after, after_size);
    shard->query->list.after = (struct slice){shard->after, after_size};
    ask__start(&shard->ask);
}

static void page_came(struct ask *ask, const struct reply *reply)
{
    struct scan_shard *shard = ask->owner;
    struct scan *self = shard->scan;
    shard->fetching = false;
    shard->has = shard->more = false;
    page_drop(shard);
    if (pass_shared_loss(shard, reply))
        return;
    bool lost = reply->status == SLUICE_GONE || reply->status == SLUICE_EPOCH_LOST;
    const enum scan_loss loss = lost && self->lost != NULL ? self->lost(self, ask->shard, reply->status) : SCAN_FAIL;
    if (loss == SCAN_READ_PRESENT && shard->query->timed) {
        shard->query->timed = false;
        shard->query->at = 0;
        shard->fetching = true;
        ask__start(ask);
        return;
    }
    if (reply->status != SLUICE_OK && loss != SCAN_SKIP_SHARD) {
        self->failed(self, reply);
        return;
    }
    if (!lost && reply->body_size > 0) {
        shard->page = sluice_value_create((uint32_t)reply->body_size);
        if (shard->page == NULL) {
            fail(self, SLUICE_MEMORY, "no memory for the response");
            return;
        }
        memcpy(sluice_value_data(shard->page), reply->body, reply->body_size);
        shard->page_size = reply->body_size;
        shard->offset = 0;
        if (!read_record(shard)) {
            fail(self, SLUICE_INTERNAL, "the node's response cannot be read");
            return;
        }
        /* A page that says MORE holds at least one record, from which the next one goes on. */
        shard->more = shard->has && (reply->flags & WIRE_FLAG_MORE) != 0;
    }
    self->changing = self->changing || (reply->flags & WIRE_FLAG_CLOSED) == 0;
    for (size_t i = 0; i < self->count && self->step_ns != 0; i++)
        ask__allow(&self->shards[i].ask, clock_monotonic_ns() + self->step_ns);
    if (shard->has && wire_record_is_progress(shard->view.record))
        fetch(shard, shard->view.key, shard->view.record->key_size);
    else if (scan__is_ready(self))
        self->ready(self);
}

void scan__next(struct scan_shard *shard)
{
    const struct wire_record_view last = shard->view;
    if (!read_record(shard)) {
        /* Checked on the way in but for what follows the first record: a page that ends in the middle. */
        shard->more = false;
        shard->has = false;
        shard->scan->broken = true;
        return;
    }
    if (!shard->has && shard->more)
        fetch(shard, last.key, last.record->key_size);
}

static bool begins_with(const struct scan_shard *shard, const char *group, size_t size)
{
    return shard->view.record->key_size >= size && memcmp(shard->view.key, group, size) == 0;
}

void scan__skip(struct scan *self, const char *group, size_t size)
{
    char beyond[WIRE_KEY_BYTES_MAX + 1];
    /* Above whatever can follow in UTF-8; where the group takes up a whole key, nothing can. */
    size_t beyond_size = size < WIRE_KEY_BYTES_MAX ? size + 1 : size;
    memcpy(beyond, group, size);
    beyond[size] = (char)0xff;
    for (size_t i = 0; i < self->count; i++) {
        struct scan_shard *shard = &self->shards[i];
        while (shard->has && begins_with(shard, group, size)) {
            if (!read_record(shard)) {
                shard->has = shard->more = false;
                self->broken = true;
            }
            if (!shard->has && shard->more)
                fetch(shard, beyond, beyond_size);
        }
    }
}

static int compare(const struct wire_record_view *a, const struct wire_record_view *b)
{
    size_t left = a->record->key_size, right = b->record->key_size;
    int order = memcmp(a->key, b->key, left < right ? left : right);
    return order != 0 ? order : (left > right) - (left < right);
}

struct scan_shard *scan__first(struct scan *self)
{
    struct scan_shard *first = NULL;
    for (size_t i = 0; i < self->count; i++)
        if (self->shards[i].has && (first == NULL || compare(&self->shards[i].view, &first->view) < 0))
            first = &self->shards[i];
    return first;
}

static struct query first_query(const struct scan *self, struct slice prefix, uint64_t at)
{
    return (struct query){.kind = QUERY_LIST,
                          .key = prefix,
                          .labels = self->filter,
                          .timed = true,
                          .at = at,
                          .by_event_time = self->known != 0,
                          .known = self->known,
                          .joins = self->known != 0 && self->joins,
                          .values = self->values,
                          .skips_purged = self->job->skips_purged,
                          .limit = self->page_limit,
                          .list = {.tombstones = self->tombstones,
                                   .shared = self->shared_mode,
                                   .skip_rounds = self->step_ns != 0 ? SKIP_ROUNDS : 0,
                                   .readings = self->readings_at != 0 ? LIST_LACKING_READINGS
                                               : self->carries        ? LIST_CARRIES_READINGS
                                                                      : LIST_WITHOUT_READINGS,
                                   .orders = self->tags_from != 0,
                                   .tags = self->tags_from != 0 && self->tags_from != ORDER_WITHOUT_TAGS,
                                   .tags_from = self->tags_from,
                                   .backup_time = self->readings_at,
                                   .written_from = self->written_from,
                                   .replaced_by = self->replaced_by}};
}

bool scan__start(struct scan *self, struct job *job, const uint32_t *shards, size_t count, const struct slice *prefix,
                 const struct slice *after, uint64_t at)
{
    self->job = job;
    const struct query query = first_query(self, *prefix, at);
    self->shards = calloc(count + 1, sizeof(*self->shards));
    if (self->shards == NULL)
        return false;
    for (; self->count < count; self->count++) {
        struct scan_shard *shard = &self->shards[self->count];
        shard->scan = self;
        shard->query = query_dup(&query);
        if (shard->query == NULL)
            return false;
        job__ask_shard(job, &shard->ask, shard->query, shards[self->count], page_came);
        shard->ask.owner = shard;
    }
    for (size_t i = 0; i < count; i++)
        fetch(&self->shards[i], after->data, after->size);
    return true;
}
