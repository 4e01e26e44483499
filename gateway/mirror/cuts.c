/* Gets, listings and snapshots by source time. */
#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "gateway/mirror/mirror__.h"
#include "gateway/text/parse.h"

#define OBJECT_OVERHEAD 128u /* toward the size of a snapshot */

struct site {
    struct map_mirror end; /* its document is not used */
    char peer_prefix[PREFIX_BYTES];
    json_t *state;
    uint64_t closed, local_ns; /* see struct search */
};

struct cut {
    struct local_store *store;
    struct mirror_task *task;
    const json_t *keys, *prefixes;
    uint64_t at_ns, bytes;
    struct site sites[MIRROR_ENDS_MAX];
    size_t site_count;
};

static const char *text_at(const json_t *list, size_t index)
{
    return json_string_value(json_array_get(list, index));
}

/* --- The sites that a read covers --- */

static bool mark_targets(struct cut *self, const json_t *names, bool covered[MIRROR_ENDS_MAX])
{
    const struct map *map = sluice__map(self->store->client);
    for (size_t n = 0; n < json_array_size(names); n++) {
        const char *name = text_at(names, n);
        bool any = false;
        for (size_t i = 0; i < map->mirror_count; i++) {
            const struct map_mirror *end = &map->mirrors[i];
            if (end->target &&
                (names == self->keys ? mirror_has_key(end, name, strlen(name)) : mirror_overlap(end->prefix, name)))
                any = covered[i] = true;
        }
        if (!any)
            return local__fail(self->store, SLUICE_INVALID,
                               "the source clock is for mirrored keys, and no mirror writes \"%.200s\"", name);
    }
    return true;
}

static bool find_sites(struct cut *self)
{
    bool covered[MIRROR_ENDS_MAX] = {false};
    struct sluice_answer *records = status__records(self->store);
    bool good =
        records != NULL && mark_targets(self, self->keys, covered) && mark_targets(self, self->prefixes, covered);
    const struct map *map = sluice__map(self->store->client);
    for (size_t i = 0; good && i < map->mirror_count; i++) {
        if (!covered[i])
            continue;
        struct site *site = &self->sites[self->site_count++];
        site->end = map->mirrors[i];
        (void)snprintf(site->peer_prefix, sizeof(site->peer_prefix), "%s",
                       member_text(site->end.document, "peer_prefix"));
        site->state = status__record(records, site->end.id, "state", NULL);
        bool intact = member_number(site->state, "history") == local__history(self->store, &site->end);
        site->closed = intact ? state__closed(site->state) : 0;
    }
    sluice_answer_free(records);
    return good && (self->site_count > 0 || local__fail(self->store, SLUICE_INVALID, "name a key or a prefix"));
}

/* Without the ID, which would let a reader pose as the mirror. */
#define SITE_FORMAT          "the mirror %.*s into %.100s"
#define SITE_ARGUMENTS(site) (int)strcspn((site)->end.name, "@"), (site)->end.name, (site)->end.prefix

static bool any_in_gap(const struct cut *self, const struct site *site, const json_t *gap, const json_t *names)
{
    const char *prefix = site->end.prefix;
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = text_at(names, i);
        char at_source[PREFIX_BYTES + WIRE_KEY_BYTES_MAX];
        (void)snprintf(at_source, sizeof(at_source), "%s%s", site->peer_prefix, name + strnlen(name, strlen(prefix)));
        if (mirror_overlap(prefix, name) && gaps__concern(gap, self->at_ns, at_source, names == self->prefixes))
            return true;
    }
    return false;
}

static bool in_gap(const struct cut *self, const struct site *site, const json_t *gap)
{
    return any_in_gap(self, site, gap, self->keys) || any_in_gap(self, site, gap, self->prefixes);
}

