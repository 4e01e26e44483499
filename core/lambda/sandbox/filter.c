/* The system calls that a child process can make. All others fail, with EPERM unless a list here says otherwise.
 *
 * A lent value must be read-only, and out of reach once it is closed and unmapped (core/base/memory/shared_files.c). So
 * no lambda gets chmod, which would let it open the value again for writing, nor anything that keeps a file or its
 * pages without an open description: O_PATH, O_DIRECT, splice, sendfile, MSG_ZEROCOPY and asynchronous I/O. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/lambda/sandbox/sandbox__.h"

#define NAMESPACES                                                                                                     \
    (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID | CLONE_NEWNET)
#define SOCKET_TYPE 0xfu /* the type without its flags */
#define PRETEND     SCMP_ACT_ERRNO(0)

static const char ordinary_calls[] =
    /* memory */
    "brk madvise mincore mmap mprotect mremap msync munmap membarrier "
    /* threads */
    "arch_prctl exit exit_group futex futex_waitv get_robust_list set_robust_list set_tid_address rseq getcpu "
    "getpriority sched_getaffinity sched_getparam sched_getscheduler sched_get_priority_max sched_get_priority_min "
    "sched_yield wait4 waitid "
    /* identity */
    "getuid geteuid getresuid getgid getegid getresgid getgroups getpid getppid getpgrp gettid getrandom getrlimit "
    "getrusage sysinfo times uname "
    /* time */
    "clock_getres clock_gettime clock_nanosleep gettimeofday nanosleep time alarm getitimer setitimer timerfd_create "
    "timerfd_gettime timerfd_settime "
    /* its own signals */
    "rt_sigaction rt_sigpending rt_sigprocmask rt_sigreturn rt_sigsuspend rt_sigtimedwait sigaltstack pause "
    "restart_syscall "
    /* open descriptors */
    "close close_range dup dup2 dup3 read readv pread64 preadv preadv2 write writev pwrite64 pwritev pwritev2 lseek "
    "fadvise64 fstat fstatfs getdents64 pipe pipe2 eventfd eventfd2 poll ppoll select pselect6 epoll_create "
    "epoll_create1 epoll_ctl epoll_wait epoll_pwait epoll_pwait2 recvfrom recvmsg recvmmsg shutdown getsockname "
    "getpeername getsockopt setsockopt "
    /* metadata */
    "access faccessat faccessat2 stat lstat newfstatat statx statfs readlink readlinkat getcwd chdir fchdir";
/* truncate is missing, because Landlock covers it only from version 3 on. */
static const char writing_calls[] = "creat unlink unlinkat rmdir rename renameat renameat2 link linkat symlink "
                                    "symlinkat ftruncate fsync fdatasync flock";
/* Libraries fall back to another call if these seem to be missing. The filter cannot read the arguments of some. */
static const char missing_calls[] = "clone3 openat2 sendfile splice copy_file_range io_uring_setup pidfd_open";
static const char unsupported_calls[] = "fallocate getxattr lgetxattr fgetxattr listxattr llistxattr flistxattr";

struct filter {
    scmp_filter_ctx context;
    bool failed;
};

/* Applies to the calls in `names` that this architecture has, if all conditions hold. */
static void add(struct filter *self, uint32_t action, const char *names, unsigned count,
                const struct scmp_arg_cmp *conditions)
{
    while (*names != '\0') {
        char name[32];
        size_t size = strcspn(names, " ");
        (void)snprintf(name, sizeof(name), "%.*s", (int)size, names);
        names += size + (names[size] != '\0');
        int number = seccomp_syscall_resolve_name(name);
        if (number >= 0 && seccomp_rule_add_array(self->context, action, number, count, conditions) != 0)
            self->failed = true;
    }
}

static struct scmp_arg_cmp masked(unsigned argument, uint32_t mask, uint32_t value)
{
    return (struct scmp_arg_cmp){argument, SCMP_CMP_MASKED_EQ, mask, value};
}

/* Of an int: the kernel ignores the upper half of its register. */
static struct scmp_arg_cmp equal(unsigned argument, uint32_t value)
{
    return masked(argument, UINT32_MAX, value);
}

static void allow(struct filter *self, const char *names)
{
    add(self, SCMP_ACT_ALLOW, names, 0, NULL);
}

static void allow_if(struct filter *self, const char *names, struct scmp_arg_cmp condition)
{
    add(self, SCMP_ACT_ALLOW, names, 1, &condition);
}

static void allow_open(struct filter *self, uint32_t access, uint32_t refused)
{
    const uint32_t mask = O_ACCMODE | O_PATH | O_DIRECT | refused;
    allow_if(self, "open", masked(1, mask, access));
    allow_if(self, "openat", masked(2, mask, access));
}

static void add_files(struct filter *self, const struct sandbox__calls *allowed)
{
    /* Before version 3, Landlock takes O_RDONLY | O_TRUNC for a read. */
    allow_open(self, O_RDONLY, allowed->writes ? O_TRUNC : O_TRUNC | O_CREAT);
    if (!allowed->writes)
        return;
    allow_open(self, O_WRONLY, 0);
    allow_open(self, O_RDWR, 0);
    allow(self, writing_calls);
    /* The node must be able to measure and remove every folder. */
    allow_if(self, "mkdir", masked(1, S_IRWXU, S_IRWXU));
    allow_if(self, "mkdirat", masked(2, S_IRWXU, S_IRWXU));
    allow_if(self, "umask", masked(0, S_IRWXU, 0));
    /* Landlock does not cover modes and timestamps, but code that copies a file fails if it cannot set them. Setting
     * the current time does fail, because `touch` takes success to mean that the file exists. */
    add(self, allowed->chmod ? SCMP_ACT_ALLOW : PRETEND, "chmod fchmod fchmodat", 0, NULL);
    add(self, PRETEND, "utimensat", 1, &(struct scmp_arg_cmp){2, SCMP_CMP_NE, 0, 0});
}

