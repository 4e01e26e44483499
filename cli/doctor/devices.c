/* Initializes each device of the node inside a sandbox, with the node's user and groups. */
#include <errno.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/doctor/checks.h"
#include "cli/doctor/process.h"
#include "cli/doctor/values.h"
#include "node/preflight.h"

/* A child process fills it in, because a change of user cannot be undone. */
struct probe {
    bool finished, works, works_outside;
    char error[512];
    char denied_file[128]; /* a device file that only the members of `group` can open, or "" */
    gid_t group;
    uid_t user;
};

/* Without a running node, the owner of the data directory stands for its user. */
static bool become_node_user(const struct node_options *options, pid_t node)
{
    struct stat data;
    if (geteuid() != 0)
        return true;
    if (node != 0)
        return process_take_user(node);
    if (stat(options->data_path, &data) != 0 || data.st_uid == 0)
        return true;
    const struct passwd *user = getpwuid(data.st_uid);
    const gid_t group = user != NULL ? user->pw_gid : data.st_gid;
    return (user != NULL ? initgroups(user->pw_name, group) : setgroups(0, NULL)) == 0 && setgid(group) == 0 &&
           setuid(data.st_uid) == 0;
}

static void find_denied_file(struct probe *self, const char *device)
{
    glob_t found = {0};
    (void)glob(preflight_device_files(device), GLOB_BRACE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && self->denied_file[0] == '\0'; i++) {
        struct stat file;
        if (stat(found.gl_pathv[i], &file) == 0 && S_ISCHR(file.st_mode) && (file.st_mode & S_IWGRP) != 0 &&
            file.st_gid != 0 && access(found.gl_pathv[i], R_OK | W_OK) != 0) {
            (void)snprintf(self->denied_file, sizeof(self->denied_file), "%s", found.gl_pathv[i]);
            self->group = file.st_gid;
        }
    }
    globfree(&found);
}

static _Noreturn void probe_run(struct probe *self, const struct node_options *options, pid_t node, const char *device)
{
    char ignored[sizeof(self->error)];
    if (!become_node_user(options, node))
        _exit(1);
    self->user = geteuid();
    self->works = preflight_check_device(options, device, true, self->error, sizeof(self->error));
    self->works_outside = self->works || preflight_check_device(options, device, false, ignored, sizeof(ignored));
    find_denied_file(self, device);
    self->finished = true;
    _exit(0);
}

static void advise(struct findings *out, const struct probe *probe)
{
    const struct passwd *user = getpwuid(probe->user);
    const struct group *group = getgrgid(probe->group);
    if (probe->works_outside)
        findings_advise(out,
                        "It works outside a sandbox. Run the doctor again, in case the driver has only now created "
                        "its device files, and check that the driver is installed below /usr. Otherwise use "
                        "--isolation inprocess.");
    else if (probe->denied_file[0] == '\0')
        findings_advise(out, "It fails outside a sandbox too. Install the driver, pass the device to the container, or "
                             "correct --device.");
    else if (user != NULL && group != NULL)
        findings_advise(out, "The node's user cannot open %s. Run `usermod -aG %s %s`, and restart the node.",
                        probe->denied_file, group->gr_name, user->pw_name);
    else
        findings_advise(out, "The node's user cannot open %s. Start the node with the supplementary group %u.",
                        probe->denied_file, probe->group);
}

static void check_device(struct findings *out, const struct node_options *options, pid_t node, const char *device)
{
    struct probe *probe = mmap(NULL, sizeof(*probe), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    const pid_t child = probe == MAP_FAILED ? -1 : fork();
    if (child == 0)
        probe_run(probe, options, node, device);
    while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR)
        continue;
    if (child < 0 || !probe->finished) {
        findings_add(out, FINDING_SKIPPED, "devices", "no process of the node's user could be started for %s", device);
        findings_advise(out, "Run the doctor as the node's user.");
    } else if (probe->works) {
        findings_add(out, FINDING_OK, "devices", "%s initializes in a sandbox of user %u", device, probe->user);
    } else {
        findings_add(out, FINDING_FAILURE, "devices", "%s does not initialize in a sandbox: %s", device, probe->error);
        advise(out, probe);
    }
    if (probe != MAP_FAILED)
        (void)munmap(probe, sizeof(*probe));
}

void doctor_check_devices(struct findings *out, const struct node_options *options, pid_t node)
{
    if (options->devices.count > 0 && preflight_sandbox_warning() != NULL) {
        findings_add(out, FINDING_FAILURE, "devices", "sandboxed lambdas cannot use devices without Landlock");
        findings_advise(out, "Use a kernel with Landlock, or upload those lambdas with --isolation inprocess.");
        return;
    }
    for (size_t i = 0; i < options->devices.count; i++)
        check_device(out, options, node, options->devices.items[i].name);
}
