/* Decompresses gzip (RFC 1952) that arrives in pieces, with any number of members. One owner at a time. */
#ifndef GATEWAY_TEXT_GZIP_H
#define GATEWAY_TEXT_GZIP_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

#define GZIP_MEMORY_BYTES (48U << 10) /* zlib's window and state */

struct gzip;

/* NULL: no memory. */
struct gzip *gzip_create(void);
void gzip_destroy(struct gzip *self);
/* Takes bytes off the front of `input` and writes at most `*size` bytes, whose number it returns there. Call it again
 * until that number is 0. OK, CORRUPT or MEMORY. */
enum sluice_status gzip_read(struct gzip *self, struct slice *input, char *out, size_t *size) SLUICE_MUST_CHECK;
/* Does the input so far end with a whole member, or is it empty? */
bool gzip_is_complete(const struct gzip *self);

#endif
