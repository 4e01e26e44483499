/* Forced recovery. The cluster map has no leader then, so the request goes to the lowest of the nodes that are kept. */
#include <jansson.h>
#include <string.h>

#include "client/client__.h"

static void replied(struct ask *ask, const struct reply *reply)
{
    struct single_job *self = ask->owner;
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else
        job__answer_document(&self->job, json_loadb((const char *)reply->body, reply->body_size, 0, NULL));
}

/* 0: the request names no node. */
static uint16_t lowest_kept(const char *text)
{
    json_t *document = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    const json_t *keep = json_object_get(document, "keep");
    json_int_t lowest = 0;
    for (size_t i = 0; i < json_array_size(keep); i++) {
        json_int_t id = json_integer_value(json_array_get(keep, i));
        lowest = i == 0 || id < lowest ? id : lowest;
    }
    json_decref(document);
    return lowest < 0 || lowest > UINT16_MAX ? 0 : (uint16_t)lowest;
}

static void go(struct job *job)
{
    struct single_job *self = (struct single_job *)job;
    uint16_t node = lowest_kept(self->owned);
    const struct peer *peer = link__peer(job->client, node);
    if (node == 0) {
        job__fail(job, SLUICE_INVALID, "\"keep\" must be a list of node numbers, and not empty");
    } else if (peer == NULL || peer->link == NULL) {
        job__fail(job, SLUICE_CONFLICT, "a node to keep is not a member, or cannot be reached; nothing was changed");
    } else {
        job__ask(job, &self->ask, WIRE_RECOVER, replied);
        self->ask.target = ASK_NODE;
        self->ask.node = node;
        self->ask.once = true;
        self->ask.body = self->owned;
        self->ask.body_size = strlen(self->owned);
        ask__start(&self->ask);
    }
}

void sluice_recover(struct sluice_client *client, const struct sluice_call *call, const char *json, sluice_done done,
                    void *arg)
{
    struct single_job *self = job__single(client, call, done, arg);
    if (self == NULL)
        return;
    self->job.passes_barrier = true;
    self->owned = strdup(json);
    if (self->owned == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
    else
        job__later(&self->job, go);
}
