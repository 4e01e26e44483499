/* A load reads the file, applies it, and then hands its services over. If a step fails, the running ones stay.
 *
 * The first load has no such fallback, and applying can fail or be slow for reasons that do not concern a camera, such
 * as a package index that is out of reach after a power cut. So it first asks whether the file's pools exist. If they
 * do, a recording cannot land in the wrong pool, and the services start regardless. */
#include "cli/site/loader.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/apply/command.h"
#include "cli/common/http.h"
#include "cli/site/child.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"

#define APPLY_PATIENCE_NS (15 * NS_PER_S)
#define PAUSE_NS_MIN      (5 * NS_PER_S)
#define PAUSE_NS_MAX      (600 * NS_PER_S)

/* Appends the arguments that both steps share. */
static json_t *apply_arguments(const struct run_options *options, json_t *first)
{
    json_array_extend(first, options->variables);
    json_array_append_new(first, cli_must(json_string("--")));
    json_array_append_new(first, cli_must(json_string_nocheck(options->path)));
    return first;
}

json_t *loader_outline(const struct run_options *options)
{
    json_auto_t *arguments = apply_arguments(options, cli_must(json_pack("[s]", options->common.command)));
    char **argv = child_argv(arguments);
    json_t *outline = apply_outline((int)json_array_size(arguments), argv);
    for (size_t i = 0; argv[i] != NULL; i++)
        free(argv[i]);
    free(argv);
    return outline;
}

/* --- The steps, in their processes --- */

static int run_apply(const struct loader *self, const char *option)
{
    const char *program = self->options->program;
    json_t *first = cli_must(json_pack("[o, s, s]", json_string_nocheck(program), "apply", option));
    execv(program, child_argv(apply_arguments(self->options, first)));
    cli_complain(&self->options->common, "cannot start %s: %s", program, strerror(errno));
    return CLI_ERROR;
}

/* A faulty file leaves no result. Its errors are replaced by those of a dry run, which also has the store's. */
static int read_file(const struct loader *self)
{
    const json_t *outline = loader_outline(self->options);
    if (outline != NULL)
        return json_dumpfd(outline, self->result_fd, JSON_COMPACT) == 0 ? CLI_OK : CLI_ERROR;
    if (self->options->no_apply || ftruncate(self->output_fd, 0) != 0)
        return CLI_ERROR;
    (void)lseek(self->output_fd, 0, SEEK_SET);
    return run_apply(self, "--diff");
}

/* CLI_NOT_FOUND: a pool is missing. */
static int probe_pools(const struct loader *self)
{
    struct cli_common common = self->options->common;
    const json_t *names = json_object_get(self->outline, "pools");
    json_t *found = NULL;
    common.divert = self->waiting ? cli_ignore : NULL;
    int code = http_get_json(&common, "/v1/pools", NULL, &found);
    common.divert = cli_ignore;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(names); i++) {
        struct bytes path = {0};
        cli_prefix_path(&path, "/v1/pools/", json_string_value(json_array_get(names, i)));
        json_decrefp(&found);
        code = http_get_json(&common, cli_text(&path), NULL, &found);
        bytes_free(&path);
    }
    return code;
}

/* --- Their order --- */

static void retry_in(struct loader *self, uint64_t pause_ns)
{
    if (self->load_at_ns == 0)
        self->load_at_ns = clock_monotonic_ns() + pause_ns;
}

static void begin(struct loader *self, enum loader_step step)
{
    self->pid = child_fork_captured(log_is_json() || step == LOADER_READ, &self->output_fd);
    if (self->pid == 0)
        _exit(step == LOADER_READ    ? read_file(self)
              : step == LOADER_PROBE ? probe_pools(self)
                                     : run_apply(self, "--supervised"));
    self->step = step;
}

static void hand_over(struct loader *self)
{
    json_decref(self->ready);
    self->ready = json_incref(json_object_get(self->outline, "services"));
    self->started = true;
    self->start_at_ns = 0;
}

