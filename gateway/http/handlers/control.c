/* Administrative operations: their bodies become arguments for the service. */
#include <stdlib.h>
#include <string.h>

#include "gateway/http/http__.h"

static bool take_text(struct request *request, const char *name, const char *text, size_t size)
{
    const struct parameter *parameter = operation_parameter(request->call.operation, name);
    return request__passed(request, service_argument_text(&request->call, parameter, text, size));
}

static bool read_body(struct request *request)
{
    if (request->body.size == 0)
        return true;
    const struct parameter *parameter = request->call.operation->parameters;
    while (parameter->name != NULL && parameter->place != IN_BODY)
        parameter++;
    if (parameter->name == NULL)
        return request__members(request);
    return request__takes_json(request, "the body") &&
           take_text(request, parameter->name, collect__data(&request->body), request->body.size);
}

void control__run(struct request *request)
{
    if (read_body(request))
        service_run(&request->call, reply__done, request);
}

/* --- The upload of a lambda --- */

#define MANIFEST_BYTES_MAX (256u << 10)

struct upload {
    struct MHD_PostProcessor *parts; /* multipart/form-data; NULL: the body is the file */
    struct request *request;
    struct collect file, manifest;
    bool has_file, has_manifest;
    char *filename; /* NULL: none */
};

static void release_upload(struct request *request)
{
    struct upload *self = request->state;
    if (self->parts != NULL)
        MHD_destroy_post_processor(self->parts);
    collect__free(&self->file);
    collect__free(&self->manifest);
    free(self->filename);
    free(self);
}

/* A part of the form, or a piece of one. Returning MHD_NO stops the reader. */
static enum MHD_Result on_part(void *arg, enum MHD_ValueKind kind, const char *key, const char *filename,
                               const char *content_type, const char *encoding, const char *data, uint64_t offset,
                               size_t size)
{
    (void)kind;
    (void)content_type;
    struct upload *self = arg;
    bool is_file = key != NULL && strcmp(key, "file") == 0;
    bool is_manifest = key != NULL && strcmp(key, "manifest") == 0;
    bool *seen = is_file ? &self->has_file : &self->has_manifest;
    struct collect *into = is_file ? &self->file : &self->manifest;
    uint64_t limit = is_file ? self->request->call.service->options->value_bytes_max : MANIFEST_BYTES_MAX;
    if (!is_file && !is_manifest) {
        reply__problem(self->request, SLUICE_INVALID, "the form may have only the parts file and manifest");
        return MHD_NO;
    }
    if (encoding != NULL && strcmp(encoding, "binary") != 0 && strcmp(encoding, "8bit") != 0 &&
        strcmp(encoding, "7bit") != 0) {
        reply__problem(self->request, SLUICE_UNSUPPORTED_MEDIA, "a part must not have a Content-Transfer-Encoding");
        return MHD_NO;
    }
    if (offset == 0 && *seen) {
        reply__problem(self->request, SLUICE_INVALID, "the part %s is given twice", is_file ? "file" : "manifest");
        return MHD_NO;
    }
    /* curl calls its standard input "-". */
    if (is_file && !*seen && filename != NULL && strcmp(filename, "-") != 0)
        self->filename = strdup(filename);
    *seen = true;
    if (size > 0 && !collect__append(into, data, size, limit)) {
        if (into->size + size > limit)
            reply__problem(self->request, SLUICE_TOO_LARGE, "the part %s is larger than the limit of %llu bytes",
                           is_file ? "file" : "manifest", (unsigned long long)limit);
        return MHD_NO;
    }
    return MHD_YES;
}

bool control__check_upload(struct request *request)
{
    const char *name = request__parameter(request, "name", NULL), *type = request->headers.content_type;
    bool form = parse_media_type_is(type, "multipart/form-data");
    if (!form && name == NULL && !parse_media_type_is(type, "application/json")) {
        reply__problem(request, SLUICE_UNSUPPORTED_MEDIA,
                       "send multipart/form-data with the parts file and manifest, the file alone with ?name=NAME, or "
                       "a manifest with an \"object\" as application/json");
        return false;
    }
    struct upload *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        reply__problem(request, SLUICE_MEMORY, "there is no memory for an upload now; try again");
        return false;
    }
    request->state = self;
    request->release = release_upload;
    self->request = request;
    if (!form)
        return true;
    self->parts = MHD_create_post_processor(request->connection, 4096, on_part, self);
    if (self->parts == NULL)
        reply__problem(request, SLUICE_INVALID, "multipart/form-data needs a boundary, of at most 70 characters");
    return self->parts != NULL;
}

bool control__upload_data(struct request *request, const char *data, size_t size)
{
    struct upload *self = request->state;
    if (self->parts == NULL)
        return collect__append(&self->file, data, size, request->call.service->options->value_bytes_max);
    if (MHD_post_process(self->parts, data, size) == MHD_YES)
        return true;
    if (!request->replied)
        reply__problem(request, SLUICE_INVALID, "the form is malformed, or there is no memory for it");
    return false;
}

/* A JSON object is never a lambda's code, so such a body is the manifest. */
static void body_as_manifest(const struct request *request, struct upload *self)
{
    if (!parse_media_type_is(request->headers.content_type, "application/json") || self->file.size > MANIFEST_BYTES_MAX)
        return;
    const char *body = collect__data(&self->file);
    size_t at = 0;
    while (at < self->file.size && strchr(" \t\r\n", body[at]) != NULL)
        at++;
    if (request__parameter(request, "name", NULL) != NULL && (at == self->file.size || body[at] != '{'))
        return;
    const struct collect empty = self->manifest;
    self->manifest = self->file;
    self->file = empty;
    self->has_manifest = true;
}

void control__upload(struct request *request)
{
    struct upload *self = request->state;
    if (self->parts != NULL) {
        enum MHD_Result ended = MHD_destroy_post_processor(self->parts);
        self->parts = NULL;
        if (ended != MHD_YES) {
            reply__problem(request, SLUICE_INVALID, "the form is malformed: it ends before its last boundary");
            return;
        }
    } else {
        body_as_manifest(request, self);
    }
    if ((self->has_manifest && !take_text(request, "manifest", collect__data(&self->manifest), self->manifest.size)) ||
        (self->filename != NULL && !take_text(request, "filename", self->filename, strlen(self->filename))))
        return;
    request->call.value = self->file.value;
    request->call.value_size = self->file.size;
    service_run(&request->call, reply__done, request);
}
