/* Reads that respond with a page of records: listings, histories and series. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/read/causes.h"
#include "core/shard/read/entry_reader.h"
#include "core/shard/read/history.h"
#include "core/shard/read/list_scopes.h"
#include "core/shard/read/purged.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/read_cut.h"
#include "core/shard/read/series.h"
#include "core/shard/read/superseded.h"
#include "core/shard/replication/repair.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/order.h"
#include "protocol/event_time/progress.h"
#include "protocol/map/timing.h"
#include "protocol/stored_type.h"

struct page {
    struct replica *replica;
    struct bytes body;
    uint32_t left;     /* records */
    uint64_t until_ns; /* monotonic */
    uint32_t flags;    /* of the request */
    bool with_values, internal, more;
    bool replaced_only;        /* see query_list */
    bool orders, carries;      /* see protocol/backup/restored_order.h */
    bool has_lateness;         /* its pool; set only for LIST_LACKING_READINGS */
    struct entry_reader *tags; /* not NULL: a listing with origin tags */
    uint64_t tag;              /* of the version that is being visited */
    enum sluice_status status;
    uint64_t damaged;   /* looking for the entry that can't be read: its revision */
    uint32_t skipped;   /* keys */
    struct query *rest; /* of a listing that has found nothing yet and yields: what is left to do */
    const struct query *query;
    struct corrections *corrections; /* of a history's key */
    versions_visit visit;            /* behind current_visit or reading_visit */
    char *passed;                    /* not NULL: the last key that a listing has skipped */
    size_t passed_size;
    struct bytes hidden;        /* the last hidden record of an empty page, which ends it if a read has to wait */
    bool waited;                /* for a repair already */
    char lost[LOST_TEXT_BYTES]; /* the error message, if it stopped at a lost value */
};

/* The listing from behind a key on. */
static void page_rest(struct page *page, struct slice key)
{
    struct query rest = *page->query;
    rest.list.after = key;
    if (rest.list.skip_rounds > 1) /* until it reports its progress */
        rest.list.skip_rounds--;
    page->rest = query_dup(&rest);
    if (page->rest == NULL)
        page->status = SLUICE_MEMORY;
}

static bool page_omits(const struct page *page, const struct version *version)
{
    return (!page->internal && wire_key_internal(version->key, version->key_size)) ||
           ((version->flags & VERSION_TOMBSTONE) != 0 &&
            purged__left_behind(page->replica, version->key, version->key_size));
}

static enum sluice_status append_tagged(struct page *page, const struct version *version, uint64_t tag)
{
    const size_t at = page->body.size;
    const enum sluice_status status =
        serve__append(&page->body, page->replica, version, page->flags, page->with_values);
    if (status == SLUICE_OK)
        ((struct wire_record *)(void *)(page->body.data + at))->epoch = tag;
    return status;
}

/* Appends what a backup carries before the version. `page->more` is set if the page has no room for both. */
static enum sluice_status append_carried(struct page *page, const struct version *version, size_t size)
{
    struct carried carried;
    const uint64_t cut = page->replaced_only ? page->query->list.replaced_by : page->query->at;
    enum sluice_status status = versions_find_carried(page->replica->versions, version, cut, &carried);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    page->more = page->body.size > 0 && page->body.size + size + carried.version.value_size > WIRE_PAGE_BYTES;
    if (!page->more)
        status = append_tagged(page, &carried.version, order_tag(carried.order));
    version_release(&carried.version);
    return status;
}

static enum sluice_status append_ordered(struct page *page, const struct version *listed, size_t size)
{
    struct version version = *listed;
    uint32_t order;
    enum sluice_status status = versions_listed_order(page->replica->versions, &version, &order);
    if (status == SLUICE_OK && page->carries && order != ORDER_AFTER && order != ORDER_TIED)
        status = append_carried(page, &version, size);
    return status == SLUICE_OK && !page->more ? append_tagged(page, &version, page->tag | order_tag(order)) : status;
}

static bool page_visit(void *arg, const struct version *version)
{
    struct page *page = arg;
    if (page_omits(page, version))
        return true;
    size_t size =
        wire_record_bytes(version->key_size, version->content_type_size, page->with_values ? version->value_size : 0);
    if (page->left == 0 || (page->body.size > 0 && page->body.size + size > WIRE_PAGE_BYTES)) {
        page->more = true;
        return false;
    }
    page->status = page->orders ? append_ordered(page, version, size)
                                : serve__append(&page->body, page->replica, version, page->flags, page->with_values);
    page->left = host__now(page->replica->host) < page->until_ns ? page->left - 1 : 0;
    return page->status == SLUICE_OK && !page->more;
}

