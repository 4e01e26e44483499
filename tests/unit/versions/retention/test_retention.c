/* Retention: replicas that carry it out at different times give the same answers, and none of them is a wrong one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/random.h"
#include "tests/unit/versions/twin.h"

#define KEYS      9
#define HISTORY   6000
#define TWINS     5
#define VALUE_MAX 900
#define PATCH_MAX 40
#define CHAIN_MAX 20

struct past {
    int key;
    uint64_t version, revision, time, object_time;
    bool tombstone, patched, dropped; /* by the rules; a hold may keep it all the same */
    uint32_t size, crc;               /* of the whole value */
};

/* What a key's newest version holds. */
struct present {
    uint8_t value[VALUE_MAX + CHAIN_MAX * PATCH_MAX];
    uint32_t size;
    struct wire_delta delta; /* chain 0: it is whole */
};

struct world {
    struct random random;
    struct twin twins[TWINS]; /* the last one never carries anything out */
    struct past past[HISTORY];
    size_t count;
    struct versions_retention retention;
    uint64_t time, tombstones; /* the highest number of one */
    struct present present[KEYS];
    uint64_t gone, found, held, patched, sensed, unsensed;
};

static const char *const keys[KEYS] = {"a", "a/a", "a/b", "b", "b/1", "b/10", "c", "farm/cow", "z"};

static uint64_t newest_rule(const struct world *self)
{
    return self->retention.rule_count == 0 ? 0 : self->retention.rules[self->retention.rule_count - 1].time;
}

static const struct past *newest(const struct world *self, int key, uint64_t time)
{
    for (size_t i = self->count; i-- > 0;)
        if (self->past[i].key == key && self->past[i].time <= time)
            return &self->past[i];
    return NULL;
}

static bool purged(const struct world *self, const struct past *past)
{
    return past->tombstone && past->time <= self->retention.purged_time &&
           (self->retention.hold_count == 0 || self->retention.holds[0] >= past->time);
}

static bool is_held(const struct world *self, const struct past *past)
{
    for (uint32_t i = 0; i < self->retention.hold_count; i++)
        if (newest(self, past->key, self->retention.holds[i]) == past && !purged(self, past))
            return true;
    return false;
}

static bool is_hold(const struct world *self, uint64_t time)
{
    for (uint32_t i = 0; i < self->retention.hold_count; i++)
        if (self->retention.holds[i] == time)
            return true;
    return false;
}

static uint64_t some_time(struct world *self)
{
    uint64_t holds = self->retention.hold_count;
    if (holds > 0 && random_below(&self->random, 3) == 0)
        return self->retention.holds[random_below(&self->random, holds)];
    return random_below(&self->random, 3) == 0 ? self->time - random_below(&self->random, self->time / 8 + 1)
                                               : random_below(&self->random, self->time + 10);
}

/* ---- What happens ---- */

/* A whole value, or one that builds on the version before it. */
static void fill(struct world *self, struct present *present, struct past *past, struct twin_put *out)
{
    bool patch = present->size > 0 && present->delta.chain < CHAIN_MAX && random_below(&self->random, 4) != 0;
    uint32_t from = patch ? present->size : 0;
    out->value_size = 1 + (uint32_t)random_below(&self->random, patch ? PATCH_MAX : VALUE_MAX);
    out->value = present->value + from;
    for (uint32_t i = 0; i < out->value_size; i++)
        present->value[from + i] = (uint8_t)random_next(&self->random);
    past->size = present->size = from + out->value_size;
    past->crc = crc32c(present->value, present->size);
    if (!patch) {
        present->delta = (struct wire_delta){0};
        return;
    }
    present->delta = (struct wire_delta){.codec = WIRE_CODEC_APPEND,
                                         .state = WIRE_DELTA_SETTLED,
                                         .chain = (uint16_t)(present->delta.chain + 1),
                                         .bytes = out->value_size,
                                         .size = past->size,
                                         .crc = past->crc,
                                         .base = past->version - 1,
                                         .gathered = present->delta.gathered + out->value_size};
    out->delta = &present->delta;
    past->patched = true;
}

