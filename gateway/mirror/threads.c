/* The threads of mirror.h: workers that take tasks from one queue, and the supervisor. */
#include <curl/curl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>

#include "gateway/mirror/mirror__.h"

#define WORKERS_MAX        16u
#define WAITING_MAX        1024u
#define TIMEOUT_MS_DEFAULT 5000u
#define AGAIN_NS           (50 * NS_PER_MS)
#define IDLE_NS            (10 * NS_PER_S) /* then a worker closes its client, which nobody drives meanwhile */

struct mirrors {
    struct local_store model; /* which each thread copies */
    atomic_bool stop;
    pthread_mutex_t lock; /* of all below */
    pthread_cond_t has_task, has_change;
    struct mirror_task *tasks; /* by due_ns */
    size_t task_count;         /* waiting or running */
    pthread_t threads[WORKERS_MAX + 1];
    size_t thread_count, worker_count;
    bool supervising, changed, has_curl;
    struct emit metrics;
};

/* With the lock. False: the time has passed. */
static bool wait_on(struct mirrors *self, pthread_cond_t *condition, uint64_t duration_ns)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    duration_ns += (uint64_t)until.tv_nsec;
    until.tv_sec += (time_t)(duration_ns / NS_PER_S);
    until.tv_nsec = (long)(duration_ns % NS_PER_S);
    return pthread_cond_clockwait(condition, &self->lock, CLOCK_MONOTONIC, &until) == 0;
}

/* With the lock. Signals stay with the program's own threads. */
static bool start_thread(struct mirrors *self, void *(*run)(void *))
{
    sigset_t all, before;
    self->has_curl = self->has_curl || curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
    if (atomic_load(&self->stop) || !self->has_curl)
        return false;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = pthread_create(&self->threads[self->thread_count], NULL, run, self) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (started)
        pthread_setname_np(self->threads[self->thread_count++], "mirror");
    return started;
}

static void *supervise(void *arg)
{
    struct mirrors *self = arg;
    struct local_store store = self->model;
    struct supervisor supervisor = {0};
    while (!atomic_load(&self->stop)) {
        struct emit metrics = {0};
        supervisor__turn(&supervisor, &store);
        if (supervisor.records != NULL)
            status__emit_metrics(&store, supervisor.records, &metrics);
        pthread_mutex_lock(&self->lock);
        emit_free(&self->metrics);
        self->metrics = metrics;
        if (!self->changed && !atomic_load(&self->stop))
            (void)wait_on(self, &self->has_change, NS_PER_S);
        self->changed = false;
        pthread_mutex_unlock(&self->lock);
    }
    supervisor__deinit(&supervisor);
    local__close(&store);
    return NULL;
}

static void wake_supervisor(struct mirrors *self, bool changed)
{
    pthread_mutex_lock(&self->lock);
    self->supervising = self->supervising || start_thread(self, supervise);
    self->changed |= changed;
    if (changed)
        pthread_cond_signal(&self->has_change);
    pthread_mutex_unlock(&self->lock);
}

/* With the lock. */
static void enqueue(struct mirrors *self, struct mirror_task *task, uint64_t due_ns)
{
    struct mirror_task **link = &self->tasks;
    while (*link != NULL && (*link)->due_ns <= due_ns)
        link = &(*link)->next;
    task->due_ns = due_ns;
    task->next = *link;
    *link = task;
    pthread_cond_signal(&self->has_task);
}

/* NULL: the queue has stayed empty for a while, or is empty for good. */
static struct mirror_task *dequeue(struct mirrors *self, bool *last)
{
    struct mirror_task *task;
    pthread_mutex_lock(&self->lock);
    for (bool patient = true;;) {
        uint64_t now = clock_monotonic_ns();
        task = self->tasks;
        *last = atomic_load(&self->stop) && task == NULL;
        if (*last || (task != NULL ? task->due_ns <= now : !patient))
            break;
        patient = wait_on(self, &self->has_task, task != NULL ? task->due_ns - now : IDLE_NS) || task != NULL;
    }
    if (task != NULL)
        self->tasks = task->next;
    pthread_mutex_unlock(&self->lock);
    return task;
}

static bool run(struct local_store *store, struct mirror_task *task)
{
    static bool (*const operations[])(struct local_store *, struct mirror_task *) = {
        [MIRROR_PUT] = admin__put,          [MIRROR_GET] = status__get,         [MIRROR_DELETE] = admin__delete,
        [MIRROR_CALL_TARGET] = ends__serve, [MIRROR_CALL_SOURCE] = ends__serve, [MIRROR_FIND] = cuts__read,
        [MIRROR_SNAPSHOT] = cuts__read,     [MIRROR_LIST] = cuts__read};
    store->deadline_ns = task->deadline_ns;
    store->after_ns = task->call.after_ns;
    return local__has_time(store) && local__connect(store) && operations[task->operation](store, task) &&
           (!task->output.failed || local__no_memory(store));
}

