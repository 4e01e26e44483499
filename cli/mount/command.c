/* sluice mount: its options, the checks before the mount, and the session. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include "cli/common/gap.h"
#include "cli/common/http.h"
#include "cli/mount/draft.h"
#include "cli/mount/file.h"
#include "cli/mount/pages.h"
#include "core/base/system/files.h"
#include "core/base/text.h"

#define TIMEOUT_MS  30000u
#define THREADS_MAX 64

struct options {
    struct cli_common common;
    const char *folder, *spool, *log;
    char *prefix;
    char at[CLI_TIME_BYTES];
    bool read_only, background, allow_other;
};

enum {
    OPTION_PREFIX = 1,
    OPTION_AT,
    OPTION_READ_ONLY,
    OPTION_BACKGROUND,
    OPTION_LOG,
    OPTION_ALLOW_OTHER,
    OPTION_SPOOL
};

static void set_prefix(const struct argp_state *state, struct options *self, const char *given)
{
    const char *text = given + (strncmp(given, "sluice://", 9) == 0 ? 9 : 0);
    text += text[0] == '/';
    const size_t size = strlen(text) - (text[0] != '\0' && text[strlen(text) - 1] == '/');
    const char *why = size > 0 ? text_key_error(text, size) : NULL;
    if (why != NULL)
        argp_error(state, "--prefix: %s", why);
    free(self->prefix);
    self->prefix = cli_must(strndup(text, size));
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct options *self = state->input;
    switch (key) {
    case OPTION_PREFIX:
        set_prefix(state, self, arg);
        return 0;
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        self->read_only = true;
        return 0;
    case OPTION_READ_ONLY:
        self->read_only = true;
        return 0;
    case OPTION_BACKGROUND:
        self->background = true;
        return 0;
    case OPTION_LOG:
        self->log = arg;
        return 0;
    case OPTION_ALLOW_OTHER:
        self->allow_other = true;
        return 0;
    case OPTION_SPOOL:
        self->spool = arg;
        return 0;
    case ARGP_KEY_ARG:
        if (self->folder != NULL)
            argp_error(state, "expected one folder; choose the keys with --prefix");
        self->folder = arg;
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "the folder to mount on is missing");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp_option option_table[] = {
    {"prefix", OPTION_PREFIX, "P", 0, "Mount the folder P instead of all keys", 0},
    {"at", OPTION_AT, "TIME", 0, "Mount the store as it was at TIME, read-only", 0},
    {"read-only", OPTION_READ_ONLY, NULL, 0, "Refuse changes", 0},
    {"background", OPTION_BACKGROUND, NULL, 0, "Return once the mount is ready", 0},
    {"log", OPTION_LOG, "FILE", 0, "Append messages to FILE (default: standard error; with --background, syslog)", 0},
    {"allow-other", OPTION_ALLOW_OTHER, NULL, 0, "Let other users in, with your token", 0},
    {"spool", OPTION_SPOOL, "DIR", 0, "Where uncommitted data waits (default: $TMPDIR or /var/tmp)", 0},
    {0},
};

static const struct argp argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "DIR",
    .doc = "Mounts the store as a file system on DIR. Closing a file commits one version.\v"
           "Examples:\n"
           "  sluice mount store --background\n"
           "  sluice mount yesterday --prefix farm --at -1d\n"
           "  cat store/.sluice/versions/farm/notes.txt/1\n"
           "  fusermount3 -u store\n\n"
           "--timeout is 30 by default. A call fails with EIO if the store has not responded by then.\n" CLI_TIME_DOC
               CLI_EXIT_DOC,
    .children = cli_common_child,
};

/* --- Checks --- */

