#include <criterion/criterion.h>

#include "core/base/random.h"
#include "core/clock/timeline.h"

#define S NS_PER_S

Test(timeline, a_gap_does_not_count_as_age)
{
    struct timeline timeline = {0};
    timeline_add(&timeline, 100 * S, 110 * S);
    timeline_add(&timeline, 5000 * S, 5004 * S);
    cr_assert_eq(timeline_before(&timeline, 5004 * S, 3 * S), 5001 * S);
    cr_assert_eq(timeline_before(&timeline, 5004 * S, 6 * S), 108 * S);
    cr_assert_eq(timeline_before(&timeline, 5004 * S, 24 * S), 90 * S, "time before the record counts");
    cr_assert_eq(timeline_before(&timeline, 5004 * S, 200 * S), 0);
    cr_assert_eq(timeline_before(&timeline, 9000 * S, 3 * S), 5001 * S, "time since the last span does not");
    cr_assert_eq(timeline_gap_end(&timeline), 5000 * S);
}

Test(timeline, an_empty_one_lets_nothing_age)
{
    const struct timeline timeline = {0};
    cr_assert_eq(timeline_before(&timeline, 5000 * S, S), 0);
}

Test(timeline, a_peer_that_kept_running_closes_the_gap_of_a_restart)
{
    struct timeline timeline = {0};
    timeline_add(&timeline, 100 * S, 110 * S);
    timeline_add(&timeline, 200 * S, 210 * S);
    timeline_add(&timeline, 105 * S, 201 * S);
    cr_assert_eq(timeline.count, 1);
    cr_assert_eq(timeline_gap_end(&timeline), 0);
}

Test(timeline, a_full_one_keeps_its_long_and_its_recent_gaps)
{
    struct timeline timeline = {0};
    uint64_t now = 1000000 * S;
    timeline_add(&timeline, S, 2 * S);
    for (unsigned restart = 0; restart < 1000; restart++, now += 20 * S)
        timeline_add(&timeline, now, now + 10 * S);
    cr_assert(timeline_spans_valid(timeline.spans, timeline.count));
    cr_assert_eq(timeline.spans[1].from, 1000000 * S);
    cr_assert_eq(timeline_before(&timeline, now, 640 * S), now - 1280 * S);
}

Test(timeline, ages_match_a_model_of_seconds_whatever_the_order_of_spans)
{
    enum { SECONDS = 200 };
    struct random random;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct timeline timeline = {0};
        bool seen[SECONDS] = {false};
        uint64_t first = SECONDS;
        random_seed(&random, seed);
        for (unsigned i = 0; i < 20; i++) {
            uint64_t from = random_below(&random, SECONDS - 10), to = from + random_below(&random, 10);
            timeline_add(&timeline, from * S, to * S);
            first = from < first ? from : first;
            for (uint64_t second = from; second < to; second++)
                seen[second] = true;
        }
        cr_assert(timeline_spans_valid(timeline.spans, timeline.count), "seed %lu", seed);
        uint64_t age = 0;
        for (uint64_t second = SECONDS; second-- > 0;)
            if (seen[second] || second < first)
                cr_assert_eq(timeline_before(&timeline, SECONDS * S, ++age * S), second * S, "seed %lu", seed);
    }
}

Test(timeline, spans_from_outside_are_checked)
{
    const struct timeline_span reversed[] = {{2, 1}}, overlapping[] = {{1, 5}, {4, 9}}, huge[] = {{1, UINT64_MAX}};
    cr_assert_not(timeline_spans_valid(reversed, 1));
    cr_assert_not(timeline_spans_valid(overlapping, 2));
    cr_assert_not(timeline_spans_valid(huge, 1));
    cr_assert_not(timeline_spans_valid(huge, TIMELINE_SPANS_MAX + 1));
}
