/* pool: pools and their policies. */
#include <stdlib.h>
#include <string.h>

#include "cli/admin/pool_details.h"
#include "cli/admin/pool_limits.h"
#include "cli/admin/pool_loss.h"
#include "cli/admin/pool_warning.h"
#include "cli/common/confirm.h"
#include "cli/common/help.h"
#include "cli/common/http.h"
#include "core/base/clock.h"
#include "protocol/map/labels.h"
#include "protocol/map/pool_options.h"
#include "protocol/map/timing.h"
#include "protocol/text/bom.h"
#include "protocol/text/time_unit.h"

enum { OPTION_POLICY = 256, OPTION_FORCE, OPTION_LISTED /* and one for each further row of pool_options */ };

struct pool {
    struct cli_common common;
    const char *prefix;
    json_t *policy;
    json_t *groups; /* the parts of members such as "retention" that flags give */
    bool force, yes;
    bool partial; /* set, not put */
};

static error_t parse_prefix(int key, char *arg, struct argp_state *state)
{
    struct pool *self = state->input;
    switch (key) {
    case ARGP_KEY_ARG:
        if (self->prefix != NULL)
            argp_error(state, "expected one PREFIX; got another: %s", arg);
        self->prefix = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->prefix == NULL)
            argp_error(state, "expected a PREFIX; / is the root pool");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static error_t parse_none(int key, char *arg, struct argp_state *state)
{
    switch (key) {
    case ARGP_KEY_ARG:
        argp_error(state, "unexpected argument: %s", arg);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* Without a slash at either end. The caller frees it. */
static char *bare_prefix(const char *prefix)
{
    const char *begin = prefix + strspn(prefix, "/");
    size_t length = strlen(begin);
    while (length > 0 && begin[length - 1] == '/')
        length--;
    return cli_must(strndup(begin, length));
}

/* The root's path is %2F. */
static void pool_path(struct bytes *out, const char *prefix)
{
    char *bare = bare_prefix(prefix);
    cli_must_status(bytes_printf(out, "/v1/pools/"));
    cli_encode(out, bare[0] == '\0' ? "/" : bare, true);
    free(bare);
}

/* "shards" is a count, or the list of their numbers. */
static const char *shards_text(const json_t *pool, char scratch[CLI_NUMBER_BYTES])
{
    const json_t *shards = json_object_get(pool, "shards");
    if (!json_is_array(shards))
        return cli_member(pool, "shards", scratch);
    snprintf(scratch, CLI_NUMBER_BYTES, "%zu", json_array_size(shards));
    return scratch;
}

static void lateness_text(const json_t *pool, char scratch[CLI_NUMBER_BYTES])
{
    const char *text = cli_member(pool, "lateness", scratch);
    char *end = NULL;
    double ns = strtod(text, &end);
    if (end == text || *end != '\0' || ns == 0)
        snprintf(scratch, CLI_NUMBER_BYTES, "-");
    else
        snprintf(scratch, CLI_NUMBER_BYTES, "%g s", ns / 1e9);
}

static void add_row(struct cli_table *table, const json_t *pool)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *prefix = cli_member(pool, "prefix", scratch);
    cli_table_cell(table, *prefix == '\0' ? "/" : prefix);
    cli_table_cell(table, cli_member(pool, "kind", scratch));
    cli_table_cell(table, shards_text(pool, scratch));
    cli_table_cell(table, cli_member(pool, "replicas", scratch));
    cli_table_cell(table, cli_member(pool, "affinity", scratch));
    lateness_text(pool, scratch);
    cli_table_cell(table, scratch);
    cli_table_cell(table, cli_member(pool, "state", scratch));
}

static void show_selector(const json_t *pool)
{
    const char *selector = json_string_value(json_object_get(pool, "selector"));
    const char *prefix = json_string_value(json_object_get(pool, "prefix"));
    long long misplaced = json_integer_value(json_object_get(pool, "misplaced_replicas"));
    long long missing = json_integer_value(json_object_get(pool, "missing_replicas"));
    if (selector == NULL || prefix == NULL)
        return;
    printf("pool %s selects the nodes with %s", *prefix == '\0' ? "/" : prefix, selector);
    if (misplaced + missing > 0)
        printf(", but too few match: %lld of its replicas are on other nodes, and %lld are missing", misplaced,
               missing);
    putchar('\n');
}

static void show_expiry(const json_t *pool)
{
    char size[CLI_NUMBER_BYTES];
    const json_t *retention = json_object_get(pool, "retention");
    const char *ttl = json_string_value(json_object_get(retention, "ttl"));
    const char *prefix = json_string_value(json_object_get(pool, "prefix"));
    bool sized = json_object_get(retention, "max_bytes") != NULL;
    if (prefix == NULL || (ttl == NULL && !sized))
        return;
    printf("pool %s deletes ", *prefix == '\0' ? "/" : prefix);
    if (ttl != NULL) {
        char duration[DURATION_TEXT_BYTES];
        duration_format(strtoull(ttl, NULL, 10), duration);
        printf("objects after %s", duration);
    }
    if (sized) {
        cli_member_size(retention, "max_bytes", size);
        printf("%sits oldest objects beyond %s", ttl != NULL ? ", and " : "", size);
    }
    putchar('\n');
}

static void show_shared(const json_t *pool)
{
    const char *prefix = json_string_value(json_object_get(pool, "prefix"));
    if (prefix != NULL && json_is_true(json_object_get(pool, "shared")))
        printf("pool %s has its own retention, and shares the shards of the enclosing pool\n", prefix);
}

static void show_sources(const json_t *pool)
{
    const json_t *sources = json_object_get(pool, "sources");
    const char *prefix = json_string_value(json_object_get(pool, "prefix"));
    if (prefix == NULL || json_array_size(sources) == 0)
        return;
    printf("pool %s has the sources", *prefix == '\0' ? "/" : prefix);
    for (size_t i = 0; i < json_array_size(sources); i++) {
        const json_t *name = json_array_get(sources, i);
        (void)fputs(i == 0 ? " " : ", ", stdout);
        cli_print_text(stdout, json_string_value(name), json_string_length(name));
    }
    putchar('\n');
}

static void show_pools(const json_t *pools)
{
    static const char *const heading[] = {"PREFIX", "KIND", "SHARDS", "REPLICAS", "AFFINITY", "LATENESS", "STATE"};
    struct cli_table table = {.columns = 7};
    size_t i;
    const json_t *pool;
    for (size_t k = 0; k < 7; k++)
        cli_table_cell(&table, heading[k]);
    if (json_is_object(pools))
        add_row(&table, pools);
    json_array_foreach(pools, i, pool) add_row(&table, pool);
    cli_table_print(&table);
    show_selector(pools);
    json_array_foreach(pools, i, pool) show_selector(pool);
    show_shared(pools);
    json_array_foreach(pools, i, pool) show_shared(pool);
    show_expiry(pools);
    json_array_foreach(pools, i, pool) show_expiry(pool);
    show_sources(pools);
    json_array_foreach(pools, i, pool) show_sources(pool);
}

static int show_answer(const struct pool *self, const char *path)
{
    json_t *json = NULL;
    int code = http_get_json(&self->common, path, self->prefix, &json);
    if (code != CLI_OK)
        return code;
    const json_t *list = json_object_get(json, "pools");
    if (!self->common.json) {
        show_pools(list != NULL ? list : json);
        if (self->prefix != NULL)
            pool_details_show(&self->common, json);
    } else if (json_is_array(list)) {
        size_t i;
        const json_t *pool;
        json_array_foreach(list, i, pool) cli_print_json(pool);
    } else {
        cli_print_json(json);
    }
    json_decref(json);
    return CLI_OK;
}

static int pool_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_none,
                                     .children = cli_common_child,
                                     .doc = "Lists the pools and their policies.\v"
                                            "Example:\n"
                                            "  sluice pool ls\n" CLI_EXIT_DOC};
    struct pool self = {0};
    cli_parse(&argp, argc, argv, &self);
    return show_answer(&self, "/v1/pools");
}

