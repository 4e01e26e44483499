/* The data directory: permissions, file system, free space and the latency of durable writes. The only file that this
 * writes has no name, so a running node never sees it. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <time.h>
#include <unistd.h>

#include "cli/doctor/checks.h"
#include "cli/doctor/process.h"
#include "cli/doctor/values.h"
#include "core/base/clock.h"

#define BLOCK_BYTES   4096
#define WRITES_MAX    31
#define WRITING_NS    (500 * NS_PER_MS)
#define SLOW_WRITE_NS (10 * NS_PER_MS)
#define PATH_BYTES    (PATH_MAX + 32)

struct survey {
    struct findings findings;
    char path[PATH_BYTES];
    uint32_t free_percent_min;
    pid_t node;
    sem_t done;
};

/* A node that was once started as root leaves files that its own user cannot open. */
static void check_owners(struct survey *self, const struct stat *directory)
{
    static const char *const names[] = {"lock", "node.json", "wal", "store"};
    for (size_t i = 0; directory->st_uid != 0 && self->node == 0 && i < sizeof(names) / sizeof(names[0]); i++) {
        char path[PATH_BYTES + 16];
        struct stat entry;
        (void)snprintf(path, sizeof(path), "%s/%s", self->path, names[i]);
        if (stat(path, &entry) != 0 || entry.st_uid == directory->st_uid)
            continue;
        findings_add(&self->findings, FINDING_FAILURE, "data",
                     "%s belongs to user %u, but its directory to user %u, whose node cannot open it", path,
                     entry.st_uid, directory->st_uid);
        findings_advise(&self->findings, "Give all of it to the node's user: `chown -R %u:%u %s`.", directory->st_uid,
                        directory->st_gid, shell_word(self->path).text);
        return;
    }
}

/* Cuts the path down to the directory that exists, in which a node would create the rest. Returns false if the other
 * checks cannot run. */
static bool check_directory(struct survey *self)
{
    struct findings *out = &self->findings;
    char wanted[PATH_BYTES];
    struct stat directory;
    memcpy(wanted, self->path, sizeof(wanted));
    int error = 0;
    while ((error = stat(self->path, &directory) == 0 ? 0 : errno) == ENOENT && strcmp(self->path, ".") != 0) {
        const char *parent = dirname(self->path);
        memmove(self->path, parent, strlen(parent) + 1);
    }
    const bool exists = strcmp(wanted, self->path) == 0;
    if (error == 0 && !S_ISDIR(directory.st_mode))
        error = ENOTDIR;
    if (error == 0 && access(self->path, W_OK | X_OK) != 0)
        error = errno;
    if (error != 0) {
        findings_add(out, FINDING_FAILURE, "data", "user %u cannot %s %s: %s", getuid(), exists ? "write to" : "create",
                     wanted, strerror(error));
        findings_advise(out, "%s",
                        error == EACCES  ? "Run this as the node's user, or give the directory to that user."
                        : error == EROFS ? "Mount it writable. `dmesg` shows if disk errors made it read-only."
                                         : "Name another directory with --data.");
        return false;
    }
    if (!exists) {
        findings_pass(out, "data", "%s does not exist yet, and can be created in %s", wanted, self->path);
        return true;
    }
    check_owners(self, &directory);
    if ((directory.st_mode & S_IWOTH) != 0) {
        findings_add(out, FINDING_WARNING, "data", "every user can write to %s", self->path);
        findings_advise(out, "Run `chmod o-rwx %s`.", shell_word(self->path).text);
    }
    if (self->node != 0)
        findings_pass(out, "data", "%s is in use by a node (pid %ld)", self->path, (long)self->node);
    else
        findings_pass(out, "data", "%s is writable", self->path);
    return true;
}

static const char *file_system_risk(unsigned long type)
{
    switch (type) {
    case TMPFS_MAGIC:
    case RAMFS_MAGIC:
        return "in memory, so persistent pools are lost at a reboot";
    case OVERLAYFS_SUPER_MAGIC:
        return "on an overlay, which is usually deleted with its container";
    case NFS_SUPER_MAGIC:
    case CIFS_SUPER_MAGIC:
    case SMB2_SUPER_MAGIC:
    case V9FS_MAGIC:
    case CEPH_SUPER_MAGIC:
    case FUSE_SUPER_MAGIC:
        return "on a network or FUSE file system, whose locks and durable writes may be slow or unreliable";
    default:
        return NULL;
    }
}

static void check_space(struct survey *self, const struct statfs *disk)
{
    const uint64_t free = disk->f_bavail * (uint64_t)disk->f_frsize, total = disk->f_blocks * (uint64_t)disk->f_frsize;
    const uint64_t floor = total / 100 * self->free_percent_min;
    const bool no_inodes = disk->f_files > 0 && disk->f_ffree == 0;
    if (!no_inodes && !doctor_disk_nearly_full(free, floor, total)) {
        findings_pass(&self->findings, "space", "%s of %s are free", size_text(free).text, size_text(total).text);
        return;
    }
    if (no_inodes)
        findings_add(&self->findings, FINDING_FAILURE, "space", "the file system has no free inodes");
    else
        findings_add(&self->findings, free < floor ? FINDING_FAILURE : FINDING_WARNING, "space",
                     "%s of %s are free; a node refuses writes below %s (--free-percent %u)", size_text(free).text,
                     size_text(total).text, size_text(floor).text, self->free_percent_min);
    findings_advise(&self->findings,
                    "Enlarge the disk, or delete other programs' files. Never delete files in the data "
                    "directory.");
}