/* The absolute path; NULL after a complaint. */
static char *check_folder(const struct cli_common *common, const char *what, const char *path, int access_mode)
{
    struct stat about;
    char *real = stat(path, &about) == 0 && access(path, access_mode) == 0 ? realpath(path, NULL) : NULL;
    if (real != NULL && S_ISDIR(about.st_mode))
        return real;
    const int error = real != NULL ? ENOTDIR : errno;
    cli_complain(common, "%s %s: %s%s", what, path, strerror(error),
                 error == ENOTCONN ? "; an earlier mount has died, so run fusermount3 -u on it first" : "");
    free(real);
    return NULL;
}

static bool is_inside(const char *path, const char *folder)
{
    const size_t size = strlen(folder);
    return path != NULL && strncmp(path, folder, size) == 0 && (path[size] == '\0' || path[size] == '/' || size == 1);
}

/* Each connection reads the file again, and a mount in the background has left the working directory by then. */
static void anchor_certificates(void)
{
    const char *path = getenv("SLUICE_CA");
    char *here = path != NULL && path[0] != '\0' && path[0] != '/' ? getcwd(NULL, 0) : NULL;
    char *absolute = here != NULL ? path_join(here, path) : NULL; /* links stay, because a renewal may change them */
    if (absolute != NULL && setenv("SLUICE_CA", absolute, 1) != 0)
        cli_must(NULL);
    free(absolute);
    free(here);
}

/* Lists one key of the mounted tree at the time `at_text`, which may be NULL. Returns an exit code. */
static int probe(const struct options *self, const char *at_text, uint64_t *at_ns)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    char *prefix = path_join(self->prefix, "");
    cli_must_status(bytes_printf(&path, "/v1/objects?limit=1&gaps=true"));
    cli_query(&path, "prefix", prefix);
    cli_query(&path, "at", at_text);
    int code = http_call(&self->common, &(struct http_request){.method = "GET", .path = cli_text(&path)}, &answer);
    if (answer.status == 403 && prefix[0] == '\0')
        cli_complain(&self->common, "if the token is limited to a prefix, give that with --prefix");
    if (answer.status == 410)
        cli_complain(&self->common,
                     "the mounted folder's pool no longer has the time of --at; --prefix can choose another");
    json_t *json = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    for (size_t i = 0; i < json_array_size(json_object_get(json, "gaps")); i++)
        cli_gap_complain(&self->common, json_array_get(json_object_get(json, "gaps"), i));
    const char *at = json_string_value(json_object_get(json, "at_ns"));
    code = code == CLI_OK && at == NULL ? CLI_ERROR : code;
    *at_ns = at != NULL ? strtoull(at, NULL, 10) : 0;
    json_decref(json);
    http_answer_free(&answer);
    bytes_free(&path);
    free(prefix);
    return code;
}

static int check_time(const struct options *self, uint64_t now_ns, struct entry *root)
{
    if (strtoull(self->at, NULL, 10) > now_ns + PAST_AHEAD_NS_MAX) { /* the store would wait for that time */
        cli_complain(&self->common, "--at: this time is in the future");
        return CLI_USAGE;
    }
    const int code = probe(self, self->at, &root->at_ns);
    root->view = VIEW_CUT;
    root->at_ns += root->at_ns == 0;
    return code;
}

/* Fails at once on a wrong address, token or time, and sets the time of the cut. Returns an exit code. */
static int check_store(const struct options *self, struct entry *root)
{
    uint64_t now_ns;
    const int code = probe(self, NULL, &now_ns);
    return code == CLI_OK && self->at[0] != '\0' ? check_time(self, now_ns, root) : code;
}

/* --- The session --- */

static void on_init(void *unused, struct fuse_conn_info *connection)
{
    (void)unused;
    /* Each listing carries attributes, the page cache of an inode stays valid, and the kernel clears setuid bits. */
    connection->want &= ~(unsigned)(FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_AUTO_INVAL_DATA | FUSE_CAP_HANDLE_KILLPRIV);
    connection->want |= connection->capable & FUSE_CAP_CACHE_SYMLINKS;
}

static volatile sig_atomic_t signaled;

