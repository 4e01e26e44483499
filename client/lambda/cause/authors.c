/* Who wrote a key's versions in a span of event times. */
#include <stdlib.h>
#include <string.h>

#include "client/client__.h"
#include "client/lambda/runs/pipeline.h"

struct authors_job {
    struct job job;
    struct ask ask;
    struct query query;
    struct bytes *out;
};

static void page_came(struct ask *ask, const struct reply *reply)
{
    struct authors_job *self = ask->owner;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_NOT_FOUND && reply->status != SLUICE_GONE)
        job__fail_reply(&self->job, reply);
    else if (reply->status == SLUICE_OK && reply->body_size > 0 &&
             bytes_append(self->out, reply->body, reply->body_size) != SLUICE_OK)
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
    else
        job__succeed(&self->job);
}

static void ask_page(struct job *job)
{
    struct authors_job *self = (struct authors_job *)job;
    job__ask_key(job, &self->ask, &self->query, page_came);
    ask__start(&self->ask);
}

static void authors_deinit(struct job *job)
{
    ask__cancel(&((struct authors_job *)job)->ask);
}

void sluice__authors(struct sluice_client *client, const struct sluice_call *call, const char *key,
                     struct query_authors span, struct bytes *out, sluice_done done, void *arg)
{
    struct authors_job *self = job__create(client, sizeof(*self), call, done, arg, authors_deinit);
    if (self == nullptr)
        return;
    self->out = out;
    self->query = (struct query){.kind = QUERY_AUTHORS, .key = {key, strlen(key)}, .authors = span};
    job__later(&self->job, ask_page);
}
