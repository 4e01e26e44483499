/* Hands each request of a client to the layer that serves it. */
#include <string.h>

#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/image/image__.h"
#include "core/shard/machine/machine_runs.h"
#include "core/shard/read/read__.h"
#include "core/shard/retention/pins.h"
#include "core/shard/retention/waiting.h"
#include "core/shard/write/lateness.h"
#include "core/shard/write/quota.h"
#include "core/shard/write/write__.h"
#include "protocol/event_time/progress.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/files/model_trial.h"
#include "protocol/lambda/waiting.h"
#include "protocol/map/quota.h"

static void serve_outbox(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    uint64_t wanted[2] = {0}; /* a revision, and perhaps an event */
    if ((header->body_size != sizeof(wanted[0]) && header->body_size != sizeof(wanted)) ||
        (header->flags & WIRE_FLAG_ADMIN) == 0) {
        serve__text(self->host, link, header, SLUICE_INVALID, "a request for an outbox is a revision, and needs admin");
        return;
    }
    memcpy(wanted, body, header->body_size);
    const uint64_t revision = wanted[0];
    const struct slice outbox = machine_outbox(self->machine, revision, wanted[1]);
    if (self->paxos.role != PAXOS_LEADER)
        serve__elsewhere(self, link, header->request_id);
    else if (versions_applied(self->versions, NULL) < revision)
        serve__text(self->host, link, header, SLUICE_AGAIN, "this replica has not applied that revision yet");
    else
        host_reply(self->host, link, header, outbox.size > 0 ? SLUICE_OK : SLUICE_NOT_FOUND, 0, outbox.data,
                   outbox.size);
}

/* A client's time may lead ours a little; more than that must not drag the cluster's time along. False: the request
 * was answered. */
static bool take_time(struct host *self, void *link, const struct wire_header *header)
{
    uint64_t time = header->time > header->after ? header->time : header->after;
    if (clock__may_reach(self, time)) {
        hlc_merge(&self->clock, time);
        return true;
    }
    /* A node that has just started knows only its stored time, so it accepts what its wall clock allows. That clock may
     * be wrong, so only a leader adopts the time: its writes must follow what the client has seen. */
    if (host_steady(self)->state == STEADY_UNCONFIRMED &&
        time <= self->env.realtime_ns(self->env.arg) + HLC_AHEAD_MAX_NS) {
        if (host_leads(self) > 0)
            hlc_merge(&self->clock, time);
        return true;
    }
    if (header->after > header->time) {
        serve__text(self, link, header, SLUICE_INVALID,
                    "Sluice-After is in the future, more than 500 ms ahead of the store's time; pass only a "
                    "Sluice-Time that this store returned");
        return false;
    }
    /* The client has this time from another node. This node's clock may be the wrong one, even if it seems right. */
    if (header->type == WIRE_MAP || header->type == WIRE_STATUS || header->type == WIRE_CANCEL)
        return true;
    serve__text(self, link, header, SLUICE_AGAIN,
                "this node has not learnt the cluster's time yet; retry, and check the nodes' clocks if this persists");
    return false;
}

/* True: the request for a shard was refused. */
static bool refuse_in_restore(struct host *self, void *link, const struct wire_header *header)
{
    if (self->image.restore.phase == MAP_IMAGE_PAUSED &&
        (header->type != WIRE_WRITE || (header->flags & WIRE_FLAG_ADMIN) != 0))
        return false;
    serve__text(self, link, header, header->map_epoch > self->image.map_epoch ? SLUICE_AGAIN : SLUICE_BUSY,
                map_image_explain(&self->image.restore));
    return true;
}

