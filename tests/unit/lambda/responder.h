/* A thread that carries out the requests of lambda_env.send, one after another. */
#ifndef TEST_LAMBDA_RESPONDER_H
#define TEST_LAMBDA_RESPONDER_H

#include <pthread.h>

#include "core/base/clock.h"
#include "core/lambda/lambda.h"

struct responder {
    enum sluice_status (*serve)(void *arg, struct run_request *request);
    void *arg;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct run_request *requests, **end;
    bool stopping;
};

static inline void *responder_run(void *arg)
{
    struct responder *self = arg;
    pthread_mutex_lock(&self->lock);
    while (self->requests != NULL || !self->stopping) {
        struct run_request *request = self->requests;
        if (request == NULL) {
            pthread_cond_wait(&self->wake, &self->lock);
            continue;
        }
        self->requests = request->next;
        if (self->requests == NULL)
            self->end = &self->requests;
        pthread_mutex_unlock(&self->lock);
        request->next = NULL;
        request->status =
            clock_monotonic_ns() < request->deadline_ns ? self->serve(self->arg, request) : SLUICE_DEADLINE;
        lambda_host_respond(request);
        pthread_mutex_lock(&self->lock);
    }
    pthread_mutex_unlock(&self->lock);
    return NULL;
}

static inline bool responder_start(struct responder *self, enum sluice_status (*serve)(void *, struct run_request *),
                                   void *arg)
{
    *self = (struct responder){.serve = serve,
                               .arg = arg,
                               .lock = PTHREAD_MUTEX_INITIALIZER,
                               .wake = PTHREAD_COND_INITIALIZER,
                               .end = &self->requests};
    return pthread_create(&self->thread, NULL, responder_run, self) == 0;
}

static inline void responder_take(struct responder *self, struct run_request *requests)
{
    pthread_mutex_lock(&self->lock);
    for (*self->end = requests; *self->end != NULL;)
        self->end = &(*self->end)->next;
    pthread_mutex_unlock(&self->lock);
    pthread_cond_signal(&self->wake);
}

static inline void responder_stop(struct responder *self)
{
    pthread_mutex_lock(&self->lock);
    self->stopping = true;
    pthread_mutex_unlock(&self->lock);
    pthread_cond_signal(&self->wake);
    pthread_join(self->thread, NULL);
}

#endif
