/* How a pool's lateness gets into its shards' logs: the leader puts it there when the cluster map says another one than
 * the log does. What is written before that is judged by the one before; every replica does alike.
 *
 * The reports of the pool's sources stay in memory. The leader logs how far all of them have got when a reader needs
 * that, or else within a second if that has not passed the shard's last write. */
#include "core/shard/write/lateness.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_timing.h"
#include "protocol/map/shared_pools.h"
#include "protocol/map/timing.h"

#define UNHURRIED_NS (1 * NS_PER_S)

struct report {
    uint64_t source, until;
};

/* The host's keys, or a shared pool's. */
struct scope {
    char *prefix;        /* "" for the host */
    struct scope *owner; /* whose policy applies: this one, or one around it */
    uint64_t lateness;
    struct report *reports; /* of an owner: one for each source */
    size_t report_count;
    /* Where this replica leads: what its log says at its end. */
    struct said {
        bool known; /* it has a timing for this prefix */
        uint64_t lateness, floor;
        uint64_t hurried_floor; /* of the last entry that did not wait for another's sync */
        uint64_t unhurried_ns;  /* monotonic: the next one that does may be queued from then on */
    } said;
};

struct lateness {
    size_t host_size; /* of the host's prefix */
    size_t count;
    struct scope scopes[];
};

static struct slice prefix_of(const struct scope *scope)
{
    return (struct slice){scope->prefix, strlen(scope->prefix)};
}

static struct scope *find(struct lateness *self, const char *prefix, size_t size)
{
    for (size_t i = 0; self != NULL && i < self->count; i++)
        if (strlen(self->scopes[i].prefix) == size && memcmp(self->scopes[i].prefix, prefix, size) == 0)
            return &self->scopes[i];
    return NULL;
}

/* --- The log --- */

/* `floor` 0: the command sets the lateness. */
static bool say(struct replica *self, const struct scope *scope, uint64_t floor)
{
    struct {
        struct wire_command command;
        struct wire_operation operation;
        [[gnu::nonstring]] char key[8]; /* an operation has one */
        char prefix[SHARED_PREFIX_BYTES_MAX + 8];
    } entry = {.key = "lateness"};
    const uint32_t size = (uint32_t)strlen(scope->prefix);
    entry.operation = (struct wire_operation){.kind = WIRE_PUT,
                                              .flags = floor != 0 ? WIRE_OBJECT_TIME : 0,
                                              .key_size = sizeof(entry.key),
                                              .value_size = size,
                                              .size = (uint32_t)wire_operation_bytes(sizeof(entry.key), 0, size),
                                              .if_version = scope->lateness,
                                              .object_time = floor};
    entry.command = (struct wire_command){.version = 1,
                                          .kind = WIRE_COMMAND_LATENESS,
                                          .operation_count = 1,
                                          .size = (uint32_t)sizeof(entry.command) + entry.operation.size};
    memcpy(entry.prefix, scope->prefix, size);
    return replica__queue_own(self, &entry, entry.command.size, ENTRY_COMMAND);
}

/* A shared pool that has never had a lateness of its own needs no entries. */
static void say_latenesses(struct replica *self)
{
    for (size_t i = 0; self->leading && self->lateness != NULL && i < self->lateness->count; i++) {
        struct scope *scope = &self->lateness->scopes[i];
        const bool differs = scope->said.known ? scope->said.lateness != scope->lateness : scope->owner == scope;
        if (differs && say(self, scope, 0)) { /* else the next map, or the next leader, says it */
            scope->said.known = true;
            scope->said.lateness = scope->lateness;
        }
    }
}

static void recall(struct replica *self, struct scope *scope)
{
    struct wire_passed logged;
    scope->said = (struct said){0};
    if (machine_timing(self->machine, prefix_of(scope), &logged))
        scope->said = (struct said){true, logged.lateness, logged.floor, logged.floor, 0};
}

void lateness__leads(struct replica *self)
{
    for (size_t i = 0; self->machine != NULL && self->lateness != NULL && i < self->lateness->count; i++)
        recall(self, &self->lateness->scopes[i]);
    say_latenesses(self);
}

/* All sources have passed the event times below this. */
static uint64_t reported_floor(const struct scope *scope)
{
    uint64_t until = scope->owner->report_count > 0 ? UINT64_MAX : 0;
    for (size_t i = 0; i < scope->owner->report_count; i++)
        until = MIN(until, scope->owner->reports[i].until);
    return until == 0 ? 0 : until + 1;
}

/* True: an entry that makes the event time final is on its way. */
static bool hurry(struct replica *self, struct scope *scope, uint64_t object_time)
{
    const uint64_t floor = reported_floor(scope);
    struct wire_passed logged;
    if (!self->leading || !scope->said.known || object_time >= floor)
        return false;
    (void)machine_timing(self->machine, prefix_of(scope), &logged);
    if (object_time < logged.floor)
        return false;
    if (object_time >= scope->said.hurried_floor && replica__takes_writes(self) && say(self, scope, floor))
        scope->said.floor = scope->said.hurried_floor = floor;
    return object_time < scope->said.hurried_floor;
}

static void follow_writes(struct replica *self, struct scope *scope)
{
    const uint64_t floor = reported_floor(scope), now_ns = host__turn(self->host);
    if (self->leading && scope->said.known && floor > scope->said.floor &&
        machine_written(self->machine) >= scope->said.floor && machine_written(self->machine) != 0 &&
        now_ns >= scope->said.unhurried_ns && replica__takes_writes(self) && say(self, scope, floor)) {
        replica__defer_last(self, UNHURRIED_NS);
        scope->said.floor = floor;
        scope->said.unhurried_ns = now_ns + UNHURRIED_NS;
    }
}

