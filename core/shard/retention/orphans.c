/* Drops what removed lambdas have left in a shard. Shortly after the map has changed or a ledger was opened, the
 * leader:
 *
 * 1. gathers the IDs that the state machine could forget;
 * 2. marks those that belong to a lambda or a backfill in the map;
 * 3. proposes to forget the others, and searches again until none is left.
 *
 * Invariant: each ID is gathered once. A duplicate would stay unmarked, and a live lambda would lose its state. */
#include "core/shard/retention/orphans.h"

#include "core/base/audit.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_ledger.h"
#include "protocol/lambda/author.h"
#include "protocol/map/barrier.h"

#define DELAY_NS     (3 * NS_PER_S) /* lets the last runs of a removed lambda end */
#define COMMANDS_MAX 64u            /* of one search */

struct forget_command {
    struct wire_command command;
    struct wire_operation operation;
    uint64_t id;
};

struct candidate {
    uint64_t id;
    bool exists;
};

struct search {
    struct bytes candidates;
    bool incomplete;
};

static void gather(void *arg, uint64_t id)
{
    struct search *search = arg;
    const struct candidate candidate = {.id = id};
    search->incomplete |= bytes_append(&search->candidates, &candidate, sizeof(candidate)) != SLUICE_OK;
}

static int by_id(const void *left, const void *right)
{
    const struct candidate *a = left, *b = right;
    return (a->id > b->id) - (a->id < b->id);
}

static void mark(struct candidate *candidates, size_t count, uint64_t id)
{
    struct candidate *found = bsearch(&(struct candidate){.id = id}, candidates, count, sizeof(*candidates), by_id);
    if (found != NULL)
        found->exists = true;
}

static void mark_feeds(const struct map *map, const char *cursor, struct candidate *candidates, size_t count)
{
    for (size_t i = 0; i < map->shard_count; i++) {
        uint64_t feed = author_feed(cursor, map->shards[i].id, map->shards[i].epoch);
        mark(candidates, count, feed);
        mark(candidates, count, run_own_client(feed));
    }
}

static void mark_existing(const struct map *map, struct candidate *candidates, size_t count)
{
    char cursor[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    qsort(candidates, count, sizeof(*candidates), by_id);
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        map_lambda_cursor(lambda, NULL, cursor);
        mark_feeds(map, cursor, candidates, count);
        if (lambda->background.started_ns == 0 || lambda->background.cancelled)
            continue;
        map_lambda_cursor(lambda, &lambda->background, cursor);
        mark_feeds(map, cursor, candidates, count);
    }
}

static void propose(struct replica *replica, uint64_t id, uint64_t map_stamp)
{
    const struct forget_command command = {
        .command = {.version = 1, .kind = WIRE_COMMAND_FORGET, .operation_count = 1, .size = sizeof(command)},
        .operation = {.kind = WIRE_PUT,
                      .key_size = sizeof(id),
                      .size = sizeof(command.operation) + sizeof(id),
                      .if_version = map_stamp},
        .id = id,
    };
    (void)replica__queue_own(replica, &command, sizeof(command), ENTRY_COMMAND); /* the next search checks */
    replica->host->next_tick_ns = 0;
}

/* True: the shard holds no orphans. */
static bool forget_orphans(struct replica *replica, const struct map *map)
{
    struct search search = {0};
    const uint64_t stamp = run_map_stamp(map_stamp_generation(map), map->epoch);
    machine_each_forgettable(replica->machine, stamp, replica->host->clock.last, gather, &search);
    struct candidate *candidates = (void *)search.candidates.data;
    size_t count = search.candidates.size / sizeof(*candidates), proposed = 0;
    if (count > 0)
        mark_existing(map, candidates, count);
    for (size_t i = 0; i < count && proposed < COMMANDS_MAX; i++) {
        AUDIT(i + 1 == count || candidates[i].id < candidates[i + 1].id);
        if (candidates[i].exists)
            continue;
        propose(replica, candidates[i].id, stamp);
        proposed++;
    }
    bytes_free(&search.candidates);
    return proposed == 0 && !search.incomplete;
}

static void look(struct replica *replica, uint64_t now)
{
    struct orphans *self = &replica->orphans;
    const struct host_env *env = &replica->host->env;
    const struct map *map = replica->leading && env->map != NULL ? env->map(env->arg) : NULL;
    /* After a crash, a node can replay a map that is older than the feeds without a ledger, and lacks their lambdas. */
    if (map == NULL || barrier_holds(map)) {
        *self = (struct orphans){0};
        return;
    }
    const uint64_t opened = machine_ledgers_opened(replica->machine);
    if (self->due_ns == 0 && (self->map_epoch != map->epoch || self->opened != opened))
        self->due_ns = now + DELAY_NS;
    if (self->due_ns == 0 || now < self->due_ns || !replica__takes_writes(replica))
        return;
    *self = (struct orphans){
        .map_epoch = map->epoch, .opened = opened, .due_ns = forget_orphans(replica, map) ? 0 : now + DELAY_NS};
}

void orphans_collect(struct host *host)
{
    const uint64_t now = host__now(host);
    for (struct replica *replica = host->replicas; replica != NULL; replica = replica->next)
        if (replica->machine != NULL)
            look(replica, now);
}
