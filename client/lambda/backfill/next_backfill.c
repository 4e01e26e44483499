/* Starts a lambda's next background backfill once all shards report that the one before it has finished. */
#include <jansson.h>

#include "client/client.h"
#include "client/lambda/lambda_job__.h"

static void advanced(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__answer_document(&self->job, json_object());
    else
        job__fail_reply(&self->job, reply);
}

static void progress_known(struct gather *gather)
{
    struct lambda_job *self = LIST__OF(gather, struct lambda_job, gather);
    const struct map *map = self->job.client->map;
    json_auto_t *finished = json_object(), *gaps = json_object();
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++) {
        json_auto_t *status = each->background.next != NULL ? lambda__json(gather, each) : NULL;
        if (status != NULL && lambda_backfill__first_finished(status, map, each, gaps))
            json_object_set_new(finished, each->name,
                                json_sprintf("%llu", (unsigned long long)each->background.started_ns));
    }
    if (json_object_size(finished) == 0)
        job__answer_document(&self->job, json_object());
    else if (!change__send(
                 &self->change, &self->job,
                 json_pack("{s:s, s:O, s:O}", "change", "lambda_next_backfill", "finished", finished, "gaps", gaps),
                 advanced))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
}

static void advance_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (change__renew(&self->change, job, advance_go))
        return;
    lambda_job__gather_statuses(self, progress_known);
}

void sluice__lambda_next_backfills(struct sluice_client *client, const struct sluice_call *call, sluice_done done,
                                   void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, NULL, done, arg);
    if (self != NULL)
        job__later(&self->job, advance_go);
}
