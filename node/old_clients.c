/* Refuses what a gateway or libsluice from before 0.7.0 would get wrong. Clients do not name their release, so the
 * evidence is in each request: the first release lacks WIRE_FLAG_LABELS, and every gateway from 0.7.0 on sets
 * WIRE_FLAG_ALL_MARKS. A libsluice program of any release may lack that flag, so only a request that no such program of
 * 0.7.0 makes is refused. */
#include <string.h>

#include "core/base/log/repeat.h"
#include "node/node__.h"
#include "protocol/backup/inventory.h"
#include "protocol/map/mirror.h"
#include "protocol/query/query.h"
#include "protocol/series/series.h"
#include "protocol/stored_type.h"

#define TOO_OLD "gateway or libsluice is from before 0.7.0: upgrade it"

static bool begins_with(struct slice key, const char *prefix)
{
    return key.size >= strlen(prefix) && memcmp(key.data, prefix, strlen(prefix)) == 0;
}

/* 0.6.0 asks for an increase without a series_counter. */
static bool lacks_counter(struct slice request)
{
    struct series_tail tail;
    if (request.size != sizeof(struct series_request) + sizeof(tail))
        return false;
    memcpy(&tail, (const uint8_t *)request.data + sizeof(struct series_request), sizeof(tail));
    return tail.reports_increase != 0;
}

static bool may_be_old_query(const struct wire_header *header)
{
    const bool reads = header->type == WIRE_GET || header->type == WIRE_WATCH;
    return header->type == WIRE_HISTORY || header->type == WIRE_LIST ||
           (reads && (header->flags & WIRE_FLAG_ADMIN) != 0);
}

/* Such a backup would lack what later releases have added. Only level 4 reads for one without WIRE_FLAG_LOST. Later
 * gateways begin one with a range that starts at the end of time, which no other program needs. */
static bool begins_backup(const struct wire_header *header, const struct query *query)
{
    return query->skips_purged &&
           ((header->flags & WIRE_FLAG_LOST) == 0 || (query->kind == QUERY_RANGE && query->time_from == INT64_MAX));
}

/* Only gateways read the stored tokens and the mirrors' records. Without the former, an old one admits nobody who has
 * such a token. Without the latter, it cannot run a mirror, whose corrections it would copy as readings. */
static bool is_old_query(const struct wire_header *header, const void *body)
{
    struct query query;
    const char *why = NULL;
    if (query_decode(header->type, body, header->body_size, &query, &why) != SLUICE_OK)
        return false;
    return begins_with(query.key, INVENTORY_TOKEN_PREFIX) || begins_with(query.key, MIRROR_POOL "/") ||
           begins_backup(header, &query) || (query.kind == QUERY_SERIES && lacks_counter(query.series.request));
}

bool old_clients__refuse(struct node *self, const struct fabric_event *event)
{
    struct wire_header peeked;
    if (event->size < sizeof(peeked))
        return false;
    memcpy(&peeked, event->data, sizeof(peeked));
    const uint32_t parts = peeked.flags & STORED_TYPE_ALL_PARTS;
    const bool is_first = parts == WIRE_FLAG_TRACES;
    const struct wire_header *header = NULL;
    const void *body = NULL;
    if (!is_first && (parts != (WIRE_FLAG_TRACES | WIRE_FLAG_LABELS) || !may_be_old_query(&peeked)))
        return false;
    if (!barrier__read_request(event, &header, &body) || (!is_first && !is_old_query(header, body)))
        return false;
    self->old_client_ns = clock_monotonic_ns();
    LOG_WARN_ONCE("node", "refused a client whose " TOO_OLD);
    /* The clients of all releases pass on the message of this status, and their bridges keep what they have to store.
     */
    host_reply(self->host, event->link, header, SLUICE_BUSY, 0, "this " TOO_OLD, strlen("this " TOO_OLD));
    return true;
}
