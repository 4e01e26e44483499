/* Users' code in this process that ends it: who it was, and what the next start learns of that. */
#ifndef LAMBDA_CRASH_INTERNAL_H
#define LAMBDA_CRASH_INTERNAL_H

#include <string.h>

#include "core/lambda/lambda__.h"

/* --- crash.c --------------------------------------------------------------------------------------------------------
 */

/* What of a library this thread runs; a crash is its then. */
struct lambda__running {
    const struct lambda__library *library; /* NULL: none */
    const struct sluice_event *event;      /* of a callback */
    const char *step;                      /* else */
};
extern _Thread_local struct lambda__running lambda__running;

/* The program starts again when a lambda in this process has crashed, once env.crashed was told. For one host. */
void lambda__crash_watch(struct lambda_host *host);
/* Who calls exit() gets to us before libraries have been cleaned up that others still use. Once for each library that
 * is loaded, since those lie above what was there before. */
void lambda__crash_watch_exit(void);
void lambda__crash_unwatch(struct lambda_host *host);
/* Was this program started again because of this version, and the cluster has not heard of it? Tells it, and answers
 * false once that has succeeded. */
bool lambda__crash_untold(struct lambda_host *host, const struct lambda *lambda);

/* The calling thread will run users' code: it has a mark, and a stack for its signal handlers, so that it may also have
 * run out of its own. To be given back at its end. */
void *lambda__crash_join(struct lambda_host *host);
void lambda__crash_part(void *stack);

/* --- marks.c: what a thread runs, where the next start finds it -----------------------------------------------------
 */

struct lambda__at_work {
    char name[LAMBDA_NAME_BYTES_MAX + 1];
    uint32_t shard;
    uint16_t ends; /* of this process, in a row */
    uint16_t asks; /* 1: it waits for the store, and has no part in an end */
    uint64_t version, revision;
};
extern _Thread_local struct lambda__at_work *lambda__at_work; /* NULL: it has none */

static inline void lambda__work_begin(const struct lambda *lambda, uint32_t shard, uint64_t revision)
{
    struct lambda__at_work *mark = lambda__at_work;
    if (mark == NULL)
        return;
    memcpy(mark->name, lambda->slot->name, sizeof(mark->name));
    mark->shard = shard;
    mark->revision = revision;
    mark->version = lambda->version;
}
static inline void lambda__work_end(void)
{
    if (lambda__at_work != NULL)
        lambda__at_work->version = 0;
}
static inline void lambda__work_asks(bool asks)
{
    if (lambda__at_work != NULL)
        lambda__at_work->asks = asks;
}

void lambda__marks_open(struct lambda_host *host);
/* This end is a good one. */
void lambda__marks_close(struct lambda_host *host);
/* The process is about to end itself. A signal handler may call this. */
void lambda__marks_own_end(void);
/* The calling thread has one from now on. */
void lambda__marks_join(struct lambda_host *host);

#endif
