/* Committing a run. The commit is the run's first write, or a command of its own; either carries the remaining writes
 * as an outbox. Before that, a feed fences its own shard and records there each shard in which it commits. For an event
 * that an earlier generation may have run, it also fences all recorded shards and looks at what they hold. */
#include <stdlib.h>
#include <sys/param.h>

#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/outbox.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/lambda/refusals.h"

/* A larger outbox goes to a disk if it can. In memory it could take the budget that its own writes need. */
#define VOLATILE_OUTBOX_BYTES_MAX (8u << 20)

/* ---- The commit ---- */

/* Outlives the job if the client is closed during a write. */
struct waiter {
    struct commit_job *job;
    bool with_first;
};

struct commit_job {
    struct job job;
    struct run_commit *commit;
    struct ask ask;
    struct wire_command *fence;
    uint32_t added;        /* the target that `fence` records; 0: none */
    uint64_t revision;     /* of the outbox that is being read */
    struct waiter *waiter; /* for the write that is under way; NULL: none */
};

static void advance(struct job *job);

static void commit_deinit(struct job *job)
{
    struct commit_job *self = (struct commit_job *)job;
    ask__cancel(&self->ask);
    free(self->fence);
    if (self->waiter != NULL)
        self->waiter->job = NULL;
}

static void finish(struct commit_job *self, enum sluice_status status)
{
    job__finish(&self->job, status, sluice_status_text(status));
}

static struct sluice_call call_of(const struct commit_job *self)
{
    return (struct sluice_call){
        .timeout_ms = (uint32_t)(job__left_ns(&self->job) / NS_PER_MS) + 1, .after_ns = self->job.after, .admin = true};
}

/* A shard's number is never used again, so one that the map has passed and does not list is gone for good. */
static bool removed(const struct sluice_client *client, uint32_t shard)
{
    return shard < client->map->next_shard && map_shard_find(client->map, shard) == NULL;
}

static void fenced(struct ask *ask, const struct reply *reply)
{
    struct commit_job *self = ask->owner;
    struct run_past *past = NULL;
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
        return;
    }
    enum sluice_status status = run_past__of(self->job.client, &self->commit->feed, &past);
    if (status == SLUICE_OK)
        status = run_past__learn(past, ask->shard, reply->body, reply->body_size);
    /* A target that no earlier generation has recorded holds none of their commits. */
    if (status == SLUICE_OK && self->added != 0 && run_past__add_target(past, self->added, true) == NULL)
        status = SLUICE_MEMORY;
    if (status == SLUICE_OK)
        advance(&self->job);
    else
        finish(self, status);
}

static void fence(struct commit_job *self, const struct run_target *target, uint32_t added)
{
    free(self->fence);
    self->added = added;
    self->fence =
        run_feed__command(&self->commit->feed, WIRE_COMMAND_FENCE, target->fenced ? 0 : WIRE_RUN_LISTS, added);
    if (self->fence == NULL) {
        finish(self, SLUICE_MEMORY);
        return;
    }
    job__ask(&self->job, &self->ask, WIRE_WRITE, fenced);
    write__ask(&self->ask, self->fence, target->shard);
    ask__start(&self->ask);
}

static uint32_t common_shard(const struct sluice_client *client, const void *outbox, size_t size)
{
    struct lambda_write write;
    const struct route *common = NULL;
    for (size_t offset = 0; outbox_next(outbox, size, &offset, &write) == 1;) {
        const struct route *route = route__of_key(client, write.key, write.key_size);
        if (route == NULL || (common != NULL && route != common))
            return 0;
        common = route;
    }
    return common == NULL ? 0 : common->id;
}

static void last_step_done(void *arg, const struct sluice_answer *answer)
{
    struct commit_job *self = ((struct waiter *)arg)->job;
    free(arg);
    if (self == NULL)
        return;
    self->waiter = NULL;
    finish(self, answer->status);
}

