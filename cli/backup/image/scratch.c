#include "cli/backup/image/scratch.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/rand.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/temporary.h"
#include "cli/site/child.h"
#include "core/base/clock.h"
#include "protocol/text/hex.h"

#define READY_POLL_US 10000
#define ADDRESS_BYTES 24

/* --- The folder --- */

/* A signal handler could not wait for the store to end, and would miss SIGKILL. */
[[noreturn]] static void remove_when_unused(const char *folder, int users)
{
    char byte = 0;
    (void)signal(SIGTERM, SIG_IGN);
    (void)signal(SIGINT, SIG_IGN);
    while (read(users, &byte, 1) < 0 && errno == EINTR)
        continue;
    temporary_remove_tree(folder);
    _exit(0);
}

static bool create_folder(struct scratch *self, const struct cli_common *common)
{
    char *folder = NULL;
    int ends[2] = {-1, -1};
    if (asprintf(&folder, "%s/sluice-restore-XXXXXX", temporary_folder()) < 0)
        cli_must(NULL);
    if (mkdtemp(folder) == NULL || pipe2(ends, O_CLOEXEC) != 0 || (self->remover = child_fork()) < 0) {
        cli_complain(common, "cannot create a temporary folder in %s: %s; set TMPDIR to another one",
                     temporary_folder(), strerror(errno));
        (void)rmdir(folder);
        free(folder);
        return false;
    }
    (void)close(ends[self->remover == 0 ? 1 : 0]);
    if (self->remover == 0)
        remove_when_unused(folder, ends[0]);
    self->folder = folder;
    self->in_use = ends[1];
    return true;
}

char *scratch_path(struct scratch *self, const struct cli_common *common, const char *name)
{
    char *path = NULL;
    if (self->folder == NULL && !create_folder(self, common))
        return NULL;
    return cli_must(asprintf(&path, "%s/%s", self->folder, name) < 0 ? NULL : path);
}

void scratch_remove(struct scratch *self)
{
    if (self->folder == NULL)
        return;
    scratch_stop_store(self);
    (void)close(self->in_use);
    (void)waitpid(self->remover, NULL, 0);
    free(self->folder);
    self->folder = NULL;
}

/* --- The store --- */

/* Returns a socket that keeps a free port from being given out again, but lets the store listen on it. */
static int reserve_port(char out[ADDRESS_BYTES])
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    const int one = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    /* After a failure the port stays 0, which the store refuses. */
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) == 0 &&
        bind(fd, (struct sockaddr *)&address, size) == 0)
        (void)getsockname(fd, (struct sockaddr *)&address, &size);
    (void)snprintf(out, ADDRESS_BYTES, "127.0.0.1:%u", (unsigned)ntohs(address.sin_port));
    return fd;
}

static bool write_token_file(struct scratch *self, const struct cli_common *common)
{
    uint8_t secret[SCRATCH_TOKEN_BYTES];
    char *path = scratch_path(self, common, "tokens.json");
    if (path == NULL)
        return false;
    cli_must(RAND_bytes(secret, sizeof(secret)) == 1 ? secret : NULL);
    hex_write(secret, sizeof(secret), self->token);
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    const bool good =
        fd >= 0 && dprintf(fd, "{\"tokens\": [{\"token\": \"%s\", \"role\": \"admin\", \"subject\": \"restore\"}]}",
                           self->token) > 0;
    if (!good)
        cli_complain(common, "%s cannot be written: %s", path, strerror(errno));
    if (fd >= 0)
        (void)close(fd);
    free(path);
    return good;
}

[[noreturn]] static void run_store(const struct scratch *self, const char *http, const char *grpc, uint64_t at_ns)
{
    const pid_t parent = getppid();
    char lead[24];
    (void)snprintf(lead, sizeof(lead), "%lld", (long long)(at_ns - clock_realtime_ns()));
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent && fcntl(self->in_use, F_SETFD, 0) == 0 &&
        chdir(self->folder) == 0 && setenv("SLUICE_TEMPORARY_STORE_LEAD_NS", lead, 1) == 0)
        (void)execl("/proc/self/exe", "sluice", "up", "--data=store", "--tokens=tokens.json", "--http", http, "--grpc",
                    grpc, "--allow-inprocess=no", "--allow-compiler=no", "--cache-bytes=64M", "--volatile-bytes=1024G",
                    NULL);
    perror("sluice up");
    _exit(CLI_ERROR);
}

/* Its own word counts, not a probe of the port: no other program that listens there may get the images. */
static bool await_store(struct scratch *self, const struct cli_common *common, int output)
{
    struct bytes text = {0};
    bool running = false;
    while (!running && self->pid != 0) {
        (void)usleep(READY_POLL_US);
        if (waitpid(self->pid, NULL, WNOHANG) != 0)
            self->pid = 0;
        text.size = 0;
        child_read_file(output, &text);
        running = self->pid != 0 && strstr(cli_text(&text), "Sluice is running") != NULL;
    }
    if (!running)
        cli_complain(common, "the temporary store in %s has failed to start: %s", self->folder, cli_text(&text));
    bytes_free(&text);
    return running;
}

bool scratch_start_store(struct scratch *self, const struct cli_common *common, uint64_t at_ns)
{
    char http[ADDRESS_BYTES], grpc[ADDRESS_BYTES];
    int output = -1;
    if (!write_token_file(self, common))
        return false;
    const int reserved[] = {reserve_port(http), reserve_port(grpc)};
    const pid_t pid = child_fork_captured(true, &output);
    if (pid == 0)
        run_store(self, http, grpc, at_ns);
    if (pid < 0)
        cli_complain(common, "cannot start a temporary store: %s", strerror(errno));
    self->pid = pid < 0 ? 0 : pid;
    const bool good = pid > 0 && await_store(self, common, output);
    (void)close(reserved[0]);
    (void)close(reserved[1]);
    (void)close(output);
    self->store = (struct cli_common){.command = common->command, .token = self->token, .timeout_ms = CLI_PATIENCE_MS};
    (void)snprintf(self->store.url, sizeof(self->store.url), "http://%s", http);
    return good;
}

void scratch_stop_store(struct scratch *self)
{
    if (self->pid == 0)
        return;
    (void)kill(self->pid, SIGKILL);
    (void)waitpid(self->pid, NULL, 0);
    self->pid = 0;
    char *data = scratch_path(self, &self->store, "store");
    temporary_remove_tree(data);
    free(data);
}
