/* The state that the storage engine's threads share: its queue, its progress and its failure. */
#include <errno.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions.h"

void store__ring_news(struct store *self)
{
    uint64_t one = 1;
    ssize_t written;
    (void)atomic_fetch_add(&self->rung, 1);
    do
        written = write(self->news_fd, &one, sizeof(one));
    while (written < 0 && errno == EINTR);
    ASSERT(written == (ssize_t)sizeof(one) || errno == EAGAIN);
}

void store__fail(struct store *self, enum sluice_status status)
{
    int none = SLUICE_OK;
    pthread_mutex_lock(&self->mutex);
    if (atomic_compare_exchange_strong(&self->error, &none, (int)status))
        LOG_ERROR("store", "the storage engine has stopped writing: %s", sluice_status_text(status));
    pthread_cond_broadcast(&self->progress);
    pthread_mutex_unlock(&self->mutex);
    store__ring_news(self);
}

void store__hurry(struct store *self)
{
    if (!atomic_exchange(&self->hurried, true))
        sem_post(&self->hurry);
}

bool store__queue_now(struct store *self, struct store_item *item)
{
    if (!queue_push(self->queue, item))
        return false;
    store__hurry(self);
    return true;
}

bool store_next_group(const struct store *self, uint32_t from, uint32_t *group)
{
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(self->cold.db, self->cold.walk);
    bool found = false;
    for (size_t i = 0; i < COLD_KINDS; i++) {
        cold_key key;
        uint32_t number;
        rocksdb_iter_seek(iterator, (const char *)key, cold__head(key, cold_kinds[i], from));
        if (cold__group_at(iterator, cold_kinds[i], &number) && (!found || number < *group)) {
            *group = number;
            found = true;
        }
    }
    rocksdb_iter_destroy(iterator);
    return found;
}

bool store_full(const struct store *self)
{
    return atomic_load(&self->full);
}

uint64_t store_free_bytes(const char *path, uint64_t *total)
{
    struct statvfs found;
    *total = 0;
    if (statvfs(path, &found) != 0)
        return 0;
    *total = (uint64_t)found.f_blocks * found.f_frsize;
    return (uint64_t)found.f_bavail * found.f_frsize;
}

const struct cold *store__cold(const struct store_group *group)
{
    return &group->store->cold;
}

struct fetcher *store__fetcher(const struct store_group *group)
{
    return group->store->fetcher;
}

uint64_t store__indexed(const struct store_group *group)
{
    return atomic_load(&group->indexed);
}

bool store__stopping(struct store *self)
{
    pthread_mutex_lock(&self->mutex);
    bool stop = self->stop;
    pthread_mutex_unlock(&self->mutex);
    return stop;
}
