/* sluice label. */
#include "cli/objects/label.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/labels.h"

struct label {
    struct cli_common common;
    const char *key, *version;
    json_t *set, *remove;
};

enum { OPTION_VERSION = 0x200, OPTION_REMOVE };

static void add_text(const struct argp_state *state, json_t *list, const char *text)
{
    if (json_array_append_new(list, json_string(text)) != 0)
        argp_error(state, "a label must be UTF-8");
}

static error_t parse_option(int key, char *arg, struct argp_state *state)
{
    struct label *self = state->input;
    switch (key) {
    case OPTION_VERSION:
        (void)cli_number(state, "--version", arg, 1, INT64_MAX);
        self->version = arg;
        return 0;
    case OPTION_REMOVE:
        add_text(state, self->remove, arg);
        return 0;
    case ARGP_KEY_ARG:
        if (self->key == nullptr)
            self->key = arg;
        else if (strchr(arg, '=') == nullptr)
            argp_error(state, "expected NAME=VALUE, but got: %s", arg);
        else
            add_text(state, self->set, arg);
        return 0;
    case ARGP_KEY_END:
        if (self->key == nullptr || self->key[0] == '\0' ||
            json_array_size(self->set) + json_array_size(self->remove) == 0)
            argp_error(state, "expected a KEY, and NAME=VALUE or --remove NAME");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

int cli_label_send(const struct cli_common *common, const char *key, const char *version, const json_t *changes,
                   const char *done)
{
    struct bytes path = {};
    char *body = cli_must(json_dumps(changes, JSON_COMPACT));
    cli_key_path(&path, "/v1/label/", key);
    cli_query(&path, "version", version);
    struct http_request request = {.method = "POST", .path = cli_text(&path), .what = key, .repeatable = true};
    http_add_json(common, &request, body);
    const int code = http_do(common, &request, key, done);
    bytes_free(&path);
    free(body);
    return code;
}

int cli_label(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"version", OPTION_VERSION, "NUMBER", 0, "The version to label, instead of the current value", 0},
        {"remove", OPTION_REMOVE, "NAME", 0, "Remove this label; repeat it for several", 0},
        {},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse_option,
                                     .children = cli_common_child,
                                     .args_doc = "KEY [NAME=VALUE...]",
                                     .doc = "Changes labels of a version, and keeps its others.\v"
                                            "This adds no reading and starts no lambda.\n"
                                            "Example:\n"
                                            "  sluice label frames/north --version 7 cow=2716\n" CLI_EXIT_DOC};
    json_auto_t *changes = cli_must(json_pack("{s:[], s:[]}", "set", "remove"));
    struct label self = {.set = json_object_get(changes, "set"), .remove = json_object_get(changes, "remove")};
    cli_parse(&argp, argc, argv, &self);
    return cli_label_send(&self.common, self.key, self.version, changes, "labelled");
}
