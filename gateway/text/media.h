/* The media type and content encoding of a value. Both live in the object's one content type field, as
 * "application/json;sluice-encoding=gzip". Replicas, backups and lambdas that copy a content type therefore keep the
 * encoding without knowing about it. Pure functions; any thread. */
#ifndef GATEWAY_MEDIA_H
#define GATEWAY_MEDIA_H

#include <stdbool.h>
#include <stddef.h>

#include "api/sluice.h"

#define MEDIA_BYTES_MAX    255u /* of the stored field */
#define MEDIA_DEFAULT_TYPE "application/octet-stream"

/* Borrows from the stored field. */
struct media {
    const char *type, *encoding;
    size_t type_size, encoding_size; /* encoding_size 0: the value is not encoded */
};

struct media media_of(const struct sluice_object *object);
/* The same, safe to send as header values: a type that is empty or not printable becomes MEDIA_DEFAULT_TYPE. Lambdas
 * and libsluice can store any bytes as a type. */
struct media media_for_headers(const struct sluice_object *object);

bool media_is_printable(const char *text, size_t size);
/* True for NULL, "" and "identity". */
bool media_is_identity(const char *encoding);
/* Adds `encoding` to the operation's content type, which then points into `storage`. Returns NULL, or a static error
 * message. */
const char *media_add_encoding(struct sluice_operation *operation, const char *encoding,
                               char storage[MEDIA_BYTES_MAX + 1]);

#endif
