/* Listings: keys in order over all shards, at one time that holds for all pages. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "client/admin/retained.h"
#include "client/objects/gaps__.h"
#include "client/objects/objects__.h"
#include "client/objects/reads.h"
#include "client/watch/watch__.h"
#include "core/base/text.h"
#include "protocol/map/shared_pools.h"
#include "protocol/stored_type.h"

#define LIMIT_DEFAULT 1000u
#define LIMIT_MAX     10000u
#define BYTES_MAX     (8u << 20) /* of one answer; the rest is another page */
#define GROUPED_LIMIT 128u       /* with a delimiter most of a page may fall into one group */

/* Where the next page begins: `after_size` bytes of the key follow, then a history_stamp unless it is zero. */
struct list_token {
    uint64_t at;
    uint64_t known; /* by the object clock: as of which platform time; 0: not by it */
    uint16_t after_size;
    uint8_t untimed;
    uint8_t unused[5];
};
_Static_assert(sizeof(struct list_token) == 24, "users keep it");

struct list_job {
    struct job job;
    struct cut cut;
    struct scan scan;
    struct pages pages;
    struct gaps gaps;
    bool with_gaps;
    char *prefix, *filter;
    size_t prefix_size;
    uint64_t search_until_ns; /* with a filter: from then on the page ends where the search is */
    uint32_t *shards;
    size_t shard_count;
    uint64_t at;
    uint64_t known; /* the cut: by platform time the same as `at` */
    bool by_object_time;
    bool resumes;
    bool untimed;                 /* `present` of the first page */
    bool present;                 /* the caller named no time */
    struct history_stamp history; /* first the cursor's, then the current one */
    uint32_t limit, pool;
    char delimiter;
    char **prefixes;
    size_t *prefix_sizes;
    size_t prefix_count, prefix_capacity;
    size_t after_size, start_size;
    char after[WIRE_KEY_BYTES_MAX + 1]; /* the last key, or what lies beyond the last group */
    char start[WIRE_KEY_BYTES_MAX + 1]; /* the first value of `after` */
};

static void drop_results(struct list_job *self)
{
    scan__deinit(&self->scan);
    pages__free(&self->pages);
    gaps__free(&self->gaps);
    while (self->prefix_count > 0)
        free(self->prefixes[--self->prefix_count]);
}

static void list_deinit(struct job *job)
{
    struct list_job *self = (struct list_job *)job;
    cut__deinit(&self->cut);
    drop_results(self);
    free(self->prefixes);
    free(self->prefix_sizes);
    free(self->shards);
    free(self->prefix);
    free(self->filter);
}

static char *next_page(const struct list_job *self)
{
    uint8_t bytes[sizeof(struct list_token) + sizeof(self->after) + sizeof(self->history)];
    const struct list_token token = {.at = self->at,
                                     .known = self->by_object_time ? self->known : 0,
                                     .after_size = (uint16_t)self->after_size,
                                     .untimed = self->untimed};
    memcpy(bytes, &token, sizeof(token));
    memcpy(bytes + sizeof(token), self->after, self->after_size);
    size_t size = sizeof(token) + self->after_size;
    memcpy(bytes + size, &self->history, sizeof(self->history));
    return token__write(TOKEN_LIST, bytes, size + (self->history.changed != 0 ? sizeof(self->history) : 0));
}

static bool read_cursor(struct list_job *self, const char *text)
{
    uint8_t bytes[sizeof(struct list_token) + sizeof(self->after) + sizeof(self->history)];
    struct list_token token;
    size_t size;
    if (!token__read(TOKEN_LIST, text, bytes, sizeof(bytes), &size) || size < sizeof(token))
        return false;
    memcpy(&token, bytes, sizeof(token));
    if (size == sizeof(token) + token.after_size + sizeof(self->history)) {
        size -= sizeof(self->history);
        memcpy(&self->history, bytes + size, sizeof(self->history));
    }
    if (size != sizeof(token) + token.after_size || token.after_size > WIRE_KEY_BYTES_MAX || token.at == 0 ||
        (token.known != 0) != self->by_object_time || token.after_size < self->prefix_size ||
        (self->prefix_size > 0 && memcmp(bytes + sizeof(token), self->prefix, self->prefix_size) != 0))
        return false;
    self->resumes = true;
    self->untimed = token.untimed != 0 && !self->by_object_time;
    self->at = token.at;
    self->known = token.known;
    self->after_size = token.after_size;
    memcpy(self->after, bytes + sizeof(token), token.after_size);
    return true;
}

