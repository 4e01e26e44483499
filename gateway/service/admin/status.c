/* The state of the gateway and the cluster. */
#include <stdlib.h>

#include "api/sluice_quota.h"
#include "client/level.h"
#include "gateway/mirror/mirror.h"
#include "gateway/service/admin/handlers__.h"
#include "gateway/service/admin/quotas.h"
#include "gateway/service/auth/grants.h"
#include "gateway/service/inputs/table.h"

/* A gateway that has never reached a node waits this long for the cluster map, well below a scraper's timeout. */
#define UNREACHABLE_TIMEOUT_MS 500

void status__cluster(struct service_call *call)
{
    sluice_cluster(HANDLER_CLIENT(call), HANDLER_DONE(call));
}

void status__health(struct service_call *call)
{
    service_succeed(call, "{\"status\":\"ok\"}");
}

static const char *why_not_ready(const struct service *service, bool one_node)
{
    if (service->closing || service->draining)
        return "this gateway is shutting down";
    if (one_node ? sluice_reachable(service->client) : sluice_ready(service->client))
        return NULL;
    if (sluice_reachable(service->client) && sluice__barrier(service->client) != NULL)
        return sluice__barrier(service->client);
    return sluice_reachable(service->client)
               ? "no majority of the nodes responds, or they have no quorum; look at the nodes' logs"
               : "no node responds; look at the nodes' logs and at --nodes";
}

void status__ready(struct service_call *call)
{
    const char *why = why_not_ready(call->service, service_chose(call, "require", "node"));
    if (why == NULL) {
        service_succeed(call, "{\"status\":\"ready\"}");
        return;
    }
    (void)service_refuse(call, SLUICE_UNAVAILABLE, "%s", why);
    service_fail(call, HANDLER_DONE(call));
}

/* Gathers the metrics of the nodes, the quotas, the lambdas and the graphs, one request after another. Without a
 * quorum it asks only about the nodes, because the other figures would be partial. */
struct scrape {
    struct service_call *call;
    struct emit cluster;
};

static void answer_metrics(struct service_call *call, const struct emit *cluster)
{
    struct service *service = call->service;
    struct emit text = {0};
    service_emit_metrics(service, &text);
    if (cluster != NULL)
        emit_bytes(&text, cluster->out.data, cluster->out.size);
    emit_char(&text, '\0');
    if (text.failed) {
        (void)service_no_memory(call);
        service_fail(call, HANDLER_DONE(call));
    } else {
        service_succeed(call, (const char *)text.out.data);
    }
    emit_free(&text);
}

static void finish(struct scrape *self)
{
    const char *why = NULL;
    if (auth_everything(self->call->subject, AUTH_METRICS, &why) == SLUICE_OK)
        mirrors_emit_metrics(self->call->service->shared->mirrors, &self->cluster);
    if (sluice_ready(self->call->service->client))
        input_table_emit_metrics(self->call->service->shared->inputs, self->call, &self->cluster);
    answer_metrics(self->call, &self->cluster);
    emit_free(&self->cluster);
    free(self);
}

static void on_graphs(void *arg, const struct sluice_answer *answer)
{
    struct scrape *self = arg;
    if (answer->status == SLUICE_OK)
        metrics_emit_graphs(answer->json, &self->cluster);
    finish(self);
}

/* Asks for the lambdas or the graphs that the token may see. */
static void ask_visible(struct scrape *self,
                        void (*get)(struct sluice_client *, const struct sluice_call *, const char *, sluice_done,
                                    void *),
                        sluice_done done)
{
    struct sluice_client *client = self->call->service->client;
    if (grants_enter(self->call))
        get(HANDLER_CLIENT(self->call), NULL, done, self);
    else
        done(self, &(struct sluice_answer){.status = SLUICE_MEMORY});
    grants_leave(client);
}

static void on_lambdas(void *arg, const struct sluice_answer *answer)
{
    struct scrape *self = arg;
    if (answer->status == SLUICE_OK)
        metrics_emit_lambdas(answer->json, &self->cluster);
    ask_visible(self, sluice_graph_get, on_graphs);
}

static void on_quotas(void *arg, const struct sluice_answer *answer)
{
    struct scrape *self = arg;
    if (answer->status == SLUICE_OK)
        quotas__emit_metrics(self->call, answer->json, &self->cluster);
    ask_visible(self, sluice_lambda_get, on_lambdas);
}

static void on_nodes(void *arg, const struct sluice_answer *answer)
{
    struct scrape *self = arg;
    if (answer->status == SLUICE_OK)
        metrics_emit_nodes(answer->json, &self->cluster);
    if (sluice_ready(self->call->service->client))
        sluice_quota_get(HANDLER_CLIENT(self->call), NULL, on_quotas, self);
    else
        finish(self);
}

void status__metrics(struct service_call *call)
{
    struct scrape *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        answer_metrics(call, NULL);
        return;
    }
    self->call = call;
    struct sluice_call limits = call->store;
    if (!sluice_reachable(call->service->client))
        limits.timeout_ms = UNREACHABLE_TIMEOUT_MS;
    sluice_cluster(call->service->client, &limits, on_nodes, self);
}
