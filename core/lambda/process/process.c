/* Processes that run lambdas: their start, their rest, and how they ended.
 *
 * Each handles one event at a time. A lambda has one, and more while events of several keys are handled at once; those
 * end when they are not needed any more. */
#include "core/lambda/process/process__.h"

#include <errno.h>
#include <jansson.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/lambda/process/child__.h"
#include "core/lambda/process/loans__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/services/wake__.h"
#include "protocol/lambda/options/conventions.h"

#define LINES_MAX      1024u            /* of a run */
#define TEXT_BYTES_MAX (2u << 20)       /* of as many keys as a snapshot may have */
#define LOOK_NS        (10 * NS_PER_MS) /* between looks whether it is alive */
#define STARVED_NS_MAX (600 * NS_PER_S)
#define LEAVE_NS       (200 * NS_PER_MS) /* for a run whose shard is led elsewhere by now */
#define HALT_NS        (1 * NS_PER_S)    /* an idle process is halted then: not even threads of its own cost anything */
#define FAREWELL_NS    (1 * NS_PER_S)    /* for shutdown */

/* --- What it says ---------------------------------------------------------------------------------------------------
 */

/* The process can change what lies in the channel at any time: all of it is read once, here and below, and the copy is
 * what is judged and used. */
static void copy_once(void *out, const void *in, size_t size)
{
    memcpy(out, in, size);
    __asm__ volatile("" ::: "memory");
}

static void read_notes(struct lambda__process *self, uint32_t position, void *out, uint32_t size)
{
    for (uint32_t i = 0; i < size; i++)
        ((uint8_t *)out)[i] = *channel_note_byte(self->channel, position + i);
}

static void log_line(struct lambda__process *self, struct lambda__slot *slot, const char *text)
{
    if (self->lines < LINES_MAX)
        lambda__print(slot, "%s", text);
    else if (self->lines == LINES_MAX)
        lambda__print(slot, "it has reached the limit of %u log lines for one event; further lines are dropped",
                      LINES_MAX);
    self->lines += self->lines <= LINES_MAX;
}

struct listener {
    struct lambda__process *process;
    struct lambda__slot *slot;
};

static void log_stderr_line(void *arg, const char *line)
{
    const struct listener *listener = arg;
    log_line(listener->process, listener->slot, line);
}

/* Without a slot, the lines wait for one. */
static void hear_stderr(struct lambda__process *self, struct lambda__slot *slot, bool unfinished)
{
    struct listener listener = {self, slot};
    sandbox_stderr_read(self->sandbox, unfinished, slot != NULL ? log_stderr_line : NULL, &listener);
}

static void hear(struct lambda__process *self, struct lambda__slot *slot)
{
    char text[LAMBDA_LOG_LINE_BYTES + 1];
    struct channel_note note;
    uint32_t noted = atomic_load(&self->channel->noted);
    if (slot == NULL || noted == self->heard)
        return;
    while (noted - self->heard >= sizeof(note) && noted - self->heard <= CHANNEL_NOTES_BYTES) {
        read_notes(self, self->heard, &note, sizeof(note));
        if (note.size > LAMBDA_LOG_LINE_BYTES || CHANNEL_ALIGNED(note.size) > noted - self->heard - sizeof(note))
            break;
        read_notes(self, self->heard + (uint32_t)sizeof(note), text, note.size);
        text[note.size] = '\0';
        self->heard += (uint32_t)(sizeof(note) + CHANNEL_ALIGNED(note.size));
        if (note.counter != 0)
            lambda__count(slot, text, note.delta);
        else
            log_line(self, slot, text);
    }
    self->heard = noted; /* skips a malformed rest */
    atomic_store(&self->channel->heard, noted);
}

static bool dead(const struct lambda__process *self)
{
    siginfo_t ended = {0};
    return waitid(P_PID, (id_t)self->pid, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 || ended.si_pid != 0;
}

/* Kills what is left of it, and says what became of it. */
static void bury(struct lambda__process *self, char words[LAMBDA__ERROR_BYTES])
{
    const char *exceeded = sandbox_unwatch(self->sandbox);
    int status = lambda__spawn_reap(self->pid);
    self->pid = 0;
    if (exceeded != NULL)
        snprintf(words, LAMBDA__ERROR_BYTES, "killed for exceeding %s", exceeded);
    else if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)
        snprintf(words, LAMBDA__ERROR_BYTES, LAMBDA__SIGNALED " 9 (SIGKILL, perhaps out of memory)");
    else if (WIFSIGNALED(status))
        snprintf(words, LAMBDA__ERROR_BYTES, LAMBDA__SIGNALED " %d (SIG%s)", WTERMSIG(status),
                 lambda__signal_name(WTERMSIG(status)));
    else
        snprintf(words, LAMBDA__ERROR_BYTES, "ended by a call to exit (exit code %d)", WEXITSTATUS(status));
}