/* --- The map --- */

void lateness__free(struct lateness *self)
{
    for (size_t i = 0; self != NULL && i < self->count; i++) {
        free(self->scopes[i].prefix);
        free(self->scopes[i].reports);
    }
    free(self);
}

static bool take_sources(struct scope *self, const json_t *sources, const struct scope *former)
{
    if (sources == NULL)
        return true;
    self->reports = calloc(json_array_size(sources), sizeof(*self->reports));
    for (; self->reports != NULL && self->report_count < json_array_size(sources); self->report_count++) {
        struct report *report = &self->reports[self->report_count];
        report->source = progress_source_id(json_string_value(json_array_get(sources, self->report_count)));
        for (size_t i = 0; former != NULL && i < former->report_count; i++)
            report->until = former->reports[i].source == report->source ? former->reports[i].until : report->until;
    }
    return self->reports != NULL;
}

static bool add_scope(struct lateness *self, struct replica *replica, const struct map_pool *pool, const char *prefix)
{
    const struct map_timing timing = map_folder_timing(pool, prefix);
    const struct scope *former = find(replica->lateness, prefix, strlen(prefix));
    struct scope *scope = &self->scopes[self->count];
    *scope = (struct scope){.prefix = strdup(prefix), .lateness = timing.lateness_ns};
    if (scope->prefix == NULL)
        return false;
    self->count++;
    scope->owner = timing.prefix == pool->prefix ? self->scopes : find(self, timing.prefix, strlen(timing.prefix));
    if (former != NULL)
        scope->said = former->said;
    else
        recall(replica, scope);
    return scope->owner != scope || take_sources(scope, timing.sources, former);
}

void host_group_lateness(struct host *self, uint32_t group, const struct map_pool *pool)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL || replica->machine == NULL)
        return;
    struct lateness *fresh = calloc(1, sizeof(*fresh) + (pool->shared_count + 1) * sizeof(fresh->scopes[0]));
    bool good = fresh != NULL && add_scope(fresh, replica, pool, "");
    for (size_t i = 0; good && i < pool->shared_count; i++)
        good = add_scope(fresh, replica, pool, pool->shared[i].prefix);
    if (!good) {
        lateness__free(fresh);
        return;
    }
    fresh->host_size = strlen(pool->prefix);
    lateness__free(replica->lateness);
    replica->lateness = fresh;
    say_latenesses(replica);
}

/* --- Requests --- */

bool lateness__pass(struct replica *self, struct slice key, bool is_prefix, uint64_t object_time)
{
    struct scope *innermost = NULL;
    bool pending = false;
    for (size_t i = 0; self->lateness != NULL && i < self->lateness->count; i++) {
        struct scope *scope = &self->lateness->scopes[i];
        const size_t size = strlen(scope->prefix);
        if (i == 0 || (scope->said.known && text_prefix_holds(scope->prefix, size, key.data, key.size)))
            innermost = scope;
        else if (is_prefix && size >= key.size && memcmp(scope->prefix, key.data, key.size) == 0)
            pending |= hurry(self, scope, object_time);
    }
    return (innermost != NULL && hurry(self, innermost, object_time)) || pending;
}

/* A source's clock may be ahead, but no write that lacks an event time may become late. */
static void take_report(struct replica *self, struct scope *owner, const struct wire_progress *request)
{
    for (size_t i = 0; i < owner->report_count; i++)
        if (owner->reports[i].source == request->source) {
            const uint64_t now = hlc_now(&self->host->clock, host__turn_wall(self->host));
            owner->reports[i].until = MAX(owner->reports[i].until, MIN(request->until, now));
        }
}

void lateness__serve(struct replica *self, void *link, const struct wire_header *header, const uint8_t *body)
{
    struct wire_progress request;
    if (header->body_size < sizeof(request)) {
        serve__text(self->host, link, header, SLUICE_INVALID, "a request for progress is too short");
        return;
    }
    memcpy(&request, body, sizeof(request));
    const size_t size = header->body_size - sizeof(request);
    const bool of_host = self->lateness != NULL && size == self->lateness->host_size;
    struct scope *owner = find(self->lateness, (const char *)body + sizeof(request), of_host ? 0 : size);
    if (self->paxos.role != PAXOS_LEADER) {
        serve__elsewhere(self, link, header->request_id);
        return;
    }
    if (owner == NULL || owner->owner != owner) {
        serve__text(self->host, link, header, SLUICE_CONFLICT, "the pool's policy has just changed; try again");
        return;
    }
    struct {
        struct wire_passed passed;
        uint64_t reported[TIMING_SOURCES_MAX];
    } reply = {.passed.floor = UINT64_MAX};
    take_report(self, owner, &request);
    for (struct scope *scope = owner; scope < self->lateness->scopes + self->lateness->count; scope++) {
        struct wire_passed logged;
        if (scope->owner != owner || (scope != owner && !scope->said.known))
            continue;
        if (request.wanted != 0)
            (void)hurry(self, scope, request.wanted);
        follow_writes(self, scope);
        if (!machine_timing(self->machine, prefix_of(scope), &logged) || logged.lateness == 0)
            logged = (struct wire_passed){.lateness = UINT64_MAX};
        reply.passed = (struct wire_passed){MAX(reply.passed.lateness, logged.lateness),
                                            MIN(reply.passed.floor, logged.floor), MAX(reply.passed.time, logged.time)};
    }
    for (size_t i = 0; i < owner->report_count; i++)
        reply.reported[i] = owner->reports[i].until;
    host_reply(self->host, link, header, SLUICE_OK, 0, &reply,
               sizeof(reply.passed) + owner->report_count * sizeof(reply.reported[0]));
}
