/* The state of this folder, its messages, and its use of the disk. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/bodies/bodies__.h"
#include "core/shard/common/common__.h"

struct bodies *bodies__of(struct replica *self)
{
    if (self->bodies == NULL)
        self->bodies = calloc(1, sizeof(*self->bodies));
    host__busy(self);
    return self->bodies;
}

/* Every body that waits here counts toward the memory for waiting requests. */
static void audit(const struct replica *self)
{
    refer__audit(self);
    ASSERT(stage__audit(self) + defer__audit(self) + ahead__audit(self) <= self->load_bytes);
}

void bodies__pump(struct replica *self)
{
    refer__pump(self);
    stage__pump(self);
    defer__pump(self);
    ahead__pump(self);
    if (audit_enabled)
        audit(self);
}

bool bodies__busy(const struct replica *self)
{
    const struct bodies *bodies = self->bodies;
    return bodies->staged != NULL || bodies->spent != NULL || bodies->ahead != NULL || bodies->deferred != NULL;
}

uint64_t bodies__next_ns(const struct replica *self)
{
    const uint64_t staged = stage__next_ns(self), deferred = defer__next_ns(self), ahead = ahead__next_ns(self);
    return MIN(staged, MIN(deferred, ahead));
}

void bodies__destroy(struct replica *self)
{
    stage__destroy(self);
    refer__destroy(self);
    defer__destroy(self);
    ahead__destroy(self);
    free(self->bodies);
    self->bodies = NULL;
}

/* ---- Messages ---- */

void bodies__send(struct replica *self, uint16_t node, const struct peer_body *message, struct buf *body)
{
    struct peer_header header = {.kind = PEER_BODY, .group = self->group};
    struct slice parts[3] = {[1] = {message, sizeof(*message)}};
    peers__send_stream(self->host, node, PEER_STREAM_BODIES(self->group), &header, parts, 2, body);
}

void bodies__tell(struct replica *self, uint16_t node, enum peer_body_type type, uint64_t number)
{
    const struct peer_body message = {
        .type = type, .epoch = self->epoch, .ballot = self->paxos.ballot, .number = number};
    bodies__send(self, node, &message, NULL);
}

static void from_follower(struct replica *self, uint16_t from, const struct peer_body *message)
{
    if (message->type == PEER_BODY_ASK)
        bodies__tell(self, from, PEER_BODY_PASSED, message->number);
    else if (message->type == PEER_BODY_MISSING)
        refer__missed(self, from, message->number);
    else if (message->type == PEER_BODY_HELD || message->type == PEER_BODY_DECLINED)
        stage__answered(self, from, message);
}

void bodies__message(struct replica *self, uint16_t from, const uint8_t *data, size_t size, struct buf *payload)
{
    struct peer_body message;
    struct buf *body = NULL;
    const enum sluice_status status = peer_body_read(data, size, payload, &message, &body);
    if (status != SLUICE_OK) {
        LOG_WARN("shard", "group=%u node %u sent a message about a large write that was dropped: %s", self->group, from,
                 sluice_status_text(status));
        return;
    }
    const bool current = message.epoch == self->epoch && message.ballot == self->paxos.ballot;
    if (current && self->paxos.role == PAXOS_LEADER && bodies__of(self) != NULL) {
        from_follower(self, from, &message);
    } else if (current && from == paxos_ballot_node(message.ballot) && bodies__of(self) != NULL) {
        ahead__heard(self, &message, body);
    } else if (message.type == PEER_BODY_AHEAD) {
        message.type = PEER_BODY_DECLINED;
        bodies__send(self, from, &message, NULL);
    }
    buf_unref(body);
}

/* ---- The disk ---- */

void *bodies__write(struct replica *self, struct buf *body)
{
    const struct host_env *env = &self->host->env;
    if (self->memory_only || env->write_ahead == NULL || !disk__has_spare(self, body->size))
        return NULL;
    return env->write_ahead(env->arg, body);
}

bool bodies__written(const struct replica *self, void *ticket)
{
    return ticket == NULL || self->host->env.written_ahead(self->host->env.arg, ticket);
}

void bodies__release(const struct replica *self, void *ticket)
{
    if (ticket != NULL)
        self->host->env.release_ahead(self->host->env.arg, ticket);
}
