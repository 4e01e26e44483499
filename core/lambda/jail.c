#include "core/lambda/jail__.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/audit.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/landlock.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define OPEN_FILES_MAX     256
#define THREADS_MAX        256
#define THREADS_SHARED_MAX 4096        /* where other processes, the node among them, count as well */
#define OWN_USERS          2000000000u /* and the process id: a user that nobody else is */

/* --- Limits ---------------------------------------------------------------------------------------------------------
 */

static void limit(__rlimit_resource_t what, rlim_t soft, rlim_t hard)
{
    const struct rlimit value = {.rlim_cur = soft, .rlim_max = hard};
    if (setrlimit(what, &value) != 0)
        _exit(2);
}

void jail_limit(uint64_t memory, rlim_t file_bytes, rlim_t cpu_seconds)
{
    if (cpu_seconds > 0)
        limit(RLIMIT_CPU, cpu_seconds, cpu_seconds + 1);
    limit(RLIMIT_CORE, 0, 0);
    limit(RLIMIT_NOFILE, OPEN_FILES_MAX, OPEN_FILES_MAX);
    limit(RLIMIT_FSIZE, file_bytes, file_bytes);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
    /* Sanitizers reserve terabytes of addresses. */
    limit(RLIMIT_AS, memory, memory);
#else
    (void)memory;
#endif
    (void)prctl(PR_SET_DUMPABLE, 0);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* Handlers that libraries of this program installed before main would hide how it crashed. */
    for (int number = 1; number < NSIG; number++)
        if (number != SIGKILL && number != SIGSTOP)
            (void)signal(number, SIG_DFL);
}

/* --- User and files -------------------------------------------------------------------------------------------------
 */

/* Root may do too much, and no limit of threads holds for it. Where it can't become another user (a namespace that has
 * no others), the rules below must do. */
static void leave_root(void)
{
    uid_t own = OWN_USERS + (uid_t)getpid();
    /* The node must still be allowed to kill it. */
    bool alone = geteuid() == 0 && prctl(PR_CAPBSET_READ, CAP_KILL, 0, 0, 0) == 1 && setgroups(0, NULL) == 0 &&
                 setresgid(own, own, own) == 0 && setresuid(own, own, own) == 0;
    rlim_t threads = alone ? THREADS_MAX : THREADS_SHARED_MAX;
    limit(RLIMIT_NPROC, threads, threads);
}

#define READ LANDLOCK_ACCESS_FS_READ_FILE

static void allow_below(int rules, int fd, uint64_t access)
{
    const struct landlock_path_beneath_attr beneath = {.allowed_access = access, .parent_fd = fd};
    (void)syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &beneath, 0);
}

/* Paths that are not there are left out. */
static void allow_paths(int rules, const char *const *paths, size_t count, uint64_t access)
{
    for (size_t i = 0; i < count; i++) {
        int fd = open(paths[i], O_PATH | O_CLOEXEC);
        if (fd < 0)
            continue;
        allow_below(rules, fd, access | READ | LANDLOCK_ACCESS_FS_READ_DIR);
        allow_below(rules, fd, READ); /* of a file; the one above is refused then */
        close(fd);
    }
}

/* -1 where the kernel has no Landlock. */
static int rules_create(void)
{
    const struct landlock_ruleset_attr handled = {.handled_access_fs = (LANDLOCK_ACCESS_FS_MAKE_SYM << 1) - 1};
    return (int)syscall(SYS_landlock_create_ruleset, &handled, sizeof(handled), 0);
}

static bool rules_enforce(int rules)
{
    bool enforced = syscall(SYS_landlock_restrict_self, rules, 0) == 0;
    close(rules);
    return enforced;
}

/* Where the kernel has Landlock: of the disk only what is installed can be read, not the node's data or keys. */
static void leave_files(int file)
{
    static const char *const installed[] = {"/usr",           "/lib",       "/lib64",     "/etc/ld.so.cache",
                                            "/etc/localtime", "/etc/fonts", "/proc/self", "/sys/devices/system/cpu"};
    int rules = rules_create();
    if (rules < 0)
        return;
    allow_paths(rules, installed, sizeof(installed) / sizeof(installed[0]), 0);
    allow_below(rules, file, READ);
    (void)rules_enforce(rules);
}