static void answer(struct list_job *self, bool more)
{
    char *cursor = more ? next_page(self) : NULL;
    char *watch_cursor = watch__cursor_at(self->known, self->history);
    if ((more && cursor == NULL) || watch_cursor == NULL) {
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
    } else {
        const struct sluice_answer answer = {
            .status = SLUICE_OK,
            .detail = sluice_status_text(SLUICE_OK),
            .objects = self->pages.objects,
            .object_count = self->pages.object_count,
            .prefixes = (const char *const *)self->prefixes,
            .prefix_sizes = self->prefix_sizes,
            .prefix_count = self->prefix_count,
            .at_ns = self->at,
            .cursor = cursor,
            .watch_cursor = watch_cursor,
            .gaps = self->gaps.items,
            .gap_count = self->gaps.count,
            .durable = true,
            .fixed = self->by_object_time && !self->scan.changing,
            .known_ns = self->by_object_time ? self->known : 0,
        };
        job__answer(&self->job, &answer);
    }
    free(cursor);
    free(watch_cursor);
}

static bool add_prefix(struct list_job *self, const char *group, size_t size)
{
    if (self->prefix_count == self->prefix_capacity) {
        size_t capacity = self->prefix_capacity == 0 ? 16 : self->prefix_capacity * 2;
        char **prefixes = reallocarray(self->prefixes, capacity, sizeof(char *));
        if (prefixes == NULL)
            return false;
        self->prefixes = prefixes;
        size_t *sizes = reallocarray(self->prefix_sizes, capacity, sizeof(*sizes));
        if (sizes == NULL)
            return false;
        self->prefix_sizes = sizes;
        self->prefix_capacity = capacity;
    }
    char *copy = text__dup(group, size);
    if (copy == NULL)
        return false;
    self->prefixes[self->prefix_count] = copy;
    self->prefix_sizes[self->prefix_count++] = size;
    return true;
}

/* A key's group: up to the first delimiter behind the prefix. 0: it stands for itself. */
static size_t group_size(const struct list_job *self, const char *key, size_t size)
{
    if (self->delimiter == '\0' || size <= self->prefix_size)
        return 0;
    const char *found = memchr(key + self->prefix_size, self->delimiter, size - self->prefix_size);
    return found == NULL ? 0 : (size_t)(found - key) + 1;
}

/* Continues after every key that begins with `group`. Nothing but UTF-8 can follow it in a key, and no byte of that is
 * as high as 0xff. */
static void pass_group(struct list_job *self, const char *group, size_t size)
{
    memcpy(self->after, group, size);
    self->after_size = size;
    if (size < WIRE_KEY_BYTES_MAX)
        self->after[self->after_size++] = (char)0xff;
}

/* A text beyond the prefix still asks the shards, because an empty page has a time and a watch cursor too. */
static void start_after(struct list_job *self, const char *text, size_t size)
{
    int order = memcmp(text, self->prefix, size < self->prefix_size ? size : self->prefix_size);
    if (order < 0 || (order == 0 && size < self->prefix_size))
        return;
    size_t group = order > 0 ? 0 : group_size(self, text, size);
    if (order > 0) {
        pass_group(self, self->prefix, self->prefix_size);
    } else if (group > 0) {
        pass_group(self, text, group);
    } else {
        memcpy(self->after, text, size);
        self->after_size = size;
    }
}

static const char *start_after_error(const char *text, size_t size)
{
    if (size > WIRE_KEY_BYTES_MAX)
        return "start_after must be at most 1,024 bytes long, like a key";
    return size > 0 && !text_utf8_valid(text, size) ? "start_after must be valid UTF-8, like a key" : NULL;
}

/* Takes the record of `shard` into the answer, and moves on. */
static bool take(struct list_job *self, struct scan_shard *shard)
{
    const struct wire_record_view view = shard->view;
    bool hidden = (view.record->flags & WIRE_RECORD_HIDDEN) != 0;
    size_t group = hidden ? 0 : group_size(self, view.key, view.record->key_size);
    if (group > 0) {
        if (!add_prefix(self, view.key, group))
            return false;
        pass_group(self, view.key, group);
        scan__skip(&self->scan, view.key, group);
        return true;
    }
    struct sluice_object object;
    record__object(&view, self->scan.values, shard->page, &object);
    if (!hidden && !pages__holds(&self->pages, shard->page) && !pages__hold(&self->pages, shard->page))
        return false;
    if (!hidden && !pages__add(&self->pages, &object))
        return false;
    memcpy(self->after, view.key, view.record->key_size);
    self->after_size = view.record->key_size;
    scan__next(shard);
    return true;
}

/* A cursor names a key, so a page cannot end between a carried record and its key's own. */
static bool follows_carried(const struct list_job *self, const struct wire_record_view *view)
{
    return view->record->key_size == self->after_size && memcmp(view->key, self->after, self->after_size) == 0;
}

