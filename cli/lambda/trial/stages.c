/* Runs the copies of a trial's stages, one after the other. Each has all of its inputs when it starts. */
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/lambda/trial/trial.h"
#include "cli/lambda/upload.h"
#include "core/base/clock.h"
#include "core/base/crc.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/lambda/trial.h"
#include "protocol/lambda/window.h"
#include "protocol/wire.h"

constexpr unsigned POLL_US = 100000;
constexpr unsigned POLLS_PER_LOG = 50;
constexpr uint64_t QUIET_NS = 300 * NS_PER_MS;
constexpr uint64_t CLOCK_LEAD_NS = 3600 * NS_PER_S; /* of a reading's event time over its commit */

static volatile sig_atomic_t is_interrupted;

static void interrupt(int)
{
    is_interrupted = true;
}

/* --- Which stages --- */

static const char *results_of_copy(const json_t *status)
{
    return trial_text(json_object_get(json_object_get(status, "config"), TRIAL_MEMBER), "results");
}

static bool is_in_service(const json_t *status)
{
    return json_is_true(json_object_get(status, "enabled")) && results_of_copy(status)[0] == '\0';
}

static struct map_watch watch_at(const json_t *status, size_t index)
{
    const json_t *each = json_array_get(json_object_get(status, "watches"), index);
    return (struct map_watch){(int)trial_number(each, "kind"), (char *)trial_text(each, "pattern")};
}

/* How many of its watches can match such outputs. */
static size_t watches_of(const json_t *status, const json_t *outputs)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(json_object_get(status, "watches")); i++) {
        const struct map_watch watch = watch_at(status, i);
        const size_t size = stages_watch_start(&watch);
        count += size != SIZE_MAX && outputs_overlap(outputs, watch.pattern, size);
    }
    return count;
}

static bool registers(const json_t *status, const char *kind)
{
    const json_t *timers = json_object_get(status, "timers");
    for (size_t i = 0; i < json_array_size(timers); i++)
        if (strncmp(json_string_value(json_array_get(timers, i)) ?: "", kind, strlen(kind)) == 0)
            return true;
    return false;
}

/* Why a later stage is not tried; NULL: it is. */
static const char *obstacle_of(const json_t *status, const json_t *outputs)
{
    if (json_is_true(json_object_get(status, "network")))
        return "it has the network";
    if (strcmp(trial_text(status, "placement"), "all") == 0)
        return "it runs on all nodes";
    if (registers(status, "timer") || registers(status, "every") || registers(status, "daily"))
        return "it has timers";
    if (registers(status, "fan-in") &&
        watches_of(status, outputs) < json_array_size(json_object_get(status, "watches")))
        return "an input of its fan-in does not come from the trial";
    return nullptr;
}

/* Of the lambdas that the outputs reach and `done` does not name: one that can be tried, before one that cannot, and
 * then one that none of the others feeds. */
static const json_t *next_stage(const struct trial *self, const json_t *outputs, const json_t *done)
{
    json_auto_t *reached = cli_must(json_array());
    const json_t *best = nullptr;
    size_t best_rank = SIZE_MAX;
    for (size_t i = 0; i < json_array_size(self->lambdas); i++) {
        json_t *each = json_array_get(self->lambdas, i);
        if (is_in_service(each) && json_object_get(done, trial_text(each, "name")) == nullptr &&
            watches_of(each, outputs) > 0)
            json_array_append(reached, each);
    }
    for (size_t i = 0; i < json_array_size(reached); i++) {
        const json_t *each = json_array_get(reached, i);
        size_t rank = obstacle_of(each, outputs) != nullptr ? STAGES_LAMBDAS_MAX : 0;
        for (size_t k = 0; k < json_array_size(reached); k++)
            rank += k != i && watches_of(each, json_object_get(json_array_get(reached, k), STAGES_OUTPUTS)) > 0;
        best = rank < best_rank ? each : best;
        best_rank = MIN(rank, best_rank);
    }
    return best;
}

static void add_outputs(json_t **outputs, const json_t *status)
{
    if (!outputs_add_all(outputs, json_object_get(status, STAGES_OUTPUTS)))
        cli_must(nullptr);
}

