/* Selects part of a streamed history, so that the other values never leave the node: `step` samples it on a grid of
 * times, and `versions` names the versions. Either becomes a series of ordinary history queries. */
#ifndef GATEWAY_SAMPLE_H
#define GATEWAY_SAMPLE_H

#include "api/sluice.h"

struct sample {
    /* The current range of `versions` and those after it; borrowed from the request. */
    const char *versions, *versions_end;
    uint64_t step_ns, to_ns;
    uint64_t instant_ns; /* on the grid */
    bool event_time;
    bool found;   /* a version was current at instant_ns */
    bool seeking; /* the query looks for the first change after instant_ns, which is not sent */
    /* By event time, a removed version can lie between the first instant and the last kept version before it. Two
     * queries rule that out first: one finds that version, and one starts just after it. */
    enum { SAMPLE_CHECKED, SAMPLE_FINDING, SAMPLE_CHECKING } check;
    uint64_t check_ns;
};

/* `history` holds the other parameters; `versions` is borrowed, and NULL if there are none. `has_from`: a start was
 * given, if only 1970. Returns NULL, or a static error message. */
const char *sample_init(struct sample *self, const struct sluice_history *history, bool has_from, uint64_t step_ns,
                        const char *versions);
bool sample_active(const struct sample *self);
/* Turns the request's query into the next one of the series. */
void sample_narrow(const struct sample *self, struct sluice_history *query);
/* Takes the last page of that query; a query for a step has only one. False: the series is complete. */
bool sample_advance(struct sample *self, const struct sluice_answer *answer);

#endif