static int pool_get(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_prefix,
        .children = cli_common_child,
        .args_doc = "PREFIX",
        .doc = "Shows one pool. Its retention and the number of copies that are online follow on standard error.\v"
               "Examples:\n  sluice pool get /\n  sluice pool get farm/frames --json\n" CLI_EXIT_DOC};
    struct pool self = {0};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    pool_path(&path, self.prefix);
    int code = show_answer(&self, cli_text(&path));
    bytes_free(&path);
    return code;
}

/* --- put and set ------------------------------------------------------------------------------------------------- */

/* As nanoseconds in text. A limit that deletes data needs a unit, because 7 may be meant as days. */
static json_t *duration_of(const struct argp_state *state, const char *option, const char *text, uint64_t bare_ns)
{
    uint64_t ns = 0;
    if (!duration_parse(text, bare_ns, &ns))
        argp_error(state, "%s: expected " DURATION_EXPECTED "%s, but got: %s", option,
                   bare_ns == DURATION_NEEDS_UNIT ? ", with its unit" : "", text);
    return json_sprintf("%llu", (unsigned long long)ns);
}

static void add_groups(const struct argp_state *state, struct pool *self)
{
    const char *name;
    json_t *group;
    json_object_foreach(self->groups, name, group)
    {
        json_t *given = json_object_get(self->policy, name);
        if (given != NULL && (self->partial || !json_is_null(given)) && json_object_update_missing(group, given) != 0)
            argp_error(state, "--policy: \"%s\" must be an object", name);
        json_object_set(self->policy, name, group);
    }
}

