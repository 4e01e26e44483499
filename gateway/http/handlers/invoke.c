#include "gateway/http/handlers/invoke.h"

#include <poll.h>

bool invoke__check(struct request *request)
{
    if (request->headers.if_match == NULL && request->headers.if_none_match == NULL)
        return object__check_put(request);
    reply__problem(request, SLUICE_INVALID, "a call takes no conditions; leave out If-Match and If-None-Match");
    return false;
}

bool invoke__has_gone(void *arg)
{
    const struct request *request = arg;
    struct pollfd socket = {.fd = request->peer->fd, .events = POLLRDHUP};
    return poll(&socket, 1, 0) > 0;
}

void invoke__headers(const struct request *request, struct MHD_Response *response, const struct sluice_object *object)
{
    struct emit key = {0};
    emit_path(&key, object->key, object->key_size);
    emit_char(&key, '\0');
    if (!key.failed)
        reply__header(response, "Sluice-Key", (const char *)key.out.data);
    emit_free(&key);
    reply__trace(request, response, object);
}
