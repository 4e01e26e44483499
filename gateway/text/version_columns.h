/* Writes a page of a history as columns, which openapi.yaml describes at /v1/history. */
#ifndef GATEWAY_TEXT_VERSION_COLUMNS_H
#define GATEWAY_TEXT_VERSION_COLUMNS_H

#include "gateway/text/emit.h"

#define VERSION_COLUMNS_TYPE "application/vnd.sluice.columns"

/* `out` is empty. Returns NULL, or the first version that does not fit into columns. */
const struct sluice_object *version_columns_emit(struct emit *out, const struct sluice_answer *page);

#endif
