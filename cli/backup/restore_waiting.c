/* Queues the events that were waiting at the time of the backup. Their lambdas stay disabled until all are queued, or
 * one stage's new results could overtake the older events of the next. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "core/base/clock.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/graph/health.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/restored.h"

#define PAGE_BYTES (256U << 10)
#define POLL_NS    (100 * NS_PER_MS)

static json_int_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static int by_commit_order(const void *a, const void *b)
{
    static const char *const members[] = {"time_ns", "shard", "number"};
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
        const json_int_t left = number_of(*(json_t *const *)a, members[i]);
        const json_int_t right = number_of(*(json_t *const *)b, members[i]);
        if (left != right)
            return left < right ? -1 : 1;
    }
    return 0;
}

/* Returns the HTTP status. */
static long post_page(const struct restore_site *site, json_t *page)
{
    return restore_site_call(
        site, (struct restore_call){
                  .method = "POST", .route = "/v1/restore?waiting=true", .name = "", .body = page, .quiet = {409}});
}

static long send_page(const struct restore_site *site, const struct backup_lambdas *backup, const char *name,
                      size_t first, json_t *events)
{
    json_auto_t *page =
        cli_must(json_pack("{s:s, s:I, s:I, s:O}", "lambda", name, "at_ns", (json_int_t)backup->waiting_ns, "first",
                           (json_int_t)first, "events", events));
    return post_page(site, page);
}

/* A repeated restore must send the same pages. */
static long queue(const struct restore_site *site, const struct backup_lambdas *backup, const char *name,
                  const json_t *events)
{
    const size_t count = json_array_size(events);
    json_t **sorted = (json_t **)cli_must(calloc(count, sizeof(*sorted)));
    long status = 200;
    for (size_t i = 0; i < count; i++)
        sorted[i] = json_array_get(events, i);
    qsort((void *)sorted, count, sizeof(*sorted), by_commit_order);
    for (size_t next = 0; status == 200 && next < count;) {
        json_auto_t *page = cli_must(json_array());
        const size_t first = next;
        for (size_t bytes = 0; next < count && next - first < RESUME_EVENTS_MAX && bytes < PAGE_BYTES; next++) {
            bytes += json_string_length(json_object_get(sorted[next], "outbox"));
            json_object_del(sorted[next], "number");
            if (number_of(sorted[next], "backfill_to") != 0)
                json_object_set_new(sorted[next], "yields", json_true());
            json_array_append(page, sorted[next]);
        }
        status = send_page(site, backup, name, first, page);
    }
    free((void *)sorted);
    return status;
}

/* A restored cluster map has no backfills, so the shards learn here where their ranges end. False: it has failed. */
static bool store_old_events(struct restore_site *site, const struct backup_lambdas *backup)
{
    json_auto_t *ends = cli_must(json_array());
    const char *name;
    json_t *events;
    json_object_foreach(backup->waiting, name, events)
    {
        for (size_t i = 0; i < json_array_size(events); i++) {
            json_t *end = json_object_get(json_array_get(events, i), "backfill_to");
            bool is_new = end != NULL;
            for (size_t k = 0; is_new && k < json_array_size(ends); k++)
                is_new = !json_equal(json_array_get(ends, k), end);
            if (is_new)
                json_array_append(ends, end);
        }
    }
    if (json_array_size(ends) == 0)
        return true;
    json_auto_t *page =
        cli_must(json_pack("{s:s, s:I, s:i, s:[], s:O}", "lambda", "", "at_ns", (json_int_t)backup->waiting_ns, "first",
                           0, "events", "backfill_ends", ends));
    const long status = post_page(site, page);
    return status == 200 || status == 409;
}

static void check_version(struct restore_site *site, const char *name, const char *key, json_int_t version)
{
    struct http_answer answer = {0};
    struct bytes path = {0};
    cli_key_path(&path, "/v1/objects/", key);
    cli_must_status(bytes_printf(&path, "?version=%lld", (long long)version));
    struct http_request request = {.method = "HEAD", .path = cli_text(&path), .what = key, .quiet = {404, 410}};
    if (http_call(site->common, &request, &answer) != CLI_OK && answer.status == 410)
        restore_site_omit(site,
                          "version %lld of \"%s\", which a waiting event of the lambda %s needs; a chain that begins "
                          "with --history has all retained versions",
                          (long long)version, key, name);
    http_answer_free(&answer);
    bytes_free(&path);
}

/* An incremental backup cannot add versions from before its chain. This tries the oldest event, and each pin. */
static void check_versions(struct restore_site *site, const char *name, const json_t *events)
{
    json_auto_t *tried = cli_must(json_object());
    const json_t *oldest = NULL;
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        json_t *pins = json_object_get(event, LAMBDA_PINS);
        if (json_object_get(event, "outbox") != NULL)
            continue;
        if (oldest == NULL || number_of(event, "time_ns") < number_of(oldest, "time_ns"))
            oldest = event;
        for (void *at = json_object_iter(pins); at != NULL; at = json_object_iter_next(pins, at)) {
            const json_int_t version = number_of(json_object_iter_value(at), "version");
            json_auto_t *id = cli_must(json_sprintf("%lld %s", (long long)version, json_object_iter_key(at)));
            if (json_object_get(tried, json_string_value(id)) == NULL)
                check_version(site, name, json_object_iter_key(at), version);
            json_object_set_new(tried, json_string_value(id), json_true());
        }
    }
    if (number_of(oldest, "version") != 0)
        check_version(site, name, backup_text(oldest, "key"), number_of(oldest, "version"));
}

