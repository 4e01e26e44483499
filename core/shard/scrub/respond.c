/* Serves the requests of other nodes' passes, which set the pace. */
#include <stdlib.h>
#include <utlist.h>

#include "core/shard/scrub/scrub__.h"

struct scrub__request {
    struct scrub__request *next;
    struct replica *replica;
    uint16_t from;
    struct scrub_message message;
};

static struct scrub_message response_to(const struct replica *replica, const struct scrub_message *request,
                                        enum scrub_message_type type)
{
    return (struct scrub_message){
        .type = type, .epoch = replica->epoch, .id = request->id, .revision = scrub__applied(replica)};
}

void scrub__queue(struct scrub *self, struct replica *replica, uint16_t from, const struct scrub_message *request)
{
    struct scrub__request *queued = NULL;
    struct scrub_message response = response_to(replica, request, SCRUB_WORKING);
    if (request->type == SCRUB_CONSENT) {
        response.type = scrub__consent(self, replica, from, request->revision);
        response.sum = self->steps + self->now.pass.bytes;
        scrub__send(replica, from, &response);
        return;
    }
    if (verify_reach(replica->versions) < request->revision) {
        response.sum = verify_reach(replica->versions) + replica->install.position;
        scrub__send(replica, from, &response);
        return;
    }
    LL_SEARCH_SCALAR(self->requests, queued, from, from);
    queued = queued == NULL ? malloc(sizeof(*queued)) : NULL;
    if (queued == NULL)
        return; /* the peer sends it again */
    *queued = (struct scrub__request){.replica = replica, .from = from, .message = *request};
    LL_APPEND(self->requests, queued);
}

static int by_value(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* The response's revision is taken after the listing, so it covers every removal that the listing has seen. */
static void send_digests(const struct scrub__request *request, const struct verify_job *job)
{
    uint64_t digests[SCRUB_DIGESTS_MAX];
    struct scrub_message response = response_to(request->replica, &request->message, SCRUB_AGREED);
    if (job->status != SLUICE_OK) {
        response.type = SCRUB_REFUSED;
    } else if (job->sum != request->message.sum) {
        ASSERT(verify_row_count(job) <= SCRUB_DIGESTS_MAX);
        for (size_t i = 0; i < verify_row_count(job); i++)
            digests[i] = verify_row(job, i)->digest;
        qsort(digests, verify_row_count(job), sizeof(digests[0]), by_value);
        response.type = SCRUB_DIGESTS;
        response.to = job->to;
        response.digests = (struct slice){digests, verify_row_count(job) * sizeof(digests[0])};
    }
    scrub__send(request->replica, request->from, &response);
}

void scrub__respond(struct scrub *self)
{
    for (struct verify_job *job; self->requests != NULL && (job = verifier_job(self->responder)) != NULL;) {
        struct scrub__request *request = self->requests;
        if (self->serving) {
            send_digests(request, job);
            self->requests = request->next;
            free(request);
        } else {
            job->kind = VERIFY_INDEX;
            job->from = request->message.from;
            job->to = request->message.to;
            job->last = request->message.revision;
            job->rows_max = 2 * scrub__range_versions(self, request->replica);
            verifier_start(self->responder, request->replica->versions);
        }
        self->serving = !self->serving;
    }
}

void scrub__drop_requests(struct scrub *self, const struct replica *replica)
{
    for (struct scrub__request **at = &self->requests; *at != NULL;) {
        struct scrub__request *request = *at;
        if (replica != NULL && request->replica != replica) {
            at = &request->next;
            continue;
        }
        self->serving = self->serving && at != &self->requests;
        *at = request->next;
        free(request);
    }
}
