/* Sends an effect of an old event or a replacement, as protocol/lambda/backfill/precedence.h describes. Whatever the
 * verdict, the write keeps its identity, so only the first attempt that the shard records counts. */
#include <stdlib.h>
#include <sys/param.h>

#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/bulk.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/map/shared_pools.h"
#include "protocol/text/fnv.h"

struct effect {
    struct sluice_client *client;
    const struct lambda_write *write;
    struct sluice_write request;
    struct sluice_operation operation;
    struct write__identity as;
    struct wire_precedence precedence;
    uint64_t refused_guard, deadline_ns;
    uint64_t key_hash, count_limit;
    uint64_t succeeds; /* the sequence number of an earlier event's write to the key that is under way, or 0 */
    sluice_done done;
    void *arg;
    uint64_t run[]; /* what `as` points to */
};

struct query_job {
    struct job job;
    struct ask ask;
    struct query *query;
    struct effect *effect;
};

static void ask_precedence(struct effect *self);

static bool is_linked(const struct effect *self)
{
    const struct run_link *link = wire_run_link(self->as.run);
    return link != NULL && link->client != 0;
}

static bool builds(const struct lambda_write *write)
{
    return write->builds_since != 0 &&
           (run_origin_marks(&write->origin) & (RUN_ORIGIN_REPLACES | RUN_ORIGIN_RECOMPUTES)) == 0;
}

/* Writes that may include each other must keep their order, which a conflict would change, so they take no guard. One
 * that follows a write which is becoming current becomes current too. Verdicts arrive in any order. */
static void keep_order(struct effect *self)
{
    const uint64_t own = self->write->sequence;
    struct run_dated *last = run_past__dated(self->client, self->write->client, self->key_hash);
    self->precedence.guard = 0;
    if (last == NULL)
        return;
    const bool under_way = last->sequence != 0 && last->current_since != 0 && last->key_hash == self->key_hash;
    if (under_way && last->current_since <= own)
        self->precedence.verdict = PRECEDENCE_CURRENT;
    if (self->precedence.verdict == PRECEDENCE_CURRENT)
        *last = (struct run_dated){.sequence = under_way ? MAX(last->sequence, own) : own,
                                   .key_hash = self->key_hash,
                                   .origin_time = UINT64_MAX,
                                   .current_since = under_way ? MIN(last->current_since, own) : own};
}

/* A verdict cannot see the writes that are under way. If the last of them becomes current, so may a later event's. */
static void find_predecessor(struct effect *self)
{
    const struct lambda_write *write = self->write;
    struct run_dated *last = run_past__dated(self->client, write->client, self->key_hash);
    const struct run_dated own = {.sequence = write->sequence,
                                  .key_hash = self->key_hash,
                                  .origin_time = write->origin.time,
                                  .origin_event_time = write->origin.object_time,
                                  .event_time = self->operation.has_object_time ? self->operation.object_time_ns : 0};
    if (last == NULL || (!run_origin_only_dated(&write->origin) && run_write_revises(write) == 0))
        return;
    const bool ascends = last->origin_time <= own.origin_time && last->origin_event_time <= own.origin_event_time &&
                         (!evidence_is_of_batch(write->evidence) || last->event_time <= own.event_time);
    if (is_linked(self) && last->key_hash == own.key_hash && last->sequence < own.sequence && ascends)
        self->succeeds = last->sequence;
    *last = own;
}

static void finish(struct effect *self, const struct sluice_answer *answer)
{
    struct run_dated *last = run_past__dated(self->client, self->write->client, self->key_hash);
    if (last != NULL && last->sequence == self->write->sequence)
        last->sequence = 0;
    self->done(self->arg, answer);
    free(self);
}

/* False: the deadline has passed, and the effect is finished. */
static bool update_timeout(struct effect *self)
{
    const uint64_t now = clock_monotonic_ns();
    if (now >= self->deadline_ns) {
        finish(self, &(struct sluice_answer){.status = SLUICE_DEADLINE, .detail = "the key keeps changing"});
        return false;
    }
    self->request.call.timeout_ms = (uint32_t)((self->deadline_ns - now) / NS_PER_MS) + 1;
    return true;
}

/* A second conflict with the same guard has another cause. The sender repeats a linked write by itself. */
static void written(void *arg, const struct sluice_answer *answer)
{
    struct effect *self = arg;
    if (answer->status != SLUICE_CONFLICT || is_linked(self) || self->precedence.guard == self->refused_guard) {
        finish(self, answer);
        return;
    }
    self->refused_guard = self->precedence.guard;
    if (update_timeout(self))
        ask_precedence(self);
}

static bool is_whole(const struct sluice_operation *operation)
{
    return operation->kind != SLUICE_PATCH && !operation->if_match && !operation->if_absent;
}

