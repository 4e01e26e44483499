/* The labels of a node, and the selectors by which pools and lambdas choose nodes. Both are kept as canonical text:
 * items separated by commas, without spaces. Nodes of different releases must agree on what a selector matches. */
#ifndef PROTOCOL_LABELS_H
#define PROTOCOL_LABELS_H

#include <stdbool.h>

struct json_t;

#define LABEL_WORD_BYTES_MAX 63u   /* of a key, and of a value */
#define LABELS_BYTES         1024u /* of a node's labels, with the NUL */
#define SELECTOR_BYTES       256u  /* with the NUL */
#define LABEL_ERROR_BYTES    192u

/* The labels that name a node's failure domains. */
#define LABEL_ZONE "zone"
#define LABEL_HOST "host"

/* Adds those of "KEY=VALUE,..." to `labels`, which stay sorted by key. False with a message; `labels` may have gained
 * some of them then. */
bool labels_add(char labels[LABELS_BYTES], const char *text, char error[LABEL_ERROR_BYTES]);
/* Copies the value of the label `key`; "" if there is none. */
void labels_get(const char *labels, const char *key, char out[LABEL_WORD_BYTES_MAX + 1]);
/* An object with a member for each label; the caller's. NULL: out of memory. */
struct json_t *labels_json(const char *labels);

/* Reads requirements, all of which a node must meet: KEY, !KEY, KEY=VALUE and KEY!=VALUE. A blank text gives "", which
 * is no selector. False with a message, and `out` is unchanged. */
bool selector_parse(const char *text, char out[SELECTOR_BYTES], char error[LABEL_ERROR_BYTES]);
/* The same for a JSON value, which must be a string. */
bool selector_read(const struct json_t *value, char out[SELECTOR_BYTES], char error[LABEL_ERROR_BYTES]);
/* Both are canonical. "" matches all labels. */
bool selector_matches(const char *selector, const char *labels);

#endif
