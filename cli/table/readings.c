#include "cli/table/readings.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "protocol/text/json_members.h"

/* A delete, and a value that is too large or corrupt, count as empty. */
static void take_line(struct readings *self, struct json_text line, struct bytes *scratch)
{
    struct reading reading = {.start = self->values.size};
    for (struct json_members members = {.rest = line}; json_members_next(&members);) {
        if (json_text_equals(members.name, json_text_of("\"object_time_ns\"")))
            reading.time_ns = strtoull(members.value.data + 1, NULL, 10);
        if (!json_text_equals(members.name, json_text_of("\"data\"")))
            continue;
        const char *base64 = decode_string(members.value, scratch).data;
        if (base64 != NULL && cli_base64_decode(base64, &self->values))
            reading.size = self->values.size - reading.start;
    }
    if (reading.time_ns != 0)
        self->items[self->count++] = reading;
}

int readings_fetch(struct readings *self, const struct cli_common *common, const char *key, uint64_t from_ns,
                   uint64_t to_ns, size_t limit)
{
    struct bytes path = {0}, scratch = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/history/", key);
    cli_must_status(bytes_printf(&path, "?clock=object&order=desc&data=true&truncate=true&limit=%zu&to=%" PRIu64 "ns",
                                 limit, to_ns));
    if (from_ns != 0)
        cli_must_status(bytes_printf(&path, "&from=%" PRIu64 "ns", from_ns));
    struct http_request request = {.method = "GET", .path = cli_text(&path), .what = key, .quiet = {403, 404, 410}};
    http_add(common, &request, "Accept", "application/x-ndjson");
    const int code = http_call(common, &request, &answer);
    readings_deinit(self);
    *self = (struct readings){.items = cli_must(calloc(limit, sizeof(*self->items))), .gone = answer.status == 410};
    const char *line = code == CLI_OK ? cli_text(&answer.body) : "";
    for (const char *end; self->count < limit && (end = strchr(line, '\n')) != NULL; line = end + 1)
        take_line(self, (struct json_text){line, (size_t)(end - line)}, &scratch);
    (void)cli_text(&self->values);
    const bool expected = self->gone || answer.status == 403 || answer.status == 404;
    http_answer_free(&answer);
    bytes_free(&scratch);
    bytes_free(&path);
    return expected ? CLI_OK : code;
}

struct json_text readings_value(const struct readings *self, const struct reading *reading)
{
    return (struct json_text){(const char *)self->values.data + reading->start, reading->size};
}

void readings_deinit(struct readings *self)
{
    free(self->items);
    bytes_free(&self->values);
}
