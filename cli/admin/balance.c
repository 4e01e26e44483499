/* sluice cluster balance */
#include "cli/admin/balance.h"

#include <stdio.h>
#include <string.h>

#include "cli/common/http.h"

struct balance {
    struct cli_common common;
    const char *method; /* NULL: only show the setting */
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct balance *self = state->input;
    if (key != ARGP_KEY_ARG)
        return ARGP_ERR_UNKNOWN;
    if (self->method != NULL || (strcmp(arg, "on") != 0 && strcmp(arg, "off") != 0))
        argp_error(state, "expected either on or off; got: %s", arg);
    self->method = strcmp(arg, "on") == 0 ? "POST" : "DELETE";
    return 0;
}

int cli_cluster_balance(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "[on|off]",
        .doc = "Shows or sets whether replicas move to emptier disks, and leadership to less busy nodes.\v"
               "It is on in a new cluster, and off in one that an earlier release founded. Moves that have begun "
               "finish after you turn it off.\n"
               "Examples:\n"
               "  sluice cluster balance on\n" CLI_EXIT_DOC};
    struct balance self = {0};
    struct http_answer answer = {0};
    cli_parse(&argp, argc, argv, &self);
    struct http_request request = {.method = "GET", .path = "/v1/cluster"};
    if (self.method != NULL)
        request = (struct http_request){.method = self.method, .path = "/v1/cluster/balancing"};
    const int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    http_answer_free(&answer);
    if (json == NULL)
        return code == CLI_OK ? CLI_ERROR : code;
    const bool on = json_is_true(json_object_get(json, "balancing"));
    if (self.common.json)
        printf("{\"balancing\":%s}\n", on ? "true" : "false");
    else
        printf("balancing is %s\n", on ? "on" : "off");
    json_decref(json);
    return CLI_OK;
}
