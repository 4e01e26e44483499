/* When background work counts as stalled. */
#include <criterion/criterion.h>

#include "core/base/metrics/activity.h"

static struct activities table = {.stall_ns = 30};

static const struct activity *sample_at(uint64_t now, uint64_t position, uint64_t patience)
{
    table.now_ns = now;
    activities_note(&table,
                    (struct activity_sample){.kind = ACTIVITY_REPAIR, .position = position, .patience_ns = patience},
                    "%s", "a \xff peer");
    activities_settle(&table, 0);
    return activities_next(&table, NULL);
}

Test(activity, only_a_new_highest_position_ends_a_stall)
{
    cr_assert_not(sample_at(100, 5, 0)->stalled);
    cr_assert_not(sample_at(129, 2, 0)->stalled);
    cr_assert_not(sample_at(130, 5, 1)->stalled);
    cr_assert(sample_at(131, 5, 1)->stalled);
    cr_assert_eq(sample_at(140, 5, 1000)->no_progress_ns, 40);
    cr_assert_eq(table.stalled[ACTIVITY_REPAIR], 1);
    cr_assert_eq(sample_at(150, 6, 0)->no_progress_ns, 0);
    cr_assert_eq(table.stalled[ACTIVITY_REPAIR], 0);
    activities_deinit(&table);
}

Test(activity, idle_time_does_not_count_and_a_missed_sample_forgets_nothing)
{
    cr_assert_str_eq(sample_at(100, 5, 0)->waits_for, "a ? peer");
    table.now_ns = 110;
    activities_settle(&table, 1U << ACTIVITY_REPAIR);
    cr_assert(sample_at(130, 5, 0)->stalled);
    table.now_ns = 140;
    activities_settle(&table, 0);
    cr_assert_null(activities_next(&table, NULL));
    cr_assert_not(sample_at(900, 5, 0)->stalled);
    activities_deinit(&table);
}
