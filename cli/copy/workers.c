#include "cli/copy/workers.h"

#include <pthread.h>
#include <stdlib.h>

#include "cli/common/cli.h"

/* The walk runs this far ahead of the transfers, so the progress of most trees has a total almost at once. */
#define JOBS_MAX 32768

struct workers {
    pthread_mutex_t lock;
    pthread_cond_t added, finished;
    void (*run)(void *job);
    size_t first, waiting, running, thread_count;
    bool closed;
    pthread_t threads[WORKERS_MAX];
    void *jobs[JOBS_MAX];
};

static void *work(void *arg)
{
    struct workers *self = arg;
    pthread_mutex_lock(&self->lock);
    while (self->waiting > 0 || !self->closed) {
        if (self->waiting == 0) {
            pthread_cond_wait(&self->added, &self->lock);
            continue;
        }
        void *job = self->jobs[self->first];
        self->first = (self->first + 1) % JOBS_MAX;
        self->waiting--;
        self->running++;
        pthread_mutex_unlock(&self->lock);
        self->run(job);
        pthread_mutex_lock(&self->lock);
        self->running--;
        pthread_cond_signal(&self->finished);
    }
    pthread_mutex_unlock(&self->lock);
    return NULL;
}

struct workers *workers_create(size_t count, void (*run)(void *job))
{
    struct workers *self = cli_must(calloc(1, sizeof(*self)));
    pthread_mutex_init(&self->lock, NULL);
    pthread_cond_init(&self->added, NULL);
    pthread_cond_init(&self->finished, NULL);
    self->run = run;
    while (self->thread_count < count && pthread_create(&self->threads[self->thread_count], NULL, work, self) == 0)
        self->thread_count++;
    if (self->thread_count == 0) {
        cli_complain(NULL, "cannot start a thread");
        exit(CLI_ERROR);
    }
    return self;
}

void workers_add(struct workers *self, void *job)
{
    pthread_mutex_lock(&self->lock);
    while (self->waiting == JOBS_MAX)
        pthread_cond_wait(&self->finished, &self->lock);
    self->jobs[(self->first + self->waiting++) % JOBS_MAX] = job;
    pthread_cond_signal(&self->added);
    pthread_mutex_unlock(&self->lock);
}

void workers_drain(struct workers *self)
{
    pthread_mutex_lock(&self->lock);
    while (self->waiting + self->running > 0)
        pthread_cond_wait(&self->finished, &self->lock);
    pthread_mutex_unlock(&self->lock);
}

void workers_destroy(struct workers *self)
{
    pthread_mutex_lock(&self->lock);
    self->closed = true;
    pthread_cond_broadcast(&self->added);
    pthread_mutex_unlock(&self->lock);
    for (size_t i = 0; i < self->thread_count; i++)
        pthread_join(self->threads[i], NULL);
    pthread_cond_destroy(&self->finished);
    pthread_cond_destroy(&self->added);
    pthread_mutex_destroy(&self->lock);
    free(self);
}