static void merge(struct scan *scan)
{
    struct list_job *self = LIST__OF(scan, struct list_job, scan);
    while (scan__is_ready(scan)) {
        struct scan_shard *first = scan__first(scan);
        size_t count = self->pages.object_count + self->prefix_count;
        if (scan->broken) {
            job__fail(&self->job, SLUICE_INTERNAL, "a node's response cannot be read");
            return;
        }
        const bool full = count >= self->limit || self->pages.bytes >= BYTES_MAX;
        if (first == NULL || (full && !follows_carried(self, &first->view))) {
            answer(self, first != NULL);
            return;
        }
        bool gives_up =
            (first->view.record->flags & WIRE_RECORD_HIDDEN) != 0 && clock_monotonic_ns() >= self->search_until_ns;
        if (!take(self, first)) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
            return;
        }
        if (gives_up) {
            answer(self, true);
            return;
        }
    }
}

static void go(struct job *job);

static void scan_failed(struct scan *scan, const struct reply *reply)
{
    struct list_job *self = LIST__OF(scan, struct list_job, scan);
    if (!self->present || !cut__expired(&self->cut, &self->job, reply, &self->shards, &self->shard_count)) {
        job__fail_reply(&self->job, reply);
        return;
    }
    drop_results(self);
    self->at = 0;
    self->after_size = self->start_size;
    memcpy(self->after, self->start, self->start_size);
    go(&self->job);
}

/* Do all keys of the pool sort before the listing's position? */
static bool has_passed(const struct list_job *self, const char *pool)
{
    const size_t size = strlen(pool);
    const int order = memcmp(self->after, pool, size < self->after_size ? size : self->after_size);
    return order > 0 || (order == 0 && self->after_size > size && (unsigned char)self->after[size] > '/');
}

static enum scan_loss on_lost(struct scan *scan, uint32_t shard, enum sluice_status status)
{
    struct list_job *self = LIST__OF(scan, struct list_job, scan);
    const struct map *map = self->job.client->map;
    const struct map_shard *found = map_shard_find(map, shard);
    if (found == NULL || strlen(map->pools[found->pool].prefix) <= self->prefix_size)
        return SCAN_FAIL;
    const struct sluice_gap gap = {.pool = map->pools[found->pool].prefix,
                                   .until_ns = self->known,
                                   .cause = status == SLUICE_EPOCH_LOST ? SLUICE_GAP_MEMORY : SLUICE_GAP_RETENTION};
    if (has_passed(self, gap.pool))
        return SCAN_SKIP_SHARD;
    if (!self->with_gaps || self->present || !gaps__merge(&self->gaps, &gap))
        return SCAN_FAIL;
    return self->untimed ? SCAN_READ_PRESENT : SCAN_SKIP_SHARD;
}

static bool on_shared_lost(struct scan *scan, struct slice pool)
{
    struct list_job *self = LIST__OF(scan, struct list_job, scan);
    char *prefix = text__dup(pool.data, pool.size);
    const struct sluice_gap gap = {.pool = prefix, .until_ns = self->known, .cause = SLUICE_GAP_RETENTION};
    const bool noted = prefix != NULL && (has_passed(self, prefix) || gaps__merge(&self->gaps, &gap));
    free(prefix);
    return noted;
}

static void read_on(struct list_job *self)
{
    const struct slice prefix = {self->prefix, self->prefix_size}, after = {self->after, self->after_size};
    /* Keys spread evenly over shards, more or less; who has more is asked again. */
    uint32_t fair = self->limit / (uint32_t)self->shard_count * 2 + 32;
    self->scan.page_limit = fair < self->limit + 1 ? fair : self->limit + 1;
    if (self->delimiter != '\0' && self->scan.page_limit > GROUPED_LIMIT)
        self->scan.page_limit = GROUPED_LIMIT;
    if (self->by_object_time)
        self->scan.known = self->known;
    else
        self->known = self->at;
    self->scan.ready = merge;
    self->scan.failed = scan_failed;
    self->scan.lost = on_lost;
    self->scan.shared_lost = on_shared_lost;
    if (self->with_gaps && !self->present)
        self->scan.shared_mode = self->untimed ? SHARED_LIST_PRESENT : SHARED_LIST_SKIP;
    if (!scan__start(&self->scan, &self->job, self->shards, self->shard_count, &prefix, &after, self->at))
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
}

static void cut_known(struct cut *cut, const struct reply *failed)
{
    struct list_job *self = LIST__OF(cut, struct list_job, cut);
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
        return;
    }
    if (cut__outdated_shards(cut, &self->shards, &self->shard_count)) {
        go(&self->job);
        return;
    }
    self->known = cut->time;
    if (self->at == 0)
        self->at = cut->time;
    read_on(self);
}

