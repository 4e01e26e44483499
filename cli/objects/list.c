/* ls, history, snapshot: many objects or versions. Pages are followed by their cursors and shown as they come. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/labels.h"
#include "protocol/event_time/corrections.h"

#define PAGE_MAX  1000u
#define LIMIT_MAX (UINT64_C(1) << 53)

enum {
    OPTION_DELIMITER = 256,
    OPTION_LIMIT,
    OPTION_AT,
    OPTION_FROM,
    OPTION_TO,
    OPTION_DESC,
    OPTION_CLOCK,
    OPTION_LABEL,
    OPTION_SHOW_LABELS,
    OPTION_PREFIX,
    OPTION_START_AFTER
};

static const char *version_state(const json_t *version)
{
    return json_is_true(json_object_get(version, "deleted")) ? "deleted" : "put";
}

/* The page's size, for what is still wanted of `limit` (0: all). */
static void page_limit(struct bytes *path, uint64_t limit, uint64_t shown)
{
    char text[CLI_NUMBER_BYTES];
    uint64_t left = limit == 0 ? PAGE_MAX : limit - shown;
    snprintf(text, sizeof(text), "%llu", (unsigned long long)(left < PAGE_MAX ? left : PAGE_MAX));
    cli_query(path, "limit", text);
}

static const char *cursor_of(const json_t *page)
{
    const char *cursor = json_string_value(json_object_get(page, "cursor"));
    return cursor != NULL && *cursor != '\0' ? cursor : NULL;
}

/* Shows one page; returns how many lines that were. */
typedef uint64_t (*show_page)(void *self, const json_t *page);

/* What a listing does about pools below its prefix that no longer have its time. */
struct lost_pools {
    bool present;  /* the listing names no time, so the gateway reads them later instead of leaving them out */
    json_t *named; /* by prefix */
};

static void name_lost_pools(const struct cli_common *common, struct lost_pools *lost, const json_t *gaps)
{
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        char scratch[CLI_NUMBER_BYTES];
        const char *pool = cli_member(json_array_get(gaps, i), "pool", scratch);
        if (json_object_get(lost->named, pool) == NULL)
            cli_complain(common, "the pool \"%s\" no longer has the listing's time, so %s", pool,
                         lost->present ? "its keys are read at a later time" : "its keys may be missing");
        json_object_set_new(lost->named, pool, json_true());
    }
}

/* Fetches page after page of `base` until the last, or until `limit` lines were shown. With `full_pages`, a line can
 * stand for many entries, and `show` stops at the limit itself. `lost` is NULL for a history. */
static int follow_pages(const struct cli_common *common, struct bytes *base, const char *what, uint64_t limit,
                        bool full_pages, struct lost_pools *lost, show_page show, void *self)
{
    char *cursor = NULL;
    uint64_t shown = 0;
    bool open = false;
    int code = CLI_OK;
    do {
        struct bytes path = {0};
        json_t *page = NULL;
        cli_must_status(bytes_append(&path, base->data, base->size));
        page_limit(&path, full_pages ? 0 : limit, shown);
        cli_query(&path, "cursor", cursor);
        free(cursor);
        cursor = NULL;
        cli_query(&path, "gaps", lost != NULL ? "true" : NULL);
        code = http_get_json(common, cli_text(&path), what, &page);
        if (lost != NULL)
            name_lost_pools(common, lost, json_object_get(page, "gaps"));
        if (code == CLI_OK) {
            shown += show(self, page);
            open = json_is_false(json_object_get(page, "closed"));
            if (cursor_of(page) != NULL && (limit == 0 || shown < limit))
                cursor = cli_must(strdup(cursor_of(page)));
        }
        json_decref(page);
        bytes_free(&path);
    } while (code == CLI_OK && cursor != NULL && !ferror(stdout));
    if (open)
        cli_tell_open(common);
    free(cursor);
    return code;
}

/* --- ls ---------------------------------------------------------------------------------------------------------- */

struct ls {
    struct cli_common common;
    const char *prefix, *delimiter, *start_after, *clock;
    uint64_t limit;
    bool timed, facts, labels;
    struct sluice_labels filter;
    char at[CLI_TIME_BYTES];
    char *last_group; /* for show_grouped, like the next */
    uint64_t shown;
};