/* The option can be repeated. */
static json_t *sources_of(const struct argp_state *state, const char *text)
{
    const struct pool *self = state->input;
    const json_t *given = json_object_get(self->policy, "sources");
    json_auto_t *names = cli_must(json_is_array(given) ? json_deep_copy(given) : json_array()), *checked = NULL;
    char error[TIMING_ERROR_BYTES];
    for (const char *name = text; *text != '\0' && name != NULL;) {
        name += strspn(name, " ");
        const size_t size = strcspn(name, ",");
        if (json_array_append_new(names, json_stringn(name, size)) != 0)
            argp_error(state, "--sources must be UTF-8");
        name = name[size] == ',' ? name + size + 1 : NULL;
    }
    if (map_sources_read(names, &checked, error) == SLUICE_INVALID)
        argp_error(state, "--sources%s", strchr(error, ':'));
    return checked != NULL ? json_incref(checked) : json_null();
}

/* NULL: the text is not UTF-8. */
static json_t *value_of(struct argp_state *state, const struct pool_option *option, const char *flag, const char *text)
{
    char selector[SELECTOR_BYTES], why[LABEL_ERROR_BYTES];
    switch (option->kind) {
    case POOL_NUMBER:
    case POOL_COUNT:
        return json_integer((json_int_t)cli_number(state, flag, text, option->kind == POOL_COUNT,
                                                   option->max != 0 ? option->max : INT64_MAX));
    case POOL_DURATION:
        return duration_of(state, flag, text, (option->traits & POOL_SECONDS) != 0 ? NS_PER_S : DURATION_NEEDS_UNIT);
    case POOL_SELECTOR:
        if (!selector_parse(text, selector, why))
            argp_error(state, "%s: %s", flag, why);
        return json_string(selector);
    case POOL_SOURCES:
        return sources_of(state, text);
    case POOL_TIME_UNIT:
        if (*text != '\0' && time_unit_parse(text, strlen(text)) == 0)
            argp_error(state, "%s: " TIME_UNIT_NAMES "; got: %s", flag, text);
        return json_string(text);
    default:
        return json_string(text);
    }
}

