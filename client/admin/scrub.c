/* Starts a scrub on all nodes, and gathers their reports. */
#include <jansson.h>

#include "api/sluice_scrub.h"
#include "client/control__.h"

struct scrub_job {
    struct job job;
    struct gather gather;
    uint64_t start;
};

static void scrub_deinit(struct job *job)
{
    gather__deinit(&((struct scrub_job *)job)->gather);
}

static void gathered(struct gather *gather)
{
    struct scrub_job *self = LIST__OF(gather, struct scrub_job, gather);
    json_t *nodes = json_array();
    for (size_t i = 0; i < gather->count; i++) {
        const struct map_node *member = map_node_find(self->job.client->map, gather->nodes[i].node);
        json_t *report = gather->nodes[i].json;
        if (member == NULL || member->compute)
            continue;
        const char *state = report != NULL ? "up" : "unreachable";
        json_t *node = json_pack("{s:i, s:s}", "id", (int)member->id, "state", state);
        json_object_update(node, report);
        json_array_append_new(nodes, node);
    }
    job__answer_document(&self->job, json_pack("{s:o}", "nodes", nodes));
}

static void go(struct job *job)
{
    struct scrub_job *self = (struct scrub_job *)job;
    if (!gather__start(&self->gather, job, WIRE_SCRUB, &self->start, sizeof(self->start), gathered))
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
}

void sluice_scrub(struct sluice_client *client, const struct sluice_call *call, bool start, sluice_done done, void *arg)
{
    struct scrub_job *self = job__create(client, sizeof(*self), call, done, arg, scrub_deinit);
    if (self == NULL)
        return;
    self->start = start;
    job__later(&self->job, go);
}
