/* The cut that a run read. Its evidence says which one that was. For a result from before 0.7.0, the effect
 * itself often rules out the origin's cut; otherwise only a lambda with a single upload leaves no doubt. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_cause.h"
#include "client/lambda/cause/cause__.h"
#include "client/lambda/lambda__.h"
#include "protocol/lambda/options/permissions.h"

#define UPLOADED_AGAIN                                                                                                 \
    "The lambda has been uploaded or configured more than once, and the store does not record which upload ran. "      \
    "presumed_cut follows its present options."

static void cut_finish(struct cause_job *self)
{
    cause__set(self, self->presumed ? "presumed_cut" : "cut",
               json_pack("{s:s, s:o, s:o, s:b}", "kind", self->also != NULL ? "origin" : "event", "at_ns",
                         cause__time(self->also != NULL ? self->cut.time : self->cut.until), "also",
                         self->also != NULL ? json_incref(self->also) : json_array(), "more", self->more));
    if (self->presumed)
        cause__explain(self, UPLOADED_AGAIN);
    cause__finish(self);
}

/* --- The versions that lambdas wrote for the origin --- */

static uint64_t time_of(const json_t *version)
{
    return strtoull(json_string_value(json_object_get(version, "time_ns")), NULL, 10);
}

/* Keeps them in the order of their times. False: there is no room. */
static bool also_add(struct cause_job *self, const struct sluice_object *object)
{
    size_t at = json_array_size(self->also);
    if (at == SLUICE_CAUSE_ALSO_MAX)
        return false;
    while (at > 0 && time_of(json_array_get(self->also, at - 1)) > object->time_ns)
        at--;
    self->broken |= json_array_insert_new(self->also, at, cause__object(object)) != 0;
    return true;
}

static void also_lacks(struct cause_job *self, enum sluice_status status)
{
    self->more = true;
    cause__explain(self, status == SLUICE_GONE || status == SLUICE_EPOCH_LOST
                             ? "A pool no longer has all versions of that time, so the cut may have had more."
                             : "A pool could not be read in time, so the cut may have had more versions.");
}

static void read_page(struct cause_job *self, const char *cursor);

static bool may_hold_some(const struct cause_job *self, uint32_t number)
{
    const struct map *map = self->job.client->map;
    const struct map_pool *pool = &map->pools[map_shard_find(map, number)->pool];
    return pool->kind != MAP_POOL_TRIGGER && pool->live_ns <= self->cut.until &&
           permissions_allow_pool(self->job.grants, pool->prefix, true);
}

/* Pool by pool, so that the retention or the outage of one does not hide the versions of the others. */
static void read_next_pool(struct cause_job *self)
{
    do
        self->pool = sluice_pool_after(self->job.client, self->pool);
    while (self->pool != 0 && !may_hold_some(self, self->pool));
    if (self->pool == 0)
        cut_finish(self);
    else
        read_page(self, NULL);
}

static void page_came(void *arg, const struct sluice_answer *answer)
{
    struct cause_job *self = arg;
    self->range = NULL;
    if (answer->status != SLUICE_OK)
        also_lacks(self, answer->status);
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (cause__readable(self, object->key, object->key_size) && !also_add(self, object)) {
            self->more = true;
            cut_finish(self);
            return;
        }
    }
    if (answer->cursor != NULL)
        read_page(self, answer->cursor);
    else
        read_next_pool(self);
}

static void read_page(struct cause_job *self, const char *cursor)
{
    /* Half of the time that is left, so that a pool without a quorum leaves some to the others. */
    const struct sluice_range request = {
        .call = {.timeout_ms = (uint32_t)(job__left_ns(&self->job) / NS_PER_MS / 2) + 1, .after_ns = self->job.after},
        .prefix = "",
        .time_from_ns = self->cut.time + 1,
        .time_to_ns = self->cut.until,
        .limit = SLUICE_CAUSE_ALSO_MAX + 1,
        .cursor = cursor,
        .pool = self->pool};
    self->range = range__start(self->job.client, &request, &self->cut, page_came, self);
    if (self->range == NULL) {
        also_lacks(self, SLUICE_BUSY);
        cut_finish(self);
    }
}

