#include "gateway/http/common/labels.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool create(struct request *request)
{
    request->labels = calloc(1, sizeof(*request->labels));
    if (request->labels == NULL)
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
    return request->labels != NULL;
}

struct header_pass {
    struct sluice_labels *labels;
    const char *why;
};

static enum MHD_Result on_header(void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct header_pass *pass = arg;
    (void)kind;
    if (value != NULL && strcasecmp(name, LABELS_HEADER) == 0)
        pass->why = labels_from_header(value, pass->labels);
    return pass->why == NULL ? MHD_YES : MHD_NO;
}

bool labels__read_header(struct request *request)
{
    if (request->headers.labels == NULL || request->method == METHOD_GET || request->method == METHOD_HEAD)
        return true;
    if (!create(request))
        return false;
    struct header_pass pass = {.labels = request->labels};
    (void)MHD_get_connection_values(request->connection, MHD_HEADER_KIND, on_header, &pass);
    if (pass.why == NULL && request->labels->size > 0 && request->endpoint->body != BODY_VALUE)
        pass.why =
            "only a put, a patch or an event has this header. A batch has labels in its operations, an upload in "
            "its final put, and a delete carries no labels";
    if (pass.why != NULL)
        reply__problem(request, SLUICE_INVALID, LABELS_HEADER ": %s", pass.why);
    return pass.why == NULL;
}

bool labels__read_filter(struct request *request)
{
    struct slice query = {request->target.query, request->target.query_size}, value;
    const char *why = NULL;
    if (!create(request))
        return false;
    while (why == NULL && parse_query_next(&query, PARSE_REPEATABLE, &value)) {
        char requirement[HTTP_TARGET_BYTES_MAX];
        size_t size;
        why = parse_percent(value.data, value.size, requirement, &size)
                  ? sluice_label_filter_add(request->labels, requirement, size)
                  : "a percent sign must be followed by two hex digits, not 00";
    }
    if (why != NULL)
        reply__problem(request, SLUICE_INVALID, "label: %s", why);
    return why == NULL;
}

void labels__reply(struct MHD_Response *response, const struct sluice_object *object)
{
    char text[LABELS_HEADER_BYTES];
    if (object->labels_size == 0)
        return;
    labels_to_header(object->labels, object->labels_size, text);
    reply__header(response, LABELS_HEADER, text);
}
