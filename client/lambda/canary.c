/* Canaries: a lambda's next version on trial with a share of the keys. What becomes of it, and how it fares beside the
 * version in service. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/grants__.h"
#include "client/lambda/lambda__.h"

struct canary_job {
    struct job job;
    struct change change;
    const char *what; /* the change of the map */
    uint32_t share;   /* 0: it is not changed */
};

static void canary_deinit(struct job *job)
{
    struct canary_job *self = (struct canary_job *)job;
    change__deinit(&self->change);
}

bool canary__read_share(double share, uint32_t *out)
{
    if (!(share > 0 && share < 1))
        return false;
    uint32_t millionths = (uint32_t)(share * MAP_SHARE_WHOLE + 0.5);
    *out = millionths == 0 ? 1 : millionths == MAP_SHARE_WHOLE ? MAP_SHARE_WHOLE - 1 : millionths;
    return true;
}

static double share_of(const struct map_lambda *canary)
{
    return (double)canary->share / MAP_SHARE_WHOLE;
}

/* --- How the two fare --- */

static const char *const summed[] = {"events", "runs", "failures", "parked", "run_ns"};

/* What the nodes say of one of them, under `member` of theirs. */
static json_t *trial_json(const struct gather *gather, const char *name, const char *member, uint64_t version)
{
    json_t *sums = json_pack("{s:I}", "version", (json_int_t)version);
    json_int_t longest = 0;
    const char *state = NULL;
    for (size_t i = 0; i < gather->count; i++) {
        const json_t *entry = lambda__entry(&gather->nodes[i], name), *its = json_object_get(entry, member);
        if (entry == NULL)
            continue;
        bool here = json_integer_value(json_object_get(its, "version")) == (json_int_t)version;
        const char *word = here ? json_string_value(json_object_get(its, "state")) : NULL;
        word = word == NULL ? "loading" : word;
        state = state == NULL ? word : lambda__worse_state(state, word);
        for (size_t k = 0; here && k < sizeof(summed) / sizeof(summed[0]); k++) {
            json_int_t sum = json_integer_value(json_object_get(sums, summed[k]));
            if (!__builtin_add_overflow(sum, json_integer_value(json_object_get(its, summed[k])), &sum))
                json_object_set_new(sums, summed[k], json_integer(sum));
        }
        json_int_t most = here ? json_integer_value(json_object_get(its, "run_ns_max")) : 0;
        longest = most > longest ? most : longest;
        if (here && json_is_string(json_object_get(its, "last_error")))
            json_object_set(sums, "last_error", json_object_get(its, "last_error"));
    }
    for (size_t k = 0; k < sizeof(summed) / sizeof(summed[0]); k++)
        if (json_object_get(sums, summed[k]) == NULL)
            json_object_set_new(sums, summed[k], json_integer(0));
    json_int_t good =
        json_integer_value(json_object_get(sums, "runs")) - json_integer_value(json_object_get(sums, "failures"));
    json_object_set_new(sums, "run_ns_mean",
                        json_integer(good > 0 ? json_integer_value(json_object_get(sums, "run_ns")) / good : 0));
    json_object_set_new(sums, "run_ns_max", json_integer(longest));
    json_object_set_new(sums, "state", json_string(state == NULL ? "loading" : state));
    return sums;
}

void canary__show(void *document, const struct gather *gather, const struct map_lambda *lambda)
{
    const struct map_lambda *canary = lambda->canary;
    if (canary == NULL)
        return;
    json_t *trial = trial_json(gather, lambda->name, "canary", canary->version);
    json_t *more =
        json_pack("{s:f, s:s, s:I, s:o, s:s, s:o, s:s*}", "share", share_of(canary), "sha256", canary->sha256, "size",
                  (json_int_t)canary->size, "config", lambda__config_json(canary), "isolation", canary->isolation,
                  "watches", lambda__watches_json(canary), "signed_by", canary->signed_by);
    json_object_update(trial, more);
    json_decref(more);
    (void)lambda_options_show(&canary->options, trial);
    if (canary->permissions != NULL)
        json_object_set(trial, "permissions", canary->permissions);
    json_object_set_new(document, "canary", trial);
    json_object_set_new(document, "beside_canary", trial_json(gather, lambda->name, "beside_canary", lambda->version));
}

/* --- What becomes of it --- */

static void shows(struct job *job)
{
    struct canary_job *self = (struct canary_job *)job;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, self->job.name);
    if (lambda == NULL) {
        job__fail(job, SLUICE_NOT_FOUND, "the lambda was removed by another client meanwhile");
        return;
    }
    json_t *canary = lambda->canary == NULL ? json_null()
                                            : json_pack("{s:I, s:f}", "version", (json_int_t)lambda->canary->version,
                                                        "share", share_of(lambda->canary));
    job__answer_document(job, json_pack("{s:s, s:I, s:s, s:o}", "name", self->job.name, "version",
                                        (json_int_t)lambda->version, "sha256", lambda->sha256, "canary", canary));
}

static void changed(struct ask *ask, const struct reply *reply)
{
    struct canary_job *self = ask->owner;
    if (reply->status == SLUICE_OK || change__was_done(&self->change, reply))
        job__when_changed(&self->job, shows);
    else
        job__fail_reply(&self->job, reply);
}

static void canary_go(struct job *job)
{
    struct canary_job *self = (struct canary_job *)job;
    if (change__renew(&self->change, job, canary_go) || !grants__admit(job, &self->change, canary_go))
        return;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, self->job.name);
    uint64_t version = lambda == NULL || lambda->canary == NULL ? 0 : lambda->canary->version;
    json_t *document = json_pack("{s:s, s:s, s:I, s:I}", "change", self->what, "name", self->job.name, "version",
                                 (json_int_t)version, "share", (json_int_t)self->share);
    self->change.there = version != 0 && self->share == 0; /* promoted and dropped, it is no canary any more */
    if (!change__send(&self->change, job, document, changed))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

static void start(struct sluice_client *client, const struct sluice_call *call, const char *name, const char *what,
                  uint32_t share, sluice_done done, void *arg)
{
    struct canary_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, canary_deinit);
    if (self == NULL)
        return;
    self->what = what;
    self->share = share;
    job__later(&self->job, canary_go);
}

void sluice_lambda_canary(struct sluice_client *client, const struct sluice_call *call, const char *name, double share,
                          sluice_done done, void *arg)
{
    uint32_t millionths = 0;
    (void)canary__read_share(share, &millionths); /* the map refuses 0 in words */
    start(client, call, name, "lambda_canary_share", millionths, done, arg);
}

void sluice_lambda_promote(struct sluice_client *client, const struct sluice_call *call, const char *name,
                           sluice_done done, void *arg)
{
    start(client, call, name, "lambda_canary_promote", 0, done, arg);
}

void sluice_lambda_canary_drop(struct sluice_client *client, const struct sluice_call *call, const char *name,
                               sluice_done done, void *arg)
{
    start(client, call, name, "lambda_canary_drop", 0, done, arg);
}
