#ifndef GATEWAY_SERVICE_INPUTS_MONITOR___H
#define GATEWAY_SERVICE_INPUTS_MONITOR___H

#include "gateway/service/inputs/monitor.h"
#include "gateway/service/inputs/table.h"

/* Its times are monotonic. */
struct input_monitor {
    struct service *service;
    struct input_table *table;
    char id[EMIT_U64_BYTES]; /* random */
    bool claimed;            /* it has written its ID */
    sluice_done on_presence;
    bool refreshing, starting;
    uint64_t refreshed_ns;
    uint64_t reload_ns;                /* when all records are next listed */
    uint64_t disturbed_ns;             /* when the store was last out of reach */
    struct input_entry *first, **last; /* the queue of checks */
    unsigned running;                  /* checks */
    json_t *surveys;                   /* by the prefix of an expectation: {"every_ms", "due_ns"} */
};

/* Sets `alone` in the table. The argument of `done` is the monitor. */
void presence__update(struct input_monitor *monitor, sluice_done done);
/* Calls `done` once the entry has its next time or is removed. */
void check__start(struct input_monitor *monitor, struct input_entry *entry, void (*done)(struct input_monitor *));
/* Starts the surveys that are due. */
void survey__start_due(struct input_monitor *monitor);

#endif
