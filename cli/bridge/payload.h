/* What the bridge reads from a payload. Pure functions. */
#ifndef CLI_BRIDGE_PAYLOAD_H
#define CLI_BRIDGE_PAYLOAD_H

#include <jansson.h>

#include "core/base/buf.h"

#define PAYLOAD_CRC_BYTES 9

/* The caller's JSON object or array; NULL if the payload is something else, or too large to parse. */
json_t *payload_parse(struct slice payload);
/* Borrows the value at a path such as rxInfo.0.time; NULL if it is absent or null. */
const json_t *payload_field(const json_t *document, const char *path);
/* `declared` if it is a media type, else a static one. `declared` and `document` can be NULL. */
const char *payload_type(struct slice payload, const json_t *document, const char *declared);
/* The value of the label mqtt-crc. */
void payload_crc(struct slice payload, char out[PAYLOAD_CRC_BYTES]);
/* Does a version, in the gateway's JSON, have this payload's mqtt-crc? */
bool payload_matches_label(struct slice payload, const json_t *version);

#endif
