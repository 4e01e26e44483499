/* Why a camera delivers nothing: the last obstacle that its reader met, and FFmpeg's last messages. */
#ifndef VIDEO_DIAGNOSIS_H
#define VIDEO_DIAGNOSIS_H

#include <pthread.h>
#include <stdarg.h>

#include "core/base/memory/buf.h"

#define DIAGNOSIS_MESSAGES 3

/* Start with zeros and an initialized lock. */
struct diagnosis {
    pthread_mutex_t lock;
    char cause[512];
    char messages[DIAGNOSIS_MESSAGES][128]; /* the newest is last */
};

/* The next three functions apply to the calling thread's diagnosis, and do nothing if it has none. */
void diagnosis_attach(struct diagnosis *self);
/* The words of this URL become *** in messages. */
void diagnosis_hide(const char *url);
void diagnosis_set_cause(const char *cause);
void diagnosis_add_message(const char *format, va_list arguments) __attribute__((format(printf, 1, 0)));

/* Any thread. */
void diagnosis_append(struct diagnosis *self, struct bytes *out);
void diagnosis_forget_messages(struct diagnosis *self);

#endif
