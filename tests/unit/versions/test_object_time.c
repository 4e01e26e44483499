/* The object clock: what a sensor saw, whenever it came. Random work is compared with an array that is searched from
 * end to end. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/random.h"
#include "twin.h"

#define KEYS      9
#define MODEL_MAX 6000
#define SPREAD    60 /* object times lie up to so far from the platform's, most of them */

struct made {
    int key;
    uint64_t version, time, object_time;
    bool tombstone, late;
};

struct model {
    struct random random;
    struct twin twin;
    struct made made[MODEL_MAX];
    size_t count;
    uint64_t since;     /* late versions count from then on; 0: not yet */
    bool indexed[KEYS]; /* has the key had an object time? */
};

static const char *const keys[KEYS] = {"a", "a/b", "ab", "b", "cam/1", "cam/10", "cam/2", "z", "zz"};

/* Does `a` come behind `b` on the object clock? */
static bool behind(const struct made *a, const struct made *b)
{
    return a->object_time != b->object_time ? a->object_time > b->object_time : a->version > b->version;
}

static bool counts(const struct model *self, const struct made *made, uint64_t known)
{
    if (!made->late)
        return true;
    for (const struct made *later = made + 1; later < self->made + self->count && later->time < self->since; later++)
        if (later->key == made->key && !later->late && later->object_time == made->object_time)
            return false;
    return self->since != 0 && known >= self->since && !(made->tombstone && made->object_time == 1);
}

static const struct made *shown(const struct model *self, int key, uint64_t time, uint64_t known)
{
    const struct made *best = NULL;
    for (size_t i = 0; i < self->count; i++) {
        const struct made *made = &self->made[i];
        if (made->key == key && made->object_time <= time && made->time <= known && counts(self, made, known) &&
            (best == NULL || behind(made, best)))
            best = made;
    }
    return best;
}

static void check(const struct made *wanted, const struct version *got, bool with_value)
{
    char value[24];
    int size = snprintf(value, sizeof(value), "%d.%llu", wanted->key, (unsigned long long)wanted->version);
    cr_assert_eq(got->version, wanted->version, "%s: version %llu was expected, %llu came", keys[wanted->key],
                 (unsigned long long)wanted->version, (unsigned long long)got->version);
    cr_assert_eq(got->key_size, strlen(keys[wanted->key]));
    cr_assert_eq(memcmp(got->key, keys[wanted->key], got->key_size), 0);
    cr_assert_eq(got->object_time, wanted->object_time);
    cr_assert_eq(got->time, wanted->time);
    cr_assert_eq((got->flags & VERSION_TOMBSTONE) != 0, wanted->tombstone);
    cr_assert_eq(got->value != NULL, with_value);
    if (with_value && !wanted->tombstone)
        cr_assert(got->value_size == (uint32_t)size && memcmp(got->value, value, (size_t)size) == 0);
}

static uint64_t last_late_time(const struct model *self, int key)
{
    for (size_t i = self->count; i-- > 0;)
        if (self->made[i].key == key && self->made[i].late)
            return self->made[i].object_time;
    return 0;
}

static void apply(struct model *self)
{
    char values[3][24];
    struct twin_put puts[3];
    uint64_t now = self->twin.time + 1 + random_below(&self->random, 5);
    uint32_t count = 1 + (uint32_t)random_below(&self->random, 3);
    int first = (int)random_below(&self->random, KEYS);
    for (uint32_t i = 0; i < count; i++) {
        struct made *made = &self->made[self->count + i];
        int key = (first + (int)i * 2) % KEYS;
        *made = (struct made){.key = key,
                              .version = 1,
                              .time = now,
                              .object_time = now,
                              .tombstone = random_below(&self->random, 9) == 0};
        for (size_t k = 0; k < self->count; k++)
            made->version += self->made[k].key == key;
        /* The last two keys never have object times, some begin late with them, and not every put carries one. */
        bool given = key < KEYS - 2 && random_below(&self->random, 4) != 0 && made->version > (uint64_t)key * 5;
        if (given) {
            uint64_t low = now > SPREAD ? now - SPREAD : 1;
            made->object_time = random_below(&self->random, 20) == 0 ? 1 + random_below(&self->random, 1000000)
                                                                     : low + random_below(&self->random, 2 * SPREAD);
            made->late = self->since == 0 && made->object_time < now && random_below(&self->random, 3) == 0;
            if (random_below(&self->random, 4) == 0)
                made->object_time = last_late_time(self, key) ?: made->object_time;
            self->indexed[key] = true;
        }
        int size = snprintf(values[i], sizeof(values[i]), "%d.%llu", key, (unsigned long long)made->version);
        puts[i] = (struct twin_put){.key = keys[key],
                                    .value = values[i],
                                    .value_size = made->tombstone ? 0 : (uint32_t)size,
                                    .version = made->version,
                                    .tombstone = made->tombstone,
                                    .object_time = made->object_time,
                                    .flags = (self->indexed[key] ? VERSION_OBJECT_TIME : 0u) |
                                             (!made->late              ? 0u
                                              : made->version % 3 == 0 ? VERSION_DELAYED
                                                                       : VERSION_LATE)};
    }
    cr_assert_eq(twin_apply(&self->twin, now, puts, count, NULL, 0), SLUICE_OK);
    self->count += count;
}