static uint64_t longest_window(const json_t *status)
{
    const json_t *timers = json_object_get(status, "timers");
    uint64_t longest = 0;
    for (size_t i = 0; i < json_array_size(timers); i++) {
        struct window window;
        if (window_read(&(struct map_watch){MAP_WATCH_TIMED, (char *)json_string_value(json_array_get(timers, i))},
                        &window))
            longest = MAX(longest, window.span);
    }
    return longest;
}

/* Each key of a trial has at least four parts. */
static bool can_match(struct map_watch watch, const json_t *pool)
{
    size_t slashes = 0;
    for (const char *at = watch.pattern; *at != '\0'; at++)
        slashes += *at == '/';
    const size_t size = stages_watch_start(&watch);
    return size != SIZE_MAX && outputs_overlap(pool, watch.pattern, size) &&
           (watch.kind == WIRE_PATTERN_PREFIX || watch.kind == WIRE_PATTERN_REGEX || slashes >= 3 ||
            strstr(watch.pattern, "**") != nullptr);
}

/* The name of a lambda or rule that would get the trial's keys; NULL: none. */
static const char *listener_of(const struct trial *self)
{
    json_auto_t *pool = cli_must(json_pack("[o]", json_sprintf(TRIAL_POOL "/", self->command.name)));
    for (size_t i = 0; i < json_array_size(self->lambdas); i++) {
        const json_t *each = json_array_get(self->lambdas, i);
        for (size_t k = 0; results_of_copy(each)[0] == '\0' && k < json_array_size(json_object_get(each, "watches"));
             k++)
            if (can_match(watch_at(each, k), pool))
                return trial_text(each, "name");
    }
    for (size_t i = 0; i < json_array_size(self->rules); i++) {
        const json_t *each = json_array_get(self->rules, i);
        char *watch = (char *)trial_text(json_object_get(each, "rule"), "watch");
        const bool is_prefix = watch[0] == '\0' || watch[strlen(watch) - 1] == '/';
        if (is_prefix ? outputs_overlap(pool, watch, strcspn(watch, "*"))
                      : can_match((struct map_watch){WIRE_PATTERN_GLOB, watch}, pool))
            return trial_text(each, "name");
    }
    return nullptr;
}

int trial_survey(struct trial *self, const json_t *first, struct bytes *selector)
{
    json_auto_t *done = cli_must(json_object()), *outputs = nullptr, *selectors = cli_must(json_object());
    for (const json_t *stage = first; stage != nullptr; stage = next_stage(self, outputs, done)) {
        json_object_set_new(done, trial_text(stage, "name"), json_true());
        self->margin_ns += longest_window(stage);
        add_outputs(&outputs, stage);
    }
    for (size_t i = 0; i < json_array_size(outputs); i++) {
        const char *each = trial_text(trial_pool_of(self, json_string_value(json_array_get(outputs, i))), "selector");
        if (each[0] != '\0' && json_object_get(selectors, each) == nullptr)
            cli_must_status(bytes_printf(selector, "%s%s", selector->size > 0 ? "," : "", each));
        json_object_set_new(selectors, each, json_true());
    }
    if (listener_of(self) == nullptr)
        return CLI_OK;
    cli_complain(&self->command.common, "%s watches keys below " TRIAL_POOL "/, so it would act on the trial's results",
                 listener_of(self), self->command.name);
    return CLI_ERROR;
}

/* --- One copy --- */

json_t *trial_resources(const json_t *status)
{
    json_t *keys = cli_must(json_object());
    const json_t *nodes = json_object_get(status, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *resources = json_object_get(json_array_get(nodes, i), "resources");
        for (size_t k = 0; k < json_array_size(resources); k++)
            json_object_set_new(keys, trial_text(json_array_get(resources, k), "key"), json_true());
    }
    return keys;
}

