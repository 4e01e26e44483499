#include "core/versions/meter.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"
#include "protocol/large.h"

#define OWED_STEPS_MAX 4096u
#define LITTLE_SHARE   64u /* less than this part of the bytes is little change */

/* Keys up to `key` are in `sum`, with all that is written to them during the scan; the others will be read later. Of
 * `key` itself, the versions up to `rest` are still missing. */
struct scan {
    struct meter_usage sum;
    uint64_t rest;
    uint32_t steps, owed;
    enum sluice_status status;
    size_t key_size;
    char key[KEY_BYTES_MAX];
};

struct meter {
    struct meter *next;
    struct versions *versions;
    struct meter_usage usage;
    bool counted;
    bool doubted;                 /* another scan is needed, whatever `retained` says */
    uint64_t retained;            /* versions_retained when the latest scan began */
    uint64_t purged;              /* the revision of the newest purge then */
    uint64_t examined;            /* versions, by that scan */
    uint64_t changed;             /* bytes that were written since it began, or that it found to be gone */
    struct scan *scan;            /* NULL: none is under way */
    struct versions_fetch *fetch; /* what the scan waits for */
    size_t prefix_size;
    char prefix[]; /* with its slash */
};

struct meter *meter_open(struct versions *versions, struct slice prefix, const struct meter_usage *known)
{
    ASSERT(prefix.size > 0 && prefix.size < KEY_BYTES_MAX);
    struct meter *self = calloc(1, sizeof(*self) + prefix.size + 1);
    if (self == NULL)
        return NULL;
    self->versions = versions;
    self->doubted = true;
    self->counted = known != NULL;
    if (known != NULL)
        self->usage = *known;
    memcpy(self->prefix, prefix.data, prefix.size);
    self->prefix[prefix.size] = '/';
    self->prefix_size = prefix.size + 1;
    self->next = versions->meters;
    versions->meters = self;
    return self;
}

void meter_close(struct meter *self)
{
    if (self == NULL)
        return;
    struct meter **at = &self->versions->meters;
    while (*at != self)
        at = &(*at)->next;
    *at = self->next;
    versions_fetch_release(self->fetch);
    free(self->scan);
    free(self);
}

bool meter_read(const struct meter *self, struct meter_usage *out)
{
    *out = self->counted || self->scan == NULL ? self->usage : self->scan->sum;
    return self->counted;
}

bool meter_wants_scan(const struct meter *self)
{
    return self->scan != NULL || self->doubted || self->retained != versions_retained(self->versions);
}

static uint64_t newest_purge(const struct meter *self)
{
    const struct floor *floor = floors_newest(self->versions);
    return floor == NULL ? 0 : floor->mark.revision;
}

uint64_t meter_unchanged(const struct meter *self)
{
    const bool little = self->changed < self->usage.bytes / LITTLE_SHARE && self->purged == newest_purge(self);
    return little && self->scan == NULL && !self->doubted ? self->examined : 0;
}

bool meter_falls_behind(const struct meter *self)
{
    return self->scan != NULL && self->scan->owed > 0;
}

/* A patched version counts as its patch, for which it needs its stored value. */
static uint64_t bytes_of(const struct version *version)
{
    const uint64_t overhead = meter_overhead(version->key_size, version->content_type_size);
    struct wire_delta delta;
    if ((version->flags & VERSION_DELTA) == 0)
        return overhead + large_value_size(version->content_type, version->content_type_size, version->value_size);
    memcpy(&delta, version->value, sizeof(delta));
    return overhead + (uint64_t)delta.bytes;
}

static bool is_live(const struct version *version)
{
    return (version->flags & VERSION_TOMBSTONE) == 0;
}

/* ---- New versions ---- */

static void add(struct meter_usage *usage, const struct version *made, bool was_live)
{
    usage->bytes += bytes_of(made);
    usage->objects += is_live(made);
    usage->objects -= was_live && usage->objects > 0;
}

static void note(struct meter *self, const struct version *made, bool was_live)
{
    struct scan *scan = self->scan;
    add(&self->usage, made, was_live);
    self->changed += bytes_of(made);
    if (scan != NULL && hot__compare(made->key, made->key_size, scan->key, scan->key_size) <= 0)
        add(&scan->sum, made, was_live);
    else if (scan != NULL && scan->owed < OWED_STEPS_MAX)
        scan->owed += 2;
}

