#include "cli/objects/removal.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"

struct progress {
    const char *prefix;
    bool dry_run;
    char *after; /* NULL: the first step */
    bool more;
    size_t deleted;
};

static void show_step(const struct cli_common *common, const json_t *step)
{
    size_t i;
    const json_t *key;
    if (common->json) {
        cli_print_json(step);
        return;
    }
    json_array_foreach(json_object_get(step, "deleted"), i, key)
    {
        cli_print_text(stdout, json_string_value(key), json_string_length(key));
        (void)putchar('\n');
    }
    json_array_foreach(json_object_get(step, "changed"), i, key)
        cli_complain(common, "%s was written meanwhile, and is left as it is", json_string_value(key));
}

static int take_step(const struct cli_common *common, struct progress *self)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_must_status(bytes_printf(&path, "/v1/delete-prefix"));
    cli_query(&path, "prefix", self->prefix);
    cli_query(&path, "after", self->after);
    cli_query(&path, "dry_run", self->dry_run ? "true" : NULL);
    struct http_request request = {.method = "POST", .path = cli_text(&path), .what = self->prefix, .repeatable = true};
    int code = http_call(common, &request, &answer);
    json_t *step = code == CLI_OK ? http_json(common, &answer) : NULL;
    const char *next = json_string_value(json_object_get(step, "next"));
    if (step != NULL)
        show_step(common, step);
    self->deleted += json_array_size(json_object_get(step, "deleted"));
    self->more = json_is_true(json_object_get(step, "more"));
    free(self->after);
    self->after = next == NULL ? NULL : cli_must(strdup(next));
    json_decref(step);
    http_answer_free(&answer);
    bytes_free(&path);
    return code == CLI_OK && step == NULL ? CLI_ERROR : code;
}

int cli_rm_prefix(const struct cli_common *common, const char *prefix, bool dry_run)
{
    struct progress self = {.prefix = prefix, .dry_run = dry_run, .more = true};
    int code = CLI_OK;
    while (code == CLI_OK && self.more)
        code = take_step(common, &self);
    free(self.after);
    (void)fflush(stdout);
    if (code != CLI_OK && self.deleted > 0 && !dry_run)
        cli_complain(common, "stopped after %zu objects; run the command again to delete the rest", self.deleted);
    else if (code == CLI_OK && !common->json)
        (void)fprintf(stderr, "%s %zu object%s\n", dry_run ? "would delete" : "deleted", self.deleted,
                      self.deleted == 1 ? "" : "s");
    return code;
}

struct purge {
    struct cli_common common;
    const char *key;
};

static error_t parse_purge(int key, char *arg, struct argp_state *state)
{
    struct purge *self = state->input;
    switch (key) {
    case ARGP_KEY_ARG:
        if (self->key != NULL)
            argp_error(state, "expected one KEY, but got another: %s", arg);
        self->key = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL || *self->key == '\0')
            argp_error(state, "expected a KEY");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

int cli_purge(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_purge,
        .children = cli_common_child,
        .args_doc = "KEY",
        .doc = "Deletes an object together with all of its versions. This cannot be undone.\v"
               "It needs the admin role for the key, and is refused while a hold keeps one of the versions. Earlier "
               "backups still contain them, and the next backup must be a full one.\n"
               "Example:\n"
               "  sluice purge farm/visitors/2716\n" CLI_EXIT_DOC};
    struct purge self = {0};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    cli_key_path(&path, "/v1/purge/", self.key);
    struct http_request request = {.method = "POST", .path = cli_text(&path), .what = self.key};
    int code = http_do(&self.common, &request, self.key, "purged");
    bytes_free(&path);
    return code;
}