/* The tried models and the other ones as they are now, whatever the time of an event. */
static json_t *pins_of(struct trial *self, const json_t *status)
{
    json_auto_t *keys = trial_resources(status);
    json_t *pins = cli_must(json_object()), *value;
    const char *key;
    json_object_foreach(self->models, key, value)
    {
        json_object_set_new(pins, json_string_value(value), json_string("latest"));
        json_object_del(keys, key);
    }
    json_object_foreach(keys, key, value)
    {
        struct remote_object model = {};
        if (json_object_size(pins) < LAMBDA_PINS_MAX && remote_stat(&self->remote, key, 0, 0, &model) == 0)
            json_object_set_new(pins, key, json_string("latest"));
        remote_object_free(&model);
    }
    return pins;
}

static uint64_t before(uint64_t time, uint64_t span)
{
    return time > span ? time - span : 0;
}

/* It may read what the lambda may, and write only shadows. */
static json_t *permissions_of(const struct trial *self, const json_t *status)
{
    const json_t *own = json_object_get(status, "permissions");
    json_t *read = own == nullptr ? json_pack("[s]", "/") : json_deep_copy(json_object_get(own, "read"));
    json_array_extend(read, json_object_get(own, "write"));
    json_array_append_new(read, json_sprintf(TRIAL_MODELS, self->command.name));
    return json_pack("{s:o, s:[o], s:O*}", "read", read, "write", json_sprintf(TRIAL_RESULTS, self->command.name),
                     "owner", json_object_get(own, "owner"));
}

static json_t *config_of(const struct trial *self, json_t *own, uint64_t fan_in_ns)
{
    const uint64_t from = before(self->from, self->margin_ns), to = self->to + self->margin_ns;
    return json_pack("{s:O, s:{s:o, s:O, s:O, s:I, s:I, s:I}}", "config", own, TRIAL_MEMBER, "results",
                     json_sprintf(TRIAL_RESULTS, self->command.name), "shadowed", self->shadowed, "models",
                     self->models, "from", (json_int_t)from, "to", (json_int_t)to, "fan_in_ns", (json_int_t)fan_in_ns);
}

static json_t *manifest_of(struct trial *self, const json_t *status, const char *name, uint64_t fan_in_ns)
{
    const bool is_first = strcmp(trial_text(status, "name"), self->command.name) == 0;
    json_t *config = (is_first ? self->command.config : nullptr) ?: json_object_get(status, "config");
    json_t *manifest = cli_must(
        json_pack("{s:s, s:s, s:O, s:O, s:o, s:o, s:o, s:o}", "name", name, "isolation", "process", "order",
                  json_object_get(status, "order"), "placement", json_object_get(status, "placement"), "from",
                  json_sprintf("%llu", (unsigned long long)before(self->from, self->margin_ns + CLOCK_LEAD_NS)), "pins",
                  pins_of(self, status), "permissions", permissions_of(self, status), "config",
                  config_of(self, config, fan_in_ns)));
    json_object_set_new(manifest, "in_order", json_true());
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++)
        json_object_set(manifest, lambda_option_table[i].name, json_object_get(status, lambda_option_table[i].name));
    json_object_del(manifest, "network");
    json_object_del(manifest, "retry_ms");
    if (!is_first) { /* its inputs are complete, and newer than their origins */
        json_object_del(manifest, "wait_for");
        json_object_del(manifest, "cut");
    }
    return manifest;
}

int trial_upload(const struct lambda *command, const char *what, json_t *manifest, struct bytes *file, json_t **out)
{
    struct bytes signature = {};
    const bool good = command->sign == nullptr || cli_lambda_sign_file(&command->common, command->sign,
                                                                       trial_text(manifest, "name"), file, &signature);
    if (good && command->sign != nullptr)
        json_object_set_new(manifest, "signature", json_string(cli_text(&signature)));
    bytes_free(&signature);
    return good ? cli_lambda_upload(&command->common, &(struct http_request){.what = what}, manifest, file, out)
                : CLI_ERROR;
}

static int upload_copy(struct trial *self, const json_t *status, const char *name, uint64_t fan_in_ns)
{
    const struct lambda *command = &self->command;
    const bool is_new = command->argument != nullptr && strcmp(trial_text(status, "name"), command->name) == 0;
    json_auto_t *manifest = manifest_of(self, status, name, fan_in_ns), *response = nullptr;
    json_auto_t *key = cli_must(json_sprintf("_sluice/lambdas/%s", trial_text(status, "name")));
    struct bytes stored = {}, *file = is_new ? &self->code : &stored;
    int code = is_new ? CLI_OK
                      : trial_download(&self->remote, json_string_value(key), (uint64_t)trial_number(status, "version"),
                                       &stored);
    code = code ?: trial_upload(command, trial_text(status, "name"), manifest, file, &response);
    bytes_free(&stored);
    return code;
}

