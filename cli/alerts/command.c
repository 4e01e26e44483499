/* sluice alert: lists and marks alerts, and shows their rules. */
#include "cli/alerts/command.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "cli/objects/label.h"
#include "core/base/clock.h"
#include "protocol/alerts/records.h"

constexpr size_t SHOWN_DEFAULT = 50;

enum { OPTION_FROM = 0x200, OPTION_TO, OPTION_STATE, OPTION_KEY, OPTION_LIMIT };

struct alert_command {
    struct cli_common common;
    unsigned needs, takes; /* arguments */
    const char *arguments[2], *state, *key;
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];
    size_t limit;
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct alert_command *self = state->input;
    switch (key) {
    case OPTION_FROM:
    case OPTION_TO:
        cli_store_time(state, arg, key == OPTION_FROM ? self->from : self->to);
        return 0;
    case OPTION_STATE:
    case OPTION_KEY:
        *(key == OPTION_STATE ? &self->state : &self->key) = arg;
        return 0;
    case OPTION_LIMIT:
        self->limit = cli_number(state, "--limit", arg, 1, INT32_MAX);
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num >= self->takes)
            argp_error(state, "unexpected argument: %s", arg);
        else
            self->arguments[state->arg_num] = arg;
        return 0;
    case ARGP_KEY_END:
        if (state->arg_num < self->needs)
            argp_error(state, "expected %s", state->root_argp->args_doc ?: "more arguments");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const char *text_of(const json_t *object, const char *member, const char *otherwise)
{
    return json_string_value(json_object_get(object, member)) ?: otherwise;
}

static struct cli_table table_with(const char *const *headings)
{
    struct cli_table table = {};
    while (headings[table.columns] != nullptr)
        table.columns++;
    for (size_t i = 0; i < table.columns; i++)
        cli_table_cell(&table, headings[i]);
    return table;
}

/* --- Alerts --- */

int cli_alerts_fetch(const struct cli_common *common, const char *path, size_t limit, json_t *out)
{
    json_auto_t *page = nullptr;
    int code;
    do {
        struct bytes url = {};
        cli_must_status(bytes_printf(&url, "%s", path));
        cli_query(&url, "limit", limit != 0 && limit <= SHOWN_DEFAULT + 1 ? "100" : "10000");
        cli_query(&url, "cursor", text_of(page, "cursor", nullptr));
        json_decrefp(&page);
        code = http_get_json(common, cli_text(&url), "the alerts", &page);
        bytes_free(&url);
        json_array_extend(out, json_object_get(page, "alerts"));
    } while (text_of(page, "cursor", nullptr) != nullptr && (limit == 0 || json_array_size(out) < limit));
    while (limit != 0 && json_array_size(out) > limit)
        json_array_remove(out, json_array_size(out) - 1);
    return code;
}

static void add_row(struct cli_table *table, const json_t *alert)
{
    const uint64_t start = strtoull(text_of(alert, "start_ns", ""), nullptr, 10);
    const uint64_t end = strtoull(text_of(alert, "end_ns", ""), nullptr, 10);
    const json_t *verdict = json_object_get(alert, "verdict");
    const double seconds = (double)(end - start) / (double)NS_PER_S;
    char duration[32] = "-";
    if (end != 0)
        (void)snprintf(duration, sizeof(duration), "%.1f%s",
                       seconds / (seconds < 120    ? 1
                                  : seconds < 7200 ? 60
                                                   : 3600),
                       seconds < 120    ? "s"
                       : seconds < 7200 ? "m"
                                        : "h");
    cli_table_cell(table, text_of(alert, "id", "-"));
    cli_table_cell(table, text_of(alert, "state", "-"));
    cli_table_cell(table, duration);
    cli_table_cell(table, text_of(alert, "page", "-"));
    cli_table_cell(table, verdict == nullptr ? "-" : json_is_true(verdict) ? "true" : "false");
    cli_table_cell(table, text_of(alert, "text", "-"));
}

