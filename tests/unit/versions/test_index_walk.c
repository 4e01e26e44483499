/* An index walk gives exactly what a reader of the log would find, while the shard changes around it. */
#include <string.h>

#include "core/versions/memory.h"
#include "core/versions/walk/walk.h"
#include "tests/unit/versions/packed.h"

#define REWIND_MAX 5u

static bool has_even_number(void *arg, const struct version *version)
{
    (void)arg;
    return version->version % 2 == 0;
}

static uint64_t draw_time(void)
{
    return packed.log[1 + packed_below(packed.last)].entry.time;
}

static struct walk_options draw_options(struct walk_budget *budget, bool late)
{
    struct walk_options options = {.time_from = packed_below(3) == 0 ? draw_time() : 0,
                                   .late = late,
                                   .exact = packed_below(5) == 0,
                                   .values = packed_below(2) == 0,
                                   .rewind_max = REWIND_MAX,
                                   .budget = budget,
                                   .wants = packed_below(4) == 0 ? has_even_number : NULL};
    if (packed_below(3) != 0) {
        const uint64_t time = draw_time() / 1000000 * 1000000;
        options.object_from = packed_below(5) == 0 ? 0 : time;
        options.object_to = packed_below(5) == 0 ? UINT64_MAX : time + packed_below(100) * 1000000;
    }
    return options;
}

static bool is_expected(const struct walk_options *options, const char *prefix, const struct version *made)
{
    struct version found;
    const size_t size = strlen(prefix);
    if ((options->exact ? made->key_size != size : made->key_size < size) || memcmp(made->key, prefix, size) != 0 ||
        made->time < options->time_from || made->object_time < options->object_from ||
        (options->object_to != 0 && made->object_time > options->object_to) ||
        (options->wants != NULL && !options->wants(NULL, made)) ||
        versions_by_time(packed.memory.versions, (struct slice){made->key, made->key_size}, made->time, false,
                         &found) != SLUICE_OK)
        return false;
    const bool same = found.version == made->version;
    version_release(&found);
    return same;
}

static enum sluice_status next_of(struct index_walk *walk, struct walk_place *at, struct version *out)
{
    enum sluice_status status = SLUICE_BUSY;
    while (status == SLUICE_BUSY)
        status = index_walk_next(walk, at, out);
    return status;
}

static void expect_next(struct index_walk *walk, struct walk_place at, const struct version *made)
{
    struct version found;
    CHECK(next_of(walk, &at, &found) == SLUICE_OK);
    CHECK(at.revision == made->revision && at.operation == made->operation && found.version == made->version);
    CHECK(found.key_size == made->key_size && memcmp(found.key, made->key, made->key_size) == 0);
    CHECK(found.object_time == made->object_time && found.value_size == made->value_size);
    CHECK(found.value == NULL || memcmp(found.value, made->value, made->value_size) == 0);
}

/* Returns how many versions it has compared. */
static uint64_t compare_walk(bool late)
{
    static const char *const prefixes[] = {"", "sensor/1", "sensor/2", "sensor/", "tank"};
    const char *prefix = prefixes[packed_below(sizeof(prefixes) / sizeof(prefixes[0]))];
    struct walk_budget budget = {.bytes_max = packed_below(2) == 0 ? 64 * KIB : 4096 * KIB};
    const struct walk_options options = draw_options(&budget, late);
    if (options.object_from != 0 && options.object_to != UINT64_MAX && packed_below(3) == 0)
        budget.bytes_max = UINT64_C(24) * KIB; /* too little for all keys */
    struct index_walk *walk =
        index_walk_create((packed_below(3) == 0 ? packed.memory : packed.stored).versions, &options);
    const uint64_t purge_at = packed_below(4 * packed.last);
    struct walk_place at = {.revision = 1};
    struct version found;
    uint64_t count = 0;
    index_walk_add_prefix(walk, slice_of(prefix));
    if (!options.exact && prefix[0] == '\0')
        index_walk_add_prefix(walk, slice_of("sensor/3"));
    index_walk_pay(walk, UINT32_MAX, 0);
    for (uint64_t revision = 1; revision <= index_walk_end(walk); revision++) {
        const struct logged *logged = &packed.log[revision];
        for (const struct version *made = logged->made; made < logged->made + logged->count; made++) {
            if (!is_expected(&options, prefix, made))
                continue;
            expect_next(walk, at, made);
            if (index_walk_has(walk, at)) {
                index_walk_rewind(walk);
                expect_next(walk, at, made);
            }
            at = (struct walk_place){.revision = revision, .operation = made->operation + 1};
            count++;
        }
        if (revision == purge_at && (at.revision == revision || count == 0))
            packed_purge(packed_below(8));
    }
    CHECK(next_of(walk, &at, &found) == SLUICE_NOT_FOUND && at.revision == index_walk_end(walk) + 1);
    index_walk_destroy(walk);
    CHECK(budget.bytes == 0);
    return count;
}