/* Has a window of the range ended, or a timer become due, that has yet to run? */
static int find_due_timer(const struct trial *self, const json_t *copy, bool *out)
{
    json_auto_t *query =
        cli_must(json_pack("{s:[o]}", "prefixes",
                           json_sprintf(RUN_STATE_POOL "/%s.%llx/%c", trial_text(copy, "name"),
                                        strtoull(trial_text(copy, "identity"), nullptr, 10), LAMBDA__STATE_TIMER)));
    const bool is_later = json_array_size(self->shadowed) > 0; /* then no live event opens a fan-in */
    char *body = cli_must(json_dumps(query, JSON_COMPACT));
    struct http_request request = {.method = "POST", .path = "/v1/snapshot", .repeatable = true};
    struct http_answer answer = {};
    http_add_json(&self->command.common, &request, body);
    const int code = http_call(&self->command.common, &request, &answer);
    json_auto_t *snapshot = code == CLI_OK ? http_json(&self->command.common, &answer) : nullptr;
    const json_t *objects = json_object_get(snapshot, "objects");
    for (size_t i = 0; i < json_array_size(objects) && !*out; i++) {
        const char *key = trial_text(json_array_get(objects, i), "key");
        struct bytes value = {};
        struct timer_view timer;
        if (cli_base64_decode(trial_text(json_array_get(objects, i), "data"), &value) &&
            timer_view_read(key, strlen(key), value.data, value.size, &timer))
            *out = timer_view_is(&timer, "window") ? timer.head.since <= self->to + self->margin_ns &&
                                                         timer.head.since + timer_view_span(&timer) <= self->started_ns
                                                   : timer.head.due <= MIN(self->to, self->started_ns) ||
                                                         (is_later && timer_view_is(&timer, "fan-in"));
        bytes_free(&value);
    }
    http_answer_free(&answer);
    free(body);
    return code;
}

/* A live event can be queued at any moment, but only a run within the range has effects. */
static int await_copy(const struct trial *self, const char *stage, const char *name, json_t **copy)
{
    struct bytes path = {};
    uint64_t changed_ns = clock_monotonic_ns();
    json_int_t effects = 0;
    int code = CLI_OK;
    cli_lambda_path(&path, name, nullptr);
    for (unsigned poll = 1; code == CLI_OK; poll++) {
        json_decrefp(copy);
        code = is_interrupted ? CLI_ERROR : http_get_json(&self->command.common, cli_text(&path), stage, copy);
        const json_t *backfill = json_object_get(*copy, "backfill");
        const char *error = json_string_value(json_object_get(*copy, "error"));
        if (code == CLI_OK && (error != nullptr || trial_number(*copy, "parked") > 0)) {
            const json_t *parked = json_array_get(json_object_get(*copy, "parked_events"), 0);
            cli_complain(&self->command.common, "%s fails%s%s: %s", stage, parked != nullptr ? " for " : "",
                         trial_text(parked, "key"), error ?: trial_text(*copy, "last_error"));
            code = CLI_ERROR;
        }
        bool is_unfinished = !json_is_true(json_object_get(backfill, "finished"));
        if (code == CLI_OK && !is_unfinished && json_array_size(json_object_get(*copy, "timers")) > 0)
            code = find_due_timer(self, *copy, &is_unfinished);
        if (is_unfinished || trial_number(*copy, "effects") != effects)
            changed_ns = clock_monotonic_ns();
        effects = trial_number(*copy, "effects");
        if (trial_number(*copy, "queued") == 0 && clock_monotonic_ns() >= changed_ns + QUIET_NS)
            break;
        if (poll % POLLS_PER_LOG == 0 && trial_number(backfill, "total") > 0)
            (void)fprintf(stderr, "%s: %lld%%\n", stage,
                          100 * trial_number(backfill, "done") / trial_number(backfill, "total"));
        (void)usleep(POLL_US);
    }
    bytes_free(&path);
    return code;
}

