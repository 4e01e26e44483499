/* Timers and windows in a restore. Most are overdue by then. They are first stored with a due time that never comes, so
 * that none runs before the lambdas that take its results are installed. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "core/base/clock.h"
#include "protocol/lambda/restored.h"
#include "protocol/lambda/timer_head.h"

#define SUSPENDED INT64_MAX
#define POLL_NS   (50 * NS_PER_MS)

struct timer {
    const char *key;
    json_t *value;
    struct timer_view view;
};

/* Moves `*at`, an iterator of the state, past the next timer that is not periodic. False at the end. */
static bool next_timer(json_t *state, void **at, struct timer *out)
{
    while (*at != NULL) {
        out->key = json_object_iter_key(*at);
        out->value = json_array_get(json_object_iter_value(*at), 1);
        *at = json_object_iter_next(state, *at);
        if (timer_view_read(out->key, strlen(out->key), json_string_value(out->value), json_string_length(out->value),
                            &out->view) &&
            !timer_view_is(&out->view, "every"))
            return true;
    }
    return false;
}

static const json_t *owner_of(const json_t *lambdas, const struct timer *timer)
{
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i);
        json_auto_t *prefix = cli_must(json_sprintf(RUN_STATE_POOL "/%s.%llx/", backup_lambda_first_name(lambda),
                                                    (unsigned long long)backup_time(lambda, "identity")));
        if (strncmp(timer->key, json_string_value(prefix), json_string_length(prefix)) == 0)
            return lambda;
    }
    return NULL;
}

static json_t *value_due_at(const struct timer *timer, uint64_t due)
{
    struct bytes value = {0};
    struct lambda__timer_head head = timer->view.head;
    head.due = due;
    head.fired = 0;
    cli_must_status(bytes_append(&value, &head, sizeof(head)));
    cli_must_status(bytes_append(&value, timer->view.text, json_string_length(timer->value) - sizeof(head)));
    json_t *text = cli_must(json_stringn_nocheck((const char *)value.data, value.size));
    bytes_free(&value);
    return text;
}

/* Is it the timeout of a fan-in whose inputs the backup cannot identify? */
static bool lacks_inputs(const struct backup_lambdas *backup, const struct timer *timer)
{
    const char *slash = strchr(timer->key + strlen(RUN_STATE_POOL "/"), '/');
    return timer_view_is(&timer->view, "fan-in") &&
           json_object_getn(backup->fan_ins, timer->key, (size_t)(slash + 1 - timer->key)) == NULL;
}

static void list_omitted(struct restore_site *site, const struct backup_lambdas *backup, const struct timer *timer)
{
    const json_t *owner = owner_of(backup_lambdas_list(backup, "lambdas"), timer);
    /* In 0.6.0 and 0.7.0, the history of open windows came with the holds. */
    const bool has_windows = json_is_false(backup_lambdas_list(backup, "work_in_progress"))
                                 ? strcmp(backup_text(backup->begin, "kind"), "cut") != 0
                                 : backup_lambdas_list(backup, "holds") != NULL;
    if (owner != NULL && lacks_inputs(backup, timer))
        restore_site_omit(site, "the unfinished fan-ins of the lambda %s", backup_text(owner, "name"));
    else if (owner != NULL && timer_view_is(&timer->view, "window") && !has_windows &&
             backup_time(backup->begin, "cut_ns") >= timer->view.head.since)
        restore_site_omit(site,
                          "older versions in the open windows of the lambda %s, which may go to its dead-letter queue",
                          backup_text(owner, "name"));
}

int restore_timers_suspend(struct restore_site *site, const struct backup_lambdas *backup, bool keeps, json_t **out)
{
    json_auto_t *here = NULL;
    struct timer timer;
    const int code = keeps ? http_get_json(site->common, "/v1/lambdas", NULL, &here) : CLI_OK;
    *out = cli_must(json_copy(backup->state));
    for (void *at = json_object_iter(backup->state); next_timer(backup->state, &at, &timer);) {
        list_omitted(site, backup, &timer);
        /* An installed lambda may have run the timer already. */
        if (lacks_inputs(backup, &timer) || owner_of(json_object_get(here, "lambdas"), &timer) != NULL)
            json_object_del(*out, timer.key);
        else
            json_object_set_new(*out, timer.key,
                                cli_must(json_pack("[s, o]", LAMBDA__TIMER_TYPE, value_due_at(&timer, SUSPENDED))));
    }
    return code;
}

