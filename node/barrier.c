/* The upgrade barrier (protocol/map/barrier.h) on a node: which requests it refuses, and beside which nodes it does not
 * start. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "core/base/log/repeat.h"
#include "node/node__.h"
#include "protocol/map/barrier.h"

constexpr uint64_t REPORT_AFTER_NS = 5 * NS_PER_S;

bool barrier__holds(const struct node *self)
{
    return self->level_seen < BARRIER_LEVEL && barrier_awaits_upgrade(node__map(self));
}

void barrier__report(const struct node *self, uint64_t now)
{
    if (now < self->started_ns + REPORT_AFTER_NS)
        return;
    char text[BARRIER_TEXT_BYTES];
    barrier_explain(node__map(self), text);
    LOG_WARN_ONCE("node", "%s", text);
}

static bool is_allowed(const struct wire_header *header, const void *body)
{
    switch (header->type) {
    case WIRE_MAP:
    case WIRE_STATUS:
    case WIRE_TRANSFER:
    case WIRE_RECOVER:
    case WIRE_CANCEL:
        return true;
    case WIRE_TIME:
        return header->shard == MAP_GROUP;
    case WIRE_MAP_CHANGE: {
        json_auto_t *change = json_loadb(body, header->body_size, 0, NULL);
        return barrier_allows_change(json_string_value(json_object_get(change, "change")));
    }
    default:
        return false;
    }
}

bool barrier__read_request(const struct fabric_event *event, const struct wire_header **header, const void **body)
{
    const struct buf *payload = event->payload;
    const char *why = NULL;
    if ((payload != NULL && event->size != sizeof(**header)) ||
        wire_header_read(event->data, event->size + (payload != NULL ? payload->size : 0), header, &why) != SLUICE_OK)
        return false;
    *body = payload != NULL ? (const void *)payload->data : *header + 1;
    return true;
}

bool barrier__refuses(struct node *self, const struct fabric_event *event)
{
    const struct wire_header *header = NULL;
    const void *body = NULL;
    if (!barrier__holds(self) || !barrier__read_request(event, &header, &body) || is_allowed(header, body))
        return false;
    char text[BARRIER_TEXT_BYTES];
    barrier_explain(node__map(self), text);
    /* After a crash, this node may still be replaying old maps. Otherwise the status is BUSY, because the clients of
     * all releases retry that for a moment, and then pass its message on. */
    host_reply(self->host, event->link, header, header->map_epoch > node__map(self)->epoch ? SLUICE_AGAIN : SLUICE_BUSY,
               0, text, strlen(text));
    return true;
}

bool barrier__admits(const struct node *self, const json_t *cluster, char *why, size_t why_size)
{
    json_int_t serving = 0, behind = 0;
    const json_t *nodes = json_object_get(cluster, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const json_int_t id = json_integer_value(json_object_get(node, "id"));
        const char *membership = json_string_value(json_object_get(node, "membership"));
        const char *version = json_string_value(json_object_get(node, "version")); /* the first release has none */
        if (id == self->options.id || membership == NULL || strcmp(membership, "gone") == 0 ||
            strcmp(membership, "joining") == 0)
            continue;
        /* The map is no evidence of what runs: without a quorum, an upgraded node cannot register. */
        const bool runs = json_is_true(json_object_get(node, "reachable"));
        const int order = version == NULL ? -1 : strverscmp(version, BARRIER_RELEASE);
        if (runs && order < 0) {
            (void)snprintf(why, why_size,
                           "node %lld runs a release before " BARRIER_RELEASE ", which allows no rolling upgrade: stop "
                           "all nodes, upgrade them and start them all; this node's data is unchanged",
                           (long long)id);
            return false;
        }
        if (runs && order == 0)
            serving = id;
        if (!runs && json_integer_value(json_array_get(json_object_get(node, "levels"), 1)) < BARRIER_LEVEL)
            behind = id;
    }
    /* That release has no barrier. It keeps serving, unless this node becomes a leader. */
    if (serving == 0 || behind == 0 || json_integer_value(json_object_get(cluster, "level")) >= BARRIER_LEVEL)
        return true;
    (void)snprintf(why, why_size,
                   "node %lld runs " BARRIER_RELEASE ", but node %lld has never run it: start that node with it or "
                   "remove it, or stop all nodes, upgrade them and start them all; this node's data is unchanged",
                   (long long)serving, (long long)behind);
    return false;
}
