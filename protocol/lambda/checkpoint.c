#include "protocol/lambda/checkpoint.h"

#include <string.h>
#include <sys/param.h>

struct run_checkpoint run_checkpoint_read(const void *data, size_t size)
{
    struct run_checkpoint self = {0};
    if (size < sizeof(self.revision))
        return self;
    memcpy(&self.revision, data, sizeof(self.revision));
    self.lags = (const void *)((const uint8_t *)data + sizeof(self.revision));
    self.lag_count = (size - sizeof(self.revision)) / sizeof(*self.lags);
    return self;
}

uint64_t run_checkpoint_unfinished(struct run_checkpoint self, uint32_t first_hash, uint32_t last_hash)
{
    uint64_t revision = self.revision + 1;
    size_t low = 0;
    for (size_t high = self.lag_count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (self.lags[middle].hash < first_hash)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low < self.lag_count && self.lags[low].hash <= last_hash; low++)
        revision = MIN(revision, self.lags[low].revision);
    return revision;
}

bool run_checkpoint_covers(struct run_checkpoint self, uint64_t revision, uint32_t hash)
{
    return revision < run_checkpoint_unfinished(self, hash, hash);
}

bool run_checkpoint_covers_tag(struct run_checkpoint self, uint64_t revision, uint16_t tag)
{
    const uint32_t hash = (uint32_t)tag << 16;
    return tag != 0 && revision < run_checkpoint_unfinished(self, tag == 1 ? 0 : hash, hash | UINT16_MAX);
}
