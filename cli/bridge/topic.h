/* The mapping between topics and keys (docs/guides/mqtt.md). Pure functions. */
#ifndef CLI_BRIDGE_TOPIC_H
#define CLI_BRIDGE_TOPIC_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

#define TOPIC_PREFIX_BYTES_MAX 512
#define TOPIC_HASH_DIGITS      64
#define TOPIC_ZERO_BYTE        '\xff' /* stands for a zero byte in a received string */

/* Does every broker accept it? It must be UTF-8 without control characters and noncharacters. */
bool topic_text_valid(const char *text, size_t size);
/* Appends a received topic as UTF-8. If it is not, it is escaped as in a key. */
void topic_to_text(const char *topic, struct bytes *out);
/* Writes a valid key to the empty `out`. `prefix` is a key and a slash; `topic` can have any bytes. Returns false if
 * the key had to be shortened: it then ends with the topic's hash. */
bool topic_to_key(const char *prefix, const char *topic, struct bytes *out);
/* Writes a valid topic to the empty `out`. `rest` is a key without the prefix. */
void topic_from_key(const char *rest, struct bytes *out);
/* Can the filter match a topic that starts with `start`, which is empty or ends with a slash? */
bool topic_filter_reaches(const char *filter, const char *start);

#endif