/* A compiler reads whatever a source tells it to, and shows it in its errors: without Landlock it is not started. */
static bool leave_files_but_folder(void)
{
    static const char *const installed[] = {"/usr", "/lib", "/lib64", "/etc/ld.so.cache"}, *const here[] = {"."};
    int rules = rules_create();
    if (rules < 0)
        return false;
    allow_paths(rules, installed, sizeof(installed) / sizeof(installed[0]), LANDLOCK_ACCESS_FS_EXECUTE);
    allow_paths(rules, here, 1,
                LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_REMOVE_FILE);
    return rules_enforce(rules);
}

/* --- System calls ---------------------------------------------------------------------------------------------------
 */

#if defined(__x86_64__)
#define ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined(__aarch64__)
#define ARCHITECTURE AUDIT_ARCH_AARCH64
#else
#error "name the architecture as <linux/audit.h> does"
#endif

static const uint32_t allowed[] = {
    /* memory */
    SYS_brk,
    SYS_madvise,
    SYS_mincore,
    SYS_mmap,
    SYS_mprotect,
    SYS_mremap,
    SYS_msync,
    SYS_munmap,
    SYS_membarrier,
    /* threads */
    SYS_exit,
    SYS_exit_group,
    SYS_futex,
    SYS_get_robust_list,
    SYS_rseq,
    SYS_sched_getaffinity,
    SYS_sched_yield,
    SYS_set_robust_list,
    SYS_set_tid_address,
    SYS_getcpu,
    SYS_sched_getparam,
    SYS_sched_getscheduler,
    SYS_sched_get_priority_max,
    SYS_sched_get_priority_min,
    /* who and where am I */
    SYS_getegid,
    SYS_geteuid,
    SYS_getgid,
    SYS_getpid,
    SYS_getppid,
    SYS_getrandom,
    SYS_getrusage,
    SYS_gettid,
    SYS_getuid,
    SYS_sysinfo,
    SYS_uname,
    SYS_times,
    /* time */
    SYS_clock_getres,
    SYS_clock_gettime,
    SYS_clock_nanosleep,
    SYS_gettimeofday,
    SYS_nanosleep,
    /* its own signals */
    SYS_rt_sigaction,
    SYS_rt_sigpending,
    SYS_rt_sigprocmask,
    SYS_rt_sigreturn,
    SYS_rt_sigsuspend,
    SYS_rt_sigtimedwait,
    SYS_sigaltstack,
    SYS_restart_syscall,
    /* what is open, or may be opened to be read; output goes nowhere */
    SYS_close,
    SYS_close_range,
    SYS_dup,
    SYS_dup3,
    SYS_epoll_create1,
    SYS_epoll_ctl,
    SYS_epoll_pwait,
    SYS_eventfd2,
    SYS_faccessat,
    SYS_faccessat2,
    SYS_fstat,
    SYS_fstatfs,
    SYS_getcwd,
    SYS_getdents64,
    SYS_lseek,
    SYS_newfstatat,
    SYS_pipe2,
    SYS_ppoll,
    SYS_pread64,
    SYS_preadv,
    SYS_pselect6,
    SYS_read,
    SYS_readlinkat,
    SYS_readv,
    SYS_recvmsg, /* descriptors of values, from the node; it can open no socket of its own */
    SYS_statfs,
    SYS_statx,
    SYS_write,
    SYS_writev,
    SYS_fadvise64,
#if defined(__x86_64__)
    /* older names of the same */
    SYS_access,
    SYS_arch_prctl,
    SYS_dup2,
    SYS_epoll_wait,
    SYS_eventfd,
    SYS_lstat,
    SYS_pause,
    SYS_pipe,
    SYS_poll,
    SYS_readlink,
    SYS_select,
    SYS_stat,
    SYS_time,
#endif
};

/* What a compiler does besides: it starts its parts, and writes files, where Landlock lets it. */
static const uint32_t building[] = {
    SYS_execve, SYS_wait4, SYS_waitid, SYS_openat, SYS_unlinkat, SYS_fchmod, SYS_fchmodat, SYS_ftruncate, SYS_umask,
#if defined(__x86_64__)
    SYS_vfork,  SYS_fork,  SYS_open,   SYS_unlink, SYS_chmod,
#endif
};

