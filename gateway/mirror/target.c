/* Stores pages at a target, and keeps the mirror's state there. */
#include <sys/param.h>

#include "gateway/mirror/mirror__.h"

uint64_t state__closed(const json_t *state)
{
    struct position position;
    return position_read(json_object_get(state, "position"), &position) ? position_closed(&position) : 0;
}

static bool add_to(json_t *state, const char *name, uint64_t amount)
{
    return member_set_number(state, name, member_number(state, name) + amount);
}

static bool store_records(struct local_store *store, const struct map_mirror *end, const struct page *page,
                          uint64_t *total)
{
    struct sluice_object versions[LOCAL_BATCH];
    for (size_t offset = 0; offset < page->records.size;) {
        size_t count = 0;
        while (count < LOCAL_BATCH && page_next_record(page, &offset, &versions[count])) {
            versions[count].late |= !watermark__is_source(store, end, &versions[count]);
            count += versions[count].deleted || versions[count].data != NULL;
        }
        if (!writes__store(store, end->prefix, versions, count))
            return false;
        *total += count;
    }
    return true;
}

/* --- Keys that a listing lacks --- */

struct sweep {
    const struct map_mirror *end;
    const struct page *page;
    struct settings settings;
    uint64_t keep_ns;
    size_t offset; /* of the page's first record that is not before the current key */
    char after[PREFIX_BYTES + WIRE_KEY_BYTES_MAX];
    bool done;
};

/* Keys are asked for in ascending order. */
static bool is_listed(struct sweep *self, const char *key)
{
    struct sluice_object record;
    for (size_t next = self->offset; page_next_record(self->page, &next, &record); self->offset = next) {
        int order = strncmp(record.key, key, record.key_size);
        if (order > 0 || (order == 0 && key[record.key_size] == '\0'))
            return order == 0;
    }
    return false;
}

static bool is_selected(const struct sweep *self, const char *key)
{
    char whole[PREFIX_BYTES + WIRE_KEY_BYTES_MAX];
    (void)snprintf(whole, sizeof(whole), "%s%s", member_text(self->end->document, "peer_prefix"), key);
    return settings__has_key(&self->settings, &(struct sluice_object){.key = whole, .key_size = strlen(whole)});
}

static bool delete_unlisted(struct local_store *store, struct sweep *self, const struct sluice_answer *local)
{
    struct sluice_object deletes[LOCAL_BATCH];
    const struct page *page = self->page;
    size_t count = 0;
    self->done = local->cursor == NULL;
    for (size_t i = 0; i < local->object_count; i++) {
        const char *key = local->objects[i].key + strlen(self->end->prefix);
        if (page->to.cut != 0 && strcmp(key, page->to.key) > 0) {
            self->done = true;
            break;
        }
        if (!local->objects[i].deleted && local->objects[i].time_ns > self->keep_ns && !is_listed(self, key) &&
            is_selected(self, key))
            deletes[count++] = (struct sluice_object){.key = key,
                                                      .key_size = strlen(key),
                                                      .deleted = true,
                                                      .late = true,
                                                      .time_ns = page->from.cut,
                                                      .object_time_ns = page->from.cut};
        memcpy(self->after, local->objects[i].key, local->objects[i].key_size + 1);
    }
    return writes__store(store, self->end->prefix, deletes, count);
}

static bool sweep(struct local_store *store, const struct map_mirror *end, const struct page *page, uint64_t keep_ns)
{
    struct sweep self = {.end = end, .page = page, .keep_ns = keep_ns};
    bool good = settings__read(store, json_object_get(end->document, "options"), &self.settings);
    (void)snprintf(self.after, sizeof(self.after), "%s%s", end->prefix, page->from.key);
    while (good && !self.done && !self.settings.filter.no_deletes) {
        const struct sluice_list list = {.call = local__call(store),
                                         .prefix = end->prefix,
                                         .prefix_size = strlen(end->prefix),
                                         .limit = LOCAL_BATCH,
                                         .deleted = true,
                                         .start_after = self.after,
                                         .start_after_size = strlen(self.after)};
        struct sluice_answer *answer = NULL;
        sluice_list(store->client, &list, LOCAL_KEEP(answer));
        good = local__await(store, &answer) && delete_unlisted(store, &self, answer);
        sluice_answer_free(answer);
        local__begin_step(store);
    }
    settings__free(&self.settings);
    return good;
}

