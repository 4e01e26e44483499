/* Gives the lambdas of a backup the conventions that they had, as far as the store can record them. */
#include <string.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "protocol/lambda/conventions.h"

static bool needs_level_6(const json_t *lambda)
{
    struct lambda_options options = {0};
    (void)lambda_options_read(&options, lambda, NULL, 0);
    return strcmp(backup_text(lambda, "placement"), "auto") == 0 || json_object_get(lambda, "backfilled") != NULL ||
           lambda_option_level(lambda_options_used(&options, NULL)) >= 6;
}

/* A backup from before level 7 does not name its level, so its contents have to show it. */
static bool is_of_level_6(const struct backup_lambdas *backup)
{
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    bool shown = backup_lambdas_list(backup, "waiting") != NULL || backup_lambdas_list(backup, "shared_pools") != NULL;
    for (size_t i = 0; !shown && i < json_array_size(lambdas); i++)
        shown = needs_level_6(json_array_get(lambdas, i));
    return shown;
}

int restore_conventions(const struct cli_common *common, const struct backup_lambdas *backup)
{
    json_auto_t *cluster = NULL;
    const int code = http_get_json(common, "/v1/cluster", NULL, &cluster);
    const uint32_t level = (uint32_t)json_integer_value(json_object_get(cluster, "level"));
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    const char *implied = is_of_level_6(backup) ? "level-6" : "level-5";
    for (size_t i = 0; code == CLI_OK && i < json_array_size(lambdas); i++) {
        for (json_t *each = json_array_get(lambdas, i); each != NULL; each = json_object_get(each, "canary")) {
            if (json_object_get(each, "conventions") == NULL)
                json_object_set_new(each, "conventions", cli_must(json_string(implied)));
            if (level >= LAMBDA_CONVENTIONS_LEVEL)
                continue;
            if (!lambda_conventions_implied(level) && strcmp(backup_text(each, "conventions"), "level-5") == 0)
                cli_complain(common, "the lambda %s gets the conventions level-6: level-5 needs cluster level %u",
                             backup_text(each, "name"), LAMBDA_CONVENTIONS_LEVEL);
            json_object_del(each, "conventions");
        }
    }
    return code;
}
