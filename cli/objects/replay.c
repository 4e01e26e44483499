/* replay: what happened between two times, in its order and at its pace or faster: shown, or put into a store. */
#include <errno.h>
#include <math.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/common/credential.h"
#include "cli/common/gap.h"
#include "cli/common/labels.h"
#include "cli/objects/large.h"
#include "core/base/clock.h"
#include "core/base/timestamp.h"
#include "protocol/event_time/corrections.h"

#define PAGE_RECORDS   500
#define PAGE_BYTES_MAX (32u << 20) /* kept at once, or one version */
/* Of the lines whose puts share a request, which has at most 1 MiB. A put adds its new prefix to its line's size. */
#define GROUP_BYTES_MAX 900000U
#define NAME_BYTES      80

enum {
    OPTION_FROM = 256,
    OPTION_UNTIL,
    OPTION_SPEED,
    OPTION_TO,
    OPTION_TOKEN_FILE,
    OPTION_PREFIX_TO,
    OPTION_CURSOR,
    OPTION_DATA,
    OPTION_ORDER,
    OPTION_PREFIX
};

struct replay {
    struct cli_common common;
    struct cli_common target; /* where it is put */
    const char *prefix, *prefix_to, *to, *token_file;
    char token[CREDENTIAL_BYTES_MAX + 1]; /* of the target */
    const char *until_given;              /* NULL: the store's present */
    char from[CLI_TIME_BYTES];
    /* Empty: now, as the store knows it. Its times may be ahead of this machine's clock, and what was acknowledged
     * already must not be missed. Cursors keep that end. */
    char until[CLI_TIME_BYTES];
    double speed; /* 0: as fast as it goes */
    bool data;
    bool key_order; /* the puts of different keys may overtake each other */

    json_t *group; /* events that are due, and whose puts have not been sent */
    size_t group_bytes;
    bool warned_late;
    json_t *gap_pools;  /* those that were reported, as keys */
    uint64_t lost;      /* versions with corrupt values */
    char *cursor;       /* behind the last event that was dealt with; NULL: none */
    struct bytes lines; /* of the page that is being read */
    bool full;
    uint64_t first_ns, begun_ns; /* the first event's time, and ours then */
    uint64_t count;
};

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = 1;
}

static const struct argp_option replay_options[] = {
    {"from", OPTION_FROM, "TIME", 0, "Start at this time (default: the oldest retained version)", 0},
    {"until", OPTION_UNTIL, "TIME", 0, "End at this time (default: now)", 0},
    {"speed", OPTION_SPEED, "N", 0, "Speed factor, 0.001 to 1000, or \"max\" for no pauses (default: 1)", 0},
    {"to", OPTION_TO, "URL", 0, "Write to the store at this URL (default with --prefix-to: the same store)", 0},
    {"remote-token-file", OPTION_TOKEN_FILE, "FILE", 0,
     "A token of the store at --to, which does not get SLUICE_TOKEN; - is standard input", 0},
    {"prefix-to", OPTION_PREFIX_TO, "PREFIX", 0, "Write under this prefix instead of the original one", 0},
    /* Other commands select keys with --prefix. Here argp would take it for an abbreviation of --prefix-to. */
    {"prefix", OPTION_PREFIX, "PREFIX", OPTION_HIDDEN, NULL, 0},
    {"order", OPTION_ORDER, "ORDER", 0,
     "Keep the order of \"all\" writes (default), or only within each \"key\", which is faster", 0},
    {"cursor", OPTION_CURSOR, "CURSOR", 0, "Resume an interrupted replay", 0},
    {"data", OPTION_DATA, NULL, 0, "Also print the values", 0},
    {0},
};

static void set_speed(const struct argp_state *state, struct replay *self, const char *text)
{
    char *end = NULL;
    if (strcmp(text, "max") == 0) {
        self->speed = 0;
        return;
    }
    self->speed = strtod(text, &end);
    if (end == text || (*end != '\0' && strcmp(end, "x") != 0) || !isfinite(self->speed) || self->speed < 0.001 ||
        self->speed > 1000)
        argp_error(state, "--speed must be a number from 0.001 to 1000, or \"max\"; got: %s", text);
}

