/* What a lambda reads, at the cut of its run.
 *
 * With "cut": "origin" a run sees everything up to its origin's time, and up to its event's time what lambdas wrote for
 * the same origin: the pipeline's own versions. Shards apply that rule to histories and ranges. The other reads are
 * made of those and of ordinary reads at one of the two times. */
#include <stdlib.h>
#include <string.h>

#include "node/lambda/lambda_reads.h"

#define OWN_VERSIONS_MAX 65536u /* that one read merges */

/* One call of a lambda. */
struct reading {
    struct node__lambdas *node;
    const struct lambda_call *call;
    struct read_cut cut;
    const char *key; /* or prefix */
    size_t key_size;
    struct lambda_page page;
};

static void reading_init(struct reading *self, void *node, const struct lambda_call *call, const char *key, size_t size)
{
    self->node = node;
    self->call = call;
    self->cut = lambda_reads__cut(call);
    self->key = key;
    self->key_size = size;
    self->page.objects = NULL;
    self->page.count = self->page.capacity = 0;
    self->page.cursor[0] = '\0';
}

/* Appends the page that follows the page's cursor. A key without versions is an empty page. */
static enum sluice_status fetch(struct reading *self, struct lambda_read read)
{
    read.key = self->key;
    read.key_size = self->key_size;
    read.cursor = self->page.cursor;
    bool first = read.cursor[0] == '\0';
    enum sluice_status status = lambda_reads__fetch(self->node, self->call, &read, &self->page);
    if (status == SLUICE_NOT_FOUND && read.version == 0)
        return first ? SLUICE_OK : SLUICE_GONE;
    return status;
}

/* Lends the objects to the visitor, and empties the page. False: the visitor has stopped. */
static bool show(struct lambda_page *page, enum sluice_status status, lambda_visit visit, void *arg)
{
    bool wanted = status == SLUICE_OK;
    for (size_t i = 0; wanted && i < page->count; i++) {
        struct lambda_object object = page->objects[i];
        object.owner = NULL;
        wanted = visit(arg, &object);
    }
    lambda_reads__free(page);
    return wanted;
}

/* Replaces the object by a version of its key, with the value. */
static enum sluice_status load(const struct reading *from, struct lambda_object *object, uint64_t version)
{
    struct reading self;
    reading_init(&self, from->node, from->call, object->key, object->key_size);
    enum sluice_status status = fetch(
        &self, (struct lambda_read){.kind = LAMBDA_READ_GET, .version = version, .values = !from->call->without_value});
    /* In a pool that was created again, the number may be that of a withdrawal, which a page leaves out. */
    if (status == SLUICE_OK && self.page.count == 0)
        status = SLUICE_GONE;
    if (status == SLUICE_OK) {
        lambda_env__release(NULL, object->owner);
        *object = self.page.objects[--self.page.count];
    }
    lambda_reads__free(&self.page);
    return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
}

/* --- Named keys -----------------------------------------------------------------------------------------------------
 */

/* The newest of the pipeline's own versions of a key between these times; 0: none. */
static enum sluice_status own_version(const struct reading *from, const struct lambda_object *of, uint64_t since,
                                      uint64_t until, uint64_t *version)
{
    struct reading self;
    reading_init(&self, from->node, from->call, of->key, of->key_size);
    enum sluice_status status = fetch(
        &self,
        (struct lambda_read){.kind = LAMBDA_READ_HISTORY, .from = since, .to = until, .limit = 1, .descending = true});
    *version = self.page.count == 0 ? 0 : self.page.objects[0].version;
    lambda_reads__free(&self.page);
    return status;
}

/* Replaces a key's newest version at the event's time by the newest that the cut shows; version 0 if there is none. */
static enum sluice_status apply_cut(const struct reading *from, struct lambda_object *object)
{
    uint64_t own;
    enum sluice_status status = own_version(from, object, from->cut.time + 1, from->cut.until, &own);
    if (status != SLUICE_OK || own != 0)
        return status != SLUICE_OK || own == object->version ? status : load(from, object, own);
    struct reading self;
    reading_init(&self, from->node, from->call, object->key, object->key_size);
    status = fetch(&self, (struct lambda_read){
                              .kind = LAMBDA_READ_GET, .to = from->cut.time, .values = !from->call->without_value});
    if (status == SLUICE_OK && self.page.count == 1) {
        lambda_env__release(NULL, object->owner);
        *object = self.page.objects[--self.page.count];
    } else {
        *object = (struct lambda_object){
            .key = object->key, .key_size = object->key_size, .content_type = "", .owner = object->owner};
    }
    lambda_reads__free(&self.page);
    return status;
}

/* Can the origin have a version that a read of the current value does not show? */
static bool may_hide_own(const struct reading *self)
{
    return self->call->cut_is_old && self->cut.time < self->cut.until;
}