static uint64_t some_time(struct model *self)
{
    if (random_below(&self->random, 8) == 0)
        return random_below(&self->random, 2) == 0 ? UINT64_MAX : 0;
    return random_below(&self->random, self->twin.time + 2 * SPREAD);
}

static uint64_t some_known(struct model *self)
{
    return random_below(&self->random, 3) != 0 ? UINT64_MAX : random_below(&self->random, self->twin.time + 2);
}

static void read_one(struct model *self)
{
    int key = (int)random_below(&self->random, KEYS);
    uint64_t time = some_time(self), known = some_known(self);
    bool with_value = random_below(&self->random, 2) == 0;
    const struct made *wanted = shown(self, key, time, known);
    struct version got;
    enum sluice_status status =
        versions_by_object_time(self->twin.versions, slice_of(keys[key]), time, known, with_value, &got);
    cr_assert_eq(status, wanted == NULL ? SLUICE_NOT_FOUND : SLUICE_OK, "%s at %llu: %s", keys[key],
                 (unsigned long long)time, sluice_status_text(status));
    if (wanted == NULL)
        return;
    check(wanted, &got, with_value);
    version_release(&got);
}

struct expectation {
    const struct made *wanted[MODEL_MAX];
    size_t count, at, stop_after;
    bool values;
};

static bool meet(void *arg, const struct version *got)
{
    struct expectation *expectation = arg;
    cr_assert_lt(expectation->at, expectation->count, "more was visited than there is");
    check(expectation->wanted[expectation->at++], got, expectation->values);
    return expectation->at < expectation->stop_after;
}

static void read_list(struct model *self)
{
    static const char *const prefixes[] = {"", "a", "cam/", "zz", "q"};
    struct expectation *expectation = calloc(1, sizeof(*expectation));
    const struct versions_range range = {.prefix = slice_of(prefixes[random_below(&self->random, 5)]),
                                         .at = some_time(self),
                                         .known = some_known(self),
                                         .by_object_time = true,
                                         .tombstones = random_below(&self->random, 2) == 0,
                                         .values = random_below(&self->random, 2) == 0};
    for (int key = 0; key < KEYS; key++) { /* they stand in order */
        const struct made *made = shown(self, key, range.at, range.known);
        if (made != NULL && (!made->tombstone || range.tombstones) &&
            strncmp(keys[key], range.prefix.data, range.prefix.size) == 0)
            expectation->wanted[expectation->count++] = made;
    }
    expectation->values = range.values;
    expectation->stop_after = SIZE_MAX;
    cr_assert_eq(versions_list(self->twin.versions, &range, meet, expectation), SLUICE_OK);
    cr_assert_eq(expectation->at, expectation->count);
    free(expectation);
}

static int in_order(const void *a, const void *b)
{
    return behind(*(const struct made *const *)a, *(const struct made *const *)b) ? 1 : -1;
}

/* A history in pages, each going on behind the last version of the one before, is the whole. */
static void read_history(struct model *self)
{
    struct expectation *expectation = calloc(1, sizeof(*expectation));
    int key = (int)random_below(&self->random, KEYS);
    struct versions_timeline span = {.from = some_time(self),
                                     .to = some_time(self),
                                     .known = some_known(self) ?: 1,
                                     .descending = random_below(&self->random, 2) == 0,
                                     .values = random_below(&self->random, 2) == 0};
    for (size_t i = 0; i < self->count; i++) {
        const struct made *made = &self->made[i];
        if (made->key == key && made->object_time >= span.from && made->object_time <= span.to &&
            counts(self, made, span.known))
            expectation->wanted[expectation->count++] = made;
    }
    qsort(expectation->wanted, expectation->count, sizeof(expectation->wanted[0]), in_order);
    for (size_t i = 0; span.descending && i < expectation->count / 2; i++) {
        const struct made *first = expectation->wanted[i];
        expectation->wanted[i] = expectation->wanted[expectation->count - 1 - i];
        expectation->wanted[expectation->count - 1 - i] = first;
    }
    expectation->values = span.values;
    uint64_t page = 1 + random_below(&self->random, 40);
    size_t before;
    do {
        before = expectation->at;
        expectation->stop_after = before + page;
        cr_assert_eq(versions_object_history(self->twin.versions, slice_of(keys[key]), &span, meet, expectation),
                     SLUICE_OK);
        if (expectation->at == 0)
            break;
        const struct made *last = expectation->wanted[expectation->at - 1];
        *(span.descending ? &span.to : &span.from) = last->object_time;
        span.behind = last->version;
    } while (expectation->at == before + page);
    cr_assert_eq(expectation->at, expectation->count);
    free(expectation);
}