static error_t parse_replay(int key, char *arg, struct argp_state *state)
{
    struct replay *self = state->input;
    switch (key) {
    case OPTION_FROM:
        cli_store_time(state, arg, self->from);
        return 0;
    case OPTION_UNTIL:
        self->until_given = strcmp(arg, "now") != 0 ? arg : NULL;
        return 0;
    case OPTION_TOKEN_FILE:
        self->token_file = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->token_file != NULL && self->to == NULL)
            argp_error(state, "--remote-token-file needs --to");
        if (self->until_given != NULL)
            cli_store_time(state, self->until_given, self->until);
        return 0;
    case OPTION_SPEED:
        set_speed(state, self, arg);
        return 0;
    case OPTION_TO:
        if (strstr(arg, "://") == NULL || strlen(arg) >= sizeof(self->target.url))
            argp_error(state, "--to must be a URL such as http://127.0.0.1:8080; got: %s", arg);
        self->to = arg;
        return 0;
    case OPTION_PREFIX_TO:
        self->prefix_to = arg[0] == '/' ? arg + 1 : arg;
        return 0;
    case OPTION_PREFIX:
        argp_error(state, "there is no --prefix: give the prefix to read as an argument, and the one to write under "
                          "as --prefix-to");
        return 0;
    case OPTION_ORDER:
        self->key_order = strcmp(arg, "key") == 0;
        if (!self->key_order && strcmp(arg, "all") != 0)
            argp_error(state, "--order must be \"all\" or \"key\"; got: %s", arg);
        return 0;
    case OPTION_CURSOR:
        self->cursor = cli_must(strdup(arg));
        return 0;
    case OPTION_DATA:
        self->data = true;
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

/* --- One event ---------------------------------------------------------------------------------------------------- */

static uint64_t time_of(const json_t *event, const char *name)
{
    const char *text = json_string_value(json_object_get(event, name));
    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

/* When the event's turn comes, on the monotonic clock. */
static uint64_t due_ns(struct replay *self, const json_t *event)
{
    const uint64_t time_ns = time_of(event, "time_ns");
    if (self->first_ns == 0) {
        self->first_ns = time_ns;
        self->begun_ns = clock_monotonic_ns();
    }
    if (self->speed <= 0 || time_ns <= self->first_ns)
        return 0;
    return self->begun_ns + (uint64_t)((double)(time_ns - self->first_ns) / self->speed);
}

static void wait_until(uint64_t due)
{
    uint64_t now;
    while (interrupted == 0 && (now = clock_monotonic_ns()) < due) {
        uint64_t left = due - now < NS_PER_S ? due - now : NS_PER_S;
        nanosleep(&(struct timespec){.tv_sec = (time_t)(left / NS_PER_S), .tv_nsec = (long)(left % NS_PER_S)}, NULL);
    }
}

static void show(const struct replay *self, const json_t *event, bool deleted)
{
    char version[CLI_NUMBER_BYTES], size[CLI_NUMBER_BYTES], scratch[CLI_NUMBER_BYTES];
    struct bytes line = {0}, value = {0};
    if (self->common.json) {
        cli_print_json(event);
        return;
    }
    cli_member_size(event, "size", size);
    cli_must_status(bytes_printf(&line, "%s  %-6s  %s  version %s%s%s\n", cli_member(event, "time", scratch),
                                 deleted ? "delete" : "put", cli_member(event, "key", scratch),
                                 cli_member(event, "version", version), deleted ? "" : "  ", deleted ? "" : size));
    cli_print_text(stdout, cli_text(&line), line.size);
    const char *data = json_string_value(json_object_get(event, "data"));
    if (self->data && data != NULL && cli_base64_decode(data, &value)) {
        cli_print_text(stdout, (const char *)value.data, value.size);
        putchar('\n');
    }
    bytes_free(&line);
    bytes_free(&value);
}

static void skip_lost(struct replay *self, const json_t *event)
{
    char number[CLI_NUMBER_BYTES], scratch[CLI_NUMBER_BYTES];
    cli_complain(&self->common, "version %s of \"%s\" is left out: its value is corrupt on all replicas",
                 cli_member(event, "version", number), cli_member(event, "key", scratch));
    self->lost++;
}

static bool to_file(void *file, const char *data, size_t size)
{
    return fwrite(data, 1, size, file) == size;
}

/* A history leaves out a large value. It goes through a temporary file, since the CLI makes one request at a time. */
static int put_large(struct replay *self, const json_t *event, const char *name, struct http_request *request,
                     struct http_answer *answer)
{
    char number[CLI_NUMBER_BYTES];
    const char *key = json_string_value(json_object_get(event, "key"));
    struct bytes path = {0};
    FILE *file = tmpfile();
    cli_key_path(&path, "/v1/objects/", key);
    cli_query(&path, "version", cli_member(event, "version", number));
    struct http_request get = {.method = "GET", .path = cli_text(&path), .what = key, .sink = to_file, .arg = file};
    int code = file != NULL ? large_get(&self->common, key, &get, answer) : CLI_ERROR;
    if (file == NULL || ferror(file) || fflush(file) != 0 || fseek(file, 0, SEEK_SET) != 0) {
        cli_complain(&self->common, "%s: a temporary file cannot be written: %s", key, strerror(errno));
        code = CLI_ERROR;
    }
    answer->sunk = false;
    if (code != CLI_OK && answer->status == 500 && http_has_code(answer, "corrupt")) {
        skip_lost(self, event);
        code = CLI_OK;
    } else if (code == CLI_OK)
        code = large_put(&self->target, name, file, "a temporary file", request, answer);
    curl_slist_free_all(request->headers);
    if (file != NULL)
        fclose(file);
    bytes_free(&path);
    return code;
}

/* A small number needs its unit, or the destination would read it in the unit of its pool. NULL: there is none. */
static const char *event_time(const json_t *event, char out[CLI_TIME_BYTES])
{
    const char *digits = json_string_value(json_object_get(event, "object_time_ns"));
    uint64_t ns = time_of(event, "object_time_ns");
    if (digits == NULL || ns >= TIMESTAMP_SMALL)
        return digits;
    clock_format_rfc3339(ns, out);
    return out;
}

/* The version that is replayed names the write, so that one that is repeated after a break applies once. */
static const char *write_name(const json_t *event, char out[NAME_BYTES])
{
    char number[CLI_NUMBER_BYTES];
    snprintf(out, NAME_BYTES, "replay-%s-%llu", cli_member(event, "version", number),
             (unsigned long long)time_of(event, "time_ns"));
    return out;
}

static const char *target_key(const struct replay *self, const char *key, struct bytes *out)
{
    size_t cut = self->prefix_to != NULL && self->prefix != NULL ? strlen(self->prefix) : 0;
    cli_must_status(bytes_printf(out, "%s%s", self->prefix_to != NULL ? self->prefix_to : "", key + cut));
    return cli_text(out);
}

static int put(struct replay *self, const json_t *event, bool deleted)
{
    char idempotency[NAME_BYTES];
    const char *key = json_string_value(json_object_get(event, "key"));
    const char *data = json_string_value(json_object_get(event, "data"));
    const char *type = json_string_value(json_object_get(event, "content_type"));
    struct bytes path = {0}, name = {0}, value = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/objects/", target_key(self, key, &name));
    cli_must_status(bytes_reserve(&value, 1));
    if (data != NULL && !cli_base64_decode(data, &value)) {
        cli_complain(&self->common, "%s: the value is not base64", key);
        return CLI_ERROR;
    }
    char time_text[CLI_TIME_BYTES];
    struct http_request request = {
        .method = deleted ? "DELETE" : "PUT", .path = cli_text(&path), .what = cli_text(&name)};
    /* A mirrored delete has a label, but a client's delete cannot. */
    if (!deleted && !cli_labels_resend(&self->common, &request, event)) {
        bytes_free(&path);
        bytes_free(&name);
        bytes_free(&value);
        return CLI_ERROR;
    }
    if (!deleted) {
        request.body = value.data;
        request.body_size = value.size;
        http_add(&self->common, &request, "Content-Type", type);
        http_add(&self->common, &request, "Content-Encoding",
                 json_string_value(json_object_get(event, "content_encoding")));
        http_add(&self->common, &request, "Sluice-Object-Time", event_time(event, time_text));
    }
    http_add(&self->common, &request, "traceparent", json_string_value(json_object_get(event, "traceparent")));
    http_add_idempotency(&self->common, &request, write_name(event, idempotency));
    int code = json_is_true(json_object_get(event, "truncated"))
                   ? put_large(self, event, cli_text(&name), &request, &answer)
                   : http_call(&self->target, &request, &answer);
    if (deleted && answer.status == 404) /* it was never put there, or it is gone already */
        code = CLI_OK;
    http_answer_free(&answer);
    bytes_free(&path);
    bytes_free(&name);
    bytes_free(&value);
    return code;
}

static void take_gap(struct replay *self, const json_t *gap)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *pool = cli_member(gap, "pool", scratch);
    if (json_object_get(self->gap_pools, pool) == NULL)
        cli_gap_complain(&self->common, gap);
    json_object_set_new(self->gap_pools, pool, json_true());
}

static void pass(struct replay *self, const json_t *event)
{
    free(self->cursor);
    self->cursor = cli_must(strdup(json_string_value(json_object_get(event, "cursor"))));
    self->count++;
}

static int handle(struct replay *self, const json_t *event)
{
    const char *cursor = json_string_value(json_object_get(event, "cursor"));
    bool deleted = json_is_true(json_object_get(event, "deleted"));
    int code = CLI_OK;
    if (json_object_get(event, "gap") != NULL) {
        take_gap(self, json_object_get(event, "gap"));
        return CLI_OK;
    }
    if (cursor == NULL || json_string_value(json_object_get(event, "key")) == NULL) {
        cli_complain(&self->common, "%s sent an event that cannot be read", self->common.url);
        return CLI_ERROR;
    }
    wait_until(due_ns(self, event));
    if (interrupted != 0)
        return CLI_OK;
    if (json_is_true(json_object_get(event, "lost")))
        skip_lost(self, event);
    else if (self->to == NULL && self->prefix_to == NULL)
        show(self, event, deleted);
    else if (json_object_get(json_object_get(event, "labels"), SUPERSEDED_LABEL) == NULL)
        code = put(self, event, deleted);
    if (code != CLI_OK)
        return code;
    pass(self, event);
    return fflush(stdout) == 0 ? CLI_OK : CLI_ERROR;
}

/* --- Puts that share a commit ------------------------------------------------------------------------------------- */

/* Whether the event is a put that /v1/pipeline can express. */
static bool is_plain_put(const struct replay *self, json_t *event)
{
    const char *text;
    return (self->to != NULL || self->prefix_to != NULL) &&
           json_unpack(event, "{s:s, s:s, s:s}", "key", &text, "cursor", &text, "data", &text) == 0 &&
           !json_is_true(json_object_get(event, "deleted")) && json_object_get(event, "content_encoding") == NULL &&
           json_object_get(event, "traceparent") == NULL &&
           json_object_get(json_object_get(event, "labels"), SUPERSEDED_LABEL) == NULL;
}

/* NULL: a key is not UTF-8. */
static char *group_body(const struct replay *self)
{
    json_auto_t *body = cli_must(json_pack("{s:[]}", "puts"));
    for (size_t i = 0; i < json_array_size(self->group); i++) {
        const json_t *event = json_array_get(self->group, i);
        char name[NAME_BYTES], time[CLI_TIME_BYTES];
        struct bytes key = {0};
        json_t *json = json_pack("{s:s, s:O, s:O*, s:O*, s:s*, s:s}", "key",
                                 target_key(self, json_string_value(json_object_get(event, "key")), &key), "data",
                                 json_object_get(event, "data"), "content_type", json_object_get(event, "content_type"),
                                 "labels", json_object_get(event, "labels"), "object_time", event_time(event, time),
                                 "idempotency_key", write_name(event, name));
        bytes_free(&key);
        if (json_array_append_new(json_object_get(body, "puts"), json) != 0)
            return NULL;
    }
    return cli_must(json_dumps(body, JSON_COMPACT));
}

/* Makes one silent attempt. Returns the response, or NULL. */
static json_t *send_pipeline(const struct replay *self)
{
    char *body = group_body(self);
    if (body == NULL)
        return NULL;
    struct http_request request = {.method = "POST", .path = "/v1/pipeline"};
    struct http_answer answer = {0};
    json_t *response = NULL;
    http_add_json(&self->common, &request, body);
    if (http_attempt(&self->target, &request, self->target.timeout_ms, &answer) == CURLE_OK && answer.status == 200)
        response = json_loadb((const char *)answer.body.data, answer.body.size, 0, NULL);
    curl_slist_free_all(request.headers);
    http_answer_free(&answer);
    free(body);
    return response;
}

/* A put that the pipeline has not confirmed is repeated alone, which waits out an outage or reports the refusal. So is
 * the first late one, for the store's warning. */
static int send_group(struct replay *self)
{
    const size_t count = json_array_size(self->group);
    json_auto_t *response = count > 1 && interrupted == 0 ? send_pipeline(self) : NULL;
    const json_t *results = json_object_get(response, "results");
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < count; i++) {
        const char *outcome = "";
        int late = 0;
        if (json_array_size(results) == count)
            (void)json_unpack(json_array_get(results, i), "{s:s, s?b}", "code", &outcome, "late", &late);
        const json_t *event = json_array_get(self->group, i);
        const bool stored = strcmp(outcome, "ok") == 0;
        if (!stored && interrupted != 0)
            break;
        if (!stored || (late && !self->warned_late))
            code = put(self, event, false);
        if (code == CLI_OK)
            pass(self, event);
        self->warned_late |= late != 0;
    }
    json_array_clear(self->group);
    self->group_bytes = 0;
    return code;
}

