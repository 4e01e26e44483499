#ifndef CLIENT_LAMBDA_STATUS_INTERNAL_H
#define CLIENT_LAMBDA_STATUS_INTERNAL_H

#include "client/control__.h"

#define LAMBDA_STATUS_WORDS_BYTES 400u

/* A node that loads lambdas with this selector: one that has answered, or else one that is connected. 0: there is none,
 * and `words` say why. */
uint16_t lambda_status__loader(const struct gather *gather, const char *selector,
                               char words[LAMBDA_STATUS_WORDS_BYTES]);
/* Removes from a lambda's status the cursors of the pools in which it can read nothing. */
void lambda_status__hide_shards(void *document, const struct map *map, const struct map_lambda *lambda);
/* For a document that has its count of parked events. */
void lambda_status__add_health(void *document, const struct map *map, const struct map_lambda *lambda);

#endif