static enum sluice_status append_hidden(struct bytes *out, struct replica *replica, const struct version *version)
{
    const size_t at = out->size;
    const enum sluice_status status = serve__append(out, replica, version, 0, false);
    if (status == SLUICE_OK)
        ((struct wire_record *)(void *)(out->data + at))->flags |= WIRE_RECORD_HIDDEN;
    return status;
}

/* Ends the page with a version that the query hides, so that the client continues behind it. */
static void page_end_hidden(struct page *page, const struct version *version)
{
    page->status = append_hidden(&page->body, page->replica, version);
    page->more = true;
}

/* False: the page has skipped enough versions, and ends with this one. */
static bool page_hide(struct page *page, const struct version *version)
{
    const struct host *host = page->replica->host;
    if (++page->skipped >= host->options.scan_keys_max || host__now(host) >= page->until_ns) {
        page_end_hidden(page, version);
        return false;
    }
    page->hidden.size = 0;
    if (page->body.size == 0)
        page->status = append_hidden(&page->hidden, page->replica, version);
    return page->status == SLUICE_OK;
}

/* A page that waits for the disk starts again with a new time limit, so it could wait for hundreds of reads without a
 * response. It ends with its last hidden version instead. */
static void page_end_walk(struct page *page, enum sluice_status status)
{
    if (status == SLUICE_AGAIN && page->body.size == 0) {
        bytes_free(&page->body);
        page->body = page->hidden;
        page->hidden = (struct bytes){0};
    }
    bytes_free(&page->hidden);
}

/* The version's value is corrupt. The page reports it as lost, ends before it, or fails. */
static bool corrupt_visit(struct page *page, const struct version *version, versions_visit visit)
{
    const uint64_t base = versions_damaged(page->replica->versions), revision = base != 0 ? base : version->revision;
    const bool lost = repair__lost(page->replica, revision);
    page->status = SLUICE_OK;
    if (lost && (page->flags & WIRE_FLAG_LOST) != 0) {
        struct version bare = *version;
        bare.flags |= VERSION_LOST;
        return visit(page, &bare);
    }
    page->more = page->body.size > 0 && (lost || page->waited);
    if (page->more)
        return false;
    page->status = SLUICE_CORRUPT;
    page->damaged = revision;
    if (lost)
        repair__lost_text(version, page->lost);
    return false;
}

static enum sluice_status was_replaced(const struct page *page, const struct version *version, bool *out)
{
    struct version later;
    *out = false;
    if (version->time < page->query->list.written_from)
        return SLUICE_OK;
    enum sluice_status status =
        versions_by_time(page->replica->versions, (struct slice){version->key, version->key_size},
                         page->query->list.replaced_by, false, &later);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? SLUICE_OK : status;
    *out = later.version != version->version;
    version_release(&later);
    return SLUICE_OK;
}

/* A backdated version stands for its key's current value, which has another origin. */
static enum sluice_status find_tag(struct page *page, const struct version *version)
{
    page->tag = 0;
    if (version->time < page->query->list.tags_from || version_is_backdated(version))
        return SLUICE_OK;
    const enum sluice_status status = entry_reader__find(page->tags, version);
    if (status == SLUICE_OK && !page->tags->entry.lost)
        page->tag = causes__tag(page->replica->group, page->tags->command, &page->tags->view, version);
    const bool unknown =
        status == SLUICE_GONE || (status == SLUICE_CORRUPT && repair__lost(page->replica, version->revision));
    return unknown ? SLUICE_OK : status;
}

