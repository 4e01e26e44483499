/* Graphs, and new configurations of lambdas: documents that libsluice checks, with the place of what is wrong. */
#include <stdlib.h>
#include <string.h>

#include "gateway/http/http__.h"

/* The body as text that ends with a zero byte; free it. NULL: it has replied. */
static char *read_text(struct request *request, const char *what)
{
    if (!request__takes_json(request, what))
        return NULL;
    size_t size = request->body.size;
    if (size == 0 || memchr(collect__data(&request->body), '\0', size) != NULL) {
        reply__problem(request, SLUICE_INVALID, "%s is a JSON object: %s", what,
                       size == 0 ? "the body is empty" : "there is a zero byte in it");
        return NULL;
    }
    char *text = strndup(collect__data(&request->body), size);
    if (text == NULL)
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
    return text;
}

void graph__get(struct request *request)
{
    sluice_graph_get(request->service->client, &request->call, request->key, reply__done, request);
}

void graph__put(struct request *request)
{
    char *document = read_text(request, "a graph");
    if (document != NULL)
        sluice_graph_put(request->service->client, &request->call, request->key, document, reply__done, request);
    free(document);
}

void graph__delete(struct request *request)
{
    sluice_graph_delete(request->service->client, &request->call, request->key, reply__done, request);
}

void lambda__configure(struct request *request)
{
    char *config = read_text(request, "a configuration");
    if (config != NULL)
        sluice_lambda_configure(request->service->client, &request->call, request->key, config, reply__done, request);
    free(config);
}
