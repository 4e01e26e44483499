/* What a client wants to watch, as a name: clients with the same one share a watch at the store, a hub. */
#ifndef GATEWAY_INTEREST_H
#define GATEWAY_INTEREST_H

#include "api/sluice.h"
#include "core/base/pattern.h"

#define INTEREST_HEAD_BYTES 32u
#define INTEREST_BYTES_MAX  (INTEREST_HEAD_BYTES + PATTERN_BYTES_MAX + 256u + SLUICE_LABELS_BYTES_MAX)

struct interest {
    size_t size;
    char name[INTEREST_BYTES_MAX];
};
/* Of options that have been checked: the cursor and how often progress comes are no part of it. */
void interest_of(const struct sluice_watch_options *options, struct interest *out);
/* Lets pattern, content type and label filter point into a copy of the name, which lives as long as the hub. */
void interest_settle(struct sluice_watch_options *options, const char *name);

#endif