static void refuse(struct loader *self)
{
    self->gave_up = !self->started;
    LOG_ERROR(SITE_LOG, "%s was not loaded; %s", self->options->path,
              self->started ? "the site keeps running as it was" : "the site does not start");
}

static void after_read(struct loader *self, int code)
{
    json_decref(self->outline);
    self->outline =
        code == CLI_OK && lseek(self->result_fd, 0, SEEK_SET) == 0 ? json_loadfd(self->result_fd, 0, NULL) : NULL;
    (void)close(self->result_fd);
    if (self->outline == NULL)
        refuse(self);
    else if (self->options->no_apply)
        hand_over(self);
    else
        begin(self, self->started ? LOADER_APPLY : LOADER_PROBE);
}

static void after_probe(struct loader *self, int code)
{
    if (code == CLI_UNAVAILABLE) {
        if (!self->waiting)
            LOG_WARN(SITE_LOG, "waiting for the store");
        self->waiting = true;
        retry_in(self, NS_PER_S);
        return;
    }
    self->start_at_ns = code == CLI_OK ? clock_monotonic_ns() + APPLY_PATIENCE_NS : 0;
    begin(self, LOADER_APPLY);
}

static void after_apply(struct loader *self, int code)
{
    if (code == CLI_OK || self->start_at_ns != 0)
        hand_over(self);
    if (code == CLI_OK) {
        self->applied = true;
        self->pause_ns = 0;
    } else if (code == CLI_UNAVAILABLE || (self->started && !self->applied)) {
        self->pause_ns = self->pause_ns == 0 ? PAUSE_NS_MIN : 2 * self->pause_ns;
        self->pause_ns = self->pause_ns < PAUSE_NS_MAX ? self->pause_ns : PAUSE_NS_MAX;
        LOG_ERROR(SITE_LOG, "%s was not applied; trying again in %u s", self->options->path,
                  (unsigned)(self->pause_ns / NS_PER_S));
        retry_in(self, code == CLI_UNAVAILABLE && !self->started ? PAUSE_NS_MIN : self->pause_ns);
    } else {
        refuse(self);
    }
}

void loader_request(struct loader *self)
{
    self->load_at_ns = clock_monotonic_ns();
}

void loader_tend(struct loader *self, uint64_t now_ns)
{
    int status = 0;
    if (self->step != LOADER_IDLE && (self->pid < 0 || waitpid(self->pid, &status, WNOHANG) > 0)) {
        /* A step that was killed, or could not be forked, is tried again. */
        const int code = self->pid > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : CLI_UNAVAILABLE;
        const enum loader_step step = self->step;
        self->step = LOADER_IDLE;
        if (step == LOADER_READ && code == CLI_OK && !self->options->no_apply)
            (void)close(self->output_fd); /* applying the file repeats its warnings */
        else
            child_log_output(&self->output_fd, SITE_LOG, code != CLI_OK);
        (step == LOADER_READ ? after_read : step == LOADER_PROBE ? after_probe : after_apply)(self, code);
    }
    if (self->step == LOADER_APPLY && self->start_at_ns != 0 && now_ns >= self->start_at_ns)
        hand_over(self);
    if (self->step == LOADER_IDLE && self->load_at_ns != 0 && now_ns >= self->load_at_ns && !self->gave_up) {
        self->load_at_ns = 0;
        self->result_fd = child_memory_file("", 0);
        (void)fcntl(self->result_fd, F_SETFD, FD_CLOEXEC);
        begin(self, LOADER_READ);
    }
}

json_t *loader_take(struct loader *self)
{
    json_t *services = self->ready;
    self->ready = NULL;
    return services;
}

void loader_deinit(struct loader *self)
{
    if (self->step != LOADER_IDLE && self->pid > 0) {
        (void)kill(-self->pid, SIGKILL); /* with the pip that it may have started */
        (void)kill(self->pid, SIGKILL);
        (void)waitpid(self->pid, NULL, 0);
    }
    json_decref(self->outline);
    json_decref(self->ready);
}
