/* patch: changes a part of an object. */
#include <stdlib.h>
#include <string.h>

#include <zstd.h>

#include "cli/common/labels.h"

enum { OPTION_IF_MATCH = 256, OPTION_APPEND, OPTION_DELTA, OPTION_ZSTD, OPTION_FROM, OPTION_IDEMPOTENCY, OPTION_LABEL };

struct patch {
    struct cli_common common;
    const char *key, *file, *if_match, *idempotency, *type, *from;
    struct sluice_labels labels;
};

static const struct argp_option options[] = {
    {"append", OPTION_APPEND, NULL, 0, "Append FILE to the value", 0},
    {"delta", OPTION_DELTA, NULL, 0, "FILE is a patch for the pool's delta codec", 0},
    {"from", OPTION_FROM, "OLD", 0, "Send the difference between OLD (the current value) and FILE (the new value)", 0},
    {"zstd", OPTION_ZSTD, NULL, 0, "FILE is the output of zstd --patch-from=OLD NEW", 0},
    {"label", OPTION_LABEL, "NAME=VALUE", 0,
     "Replace all of the object's labels, which it otherwise keeps; may be repeated", 0},
    {"if-match", OPTION_IF_MATCH, "V", 0, "Only if the latest version is V", 0},
    {"idempotency-key", OPTION_IDEMPOTENCY, "K", 0,
     "A retry with the same K is applied once and gets the first response", 0},
    {0},
};

static error_t take_type(struct patch *self, struct argp_state *state, const char *type)
{
    if (self->type != NULL)
        argp_error(state, "--append, --delta, --from and --zstd exclude each other");
    self->type = type;
    return 0;
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct patch *self = state->input;
    switch (key) {
    case OPTION_APPEND:
        return take_type(self, state, "application/vnd.sluice.append");
    case OPTION_DELTA:
        return take_type(self, state, "application/vnd.sluice.delta");
    case OPTION_FROM:
        self->from = arg;
        return take_type(self, state, "application/zstd");
    case OPTION_ZSTD:
        return take_type(self, state, "application/zstd");
    case OPTION_LABEL:
        cli_label_option(state, arg, &self->labels);
        return 0;
    case OPTION_IF_MATCH:
        self->if_match = arg;
        return 0;
    case OPTION_IDEMPOTENCY:
        self->idempotency = arg;
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num > 1)
            argp_error(state, "expected KEY and FILE; got another: %s", arg);
        *(state->arg_num == 0 ? &self->key : &self->file) = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL || *self->key == '\0')
            argp_error(state, "expected a KEY");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* Puts what makes the new value of the old one in its place. */
static bool difference(const struct patch *self, struct bytes *value)
{
    struct bytes old = {0}, frame = {0};
    if (!cli_read_file(&self->common, self->from, &old))
        return false;
    ZSTD_CCtx *context = ZSTD_createCCtx();
    cli_must(context);
    cli_must_status(bytes_reserve(&frame, ZSTD_compressBound(value->size)));
    /* The window reaches over both, or what lies far back would not be found. */
    int window = 10;
    while (window < ZSTD_cParam_getBounds(ZSTD_c_windowLog).upperBound &&
           (UINT64_C(1) << window) < old.size + value->size)
        window++;
    ZSTD_CCtx_setParameter(context, ZSTD_c_windowLog, window);
    ZSTD_CCtx_setParameter(context, ZSTD_c_enableLongDistanceMatching, 1);
    ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1);
    ZSTD_CCtx_refPrefix(context, old.data, old.size);
    size_t size = ZSTD_compress2(context, frame.data, frame.capacity, value->data, value->size);
    bool ok = !ZSTD_isError(size);
    if (!ok)
        cli_complain(&self->common, "cannot compute the difference: %s", ZSTD_getErrorName(size));
    ZSTD_freeCCtx(context);
    bytes_free(&old);
    bytes_free(value);
    frame.size = ok ? size : 0;
    *value = frame;
    return ok;
}

int cli_patch(int argc, char **argv)
{
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "KEY [FILE|-]",
        .doc = "Changes part of an object. This creates a new version, but sends only the change.\v"
               "By default, FILE or standard input is a JSON merge patch: the members to set, with null for those to "
               "remove.\n"
               "Examples:\n"
               "  echo '{\"collar\":{\"battery\":71},\"ill\":null}' | sluice patch farm/cow2716\n"
               "  echo 'gate opened' | sluice patch farm/log --append\n"
               "  sluice patch maps/farm new.tif --from old.tif --if-match 3\n"
               "  echo +3 | sluice patch visits/trough --delta   (a codec that adds)\n" CLI_EXIT_DOC};
    struct patch self = {.file = "-"};
    cli_parse(&argp, argc, argv, &self);

    struct bytes value = {0}, path = {0};
    struct http_answer answer = {0};
    int code = CLI_ERROR;
    if (cli_read_file(&self.common, self.file, &value) && (self.from == NULL || difference(&self, &value))) {
        cli_key_path(&path, "/v1/objects/", self.key);
        struct http_request request = {.method = "PATCH",
                                       .path = cli_text(&path),
                                       .what = self.key,
                                       .body = cli_text(&value),
                                       .body_size = value.size};
        http_add(&self.common, &request, "Content-Type",
                 self.type != NULL ? self.type : "application/merge-patch+json");
        cli_labels_send(&self.common, &request, &self.labels);
        http_add_if_match(&self.common, &request, self.if_match);
        http_add_idempotency(&self.common, &request, self.idempotency);
        code = http_call(&self.common, &request, &answer);
        if (code == CLI_OK)
            code = cli_labels_show_written(&self.common, &answer, &self.labels);
    }
    http_answer_free(&answer);
    bytes_free(&path);
    bytes_free(&value);
    return code;
}
