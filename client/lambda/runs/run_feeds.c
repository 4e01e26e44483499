/* A feed's past as its shards report it, and the commands that concern a whole feed. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lambda/lambda__.h"
#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/refusals.h"

#define PRUNE_PAUSE_NS (250 * NS_PER_MS)

static void past_clear(struct run_past *self)
{
    free(self->targets);
    free(self->earlier);
    bytes_free(&self->checkpoint);
    bytes_free(&self->written);
    self->targets = NULL;
    self->earlier = NULL;
    self->target_count = self->earlier_count = 0;
}

void run_feeds__drop(struct sluice_client *client)
{
    struct run_past *past = client->run_pasts;
    HASH_CLEAR(hh, client->run_pasts);
    while (past != NULL) {
        struct run_past *next = past->hh.next;
        past_clear(past);
        free(past);
        past = next;
    }
}

static struct run_past *past_find(const struct sluice_client *client, uint64_t id)
{
    struct run_past *past = NULL;
    HASH_FIND(hh, client->run_pasts, &id, sizeof(id), past);
    return past;
}

enum sluice_status run_past__of(struct sluice_client *client, const struct run_feed *feed, struct run_past **out)
{
    struct run_past *self = past_find(client, feed->id);
    if (self == NULL) {
        self = calloc(1, sizeof(*self));
        if (self == NULL)
            return SLUICE_MEMORY;
        self->id = feed->id;
        HASH_ADD(hh, client->run_pasts, id, sizeof(self->id), self);
    }
    if (feed->generation < self->generation)
        return SLUICE_EPOCH_LOST;
    if (feed->generation > self->generation)
        past_clear(self);
    self->generation = feed->generation;
    *out = self;
    return self->target_count > 0 || run_past__add_target(self, feed->shard, false) != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

struct run_target *run_past__target(const struct run_past *self, uint32_t shard)
{
    for (size_t i = 0; i < self->target_count; i++)
        if (self->targets[i].shard == shard)
            return &self->targets[i];
    return NULL;
}

struct run_target *run_past__add_target(struct run_past *self, uint32_t shard, bool fenced)
{
    struct run_target *target = run_past__target(self, shard);
    if (target != NULL)
        return target;
    struct run_target *grown = realloc(self->targets, (self->target_count + 1) * sizeof(*grown));
    if (grown == NULL)
        return NULL;
    self->targets = grown;
    grown[self->target_count] = (struct run_target){.shard = shard, .fenced = fenced};
    return &grown[self->target_count++];
}

static int earlier_order(const void *left, const void *right)
{
    const struct run_earlier *a = left, *b = right;
    if (a->event != b->event)
        return a->event < b->event ? -1 : 1;
    return (a->outbox < b->outbox) - (a->outbox > b->outbox);
}

enum sluice_status run_past__learn(struct run_past *self, uint32_t shard, const uint8_t *body, size_t size)
{
    struct wire_fenced head;
    if (run_past__target(self, shard)->fenced)
        return SLUICE_OK;
    if (size < sizeof(head))
        return SLUICE_INTERNAL;
    memcpy(&head, body, sizeof(head));
    size_t targets_at = sizeof(head) + (size_t)head.commit_count * sizeof(struct wire_commit);
    const size_t checkpoint_at = targets_at + (size_t)head.target_count * sizeof(uint32_t);
    if (size < checkpoint_at)
        return SLUICE_INTERNAL;
    if (size > checkpoint_at && self->checkpoint.size == 0 &&
        bytes_append(&self->checkpoint, body + checkpoint_at, size - checkpoint_at) != SLUICE_OK)
        return SLUICE_MEMORY;
    for (size_t at = targets_at; at < checkpoint_at; at += sizeof(uint32_t)) {
        uint32_t other;
        memcpy(&other, body + at, sizeof(other));
        if (run_past__add_target(self, other, false) == NULL)
            return SLUICE_MEMORY;
    }
    struct run_earlier *grown = realloc(self->earlier, (self->earlier_count + head.commit_count + 1) * sizeof(*grown));
    if (grown == NULL)
        return SLUICE_MEMORY;
    self->earlier = grown;
    struct run_target *target = run_past__target(self, shard);
    for (size_t at = sizeof(head); at < targets_at; at += sizeof(struct wire_commit)) {
        struct wire_commit commit;
        memcpy(&commit, body + at, sizeof(commit));
        grown[self->earlier_count++] =
            (struct run_earlier){.event = commit.event, .outbox = commit.outbox, .shard = shard};
        if (commit.outbox != 0 && commit.outbox != REFUSALS_REPLACED && run_event_revision(commit.event) > target->held)
            target->held = run_event_revision(commit.event);
    }
    qsort(grown, self->earlier_count, sizeof(*grown), earlier_order);
    if (target == self->targets)
        self->cursor = head.cursor;
    if (head.covered > self->covered)
        self->covered = head.covered;
    target->fenced = true;
    return SLUICE_OK;
}

const struct run_earlier *run_past__find(const struct run_past *self, uint64_t event)
{
    size_t low = 0, high = self->earlier_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (self->earlier[middle].event < event)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == self->earlier_count || self->earlier[low].event != event)
        return NULL;
    const struct run_earlier *first = &self->earlier[low], *end = self->earlier + self->earlier_count;
    if (first->outbox != REFUSALS_REPLACED)
        return first;
    for (const struct run_earlier *other = first + 1; other < end && other->event == event; other++)
        if (other->shard == first->shard)
            return other;
    return first;
}

struct wire_command *run_feed__command(const struct run_feed *feed, enum wire_command_kind kind, uint32_t flags,
                                       uint64_t number)
{
    const struct wire_run run = {
        .flags = flags, .feed = feed->id, .generation = feed->generation, .settled = feed->settled};
    const struct run_head head = run_head__make(run, feed->map_stamp, false, (struct run_link){0});
    struct wire_command *plain = write__command(kind, feed->name, strlen(feed->name), number);
    if (plain == NULL || feed->generation == 0)
        return plain;
    struct wire_command *command = malloc(plain->size + head.run.size);
    if (command != NULL) {
        *command = *plain;
        command->version = RUN_COMMAND_VERSION;
        command->size += head.run.size;
        memcpy(command + 1, &head, head.run.size);
        memcpy((uint8_t *)(command + 1) + head.run.size, plain + 1, plain->size - sizeof(*plain));
    }
    free(plain);
    return command;
}

/* ---- One request, one reply ---- */

