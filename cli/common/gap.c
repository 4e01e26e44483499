#include "cli/common/gap.h"

#include <string.h>

const char *cli_gap_text(const json_t *gap, struct bytes *out)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *pool = json_string_value(json_object_get(gap, "pool")), *cause = cli_member(gap, "cause", scratch);
    const char *reason = strcmp(cause, "memory") == 0    ? "it lost its memory"
                         : strcmp(cause, "purge") == 0   ? "a key was purged"
                         : strcmp(cause, "removal") == 0 ? "it was removed"
                                                         : "it no longer retains them all";
    cli_must_status(bytes_printf(out, "changes in the pool \"%s\" up to %s may be missing: %s",
                                 pool != NULL && pool[0] != '\0' ? pool : "/", cli_member(gap, "until", scratch),
                                 reason));
    return cli_text(out);
}

void cli_gap_complain(const struct cli_common *common, const json_t *gap)
{
    struct bytes text = {0};
    cli_complain(common, "%s", cli_gap_text(gap, &text));
    bytes_free(&text);
}
