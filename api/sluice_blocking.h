/* Blocking calls of libsluice, for programs without an event loop.
 *
 * Every function that returns an answer waits for it, at most for the client's timeout, and never returns NULL. The
 * answer and all that it points to belong to the caller until sluice_answer_free. Its `status` is SLUICE_OK or the
 * error, and `detail` explains the error. In its objects, `key`, `content_type` and `data` end with an additional NUL.
 *
 * A client belongs to one thread. Blocking and asynchronous calls can share it, but a blocking call from inside a
 * callback is refused with SLUICE_INVALID. */
#ifndef SLUICE_BLOCKING_H
#define SLUICE_BLOCKING_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Opens a client with default options, and waits until a majority of the nodes is connected. `nodes` lists addresses
 * of core nodes, separated by commas: "tcp:10.0.0.1:7000,tcp:10.0.0.2:7000". Close `*out` with sluice_close; it is NULL
 * after an error. For TLS or other options use sluice_open, whose client works with all functions here. */
struct sluice_answer *sluice_connect(const char *nodes, struct sluice_client **out) SLUICE_MUST_CHECK;
/* NULL is allowed. An answer stays valid after its client is closed. */
void sluice_answer_free(struct sluice_answer *answer);

/* Keys and prefixes are C strings. On success, objects[0] is the version that was written or read. */

/* `content_type` may be NULL. */
struct sluice_answer *sluice_blocking_put(struct sluice_client *client, const char *key, const void *data, size_t size,
                                          const char *content_type) SLUICE_MUST_CHECK;
/* The latest version. SLUICE_NOT_FOUND or SLUICE_DELETED if there is none. */
struct sluice_answer *sluice_blocking_get(struct sluice_client *client, const char *key) SLUICE_MUST_CHECK;
struct sluice_answer *sluice_blocking_delete(struct sluice_client *client, const char *key) SLUICE_MUST_CHECK;
/* One page of up to 1,000 objects, without values. Pass NULL as `cursor`, then the answer's cursor until it is NULL. */
struct sluice_answer *sluice_blocking_list(struct sluice_client *client, const char *prefix,
                                           const char *cursor) SLUICE_MUST_CHECK;

/* Makes any call of sluice.h blocking. sluice_keep_answer is its callback, and sluice_await waits for it:
 *
 *     struct sluice_answer *answer = NULL;
 *     sluice_history(client, &request, sluice_keep_answer, &answer);
 *     sluice_await(client, &answer);
 *
 * Several calls may be started before the first is awaited. sluice_await needs a call that was started, and aborts
 * the program if it is called from inside a callback. */
void sluice_keep_answer(void *answer_pointer, const struct sluice_answer *answer);
void sluice_await(struct sluice_client *client, struct sluice_answer **answer);

/* A watch whose events the caller fetches one at a time. */
struct sluice_stream;
/* Starts the watch and waits until it is established: no later change is missed. `*out` is NULL after an error. */
struct sluice_answer *sluice_stream_open(struct sluice_client *client, const struct sluice_watch_options *options,
                                         struct sluice_stream **out) SLUICE_MUST_CHECK;
/* The next change is objects[0] (`deleted` tells a delete), and a watch can resume behind it from `watch_cursor`.
 * SLUICE_AGAIN: nothing came within `timeout_ms`. After any other error the stream has ended, and further calls repeat
 * that error. A slow reader loses nothing of a stored pool: the watch pauses and continues from its cursor. */
struct sluice_answer *sluice_stream_next(struct sluice_stream *stream, uint32_t timeout_ms) SLUICE_MUST_CHECK;
/* Before or after sluice_close. NULL is allowed. */
void sluice_stream_close(struct sluice_stream *stream);

#ifdef __cplusplus
}
#endif
#endif
