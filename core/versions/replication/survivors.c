/* The survivors of a snapshot (docs/design/storage.md):
 *
 * 1. The sender lists a page of the keys that still have a version at retention's cutoff, up to a scope's boundary.
 * 2. The receiver ends the list there if it has missed no dropped tombstone.
 * 3. Otherwise it compares its own keys with each page, and notes the others' versions up to the cutoff.
 * 4. Those go in the atomic step that installs the snapshot. */
#include "core/versions/replication/survivors.h"

#include <string.h>

#include "core/versions/versions__.h"

static int compare(struct slice a, struct slice b)
{
    return hot__compare(a.data, a.size, b.data, b.size);
}

static struct slice slice_of(const struct survivors_key *key)
{
    return (struct slice){key->data, key->size};
}

static void set_key(struct survivors_key *self, struct slice key)
{
    memmove(self->data, key.data, key.size);
    self->size = (uint16_t)key.size;
}

/* ---- The sender ---- */

void survivors_keep_tombstones(struct versions *self, bool keep)
{
    self->sweep_wanted = self->sweep_wanted || (self->keeps_tombstones && !keep);
    self->keeps_tombstones = keep;
}

bool survivors_needed(const struct versions *self)
{
    return versions_cutoffs(self, UINT64_MAX).purged_time != 0;
}

struct listing {
    struct versions *versions;
    uint64_t cutoff;
    uint32_t left;
    struct survivors_key *last;
    struct survivors_key end; /* of the page, at the latest; empty: none */
    struct bytes keys;
    enum sluice_status status;
};

/* A page has one cutoff, so it ends where another scope begins. A scope's keys lie between its folder and that folder
 * with the byte 0xff, neither of which is a key. Returns the scope of the keys that follow `after`. */
static uint32_t bound_page(const struct versions *self, struct slice after, struct survivors_key *end)
{
    uint32_t found = 0;
    for (uint32_t scope = 1; scope < versions_scope_count(self); scope++) {
        const struct slice folder = versions_scope_folder(self, scope);
        struct survivors_key bound;
        set_key(&bound, folder);
        if (compare(after, folder) >= 0) {
            bound.data[bound.size++] = '\xff';
            if (compare(after, slice_of(&bound)) >= 0)
                continue;
            if (folder.size > versions_scope_folder(self, found).size)
                found = scope;
        }
        if (end->size == 0 || compare(slice_of(&bound), slice_of(end)) < 0)
            set_key(end, slice_of(&bound));
    }
    return found;
}

static bool is_beyond(const struct listing *self, struct slice key)
{
    return self->end.size > 0 && compare(key, slice_of(&self->end)) > 0;
}

static bool pass(void *arg, struct slice key)
{
    struct listing *self = arg;
    if (is_beyond(self, key))
        return false;
    set_key(self->last, key);
    return self->status == SLUICE_OK && --self->left > 0;
}

static bool survives(struct listing *self, const struct version *latest)
{
    struct version then;
    if (latest->time <= self->cutoff)
        return true;
    enum sluice_status status =
        versions__by_time(self->versions, (struct slice){latest->key, latest->key_size}, self->cutoff, false, &then);
    if (status != SLUICE_OK) {
        self->status = status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
        return false;
    }
    bool purged = versions__purged(self->versions, &then);
    version_release(&then);
    return !purged;
}

static bool visit(void *arg, const struct version *latest)
{
    struct listing *self = arg;
    const uint16_t size = (uint16_t)latest->key_size;
    if (is_beyond(self, (struct slice){latest->key, size}))
        return false;
    if (survives(self, latest) && (self->status = bytes_append(&self->keys, &size, sizeof(size))) == SLUICE_OK)
        self->status = bytes_append(&self->keys, latest->key, size);
    return pass(self, (struct slice){latest->key, size});
}

enum sluice_status survivors_list(struct versions *self, const struct survivors_key *after, uint64_t restored,
                                  uint32_t keys_max, struct bytes *page, struct survivors_key *last)
{
    struct listing listing = {.versions = self, .left = keys_max, .last = last};
    const struct versions_retention *retention =
        versions_scope_rules(self, bound_page(self, slice_of(after), &listing.end));
    /* Tombstones go only under a rule that keeps one version, and that is the first rule. */
    listing.cutoff = retention->purged_time == 0 ? 0 : retention->rules[0].time;
    const struct versions_range range = {
        .after = slice_of(after), .at = UINT64_MAX, .tombstones = true, .skipped = pass};
    enum sluice_status status = listing.cutoff == 0 ? SLUICE_OK : versions_list(self, &range, visit, &listing);
    if (status == SLUICE_OK)
        status = listing.status;
    if (listing.left > 0)
        set_key(last, slice_of(&listing.end));
    const struct survivors_head head = {.cutoff = listing.cutoff,
                                        .applied = self->applied,
                                        .safe_time = versions_cutoffs(self, UINT64_MAX).purged_time,
                                        .safe_revision = restored,
                                        .after_size = after->size,
                                        .last_size = last->size};
    const struct slice parts[] = {
        {&head, sizeof(head)}, slice_of(after), slice_of(last), {listing.keys.data, listing.keys.size}};
    for (size_t i = 0; status == SLUICE_OK && i < sizeof(parts) / sizeof(parts[0]); i++)
        status = bytes_append(page, parts[i].data, parts[i].size);
    bytes_free(&listing.keys);
    return status;
}

/* ---- The receiver ---- */

struct page {
    struct survivors_head head;
    struct slice after, last;
    struct slice rest; /* the survivors that have not been passed */
};

static bool cut_key(struct slice *from, size_t size, struct slice *out)
{
    if (size > from->size || size > KEY_BYTES_MAX)
        return false;
    *out = (struct slice){from->data, size};
    *from = (struct slice){(const uint8_t *)from->data + size, from->size - size};
    return true;
}

