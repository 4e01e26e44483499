/* History that is imported below a key's newer readings would need several searches in RocksDB for each version. This
 * cache holds the event times that lie just ahead of such an import. It never changes a result.
 *
 * 1. Once a key's lookups have risen several times in a row, read the next event times from the index.
 * 2. Before each use, take in the key's newer versions, and narrow the range.
 * 3. Search the index if the range is stale or does not cover the time.
 *
 * Invariants: narrowing keeps the times that came from the index. A count is as of the key's latest version. */
#include "core/versions/readings/ties.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/versions/hash.h"
#include "core/versions/memory.h"
#include "core/versions/versions__.h"

#define SLOTS        512U
#define PROBES       4U
#define TIMES_MAX    64U
#define RISES_MIN    4U    /* in a row, before a range is read */
#define CATCH_UP_MAX 1024U /* versions */
/* With 0, all keys under 8 bytes would have the same hash. */
#define SEED UINT64_C(0xd6e8feb86659fd93)

struct ties_range {
    uint64_t hash, used; /* of the key; the revision at the last use */
    uint64_t asked, rises;
    /* The range is right as of this version, which also identifies the key, and this versions_retained. */
    uint64_t version, revision, commit_time, retained;
    uint32_t operation;
    uint32_t count, read;      /* the first `read` of the times came from the index, in order */
    uint64_t from, end;        /* `times` has all event times from `from` to before `end`, and maybe others */
    uint64_t times[TIMES_MAX]; /* each is that of a retained version */
};

/* The key's slot, or else the one that it would replace. */
static struct ties_range *slot_of(const struct versions *self, uint64_t hash)
{
    struct ties_range *oldest = &self->ties[hash % SLOTS];
    for (uint64_t i = 0; i < PROBES; i++) {
        struct ties_range *slot = &self->ties[(hash + i) % SLOTS];
        if (slot->hash == hash)
            return slot;
        oldest = slot->used < oldest->used ? slot : oldest;
    }
    return oldest;
}

static void anchor(struct ties_range *range, const struct version *version)
{
    range->version = version->version;
    range->commit_time = version->time;
    range->operation = version->operation;
    range->revision = version->revision;
}

/* Takes in a new version. The range keeps the side on which `wanted` lies. */
static void narrow(struct ties_range *range, const struct version *version, uint64_t wanted)
{
    const uint64_t time = version->object_time;
    anchor(range, version);
    if ((version->flags & VERSION_LATE) != 0 || time < range->from || time >= range->end)
        return;
    /* Times that this function has added are dropped once the import has passed them. */
    while (time < wanted && range->count > range->read && range->times[range->count - 1] <= time)
        range->count--;
    if (time < wanted)
        range->from = time + 1;
    else if (range->count < TIMES_MAX)
        range->times[range->count++] = time;
    else
        range->end = time;
    AUDIT(range->read <= range->count && range->count <= TIMES_MAX);
}

/* Brings the range up to the key's latest version. False: it is stale, or another key's. */
static bool catch_up(struct versions *self, struct ties_range *range, struct slice key, uint64_t latest,
                     uint64_t wanted)
{
    if (range->version == 0 || range->retained != self->retained || latest - range->version > CATCH_UP_MAX)
        return false;
    for (uint64_t number = range->version; number <= latest; number++) {
        struct version version;
        if (versions__by_version(self, key, number, false, &version) != SLUICE_OK)
            return false;
        version_release(&version);
        if ((version.flags & VERSION_RESTORED) != 0 && number > range->version)
            return false; /* it can make a rule of retention reach further */
        if (number > range->version)
            narrow(range, &version, wanted);
        else if (version.revision != range->revision || version.operation != range->operation ||
                 version.time != range->commit_time)
            return false;
    }
    return true;
}

static bool fill(struct versions *self, struct ties_range *range, struct slice key, const struct version *latest,
                 uint64_t from)
{
    range->version = 0;
    if (ties__times_from(self, key, from, false, TIMES_MAX, range->times, &range->count) != SLUICE_OK)
        return false;
    anchor(range, latest);
    range->retained = self->retained;
    range->read = range->count;
    range->from = from;
    range->end = range->count == TIMES_MAX ? range->times[TIMES_MAX - 1] : UINT64_MAX;
    return true;
}

static bool covers(const struct ties_range *range, uint64_t time)
{
    return time >= range->from && time < range->end;
}

/* NULL: the time must be looked up. */
static const struct ties_range *range_at(struct versions *self, struct slice key, const struct version *latest,
                                         uint64_t time)
{
    if (self->ties == NULL && self->cold != NULL)
        self->ties = memory__allocate_zeroed(SLOTS, sizeof(*self->ties));
    if (self->ties == NULL)
        return NULL;
    const uint64_t hash = hash_key(SEED, key);
    struct ties_range *range = slot_of(self, hash);
    if (range->hash != hash)
        *range = (struct ties_range){.hash = hash};
    range->rises = time >= range->asked ? range->rises + 1 : 0;
    range->asked = time;
    range->used = self->applied;
    if (covers(range, time) && catch_up(self, range, key, latest->version, time) && covers(range, time))
        return range;
    return range->rises >= RISES_MIN && fill(self, range, key, latest, time) && covers(range, time) ? range : NULL;
}

enum sluice_status versions_count_ties(struct versions *self, struct slice key, uint64_t time, uint32_t limit,
                                       uint32_t *out)
{
    struct version latest;
    *out = 0;
    const enum sluice_status status = versions_peek(self, key, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    version_release(&latest);
    if (version_is_in_order(latest.flags) && latest.object_time < time && time >= self->late.until)
        return SLUICE_OK;
    const struct ties_range *range = range_at(self, key, &latest, time);
    if (range == NULL)
        return ties__walk(self, key, time, limit, out);
    AUDIT(range->version == latest.version);
    for (uint32_t i = 0; i < range->count && *out < limit; i++)
        *out += range->times[i] == time;
    return SLUICE_OK;
}

bool ties__has_later(struct versions *self, struct slice key, uint64_t latest, uint64_t time)
{
    if (self->ties == NULL)
        return false;
    const uint64_t hash = hash_key(SEED, key);
    struct ties_range *range = slot_of(self, hash);
    return range->hash == hash && range->read > 0 && range->times[range->read - 1] > MAX(time, self->late.until) &&
           catch_up(self, range, key, latest, time);
}

void ties__forget(struct versions *self)
{
    free(self->ties);
    self->ties = NULL;
}
