/* Applies the outbox of a run on behalf of its feed, so that the reader of the run's state can write after it.
 *
 * 1. Read the outbox, and the earlier ones that it names.
 * 2. Send their writes from the oldest on. Consecutive writes to one shard go together, each linked to the one before.
 * 3. When all have returned, continue with the first that has no final response. */
#include <stdlib.h>

#include "client/lambda/runs/runs__.h"
#include "protocol/lambda/outbox.h"

#define TOGETHER_MAX 256U

struct outbox {
    struct outbox *later;
    size_t size;
    uint64_t data[];
};

struct pending {
    struct finishing *finishing;
    struct lambda_write write;
    enum sluice_status status; /* AGAIN: it has no final response */
};

/* Has no job of its own, because it must outlive those of its writes when the client is closed. */
struct finishing {
    struct sluice_client *client;
    struct run_writer writer;
    uint64_t after, deadline_ns;
    sluice_done done;
    void *arg;
    uint64_t wanted[2];
    uint32_t outboxes_left;
    struct outbox *oldest;
    struct pending *writes;
    size_t count, next, open;
};

static void finish(struct finishing *self, enum sluice_status status)
{
    self->done(self->arg, &(struct sluice_answer){.status = status, .detail = sluice_status_text(status)});
    for (struct outbox *outbox = self->oldest, *later; outbox != NULL; outbox = later) {
        later = outbox->later;
        free(outbox);
    }
    free(self->writes);
    free(self);
}

/* False: the deadline has passed, and the work is finished. */
static bool call_of(struct finishing *self, struct sluice_call *out)
{
    const uint64_t now = clock_monotonic_ns();
    if (now >= self->deadline_ns) {
        finish(self, SLUICE_DEADLINE);
        return false;
    }
    *out = (struct sluice_call){
        .timeout_ms = (uint32_t)((self->deadline_ns - now) / NS_PER_MS) + 1, .after_ns = self->after, .admin = true};
    return true;
}

/* 0: it cannot be linked. */
static uint32_t shard_of(const struct finishing *self, const struct lambda_write *write)
{
    if (self->client->map == NULL || write->map_stamp == 0 || write->value == NULL)
        return 0;
    const struct route *route = route__of_key(self->client, write->key, write->key_size);
    return route == NULL ? 0 : route->id;
}

static void send_next(struct finishing *self);

static void one_returned(struct finishing *self)
{
    if (--self->open > 0)
        return;
    while (self->next < self->count && self->writes[self->next].status == SLUICE_OK)
        self->next++;
    if (self->next == self->count)
        finish(self, SLUICE_OK);
    else if (self->writes[self->next].status == SLUICE_AGAIN)
        send_next(self);
    else
        finish(self, self->writes[self->next].status);
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct pending *pending = arg;
    if (run_write_out_of_turn(&pending->write, answer->status))
        pending->status = SLUICE_AGAIN;
    else /* the run's own feed reports refusals */
        pending->status = run_write_refused(answer->status) ? SLUICE_OK : answer->status;
    one_returned(pending->finishing);
}

static void send_next(struct finishing *self)
{
    struct sluice_call call;
    if (!call_of(self, &call))
        return;
    const uint32_t shard = shard_of(self, &self->writes[self->next].write);
    const struct lambda_write *before = NULL;
    self->open = 1;
    for (size_t i = self->next; i < self->count && i < self->next + TOGETHER_MAX; i++) {
        struct lambda_write *write = &self->writes[i].write;
        if (before != NULL && (shard == 0 || shard_of(self, write) != shard))
            break;
        write->link = before == NULL ? (struct run_link){0} : (struct run_link){before->client, before->sequence, 0, 1};
        self->open++;
        run__write(self->client, &call, write, written, &self->writes[i]);
        before = write;
    }
    one_returned(self);
}

static enum sluice_status list_writes(struct finishing *self, const struct outbox *outbox, struct bytes *list)
{
    struct pending pending = {.finishing = self, .status = SLUICE_AGAIN};
    size_t offset = 0;
    int more;
    while ((more = outbox_next(outbox->data, outbox->size, &offset, &pending.write)) == 1) {
        pending.write.oldest = true; /* the reader may be; the room for outboxes bounds these writes */
        if ((pending.write.map_stamp != 0 || !self->writer.stale) &&
            bytes_append(list, &pending, sizeof(pending)) != SLUICE_OK)
            return SLUICE_MEMORY;
    }
    return more < 0 ? SLUICE_CORRUPT : SLUICE_OK;
}

static void send_all(struct finishing *self)
{
    struct bytes list = {0};
    enum sluice_status status = SLUICE_OK;
    for (const struct outbox *outbox = self->oldest; outbox != NULL && status == SLUICE_OK; outbox = outbox->later)
        status = list_writes(self, outbox, &list);
    self->writes = (struct pending *)(void *)list.data;
    self->count = list.size / sizeof(struct pending);
    if (status != SLUICE_OK || self->count == 0)
        finish(self, status);
    else
        send_next(self);
}

static void read_outbox(struct finishing *self);

/* An outbox that is gone was finished, and so were those before it. */
static void outbox_read(void *arg, const struct sluice_answer *answer)
{
    struct finishing *self = arg;
    if (answer->status == SLUICE_NOT_FOUND) {
        send_all(self);
        return;
    }
    const size_t size = answer->status == SLUICE_OK ? answer->objects[0].data_size : 0;
    struct outbox *outbox = answer->status == SLUICE_OK ? malloc(sizeof(*outbox) + size) : NULL;
    if (outbox == NULL) {
        finish(self, answer->status == SLUICE_OK ? SLUICE_MEMORY : answer->status);
        return;
    }
    *outbox = (struct outbox){.later = self->oldest, .size = size};
    memcpy(outbox->data, answer->objects[0].data, size);
    const struct run_earlier_writes earlier = outbox_earlier(outbox->data, size);
    if (self->oldest == NULL || earlier.count < self->outboxes_left)
        self->outboxes_left = earlier.count;
    self->oldest = outbox;
    self->wanted[1] = earlier.event;
    if (self->outboxes_left-- == 0)
        send_all(self);
    else
        read_outbox(self);
}

static void read_outbox(struct finishing *self)
{
    struct sluice_call call;
    struct single_job *job = call_of(self, &call) ? job__single(self->client, &call, outbox_read, self) : NULL;
    if (job == NULL)
        return;
    job__ask(&job->job, &job->ask, WIRE_OUTBOX, job__pass_reply);
    run_outbox__ask(&job->ask, self->writer.shard, self->wanted, self->oldest == NULL ? 1 : 2);
}

void sluice__run_finish(struct sluice_client *client, const struct sluice_call *call, const struct run_writer *writer,
                        sluice_done done, void *arg)
{
    struct finishing *self = malloc(sizeof(*self));
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = "no memory for the request"});
        return;
    }
    *self = (struct finishing){.client = client,
                               .writer = *writer,
                               .after = call->after_ns,
                               .deadline_ns = job__deadline(client, call),
                               .done = done,
                               .arg = arg,
                               .wanted = {writer->revision}};
    read_outbox(self);
}
