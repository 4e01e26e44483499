#include "protocol/release.h"

const struct release_formats *release_formats_at(uint32_t level)
{
    const struct release_formats *found = &sluice_release.formats[0];
    for (uint32_t i = 1; i < sluice_release.format_count && sluice_release.formats[i].level <= level; i++)
        found = &sluice_release.formats[i];
    return found;
}

const struct release_formats *release_formats_latest(void)
{
    return &sluice_release.formats[sluice_release.format_count - 1];
}

uint32_t release_level_of_node_format(uint32_t format)
{
    const struct release_formats *found = &sluice_release.formats[0];
    for (uint32_t i = 1; i < sluice_release.format_count; i++) {
        const struct release_formats *row = &sluice_release.formats[i];
        if (row->node > found->node && row->node <= format)
            found = row;
    }
    return found->level;
}
