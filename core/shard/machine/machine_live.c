/* The size of a shard's objects, for its pool's size limit. It decides no outcome, so it is not replicated: a replica
 * that needs it counts the keys in order, a bounded number at a time, and follows the writes to those it has passed. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/machine/machine__.h"
#include "protocol/large.h"

#define KEYS_A_STEP 512U

struct machine_live {
    uint64_t bytes;
    bool complete;
    uint32_t left;     /* keys of this step */
    size_t after_size; /* the last key that was counted */
    char after[WIRE_KEY_BYTES_MAX];
};

uint64_t machine_live_cost(const struct version *version)
{
    if (version->version == 0 || (version->flags & VERSION_TOMBSTONE) != 0 ||
        wire_key_internal(version->key, version->key_size))
        return 0;
    return large_value_size(version->content_type, version->content_type_size, version->value_size) +
           MACHINE_VERSION_COST;
}

static bool is_counted(const struct machine_live *self, const struct version *version)
{
    if (self->complete)
        return true;
    size_t common = version->key_size < self->after_size ? version->key_size : self->after_size;
    int order = memcmp(version->key, self->after, common);
    return order < 0 || (order == 0 && version->key_size <= self->after_size);
}

int64_t machine__live_change(const struct machine *self, const struct version *latest, const struct version *made)
{
    if (self->live == NULL || !is_counted(self->live, made))
        return 0;
    return (int64_t)machine_live_cost(made) - (int64_t)machine_live_cost(latest);
}

void machine__live_add(struct machine *self, int64_t change)
{
    if (self->live != NULL)
        self->live->bytes += (uint64_t)change;
}

static bool pass_key(void *arg, struct slice key)
{
    struct machine_live *self = arg;
    memcpy(self->after, key.data, key.size);
    self->after_size = key.size;
    return --self->left > 0;
}

static bool count_object(void *arg, const struct version *version)
{
    struct machine_live *self = arg;
    self->bytes += machine_live_cost(version);
    return pass_key(self, (struct slice){version->key, version->key_size});
}

bool machine_count_live(struct machine *self, uint32_t keys_max)
{
    char after[WIRE_KEY_BYTES_MAX];
    if (self->live == NULL)
        self->live = calloc(1, sizeof(*self->live));
    struct machine_live *live = self->live;
    if (live == NULL || live->complete)
        return false;
    memcpy(after, live->after, live->after_size);
    const struct versions_range range = {.after = {after, live->after_size}, .at = UINT64_MAX, .skipped = pass_key};
    live->left = keys_max < KEYS_A_STEP ? keys_max : KEYS_A_STEP;
    if (versions_list(self->versions, &range, count_object, live) != SLUICE_OK)
        return false;
    live->complete = live->left > 0;
    return !live->complete;
}

bool machine_live_bytes(const struct machine *self, uint64_t *out)
{
    if (self->live == NULL || !self->live->complete)
        return false;
    *out = self->live->bytes;
    return true;
}