static void on_signal(int number)
{
    (void)number;
    signaled = 1;
    fs.remote.stopping = true;
    if (pages_allow_exit())
        fuse_session_exit(fs.session);
}

static bool open_session(const struct options *self, const char *folder)
{
    struct fuse_lowlevel_ops operations = {.init = on_init};
    struct fuse_args arguments = {0};
    struct bytes name = {0};
    char *list = NULL;
    lookup_operations(&operations);
    listing_operations(&operations);
    names_operations(&operations);
    rename_operations(&operations);
    file_operations(&operations);
    attribute_operations(&operations);
    statfs_operations(&operations);
    cli_must_status(bytes_printf(&name, "fsname=sluice://%s", fs.root->entry.key));
    if (fuse_opt_add_opt_escaped(&list, cli_text(&name)) != 0 ||
        fuse_opt_add_opt(&list, "subtype=sluice,default_permissions,noatime") != 0 ||
        fuse_opt_add_opt(&list, self->read_only ? "ro" : "rw") != 0 ||
        (self->allow_other && fuse_opt_add_opt(&list, "allow_other") != 0) ||
        fuse_opt_add_arg(&arguments, "sluice") != 0 || fuse_opt_add_arg(&arguments, "-o") != 0 ||
        fuse_opt_add_arg(&arguments, list) != 0)
        cli_must(NULL);
    fs.session = fuse_session_new(&arguments, &operations, sizeof(operations), NULL);
    fuse_opt_free_args(&arguments);
    bytes_free(&name);
    free(list);
    if (fs.session != NULL && fuse_session_mount(fs.session, folder) == 0)
        return true;
    cli_complain(&self->common, "%s cannot be mounted; this needs /dev/fuse, and root or the package fuse3", folder);
    return false;
}

/* Returns an exit code. */
static int serve(const struct cli_common *common)
{
    const struct sigaction action = {.sa_handler = on_signal};
    pthread_t watcher, renewer;
    sigset_t all, former;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &former); /* only the thread that runs the loop can end it */
    if (!pages_start()) {
        cli_complain(common, "no thread could be started");
        fuse_session_unmount(fs.session);
        return CLI_ERROR;
    }
    const bool watches = fs.root->entry.view == VIEW_LIVE && pthread_create(&watcher, NULL, watch_run, NULL) == 0;
    const bool renews = pthread_create(&renewer, NULL, reservations_run, NULL) == 0;
    cache_start();
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    sigdelset(&former, SIGINT);
    sigdelset(&former, SIGTERM);
    sigdelset(&former, SIGHUP);
    pthread_sigmask(SIG_SETMASK, &former, NULL);

    struct fuse_loop_config *config = cli_must(fuse_loop_cfg_create());
    fuse_loop_cfg_set_max_threads(config, THREADS_MAX);
    int result = fuse_session_loop_mt(fs.session, config);
    fuse_loop_cfg_destroy(config);
    if (result < 0)
        cli_complain(common, "the connection to the kernel failed: %s", strerror(-result));
    fs.remote.stopping = true;
    pages_stop();
    cache_stop();
    if (watches)
        pthread_join(watcher, NULL);
    fuse_session_unmount(fs.session);

    /* After a signal only reservations remain to be released, which is not worth a whole timeout. */
    fs.remote.stopping = false;
    fs.remote.down = signaled;
    pthread_mutex_lock(&fs.lock);
    const bool complete = files_finish(!signaled && result == 0);
    pthread_mutex_unlock(&fs.lock);
    fs.remote.stopping = true;
    reservations_stop();
    if (renews)
        pthread_join(renewer, NULL);
    return result >= 0 && complete ? CLI_OK : CLI_ERROR;
}

