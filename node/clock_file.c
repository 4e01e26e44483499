#include "node/clock_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"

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

static void save(struct clock_file *self, const struct timeline *timeline)
{
    struct slot slot = {.magic = SLOT_MAGIC, .sequence = self->sequence + 1, .count = timeline->count};
    memcpy(slot.spans, timeline->spans, timeline->count * sizeof(slot.spans[0]));
    slot.crc = slot_crc(&slot);
    int fd = open(self->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0640);
    bool written =
        fd >= 0 && pwrite(fd, &slot, sizeof(slot), (off_t)(self->sequence % 2) * SLOT_BYTES) == (ssize_t)sizeof(slot);
    if (!written && !self->failing)
        LOG_WARN("clock", "cannot write %s: %s; after a restart, history may be kept longer than its age limit",
                 self->path, strerror(errno));
    if (fd >= 0)
        close(fd);
    self->failing = !written;
    self->sequence += written;
}

void clock_file_tick(struct clock_file *self, const struct host *host, uint64_t now_ns)
{
    const struct timeline *timeline = &host_steady(host)->timeline;
    if (timeline->count == 0 || (timeline->count == self->count && timeline_gap_end(timeline) == self->gap_end &&
                                 now_ns - self->saved_ns < SAVE_EVERY_NS))
        return;
    self->count = timeline->count;
    self->gap_end = timeline_gap_end(timeline);
    self->saved_ns = now_ns;
    save(self, timeline);
}

void clock_file_close(struct clock_file *self, const struct host *host)
{
    if (self->path != NULL && self->count > 0)
        save(self, &host_steady(host)->timeline);
    free(self->path);
    self->path = NULL;
}
