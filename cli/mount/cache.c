#include "cli/mount/cache.h"

#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#define BLOCK_BYTES  (UINT64_C(2) << 20) /* more than the kernel reads at once */
#define BLOCKS       64
#define AHEAD_MAX    4u
#define FETCHERS     4
#define STREAK_BYTES (64u << 10) /* a reader that has come so far wants the whole block */
#define SLACK_BYTES  (1u << 20)  /* the kernel's own read-ahead arrives out of order */

static struct block {
    enum { BLOCK_FREE, BLOCK_QUEUED, BLOCK_LOADING, BLOCK_READY } state;
    char *key;
    struct remote_object object; /* without strings */
    uint64_t index;
    uint64_t used; /* the lowest is replaced, or fetched, first */
    unsigned users;
    char *data;
} blocks[BLOCKS];

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t loaded = PTHREAD_COND_INITIALIZER, queued = PTHREAD_COND_INITIALIZER;
static pthread_t fetchers[FETCHERS];
static size_t fetcher_count;
static uint64_t uses;
static bool stopped;

static struct block *find(const char *key, const struct remote_object *object, uint64_t index)
{
    for (struct block *block = blocks; block < blocks + BLOCKS; block++)
        if (block->state != BLOCK_FREE && block->index == index && remote_object_same(&block->object, object) &&
            strcmp(block->key, key) == 0)
            return block;
    return NULL;
}

/* NULL if all blocks are in use. */
static struct block *enqueue(const char *key, const struct remote_object *object, uint64_t index)
{
    struct block *oldest = NULL;
    for (struct block *block = blocks; block < blocks + BLOCKS; block++)
        if (block->users == 0 && (oldest == NULL || block->used < oldest->used ||
                                  (block->used == oldest->used && oldest->data == NULL && block->data != NULL)))
            oldest = block;
    if (oldest == NULL)
        return NULL;
    free(oldest->key);
    *oldest = (struct block){.state = BLOCK_QUEUED,
                             .key = cli_must(strdup(key)),
                             .object = {.version = object->version,
                                        .epoch = object->epoch,
                                        .size = object->size,
                                        .time_ns = object->time_ns},
                             .index = index,
                             .used = ++uses,
                             .data = oldest->data != NULL ? oldest->data : cli_must(malloc(BLOCK_BYTES))};
    return oldest;
}

static int load(struct block *block)
{
    const uint64_t offset = block->index * BLOCK_BYTES, left = block->object.size - offset;
    block->state = BLOCK_LOADING;
    block->users++;
    pthread_mutex_unlock(&lock);
    int error = remote_read(&fs.remote, block->key, &block->object, offset, left < BLOCK_BYTES ? left : BLOCK_BYTES,
                            block->data);
    pthread_mutex_lock(&lock);
    block->users--;
    block->state = error == 0 ? BLOCK_READY : BLOCK_FREE;
    pthread_cond_broadcast(&loaded);
    return error;
}

static void *fetch(void *unused)
{
    pthread_mutex_lock(&lock);
    while (!stopped) {
        struct block *first = NULL;
        for (struct block *block = blocks; block < blocks + BLOCKS; block++)
            if (block->state == BLOCK_QUEUED && block->users == 0 && (first == NULL || block->used < first->used))
                first = block;
        if (first != NULL)
            (void)load(first);
        else
            pthread_cond_wait(&queued, &lock);
    }
    pthread_mutex_unlock(&lock);
    return unused;
}

static void read_ahead(const struct reading *reading, const char *key, const struct remote_object *object,
                       uint64_t index)
{
    const uint64_t count = 2 * reading->streak / BLOCK_BYTES;
    for (uint64_t i = index + 1; i <= index + (count < AHEAD_MAX ? count : AHEAD_MAX) && i * BLOCK_BYTES < object->size;
         i++)
        if (find(key, object, i) == NULL && enqueue(key, object, i) != NULL)
            pthread_cond_signal(&queued);
    /* A long stream reuses the blocks behind it, instead of displacing those of other files. */
    struct block *behind = count > AHEAD_MAX && index >= 2 ? find(key, object, index - 2) : NULL;
    if (behind != NULL)
        behind->used = 0;
}

static void reply_direct(fuse_req_t request, const char *key, const struct remote_object *object, uint64_t offset,
                         size_t size)
{
    char *buffer = cli_must(malloc(size));
    int error = remote_read(&fs.remote, key, object, offset, size, buffer);
    if (error == 0)
        fuse_reply_buf(request, buffer, size);
    else
        fuse_reply_err(request, error);
    free(buffer);
}

void cache_reply(fuse_req_t request, struct reading *reading, const char *key, const struct remote_object *object,
                 uint64_t offset, size_t size)
{
    const uint64_t first = offset / BLOCK_BYTES, count = (offset + size - 1) / BLOCK_BYTES - first + 1;
    struct block *taken[2] = {NULL};
    struct iovec parts[2];
    size_t ready = 0, done = 0;
    int error = 0;
    pthread_mutex_lock(&lock);
    const bool continues = offset + size + SLACK_BYTES >= reading->next && offset <= reading->next + SLACK_BYTES;
    reading->streak = continues ? reading->streak + size : 0;
    reading->next = offset + size;
    for (size_t i = 0; i < count && count <= 2; i++) {
        taken[i] = find(key, object, first + i);
        if (taken[i] == NULL && reading->streak >= STREAK_BYTES && size < object->size)
            taken[i] = enqueue(key, object, first + i);
        if (taken[i] != NULL) {
            taken[i]->users++;
            taken[i]->used = ++uses;
        }
    }
    read_ahead(reading, key, object, first);
    /* Fetchers skip the blocks that readers have taken, so a reader loads all of its own before it waits. */
    for (size_t i = 0; i < 2; i++)
        if (taken[i] != NULL && taken[i]->state == BLOCK_QUEUED && error == 0)
            error = load(taken[i]);
    for (; error == 0 && ready < 2 && taken[ready] != NULL; ready++) {
        struct block *block = taken[ready];
        while (block->state == BLOCK_LOADING)
            pthread_cond_wait(&loaded, &lock);
        if (block->state != BLOCK_READY)
            break;
        const size_t at = (offset + done) % BLOCK_BYTES;
        parts[ready] =
            (struct iovec){block->data + at, size - done < BLOCK_BYTES - at ? size - done : BLOCK_BYTES - at};
        done += parts[ready].iov_len;
    }
    pthread_mutex_unlock(&lock);
    if (error != 0)
        fuse_reply_err(request, error);
    else if (done == size)
        fuse_reply_iov(request, parts, (int)ready);
    else
        reply_direct(request, key, object, offset, size);
    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < 2; i++)
        if (taken[i] != NULL)
            taken[i]->users--;
    pthread_mutex_unlock(&lock);
}

void cache_start(void)
{
    while (fetcher_count < FETCHERS && pthread_create(&fetchers[fetcher_count], NULL, fetch, NULL) == 0)
        fetcher_count++;
}

void cache_stop(void)
{
    pthread_mutex_lock(&lock);
    stopped = true;
    pthread_cond_broadcast(&queued);
    pthread_mutex_unlock(&lock);
    while (fetcher_count > 0)
        pthread_join(fetchers[--fetcher_count], NULL);
}
