/* Prometheus's remote read. */
#ifndef GATEWAY_HTTP_PROMETHEUS_H
#define GATEWAY_HTTP_PROMETHEUS_H

#include "gateway/http/http__.h"

void prometheus__read(struct request *request);

#endif
