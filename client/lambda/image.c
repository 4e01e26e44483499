/* The file of a lambda that was uploaded, read back: to be put to work with another configuration, or again. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lambda/lambda__.h"
#include "protocol/lambda/files/kept_files.h"

static bool request(struct image *self);

/* Where the file has gone the lambda has not: it is no missing lambda that the user asked for. */
static void try_next_copy(struct image *self)
{
    struct reply failed = {.status = SLUICE_CONFLICT,
                           .detail = "the file of that lambda is not kept any more; upload it again"};
    if (self->version != 0 && self->copies_tried++ < KEPT_FILES) {
        if (request(self))
            return;
        failed = (struct reply){.status = SLUICE_MEMORY, .detail = "no memory for the request"};
    }
    self->done(self, &failed, NULL, 0);
}

static void got(struct ask *ask, const struct reply *reply)
{
    struct image *self = LIST__OF(ask, struct image, ask);
    struct wire_record_view view;
    struct reply failed = *reply;
    size_t offset = 0;
    if (reply->status != SLUICE_OK) {
        if (reply->status == SLUICE_NOT_FOUND || reply->status == SLUICE_DELETED || reply->status == SLUICE_GONE)
            try_next_copy(self);
        else
            self->done(self, reply, NULL, 0);
        return;
    }
    failed.status = SLUICE_INTERNAL;
    failed.detail = "the node's response cannot be read";
    if (wire_record_next(reply->body, reply->body_size, &offset, &view) != 1 ||
        (view.record->flags & WIRE_RECORD_VALUE) == 0) {
        self->done(self, &failed, NULL, 0);
        return;
    }
    if (self->copies_tried > 0 && !kept_file_is(self->version, view.content_type, view.record->content_type_size)) {
        try_next_copy(self);
        return;
    }
    size_t size = view.record->carried_size;
    struct sluice_value *file = sluice_value_create((uint32_t)size);
    if (file != NULL) {
        memcpy(sluice_value_data(file), view.value, size);
        self->done(self, NULL, file, size);
    } else {
        failed.status = SLUICE_MEMORY;
        failed.detail = "no memory for the lambda's file";
        self->done(self, &failed, NULL, 0);
    }
}

static bool request(struct image *self)
{
    const uint64_t version = self->copies_tried > 0 ? 0 : self->version;
    const char *suffix = self->copies_tried > 0 ? kept_file_suffix(self->copies_tried - 1)
                         : version == 0         ? LAMBDA__IN_SERVICE
                                                : "";
    char key[sizeof(LAMBDA__KEY_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + sizeof(LAMBDA__IN_SERVICE)];
    int key_size = snprintf(key, sizeof(key), LAMBDA__KEY_PREFIX "%s%s", self->lambda, suffix);
    image__deinit(self);
    if (key_size < 0 || (size_t)key_size >= sizeof(key))
        return false;
    struct query query = query_of_latest((struct slice){key, (size_t)key_size});
    query.get.by_version = version != 0;
    query.get.version = version;
    self->query = query_dup(&query);
    if (self->query == NULL)
        return false;
    job__ask_key(self->job, &self->ask, self->query, got);
    self->ask.flags |= WIRE_FLAG_ADMIN;
    ask__start(&self->ask);
    return true;
}

static bool start(struct image *self, struct job *job, const char *lambda, uint64_t version,
                  void (*done)(struct image *self, const struct reply *failed, struct sluice_value *file, size_t size))
{
    (void)snprintf(self->lambda, sizeof(self->lambda), "%s", lambda);
    self->job = job;
    self->version = version;
    self->done = done;
    return request(self);
}

bool image__fetch(struct image *self, struct job *job, const char *lambda, uint64_t version,
                  void (*done)(struct image *self, const struct reply *failed, struct sluice_value *file, size_t size))
{
    self->copies_tried = 0;
    return start(self, job, lambda, version, done);
}

bool image__fetch_copy(struct image *self, struct job *job, const char *lambda, uint64_t version,
                       void (*done)(struct image *self, const struct reply *failed, struct sluice_value *file,
                                    size_t size))
{
    self->copies_tried = 1;
    return start(self, job, lambda, version, done);
}

void image__deinit(struct image *self)
{
    ask__cancel(&self->ask);
    free(self->query);
    self->query = NULL;
}