static void dispatch(struct host *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    if (!take_time(self, link, header))
        return;
    switch (header->type) {
    case WIRE_CANCEL:
        watch__cancel(self, link, header->request_id);
        self->env.control(self->env.arg, link, header, body);
        return;
    case WIRE_MAP:
        /* Its answer is what a new client sets its deadlines by, and this clock may have stood still for long. */
        (void)hlc_now(&self->clock, host__turn_wall(self));
        self->env.control(self->env.arg, link, header, body);
        return;
    case WIRE_QUOTA_USAGE:
        quota__serve(self, link, header, body);
        return;
    case WIRE_IMAGE_LOAD:
        image__load(self, link, header, body);
        return;
    case WIRE_STATUS:
    case WIRE_TRANSFER:
    case WIRE_RECOVER:
    case WIRE_SCRUB:
    case WIRE_LAMBDA_CHECK:
    case WIRE_LAMBDA_STATUS:
    case WIRE_LAMBDA_LOG:
    case WIRE_LAMBDA_RUN:
    case WIRE_CALL_REPORTS:
    case WIRE_MODEL_TRIAL:
    case WIRE_DIFFERENCE:
        self->env.control(self->env.arg, link, header, body);
        return;
    default:
        break;
    }
    struct replica *replica = host__replica(self, header->type == WIRE_MAP_CHANGE ? MAP_GROUP : header->shard);
    bool of_map = header->type == WIRE_MAP_CHANGE ||
                  ((header->type == WIRE_TIME || header->type == WIRE_IMAGE_READ) && header->shard == MAP_GROUP);
    if (!of_map && self->image.restore.phase != MAP_IMAGE_NONE && refuse_in_restore(self, link, header))
        return;
    if (replica == NULL || (replica->group == MAP_GROUP) != of_map) {
        serve__text(self, link, header, SLUICE_STALE_MAP, "this node holds no replica of that shard");
        return;
    }
    switch (header->type) {
    case WIRE_WRITE:
        if ((header->flags & WIRE_FLAG_REFERENCE) != 0)
            source__serve(replica, link, header, body);
        else
            serve__write(replica, link, header, body);
        break;
    case WIRE_OUTBOX:
        serve_outbox(replica, link, header, body);
        break;
    case WIRE_IMAGE_READ:
        image__serve(replica, link, header, body);
        break;
    case WIRE_WAITING:
        waiting__serve(replica, link, header, body);
        break;
    case WIRE_PINS:
        pins__serve(replica, link, header);
        break;
    case WIRE_PROGRESS:
        lateness__serve(replica, link, header, body);
        break;
    case WIRE_MAP_CHANGE:
        serve__map_change(replica, link, header, body);
        break;
    case WIRE_GET:
        /* Reservations expire by the time in the response, and an idle node's clock stands still. */
        if ((header->flags & WIRE_FLAG_ADMIN) != 0)
            (void)hlc_now(&self->clock, host__turn_wall(self));
        read__serve(replica, link, header, body);
        break;
    case WIRE_LIST:
    case WIRE_HISTORY:
    case WIRE_TIME:
        read__serve(replica, link, header, body);
        break;
    case WIRE_WATCH: {
        struct query query;
        const char *why = "malformed";
        enum sluice_status status = query_decode(header->type, body, header->body_size, &query, &why);
        if (status != SLUICE_OK)
            serve__text(self, link, header, status, why);
        else if (replica->paxos.role != PAXOS_LEADER ||
                 (replica->epoch > 1 && machine_began(replica->machine) == 0)) /* it cannot tell yet what was lost */
            serve__elsewhere(replica, link, header->request_id);
        else
            watch__start(replica, link, header, &query);
        break;
    }
    default:
        serve__text(self, link, header, SLUICE_INVALID, "this type of request is not known here");
        break;
    }
}

static void client_message(struct host *self, void *link, enum sluice_status status, const char *why, size_t size,
                           const struct wire_header *header, const uint8_t *body)
{
    if (status != SLUICE_OK) {
        LOG_WARN("shard", "a client sent an invalid request of %zu bytes: %s", size, why);
        const struct wire_header request = {0};
        host_reply(self, link, &request, SLUICE_INVALID, 0, why, strlen(why));
        return;
    }
    /* Every gateway checks its readiness this way once a second, which must not keep the cluster from idling. */
    if (header->type != WIRE_TIME || header->shard != MAP_GROUP) {
        self->client_ns = host__turn(self);
        pairs_work(&self->pairs, self->client_ns);
        pace__request(self, header);
    }
    dispatch(self, link, header, body);
}

void host_client_message(struct host *self, void *link, const void *data, size_t size)
{
    const struct wire_header *header = NULL;
    const char *why = "malformed";
    enum sluice_status status = wire_header_read(data, size, &header, &why);
    client_message(self, link, status, why, size, header, (const uint8_t *)data + sizeof(*header));
}

void host_client_payload(struct host *self, void *link, const void *header, size_t size, struct buf *body)
{
    const struct wire_header *read = NULL;
    const char *why = "malformed";
    enum sluice_status status =
        size == sizeof(*read) ? wire_header_read(header, size + body->size, &read, &why) : SLUICE_INVALID;
    self->arriving = body;
    client_message(self, link, status, why, size + body->size, read, body->data);
    self->arriving = NULL;
}

void host_client_writable(struct host *self, void *link)
{
    watch__writable(self, link);
}

void host_client_down(struct host *self, void *link)
{
    watch__link_down(self, link);
    image__link_down(self, link);
    for (struct replica *replica = self->replicas; replica != NULL; replica = replica->next) {
        bool idle = replica->paxos.last == replica->paxos.stable; /* then nobody waits for an entry */
        for (uint32_t i = 0; !idle && i < self->options.window; i++)
            if (replica->pending[i].link == link)
                replica->pending[i].link = NULL;
        for (uint32_t i = 0; i < replica->queued_count; i++)
            if (replica->queued[i].who.link == link)
                replica->queued[i].who.link = NULL;
        read__drop_waiting(replica, link);
        patch__link_down(replica, link);
        if (replica->bodies != NULL)
            stage__link_down(replica, link);
    }
}
