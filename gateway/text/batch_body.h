/* Takes the values out of a large batch before it is parsed. The JSON parser would copy each of them twice, and needs
 * more than a second for 64 MiB. Pure functions. */
#ifndef GATEWAY_TEXT_BATCH_BODY_H
#define GATEWAY_TEXT_BATCH_BODY_H

#include "core/base/memory/buf.h"
#include "protocol/text/json_scan.h"

#define BATCH_BODY_OUTLINE_MAX (16u << 20) /* enough for the longest keys, types and labels, all escaped */

/* Appends `body` to `outline`, with "" for the string "data" of each of the first `count` operations. The contents of
 * those strings go to `data`, which is zero before. TOO_LARGE: the outline exceeds its limit. */
enum sluice_status batch_body_split(struct json_text body, struct bytes *outline, struct json_text *data, size_t count);
/* Decodes such contents, which can have JSON escapes. `out` has room for 3/4 of their size. False: not base64. */
bool batch_body_decode(struct json_text data, uint8_t *out, size_t *out_size);

#endif