static void put(struct world *self)
{
    struct twin_put puts[3];
    uint32_t count = random_below(&self->random, 5) == 0 ? 3 : 1;
    int first = (int)random_below(&self->random, KEYS);
    self->time += random_below(&self->random, 6);
    for (uint32_t i = 0; i < count; i++) {
        struct past *past = &self->past[self->count + i];
        struct version latest = {0};
        int key = (first + (int)i * 2) % KEYS;
        enum sluice_status status = versions_latest(self->twins[0].versions, slice_of(keys[key]), false, &latest);
        uint64_t number = status == SLUICE_OK ? latest.version + 1 : self->retention.purged_version + 1;
        if (status == SLUICE_OK)
            version_release(&latest);
        *past = (struct past){.key = key,
                              .version = number,
                              .revision = versions_applied(self->twins[0].versions, NULL) + 1,
                              .time = self->time,
                              .object_time = self->time,
                              .tombstone = random_below(&self->random, 4) == 0};
        puts[i] =
            (struct twin_put){.key = keys[key], .type = "text/plain", .version = number, .tombstone = past->tombstone};
        /* Of some keys each version has an object time, of others none has. */
        if (key % 3 != 0) {
            past->object_time = self->time + 20 - random_below(&self->random, 100);
            puts[i].object_time = past->object_time;
            puts[i].flags = VERSION_OBJECT_TIME;
        }
        if (!past->tombstone)
            fill(self, &self->present[key], past, &puts[i]);
        else
            self->present[key].size = 0;
        if (past->tombstone && number > self->tombstones)
            self->tombstones = number;
    }
    for (int i = 0; i < TWINS; i++)
        cr_assert_eq(twin_apply(&self->twins[i], self->time, puts, count, NULL, 0), SLUICE_OK);
    self->count += count;
}

static void drop_by_rule(struct world *self, uint64_t time, uint64_t keep)
{
    for (int key = 0; key < KEYS; key++) {
        const struct past *last = newest(self, key, time);
        for (size_t i = 0; last != NULL && i < self->count; i++)
            if (self->past[i].key == key && self->past[i].version + keep <= last->version)
                self->past[i].dropped = true;
    }
}

static void drop_purged(struct world *self)
{
    for (int key = 0; key < KEYS; key++) {
        const struct past *last = newest(self, key, self->retention.purged_time);
        for (size_t i = 0; last != NULL && purged(self, last) && i < self->count; i++)
            if (self->past[i].key == key && self->past[i].version <= last->version)
                self->past[i].dropped = true;
    }
}

static void retain(struct world *self)
{
    static const uint64_t keeps[] = {1, 1, 2, 3, 7};
    struct versions_retention *retention = &self->retention;
    uint64_t what = random_below(&self->random, 4), before = newest_rule(self);
    if (what == 0 && retention->hold_count > 0) {
        uint32_t at = (uint32_t)random_below(&self->random, retention->hold_count);
        memmove(&retention->holds[at], &retention->holds[at + 1],
                (retention->hold_count - at - 1) * sizeof(retention->holds[0]));
        retention->hold_count--;
    } else if (what == 1 && retention->hold_count < 5 && self->time > before) {
        /* Later than all rules; kept in order. */
        uint64_t time = before + random_below(&self->random, self->time - before), at = retention->hold_count;
        while (at > 0 && retention->holds[at - 1] > time)
            at--;
        memmove(&retention->holds[at + 1], &retention->holds[at],
                (retention->hold_count - at) * sizeof(retention->holds[0]));
        retention->holds[at] = time;
        retention->hold_count++;
    } else if (self->time > before + 20) {
        uint64_t time = before + random_below(&self->random, self->time - before - 10);
        uint64_t keep = keeps[random_below(&self->random, 5)];
        versions_retention_rule(retention, time, keep);
        drop_by_rule(self, time, keep);
        if (keep == 1 && random_below(&self->random, 2) == 0) {
            retention->purged_time = time;
            retention->purged_version = self->tombstones;
        }
    }
    drop_purged(self);
    for (int i = 0; i < TWINS; i++)
        versions_retain(self->twins[i].versions, retention);
}