/* 0: the write is no revision. */
static uint64_t target_of(const struct lambda_write *write)
{
    const uint64_t revises = run_write_revises(write);
    return revises == RUN_REVISES_NOTHING ? 0 : revises & ~(RUN_RETRACTS | RUN_REVIVES);
}

static bool retracts(const struct lambda_write *write)
{
    return (run_write_revises(write) & RUN_RETRACTS) != 0;
}

static bool add_marks(const struct lambda_write *write, const struct sluice_operation *put, bool backdated,
                      bool replaces, struct stored_labels *out)
{
    struct sluice_labels scratch;
    size_t size = put->labels_size;
    const char *own = labels_unmarked(put->labels, &size, &scratch);
    return stored_labels_read(own, size, out) == NULL && (!backdated || labels_add_name(out, BACKDATED_LABEL)) &&
           (target_of(write) != 0 ? labels_add_revision(out, target_of(write), retracts(write))
                                  : !replaces || labels_add_name(out, REPLACES_LABEL));
}

/* Gives a put the labels of its verdict. False: it makes sense only as a change of the current value, or they
 * do not fit. */
static bool place(const struct effect *self, struct sluice_operation *put, struct stored_labels *labels)
{
    const struct run_origin *origin = &self->write->origin;
    const bool backdated = self->precedence.verdict == PRECEDENCE_BACKDATED;
    const bool timed = put->has_object_time || !evidence_is_of_batch(self->write->evidence);
    const bool replaces = (timed && self->precedence.replaces != 0) || target_of(self->write) != 0;
    const bool recomputes = timed && (run_origin_marks(origin) & RUN_ORIGIN_RECOMPUTES) != 0;
    if (self->precedence.verdict == PRECEDENCE_NONE || put->kind != SLUICE_PUT || !is_whole(put))
        return self->precedence.verdict == PRECEDENCE_CURRENT;
    if (backdated || replaces) {
        if (!add_marks(self->write, put, backdated, replaces, labels))
            return !backdated;
        put->labels = labels->text;
        put->labels_size = labels->size;
        put->if_version = bulk_condition_pack((struct bulk_condition){.guarded = true}); /* keeps the labels */
        put->if_present |= backdated;
    }
    if (!put->has_object_time && (backdated || replaces || recomputes)) {
        put->object_time_ns = origin->object_time;
        put->has_object_time = true;
    }
    return true;
}

/* What only joins the history stays right whatever comes between, unless it takes room that the verdict has counted. */
static bool needs_guard(const struct effect *self)
{
    const bool is_alone =
        target_of(self->write) == 0 && (!is_linked(self) || run_origin_only_dated(&self->write->origin));
    return self->precedence.verdict != PRECEDENCE_BACKDATED || self->precedence.replaces != 0 ||
           (self->count_limit != 0 && !is_alone);
}

/* If the query was refused, so is the write, with the proper reason. */
static void send_write(void *arg, const struct sluice_answer *answer)
{
    struct effect *self = arg;
    if (answer->status != SLUICE_OK && !run_write_refused(answer->status)) {
        finish(self, answer);
        return;
    }
    if (!update_timeout(self))
        return;
    struct sluice_operation operation = self->operation;
    struct sluice_write request = self->request;
    struct write__identity as = self->as;
    struct stored_labels labels;
    if (builds(self->write) && !retracts(self->write))
        keep_order(self);
    if (!run_origin_asks(&self->write->origin)) {
        if (self->precedence.verdict == PRECEDENCE_CURRENT) /* nothing keeps the old results out yet */
            ((struct wire_run *)(void *)self->run)->flags |= WIRE_RUN_TOMBSTONE;
    } else if (place(self, &operation, &labels)) {
        as.origin_time = needs_guard(self) ? self->precedence.guard : 0;
        if (needs_guard(self) && self->succeeds != 0) {
            ((struct wire_run *)(void *)self->run)->flags |= WIRE_RUN_SUCCEEDS;
            as.origin_time = self->succeeds;
        }
    } else {
        /* This fails, and so records the identity. */
        operation = (struct sluice_operation){.kind = SLUICE_DELETE,
                                              .key = operation.key,
                                              .key_size = operation.key_size,
                                              .if_match = true,
                                              .if_version = UINT64_MAX};
        as.reference = NULL;
    }
    request.operations = &operation;
    write__as(self->client, &request, &as, written, self);
}

/* A later stage does not know whose backfill it continues. The earliest end protects the most results. */
static uint64_t range_end(const struct map *map, const struct lambda_write *write)
{
    uint64_t end = UINT64_MAX;
    if (write->backfill_to != 0)
        return write->backfill_to;
    for (size_t i = 0; i < map->lambda_count; i++)
        if (map->lambdas[i].background.to_ns >= write->origin.time)
            end = MIN(end, map->lambdas[i].background.to_ns);
    return end != UINT64_MAX ? end : write->origin.time;
}

