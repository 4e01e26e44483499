#include "gateway/http/common/sse.h"

#include <string.h>

void sse__emit_id(struct emit *out, const char *cursor)
{
    if (cursor == NULL || cursor[0] == '\0')
        return;
    emit_text(out, "id: ");
    emit_text(out, cursor);
    emit_char(out, '\n');
}

void sse__emit_error(struct emit *out, enum sluice_status status, const char *detail)
{
    emit_text(out, "event: error\ndata: ");
    reply__problem_emit(out, status, (unsigned)sluice_status_http(status), detail != NULL ? detail : "", NULL);
    emit_text(out, "\n\n");
}

void sse__reply(struct request *request, struct MHD_Response *response)
{
    if (response != NULL) {
        reply__header(response, "Cache-Control", "no-store");
        reply__header(response, "X-Accel-Buffering", "no");
    }
    reply__response(request, 200, response);
}

/* The standard has EventSource send both headers. `sluice watch` sends only the first, and expects a status. */
static bool is_event_source(const struct request *request)
{
    if (request->endpoint == NULL || !request->endpoint->events)
        return false;
    const char *accept = request->headers.accept;
    const char *cache = MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Cache-Control");
    return accept != NULL && strcmp(accept, "text/event-stream") == 0 && cache != NULL &&
           strcmp(cache, "no-cache") == 0;
}

/* EventSource gives up for good on any status but 200, and reconnects when a stream ends. */
bool sse__ask_to_reconnect(struct request *request, enum sluice_status status, const char *detail)
{
    int http = sluice_status_http(status);
    if ((http != 429 && http != 503 && http != 504) || !is_event_source(request))
        return false;
    struct emit text = {0};
    emit_text(&text, SSE_RETRY_TEXT);
    /* By the standard, an event without an id would make the client forget its cursor. */
    const char *cursor = request->headers.last_event_id;
    if (cursor != NULL && strpbrk(cursor, "\r\n") == NULL)
        sse__emit_id(&text, cursor);
    sse__emit_error(&text, status, detail);
    sse__reply(request, reply__json_response(&text, "text/event-stream"));
    return true;
}
