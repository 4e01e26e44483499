#include "gateway/http/handlers/copy.h"

#include <string.h>
#include <strings.h>

#include "api/sluice_large.h"
#include "gateway/text/media.h"

#define BODY_ERROR "a copy has an empty body, and no upload"

bool copy__wanted(const struct request *request)
{
    return request__parameter(request, "copy", NULL) != NULL;
}

/* curl -d '' and urllib send the type of a form without being asked to. */
static bool replaces_type(const struct headers *headers)
{
    return headers->content_type != NULL && strcasecmp(headers->content_type, "application/x-www-form-urlencoded") != 0;
}

/* A number alone is that version of the current epoch, as in GET ?version=. */
static bool read_version(const struct request *request, struct sluice_copy *out)
{
    size_t size;
    const char *text = request__parameter(request, "copy_version", &size);
    if (text != NULL && !parse_tag(text, size, &out->epoch, &out->version))
        return false;
    out->epoch = out->epoch > 1 ? out->epoch : 0;
    return true;
}

static const char *copy_error(const struct request *request)
{
    const struct headers *headers = &request->headers;
    if (!copy__wanted(request))
        return request__parameter(request, "copy_version", NULL) != NULL ? "copy_version belongs to copy=SOURCE" : NULL;
    if ((headers->content_length != NULL && strcmp(headers->content_length, "0") != 0) ||
        request__parameter(request, "upload", NULL) != NULL)
        return BODY_ERROR;
    if (!read_version(request, &(struct sluice_copy){0}))
        return "copy_version must be the source's version, as in its ETag: 7, or 2.7 where it has an epoch";
    if (!replaces_type(headers) && !media_is_identity(headers->content_encoding))
        return "a copy replaces Content-Encoding only together with Content-Type";
    return NULL;
}

bool copy__check(struct request *request)
{
    const char *error = copy_error(request);
    if (error != NULL)
        reply__problem(request, SLUICE_INVALID, "%s", error);
    return error == NULL;
}

void copy__send(struct request *request, const struct sluice_write *write, sluice_done done)
{
    struct sluice_operation put = write->operations[0];
    struct sluice_write own = *write;
    struct sluice_copy copy = {.keep_type = !replaces_type(&request->headers),
                               .keep_labels = request->headers.labels == NULL};
    if (put.data_size > 0 || request->upload != NULL) { /* a chunked body */
        reply__problem(request, SLUICE_INVALID, BODY_ERROR);
        return;
    }
    copy.source = request__parameter(request, "copy", &copy.source_size);
    (void)read_version(request, &copy);
    put.content_type_size = copy.keep_type ? 0 : put.content_type_size;
    own.operations = &put;
    service_copy(&request->call, &own, &copy, done, request);
}
