/* Makes and deletes the copies of lambdas' files outside an upload; see protocol/lambda/files/kept_files.h. */
#ifndef CLIENT_LAMBDA_COPIES___H
#define CLIENT_LAMBDA_COPIES___H

#include "client/lambda/lambda__.h"

/* Zero-initialize it. */
struct copies {
    struct job *job; /* NULL: not started */
    void (*done)(struct job *job);
    uint64_t deadline_ns; /* the job's own */
    struct image image;
    struct job *write;
    struct sluice_value *file;
    size_t step;
    unsigned free_copy;
};

/* Can retention remove the files that were uploaded? */
bool copies__needed(const struct map *map);
/* Both take at most half of the job's remaining time, and continue past failures: a full disk must not prevent the
 * retention or the removal that frees it. The first copies every file that a rollback may need. The second deletes the
 * copies of the lambda that the job names. */
void copies__make(struct copies *self, struct job *job, void (*done)(struct job *job));
void copies__delete(struct copies *self, struct job *job, void (*done)(struct job *job));
void copies__deinit(struct copies *self);

#endif