/* A pipeline keeps only each key's order, so another key ends the group unless the user has allowed that. */
static int take(struct replay *self, json_t *event, size_t line_bytes)
{
    const size_t bytes = line_bytes + (self->prefix_to != NULL ? 2 * strlen(self->prefix_to) : 0);
    const bool plain = is_plain_put(self, event);
    const bool joins = plain && self->group_bytes + bytes <= GROUP_BYTES_MAX &&
                       (self->key_order || json_equal(json_object_get(event, "key"),
                                                      json_object_get(json_array_get(self->group, 0), "key"))) &&
                       due_ns(self, event) <= clock_monotonic_ns();
    const int code = joins ? CLI_OK : send_group(self);
    if (code != CLI_OK || interrupted != 0)
        return code;
    if (!plain)
        return handle(self, event);
    wait_until(due_ns(self, event));
    self->group_bytes += bytes;
    return json_array_append(self->group, event) == 0 ? CLI_OK : CLI_ERROR;
}

/* --- Pages -------------------------------------------------------------------------------------------------------- */

static bool on_data(void *arg, const char *data, size_t size)
{
    struct replay *self = arg;
    cli_must_status(bytes_append(&self->lines, data, size));
    /* Enough: the rest is asked for again, from the last whole version on. A gap's line ends otherwise. */
    self->full = self->lines.size > PAGE_BYTES_MAX && memmem(self->lines.data, self->lines.size, "\"}\n", 3) != NULL;
    return !self->full;
}

