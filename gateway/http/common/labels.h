/* The labels of a write, and the label filter of a read, in request->labels. The loop's thread alone. */
#ifndef GATEWAY_HTTP_LABELS_H
#define GATEWAY_HTTP_LABELS_H

#include "gateway/http/http__.h"
#include "gateway/text/labels.h"

/* These two read the lines of Sluice-Labels, and the query parameters `label`. False: it has replied. */
bool labels__read_header(struct request *request);
bool labels__read_filter(struct request *request);

/* NULL: there are none. */
static inline const char *labels__text(const struct request *request, size_t *size)
{
    *size = request->labels != NULL ? request->labels->size : 0;
    return *size > 0 ? request->labels->text : NULL;
}

/* Adds Sluice-Labels if the version has labels. */
void labels__reply(struct MHD_Response *response, const struct sluice_object *object);

#endif