static bool check_complete(struct cut *self, const struct site *site)
{
    const json_t *gaps = json_object_get(site->state, "gaps");
    char from[EMIT_TIME_BYTES], to[EMIT_TIME_BYTES];
    json_auto_t *start = gaps__start(site->state);
    if (start == NULL)
        return local__no_memory(self->store);
    if (in_gap(self, site, start)) {
        emit_time_text(member_number(site->state, "start"), to);
        return local__fail(self->store, SLUICE_GONE, SITE_FORMAT " has no history before %s", SITE_ARGUMENTS(site), to);
    }
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        const json_t *gap = json_array_get(gaps, i);
        if (!in_gap(self, site, gap))
            continue;
        emit_time_text(member_number(gap, "from"), from);
        emit_time_text(member_number(gap, "to"), to);
        return local__fail(self->store, SLUICE_GONE, SITE_FORMAT " has a gap from %s to %s", SITE_ARGUMENTS(site), from,
                           to);
    }
    return true;
}

static bool check_closed(struct cut *self)
{
    const struct site *last = &self->sites[0];
    bool given = self->at_ns != 0, complete = true;
    size_t behind = 0;
    for (size_t i = 0; i < self->site_count; i++) {
        last = self->sites[i].closed < last->closed ? &self->sites[i] : last;
        behind += self->sites[i].closed < MAX(self->at_ns, 1);
    }
    self->at_ns = given ? self->at_ns : last->closed;
    for (size_t i = 0; complete && i < self->site_count; i++)
        complete = check_complete(self, &self->sites[i]);
    /* Without a given time, a gap only means that the last site must come further. */
    if (complete ? behind == 0 : given)
        return complete;
    char reached[EMIT_TIME_BYTES] = "no source time yet";
    if (last->closed != 0)
        emit_time_text(last->closed, reached);
    return local__fail(self->store, SLUICE_AGAIN,
                       SITE_FORMAT " is behind: it has reached %s (%zu of %zu mirrors behind)", SITE_ARGUMENTS(last),
                       reached, MAX(behind, 1), self->site_count);
}

static bool open_sites(struct cut *self)
{
    if (!find_sites(self) || !check_closed(self))
        return false;
    for (struct site *site = self->sites; site < self->sites + self->site_count; site++) {
        json_int_t ahead = json_integer_value(json_object_get(site->state, "ahead"));
        site->local_ns = ahead < (json_int_t)self->at_ns ? self->at_ns - (uint64_t)ahead : 1;
    }
    return true;
}

/* --- Objects --- */

/* The task takes the answer. */
static bool keep(struct cut *self, void *answer)
{
    emit_bytes(&self->task->kept, (const void *)&answer, sizeof(answer));
    if (self->task->kept.failed)
        sluice_answer_free(answer);
    return !self->task->kept.failed || local__no_memory(self->store);
}

static bool add(struct cut *self, const struct sluice_object *object)
{
    struct sluice_answer *copy = NULL;
    sluice_keep_answer((void *)&copy, &(struct sluice_answer){.objects = object, .object_count = 1});
    if (!local__await(self->store, &copy) || !keep(self, copy))
        return false;
    emit_bytes(&self->task->objects, copy->objects, sizeof(*object));
    self->bytes += object->size + OBJECT_OVERHEAD;
    if (self->task->operation == MIRROR_SNAPSHOT && self->bytes > WIRE_VALUE_BYTES_MAX)
        return local__fail(self->store, SLUICE_TOO_LARGE, "a snapshot has at most 64 MiB; list the keys instead");
    return !self->task->objects.failed || local__no_memory(self->store);
}

/* Adds what the keys of these latest versions had at the cut. `named` keys are added even if they had no value. */
static bool resolve(struct cut *self, const struct sluice_object *latest, size_t count, bool named)
{
    const char *filter = member_text(self->task->arguments, "label");
    struct search searches[LOCAL_BATCH];
    size_t mirrored = 0;
    for (size_t i = 0; i < count; i++) {
        const struct site *site = self->sites, *end = site + self->site_count;
        while (site < end && !mirror_has_key(&site->end, latest[i].key, latest[i].key_size))
            site++;
        if (site < end)
            searches[mirrored++] = (struct search){.latest = &latest[i], .local_ns = site->local_ns};
    }
    bool good = search__run(self->store, self->at_ns, searches, mirrored);
    for (size_t i = 0; i < mirrored; i++) {
        const struct sluice_object absent = {.key = searches[i].latest->key, .key_size = searches[i].latest->key_size};
        const struct sluice_object *found = searches[i].found;
        /* A resumed mirror's prefix can have objects that were written here. */
        if (found == NULL || (!found->deleted && sluice_labels_source_time(found->labels, found->labels_size) == 0))
            found = &absent;
        if (named || (found->version != 0 && !found->deleted &&
                      sluice_labels_match(filter, strlen(filter), found->labels, found->labels_size)))
            good = good && add(self, found);
        sluice_answer_free(searches[i].owner);
    }
    return good;
}

