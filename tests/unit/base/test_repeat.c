#include <criterion/criterion.h>

#include "core/base/log/repeat.h"

Test(repeat, a_text_is_new_again_only_after_a_quiet_minute)
{
    cr_assert(repeat_is_new(1, "node %d", 1));
    cr_assert(repeat_is_new(1, "node %d", 2));
    for (uint64_t i = 1; i <= 10; i++)
        cr_assert_not(repeat_is_new(i * (REPEAT_QUIET_NS - 1), "node %d", 1));
    cr_assert(repeat_is_new(11 * REPEAT_QUIET_NS, "node %d", 1));
}

Test(repeat, a_full_table_forgets_the_text_that_was_seen_longest_ago)
{
    for (unsigned i = 0; i <= REPEAT_TEXTS_MAX; i++)
        cr_assert(repeat_is_new(i, "%u", i));
    for (unsigned i = 1; i <= REPEAT_TEXTS_MAX; i++)
        cr_assert_not(repeat_is_new(1000, "%u", i));
    cr_assert(repeat_is_new(1000, "0"));
}
