/* How the gateway and the cluster are. */
#include <stdlib.h>
#include <string.h>

#include "gateway/http/http__.h"

/* Compiled in, so that the description always is of this program. */
__asm__(".section .rodata\n"
        ".global openapi__text\n"
        ".type openapi__text, @object\n"
        "openapi__text:\n"
        ".incbin \"openapi.yaml\"\n"
        "openapi__end:\n"
        ".byte 0\n"
        ".balign 8\n"
        ".global openapi__size\n"
        ".type openapi__size, @object\n"
        "openapi__size:\n"
        ".quad openapi__end - openapi__text\n"
        ".previous\n");

bool status__check(struct request *request)
{
    (void)request;
    return true; /* any token will do */
}

void status__cluster(struct request *request)
{
    sluice_cluster(request->service->client, &request->call, reply__done, request);
}

void status__health(struct request *request)
{
    static const char text[] = "{\"status\":\"ok\"}";
    reply__static(request, 200, "application/json", text, sizeof(text) - 1);
}

void status__ready(struct request *request)
{
    static const char text[] = "{\"status\":\"ready\"}";
    const struct sluice_client *client = request->service->client;
    const char *require = request__parameter(request, "require", NULL);
    bool one_node = require != NULL && strcmp(require, "node") == 0;
    if (require != NULL && !one_node && strcmp(require, "quorum") != 0)
        reply__problem(request, SLUICE_INVALID, "require is quorum or node");
    else if (request->service->closing || request->service->draining)
        reply__problem(request, SLUICE_UNAVAILABLE, "this gateway is shutting down");
    else if (one_node ? sluice_reachable(client) : sluice_ready(client))
        reply__static(request, 200, "application/json", text, sizeof(text) - 1);
    else if (sluice_reachable(client))
        reply__problem(request, SLUICE_UNAVAILABLE,
                       "no majority of the nodes responds, or they have no quorum; look at the nodes' logs");
    else
        reply__problem(request, SLUICE_UNAVAILABLE, "no node responds; look at the nodes' logs and at --nodes");
}

/* What the cluster has told is kept while it is asked for more. */
static void release_told(struct request *request)
{
    emit_free(request->state);
    free(request->state);
}

/* The gateway's own figures need nobody. */
static void emit_metrics(struct request *request)
{
    struct http_server *server = request->server;
    struct emit text = {0};
    struct sluice_figures figures = {0};
    sluice_figures(server->service->client, &figures);
    metrics_emit(&server->service->metrics, &figures, server->service->memory, sluice_ready(server->service->client),
                 &text);
    request->service->transport_metrics(request->service->transport_arg, &text);
    const struct emit *told = request->state;
    if (told != NULL)
        emit_bytes(&text, told->out.data, told->out.size);
    reply__response(request, 200, reply__json_response(&text, "text/plain; version=0.0.4"));
}

static void on_graphs(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status == SLUICE_OK)
        metrics_emit_graphs(answer->json, request->state);
    emit_metrics(request);
}

static void on_lambdas(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status == SLUICE_OK)
        metrics_emit_lambdas(answer->json, request->state);
    sluice_graph_get(request->service->client, &request->call, NULL, on_graphs, request);
}

static void on_nodes(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status == SLUICE_OK)
        metrics_emit_nodes(answer->json, request->state);
    sluice_lambda_get(request->service->client, &request->call, NULL, on_lambdas, request);
}

void status__metrics(struct request *request)
{
    struct sluice_client *client = request->service->client;
    request->state = sluice_ready(client) ? calloc(1, sizeof(struct emit)) : NULL;
    if (request->state == NULL) {
        emit_metrics(request);
        return;
    }
    request->release = release_told;
    sluice_cluster(client, &request->call, on_nodes, request);
}

void status__openapi(struct request *request)
{
    reply__static(request, 200, "application/yaml", openapi__text, openapi__size);
}
