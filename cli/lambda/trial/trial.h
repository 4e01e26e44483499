/* `sluice lambda try`, `promote` and `rollback`. docs/design/trials.md has the steps. Functions that return an int give
 * an exit code, after a complaint. */
#ifndef CLI_LAMBDA_TRIAL_H
#define CLI_LAMBDA_TRIAL_H

#include "cli/lambda/lambda.h"
#include "cli/remote/remote.h"

/* The keys of a trial's pool. Each has the lambda's name in place of %s. */
#define TRIAL_POOL    "trials/%s"
#define TRIAL_PLAN    TRIAL_POOL "/plan/settings"
#define TRIAL_CODE    TRIAL_POOL "/plan/code"
#define TRIAL_MODELS  TRIAL_POOL "/models/"
#define TRIAL_RESULTS TRIAL_POOL "/results/"

struct trial {
    struct lambda command; /* `name` is the lambda's, and `argument` the new code or NULL */
    struct remote remote;
    json_t *model_files; /* by the key of the resource */
    struct bytes code;
    uint64_t from, to;
    uint64_t margin_ns;  /* that the windows of its stages need around the range */
    uint64_t started_ns; /* in cluster time */
    json_t *lambdas, *pools, *rules;
    json_t *models;   /* as in protocol/lambda/trial.h */
    json_t *shadowed; /* the outputs of the stages that have run, and of their copies */
    json_t *report;   /* what --json prints */
};

static inline const char *trial_text(const json_t *object, const char *member)
{
    return json_string_value(json_object_get(object, member)) ?: "";
}

static inline json_int_t trial_number(const json_t *object, const char *member)
{
    return json_integer_value(json_object_get(object, member));
}

/* --- pool.c --- */

/* The pool that holds the key, of the list in `pools`. */
const json_t *trial_pool_of(const struct trial *self, const char *key);
/* `selector` may be empty. */
int trial_pool_create(struct trial *self, const char *selector);
/* Removes the lambda's last trial, if it has one. */
int trial_pool_remove(const struct cli_common *common, const char *name);
int trial_put_plan(struct trial *self, const json_t *plan);
/* Stores the new code and models. */
int trial_put_candidates(struct trial *self);
/* Reads a whole object, or a version of it unless that is 0. */
int trial_download(struct remote *remote, const char *key, uint64_t version, struct bytes *out);

/* --- stages.c --- */

/* The keys of a lambda's resources, as the members of a new object. */
json_t *trial_resources(const json_t *status);
/* Sets margin_ns, appends the selectors of the pools that the stages write, and refuses a trial that others would
 * act on. */
int trial_survey(struct trial *self, const json_t *first, struct bytes *selector);
/* Runs a copy of the lambda, and then of each stage that its results reach. Adds "stages" to the report. */
int trial_run_stages(struct trial *self, const json_t *first);
/* Uploads the file under the manifest's name, signed if the command has a key. Messages speak of `what`. */
int trial_upload(const struct lambda *command, const char *what, json_t *manifest, struct bytes *file, json_t **out);
/* Removes the copies that any trial of this lambda has left. */
int trial_remove_copies(const struct cli_common *common, const char *name);

/* --- compare.c: adds "results" and "alerts" to the report. report.c prints it for people. --- */

int trial_compare(struct trial *self);
void trial_print(const struct trial *self);

int cli_lambda_try(int argc, char **argv);
int cli_lambda_promote(int argc, char **argv);
int cli_lambda_rollback(int argc, char **argv);

#endif
