/* What a node needs from the kernel, and the limits of its process. */
#include <errno.h>
#include <limits.h>
#include <sys/mman.h>
#include <sys/timex.h>
#include <unistd.h>

#include "cli/doctor/checks.h"
#include "cli/doctor/process.h"
#include "cli/doctor/values.h"
#include "node/preflight.h"

#define OPEN_FILES_MIN        8192
#define THROTTLED_PERCENT_MAX 5
#define HUGE_PAGES            "/sys/kernel/mm/transparent_hugepage/enabled"

static const char *whose(pid_t node)
{
    return node != 0 ? "the running node" : "a node that is started from here";
}

/* The servers raise their soft limit to the hard one. */
static void check_open_files(struct findings *out, pid_t node)
{
    const uint64_t limit = process_file_limit(node);
    if (limit == UINT64_MAX) {
        findings_add(out, FINDING_SKIPPED, "open-files", "/proc does not show the limit of %s", whose(node));
        findings_advise(out, "Check that `ulimit -Hn` is at least %d for the node.", OPEN_FILES_MIN);
        return;
    }
    findings_add(out, limit < OPEN_FILES_MIN ? FINDING_WARNING : FINDING_OK, "open-files", "%s may open %llu files%s",
                 whose(node), (unsigned long long)limit,
                 limit < OPEN_FILES_MIN ? ", which limits its connections, open tables and shared values" : "");
    if (limit < OPEN_FILES_MIN)
        findings_advise(out, "Raise the hard limit and restart the node: LimitNOFILE=65536 in a systemd unit, or "
                             "`docker run --ulimit nofile=65536`.");
}

static void check_memory(struct findings *out, const struct node_options *options, pid_t node)
{
    const uint64_t physical = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    const uint64_t limit = process_memory_limit(node), needed = preflight_memory_bytes(options);
    const uint64_t available = limit < physical ? limit : physical;
    findings_add(out, needed > available ? FINDING_WARNING : FINDING_OK, "memory",
                 "%s %s; a node with --cache-bytes %s and --volatile-bytes %s can use %s",
                 limit < physical ? "the cgroup allows" : "the host has", size_text(available).text,
                 size_text(options->cache_bytes).text, size_text(options->volatile_bytes).text, size_text(needed).text);
    if (needed > available)
        findings_advise(out, "Lower those options or add memory, or the kernel can kill the node under load. If the "
                             "node has other values, give its --config here.");

    char mode[64] = "";
    FILE *file = fopen(HUGE_PAGES, "re");
    if (file != NULL && fgets(mode, sizeof(mode), file) != NULL && strstr(mode, "[never]") != NULL) {
        findings_add(out, FINDING_NOTE, "memory",
                     "transparent huge pages are off, so growing pools take more CPU time");
        findings_advise(out, "Run `echo madvise >" HUGE_PAGES "`.");
    }
    if (file != NULL)
        (void)fclose(file);
}

static void check_cpu(struct findings *out, pid_t node)
{
    const unsigned percent = process_throttled_percent(node);
    if (percent > THROTTLED_PERCENT_MAX) {
        findings_add(
            out, FINDING_WARNING, "cpu",
            "a CPU quota has paused the cgroup in %u%% of its periods; pauses delay requests and cause elections",
            percent);
        findings_advise(out,
                        "Raise or remove the quota: CPUQuota in systemd, --cpus in Docker, or the pod's CPU limit.");
    }
    findings_pass(out, "cpu", "%s throttles the cgroup", percent == 0 ? "no CPU quota" : "a CPU quota rarely");
}

static void check_time_service(struct findings *out)
{
    struct timex state = {0}; /* without modes, the call only reads */
    if (ntp_adjtime(&state) < 0) {
        findings_add(out, FINDING_SKIPPED, "time-sync", "the kernel does not report its state: %s", strerror(errno));
        findings_advise(out, "Run `timedatectl` on the host.");
    } else if ((state.status & STA_UNSYNC) != 0) {
        findings_add(out, FINDING_WARNING, "time-sync",
                     "no time service keeps this clock synchronized, and the nodes must agree within 500 ms");
        findings_advise(out, "Run `timedatectl set-ntp true`, or install chrony with rtcsync.");
    }
    findings_pass(out, "time-sync", "the clock is synchronized, within %ld ms", state.maxerror / 1000 + 1);
}