static void sweep(struct world *self)
{
    struct twin *twin = &self->twins[random_below(&self->random, TWINS - 1)];
    uint64_t applied = versions_applied(twin->versions, NULL);
    bool more = true;
    enum sluice_status status =
        versions_compact(twin->versions, applied - random_below(&self->random, applied / 4 + 1));
    cr_assert(status == SLUICE_OK || status == SLUICE_BUSY);
    for (uint64_t i = random_below(&self->random, 200); more && i > 0; i--) {
        cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
        twin_drain(twin);
    }
    if (random_below(&self->random, 20) == 0) {
        twin_settle(twin);
        versions_retain(twin->versions, &self->retention);
    }
}

/* ---- What is read ---- */

static void expect(const struct past *past, struct version *got)
{
    cr_assert_eq(got->version, past->version);
    cr_assert_eq(got->revision, past->revision);
    cr_assert_eq(got->time, past->time);
    cr_assert_eq((got->flags & VERSION_TOMBSTONE) != 0, past->tombstone);
    cr_assert_eq(got->value_size, past->size);
    if (past->size > 0)
        cr_assert_eq(crc32c(got->value, got->value_size), past->crc);
    version_release(got);
}

static void read_version(struct world *self)
{
    int key = (int)random_below(&self->random, KEYS);
    const struct past *last = newest(self, key, UINT64_MAX), *wanted = NULL;
    bool absent = last == NULL || purged(self, last);
    uint64_t number = random_below(&self->random, (last == NULL ? 5 : last->version) + 3);
    for (size_t i = 0; i < self->count; i++)
        if (self->past[i].key == key && self->past[i].version == number)
            wanted = &self->past[i];
    enum sluice_status status = SLUICE_OK;
    if (wanted == NULL || (wanted->dropped && !is_held(self, wanted)))
        status = number > 0 && number <= (absent ? self->retention.purged_version : last->version) ? SLUICE_GONE
                                                                                                   : SLUICE_NOT_FOUND;
    for (int i = 0; i < TWINS; i++) {
        struct version got;
        enum sluice_status is = versions_by_version(self->twins[i].versions, slice_of(keys[key]), number, true, &got);
        cr_assert_eq(is, status, "twin %d, %s version %llu: %s, not %s", i, keys[key], (unsigned long long)number,
                     sluice_status_text(is), sluice_status_text(status));
        if (is == SLUICE_OK)
            expect(wanted, &got);
        is = versions_latest(self->twins[i].versions, slice_of(keys[key]), true, &got);
        cr_assert_eq(is, absent ? SLUICE_NOT_FOUND : SLUICE_OK);
        if (is == SLUICE_OK)
            expect(last, &got);
    }
}

static void read_time(struct world *self)
{
    int key = (int)random_below(&self->random, KEYS);
    uint64_t time = some_time(self);
    const struct past *wanted = newest(self, key, time);
    bool old = time < newest_rule(self) && !is_hold(self, time);
    enum sluice_status first = SLUICE_OK;
    for (int i = 0; i < TWINS; i++) {
        struct version got;
        enum sluice_status is = versions_by_time(self->twins[i].versions, slice_of(keys[key]), time, true, &got);
        if (i == 0)
            first = is;
        cr_assert_eq(is, first, "twin %d, %s at %llu: %s, and the first one says %s", i, keys[key],
                     (unsigned long long)time, sluice_status_text(is), sluice_status_text(first));
        if (is == SLUICE_OK) {
            cr_assert_not_null(wanted);
            expect(wanted, &got);
        } else if (is == SLUICE_NOT_FOUND) {
            cr_assert(wanted == NULL || purged(self, wanted));
        } else {
            cr_assert_eq(is, SLUICE_GONE);
            cr_assert(old, "%s at %llu is gone, and nothing was allowed to go there", keys[key],
                      (unsigned long long)time);
        }
    }
    self->gone += first == SLUICE_GONE;
    self->found += first == SLUICE_OK;
    self->held += first == SLUICE_OK && wanted->dropped;
    self->patched += first == SLUICE_OK && wanted->dropped && wanted->patched;
    if (wanted != NULL && (!wanted->dropped || is_held(self, wanted)))
        cr_assert_eq(first, SLUICE_OK, "%s at %llu is kept", keys[key], (unsigned long long)time);
}

