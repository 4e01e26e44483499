/* Follows the backfill that `sluice lambda put --from` has started. */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/lambda/lambda.h"
#include "cli/lambda/upload.h"
#include "core/base/clock.h"
#include "core/base/timestamp.h"
#include "protocol/lambda/backfill/replace.h"

#define STATUS_TIMEOUT_MS 10000u
#define POLL_US           200000u
#define POLLS_PER_LOG     25u /* between progress lines where standard error is no terminal */

/* The lambda's backfills in the order in which they run. NULL: past the last. */
static const json_t *backfill_at(const json_t *status, size_t index)
{
    const json_t *last = json_object_get(status, "backfill"), *earlier = json_object_get(last, "waits_for");
    return index == json_array_size(earlier) ? last : json_array_get(earlier, index);
}

static const char *bound(const json_t *backfill, const char *name)
{
    return json_string_value(json_object_get(backfill, name)) ?: "";
}

static bool is_unfinished(const json_t *backfill)
{
    return backfill != NULL && !json_is_true(json_object_get(backfill, "finished"));
}

/* NULL: it does not replace results. */
static const json_t *replace_id(const json_t *backfill)
{
    return json_object_get(json_object_get(backfill, "replace"), "id");
}

/* As a status shows it. `otherwise` stands for "now" or no time. */
static void requested_bound(const json_t *manifest, const char *name, uint64_t otherwise, char out[CLOCK_TEXT_BYTES])
{
    struct timestamp time = {0};
    const json_t *value = json_object_get(manifest, name);
    const bool is_time = value != NULL && timestamp_from_json(value, &time) == NULL;
    clock_format_rfc3339(is_time ? MAX(time.ns, 1) : otherwise, out);
}

static bool has_end(const json_t *manifest)
{
    return json_object_get(manifest, "to") != NULL || json_is_true(json_object_get(manifest, "replace"));
}

static bool has_range_of(const json_t *backfill, const json_t *manifest)
{
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    requested_bound(manifest, "from", 1, from);
    requested_bound(manifest, "to", REPLACE_NO_END, to); /* the store may lower it */
    return strcmp(bound(backfill, "from"), from) == 0 && *bound(backfill, "to") != '\0' &&
           strcmp(bound(backfill, "to"), to) <= 0;
}

/* The backfill that `manifest` has started. It need not be the last, because other clients can queue theirs at any
 * time. NULL: it has left the queue. */
static const json_t *started_by(const json_t *status, const json_t *manifest)
{
    const json_t *each, *found = NULL;
    if (!has_end(manifest))
        return json_object_get(status, "backfill");
    for (size_t i = 0; (each = backfill_at(status, i)) != NULL; i++)
        if ((replace_id(each) != NULL) == json_is_true(json_object_get(manifest, "replace")) &&
            has_range_of(each, manifest))
            found = each;
    return found;
}

/* The backfill `own`, or one that has replaced it. NULL: it has finished, and a later one runs. */
static const json_t *find_own(const json_t *status, const json_t *own)
{
    const json_t *each, *last = json_object_get(status, "backfill");
    if (*bound(own, "to") == '\0' || *bound(last, "to") == '\0') /* the last one finishes after those in order */
        return last;
    for (size_t i = 0; (each = backfill_at(status, i)) != NULL; i++)
        if (replace_id(own) != NULL ? json_equal(replace_id(each), replace_id(own))
                                    : replace_id(each) == NULL && *bound(each, "to") != '\0' &&
                                          (json_is_true(json_object_get(each, "cancelled")) ||
                                           (strcmp(bound(each, "from"), bound(own, "from")) <= 0 &&
                                            strcmp(bound(each, "to"), bound(own, "to")) >= 0)))
            break;
    return each;
}

/* Once `own` has finished, a later backfill can take its place in the status. */
static const char *gap_of(const json_t *status, const json_t *own, const json_t *backfill)
{
    const json_t *incomplete = json_object_get(json_object_get(status, "backfill"), "incomplete");
    for (size_t i = 0; i < json_array_size(incomplete); i++) {
        const json_t *each = json_array_get(incomplete, i);
        if (strcmp(bound(each, "from"), bound(own, "from")) == 0 && strcmp(bound(each, "to"), bound(own, "to")) == 0)
            backfill = each;
    }
    return json_string_value(json_object_get(backfill, "gap"));
}

