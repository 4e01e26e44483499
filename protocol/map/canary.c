/* When a lambda may have a canary, and what may not come while it has one. */
#include <stdio.h>
#include <string.h>

#include "protocol/map/map.h"

static enum sluice_status words_of_canary(const struct map *map, const struct map_lambda *lambda, const char *name,
                                          char *words, size_t size)
{
    if (map->level < MAP_LEVEL_CANARY)
        snprintf(words, size, "the cluster works at level %u, but canaries need level %u; upgrade all nodes first",
                 map->level, MAP_LEVEL_CANARY);
    else if (lambda == NULL)
        snprintf(words, size, "%s has no current version to handle the other keys; upload it without \"canary\" first",
                 name);
    else if (lambda->image != NULL)
        snprintf(words, size, "%s is a stage of a graph; change it there", name);
    else if (lambda->watch_count == 0)
        snprintf(words, size, "%s was uploaded only for graphs, so it cannot have a canary", name);
    else
        return SLUICE_OK;
    return SLUICE_CONFLICT;
}

enum sluice_status map_upload_admit(const struct map *self, const char *name, bool canary, char *words, size_t size)
{
    const struct map_lambda *lambda = map_lambda_find(self, name);
    if (canary)
        return words_of_canary(self, lambda, name, words, size);
    if (lambda == NULL || lambda->canary == NULL)
        return SLUICE_OK;
    snprintf(words, size,
             "version %llu of %s is running as its canary: promote or drop it first, or upload the next canary",
             (unsigned long long)lambda->canary->version, name);
    return SLUICE_CONFLICT;
}
