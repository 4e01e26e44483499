/* All withdrawals of a key have one event time, so one walk reads them in the order of their numbers. Their ranges form
 * an interval tree (Cormen et al., Introduction to Algorithms): an array in the order of their starts, whose middle is
 * the root. A shard caches the trees of keys with many withdrawals, and adds new ones to them.
 *
 * Invariant: the cache never changes a result. */
#include "core/versions/readings/withdrawals.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/versions/hash.h"
#include "core/versions/memory.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"

constexpr size_t CACHED_KEYS = 256;
constexpr size_t CACHED_FROM = 32; /* withdrawals */
constexpr uint64_t SEED = 0xc2b2ae3d27d4eb4f;

struct withdrawal {
    struct withdrawn_range range; /* empty for a tombstone that ends a withdrawal, and hides only itself */
    uint64_t number, commit_time;
};

struct node {
    struct withdrawal own;
    uint64_t reach, newest; /* of its subtree: the latest end, and the highest number */
};

struct place {
    uint64_t number, commit_time;
};

struct withdrawals {
    uint32_t references;
    uint64_t hash;     /* of the key */
    struct place last; /* the last version that was read, which also identifies the key */
    struct bytes all;  /* of struct withdrawal, by number */
    struct bytes tree; /* of struct node, for the first of those */
    enum sluice_status status;
};

static size_t count_of(const struct withdrawals *self)
{
    return self->all.size / sizeof(struct withdrawal);
}

static size_t tree_size(const struct withdrawals *self)
{
    return self->tree.size / sizeof(struct node);
}

