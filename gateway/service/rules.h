/* What makes a data request valid, whichever transport decoded it. Each function returns NULL, or a static sentence
 * that says what is wrong. Pure; any thread. */
#ifndef GATEWAY_SERVICE_RULES_H
#define GATEWAY_SERVICE_RULES_H

#include "api/sluice.h"

const char *rules_prefix(size_t size);
const char *rules_operation(const struct sluice_operation *operation);
/* Without its operations. */
const char *rules_write(const struct sluice_write *write);
const char *rules_get(const struct sluice_get *get);
/* Reads a delimiter; `text` NULL: none. */
const char *rules_delimiter(const char *text, char *out);
const char *rules_list(const struct sluice_list *list);
/* Without its keys and prefixes. */
const char *rules_snapshot(const struct sluice_snapshot *snapshot);
/* The ID of a resumable upload; NULL is not one. */
const char *rules_upload(const char *id);

#endif
