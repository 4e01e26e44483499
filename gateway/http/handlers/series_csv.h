/* All pages of an aggregate as one streamed CSV table. */
#ifndef GATEWAY_HTTP_SERIES_CSV_H
#define GATEWAY_HTTP_SERIES_CSV_H

#include "gateway/http/http__.h"
#include "gateway/service/data/series.h"

/* Copies both structs. Their strings must live as long as the request. */
void series_csv__run(struct request *request, const struct sluice_series *series, const struct step_options *options);

#endif
