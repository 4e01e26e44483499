/* Releases side by side: a node that does not understand the level at which the cluster works stops, and what is on its
 * disk is written in a later format only once no node may go back to a release that does not read it. */
#include <stdio.h>

#include "node/node__.h"

void levels__follow_map(struct node *self, const struct map *map)
{
    char words[240];
    if (map->level == self->level_seen)
        return;
    if (!participant_understands(map->level, words, sizeof(words))) {
        node__fail(self, SLUICE_VERSION, words);
        return;
    }
    const struct release_formats *formats = release_formats_at(map->level);
    /* node.json first: it is looked at first by a release that reads none of them. */
    enum sluice_status status = data__use_format(self, formats->node);
    if (status == SLUICE_OK) {
        wal_use_format(self->wal, formats->log);
        status = store_use_format(self->store, formats->store);
    }
    if (status != SLUICE_OK) {
        node__fail(self, status, "cannot upgrade the format of the data directory");
        return;
    }
    LOG_INFO("node", "the cluster works at level %u%s", map->level, self->level_seen != 0 ? " from now on" : "");
    self->level_seen = map->level;
}
