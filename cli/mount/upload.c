/* A thread per large file uploads the chunks that a program has finished. Nothing is visible before the commit, and a
 * write into what has been sent only wastes the upload. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/mount/draft.h"

#define PART_BYTES (16 * SLUICE_CHUNK_BYTES)

struct upload {
    uint64_t written; /* the program has written every byte before this */
    uint64_t claimed; /* the thread has read, or is reading, the bytes before this */
    bool running, stopping, spoiled;
    bool discarded; /* the thread frees it */
    char *key;      /* NULL: no thread was started */
    int spool;
    struct remote_upload stored;
    pthread_cond_t changed;
};

static void destroy(struct upload *self)
{
    pthread_cond_destroy(&self->changed);
    free(self->key);
    free(self);
}

static void *run(void *arg)
{
    struct upload *self = arg;
    const struct remote_write write = {.key = self->key};
    pthread_mutex_lock(&fs.lock);
    while (!self->stopping && !self->spoiled) {
        const uint64_t ready = self->written - self->written % SLUICE_CHUNK_BYTES;
        if (ready <= self->claimed) {
            pthread_cond_wait(&self->changed, &fs.lock);
            continue;
        }
        const uint64_t end = self->claimed = ready - self->claimed > PART_BYTES ? self->claimed + PART_BYTES : ready;
        if (UNLOCKED(remote_upload_send(&fs.remote, &write, &self->stored, self->spool, end)) != 0)
            self->spoiled = true; /* the commit starts again, and reports the error if it persists */
    }
    if (self->spoiled) {
        pthread_mutex_unlock(&fs.lock);
        remote_upload_abort(&fs.remote, self->key, &self->stored);
        pthread_mutex_lock(&fs.lock);
    }
    (void)close(self->spool);
    self->running = false;
    pthread_cond_broadcast(&self->changed);
    if (self->discarded)
        destroy(self);
    pthread_mutex_unlock(&fs.lock);
    return NULL;
}

void upload_invalidate(struct draft *draft, uint64_t offset)
{
    struct upload *self = draft->upload;
    if (self == NULL || offset >= self->written)
        return;
    self->written = offset;
    self->spoiled = self->spoiled || offset < self->claimed;
    pthread_cond_broadcast(&self->changed);
}

void upload_advance(struct inode *inode, uint64_t offset, uint64_t end)
{
    struct draft *draft = inode->draft;
    if (draft->upload == NULL && offset == 0 && !inode->unlinked) {
        draft->upload = cli_must(calloc(1, sizeof(*draft->upload)));
        pthread_cond_init(&draft->upload->changed, NULL);
    }
    struct upload *self = draft->upload;
    if (self == NULL || offset != self->written)
        return;
    self->written = end;
    if (self->key == NULL && end > REMOTE_PLAIN_BYTES) {
        pthread_t thread;
        self->key = cli_must(strdup(inode->entry.key));
        self->spool = dup(draft->spool);
        self->running = self->spool >= 0 && pthread_create(&thread, NULL, run, self) == 0;
        if (self->running)
            pthread_detach(thread);
        else if (self->spool >= 0)
            (void)close(self->spool);
    }
    if (end / SLUICE_CHUNK_BYTES != offset / SLUICE_CHUNK_BYTES)
        pthread_cond_broadcast(&self->changed);
}

void upload_finish(struct inode *inode, struct remote_upload *out)
{
    struct upload *self = inode->draft->upload;
    *out = (struct remote_upload){0};
    if (self == NULL)
        return;
    self->stopping = true;
    self->spoiled = self->spoiled || (self->key != NULL && strcmp(self->key, inode->entry.key) != 0);
    pthread_cond_broadcast(&self->changed);
    while (self->running)
        pthread_cond_wait(&self->changed, &fs.lock);
    if (!self->spoiled)
        *out = self->stored;
    destroy(self);
    inode->draft->upload = NULL;
}

void upload_discard(struct draft *draft)
{
    struct upload *self = draft->upload;
    draft->upload = NULL;
    if (self != NULL && self->running) {
        self->discarded = self->spoiled = true;
        pthread_cond_broadcast(&self->changed);
    } else if (self != NULL) {
        destroy(self);
    }
}
