/* Uploads that are source text: what language they are in, and the adapter that runs those in Python: a lambda of ours
 * that is loaded in their place and given the text, so that a node needs no interpreter unless somebody uses it. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/lambda/lambda__.h"

/* --- Languages ------------------------------------------------------------------------------------------------------
 */

static bool is_text(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (text[i] == 0x7f || ((unsigned char)text[i] < 0x20 && strchr("\n\r\t\f", text[i]) == NULL) || text[i] == 0)
            return false;
    return true;
}

static bool begins(const char **at, const char *end, const char *word)
{
    size_t size = strlen(word);
    while (*at < end && (**at == ' ' || **at == '\t'))
        ++*at;
    if ((size_t)(end - *at) < size || memcmp(*at, word, size) != 0)
        return false;
    *at += size;
    return true;
}

/* `import sluice_lambda`, `from sluice_lambda import …`, `import os, sluice_lambda as sluice` */
static bool imports(const char *line, const char *end)
{
    static const char module[] = "sluice_lambda";
    if (!begins(&line, end, "import ") && !begins(&line, end, "from "))
        return false;
    const char *comment = memchr(line, '#', (size_t)(end - line));
    return memmem(line, (size_t)((comment == NULL ? end : comment) - line), module, sizeof(module) - 1) != NULL;
}

/* `#include "api/sluice_lambda.h"`, `# include <sluice_lambda.h>` */
static bool includes(const char *line, const char *end)
{
    static const char header[] = "sluice_lambda.h";
    if (!begins(&line, end, "#") || !begins(&line, end, "include"))
        return false;
    const char *at = memmem(line, (size_t)(end - line), header, sizeof(header) - 1);
    return at != NULL && at + sizeof(header) - 1 < end && strchr("\">", at[sizeof(header) - 1]) != NULL;
}

enum lambda__language lambda__language(const void *data, size_t size)
{
    const char *at = data, *end = at + size;
    if (!is_text(at, size))
        return LAMBDA__BINARY;
    (void)begins(&at, end, "\xef\xbb\xbf"); /* the byte order mark that some editors write */
    while (at < end) {
        const char *next = memchr(at, '\n', (size_t)(end - at));
        next = next == NULL ? end : next;
        if (imports(at, next))
            return LAMBDA__PYTHON;
        if (includes(at, next))
            return LAMBDA__C;
        at = next == end ? end : next + 1;
    }
    return LAMBDA__BINARY;
}

/* --- Adapters -------------------------------------------------------------------------------------------------------
 */

/* Beside the program as it is built, or where it is installed. */
static bool adapter_find(const char *name, char path[PATH_MAX])
{
    static const char *const folders[] = {"lambdas", "../lambdas", "../lib/sluice/lambdas"};
    char program[PATH_MAX - 64];
    ssize_t size = readlink("/proc/self/exe", program, sizeof(program) - 1);
    program[size < 0 ? 0 : size] = '\0';
    char *slash = strrchr(program, '/');
    if (slash == NULL)
        return false;
    *slash = '\0';
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        snprintf(path, PATH_MAX, "%s/%s/%s.so", program, folders[i], name);
        if (access(path, R_OK) == 0)
            return true;
    }
    return false;
}

char *lambda__file_read(const char *path, size_t *size)
{
    struct stat facts;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    char *text =
        fstat(fd, &facts) != 0 || facts.st_size > LAMBDA_FILE_BYTES_MAX ? NULL : malloc((size_t)facts.st_size + 1);
    *size = 0;
    while (text != NULL && *size < (size_t)facts.st_size) {
        ssize_t got = read(fd, text + *size, (size_t)facts.st_size - *size);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            break;
        *size += (size_t)got;
    }
    close(fd);
    if (text != NULL)
        text[*size] = '\0';
    return text;
}

enum sluice_status lambda__source_open(const char *path, struct lambda__source *out, char *error, size_t error_size)
{
    char magic[4] = "";
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = fd < 0 ? -1 : pread(fd, magic, sizeof(magic), 0);
    if (fd >= 0)
        close(fd);
    memset(out, 0, sizeof(*out));
    if (!bundle_layout_read(path, &out->bundle)) {
        snprintf(error, error_size, "the layout of its bundle cannot be read");
        return SLUICE_IO;
    }
    out->folders[0] = out->bundle.root;
    out->folders[1] = out->bundle.environment;
    if (!out->bundle.python && got == sizeof(magic) && memcmp(magic, "\177ELF", sizeof(magic)) == 0)
        return SLUICE_OK;
    out->text = lambda__file_read(path, &out->size);
    if (out->text == NULL) {
        snprintf(error, error_size, "its file can't be read: %s", strerror(errno));
        lambda__source_close(out);
        return SLUICE_IO;
    }
    if (!out->bundle.python && lambda__language(out->text, out->size) != LAMBDA__PYTHON) {
        lambda__source_close(out); /* the loader will say what is wrong with it */
        return SLUICE_OK;
    }
    out->language = "Python";
    if (adapter_find("python", out->adapter))
        return SLUICE_OK;
    snprintf(error, error_size,
             "this node can't run Python: its adapter, lambdas/python.so, is neither beside the program nor in "
             "../lib/sluice");
    lambda__source_close(out);
    return SLUICE_UNPROCESSABLE;
}

void lambda__source_close(struct lambda__source *self)
{
    free(self->text);
    self->text = NULL;
    self->folders[0] = NULL;
    bundle_layout_free(&self->bundle);
}
