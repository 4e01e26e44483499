#include <criterion/criterion.h>

#include "protocol/release.h"

Test(release, the_format_of_node_json_gives_the_level_that_introduced_it)
{
    cr_expect_eq(release_level_of_node_format(1), 1, "levels 1 and 2 share format 1, so it proves only level 1");
    cr_expect_eq(release_level_of_node_format(2), 3);
    cr_expect_eq(release_level_of_node_format(3), 4);
}

/* Fails when a release adds a level without a new format of node.json. */
Test(release, every_level_from_3_on_survives_a_restart)
{
    for (uint32_t level = 3; level <= sluice_release.level; level++)
        cr_expect_eq(release_level_of_node_format(release_formats_at(level)->node), level, "level %u", level);
}
