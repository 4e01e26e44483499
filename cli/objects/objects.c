/* put, get, rm: one object; patch.c has a further way to write it. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/sluice_large.h"
#include "cli/common/folder.h"
#include "cli/common/labels.h"
#include "cli/common/output.h"
#include "cli/objects/large.h"
#include "cli/objects/removal.h"

#define VERSION_MAX UINT64_C(18446744073709551615)

static error_t one_key(struct argp_state *state, const char **key, char *arg)
{
    if (*key != NULL)
        argp_error(state, "expected one KEY; got another: %s", arg);
    if (*arg == '\0')
        argp_error(state, "a KEY must be at least one character");
    *key = arg;
    return 0;
}

/* --- put --------------------------------------------------------------------------------------------------------- */

struct put {
    struct cli_common common;
    const char *key, *file, *content_type, *content_encoding, *if_match, *idempotency, *ack, *traceparent;
    bool absent, timed, once;
    struct sluice_labels labels;
    char object_time[CLI_TIME_BYTES];
};

enum {
    OPTION_IF_MATCH = 256,
    OPTION_ABSENT,
    OPTION_OBJECT_TIME,
    OPTION_IDEMPOTENCY,
    OPTION_ACK,
    OPTION_AT,
    OPTION_ONCE,
    OPTION_ENCODING,
    OPTION_TRACEPARENT,
    OPTION_LABEL,
    OPTION_SINCE,
    OPTION_FROM
};

static const struct argp_option put_options[] = {
    {"content-type", 't', "TYPE", 0, "Content type (default: from the file extension)", 0},
    {"content-encoding", OPTION_ENCODING, "CODING", 0,
     "The encoding that FILE already has, such as gzip; it is returned to readers", 0},
    {"if-match", OPTION_IF_MATCH, "V", 0,
     "Write only if the latest version has the ETag V (3, or EPOCH.3 after a restore or a pool removal); \"*\": only "
     "if the object exists",
     0},
    {"if-none-match", OPTION_ABSENT, NULL, 0, "Write only if the object does not exist", 0},
    {"event-time", OPTION_OBJECT_TIME, "TIME", 0, "Event time, such as when a sensor took the reading", 0},
    {"idempotency-key", OPTION_IDEMPOTENCY, "K", 0,
     "A retry with the same K is applied once and gets the first response (default: a generated key)", 0},
    {"ack", OPTION_ACK, "WHEN", 0,
     "persisted (default): wait for a quorum's disks; if given for a volatile pool, it prints a warning. delivered: "
     "wait only for a quorum's memory, so that a crash before the next disk sync can lose the write",
     0},
    {"label", OPTION_LABEL, "NAME=VALUE", 0, "A label to store with the version; may be repeated", 0},
    {"traceparent", OPTION_TRACEPARENT, "CONTEXT", 0, "W3C trace context to store with the version", 0},
    {"once", OPTION_ONCE, NULL, 0, "Do not retry if the response is lost; in a trigger pool, a retry is a second event",
     0},
    {0},
};

static error_t parse_put(int key, char *arg, struct argp_state *state)
{
    struct put *self = state->input;
    switch (key) {
    case OPTION_ENCODING:
        self->content_encoding = arg;
        return 0;
    case OPTION_LABEL:
        cli_label_option(state, arg, &self->labels);
        return 0;
    case OPTION_ONCE:
        self->once = true;
        return 0;
    case OPTION_TRACEPARENT:
        self->traceparent = arg;
        return 0;
    case 't':
        self->content_type = arg;
        return 0;
    case OPTION_IF_MATCH:
        self->if_match = arg;
        return 0;
    case OPTION_ABSENT:
        self->absent = true;
        return 0;
    case OPTION_OBJECT_TIME:
        cli_event_time(state, arg, self->object_time);
        self->timed = true;
        return 0;
    case OPTION_IDEMPOTENCY:
        self->idempotency = arg;
        return 0;
    case OPTION_ACK:
        if (strcmp(arg, "persisted") != 0 && strcmp(arg, "delivered") != 0)
            argp_error(state, "--ack: expected persisted or delivered; got: %s", arg);
        self->ack = arg;
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num == 0)
            return one_key(state, &self->key, arg);
        if (state->arg_num > 1)
            argp_error(state, "expected KEY and FILE; got another: %s", arg);
        self->file = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL)
            argp_error(state, "expected a KEY");
        if (self->absent && self->if_match != NULL)
            argp_error(state, "--if-match and --if-none-match exclude each other");
        if (self->once && self->idempotency != NULL)
            argp_error(state, "--once and --idempotency-key exclude each other");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void warn_if_volatile(const struct put *self, struct http_answer *answer)
{
    json_t *json = http_json(&self->common, answer);
    if (json_is_false(json_object_get(json, "durable")))
        cli_complain(&self->common, "%s: its pool is volatile, so the version is in memory only", self->key);
    json_decref(json);
}