/* `*found`: the store has this timer with that due time. */
static int look_up(const struct cli_common *common, const struct timer *timer, uint64_t due, struct http_answer *answer,
                   bool *found)
{
    struct bytes path = {0};
    struct timer_view stored;
    cli_key_path(&path, "/v1/objects/", timer->key);
    struct http_request request = {.method = "GET", .path = cli_text(&path), .what = timer->key, .quiet = {404}};
    const int code = http_call(common, &request, answer);
    bytes_free(&path);
    *found = code == CLI_OK &&
             timer_view_read(timer->key, strlen(timer->key), answer->body.data, answer->body.size, &stored) &&
             stored.head.since == timer->view.head.since && stored.head.due == due;
    return answer->status == 404 ? CLI_OK : code;
}

static int start(const struct cli_common *common, const struct timer *timer)
{
    struct http_answer stored = {0}, answer = {0};
    struct bytes path = {0};
    bool suspended;
    int code = look_up(common, timer, SUSPENDED, &stored, &suspended);
    if (suspended) {
        json_auto_t *value = value_due_at(timer, timer->view.head.due);
        cli_key_path(&path, "/v1/objects/", timer->key);
        struct http_request request = {.method = "PUT",
                                       .path = cli_text(&path),
                                       .what = timer->key,
                                       .body = json_string_value(value),
                                       .body_size = json_string_length(value),
                                       .repeatable = true,
                                       .quiet = {412}};
        http_add(common, &request, "Content-Type", LAMBDA__TIMER_TYPE);
        http_add(common, &request, "If-Match", http_header(&stored, "ETag"));
        code = http_call(common, &request, &answer);
        code = answer.status == 412 ? CLI_OK : code;
    }
    http_answer_free(&stored);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int by_due_time(const void *a, const void *b)
{
    const struct timer *left = a, *right = b;
    return left->view.head.due < right->view.head.due ? -1 : left->view.head.due > right->view.head.due;
}

/* Reads the pauses of the lambda whose state has `key`. The first call for a backup adds its pause if `ends` is set.
 * `*out` is the end of that pause, or 0. */
static int pause_end(const struct restore_site *site, const struct backup_lambdas *backup, const char *key, bool ends,
                     uint64_t *out)
{
    const json_int_t at = (json_int_t)backup_time(backup->begin, "at_ns");
    const char *slash = strchr(key + strlen(RUN_STATE_POOL "/"), '/');
    json_auto_t *name = cli_must(json_sprintf("%.*s/" RESTORED_SPACE "/" RESTORED_PAUSES, (int)(slash - key), key));
    json_auto_t *pauses = NULL;
    const struct restore_call get = {
        .method = "GET", .route = "/v1/objects/", .name = json_string_value(name), .quiet = {404}, .out = &pauses};
    const long status = restore_site_call(site, get);
    const json_t *last = json_array_get(pauses, json_array_size(pauses) - 1);
    *out =
        json_integer_value(json_array_get(last, 0)) == at ? (uint64_t)json_integer_value(json_array_get(last, 1)) : 0;
    if (status != 200 && status != 404)
        return CLI_ERROR;
    if (*out != 0 || !ends)
        return CLI_OK;
    *out = clock_realtime_ns();
    pauses = pauses != NULL ? pauses : cli_must(json_array());
    json_array_append_new(pauses, cli_must(json_pack("[I, I]", at, (json_int_t)*out)));
    const struct restore_call put = {.method = "PUT", .route = get.route, .name = get.name, .body = pauses};
    return restore_site_call(site, put) == 200 ? CLI_OK : CLI_ERROR;
}

int restore_timers_end_pause(const struct restore_site *site, const struct backup_lambdas *backup)
{
    int code = CLI_OK;
    uint64_t end;
    for (void *at = json_object_iter(backup->fan_ins); code == CLI_OK && at != NULL;
         at = json_object_iter_next(backup->fan_ins, at)) {
        const char *prefix = json_object_iter_key(at);
        const size_t pool = strlen(RUN_STATE_POOL "/");
        if (strncmp(prefix, RUN_STATE_POOL "/", pool) == 0 && strchr(prefix + pool, '/') != NULL)
            code = pause_end(site, backup, prefix, true, &end);
    }
    return code;
}

/* After a failed installation the pause goes on, until the restore is repeated. */
static int start_timeout(const struct restore_site *site, const struct backup_lambdas *backup, struct timer *timer)
{
    struct lambda__timer_head *head = &timer->view.head;
    uint64_t end;
    const int code = pause_end(site, backup, timer->key, false, &end);
    head->due = restored_due(head->since, head->due, backup_time(backup->begin, "at_ns"), end);
    return code == CLI_OK && end != 0 ? start(site->common, timer) : code;
}

int restore_timers_start(const struct restore_site *site, const struct backup_lambdas *backup)
{
    struct timer *timers = cli_must(calloc(json_object_size(backup->state) + 1, sizeof(*timers)));
    size_t count = 0;
    int code = CLI_OK;
    for (void *at = json_object_iter(backup->state); next_timer(backup->state, &at, &timers[count]);)
        count++;
    qsort(timers, count, sizeof(*timers), by_due_time);
    for (size_t i = 0; code == CLI_OK && i < count; i++)
        code = timer_view_is(&timers[i].view, "fan-in") ? start_timeout(site, backup, &timers[i])
                                                        : start(site->common, &timers[i]);
    free(timers);
    return code;
}

bool restore_timers_exist(const struct backup_lambdas *backup)
{
    struct timer timer;
    void *at = json_object_iter(backup->state);
    return next_timer(backup->state, &at, &timer);
}

static bool is_overdue_window(const struct backup_lambdas *backup, const struct timer *timer)
{
    return timer_view_is(&timer->view, "window") && timer->view.head.due <= clock_realtime_ns() &&
           json_is_true(json_object_get(owner_of(backup_lambdas_list(backup, "lambdas"), timer), "enabled"));
}

bool restore_timers_overdue(const struct backup_lambdas *backup)
{
    struct timer timer;
    for (void *at = json_object_iter(backup->state); next_timer(backup->state, &at, &timer);)
        if (is_overdue_window(backup, &timer))
            return true;
    return false;
}

void restore_timers_list_pending(struct restore_site *site, const struct backup_lambdas *backup)
{
    json_auto_t *here = NULL;
    struct timer timer;
    (void)http_get_json(site->common, "/v1/lambdas", NULL, &here); /* without it, all are listed */
    for (void *at = json_object_iter(backup->state); next_timer(backup->state, &at, &timer);)
        if (is_overdue_window(backup, &timer) && owner_of(json_object_get(here, "lambdas"), &timer) == NULL)
            restore_site_omit(site, "the overdue windows of the lambda %s, until it is installed",
                              backup_text(owner_of(backup_lambdas_list(backup, "lambdas"), &timer), "name"));
}

static bool has_run(const struct cli_common *common, const struct timer *timer, uint64_t patience_ns)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + patience_ns;
    for (;;) {
        struct http_answer answer = {0};
        bool pending;
        const int code = look_up(common, timer, timer->view.head.due, &answer, &pending);
        http_answer_free(&answer);
        if (!pending || clock_monotonic_ns() >= deadline_ns)
            return code == CLI_OK && !pending;
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
}

void restore_timers_await(struct restore_site *site, const struct backup_lambdas *backup)
{
    json_auto_t *stalled = cli_must(json_object());
    struct timer timer;
    for (void *at = json_object_iter(backup->state); next_timer(backup->state, &at, &timer);) {
        const char *name = backup_text(owner_of(backup_lambdas_list(backup, "lambdas"), &timer), "name");
        if (!is_overdue_window(backup, &timer) || json_object_get(stalled, name) != NULL)
            continue;
        const bool is_open = window_awaits_sources(&timer.view.head, timer_view_span(&timer.view));
        if (has_run(site->common, &timer, is_open ? RESTORE_SOURCES_NS : site->common->timeout_ms * NS_PER_MS))
            continue;
        json_object_set_new(stalled, name, json_true());
        if (is_open)
            restore_waiting_for_sources(site, "windows", name);
        else
            restore_site_omit(site, "perhaps windows of the lambda %s: they had not run when retention started", name);
    }
}
