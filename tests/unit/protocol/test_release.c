#include <criterion/criterion.h>

#include "protocol/release.h"

Test(release, an_old_cluster_gets_the_formats_of_level_7)
{
    for (uint32_t level = 0; level <= 7; level++) {
        const struct release_formats *formats = release_formats_at(level);
        cr_expect(formats->node == 6 && formats->log == 4 && formats->store == 6, "level %u", level);
    }
}

/* Fails when a release adds a level without a new format of node.json. */
Test(release, every_level_from_7_on_survives_a_restart)
{
    for (uint32_t level = 7; level <= sluice_release.level; level++)
        cr_expect_eq(release_level_of_node_format(release_formats_at(level)->node), level, "level %u", level);
}