/* Libraries try these and can do without. */
static const struct {
    uint32_t call, error;
} denied[] = {
    {SYS_clone3, ENOSYS}, /* its flags can't be looked at; clone is used then */
    {SYS_ioctl, ENOTTY},
    {SYS_mlock, EPERM},
    {SYS_mbind, EPERM},
    {SYS_get_mempolicy, EPERM},
    {SYS_set_mempolicy, EPERM},
    {SYS_sched_setaffinity, EPERM},
    {SYS_sched_setscheduler, EPERM},
    {SYS_setpriority, EPERM},
};

/* A lent value must be out of reach once it is closed and unmapped (core/base/shared_files.c). A descriptor with O_PATH
 * would escape that check, and so would a read with O_DIRECT that is still under way. */
#define OPEN_FLAGS (O_ACCMODE | O_CREAT | O_TRUNC | O_PATH | O_DIRECT)

/* These depend on one argument: what is left of it, after `mask`, must be `value`; -1: this process. */
static const struct {
    uint32_t call, argument, mask;
    int64_t value;
    uint32_t error; /* 0: it ends the process */
} limited[] = {
    {SYS_clone, 0, CLONE_THREAD, CLONE_THREAD, 0},
    {SYS_tgkill, 0, UINT32_MAX, -1, 0}, /* abort */
    {SYS_openat, 2, OPEN_FLAGS, O_RDONLY, EACCES},
#if defined(__x86_64__)
    {SYS_open, 1, OPEN_FLAGS, O_RDONLY, EACCES},
#endif
    {SYS_prctl, 0, UINT32_MAX, PR_SET_NAME, EPERM},
    {SYS_fcntl, 1, ~7u, 0, EPERM}, /* F_SETOWN and F_SETSIG could send signals to others */
};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define ARGUMENT(n)  ((uint32_t)(offsetof(struct seccomp_data, args) + 8 * (n))) /* its lower half: little-endian */

#define NAMESPACES                                                                                                     \
    (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID | CLONE_NEWNET)

/* What else a compiler asks for is refused, and does not end it. */
static bool leave_calls(bool compiler)
{
    enum { SIZE = 31 + 2 * COUNT(allowed) + 2 * COUNT(building) + 2 * COUNT(denied) + 6 * COUNT(limited) };
    struct sock_filter code[SIZE];
    size_t size = 0;
#define EMIT(...)                code[size++] = (struct sock_filter)__VA_ARGS__
#define LOAD(at)                 EMIT(BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(at)))
#define RETURN(what)             EMIT(BPF_STMT(BPF_RET | BPF_K, (what)))
#define SKIP_UNLESS(what, count) EMIT(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)(what), 0, (count)))
    LOAD(offsetof(struct seccomp_data, arch));
    EMIT(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARCHITECTURE, 1, 0));
    RETURN(SECCOMP_RET_KILL_PROCESS);
    LOAD(offsetof(struct seccomp_data, nr));
    for (size_t i = 0; i < COUNT(allowed); i++) {
        SKIP_UNLESS(allowed[i], 1);
        RETURN(SECCOMP_RET_ALLOW);
    }
    for (size_t i = 0; compiler && i < COUNT(building); i++) {
        SKIP_UNLESS(building[i], 1);
        RETURN(SECCOMP_RET_ALLOW);
    }
    if (compiler) {
        SKIP_UNLESS(SYS_clone, 4);
        LOAD(ARGUMENT(0));
        EMIT(BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, NAMESPACES, 1, 0));
        RETURN(SECCOMP_RET_ALLOW);
        RETURN(SECCOMP_RET_ERRNO | EPERM);
    }
    for (size_t i = 0; i < COUNT(denied); i++) {
        SKIP_UNLESS(denied[i].call, 1);
        RETURN(SECCOMP_RET_ERRNO | denied[i].error);
    }
    SKIP_UNLESS(SYS_fcntl, 5); /* O_DIRECT can also be set later */
    LOAD(ARGUMENT(1));
    SKIP_UNLESS(F_SETFL, 3);
    LOAD(ARGUMENT(2));
    EMIT(BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, O_DIRECT, 0, 1));
    RETURN(SECCOMP_RET_ERRNO | EPERM);
    LOAD(offsetof(struct seccomp_data, nr));
    for (size_t i = 0; i < COUNT(limited); i++) {
        uint32_t value = limited[i].value < 0 ? (uint32_t)getpid() : (uint32_t)limited[i].value;
        SKIP_UNLESS(limited[i].call, 5);
        LOAD(ARGUMENT(limited[i].argument));
        EMIT(BPF_STMT(BPF_ALU | BPF_AND | BPF_K, limited[i].mask));
        SKIP_UNLESS(value, 1);
        RETURN(SECCOMP_RET_ALLOW);
        RETURN(limited[i].error == 0 ? SECCOMP_RET_TRAP : SECCOMP_RET_ERRNO | limited[i].error);
    }
    /* Limits may be asked for, of anybody, and set for nobody: the pointer to new ones is NULL, in both its halves. */
    SKIP_UNLESS(SYS_prlimit64, 6);
    LOAD(ARGUMENT(2));
    SKIP_UNLESS(0, 3);
    LOAD(ARGUMENT(2) + 4);
    SKIP_UNLESS(0, 1);
    RETURN(SECCOMP_RET_ALLOW);
    RETURN(SECCOMP_RET_ERRNO | EPERM);
    RETURN(compiler ? SECCOMP_RET_ERRNO | EPERM : SECCOMP_RET_TRAP);
    const struct sock_fprog program = {.len = (unsigned short)size, .filter = code};
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program, 0, 0) == 0;
}

