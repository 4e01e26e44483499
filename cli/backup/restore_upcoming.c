/* A new version of a lambda may have been waiting for its model while the previous one served. The restore repeats that
 * history: it installs the previous version, and uploads the new one once that serves. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "core/base/clock.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/takeover.h"

#define POLL_US 100000U
#define WAIT_NS (300 * NS_PER_S)

/* NULL: the lambda's own version served, or the backup lacks the other one's file. */
static json_t *serving_of(const struct backup_lambdas *backup, const json_t *lambda)
{
    json_t *serving = json_object_get(lambda, TAKEOVER_SERVING);
    return serving != NULL && json_object_get(backup->files, backup_text(serving, "sha256")) != NULL ? serving : NULL;
}

/* A stage has its vertex's lambda and configuration, so the graph's document needs those that served. */
static void configure_vertex(const struct backup_lambdas *backup, const json_t *stage)
{
    const json_t *graphs = backup_lambdas_list(backup, "graphs");
    for (size_t i = 0; i < json_array_size(graphs); i++) {
        json_t *graph = json_array_get(graphs, i);
        json_auto_t *document = json_loads(backup_text(graph, "document"), 0, NULL);
        const json_t *vertices = json_object_get(document, "vertices");
        for (size_t k = 0; k < json_array_size(vertices); k++) {
            json_t *vertex = json_array_get(vertices, k);
            json_auto_t *name =
                cli_must(json_sprintf("%s.%s", backup_text(graph, "name"), backup_text(vertex, "name")));
            if (!json_equal(name, json_object_get(stage, "name")))
                continue;
            json_object_set(vertex, "lambda", json_object_get(stage, "image"));
            json_object_set_new(vertex, "config", json_loads(backup_text(stage, "config"), 0, NULL));
            char *text = cli_must(json_dumps(document, JSON_COMPACT));
            json_object_set_new(graph, "document", cli_must(json_string(text)));
            free(text);
        }
    }
}

/* A graph gives all stages of one lambda the same file, so such a stage would go back to the previous one too. */
static bool goes_back_with(const json_t *other, const json_t *serving)
{
    const char *name = backup_text(serving, "name"), *dot = strrchr(name, '.');
    const char *other_name = backup_text(other, "name"), *other_dot = strrchr(other_name, '.');
    return dot != NULL && other_dot != NULL && other_dot - other_name == dot - name &&
           strncmp(name, other_name, (size_t)(dot - name)) == 0 && json_object_get(other, TAKEOVER_SERVING) == NULL &&
           json_equal(json_object_get(other, "image"), json_object_get(serving, "image")) &&
           !json_equal(json_object_get(other, "sha256"), json_object_get(serving, "sha256"));
}

/* Waiting events must not run with code that their stage has left behind. */
static void forget_conflicting(const struct cli_common *common, const struct backup_lambdas *backup, json_t *lambda)
{
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    for (size_t i = 0; i < json_array_size(lambdas) && serving_of(backup, lambda) != NULL; i++) {
        const json_t *other = json_array_get(lambdas, i);
        if (!goes_back_with(other, serving_of(backup, lambda)) ||
            json_object_get(backup->waiting, backup_text(other, "name")) == NULL)
            continue;
        cli_complain(common,
                     "the last upload of the lambda %s had not taken over; it parks events until you put its model",
                     backup_text(lambda, "name"));
        json_object_del(lambda, TAKEOVER_SERVING);
    }
}

/* `member` becomes that of `from`, or is removed. */
static void take_member(json_t *to, const json_t *from, const char *member)
{
    if (json_object_set(to, member, json_object_get(from, member)) != 0)
        json_object_del(to, member);
}

static void share_file(const json_t *lambdas, const json_t *serving)
{
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        json_t *other = json_array_get(lambdas, i);
        if (!goes_back_with(other, serving))
            continue;
        take_member(other, serving, "sha256");
        take_member(other, serving, "signature");
    }
}

/* A repeated restore must not go back to the previous version, whose model may have been replaced since. */
static int forget_installed(const struct cli_common *common, const struct backup_lambdas *backup)
{
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    json_auto_t *here = NULL;
    const int code = http_get_json(common, "/v1/lambdas", NULL, &here);
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        json_t *lambda = json_array_get(lambdas, i);
        if (restore_lambda_matches(lambda, backup_site_find(json_object_get(here, "lambdas"), "name", lambda)))
            json_object_del(lambda, TAKEOVER_SERVING);
    }
    return code;
}

int restore_lambdas(const struct cli_common *common, const struct backup_lambdas *backup)
{
    /* These belong to the lambda, and are out of date in the previous version's definition. */
    static const char *const lasting[] = {"enabled", "backfilled", STAGES_LEARNED};
    const int code = forget_installed(common, backup);
    if (code != CLI_OK)
        return code;
    const json_t *listed = backup_lambdas_list(backup, "lambdas");
    for (size_t i = 0; i < json_array_size(listed); i++)
        forget_conflicting(common, backup, json_array_get(listed, i));
    json_auto_t *begin = cli_must(json_deep_copy(backup->begin));
    struct backup_lambdas before = *backup;
    before.begin = begin;
    json_t *lambdas = backup_lambdas_list(&before, "lambdas");
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i);
        json_t *serving = serving_of(backup, lambda);
        if (serving == NULL)
            continue;
        for (size_t k = 0; k < sizeof(lasting) / sizeof(lasting[0]); k++)
            take_member(serving, lambda, lasting[k]);
        share_file(lambdas, serving);
        configure_vertex(&before, serving);
        json_array_set(lambdas, i, serving);
    }
    return restore_definitions(common, &before);
}

static int await_load(const struct cli_common *common, const char *name)
{
    struct bytes path = {0};
    int code = CLI_OK;
    cli_key_path(&path, "/v1/lambdas/", name);
    for (const uint64_t until_ns = clock_monotonic_ns() + WAIT_NS; clock_monotonic_ns() < until_ns;) {
        json_auto_t *status = NULL;
        code = http_get_json(common, cli_text(&path), name, &status);
        if (code != CLI_OK || strcmp(backup_text(status, "state"), "loading") != 0 ||
            takeover_refusal(status, (uint64_t)json_integer_value(json_object_get(status, "version"))) != NULL)
            break;
        (void)usleep(POLL_US);
    }
    bytes_free(&path);
    return code;
}

int restore_upcoming(const struct cli_common *common, const struct backup_lambdas *backup)
{
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    struct backup_lambdas after = *backup;
    bool found = false;
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i);
        if (serving_of(backup, lambda) == NULL)
            continue;
        const int code = await_load(common, backup_text(lambda, "name"));
        if (code != CLI_OK)
            return code;
        cli_complain(common, "the last upload of the lambda %s had not taken over; %s", backup_text(lambda, "name"),
                     json_is_true(json_object_get(lambda, "enabled"))
                         ? "the previous version serves until it does"
                         : "put its model or go back to the previous version before you enable it");
        found = true;
    }
    after.waiting = after.parked = NULL; /* they are restored already */
    return found ? restore_definitions(common, &after) : CLI_OK;
}
