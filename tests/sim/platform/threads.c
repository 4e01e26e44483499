/* Linked in front of the C library's threads. A thread runs until it blocks, or is preempted at its outermost lock.
 * The events of the simulator are no thread, so they must not block. */
#include "tests/sim/platform/threads.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>
#include <utlist.h>

#include "core/lambda/run/crash__.h"

constexpr size_t STACK_BYTES = 8 << 20;
constexpr uint64_t NEVER = UINT64_MAX;
constexpr uint32_t PREEMPTION_PPM = 30000;
constexpr uint32_t STARVATION_PPM = 2000;

struct thread {
    struct thread *next;
    struct sim_process *process;
    void *(*run)(void *arg);
    void *arg, *stack;
    ucontext_t context;
    const void *awaited; /* NULL: only time wakes it */
    uint64_t turn;       /* the events of earlier turns are void */
    uint32_t locks;
    int polled; /* a file; 0: none */
    bool has_ended;
};

struct sim_process *sim_process;

static bool is_enabled;
static struct thread *threads, *current;
static ucontext_t scheduler;

void sim_threads_enable()
{
    is_enabled = true;
}

static void resume(struct sim_event *event);

static void schedule(struct thread *thread, uint64_t delay_ns)
{
    sim_after(delay_ns, resume, thread)->c = thread->turn;
}

static uint64_t latency_ns()
{
    return 1 + random_below(&sim.random, sim_fault(STARVATION_PPM) ? 50 * NS_PER_MS : 100 * NS_PER_US);
}

static void wake_all(const void *awaited)
{
    for (struct thread *each = threads; each != nullptr; each = each->next)
        if (each->awaited == awaited) {
            each->awaited = nullptr;
            schedule(each, latency_ns());
        }
}

/* The struct stays, because events and pthread_join may still name it. */
static void end(struct thread *thread)
{
    LL_DELETE(threads, thread);
    thread->has_ended = true;
    thread->turn++;
    wake_all(thread);
}

static void resume(struct sim_event *event)
{
    struct thread *thread = event->arg;
    const struct sim_node *node = thread->process->node;
    const bool is_void = event->c != thread->turn;
    sim_free_event(event);
    if (is_void)
        return;
    thread->turn++;
    thread->awaited = nullptr;
    if (node != nullptr && sim.now < node->paused_until) {
        schedule(thread, node->paused_until - sim.now + latency_ns());
        return;
    }
    current = thread;
    sim_process = thread->process;
    sim.user = &sim_process->user;
    ASSERT(swapcontext(&scheduler, &thread->context) == 0);
    current = nullptr;
    sim_process = nullptr;
    sim.user = nullptr;
    if (thread->has_ended)
        (void)munmap(thread->stack, STACK_BYTES);
}

/* `until` is a time of the simulator. False: it has come. */
static bool block(const void *awaited, uint64_t until)
{
    if (current == nullptr)
        sim_fail("a reactor waits for a thread");
    const struct lambda__running running = lambda__running; /* it is thread-local */
    current->awaited = awaited;
    if (until != NEVER)
        schedule(current, (until > sim.now ? until - sim.now : 0) + latency_ns());
    lambda__running = (struct lambda__running){};
    ASSERT(swapcontext(&current->context, &scheduler) == 0);
    lambda__running = running;
    return sim.now < until;
}

void sim_thread_sleep(uint64_t span_ns)
{
    (void)block(nullptr, sim.now + span_ns);
}

void sim_threads_kill(const struct sim_process *process)
{
    for (struct thread *each = threads, *next; each != nullptr; each = next) {
        next = each->next;
        if (each->process == process)
            end(each);
    }
}

void sim_threads_ring(const struct sim_user *user)
{
    wake_all(user);
}

void sim_threads_ring_file(int file)
{
    for (const struct thread *each = threads; each != nullptr; each = each->next)
        if (each->polled == file)
            wake_all(&each->process->user);
}

static void enter()
{
    (void)current->run(current->arg);
    end(current);
}

static uint64_t span_of(const struct timespec *time)
{
    return (uint64_t)time->tv_sec * NS_PER_S + (uint64_t)time->tv_nsec;
}

/* ---- What the linker puts in place of the C library's functions ---- */

#define WRAP(name, ...)                                                                                                \
    typeof(name) __real_##name, __wrap_##name;                                                                         \
    int __wrap_##name(__VA_ARGS__)

