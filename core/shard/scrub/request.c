/* Sends a request to the other voters, and gathers their responses. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/scrub/scrub__.h"

#define RESEND_NS (250 * NS_PER_MS)
#define DOWN_NS   (3 * NS_PER_S) /* without heartbeats */

void scrub__send(struct replica *replica, uint16_t node, const struct scrub_message *message)
{
    struct bytes body = {0};
    if (scrub_message_write(message, &body) == SLUICE_OK) {
        struct peer_header header = {.kind = PEER_SCRUB, .group = replica->group};
        struct slice parts[2] = {[1] = {body.data, body.size}};
        peers__send(replica->host, node, &header, parts, 2);
    }
    bytes_free(&body);
}

static void send_request(struct scrub *self)
{
    self->requested_ns = host__turn(self->host);
    for (uint64_t rest = self->visit.awaited; rest != 0; rest &= rest - 1)
        scrub__send(self->visit.replica, (uint16_t)__builtin_ctzll(rest), &self->request);
}

void scrub__ask(struct scrub *self, enum scrub__step step)
{
    self->request.id++;
    self->request.epoch = self->visit.replica->epoch;
    self->visit.awaited = self->visit.peers;
    self->visit.differing = 0;
    scrub__enter(self, step);
    send_request(self);
}

static bool can_respond(const struct replica *replica, uint16_t node, uint64_t now)
{
    const struct host *host = replica->host;
    return (replica->paxos.members.voters & paxos_mask(node)) != 0 &&
           (host_peer_alive(host, node) ||
            now < MAX(host->pairs.peers[node].heard_ns, host->pairs.started_ns) + DOWN_NS);
}

bool scrub__gather(struct scrub *self)
{
    struct scrub__visit *visit = &self->visit;
    const uint64_t now = host__turn(self->host);
    uint64_t position = 0;
    for (uint64_t rest = visit->awaited; rest != 0; rest &= rest - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(rest);
        position += self->peers[node].position;
        if (!can_respond(visit->replica, node, now))
            visit->peers &= ~paxos_mask(node);
    }
    if (scrub__gives_up(self, position))
        visit->peers &= ~visit->awaited;
    visit->awaited &= visit->peers;
    if (now >= self->requested_ns + RESEND_NS)
        send_request(self);
    return visit->awaited == 0;
}

/* The range shrinks to what every peer has covered. An empty one would be compared forever. */
static bool take_digests(struct scrub *self, uint16_t from, const struct scrub_message *response)
{
    struct bytes *digests = &self->peers[from].digests;
    const struct verify_place *start = &self->request.from, *end = &response->to;
    if (!verify_is_before((struct slice){start->key, start->key_size}, start->number, end))
        return false;
    digests->size = 0;
    if (response->digests.size > 0 &&
        bytes_append(digests, response->digests.data, response->digests.size) != SLUICE_OK)
        return false;
    if (end->key_size > 0 && verify_is_before((struct slice){end->key, end->key_size}, end->number, &self->request.to))
        self->request.to = *end;
    self->visit.differing |= paxos_mask(from);
    self->visit.peers_applied = MAX(self->visit.peers_applied, response->revision);
    return true;
}

static void take_response(struct scrub *self, uint16_t from, const struct scrub_message *response)
{
    if (response->type == SCRUB_WORKING) {
        self->peers[from].position = response->sum;
        return;
    }
    if (response->type == SCRUB_AGREED ||
        (response->type == SCRUB_DIGESTS && self->step == STEP_DIGESTS && take_digests(self, from, response)))
        self->visit.awaited &= ~paxos_mask(from);
    else
        self->visit.peers &= ~paxos_mask(from);
    self->due_ns = 0;
}

void scrub__message(struct replica *replica, uint16_t from, const void *data, size_t size)
{
    struct scrub *self = replica->host->scrub;
    struct scrub_message message;
    if (!scrub_message_read(data, size, &message)) {
        LOG_WARN("scrub", "group=%u node %u sent a malformed message", replica->group, from);
        return;
    }
    if (self == NULL || message.epoch != replica->epoch)
        return;
    if (message.type == SCRUB_COMPARE || message.type == SCRUB_CONSENT)
        scrub__queue(self, replica, from, &message);
    else if (replica == self->visit.replica && message.id == self->request.id &&
             (self->visit.awaited & self->visit.peers & paxos_mask(from)) != 0)
        take_response(self, from, &message);
}
