/* Records where the parts of an unpacked bundle are, for the processes that load it. */
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/lambda/bundle/bundle__.h"
#include "core/lambda/load/load__.h"

_Static_assert(BUNDLE_ERROR_BYTES == LAMBDA__ERROR_BYTES, "the host passes its buffers for messages");

static void layout_path(const char *file, char out[PATH_MAX])
{
    (void)snprintf(out, PATH_MAX, "%s" BUNDLE__LAYOUT_SUFFIX, file);
}

bool bundle_layout_read(const char *file, struct bundle_layout *out)
{
    char path[PATH_MAX];
    size_t size;
    int python = 0, libraries = 0;
    layout_path(file, path);
    *out = (struct bundle_layout){0};
    if (access(path, F_OK) != 0)
        return errno == ENOENT;
    char *text = lambda__file_read(path, &size);
    out->document = text == NULL ? NULL : json_loadb(text, size, 0, NULL);
    free(text);
    if (json_unpack(out->document, "{s:s, s:s, s:s, s?s, s?s, s?s, s:b, s:b}", "root", &out->root, "directory",
                    &out->directory, "entry", &out->entry, "packages", &out->packages, "environment", &out->environment,
                    "preload", &out->preload, "python", &python, "libraries", &libraries) != 0) {
        bundle_layout_free(out);
        return false;
    }
    out->python = python != 0;
    out->libraries = libraries != 0;
    return true;
}

void bundle_layout_free(struct bundle_layout *self)
{
    json_decref(self->document);
    *self = (struct bundle_layout){0};
}

void bundle_layout_remove(const char *file)
{
    char path[PATH_MAX];
    layout_path(file, path);
    (void)unlink(path);
}

/* A copy, because the dynamic loader would give lambdas that load the same file the same variables. */
static bool entry_copy(struct bundle__job *job, const struct bundle_layout *layout, const char *file)
{
    char path[PATH_MAX], words[LAMBDA__ERROR_BYTES];
    struct stat facts;
    size_t size = 0;
    if (!bundle__path(job, path, layout->directory, layout->entry))
        return false;
    if (stat(path, &facts) == 0 && facts.st_size > LAMBDA_FILE_BYTES_MAX)
        return bundle__refuse(job, "the entry %.300s is larger than the limit of %u MiB", layout->entry,
                              LAMBDA_FILE_BYTES_MAX >> 20);
    char *data = lambda__file_read(path, &size);
    if (data == NULL)
        return bundle__io_failed(job, layout->entry);
    const char *why = layout->python ? NULL
                      : lambda__language(data, size) != LAMBDA__BINARY || bundle_is(data, size)
                          ? "this is not a shared object"
                          : lambda__file_error(data, size, words);
    if (why != NULL)
        (void)bundle__refuse(job, "%.300s: %s", layout->entry, why);
    else
        job->status = lambda__file_write(file, data, size, job->error, BUNDLE_ERROR_BYTES);
    free(data);
    return job->status == SLUICE_OK;
}

static bool save(struct bundle__job *job, const struct bundle_layout *layout, const char *file)
{
    char path[PATH_MAX];
    json_t *document =
        json_pack("{s:s, s:s, s:s, s:s*, s:s*, s:s*, s:b, s:b}", "root", layout->root, "directory", layout->directory,
                  "entry", layout->entry, "packages", layout->packages, "environment", layout->environment, "preload",
                  layout->preload, "python", layout->python, "libraries", layout->libraries);
    char *text = json_dumps(document, JSON_COMPACT);
    layout_path(file, path);
    if (text == NULL)
        (void)bundle__refuse(job, "the node is out of memory, or the path of its data folder is not UTF-8");
    else
        job->status = lambda__file_write(path, text, strlen(text), job->error, BUNDLE_ERROR_BYTES);
    free(text);
    json_decref(document);
    return job->status == SLUICE_OK;
}

bool bundle__layout_write(struct bundle__job *job, const struct bundle *bundle, const char *root, const char *file)
{
    const char *named = json_string_value(json_object_get(bundle->manifest, "environment"));
    char directory[PATH_MAX], packages[PATH_MAX], environment[PATH_MAX], preload[BUNDLE__PRELOAD_BYTES];
    struct bundle_layout layout = {.root = root,
                                   .directory = directory,
                                   .entry = bundle->entry,
                                   .python = bundle->python,
                                   .libraries = bundle->libraries};
    if (!bundle__path(job, directory, root, "code") || !bundle__path(job, packages, root, "packages"))
        return false;
    if (named != NULL && !bundle__environment_find(job, named, environment, packages))
        return false;
    layout.environment = named != NULL ? environment : NULL;
    if (named != NULL)
        bundle__conda_preload(environment, preload);
    layout.preload = named != NULL && preload[0] != '\0' ? preload : NULL;
    layout.packages = access(packages, F_OK) == 0 ? packages : NULL;
    return entry_copy(job, &layout, file) && save(job, &layout, file);
}
