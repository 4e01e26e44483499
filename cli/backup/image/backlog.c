#include "cli/backup/image/backlog.h"

#include <string.h>

#include "cli/common/http.h"
#include "core/base/backup.h"
#include "protocol/lambda/run.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/lambda/waiting.h"

#define SILENCE_SECONDS 3600 /* the store may have to read its whole log */

int image_backlog_fetch(const struct cli_common *store, uint64_t at, json_t **backlog)
{
    struct http_answer answer = {0};
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/restore?image=backlog"));
    if (at != 0)
        cli_must_status(bytes_printf(&path, "&until=%llu", (unsigned long long)at));
    struct http_request request = {.method = "POST", .path = cli_text(&path), .silence_s = SILENCE_SECONDS};
    *backlog = http_call(store, &request, &answer) == CLI_OK ? http_json(store, &answer) : NULL;
    http_answer_free(&answer);
    bytes_free(&path);
    return *backlog != NULL ? CLI_OK : CLI_ERROR;
}

void image_backlog_take_state(json_t *backlog, const void *body, size_t size, uint64_t at)
{
    const size_t start = strlen(RUN_STATE_POOL "/");
    json_t *lost = json_object_get(backlog, "lost");
    struct backup_view view;
    struct timer_view timer;
    for (size_t offset = 0; backup_record_next(body, size, &offset, &view);) {
        if (view.record.key_size <= start || memcmp(view.key, RUN_STATE_POOL "/", start) != 0 ||
            !timer_view_read(view.key, view.record.key_size, view.value, view.record.value_size, &timer) ||
            !timer_view_is(&timer, "fan-in") || timer.head.since > at)
            continue;
        /* The key continues with NAME.IDENTITY and a slash. */
        const char *name = view.key + start;
        const char *slash = memchr(name, '/', view.record.key_size - start);
        const char *dot = slash != NULL ? memrchr(name, '.', (size_t)(slash - name)) : NULL;
        if (dot != NULL && json_object_getn(lost, name, (size_t)(dot - name)) == NULL)
            (void)json_object_setn_new(lost, name, (size_t)(dot - name), cli_must(json_string("fan-in")));
    }
}

bool image_backlog_has_changed(const json_t *backlog)
{
    json_t *lost = json_object_get(backlog, "lost");
    for (void *at = json_object_iter(lost); at != NULL; at = json_object_iter_next(lost, at))
        if (strcmp(json_string_value(json_object_iter_value(at)), "changed") == 0)
            return true;
    return false;
}

void image_backlog_drop(json_t *backlog, const char *lambda)
{
    json_t *lost = json_object_get(backlog, "lost");
    json_t *waiting = json_object_get(backlog, "waiting");
    if (json_array_size(json_object_get(waiting, lambda)) > 0 && json_object_get(lost, lambda) == NULL)
        (void)json_object_set_new(lost, lambda, cli_must(json_string("absent")));
    (void)json_object_del(waiting, lambda);
}

/* `at` is an iterator of the backlog's `lost`. */
static json_t *describe(void *at)
{
    const char *name = json_object_iter_key(at);
    const char *reason = json_string_value(json_object_iter_value(at));
    if (strcmp(reason, "ran") == 0)
        return json_sprintf("the results of events that waited for the lambda %s at that time, and ran later", name);
    if (strcmp(reason, "changed") == 0)
        return json_sprintf("any events that waited at that time for lambdas that were later removed, or got other "
                            "backfills or watches, most recently the lambda %s",
                            name);
    if (strcmp(reason, "absent") == 0)
        return json_sprintf("the waiting events of the lambda %s, which the previous backup lacks", name);
    if (strcmp(reason, "fan-in") == 0)
        return json_sprintf("the inputs that fan-ins of the lambda %s had collected at that time", name);
    if (strcmp(reason, "excess") == 0)
        return json_sprintf("the waiting events of the lambda %s beyond the limit of %u", name, WAITING_EVENTS_MAX);
    if (strcmp(reason, "large") == 0)
        return json_sprintf("the unapplied writes of a run of the lambda %s, which exceed the limit of %u MiB", name,
                            WAITING_OUTBOX_BYTES_MAX >> 20);
    return json_sprintf("the rest of a backfill of the lambda %s over restored versions", name);
}

int image_backlog_check(const struct cli_common *common, const json_t *backlog)
{
    json_t *lost = json_object_get(backlog, "lost");
    for (void *at = json_object_iter(lost); at != NULL; at = json_object_iter_next(lost, at)) {
        json_auto_t *phrase = cli_must(describe(at));
        cli_complain(common, "this restore would lose %s", json_string_value(phrase));
    }
    if (json_object_size(lost) == 0)
        return CLI_OK;
    cli_complain(common, "to lose nothing, restore the time of a backup into a store without pools or settings of its "
                         "own; to go on without them, add --skip-backlog");
    return CLI_ERROR;
}

void image_backlog_list_lost(struct restore_site *site, const json_t *backlog)
{
    json_t *lost = json_object_get(backlog, "lost");
    for (void *at = json_object_iter(lost); at != NULL; at = json_object_iter_next(lost, at)) {
        json_auto_t *phrase = cli_must(describe(at));
        restore_site_omit(site, "%s: --skip-backlog", json_string_value(phrase));
    }
}
