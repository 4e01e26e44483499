/* Aggregates with all options of the gateway. */
#ifndef CLIENT_OBJECTS_STEPS_H
#define CLIENT_OBJECTS_STEPS_H

#include "api/sluice_series.h"
#include "protocol/series/steps.h"

/* sluice_series with options, which are copied. */
void sluice__series_with(struct sluice_client *client, const struct sluice_series *request,
                         const struct step_options *options, sluice_done done, void *arg);

#endif
