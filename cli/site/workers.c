#include "cli/site/workers.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/service/heartbeat.h"
#include "cli/site/child.h"
#include "cli/site/launch.h"
#include "cli/site/schedule.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"

#define NEVER               UINT64_MAX
#define STOP_NS             (15 * NS_PER_S) /* a bridge needs up to 10 s */
#define PAUSE_NS_MIN        NS_PER_S
#define PAUSE_NS_MAX        (30 * NS_PER_S)
#define BACKUP_PAUSE_NS_MIN (15 * NS_PER_S)
#define BACKUP_PAUSE_NS_MAX (3600 * NS_PER_S)
#define BACKUP_LONG_NS      (3600 * NS_PER_S)
#define EXIT_NOT_DUE        75
#define ERROR_BYTES         512

struct worker {
    struct worker *next;
    json_t *service;
    bool removed;  /* from the file; it goes once its process has exited */
    bool outdated; /* its process runs an earlier form of the service */
    pid_t pid;     /* 0: none */
    int output_fd;
    uint64_t start_at_ns, started_ns, kill_at_ns, pause_ns;
    json_t *launched; /* the service as its latest process got it */
    /* Of a backup. */
    uint64_t due_ns; /* its next time of day, since 1970 */
    uint64_t report_at_ns;
    char error[ERROR_BYTES]; /* from a failure until the next success */
};