static void go(struct job *job)
{
    struct list_job *self = (struct list_job *)job;
    char detail[HISTORY_DETAIL_BYTES];
    const struct history_scope scope = {.text = self->pool == 0 ? self->prefix : NULL, .size = self->prefix_size};
    uint64_t made = self->by_object_time ? self->known : self->at;
    if (self->resumes && !history__continues(job->client->map, self->history, made, scope, detail)) {
        job__refuse(job, SLUICE_GONE, "%s", detail);
        return;
    }
    self->history = history__stamp(job->client->map);
    if (!route__shards_of_pool(job->client, self->pool, self->prefix, self->prefix_size, &self->shards,
                               &self->shard_count))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
    else if (self->shard_count == 0)
        job__refuse(job, SLUICE_UNAVAILABLE, "no live pool can hold such keys; try again");
    else if (self->by_object_time ? self->known != 0 : self->at != 0)
        read_on(self);
    else if (!cut__start(&self->cut, job->client, self->shards, self->shard_count, job->after, job->deadline_ns,
                         cut_known))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
}

static void list_begin(struct list_job *self, const struct sluice_list *request)
{
    const char *why = query__prefix_error(request->prefix, request->prefix_size);
    if (why == NULL)
        why = sluice_label_filter_error(request->label_filter, request->label_filter_size);
    if (why == NULL)
        why = start_after_error(request->start_after, request->start_after_size);
    if (why != NULL) {
        job__refuse(&self->job, SLUICE_INVALID, "%s", why);
        return;
    }
    self->prefix = text__dup(request->prefix, request->prefix_size);
    if (request->label_filter_size > 0)
        self->filter = text__dup(request->label_filter, request->label_filter_size);
    if (self->prefix == NULL || (request->label_filter_size > 0 && self->filter == NULL)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    self->prefix_size = request->prefix_size;
    self->at = request->at_ns;
    self->by_object_time = request->by_object_time;
    self->delimiter = request->delimiter;
    self->pool = request->pool;
    self->with_gaps = request->gaps;
    self->scan.filter = (struct slice){self->filter, request->label_filter_size};
    self->search_until_ns = self->job.deadline_ns - job__left_ns(&self->job) / 2;
    self->scan.values = request->values;
    self->job.whole_values = request->values && !request->truncate;
    /* Backups and mirrors would repeat a listing that timed out, so theirs continue while they advance. */
    if (request->values || request->call.admin || self->job.skips_purged)
        self->scan.step_ns = job__left_ns(&self->job);
    self->scan.tombstones = request->deleted;
    self->limit = request->limit == 0 ? LIMIT_DEFAULT : request->limit > LIMIT_MAX ? LIMIT_MAX : request->limit;
    if (request->cursor != NULL && !read_cursor(self, request->cursor)) {
        job__refuse(&self->job, SLUICE_INVALID, "the cursor does not belong to this listing; begin again without one");
        return;
    }
    if (request->cursor == NULL && request->start_after_size > 0)
        start_after(self, request->start_after, request->start_after_size);
    self->present = self->at == 0 && !self->by_object_time;
    self->untimed |= self->present;
    self->start_size = self->after_size;
    memcpy(self->start, self->after, self->after_size);
    job__when_mapped(&self->job, NULL, go);
}

void sluice_list(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg)
{
    sluice__list_known(client, request, 0, false, done, arg);
}

void sluice__list_known(struct sluice_client *client, const struct sluice_list *request, uint64_t known, bool joins,
                        sluice_done done, void *arg)
{
    struct list_job *self = job__create(client, sizeof(*self), &request->call, done, arg, list_deinit);
    if (self == NULL)
        return;
    self->known = known;
    self->scan.joins = joins;
    list_begin(self, request);
}

void sluice_backup_list(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg)
{
    struct list_job *self = job__create(client, sizeof(*self), &request->call, done, arg, list_deinit);
    if (self == NULL)
        return;
    self->job.skips_purged = true;
    list_begin(self, request);
}

void sluice__site_list(struct sluice_client *client, const struct sluice_list *request, struct site_list site,
                       sluice_done done, void *arg)
{
    struct list_job *self = job__create(client, sizeof(*self), &request->call, done, arg, list_deinit);
    if (self == NULL)
        return;
    self->job.skips_purged = true;
    self->job.has_tags = site.tags_from != 0 || site.readings_at != 0;
    self->scan.written_from = site.written_from;
    self->scan.replaced_by = site.replaced_by;
    self->scan.tags_from = site.tags_from;
    self->scan.carries = site.carries;
    self->scan.readings_at = site.readings_at;
    list_begin(self, request);
}

struct job *list__start(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg)
{
    struct list_job *self = job__create_inner(client, sizeof(*self), &request->call, done, arg, list_deinit);
    if (self == NULL)
        return NULL;
    list_begin(self, request);
    return &self->job;
}