static bool read_keys(struct cut *self, size_t first, size_t count)
{
    struct sluice_object latest[LOCAL_BATCH];
    struct sluice_answer *answers[LOCAL_BATCH];
    bool good = true;
    for (size_t i = 0; i < count; i++) {
        const char *key = text_at(self->keys, first + i);
        latest[i] = (struct sluice_object){.key = key, .key_size = strlen(key)};
        local__get(self->store, &latest[i], (struct sluice_get){.head = true}, &answers[i]);
    }
    for (size_t i = 0; i < count; i++) {
        sluice_await(self->store->client, &answers[i]);
        if (answers[i]->status == SLUICE_OK || answers[i]->status == SLUICE_DELETED)
            latest[i] = answers[i]->objects[0];
        else if (answers[i]->status != SLUICE_NOT_FOUND)
            good = local__await(self->store, &answers[i]);
    }
    good = good && resolve(self, latest, count, true);
    for (size_t i = 0; i < count; i++)
        sluice_answer_free(answers[i]);
    return good;
}

/* A listing of the present lacks the keys that retention has removed. They do not matter if the store can still list
 * the local time before which they must have been deleted. */
static bool check_retained(struct cut *self, const char *prefix)
{
    for (const struct site *site = self->sites; site < self->sites + self->site_count; site++) {
        if (!mirror_overlap(prefix, site->end.prefix))
            continue;
        const char *both = strlen(prefix) > strlen(site->end.prefix) ? prefix : site->end.prefix;
        const struct sluice_list list = {.call = local__call(self->store),
                                         .prefix = both,
                                         .prefix_size = strlen(both),
                                         .limit = 1,
                                         .at_ns = site->local_ns,
                                         .deleted = true};
        struct sluice_answer *answer = NULL;
        sluice_backup_list(self->store->client, &list, LOCAL_KEEP(answer));
        if (!local__finish(self->store, &answer))
            return false;
    }
    return true;
}

static size_t object_count(const struct cut *self)
{
    return self->task->objects.out.size / sizeof(struct sluice_object);
}

/* A listing's cursor is the source time, a dot, and the cursor of the local listing. */
static bool read_prefix(struct cut *self, const char *prefix, const char *cursor)
{
    struct mirror_task *task = self->task;
    const char *after = member_text(task->arguments, "start_after");
    bool paged = task->operation == MIRROR_LIST, good;
    uint64_t limit = paged ? member_number(task->arguments, "limit") : UINT64_MAX;
    uint64_t end_ns = paged ? (clock_monotonic_ns() + task->deadline_ns) / 2 : UINT64_MAX;
    struct sluice_answer *page = NULL;
    do {
        const struct sluice_list list = {.call = local__call(self->store),
                                         .prefix = prefix,
                                         .prefix_size = strlen(prefix),
                                         .limit = (uint32_t)MIN(limit - object_count(self), LOCAL_BATCH),
                                         .cursor = cursor,
                                         .deleted = true,
                                         .start_after = after,
                                         .start_after_size = strlen(after)};
        struct sluice_answer *previous = page;
        page = NULL;
        sluice_list(self->store->client, &list, LOCAL_KEEP(page));
        sluice_answer_free(previous);
        good = local__await(self->store, &page) && resolve(self, page->objects, page->object_count, false);
        cursor = page->cursor;
    } while (good && cursor != NULL && object_count(self) < limit && clock_monotonic_ns() < end_ns);
    if (cursor != NULL) {
        emit_u64(&task->output, self->at_ns);
        emit_char(&task->output, '.');
        emit_bytes(&task->output, cursor, strlen(cursor) + 1);
    }
    sluice_answer_free(page);
    return good && check_retained(self, prefix);
}