static int alert_ls(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"from", OPTION_FROM, "TIME", 0, "Only alerts that last until this event time or later", 0},
        {"to", OPTION_TO, "TIME", 0, "Only alerts that start by this event time", 0},
        {"state", OPTION_STATE, "STATE", 0, "open, closed, retracted or all (default: no unmarked retracted ones)", 0},
        {"key", OPTION_KEY, "KEY", 0, "Only those of this watched key", 0},
        {"limit", OPTION_LIMIT, "NUMBER", 0, "Show at most so many (default: 50, and all with --json)", 0},
        {},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "[RULE]",
                                     .doc = "Lists alerts, the newest first.\v"
                                            "Example:\n"
                                            "  sluice alert ls bearing --from -1d\n" CLI_TIME_DOC CLI_EXIT_DOC};
    struct alert_command self = {.takes = 1, .common.timeout_ms = CLI_PATIENCE_MS};
    struct bytes path = {};
    json_auto_t *alerts = cli_must(json_array());
    cli_parse(&argp, argc, argv, &self);
    cli_must_status(bytes_printf(&path, "/v1/alerts"));
    cli_query(&path, "rule", self.arguments[0]);
    cli_query(&path, "key", self.key);
    cli_query(&path, "state", self.state);
    cli_query(&path, "from", self.from[0] != '\0' ? self.from : nullptr);
    cli_query(&path, "to", self.to[0] != '\0' ? self.to : nullptr);
    const bool is_cut = self.limit == 0 && !self.common.json;
    const int code = cli_alerts_fetch(&self.common, cli_text(&path), is_cut ? SHOWN_DEFAULT + 1 : self.limit, alerts);
    bytes_free(&path);
    for (size_t i = 0; self.common.json && i < json_array_size(alerts); i++)
        cli_print_json(json_array_get(alerts, i));
    if (self.common.json || code != CLI_OK)
        return code;
    struct cli_table table = table_with((const char *[]){"ID", "STATE", "LASTED", "PAGE", "MARK", "CAUSE", nullptr});
    for (size_t i = 0; i < json_array_size(alerts) && (!is_cut || i < SHOWN_DEFAULT); i++)
        add_row(&table, json_array_get(alerts, i));
    cli_table_print(&table);
    if (is_cut && json_array_size(alerts) > SHOWN_DEFAULT)
        cli_complain(&self.common, "these are the newest 50; --limit or --to shows others");
    return CLI_OK;
}

static int alert_mark(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "ID true|false|none",
                                     .doc = "Says whether an alert was real.\v"
                                            "Example:\n"
                                            "  sluice alert mark alerts/bearing/press/2026-05-01T06:00:03.000Z "
                                            "false\n" CLI_EXIT_DOC};
    struct alert_command self = {.needs = 2, .takes = 2};
    cli_parse(&argp, argc, argv, &self);
    const char *id = self.arguments[0], *mark = self.arguments[1];
    const bool clears = strcmp(mark, "none") == 0;
    if (strncmp(id, ALERT_PREFIX, strlen(ALERT_PREFIX)) != 0 ||
        (!clears && strcmp(mark, "true") != 0 && strcmp(mark, "false") != 0)) {
        cli_complain(&self.common, "expected an ID from `sluice alert ls`, and then true, false or none");
        return CLI_USAGE;
    }
    json_auto_t *changes = cli_must(clears ? json_pack("{s:[s]}", "remove", ALERT_VERDICT_LABEL)
                                           : json_pack("{s:[s+]}", "set", ALERT_VERDICT_LABEL "=", mark));
    return cli_label_send(&self.common, id, nullptr, changes, clears ? "unmarked" : "marked");
}

/* --- Rules --- */

static int alert_rules(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .doc = "Lists the rules, which a site file declares under \"alerts\".\v"
                                            "Example:\n"
                                            "  sluice alert rules\n" CLI_EXIT_DOC};
    struct alert_command self = {};
    json_auto_t *response = nullptr;
    cli_parse(&argp, argc, argv, &self);
    const int code = http_get_json(&self.common, "/v1/rules", "the rules", &response);
    const json_t *rules = json_object_get(response, "rules");
    for (size_t i = 0; self.common.json && i < json_array_size(rules); i++)
        cli_print_json(json_array_get(rules, i));
    if (self.common.json || code != CLI_OK)
        return code;
    struct cli_table table =
        table_with((const char *[]){"RULE", "WATCH", "STATE", "KEYS", "WAITING", "ERROR", nullptr});
    for (size_t i = 0; i < json_array_size(rules); i++) {
        const json_t *each = json_array_get(rules, i);
        char scratch[CLI_NUMBER_BYTES];
        cli_table_cell(&table, text_of(each, "name", "-"));
        cli_table_cell(&table, text_of(json_object_get(each, "rule"), "watch", "-"));
        cli_table_cell(&table, text_of(each, "state", "-"));
        cli_table_cell(&table, cli_member(each, "keys", scratch));
        cli_table_cell(&table, cli_member(each, "waiting_pages", scratch));
        cli_table_cell(&table, text_of(each, "webhook_error", text_of(each, "error", "-")));
    }
    cli_table_print(&table);
    return CLI_OK;
}

static int alert_rm(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "RULE",
                                     .doc = "Removes a rule. Its alerts and their evidence stay.\v"
                                            "Example:\n"
                                            "  sluice alert rm bearing\n" CLI_EXIT_DOC};
    struct alert_command self = {.needs = 1, .takes = 1};
    struct bytes path = {};
    cli_parse(&argp, argc, argv, &self);
    cli_must_status(bytes_printf(&path, "/v1/rules/"));
    cli_encode(&path, self.arguments[0], false);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = self.arguments[0]};
    const int code = http_do(&self.common, &request, self.arguments[0], "rule removed");
    bytes_free(&path);
    return code;
}

int cli_alert(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"ls", "list alerts", alert_ls},
        {"mark", "say whether an alert was real", alert_mark},
        {"rules", "list the rules, and how they are doing", alert_rules},
        {"rm", "remove a rule", alert_rm},
        {},
    };
    return cli_dispatch("sluice alert", "A rule in a site file raises an alert for each episode of a signal.\n",
                        commands, argc, argv);
}