static int compare_times(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* Like the write-ahead log, it overwrites a block that is already allocated. Returns an errno. */
static int time_writes(int fd, uint64_t times_ns[WRITES_MAX], size_t *count)
{
    _Alignas(BLOCK_BYTES) static const char block[BLOCK_BYTES] = {1};
    const uint64_t started = clock_monotonic_ns();
    for (size_t i = 0; i <= WRITES_MAX && (i < 2 || clock_monotonic_ns() - started < WRITING_NS); i++) {
        const uint64_t before = clock_monotonic_ns();
        const ssize_t written = pwrite(fd, block, sizeof(block), 0);
        if (written != (ssize_t)sizeof(block))
            return written < 0 ? errno : ENOSPC;
        if (i > 0)
            times_ns[(*count)++] = clock_monotonic_ns() - before;
    }
    qsort(times_ns, *count, sizeof(*times_ns), compare_times);
    return 0;
}

static void check_latency(struct findings *out, int fd)
{
    uint64_t times_ns[WRITES_MAX] = {0};
    size_t count = 0;
    const int error = time_writes(fd, times_ns, &count);
    if (error != 0) {
        findings_add(out, FINDING_FAILURE, "fsync", "a durable write failed: %s", strerror(error));
        findings_advise(out, "Check the free space and the user's disk quota, and `dmesg` for disk errors.");
        return;
    }
    const uint64_t median_ns = times_ns[count / 2];
    findings_add(out, median_ns > SLOW_WRITE_NS ? FINDING_WARNING : FINDING_OK, "fsync",
                 "a durable 4 KiB write takes %.2f ms (median of %zu; slowest %.2f ms)", (double)median_ns / 1e6, count,
                 (double)times_ns[count - 1] / 1e6);
    if (median_ns > SLOW_WRITE_NS)
        findings_advise(out, "Writes to persistent pools wait for this. Use an SSD, or find what else uses the disk "
                             "with `iostat -x 1`.");
}

static void check_writes(struct survey *self)
{
    struct findings *out = &self->findings;
    const int fd = open(self->path, O_TMPFILE | O_EXCL | O_RDWR | O_DSYNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        const bool unsupported = errno == EOPNOTSUPP || errno == EISDIR;
        findings_add(out, unsupported ? FINDING_SKIPPED : FINDING_FAILURE, "fsync",
                     "an unnamed file cannot be created in %s: %s", self->path, strerror(errno));
        findings_advise(out, "%s",
                        unsupported ? "Measure the running store with `sluice bench`."
                                    : "Check the free space, and `dmesg` for disk errors.");
        return;
    }
    const bool direct = fcntl(fd, F_SETFL, O_DIRECT) == 0;
    const bool holes = fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, BLOCK_BYTES) == 0 ||
                       (errno != EOPNOTSUPP && errno != ENOSYS);
    if (!direct || !holes) {
        findings_add(out, FINDING_NOTE, "file-system", "it %s",
                     !holes ? "cannot punch holes, so large values go through RocksDB, which is slower"
                            : "has no O_DIRECT, so the log is written through the page cache");
        findings_advise(out, "For the best write rate, use ext4 or XFS.");
    }
    findings_pass(out, "file-system", "it supports direct writes and can punch holes");
    check_latency(out, fd);
    (void)close(fd);
}

static void *survey(void *arg)
{
    struct survey *self = arg;
    char layout[PATH_BYTES + 16];
    struct statfs disk;
    (void)snprintf(layout, sizeof(layout), "%s/up.ini", self->path);
    if (access(layout, F_OK) == 0) /* the directory of `sluice up` holds those of its nodes */
        memcpy(self->path + strlen(self->path), "/node1", sizeof("/node1"));
    self->node = process_of_node(self->path);
    if (check_directory(self) && statfs(self->path, &disk) == 0) {
        const char *risk = file_system_risk((unsigned long)disk.f_type);
        check_space(self, &disk);
        if (risk != NULL) {
            findings_add(&self->findings, FINDING_WARNING, "file-system", "%s is %s", self->path, risk);
            findings_advise(&self->findings, "Put the data directory on a local disk or a block volume.");
        }
        check_writes(self);
    }
    (void)sem_post(&self->done);
    return NULL;
}

pid_t doctor_check_data(struct findings *out, const char *path, uint32_t free_percent_min, uint32_t timeout_ms)
{
    /* Any call can hang on a dead disk, so a thread makes them. If it hangs, it keeps this memory. */
    static struct survey self;
    pthread_t thread;
    self = (struct survey){.findings = {.scope = out->scope}, .free_percent_min = free_percent_min};
    if (strlen(path) >= PATH_MAX) {
        findings_add(out, FINDING_FAILURE, "data", "the path is longer than the limit of %d bytes", PATH_MAX - 1);
        findings_advise(out, "Name another directory with --data.");
        return 0;
    }
    memcpy(self.path, path, strlen(path) + 1);
    if (sem_init(&self.done, 0, 0) != 0 || pthread_create(&thread, NULL, survey, &self) != 0) {
        findings_add(out, FINDING_FAILURE, "data", "no thread can be started to check %s", path);
        findings_advise(out, "Raise the limit of processes (`ulimit -u`), which a node needs too.");
        return 0;
    }
    (void)pthread_detach(thread);
    const uint64_t deadline_ns = clock_monotonic_ns() + WRITING_NS + timeout_ms * NS_PER_MS;
    while (sem_trywait(&self.done) != 0) {
        if (clock_monotonic_ns() > deadline_ns) {
            findings_add(out, FINDING_FAILURE, "fsync", "the disk of %s did not respond within %g s", path,
                         timeout_ms / 1000.0);
            findings_advise(out, "Look for disk errors with `dmesg`, and for other load with `iostat -x 1`.");
            return 0;
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = 2 * NS_PER_MS}, NULL);
    }
    findings_take(out, &self.findings);
    return self.node;
}
