/* Errors as the clients of InfluxDB expect them. */
#include <string.h>

#include "gateway/http/influx/influx.h"

/* Clients of InfluxDB 1, such as Telegraf, discard their points after any 4xx status. */
unsigned influx__error_status(const struct request *request, unsigned http)
{
    return http == 429 && influx__is_write(request) && strcmp(request->route->path, "/write") == 0 ? 503 : http;
}

const char *influx__error_members(const struct request *request, const char *detail, struct emit *storage)
{
    if (!influx__is_write(request))
        return NULL;
    emit_text(storage, "\"error\":");
    emit_string(storage, detail, strlen(detail));
    emit_text(storage, ",\"message\":");
    emit_string(storage, detail, strlen(detail));
    emit_char(storage, '\0');
    return storage->failed ? NULL : (const char *)storage->out.data;
}