/* How many of them have lower numbers. */
static size_t count_below(const struct withdrawals *self, uint64_t number)
{
    const struct withdrawal *all = (const void *)self->all.data;
    size_t low = 0;
    for (size_t high = count_of(self); low < high;) {
        const size_t middle = (low + high) / 2;
        if (all[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* --- The tree --- */

static int by_start(const void *left, const void *right)
{
    const struct withdrawal *a = left, *b = right;
    if (a->range.from != b->range.from)
        return a->range.from < b->range.from ? -1 : 1;
    return (a->number > b->number) - (a->number < b->number);
}

/* Returns the root. */
static const struct node *summarize(struct node *nodes, size_t count)
{
    static const struct node none;
    if (count == 0)
        return &none;
    struct node *root = nodes + count / 2;
    const struct node *left = summarize(nodes, count / 2), *right = summarize(root + 1, (count - 1) / 2);
    root->reach = MAX(root->own.range.to, MAX(left->reach, right->reach));
    root->newest = MAX(root->own.number, MAX(left->newest, right->newest));
    return root;
}

/* Merges in the withdrawals that the tree lacks. */
static enum sluice_status extend_tree(struct withdrawals *self)
{
    size_t old = tree_size(self), added = count_of(self) - old;
    if (added == 0)
        return SLUICE_OK;
    struct withdrawal *sorted = memory__allocate(added * sizeof(*sorted));
    if (sorted == nullptr || bytes_reserve(&self->tree, added * sizeof(struct node)) != SLUICE_OK) {
        free(sorted);
        return SLUICE_MEMORY;
    }
    memcpy(sorted, self->all.data + old * sizeof(*sorted), added * sizeof(*sorted));
    qsort(sorted, added, sizeof(*sorted), by_start);
    self->tree.size += added * sizeof(struct node);
    struct node *nodes = (void *)self->tree.data;
    for (size_t at = old + added; added > 0;)
        nodes[--at].own =
            old > 0 && by_start(&nodes[old - 1].own, &sorted[added - 1]) > 0 ? nodes[--old].own : sorted[--added];
    free(sorted);
    (void)summarize(nodes, tree_size(self));
    return SLUICE_OK;
}

/* Drops those that retention has removed. */
static void trim(struct withdrawals *self, uint64_t first)
{
    const size_t removed = count_below(self, first) * sizeof(struct withdrawal);
    struct node *nodes = (void *)self->tree.data;
    size_t kept = 0;
    if (removed == 0)
        return;
    self->all.size -= removed;
    memmove(self->all.data, self->all.data + removed, self->all.size);
    for (size_t i = 0; i < tree_size(self); i++)
        if (nodes[i].own.number >= first)
            nodes[kept++] = nodes[i];
    self->tree.size = kept * sizeof(*nodes);
    (void)summarize(nodes, kept);
}

static const struct withdrawn_range *search(const struct node *nodes, size_t count, uint64_t time, uint64_t number,
                                            uint64_t known)
{
    if (count == 0)
        return nullptr;
    const struct node *root = nodes + count / 2;
    if (root->reach < time || root->newest < number)
        return nullptr;
    if (withdrawn_range_has(root->own.range, time) && root->own.number >= number && root->own.commit_time <= known)
        return &root->own.range;
    const struct withdrawn_range *found = search(nodes, count / 2, time, number, known);
    return found != nullptr || root->own.range.from > time ? found
                                                           : search(root + 1, (count - 1) / 2, time, number, known);
}

const struct withdrawn_range *withdrawals_find(const struct withdrawals *self, uint64_t time, uint64_t number,
                                               uint64_t known)
{
    if (self == nullptr)
        return nullptr;
    const struct withdrawn_range *found = search((const void *)self->tree.data, tree_size(self), time, number, known);
    if (found != nullptr || time != WITHDRAWAL_TIME)
        return found;
    const struct withdrawal *all = (const void *)self->all.data;
    const size_t at = count_below(self, number);
    return at < count_of(self) && all[at].number == number && all[at].commit_time <= known ? &all[at].range : nullptr;
}

bool withdrawals_narrow(const struct withdrawals *self, uint64_t time, struct withdrawn_range *gap)
{
    if (self == nullptr)
        return true;
    const struct node *nodes = (const void *)self->tree.data;
    for (size_t count = tree_size(self); count > 0;) {
        const struct node *root = nodes + count / 2;
        if (root->own.range.from > time) {
            gap->to = MIN(gap->to, root->own.range.from - 1);
            count /= 2;
            continue;
        }
        const uint64_t reach = MAX(root->own.range.to, count > 1 ? nodes[count / 4].reach : 0);
        if (reach >= time)
            return false;
        gap->from = MAX(gap->from, reach + 1);
        nodes = root + 1;
        count = (count - 1) / 2;
    }
    return true;
}

/* --- The cache --- */

void withdrawals_release(struct withdrawals *self)
{
    if (self == nullptr || --self->references > 0)
        return;
    bytes_free(&self->all);
    bytes_free(&self->tree);
    free(self);
}

void withdrawals_forget(struct versions *versions)
{
    for (size_t i = 0; versions->withdrawals != nullptr && i < CACHED_KEYS; i++)
        withdrawals_release(versions->withdrawals[i]);
    free((void *)versions->withdrawals);
    versions->withdrawals = nullptr;
}

/* The caller gets the cache's reference. */
static struct withdrawals *take_cached(const struct versions *versions, uint64_t hash)
{
    struct withdrawals **cache = versions->withdrawals;
    for (size_t i = 0; cache != nullptr && i < CACHED_KEYS && cache[i] != nullptr; i++) {
        struct withdrawals *found = cache[i];
        if (found->hash != hash)
            continue;
        memmove((void *)(cache + i), (void *)(cache + i + 1), (CACHED_KEYS - 1 - i) * sizeof(*cache));
        cache[CACHED_KEYS - 1] = nullptr;
        return found;
    }
    return nullptr;
}

/* The one that was used least recently makes room. */
static void put_in_cache(struct versions *versions, struct withdrawals *self)
{
    if (versions->withdrawals == nullptr)
        versions->withdrawals =
            (struct withdrawals **)memory__allocate_zeroed(CACHED_KEYS, sizeof(struct withdrawals *));
    struct withdrawals **cache = versions->withdrawals;
    if (cache == nullptr)
        return;
    withdrawals_release(cache[CACHED_KEYS - 1]);
    memmove((void *)(cache + 1), (void *)cache, (CACHED_KEYS - 1) * sizeof(*cache));
    cache[0] = self;
    self->references++;
}

/* --- Reading them --- */

static bool note_newest(void *arg, const struct version *version)
{
    if ((version->flags & VERSION_CORRECTED) != 0)
        *(struct place *)arg = (struct place){version->version, version->time};
    return false;
}

static bool add(void *arg, const struct version *version)
{
    struct withdrawals *self = arg;
    struct withdrawal withdrawal = {.number = version->version, .commit_time = version->time};
    if ((version->flags & VERSION_CORRECTED) != 0 &&
        (type_withdraws(version->content_type, version->content_type_size, &withdrawal.range) ||
         (version->flags & VERSION_TOMBSTONE) != 0))
        self->status = bytes_append(&self->all, &withdrawal, sizeof(withdrawal));
    if (self->status == SLUICE_OK)
        self->last = (struct place){version->version, version->time};
    return self->status == SLUICE_OK;
}

/* A key that was removed altogether can use its numbers again. A walk that had to wait continues where it was. */
static enum sluice_status read_new(struct withdrawals *self, struct versions *versions, struct slice key)
{
    struct version last;
    enum sluice_status status =
        self->last.number != 0 ? versions_by_version(versions, key, self->last.number, false, &last) : SLUICE_NOT_FOUND;
    if (status == SLUICE_OK)
        version_release(&last);
    else if (versions_deferred(versions) || (status != SLUICE_NOT_FOUND && status != SLUICE_GONE))
        return versions_deferred(versions) ? SLUICE_AGAIN : status;
    if (status != SLUICE_OK || last.time != self->last.commit_time) {
        self->last = (struct place){};
        self->all.size = self->tree.size = 0;
    }
    const struct versions_timeline span = {
        .from = WITHDRAWAL_TIME, .to = WITHDRAWAL_TIME, .behind = self->last.number, .on_time = true, .retained = true};
    self->status = SLUICE_OK;
    status = versions_object_history(versions, key, &span, add, self);
    return status != SLUICE_OK ? status : self->status;
}

static enum sluice_status update(struct withdrawals *self, struct versions *versions, struct slice key,
                                 struct place newest)
{
    uint64_t first = 1, gone_until = 0;
    const bool has_all = self->last.number == newest.number && self->last.commit_time == newest.commit_time;
    enum sluice_status status = has_all ? SLUICE_OK : read_new(self, versions, key);
    if (status == SLUICE_OK)
        status = versions__kept_from(versions, key, UINT64_MAX, &first, &gone_until);
    if (status != SLUICE_OK || versions_deferred(versions))
        return status != SLUICE_OK ? status : SLUICE_AGAIN;
    trim(self, first);
    return extend_tree(self);
}

enum sluice_status withdrawals_open(struct versions *versions, struct slice key, struct withdrawals **out)
{
    const struct versions_timeline span = {
        .from = WITHDRAWAL_TIME, .to = WITHDRAWAL_TIME, .on_time = true, .retained = true, .descending = true};
    struct place newest = {};
    *out = nullptr;
    enum sluice_status status = versions_object_history(versions, key, &span, note_newest, &newest);
    if (status != SLUICE_OK || newest.number == 0)
        return status;
    const uint64_t hash = hash_key(SEED, key);
    struct withdrawals *self = take_cached(versions, hash);
    if (self == nullptr) {
        self = memory__allocate(sizeof(*self));
        if (self == nullptr)
            return SLUICE_MEMORY;
        *self = (struct withdrawals){.references = 1, .hash = hash};
    }
    status = update(self, versions, key, newest);
    if (count_of(self) >= CACHED_FROM)
        put_in_cache(versions, self);
    if (status == SLUICE_OK)
        *out = self;
    else
        withdrawals_release(self);
    return status;
}
