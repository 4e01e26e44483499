/* Checks a request's body against Content-MD5 (RFC 1864) and Content-Digest (RFC 9530). One owner at a time. */
#ifndef GATEWAY_DIGEST_H
#define GATEWAY_DIGEST_H

#include "api/sluice_status.h"
#include "core/base/memory/buf.h"

#define DIGEST_ERROR_BYTES 320u

struct digest;

/* NULL: no memory. */
struct digest *digest_create(void);
/* NULL is fine. */
void digest_destroy(struct digest *self);

/* Is this a header or a trailer for digest_field? */
bool digest_concerns(const char *name, const char *value);
/* Takes one line of Content-MD5, Content-Digest or Trailer. Algorithms other than sha-256, sha-512 and md5 are ignored.
 * INVALID: it is malformed, or contradicts an earlier one. MEMORY: OpenSSL cannot start the algorithm. */
enum sluice_status digest_field(struct digest *self, const char *name, const char *value,
                                char error[DIGEST_ERROR_BYTES]) SLUICE_MUST_CHECK;
/* Does a digest depend on the bytes that follow? */
bool digest_active(const struct digest *self);
void digest_update(struct digest *self, const void *data, size_t size);
/* Call it once, after the trailers. `body` is the whole body, or NULL where that was not kept; only a trailer that was
 * not announced needs it. INVALID: a digest differs, and `error` names both. */
enum sluice_status digest_finish(struct digest *self, const struct slice *body,
                                 char error[DIGEST_ERROR_BYTES]) SLUICE_MUST_CHECK;

#endif
