#include "client/lambda/backfill/replacing.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/lambda/lambda_job__.h"

struct writer_job {
    struct job job;
    struct ask ask;
    struct query *query;
    struct version_writer *out;
};

static void writer_read(struct ask *ask, const struct reply *reply)
{
    struct writer_job *self = ask->owner;
    struct wire_record_view record;
    struct evidence_reader reader;
    struct evidence_head head = {.name = ""};
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
    } else if (!author_read(reply->body, reply->body_size, &self->out->author, &record) ||
               (author_evidence(reply->body) != NULL && !evidence_open(&reader, author_evidence(reply->body), &head))) {
        job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
    } else {
        (void)snprintf(self->out->lambda, sizeof(self->out->lambda), "%.*s", (int)head.name_size, head.name);
        self->out->evidence_flags = head.flags;
        job__succeed(&self->job);
    }
}

static void ask_writer(struct job *job)
{
    struct writer_job *self = (struct writer_job *)job;
    job__ask_key(job, &self->ask, self->query, writer_read);
    ask__start(&self->ask);
}

static void writer_deinit(struct job *job)
{
    struct writer_job *self = (struct writer_job *)job;
    ask__cancel(&self->ask);
    free(self->query);
}

void sluice__version_writer(struct sluice_client *client, const struct sluice_call *call, const char *key,
                            uint64_t version, struct version_writer *out, sluice_done done, void *arg)
{
    struct writer_job *self = job__create(client, sizeof(*self), call, done, arg, writer_deinit);
    if (self == NULL)
        return;
    self->out = out;
    self->query = query_dup(&(struct query){.kind = QUERY_AUTHOR,
                                            .key = {key, strlen(key)},
                                            .author = {.by_version = true, .version = version, .with_evidence = true}});
    if (self->query == NULL) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    job__later(&self->job, ask_writer);
}

static void stepped(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__succeed(&self->job);
    else
        job__fail_reply(&self->job, reply);
}

static void send_step(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (!change__send(&self->change, job, json_incref(self->patch), stepped))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void sluice__replace_step(struct sluice_client *client, const struct sluice_call *call, const json_t *step,
                          sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, NULL, done, arg);
    if (self == NULL)
        return;
    self->patch = json_deep_copy(step);
    job__later(&self->job, send_step);
}