void process__condemn(struct lambda__process *self, char words[LAMBDA__ERROR_BYTES])
{
    bury(self, words);
    snprintf(words, LAMBDA__ERROR_BYTES, "killed for sending a malformed message to the node");
}

static void keep_to(struct lambda__process *self, int processor)
{
    if (processor == self->processor)
        return;
    self->follows = lambda__keep_to(self->pid, processor);
    self->processor = processor;
}

static void give_turn(struct lambda__process *self)
{
    struct channel *channel = self->channel;
    /* This thread is about to sleep, and its processor runs the next one sooner than another wakes: see near.c. */
    if (self->follows)
        keep_to(self, sched_getcpu());
    channel->loan_count = self->loan_count;
    self->loan_count = 0;
    channel_pass(channel, CHANNEL_PROCESS);
}

static bool await_turn(struct lambda__process *self, uint64_t until_ns, struct lambda__slot *slot,
                       const atomic_bool *stopped, struct channel_request *out, char words[LAMBDA__ERROR_BYTES])
{
    struct channel *channel = self->channel;
    bool hurried = false;
    uint64_t look_ns = self->follows ? LAMBDA__NEAR_NS : LOOK_NS;
    for (uint64_t now = clock_monotonic_ns(); now < until_ns; now = clock_monotonic_ns()) {
        bool said = channel_wait(channel, CHANNEL_NODE, until_ns - now < look_ns ? until_ns - now : look_ns);
        if (!said && self->follows)
            keep_to(self, -1);
        look_ns = LOOK_NS;
        hear(self, slot);
        if (said) {
            copy_once(out, &channel->request, sizeof(*out));
            self->failed = out->operation == CHANNEL_FAILED;
            if (self->failed || out->operation == CHANNEL_DONE || out->operation == CHANNEL_READY) {
                hear_stderr(self, slot, true);
                sandbox_stderr_forget(self->sandbox);
            }
            if (out->size <= CHANNEL_TAKEN_BYTES)
                return true;
            process__condemn(self, words);
            return false;
        }
        if (atomic_load(&channel->turn) > CHANNEL_PROCESS) {
            process__condemn(self, words);
            return false;
        }
        if (dead(self)) {
            hear(self, slot); /* its last words */
            hear_stderr(self, slot, true);
            bury(self, words);
            return false;
        }
        hear_stderr(self, slot, false);
        if (stopped != NULL && atomic_load(stopped) && now + LEAVE_NS < until_ns) {
            hurried = true;
            until_ns = now + LEAVE_NS;
        }
    }
    hear_stderr(self, slot, true);
    bury(self, words);
    self->late = !hurried;
    self->interrupted = hurried;
    snprintf(words, LAMBDA__ERROR_BYTES, "%s", hurried ? "interrupted" : "killed at its deadline");
    return false;
}

bool process__next(struct lambda__process *self, uint64_t until_ns, struct lambda__slot *slot,
                   const atomic_bool *stopped, struct channel_request *out, char words[LAMBDA__ERROR_BYTES])
{
    give_turn(self);
    return await_turn(self, until_ns, slot, stopped, out, words);
}

char *process__text(struct lambda__process *self, struct lambda__arena *arena, const struct channel_request *request)
{
    return request->size > TEXT_BYTES_MAX
               ? NULL
               : lambda__arena_text(arena, (const char *)channel_taken(self->channel), request->size);
}

/* --- Start ----------------------------------------------------------------------------------------------------------
 */

/* Config, NUL, permissions if it has any, NUL, then of each watch its kind as a digit, its pattern and a NUL; another
 * NUL. */
