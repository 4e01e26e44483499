/* The throw-away process: loads one file, initialises it, says what it registered, and ends. */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/lambda__.h"
#include "core/lambda/process/child__.h"
#include "core/lambda/sandbox/jail__.h"
#include "core/lambda/sandbox/sandbox.h"

#define CONFIG_BYTES (1u << 20)

static void say(const char *text, size_t size)
{
    while (size > 0) {
        ssize_t written = write(CHILD_FD, text, size);
        if (written < 0 && errno != EINTR)
            _exit(2);
        text += written < 0 ? 0 : written;
        size -= written < 0 ? 0 : (size_t)written;
    }
}

static void step(char which)
{
    const char line[2] = {which, '\n'};
    say(line, sizeof(line));
}

static char *read_config(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    char *text = malloc(CONFIG_BYTES + 1);
    if (fd < 0 || text == NULL)
        _exit(2);
    size_t size = 0;
    for (ssize_t got; size < CONFIG_BYTES && (got = read(fd, text + size, CONFIG_BYTES - size)) != 0;) {
        if (got < 0 && errno != EINTR)
            _exit(2);
        size += got < 0 ? 0 : (size_t)got;
    }
    close(fd);
    text[size] = '\0';
    return text;
}

static void say_json(json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    if (text == NULL)
        _exit(2);
    say(text, strlen(text));
    say("\n", 1);
    free(text);
    json_decref(value);
}

static json_t *result(const struct lambda__library *library, bool jailed, const char *warning)
{
    json_t *out = json_object(), *watches = json_array();
    for (size_t i = 0; i < library->watch_count; i++) {
        json_t *each = json_object();
        json_object_set_new(each, "kind", json_integer(library->watches[i].kind));
        json_object_set_new(each, "pattern", json_string(library->watches[i].text));
        json_array_append_new(watches, each);
    }
    json_object_set_new(out, "watches", watches);
    if (jailed)
        json_object_set_new(out, "isolation", json_string("process"));
    if (warning != NULL)
        json_object_set_new(out, "warning", json_string(warning));
    return out;
}

static json_t *failure(char error[LAMBDA__ERROR_BYTES])
{
    jail_explain(error, LAMBDA__ERROR_BYTES);
    json_t *out = json_object(), *text = json_string(error);
    json_object_set_new(out, "error",
                        text != NULL ? text : json_string("it failed with an error message that is not UTF-8"));
    return out;
}

int child__check(int argc, char **argv)
{
    static struct lambda__library library;
    char error[LAMBDA__ERROR_BYTES], name[32];
    const char *config = read_config(argv[3]), *path = argv[2];
    step(CHILD_STEP_JAIL);
    const struct lambda_limits limits = jail_limit_lambda(true);
    bool jailed = argc > 4 && strcmp(argv[4], CHILD_JAILED) == 0;
    const char *warning = jailed ? sandbox_warning() : NULL;
    bool good = lambda__library_read(&library, path, error, sizeof(error)) == SLUICE_OK;
    path = lambda__library_file(&library, path);
    if (jailed) {
        int file = open(path, O_RDONLY | O_CLOEXEC);
        path = jail_path(file, name);
        jail_enter(&limits, file, library.source.folders);
    }
    step(CHILD_STEP_LOAD);
    json_t *said = NULL;
    if (!good || lambda__library_load(&library, path, error, sizeof(error)) != SLUICE_OK) {
        said = failure(error);
    } else if (config[0] != '\0') {
        step(CHILD_STEP_INITIALIZE);
        if (lambda__library_initialize(&library, config, error, sizeof(error)) != SLUICE_OK)
            said = failure(error);
    }
    if (said == NULL) {
        said = result(&library, jailed, warning);
        step(CHILD_STEP_SHUTDOWN);
        lambda__library_close(&library);
    }
    say_json(said);
    /* Without exit handlers, which may be the file's. */
    _exit(0);
}
