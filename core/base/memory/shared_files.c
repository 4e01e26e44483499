/* The memory files of shared values, and their reuse.
 *
 * Writing new pages costs about ten times as much as overwriting old ones, so released files are kept as spares. A
 * thread prepares more of the sizes in demand, and frees those that nobody takes.
 *
 * A sandboxed process cannot be forced to unmap a file, and must not see the next value in it. The kernel grants a
 * write lease only if no other open file description exists, and a mapping keeps its description open. So a lease
 * proves that a file is private again. A file has no permissions, so that a process cannot open it anew through /proc.
 *
 * A process that keeps a file keeps all of its pages, however little address space it spends on that. So such files are
 * counted, and beyond a limit no file is lent.
 */
#include "core/base/memory/shared__.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/system/files.h"

#ifndef MADV_COLLAPSE
#define MADV_COLLAPSE 25
#endif

#define HUGE_PAGE          ((size_t)2 << 20)
#define LARGE_BYTES_MIN    ((size_t)512 << 10)
#define SPARE_BYTES_MAX    ((size_t)256 << 20)
#define HELD_BYTES_MAX     ((size_t)1 << 30)
#define SPARE_NS           (3 * NS_PER_S)
#define PREPARED_COUNT     2u
#define PREPARED_BYTES_MAX ((size_t)32 << 20)

static struct {
    atomic_bool enabled;
    atomic_uint files_left;
    unsigned files_for_large; /* the last ones are kept for the values that cost most to copy */
    pthread_once_t once;
    bool has_leases;
    pthread_mutex_t open_lock; /* while a file has permissions */

    pthread_mutex_t lock; /* never held during a system call */
    pthread_cond_t wake;
    struct shared__file *spares; /* the newest first */
    size_t spare_bytes;
    struct shared__file *held; /* released here, but kept by another process */
    atomic_size_t held_bytes;
    uint64_t held_look_ns; /* when the thread looks at those again */
    size_t wanted_bytes;   /* the size of which the thread prepares spares; 0: none */
} pool = {.once = PTHREAD_ONCE_INIT,
          .open_lock = PTHREAD_MUTEX_INITIALIZER,
          .lock = PTHREAD_MUTEX_INITIALIZER,
          .wake = PTHREAD_COND_INITIALIZER};

static size_t round_up(size_t size, size_t power_of_two)
{
    return (size + power_of_two - 1) & ~(power_of_two - 1);
}

static size_t whole_pages(size_t size)
{
    return round_up(size, (size_t)sysconf(_SC_PAGESIZE));
}

/* ---- Mappings ---- */

uint8_t *shared__map(int fd, size_t front, size_t bytes, enum shared__access access)
{
    const int protection = access == SHARED__READ ? PROT_READ : PROT_READ | PROT_WRITE;
    const int flags = access == SHARED__COPY_ON_WRITE ? MAP_PRIVATE | MAP_NORESERVE : MAP_SHARED;
    front = whole_pages(front);
    bytes = whole_pages(bytes);
    /* A huge page is mapped in one step only at an aligned address. */
    size_t slack = bytes >= HUGE_PAGE ? HUGE_PAGE : 0, total = front + slack + bytes;
    uint8_t *area = total == bytes ? mmap(NULL, bytes, protection, flags, fd, 0) : NULL;
    if (area != NULL)
        return area == MAP_FAILED ? NULL : area;
    area = mmap(NULL, total, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (area == MAP_FAILED)
        return NULL;
    size_t before = slack == 0 ? 0 : round_up((uintptr_t)area + front, HUGE_PAGE) - front - (uintptr_t)area;
    uint8_t *start = area + before + front;
    if (mmap(start, bytes, protection, flags | MAP_FIXED, fd, 0) == MAP_FAILED) {
        (void)munmap(area, total);
        return NULL;
    }
    if (before > 0)
        (void)munmap(area, before);
    if (slack > before)
        (void)munmap(start + bytes, slack - before);
    return start;
}

void shared__unmap(uint8_t *start, size_t front, size_t bytes)
{
    if (start != NULL)
        (void)munmap(start - whole_pages(front), whole_pages(front) + whole_pages(bytes));
}

void shared__spare_mappings_deinit(struct shared__spare_mappings *self, size_t bytes)
{
    shared__unmap(atomic_load(&self->copy), 0, bytes);
    shared__unmap(atomic_load(&self->fill), 0, bytes);
}

/* ---- Files ---- */

static int reopen(int fd, int access)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return open(path, access | O_CLOEXEC);
}

