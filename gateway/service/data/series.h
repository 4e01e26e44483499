/* The data operation for aggregates and columns; the rules of data.h hold. */
#ifndef GATEWAY_SERVICE_SERIES_H
#define GATEWAY_SERVICE_SERIES_H

#include "api/sluice_series.h"
#include "gateway/service/call.h"
#include "protocol/series/steps.h"

void service_series(struct service_call *call, struct sluice_series *series, const struct step_options *options,
                    sluice_done done, void *arg);

#endif
