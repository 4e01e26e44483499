/* Uploads in C: each node makes the shared object that it loads. The compiler runs in a throw-away process, locked into
 * a folder that holds the source and sluice_lambda.h. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/lambda/load/load__.h"
#include "core/lambda/process/child__.h"

#define FOLDER_BYTES PATH_MAX

/* The header that belongs to this node, api/sluice_lambda.h. */
static const unsigned char header[] = {
#embed "../../../api/sluice_lambda.h"
};

static int remove_one(const char *path, const struct stat *facts, int type, struct FTW *where)
{
    (void)facts;
    (void)type;
    return where->level == 0 ? 0 : (remove(path), 0);
}

void lambda__folder_empty(const char *path)
{
    (void)nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

/* One that another user can read, whatever the node's umask. */
static enum sluice_status give(const char *folder, const char *name, const void *data, size_t size,
                               char error[LAMBDA__ERROR_BYTES])
{
    char path[FOLDER_BYTES + 32];
    snprintf(path, sizeof(path), "%s/%s", folder, name);
    enum sluice_status status = lambda__file_write(path, data, size, error, LAMBDA__ERROR_BYTES);
    if (status == SLUICE_OK && chmod(path, 0644) != 0) {
        snprintf(error, LAMBDA__ERROR_BYTES, "cannot create the compiler's files: %s", strerror(errno));
        status = SLUICE_IO;
    }
    return status;
}

static enum sluice_status folder_make(const char folder[FOLDER_BYTES], const void *source, size_t size,
                                      char error[LAMBDA__ERROR_BYTES])
{
    char api[FOLDER_BYTES + 4];
    snprintf(api, sizeof(api), "%s/api", folder);
    /* The folder around it is closed to others; the compiler is a user of its own who writes here. */
    if (mkdir(folder, 0700) != 0 || chmod(folder, 0777) != 0 || mkdir(api, 0700) != 0 || chmod(api, 0755) != 0) {
        snprintf(error, LAMBDA__ERROR_BYTES, "cannot create the compiler's folder: %s", strerror(errno));
        return SLUICE_IO;
    }
    enum sluice_status status = give(folder, "api/sluice_lambda.h", header, sizeof(header), error);
    return status == SLUICE_OK ? give(folder, COMPILE_SOURCE, source, size, error) : status;
}

/* "In file included from …," and the lines that go on with it: 200 of them where a source includes itself. */
static bool tells_the_way(const char *line, const char *end)
{
    while (line < end && *line == ' ')
        line++;
    return end - line > 5 && (memcmp(line, "from ", 5) == 0 || memcmp(line, "In fi", 5) == 0);
}

/* What the compiler said, as much as an error can hold: whole lines. */
static void quote(const struct bytes *said, char *error, size_t error_size)
{
    const char *at = (const char *)said->data, *end = at + said->size;
    size_t size = 0;
    while (at < end) {
        const char *next = memchr(at, '\n', (size_t)(end - at));
        next = next == NULL ? end : next + 1;
        if (!tells_the_way(at, next)) {
            size_t room = error_size - 1 - size, line = (size_t)(next - at);
            if (line > room && size > 0)
                break;
            line = line < room ? line : room;
            memcpy(error + size, at, line);
            size += line;
        }
        at = next;
    }
    size = lambda__tidy(error, size, true);
    while (size > 0 && error[size - 1] == '\n')
        size--;
    error[size] = '\0';
}

static enum sluice_status judge(const struct lambda_host *host, const struct lambda__ended *ended,
                                char error[LAMBDA__ERROR_BYTES])
{
    bool killed = WIFSIGNALED(ended->status);
    if (ended->in_time && !killed && WEXITSTATUS(ended->status) == 0)
        return SLUICE_OK;
    if (!ended->in_time) {
        int size = snprintf(error, LAMBDA__ERROR_BYTES, "the compiler took longer than %.3g s or printed too much\n",
                            (double)host->options.check_ns / (double)NS_PER_S);
        quote(&ended->said, error + size, LAMBDA__ERROR_BYTES - (size_t)size);
        return SLUICE_DEADLINE;
    }
    if (ended->said.size > 0)
        quote(&ended->said, error, LAMBDA__ERROR_BYTES);
    else if (killed)
        snprintf(error, LAMBDA__ERROR_BYTES, "the compiler was killed by SIG%s",
                 lambda__signal_name(WTERMSIG(ended->status)));
    else
        snprintf(error, LAMBDA__ERROR_BYTES, "the compiler exited with code %d and no message",
                 WEXITSTATUS(ended->status));
    return SLUICE_UNPROCESSABLE;
}

static enum sluice_status compile(const struct lambda_host *host, const char folder[FOLDER_BYTES], const char *path,
                                  const atomic_bool *stopped, char error[LAMBDA__ERROR_BYTES])
{
    const char *const arguments[LAMBDA__SPAWN_ARGUMENTS] = {CHILD_COMPILE, host->options.compiler, folder};
    char made[FOLDER_BYTES + sizeof(COMPILE_OBJECT)];
    struct lambda__ended ended;
    enum sluice_status status = lambda__spawn_wait(host, arguments, NULL, stopped, &ended, error);
    if (status != SLUICE_OK)
        return status;
    status = judge(host, &ended, error);
    bytes_free(&ended.said);
    if (status != SLUICE_OK)
        return status;
    /* A copy, which the compiler's user can't change any more. */
    size_t size;
    snprintf(made, sizeof(made), "%s/" COMPILE_OBJECT, folder);
    char *object = lambda__file_read(made, &size);
    if (object == NULL) {
        snprintf(error, LAMBDA__ERROR_BYTES, "cannot read the compiler's output: %s", strerror(errno));
        return SLUICE_IO;
    }
    status = lambda__file_write(path, object, size, error, LAMBDA__ERROR_BYTES);
    free(object);
    return status;
}

enum sluice_status lambda__file_make(const struct lambda_host *host, const char *path, const void *data, size_t size,
                                     const atomic_bool *stopped, char error[LAMBDA__ERROR_BYTES])
{
    char folder[FOLDER_BYTES];
    bundle_layout_remove(path);
    if (bundle_is(data, size))
        return bundle_install(host->bundles, path, data, size, stopped != NULL, error);
    if (lambda__language(data, size) != LAMBDA__C)
        return lambda__file_write(path, data, size, error, LAMBDA__ERROR_BYTES);
    if (host->options.compiler == NULL) {
        snprintf(error, LAMBDA__ERROR_BYTES,
                 "this node does not compile source code: upload the shared object (cc -shared -fPIC), or start the "
                 "nodes with allow-compiler = yes");
        return SLUICE_UNPROCESSABLE;
    }
    if (access(host->options.compiler, X_OK) != 0) {
        snprintf(error, LAMBDA__ERROR_BYTES,
                 "this node has no C compiler (%s): install gcc and libc6-dev there, or upload the shared object",
                 host->options.compiler);
        return SLUICE_UNPROCESSABLE;
    }
    snprintf(folder, sizeof(folder), "%s.d", path);
    enum sluice_status status = folder_make(folder, data, size, error);
    if (status == SLUICE_OK)
        status = compile(host, folder, path, stopped, error);
    lambda__folder_empty(folder);
    (void)rmdir(folder);
    return status;
}