/* How the commands of one cursor are sent. */
struct sending {
    struct sluice_client *client;
    uint32_t timeout_ms, flags;
};

/* Takes the command, which is NULL if there was no memory. */
static void send_command(const struct sending *how, struct wire_command *command, uint32_t shard, sluice_done done,
                         void *arg)
{
    struct sluice_client *client = how->client;
    const struct sluice_call call = {.timeout_ms = how->timeout_ms, .admin = true};
    struct single_job *self = job__single(client, &call, done, arg);
    if (self == NULL) {
        free(command);
        return;
    }
    self->owned = command;
    if (self->owned == NULL) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    job__ask(&self->job, &self->ask, WIRE_WRITE, job__pass_reply);
    write__ask(&self->ask, self->owned, shard);
    self->ask.flags |= how->flags;
    ask__start(&self->ask);
}

static size_t finished_bytes(const struct run_feed *feed)
{
    return feed->progress == NULL ? 0 : feed->progress->finished_count * sizeof(uint64_t);
}

/* Gives a fence or a cursor its list. NULL: no memory. */
static struct wire_command *with_value(struct wire_command *bare, const void *value, size_t size)
{
    const uint32_t padded = (uint32_t)wire_pad(size);
    if (bare == NULL || size == 0)
        return bare;
    struct wire_command *command = realloc(bare, bare->size + padded);
    if (command == NULL) {
        free(bare);
        return NULL;
    }
    struct wire_operation *operation = (void *)((uint8_t *)command + wire_command_head_size(command));
    memcpy(memset((uint8_t *)command + command->size, 0, padded), value, size);
    operation->value_size = (uint32_t)size;
    operation->size += padded;
    command->size += padded;
    return command;
}

/* A fence whose value lists the finished events beyond the cursor. */
static struct wire_command *release_command(const struct run_feed *feed)
{
    struct wire_command *fence = run_feed__command(feed, WIRE_COMMAND_FENCE, 0, 0);
    return feed->progress == NULL ? fence : with_value(fence, feed->progress->finished, finished_bytes(feed));
}

/* If a release is lost, the feed's next commit or release in that shard makes up for it. */
static void release(const struct sending *how, const struct run_feed *feed, struct run_past *past)
{
    for (size_t i = 0; i < past->target_count; i++) {
        struct run_target *target = &past->targets[i];
        if (target->held == 0)
            continue;
        if (target->held <= feed->settled)
            target->held = 0;
        if (target->shard != feed->shard || finished_bytes(feed) > 0) /* otherwise the cursor does it */
            send_command(how, release_command(feed), target->shard, job__nothing, NULL);
    }
    if (past->earlier_count > 0 && run_event_revision(past->earlier[past->earlier_count - 1].event) <= feed->settled) {
        free(past->earlier);
        past->earlier = NULL;
        past->earlier_count = 0;
    }
}

void run_past__note_write(struct sluice_client *client, uint64_t feed, uint32_t shard, const struct lambda_write *write)
{
    struct run_past *past = past_find(client, feed);
    if (past == NULL || past->ahead == 0)
        return;
    if (shard == 0) {
        const struct route *route =
            client->map == NULL || write->trigger ? NULL : route__of_key(client, write->key, write->key_size);
        if (route == NULL)
            return;
        shard = route->id;
    }
    for (size_t at = 0; at < past->written.size; at += sizeof(shard))
        if (memcmp(past->written.data + at, &shard, sizeof(shard)) == 0)
            return;
    (void)!bytes_append(&past->written, &shard, sizeof(shard)); /* otherwise the next write does it */
}

