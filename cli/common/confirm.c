#include "cli/common/confirm.h"

#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "cli/common/http.h"

bool cli_can_confirm(void)
{
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

bool cli_confirm(const char *question)
{
    char answer[16] = "";
    (void)fprintf(stderr, "%s [y/N] ", question);
    if (fgets(answer, sizeof(answer), stdin) == NULL) {
        (void)fputc('\n', stderr);
        return false;
    }
    return strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0;
}

bool cli_confirm_loss(const struct cli_common *common, const json_t *loss, bool yes, const char *question)
{
    if (loss == NULL)
        return true;
    cli_complain(common, "warning: %s", json_string_value(loss));
    if (yes || (cli_can_confirm() && cli_confirm(question)))
        return true;
    cli_complain(common, "nothing was changed%s", cli_can_confirm() ? "" : "; confirm it with --yes");
    return false;
}

json_t *cli_survey(const struct cli_common *common, const char *path, long *status)
{
    struct http_answer answer = {0};
    const struct http_request request = {.method = "GET", .path = path};
    const bool answered = http_attempt(common, &request, common->timeout_ms, &answer) == CURLE_OK;
    json_t *document = answered && answer.status == 200 ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    if (status != NULL)
        *status = answered ? answer.status : 0;
    http_answer_free(&answer);
    return document;
}
