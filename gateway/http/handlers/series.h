/* Aggregates, columns and detections. */
#ifndef GATEWAY_HTTP_SERIES_H
#define GATEWAY_HTTP_SERIES_H

#include "gateway/http/http__.h"

void series__aggregate(struct request *request);
void series__columns(struct request *request);
void series__detections(struct request *request);

#endif