/* The object clock may have lost what it showed at a time: then it says so, and never shows what was there before. */
static void read_object_time(struct world *self)
{
    int key = (int)random_below(&self->random, KEYS);
    uint64_t time = some_time(self);
    const struct past *wanted = NULL, *last = newest(self, key, UINT64_MAX);
    bool dropped = self->retention.purged_time > 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct past *past = &self->past[i];
        if (past->key != key)
            continue;
        dropped = dropped || past->dropped;
        if (past->object_time <= time && (wanted == NULL || past->object_time >= wanted->object_time))
            wanted = past;
    }
    enum sluice_status first = SLUICE_OK;
    for (int i = 0; i < TWINS; i++) {
        struct version got;
        enum sluice_status is =
            versions_by_object_time(self->twins[i].versions, slice_of(keys[key]), time, UINT64_MAX, true, &got);
        if (i == 0)
            first = is;
        cr_assert_eq(is, first, "twin %d, %s at object time %llu: %s, and the first one says %s", i, keys[key],
                     (unsigned long long)time, sluice_status_text(is), sluice_status_text(first));
        if (is == SLUICE_OK)
            expect(wanted, &got);
        else if (is == SLUICE_NOT_FOUND)
            cr_assert(wanted == NULL || purged(self, last));
        else
            cr_assert(is == SLUICE_GONE && dropped);
    }
    self->sensed += first == SLUICE_OK && dropped;
    self->unsensed += first == SLUICE_GONE;
}

struct listing {
    const struct past *wanted[KEYS];
    int count, at;
};

static bool list_visit(void *arg, const struct version *version)
{
    struct listing *listing = arg;
    cr_assert_lt(listing->at, listing->count);
    const struct past *past = listing->wanted[listing->at];
    cr_assert_eq(version->revision, past->revision);
    if (version->value != NULL)
        cr_assert_eq(crc32c(version->value, version->value_size), past->crc);
    cr_assert_eq(version->version, listing->wanted[listing->at++]->version);
    return true;
}

static void read_list(struct world *self)
{
    struct listing listing = {.count = 0};
    const struct versions_range range = {.at = random_below(&self->random, 4) == 0 ? UINT64_MAX : some_time(self),
                                         .values = random_below(&self->random, 2) == 0};
    for (int key = 0; key < KEYS; key++) {
        const struct past *past = newest(self, key, range.at);
        if (past != NULL && !past->tombstone)
            listing.wanted[listing.count++] = past;
    }
    enum sluice_status first = SLUICE_OK;
    for (int i = 0; i < TWINS; i++) {
        listing.at = 0;
        enum sluice_status is = versions_list(self->twins[i].versions, &range, list_visit, &listing);
        if (i == 0)
            first = is;
        cr_assert_eq(is, first);
        if (is == SLUICE_OK)
            cr_assert_eq(listing.at, listing.count);
        else
            cr_assert(is == SLUICE_GONE && range.at < newest_rule(self) && !is_hold(self, range.at));
    }
}

struct passage {
    uint64_t sum, count, last;
};

static bool history_visit(void *arg, const struct version *version)
{
    struct passage *passage = arg;
    passage->sum = passage->sum * 31 + version->revision;
    if (version->value != NULL)
        passage->sum += crc32c(version->value, version->value_size);
    passage->last = version->version;
    passage->count++;
    return true;
}

