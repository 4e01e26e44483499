#include "node/disk/clock_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/system/files.h"

#define SAVE_EVERY_NS (60 * NS_PER_S)
#define SLOT_BYTES    4096
#define SLOT_MAGIC    0x314c5453U /* "STL1" */

/* The file has two slots, which are overwritten in turn, so a torn write leaves the one before it. Little-endian. */
struct slot {
    uint32_t crc; /* CRC32C of the rest */
    uint32_t magic;
    uint64_t sequence;
    uint64_t count;
    struct timeline_span spans[TIMELINE_SPANS_MAX];
};
_Static_assert(sizeof(struct slot) == 24 + 128 * 16, "frozen layout");
_Static_assert(sizeof(struct slot) <= SLOT_BYTES, "the slots do not overlap");

static uint32_t slot_crc(const struct slot *slot)
{
    return crc32c((const uint8_t *)slot + sizeof(slot->crc), sizeof(*slot) - sizeof(slot->crc));
}

static bool read_slot(int fd, off_t offset, struct slot *out)
{
    return pread(fd, out, sizeof(*out), offset) == (ssize_t)sizeof(*out) && out->magic == SLOT_MAGIC &&
           out->crc == slot_crc(out) && out->count <= TIMELINE_SPANS_MAX &&
           timeline_spans_valid(out->spans, (uint32_t)out->count);
}

enum sluice_status clock_file_open(struct clock_file *self, const char *data_path, struct host *host)
{
    struct slot slot, newest = {0};
    char *path = NULL;
    if (asprintf(&path, "%s/timeline", data_path) < 0)
        return SLUICE_MEMORY;
    *self = (struct clock_file){.path = path};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return SLUICE_OK;
    for (off_t i = 0; fd >= 0 && i < 2; i++)
        if (read_slot(fd, i * SLOT_BYTES, &slot) && slot.sequence > newest.sequence)
            newest = slot;
    if (fd >= 0)
        close(fd);
    if (newest.sequence == 0) {
        LOG_WARN("clock",
                 "%s is unreadable or corrupt; unless a peer has the timeline, the age of history restarts now", path);
        newest = (struct slot){.count = 1, .spans = {{1, 1}}};
    }
    self->sequence = newest.sequence;
    host_restore_timeline(host, newest.spans, (uint32_t)newest.count);
    return SLUICE_OK;
}

struct clock_file_write {
    pthread_t thread;
    struct clock_file *file;
    struct slot slot;
};

static bool write_slot(const char *path, const struct slot *slot)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0640);
    const off_t offset = (off_t)((slot->sequence - 1) % 2) * SLOT_BYTES;
    const bool written =
        fd >= 0 && pwrite(fd, slot, sizeof(*slot), offset) == (ssize_t)sizeof(*slot) && fdatasync(fd) == 0;
    if (fd >= 0)
        close(fd);
    return written;
}

/* The file gets its name only once it has a durable slot. */
static bool create(const char *path, const struct slot *slot)
{
    char fresh[PATH_MAX + sizeof(".new")];
    (void)snprintf(fresh, sizeof(fresh), "%s.new", path);
    return write_slot(fresh, slot) && rename(fresh, path) == 0 && files_sync_directory(dirname(fresh));
}

static struct slot next_slot(const struct clock_file *self, const struct timeline *timeline)
{
    struct slot slot = {.magic = SLOT_MAGIC, .sequence = self->sequence + 1, .count = timeline->count};
    memcpy(slot.spans, timeline->spans, timeline->count * sizeof(slot.spans[0]));
    slot.crc = slot_crc(&slot);
    return slot;
}

static void save(const struct clock_file_write *job)
{
    struct clock_file *self = job->file;
    ASSERT(job->slot.sequence == self->sequence + 1); /* so the newest slot is not overwritten */
    const bool written = self->sequence == 0 ? create(self->path, &job->slot) : write_slot(self->path, &job->slot);
    if (!written && !self->failing)
        LOG_WARN("clock", "cannot write %s: %s; after a restart, history may be kept longer than its age limit",
                 self->path, strerror(errno));
    self->failing = !written;
    self->sequence += written;
}

static void *save_run(void *arg)
{
    pthread_setname_np(pthread_self(), "timeline");
    save(arg);
    return NULL;
}

void clock_file_tick(struct clock_file *self, const struct host *host, uint64_t now_ns)
{
    const struct timeline *timeline = &host_steady(host)->timeline;
    if (timeline->count == 0 || (timeline->count == self->count && timeline_gap_end(timeline) == self->gap_end &&
                                 now_ns - self->saved_ns < SAVE_EVERY_NS))
        return;
    if (self->writing != NULL && pthread_tryjoin_np(self->writing->thread, NULL) != 0)
        return;
    self->count = timeline->count;
    self->gap_end = timeline_gap_end(timeline);
    self->saved_ns = now_ns;
    if (self->writing == NULL && (self->writing = malloc(sizeof(*self->writing))) == NULL)
        return;
    *self->writing = (struct clock_file_write){.file = self, .slot = next_slot(self, timeline)};
    if (pthread_create(&self->writing->thread, NULL, save_run, self->writing) != 0) {
        save(self->writing);
        free(self->writing);
        self->writing = NULL;
    }
}

void clock_file_close(struct clock_file *self, const struct host *host)
{
    if (self->writing != NULL)
        pthread_join(self->writing->thread, NULL);
    if (self->path != NULL && self->count > 0)
        save(&(struct clock_file_write){.file = self, .slot = next_slot(self, &host_steady(host)->timeline)});
    free(self->writing);
    free(self->path);
    *self = (struct clock_file){0};
}