static void store_record(struct commit_job *self)
{
    const struct sluice_call call = call_of(self);
    self->waiter = calloc(1, sizeof(*self->waiter));
    if (self->waiter == NULL) {
        finish(self, SLUICE_MEMORY);
        return;
    }
    self->waiter->job = self;
    run__write(self->job.client, &call, &self->commit->writes[0], last_step_done, self->waiter);
}

/* The run's writes follow those of runs that the caller may finish later, as after a change of the order. */
static void finish_in_order(struct commit_job *self, uint32_t shard)
{
    const struct sluice_call call = call_of(self);
    self->waiter = calloc(1, sizeof(*self->waiter));
    if (self->waiter == NULL) {
        finish(self, SLUICE_MEMORY);
        return;
    }
    self->waiter->job = self;
    sluice__run_finish(self->job.client, &call, &(struct run_writer){.shard = shard, .revision = self->revision},
                       last_step_done, self->waiter);
}

static void outbox_read(struct ask *ask, const struct reply *reply)
{
    struct commit_job *self = ask->owner;
    struct run_commit *commit = self->commit;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_NOT_FOUND) {
        job__fail_reply(&self->job, reply);
        return;
    }
    if (reply->status == SLUICE_OK) {
        commit->outbox = malloc(reply->body_size + 1);
        if (commit->outbox == NULL) {
            finish(self, SLUICE_MEMORY);
            return;
        }
        memcpy(commit->outbox, reply->body, reply->body_size);
        commit->outbox_size = reply->body_size;
        commit->outbox_shard = common_shard(self->job.client, commit->outbox, commit->outbox_size);
    }
    commit->preceded = true;
    const struct run_earlier_writes earlier =
        commit->outbox != NULL ? outbox_earlier(commit->outbox, commit->outbox_size) : (struct run_earlier_writes){0};
    if (earlier.count > 0 && earlier.event != commit->adopted)
        finish_in_order(self, ask->shard);
    else
        finish(self, SLUICE_OK);
}

/* True: the job waits for a reply, or is over. */
static bool looks_back(struct commit_job *self, const struct run_past *past)
{
    struct run_commit *commit = self->commit;
    for (size_t i = 0; i < past->target_count; i++) {
        if (!past->targets[i].fenced && !removed(self->job.client, past->targets[i].shard)) {
            fence(self, &past->targets[i], 0);
            return true;
        }
    }
    uint64_t last = past->earlier_count == 0 ? 0 : past->earlier[past->earlier_count - 1].event;
    last = last > past->covered ? last : past->covered;
    const struct run_checkpoint checkpoint = run_checkpoint_read(past->checkpoint.data, past->checkpoint.size);
    const uint64_t revision = run_event_revision(commit->event);
    const bool finished = revision <= past->cursor ||
                          run_checkpoint_covers_tag(checkpoint, revision, run_stamp_tag(commit->feed.map_stamp));
    commit->fresh = MAX(last + 1, run_event(MAX(past->cursor, checkpoint.revision) + 1, 0));
    /* Of all the runs up to the last batch, only that one can be unfinished. */
    commit->covered = commit->event <= past->covered ? past->covered : 0;
    const struct run_earlier *earlier = run_past__find(past, commit->covered != 0 ? commit->covered : commit->event);
    if (earlier == NULL && commit->covered == 0 && !finished)
        return false;
    /* An outbox can outlast the commit that has replaced it, but only once its event is finished. */
    if (earlier == NULL || earlier->outbox == 0 || earlier->outbox == REFUSALS_REPLACED ||
        (finished && commit->covered == 0) || run_event_revision(earlier->event) <= past->cursor ||
        removed(self->job.client, earlier->shard)) {
        commit->preceded = true;
        finish(self, SLUICE_OK);
        return true;
    }
    self->revision = earlier->outbox;
    job__ask(&self->job, &self->ask, WIRE_OUTBOX, outbox_read);
    run_outbox__ask(&self->ask, earlier->shard, &self->revision, 1);
    return true;
}

static bool is_persistent(const struct map *map, const struct lambda_write *write)
{
    const struct map_pool *pool = map_pool_of(map, write->key, write->key_size);
    return pool != NULL && pool->kind == MAP_POOL_PERSISTENT;
}