static bool next_survivor(struct slice *from, struct slice *out)
{
    uint16_t size = 0;
    if (!cut_key(from, sizeof(size), out))
        return false;
    memcpy(&size, out->data, sizeof(size));
    return cut_key(from, size, out);
}

static bool page_read(struct slice bytes, struct page *out)
{
    struct slice key;
    if (!cut_key(&bytes, sizeof(out->head), &key))
        return false;
    memcpy(&out->head, key.data, sizeof(out->head));
    if (!cut_key(&bytes, out->head.after_size, &out->after) || !cut_key(&bytes, out->head.last_size, &out->last))
        return false;
    out->rest = bytes;
    for (struct slice before = out->after; bytes.size > 0; before = key)
        if (!next_survivor(&bytes, &key) || compare(before, key) >= 0)
            return false;
    return true;
}

/* Keys must be asked for in order. */
static bool page_names(struct page *self, struct slice key)
{
    struct slice rest = self->rest, survivor;
    while (next_survivor(&rest, &survivor)) {
        int order = compare(survivor, key);
        if (order >= 0)
            return order == 0;
        self->rest = rest;
    }
    return false;
}

static bool page_ends_before(const struct page *self, struct slice key)
{
    return self->last.size > 0 && compare(key, self->last) > 0;
}

/* Nothing reads the copy that will take the place of the memory tier, so versions can leave it at once. */
static enum sluice_status compare_in_memory(struct versions *self, struct page *page, uint32_t keys_max)
{
    struct survivors_key *place = &self->survivors.place;
    for (uint32_t done = 0;; done++) {
        const struct hot_object *object = hot_seek(self->next, slice_of(place), true);
        if (object == NULL || page_ends_before(page, (struct slice){hot_key(object), object->key_size}))
            return SLUICE_OK;
        if (done == keys_max)
            return SLUICE_AGAIN;
        struct survivors_key key;
        set_key(&key, (struct slice){hot_key(object), object->key_size});
        uint32_t count = hot_count_until(object, page->head.cutoff);
        const struct hot_aside *aside = hot_aside_at(object, page->head.cutoff);
        uint64_t floor = count > 0 ? object->first + count : aside != NULL ? aside->number + 1 : 0;
        if (floor != 0 && !page_names(page, slice_of(&key)) && hot_sweep_floor(self->next, slice_of(&key), floor))
            return SLUICE_AGAIN;
        set_key(place, slice_of(&key));
    }
}

/* Until the snapshot is installed, the replica's own state needs these versions: they are only noted. */
static enum sluice_status note_stale(struct versions *self, const struct cold *all, const struct page *page,
                                     struct slice key)
{
    struct version version;
    enum sluice_status status = cold_by_time(all, self->group, key, page->head.cutoff, UINT64_MAX, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    version_release(&version);
    if (version.revision > page->head.applied)
        return SLUICE_OK;
    return store__stale_add(&self->survivors.stale, key, version.version + 1);
}

static enum sluice_status compare_in_store(struct versions *self, struct page *page, uint32_t keys_max)
{
    struct survivors_key *place = &self->survivors.place;
    struct cold all = self->view; /* with what the snapshot has brought */
    struct cold_keys *keys = NULL;
    struct slice key;
    all.until = UINT64_MAX;
    all.aside = true;
    enum sluice_status status = store__drain(self->stored);
    if (status == SLUICE_OK)
        status = cold_keys_open(&all, self->group, (struct slice){0}, slice_of(place), &keys);
    if (status != SLUICE_OK)
        return status;
    for (uint32_t done = 0; status == SLUICE_OK && cold_keys_current(keys, &key) && !page_ends_before(page, key);
         done++) {
        if (done == keys_max)
            status = SLUICE_AGAIN;
        else if (!page_names(page, key))
            status = note_stale(self, &all, page, key);
        if (status == SLUICE_OK) {
            set_key(place, key);
            cold_keys_skip(keys);
        }
    }
    if (status == SLUICE_OK)
        status = cold_keys_status(keys);
    cold_keys_close(keys);
    return status;
}

enum sluice_status survivors_take(struct versions *self, uint64_t token, struct slice page_bytes, uint32_t keys_max)
{
    struct versions__survivors *state = &self->survivors;
    struct page page;
    if (!page_read(page_bytes, &page))
        return SLUICE_INVALID;
    if (state->token != token && page.after.size == 0) {
        survivors__forget(self);
        state->token = token;
        const bool has_copy = self->next != NULL;
        state->complete = (has_copy ? self->next_time : self->time) >= page.head.safe_time &&
                          (has_copy ? self->next_applied : self->applied) >= page.head.safe_revision;
    }
    if (survivors_complete(self, token))
        return SLUICE_OK;
    if (state->token != token || compare(page.after, slice_of(&state->place)) > 0 ||
        (self->stored == NULL && (self->next == NULL || self->copying)))
        return SLUICE_CONFLICT;
    enum sluice_status status = SLUICE_OK;
    if (page.head.cutoff != 0)
        status =
            self->stored == NULL ? compare_in_memory(self, &page, keys_max) : compare_in_store(self, &page, keys_max);
    if (status == SLUICE_OK && compare(page.last, slice_of(&state->place)) > 0)
        set_key(&state->place, page.last);
    state->complete = status == SLUICE_OK && page.last.size == 0;
    return status;
}

bool survivors_complete(const struct versions *self, uint64_t token)
{
    return self->survivors.token == token && self->survivors.complete;
}

void survivors__forget(struct versions *self)
{
    bytes_free(&self->survivors.stale);
    self->survivors = (struct versions__survivors){0};
}