/* For a query with a cut, tags or a filter, whose walk has no values: only those of visible versions are read. */
static bool sparse_visit(void *arg, const struct version *version)
{
    struct page *page = arg;
    struct replica *replica = page->replica;
    struct version whole;
    bool seen = read__labels_match(page->query, version);
    if (page_omits(page, version))
        return true;
    if (page->left == 0) {
        page->more = true;
        return false;
    }
    if (seen && page->query->cut.applies)
        page->status = read_cut__sees_version(replica->versions, page->query, version, &seen);
    else if (seen && page->replaced_only)
        page->status = was_replaced(page, version, &seen);
    if (seen && page->tags != NULL && page->status == SLUICE_OK)
        page->status = find_tag(page, version);
    if (page->status != SLUICE_OK)
        return page->status == SLUICE_CORRUPT && corrupt_visit(page, version, page_visit);
    if (!seen)
        return page_hide(page, version);
    if (!page->with_values)
        return page_visit(page, version);
    const bool backs_up = page->query->skips_purged && page->query->labels.size == 0;
    if (!backs_up || !version_is_backdated(version))
        page->status = versions_by_version(replica->versions, (struct slice){version->key, version->key_size},
                                           version->version, true, &whole);
    else if (page->replaced_only)
        page->status = versions_held_value(replica->versions, version, page->query->list.written_from, &whole);
    else
        page->status = versions_current_as(replica->versions, version, true, &whole);
    if (page->status != SLUICE_OK)
        return page->status == SLUICE_CORRUPT && corrupt_visit(page, version, page_visit);
    if (page->corrections != NULL) { /* it may be marked as superseded */
        whole.content_type = version->content_type;
        whole.content_type_size = version->content_type_size;
    }
    bool more = page_visit(page, &whole);
    version_release(&whole);
    return more;
}

/* Lists the key's version `number` as if it were the latest. */
static enum sluice_status visit_number(struct page *page, struct slice key, uint64_t number)
{
    struct version version;
    const bool with_value = page->with_values && page->visit == page_visit;
    const enum sluice_status status = versions_by_version(page->replica->versions, key, number, with_value, &version);
    if (status != SLUICE_OK)
        return status;
    (void)page->visit(page, &version);
    version_release(&version);
    return page->status;
}

static bool row_visit(void *arg, const struct version *version)
{
    struct page *page = arg;
    struct labeled_version late;
    if ((version->flags & VERSION_LATE) != 0)
        version = versions_label_late(page->replica->versions, version, &late);
    page->status = append_tagged(page, version, order_tag(ORDER_UNKNOWN));
    return page->status == SLUICE_OK;
}

/* Appends a backdated version of a tail, or reports it as lost. */
static enum sluice_status append_row(struct page *page, struct slice key, uint64_t number)
{
    struct versions *versions = page->replica->versions;
    struct version version;
    enum sluice_status status = versions_by_version(versions, key, number, page->with_values, &version);
    const bool is_corrupt = status == SLUICE_CORRUPT;
    if (is_corrupt)
        status = versions_by_version(versions, key, number, false, &version);
    if (status != SLUICE_OK)
        return status;
    (void)(is_corrupt ? corrupt_visit(page, &version, row_visit) : row_visit(page, &version));
    version_release(&version);
    return page->status;
}

/* Appends a key's current value and the backdated versions after it, or none of them. NOT_FOUND: see
 * versions_find_tail. */
static enum sluice_status append_tail(struct page *page, const struct version *latest)
{
    struct versions *versions = page->replica->versions;
    const struct slice key = {latest->key, latest->key_size};
    const size_t start = page->body.size;
    const uint32_t left = page->left;
    uint64_t number = 0;
    enum sluice_status status = versions_find_tail(versions, latest, &number);
    if (status == SLUICE_OK)
        status = visit_number(page, key, number);
    while (status == SLUICE_OK && !page->more && page->body.size > start && number++ < latest->version) {
        status = append_row(page, key, number);
        page->more = page->more || (start > 0 && page->body.size > WIRE_PAGE_BYTES);
    }
    const bool too_large = page->body.size > WIRE_BODY_BYTES_MAX && !page->more;
    if (status != SLUICE_OK || page->more || too_large) {
        page->body.size = start;
        page->left = left;
    }
    return too_large ? SLUICE_NOT_FOUND : status;
}

/* For listings by commit timestamp. */
static bool current_visit(void *arg, const struct version *latest)
{
    struct page *page = arg;
    struct version current;
    if (page->carries && !page->replaced_only && version_is_backdated(latest)) {
        page->status = append_tail(page, latest);
        if (page->status != SLUICE_NOT_FOUND)
            return page->status == SLUICE_OK && !page->more;
        page->status = SLUICE_OK;
    }
    const bool backs_up = page->query->skips_purged;
    const bool with_value = page->with_values && page->visit == page_visit;
    if (page->query->by_event_time || (backs_up && !with_value) || !version_is_backdated(latest))
        return page->visit(page, latest);
    page->status = backs_up ? versions_current_as(page->replica->versions, latest, with_value, &current)
                            : versions_shown(page->replica->versions, (struct slice){latest->key, latest->key_size},
                                             latest, with_value, &current);
    if (page->status != SLUICE_OK)
        return false;
    const bool omitted = (current.flags & VERSION_TOMBSTONE) != 0 && !page->query->list.tombstones;
    const bool more = omitted || page->visit(page, &current);
    version_release(&current);
    return more;
}

