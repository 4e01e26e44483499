/* The value of a large version as a response: one chunk is being sent while the next is read. */
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "gateway/http/handlers/large.h"
#include "protocol/large.h"

#define BLOCK_BYTES (256u << 10)

struct piece {
    struct sluice_value *value; /* NULL: none */
    const uint8_t *data;
    size_t size;
};

/* It outlives its request until the store has answered. */
struct download {
    struct request *request; /* NULL: gone */
    download__reply reply;
    struct sluice_object object; /* enough of it to read on */
    struct sluice_large large;
    uint64_t offset, end; /* of what is still to be read */
    struct piece sending, next;
    bool busy, failed;
};

static void download_free(struct download *self)
{
    if (self->sending.value != NULL)
        sluice_value_unref(self->sending.value);
    if (self->next.value != NULL)
        sluice_value_unref(self->next.value);
    free(self);
}

static void on_chunk(void *arg, const struct sluice_answer *answer);

static void read_chunk(struct download *self, const struct sluice_object *object)
{
    struct sluice_call call = self->request->call.store;
    uint64_t room = SLUICE_CHUNK_BYTES - self->offset % SLUICE_CHUNK_BYTES, left = self->end - self->offset;
    if (self->request->replied && call.timeout_ms < CHUNK_TIMEOUT_MS)
        call.timeout_ms = CHUNK_TIMEOUT_MS;
    self->busy = true;
    sluice_large_read(self->request->call.service->client, &call, object, self->offset, left < room ? left : room,
                      on_chunk, self);
}

static ssize_t on_read(void *arg, uint64_t position, char *out, size_t size)
{
    struct download *self = arg;
    struct request *request = self->request;
    (void)position;
    if (self->sending.size == 0 && self->next.value != NULL) {
        if (self->sending.value != NULL)
            sluice_value_unref(self->sending.value);
        self->sending = self->next;
        self->next = (struct piece){0};
    }
    self->failed = self->failed || request->call.service->closing;
    if (!self->failed && !self->busy && self->next.value == NULL && self->offset < self->end)
        read_chunk(self, &self->object);
    if (self->failed)
        return MHD_CONTENT_READER_END_WITH_ERROR; /* the client sees fewer bytes than Content-Length */
    size = size < self->sending.size ? size : self->sending.size;
    if (size == 0) {
        server__pause_body(request, true);
        return 0;
    }
    memcpy(out, self->sending.data, size);
    self->sending.data += size;
    self->sending.size -= size;
    request->call.service->metrics.sent_bytes += size;
    return (ssize_t)size;
}

static void on_chunk(void *arg, const struct sluice_answer *answer)
{
    struct download *self = arg;
    struct request *request = self->request;
    uint64_t offset = self->offset;
    self->busy = false;
    if (request == NULL) {
        download_free(self);
        return;
    }
    self->failed = answer->status != SLUICE_OK;
    if (!self->failed) {
        const struct sluice_object *object = &answer->objects[0];
        self->next = (struct piece){sluice_value_ref(object->value), object->data, object->data_size};
        self->offset += object->data_size;
    }
    if (request->replied && self->failed)
        LOG_WARN("gateway", "a download of %s failed at byte %llu: %s", request->key, (unsigned long long)offset,
                 answer->detail);
    if (request->replied)
        server__pause_body(request, false);
    else if (self->failed)
        reply__answer_problem(request, answer);
    else
        self->reply(request, MHD_create_response_from_callback(self->end - offset, BLOCK_BYTES, on_read, self, NULL),
                    &answer->objects[0], offset, self->end - offset);
}

void download__start(struct request *request, const struct sluice_object *object, uint64_t offset, uint64_t length,
                     download__reply reply)
{
    struct download *self =
        request__charge(request, 2 * SLUICE_CHUNK_BYTES + BLOCK_BYTES) ? malloc(sizeof(*self)) : NULL;
    if (self == NULL) {
        reply__problem(request, SLUICE_BUSY, "requests in flight have reached the gateway's --memory limit; try again");
        return;
    }
    *self = (struct download){.request = request,
                              .reply = reply,
                              .object = {.key = "", .content_type = "", .size = object->size, .large = &self->large},
                              .large = *object->large,
                              .offset = offset,
                              .end = offset + length};
    request->download = self;
    read_chunk(self, object);
}

void download__close(struct request *request)
{
    struct download *self = request->download;
    if (self == NULL)
        return;
    request->download = NULL;
    self->request = NULL;
    if (!self->busy)
        download_free(self);
}