/* Can the first write be the commit? A volatile shard must not be the only one to know of a run whose event and other
 * writes would outlive it. A patch may leave no entry that could hold the outbox. */
static bool first_commits(const struct run_commit *commit, const struct map *map)
{
    if (commit->checks_first && !commit->first_sent)
        return true;
    if (commit->alone || commit->state_count > 0 || commit->first_sent || commit->writes[0].trigger ||
        commit->writes[0].codec != 0)
        return false;
    if (commit->write_count == 1 || is_persistent(map, &commit->writes[0]))
        return true;
    const struct map_shard *source = map_shard_find(map, commit->feed.shard);
    if (source == NULL || map->pools[source->pool].kind != MAP_POOL_PERSISTENT)
        return true;
    for (size_t i = 1; i < commit->write_count; i++)
        if (is_persistent(map, &commit->writes[i]))
            return false;
    return outbox_write(commit->writes + 1, commit->write_count - 1, NULL, NULL) <= VOLATILE_OUTBOX_BYTES_MAX;
}

/* A refused first write stays in the outbox: its refusal needs a commit, and a new leader must meet it too. */
static bool first_is_finished(const struct run_commit *commit)
{
    return commit->first_sent && !parked_keeps_refusal(commit->first_status, commit->writes[0].remove);
}

/* The run header with the checks, and with the writes that are left as its outbox. Heap; NULL without memory. */
static struct wire_run *header_make(const struct run_commit *commit, bool with_first)
{
    const size_t first = with_first || first_is_finished(commit);
    const uint8_t *evidence = with_first ? commit->writes[0].evidence : NULL;
    const struct lambda_write *writes = commit->writes + first;
    size_t count = commit->feed.generation == 0 ? 0 : commit->write_count - first;
    const size_t writes_size = outbox_write(writes, count, &commit->earlier, NULL);
    const size_t outbox_size =
        commit->unlisted != NULL ? outbox_add_unlisted(writes_size, commit->unlisted, NULL) : writes_size;
    const size_t checks = refusals_is_request(commit) ? 0 : commit->state_count;
    const struct wire_run fields = {.outbox_size = (uint32_t)outbox_size,
                                    .flags = WIRE_RUN_COMMITS | (commit->covers ? WIRE_RUN_COVERS : 0) |
                                             (with_first ? commit->writes[0].results << WIRE_RUN_RESULTS_SHIFT : 0),
                                    .check_count = (uint32_t)checks,
                                    .feed = commit->feed.id,
                                    .generation = commit->feed.generation,
                                    .settled = commit->feed.settled,
                                    .origin = commit->origin};
    const struct run_head head = run_head__make(fields, commit->feed.map_stamp, commit->oldest, commit->link);
    size_t size = head.run.size + evidence_size(evidence) + wire_pad(outbox_size);
    for (size_t i = 0; i < checks; i++)
        size += sizeof(struct wire_check) + wire_pad(commit->states[i].key_size);
    struct wire_run *run = calloc(1, size);
    if (run == NULL)
        return NULL;
    run_head__put(&head, evidence, run);
    uint8_t *at = (uint8_t *)run + run->size;
    run->size = (uint32_t)size;
    for (size_t i = 0; i < checks; i++) {
        const struct run_state *state = &commit->states[i];
        const struct wire_check check = {.version = state->version, .key_size = (uint32_t)state->key_size};
        memcpy(at, &check, sizeof(check));
        memcpy(at + sizeof(check), state->key, state->key_size);
        at += sizeof(check) + wire_pad(state->key_size);
    }
    if (outbox_size > 0)
        (void)outbox_write(writes, count, &commit->earlier, at);
    if (commit->unlisted != NULL)
        (void)outbox_add_unlisted(writes_size, commit->unlisted, at);
    return run;
}