void meter__note(struct versions *versions, const struct version *made, uint32_t count)
{
    for (const struct version *end = made + count; made < end; made++) {
        enum sluice_status status = made->version == 1 ? SLUICE_NOT_FOUND : SLUICE_AGAIN;
        bool was_live = false;
        for (struct meter *meter = versions->meters; meter != NULL; meter = meter->next) {
            struct version before;
            if (made->key_size < meter->prefix_size || memcmp(made->key, meter->prefix, meter->prefix_size) != 0)
                continue;
            if (status == SLUICE_AGAIN) {
                status = versions_latest(versions, (struct slice){made->key, made->key_size}, false, &before);
                was_live = status == SLUICE_OK && is_live(&before);
                if (status == SLUICE_OK)
                    version_release(&before);
            }
            note(meter, made, was_live);
            /* The rules in force may already cover the time of a restored version. */
            if ((status != SLUICE_OK && status != SLUICE_NOT_FOUND) || versions__old(versions, made->time))
                meter->doubted = true;
        }
    }
}

/* ---- Scans ---- */

static bool spend(struct scan *scan)
{
    scan->steps -= scan->steps > 0;
    scan->owed -= scan->owed > 0;
    return scan->steps > 0;
}

static bool count_version(void *arg, const struct version *version)
{
    struct meter *self = arg;
    struct scan *scan = self->scan;
    struct version stored = *version;
    stored.owner = NULL;
    if ((version->flags & VERSION_DELTA) != 0)
        scan->status = versions__by_version(self->versions, (struct slice){scan->key, scan->key_size}, version->version,
                                            true, &stored);
    /* Only a read has a corrupt entry repaired, which the count must not wait for. */
    if (scan->status == SLUICE_CORRUPT) {
        stored = *version;
        stored.owner = NULL;
        stored.flags &= ~VERSION_DELTA;
        scan->status = SLUICE_OK;
    }
    if (scan->status != SLUICE_OK)
        return false;
    self->examined++;
    scan->sum.bytes += bytes_of(&stored);
    scan->rest = version->version - 1;
    version_release(&stored);
    return spend(scan);
}

/* False: the scan pauses. */
static bool count_history(struct meter *self)
{
    struct scan *scan = self->scan;
    const struct versions_span span = {.version_to = scan->rest, .time_to = UINT64_MAX, .descending = true};
    enum sluice_status status = SLUICE_OK;
    if (scan->rest > 0)
        status =
            versions_history(self->versions, (struct slice){scan->key, scan->key_size}, &span, count_version, self);
    if (scan->status == SLUICE_OK)
        scan->status = status;
    if (scan->status != SLUICE_OK || scan->steps == 0)
        return false;
    scan->rest = 0;
    return true;
}

static void move_to(struct scan *scan, struct slice key)
{
    memcpy(scan->key, key.data, key.size);
    scan->key_size = key.size;
}

static bool count_object(void *arg, const struct version *latest)
{
    struct meter *self = arg;
    move_to(self->scan, (struct slice){latest->key, latest->key_size});
    self->scan->sum.objects += is_live(latest);
    self->scan->rest = latest->version;
    return count_version(self, latest) && count_history(self);
}

static bool skip_object(void *arg, struct slice key)
{
    struct meter *self = arg;
    move_to(self->scan, key);
    return spend(self->scan);
}

static enum sluice_status scan_on(struct meter *self, uint32_t steps)
{
    char after[KEY_BYTES_MAX];
    ASSERT(steps > 0);
    if (self->scan == NULL) {
        self->scan = calloc(1, sizeof(*self->scan));
        if (self->scan == NULL)
            return SLUICE_MEMORY;
        self->doubted = false;
        self->purged = newest_purge(self);
        self->examined = self->changed = 0;
        self->retained = versions_retained(self->versions);
    }
    struct scan *scan = self->scan;
    scan->steps = steps;
    scan->status = SLUICE_OK;
    if (!count_history(self))
        return scan->status;
    memcpy(after, scan->key, scan->key_size);
    const struct versions_range range = {.prefix = {self->prefix, self->prefix_size},
                                         .after = {after, scan->key_size},
                                         .at = UINT64_MAX,
                                         .tombstones = true,
                                         .skipped = skip_object};
    enum sluice_status status = versions_list(self->versions, &range, count_object, self);
    if (status != SLUICE_OK || scan->status != SLUICE_OK || scan->steps == 0)
        return status != SLUICE_OK ? status : scan->status;
    if (self->usage.bytes > scan->sum.bytes)
        self->changed += self->usage.bytes - scan->sum.bytes;
    self->usage = scan->sum;
    self->counted = true;
    self->scan = NULL;
    free(scan);
    return SLUICE_OK;
}

enum sluice_status meter_scan(struct meter *self, uint32_t steps)
{
    if (!versions_step_begin(self->versions, self->fetch))
        return SLUICE_AGAIN;
    const enum sluice_status status = scan_on(self, steps);
    (void)versions_step_end(self->versions, &self->fetch);
    return status;
}
