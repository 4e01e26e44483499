/* quota: limits on what is stored below a prefix, and on the requests for it. */
#include "cli/admin/quota.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "protocol/map/quota.h"
#include "protocol/text/size.h"

#define OPTION_LIMIT 256 /* plus an enum quota_limit */
#define OPTION_RESET (OPTION_LIMIT + QUOTA_LIMITS)
#define CELL_BYTES   (2 * CLI_NUMBER_BYTES + 4)

struct quota {
    struct cli_common common;
    char *prefix;
    bool wants_prefix;
    uint64_t limits[QUOTA_LIMITS];
    json_t *body; /* of a put */
};

static const struct argp_option put_options[] = {
    {"bytes", OPTION_LIMIT + QUOTA_BYTES, "SIZE", 0, "Size of all retained versions, such as 10G", 0},
    {"objects", OPTION_LIMIT + QUOTA_OBJECTS, "N", 0, "Objects that are not deleted", 0},
    {"shards", OPTION_LIMIT + QUOTA_SHARDS, "N", 0, "Shards of the pools at and below the prefix", 0},
    {"rate", OPTION_LIMIT + QUOTA_RATE, "N", 0, "Requests per second at each gateway", 0},
    {"reset", OPTION_RESET, "LIMIT", 0, "Remove a limit, such as rate; repeatable", 0},
    {0},
};

static void take_prefix(struct quota *self, const struct argp_state *state, char *arg)
{
    if (!self->wants_prefix || self->prefix != NULL)
        argp_error(state, "unexpected argument: %s", arg);
    self->prefix = arg + (arg[0] == '/');
    size_t size = strlen(self->prefix);
    if (size > 0 && self->prefix[size - 1] == '/')
        self->prefix[--size] = '\0';
    const char *why = quota_prefix_error(self->prefix, size);
    if (why != NULL)
        argp_error(state, "%s", why);
}

static void reset_limit(const struct quota *self, const struct argp_state *state, const char *name)
{
    size_t i = 0;
    while (i < QUOTA_LIMITS && strcmp(quota_limit_names[i], name) != 0)
        i++;
    if (i == QUOTA_LIMITS)
        argp_error(state, "--reset: expected bytes, objects, shards or rate; got: %s", name);
    json_object_set_new(self->body, name, json_null());
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct quota *self = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        for (size_t i = 0; i < QUOTA_LIMITS; i++)
            self->limits[i] = QUOTA_UNLIMITED;
        return 0;
    case OPTION_LIMIT + QUOTA_BYTES:
        if (!size_parse(arg, strlen(arg), &self->limits[QUOTA_BYTES]) || self->limits[QUOTA_BYTES] > QUOTA_AMOUNT_MAX)
            argp_error(state, "--bytes must be " SIZE_EXPECTED ", up to 8PiB; got: %s", arg);
        return 0;
    case OPTION_LIMIT + QUOTA_OBJECTS:
        self->limits[QUOTA_OBJECTS] = cli_number(state, "--objects", arg, 0, QUOTA_AMOUNT_MAX);
        return 0;
    case OPTION_LIMIT + QUOTA_SHARDS:
        self->limits[QUOTA_SHARDS] = cli_number(state, "--shards", arg, 0, QUOTA_AMOUNT_MAX);
        return 0;
    case OPTION_LIMIT + QUOTA_RATE:
        self->limits[QUOTA_RATE] = cli_number(state, "--rate", arg, 1, QUOTA_RATE_MAX);
        return 0;
    case OPTION_RESET:
        reset_limit(self, state, arg);
        return 0;
    case ARGP_KEY_ARG:
        take_prefix(self, state, arg);
        return 0;
    case ARGP_KEY_END:
        if (self->wants_prefix && self->prefix == NULL)
            argp_error(state, "the PREFIX of a quota is missing");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const char *amount(const json_t *object, enum quota_limit limit, char out[CLI_NUMBER_BYTES])
{
    if (limit != QUOTA_BYTES)
        return cli_member(object, quota_limit_names[limit], out);
    cli_member_size(object, quota_limit_names[limit], out);
    return out;
}

static void add_row(struct cli_table *table, const json_t *quota)
{
    char used[CLI_NUMBER_BYTES], most[CLI_NUMBER_BYTES], cell[CELL_BYTES];
    cli_table_cell(table, cli_member(quota, "prefix", used));
    for (enum quota_limit limit = QUOTA_BYTES; limit <= QUOTA_SHARDS; limit++) {
        (void)snprintf(cell, sizeof(cell), "%s / %s", amount(json_object_get(quota, "used"), limit, used),
                       amount(quota, limit, most));
        cli_table_cell(table, cell);
    }
    (void)snprintf(cell, sizeof(cell), "%s%s", amount(quota, QUOTA_RATE, most),
                   json_object_get(quota, "rate") != NULL ? "/s" : "");
    cli_table_cell(table, cell);
    cli_table_cell(table, cli_member(quota, "state", used));
}

static void show(const struct quota *self, const json_t *quotas)
{
    static const char *const headings[] = {"PREFIX", "BYTES", "OBJECTS", "SHARDS", "RATE", "STATE"};
    struct cli_table table = {.columns = sizeof(headings) / sizeof(headings[0])};
    if (self->common.json) {
        for (size_t i = 0; i < json_array_size(quotas); i++)
            cli_print_json(json_array_get(quotas, i));
        return;
    }
    for (size_t i = 0; i < table.columns; i++)
        cli_table_cell(&table, headings[i]);
    for (size_t i = 0; i < json_array_size(quotas); i++)
        add_row(&table, json_array_get(quotas, i));
    cli_table_print(&table);
}

/* Sends a request that answers with one quota, and shows it. `body` may be NULL. */
static int call(const struct quota *self, const char *method, const char *body)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/quotas/", self->prefix);
    struct http_request request = {.method = method, .path = cli_text(&path), .what = self->prefix, .repeatable = true};
    if (body != NULL)
        http_add_json(&self->common, &request, body);
    int code = http_call(&self->common, &request, &answer);
    json_t *quotas = code == CLI_OK ? json_pack("[o]", http_json(&self->common, &answer)) : NULL;
    if (quotas != NULL)
        show(self, quotas);
    else if (code == CLI_OK)
        code = CLI_ERROR;
    json_decref(quotas);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int quota_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .doc = "Lists the quotas that your token may read, as usage / limit.\v"
                                            "Example:\n"
                                            "  sluice quota ls\n" CLI_EXIT_DOC};
    struct quota self = {0};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/quotas", "the quotas", &json);
    if (code == CLI_OK)
        show(&self, json_object_get(json, "quotas"));
    json_decref(json);
    return code;
}