static void first_written(struct commit_job *self, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK && !run_write_refused(answer->status)) {
        job__fail(&self->job, answer->status, answer->detail);
        return;
    }
    /* A linked write may have been refused only for its link. A commit of its own would go to another shard. */
    const bool is_linked = self->commit->link.client != 0;
    if (answer->status == SLUICE_CONFLICT ? is_linked || self->commit->checks_first
                                          : answer->status != SLUICE_OK && is_linked && self->commit->write_count > 1) {
        finish(self, SLUICE_CONFLICT);
        return;
    }
    if (self->commit->writes[0].made != NULL)
        *self->commit->writes[0].made = run_write_made(answer);
    self->commit->state_count = 0; /* any checks were this write's */
    self->commit->first_sent = true;
    self->commit->first_status = answer->status;
    /* A refusal may have come before the log, and then nothing is committed yet. */
    if (answer->status == SLUICE_OK)
        finish(self, SLUICE_OK);
    else
        advance(&self->job);
}

static void own_written(struct commit_job *self, const struct sluice_answer *answer)
{
    size_t next = 0;
    for (size_t i = 0; answer->status == SLUICE_OK && i < self->commit->state_count; i++)
        if (self->commit->states[i].changed)
            self->commit->states[i].version =
                next < answer->object_count ? answer->objects[next++].version : RUN_VERSION_UNKNOWN;
    job__finish(&self->job, answer->status, answer->detail);
}

static void refusals_committed(struct commit_job *self, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        store_record(self);
    else
        job__fail(&self->job, answer->status, answer->detail);
}

static void written(void *arg, const struct sluice_answer *answer)
{
    const struct waiter waiter = *(struct waiter *)arg;
    free(arg);
    if (waiter.job == NULL)
        return;
    waiter.job->waiter = NULL;
    if (refusals_is_request(waiter.job->commit))
        refusals_committed(waiter.job, answer);
    else
        (waiter.with_first ? first_written : own_written)(waiter.job, answer);
}

/* The changes of state, or a command that only commits. */
static void write_own(struct commit_job *self, struct write__identity *as)
{
    const struct run_commit *commit = self->commit;
    struct sluice_operation operations[RUN_CHECKS_MAX];
    struct sluice_write request = {.call = call_of(self), .operations = operations};
    for (size_t i = 0; i < commit->state_count; i++) {
        const struct run_state *state = &commit->states[i];
        if (state->changed)
            operations[request.operation_count++] =
                (struct sluice_operation){.kind = state->removed ? SLUICE_DELETE : SLUICE_PUT,
                                          .key = state->key,
                                          .key_size = state->key_size,
                                          .content_type = state->content_type,
                                          .content_type_size = strlen(state->content_type),
                                          .data = state->value,
                                          .data_size = state->value_size};
    }
    if (request.operation_count == 0) {
        as->kind = WIRE_COMMAND_COMMIT;
        operations[request.operation_count++] =
            (struct sluice_operation){.kind = SLUICE_PUT, .key = "run", .key_size = 3};
    }
    as->client = run_own_client(commit->feed.id);
    as->sequence =
        run_sequence(commit->event, refusals_is_request(commit) ? REFUSALS_COMMIT_INDEX : RUN_OWN_COMMIT_INDEX);
    as->watermark = commit->watermark;
    write__as(self->job.client, &request, as, written, self->waiter);
}

static void send_commit(struct commit_job *self, struct run_target *target, uint32_t shard, bool with_first)
{
    const struct run_commit *commit = self->commit;
    struct wire_run *run = header_make(commit, with_first);
    self->waiter = run == NULL ? NULL : malloc(sizeof(*self->waiter));
    if (self->waiter == NULL) {
        free(run);
        finish(self, SLUICE_MEMORY);
        return;
    }
    *self->waiter = (struct waiter){.job = self, .with_first = with_first};
    if (target != NULL && run->outbox_size > 0 && run_event_revision(commit->event) > target->held)
        target->held = run_event_revision(commit->event);
    run_past__note_write(self->job.client, commit->feed.id, shard, NULL);
    struct write__identity as = {.run = run, .shard = shard};
    const struct sluice_call call = call_of(self);
    if (with_first)
        run__write_as(self->job.client, &call, &commit->writes[0], &as, written, self->waiter);
    else
        write_own(self, &as);
    free(run);
}