/* The definition, if the lambda is to be enabled. */
static const json_t *enabled_lambda(const struct backup_lambdas *backup, const char *name)
{
    json_auto_t *like = cli_must(json_pack("{s:s}", "name", name));
    const json_t *lambda = backup_site_find(backup_lambdas_list(backup, "lambdas"), "name", like);
    return json_is_true(json_object_get(lambda, "enabled")) ? lambda : NULL;
}

static long get_status(const struct restore_site *site, const char *name, json_t **out)
{
    return restore_site_call(
        site,
        (struct restore_call){.method = "GET", .route = "/v1/lambdas/", .name = name, .quiet = {404}, .out = out});
}

int restore_waiting(struct restore_site *site, const struct backup_lambdas *backup)
{
    const char *name;
    json_t *events;
    bool queued = false;
    if (!store_old_events(site, backup))
        return CLI_ERROR;
    json_object_foreach(backup->waiting, name, events)
    {
        const size_t count = json_array_size(events);
        const long status = get_status(site, name, NULL) == 404 ? 404 : queue(site, backup, name, events);
        queued |= status == 200;
        if (status == 200 && backup_text(backup->begin, "since")[0] != '\0')
            check_versions(site, name, events);
        if (status == 200)
            fprintf(stderr, "queued %zu waiting event%s for the lambda %s\n", count, restore_plural(count), name);
        else if (status == 404 || status == 409)
            cli_complain(site->common, "left out %zu waiting event%s of the lambda %s: %s", count,
                         restore_plural(count), name,
                         status == 404 ? "it is not installed"
                                       : "this store has them already, or was not restored from that backup");
        else
            return CLI_ERROR;
    }
    if (restore_timers_end_pause(site, backup) != CLI_OK)
        return CLI_ERROR;
    json_object_foreach(backup->waiting, name, events)
    {
        json_auto_t *route = cli_must(json_sprintf("/v1/lambdas/%s/enable", name));
        const struct restore_call enable = {
            .method = "POST", .route = json_string_value(route), .name = "", .quiet = {404}};
        const long status = enabled_lambda(backup, name) != NULL ? restore_site_call(site, enable) : 200;
        if (status != 200 && status != 404)
            return CLI_ERROR;
    }
    /* An overdue window needs the results of these events. */
    if (queued && restore_timers_exist(backup))
        restore_waiting_await(site, backup, "timers and windows");
    return CLI_OK;
}

static bool awaits_sources(const json_t *status)
{
    const json_t *nodes = json_object_get(status, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const char *awaited = backup_text(json_object_get(json_array_get(nodes, i), "recent"), "awaited");
        if (strncmp(awaited, HEALTH_AWAITS_SOURCE, strlen(HEALTH_AWAITS_SOURCE)) == 0)
            return true;
    }
    return false;
}

enum drained { DRAINED, STUCK, AWAITS_SOURCES };

/* Waits as long as the lambda makes progress. Sources are kept away until the restore has ended, and waiting for them
 * would only use up their pool's lateness. */
static enum drained drain(const struct restore_site *site, const char *name, json_int_t count)
{
    uint64_t moved_ns = 0;
    for (json_int_t most = INT64_MIN;;) {
        json_auto_t *status = NULL;
        if (get_status(site, name, &status) != 200)
            return STUCK;
        const json_int_t queued = number_of(status, "queued");
        const json_int_t done = number_of(status, "events") - queued;
        if (done >= count && queued == 0)
            return DRAINED;
        if (done > most && most < count) {
            most = done;
            moved_ns = clock_monotonic_ns();
        }
        if (clock_monotonic_ns() >= moved_ns + RESTORE_SOURCES_NS && awaits_sources(status))
            return AWAITS_SOURCES;
        if (clock_monotonic_ns() >= moved_ns + site->common->timeout_ms * NS_PER_MS)
            return STUCK;
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
}

void restore_waiting_for_sources(struct restore_site *site, const char *what, const char *name)
{
    if (!site->awaits_sources)
        fprintf(stderr,
                "%s of the lambda %s wait for the sources of its pools, and retention waits for them; start those "
                "right after this restore\n",
                what, name);
    site->awaits_sources = true;
}

void restore_waiting_await(struct restore_site *site, const struct backup_lambdas *backup, const char *next)
{
    const char *name;
    json_t *events;
    json_object_foreach(backup->waiting, name, events)
    {
        const enum drained drained =
            enabled_lambda(backup, name) != NULL ? drain(site, name, (json_int_t)json_array_size(events)) : STUCK;
        if (drained == AWAITS_SOURCES)
            restore_waiting_for_sources(site, "events", name);
        if (drained == STUCK)
            restore_site_omit(
                site, "perhaps results of up to %zu waiting events of the lambda %s: they had not run when %s started",
                json_array_size(events), name, next);
    }
}