static bool has_lateness(const struct replica *replica)
{
    const struct host_env *env = &replica->host->env;
    const struct map *map = env->map != NULL ? env->map(env->arg) : NULL;
    const struct map_shard *shard = map != NULL ? map_shard_find(map, replica->group) : NULL;
    return shard == NULL || map_lateness_max(&map->pools[shard->pool]) != 0;
}

/* For LIST_LACKING_READINGS. */
static bool lacking_visit(void *arg, const struct version *latest)
{
    struct page *page = arg;
    const struct query *query = page->query;
    struct versions *versions = page->replica->versions;
    uint64_t cut;
    if (page_omits(page, latest))
        return true;
    page->status = versions_cut_for_numbers(versions, latest, query->at, &cut);
    if (page->status == SLUICE_OK && cut == query->at && page->has_lateness)
        page->status = versions_cut_for_readings(versions, latest, query->at, query->list.backup_time, &cut);
    if (page->status != SLUICE_OK || cut == query->at)
        return page->status == SLUICE_OK && page_hide(page, latest);
    page->status = append_tagged(page, latest, cut);
    page->more =
        --page->left == 0 || page->body.size >= WIRE_PAGE_BYTES / 2 || host__now(page->replica->host) >= page->until_ns;
    return page->status == SLUICE_OK && !page->more;
}

/* Does a history ask for one state of its key: by number, by commit timestamp, or as the latest up to a time? */
static bool asks_for_state(const struct query *query)
{
    const bool latest = query->history.descending && query->limit == 1 && query->history.version_to == UINT64_MAX;
    return !query->by_event_time &&
           (latest || query->history.version_from == query->history.version_to || query->time_from == query->time_to);
}

/* Only during a restore is that a renumbered copy, and the restore must see it. */
static bool asks_for_latest(const struct query *query)
{
    return query->history.descending && !query->values && !query->timed && query->limit == 1 &&
           query->history.version_to == UINT64_MAX && query->time_to == UINT64_MAX;
}

/* For histories. */
static bool reading_visit(void *arg, const struct version *version)
{
    struct page *page = arg;
    const struct query *query = page->query;
    char field[WIRE_STORED_TYPE_BYTES_MAX];
    bool repeats = false, hidden = query->timed && version->time > query->at;
    if (!query->by_event_time && version_is_renumbered(version) && !asks_for_latest(query))
        return true;
    if (version_is_restated(version) && !asks_for_state(page->query))
        page->status = versions_repeats(page->replica->versions, version, &repeats);
    if (page->status == SLUICE_OK && !hidden)
        page->status = superseded__check_late(page->replica, query, version, &hidden);
    if (page->status == SLUICE_OK && !hidden && page->corrections != NULL)
        page->status = corrections_hide(page->corrections, version, &hidden);
    if (page->status != SLUICE_OK || repeats)
        return page->status == SLUICE_OK;
    struct version reading;
    version = version_as_reading(version, &reading);
    if (!hidden)
        return page->visit(page, version);
    if (query->by_event_time)
        return page_hide(page, version);
    const struct version marked = version_marked_superseded(version, field);
    return page->visit(page, &marked);
}

/* A page with records ends early, as it does when it is full. An empty one yields and resumes in the next round, or
 * reports its progress (protocol/query/list_progress.h). */
static void page_end_round(struct page *page, struct slice key)
{
    if (page->body.size > 0)
        page->more = true;
    else if (page->query->list.skip_rounds == 1)
        page_end_hidden(page, &(struct version){.key = key.data, .key_size = (uint16_t)key.size, .content_type = ""});
    else
        page_rest(page, key);
}