static void set_option(struct argp_state *state, const struct pool_option *option, const char *text)
{
    const struct pool *self = state->input;
    char flag[64];
    (void)snprintf(flag, sizeof(flag), "--%s", option->flag);
    if (option->group != NULL && json_object_get(self->groups, option->group) == NULL)
        json_object_set_new(self->groups, option->group, cli_must(json_object()));
    json_t *holder = option->group != NULL ? json_object_get(self->groups, option->group) : self->policy;
    if (json_object_set_new(holder, option->name, value_of(state, option, flag, text)) != 0)
        argp_error(state, "%s must be UTF-8", flag);
}

static error_t parse_put(int key, char *arg, struct argp_state *state)
{
    struct pool *self = state->input;
    json_error_t error;
    json_t *policy;
    if (key >= OPTION_LISTED && key < OPTION_LISTED + (int)POOL_OPTIONS_MAX) {
        set_option(state, &pool_options[key - OPTION_LISTED], arg);
        return 0;
    }
    switch (key) {
    case 'y':
        self->yes = true;
        return 0;
    case ARGP_KEY_SUCCESS:
        add_groups(state, self);
        if (self->partial && json_object_size(self->policy) == 0)
            argp_error(state, "name a setting to change, such as --lateness 2s");
        return 0;
    case OPTION_POLICY:
        policy = bom_json_load(arg, strlen(arg), JSON_REJECT_DUPLICATES, &error);
        if (!json_is_object(policy))
            argp_error(state, "--policy: expected a JSON object: %s", policy == NULL ? error.text : "got another type");
        json_object_update_missing(self->policy, policy);
        json_decref(policy);
        return 0;
    default:
        return parse_prefix(key, arg, state);
    }
}

/* `*out` is NULL if there is no such pool. Returns an exit code. */
static int get_if_present(const struct pool *self, const char *path, json_t **out)
{
    struct http_request request = {.method = "GET", .path = path, .what = self->prefix, .quiet = {403, 404}};
    struct http_answer answer = {0};
    int code = http_call(&self->common, &request, &answer);
    *out = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    code = answer.status == 403 || answer.status == 404 ? CLI_OK : code;
    http_answer_free(&answer);
    return code;
}

/* A put replaces each member that it has, but an option such as --ttl names only one part of a member. */
static void keep_other_limits(const struct pool *self, const json_t *before)
{
    static const char *const members[] = {"retention", "backlog"};
    for (size_t i = 0; !self->partial && i < sizeof(members) / sizeof(members[0]); i++) {
        json_t *limits = json_object_get(self->policy, members[i]);
        if (json_object_size(limits) > 0)
            json_object_update_missing(limits, json_object_get(before, members[i]));
    }
}

/* `*out` is the changed pool. Returns an exit code. */
static int send_policy(const struct pool *self, const char *path, json_t **out)
{
    struct http_answer answer = {0};
    char *body = cli_must(json_dumps(self->policy, JSON_COMPACT));
    struct http_request request = {
        .method = self->partial ? "PATCH" : "PUT", .path = path, .what = self->prefix, .repeatable = true};
    http_add_json(&self->common, &request, body);
    const int code = http_call(&self->common, &request, &answer);
    *out = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    free(body);
    http_answer_free(&answer);
    return code == CLI_OK && *out == NULL ? CLI_ERROR : code;
}

/* The limits that the pool will have. The policy of a put already has the parts of a member that it keeps. */
static json_t *limits_after(const struct pool *self, const json_t *before)
{
    json_t *after = cli_must(json_deep_copy(self->policy));
    static const char *const members[] = {"retention", "backlog"};
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
        json_t *given = json_object_get(after, members[i]), *former = json_object_get(before, members[i]);
        if (given == NULL)
            json_object_set(after, members[i], former);
        else if (self->partial)
            json_object_update_missing(given, former);
    }
    return after;
}

/* A terminal is also asked for a new pool whose limits delete nothing soon, because its user may not know that the
 * prefix has data. */