static bool introduce(struct lambda__process *self, const struct lambda *lambda)
{
    char *at = (char *)channel_given(self->channel), *end = at + CHANNEL_GIVEN_BYTES - 1;
    size_t size = strlen(lambda->config) + 1;
    if (size > (size_t)(end - at))
        return false;
    memcpy(at, lambda->config, size);
    at += size;
    size = lambda->permissions == NULL ? 0 : json_dumpb(lambda->permissions, at, (size_t)(end - at), JSON_COMPACT);
    if (size >= (size_t)(end - at) || (size == 0 && lambda->permissions != NULL))
        return false;
    at += size;
    *at++ = '\0';
    for (size_t i = 0; i < lambda->wanted_count; i++) {
        size = strlen(lambda->wanted[i].text) + 1;
        if (size + 1 > (size_t)(end - at))
            return false;
        *at++ = (char)('0' + lambda->wanted[i].kind);
        memcpy(at, lambda->wanted[i].text, size);
        at += size;
    }
    *at = '\0';
    return true;
}

static void process_free(struct lambda__process *self)
{
    lambda__resources_forget(self);
    if (self->channel != NULL)
        channel_destroy(self->channel);
    if (self->socket >= 0)
        close(self->socket);
    sandbox_destroy(self->sandbox);
    free(self);
}

/* Starts a process, which begins to load the lambda. */
static enum sluice_status process_launch(struct lambda *lambda, struct lambda__process **out,
                                         char error[LAMBDA__ERROR_BYTES])
{
    struct lambda_host *host = lambda->host;
    const char *const arguments[LAMBDA__SPAWN_ARGUMENTS] = {CHILD_RUN, lambda->path};
    int fd = -1;
    struct lambda__process *self = calloc(1, sizeof(*self));
    enum sluice_status status = SLUICE_MEMORY;
    snprintf(error, LAMBDA__ERROR_BYTES, "cannot start a process: out of memory or file descriptors");
    if (self == NULL)
        return status;
    self->socket = -1;
    self->has_devices = lambda->limits.devices != 0;
    self->channel = channel_create(&fd);
    if (self->channel == NULL)
        goto fail;
    self->channel->node = (uint32_t)getpid();
    self->channel->reads_only = lambda->placement == LAMBDA_ALL;
    self->channel->conventions = lambda_conventions_level(lambda->options.conventions);
    int child_socket = lambda__loans_open(self, fd);
    close(fd);
    if (child_socket < 0)
        goto fail;
    if (introduce(self, lambda))
        self->sandbox = sandbox_create(&host->options, &lambda->limits, lambda->path,
                                       permissions_owner(lambda->permissions) != NULL ? LAMBDA_OWNED : LAMBDA_SANDBOXED,
                                       error, LAMBDA__ERROR_BYTES);
    if (self->sandbox != NULL)
        status = lambda__spawn_lasting(host, arguments, self->sandbox, child_socket, &self->pid, error);
    close(child_socket);
    if (status != SLUICE_OK)
        goto fail;
    self->load_until_ns = clock_monotonic_ns() + lambda->limits.load_timeout_ms * NS_PER_MS;
    give_turn(self);
    *out = self;
    return SLUICE_OK;

fail:
    process_free(self);
    return status;
}

/* Waits until a launched process has loaded the lambda. On failure it is freed. */
/* Waits briefly. Time without a CPU does not count, or no sandbox might ever start on a busy host. */
static bool is_loading_in_time(struct lambda__process *self)
{
    hear_stderr(self, NULL, false);
    if (channel_wait(self->channel, CHANNEL_NODE, LOOK_NS) || dead(self) ||
        atomic_load(&self->channel->turn) > CHANNEL_PROCESS)
        return false;
    const uint64_t now = clock_monotonic_ns();
    return now < self->load_until_ns ||
           (now - self->load_until_ns < STARVED_NS_MAX && now - self->load_until_ns < child__starved_ns(self->pid));
}