static int quota_get(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "PREFIX",
                                     .doc = "Shows a quota, as usage / limit.\v"
                                            "Example:\n"
                                            "  sluice quota get farm\n" CLI_EXIT_DOC};
    struct quota self = {.wants_prefix = true};
    cli_parse(&argp, argc, argv, &self);
    return call(&self, "GET", NULL);
}

static int quota_put(int argc, char **argv)
{
    static const struct argp argp = {
        .options = put_options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "PREFIX",
        .doc = "Creates a quota, or changes the limits that you name and keeps the others.\v"
               "You need the admin role for a prefix above PREFIX.\n"
               "Example:\n"
               "  sluice quota put farm --bytes 10G --objects 1000000 --shards 16 --rate 500\n" CLI_EXIT_DOC};
    struct quota self = {.wants_prefix = true, .body = cli_must(json_object())};
    cli_parse(&argp, argc, argv, &self);
    char *body = cli_must(quota_limits_write(self.limits, self.body) ? json_dumps(self.body, JSON_COMPACT) : NULL);
    int code = call(&self, "PUT", body);
    free(body);
    json_decref(self.body);
    return code;
}

static int quota_rm(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "PREFIX",
                                     .doc = "Removes a quota. The objects stay.\v"
                                            "Example:\n"
                                            "  sluice quota rm farm\n" CLI_EXIT_DOC};
    struct quota self = {.wants_prefix = true};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    cli_key_path(&path, "/v1/quotas/", self.prefix);
    struct http_request request = {
        .method = "DELETE", .path = cli_text(&path), .what = self.prefix, .repeatable = true};
    int code = http_do(&self.common, &request, self.prefix, "quota removed");
    bytes_free(&path);
    return code;
}

int cli_quota(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"ls", "list the quotas with their usage", quota_ls},
        {"get", "show a quota with its usage", quota_get},
        {"put", "create or change a quota", quota_put},
        {"rm", "remove a quota", quota_rm},
        {0},
    };
    return cli_dispatch("sluice quota", "A quota limits the bytes, objects, shards and request rate below a prefix.\n",
                        commands, argc, argv);
}
