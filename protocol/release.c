#include "protocol/release.h"

#ifdef SLUICE_RELEASE_NEXT
/* A release that is one ahead in everything, for tests: it speaks, and writes once all do, the next of each. It starts
 * only on empty data directories and on those of this release, so it needs no formats of the levels between. */
const struct release sluice_release = {
    .level_min = 1,
    .level = 9,
    .peer_min = 5,
    .peer = 6,
    .fabric_min = 1,
    .fabric = 2,
    .formats = {{.level = 1, .node = 1, .log = 1, .store = 1},
                {.level = 7, .node = 6, .log = 4, .store = 6},
                {.level = 8, .node = 7, .log = 4, .store = 6},
                {.level = 9, .node = 8, .log = 5, .store = 7}},
    .format_count = 4,
};
#else
const struct release sluice_release = {
    .level_min = 1,
    .level = 8,
    .peer_min = 5,
    .peer = 5,
    .fabric_min = 1,
    .fabric = 1,
    /* 2: content types may be followed by trace contexts. The store's 3: long values lie in pieces. Its 4:
       deduplication records and value files. Its 5: pages and blocks. Its 6: trimmed entries. The log's 3: large
       entries lie in slices. Its 4: large values lie in value files. */
    .formats = {{.level = 1, .node = 1, .log = 1, .store = 1},
                {.level = 3, .node = 2, .log = 2, .store = 3},
                {.level = 4, .node = 3, .log = 3, .store = 4},
                {.level = 5, .node = 4, .log = 4, .store = 5},
                {.level = 6, .node = 5, .log = 4, .store = 6},
                {.level = 7, .node = 6, .log = 4, .store = 6},
                {.level = 8, .node = 7, .log = 4, .store = 6}},
    .format_count = 7,
};
#endif
