/* `sluice export` of release 0.1.0 takes any hole in a key's version numbers for a loss to retention. It prints no
 * numbers, so its stream is renumbered to close the holes of hidden restatements, and no others. It would also
 * print superseded readings, so its stream leaves those out. */
#ifndef GATEWAY_HTTP_OLD_EXPORT_H
#define GATEWAY_HTTP_OLD_EXPORT_H

#include <jansson.h>

#include "gateway/http/http__.h"

/* Of a request that streams a history. */
bool old_export__sent(struct request *request);
bool old_export__omits(const struct sluice_object *version);
/* `*keys` is the stream's state: NULL at first, and released by the caller. False: no memory. */
bool old_export__renumber(json_t **keys, struct sluice_object *version);

#endif