static bool needs_commit(const struct run_commit *commit)
{
    if (commit->state_count > 0)
        return true;
    for (size_t i = first_is_finished(commit); i < commit->write_count; i++)
        if (!commit->writes[i].trigger)
            return commit->feed.generation != 0;
    return false;
}

/* 0: no live pool holds the key. */
static uint32_t shard_of(const struct commit_job *self, bool with_first)
{
    const struct run_commit *commit = self->commit;
    const struct route *route = NULL;
    if (with_first)
        route = route__of_key(self->job.client, commit->writes[0].key, commit->writes[0].key_size);
    else if (commit->state_count > 0)
        route = route__of_key(self->job.client, commit->states[0].key, commit->states[0].key_size);
    else
        return commit->feed.shard;
    return route == NULL ? 0 : route->id;
}

/* Takes the next step. Other jobs of the same feed may have taken some meanwhile. */
static void advance(struct job *job)
{
    struct commit_job *self = (struct commit_job *)job;
    const struct run_commit *commit = self->commit;
    struct run_past *past = NULL;
    enum sluice_status status = SLUICE_OK;
    if (commit->feed.generation != 0)
        status = run_past__of(job->client, &commit->feed, &past);
    if (status == SLUICE_OK && past != NULL && commit->inherited && !commit->first_sent && looks_back(self, past))
        return;
    if (status == SLUICE_OK && past == NULL && refusals_is_request(commit)) {
        store_record(self);
        return;
    }
    if (status != SLUICE_OK || !needs_commit(commit)) {
        finish(self, status);
        return;
    }
    bool with_first = first_commits(commit, job->client->map);
    /* The outbox to replace may be an earlier generation's. */
    const struct run_earlier *earlier = refusals_is_request(commit) ? run_past__find(past, commit->event) : NULL;
    uint32_t shard =
        earlier != NULL && !removed(job->client, earlier->shard) ? earlier->shard : shard_of(self, with_first);
    struct run_target *target = past == NULL ? NULL : run_past__target(past, shard);
    if (!with_first && !commit->alone && commit->link.client != 0) /* its predecessor is in another shard */
        finish(self, SLUICE_CONFLICT);
    else if (shard == 0)
        job__fail(job, SLUICE_UNAVAILABLE, "no live pool holds the key; nothing was applied");
    else if (past != NULL && (target == NULL || !past->targets[0].fenced))
        fence(self, &past->targets[0], target == NULL ? shard : 0);
    else
        send_commit(self, target, shard, with_first);
}

void run__commit(struct sluice_client *client, const struct sluice_call *call, struct run_commit *commit,
                 sluice_done done, void *arg)
{
    struct commit_job *self = job__create(client, sizeof(*self), call, done, arg, commit_deinit);
    if (self == NULL)
        return;
    self->commit = commit;
    if (client->map != NULL) /* at once, so that linked commands leave in their order */
        advance(&self->job);
    else
        job__later(&self->job, advance);
}

void sluice__run_write_beside(struct sluice_client *client, const struct sluice_write *request, const char *key,
                              sluice_done done, void *arg)
{
    const struct route *route = client->map == NULL ? NULL : route__of_key(client, key, strlen(key));
    if (route != NULL)
        write__as(client, request, &(struct write__identity){.shard = route->id}, done, arg);
    else
        done(arg, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE, .detail = "no live pool holds the key"});
}

void sluice__set_in_node(struct sluice_client *client)
{
    client->in_node = true;
}

void sluice__run_request(struct sluice_client *client, struct run_request *request, uint32_t timeout_ms,
                         sluice_done done, void *arg)
{
    const struct sluice_call call = {.timeout_ms = timeout_ms, .after_ns = request->after};
    if (request->kind == RUN_REQUEST_COMMIT)
        run__commit(client, &call, &request->commit, done, arg);
    else if (request->kind == RUN_REQUEST_WRITE)
        run__write(client, &call, &request->write, done, arg);
    else if (request->kind == RUN_REQUEST_REFUSE)
        run__refuse(client, &call, &request->write, request->status, done, arg);
    else
        run__cursor(client, &call, request, done, arg);
}
