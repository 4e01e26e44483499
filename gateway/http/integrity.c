#include "gateway/http/integrity.h"

#include "gateway/http/handlers/large.h"

struct field_pass {
    struct request *request;
    enum sluice_status status;
    char error[DIGEST_ERROR_BYTES];
};

static enum MHD_Result on_field(void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct field_pass *pass = arg;
    struct request *request = pass->request;
    (void)kind;
    if (value == NULL || !digest_concerns(name, value))
        return MHD_YES;
    if (request->digest == NULL)
        request->digest = digest_create();
    pass->status = request->digest != NULL ? digest_field(request->digest, name, value, pass->error) : SLUICE_MEMORY;
    return pass->status == SLUICE_OK ? MHD_YES : MHD_NO;
}

static bool passed(const struct field_pass *pass)
{
    struct request *request = pass->request;
    if (pass->status == SLUICE_OK)
        return true;
    bool aborts = request->upload != NULL && upload__reject(request);
    reply__problem(request, pass->status, "%s%s", pass->error,
                   aborts ? ". The upload had stored part of this body and is aborted; start a new upload" : "");
    return false;
}

bool integrity__open(struct request *request)
{
    if (request->headers.digest == NULL || request->endpoint->body == BODY_NONE)
        return true;
    struct field_pass pass = {.request = request, .error = "there is no memory for a digest now; try again"};
    (void)MHD_get_connection_values(request->connection, MHD_HEADER_KIND, on_field, &pass);
    return passed(&pass);
}

bool integrity__check(struct request *request)
{
    if ((request->digest == NULL && request->headers.transfer_encoding == NULL) || request->endpoint->body == BODY_NONE)
        return true;
    struct field_pass pass = {.request = request, .error = "there is no memory for a digest now; try again"};
    const struct slice body = {collect__data(&request->body), request->body.size};
    if (request->digest == NULL)
        request->digest = digest_create();
    if (request->digest != NULL) /* what a trailer asks for can no longer start at the body's first byte */
        digest_update(request->digest, "", 0);
    else
        pass.status = SLUICE_MEMORY;
    if (pass.status == SLUICE_OK)
        (void)MHD_get_connection_values(request->connection, MHD_FOOTER_KIND, on_field, &pass);
    if (pass.status == SLUICE_OK)
        pass.status = digest_finish(request->digest, body.size == request->body_bytes ? &body : NULL, pass.error);
    return passed(&pass);
}
