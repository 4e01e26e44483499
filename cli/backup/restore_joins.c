/* Tries the reads of the restored joins. A backup without history can lack the version that a read by event time needs,
 * and the store then returns 410. Asking the store covers every cause, and the backups of every release. */
#include "cli/backup/restore.h"
#include "cli/common/http.h"

/* A failure other than 410 is reported, and counts as false. */
static bool lacks_readings(const struct cli_common *common, const char *prefix)
{
    json_auto_t *page = NULL;
    const char *cursor = NULL;
    long status;
    do {
        struct http_answer answer = {0};
        struct bytes path = {0};
        cli_must_status(bytes_printf(&path, "/v1/objects?clock=object&limit=1000"));
        cli_query(&path, "prefix", prefix);
        cli_query(&path, "cursor", cursor);
        struct http_request request = {.method = "GET", .path = cli_text(&path), .what = prefix, .quiet = {410}};
        json_decref(page);
        page = http_call(common, &request, &answer) == CLI_OK ? http_json(common, &answer) : NULL;
        cursor = json_string_value(json_object_get(page, "cursor"));
        status = answer.status;
        http_answer_free(&answer);
        bytes_free(&path);
    } while (cursor != NULL && *cursor != '\0');
    return status == 410;
}

void restore_joins_check(struct restore_site *site, const struct backup_lambdas *backup)
{
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    json_auto_t *lacking = cli_must(json_object()); /* by prefix */
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i), *prefixes = json_object_get(lambda, "wait_for");
        for (size_t k = 0; k < json_array_size(prefixes); k++) {
            const char *prefix = json_string_value(json_array_get(prefixes, k));
            if (prefix != NULL && json_object_get(lacking, prefix) == NULL)
                json_object_set_new(lacking, prefix, json_boolean(lacks_readings(site->common, prefix)));
            if (json_is_true(json_object_get(lacking, prefix)))
                restore_site_omit(site,
                                  "the present reading of some keys under \"%s\": the lambda %s gets 410 for them, "
                                  "usually until their next reading; a backup with history has all retained ones",
                                  prefix, backup_text(lambda, "name"));
        }
    }
}