/* Leaves the object in the page, or nothing. */
static enum sluice_status get(struct reading *self, uint64_t version)
{
    const struct lambda_read read = {
        .kind = LAMBDA_READ_GET, .version = version, .to = self->cut.until, .values = !self->call->without_value};
    enum sluice_status status = fetch(self, read);
    struct lambda_object *object = self->page.objects;
    if (status != SLUICE_OK || self->page.count == 0 || self->cut.until == 0)
        return status; /* without a cut, it is the latest version */
    if (object->time <= self->cut.time && (version != 0 || !may_hide_own(self)))
        return status;
    uint64_t seen = 0;
    if (version == 0) {
        status = apply_cut(self, object);
        seen = object->version;
    } else if (object->time <= self->cut.until) {
        status = own_version(self, object, object->time, object->time, &seen);
    }
    if (seen == 0)
        lambda_reads__truncate(&self->page, 0);
    return status;
}

enum sluice_status lambda_queries__get(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                       uint64_t version, struct lambda_object *out)
{
    struct reading self;
    reading_init(&self, arg, call, key, key_size);
    const uint64_t now_ns = clock_monotonic_ns();
    const bool is_plain =
        version == 0 && call->at != 0 && !call->without_value && now_ns < call->deadline_ns && !may_hide_own(&self);
    if (is_plain &&
        recent_gets_find(&self.node->gets, (struct slice){key, key_size}, self.cut.time, self.cut.until, now_ns, out))
        return SLUICE_OK;
    enum sluice_status status = get(&self, version);
    if (status == SLUICE_OK && self.page.count == 0)
        status = SLUICE_NOT_FOUND;
    if (status == SLUICE_OK)
        *out = self.page.objects[--self.page.count];
    if (status == SLUICE_OK && is_plain && out->time <= self.cut.time) /* a later one is the origin's own */
        recent_gets_add(&self.node->gets, out, call->at, now_ns);
    lambda_reads__free(&self.page);
    return status;
}

enum sluice_status lambda_queries__snapshot(void *arg, const struct lambda_call *call, const char *const *keys,
                                            const size_t *key_sizes, size_t count, lambda_visit visit, void *visit_arg)
{
    struct reading self;
    reading_init(&self, arg, call, NULL, 0);
    const struct lambda_read read = {
        .kind = LAMBDA_READ_SNAPSHOT, .keys = keys, .key_sizes = key_sizes, .key_count = count, .to = call->at};
    enum sluice_status status = fetch(&self, read);
    for (size_t i = 0; status == SLUICE_OK && self.cut.time < self.cut.until && i < self.page.count; i++) {
        struct lambda_object *object = &self.page.objects[i];
        /* A snapshot does not say when a key was deleted. */
        if (object->deleted || object->time > self.cut.time || (object->version != 0 && may_hide_own(&self)))
            status = apply_cut(&self, object);
        if (object->deleted)
            *object = (struct lambda_object){.key = object->key,
                                             .key_size = object->key_size,
                                             .content_type = "",
                                             .deleted = true,
                                             .owner = object->owner};
    }
    (void)show(&self.page, status, visit, visit_arg);
    return status;
}

enum sluice_status lambda_queries__history(void *arg, const struct lambda_call *call, const char *key, size_t key_size,
                                           uint32_t limit, bool values, lambda_visit visit, void *visit_arg)
{
    struct lambda_page page = {0};
    struct lambda_read read = {.kind = LAMBDA_READ_HISTORY,
                               .key = key,
                               .key_size = key_size,
                               .limit = limit,
                               .cursor = page.cursor,
                               .descending = true,
                               .values = values};
    enum sluice_status status;
    do {
        status = lambda_reads__fetch(arg, call, &read, &page);
        if (status == SLUICE_NOT_FOUND && read.limit < limit)
            status = SLUICE_GONE;
        read.limit -= page.count;
    } while (show(&page, status, visit, visit_arg) && read.limit > 0 && page.cursor[0] != '\0');
    return status;
}

/* --- One instant ----------------------------------------------------------------------------------------------------
 */

static int compare_keys(const struct lambda_object *a, const struct lambda_object *b)
{
    return strcmp(a->key, b->key);
}

static int compare_versions(const void *left, const void *right)
{
    const struct lambda_object *a = left, *b = right;
    int order = compare_keys(a, b);
    return order != 0 ? order : (a->version > b->version) - (a->version < b->version);
}

static int compare_object_times(const void *left, const void *right)
{
    const struct lambda_object *a = left, *b = right;
    if (compare_keys(a, b) != 0 || a->object_time == b->object_time)
        return compare_versions(a, b);
    return a->object_time > b->object_time ? 1 : -1;
}

