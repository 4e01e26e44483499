/* A test's map, and changes applied to it one after the other. */
#ifndef TESTS_UNIT_CLUSTER_APPLIED_H
#define TESTS_UNIT_CLUSTER_APPLIED_H

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes.h"

static struct map *map;
static struct change last;

static inline enum sluice_status apply(const char *json)
{
    free(last.reply);
    last = (struct change){.map = map, .time = 77};
    cr_assert_eq(change_apply(&last, json, strlen(json)), SLUICE_OK);
    if (last.text != NULL) {
        if (map != NULL)
            map_destroy(map);
        map = last.result;
        free(last.text);
    }
    return last.outcome;
}

#endif
