/* Worker threads, and a bounded queue of jobs for them. */
#ifndef CLI_COPY_WORKERS_H
#define CLI_COPY_WORKERS_H

#include <stddef.h>

#define WORKERS_MAX 64

struct workers;

/* The workers call `run` with each job. Exits the process if it cannot start them. */
struct workers *workers_create(size_t count, void (*run)(void *job));
/* Waits while the queue is full. */
void workers_add(struct workers *self, void *job);
/* Waits until all jobs have finished. */
void workers_drain(struct workers *self);
/* The same, and then ends the workers. */
void workers_destroy(struct workers *self);

#endif
