#include "protocol/release.h"

#ifdef SLUICE_RELEASE_NEXT
/* A release that is one ahead in everything, for tests: it speaks, and writes once all do, the next of each. */
const struct release sluice_release = {
    .level_min = 1,
    .level = 9,
    .peer_min = 5,
    .peer = 6,
    .fabric_min = 1,
    .fabric = 2,
    .formats = {{.level = 7, .node = 6, .log = 4, .store = 6},
                {.level = 8, .node = 7, .log = 4, .store = 7},
                {.level = 9, .node = 8, .log = 5, .store = 8}},
    .format_count = 3,
};
#elifdef SLUICE_RELEASE_HELD
/* This release as it works during a rolling upgrade from the last one, for tests. */
const struct release sluice_release = {
    .level_min = 1,
    .level = 7,
    .peer_min = 5,
    .peer = 5,
    .fabric_min = 1,
    .fabric = 1,
    .formats = {{.level = 7, .node = 6, .log = 4, .store = 6}},
    .format_count = 1,
};
#else
const struct release sluice_release = {
    .level_min = 1,
    .level = 8,
    .peer_min = 5,
    .peer = 5,
    .fabric_min = 1,
    .fabric = 1,
    .formats = {{.level = 7, .node = 6, .log = 4, .store = 6}, {.level = 8, .node = 7, .log = 4, .store = 7}},
    .format_count = 2,
};
#endif
