/* Compares a trial's results with the stored ones, key by key, and the episodes that the rules find in each. */
#include <math.h>
#include <openssl/sha.h>
#include <string.h>
#include <sys/param.h>

#include "cli/alerts/command.h"
#include "cli/lambda/trial/trial.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "protocol/alerts/episodes.h"
#include "protocol/alerts/rule.h"

constexpr size_t EXAMPLES_MAX = 10;
constexpr size_t EXAMPLE_BYTES = 200;

enum side { STORED, TRIED, SIDES };

struct result {
    uint64_t time, version, digest;
};

/* A rule that watches the key. */
struct judge {
    const char *name;
    struct alert_rule rule;
    struct episodes finder;
    struct bytes episodes[SIDES];
};

struct comparison {
    struct trial *trial;
    const char *key;
    json_t *sources[SIDES]; /* the keys to read */
    struct bytes results[SIDES], line, value;
    enum side side;
    struct judge *judges;
    size_t judge_count;
};

static json_t *time_json(uint64_t time)
{
    char text[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(time, text);
    return cli_must(json_string(text));
}

static uint64_t time_of(const json_t *object, const char *member)
{
    return strtoull(trial_text(object, member), nullptr, 10);
}

/* --- Reading a history --- */

static void judge_value(struct comparison *self, struct judge *judge, uint64_t time, bool is_deleted)
{
    struct episode_reading reading = {.time = time};
    struct episode closed;
    const struct json_text value = {cli_text(&self->value), self->value.size};
    const enum alert_finding finding =
        is_deleted ? ALERT_NORMAL : alert_rule_test(&judge->rule, value, &reading.number);
    reading.holds = finding == ALERT_HOLDS;
    if (finding != ALERT_UNUSABLE && episodes_add(&judge->finder, reading, &closed))
        cli_must_status(bytes_append(&judge->episodes[self->side], &closed, sizeof(closed)));
}

static bool take_version(struct comparison *self)
{
    json_auto_t *version = json_loadb(cli_text(&self->line), self->line.size, 0, nullptr);
    struct result result = {time_of(version, "object_time_ns"), (uint64_t)trial_number(version, "version"), 0};
    const bool is_deleted = json_is_true(json_object_get(version, "deleted"));
    uint8_t digest[SHA256_DIGEST_LENGTH];
    self->line.size = self->value.size = 0;
    if (result.version == 0 || !cli_base64_decode(trial_text(version, "data"), &self->value))
        return false;
    memcpy(&result.digest, SHA256(self->value.data, self->value.size, digest), sizeof(result.digest));
    result.digest += (uint64_t)trial_number(version, "size") + is_deleted; /* a value over 64 MiB is left out */
    for (size_t i = 0; i < self->judge_count; i++)
        judge_value(self, &self->judges[i], result.time, is_deleted);
    cli_must_status(bytes_append(&self->results[self->side], &result, sizeof(result)));
    return true;
}

static bool take_lines(void *arg, const char *data, size_t size)
{
    struct comparison *self = arg;
    for (const char *end; (end = memchr(data, '\n', size)) != nullptr; data = end + 1) {
        cli_must_status(bytes_append(&self->line, data, (size_t)(end - data)));
        size -= (size_t)(end - data) + 1;
        if (self->line.size > 0 && !take_version(self))
            return false;
    }
    cli_must_status(bytes_append(&self->line, data, size));
    return true;
}

static int read_side(struct comparison *self, enum side side)
{
    const struct trial *trial = self->trial;
    const char *key = json_string_value(self->sources[side]);
    struct bytes path = {};
    struct http_answer answer = {};
    self->side = side;
    for (struct judge *each = self->judges; each < self->judges + self->judge_count; each++)
        each->finder = (struct episodes){.for_ns = each->rule.for_ns, .cooldown_ns = each->rule.cooldown_ns};
    cli_key_path(&path, "/v1/history/", key);
    cli_must_status(
        bytes_printf(&path, "?clock=object&data=true&truncate=true&to=%llu", (unsigned long long)trial->to));
    if (trial->from > 1)
        cli_must_status(bytes_printf(&path, "&from=%llu", (unsigned long long)trial->from));
    struct http_request request = {
        .method = "GET", .path = cli_text(&path), .what = key, .quiet = {404}, .sink = take_lines, .arg = self};
    http_add(&trial->command.common, &request, "Accept", "application/x-ndjson");
    const int code = http_call(&trial->command.common, &request, &answer);
    const bool is_missing = answer.status == 404;
    for (struct judge *each = self->judges; each < self->judges + self->judge_count; each++) {
        struct episode closed;
        if (episodes_advance(&each->finder, trial->to, &closed))
            cli_must_status(bytes_append(&each->episodes[side], &closed, sizeof(closed)));
        if (each->finder.is_open)
            cli_must_status(bytes_append(&each->episodes[side], &each->finder.open, sizeof(closed)));
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return is_missing ? CLI_OK : code;
}

/* --- Results --- */

/* The value if it is a short text, and otherwise what it is. */
static json_t *describe(const struct comparison *self, enum side side, const struct result *result)
{
    const char *key = json_string_value(self->sources[side]);
    struct remote_object object = {};
    char text[EXAMPLE_BYTES] = "";
    if (result == nullptr)
        return json_null();
    if (remote_stat(&self->trial->remote, key, 0, result->version, &object) != 0)
        return json_string("(deleted)");
    const bool is_text =
        object.size < sizeof(text) &&
        (object.size == 0 || remote_read(&self->trial->remote, key, &object, 0, object.size, text) == 0) &&
        strlen(text) == object.size && text_utf8_valid(text, object.size);
    json_t *shown = is_text
                        ? json_string(text)
                        : json_sprintf("(%llu bytes of %s)", (unsigned long long)object.size, object.type ?: "data");
    remote_object_free(&object);
    return shown;
}

static void count(json_t *counts, const char *name)
{
    json_object_set_new(counts, name, json_integer(trial_number(counts, name) + 1));
}

static void compare_results(const struct comparison *self)
{
    json_t *report = self->trial->report, *all = json_object_get(report, "results");
    json_t *examples = json_object_get(report, "examples");
    const size_t group_size = strcspn(self->key, "/") + (strchr(self->key, '/') != nullptr);
    if (json_object_getn(all, self->key, group_size) == nullptr)
        json_object_setn_new(all, self->key, group_size,
                             json_pack("{s:i, s:i, s:i, s:i}", "same", 0, "changed", 0, "new", 0, "gone", 0));
    const struct result *results[SIDES] = {(void *)self->results[STORED].data, (void *)self->results[TRIED].data};
    bool has_example = false;
    for (size_t at[SIDES] = {};;) {
        const struct result *pair[SIDES];
        for (enum side side = STORED; side < SIDES; side++)
            pair[side] =
                at[side] < self->results[side].size / sizeof(struct result) ? &results[side][at[side]] : nullptr;
        if (pair[STORED] == nullptr && pair[TRIED] == nullptr)
            return;
        if (pair[STORED] != nullptr && pair[TRIED] != nullptr && pair[STORED]->time != pair[TRIED]->time)
            pair[pair[STORED]->time < pair[TRIED]->time ? TRIED : STORED] = nullptr;
        const char *change = pair[STORED] == nullptr                       ? "new"
                             : pair[TRIED] == nullptr                      ? "gone"
                             : pair[STORED]->digest != pair[TRIED]->digest ? "changed"
                                                                           : "same";
        count(json_object_getn(all, self->key, group_size), change);
        if (strcmp(change, "same") != 0 && !has_example && json_array_size(examples) < EXAMPLES_MAX) {
            has_example = true;
            json_array_append_new(examples, json_pack("{s:s, s:o, s:o, s:o}", "key", self->key, "time",
                                                      time_json((pair[STORED] ?: pair[TRIED])->time), "stored",
                                                      describe(self, STORED, pair[STORED]), "tried",
                                                      describe(self, TRIED, pair[TRIED])));
        }
        at[STORED] += pair[STORED] != nullptr;
        at[TRIED] += pair[TRIED] != nullptr;
    }
}

/* --- Alerts --- */

static bool overlaps(const struct episode *episode, uint64_t start, uint64_t end)
{
    return episode->first.time <= (end ?: UINT64_MAX) && start <= (episode->end ?: UINT64_MAX);
}

static bool has_counterpart(const struct bytes *others, const struct episode *episode)
{
    const struct episode *each = (void *)others->data;
    for (size_t i = 0; i < others->size / sizeof(*each); i++)
        if (overlaps(&each[i], episode->first.time, episode->end))
            return true;
    return false;
}

/* Of the stored alerts that it overlaps: one marked true, else one marked false, else any. */
static const json_t *alert_of(const json_t *alerts, const struct episode *episode)
{
    const json_t *found = nullptr;
    for (size_t i = 0; i < json_array_size(alerts); i++) {
        const json_t *each = json_array_get(alerts, i), *verdict = json_object_get(each, "verdict");
        if (overlaps(episode, time_of(each, "start_ns"), time_of(each, "end_ns")) &&
            (json_is_true(verdict) || json_object_get(found, "verdict") == nullptr))
            found = each;
    }
    return found;
}

static int compare_episodes(const struct comparison *self, const struct judge *judge)
{
    json_auto_t *alerts = cli_must(json_array());
    struct bytes path = {};
    if (judge->episodes[STORED].size + judge->episodes[TRIED].size == 0)
        return CLI_OK;
    cli_must_status(bytes_printf(&path, "/v1/alerts"));
    cli_query(&path, "rule", judge->name);
    cli_query(&path, "key", self->key);
    const int code = cli_alerts_fetch(&self->trial->command.common, cli_text(&path), 0, alerts);
    bytes_free(&path);
    for (enum side side = STORED; side < SIDES; side++) {
        const struct episode *each = (void *)judge->episodes[side].data;
        for (size_t i = 0; i < judge->episodes[side].size / sizeof(*each); i++) {
            const bool stays = has_counterpart(&judge->episodes[side == STORED ? TRIED : STORED], &each[i]);
            const json_t *alert = alert_of(alerts, &each[i]);
            if (side == STORED || !stays)
                json_array_append_new(
                    json_object_get(self->trial->report, "alerts"),
                    json_pack("{s:s, s:s, s:s, s:o, s:O*, s:O*}", "rule", judge->name, "key", self->key, "change",
                              stays            ? "stays"
                              : side == STORED ? "vanishes"
                                               : "appears",
                              "start", time_json(each[i].first.time), "id", json_object_get(alert, "id"), "verdict",
                              json_object_get(alert, "verdict")));
        }
    }
    return code;
}

/* --- Keys --- */

static int compare_key(struct trial *trial, const char *key)
{
    struct comparison self = {
        .trial = trial,
        .key = key,
        .sources = {cli_must(json_string(key)), cli_must(json_sprintf(TRIAL_RESULTS "%s", trial->command.name, key))},
        .judges = cli_must(calloc(json_array_size(trial->rules) + 1, sizeof(struct judge)))};
    for (size_t i = 0; i < json_array_size(trial->rules); i++) {
        const json_t *each = json_array_get(trial->rules, i);
        struct judge *judge = &self.judges[self.judge_count];
        char error[ALERT_ERROR_BYTES];
        judge->name = trial_text(each, "name");
        self.judge_count +=
            alert_rule_read(&judge->rule, judge->name, json_object_get(each, "rule"), error) &&
            alert_rule_matches(&judge->rule, (struct json_text){key, strlen(key)}, &(struct alert_match){});
    }
    int code = read_side(&self, STORED) ?: read_side(&self, TRIED);
    if (code == CLI_OK && self.results[STORED].size + self.results[TRIED].size > 0)
        compare_results(&self);
    for (size_t i = 0; i < self.judge_count; i++) {
        code = code ?: compare_episodes(&self, &self.judges[i]);
        bytes_free(&self.judges[i].episodes[STORED]);
        bytes_free(&self.judges[i].episodes[TRIED]);
    }
    for (enum side side = STORED; side < SIDES; side++) {
        json_decref(self.sources[side]);
        bytes_free(&self.results[side]);
    }
    bytes_free(&self.line);
    bytes_free(&self.value);
    free(self.judges);
    return code;
}

/* Adds the keys below the prefix, the deleted ones too, without their first `skipped` bytes. */
static int list_keys(const struct trial *self, const char *prefix, size_t skipped, json_t *keys)
{
    json_auto_t *page = nullptr;
    int code;
    do {
        struct bytes path = {};
        cli_must_status(bytes_printf(&path, "/v1/objects?deleted=true&limit=10000"));
        cli_query(&path, "prefix", prefix);
        cli_query(&path, "cursor", json_string_value(json_object_get(page, "cursor")));
        json_decrefp(&page);
        code = http_get_json(&self->command.common, cli_text(&path), prefix, &page);
        bytes_free(&path);
        const json_t *objects = json_object_get(page, "objects");
        for (size_t i = 0; i < json_array_size(objects); i++)
            json_object_set_new(keys, trial_text(json_array_get(objects, i), "key") + skipped, json_true());
    } while (trial_text(page, "cursor")[0] != '\0');
    return code;
}

int trial_compare(struct trial *self)
{
    json_auto_t *keys = cli_must(json_object()), *results = cli_must(json_sprintf(TRIAL_RESULTS, self->command.name));
    json_object_update_new(self->report, json_pack("{s:o, s:o, s:{}, s:[], s:[]}", "from", time_json(self->from), "to",
                                                   time_json(self->to), "results", "examples", "alerts"));
    int code = list_keys(self, json_string_value(results), json_string_length(results), keys);
    for (size_t i = 0; code == CLI_OK && i < json_array_size(self->shadowed); i++)
        code = list_keys(self, json_string_value(json_array_get(self->shadowed, i)), 0, keys);
    const char *key;
    json_t *value;
    json_object_foreach(keys, key, value)
    {
        if (code == CLI_OK && strcmp(trial_text(trial_pool_of(self, key), "kind"), "trigger") != 0)
            code = compare_key(self, key);
    }
    return code;
}
