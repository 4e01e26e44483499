/* The paths of `sluice cp`: an accepted store path is the top or a valid key, and a name stays inside its folder. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/copy/operand.h"
#include "core/base/panic.h"
#include "core/base/text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *typed = cli_must(strndup((const char *)data, size));
    struct operand operand;
    if (operand_init(&operand, typed) == NULL) {
        const char *path = operand.path, *name = operand.name;
        ASSERT(operand.in_store ? path[0] == '\0' || text_key_error(path, strlen(path)) == NULL
                                : strcmp(path, typed) == 0);
        ASSERT(name == NULL || (name[0] != '\0' && strchr(name, '/') == NULL && strcmp(name, "..") != 0));
    }
    operand_deinit(&operand);
    free(typed);
    return 0;
}