/* Appends the pipeline's own versions that `read` could show, of keys above `after` and up to `last` (NULL: all). */
static enum sluice_status add_own(struct reading *self, const struct lambda_read *read, const char *after,
                                  const char *last)
{
    struct lambda_page *page = &self->page;
    const size_t start = page->count;
    const struct lambda_read own = {.kind = read->kind == LAMBDA_READ_LIST ? LAMBDA_READ_RANGE : LAMBDA_READ_HISTORY,
                                    .from = self->cut.time + 1,
                                    .on_time = read->by_object_time};
    enum sluice_status status;
    page->cursor[0] = '\0';
    do {
        size_t kept = page->count;
        status = fetch(self, own);
        for (size_t i = kept; i < page->count; i++) {
            const struct lambda_object object = page->objects[i];
            if ((read->by_object_time && object.object_time > read->to) || strcmp(object.key, after) <= 0 ||
                (last != NULL && strcmp(object.key, last) > 0))
                continue;
            page->objects[i] = page->objects[kept];
            page->objects[kept++] = object;
        }
        lambda_reads__truncate(page, kept);
        if (status == SLUICE_OK && page->count - start > OWN_VERSIONS_MAX)
            status = SLUICE_MEMORY;
    } while (status == SLUICE_OK && page->cursor[0] != '\0');
    return status;
}

/* Keeps the last version of each key in a sorted page. */
static void keep_last(struct lambda_page *page, bool tombstones)
{
    size_t kept = 0;
    for (size_t i = 0; i < page->count; i++) {
        const struct lambda_object object = page->objects[i];
        if ((object.deleted && !tombstones) ||
            (i + 1 < page->count && compare_keys(&object, &page->objects[i + 1]) == 0))
            continue;
        page->objects[i] = page->objects[kept];
        page->objects[kept++] = object;
    }
    lambda_reads__truncate(page, kept);
}

/* A page of what a key, or the keys below a prefix, held at one instant. `read` is a get or a list. By commit timestamp
 * the instant is the cut. */
static enum sluice_status instant(struct reading *self, struct lambda_read read, struct lambda_position *position)
{
    struct lambda_page *page = &self->page;
    bool merges = self->cut.time < self->cut.until;
    if (!read.by_object_time)
        read.to = self->cut.time;
    /* By the object clock a tombstone may stand after one of the pipeline's own versions. */
    const bool tombstones = read.tombstones;
    read.tombstones |= merges && read.by_object_time;
    enum sluice_status status = fetch(self, read);
    if (status != SLUICE_OK)
        return status;
    memcpy(position->cursor, page->cursor, strlen(page->cursor) + 1);
    const char *last = page->cursor[0] == '\0' || page->count == 0 ? NULL : page->objects[page->count - 1].key;
    if (merges)
        status = add_own(self, &read, position->after, last);
    if (last != NULL)
        memcpy(position->after, last, strlen(last) + 1);
    if (merges && page->count > 1)
        qsort(page->objects, page->count, sizeof(*page->objects),
              read.by_object_time ? compare_object_times : compare_versions);
    keep_last(page, tombstones);
    for (size_t i = 0; status == SLUICE_OK && read.values && i < page->count; i++)
        if (page->objects[i].time > self->cut.time)
            status = load(self, &page->objects[i], page->objects[i].version);
    return status;
}

enum sluice_status lambda_queries__list(void *arg, const struct lambda_call *call, const char *prefix,
                                        size_t prefix_size, lambda_visit visit, void *visit_arg)
{
    const struct lambda_query query = {.kind = LAMBDA_QUERY_AT, .prefix = true, .key = prefix};
    struct lambda_position position = {0};
    enum sluice_status status;
    (void)prefix_size;
    do
        status = lambda_queries__query(arg, call, &query, &position, visit, visit_arg);
    while (status == SLUICE_OK && position.cursor[0] != '\0');
    return status;
}

/* --- Nearest --------------------------------------------------------------------------------------------------------
 */

/* Empties the page, and leaves in it the first version of a history that is no tombstone, if there is one. */
static enum sluice_status first_live(struct reading *self, struct lambda_read read)
{
    struct lambda_page *page = &self->page;
    enum sluice_status status;
    read.kind = LAMBDA_READ_HISTORY;
    read.by_object_time = true;
    read.limit = 1;
    page->cursor[0] = '\0';
    do {
        lambda_reads__truncate(page, 0);
        status = fetch(self, read);
        if (page->count == 1 && page->objects[0].deleted)
            lambda_reads__truncate(page, 0);
    } while (status == SLUICE_OK && page->count == 0 && page->cursor[0] != '\0');
    return status;
}

/* As first_live, for a descending history whose start retention has passed. Only a removed version after the last kept
 * one could be the result. */