/* NULL after a complaint. */
static FILE *open_value(struct put *self)
{
    char error[CLI_FOLDER_ERROR_BYTES];
    if (strcmp(self->file, "-") == 0)
        return stdin;
    if (!cli_is_folder(self->file)) {
        FILE *file = fopen(self->file, "rb");
        if (file == NULL)
            cli_complain(&self->common, "%s cannot be read: %s", self->file, strerror(errno));
        return file;
    }
    const int fd = cli_folder_pack(self->file, NULL, error);
    if (fd < 0)
        cli_complain(&self->common, "%s", error);
    if (self->content_type == NULL)
        self->content_type = FOLDER_CONTENT_TYPE;
    return fd < 0 ? NULL : cli_must(fdopen(fd, "rb"));
}

int cli_put(int argc, char **argv)
{
    static const struct argp argp = {
        .options = put_options,
        .parser = parse_put,
        .children = cli_common_child,
        .args_doc = "KEY [FILE|-]",
        .doc = "Writes a new version of an object from FILE, or from standard input.\v"
               "A KEY is a path such as farm/cow2716/photo. In a persistent pool, success means that the version is on "
               "disk on a quorum of replicas, unless --ack is delivered. A value can have up to 16 GiB; over 64 MiB it "
               "is sent in parts, and the "
               "upload continues after a broken connection. If FILE is a folder, such as a model's, its files are "
               "stored as one zip archive, which a lambda's loader gets unpacked.\n"
               "Examples:\n"
               "  sluice put farm/cow2716/photo cow.jpg --label cow=2716\n"
               "  echo 38.5 | sluice put farm/cow2716/temperature --content-type text/plain\n"
               "  sluice put config/feeding plan.json --if-match 3\n"
               "  sluice put locks/gate - --if-none-match </dev/null   (the first writer wins)\n" CLI_TIME_DOC
                   CLI_EXIT_DOC};
    struct put self = {.file = "-"};
    cli_parse(&argp, argc, argv, &self);

    struct bytes path = {0};
    struct http_answer answer = {0};
    int code = CLI_ERROR;
    FILE *file = open_value(&self);
    if (file != NULL) {
        cli_key_path(&path, "/v1/objects/", self.key);
        cli_query(&path, "ack", self.ack);
        struct http_request request = {.method = "PUT", .path = cli_text(&path), .what = self.key};
        http_add(&self.common, &request, "Content-Type",
                 self.content_type != NULL ? self.content_type : cli_content_type(self.file));
        http_add(&self.common, &request, "Content-Encoding", self.content_encoding);
        http_add_if_match(&self.common, &request, self.if_match);
        http_add(&self.common, &request, "If-None-Match", self.absent ? "*" : NULL);
        http_add(&self.common, &request, "Sluice-Object-Time", self.timed ? self.object_time : NULL);
        http_add(&self.common, &request, "traceparent", self.traceparent);
        cli_labels_send(&self.common, &request, &self.labels);
        if (!self.once)
            http_add_idempotency(&self.common, &request, self.idempotency);
        code = large_put(&self.common, self.key, file, self.file, &request, &answer);
        if (code == CLI_OK)
            code = cli_labels_show_written(&self.common, &answer, &self.labels);
        if (code == CLI_OK && self.ack != NULL && strcmp(self.ack, "persisted") == 0)
            warn_if_volatile(&self, &answer);
    }
    http_answer_free(&answer);
    bytes_free(&path);
    if (file != NULL && file != stdin)
        fclose(file);
    return code;
}

/* --- rm ---------------------------------------------------------------------------------------------------------- */

struct rm {
    struct cli_common common;
    const char *key, *if_match, *idempotency, *prefix;
    bool dry_run;
};