/* --- Who tries all the same ------------------------------------------------------------------------------------------
 */

static void (*tell)(uint32_t call);

static void on_forbidden(int number, siginfo_t *info, void *context)
{
    (void)number;
    (void)context;
    tell((uint32_t)info->si_syscall);
    _exit(2);
}

static void leave_privileges(void)
{
    leave_root();
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* another user begins without */
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        _exit(2);
}

void jail_enter(int file, void (*forbidden)(uint32_t call))
{
    const struct sigaction action = {.sa_sigaction = on_forbidden, .sa_flags = SA_SIGINFO};
    tell = forbidden;
    /* Without HOME, Python looks the user up as it starts, and the C library opens a socket for that. */
    (void)setenv("HOME", "/nonexistent", 0);
    (void)sigaction(SIGSYS, &action, NULL);
    leave_privileges();
    leave_files(file);
    if (!leave_calls(false))
        _exit(2);
}

bool jail_enter_compiler(void)
{
    leave_privileges();
    return leave_files_but_folder() && leave_calls(true);
}

const char *jail_path(int file, char words[32])
{
    snprintf(words, 32, "/proc/self/fd/%d", file);
    return words;
}

const char *jail_call_name(uint32_t number, char words[32])
{
    static const struct {
        uint32_t number;
        const char *name;
    } names[] = {
        {SYS_clone, "clone"},
        {SYS_execve, "execve"},
        {SYS_execveat, "execveat"},
        {SYS_socket, "socket"},
        {SYS_connect, "connect"},
        {SYS_kill, "kill"},
        {SYS_tkill, "tkill"},
        {SYS_tgkill, "tgkill"},
        {SYS_ptrace, "ptrace"},
        {SYS_mount, "mount"},
        {SYS_chdir, "chdir"},
        {SYS_unlinkat, "unlinkat"},
        {SYS_mkdirat, "mkdirat"},
        {SYS_wait4, "wait4"},
        {SYS_setsid, "setsid"},
        {SYS_setpgid, "setpgid"},
        {SYS_reboot, "reboot"},
        {SYS_bpf, "bpf"},
        {SYS_unshare, "unshare"},
        {SYS_socketpair, "socketpair"},
#if defined(__x86_64__)
        {SYS_fork, "fork"},
        {SYS_vfork, "vfork"},
        {SYS_unlink, "unlink"},
        {SYS_mkdir, "mkdir"},
        {SYS_rename, "rename"},
#endif
    };
    for (size_t i = 0; i < COUNT(names); i++)
        if (names[i].number == number)
            return names[i].name;
    snprintf(words, 32, "number %u", number);
    return words;
}
