/* Fills in the settings of lambdas that the backup of an earlier release does not name. */
#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/options/conventions.h"

/* Backups name the mark from 0.7.0 on. Before that, only a list of waiting events shows that the store was of 0.6.0. */
static void settle_mark(const struct backup_lambdas *backup, json_t *lambda)
{
    if (json_object_get(lambda, LAMBDA_CONVENTIONS) == NULL && backup_lambdas_list(backup, "waiting") == NULL)
        json_object_set_new(lambda, LAMBDA_CONVENTIONS, cli_must(json_string("level-5")));
}

/* A backup that does not name the option is from a store in which every lambda got deletes. */
static void settle_deletes(const struct cli_common *common, json_t *lambda, uint32_t level)
{
    if (json_object_get(lambda, LAMBDA_DELETES) == NULL)
        json_object_set(lambda, LAMBDA_DELETES, json_true());
    if (!lambda_deletes_implied(level))
        return;
    if (json_is_false(json_object_get(lambda, LAMBDA_DELETES)))
        cli_complain(common,
                     "the lambda %s gets deletes although it has not asked for them: finish upgrading the nodes",
                     backup_text(lambda, "name"));
    json_object_del(lambda, LAMBDA_DELETES);
}

int restore_defaults(const struct cli_common *common, const struct backup_lambdas *backup)
{
    json_auto_t *cluster = NULL;
    const int code = http_get_json(common, "/v1/cluster", NULL, &cluster);
    const uint32_t level = (uint32_t)json_integer_value(json_object_get(cluster, "level"));
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    for (size_t i = 0; code == CLI_OK && i < json_array_size(lambdas); i++) {
        for (json_t *each = json_array_get(lambdas, i); each != NULL; each = json_object_get(each, "canary")) {
            settle_mark(backup, each);
            settle_deletes(common, each, level);
        }
    }
    return code;
}