static enum sluice_status process_await(struct lambda__process *self, const atomic_bool *stopped,
                                        char error[LAMBDA__ERROR_BYTES])
{
    char words[LAMBDA__ERROR_BYTES];
    struct channel_request said;
    enum sluice_status status = SLUICE_UNPROCESSABLE;
    while ((stopped == NULL || !atomic_load(stopped)) && is_loading_in_time(self))
        hear(self, NULL);
    /* The node may come late to a process that was in time. */
    uint64_t soon_ns = clock_monotonic_ns() + LOOK_NS;
    if (!await_turn(self, self->load_until_ns > soon_ns ? self->load_until_ns : soon_ns, NULL, stopped, &said, words)) {
        char tail[SANDBOX_TAIL_BYTES];
        sandbox_stderr_tail(self->sandbox, tail);
        snprintf(error, LAMBDA__ERROR_BYTES, "its process was %.300s in %s%s%s", words,
                 lambda__step_name((char)atomic_load(&self->channel->step)), self->late ? " (load_timeout_ms)" : "",
                 tail);
        status = self->late ? SLUICE_DEADLINE : SLUICE_UNPROCESSABLE;
    } else if (said.operation != CHANNEL_READY) {
        struct lambda__arena arena = {0};
        const char *text = process__text(self, &arena, &said);
        snprintf(error, LAMBDA__ERROR_BYTES, "%s", text == NULL ? "no memory" : text);
        lambda__arena_free(&arena);
        bury(self, words);
    } else {
        self->base = said.number;
        self->follows = said.count == 1;
        self->processor = -1;
        error[0] = '\0';
        return SLUICE_OK;
    }
    process_free(self);
    return status;
}

enum sluice_status lambda__processes_resume(struct lambda *self, char error[LAMBDA__ERROR_BYTES])
{
    struct lambda__process *first = self->loading;
    /* One thread loads all lambdas, and the others shall not wait for a slow one. */
    bool slow = self->limits.load_timeout_ms * NS_PER_MS > self->host->options.check_ns;
    if (slow && is_loading_in_time(first)) {
        error[0] = '\0';
        return SLUICE_AGAIN;
    }
    self->loading = NULL;
    enum sluice_status status = process_await(first, NULL, error);
    if (status == SLUICE_OK)
        (void)lambda__process_rest(self, first);
    return status;
}

enum sluice_status lambda__processes_start(struct lambda *self, char error[LAMBDA__ERROR_BYTES])
{
    /* Which keys it is called for says the map, not the process. And the map has it from a process that ran users'
     * code. */
    if (self->wanted_count > LAMBDA_WATCHES_MAX) {
        snprintf(error, LAMBDA__ERROR_BYTES, "a lambda registers at most %u watches", LAMBDA_WATCHES_MAX);
        return SLUICE_UNPROCESSABLE;
    }
    for (size_t i = 0; i < self->wanted_count; i++)
        if (self->wanted[i].pattern == NULL && self->wanted[i].kind < MAP_WATCH_DELTAS) {
            snprintf(error, LAMBDA__ERROR_BYTES, "this node does not support the pattern %s", self->wanted[i].text);
            return SLUICE_UNPROCESSABLE;
        }
    enum sluice_status status = process_launch(self, &self->loading, error);
    return status == SLUICE_OK ? lambda__processes_resume(self, error) : status;
}

/* --- Rest and end ---------------------------------------------------------------------------------------------------
 */

/* Stops or continues it together with its subprocesses. */
static void halt(struct lambda__process *self, bool halted)
{
    if (self->halted == halted)
        return;
    self->halted = halted;
    (void)kill(-self->pid, halted ? SIGSTOP : SIGCONT);
    sandbox_pause(self->sandbox, halted);
}

void process__continue(struct lambda__process *self)
{
    halt(self, false);
}

/* Lets it shut down, for a moment. */
static void part(struct lambda__process *self)
{
    struct channel_request said;
    char words[LAMBDA__ERROR_BYTES];
    self->channel->task = CHANNEL_END;
    halt(self, false);
    /* It has nothing to say any more; its end is waited for. */
    if (process__next(self, clock_monotonic_ns() + FAREWELL_NS, NULL, NULL, &said, words))
        bury(self, words);
}

/* Under host->lock: the lane has no process any more, and its keys go to the others. */
static void lane_close(struct lambda *lambda, int lane)
{
    lambda->process_lanes &= ~LANE_BIT(lane);
    lambda->warm_lanes &= ~LANE_BIT(lane);
    lambda->warmth.started &= ~LANE_BIT(lane);
    lambda->lanes.open &= ~LANE_BIT(lane);
}

static bool has_surplus(const struct lambda *lambda)
{
    return (unsigned)__builtin_popcountll(lambda->lanes.open) > lambda->lanes.limit;
}

