/* The requests that another cluster's gateway makes for its mirrors. */
#include "gateway/http/http__.h"
#include "gateway/service/admin/mirrors.h"

static void on_response(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    const struct sluice_object *body = &answer->objects[0];
    if (!request__charge(request, body->data_size)) {
        reply__problem(request, SLUICE_BUSY, "requests in flight have reached the gateway's --memory limit; try again");
        return;
    }
    struct MHD_Response *response =
        MHD_create_response_from_buffer(body->data_size, (void *)body->data, MHD_RESPMEM_MUST_COPY);
    if (response != NULL) {
        reply__header(response, "Content-Type", "application/octet-stream");
        reply__sandbox(response);
    }
    reply__response(request, 200, response);
}

bool mirror__check(struct request *request)
{
    return request__passed(request, service_check(&request->call));
}

void mirror__run(struct request *request)
{
    const struct slice body = {collect__data(&request->body), request->body.size};
    service_mirror_call(&request->call, request->call.operation->role == AUTH_WRITE, body, on_response, request);
}