static struct wire_command *checkpoint_command(struct run_feed feed, uint32_t flags)
{
    char name[RUN_CHECKPOINT_NAME_BYTES];
    run_checkpoint_name(feed.id, name);
    feed.name = name;
    return with_value(run_feed__command(&feed, WIRE_COMMAND_CURSOR, flags, feed.progress->checkpoint),
                      feed.progress->lags, feed.progress->lag_count * sizeof(struct run_lag));
}

struct pruning {
    struct sending how;
    struct wire_command *command;
};

/* The targets get a checkpoint only once every later generation will find it in the feed's shard. */
static void prune_targets(void *arg, const struct sluice_answer *answer)
{
    struct pruning *self = arg;
    struct run_past *past = answer->status != SLUICE_OK || self->command == NULL
                                ? NULL
                                : past_find(self->how.client, wire_run_of(self->command)->feed);
    while (past != NULL && past->written.size > 0) {
        uint32_t shard;
        past->written.size -= sizeof(shard);
        memcpy(&shard, past->written.data + past->written.size, sizeof(shard));
        struct wire_command *copy = malloc(self->command->size);
        if (copy != NULL)
            send_command(&self->how, memcpy(copy, self->command, self->command->size), shard, job__nothing, NULL);
    }
    free(self->command);
    free(self);
}

static void send_checkpoint(const struct sending *how, const struct run_feed *feed)
{
    struct run_past *past = NULL;
    if (run_past__of(how->client, feed, &past) != SLUICE_OK)
        return;
    const uint64_t now = clock_monotonic_ns();
    struct pruning *pruning = past->written.size > 0 && now >= past->prune_at_ns ? malloc(sizeof(*pruning)) : NULL;
    past->ahead = feed->progress->checkpoint;
    if (pruning != NULL) {
        *pruning = (struct pruning){*how, checkpoint_command(*feed, WIRE_RUN_PRUNES)};
        past->prune_at_ns = now + PRUNE_PAUSE_NS;
    }
    send_command(how, checkpoint_command(*feed, 0), feed->shard, pruning != NULL ? prune_targets : job__nothing,
                 pruning);
}

void run__cursor(struct sluice_client *client, const struct sluice_call *call, const struct run_request *request,
                 sluice_done done, void *arg)
{
    const struct sending how = {client, call->timeout_ms, request->unhurried ? WIRE_FLAG_UNHURRIED : 0};
    const struct run_feed *feed = &request->cursor;
    struct run_past *past = past_find(client, feed->id);
    if (past != NULL && past->generation == feed->generation)
        release(&how, feed, past);
    if (feed->progress != NULL && feed->progress->checkpoint > feed->settled)
        send_checkpoint(&how, feed);
    else if (past != NULL && past->ahead <= feed->settled)
        past->ahead = 0;
    send_command(&how, run_feed__command(feed, WIRE_COMMAND_CURSOR, 0, feed->settled), feed->shard, done, arg);
}

void run_outbox__ask(struct ask *ask, uint32_t shard, const uint64_t *wanted, size_t count)
{
    ask->target = ASK_SHARD;
    ask->shard = shard;
    ask->flags |= WIRE_FLAG_ADMIN;
    ask->body = wanted;
    ask->body_size = count * sizeof(*wanted);
    ask__start(ask);
}

void sluice__run_state_pool(struct sluice_client *client, const struct sluice_call *call, sluice_done done, void *arg)
{
    const struct map *map = client->map;
    const struct map_pool *pool = map == NULL ? NULL : map_pool_find(map, RUN_STATE_POOL, strlen(RUN_STATE_POOL));
    const struct map_pool *root = map == NULL ? NULL : map_pool_find(map, "", 0);
    struct sluice_call admin = *call;
    char policy[256];
    admin.admin = true;
    if (root == NULL || (pool != NULL && pool->state == MAP_POOL_LIVE)) {
        struct job *job = job__create(client, sizeof(*job), call, done, arg, NULL);
        if (job != NULL && root == NULL)
            job__refuse(job, SLUICE_UNAVAILABLE, "no map yet");
        else if (job != NULL)
            job__later(job, job__succeed);
        return;
    }
    snprintf(policy, sizeof(policy),
             "{\"kind\":\"persistent\",\"shards\":%u,\"replicas\":%u,\"affinity\":\"%s\",\"retention\":{\"count\":1}}",
             RUN_STATE_SHARDS, root->replicas, RUN_STATE_AFFINITY);
    sluice_pool_put(client, &admin, RUN_STATE_POOL, policy, done, arg);
}
