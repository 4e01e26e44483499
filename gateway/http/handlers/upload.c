/* Bodies that go to the store chunk by chunk, and the routes of resumable uploads. One chunk is being written while the
 * next is received; beyond that the connection is suspended. */
#include "gateway/http/handlers/large.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/service/rules.h"
#include "gateway/text/digest.h"

/* A stored chunk cannot be replaced, so a body with a digest waits in memory until it is checked, up to this size. */
#define HELD_PARTS_MAX (SERVICE_VALUE_BYTES_MAX / SLUICE_CHUNK_BYTES)

static const char expired[] = "the body paused for longer than --upload-keep-ms; nothing was stored, so send it again";

struct part {
    struct part *next;
    size_t size;
    uint8_t data[SLUICE_CHUNK_BYTES];
};

/* It outlives its request until the store has answered. */
struct upload {
    struct http_server *server;
    struct request *request; /* NULL: gone */
    char id[SLUICE_UPLOAD_ID_BYTES];
    bool hidden;           /* begun by a plain put, whose client cannot resume it */
    sluice_done committed; /* NULL: no commit has been sent */
    bool busy;
    bool unchecked;  /* the body has a digest, and is not known to match it */
    bool appended;   /* part of the body has gone to the store */
    uint64_t offset; /* of `first` */
    struct part *first, *last;
    unsigned parts;
    void (*stored)(struct request *request); /* NULL: the body has not ended */
    enum sluice_status status;
    char detail[640];
};

static struct sluice_upload named(const struct request *request, const char *id)
{
    struct sluice_upload upload = {
        .call = request->call.store, .key = request->key, .key_size = request->key_size, .id = id};
    if (upload.call.timeout_ms < CHUNK_TIMEOUT_MS && request->upload != NULL)
        upload.call.timeout_ms = CHUNK_TIMEOUT_MS;
    return upload;
}

static void drop_first(struct upload *self)
{
    struct part *part = self->first;
    self->first = part->next;
    self->last = self->first != NULL ? self->last : NULL;
    self->offset += part->size;
    self->parts--;
    service_refund(self->server->service, sizeof(*part));
    free(part);
}

static void upload_free(struct upload *self)
{
    while (self->first != NULL)
        drop_first(self);
    free(self);
}

static void fail(struct upload *self, enum sluice_status status, const char *detail)
{
    self->status = status;
    (void)snprintf(self->detail, sizeof(self->detail), "%s", detail);
}

static void advance(struct upload *self);

static void on_step(void *arg, const struct sluice_answer *answer)
{
    struct upload *self = arg;
    self->busy = false;
    if (self->request == NULL) {
        upload_free(self);
        return;
    }
    if (answer->status == SLUICE_NOT_FOUND && self->hidden) {
        fail(self, SLUICE_UNAVAILABLE, expired);
    } else if (answer->status != SLUICE_OK) {
        fail(self, answer->status, answer->detail);
    } else if (self->id[0] != '\0') {
        drop_first(self);
    } else {
        json_t *state = json_loads(answer->json, 0, NULL);
        const char *id = json_string_value(json_object_get(state, "upload"));
        if (id != NULL)
            (void)snprintf(self->id, sizeof(self->id), "%s", id);
        else
            fail(self, SLUICE_MEMORY, sluice_status_text(SLUICE_MEMORY));
        json_decref(state);
    }
    advance(self);
}

static void advance(struct upload *self)
{
    struct request *request = self->request;
    const struct sluice_upload upload = named(request, self->id);
    bool ended = self->stored != NULL, failed = self->status != SLUICE_OK;
    if (self->unchecked && !self->hidden && !self->appended && self->parts <= HELD_PARTS_MAX)
        return;
    if (!ended)
        server__pause_body(request, !failed && self->parts > 2);
    if (self->busy || (failed && !ended))
        return;
    if (failed) {
        reply__problem(request, self->status, "%s", self->detail);
    } else if (self->id[0] == '\0') {
        self->busy = true;
        sluice_upload_begin(self->server->service->client, &upload, on_step, self);
    } else if (self->first != NULL && (ended || self->first->size == SLUICE_CHUNK_BYTES)) {
        self->busy = self->appended = true;
        sluice_upload_append(self->server->service->client, &upload, self->offset, self->first->data, self->first->size,
                             on_step, self);
    } else if (ended) {
        self->stored(request);
    }
}

/* NULL: there is no memory for it. */
static struct part *part_create(struct service *service)
{
    if (!service_charge(service, sizeof(struct part)))
        return NULL;
    struct part *part = malloc(sizeof(*part));
    if (part == NULL)
        service_refund(service, sizeof(struct part));
    return part;
}

