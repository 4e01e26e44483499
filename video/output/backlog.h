/* A bounded queue of frames between two threads. After a loss it delivers only frames that can be decoded. */
#ifndef VIDEO_BACKLOG_H
#define VIDEO_BACKLOG_H

#include <pthread.h>

#include "video/frame.h"

struct backlog {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct backlog_item *first, *last;
    uint64_t bytes_max;
    _Atomic uint64_t bytes, count, dropped;
    bool closed;
    bool overflowed;    /* the producer's: it waits for a key frame that fits */
    const char *gap;    /* the consumer's: why it waits for a key frame. It sets this when it loses a frame itself. */
    int64_t resumed_ns; /* the consumer's: the time of the key frame after the last gap */
};

void backlog_init(struct backlog *self, uint64_t bytes_max);
/* Adds a reference to the frame's data. If the queue is full, it either waits, or drops the frame and returns false. */
bool backlog_push(struct backlog *self, const struct frame *frame, bool wait);
/* Before the first push: the frames continue a recording whose last gap ended at this time, and need no key frame. */
void backlog_continue(struct backlog *self, int64_t resumed_ns);
/* The producer has finished. */
void backlog_close(struct backlog *self);
/* The caller owns the frame's data. Only a key frame has a gap. False: the queue is empty, and closed if `wait`. */
bool backlog_pop(struct backlog *self, bool wait, struct frame *out);

#endif
