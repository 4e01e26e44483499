#include "cli/common/credential.h"

#include <ctype.h>
#include <string.h>

#include "core/base/text.h"
#include "core/base/text_file.h"

constexpr size_t PASSWORD_FILE_BYTES_MAX = 1U << 20;

/* Reads a text file without its byte order mark and surrounding white space. Returns NULL, or why it failed. */
static const char *read_text(const char *path, char out[CREDENTIAL_BYTES_MAX + 1])
{
    static const char too_large[] = "the file is larger than 16 KiB";
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rbe");
    struct bytes text = {0};
    const char *why = text_file_read(file, CREDENTIAL_BYTES_MAX, too_large, &text);
    if (file != NULL && file != stdin)
        (void)fclose(file);
    if (why == NULL && !text_utf8_valid((const char *)text.data, text.size))
        why = "the file is not valid UTF-8; save it in that encoding";
    if (why == NULL &&
        snprintf(out, CREDENTIAL_BYTES_MAX + 1, "%s", (const char *)text.data) > (int)CREDENTIAL_BYTES_MAX)
        why = too_large;
    bytes_free(&text);
    if (why != NULL)
        return why;
    size_t start = 0, end = strlen(out);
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

const char *credential_read_password(const char *path, struct bytes *out)
{
    FILE *file = fopen(path, "re");
    const char *why = text_file_read(file, PASSWORD_FILE_BYTES_MAX, "it is larger than 1 MiB", out);
    if (file != NULL)
        (void)fclose(file);
    if (why != NULL)
        return why;
    out->size = strcspn(cli_text(out), "\r\n");
    return out->size == 0 ? "its first line is empty" : NULL;
}
