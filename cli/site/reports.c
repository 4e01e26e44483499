#include "cli/site/reports.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/service/heartbeat.h"
#include "cli/site/child.h"

#define DISMISS_ATTEMPTS 3

static void add(struct reports *self, const json_t *service, json_t *report)
{
    if (self->waiting == NULL)
        self->waiting = cli_must(json_object());
    json_object_set_new(self->waiting, service_text(service, "input"), cli_must(report));
}

void reports_heartbeat(struct reports *self, const json_t *service, const char *error)
{
    const char *kind = service_text(service, "kind");
    add(self, service,
        json_pack("{s:s, s:o*}", "kind", strcmp(kind, "mqtt") == 0 ? "bridge" : kind, "error",
                  json_string_nocheck(error)));
}

void reports_dismiss(struct reports *self, const json_t *service)
{
    add(self, service, json_null());
}

static void send_all(json_t *reports, const struct cli_common *common)
{
    const char *name;
    json_t *report;
    json_object_foreach(reports, name, report)
    {
        if (!json_is_null(report))
            (void)heartbeat_send(common, name, service_text(report, "kind"),
                                 json_string_value(json_object_get(report, "error")));
        for (int i = 0; json_is_null(report) && i < DISMISS_ATTEMPTS && !heartbeat_dismiss(common, name); i++)
            (void)sleep(1);
    }
}

void reports_tend(struct reports *self, const struct cli_common *common)
{
    if (self->pid > 0 && waitpid(self->pid, NULL, WNOHANG) != 0)
        self->pid = 0;
    if (self->pid > 0 || json_object_size(self->waiting) == 0)
        return;
    self->pid = child_fork();
    if (self->pid == 0) {
        send_all(self->waiting, common);
        _exit(CLI_OK);
    }
    if (self->pid > 0)
        json_object_clear(self->waiting);
}

void reports_deinit(struct reports *self)
{
    if (self->pid > 0 && kill(self->pid, SIGKILL) == 0)
        (void)waitpid(self->pid, NULL, 0);
    json_decref(self->waiting);
}
