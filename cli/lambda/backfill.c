/* Follows the backfill that `sluice lambda put --from` has started. */
#include <string.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/lambda/lambda.h"
#include "cli/lambda/upload.h"

#define STATUS_TIMEOUT_MS 10000u
#define POLL_US           200000u
#define POLLS_PER_LOG     25u /* between progress lines where standard error is no terminal */

static const json_t *running_of(const json_t *backfill)
{
    const json_t *earlier = json_array_get(json_object_get(backfill, "waits_for"), 0);
    return earlier != NULL ? earlier : backfill;
}

static void show_progress(const char *name, const json_t *newest, unsigned poll)
{
    const json_t *backfill = running_of(newest);
    json_int_t done = json_integer_value(json_object_get(backfill, "done"));
    json_int_t total = json_integer_value(json_object_get(backfill, "total"));
    bool terminal = isatty(STDERR_FILENO) != 0;
    /* The cursor stays at the start of the line, so that whatever is printed next replaces it. */
    if (total > 0 && (terminal || poll % POLLS_PER_LOG == 0))
        (void)fprintf(stderr, "%s: %sbackfill %lld%%, %lld of %lld log entries%s", name,
                      backfill != newest ? "earlier " : "", 100 * done / total, done, total,
                      terminal ? "\033[K\r" : "\n");
}

/* Once for each stall. */
static void show_stall(const struct cli_common *common, const char *name, const json_t *status, bool *shown)
{
    const char *cause = json_string_value(json_object_get(status, "last_error"));
    const bool stalled = cause != NULL && json_integer_value(json_object_get(status, "stalled")) > 0;
    if (stalled && !*shown)
        cli_complain(common, "%s: %s", name, cause);
    *shown = stalled;
}

/* An exit code, or -1 while the backfill goes on. */
static int outcome_of(const struct cli_common *common, const char *name, const json_t *status, bool *gap_shown)
{
    const json_t *backfill = json_object_get(status, "backfill");
    const char *gap = json_string_value(json_object_get(running_of(backfill), "gap"));
    const char *state = json_string_value(json_object_get(status, "state"));
    const char *error = json_string_value(json_object_get(status, "error"));
    if (gap != NULL && !*gap_shown)
        cli_complain(common, "%s: %s", name, gap);
    *gap_shown = *gap_shown || gap != NULL;
    if (backfill == NULL || state == NULL || strcmp(state, "failed") == 0 || strcmp(state, "disabled") == 0) {
        cli_complain(common, "%s: the backfill has stopped: %s", name,
                     error != NULL ? error : "the lambda was disabled or replaced");
        return CLI_ERROR;
    }
    if (json_is_true(json_object_get(backfill, "cancelled"))) {
        cli_complain(common, "%s: the backfill was cancelled", name);
        return CLI_ERROR;
    }
    if (!json_is_true(json_object_get(backfill, "finished")))
        return -1;
    if (isatty(STDERR_FILENO))
        (void)fputs("\033[K", stderr);
    if (!common->json)
        printf("%s: backfill finished%s, %lld events parked; it now handles new changes\n", name,
               *gap_shown ? " with gaps" : "", json_integer_value(json_object_get(status, "parked")));
    return CLI_OK;
}

/* NULL: it cannot be had. */
static json_t *fetch_status(const struct cli_common *common, const char *name)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_lambda_path(&path, name, NULL);
    const struct http_request request = {.method = "GET", .path = cli_text(&path)};
    const bool found = http_attempt(common, &request, STATUS_TIMEOUT_MS, &answer) == CURLE_OK && answer.status == 200;
    json_t *status = found ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    http_answer_free(&answer);
    bytes_free(&path);
    return status;
}

json_t *cli_lambda_before_backfill(const struct cli_common *common, const char *name, const json_t *manifest)
{
    return json_object_get(manifest, "from") != NULL ? fetch_status(common, name) : NULL;
}

void cli_lambda_tell_replaced(const struct cli_common *common, const json_t *before, const json_t *manifest)
{
    const json_t *backfill = json_object_get(before, "backfill");
    const char *from = json_string_value(json_object_get(backfill, "from"));
    const json_int_t queued = json_integer_value(json_object_get(before, "queued"));
    const bool beside = json_object_get(manifest, "to") != NULL;
    const bool unfinished = from != NULL && !json_is_true(json_object_get(backfill, "finished"));
    if (unfinished && !beside)
        cli_complain(common, "this replaces the unfinished backfill from %s; repeat what the new one does not cover",
                     from);
    else if (unfinished && json_object_get(backfill, "to") != NULL)
        cli_complain(
            common, "the backfill from %s is unfinished; the new one follows it, or replaces it if it covers its range",
            from);
    else if (queued > 0 && !beside)
        cli_complain(common, "%lld events were waiting; those before the start of this backfill are skipped", queued);
}

void cli_lambda_tell_waiting(const struct cli_common *common, const char *name, const json_t *manifest,
                             const char *end_option)
{
    if (json_object_get(manifest, "from") == NULL || json_object_get(manifest, "to") != NULL ||
        json_object_get(manifest, "in_order") != NULL)
        return;
    json_auto_t *status = fetch_status(common, name);
    if (json_array_size(json_object_get(status, "timers")) > 0)
        cli_complain(common,
                     "new events wait for this backfill, because timers, windows and fan-in need them in order");
    else
        cli_complain(common, "new events wait for this backfill; with %s, they continue and can overtake old ones",
                     end_option);
}

int cli_follow_backfill(const struct cli_common *common, const char *name, const char *path)
{
    bool gap_shown = false, stall_shown = false;
    int code = -1;
    (void)fflush(stdout);
    for (unsigned poll = 0; code < 0; poll++) {
        json_t *status = NULL;
        code = http_get_json(common, path, name, &status);
        if (code == CLI_OK)
            code = outcome_of(common, name, status, &gap_shown);
        if (code < 0) {
            show_stall(common, name, status, &stall_shown);
            show_progress(name, json_object_get(status, "backfill"), poll);
            usleep(POLL_US);
        }
        json_decref(status);
    }
    return code;
}