static void query_replied(struct ask *ask, const struct reply *reply)
{
    struct query_job *self = ask->owner;
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
    } else if (reply->body_size != sizeof(struct wire_precedence)) {
        job__fail(&self->job, SLUICE_INTERNAL, "the shard's verdict on a backfill's write is malformed");
    } else {
        memcpy(&self->effect->precedence, reply->body, reply->body_size);
        job__succeed(&self->job);
    }
}

static void describe(const struct effect *self, struct query_precedence *query)
{
    const struct lambda_write *write = self->write;
    const bool recomputes = (run_origin_marks(&write->origin) & RUN_ORIGIN_RECOMPUTES) != 0;
    const struct map_background *backfill =
        recomputes ? replace_running_for(self->client->map, write->key, write->key_size, write->backfill_to) : NULL;
    const bool takes_place = target_of(write) != 0 && (run_write_revises(write) & RUN_REVIVES) == 0;
    query->marks = run_origin_marks(&write->origin) | (is_whole(&self->operation) ? PRECEDENCE_WHOLE : 0) |
                   (self->operation.has_object_time ? PRECEDENCE_TIMED : 0) |
                   (evidence_is_of_batch(write->evidence) ? PRECEDENCE_BATCH : 0) |
                   (run_write_revises(write) != 0 ? PRECEDENCE_MATCHED : 0) | (takes_place ? PRECEDENCE_REVISES : 0) |
                   (retracts(write) ? PRECEDENCE_RETRACTS : 0) |
                   (backfill != NULL && backfill->replace.to_ns == REPLACE_NO_END ? PRECEDENCE_OPEN_ENDED : 0);
    query->origin_event_time = write->origin.object_time;
    query->event_time = self->operation.has_object_time ? self->operation.object_time_ns : query->origin_event_time;
    query->earlier_until = backfill != NULL ? backfill->to_ns : recomputes ? write->backfill_to : 0;
    if (builds(write)) {
        query->marks |= PRECEDENCE_BUILDS;
        query->earlier_until = write->builds_since;
    }
}

static void query_start(struct job *job)
{
    struct query_job *self = (struct query_job *)job;
    const struct lambda_write *write = self->effect->write;
    const struct map_pool *pool = map_pool_of(job->client->map, write->key, write->key_size);
    self->effect->count_limit = pool == NULL ? 0 : map_key_limits(pool, write->key, write->key_size).count;
    self->query = query_dup(&(struct query){
        .kind = QUERY_PRECEDENCE,
        .key = {write->key, write->key_size},
        .precedence = {.origin_time = run_origin_asks(&write->origin) ? write->origin.time : write->backfill_to,
                       .range_end = range_end(job->client->map, write),
                       .count_limit = self->effect->count_limit}});
    if (self->query == NULL) {
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    if (run_origin_asks(&write->origin))
        describe(self->effect, &self->query->precedence);
    job__ask_key(job, &self->ask, self->query, query_replied);
    ask__start(&self->ask);
}

static void query_deinit(struct job *job)
{
    struct query_job *self = (struct query_job *)job;
    ask__cancel(&self->ask);
    free(self->query);
}

static void ask_precedence(struct effect *self)
{
    struct query_job *query =
        job__create(self->client, sizeof(*query), &self->request.call, send_write, self, query_deinit);
    if (query == NULL)
        return;
    query->effect = self;
    self->deadline_ns = MIN(self->deadline_ns, query->job.deadline_ns);
    job__later(&query->job, query_start);
}

void run_backfill__write(struct sluice_client *client, const struct lambda_write *write,
                         const struct sluice_write *request, const struct write__identity *as, sluice_done done,
                         void *arg)
{
    struct write__identity unguarded = *as;
    unguarded.origin_time = 0;
    if (write->trigger || write->internal || write->codec == WIRE_CODEC_APPEND) { /* these displace no result */
        write__as(client, request, &unguarded, done, arg);
        return;
    }
    struct effect *self = malloc(sizeof(*self) + as->run->size);
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = "no memory for the request"});
        return;
    }
    *self = (struct effect){.client = client,
                            .write = write,
                            .request = *request,
                            .operation = request->operations[0],
                            .as = unguarded,
                            .deadline_ns = UINT64_MAX,
                            .done = done,
                            .arg = arg};
    self->as.run = memcpy(self->run, as->run, as->run->size);
    self->key_hash = fnv1a(FNV_BASIS, write->key, write->key_size);
    if (!builds(write))
        find_predecessor(self);
    ask_precedence(self);
}
