/* Shared values that a node lends to a sandboxed process.
 *
 * The node sends a descriptor of the value's file over a socket, and describes the loan in the channel. The process
 * maps the file when it next has the turn. Its effects then name the value by the loan's number. */
#ifndef LAMBDA_LOANS_INTERNAL_H
#define LAMBDA_LOANS_INTERNAL_H

#include "core/lambda/process/channel__.h"

struct lambda__process;
struct lambda__value;

/* ---- The node ---- */

/* Opens the socket and sends the channel's file over it. Returns the process's end, or -1. */
int lambda__loans_open(struct lambda__process *self, int channel_fd);
/* Lends an object's value read-only. `*pointer` lies in the channel and addresses `size` unused bytes there. The
 * process redirects it to its mapping, or else fills those bytes. Returns the shared value's bytes; NULL: the caller
 * has to fill them. */
const void *lambda__lend(struct lambda__process *self, struct sluice_context *context, const void *data, uint64_t size,
                         const void **pointer);
/* Answers CHANNEL_OUTPUT. */
int lambda__lend_output(struct lambda__process *self, struct sluice_context *context, uint64_t size);

/* ---- The process ---- */

/* Receives the channel's file; -1 on failure. `copies`: the lambda will call host->copy_on_write, for which each loan
 * needs a second mapping while its descriptor is open. */
int child__loans_open(bool copies);
/* Maps what the node has lent during its last turn. Returns the last of those values, or NULL. */
struct lambda__value *child__loans_take(struct channel *channel, struct sluice_context *context);

#endif
