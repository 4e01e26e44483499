/* up: a store on this machine. */
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/common/service/hangup.h"
#include "cli/up/up.h"
#include "core/base/system/files.h"

static bool uses_tls(const struct up *self)
{
    return self->gateway.options.tls_certificate_path != NULL;
}

/* Where this host reaches what listens on ADDR:PORT. */
static void set_url(struct up *self)
{
    const char *colon = strrchr(self->http, ':');
    bool anywhere = strncmp(self->http, "0.0.0.0:", 8) == 0 || strncmp(self->http, "[::]:", 5) == 0;
    snprintf(self->common.url, sizeof(self->common.url), "%s://%s%s", uses_tls(self) ? "https" : "http",
             anywhere ? "127.0.0.1" : self->http, anywhere ? colon : "");
}

bool up_ready(const struct up *self)
{
    return http_probe(&self->common, "/readyz");
}

void up_greet(const struct up *self)
{
    static const char default_http[] = "127.0.0.1:8080";
    printf("  HTTP     %s\n  gRPC     %s\n  console  %s/\n  data     %s\n", self->common.url, self->grpc,
           self->common.url, self->data);
    if (self->site.path != NULL) {
        printf("  site     %s\n\nAfter an edit, reload it:  kill -HUP %ld\nCtrl-C stops it.\n\n", self->site.path,
               (long)getpid());
        fflush(stdout);
        return;
    }
    printf("\nTry, in another terminal:\n");
    if (strcmp(self->http, default_http) != 0 || uses_tls(self))
        printf("  export SLUICE_URL=%s\n", self->common.url);
    printf("  echo hello | %s put greetings/first --content-type text/plain\n"
           "  %s get greetings/first\n"
           "  %s watch greetings/ --data\n\nCtrl-C stops it.\n",
           self->program, self->program, self->program);
    fflush(stdout);
}

/* The signals are read from descriptors, so no thread may be interrupted by them. */
static void block_signals(void)
{
    const sigset_t signals = hangup_supervisor_signals();
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    hangup_init();
    signal(SIGPIPE, SIG_IGN);
}

/* A node that cannot listen might fail only after the others are ready, and would then be restarted for ever. */
static bool can_serve_health(const struct up *self)
{
    bool good = true;
    for (unsigned id = 1; good && self->nodes > 1 && self->node.options.health_address != NULL && id <= self->nodes;
         id++) {
        char *address = up_health_address(self, id);
        good = up_can_listen(self, "--health", address);
        free(address);
    }
    return good;
}

int cli_up(int argc, char **argv)
{
    static struct up self;
    if (!up_read_options(&self, argc, argv))
        return CLI_USAGE;
    if (self.check_only) {
        if (!self.syntax_only && (!up_check(&self) || !up_site_check(&self.site)))
            return CLI_ERROR;
        puts("the options are well-formed");
        return CLI_OK;
    }
    set_url(&self);
    if (!up_site_init(&self.site, &self.common))
        return CLI_USAGE;
    block_signals();
    files_raise_limit();
    int code = CLI_ERROR;
    if (up_can_listen(&self, "--http", self.http) && up_can_listen(&self, "--grpc", self.grpc))
        code = up_layout_open(&self);
    if (code == CLI_OK && !up_options_fit_nodes(&self))
        code = CLI_USAGE;
    if (code == CLI_OK && !can_serve_health(&self))
        code = CLI_ERROR;
    if (code == CLI_OK)
        code = self.nodes == 1 ? up_single(&self) : up_cluster(&self);
    up_layout_close(&self);
    return code;
}
