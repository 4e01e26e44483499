/* Relative TIME arguments. Cluster time can be far from this machine's clock, so the command asks the cluster for it
 * once its options are known. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "core/base/clock.h"

#define RELATIVE_MAX 4 /* no command has more options that take a time */

static struct relative {
    char *out; /* NULL: unused */
    uint64_t age_ns;
} relative[RELATIVE_MAX];
static bool for_write;

/* NULL if the token or a proxy does not allow the request. */
static json_t *get_if_allowed(const struct cli_common *common, const char *path)
{
    struct http_request request = {.method = "GET", .path = path, .quiet = {403, 404}, .optional = true};
    struct http_answer answer = {0};
    int code = http_call(common, &request, &answer);
    if (code != CLI_OK && answer.status != 403 && answer.status != 404 && answer.sender != HTTP_FROM_STRANGER)
        exit(code);
    json_t *json = code == CLI_OK ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    http_answer_free(&answer);
    return json;
}

static uint64_t time_member(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    uint64_t time = 0;
    return text != NULL && clock_parse(text, strlen(text), &time) ? time : 0;
}

/* The highest time that a node reports. A proxy may hide the status: then it is the time of a listing, which
 * needs every shard. */
uint64_t cli_cluster_time(const struct cli_common *common)
{
    json_t *json = get_if_allowed(common, "/v1/cluster");
    const json_t *node;
    size_t i;
    uint64_t highest = 0;
    json_array_foreach(json_object_get(json, "nodes"), i, node)
    {
        const uint64_t time = time_member(json_object_get(node, "clock"), "time_ns");
        highest = time > highest ? time : highest;
    }
    json_decref(json);
    if (highest == 0) {
        json = get_if_allowed(common, "/v1/objects?limit=1");
        highest = time_member(json, "at_ns");
        json_decref(json);
    }
    return highest;
}

static void shift_relative_times(const struct cli_common *common)
{
    const uint64_t asked = clock_realtime_ns();
    uint64_t now = cli_cluster_time(common);
    const uint64_t answered = clock_realtime_ns();
    /* The status waits for nodes that hang, which could make a write late. A clock that agrees with it is fresher. */
    if (for_write && asked <= now && now <= answered)
        now = answered;
    if (now == 0)
        cli_complain(common, "warning: the store's time cannot be read, so \"now\" and ages use this machine's clock");
    for (size_t i = 0; now != 0 && i < RELATIVE_MAX && relative[i].out != NULL; i++)
        snprintf(relative[i].out, CLI_TIME_BYTES, "%llu",
                 (unsigned long long)(relative[i].age_ns < now ? now - relative[i].age_ns : 1));
}

static void note_if_relative(const char *text, char out[CLI_TIME_BYTES])
{
    uint64_t age_ns = 0;
    size_t count = 0;
    for (size_t i = 0; i < RELATIVE_MAX; i++)
        if (relative[i].out != NULL && relative[i].out != out) /* an option may be given twice */
            relative[count++] = relative[i];
    if ((strcmp(text, "now") == 0 || cli_age(text, &age_ns)) && count < RELATIVE_MAX)
        relative[count++] = (struct relative){out, age_ns};
    memset(relative + count, 0, (RELATIVE_MAX - count) * sizeof(relative[0]));
    cli_shift_times = count > 0 ? shift_relative_times : NULL;
}

void cli_store_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES])
{
    cli_read_time(state, text, out);
    note_if_relative(text, out);
}

void cli_event_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES])
{
    for_write = true;
    cli_time(state, text, out);
    note_if_relative(text, out);
}
