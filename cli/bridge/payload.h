/* What the bridge reads from a payload. Pure functions. */
#ifndef CLI_BRIDGE_PAYLOAD_H
#define CLI_BRIDGE_PAYLOAD_H

#include <jansson.h>

#include "core/base/memory/buf.h"

#define PAYLOAD_CRC_BYTES 9

/* The caller's string or number at a path such as rxInfo.0.time; NULL if it is absent or null, and false if it is
 * anything else. The payload's other values need not be valid JSON. */
json_t *payload_field(struct slice payload, const char *path);
/* `declared` if it is a media type, else a static one. `declared` can be NULL. */
const char *payload_type(struct slice payload, const char *declared);
/* The value of the label mqtt-crc. */
void payload_crc(struct slice payload, char out[PAYLOAD_CRC_BYTES]);
/* Does a version, in the gateway's JSON, have this payload's mqtt-crc? */
bool payload_matches_label(struct slice payload, const json_t *version);
bool payload_crc_is_label(const char *crc, const json_t *version);

#endif