static void run(enum twin_kind kind, uint64_t hot_bytes_max, int steps)
{
    struct model *self = calloc(1, sizeof(*self));
    random_seed(&self->random, test_seed(twin_name(kind)));
    twin_open(&self->twin, kind);
    if (hot_bytes_max != 0) {
        versions_destroy(self->twin.versions);
        const struct versions_options options = {
            .group = 7, .epoch = 3, .store = self->twin.store, .hot_bytes_max = hot_bytes_max};
        cr_assert_eq(versions_create(&options, &self->twin.versions), SLUICE_OK);
    }
    for (int step = 0; step < steps && self->count + 3 < MODEL_MAX; step++) {
        uint64_t what = random_below(&self->random, 100);
        if (step == steps / 2)
            self->since = self->twin.time + 1;
        versions_set_late(self->twin.versions, (struct versions_late){self->since, self->since}); /* also if reopened */
        if (what < 40)
            apply(self);
        else if (what < 80)
            read_one(self);
        else if (what < 88)
            read_list(self);
        else if (what < 97)
            read_history(self);
        else if (random_below(&self->random, kind == TWIN_REOPENED ? 10 : 1) == 0)
            twin_settle(&self->twin);
    }
    twin_close(&self->twin);
    free(self);
}

Test(versions_object_time, random_reads_agree_in_memory)
{
    run(TWIN_MEMORY, 0, 5000);
}
Test(versions_object_time, random_reads_agree_over_a_store)
{
    run(TWIN_STORED, 0, 4000);
}
Test(versions_object_time, random_reads_agree_while_everything_is_evicted)
{
    run(TWIN_EVICTED, 0, 4000);
}
Test(versions_object_time, random_reads_agree_while_some_is_evicted)
{
    run(TWIN_STORED, 20000, 4000);
}
Test(versions_object_time, random_reads_agree_over_reopenings)
{
    run(TWIN_REOPENED, 0, 3000);
}

static void put_at(struct twin *twin, uint64_t version, uint64_t object_time, uint32_t flags)
{
    const struct twin_put put = {.key = "cam",
                                 .value = "x",
                                 .value_size = 1,
                                 .version = version,
                                 .object_time = object_time,
                                 .flags = VERSION_OBJECT_TIME | flags};
    cr_assert_eq(twin_apply(twin, twin->time + 1, &put, 1, NULL, 0), SLUICE_OK);
}

static uint64_t number_at(struct twin *twin, uint64_t time)
{
    struct version version;
    if (versions_by_object_time(twin->versions, slice_of("cam"), time, UINT64_MAX, false, &version) != SLUICE_OK)
        return 0;
    version_release(&version);
    return version.version;
}

TWIN_TEST(versions_object_time, of_equal_times_the_higher_version_is_shown_and_a_late_one_never)
{
    put_at(twin, 1, 500, 0);
    put_at(twin, 2, 300, 0);
    put_at(twin, 3, 500, 0);
    put_at(twin, 4, 400, VERSION_LATE);
    twin_settle(twin);
    cr_assert_eq(number_at(twin, 299), 0);
    cr_assert_eq(number_at(twin, 300), 2);
    cr_assert_eq(number_at(twin, 499), 2);
    cr_assert_eq(number_at(twin, 500), 3);
    cr_assert_eq(number_at(twin, UINT64_MAX), 3);
    struct version late;
    cr_assert_eq(versions_latest(twin->versions, slice_of("cam"), false, &late), SLUICE_OK);
    cr_assert_eq(late.version, 4);
    version_release(&late);
}

TWIN_TEST(versions_object_time, times_that_fall_are_as_good_as_times_that_rise)
{
    const uint64_t count = 3000;
    for (uint64_t version = 1; version <= count; version++)
        put_at(twin, version, 1000000 - version, 0);
    twin_settle(twin);
    for (uint64_t version = 1; version <= count; version += 7)
        cr_assert_eq(number_at(twin, 1000000 - version), version);
    cr_assert_eq(number_at(twin, 1000000 - count - 1), 0);
}