/* Sluice does not use /dev/shm. */
static void check_shared_memory(struct findings *out)
{
    const int fd = memfd_create("doctor", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0) {
        findings_add(out, FINDING_FAILURE, "shared-memory",
                     "memfd_create fails (%s), so shm: addresses and sandboxed lambdas do not work", strerror(errno));
        findings_advise(out, "Allow memfd_create in the seccomp profile of the container or service.");
        return;
    }
    (void)close(fd);
    findings_pass(out, "shared-memory", "memory files work");
}

static void check_sandbox(struct findings *out, const struct node_options *options)
{
    const char *warning = preflight_sandbox_warning();
    if (!preflight_has_seccomp()) {
        findings_add(out, FINDING_FAILURE, "sandbox",
                     "the kernel has no seccomp filters, which the lambda sandbox needs");
        findings_advise(out, "Use a kernel with CONFIG_SECCOMP_FILTER.");
    } else if (warning != NULL) {
        findings_add(out, FINDING_WARNING, "sandbox", "%s", warning);
        findings_advise(out, "Use Linux 5.13 or later with landlock in /sys/kernel/security/lsm, and allow its system "
                             "calls in the container. Until then, run only lambdas that you trust.");
    }
    if (options->lambda_scratch_path != NULL && access(options->lambda_scratch_path, W_OK | X_OK) != 0) {
        findings_add(out, FINDING_FAILURE, "sandbox", "scratch folders cannot be created in %s: %s",
                     options->lambda_scratch_path, strerror(errno));
        findings_advise(out, "Create the directory for the node's user, or change --lambda-scratch-dir.");
    }
    findings_pass(out, "sandbox", "the kernel has seccomp filters and Landlock");
}

static void check_rdma(struct findings *out, const struct node_options *options, pid_t node)
{
    char why[512];
    const bool wanted = preflight_uses_verbs(options);
    if (wanted && node != 0) { /* it has passed this check at its start, under its own limits */
        findings_pass(out, "rdma", "the node has started with verbs addresses");
    } else if (preflight_check_verbs(options, why, sizeof(why))) {
        findings_pass(out, "rdma", "there is an RDMA device, and enough memory may be locked");
    } else if (wanted) {
        findings_add(out, FINDING_FAILURE, "rdma", "%s", why);
        findings_advise(out, "Correct that, or use tcp: addresses. `fabric-perf` tests a link.");
    } else {
        findings_pass(out, "rdma", "not needed, because the node has no verbs address");
    }
}

static bool is_in_path(const char *program)
{
    const char *at = getenv("PATH");
    while (at != NULL && *at != '\0') {
        char path[PATH_MAX];
        const size_t length = strcspn(at, ":");
        (void)snprintf(path, sizeof(path), "%.*s/%s", (int)length, at, program);
        if (access(path, X_OK) == 0)
            return true;
        at += length + (at[length] == ':');
    }
    return false;
}

static void check_fuse(struct findings *out)
{
    if (access("/dev/fuse", R_OK | W_OK) != 0) {
        findings_add(out, FINDING_NOTE, "fuse", "`sluice mount` cannot open /dev/fuse: %s", strerror(errno));
        findings_advise(out, "To mount the store, run `modprobe fuse`, or pass /dev/fuse to the container.");
    } else if (geteuid() != 0 && !is_in_path("fusermount3")) {
        findings_add(out, FINDING_NOTE, "fuse", "`sluice mount` needs fusermount3");
        findings_advise(out, "To mount the store, run `apt install fuse3`.");
    }
    findings_pass(out, "fuse", "/dev/fuse is available for `sluice mount`");
}

void doctor_check_host(struct findings *out, const struct node_options *options, pid_t node)
{
    check_open_files(out, node);
    check_memory(out, options, node);
    check_cpu(out, node);
    check_time_service(out);
    check_shared_memory(out);
    check_sandbox(out, options);
    doctor_check_devices(out, options, node);
    check_rdma(out, options, node);
    check_fuse(out);
}