static void add_descriptors(struct filter *self, const struct sandbox__calls *allowed)
{
    /* F_SETOWN and leases could signal other processes. */
    static const uint32_t commands[] = {F_DUPFD, F_DUPFD_CLOEXEC, F_GETFD,     F_SETFD,     F_GETFL,      F_GETLK,
                                        F_SETLK, F_SETLKW,        F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_GET_SEALS};
    static const uint32_t requests[] = {FIONBIO, FIONREAD, FIOCLEX, FIONCLEX}, terminal[] = {TCGETS, TIOCGWINSZ};
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++)
        allow_if(self, "fcntl", equal(1, commands[i]));
    add(self, SCMP_ACT_ALLOW, "fcntl", 2, (struct scmp_arg_cmp[]){equal(1, F_SETFL), masked(2, O_DIRECT, 0)});
    if (allowed->devices) {
        allow(self, "ioctl");
        return;
    }
    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++)
        allow_if(self, "ioctl", equal(1, requests[i]));
    for (size_t i = 0; i < sizeof(terminal) / sizeof(terminal[0]); i++)
        add(self, SCMP_ACT_ERRNO(ENOTTY), "ioctl", 1, (struct scmp_arg_cmp[]){equal(1, terminal[i])});
}

static void allow_socket(struct filter *self, const char *name, uint32_t family, uint32_t type, uint32_t protocol)
{
    add(self, SCMP_ACT_ALLOW, name, 3,
        (struct scmp_arg_cmp[]){equal(0, family), masked(1, SOCKET_TYPE, type), equal(2, protocol)});
}

/* No socket can reach a Unix socket outside, such as the node's. A pair of datagram sockets could. */
static void add_sockets(struct filter *self, const struct sandbox__calls *allowed)
{
    static const uint32_t families[] = {AF_INET, AF_INET6};
    allow_socket(self, "socketpair", AF_UNIX, SOCK_STREAM, 0);
    allow_socket(self, "socketpair", AF_UNIX, SOCK_SEQPACKET, 0);
    allow_if(self, "sendmsg", masked(2, MSG_ZEROCOPY, 0));
    allow_if(self, "sendto sendmmsg", masked(3, MSG_ZEROCOPY, 0));
    if (!allowed->network)
        return;
    allow(self, "connect");
    for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++) {
        allow_socket(self, "socket", families[i], SOCK_STREAM, 0);
        allow_socket(self, "socket", families[i], SOCK_STREAM, IPPROTO_TCP);
        allow_socket(self, "socket", families[i], SOCK_DGRAM, 0);
        allow_socket(self, "socket", families[i], SOCK_DGRAM, IPPROTO_UDP);
    }
}

/* The driver looks for the socket of NVIDIA's multi-process service, and listens on an abstract one of its own. Neither
 * gets a connection: accept stays refused. */
static void add_cuda(struct filter *self, const struct sandbox__calls *allowed)
{
    const struct scmp_arg_cmp local[] = {equal(0, AF_UNIX), masked(1, SOCKET_TYPE, SOCK_SEQPACKET)};
    add(self, allowed->cuda ? SCMP_ACT_ALLOW : SCMP_ACT_ERRNO(ENOSYS), "memfd_create", 0, NULL);
    if (allowed->cuda && !allowed->network) {
        add(self, SCMP_ACT_ALLOW, "socket", 2, local);
        add(self, SCMP_ACT_ERRNO(ENOENT), "connect", 0, NULL);
        allow(self, "bind listen");
    } else if (allowed->cuda && sandbox__driver_socket_emulate()) {
        add(self, SCMP_ACT_TRAP, "socket", 2, local);
        add(self, PRETEND, "bind listen", 0, NULL);
    }
}

/* Every descendant stays in the process group that the node stops and kills. Libraries ask for a new group to shield a
 * child from the terminal's signals, and a sandbox has no terminal. */
static void add_processes(struct filter *self, const struct sandbox__calls *allowed)
{
    allow_if(self, "prctl", equal(0, PR_SET_NAME));
    allow_if(self, "prctl", equal(0, PR_GET_NAME));
    allow_if(self, "prlimit64", equal(0, 0));
    if (allowed->subprocesses) {
        allow(self, "fork vfork execve execveat");
        add(self, PRETEND, "setpgid setsid", 0, NULL);
        allow_if(self, "clone", masked(0, NAMESPACES | CLONE_PARENT, 0));
    } else {
        allow_if(self, "clone", masked(0, NAMESPACES | CLONE_THREAD, CLONE_THREAD));
    }
    if (allowed->signals)
        allow(self, "kill tgkill");
    else
        allow_if(self, "kill tgkill", equal(0, (uint32_t)getpid()));
}

bool sandbox__calls_enforce(const struct sandbox__calls *allowed)
{
    struct filter self = {.context = seccomp_init(SCMP_ACT_ERRNO(EPERM))};
    if (self.context == NULL)
        return false;
    self.failed = seccomp_attr_set(self.context, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS)) != 0;
    allow(&self, ordinary_calls);
    add(&self, SCMP_ACT_ERRNO(ENOSYS), missing_calls, 0, NULL);
    add(&self, SCMP_ACT_ERRNO(EOPNOTSUPP), unsupported_calls, 0, NULL);
    add_files(&self, allowed);
    add_descriptors(&self, allowed);
    add_sockets(&self, allowed);
    add_cuda(&self, allowed);
    add_processes(&self, allowed);
    bool enforced = !self.failed && seccomp_load(self.context) == 0;
    seccomp_release(self.context);
    return enforced;
}