/* A range goes on for as long as it makes progress, and hours of log may lie between an origin and an event. */
static void time_is_up(struct timer *timer)
{
    struct cause_job *self = LIST__OF(timer, struct cause_job, limit);
    self->range->done = job__nothing;
    job__fail(self->range, SLUICE_DEADLINE, "");
    self->range = NULL;
    also_lacks(self, SLUICE_DEADLINE);
    cut_finish(self);
}

static void read_cut(struct cause_job *self, bool of_origin)
{
    if (of_origin) {
        self->also = json_array();
        self->broken |= self->also == NULL;
    }
    if (self->also == NULL || self->cut.time == self->cut.until) {
        cut_finish(self);
        return;
    }
    self->limit.fire = time_is_up;
    timer__set(&self->job.client->timers, &self->limit, self->job.deadline_ns);
    read_next_pool(self);
}

/* --- Which cut, without evidence --- */

static const struct map_lambda *lambda_of(const struct cause_job *self)
{
    return map_lambda_find(self->job.client->map, self->lambda);
}

/* With the origin's cut every put and patch has an object time, and there are no batches. */
static bool may_be_origins(const struct cause_job *self)
{
    return (self->author.flags & (WIRE_AUTHOR_RUN | WIRE_AUTHOR_UNTIMED)) == WIRE_AUTHOR_RUN && !self->batch;
}

static void follow_options(struct cause_job *self)
{
    const struct map_lambda *lambda = lambda_of(self);
    if (lambda != NULL && lambda->options.wait_for[0] != '\0')
        cause__explain(self, "The lambda has wait_for, so its reads by event time also saw later versions there.");
    read_cut(self, lambda != NULL && lambda->options.cut == LAMBDA_CUT_ORIGIN && may_be_origins(self));
}

static void uploads_counted(struct ask *ask, const struct reply *reply)
{
    struct cause_job *self = ask->owner;
    struct wire_record_view view;
    size_t offset = 0;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_DELETED && reply->status != SLUICE_NOT_FOUND &&
        reply->status != SLUICE_GONE) {
        job__fail_reply(&self->job, reply);
        return;
    }
    self->presumed = reply->status != SLUICE_OK || lambda_of(self) == NULL || lambda_of(self)->first_name != NULL ||
                     wire_record_next(reply->body, reply->body_size, &offset, &view) != 1 || view.record->version != 1;
    follow_options(self);
}

/* The map forgets canaries that were dropped, but each upload is a version of the lambda's file. */
static void count_uploads(struct cause_job *self)
{
    char key[sizeof(LAMBDA__KEY_PREFIX) + sizeof(self->lambda)];
    int size = snprintf(key, sizeof(key), LAMBDA__KEY_PREFIX "%s", self->lambda);
    struct query query = query_of_latest((struct slice){key, (size_t)size});
    query.values = false;
    if (!cause__get(self, &query, uploads_counted))
        return;
    self->ask.flags |= WIRE_FLAG_ADMIN;
    ask__start(&self->ask);
}

void cause__cut_of_event(struct cause_job *self, uint64_t time_ns)
{
    const struct run_origin *origin = &self->author.origin;
    self->cut = (struct read_cut){
        .time = origin->time < time_ns ? origin->time : time_ns, .until = time_ns, .origin = origin->id};
    if (self->recorded) {
        cause__describe_times(self, time_ns);
        read_cut(self, (self->head.flags & EVIDENCE_ORIGIN_CUT) != 0);
    } else if (may_be_origins(self) && self->cut.time != self->cut.until) {
        count_uploads(self);
    } else {
        follow_options(self);
    }
}

/* A timer or a window is its own origin, and its run reads at that time. The timeout of a fan-in has the origin of its
 * inputs instead, and the record of its due time is removed by its run. */
void cause__cut_of_timer(struct cause_job *self)
{
    const struct map_lambda *lambda = lambda_of(self);
    bool fans_in = lambda == NULL || self->author.origin.hops != 1;
    for (size_t i = 0; !fans_in && i < lambda->watch_count; i++)
        fans_in = map_watch_is_fan_in(lambda->watches[i].kind, lambda->watches[i].pattern);
    if (fans_in) {
        cause__explain(self, "The store does not keep the time at which a fan-in timed out.");
        cause__finish(self);
        return;
    }
    self->cut = (struct read_cut){.time = self->author.origin.time, .until = self->author.origin.time};
    count_uploads(self);
}
