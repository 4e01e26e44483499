/* sluice call: writes an object, and prints what its pipeline makes of it. */
#include "cli/objects/call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "cli/common/labels.h"

struct call {
    struct cli_common common;
    const char *key, *file, *result, *content_type, *idempotency, *traceparent;
    bool timed, once;
    struct sluice_labels labels;
    char object_time[CLI_TIME_BYTES];
};

enum { OPTION_OBJECT_TIME = 256, OPTION_IDEMPOTENCY, OPTION_LABEL, OPTION_TRACEPARENT, OPTION_ONCE };

static const struct argp_option options[] = {
    {"result", 'r', "PREFIX", 0, "Where the pipeline puts its result (required)", 0},
    {"content-type", 't', "TYPE", 0, "Content type (default: from the file extension)", 0},
    {"event-time", OPTION_OBJECT_TIME, "TIME", 0, "Event time, such as when a sensor took the reading", 0},
    {"idempotency-key", OPTION_IDEMPOTENCY, "K", 0,
     "A retry with the same K writes nothing and gets the same result (default: a generated key)", 0},
    {"label", OPTION_LABEL, "NAME=VALUE", 0, "A label to store with the version; may be repeated", 0},
    {"traceparent", OPTION_TRACEPARENT, "CONTEXT", 0, "W3C trace context to store with the version", 0},
    {"once", OPTION_ONCE, NULL, 0, "Do not retry if the response is lost; in a trigger pool, a retry is a second event",
     0},
    {0},
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct call *self = state->input;
    switch (key) {
    case 'r':
        self->result = arg;
        return 0;
    case 't':
        self->content_type = arg;
        return 0;
    case OPTION_OBJECT_TIME:
        cli_event_time(state, arg, self->object_time);
        self->timed = true;
        return 0;
    case OPTION_IDEMPOTENCY:
        self->idempotency = arg;
        return 0;
    case OPTION_LABEL:
        cli_label_option(state, arg, &self->labels);
        return 0;
    case OPTION_TRACEPARENT:
        self->traceparent = arg;
        return 0;
    case OPTION_ONCE:
        self->once = true;
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num > 1)
            argp_error(state, "expected KEY and FILE; got another: %s", arg);
        *(state->arg_num == 0 ? &self->key : &self->file) = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL || self->key[0] == '\0')
            argp_error(state, "expected a KEY");
        if (self->result == NULL || self->result[0] == '\0')
            argp_error(state, "expected --result PREFIX, under which the pipeline puts its result");
        if (self->once && self->idempotency != NULL)
            argp_error(state, "--once and --idempotency-key exclude each other");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void print_json(const struct http_answer *answer, const char *encoded_key, const char *version)
{
    struct bytes data = {0};
    char *key = cli_must(curl_easy_unescape(http_handle(), encoded_key, 0, NULL));
    cli_base64_encode(answer->body.data, answer->body.size, &data);
    json_t *json =
        json_pack("{s:s, s:I, s:s*, s:s*, s:I, s:s}", "key", key, "version", strtoll(version, NULL, 10), "time",
                  http_header(answer, "Sluice-Time"), "content_type", http_header(answer, "Content-Type"), "size",
                  (json_int_t)answer->body.size, "data", cli_text(&data));
    cli_print_json(cli_must(json));
    json_decref(json);
    curl_free(key);
    bytes_free(&data);
}

static int print_result(const struct call *self, const struct http_answer *answer)
{
    const char *key = http_header(answer, "Sluice-Key"), *version = http_header(answer, "Sluice-Version");
    if (key == NULL || version == NULL) {
        cli_complain(&self->common, "the response is not from a Sluice gateway: it names no result");
        return CLI_ERROR;
    }
    if (self->common.json)
        print_json(answer, key, version);
    else if (answer->body.size > 0)
        (void)fwrite(answer->body.data, 1, answer->body.size, stdout);
    if (fflush(stdout) == 0 && !ferror(stdout))
        return CLI_OK;
    cli_complain(&self->common, "the result cannot be written: %s", strerror(errno));
    return CLI_ERROR;
}

static int send_call(struct call *self, const struct bytes *value)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/call/", self->key);
    cli_query(&path, "result", self->result);
    struct http_request request = {.method = "POST",
                                   .path = cli_text(&path),
                                   .what = self->key,
                                   .body = value->size > 0 ? (const void *)value->data : "",
                                   .body_size = value->size};
    http_add(&self->common, &request, "Content-Type",
             self->content_type != NULL ? self->content_type : cli_content_type(self->file));
    http_add(&self->common, &request, "Sluice-Object-Time", self->timed ? self->object_time : NULL);
    http_add(&self->common, &request, "traceparent", self->traceparent);
    cli_labels_send(&self->common, &request, &self->labels);
    if (!self->once)
        http_add_idempotency(&self->common, &request, self->idempotency);
    int code = http_call(&self->common, &request, &answer);
    if (code == CLI_OK)
        code = print_result(self, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

int cli_call(int argc, char **argv)
{
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "KEY [FILE|-] --result PREFIX",
        .doc = "Writes an object from FILE or standard input, and prints the result of the lambdas that it starts.\v"
               "The result is the first object under PREFIX that this write causes, through any number of lambdas. If "
               "there will be none, the command prints the reason and fails. The value can have up to 64 MiB.\n"
               "Examples:\n"
               "  sluice call photos/gate cow.jpg --result scores/\n"
               "  sluice call photos/gate cow.jpg --result icons/ --timeout 30s >icon.jpg\n" CLI_TIME_DOC CLI_EXIT_DOC};
    struct call self = {.file = "-"};
    struct bytes value = {0};
    cli_parse(&argp, argc, argv, &self);
    self.common.timeout_implied = false;
    const int code = cli_read_file(&self.common, self.file, &value) ? send_call(&self, &value) : CLI_ERROR;
    bytes_free(&value);
    return code;
}
