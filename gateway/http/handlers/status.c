/* The two documents that are not JSON: the metrics, and the description of the API. */
#include "gateway/http/http__.h"

/* Compiled in, so that the description always is of this program. */
static const unsigned char description[] = {
#embed "../../../openapi.yaml"
};

static void on_metrics(void *arg, const struct sluice_answer *answer)
{
    struct emit text = {0};
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(arg, answer);
        return;
    }
    emit_text(&text, answer->json);
    reply__response(arg, 200, reply__json_response(&text, "text/plain; version=0.0.4"));
}

void status__run_metrics(struct request *request)
{
    service_run(&request->call, on_metrics, request);
}

void status__openapi(struct request *request)
{
    reply__static(request, 200, "application/yaml", (const char *)description, sizeof(description));
}