static void read_history(struct world *self)
{
    int key = (int)random_below(&self->random, KEYS);
    const struct past *last = newest(self, key, UINT64_MAX);
    struct versions_span span = {
        .version_to = UINT64_MAX, .time_to = UINT64_MAX, .values = random_below(&self->random, 2) == 0};
    if (random_below(&self->random, 2) == 0)
        span.version_from = random_below(&self->random, last == NULL ? 3 : last->version + 2);
    if (random_below(&self->random, 3) == 0)
        span.time_from = some_time(self);
    uint64_t kept = 0, count = 0;
    for (size_t i = 0; i < self->count; i++)
        if (self->past[i].key == key && self->past[i].version >= span.version_from &&
            self->past[i].time >= span.time_from) {
            count++;
            kept += !self->past[i].dropped;
        }
    struct passage first = {0};
    enum sluice_status status = SLUICE_OK;
    for (int i = 0; i < TWINS; i++) {
        struct passage passage = {0};
        enum sluice_status is =
            versions_history(self->twins[i].versions, slice_of(keys[key]), &span, history_visit, &passage);
        if (i == 0) {
            first = passage;
            status = is;
        }
        cr_assert_eq(is, status, "twin %d, history of %s from version %llu, time %llu: %s, and the first one says %s",
                     i, keys[key], (unsigned long long)span.version_from, (unsigned long long)span.time_from,
                     sluice_status_text(is), sluice_status_text(status));
        cr_assert_eq(passage.sum, first.sum);
        if (is == SLUICE_OK)
            cr_assert_eq(passage.count, kept);
        else
            cr_assert_eq(is, SLUICE_GONE);
        /* Who says where to begin gets all of it, or is told. */
        if (is == SLUICE_OK && (span.version_from > 1 || span.time_from > 0) && kept > 0)
            cr_assert_eq(passage.count, count);
    }
}

/* What the runs of a test came by, all together: a single short one may miss the rarer of these. */
struct met {
    uint64_t gone, found, held, patched, sensed, unsensed;
};

static void run(uint64_t seed, int steps, struct met *met)
{
    static const enum twin_kind kinds[TWINS] = {TWIN_MEMORY, TWIN_STORED, TWIN_EVICTED, TWIN_REOPENED, TWIN_MEMORY};
    struct world *self = calloc(1, sizeof(*self));
    fprintf(stderr, "retention: run %llu\n", (unsigned long long)seed);
    random_seed(&self->random, seed);
    self->time = 1000;
    self->retention.ahead = 20;
    for (int i = 0; i < TWINS; i++)
        twin_open(&self->twins[i], kinds[i]);
    for (int step = 0; step < steps && self->count + 3 < HISTORY; step++) {
        uint64_t what = random_below(&self->random, 100);
        if (what < 40)
            put(self);
        else if (what < 44)
            retain(self);
        else if (what < 48)
            sweep(self);
        else if (what < 65)
            read_version(self);
        else if (what < 83)
            read_time(self);
        else if (what < 91)
            read_object_time(self);
        else if (what < 95)
            read_list(self);
        else
            read_history(self);
    }
    met->gone += self->gone;
    met->found += self->found;
    met->held += self->held;
    met->patched += self->patched;
    met->sensed += self->sensed;
    met->unsensed += self->unsensed;
    for (int i = 0; i < TWINS; i++)
        twin_close(&self->twins[i]);
    free(self);
}

Test(retention, replicas_that_drop_history_at_different_times_answer_alike_and_never_wrongly)
{
    uint64_t seed = test_seed("retention");
    struct met met = {0};
    int runs = getenv("MANY") != NULL ? 60 : 4, steps = 4000 / FEWER_WITH_TSAN;
    for (int i = 0; i < runs; i++)
        run(seed + (uint64_t)i, steps, &met);
    cr_assert_gt(met.gone, (uint64_t)(runs * steps) / 200);
    cr_assert_gt(met.found, (uint64_t)(runs * steps) / 50);
    cr_assert(met.held > 0 && met.patched > 0 && met.sensed > 0 && met.unsensed > 0);
}