static bool is_confirmed(const struct pool *self, struct pool_warning *warning)
{
    const bool own = warning->pool != NULL;
    if (!warning->has_data || (self->partial && !own))
        return true;
    json_auto_t *after = limits_after(self, warning->pool);
    const struct pool_change change = {.prefix = warning->prefix,
                                       .before =
                                           own ? warning->pool : pool_limits_around(warning->pools, warning->prefix),
                                       .after = after,
                                       .own = own};
    const char *question = own ? "Change the pool?" : "Create the pool?";
    json_auto_t *loss = pool_loss_find(&self->common, &change);
    if (loss != NULL) {
        (void)pool_warning_show(warning, after);
        return cli_confirm_loss(&self->common, loss, self->yes, question);
    }
    if (own || self->yes || !cli_can_confirm() || !pool_warning_show(warning, after) || cli_confirm(question))
        return true;
    cli_complain(&self->common, "nothing was changed");
    return false;
}

/* A put finishes an interrupted creation. */
static bool is_live(const json_t *pool)
{
    char scratch[CLI_NUMBER_BYTES];
    return strcmp(cli_member(pool, "state", scratch), "live") == 0;
}

static int change_pool(const struct pool *self, const char *path)
{
    json_auto_t *before = NULL, *json = NULL;
    const bool compares = !self->partial || json_object_get(self->policy, "retention") != NULL ||
                          json_object_get(self->policy, "backlog") != NULL;
    int code = compares ? get_if_present(self, path, &before) : CLI_OK;
    if (code != CLI_OK)
        return code;
    keep_other_limits(self, is_live(before) ? before : NULL);
    char *prefix = bare_prefix(self->prefix);
    struct pool_warning warning = {.common = &self->common, .prefix = prefix, .pool = is_live(before) ? before : NULL};
    pool_warning_survey(&warning, self->policy);
    code = is_confirmed(self, &warning) ? send_policy(self, path, &json) : CLI_ERROR;
    if (code == CLI_OK) {
        const json_t *pool = json_object_get(json, "pool");
        if (self->common.json)
            cli_print_json(json);
        else
            show_pools(pool != NULL ? pool : json);
        (void)pool_warning_show(&warning, json);
    }
    pool_warning_deinit(&warning);
    free(prefix);
    return code;
}

static void parse_change(struct argp argp, int argc, char **argv, struct pool *self)
{
    struct argp_option options[POOL_OPTIONS_MAX + 2] = {
        {"yes", 'y', NULL, 0, "Confirm that the new limits delete existing data", 0},
        {"policy", OPTION_POLICY, "JSON", 0, "The policy as in the REST API; other options are added to it", 0},
    };
    struct bytes flags[POOL_SECTIONS] = {0};
    size_t count = 2;
    for (const struct pool_option *option = pool_options; option->name != NULL; option++) {
        if (option->flag == NULL || (self->partial && (option->traits & POOL_LAYOUT) != 0))
            continue;
        options[count++] = (struct argp_option){
            option->flag, OPTION_LISTED + (int)(option - pool_options), option->argument, 0, option->help, 0};
        cli_must_status(bytes_printf(&flags[option->section], "%s ", option->flag));
    }
    const struct help_section sections[] = {{"Storage:", cli_text(&flags[POOL_STORAGE])},
                                            {"Retention:", cli_text(&flags[POOL_RETENTION])},
                                            {"Event time:", cli_text(&flags[POOL_EVENT_TIME])},
                                            {"Other options:", NULL}};
    argp.options = options;
    help_parse(&argp, sections, argc, argv, self);
    for (size_t i = 0; i < POOL_SECTIONS; i++)
        bytes_free(&flags[i]);
}

static int run_change(const struct argp *argp, int argc, char **argv, bool partial)
{
    struct pool self = {.policy = cli_must(json_object()), .groups = cli_must(json_object()), .partial = partial};
    struct bytes path = {0};
    parse_change(*argp, argc, argv, &self);
    pool_path(&path, self.prefix);
    const int code = change_pool(&self, cli_text(&path));
    json_decref(self.policy);
    json_decref(self.groups);
    bytes_free(&path);
    return code;
}