static int run_copy(struct trial *self, const json_t *status, uint64_t elapsed_ns, json_t *entry)
{
    const char *stage = trial_text(status, "name"), *first = self->command.name;
    const bool is_later = strcmp(stage, first) != 0;
    const uint64_t fan_in_ns = is_later && registers(status, "fan-in") ? elapsed_ns + QUIET_NS : 0;
    json_auto_t *copy = nullptr;
    json_auto_t *name = cli_must(json_sprintf("try-%08x-%zu", crc32c(first, strlen(first)),
                                              json_array_size(json_object_get(self->report, "stages"))));
    int code = upload_copy(self, status, json_string_value(name), fan_in_ns);
    code = code ?: await_copy(self, stage, json_string_value(name), &copy);
    json_object_set_new(entry, "gap",
                        json_string(json_string_value(json_object_get(json_object_get(copy, "backfill"), "gap"))));
    add_outputs(&self->shadowed, status);
    const json_t *outputs = json_object_get(copy, STAGES_OUTPUTS);
    const size_t skipped = strlen(results_of_copy(copy));
    for (size_t i = 0; i < json_array_size(outputs); i++) {
        const json_t *each = json_array_get(outputs, i);
        if (json_string_length(each) > skipped &&
            !outputs_add(&self->shadowed, json_string_value(each) + skipped, json_string_length(each) - skipped))
            cli_must(nullptr);
    }
    return code;
}

int trial_run_stages(struct trial *self, const json_t *first)
{
    json_auto_t *done = cli_must(json_object());
    json_t *stages = cli_must(json_array());
    const uint64_t began_ns = clock_monotonic_ns();
    const struct sigaction once = {.sa_handler = interrupt, .sa_flags = (int)SA_RESETHAND};
    int code = CLI_OK;
    json_object_set_new(self->report, "stages", stages);
    (void)sigaction(SIGINT, &once, nullptr);
    (void)sigaction(SIGTERM, &once, nullptr);
    for (const json_t *stage = first; code == CLI_OK && stage != nullptr;
         stage = next_stage(self, self->shadowed, done)) {
        const char *obstacle = stage == first ? nullptr : obstacle_of(stage, self->shadowed);
        json_t *entry = cli_must(json_pack("{s:s, s:s*}", "name", trial_text(stage, "name"), "not_tried", obstacle));
        json_object_set_new(done, trial_text(stage, "name"), json_true());
        json_array_append_new(stages, entry);
        code = obstacle != nullptr ? CLI_OK : run_copy(self, stage, clock_monotonic_ns() - began_ns, entry);
    }
    const int removed = trial_remove_copies(&self->command.common, self->command.name);
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGTERM, SIG_DFL);
    return code ?: removed;
}

static int call_copy(const struct cli_common *common, const char *method, const char *name, const char *action)
{
    struct bytes path = {};
    struct http_answer answer = {};
    cli_lambda_path(&path, name, action);
    struct http_request request = {
        .method = method, .path = cli_text(&path), .body = action != nullptr ? "" : nullptr, .repeatable = true};
    const int code = http_call(common, &request, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

int trial_remove_copies(const struct cli_common *common, const char *name)
{
    json_auto_t *response = nullptr, *results = cli_must(json_sprintf(TRIAL_RESULTS, name));
    int code = http_get_json(common, "/v1/lambdas", "the lambdas", &response);
    const json_t *lambdas = json_object_get(response, "lambdas");
    for (size_t i = 0; code == CLI_OK && i < json_array_size(lambdas); i++) {
        const json_t *each = json_array_get(lambdas, i);
        if (strcmp(results_of_copy(each), json_string_value(results)) != 0)
            continue;
        if (trial_number(each, "parked") > 0) /* they would outlast it */
            code = call_copy(common, "POST", trial_text(each, "name"), "skip");
        code = code ?: call_copy(common, "DELETE", trial_text(each, "name"), nullptr);
    }
    return code;
}
