/* The file is not synced. If a crash leaves an older one, the last period only seems longer. */
#include "core/lambda/timers/downtime__.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/log/log.h"

constexpr uint32_t FORMAT = 1;
constexpr uint32_t PERIODS_MAX = 30;
/* A ready node reports twice a second. */
constexpr uint64_t SILENCE_NS = 2 * NS_PER_S;
/* A node that runs timeouts but stays unready, as beside a shard without a quorum, holds them back for this long. */
constexpr uint64_t UNREADY_MAX_NS = 600 * NS_PER_S;

struct period {
    uint64_t from, to;
};

/* The file, which fits in one sector. */
struct record {
    uint32_t checksum; /* of the rest */
    uint32_t format;
    uint64_t ready_ns;                  /* when the node was last ready; 0: never */
    struct period periods[PERIODS_MAX]; /* oldest first; the unused ones, at the start, are zero */
};
static_assert(sizeof(struct record) == 496, "frozen layout");

struct downtime {
    pthread_mutex_t lock;
    struct record record;
    struct period restore;
    bool was_ready;      /* since this process started */
    uint64_t noticed_ns; /* when a timeout first met the current period; 0: none has */
    char *path;
    uint64_t saved_ns; /* the `ready_ns` in the file */
    bool has_warned;
};

static uint32_t checksum_of(const struct record *record)
{
    return crc32c(&record->format, sizeof(*record) - sizeof(record->checksum));
}

static void load(struct downtime *self)
{
    struct record stored;
    const int fd = open(self->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (read(fd, &stored, sizeof(stored)) == (ssize_t)sizeof(stored) && stored.format == FORMAT &&
        stored.checksum == checksum_of(&stored))
        self->record = stored;
    else
        LOG_WARN("lambda", "%s is corrupt, so this restart counts toward the timeouts of fan-ins", self->path);
    (void)close(fd);
    self->saved_ns = self->record.ready_ns;
}

struct downtime *downtime_create(const char *path)
{
    struct downtime *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->path = path != NULL ? strdup(path) : NULL;
    if (path != NULL && self->path == NULL) {
        free(self);
        return NULL;
    }
    pthread_mutex_init(&self->lock, NULL);
    self->record.format = FORMAT;
    if (self->path != NULL)
        load(self);
    return self;
}

void downtime_destroy(struct downtime *self)
{
    if (self == NULL)
        return;
    pthread_mutex_destroy(&self->lock);
    free(self->path);
    free(self);
}

static bool is_down(const struct downtime *self, uint64_t now)
{
    return self->record.ready_ns != 0 && now > self->record.ready_ns + (self->was_ready ? SILENCE_NS : 0);
}

void downtime_note_ready(struct downtime *self, uint64_t now)
{
    struct record *record = &self->record;
    pthread_mutex_lock(&self->lock);
    if (is_down(self, now)) {
        memmove(record->periods, record->periods + 1, (PERIODS_MAX - 1) * sizeof(*record->periods));
        record->periods[PERIODS_MAX - 1] = (struct period){record->ready_ns, now};
    }
    record->ready_ns = now;
    self->was_ready = true;
    self->noticed_ns = 0;
    pthread_mutex_unlock(&self->lock);
}

void downtime_note_restore(struct downtime *self, uint64_t from, uint64_t to)
{
    pthread_mutex_lock(&self->lock);
    self->restore = (struct period){from, to};
    pthread_mutex_unlock(&self->lock);
}

void downtime_save(struct downtime *self)
{
    pthread_mutex_lock(&self->lock);
    struct record record = self->record;
    pthread_mutex_unlock(&self->lock);
    if (self->path == NULL || record.ready_ns == self->saved_ns)
        return;
    self->saved_ns = record.ready_ns;
    record.checksum = checksum_of(&record);
    const int fd = open(self->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    const bool written = fd >= 0 && write(fd, &record, sizeof(record)) == (ssize_t)sizeof(record);
    if (!written && !self->has_warned)
        LOG_WARN("lambda", "%s cannot be written, so a restart may count toward the timeouts of fan-ins: %m",
                 self->path);
    self->has_warned = !written;
    if (fd >= 0)
        (void)close(fd);
}

/* No more than the whole span can remain after a period. That matters where a restore has moved `due` already. */
static void extend_by(struct downtime_extension *self, struct period period, uint64_t since, uint64_t span)
{
    if (self->due <= period.from || period.to <= MAX(period.from, since))
        return;
    self->due = MAX(self->due, MIN(self->due + (period.to - MAX(period.from, since)), period.to + span));
    self->resumed = period.to;
}

struct downtime_extension downtime_extend(struct downtime *self, uint64_t since, uint64_t span, uint64_t due,
                                          uint64_t now)
{
    struct downtime_extension extension = {.due = due};
    pthread_mutex_lock(&self->lock);
    extend_by(&extension, self->restore, since, span);
    for (uint32_t i = 0; i < PERIODS_MAX; i++)
        extend_by(&extension, self->record.periods[i], since, span);
    if (is_down(self, now)) {
        self->noticed_ns = self->noticed_ns != 0 ? self->noticed_ns : now;
        const struct period current = {self->record.ready_ns, MIN(now, self->noticed_ns + UNREADY_MAX_NS)};
        extend_by(&extension, current, since, span);
    }
    pthread_mutex_unlock(&self->lock);
    return extension;
}