/* Under host->lock. The estimate follows the largest sandbox, and decays once that is gone. */
static void note_memory(struct lambda *lambda, const struct lambda__process *process)
{
    const uint64_t peak_bytes = sandbox_peak_bytes(process->sandbox);
    lambda->sandbox_bytes = MAX(peak_bytes, lambda->sandbox_bytes - lambda->sandbox_bytes / 64);
}

/* Frees a process that has ended. Its lane stays open, so that a key that crashes it does not go on to the others. */
static void process_forget(struct lambda *lambda, struct lambda__process *process)
{
    pthread_mutex_lock(&lambda->host->lock);
    note_memory(lambda, process);
    lambda->process_lanes &= ~LANE_BIT(process->lane);
    pthread_mutex_unlock(&lambda->host->lock);
    process_free(process);
}

bool lambda__process_rest(struct lambda *lambda, struct lambda__process *process)
{
    struct lambda_host *host = lambda->host;
    if (process->pid == 0) {
        process_forget(lambda, process);
        return false;
    }
    channel_trim(channel_given(process->channel), CHANNEL_GIVEN_BYTES, process->given);
    channel_trim(channel_taken(process->channel), CHANNEL_TAKEN_BYTES, process->taken);
    process->idle_since_ns = clock_monotonic_ns();
    pthread_mutex_lock(&host->lock);
    note_memory(lambda, process);
    lambda->process_lanes |= LANE_BIT(process->lane);
    lambda->lanes.open |= LANE_BIT(process->lane);
    /* The limit can fall while a further sandbox starts. Its first run would then load a model beyond the budget. */
    const bool is_further = (lambda->warmth.starting & LANE_BIT(process->lane)) != 0;
    if (process->retires || (has_surplus(lambda) && (process->serial != 0 || is_further))) {
        lane_close(lambda, process->lane);
        pthread_mutex_unlock(&host->lock);
        process->next = NULL;
        lambda__processes_kill(process);
        return true;
    }
    /* The first one is kept, and should be one that has its keys' variables. */
    const bool is_spare = is_further && lambda->idle != NULL;
    struct lambda__process **link = is_spare ? &lambda->idle->next : &lambda->idle;
    process->next = *link;
    *link = process;
    if (host->keeper_until_ns > process->idle_since_ns + HALT_NS)
        lambda__keeper_wake(host);
    pthread_mutex_unlock(&host->lock);
    return true;
}

/* Processes that load together can all miss their timeout, again and again. Each failure therefore halves the number
 * that may, and each success adds one. */
static void await_turn_to_start(struct lambda *lambda, const atomic_bool *stopped)
{
    pthread_mutex_lock(&lambda->host->lock);
    while (lambda->starts_max != 0 && lambda->starting >= lambda->starts_max && stopped != NULL &&
           !atomic_load(stopped) && lambda_active(lambda)) {
        pthread_mutex_unlock(&lambda->host->lock);
        (void)usleep(10000);
        pthread_mutex_lock(&lambda->host->lock);
    }
    lambda->starting++;
    pthread_mutex_unlock(&lambda->host->lock);
}

/* Its bit in process_lanes has been set. */
static struct lambda__process *process_add(struct lambda *lambda, int lane, const atomic_bool *stopped,
                                           char error[LAMBDA__ERROR_BYTES])
{
    struct lambda__process *process;
    await_turn_to_start(lambda, stopped);
    const bool started =
        process_launch(lambda, &process, error) == SLUICE_OK && process_await(process, stopped, error) == SLUICE_OK;
    pthread_mutex_lock(&lambda->host->lock);
    if (started) {
        process->lane = lane;
        lambda->starts_max += lambda->starts_max != 0;
    } else {
        lane_close(lambda, lane);
        lambda->starts_max = MAX(1, lambda->starting / 2);
    }
    lambda->starting--;
    pthread_mutex_unlock(&lambda->host->lock);
    return started ? process : NULL;
}

/* Under host->lock. */
static struct lambda__process *idle_take(struct lambda *lambda, int lane)
{
    struct lambda__process **link = &lambda->idle;
    while (*link != NULL && lane != LANE_NONE && (*link)->lane != lane)
        link = &(*link)->next;
    struct lambda__process *process = *link;
    if (process != NULL)
        *link = process->next;
    return process;
}