static void show_progress(const char *name, const json_t *backfill, bool is_own, unsigned poll)
{
    json_int_t done = json_integer_value(json_object_get(backfill, "done"));
    json_int_t total = json_integer_value(json_object_get(backfill, "total"));
    bool terminal = isatty(STDERR_FILENO) != 0;
    /* The cursor stays at the start of the line, so that whatever is printed next replaces it. */
    if (total > 0 && (terminal || poll % POLLS_PER_LOG == 0))
        (void)fprintf(stderr, "%s: %sbackfill %lld%%, %lld of %lld log entries%s", name, is_own ? "" : "earlier ",
                      100 * done / total, done, total, terminal ? "\033[K\r" : "\n");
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

/* As outcome_of, once the lambda has replaced its own results. A disabled stage follows when it is enabled. */
static int follow_stages(const struct cli_common *common, const char *name, const json_t *status)
{
    const json_t *stages =
        json_object_get(json_object_get(json_object_get(status, "backfill"), "replace"), "later_stages");
    bool is_stopped = false, is_running = false;
    for (size_t i = 0; i < json_array_size(stages); i++) {
        const json_t *each = json_array_get(stages, i);
        is_stopped |= is_unfinished(each) && json_is_false(json_object_get(each, "enabled"));
        is_running |= is_unfinished(each);
    }
    if (is_running && !is_stopped)
        return -1;
    for (size_t i = 0; i < json_array_size(stages); i++) {
        const json_t *each = json_array_get(stages, i);
        cli_complain(common, "%s: the later stage %s keeps earlier results: %s", name,
                     json_string_value(json_object_get(each, "name")) ?: "of another owner",
                     is_unfinished(each) ? "it follows once all stages are enabled" : bound(each, "gap"));
    }
    return json_array_size(stages) > 0 ? CLI_ERROR : CLI_OK;
}

/* An exit code, or -1 while the backfill goes on. */
static int outcome_of(const struct cli_common *common, const char *name, const json_t *status, const json_t *backfill,
                      bool replaces, const char *gap, bool *gap_shown)
{
    const char *state = json_string_value(json_object_get(status, "state"));
    const char *error = json_string_value(json_object_get(status, "error"));
    if (gap != NULL && !*gap_shown)
        cli_complain(common, "%s: %s", name, gap);
    *gap_shown = *gap_shown || gap != NULL;
    if (backfill_at(status, 0) == NULL || state == NULL || strcmp(state, "failed") == 0 ||
        strcmp(state, "disabled") == 0) {
        cli_complain(common, "%s: the backfill has stopped: %s", name,
                     error != NULL ? error : "the lambda was disabled or replaced");
        return CLI_ERROR;
    }
    if (json_is_true(json_object_get(backfill, "cancelled"))) {
        cli_complain(common, "%s: the backfill was %s", name,
                     replaces && gap != NULL ? "not carried out" : "cancelled");
        return CLI_ERROR;
    }
    if (is_unfinished(backfill))
        return -1;
    const int code = replaces ? follow_stages(common, name, status) : CLI_OK;
    if (code < 0)
        return code;
    if (isatty(STDERR_FILENO))
        (void)fputs("\033[K", stderr);
    if (!common->json)
        printf("%s: backfill finished%s, %lld events parked; it now handles new changes\n", name,
               *gap_shown ? " with gaps" : "", json_integer_value(json_object_get(status, "parked")));
    return replaces && *gap_shown ? CLI_ERROR : code;
}

/* NULL, here and below: it cannot be had. */
static json_t *fetch(const struct cli_common *common, const char *path)
{
    struct http_answer answer = {0};
    const struct http_request request = {.method = "GET", .path = path};
    const bool found = http_attempt(common, &request, STATUS_TIMEOUT_MS, &answer) == CURLE_OK && answer.status == 200;
    json_t *status = found ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    http_answer_free(&answer);
    return status;
}

static json_t *fetch_status(const struct cli_common *common, const char *name)
{
    struct bytes path = {0};
    cli_lambda_path(&path, name, NULL);
    json_t *status = fetch(common, cli_text(&path));
    bytes_free(&path);
    return status;
}

/* Names the lambda, perhaps a later stage, whose withdrawals are refused. False: there is none. */
static bool show_shortage(const struct cli_common *common)
{
    json_auto_t *cluster = fetch(common, "/v1/cluster");
    const json_t *nodes = json_object_get(cluster, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *activities = json_object_get(json_array_get(nodes, i), "activities");
        for (size_t k = 0; k < json_array_size(activities); k++) {
            const json_t *each = json_array_get(activities, k);
            if (strcmp(bound(each, "waits_for"), REPLACE_AWAITS_SPACE) == 0) {
                cli_complain(common, "%s: the backfill waits for " REPLACE_AWAITS_SPACE, bound(each, "lambda"));
                return true;
            }
        }
    }
    return false;
}

static void tell_queued(const struct cli_common *common, const char *name, const json_t *manifest)
{
    json_auto_t *status = fetch_status(common, name);
    const json_t *own = started_by(status, manifest);
    for (size_t i = 0; own != NULL && backfill_at(status, i) != own; i++) {
        const json_t *each = backfill_at(status, i);
        if (is_unfinished(each) && *bound(each, "to") != '\0')
            cli_complain(common, "this backfill waits for the one from %s to %s", bound(each, "from"),
                         bound(each, "to"));
    }
}

void cli_lambda_tell_waiting(const struct cli_common *common, const char *name, const json_t *manifest,
                             const char *end_option)
{
    if (json_object_get(manifest, "to") != NULL)
        tell_queued(common, name, manifest);
    if (json_object_get(manifest, "from") == NULL || json_object_get(manifest, "to") != NULL ||
        json_object_get(manifest, "in_order") != NULL || json_is_true(json_object_get(manifest, "replace")))
        return;
    json_auto_t *status = fetch_status(common, name);
    if (json_array_size(json_object_get(status, "timers")) > 0)
        cli_complain(common,
                     "new events wait for this backfill, because timers, windows and fan-in need them in order");
    else
        cli_complain(common, "new events wait for this backfill; with %s, they continue and can overtake old ones",
                     end_option);
}

/* A backfill that has left the queue has finished, or a later one covers it; its range tells which. A replacing one is
 * complete only with its later stages, which the last backfill shows. */
static json_t *identify(const json_t *status, const json_t *manifest)
{
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    const json_t *own = started_by(status, manifest), *last = json_object_get(status, "backfill");
    if (own != NULL || !has_end(manifest) || json_is_true(json_object_get(manifest, "replace")))
        return json_deep_copy(own ?: last);
    const json_t *incomplete = json_object_get(last, "incomplete");
    for (size_t i = 0; i < json_array_size(incomplete); i++)
        if (has_range_of(json_array_get(incomplete, i), manifest))
            return json_deep_copy(json_array_get(incomplete, i));
    requested_bound(manifest, "from", 1, from);
    requested_bound(manifest, "to", 0, to);
    return json_pack("{s:s, s:s}", "from", from, "to", strcmp(to, from) > 0 ? to : from);
}

int cli_follow_backfill(const struct cli_common *common, const char *name, const char *path, const json_t *manifest)
{
    bool gap_shown = false, stall_shown = false, shortage_shown = false;
    json_auto_t *own = NULL;
    int code = -1;
    (void)fflush(stdout);
    for (unsigned poll = 0; code < 0; poll++) {
        json_t *status = NULL;
        code = http_get_json(common, path, name, &status);
        own = own != NULL ? own : identify(status, manifest);
        const json_t *backfill = find_own(status, own), *running = backfill_at(status, 0);
        if (backfill != NULL && *bound(own, "to") != '\0') { /* it may have been replaced */
            json_decref(own);
            own = json_deep_copy(backfill);
        }
        if (code == CLI_OK)
            code = outcome_of(common, name, status, backfill, replace_id(own) != NULL, gap_of(status, own, backfill),
                              &gap_shown);
        if (code < 0 && replace_id(own) != NULL && !shortage_shown && (poll + 1) % POLLS_PER_LOG == 0)
            shortage_shown = show_shortage(common);
        if (code < 0) {
            show_stall(common, name, status, &stall_shown);
            show_progress(name, running, running == backfill, poll);
            usleep(POLL_US);
        }
        json_decref(status);
    }
    return code;
}
