/* Stall reports in a small cluster. */
#ifndef TESTS_UNIT_SHARD_STALLS_H
#define TESTS_UNIT_SHARD_STALLS_H

#include <string.h>

#include "core/shard/activities.h"
#include "tests/unit/shard/small.h"

/* Runs the cluster for 100 ms. Does the node then report a stall of this kind, with these words? */
static inline bool small_stalls(uint16_t id, enum activity_kind kind, const char *words)
{
    struct activities table = {.stall_ns = 50 * SMALL_MS};
    bool found = false;
    for (int round = 0; round < 10; round++) {
        small_run(10 * SMALL_MS);
        table.now_ns = small.now;
        host_sample_activities(small.nodes[id].host, &table);
        activities_settle(&table, 0);
    }
    for (const struct activity *each = NULL; (each = activities_next(&table, each)) != NULL;)
        found = found || (each->kind == kind && each->stalled && strstr(each->waits_for, words) != NULL);
    activities_deinit(&table);
    return found;
}

#endif