/* Deals with a page of events; *more: there may be others. */
static int replay_page(struct replay *self, bool *more)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    const char *with_data = self->to != NULL || self->prefix_to != NULL || self->data ? "true" : NULL;
    cli_must_status(bytes_printf(&path, "/v1/history?limit=%d", PAGE_RECORDS));
    cli_query(&path, "prefix", self->prefix);
    cli_query(&path, "from", self->from[0] != '\0' ? self->from : NULL);
    cli_query(&path, "to", self->until[0] != '\0' ? self->until : NULL);
    cli_query(&path, "cursor", self->cursor);
    cli_query(&path, "data", with_data);
    cli_query(&path, "gaps", "true");
    cli_query(&path, "truncate", with_data);
    struct http_request request = {
        .method = "GET", .path = cli_text(&path), .what = self->prefix, .sink = on_data, .arg = self};
    http_add(&self->common, &request, "Accept", "application/x-ndjson");
    self->lines.size = 0;
    self->full = false;
    int code = http_call(&self->common, &request, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    if (self->full)
        code = CLI_OK;
    uint64_t before = self->count;
    char *at = (char *)self->lines.data, *end = at + self->lines.size, *line_end;
    while (code == CLI_OK && interrupted == 0 && at < end &&
           (line_end = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        json_error_t error;
        json_t *event = json_loadb(at, (size_t)(line_end - at), 0, &error);
        code = take(self, event, (size_t)(line_end - at));
        json_decref(event);
        at = line_end + 1;
    }
    if (code == CLI_OK)
        code = send_group(self);
    *more = self->count > before && interrupted == 0;
    return code;
}

/* SLUICE_TOKEN goes only to the source's own URL: behind a proxy, another path can be another store. */
static bool choose_target(struct replay *self)
{
    self->target = self->common;
    if (self->to == NULL)
        return true;
    snprintf(self->target.url, sizeof(self->target.url), "%s", self->to);
    for (size_t length = strlen(self->target.url); length > 0 && self->target.url[length - 1] == '/';)
        self->target.url[--length] = '\0';
    if (self->token_file != NULL || strcmp(self->target.url, self->common.url) != 0)
        self->target.token = self->token;
    return self->token_file == NULL ||
           credential_read_token(&self->common, "--remote-token-file", self->token_file, self->token);
}

int cli_replay(int argc, char **argv)
{
    static const struct argp argp = {
        .options = replay_options,
        .parser = parse_replay,
        .children = cli_common_child,
        .args_doc = "[PREFIX]",
        .doc =
            "Replays the changes under PREFIX (default: all keys) in timestamp order. It prints them like watch, or "
            "writes them under another prefix or to another store.\v"
            "Written objects keep their event time (object time). An interrupted replay prints the cursor to resume "
            "from.\n" CLI_TIME_DOC "Examples:\n"
            "  sluice replay farm/ --from -1d --speed 1000\n"
            "  sluice replay farm/ --from 2026-11-23T06:00:00Z --until 2026-11-23T07:00:00Z --prefix-to test/ --speed "
            "60\n"
            "  sluice replay --to http://127.0.0.1:9000 --speed max\n" CLI_EXIT_DOC};
    struct replay self = {.speed = 1};
    bool more = true;
    int code = CLI_OK;
    cli_parse(&argp, argc, argv, &self);
    if (!choose_target(&self))
        return CLI_ERROR;
    self.gap_pools = cli_must(json_object());
    self.group = cli_must(json_array());
    (void)signal(SIGINT, on_signal);
    (void)signal(SIGTERM, on_signal);
    while (code == CLI_OK && more)
        code = replay_page(&self, &more);
    if ((code != CLI_OK || interrupted != 0) && self.cursor != NULL)
        cli_complain(&self.common, "stopped after %llu events; resume with --cursor %s", (unsigned long long)self.count,
                     self.cursor);
    if (code == CLI_OK && self.lost > 0)
        code = CLI_ERROR;
    else if (code == CLI_OK && json_object_size(self.gap_pools) > 0 && self.from[0] != '\0')
        code = CLI_NOT_FOUND;
    json_decref(self.group);
    json_decref(self.gap_pools);
    free(self.cursor);
    bytes_free(&self.lines);
    return interrupted != 0 && code == CLI_OK ? CLI_ERROR : code;
}