/* All listings with an empty page share a round's time. */
static bool page_skipped(void *arg, struct slice key)
{
    struct page *page = arg;
    struct host *host = page->replica->host;
    if (page->passed != NULL) {
        memcpy(page->passed, key.data, key.size);
        page->passed_size = key.size;
    }
    if (++page->skipped < host->options.scan_keys_max &&
        (page->skipped % READ__SKIPS_MIN != 0 ||
         host__now(host) < (page->body.size > 0 ? page->until_ns : host__turn(host) + HOST__PAGE_NS)))
        return true;
    page_end_round(page, key);
    return false;
}

/* Prepares a second walk with sparse_visit, which can tell which value is corrupt. */
static void page_restart(struct page *page)
{
    page->body.size = 0;
    page->left = page->query->limit == 0 ? UINT32_MAX : page->query->limit;
    page->until_ns = host__now(page->replica->host) + HOST__PAGE_NS;
    page->passed_size = 0;
    page->more = false;
    page->hidden.size = 0;
}

static void reply_page(struct page *page, void *link, const struct wire_header *header, const struct query *query,
                       enum sluice_status status, uint32_t tries)
{
    struct host *host = page->replica->host;
    if (status == SLUICE_AGAIN && page->body.size == 0) {
        bytes_free(&page->body);
        read__wait_for_value(page->replica, link, header, query, tries);
        return;
    }
    if (status == SLUICE_AGAIN) { /* the next page begins with that value */
        versions_fetch_release(versions_awaited(page->replica->versions));
        page->more = true;
        status = SLUICE_OK;
    }
    if (status == SLUICE_OK)
        status = page->status;
    if (status == SLUICE_CORRUPT && page->lost[0] == '\0' &&
        read__wait_for_repair(page->replica, link, header, query, page->damaged, tries)) {
        bytes_free(&page->body);
        return;
    }
    uint32_t flags = (page->more ? WIRE_FLAG_MORE : 0u) | object_time__reply_flags(page->replica, header, query);
    if (status == SLUICE_OK)
        host_reply(host, link, header, SLUICE_OK, flags, page->body.data, page->body.size);
    else if (page->lost[0] != '\0')
        serve__text(host, link, header, status, page->lost);
    else if (status == SLUICE_CORRUPT)
        read__leave_it(page->replica, link, header, query, page->damaged != 0);
    else /* that a key has no versions can be final too */
        host_reply(host, link, header, status, status == SLUICE_NOT_FOUND ? flags & WIRE_FLAG_CLOSED : 0,
                   sluice_status_text(status), strlen(sluice_status_text(status)));
    bytes_free(&page->body);
}

void pages__serve_list(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                       uint32_t tries)
{
    char passed[WIRE_KEY_BYTES_MAX];
    struct entry_reader log = {.replica = self};
    struct page page = {.replica = self,
                        .query = query,
                        .passed = query->by_event_time || query->list.skip_rounds != 0 ? passed : NULL,
                        .left = query->limit == 0 ? UINT32_MAX : query->limit,
                        .until_ns = host__now(self->host) + HOST__PAGE_NS,
                        .with_values = query->values,
                        .flags = header->flags,
                        .waited = tries > 0,
                        .replaced_only = query->list.replaced_by != 0,
                        .orders = query->list.orders,
                        .carries = query->list.readings == LIST_CARRIES_READINGS,
                        .has_lateness = query->list.readings == LIST_LACKING_READINGS && has_lateness(self),
                        .tags = query->list.tags ? &log : NULL,
                        .internal = (header->flags & WIRE_FLAG_ADMIN) != 0};
    const bool sparse =
        query->labels.size > 0 || page.replaced_only || (page.tags != NULL && query->list.tags_from <= query->at);
    page.visit = sparse ? sparse_visit : page_visit;
    struct versions_range range = {
        .prefix = query->key,
        .except = {WIRE_INTERNAL_PREFIX, page.internal ? 0 : sizeof(WIRE_INTERNAL_PREFIX) - 1},
        .after = query->list.after,
        .at = query->timed ? query->at : UINT64_MAX,
        .tombstones = query->list.tombstones,
        .values = page.with_values && !sparse,
        .by_object_time = query->by_event_time,
        .known = query->known,
        .delayed = query->joins,
        .skip_purged = query->skips_purged,
        .skipped = page_skipped,
        .provisional = object_time__reply_flags(self, header, query) == 0 &&
                       (self->machine == NULL || query->at >= machine_restored(self->machine)->cut),
    };
    versions_read_as(self->versions, &versions_patient);
    uint32_t lost_scope = 0;
    const versions_visit visit = query->list.readings == LIST_LACKING_READINGS ? lacking_visit : current_visit;
    enum sluice_status status = list_scopes__walk(self, query, &range, visit, &page, &lost_scope);
    if ((status == SLUICE_CORRUPT || page.status == SLUICE_CORRUPT) && range.values) {
        page_restart(&page);
        range.values = false;
        page.status = SLUICE_OK;
        page.visit = sparse_visit;
        status = list_scopes__walk(self, query, &range, visit, &page, &lost_scope);
    }
    entry_reader__close(&log);
    if (status == SLUICE_OK)
        status = page.status;
    page.status = SLUICE_OK;
    versions_read_as(self->versions, NULL);
    versions_search_with(self->versions, NULL);
    page_end_walk(&page, status);
    /* A wait for the disk counts as a round. Also, a search holds the progress of one key, so the keys before that one
     * must not be searched again. */
    if (status == SLUICE_AGAIN && page.body.size == 0 && page.passed_size > 0)
        page_end_round(&page, (struct slice){passed, page.passed_size});
    if ((status == SLUICE_OK || status == SLUICE_AGAIN) && page.rest != NULL) {
        bytes_free(&page.body);
        read__yield(self, link, header, page.rest, status, tries);
    } else if (lost_scope != 0) {
        bytes_free(&page.body);
        list_scopes__reply_lost(self, link, header, lost_scope);
    } else {
        reply_page(&page, link, header, query, status, tries);
    }
    free(page.rest);
}