/* The parent exits once the child has mounted or failed. Returns the pipe on which the child says so. */
static int fork_child(const struct cli_common *common)
{
    int ends[2], status = 0;
    char ready;
    pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child < 0) {
        cli_complain(common, "no process could be started: %s", strerror(errno));
        exit(CLI_ERROR);
    }
    (void)close(ends[child == 0 ? 0 : 1]);
    if (child == 0)
        return ends[1];
    if (read(ends[0], &ready, 1) == 1)
        _exit(CLI_OK);
    _exit(waitpid(child, &status, 0) == child && WIFEXITED(status) ? WEXITSTATUS(status) : CLI_ERROR);
}

static ssize_t write_syslog(void *unused, const char *text, size_t size)
{
    (void)unused;
    syslog(LOG_ERR, "%.*s", (int)size, text);
    return (ssize_t)size;
}

/* A caller that reads the output to its end must not wait for the unmount. */
static void detach(int ready, bool has_log)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    (void)setsid();
    (void)!chdir("/");
    for (int fd = 0; null >= 0 && fd < (has_log ? 2 : 3); fd++)
        (void)dup2(null, fd);
    if (null >= 0)
        (void)close(null);
    if (!has_log) {
        stderr = cli_must(fopencookie(NULL, "w", (cookie_io_functions_t){.write = write_syslog}));
        setlinebuf(stderr);
    }
    (void)!write(ready, "", 1);
    (void)close(ready);
}

static int mount_and_serve(const struct options *self, const char *folder, int ready)
{
    struct entry root = {.name = cli_must(strdup("")), .key = cli_must(strdup(self->prefix)), .kind = S_IFDIR};
    int code = check_store(self, &root);
    fs.root = inode_create(NULL, &root, moment_now());
    int log =
        code == CLI_OK && self->log != NULL ? open(self->log, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (code == CLI_OK && self->log != NULL && log < 0) {
        cli_complain(&self->common, "%s cannot be written: %s", self->log, strerror(errno));
        code = CLI_ERROR;
    }
    if (code != CLI_OK)
        return code;
    files_raise_limit(); /* each changed file has a spool */
    /* A signal between the mount and the loop would leave a dead mount point. */
    sigset_t ending;
    sigemptyset(&ending);
    sigaddset(&ending, SIGINT);
    sigaddset(&ending, SIGTERM);
    sigaddset(&ending, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &ending, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    if (!open_session(self, folder))
        return CLI_ERROR;
    if (log >= 0)
        (void)dup2(log, STDERR_FILENO);
    if (ready >= 0)
        detach(ready, log >= 0);
    else if (isatty(STDERR_FILENO))
        cli_complain(&self->common, "%s is mounted; Ctrl-C unmounts it", folder);
    return serve(&self->common);
}

int cli_mount(int argc, char **argv)
{
    static struct options self = {.common.timeout_ms = TIMEOUT_MS}; /* threads may outlive this function */
    const char *temporary = getenv("TMPDIR");
    self.prefix = cli_must(strdup(""));
    self.spool = temporary != NULL && temporary[0] != '\0' ? temporary : "/var/tmp";
    cli_parse(&argp, argc, argv, &self);
    fs.remote.common = &self.common;
    fs.uid = getuid();
    fs.gid = getgid();
    anchor_certificates();
    char *folder = check_folder(&self.common, "the mount point", self.folder, F_OK);
    fs.spool = self.read_only ? "" : check_folder(&self.common, "the spool folder", self.spool, W_OK);
    int code = folder != NULL && fs.spool != NULL ? CLI_OK : CLI_ERROR;
    if (code == CLI_OK && is_inside(fs.spool, folder)) {
        cli_complain(&self.common, "the mount would hide its spool folder %s; give another with --spool", fs.spool);
        code = CLI_USAGE;
    }
    if (code == CLI_OK && is_inside(getenv("SLUICE_CA"), folder)) {
        cli_complain(&self.common, "the mount would hide %s, which SLUICE_CA names", getenv("SLUICE_CA"));
        code = CLI_USAGE;
    }
    if (code == CLI_OK)
        code = mount_and_serve(&self, folder, self.background ? fork_child(&self.common) : -1);
    free(folder);
    return code;
}