/* --- The state --- */

static bool note_ahead(json_t *state, const struct position *position, uint64_t local_ns)
{
    const json_t *known = json_object_get(state, "ahead");
    json_int_t ahead = (json_int_t)MAX(position->time, position->cut) - (json_int_t)local_ns;
    return (known != NULL && json_integer_value(known) >= ahead) ||
           json_object_set_new(state, "ahead", json_integer(ahead)) == 0;
}

static bool apply(struct local_store *store, const struct map_mirror *end, struct page *page, json_t *state)
{
    uint64_t local_ns = sluice_time_ns(store->client), count = 0;
    if (page->large_size == 0) {
        if (!store_records(store, end, page, &count))
            return false;
    } else if (writes__store_chunk(store, end, page, state)) {
        count = page->to.offset == 0;
    } else if (store->status == SLUICE_NOT_FOUND || store->status == SLUICE_CONFLICT) {
        page->to = page->from;
        page->to.large = page->to.offset = 0;
    } else {
        return false;
    }
    if (page->from.cut != 0 && page->gap == 0 && !sweep(store, end, page, member_number(state, "keep")))
        return false;
    bool noted = gaps__note(state, page) && note_ahead(state, &page->to, local_ns) && watermark__note(state, page) &&
                 add_to(state, "versions", count) && add_to(state, "bytes", page->records.size) &&
                 json_object_set_new(state, "position", position_json(&page->to)) == 0;
    return noted || local__no_memory(store);
}

static bool advance(struct local_store *store, const struct map_mirror *end, struct slice bytes, json_t *state,
                    uint64_t version)
{
    struct page page;
    struct position position;
    uint64_t history = local__history(store, end);
    if (member_number(state, "history") != history) {
        json_object_del(state, "position");
        watermark__forget(state);
    }
    if (!member_set_number(state, "history", history))
        return local__no_memory(store);
    if (bytes.size == 0)
        return true;
    const char *why = page_read(bytes, &page);
    if (why != NULL)
        return local__fail(store, SLUICE_INVALID, "%s", why);
    if (!position_read(json_object_get(state, "position"), &position) || !position_equal(&position, &page.from))
        return true;
    if (!apply(store, end, &page, state))
        return false;
    if (local__save(store, end->id, "state", state, version)) {
        watermark__report(store, end, state);
        return true;
    }
    return store->status == SLUICE_CONDITION_FAILED &&
           local__fail(store, SLUICE_BUSY, "another request has stored a page of this mirror meanwhile");
}

json_t *target__store(struct local_store *store, const struct map_mirror *end, struct slice bytes)
{
    uint64_t version;
    json_auto_t *state = local__load(store, end->id, "state", &version);
    json_object_del(state, "advice"); /* of 0.7.0; it names lambdas, which the other cluster must not learn */
    if (state == NULL || !local__has_end(store, end) || !advance(store, end, bytes, state, version))
        return NULL;
    const uint64_t wanted = watermark__wanted(store, end, state);
    return wanted == 0 || member_set_number(state, "wanted", wanted) || local__no_memory(store) ? json_incref(state)
                                                                                                : NULL;
}

bool target__keep(struct local_store *store, const char *name)
{
    struct map_mirror end = {0};
    if (!local__find_end(store, name, &end))
        return false;
    json_decref(end.document);
    do {
        uint64_t version;
        json_auto_t *state = local__load(store, end.id, "state", &version);
        if (state == NULL)
            return false;
        if (!member_set_number(state, "keep", MAX(sluice_now_ns(store->client), sluice_time_ns(store->client))))
            return local__no_memory(store);
        if (local__save(store, end.id, "state", state, version))
            return true;
    } while (store->status == SLUICE_CONDITION_FAILED && local__has_time(store));
    return false;
}