/* Under host->lock: the lane in which the caller is to start a process, or LANE_NONE. */
static int vacancy_take(struct lambda *lambda, int lane)
{
    if (lane == LANE_NONE && (unsigned)__builtin_popcountll(lambda->process_lanes) < lambda->limits.processes)
        lane = __builtin_ctzll(~lambda->process_lanes);
    if (lane == LANE_NONE || (lambda->process_lanes & LANE_BIT(lane)) != 0)
        return LANE_NONE;
    lambda->process_lanes |= LANE_BIT(lane);
    return lane;
}

struct lambda__process *lambda__process_take(struct lambda *lambda, int lane, const atomic_bool *stopped,
                                             char error[LAMBDA__ERROR_BYTES])
{
    struct lambda_host *host = lambda->host;
    char words[LAMBDA__ERROR_BYTES];
    struct lambda__process *process;
    for (uint64_t waited_ms = 0;;) {
        pthread_mutex_lock(&host->lock);
        process = idle_take(lambda, lane);
        const int vacancy = process == NULL ? vacancy_take(lambda, lane) : LANE_NONE;
        pthread_mutex_unlock(&host->lock);
        if (vacancy != LANE_NONE)
            return process_add(lambda, vacancy, stopped, error);
        /* Runs are scheduled within the limit, but calls of a delta codec are not. */
        if (process == NULL &&
            (++waited_ms > lambda->limits.deadline_ms || (stopped != NULL && atomic_load(stopped)))) {
            snprintf(error, LAMBDA__ERROR_BYTES, "all of its %u processes are busy", lambda->limits.processes);
            return NULL;
        }
        if (process == NULL) {
            (void)usleep(1000);
            continue;
        }
        if (dead(process)) {
            hear_stderr(process, lambda->slot, true);
            bury(process, words);
            lambda__print(lambda->slot, "one of its processes was %s while idle", words);
        } else if (sandbox_outdated(process->sandbox, process->failed)) {
            lambda__print(lambda->slot, "restarting a sandbox, because the host has replaced a file that it may read");
            part(process);
        } else {
            break;
        }
        process_forget(lambda, process);
    }
    halt(process, false);
    return process;
}

static void look_at(struct lambda *lambda, uint64_t now, uint64_t *until, struct lambda__process **surplus)
{
    /* The first one was at work last. */
    for (struct lambda__process **link = &lambda->idle; *link != NULL;) {
        struct lambda__process *each = *link;
        uint64_t kept_ns = each->resource_count > 0 ? RESOURCE__PROCESS_IDLE_NS : LAMBDA__EXTRA_IDLE_NS;
        uint64_t limit = each->idle_since_ns + (each->halted ? kept_ns : HALT_NS);
        /* A lambda that has chosen their number keeps them, because it may be slow to load. */
        const bool may_end = lambda->options.limits.processes == 0 && (lambda->lanes.busy & LANE_BIT(each->lane)) == 0;
        const bool extra = may_end && each != lambda->idle;
        /* The limit has fallen since it started. Its next run would load a model beyond the budget. */
        const bool ends = may_end && (extra || lambda->lanes.busy != 0) && !lambda->warmth.sheds && has_surplus(lambda);
        hear(each, lambda->slot); /* its threads may print between runs */
        if (!each->halted)
            hear_stderr(each, lambda->slot, false);
        if (!ends && each->halted && !extra) {
            link = &each->next;
        } else if (!ends && now < limit) {
            *until = limit < *until ? limit : *until;
            link = &each->next;
        } else if (!ends && !each->halted) {
            halt(each, true);
        } else {
            lane_close(lambda, each->lane);
            *link = each->next;
            each->next = *surplus;
            *surplus = each;
        }
    }
}

struct lambda__process *lambda__processes_look(struct lambda_host *host, uint64_t now, uint64_t *until)
{
    struct lambda__process *surplus = NULL;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        if (slot->current != NULL)
            look_at(slot->current, now, until, &surplus);
        if (slot->canary != NULL)
            look_at(slot->canary, now, until, &surplus);
    }
    return surplus;
}

void lambda__processes_kill(struct lambda__process *first)
{
    char words[LAMBDA__ERROR_BYTES];
    while (first != NULL) {
        struct lambda__process *next = first->next;
        if (first->pid != 0)
            bury(first, words);
        process_free(first);
        first = next;
    }
}

void lambda__processes_end(struct lambda__process *first)
{
    for (struct lambda__process *each = first; each != NULL; each = each->next)
        part(each);
    lambda__processes_kill(first);
}