static enum sluice_status last_kept(struct reading *self, struct lambda_read read)
{
    read.from = 0;
    enum sluice_status status = first_live(self, read);
    if (status != SLUICE_OK || self->page.count == 0)
        return status == SLUICE_OK ? SLUICE_GONE : status;
    const uint64_t next = self->page.objects[0].object_time + 1;
    struct reading check;
    reading_init(&check, self->node, self->call, self->key, self->key_size);
    status = first_live(&check, (struct lambda_read){.from = next, .to = next});
    lambda_reads__free(&check.page);
    return status;
}

/* Of two at the same distance the earlier wins, and of two with the same object time the newer version. */
static enum sluice_status nearest(struct reading *self, uint64_t time, uint64_t tolerance, bool values)
{
    struct lambda_read earlier = {
        .from = time > tolerance ? time - tolerance : 0, .to = time, .descending = true, .values = values};
    enum sluice_status status = first_live(self, earlier);
    if (status == SLUICE_GONE)
        status = last_kept(self, earlier);
    uint64_t reach = tolerance < UINT64_MAX - time ? tolerance : UINT64_MAX - time;
    if (status == SLUICE_OK && self->page.count == 1) {
        uint64_t distance = time - self->page.objects[0].object_time;
        uint64_t closer = distance == 0 ? 0 : distance - 1;
        reach = closer < reach ? closer : reach;
    }
    if (status != SLUICE_OK || reach == 0)
        return status;
    struct reading later;
    reading_init(&later, self->node, self->call, self->key, self->key_size);
    status = first_live(&later, (struct lambda_read){.from = time + 1, .to = time + reach});
    if (status == SLUICE_OK && later.page.count == 1) {
        earlier.from = earlier.to = later.page.objects[0].object_time;
        status = first_live(self, earlier);
    }
    lambda_reads__free(&later.page);
    return status;
}

/* --- Queries --------------------------------------------------------------------------------------------------------
 */

/* Reads only the times at which the cut's origin has written. False: the caller reads the whole range, so that every
 * cursor and every error is that range's own. */
static bool fetch_narrowed(struct reading *self, const struct lambda_query *query, struct lambda_read read)
{
    struct origin_span span;
    if (self->page.cursor[0] != '\0' || !lambda_origins__span(self->node, self->call, query, &span))
        return false;
    if (span.first > span.last)
        return true;
    read.from = span.first;
    read.to = span.last < self->cut.until ? span.last + 1 : 0; /* a history of one instant has restatements too */
    if (fetch(self, read) == SLUICE_OK && self->page.cursor[0] == '\0')
        return true;
    lambda_reads__truncate(&self->page, 0);
    self->page.cursor[0] = '\0';
    return false;
}

static enum sluice_status query_page(struct reading *self, const struct lambda_query *query,
                                     struct lambda_position *position)
{
    struct lambda_read read = {.limit = query->limit == 0 ? 0 : query->limit - position->visited,
                               .by_object_time = query->by_object_time,
                               .descending = query->descending,
                               .values = query->values,
                               .tombstones = query->tombstones};
    memcpy(self->page.cursor, position->cursor, strlen(position->cursor) + 1);
    position->cursor[0] = '\0';
    if (query->kind == LAMBDA_QUERY_NEAREST)
        return nearest(self, query->time, query->tolerance, read.values);
    if (query->kind == LAMBDA_QUERY_AT) {
        read.kind = query->prefix ? LAMBDA_READ_LIST : LAMBDA_READ_GET;
        read.to = query->time;
        return instant(self, read, position);
    }
    read.kind = query->prefix ? LAMBDA_READ_RANGE : LAMBDA_READ_HISTORY;
    if (query->kind == LAMBDA_QUERY_SERIES) {
        read.kind = LAMBDA_READ_SERIES;
        read.series = &position->series;
    }
    read.at = query->time;
    read.skips_lost = true;
    read.from = query->from;
    read.to = query->to;
    if ((read.to != 0 && read.from > read.to) || (!read.by_object_time && read.from > self->cut.until))
        return SLUICE_OK;
    enum sluice_status status = fetch_narrowed(self, query, read) ? SLUICE_OK : fetch(self, read);
    memcpy(position->cursor, self->page.cursor, strlen(self->page.cursor) + 1);
    return status == SLUICE_UNPROCESSABLE ? SLUICE_INVALID : status;
}

enum sluice_status lambda_queries__query(void *arg, const struct lambda_call *call, const struct lambda_query *query,
                                         struct lambda_position *position, lambda_visit visit, void *visit_arg)
{
    struct reading self;
    reading_init(&self, arg, call, query->key, strlen(query->key));
    enum sluice_status status = query_page(&self, query, position);
    if (!show(&self.page, status, visit, visit_arg))
        position->cursor[0] = '\0';
    return status;
}
