/* Open files: clients' connections never take those that a store in the same process counts on. */
#include <criterion/criterion.h>
#include <sys/resource.h>

#include "core/base/system/files.h"

static void set_limit(rlim_t soft, rlim_t hard)
{
    const struct rlimit limit = {.rlim_cur = soft, .rlim_max = hard};
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

Test(files, a_store_and_connections_together_leave_room_for_the_rest)
{
    for (rlim_t limit = 128; limit <= 1024; limit++) {
        set_limit(limit, 1024);
        cr_assert_gt(files_for_connections(true), 0);
        cr_assert_leq(files_for_store() + files_for_connections(true), limit - limit / 4);
        cr_assert_gt(files_for_connections(false), files_for_connections(true));
    }
}

Test(files, a_store_gets_its_share_of_all_that_the_system_allows)
{
    set_limit(256, 1024);
    files_raise_limit();
    cr_assert_eq(files_for_store(), 256);
}