static enum sluice_status walk_history(struct replica *self, const struct query *query, bool values,
                                       versions_visit visit, struct page *page)
{
    const struct versions_span span = {
        .version_from = query->history.version_from,
        .version_to = query->history.version_to,
        .time_from = query->time_from,
        .time_to = query->time_to,
        .descending = query->history.descending,
        .values = values,
    };
    page->visit = visit;
    if (query->by_event_time)
        return object_time__history(self, query, values, reading_visit, page);
    return history__walk(self, query->key, &span, reading_visit, page);
}

void pages__serve_history(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                          uint32_t tries)
{
    struct page page = {.replica = self,
                        .query = query,
                        .left = query->limit == 0 ? UINT32_MAX : query->limit,
                        .until_ns = host__now(self->host) + HOST__PAGE_NS,
                        .with_values = query->values,
                        .flags = header->flags,
                        .waited = tries > 0,
                        .internal = true};
    struct slice key = query->key;
    versions_read_as(self->versions, &versions_patient);
    enum sluice_status status = superseded__open(self, query, &page.corrections);
    if (status != SLUICE_OK)
        page.with_values = false; /* no value is to blame */
    else
        status = query->cut.applies || query->labels.size > 0
                     ? walk_history(self, query, false, sparse_visit, &page)
                     : walk_history(self, query, page.with_values, page_visit, &page);
    if (status == SLUICE_CORRUPT && page.with_values) {
        page_restart(&page);
        status = walk_history(self, query, false, sparse_visit, &page);
    }
    corrections_destroy(page.corrections);
    if (status == SLUICE_OK)
        status = page.status;
    page.status = SLUICE_OK;
    page_end_walk(&page, status);
    if (status == SLUICE_OK && page.body.size == 0) {
        struct version latest;
        status = versions_latest(self->versions, key, false, &latest);
        if (status == SLUICE_OK)
            version_release(&latest);
    }
    versions_read_as(self->versions, NULL);
    if ((status == SLUICE_NOT_FOUND || status == SLUICE_GONE) && read__refuse_foreign(self, link, header, query))
        bytes_free(&page.body);
    else
        reply_page(&page, link, header, query, status, tries);
}

void pages__serve_series(struct replica *self, void *link, const struct wire_header *header, const struct query *query,
                         uint32_t tries)
{
    struct series_slice slice = {0};
    versions_read_as(self->versions, &versions_patient);
    const enum sluice_status status = series__scan(self, query, &slice);
    versions_read_as(self->versions, NULL);
    struct page page = {.replica = self, .body = slice.body, .more = slice.more, .damaged = slice.corrupt};
    memcpy(page.lost, slice.error, sizeof(page.lost));
    if ((status == SLUICE_NOT_FOUND || status == SLUICE_GONE) && read__refuse_foreign(self, link, header, query))
        bytes_free(&page.body);
    else
        reply_page(&page, link, header, query, status, tries);
}
