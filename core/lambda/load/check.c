/* Tries an upload in a throw-away process: this program again, told to load one file and to say what came of it.
 * Whatever the file does there (crash, loop, exhaust memory) costs its uploader an error and nobody else anything. */
#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/system/thread.h"
#include "core/lambda/load/load__.h"
#include "core/lambda/process/child__.h"
#include "core/lambda/run/permit__.h"

struct lambda__check {
    struct lambda__check *next;
    struct lambda_host *host;
    struct buf *file;
    char *config;
    size_t config_size;
    struct signature_claim claim;
    struct lambda_options wanted; /* the manifest's limits and profile */
    struct lambda_limits limits;  /* in effect */
    lambda_checked done;
    void *arg;
    uint64_t number;
    bool jailed, owned;
    atomic_bool cancelled;
};

/* How far it came, by the last line that begins with a step's letter. */
static const char *step_name(const struct bytes *report)
{
    char step = 0;
    for (size_t at = 0; at < report->size;) {
        const char *line = (const char *)report->data + at;
        const char *end = memchr(line, '\n', report->size - at);
        if (end == NULL)
            break;
        if (end - line == 1)
            step = *line;
        at += (size_t)(end - line) + 1;
    }
    return lambda__step_name(step);
}

/* The result is the last line, a JSON object. */
static enum sluice_status understand(const struct bytes *report, struct bytes *text)
{
    const char *start = (const char *)report->data, *line = NULL;
    size_t size = 0;
    for (size_t at = 0; at < report->size;) {
        const char *end = memchr(start + at, '\n', report->size - at);
        if (end == NULL)
            break;
        if (start[at] == '{') {
            line = start + at;
            size = (size_t)(end - line);
        }
        at = (size_t)(end - start) + 1;
    }
    json_t *result = line == NULL ? NULL : json_loadb(line, size, 0, NULL);
    const json_t *watches = json_object_get(result, "watches");
    const char *error = json_string_value(json_object_get(result, "error"));
    enum sluice_status status = SLUICE_UNPROCESSABLE;
    if (error != NULL) {
        if (bytes_printf(text, "%s", error) != SLUICE_OK)
            status = SLUICE_MEMORY;
    } else if (json_is_array(watches)) {
        status = bytes_append(text, line, size);
    }
    json_decref(result);
    return status;
}

static enum sluice_status judge(struct lambda__check *self, const struct lambda__ended *ended, struct bytes *text)
{
    double seconds = self->limits.load_timeout_ms / 1000.0;
    const char *step = step_name(&ended->said);
    int killed_by = WIFSIGNALED(ended->status) ? WTERMSIG(ended->status) : 0;
    enum sluice_status status = SLUICE_UNPROCESSABLE, printed;
    if (atomic_load(&self->cancelled)) {
        status = SLUICE_CLOSED;
        printed = bytes_printf(text, "the node is stopping");
    } else if (ended->exceeded != NULL) {
        printed = bytes_printf(text, "%s exceeded %s", step, ended->exceeded);
    } else if (killed_by == SIGXCPU || (!ended->in_time && killed_by == SIGKILL)) {
        printed = bytes_printf(text, "%s did not return within %.3g s (load_timeout_ms)", step, seconds);
    } else if (killed_by == SIGKILL) {
        printed = bytes_printf(text, "%s was killed; it may have needed too much memory", step);
    } else if (killed_by != 0) {
        printed = bytes_printf(text, "%s crashed with SIG%s", step, lambda__signal_name(killed_by));
    } else if (WEXITSTATUS(ended->status) != 0) {
        printed = bytes_printf(text, "%s ended the process with exit code %d", step, WEXITSTATUS(ended->status));
    } else {
        status = understand(&ended->said, text);
        printed = SLUICE_OK;
        if (status == SLUICE_UNPROCESSABLE && text->size == 0)
            printed = bytes_printf(text, "%s ended the process", step);
    }
    return printed == SLUICE_OK ? status : printed;
}

static bool needs_process(const char *file)
{
    struct bundle_layout layout;
    if (!bundle_layout_read(file, &layout))
        return true;
    bool needs = bundle_inprocess_error(layout.python, layout.libraries) != NULL;
    bundle_layout_free(&layout);
    return needs;
}

static struct sandbox *sandbox_for(struct lambda__check *self, const char *file, char error[LAMBDA__ERROR_BYTES])
{
    const struct lambda_host_options *options = &self->host->options;
    if (!self->jailed) {
        /* In the node it has no limits, so its validation gets the most that any lambda can have. */
        self->limits.memory_mib = options->caps.memory_mib;
        self->limits.scratch_mib = options->caps.scratch_mib;
    }
    enum lambda_trust trust = self->owned ? LAMBDA_OWNED : self->jailed ? LAMBDA_SANDBOXED : LAMBDA_TRUSTED;
    return sandbox_create(options, &self->limits, file, trust, error, LAMBDA__ERROR_BYTES);
}

