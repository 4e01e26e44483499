/* The labels of versions as HTTP headers and JSON spell them. Pure functions; any thread. */
#ifndef GATEWAY_LABELS_H
#define GATEWAY_LABELS_H

#include "gateway/text/emit.h"
#include "protocol/stored_labels.h"

struct json_t;

#define LABELS_HEADER "Sluice-Labels"
/* Every byte may be percent-encoded. */
#define LABELS_HEADER_BYTES (3 * STORED_LABELS_TEXT_MAX + 1)

/* These two add to `out`, and return NULL or a static sentence. */
/* One line of the header: `name=value` pairs between commas, whose values are percent-decoded. */
const char *labels_from_header(const char *text, struct sluice_labels *out);
/* An object whose members are strings. */
const char *labels_from_json(const struct json_t *json, struct sluice_labels *out);

/* Printable ASCII whatever the labels are, with a NUL. */
void labels_to_header(const char *labels, size_t size, char out[LABELS_HEADER_BYTES]);
/* `,"labels":{...}`, or nothing if there are none. */
void labels_emit(struct emit *out, const char *labels, size_t size);

#endif
