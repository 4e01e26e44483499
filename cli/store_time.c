/* Relative TIME arguments that name commit timestamps. Those run on cluster time, which can be far from this machine's
 * clock, so the command asks the cluster for the difference once its options are known. */
#include <stdlib.h>
#include <string.h>

#include "cli/http.h"
#include "core/base/clock.h"

#define RELATIVE_MAX 4 /* no command has more options that take a time */

static struct relative {
    char *out; /* NULL: unused */
    uint64_t age_ns;
} relative[RELATIVE_MAX];

/* The highest time that a node reports; 0 if none does, as in earlier releases or where a proxy hides the status. */
static uint64_t cluster_time(const struct cli_common *common)
{
    struct http_request request = {.method = "GET", .path = "/v1/cluster", .quiet = {403, 404}};
    struct http_answer answer = {0};
    const json_t *node;
    size_t i;
    uint64_t highest = 0;
    int code = http_call(common, &request, &answer);
    if (code != CLI_OK && answer.status != 403 && answer.status != 404)
        exit(code);
    json_t *json = json_loadb((const char *)answer.body.data, answer.body.size, 0, NULL);
    http_answer_free(&answer);
    json_array_foreach(json_object_get(json, "nodes"), i, node)
    {
        const char *text = json_string_value(json_object_get(json_object_get(node, "clock"), "time_ns"));
        uint64_t time = 0;
        if (text != NULL && clock_parse(text, strlen(text), &time) && time > highest)
            highest = time;
    }
    json_decref(json);
    return highest;
}

static void shift_relative_times(const struct cli_common *common)
{
    uint64_t now = cluster_time(common);
    for (size_t i = 0; now != 0 && i < RELATIVE_MAX && relative[i].out != NULL; i++)
        snprintf(relative[i].out, CLI_TIME_BYTES, "%llu",
                 (unsigned long long)(relative[i].age_ns < now ? now - relative[i].age_ns : 1));
}

void cli_store_time(const struct argp_state *state, const char *text, char out[CLI_TIME_BYTES])
{
    bool is_now = strcmp(text, "now") == 0;
    size_t count = 0;
    cli_read_time(state, text, out);
    for (size_t i = 0; i < RELATIVE_MAX; i++)
        if (relative[i].out != NULL && relative[i].out != out) /* an option may be given twice */
            relative[count++] = relative[i];
    if ((is_now || text[0] == '-') && count < RELATIVE_MAX)
        relative[count++] = (struct relative){out, is_now ? 0 : clock_realtime_ns() - strtoull(out, NULL, 10)};
    memset(relative + count, 0, (RELATIVE_MAX - count) * sizeof(relative[0]));
    cli_shift_times = count > 0 ? shift_relative_times : NULL;
}
