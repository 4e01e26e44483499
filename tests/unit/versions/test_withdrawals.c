/* A key's withdrawals are compared with an array that is searched from end to end. */
#include "core/base/random.h"
#include "core/versions/readings/withdrawals.h"
#include "protocol/stored_type.h"
#include "twin.h"

constexpr uint64_t COUNT = 300;
constexpr uint64_t TIMES = 2000;

struct model {
    struct withdrawn_range ranges[COUNT + 1]; /* by number */
    uint64_t commits[COUNT + 1];
    uint64_t first, last;
};

static void withdraw(struct twin *twin, struct model *model, struct withdrawn_range range)
{
    struct stored_labels labels;
    char field[WIRE_STORED_TYPE_BYTES_MAX];
    labels_of_withdrawal(range, &labels);
    const struct stored_type type = {.type = "", .labels = labels.text, .labels_size = labels.size};
    stored_type_put(&type, field);
    const struct twin_put put = {.key = "k",
                                 .type = field,
                                 .type_size = (uint32_t)stored_type_size(&type),
                                 .value = "",
                                 .version = ++model->last,
                                 .object_time = WITHDRAWAL_TIME,
                                 .flags = VERSION_OBJECT_TIME | VERSION_CORRECTED};
    cr_assert_eq(twin_apply(twin, twin->time + 1, &put, 1, nullptr, 0), SLUICE_OK);
    model->ranges[model->last] = range;
    model->commits[model->last] = twin->time;
}

static bool hides(const struct model *model, uint64_t time, uint64_t number, uint64_t known)
{
    for (uint64_t i = model->first; i <= model->last; i++)
        if (i >= number && model->commits[i] <= known && withdrawn_range_has(model->ranges[i], time))
            return true;
    return false;
}

static void compare(const struct withdrawals *all, const struct model *model, struct random *random)
{
    const uint64_t time = 3 + random_below(random, TIMES), number = random_below(random, model->last + 2);
    const uint64_t known = model->commits[1 + random_below(random, model->last)];
    const struct withdrawn_range *found = withdrawals_find(all, time, number, known);
    cr_assert_eq(found != nullptr, hides(model, time, number, known));
    cr_assert(found == nullptr || withdrawn_range_has(*found, time));
    cr_assert_eq(withdrawals_find(all, WITHDRAWAL_TIME, number, UINT64_MAX) != nullptr,
                 number >= model->first && number <= model->last);

    struct withdrawn_range gap = {2, 2 * TIMES}, wanted = {time, time};
    const bool is_free = !hides(model, time, 0, UINT64_MAX);
    cr_assert_eq(withdrawals_narrow(all, time, &gap), is_free);
    while (is_free && wanted.from > 2 && !hides(model, wanted.from - 1, 0, UINT64_MAX))
        wanted.from--;
    while (is_free && wanted.to < 2 * TIMES && !hides(model, wanted.to + 1, 0, UINT64_MAX))
        wanted.to++;
    cr_assert(!is_free || (gap.from == wanted.from && gap.to == wanted.to));
}

TWIN_TEST(versions_withdrawals, lookups_agree_while_they_are_added_and_removed)
{
    struct model model = {.first = 1};
    struct random random;
    random_seed(&random, test_seed("withdrawals"));
    while (model.last < COUNT) {
        const uint64_t from = 2 + random_below(&random, TIMES);
        withdraw(twin, &model, (struct withdrawn_range){from, from + random_below(&random, model.last % 9 ? 4 : 90)});
        if (model.last % 100 == 0)
            twin_settle(twin);
        if (model.last == 250) {
            twin_keep_newest(twin, 60);
            model.first = 191;
        }
        if (random_below(&random, 3) != 0)
            continue;
        struct withdrawals *all = nullptr;
        cr_assert_eq(withdrawals_open(twin->versions, slice_of("k"), &all), SLUICE_OK);
        for (int i = 0; i < 20; i++)
            compare(all, &model, &random);
        withdrawals_release(all);
    }
}
