/* Selects part of a streamed history, so that the other values never leave the node: `step` samples it on a grid of
 * times, and `versions` names the versions. Either becomes a series of ordinary history queries. */
#ifndef GATEWAY_SAMPLE_H
#define GATEWAY_SAMPLE_H

#include "gateway/http/http__.h"

struct sample {
    /* The current range of `versions` and those after it; borrowed from the request. */
    const char *versions, *versions_end;
    uint64_t step_ns, to_ns;
    uint64_t instant_ns; /* on the grid */
    bool event_time;
    bool found;   /* a version was current at instant_ns */
    bool seeking; /* the query looks for the first change after instant_ns, which is not sent */
};

/* Reads the parameters; `history` holds the other ones. False: it has replied. */
bool sample__init(struct sample *self, struct request *request, const struct sluice_history *history, bool streamed);
bool sample__active(const struct sample *self);
/* Turns the request's query into the next one of the series. */
void sample__narrow(const struct sample *self, struct sluice_history *query);
/* Takes the last page of that query; a query for a step has only one. False: the series is complete. */
bool sample__advance(struct sample *self, const struct sluice_answer *answer);

#endif