static enum sluice_status try_out(struct lambda__check *self, const char *file, const char *config, struct bytes *text)
{
    char error[LAMBDA__ERROR_BYTES] = "no memory";
    struct lambda__ended ended;
    struct sandbox *sandbox = NULL;
    enum sluice_status status =
        lambda__file_make(self->host, file, self->file->data, self->file->size, &self->cancelled, error);
    if (status == SLUICE_DEADLINE)
        status = atomic_load(&self->cancelled) ? SLUICE_CLOSED : SLUICE_UNPROCESSABLE;
    if (status == SLUICE_OK)
        status = lambda__file_write(config, self->config, self->config_size, error, sizeof(error));
    if (status == SLUICE_OK) {
        self->jailed = self->jailed || needs_process(file);
        const char *const arguments[LAMBDA__SPAWN_ARGUMENTS] = {CHILD_CHECK, file, config,
                                                                self->jailed ? CHILD_JAILED : NULL};
        sandbox = sandbox_for(self, file, error);
        status = sandbox == NULL ? SLUICE_UNPROCESSABLE
                                 : lambda__spawn_wait(self->host, arguments, sandbox, &self->cancelled, &ended, error);
    }
    if (status == SLUICE_OK) {
        status = judge(self, &ended, text);
        bytes_free(&ended.said);
        char tail[SANDBOX_TAIL_BYTES];
        sandbox_stderr_tail(sandbox, tail);
        if (status == SLUICE_UNPROCESSABLE && ended.status != 0 && bytes_printf(text, "%s", tail) != SLUICE_OK)
            status = SLUICE_MEMORY;
    } else if (bytes_append(text, error, strlen(error)) != SLUICE_OK) {
        status = SLUICE_MEMORY;
    }
    sandbox_destroy(sandbox);
    return status;
}

/* Why the file is not even tried; NULL: it may be. */
static const char *objection(struct lambda__check *self, char words[LAMBDA__ERROR_BYTES])
{
    char sha256[65];
    const char *why = NULL;
    if (self->owned && lambda__owned_error() != NULL)
        return lambda__owned_error();
    if (self->claim.key_count > 0) {
        lambda__sha256(self->file->data, self->file->size, sha256);
        if (signature_admit(&self->claim, sha256, &why) != SLUICE_OK)
            return why;
    }
    if (!lambda__limits_resolve(self->host, &self->wanted, &self->limits, words))
        return words;
    return lambda__file_error(self->file->data, self->file->size, words);
}

static void *check(void *arg)
{
    struct lambda__check *self = arg;
    struct lambda_host *host = self->host;
    struct bytes text = {0};
    char words[LAMBDA__ERROR_BYTES];
    char *file = NULL, *config = NULL;
    thread_runs_user_code();
    enum sluice_status status = SLUICE_MEMORY;
    const char *wrong = objection(self, words);
    if (wrong != NULL) {
        status = bytes_append(&text, wrong, strlen(wrong)) == SLUICE_OK ? SLUICE_UNPROCESSABLE : SLUICE_MEMORY;
    } else if (asprintf(&file, "%s/check.%llu.so", host->directory, (unsigned long long)self->number) >= 0 &&
               asprintf(&config, "%s/check.%llu.json", host->directory, (unsigned long long)self->number) >= 0) {
        status = try_out(self, file, config, &text);
        (void)unlink(file);
        (void)unlink(config);
    }
    /* One NUL more: it is handed on as a string. */
    const char *said = "no memory to validate it";
    if (bytes_append(&text, "", 1) == SLUICE_OK)
        said = (const char *)text.data;
    pthread_mutex_lock(&host->lock);
    host->checks_running--; /* whoever is told may ask for the next one */
    pthread_mutex_unlock(&host->lock);
    self->done(self->arg, status, said);
    free(file);
    free(config);
    bytes_free(&text);

    pthread_mutex_lock(&host->lock);
    struct lambda__check **link = &host->checks;
    while (*link != self)
        link = &(*link)->next;
    *link = self->next;
    host->check_count--;
    pthread_cond_broadcast(&host->gone);
    pthread_mutex_unlock(&host->lock);
    buf_unref(self->file);
    free(self->config);
    free(self);
    return NULL;
}

enum sluice_status lambda_host_check(struct lambda_host *self, struct buf *file, const char *config, size_t config_size,
                                     const struct signature_claim *claim, enum lambda_trust trust,
                                     const struct lambda_options *wanted, lambda_checked done, void *arg)
{
    struct lambda__check *fresh = calloc(1, sizeof(*fresh));
    if (fresh == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = SLUICE_MEMORY;
    fresh->config = malloc(config_size + 1);
    if (fresh->config == NULL)
        goto fail;
    if (config_size > 0)
        memcpy(fresh->config, config, config_size);
    fresh->config_size = config_size;
    fresh->claim = *claim;
    fresh->host = self;
    fresh->file = buf_ref(file);
    fresh->jailed = trust != LAMBDA_TRUSTED;
    fresh->owned = trust == LAMBDA_OWNED;
    if (wanted != NULL)
        fresh->wanted = *wanted;
    fresh->done = done;
    fresh->arg = arg;

    pthread_t thread;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_mutex_lock(&self->lock);
    status = self->checks_stopped ? SLUICE_CLOSED : SLUICE_BUSY;
    if (!self->checks_stopped && self->checks_running < LAMBDA__CHECKS_MAX) {
        fresh->number = ++self->files;
        status = pthread_create(&thread, &attributes, check, fresh) == 0 ? SLUICE_OK : SLUICE_MEMORY;
    }
    if (status == SLUICE_OK) {
        fresh->next = self->checks;
        self->checks = fresh;
        self->check_count++;
        self->checks_running++;
    }
    pthread_mutex_unlock(&self->lock);
    pthread_attr_destroy(&attributes);
    if (status == SLUICE_OK)
        return SLUICE_OK;
    buf_unref(fresh->file);
fail:
    free(fresh->config);
    free(fresh);
    return status;
}

void lambda__checks_stop(struct lambda_host *self)
{
    pthread_mutex_lock(&self->lock);
    self->checks_stopped = true;
    for (struct lambda__check *each = self->checks; each != NULL; each = each->next)
        atomic_store(&each->cancelled, true);
    while (self->check_count > 0)
        pthread_cond_wait(&self->gone, &self->lock);
    pthread_mutex_unlock(&self->lock);
}