WRAP(pthread_create, pthread_t *id, const pthread_attr_t *attributes, void *(*run)(void *), void *arg)
{
    if (!is_enabled)
        return __real_pthread_create(id, attributes, run, arg);
    struct thread *thread = calloc(1, sizeof(*thread));
    void *stack = mmap(nullptr, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    ASSERT(sim_process != nullptr && thread != nullptr && stack != MAP_FAILED);
    *thread = (struct thread){.process = sim_process, .run = run, .arg = arg, .stack = stack};
    ASSERT(getcontext(&thread->context) == 0);
    thread->context.uc_stack = (stack_t){.ss_sp = stack, .ss_size = STACK_BYTES};
    thread->context.uc_link = &scheduler;
    makecontext(&thread->context, enter, 0);
    LL_APPEND(threads, thread);
    schedule(thread, latency_ns());
    *id = (pthread_t)thread;
    return 0;
}

WRAP(pthread_join, pthread_t id, void **result)
{
    if (!is_enabled)
        return __real_pthread_join(id, result);
    for (const struct thread *thread = (const struct thread *)id; !thread->has_ended;)
        (void)block(thread, NEVER);
    return 0;
}

WRAP(pthread_mutex_trylock, pthread_mutex_t *mutex)
{
    const int result = __real_pthread_mutex_trylock(mutex);
    if (current != nullptr && result == 0)
        current->locks++;
    return result;
}

WRAP(pthread_mutex_lock, pthread_mutex_t *mutex)
{
    if (!is_enabled)
        return __real_pthread_mutex_lock(mutex);
    if (current != nullptr && current->locks == 0 && random_chance(&sim.random, PREEMPTION_PPM))
        sim_thread_sleep(0);
    while (pthread_mutex_trylock(mutex) != 0)
        (void)block(mutex, NEVER);
    return 0;
}

WRAP(pthread_mutex_unlock, pthread_mutex_t *mutex)
{
    if (current != nullptr)
        current->locks--;
    wake_all(mutex);
    return __real_pthread_mutex_unlock(mutex);
}

static int await_condition(const pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t until)
{
    pthread_mutex_unlock(mutex);
    const bool is_in_time = block(condition, until);
    pthread_mutex_lock(mutex);
    return is_in_time ? 0 : ETIMEDOUT;
}

WRAP(pthread_cond_wait, pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    return is_enabled ? await_condition(condition, mutex, NEVER) : __real_pthread_cond_wait(condition, mutex);
}

WRAP(pthread_cond_clockwait, pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock,
     const struct timespec *until)
{
    return is_enabled ? await_condition(condition, mutex, span_of(until) - NS_PER_S)
                      : __real_pthread_cond_clockwait(condition, mutex, clock, until);
}

WRAP(pthread_cond_broadcast, pthread_cond_t *condition)
{
    wake_all(condition);
    return __real_pthread_cond_broadcast(condition);
}

WRAP(pthread_cond_signal, pthread_cond_t *condition)
{
    wake_all(condition);
    return __real_pthread_cond_signal(condition);
}

static int await_semaphore(sem_t *semaphore, uint64_t until)
{
    while (sem_trywait(semaphore) != 0)
        if (!block(semaphore, until)) {
            errno = ETIMEDOUT;
            return -1;
        }
    return 0;
}

WRAP(sem_wait, sem_t *semaphore)
{
    return is_enabled ? await_semaphore(semaphore, NEVER) : __real_sem_wait(semaphore);
}

WRAP(sem_clockwait, sem_t *semaphore, clockid_t clock, const struct timespec *until)
{
    return is_enabled ? await_semaphore(semaphore, span_of(until) - NS_PER_S)
                      : __real_sem_clockwait(semaphore, clock, until);
}

WRAP(sem_post, sem_t *semaphore)
{
    wake_all(semaphore);
    return __real_sem_post(semaphore);
}

WRAP(usleep, useconds_t span_us)
{
    if (!is_enabled)
        return __real_usleep(span_us);
    sim_thread_sleep(span_us * NS_PER_US);
    return 0;
}

/* Not with WRAP: the C library declares that ppoll only writes its array. */
typeof(ppoll) __real_ppoll;
int __wrap_ppoll(struct pollfd *watched, nfds_t count, const struct timespec *span, const sigset_t *signals)
{
    if (!is_enabled)
        return __real_ppoll(watched, count, span, signals);
    current->polled = watched[count - 1].fd;
    return block(&sim_process->user, span == nullptr ? NEVER : sim.now + span_of(span));
}

/* Threads compute the deadlines above from CLOCK_MONOTONIC. */
WRAP(clock_gettime, clockid_t clock, struct timespec *now)
{
    if (!is_enabled)
        return __real_clock_gettime(clock, now);
    const uint64_t ns = clock == CLOCK_REALTIME ? clock_realtime_ns() : sim.now + NS_PER_S;
    *now = (struct timespec){(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
    return 0;
}

/* A thread's policy would be that of the whole simulator. */
WRAP(sched_setscheduler, pid_t thread, int policy, const struct sched_param *parameters)
{
    return is_enabled ? 0 : __real_sched_setscheduler(thread, policy, parameters);
}
