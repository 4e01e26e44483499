#include "cli/common/credential.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "core/base/text.h"
#include "protocol/bom.h"

/* Reads a text file without its byte order mark and surrounding white space. Returns NULL, or why it failed. */
static const char *read_text(const char *path, char out[CREDENTIAL_BYTES_MAX + 1])
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rbe");
    if (file == NULL)
        return strerror(errno);
    size_t end = fread(out, 1, CREDENTIAL_BYTES_MAX + 1, file);
    int error = ferror(file) ? errno : 0;
    if (file != stdin)
        (void)fclose(file);
    if (error != 0)
        return strerror(error);
    if (end > CREDENTIAL_BYTES_MAX)
        return "the file is larger than 16 KiB";
    if (memchr(out, '\0', end) != NULL || !text_utf8_valid(out, end))
        return "the file is binary or in an encoding such as UTF-16; save it as UTF-8 text";
    size_t start = bom_size(out, end);
    while (start < end && isspace((unsigned char)out[start]))
        start++;
    while (end > start && isspace((unsigned char)out[end - 1]))
        end--;
    memmove(out, out + start, end - start);
    out[end - start] = '\0';
    return start == end ? "the file is empty" : NULL;
}

/* Messages leave out the path: argp takes "--remote-token SECRET" as an abbreviation of --remote-token-file. */
bool credential_read(const struct cli_common *common, const char *option, const char *path,
                     char out[CREDENTIAL_BYTES_MAX + 1])
{
    out[0] = '\0';
    const char *why = read_text(path, out);
    if (why != NULL)
        cli_complain(common, "%s: %s", option, why);
    return why == NULL;
}

bool credential_read_token(const struct cli_common *common, const char *option, const char *path,
                           char out[CREDENTIAL_BYTES_MAX + 1])
{
    if (!credential_read(common, option, path, out))
        return false;
    bool good = out[0] != '{';
    for (const char *at = out; good && *at != '\0'; at++)
        good = *at != ' ' && !iscntrl((unsigned char)*at);
    if (!good)
        cli_complain(common, "%s: the file must contain only the token, as \"sluice token create\" prints it", option);
    return good;
}
