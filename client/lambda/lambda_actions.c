/* The changes of a lambda that need no file: delete, enable, disable and the like. */
#include <jansson.h>
#include <string.h>

#include "client/grants__.h"
#include "client/lambda/lambda_job__.h"
#include "client/lambda/triggers__.h"
#include "protocol/lambda/files/kept_files.h"
#include "protocol/map/takeover.h"

#define STOP_WAIT_NS (5 * NS_PER_S)

static void changed_shows(struct job *job);

static void subscriptions_known(struct gather *gather)
{
    changed_shows(&LIST__OF(gather, struct lambda_job, gather)->job);
}

static void gather_subscriptions(struct timer *timer)
{
    lambda_job__gather_statuses(LIST__OF(timer, struct lambda_job, again), subscriptions_known);
}

/* A node that lacks the new map would still run it for the caller's next write. */
static bool may_still_run(const struct lambda_job *self)
{
    const struct map *map = self->job.client->map;
    bool runs = false;
    for (size_t i = 0; self->gather.count == 0 && i < map->node_count; i++) /* none was asked yet */
        runs |= map->nodes[i].state == MAP_NODE_UP;
    for (size_t i = 0; !runs && i < self->gather.count; i++) {
        const struct gather_node *node = &self->gather.nodes[i];
        const struct peer *peer = link__peer(self->job.client, node->node);
        const char *state = json_string_value(json_object_get(lambda__entry(node, self->job.name), "state"));
        runs =
            node->json == NULL ? peer != NULL && peer->link != NULL : state != NULL && strcmp(state, "disabled") != 0;
    }
    return runs;
}

static void changed_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, self->job.name);
    if (lambda == NULL && self->copies.job == NULL) {
        copies__delete(&self->copies, job, changed_shows);
        return;
    }
    const uint64_t now = clock_monotonic_ns();
    const bool stops = (lambda == NULL || !lambda->enabled) && now < self->settled_by_ns && may_still_run(self);
    if ((stops || triggers__pending(&self->gather, job->client->map, lambda)) && triggers__can_wait(job)) {
        self->again.fire = gather_subscriptions;
        timer__set(&job->client->timers, &self->again,
                   now + (stops && self->gather.count == 0 ? 0 : LAMBDA_JOB__POLL_NS));
        return;
    }
    job__answer_document(job, lambda == NULL
                                  ? json_pack("{s:s, s:b}", "name", self->job.name, "deleted", 1)
                                  : json_pack("{s:s, s:I, s:s, s:b, s:O*}", "name", self->job.name, "version",
                                              (json_int_t)lambda->version, "sha256", lambda->sha256, "enabled",
                                              lambda->enabled ? 1 : 0, "warning", self->warning));
}

static void changed(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK || change__was_done(&self->change, reply))
        job__when_changed(&self->job, changed_shows);
    else
        job__fail_reply(&self->job, reply);
}

static void send_change(struct lambda_job *self, json_t *document)
{
    if (!change__send(&self->change, &self->job, document, changed))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
}

static void delete_lambda(struct job *job, bool force, void (*go)(struct job *job))
{
    struct lambda_job *self = (struct lambda_job *)job;
    self->settled_by_ns = clock_monotonic_ns() + STOP_WAIT_NS;
    if (!grants__admit(job, &self->change, go))
        return;
    self->change.there = map_lambda_find(job->client->map, job->name) != NULL;
    if (self->change.there || !change__renew(&self->change, job, go))
        send_change(self, json_pack("{s:s, s:s, s:o*}", "change", "lambda_delete", "name", job->name, "force",
                                    force ? json_true() : NULL));
}

static void delete_go(struct job *job)
{
    delete_lambda(job, false, delete_go);
}

static void delete_forced_go(struct job *job)
{
    delete_lambda(job, true, delete_forced_go);
}

void sluice_lambda_delete(struct sluice_client *client, const struct sluice_call *call, const char *name, bool force,
                          sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self != NULL)
        job__later(&self->job, force ? delete_forced_go : delete_go);
}

static void enable_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (grants__admit(job, &self->change, enable_go))
        send_change(self,
                    json_pack("{s:s, s:s, s:b}", "change", "lambda_enable", "name", self->job.name, "enabled", 1));
}

static void disable_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    self->settled_by_ns = clock_monotonic_ns() + STOP_WAIT_NS;
    if (grants__admit(job, &self->change, disable_go))
        send_change(self,
                    json_pack("{s:s, s:s, s:b}", "change", "lambda_enable", "name", self->job.name, "enabled", 0));
}

static void cancel_backfill_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (change__renew(&self->change, job, cancel_backfill_go) || !grants__admit(job, &self->change, cancel_backfill_go))
        return;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, job->name);
    if (lambda != NULL && job->client->map->history.cause == MAP_HISTORY_RESTORED &&
        job->client->map->image.at_ns == 0 && !lambda_backfill__cancellable(lambda))
        self->warning =
            json_string("this has stopped nothing; if the backup had an unfinished backfill, its rest runs as "
                        "waiting events, and a backfill from now with skip_backlog skips all waiting events");
    send_change(self, json_pack("{s:s, s:s}", "change", "lambda_cancel_backfill", "name", self->job.name));
}

static void crashed_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    send_change(self, json_pack("{s:s, s:s, s:b, s:I, s:s}", "change", "lambda_enable", "name", self->job.name,
                                "enabled", 0, "version", (json_int_t)self->version, "crashed", self->crashed));
}

void sluice__lambda_crashed(struct sluice_client *client, const struct sluice_call *call, const char *name,
                            uint64_t version, const char *words, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self == NULL)
        return;
    self->version = version;
    self->crashed = strdup(words);
    if (self->crashed == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
    else
        job__later(&self->job, crashed_go);
}

static void takeover_recorded(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__answer_document(&self->job, json_object());
    else
        job__fail_reply(&self->job, reply);
}

static void takeover_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (!change__send(&self->change, job, json_incref(self->patch), takeover_recorded))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void sluice__lambda_takeover(struct sluice_client *client, const struct sluice_call *call, const char *name,
                             uint64_t version, const char *serving, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self == NULL)
        return;
    self->patch = json_pack("{s:s, s:s, s:I, s:s*}", "change", TAKEOVER_CHANGE, "name", name, "version",
                            (json_int_t)version, "serving", serving);
    job__later(&self->job, takeover_go);
}

void sluice_lambda_action(struct sluice_client *client, const struct sluice_call *call, const char *name,
                          const char *action, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self == NULL)
        return;
    if (strcmp(action, "enable") == 0)
        job__later(&self->job, enable_go);
    else if (strcmp(action, "disable") == 0)
        job__later(&self->job, disable_go);
    else if (strcmp(action, "cancel-backfill") == 0)
        job__later(&self->job, cancel_backfill_go);
    else if (strcmp(action, "rollback") == 0)
        lambda_job__roll_back(self);
    else
        job__refuse(&self->job, SLUICE_INVALID,
                    "\"%.32s\" is not a lambda action; use cancel-backfill, enable, disable or rollback", action);
}
