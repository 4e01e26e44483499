#include "cli/inputs/common.h"

#include <stdlib.h>

#include "cli/common/http.h"
#include "core/base/clock.h"
#include "protocol/input.h"

const char *inputs_parse_every(const struct argp_state *state, const char *text, char out[DURATION_TEXT_BYTES])
{
    const uint64_t ms = input_every_parse(text);
    if (ms == 0)
        argp_error(state, "--every must be " INPUT_EVERY_EXPECTED "; got: %s", text);
    duration_format(ms * NS_PER_MS, out);
    return out;
}

const char *inputs_every_text(const json_t *object, char out[DURATION_TEXT_BYTES])
{
    const json_int_t ms = json_integer_value(json_object_get(object, "every_ms"));
    duration_format((uint64_t)ms * NS_PER_MS, out);
    return ms > 0 ? out : "-";
}

static int call(const struct cli_common *common, const char *route, const char *name, const char *body,
                const char *done)
{
    struct bytes path = {0};
    cli_prefix_path(&path, route, name);
    struct http_request request = {
        .method = body != NULL ? "PUT" : "DELETE", .path = cli_text(&path), .what = name, .repeatable = true};
    if (body != NULL)
        http_add_json(common, &request, body);
    const int code = http_do(common, &request, name, done);
    bytes_free(&path);
    return code;
}

int inputs_put(const struct cli_common *common, const char *route, const char *name, json_t *body, const char *done)
{
    if (body == NULL) {
        cli_complain(common, "the options must be UTF-8");
        return CLI_USAGE;
    }
    char *text = cli_must(json_dumps(body, JSON_COMPACT));
    const int code = call(common, route, name, text, done);
    free(text);
    json_decref(body);
    return code;
}

int inputs_delete(const struct cli_common *common, const char *route, const char *name, const char *done)
{
    return call(common, route, name, NULL, done);
}
