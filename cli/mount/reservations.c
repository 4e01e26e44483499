/* O_EXCL across mounts. A new file has no object before its commit, so its key is reserved in the meantime. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/draft.h"
#include "core/base/clock.h"

#define RENEW_NS (10 * NS_PER_S) /* a third of a reservation's life */

struct reservation {
    char *key;
    char holder[REMOTE_ID_BYTES];
    uint64_t renewed_ns;
    bool renewing;
    UT_hash_handle hh;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct reservation *reservations;
static bool stopped;

static void destroy(struct reservation *self)
{
    free(self->key);
    free(self);
}

int reservation_take(const char *key)
{
    struct reservation *self = cli_must(calloc(1, sizeof(*self)));
    struct remote_object object = {0};
    self->key = cli_must(strdup(key));
    self->renewed_ns = clock_monotonic_ns();
    remote_new_id(self->holder);
    int error = remote_reserve(&fs.remote, key, self->holder);
    if (error != 0 && error != ENOSPC) { /* With full volatile pools, only the commit's condition is left. */
        destroy(self);
        return error;
    }
    pthread_mutex_lock(&lock);
    HASH_ADD_KEYPTR(hh, reservations, self->key, strlen(self->key), self);
    pthread_mutex_unlock(&lock);
    /* The previous holder committed before it released, so this read sees its object. */
    error = remote_stat(&fs.remote, key, 0, 0, &object);
    remote_object_free(&object);
    if (error == ENOENT)
        return 0;
    reservation_release(key);
    return error == 0 ? EEXIST : error;
}

void reservation_release(const char *key)
{
    struct reservation *self;
    pthread_mutex_lock(&lock);
    for (;;) {
        HASH_FIND_STR(reservations, key, self);
        if (self == NULL || !self->renewing)
            break;
        pthread_cond_wait(&changed, &lock);
    }
    if (self != NULL)
        HASH_DEL(reservations, self);
    pthread_mutex_unlock(&lock);
    if (self == NULL)
        return;
    (void)remote_release(&fs.remote, key, self->holder); /* otherwise it expires */
    destroy(self);
}

void *reservations_run(void *unused)
{
    pthread_mutex_lock(&lock);
    while (!stopped) {
        const struct timespec until = timespec_of(clock_realtime_ns() + NS_PER_S);
        (void)pthread_cond_timedwait(&changed, &lock, &until);
        for (struct reservation *self = reservations; self != NULL && !stopped; self = self->hh.next) {
            if (clock_monotonic_ns() < self->renewed_ns + RENEW_NS)
                continue;
            self->renewing = true;
            pthread_mutex_unlock(&lock);
            (void)remote_reserve(&fs.remote, self->key,
                                 self->holder); /* if it is lost, the commit's condition decides */
            pthread_mutex_lock(&lock);
            self->renewed_ns = clock_monotonic_ns();
            self->renewing = false;
            pthread_cond_broadcast(&changed);
        }
    }
    pthread_mutex_unlock(&lock);
    return unused;
}

void reservations_stop(void)
{
    pthread_mutex_lock(&lock);
    stopped = true;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}
