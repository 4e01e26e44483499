/* What the subcommands of `sluice lambda` share. */
#ifndef CLI_LAMBDA_H
#define CLI_LAMBDA_H

#include <openssl/sha.h>

#include "cli/common/http.h"
#include "protocol/lambda/options/lambda_options.h"

/* To be compiled, and then to be tried: the store gives each 5 s, and says what was wrong when they are over. */
#define TRIAL_TIMEOUT_MS 15000

enum {
    OPTION_NAME = 256,
    OPTION_CONFIG,
    OPTION_ISOLATION,
    OPTION_PLACEMENT,
    OPTION_ORDER,
    OPTION_FOR_GRAPHS,
    OPTION_RENAMED_FROM,
    OPTION_SIGN,
    OPTION_CANARY,
    OPTION_OBJECT,
    OPTION_VERSION,
    OPTION_SHA256,
    OPTION_FORCE,
    OPTION_FROM,
    OPTION_TO,
    OPTION_NO_WAIT,
    OPTION_IN_ORDER,
    OPTION_SKIP_BACKLOG,
    OPTION_REPLACE,
    OPTION_ENVIRONMENT,
    OPTION_READ,
    OPTION_WRITE,
    OPTION_OWNER,
    OPTION_PIN,
    OPTION_RESET,
    OPTION_TABLE /* and the following ones: the rows of lambda_option_table */
};

struct lambda {
    struct cli_common common;
    const char *argument, *name;               /* what stands on the line, and --name */
    const char *isolation;                     /* --isolation, or NULL */
    const char *placement;                     /* --placement, or NULL */
    const char *order;                         /* --order, or NULL */
    const char *key;                           /* of parked events, or NULL */
    const char *sign;                          /* --sign, or NULL */
    const char *expected;                      /* what argument is, for messages; NULL: there is none */
    const char *object;                        /* --object, or NULL */
    uint64_t version;                          /* of that object, or 0 */
    char sha256[2 * SHA256_DIGEST_LENGTH + 1]; /* of that object, or "" */
    char from[CLI_TIME_BYTES];                 /* --from, or "" */
    char to[CLI_TIME_BYTES];                   /* --to, or "" */
    const char *environment;                   /* --environment, or NULL */
    struct lambda_options options;
    json_t *given; /* those of the options that are on the command line, or NULL */
    json_t *config;
    json_t *permissions; /* --read, --write and --owner, or NULL */
    json_t *pins;        /* --pin, or NULL */
    double canary;       /* --canary, or 0 */
    const char *renamed_from;
    bool for_graphs, force, yes, no_wait, from_now, in_order, skip_backlog, replace, resets_all, resets_environment;
};

/* An argp parser for the one argument that `expected` names. */
error_t cli_lambda_parse(int key, char *arg, struct argp_state *state);
/* Appends the lambda's route; `action` may be NULL. */
void cli_lambda_path(struct bytes *out, const char *name, const char *action);
void cli_lambda_warn(const struct lambda *self, const json_t *json);
/* After an upload: waits while the nodes load its models, and warns if they refuse it. */
void cli_lambda_await_takeover(const struct lambda *self, const char *name, const json_t *response);
/* The value of --config. */
json_t *cli_lambda_read_config(const struct argp_state *state, const struct lambda *self, const char *arg);
/* The file to upload for `argument`, which is packed if it is a folder or has an environment. Returns an exit code. */
int cli_lambda_read_source(struct lambda *self, struct bytes *file);
void cli_lambda_read_pin(const struct argp_state *state, struct lambda *self, const char *arg);
/* Prints the versions that the store has pinned. */
void cli_lambda_show_pins(const struct lambda *self, const char *name, const json_t *response);

int cli_lambda_ls(int argc, char **argv);
int cli_lambda_put(int argc, char **argv);
int cli_lambda_set(int argc, char **argv);
int cli_lambda_config(int argc, char **argv);
int cli_lambda_parked(int argc, char **argv);
int cli_lambda_replay(int argc, char **argv);
int cli_lambda_skip(int argc, char **argv);

#endif
