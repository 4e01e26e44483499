#include "video/output/backlog.h"

#include "cli/common/cli.h"

struct backlog_item {
    struct backlog_item *next;
    struct frame frame;
};

static uint64_t cost_of(const struct frame *frame)
{
    return sizeof(struct backlog_item) + sizeof(struct buf) + frame->data->size;
}

void backlog_init(struct backlog *self, uint64_t bytes_max)
{
    *self = (struct backlog){
        .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER, .bytes_max = bytes_max, .gap = "start"};
}

void backlog_continue(struct backlog *self, int64_t resumed_ns)
{
    self->gap = NULL;
    self->resumed_ns = resumed_ns;
}

static bool fits(const struct backlog *self, const struct frame *frame)
{
    return self->first == NULL || self->bytes + cost_of(frame) <= self->bytes_max;
}

bool backlog_push(struct backlog *self, const struct frame *frame, bool wait)
{
    pthread_mutex_lock(&self->lock);
    while (wait && !fits(self, frame))
        pthread_cond_wait(&self->changed, &self->lock);
    const bool accepted = fits(self, frame) && (frame->key || !self->overflowed);
    if (accepted) {
        struct backlog_item *item = cli_must(malloc(sizeof(*item)));
        *item = (struct backlog_item){.frame = *frame};
        (void)buf_ref(frame->data);
        if (self->overflowed)
            item->frame.gap = "buffer";
        *(self->first != NULL ? &self->last->next : &self->first) = item;
        self->last = item;
        self->bytes += cost_of(frame);
        self->count++;
    } else {
        self->dropped++;
    }
    self->overflowed = !accepted;
    pthread_mutex_unlock(&self->lock);
    pthread_cond_broadcast(&self->changed);
    return accepted;
}

void backlog_close(struct backlog *self)
{
    pthread_mutex_lock(&self->lock);
    self->closed = true;
    pthread_mutex_unlock(&self->lock);
    pthread_cond_broadcast(&self->changed);
}

static bool take(struct backlog *self, bool wait, struct frame *out)
{
    pthread_mutex_lock(&self->lock);
    while (wait && self->first == NULL && !self->closed)
        pthread_cond_wait(&self->changed, &self->lock);
    struct backlog_item *item = self->first;
    const bool found = item != NULL;
    if (found) {
        *out = item->frame;
        self->first = item->next;
        self->bytes -= cost_of(out);
        self->count--;
        free(item);
    }
    pthread_mutex_unlock(&self->lock);
    pthread_cond_broadcast(&self->changed);
    return found;
}

bool backlog_pop(struct backlog *self, bool wait, struct frame *out)
{
    while (take(self, wait, out)) {
        if (self->gap == NULL)
            self->gap = out->gap;
        if (self->gap != NULL && out->key) {
            out->gap = self->gap;
            self->gap = NULL;
            self->resumed_ns = out->time_ns;
        }
        /* An earlier frame is a leading frame of an open group, and refers to what was lost. */
        if (self->gap == NULL && out->time_ns >= self->resumed_ns)
            return true;
        self->dropped++;
        buf_unref(out->data);
    }
    return false;
}