static void queue(struct upload *self, const char *data, size_t size)
{
    struct http_server *server = self->server;
    while (size > 0 && self->status == SLUICE_OK) {
        if (self->last == NULL || self->last->size == SLUICE_CHUNK_BYTES) {
            struct part *part = part_create(server->service);
            if (part == NULL) {
                fail(self, SLUICE_BUSY, "requests in flight have reached the gateway's --memory limit; try again");
                return;
            }
            part->next = NULL;
            part->size = 0;
            *(self->last != NULL ? &self->last->next : &self->first) = part;
            self->last = part;
            self->parts++;
        }
        size_t room = SLUICE_CHUNK_BYTES - self->last->size, taken = size < room ? size : room;
        memcpy(self->last->data + self->last->size, data, taken);
        self->last->size += taken;
        data += taken;
        size -= taken;
    }
}

bool upload__open(struct request *request)
{
    struct upload *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return false;
    const char *id = request__parameter(request, "upload", NULL);
    *self = (struct upload){
        .server = request->server, .request = request, .hidden = id == NULL, .offset = upload__offset(request)};
    (void)snprintf(self->id, sizeof(self->id), "%s", id != NULL ? id : "");
    self->unchecked = request->digest != NULL && digest_active(request->digest);
    request->upload = self;
    service_refund(request->call.service, request->memory);
    request->memory = 0;
    queue(self, collect__data(&request->body), request->body.size);
    collect__free(&request->body);
    return true;
}

enum sluice_status upload__take(struct request *request, const char *data, size_t size, const char **why)
{
    struct upload *self = request->upload;
    queue(self, data, size);
    advance(self);
    *why = self->detail;
    return self->status;
}

void upload__flush(struct request *request, void (*stored)(struct request *request))
{
    request->upload->unchecked = false;
    request->upload->stored = stored;
    advance(request->upload);
}

bool upload__reject(struct request *request)
{
    struct upload *self = request->upload;
    self->unchecked = true;
    return !self->hidden && self->appended;
}

static void on_committed(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status == SLUICE_NOT_FOUND && request->upload->hidden)
        reply__problem(request, SLUICE_UNAVAILABLE, "%s", expired);
    else
        request->upload->committed(request, answer);
}

void upload__commit(struct request *request, const struct sluice_write *write, sluice_done done)
{
    struct sluice_operation put = write->operations[0];
    struct sluice_write commit = *write;
    put.data_size = request->upload->offset;
    commit.operations = &put;
    request->upload->committed = done;
    service_write(&request->call, &commit, request->upload->id, on_committed, request);
}

static void ignore(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    (void)answer;
}

void upload__close(struct request *request)
{
    struct upload *self = request->upload;
    if (self == NULL)
        return;
    const struct sluice_upload upload = named(request, self->id);
    if (self->committed == NULL && (self->hidden || (self->unchecked && self->appended)) && self->id[0] != '\0' &&
        !self->server->service->closing)
        sluice_upload_abort(self->server->service->client, &upload, ignore, NULL);
    server__pause_body(request, false);
    request->upload = NULL;
    self->request = NULL;
    if (!self->busy)
        upload_free(self);
}

/* --- Routes --- */

uint64_t upload__offset(const struct request *request)
{
    return service_number(&request->call, "offset");
}

bool upload__check_parameters(struct request *request, bool required)
{
    const uint64_t offset = upload__offset(request);
    const char *id = request__parameter(request, "upload", NULL), *length = request->headers.content_length;
    if ((id != NULL || required || offset != 0) && rules_upload(id) != NULL) {
        reply__problem(request, SLUICE_INVALID, "%s", rules_upload(id));
        return false;
    }
    bool has_body = request->headers.transfer_encoding != NULL || (length != NULL && strcmp(length, "0") != 0);
    if (offset > request->call.service->object_bytes_max)
        reply__problem(request, SLUICE_TOO_LARGE, "offset is beyond the limit of %llu bytes for a value",
                       (unsigned long long)request->call.service->object_bytes_max);
    else if (has_body && offset % SLUICE_CHUNK_BYTES != 0)
        reply__problem(request, SLUICE_INVALID, "the offset of a body must be a multiple of %llu",
                       (unsigned long long)SLUICE_CHUNK_BYTES);
    return !request->replied;
}

bool upload__check(struct request *request)
{
    return upload__check_parameters(request, true);
}

static void reply_status(struct request *request)
{
    const struct sluice_upload upload = named(request, request->upload->id);
    sluice_upload_status(request->call.service->client, &upload, reply__done, request);
}

void upload__append(struct request *request)
{
    upload__flush(request, reply_status);
}