static int pool_put(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_put,
        .children = cli_common_child,
        .args_doc = "PREFIX",
        .doc =
            "Creates a pool for the keys under PREFIX, or changes the settings that you name. An existing pool keeps "
            "the retention, backlog, lateness, sources and deltas that you omit.\v"
            "0 removes a limit. A pool's kind, shards and affinity cannot change, and only `sluice pool set` changes "
            "its replicas. "
            "Another selector moves the replicas.\n"
            "A PREFIX that already has versions can get only a retention, a lateness and sources. It becomes a shared "
            "pool, whose keys stay in "
            "the shards of the enclosing pool. Limits that delete existing data need a confirmation or --yes.\n"
            "Examples:\n"
            "  sluice pool put farm/frames --kind volatile --shards 4\n"
            "  sluice pool put farm/camera --shards 1 --ttl 7d --max-bytes 20GB\n"
            "  sluice pool put farm/recent --selector disk=ssd\n"
            "  sluice pool put bell --kind trigger --shards 1\n"
            "  sluice pool put farm/herd --affinity 'farm/herd/(cow[0-9]+)/.*'\n" CLI_EXIT_DOC};
    return run_change(&argp, argc, argv, false);
}

static int pool_set(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_put,
        .children = cli_common_child,
        .args_doc = "PREFIX",
        .doc = "Changes the settings that you name in an existing pool, and keeps all others.\v"
               "0 removes a limit, and so does null in --policy. Limits that delete existing data need a confirmation "
               "or --yes.\n"
               "After --replicas, the pool stays available while copies are added or dropped; `sluice cluster` shows "
               "the progress.\n"
               "Examples:\n"
               "  sluice pool set farm/camera --lateness 2s\n"
               "  sluice pool set farm/tele --lateness 10m --sources bridges/barn\n"
               "  sluice pool set farm/camera --replicas 5\n"
               "  sluice pool set farm/camera --ttl 0 --max-bytes 50GB\n"
               "  sluice pool set / --policy '{\"retention\": {\"count\": 100}}'\n" CLI_EXIT_DOC};
    return run_change(&argp, argc, argv, true);
}

/* --- rm ---------------------------------------------------------------------------------------------------------- */

static const struct argp_option rm_options[] = {
    {"force", OPTION_FORCE, NULL, 0, "Also delete all of its objects and versions permanently", 0},
    {0},
};

static error_t parse_rm(int key, char *arg, struct argp_state *state)
{
    struct pool *self = state->input;
    if (key != OPTION_FORCE)
        return parse_prefix(key, arg, state);
    self->force = true;
    return 0;
}

static int pool_rm(int argc, char **argv)
{
    static const struct argp argp = {.options = rm_options,
                                     .parser = parse_rm,
                                     .children = cli_common_child,
                                     .args_doc = "PREFIX",
                                     .doc = "Removes an empty pool, or only the limits of a shared pool.\v"
                                            "Examples:\n"
                                            "  sluice pool rm farm/frames\n"
                                            "  sluice pool rm farm/frames --force\n" CLI_EXIT_DOC};
    struct pool self = {0};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    pool_path(&path, self.prefix);
    cli_query(&path, "force", self.force ? "true" : NULL);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = self.prefix};
    int code = http_do(&self.common, &request, NULL, "removed");
    bytes_free(&path);
    return code;
}

int cli_pool(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"ls", "list the pools", pool_ls},
        {"get", "show a pool", pool_get},
        {"put", "create a pool, or change its settings", pool_put},
        {"set", "change some settings of a pool", pool_set},
        {"rm", "remove a pool", pool_rm},
        {0},
    };
    return cli_dispatch("sluice pool", "A pool is a key prefix with a storage policy.\n", commands, argc, argv);
}