static void serve(struct mirrors *self, struct local_store *store, struct mirror_task *task)
{
    bool good = run(store, task), waited = task->why[0] != '\0';
    uint64_t now = clock_monotonic_ns();
    bool behind = !good && store->status == SLUICE_AGAIN, late = now >= task->deadline_ns;
    /* An attempt that the deadline has cut short keeps the message that names the site. */
    bool cut_short = !good && waited && late;
    if (!cut_short)
        (void)snprintf(task->why, sizeof(task->why), "%s", good ? "" : store->why);
    if (!good)
        task->answer = (struct sluice_answer){.status = behind || cut_short ? SLUICE_DEADLINE : store->status};
    task->answer.detail = task->why;
    if (good && (task->operation == MIRROR_PUT || task->operation == MIRROR_DELETE))
        wake_supervisor(self, true);
    pthread_mutex_lock(&self->lock);
    if (behind && !late)
        enqueue(self, task, now + 2 * AGAIN_NS < task->deadline_ns ? now + AGAIN_NS : task->deadline_ns);
    else
        self->task_count--;
    pthread_mutex_unlock(&self->lock);
    if (!behind || late)
        task->done(task);
}

static void *work(void *arg)
{
    struct mirrors *self = arg;
    struct local_store store = self->model;
    for (bool last = false; !last;) {
        struct mirror_task *task = dequeue(self, &last);
        if (task != NULL)
            serve(self, &store, task);
        else
            local__close(&store);
    }
    return NULL;
}

bool mirrors_submit(struct mirrors *self, struct mirror_task *task)
{
    uint64_t now = clock_monotonic_ns();
    task->deadline_ns = now + (task->call.timeout_ms != 0 ? task->call.timeout_ms : TIMEOUT_MS_DEFAULT) * NS_PER_MS;
    /* Reads that wait for a site must leave room for its pages. */
    size_t room = task->operation >= MIRROR_FIND ? WAITING_MAX : 2 * WAITING_MAX;
    pthread_mutex_lock(&self->lock);
    if (self->worker_count < MIN(self->task_count + 1, WORKERS_MAX))
        self->worker_count += start_thread(self, work);
    bool taken = self->worker_count > 0 && self->task_count < room && !atomic_load(&self->stop);
    if (taken) {
        self->task_count++;
        enqueue(self, task, now);
    }
    pthread_mutex_unlock(&self->lock);
    return taken;
}

void mirror_task_deinit(struct mirror_task *self)
{
    void **kept = (void **)(void *)self->kept.out.data;
    for (size_t i = 0; i < self->kept.out.size / sizeof(*kept); i++)
        sluice_answer_free(kept[i]);
    emit_free(&self->kept);
    emit_free(&self->objects);
    emit_free(&self->output);
}

void mirrors_notice(struct mirrors *self, const struct sluice_client *client)
{
    const struct map *map = sluice__map(client);
    if (map != NULL && map->mirror_count > 0)
        wake_supervisor(self, false);
}

void mirrors_emit_metrics(struct mirrors *self, struct emit *out)
{
    pthread_mutex_lock(&self->lock);
    if (!self->metrics.failed)
        emit_bytes(out, self->metrics.out.data, self->metrics.out.size);
    pthread_mutex_unlock(&self->lock);
}

struct mirrors *mirrors_create(const struct sluice_options *options, uint64_t value_bytes_max)
{
    struct mirrors *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->model = (struct local_store){.options = *options, .value_bytes_max = value_bytes_max, .stop = &self->stop};
    pthread_mutex_init(&self->lock, NULL);
    pthread_cond_init(&self->has_task, NULL);
    pthread_cond_init(&self->has_change, NULL);
    return self;
}

void mirrors_stop(struct mirrors *self)
{
    if (self == NULL)
        return;
    pthread_mutex_lock(&self->lock);
    atomic_store(&self->stop, true);
    pthread_cond_broadcast(&self->has_task);
    pthread_cond_broadcast(&self->has_change);
    pthread_mutex_unlock(&self->lock);
    while (self->thread_count > 0)
        pthread_join(self->threads[--self->thread_count], NULL);
}

void mirrors_destroy(struct mirrors *self)
{
    if (self == NULL)
        return;
    mirrors_stop(self);
    if (self->has_curl)
        curl_global_cleanup();
    emit_free(&self->metrics);
    pthread_cond_destroy(&self->has_change);
    pthread_cond_destroy(&self->has_task);
    pthread_mutex_destroy(&self->lock);
    free(self);
}