static const struct argp_option rm_options[] = {
    {"prefix", 'p', "PREFIX", 0, "Delete every object whose key starts with PREFIX, and print the keys", 0},
    {"dry-run", 'n', NULL, 0, "With --prefix: only print the keys", 0},
    {"if-match", OPTION_IF_MATCH, "V", 0, "Only if the latest version is V", 0},
    {"idempotency-key", OPTION_IDEMPOTENCY, "K", 0,
     "A retry with the same K is applied once and gets the first response", 0},
    {0},
};

static error_t parse_rm(int key, char *arg, struct argp_state *state)
{
    struct rm *self = state->input;
    switch (key) {
    case 'p':
        if (self->prefix != NULL || arg[strspn(arg, "/")] == '\0')
            argp_error(state, "--prefix: expected one prefix that is neither empty nor /");
        self->prefix = arg;
        return 0;
    case 'n':
        self->dry_run = true;
        return 0;
    case OPTION_IF_MATCH:
        self->if_match = arg;
        return 0;
    case OPTION_IDEMPOTENCY:
        self->idempotency = arg;
        return 0;
    case ARGP_KEY_ARG:
        return one_key(state, &self->key, arg);
    case ARGP_KEY_END:
        if (self->key == NULL && self->prefix == NULL)
            argp_error(state, "expected a KEY");
        if (self->prefix != NULL && (self->key != NULL || self->if_match != NULL || self->idempotency != NULL))
            argp_error(state, "--prefix takes no KEY, --if-match or --idempotency-key");
        if (self->dry_run && self->prefix == NULL)
            argp_error(state, "--dry-run needs --prefix");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

int cli_rm(int argc, char **argv)
{
    static const struct argp argp = {.options = rm_options,
                                     .parser = parse_rm,
                                     .children = cli_common_child,
                                     .args_doc = "KEY\n--prefix PREFIX",
                                     .doc =
                                         "Deletes an object. Its older versions stay readable by number and by time.\v"
                                         "Examples:\n"
                                         "  sluice rm farm/cow2716/photo\n"
                                         "  sluice rm --prefix farm/cow2716/ --dry-run\n"
                                         "  sluice get farm/cow2716/photo --at -1h   (still readable)\n" CLI_EXIT_DOC};
    struct rm self = {0};
    cli_parse(&argp, argc, argv, &self);
    if (self.prefix != NULL)
        return cli_rm_prefix(&self.common, self.prefix, self.dry_run);
    /* An empty variable in `rm farm/$name` must not delete the whole folder. */
    if (self.key[0] != '\0' && self.key[strlen(self.key) - 1] == '/') {
        cli_complain(&self.common, "%s: a key must not end with a slash; --prefix deletes all keys under it", self.key);
        return CLI_ERROR;
    }

    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/objects/", self.key);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = self.key};
    http_add_if_match(&self.common, &request, self.if_match);
    http_add_idempotency(&self.common, &request, self.idempotency);
    int code = http_call(&self.common, &request, &answer);
    if (code == CLI_OK)
        code = http_show_written(&self.common, &answer, "deleted");
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

/* --- get --------------------------------------------------------------------------------------------------------- */

struct get {
    struct cli_common common;
    const char *key, *file, *clock, *consistency, *range, *from;
    bool timed;
    char version[CLI_NUMBER_BYTES], since[2 * CLI_NUMBER_BYTES], at[CLI_TIME_BYTES];
};

static const struct argp_option get_options[] = {
    {"output", 'o', "FILE", 0, "Write the value to FILE, replacing it only after a complete download", 0},
    {"version", 'v', "N", 0, "Read this version", 0},
    {"at", OPTION_AT, "TIME", 0, "Read the version that was the latest at this time", 0},
    {"clock", 'c', "CLOCK", 0, CLI_AT_CLOCK_DOC, 0},
    {"consistency", 's', "HOW", 0, "linearizable (default), or stable for a follower read, which may be stale", 0},
    {"range", 'r', "A-B", 0, "Read bytes A to B, counted from 0; A- reads to the end, and -N the last N bytes", 0},
    {"since", OPTION_SINCE, "N", 0,
     "Fetch only the changes since version N (or EPOCH.N, as in its ETag); print the patch, or with --from the new "
     "value",
     0},
    {"from", OPTION_FROM, "OLD", 0, "The file that holds version N", 0},
    {0},
};

/* A version as its ETag has it: 7, or EPOCH.7. */
static void parse_since(struct argp_state *state, char *arg, struct get *self)
{
    char *dot = strchr(arg, '.');
    int used = 0;
    if (dot != NULL) {
        *dot = '\0';
        used = snprintf(self->since, CLI_NUMBER_BYTES, "%llu.",
                        (unsigned long long)cli_number(state, "the epoch in --since", arg, 2, VERSION_MAX));
    }
    snprintf(self->since + used, CLI_NUMBER_BYTES, "%llu",
             (unsigned long long)cli_number(state, "--since", dot != NULL ? dot + 1 : arg, 1, VERSION_MAX));
}

static error_t parse_get(int key, char *arg, struct argp_state *state)
{
    struct get *self = state->input;
    switch (key) {
    case 'o':
        self->file = arg;
        return 0;
    case 'v':
        snprintf(self->version, sizeof(self->version), "%llu",
                 (unsigned long long)cli_number(state, "--version", arg, 1, VERSION_MAX));
        return 0;
    case OPTION_SINCE:
        parse_since(state, arg, self);
        return 0;
    case OPTION_FROM:
        self->from = arg;
        return 0;
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        self->timed = true;
        return 0;
    case 'c':
        self->clock = cli_at_clock(state, arg);
        return 0;
    case 's':
        if (strcmp(arg, "linearizable") != 0 && strcmp(arg, "stable") != 0)
            argp_error(state, "--consistency: expected linearizable or stable; got: %s", arg);
        self->consistency = arg;
        return 0;
    case 'r':
        if (strchr(arg, '-') == NULL || arg[strspn(arg, "0123456789-")] != '\0' ||
            strchr(arg, '-') != strrchr(arg, '-'))
            argp_error(state, "--range: expected bytes like 0-99; got: %s", arg);
        self->range = arg;
        return 0;
    case ARGP_KEY_ARG:
        return one_key(state, &self->key, arg);
    case ARGP_KEY_END:
        if (self->key == NULL)
            argp_error(state, "expected a KEY");
        if (self->version[0] != '\0' && self->timed)
            argp_error(state, "--version and --at exclude each other");
        if (self->since[0] != '\0' && self->range != NULL)
            argp_error(state, "--since and --range exclude each other");
        if (self->from != NULL && self->since[0] == '\0')
            argp_error(state, "--from needs --since, the version of OLD");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static bool to_file(void *arg, const char *data, size_t size)
{
    struct output *output = arg;
    if (fwrite(data, 1, size, output->file) == size)
        return true;
    cli_complain(output->common, "%s cannot be written: %s", output->path, strerror(errno));
    return false;
}

/* The facts that came as headers, and the value where it went nowhere else. */
static void show_facts(const struct get *self, struct http_answer *answer)
{
    static const struct {
        const char *header, *name;
    } known[] = {{"Sluice-Version", "version"},
                 {"Sluice-Revision", "revision"},
                 {"Sluice-Since", "since"},
                 {"Sluice-Time", "time"},
                 {"Sluice-Object-Time", "object_time"},
                 {"ETag", "etag"},
                 {"Content-Type", "content_type"},
                 {"Content-Range", "content_range"},
                 {"Content-Encoding", "content_encoding"}};
    const char *closed = http_header(answer, "Sluice-Closed");
    const char *key = self->key[0] == '/' ? self->key + 1 : self->key;
    bool patched = http_header(answer, "Sluice-Since") != NULL;
    json_t *json = cli_must(json_pack("{s:s}", "key", key));
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        const char *value = http_header(answer, known[i].header);
        char *end = NULL;
        long long number = value != NULL ? strtoll(value, &end, 10) : 0;
        bool numeric = i < 3 && value != NULL && end != value && *end == '\0';
        if (value != NULL)
            json_object_set_new(json, patched && strcmp(known[i].name, "content_type") == 0 ? "patch" : known[i].name,
                                numeric ? json_integer(number) : json_string(value));
    }
    if (http_header(answer, "Sluice-Labels") != NULL)
        json_object_set_new(json, "labels", cli_labels_json(http_header(answer, "Sluice-Labels")));
    if (closed != NULL)
        json_object_set_new(json, "closed", json_boolean(strcmp(closed, "true") == 0));
    if (answer->status == 304)
        json_object_set_new(json, "unchanged", json_true());
    if (answer->status == 304 && self->from == NULL) {
        /* there is nothing to show */
    } else if (self->file == NULL) {
        struct bytes text = {0};
        cli_base64_encode(answer->body.data, answer->body.size, &text);
        json_object_set_new(json, "size", json_integer((json_int_t)answer->body.size));
        json_object_set_new(json, "data", json_stringn((const char *)text.data, text.size));
        bytes_free(&text);
    } else {
        json_object_set_new(json, "file", json_string(self->file));
    }
    cli_print_json(json);
    json_decref(json);
}

int cli_get(int argc, char **argv)
{
    static const struct argp argp = {
        .options = get_options,
        .parser = parse_get,
        .children = cli_common_child,
        .args_doc = "KEY",
        .doc = "Writes an object to standard output: its latest version, a given version, or the version at a given "
               "time.\v"
               "A read at a time waits until the result can no longer change. With --json, the output is the metadata "
               "and, without -o, the value in base64.\n"
               "Examples:\n"
               "  sluice get farm/cow2716/photo -o cow.jpg\n"
               "  sluice get farm/cow2716/temperature --version 1\n"
               "  sluice get farm/cow2716/temperature --at -5m\n"
               "  sluice get cams/gate --at -1s --clock event -o seen.jpg\n"
               "  sluice get farm/cow2716/photo --range 0-1023 | file -\n"
               "  sluice get farm/cow2716/photo --json | jq .content_type\n"
               "  sluice get maps/farm --since 3 --from old.tif -o new.tif\n" CLI_CLOCK_DOC CLI_SOURCE_CLOCK_DOC
                   CLI_TIME_DOC CLI_EXIT_DOC};
    struct get self = {0};
    cli_parse(&argp, argc, argv, &self);

    struct bytes path = {0}, range = {0}, old = {0};
    struct http_answer answer = {0};
    const struct http_since since = {.key = self.key, .version = self.since, .from = self.from};
    struct output output = {.common = &self.common, .path = "standard output", .file = stdout};
    bool named = self.file != NULL && strcmp(self.file, "-") != 0;
    cli_key_path(&path, "/v1/objects/", self.key);
    cli_query(&path, "version", self.version[0] != '\0' ? self.version : NULL);
    cli_query(&path, "at", self.timed ? self.at : NULL);
    cli_query(&path, "clock", self.clock);
    cli_query(&path, "consistency", self.consistency);
    cli_query(&path, "since", self.since[0] != '\0' ? self.since : NULL);
    struct http_request request = {.method = "GET", .path = cli_text(&path), .what = self.key, .arg = &output};
    bool shown = !named && self.common.json; /* the value's place is in the JSON */
    if (shown)
        self.file = NULL;
    else if (self.since[0] == '\0')
        request.sink = to_file;
    cli_must_status(bytes_printf(&range, "bytes=%s", self.range != NULL ? self.range : ""));
    http_add(&self.common, &request, "Range", self.range != NULL ? cli_text(&range) : NULL);

    int code = CLI_ERROR;
    output.path = named ? self.file : output.path;
    output.file = named ? NULL : output.file;
    if ((self.from == NULL || cli_read_up_to(&self.common, self.from, SLUICE_LARGE_BYTES_MAX, &old)) &&
        (!named || output_open(&output))) {
        code = request.sink != NULL ? large_get(&self.common, self.key, &request, &answer)
                                    : http_call(&self.common, &request, &answer);
        if (code == CLI_OK && self.since[0] != '\0')
            code = http_since(&self.common, &since, &old, &answer);
        if (code == CLI_OK && request.sink == NULL && !shown && answer.body.size > 0 &&
            !to_file(&output, (const char *)answer.body.data, answer.body.size))
            code = CLI_ERROR;
        bool good = code == CLI_OK && (answer.status != 304 || self.from != NULL);
        if (named && !output_end(&output, good) && good)
            code = CLI_ERROR;
        const char *closed = http_header(&answer, "Sluice-Closed");
        if (code == CLI_OK && self.common.json)
            show_facts(&self, &answer);
        else if (code == CLI_OK && closed != NULL && strcmp(closed, "false") == 0)
            cli_tell_open(&self.common);
    } else if (named) {
        (void)output_end(&output, false);
    }
    http_answer_free(&answer);
    bytes_free(&old);
    bytes_free(&range);
    bytes_free(&path);
    return code;
}
