/* An outbox: the writes of a committed run that were not part of the commit itself. A shard keeps it, without reading
 * it, until they have been sent. Any node can send them, because each carries its identity. Frozen layout. */
#ifndef SLUICE_OUTBOX_H
#define SLUICE_OUTBOX_H

#include "protocol/lambda/run.h"

/* Writes the outbox to `out`, which is zeroed, and returns its size: 0 if there is nothing to keep. With NULL it only
 * returns the size. Triggers are left out, because they are sent at most once. The writes share the first's origin,
 * trace context and evidence unless they have their own. `earlier` may be NULL. */
size_t outbox_write(const struct lambda_write *writes, size_t count, const struct run_earlier_writes *earlier,
                    uint8_t *out);
/* Appends what the cluster map lacks about the lambda to an outbox of `size` bytes, which may be 0, and returns the new
 * size. The text is the JSON of a STAGES_CHANGE. From RUN_REVISIONS_LEVEL on. */
size_t outbox_add_unlisted(size_t size, const char *text, uint8_t *out);
/* That text, without a NUL; NULL: there is none. */
const char *outbox_unlisted(const void *data, size_t size, size_t *text_size);
/* All zero if no earlier run had unsent writes. */
struct run_earlier_writes outbox_earlier(const void *data, size_t size);

/* Reads the next write, which borrows from `data`: start with *offset = 0. Returns 1, 0 at the end, or -1 if the
 * outbox is malformed. The value is NULL if the write names a source. */
int outbox_next(const void *data, size_t size, size_t *offset, struct lambda_write *out);

#endif