static void compare_walks(bool disorder)
{
    uint64_t count = 0;
    packed.disorder = disorder;
    packed.late_every = disorder ? 10 : 0;
    for (uint32_t round = 0; round < 8; round++) {
        packed_work(4);
        for (uint32_t i = 0; i < 12; i++)
            count += compare_walk(disorder);
    }
    cr_assert_gt(count, 0);
    packed_end();
}

Test(index_walk, finds_what_the_log_has)
{
    packed_begin(0);
    compare_walks(false);
}

Test(index_walk, finds_late_and_unordered_versions)
{
    packed_begin(0);
    compare_walks(true);
}

Test(index_walk, reads_the_records_of_an_earlier_format)
{
    packed_begin_old("crashed-4", 0);
    compare_walks(true);
}

Test(index_walk, finds_the_late_versions_from_before_and_after_an_upgrade)
{
    uint64_t count = 0;
    packed_begin_old("late-5", 0);
    packed_allow_conversion();
    packed_tidy();
    packed.late_every = 3;
    for (uint32_t i = 501; i < 700; i++) {
        packed_put(0, i % 100 == 0 ? KEYS : 3, 5);
        if (i == 600) {
            packed_tidy();
            twin_settle(&packed.stored);
        }
    }
    packed_catch_up();
    cr_assert(convert_is_finished(packed.stored.versions->cold));
    for (uint32_t i = 0; i < 16; i++)
        count += compare_walk(true);
    cr_assert_gt(count, 0);
    versions_retention_rule(&packed.retention, packed.time, 1);
    packed_compare_entries();
    cr_assert_leq(packed_take_census(slice_of("none")).records['O'], KEYS);
    packed_end();
}

/* One step of a reader that takes the log when it is told to. True: the walk has given a version. */
static bool read_on(struct index_walk *walk, struct walk_place *at, uint32_t payment)
{
    struct walk_place next = *at;
    struct version found;
    const enum sluice_status status = next_of(walk, &next, &found);
    for (; at->revision < next.revision; at->revision++)
        CHECK(!has_even_number(NULL, packed.log[at->revision].made));
    if (status == SLUICE_OK)
        CHECK(found.revision == at->revision && found.version == packed.log[at->revision].made->version);
    else
        index_walk_pay(walk, payment, 0);
    at->revision++;
    return status == SLUICE_OK;
}

Test(index_walk, skips_nothing_between_laps_for_a_reader_that_goes_back)
{
    packed_begin(0);
    for (uint32_t i = 0; i < 400; i++)
        packed_put(packed_below(KEYS), 1, 5);
    packed_tidy();
    twin_settle(&packed.stored);
    for (uint32_t payment = 1; payment <= 64; payment *= 4) {
        struct walk_budget budget = {.bytes_max = UINT64_C(16) * KIB};
        const struct walk_options options = {.rewind_max = REWIND_MAX, .budget = &budget, .wants = has_even_number};
        struct index_walk *walk = index_walk_create(packed.stored.versions, &options);
        uint32_t from_log = 0;
        index_walk_add_prefix(walk, slice_of(""));
        for (struct walk_place at = {.revision = 1}; at.revision <= packed.last;) {
            from_log += !read_on(walk, &at, payment);
            CHECK(budget.bytes <= budget.bytes_max);
            const struct walk_place back = {.revision = at.revision - packed_below(at.revision < 8 ? 1 : 8)};
            if (packed_below(10) == 0 && index_walk_has(walk, back)) {
                index_walk_rewind(walk);
                at = back;
            }
        }
        cr_assert(payment < 64 || from_log < packed.last / 5);
        index_walk_destroy(walk);
        cr_assert_eq(budget.bytes, 0);
    }
    packed_end();
}

Test(index_walk, leaves_the_rest_to_the_log_without_credit_or_memory)
{
    struct version found;
    packed_begin(0);
    packed_put(0, KEYS, 5);
    for (long allocations = 0; allocations < 2L * KEYS; allocations += 7) {
        struct walk_budget budget = {.bytes_max = allocations == 0 ? KIB : 4096 * KIB};
        struct walk_place at = {.revision = 1};
        struct index_walk *walk = index_walk_create(packed.memory.versions, &(struct walk_options){.budget = &budget});
        index_walk_add_prefix(walk, slice_of(""));
        memory__fail_after(allocations - 1);
        cr_assert_eq(next_of(walk, &at, &found), SLUICE_NOT_FOUND);
        index_walk_pay(walk, KEYS, 0);
        uint32_t count = 0;
        for (; next_of(walk, &at, &found) == SLUICE_OK; at.operation++)
            CHECK(found.operation == count++);
        memory__fail_after(-1);
        cr_assert(at.revision == 1 && at.operation == count && count < KEYS && budget.bytes == 0);
        index_walk_destroy(walk);
    }
    packed_end();
}