static bool fetch_values(struct cut *self, struct sluice_object *objects, size_t count)
{
    struct sluice_answer *answers[LOCAL_BATCH];
    bool good = true;
    for (size_t i = 0; i < count; i++)
        if (objects[i].version != 0 && !objects[i].deleted)
            local__get(self->store, &objects[i], (struct sluice_get){.version = objects[i].version}, &answers[i]);
    for (size_t i = 0; i < count; i++) {
        if (objects[i].version == 0 || objects[i].deleted)
            continue;
        good = local__await(self->store, &answers[i]) && good;
        good = keep(self, answers[i]) && good;
        objects[i] = good ? answers[i]->objects[0] : objects[i];
    }
    return good;
}

static int compare_keys(const void *left, const void *right)
{
    return strcmp(((const struct sluice_object *)left)->key, ((const struct sluice_object *)right)->key);
}

/* As in any snapshot, the named keys come first, and then the others, sorted and once each. Returns the new count. */
static size_t arrange(struct sluice_object *objects, size_t named, size_t total)
{
    size_t unique = named, count = named;
    if (total == named)
        return total;
    qsort(objects + named, total - named, sizeof(*objects), compare_keys);
    for (size_t i = named; i < total; i++)
        if (unique == named || compare_keys(&objects[unique - 1], &objects[i]) != 0)
            objects[unique++] = objects[i];
    for (size_t i = 0; i < named; i++) {
        struct sluice_object *again =
            bsearch(&objects[i], objects + named, unique - named, sizeof(*objects), compare_keys);
        if (again != NULL)
            again->version = 0;
    }
    for (size_t i = named; i < unique; i++)
        if (objects[i].version != 0)
            objects[count++] = objects[i];
    return count;
}

static bool respond(struct cut *self)
{
    struct mirror_task *task = self->task;
    struct sluice_object *objects = (struct sluice_object *)(void *)task->objects.out.data;
    size_t count = arrange(objects, json_array_size(self->keys), object_count(self));
    for (size_t i = 0; task->operation == MIRROR_SNAPSHOT && i < count; i += LOCAL_BATCH)
        if (!fetch_values(self, objects + i, MIN(count - i, LOCAL_BATCH)))
            return false;
    task->answer = (struct sluice_answer){.objects = objects,
                                          .object_count = count,
                                          .at_ns = self->at_ns,
                                          .known_ns = sluice_time_ns(self->store->client),
                                          .cursor = (const char *)task->output.out.data};
    return true;
}

bool cuts__read(struct local_store *store, struct mirror_task *task)
{
    struct cut self = {.store = store,
                       .task = task,
                       .keys = json_object_get(task->arguments, "keys"),
                       .prefixes = json_object_get(task->arguments, "prefixes"),
                       .at_ns = member_number(task->arguments, "at")};
    const char *cursor = member_text(task->arguments, "cursor"), *dot = strchr(cursor, '.');
    if (cursor[0] != '\0' && (dot == NULL || !parse_u64(cursor, (size_t)(dot - cursor), &self.at_ns)))
        return local__fail(store, SLUICE_INVALID, "the cursor does not belong to a listing by source time");
    bool good = open_sites(&self);
    size_t key_count = json_array_size(self.keys);
    for (size_t i = 0; good && i < key_count; i += LOCAL_BATCH)
        good = read_keys(&self, i, MIN(key_count - i, LOCAL_BATCH));
    for (size_t i = 0; good && i < json_array_size(self.prefixes); i++)
        good = read_prefix(&self, text_at(self.prefixes, i), dot != NULL ? dot + 1 : NULL);
    for (size_t i = 0; i < self.site_count; i++)
        json_decref(self.sites[i].state);
    return good && respond(&self);
}