/* Leases ignore the description that memfd_create returns, so the file is opened again. */
static int memory_file(size_t bytes)
{
    int created = memfd_create("value", MFD_CLOEXEC | MFD_ALLOW_SEALING), fd = -1;
    if (created < 0)
        return -1;
    if (ftruncate(created, (off_t)bytes) == 0 &&
        fcntl(created, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0)
        fd = reopen(created, O_RDWR);
    close(created);
    if (fd >= 0 && fchmod(fd, 0) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

static bool may_create(size_t bytes, unsigned files_left)
{
    return files_left > (bytes < LARGE_BYTES_MIN ? pool.files_for_large : 0);
}

static struct shared__file *file_create(size_t bytes)
{
    unsigned left = atomic_load(&pool.files_left);
    do {
        if (!may_create(bytes, left))
            return NULL;
    } while (!atomic_compare_exchange_weak(&pool.files_left, &left, left - 1));
    int fd = memory_file(bytes);
    uint8_t *start = fd < 0 ? NULL : shared__map(fd, sizeof(struct shared__file), bytes, SHARED__WRITE);
    if (start == NULL) {
        if (fd >= 0)
            close(fd);
        atomic_fetch_add(&pool.files_left, 1);
        return NULL;
    }
    struct shared__file *self = (struct shared__file *)(void *)(start - sizeof(*self));
    self->bytes = bytes;
    self->writer = SHARED__UNUSED;
    self->fd = fd;
    atomic_init(&self->read_fd, -1);
    return self;
}

static void close_read_fd(struct shared__file *self)
{
    int fd = atomic_exchange(&self->read_fd, -1);
    if (fd >= 0)
        close(fd);
}

static void file_destroy(struct shared__file *self)
{
    int fd = self->fd;
    close_read_fd(self);
    shared__spare_mappings_deinit(&self->mappings, self->bytes);
    shared__unmap(self->buf.data, sizeof(*self), self->bytes);
    close(fd);
    atomic_fetch_add(&pool.files_left, 1);
}

int shared__open(struct shared__file *self, int access)
{
    if (!pool.has_leases || atomic_load(&pool.held_bytes) >= HELD_BYTES_MAX)
        return -1;
    atomic_store(&self->lent, true);
    int fd = reopen(self->fd, access); /* root needs no permission */
    if (fd >= 0)
        return fd;
    pthread_mutex_lock(&pool.open_lock);
    /* A sandbox of the same user may have the file already, and must not be able to open it for writing meanwhile. */
    if (fchmod(self->fd, access == O_RDONLY ? S_IRUSR : S_IRUSR | S_IWUSR) == 0) {
        fd = reopen(self->fd, access);
        (void)fchmod(self->fd, 0);
    }
    pthread_mutex_unlock(&pool.open_lock);
    return fd;
}

/* Opening the file during the lease signals its holder, by default fatally. SIGURG is ignored. */
static bool lease_granted(int fd)
{
    return fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_WRLCK) == 0 &&
           fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

bool shared__reclaim(struct shared__file *self)
{
    if (!atomic_load(&self->lent))
        return true;
    close_read_fd(self);
    if (!lease_granted(self->fd))
        return false;
    atomic_store(&self->lent, false);
    return true;
}

static void hold_back(struct shared__file *self)
{
    if (!self->held)
        atomic_fetch_add(&pool.held_bytes, self->bytes);
    self->held = true;
    pthread_mutex_lock(&pool.lock);
    self->next = pool.held;
    pool.held = self;
    pthread_mutex_unlock(&pool.lock);
}

/* ---- Spares; under the lock ---- */

static struct shared__file *spare_remove(struct shared__file **link)
{
    struct shared__file *self = *link;
    *link = self->next;
    pool.spare_bytes -= self->bytes;
    return self;
}

/* Prefers a file that need not be cleared for this writer. */
static struct shared__file *spare_take(size_t bytes, uint64_t writer)
{
    struct shared__file **best = NULL;
    for (struct shared__file **link = &pool.spares; *link != NULL; link = &(*link)->next) {
        if ((*link)->bytes != bytes)
            continue;
        if ((*link)->writer == writer)
            return spare_remove(link);
        if (best == NULL || (*link)->writer == SHARED__UNUSED)
            best = link;
    }
    return best == NULL ? NULL : spare_remove(best);
}

static bool spares_suffice(size_t bytes)
{
    unsigned count = 0;
    for (const struct shared__file *each = pool.spares; each != NULL && count < PREPARED_COUNT; each = each->next)
        count += each->bytes == bytes;
    return count == PREPARED_COUNT || bytes > PREPARED_BYTES_MAX || pool.spare_bytes + bytes > SPARE_BYTES_MAX;
}

/* ---- The thread ---- */

/* Huge pages make every later mapping of the file cheap. Asking for them can block for milliseconds. */
static void populate(struct shared__file *self)
{
    size_t huge = self->bytes & ~(HUGE_PAGE - 1), page = (size_t)sysconf(_SC_PAGESIZE);
    volatile uint8_t *data = self->buf.data;
    for (size_t at = 0; at < huge; at += HUGE_PAGE)
        data[at] = 0; /* an empty range is not collapsed */
    if (huge > 0)
        (void)madvise(self->buf.data, huge, MADV_COLLAPSE);
    for (size_t at = 0; at < self->bytes; at += page)
        data[at] = 0;
}

/* Under the lock, which it releases meanwhile. The sleep is rounded up to seconds. */
static void sleep_for(uint64_t ns)
{
    struct timespec limit;
    clock_gettime(CLOCK_MONOTONIC, &limit);
    limit.tv_sec += (time_t)(ns / NS_PER_S) + 1;
    (void)pthread_cond_clockwait(&pool.wake, &pool.lock, CLOCK_MONOTONIC, &limit);
}

/* Waits for work. Returns a list of files to free, or else sets `*bytes` to the size of the spares to prepare. */
static struct shared__file *next_work(size_t *bytes)
{
    struct shared__file *surplus = NULL;
    pthread_mutex_lock(&pool.lock);
    while (surplus == NULL) {
        uint64_t now_ns = clock_monotonic_ns();
        struct shared__file **oldest = &pool.spares;
        while (*oldest != NULL && (*oldest)->next != NULL)
            oldest = &(*oldest)->next;
        *bytes = pool.wanted_bytes;
        pool.wanted_bytes = 0;
        if (*bytes != 0 && !spares_suffice(*bytes))
            break;
        if (*oldest != NULL && (pool.spare_bytes > SPARE_BYTES_MAX || now_ns >= (*oldest)->spare_since_ns + SPARE_NS)) {
            surplus = spare_remove(oldest);
        } else if (pool.held != NULL && now_ns >= pool.held_look_ns) {
            pool.held_look_ns = now_ns + NS_PER_S;
            surplus = pool.held;
            pool.held = NULL;
        } else if (pool.held != NULL) {
            sleep_for(0);
        } else if (*oldest != NULL) {
            sleep_for((*oldest)->spare_since_ns + SPARE_NS - now_ns);
        } else {
            pthread_cond_wait(&pool.wake, &pool.lock);
        }
    }
    pthread_mutex_unlock(&pool.lock);
    return surplus;
}

static void free_unless_held(struct shared__file *file)
{
    if (!shared__reclaim(file)) {
        hold_back(file);
        return;
    }
    if (file->held)
        atomic_fetch_sub(&pool.held_bytes, file->bytes);
    file_destroy(file);
}

static void *tend(void *arg)
{
    prctl(PR_SET_NAME, "shared-values");
    for (;;) {
        size_t bytes;
        struct shared__file *file = next_work(&bytes);
        unsigned wanted = file == NULL ? PREPARED_COUNT : 0;
        for (struct shared__file *next; file != NULL; file = next) {
            next = file->next;
            free_unless_held(file);
        }
        for (; wanted > 0 && (file = file_create(bytes)) != NULL; wanted--) {
            populate(file);
            shared__give_back(file);
        }
    }
    return arg;
}

/* Without the thread no file is ever made. */
static void start(void)
{
    pthread_t thread;
    sigset_t all, before;
    int probe = memory_file(1);
    pool.has_leases = probe >= 0 && lease_granted(probe);
    if (probe >= 0)
        close(probe);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, tend, NULL) == 0) {
        pool.files_for_large = files_for_values() / 2;
        atomic_store(&pool.files_left, files_for_values());
        pthread_detach(thread);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* ---- Taking and giving back ---- */

void shared_enable(bool enabled)
{
    if (enabled)
        pthread_once(&pool.once, start);
    atomic_store(&pool.enabled, enabled);
}

/* Eight sizes per doubling, so that compressed frames of similar sizes can reuse each other's files. */
static size_t size_class(size_t size)
{
    return whole_pages(round_up(size, (size_t)1 << (63 - __builtin_clzll(size) - 3)));
}

struct shared__file *shared__take(size_t size, uint64_t writer)
{
    if (!atomic_load(&pool.enabled))
        return NULL;
    size_t bytes = size_class(size);
    for (;;) {
        pthread_mutex_lock(&pool.lock);
        struct shared__file *self = spare_take(bytes, writer);
        bool scarce = may_create(bytes, atomic_load(&pool.files_left)) && !spares_suffice(bytes);
        if (scarce)
            pool.wanted_bytes = bytes;
        pthread_mutex_unlock(&pool.lock);
        if (scarce)
            pthread_cond_signal(&pool.wake);
        if (self == NULL)
            return file_create(bytes);
        if (shared__reclaim(self))
            return self;
        hold_back(self);
        pthread_cond_signal(&pool.wake);
    }
}

void shared__give_back(struct shared__file *self)
{
    pthread_mutex_lock(&pool.lock);
    self->spare_since_ns = clock_monotonic_ns();
    self->next = pool.spares;
    pool.spares = self;
    pool.spare_bytes += self->bytes;
    bool wake = self->next == NULL || pool.spare_bytes > SPARE_BYTES_MAX;
    pthread_mutex_unlock(&pool.lock);
    if (wake)
        pthread_cond_signal(&pool.wake);
}
