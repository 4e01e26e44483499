/* A page of a detector's events as JSON. */
#ifndef GATEWAY_HTTP_DETECTIONS_H
#define GATEWAY_HTTP_DETECTIONS_H

#include "gateway/http/http__.h"

/* Merges the events that the slices of a scan have split, and emits the page's own members, each with a comma.
 * `wanted` is a label, or NULL for all. */
void detections__emit(struct emit *out, const struct sluice_answer *page, uint64_t pause_ns, const char *wanted);

#endif
