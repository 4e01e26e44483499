/* Gives the lambdas of a backup the conventions that they had, as far as the store can record them. A backup from
 * before level 7 names neither those nor its level; docs/design/lambdas.md lists what shows the level instead. */
#include <elf.h>
#include <string.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "protocol/lambda/bundle.h"
#include "protocol/lambda/conventions.h"
#include "protocol/lambda/deletes.h"
#include "protocol/map/takeover.h"

struct inference {
    const char *conventions;
    bool certain;
};

static bool needs_level_6(const json_t *lambda)
{
    struct lambda_options options = {0};
    (void)lambda_options_read(&options, lambda, NULL, 0);
    options.deletes = 0; /* it shows the release that wrote the backup, not the level */
    return strcmp(backup_text(lambda, "placement"), "auto") == 0 || json_object_get(lambda, "backfilled") != NULL ||
           lambda_option_level(lambda_options_used(&options, NULL)) >= 6;
}

static bool shows_level_6(const struct backup_lambdas *backup)
{
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    bool shown = backup->mark == 'q' || backup_lambdas_list(backup, "waiting") != NULL ||
                 backup_lambdas_list(backup, "shared_pools") != NULL;
    for (size_t i = 0; !shown && i < json_array_size(lambdas); i++)
        shown = needs_level_6(json_array_get(lambdas, i));
    return shown;
}

static struct inference infer(const struct backup_lambdas *backup)
{
    if (shows_level_6(backup))
        return (struct inference){"level-6", true};
    if (backup->mark != 'w' && backup->mark != 'p')
        return (struct inference){"level-5", true};
    const bool by_cli = backup_lambdas_list(backup, INVENTORY_MEMBER) != NULL;
    return (struct inference){by_cli ? "level-5" : "level-6", false};
}

/* Conventions do not affect a shared object. */
static bool is_native(const struct backup_lambdas *backup, const json_t *lambda)
{
    const json_t *file = json_object_get(backup->files, backup_text(lambda, "sha256"));
    const char *data = json_string_value(file);
    const size_t size = json_string_length(file);
    char error[BUNDLE_ERROR_BYTES];
    struct bundle bundle;
    if (!bundle_is(data, size) || !bundle_open(&bundle, data, size, error))
        return size >= SELFMAG && memcmp(data, ELFMAG, SELFMAG) == 0;
    const bool native = !bundle.python;
    bundle_close(&bundle);
    return native;
}

static void report_guess(const struct cli_common *common, const char *conventions, const char *names)
{
    const unsigned other = strcmp(conventions, "level-5") == 0 ? 6 : 5;
    cli_complain(common,
                 "the backup does not show its cluster level, which decides how Python stores NumPy values and reads "
                 "whole event times. These lambdas get the conventions %s: %s. If the original store had level %u, "
                 "run sluice restore --only-lambdas --conventions level-%u before clients write",
                 conventions, names, other, other);
}

/* A store below level 7 runs all lambdas with the conventions of its level. */
static void leave_to_store(const struct cli_common *common, json_t *lambda, uint32_t level)
{
    const char *imposed = lambda_conventions_implied(level) ? "level-5" : "level-6";
    if (strcmp(backup_text(lambda, "conventions"), imposed) != 0)
        cli_complain(common, "the lambda %s gets the conventions %s: %s needs cluster level %u",
                     backup_text(lambda, "name"), imposed, backup_text(lambda, "conventions"),
                     LAMBDA_CONVENTIONS_LEVEL);
    json_object_del(lambda, "conventions");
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

int restore_conventions(const struct cli_common *common, const struct backup_lambdas *backup, const char *given)
{
    json_auto_t *cluster = NULL;
    struct bytes guessed = {0};
    const int code = http_get_json(common, "/v1/cluster", NULL, &cluster);
    const uint32_t level = (uint32_t)json_integer_value(json_object_get(cluster, "level"));
    const json_t *lambdas = backup_lambdas_list(backup, "lambdas");
    const struct inference implied = given != NULL ? (struct inference){given, true} : infer(backup);
    for (size_t i = 0; code == CLI_OK && i < json_array_size(lambdas); i++) {
        json_t *lambda = json_array_get(lambdas, i);
        bool guesses = false;
        if (level < TAKEOVER_LEVEL)
            json_object_del(lambda, TAKEOVER_SERVING);
        for (json_t *each = lambda; each != NULL; each = json_object_get(each, "canary")) {
            if (json_object_get(each, "conventions") == NULL) {
                json_object_set_new(each, "conventions", cli_must(json_string(implied.conventions)));
                guesses |= !implied.certain && !is_native(backup, each);
            }
            if (level < LAMBDA_CONVENTIONS_LEVEL)
                leave_to_store(common, each, level);
            settle_deletes(common, each, level);
        }
        if (guesses && level >= LAMBDA_CONVENTIONS_LEVEL)
            cli_must_status(bytes_printf(&guessed, "%s%s", guessed.size > 0 ? ", " : "", backup_text(lambda, "name")));
    }
    if (guessed.size > 0)
        report_guess(common, implied.conventions, cli_text(&guessed));
    bytes_free(&guessed);
    return code;
}
