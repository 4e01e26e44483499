#include "cli/copy/operand.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/common/cli.h"
#include "core/base/text.h"
#include "protocol/wire.h"

#define SCHEME  "sluice:"
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS  "0123456789"

const char *path_last(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

char *path_parent(const char *path)
{
    const size_t length = (size_t)(path_last(path) - path);
    return cli_must(strndup(path, length > 1 ? length - 1 : length));
}

const char *path_key_error(const char *key)
{
    const size_t length = strlen(key);
    if (wire_key_internal(key, length))
        return "keys under _sluice/ are reserved for the store";
    if (length > KEY_BYTES_MAX)
        return "the key would be over the limit of 1,024 bytes";
    if (!text_utf8_valid(key, length))
        return "the name is not valid UTF-8, which a key must be";
    if (strpbrk(key, "\r\n") != NULL)
        return "the name has a line ending, and a key cannot have a control character";
    return text_key_error(key, length);
}

/* HOST:PORT, where the host is localhost, an IP address or a dotted name. Keys such as "cam:1" or "12:30" are not. */
static bool starts_with_address(const char *path)
{
    const size_t length = strcspn(path, "/");
    const char *colon = memrchr(path, ':', length);
    if (colon == NULL || colon + 1 == path + length || colon + 1 + strspn(colon + 1, DIGITS) != path + length)
        return false;
    const size_t host = (size_t)(colon - path);
    return strncasecmp(path, "localhost:", host + 1) == 0 || (path[0] == '[' && colon[-1] == ']') ||
           (memchr(path, '.', host) != NULL && strspn(path, LETTERS DIGITS ".-") == host);
}

static const char *parse_key(struct operand *self, const char *text)
{
    struct bytes key = {0};
    const char *error = NULL;
    if (strncmp(text, "//", 2) == 0 && starts_with_address(text + 2))
        error = "a store path has no host: set SLUICE_URL or --url, or write sluice:///PATH if this is part of the key";
    for (const char *at = text + strspn(text, "/"); *at != '\0'; at += strspn(at, "/")) {
        const size_t length = strcspn(at, "/");
        if (length == 2 && strncmp(at, "..", 2) == 0)
            error = "a store path cannot have a \"..\" segment";
        else if (length > 1 || *at != '.')
            cli_must_status(bytes_printf(&key, "%s%.*s", key.size > 0 ? "/" : "", (int)length, at));
        at += length;
    }
    self->path = cli_must(strdup(cli_text(&key)));
    bytes_free(&key);
    return error != NULL || self->path[0] == '\0' ? error : path_key_error(self->path);
}

static const char *check_local(const char *text)
{
    const size_t scheme = strspn(text, LETTERS DIGITS "+");
    if (text[0] == '\0')
        return "a path is empty";
    if (strcmp(text, "-") == 0)
        return "sluice cp copies files; for standard input and output, use sluice put and sluice get";
    if (scheme > 0 && strncmp(text + scheme, "://", 3) == 0)
        return "expected a local path or sluice://PATH; SLUICE_URL or --url names the gateway";
    if (strncasecmp(text + strspn(text, " \t\"'"), SCHEME, strlen(SCHEME)) == 0)
        return "a space or a quotation mark precedes sluice://";
    return NULL;
}

const char *operand_init(struct operand *self, const char *typed)
{
    *self = (struct operand){.typed = typed, .in_store = strncasecmp(typed, SCHEME, strlen(SCHEME)) == 0};
    const char *text = self->in_store ? typed + strlen(SCHEME) : typed;
    size_t length = strlen(text);
    while (length > 0 && text[length - 1] == '/')
        length--;
    char *trimmed = cli_must(strndup(text, length));
    const char *last = path_last(trimmed);
    if (last[0] != '\0' && strcmp(last, ".") != 0 && strcmp(last, "..") != 0)
        self->name = cli_must(strdup(last));
    self->slash = self->name == NULL || text[length] == '/';
    free(trimmed);
    if (self->in_store)
        return parse_key(self, text);
    self->path = cli_must(strdup(text));
    return check_local(text);
}

void operand_deinit(struct operand *self)
{
    free(self->name);
    free(self->path);
}
