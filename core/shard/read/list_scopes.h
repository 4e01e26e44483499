/* Listings that go on when a shared pool inside their prefix has lost their time: see SHARED_LIST_SKIP. */
#ifndef SHARD_READ_LIST_SCOPES_H
#define SHARD_READ_LIST_SCOPES_H

#include "core/shard/host__.h"
#include "protocol/query/query.h"

/* As versions_list. With GONE, `*lost` is the scope to name to the client, or 0. */
enum sluice_status list_scopes__walk(struct replica *self, const struct query *query,
                                     const struct versions_range *range, versions_visit visit, void *arg,
                                     uint32_t *lost) SLUICE_MUST_CHECK;
void list_scopes__reply_lost(struct replica *self, void *link, const struct wire_header *request, uint32_t scope);

#endif