static const struct argp_option ls_options[] = {
    {"delimiter", OPTION_DELIMITER, "C", 0, "Group keys by their text up to the next C, like folders", 0},
    {"start-after", OPTION_START_AFTER, "KEY", 0, "List only the keys and groups that sort after KEY", 0},
    {"limit", OPTION_LIMIT, "N", 0, "Print at most N lines", 0},
    {"at", OPTION_AT, "TIME", 0, "List the objects as of this time", 0},
    {"clock", OPTION_CLOCK, "CLOCK", 0, CLI_AT_CLOCK_DOC, 0},
    {"label", OPTION_LABEL, "FILTER", 0, CLI_LABEL_FILTER_DOC, 0},
    {"show-labels", OPTION_SHOW_LABELS, NULL, 0, "Also show the labels, in the last column", 0},
    {"long", 'l', NULL, 0, "Also show version, size, content type and timestamp", 0},
    {0},
};

static error_t parse_ls(int key, char *arg, struct argp_state *state)
{
    struct ls *self = state->input;
    switch (key) {
    case OPTION_DELIMITER:
        self->delimiter = arg;
        return 0;
    case OPTION_START_AFTER:
        self->start_after = arg;
        return 0;
    case OPTION_LABEL:
        cli_label_filter_option(state, arg, &self->filter);
        return 0;
    case OPTION_SHOW_LABELS:
        self->labels = true;
        return 0;
    case OPTION_LIMIT:
        self->limit = cli_number(state, "--limit", arg, 1, LIMIT_MAX);
        return 0;
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        self->timed = true;
        return 0;
    case OPTION_CLOCK:
        self->clock = cli_at_clock(state, arg);
        return 0;
    case 'l':
        self->facts = true;
        return 0;
    case ARGP_KEY_ARG:
        if (self->prefix != NULL)
            argp_error(state, "expected one PREFIX; got another: %s", arg);
        self->prefix = arg[0] == '/' ? arg + 1 : arg;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void show_name(const struct ls *self, struct cli_table *table, const char *name, const json_t *object)
{
    char scratch[CLI_NUMBER_BYTES];
    if (!self->facts && self->labels) {
        cli_table_cell(table, name);
        cli_labels_cell(table, object);
        return;
    }
    if (!self->facts) {
        cli_print_text(stdout, name, strlen(name));
        putchar('\n');
        return;
    }
    cli_table_cell(table, object != NULL ? cli_member(object, "version", scratch) : "-");
    if (object != NULL)
        cli_member_size(object, "size", scratch);
    cli_table_cell(table, object != NULL ? scratch : "-");
    cli_table_cell(table, object != NULL ? cli_member(object, "content_type", scratch) : "-");
    cli_table_cell(table, object != NULL ? cli_member(object, "time", scratch) : "-");
    cli_table_cell(table, name);
    if (self->labels)
        cli_labels_cell(table, object);
}

/* Objects and prefixes come as two sorted lists; they are shown as one. */
static uint64_t show_ls(void *arg, const json_t *page)
{
    struct ls *self = arg;
    const json_t *objects = json_object_get(page, "objects"), *prefixes = json_object_get(page, "prefixes");
    size_t object_count = json_array_size(objects), prefix_count = json_array_size(prefixes), i = 0, k = 0;
    struct cli_table table = {.columns = (self->facts ? 5u : 1u) + self->labels};
    while (i < object_count || k < prefix_count) {
        const json_t *object = json_array_get(objects, i), *prefix = json_array_get(prefixes, k);
        const char *key = json_string_value(json_object_get(object, "key")), *folder = json_string_value(prefix);
        key = key != NULL ? key : "";
        folder = folder != NULL ? folder : "";
        bool next_is_object = k == prefix_count || (i < object_count && strcmp(key, folder) < 0);
        i += next_is_object;
        k += !next_is_object;
        if (!self->common.json) {
            show_name(self, &table, next_is_object ? key : folder, next_is_object ? object : NULL);
        } else if (next_is_object) {
            cli_print_json(object);
        } else {
            json_t *line = cli_must(json_pack("{s:s}", "prefix", folder));
            cli_print_json(line);
            json_decref(line);
        }
    }
    cli_table_print(&table);
    return object_count + prefix_count;
}

/* The gateway takes no delimiter with the source clock, so this groups the keys of a plain listing. */
static uint64_t show_grouped(void *arg, const json_t *page)
{
    struct ls *self = arg;
    const json_t *objects = json_object_get(page, "objects");
    json_t *grouped = cli_must(json_pack("{s:[],s:[]}", "objects", "prefixes"));
    size_t prefix_size = self->prefix != NULL ? strlen(self->prefix) : 0;
    for (size_t i = 0; i < json_array_size(objects) && (self->limit == 0 || self->shown < self->limit); i++) {
        char scratch[CLI_NUMBER_BYTES];
        const char *key = cli_member(json_array_get(objects, i), "key", scratch);
        const char *end = strchr(key + strnlen(key, prefix_size), self->delimiter[0]);
        if (end == NULL) {
            json_array_append(json_object_get(grouped, "objects"), json_array_get(objects, i));
            self->shown++;
        } else if (strncmp(key, self->last_group, (size_t)(end + 1 - key)) != 0) {
            free(self->last_group);
            self->last_group = cli_must(strndup(key, (size_t)(end + 1 - key)));
            json_array_append_new(json_object_get(grouped, "prefixes"), json_string(self->last_group));
            self->shown++;
        }
    }
    uint64_t lines = show_ls(self, grouped);
    json_decref(grouped);
    return lines;
}

int cli_ls(int argc, char **argv)
{
    static const struct argp argp = {
        .options = ls_options,
        .parser = parse_ls,
        .children = cli_common_child,
        .args_doc = "[PREFIX]",
        .doc = "Lists the objects whose keys start with PREFIX, in key order and as of one instant.\v"
               "PREFIX is plain text: farm matches farmland/x, but farm/ does not.\n"
               "Examples:\n"
               "  sluice ls farm/ -l\n"
               "  sluice ls farm/ --delimiter /        (like folders)\n"
               "  sluice ls farm/ --start-after farm/cow2716/photo --limit 100\n"
               "  sluice ls farm/ --label cow=2716 --show-labels\n"
               "  sluice ls farm/ --at -1d --json | jq .key\n"
               "  sluice ls cams/ --at -1s --clock event -l\n" CLI_CLOCK_DOC CLI_SOURCE_CLOCK_DOC CLI_TIME_DOC
                   CLI_EXIT_DOC};
    struct ls self = {0};
    cli_parse(&argp, argc, argv, &self);

    bool groups = self.clock != NULL && strcmp(self.clock, "source") == 0 && self.delimiter != NULL &&
                  strlen(self.delimiter) == 1 && (unsigned char)self.delimiter[0] < 0x80;
    const char *after = self.start_after != NULL ? self.start_after : "";
    self.last_group = cli_must(strdup(after + (after[0] == '/')));
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/objects"));
    cli_query(&path, "prefix", self.prefix);
    cli_query(&path, "delimiter", groups ? NULL : self.delimiter);
    cli_query(&path, "start_after", self.start_after);
    cli_query(&path, "at", self.timed ? self.at : NULL);
    cli_query(&path, "clock", self.clock);
    cli_label_filter_query(&path, &self.filter);
    struct lost_pools lost = {.present = !self.timed && (self.clock == NULL || strcmp(self.clock, "platform") == 0),
                              .named = cli_must(json_object())};
    int code = follow_pages(&self.common, &path, self.prefix, self.limit, groups, &lost,
                            groups ? show_grouped : show_ls, &self);
    if (code == CLI_OK && !lost.present && json_object_size(lost.named) > 0)
        code = CLI_NOT_FOUND;
    json_decref(lost.named);
    free(self.last_group);
    bytes_free(&path);
    return code;
}

/* --- history ----------------------------------------------------------------------------------------------------- */

struct history {
    struct cli_common common;
    const char *key, *clock;
    uint64_t limit;
    bool from_set, to_set, descending, headed, labels;
    bool prefix, by_event_time;
    struct sluice_labels filter;
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];
    unsigned long long superseded, withdrawals; /* rows that the table shows like any other put */
};

static const struct argp_option history_options[] = {
    {"from", OPTION_FROM, "TIME", 0, "Start at this time", 0},
    {"to", OPTION_TO, "TIME", 0, "End at this time", 0},
    {"clock", OPTION_CLOCK, "CLOCK", 0, "Clock of --from and --to: commit (the default) or event", 0},
    {"limit", OPTION_LIMIT, "N", 0, "Print at most N versions", 0},
    {"label", OPTION_LABEL, "FILTER", 0, CLI_LABEL_FILTER_DOC, 0},
    {"show-labels", OPTION_SHOW_LABELS, NULL, 0, "Also show the labels, in the last column", 0},
    {"desc", OPTION_DESC, NULL, 0, "List the newest version first", 0},
    {0},
};

static error_t parse_history(int key, char *arg, struct argp_state *state)
{
    struct history *self = state->input;
    switch (key) {
    case OPTION_FROM:
        cli_store_time(state, arg, self->from);
        self->from_set = true;
        return 0;
    case OPTION_TO:
        cli_store_time(state, arg, self->to);
        self->to_set = true;
        return 0;
    case OPTION_CLOCK:
        self->clock = cli_clock(state, arg);
        return 0;
    case OPTION_LABEL:
        cli_label_filter_option(state, arg, &self->filter);
        return 0;
    case OPTION_SHOW_LABELS:
        self->labels = true;
        return 0;
    case OPTION_LIMIT:
        self->limit = cli_number(state, "--limit", arg, 1, LIMIT_MAX);
        return 0;
    case OPTION_DESC:
        self->descending = true;
        return 0;
    case ARGP_KEY_ARG:
        if (self->key != NULL)
            argp_error(state, "expected one KEY; got another: %s", arg);
        self->key = arg;
        self->prefix = arg[0] != '\0' && arg[strlen(arg) - 1] == '/';
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL)
            argp_error(state, "expected a KEY, or a PREFIX that ends with a slash");
        if (self->prefix && self->descending)
            argp_error(state, "--desc needs a KEY; a prefix is listed in commit order");
        self->by_event_time = self->prefix && self->clock != NULL && strcmp(self->clock, "object") == 0;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void count_special(struct history *self, const json_t *version)
{
    const json_t *labels = json_object_get(version, "labels");
    if (json_object_get(labels, WITHDRAWS_LABEL) != NULL)
        self->withdrawals++;
    else if (json_object_get(labels, SUPERSEDED_LABEL) != NULL)
        self->superseded++;
}

static void explain_special(const struct history *self)
{
    (void)fflush(stdout);
    if (!self->labels && self->superseded + self->withdrawals > 0)
        cli_complain(&self->common,
                     "this history has corrections (superseded readings: %llu; empty puts that record a withdrawal: "
                     "%llu); --show-labels marks them, and sluice export leaves them out",
                     self->superseded, self->withdrawals);
}

static uint64_t show_history(void *arg, const json_t *page)
{
    struct history *self = arg;
    struct cli_table table = {.columns = 5u + self->prefix + self->labels};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *version;
    if (!self->common.json && !self->headed) {
        const char *const heading[] = {
            "KEY", "VERSION", "WHAT", "SIZE", "TYPE", self->by_event_time ? "EVENT-TIME" : "TIME", "LABELS"};
        for (size_t k = 0; k < table.columns; k++)
            cli_table_cell(&table, heading[k + !self->prefix]);
        self->headed = true;
    }
    json_array_foreach(json_object_get(page, "versions"), i, version)
    {
        if (self->common.json) {
            cli_print_json(version);
            continue;
        }
        count_special(self, version);
        bool deleted = json_is_true(json_object_get(version, "deleted"));
        if (self->prefix)
            cli_table_cell(&table, cli_member(version, "key", scratch));
        cli_table_cell(&table, cli_member(version, "version", scratch));
        cli_table_cell(&table, version_state(version));
        cli_member_size(version, "size", scratch);
        cli_table_cell(&table, deleted ? "-" : scratch);
        cli_table_cell(&table, deleted ? "-" : cli_member(version, "content_type", scratch));
        cli_table_cell(&table, cli_member(version, self->by_event_time ? "object_time" : "time", scratch));
        if (self->labels)
            cli_labels_cell(&table, version);
    }
    cli_table_print(&table);
    return json_array_size(json_object_get(page, "versions"));
}

int cli_history(int argc, char **argv)
{
    static const struct argp argp = {
        .options = history_options,
        .parser = parse_history,
        .children = cli_common_child,
        .args_doc = "KEY\nPREFIX/",
        .doc =
            "Lists the versions of an object, or of all objects under a prefix, oldest first, including deletes.\v"
            "A prefix is always listed in commit order.\n"
            "Examples:\n"
            "  sluice history farm/cow2716/photo\n"
            "  sluice history farm/cow2716/photo --from -1h --desc --limit 10\n"
            "  sluice history results/ --clock event --from -1d --label class=cow\n"
            "  sluice history cams/gate --from -10s --to -1s --clock event\n" CLI_CLOCK_DOC CLI_TIME_DOC CLI_EXIT_DOC};
    struct history self = {0};
    cli_parse(&argp, argc, argv, &self);

    struct bytes path = {0};
    if (self.prefix) {
        cli_must_status(bytes_printf(&path, "/v1/history"));
        cli_query(&path, "prefix", self.key);
    } else {
        cli_key_path(&path, "/v1/history/", self.key);
    }
    cli_query(&path, self.by_event_time ? "object_from" : "from", self.from_set ? self.from : NULL);
    cli_query(&path, self.by_event_time ? "object_to" : "to", self.to_set ? self.to : NULL);
    cli_query(&path, "clock", self.prefix ? NULL : self.clock);
    cli_query(&path, "order", self.descending ? "desc" : NULL);
    cli_label_filter_query(&path, &self.filter);
    int code = follow_pages(&self.common, &path, self.key, self.limit, false, NULL, show_history, &self);
    explain_special(&self);
    bytes_free(&path);
    return code;
}

/* --- snapshot ---------------------------------------------------------------------------------------------------- */

struct snapshot {
    struct cli_common common;
    json_t *body;
    bool any;
    char at[CLI_TIME_BYTES];
};

static const struct argp_option snapshot_options[] = {
    {"prefix", OPTION_PREFIX, "P", 0, "Include all objects whose keys start with P; may be repeated", 0},
    {"at", OPTION_AT, "TIME", 0, "Read as of this time (default: now)", 0},
    {"clock", OPTION_CLOCK, "CLOCK", 0, CLI_AT_CLOCK_DOC, 0},
    {0},
};

static void snapshot_add(struct snapshot *self, const char *list, const char *text)
{
    json_array_append_new(json_object_get(self->body, list), json_string(text[0] == '/' ? text + 1 : text));
    self->any = true;
}

static error_t parse_snapshot(int key, char *arg, struct argp_state *state)
{
    struct snapshot *self = state->input;
    switch (key) {
    case OPTION_PREFIX:
        snapshot_add(self, "prefixes", arg);
        return 0;
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        return 0;
    case OPTION_CLOCK:
        json_object_set_new(self->body, "clock", json_string(cli_at_clock(state, arg)));
        return 0;
    case ARGP_KEY_ARG:
        snapshot_add(self, arg[0] != '\0' && arg[strlen(arg) - 1] == '/' ? "prefixes" : "keys", arg);
        return 0;
    case ARGP_KEY_END:
        if (!self->any)
            argp_error(state, "expected a KEY or --prefix");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void show_snapshot(const struct cli_common *common, const json_t *json)
{
    static const char *const heading[] = {"KEY", "VERSION", "SIZE", "TYPE", "TIME"};
    struct cli_table table = {.columns = 5};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *object;
    for (size_t k = 0; k < 5; k++)
        cli_table_cell(&table, heading[k]);
    json_array_foreach(json_object_get(json, "objects"), i, object)
    {
        cli_table_cell(&table, cli_member(object, "key", scratch));
        cli_table_cell(&table, cli_member(object, "version", scratch));
        cli_member_size(object, "size", scratch);
        cli_table_cell(&table, scratch);
        cli_table_cell(&table, cli_member(object, "content_type", scratch));
        cli_table_cell(&table, cli_member(object, "time", scratch));
    }
    json_array_foreach(json_object_get(json, "missing"), i, object)
    {
        cli_table_cell(&table, json_is_string(object) ? json_string_value(object) : "-");
        cli_table_cell(&table, "missing");
        for (size_t k = 2; k < 5; k++)
            cli_table_cell(&table, "-");
    }
    cli_table_print(&table);
    printf("all as of %s ns\n", cli_member(json, "at_ns", scratch));
    if (json_is_false(json_object_get(json, "closed")))
        cli_tell_open(common);
}

int cli_snapshot(int argc, char **argv)
{
    static const struct argp argp = {
        .options = snapshot_options,
        .parser = parse_snapshot,
        .children = cli_common_child,
        .args_doc = "[KEY|PREFIX/...]",
        .doc = "Reads many objects as of one instant, consistently across shards. With --json, the output includes the "
               "values in base64.\v"
               "Examples:\n"
               "  sluice snapshot farm/gate farm/cow2716/position\n"
               "  sluice snapshot farm/ --at -10m\n"
               "  sluice snapshot farm/gate --json | jq -r '.objects[0].data' | base64 -d\n"
               "  sluice snapshot --prefix cams/ --at -1s --clock event\n"
               "  sluice snapshot --prefix sites/ --clock source\n" CLI_CLOCK_DOC CLI_SOURCE_CLOCK_DOC CLI_TIME_DOC
                   CLI_EXIT_DOC};
    struct snapshot self = {.body = cli_must(json_pack("{s:[],s:[]}", "keys", "prefixes"))};
    cli_parse(&argp, argc, argv, &self);

    if (self.at[0] != '\0')
        json_object_set_new(self.body, "at", json_string(self.at));
    char *body = cli_must(json_dumps(self.body, JSON_COMPACT));
    struct http_request request = {.method = "POST", .path = "/v1/snapshot", .repeatable = true};
    struct http_answer answer = {0};
    http_add_json(&self.common, &request, body);
    int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    if (json != NULL && self.common.json)
        cli_print_json(json);
    else if (json != NULL)
        show_snapshot(&self.common, json);
    else if (code == CLI_OK)
        code = CLI_ERROR;
    json_decref(json);
    json_decref(self.body);
    free(body);
    http_answer_free(&answer);
    return code;
}
