#include "cli/lambda/environment.h"

#include <string.h>

#include "cli/common/confirm.h"
#include "cli/lambda/lambda.h"
#include "protocol/lambda/files/bundle.h"

/* An environment implies the profile "model", so a larger file with another profile is not worth its download. */
static constexpr json_int_t SMALL_FILE_BYTES = 1 << 20;

json_t *cli_lambda_environment(const struct cli_common *common, const char *name)
{
    char scratch[CLI_NUMBER_BYTES], error[BUNDLE_ERROR_BYTES];
    struct bytes path = {0};
    cli_lambda_path(&path, name, NULL);
    json_auto_t *status = cli_survey(common, cli_text(&path), NULL);
    bytes_free(&path);
    if (status == NULL || (strcmp(cli_member(status, "profile", scratch), "model") != 0 &&
                           json_integer_value(json_object_get(status, "size")) > SMALL_FILE_BYTES))
        return NULL;
    cli_key_path(&path, "/v1/objects/_sluice/lambdas/", name);
    cli_query(&path, "version", cli_member(status, "version", scratch));
    struct http_answer file = {0};
    struct bundle bundle;
    json_t *environment = NULL;
    const struct http_request request = {.method = "GET", .path = cli_text(&path)};
    if (http_attempt(common, &request, common->timeout_ms, &file) == CURLE_OK && file.status == 200 &&
        bundle_is(file.body.data, file.body.size) && bundle_open(&bundle, file.body.data, file.body.size, error)) {
        environment = json_incref(json_object_get(bundle.manifest, "environment"));
        bundle_close(&bundle);
    }
    http_answer_free(&file);
    bytes_free(&path);
    return environment;
}