#define WORKER_LOG(level, self, format, ...)                                                                           \
    log_write(LOG_LEVEL_##level, SITE_LOG, "%s %s: " format, service_text((self)->service, "kind"),                    \
              service_text((self)->service, "name"), ##__VA_ARGS__)

static bool is_kind(const json_t *service, const char *kind)
{
    return strcmp(service_text(service, "kind"), kind) == 0;
}

static bool has_same_name(const json_t *left, const json_t *right)
{
    return is_kind(left, service_text(right, "kind")) &&
           strcmp(service_text(left, "name"), service_text(right, "name")) == 0;
}

/* --- One worker --- */

static _Noreturn void become(const struct workers *all, const json_t *service)
{
    const struct cli_common *common = &all->options->common;
    json_t *more = cli_must(json_array());
    if (!child_enter_folder_of(common, all->options->path))
        _exit(CLI_ERROR);
    if (is_kind(service, "backup") && !backup_is_due(service, clock_realtime_ns()))
        _exit(EXIT_NOT_DUE);
    if (is_kind(service, "camera"))
        json_array_append_new(more, cli_must(json_sprintf("--within-site=%zu", all->cameras)));
    if (common->json && !is_kind(service, "backup"))
        json_array_append_new(more, cli_must(json_string("--json")));
    if (!common->timeout_implied)
        json_array_append_new(more, cli_must(json_sprintf("--timeout=%ums", common->timeout_ms)));
    launch_service(all->options->program, service, more);
}

static void start(const struct workers *all, struct worker *self, uint64_t now_ns)
{
    const bool backup = is_kind(self->service, "backup");
    self->pid = child_fork_captured(backup, &self->output_fd);
    if (self->pid == 0)
        become(all, self->service);
    self->started_ns = now_ns;
    self->start_at_ns = self->kill_at_ns = NEVER;
    self->outdated = false;
    json_decref(self->launched);
    self->launched = json_incref(self->service);
    if (self->pid < 0) {
        WORKER_LOG(ERROR, self, "cannot start a process: %s", strerror(errno));
        child_log_output(&self->output_fd, SITE_LOG, true);
        self->pid = 0;
        self->start_at_ns = now_ns + PAUSE_NS_MAX;
    } else if (!backup) {
        WORKER_LOG(INFO, self, "started pid=%ld", (long)self->pid);
    }
}

static void ask_to_exit(struct worker *self)
{
    if (self->pid == 0 || self->kill_at_ns != NEVER)
        return;
    (void)kill(self->pid, SIGTERM);
    self->kill_at_ns = clock_monotonic_ns() + STOP_NS;
}

static void restart_later(struct worker *self, const char *why, uint64_t now_ns)
{
    const bool backup = is_kind(self->service, "backup");
    const uint64_t low = backup ? BACKUP_PAUSE_NS_MIN : PAUSE_NS_MIN,
                   high = backup ? BACKUP_PAUSE_NS_MAX : PAUSE_NS_MAX;
    self->pause_ns = self->pause_ns == 0 || now_ns - self->started_ns > high ? low : 2 * self->pause_ns;
    self->pause_ns = self->pause_ns < high ? self->pause_ns : high;
    self->start_at_ns = now_ns + self->pause_ns;
    WORKER_LOG(WARN, self, "%s; starting it again in %u s", why, (unsigned)(self->pause_ns / NS_PER_S));
}

static void log_next_backup(const struct worker *self)
{
    char time[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(self->due_ns, time);
    WORKER_LOG(INFO, self, "the next one is due at %.19sZ", time);
}

/* Takes the first line of its output, which names the cause. */
static void note_failed_backup(struct worker *self, const char *why)
{
    struct bytes output = {0};
    child_read_file(self->output_fd, &output);
    const char *prefix = "sluice backup: ", *cause = strstr(cli_text(&output), prefix);
    cause = cause != NULL ? cause + strlen(prefix) : why;
    (void)snprintf(self->error, sizeof(self->error), "the backup failed: %.*s", (int)strcspn(cause, "\n"), cause);
    bytes_free(&output);
}

static void exited(struct workers *all, struct worker *self, int status, uint64_t now_ns)
{
    const bool backup = is_kind(self->service, "backup");
    const bool skipped = backup && WIFEXITED(status) && WEXITSTATUS(status) == EXIT_NOT_DUE;
    char why[64];
    (void)snprintf(why, sizeof(why), "its process %s %d",
                   WIFSIGNALED(status) ? "was killed by signal" : "exited with status",
                   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    self->pid = 0;
    self->report_at_ns = 0;
    if (status == 0)
        self->error[0] = '\0';
    else if (backup && !skipped)
        note_failed_backup(self, why);
    child_log_output(&self->output_fd, SITE_LOG, status != 0);
    if (self->removed || self->outdated)
        return;
    if (backup && (status == 0 || skipped)) {
        self->pause_ns = 0;
        log_next_backup(self);
    } else if (status == 0 && json_is_true(json_object_get(self->service, "ends"))) {
        WORKER_LOG(INFO, self, "its file has ended");
    } else {
        restart_later(self, why, now_ns);
        if (!backup && status != 0)
            reports_heartbeat(&all->reports, self->service, why);
    }
}

/* The time of day is looked up anew each time, because the clock can be set back. */
static void follow_schedule(struct worker *self, uint64_t now_ns)
{
    const uint64_t time_ns = clock_realtime_ns();
    if (time_ns >= self->due_ns)
        self->start_at_ns = 0;
    if (time_ns >= self->due_ns && self->pid != 0 && now_ns - self->started_ns > BACKUP_LONG_NS)
        (void)snprintf(self->error, sizeof(self->error), "the previous backup has not finished");
    self->due_ns = backup_next_due(self->service, time_ns);
}

/* Its name is dismissed only after its process has sent its last heartbeat. */
static void dismiss_former(struct workers *all, struct worker *self)
{
    const char *name = service_text(self->launched, "input");
    if (self->launched == NULL || self->pid != 0 || all->stopping ||
        (!self->removed && strcmp(name, service_text(self->service, "input")) == 0))
        return;
    reports_dismiss(&all->reports, self->launched);
    json_decref(self->launched);
    self->launched = NULL;
}

static void tend(struct workers *all, struct worker *self, uint64_t now_ns)
{
    const bool scheduled = is_kind(self->service, "backup") && !self->removed;
    int status = 0;
    if (scheduled)
        follow_schedule(self, now_ns);
    if (self->pid != 0 && waitpid(self->pid, &status, WNOHANG) > 0)
        exited(all, self, status, now_ns);
    if (self->pid != 0 && now_ns >= self->kill_at_ns)
        (void)kill(self->pid, SIGKILL);
    dismiss_former(all, self);
    if (self->pid == 0 && !self->removed && now_ns >= self->start_at_ns)
        start(all, self, now_ns);
    if (scheduled && now_ns >= self->report_at_ns) {
        reports_heartbeat(&all->reports, self->service, self->error[0] != '\0' ? self->error : NULL);
        self->report_at_ns = now_ns + HEARTBEAT_PERIOD_S * NS_PER_S;
    }
}

/* --- All of them --- */

static struct worker *find_or_add(struct workers *self, json_t *service)
{
    struct worker **link = &self->first;
    while (*link != NULL && !has_same_name((*link)->service, service))
        link = &(*link)->next;
    if (*link == NULL) {
        *link = cli_must(malloc(sizeof(**link)));
        **link = (struct worker){.service = json_incref(service),
                                 .output_fd = -1,
                                 .report_at_ns = clock_monotonic_ns() + HEARTBEAT_PERIOD_S * NS_PER_S};
    }
    return *link;
}

static void update(struct worker *self, json_t *service)
{
    if (self->removed || !json_equal(self->service, service)) {
        WORKER_LOG(INFO, self, "its settings have changed");
        json_decref(self->service);
        self->service = json_incref(service);
        self->removed = false;
        self->outdated = true;
        self->start_at_ns = self->pause_ns = 0;
        if (!is_kind(service, "backup")) /* which may finish */
            ask_to_exit(self);
    } else if (self->start_at_ns != NEVER) {
        self->start_at_ns = 0; /* the user may have corrected what made it fail */
    }
}

void workers_set(struct workers *self, const json_t *services)
{
    const size_t count = json_array_size(services);
    for (struct worker *worker = self->first; worker != NULL; worker = worker->next) {
        size_t i = 0;
        while (i < count && !has_same_name(worker->service, json_array_get(services, i)))
            i++;
        if (i < count || worker->removed)
            continue;
        WORKER_LOG(INFO, worker, "removed");
        worker->removed = true;
        ask_to_exit(worker);
    }
    self->cameras = 0;
    for (size_t i = 0; i < count; i++) {
        json_t *service = json_array_get(services, i);
        update(find_or_add(self, service), service);
        self->cameras += is_kind(service, "camera");
    }
}

void workers_stop(struct workers *self)
{
    self->stopping = true;
    for (struct worker *worker = self->first; worker != NULL; worker = worker->next) {
        worker->removed = true;
        ask_to_exit(worker);
    }
}

void workers_tend(struct workers *self, uint64_t now_ns)
{
    for (struct worker **link = &self->first; *link != NULL;) {
        struct worker *worker = *link;
        tend(self, worker, now_ns);
        if (worker->removed && worker->pid == 0) {
            *link = worker->next;
            json_decref(worker->service);
            json_decref(worker->launched);
            free(worker);
        } else {
            link = &worker->next;
        }
    }
    reports_tend(&self->reports, &self->options->common);
}
