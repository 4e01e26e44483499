/* Large objects over HTTP: upload.c receives them and download.c sends them. The loop's thread alone. */
#ifndef GATEWAY_LARGE_H
#define GATEWAY_LARGE_H

#include "api/sluice_large.h"
#include "gateway/http/http__.h"

/* The least timeout for a chunk of a transfer that is under way: it must outlast an election. */
#define CHUNK_TIMEOUT_MS 30000u

/* From here on the request's body, with what has been collected of it, goes to the upload that it names, or to a new
 * one. False: no memory. */
bool upload__open(struct request *request);
/* Not OK: the upload has failed; `why` lasts until upload__close. */
enum sluice_status upload__take(struct request *request, const char *data, size_t size, const char **why);
/* The body has ended. Goes on with `stored` when the store has all of it, or replies with a problem. */
void upload__flush(struct request *request, void (*stored)(struct request *request));
/* The body is not what its digest says. True: the client's upload has stored part of it, and will be aborted. */
bool upload__reject(struct request *request);
/* sluice_write, with the upload as the value of its put. */
void upload__commit(struct request *request, const struct sluice_write *write, sluice_done done);
/* Does nothing to a request without an upload. */
void upload__close(struct request *request);

/* Checks the parameters `upload` and `offset`. False: it has replied. */
bool upload__check_parameters(struct request *request, bool required);
uint64_t upload__offset(const struct request *request);
bool upload__check(struct request *request);
void upload__append(struct request *request);

/* Replies with `length` bytes of a large version. `reply` gets the response once the first chunk has been read, adds
 * the headers and sends it. */
typedef void (*download__reply)(struct request *request, struct MHD_Response *response,
                                const struct sluice_object *object, uint64_t offset, uint64_t length);
void download__start(struct request *request, const struct sluice_object *object, uint64_t offset, uint64_t length,
                     download__reply reply);
/* Does nothing to a request without a download. */
void download__close(struct request *request);

#endif
