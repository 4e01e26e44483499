/* A scope has objects and history from before it existed, so its size is counted from the index, a few versions at a
 * time, and then follows the writes.
 *
 * History is a short list of points, each with the bytes that were superseded at its time or later. Points merge only
 * toward the past, so a cutoff that is computed from them never removes history which fits in the limit. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/machine/machine__.h"
#include "protocol/large.h"

#define POINTS_MAX 256U

struct machine_usage {
    struct machine_usage_wanted wanted;
    struct machine_objects objects;
    struct machine_sample points[POINTS_MAX]; /* by rising time */
    uint32_t point_count;
    uint64_t history; /* the sum of the points */
    /* The count. */
    struct versions *versions;
    uint64_t applied;    /* when it began; later entries report what they supersede */
    uint64_t superseded; /* of a whole shard: the machine's sum, as far as it has been followed */
    bool complete;
    uint32_t steps;
    enum sluice_status status;
    struct {
        uint64_t number, revision, time; /* number 0: the key is done */
    } last;                              /* of `key`: the oldest version that was seen */
    size_t key_size;
    char key[KEY_BYTES_MAX];
};

static uint64_t history_cost(const struct version *version)
{
    return large_value_size(version->content_type, version->content_type_size, version->value_size) +
           MACHINE_VERSION_COST;
}

/* ---- Points ---- */

static void remove_point(struct machine_usage *self, uint32_t at)
{
    memmove(&self->points[at], &self->points[at + 1], (--self->point_count - at) * sizeof(self->points[0]));
}

static void merge_lightest(struct machine_usage *self)
{
    struct machine_sample *points = self->points;
    uint32_t best = 0;
    for (uint32_t i = 1; i + 1 < self->point_count; i++)
        if (points[i].bytes + points[i + 1].bytes < points[best].bytes + points[best + 1].bytes)
            best = i;
    points[best].bytes += points[best + 1].bytes;
    remove_point(self, best + 1);
}

static void add_history(struct machine_usage *self, uint64_t time, uint64_t bytes)
{
    struct machine_sample *points = self->points;
    uint32_t at = self->point_count;
    while (at > 0 && points[at - 1].time > time)
        at--;
    if (self->complete && at > 0 && points[at - 1].bytes + bytes <= self->wanted.history_bytes / POINTS_MAX) {
        points[at - 1].bytes += bytes;
    } else {
        memmove(&points[at + 1], &points[at], (self->point_count++ - at) * sizeof(points[0]));
        points[at] = (struct machine_sample){.time = time, .bytes = bytes};
    }
    for (self->history += bytes; self->history - points[0].bytes > self->wanted.history_bytes; remove_point(self, 0))
        self->history -= points[0].bytes;
    if (self->point_count == POINTS_MAX)
        merge_lightest(self);
}

uint64_t machine_usage_whole_cutoff(const struct machine_usage *usage, uint64_t bytes)
{
    uint64_t sum = 0;
    for (uint32_t i = usage == NULL ? 0 : usage->point_count; i-- > 0;) {
        sum += usage->points[i].bytes;
        if (sum > bytes)
            return usage->points[i].time;
    }
    return 0;
}

uint64_t machine_usage_cutoff(const struct machine *self, uint64_t scopes, uint64_t bytes)
{
    return machine_usage_whole_cutoff(self->scopes.items[scope_first(scopes)].usage, bytes);
}

struct machine_sample machine_usage_whole_history(const struct machine_usage *usage, uint64_t after)
{
    struct machine_sample sum = {0};
    for (uint32_t i = usage == NULL ? 0 : usage->point_count; i-- > 0 && usage->points[i].time > after;)
        sum = (struct machine_sample){.time = usage->points[i].time, .bytes = sum.bytes + usage->points[i].bytes};
    return sum;
}

struct machine_sample machine_usage_history(const struct machine *self, uint64_t scopes, uint64_t after)
{
    return machine_usage_whole_history(self->scopes.items[scope_first(scopes)].usage, after);
}

/* ---- Writes ---- */

void machine_usage_whole_follow(const struct machine *self, struct machine_usage *usage, uint64_t time)
{
    if (self->superseded > usage->superseded)
        add_history(usage, time, self->superseded - usage->superseded);
    usage->superseded = self->superseded;
}

static bool is_counted(const struct machine_usage *self, const struct version *version)
{
    const int order = self->complete ? -1 : memcmp(version->key, self->key, MIN(version->key_size, self->key_size));
    return order < 0 || (order == 0 && version->key_size <= self->key_size);
}

void usage__note(struct machine_scope *scope, const struct version *latest, const struct version *made)
{
    scope->made_time = MAX(scope->made_time, made->time);
    if (latest->version != 0)
        scope->superseded += history_cost(latest);
    if (scope->usage != NULL && is_counted(scope->usage, made))
        scope->live_change += (int64_t)machine_live_cost(made) - (int64_t)machine_live_cost(latest);
}

void usage__commit(struct machine_scope *scope, uint64_t time)
{
    if (scope->superseded != 0)
        scope->superseded_time = time;
    if (scope->usage == NULL)
        return;
    scope->usage->objects.bytes += (uint64_t)scope->live_change;
    if (scope->superseded != 0 && scope->usage->wanted.history_bytes != 0)
        add_history(scope->usage, scope->made_time, scope->superseded);
}

/* ---- The count ---- */

static void move_to(struct machine_usage *self, const struct version *version)
{
    const bool beyond_limit = self->history > self->wanted.history_bytes && version->time <= self->points[0].time;
    self->last.number = self->wanted.history_bytes == 0 || beyond_limit ? 0 : version->version;
    self->last.revision = version->revision;
    self->last.time = version->time;
}

static bool count_version(void *arg, const struct version *version)
{
    struct machine_usage *self = arg;
    if (self->last.revision <= self->applied)
        add_history(self, self->last.time, history_cost(version));
    move_to(self, version);
    return --self->steps > 0 && self->last.number != 0;
}

/* False: the step is over. */
static bool count_history(struct machine_usage *self)
{
    const struct versions_span span = {.version_to = self->last.number - 1, .time_to = UINT64_MAX, .descending = true};
    if (self->last.number > 1 && self->steps > 0)
        self->status =
            versions_history(self->versions, (struct slice){self->key, self->key_size}, &span, count_version, self);
    if (self->status != SLUICE_OK || self->steps == 0)
        return false;
    self->last.number = 0;
    return true;
}

static bool pass_key(void *arg, struct slice key)
{
    struct machine_usage *self = arg;
    memcpy(self->key, key.data, key.size);
    self->key_size = key.size;
    return --self->steps > 0;
}

static bool count_object(void *arg, const struct version *latest)
{
    struct machine_usage *self = arg;
    const struct slice key = {latest->key, latest->key_size};
    const bool more = pass_key(self, key);
    if ((self->wanted.scopes & scope_bit(versions_scope_of(self->versions, key))) == 0)
        return more;
    self->objects.bytes += machine_live_cost(latest);
    if (machine_live_cost(latest) > 0)
        self->objects.revision = MIN(self->objects.revision, latest->revision);
    move_to(self, latest);
    return count_history(self);
}

static struct machine_usage *create(struct machine *self, const struct machine_usage_wanted *wanted)
{
    struct machine_usage *usage = malloc(sizeof(*usage));
    const uint64_t applied = versions_applied(self->versions, NULL);
    if (usage != NULL)
        *usage = (struct machine_usage){.wanted = *wanted,
                                        .objects.revision = applied + 1,
                                        .versions = self->versions,
                                        .applied = applied,
                                        .superseded = self->superseded};
    return usage;
}

static struct machine_usage *usage_of(struct machine *self, const struct machine_usage_wanted *wanted)
{
    struct machine_usage *usage = self->scopes.items[scope_first(wanted->scopes)].usage;
    if (usage != NULL)
        return usage;
    usage = create(self, wanted);
    if (usage == NULL)
        return NULL;
    self->scopes.items[scope_first(wanted->scopes)].usage = usage;
    for (uint64_t rest = wanted->scopes & (wanted->scopes - 1); rest != 0; rest &= rest - 1) {
        ASSERT(self->scopes.items[scope_first(rest)].usage == NULL);
        self->scopes.items[scope_first(rest)].usage = usage;
    }
    return usage;
}

static enum sluice_status count(struct machine *self, struct machine_usage *usage,
                                const struct machine_usage_wanted *wanted, uint32_t steps)
{
    char after[KEY_BYTES_MAX];
    if (usage == NULL || usage->complete)
        return usage == NULL ? SLUICE_MEMORY : SLUICE_OK;
    ASSERT(usage->wanted.scopes == wanted->scopes && usage->wanted.history_bytes == wanted->history_bytes);
    const struct versions_range range = {.prefix = versions_scope_folder(self->versions, wanted->outermost),
                                         .after = {memcpy(after, usage->key, usage->key_size), usage->key_size},
                                         .at = UINT64_MAX,
                                         .tombstones = true,
                                         .skipped = pass_key};
    usage->steps = steps;
    usage->status = SLUICE_OK;
    const enum sluice_status status =
        count_history(usage) ? versions_list(self->versions, &range, count_object, usage) : SLUICE_OK;
    if (status != SLUICE_OK || usage->status != SLUICE_OK)
        return status != SLUICE_OK ? status : usage->status;
    usage->complete = usage->steps > 0;
    return usage->complete ? SLUICE_OK : SLUICE_AGAIN;
}

enum sluice_status machine_usage_count(struct machine *self, const struct machine_usage_wanted *wanted, uint32_t steps)
{
    return count(self, usage_of(self, wanted), wanted, steps);
}

enum sluice_status machine_usage_count_whole(struct machine *self, struct machine_usage **usage, uint64_t history_bytes,
                                             uint32_t steps)
{
    const struct machine_usage_wanted wanted = {.scopes = UINT64_MAX, .history_bytes = history_bytes};
    if (*usage == NULL)
        *usage = create(self, &wanted);
    return count(self, *usage, &wanted, steps);
}

const struct machine_objects *machine_usage_objects(const struct machine *self, uint64_t scopes)
{
    const struct machine_usage *usage =
        scope_first(scopes) < self->scopes.count ? self->scopes.items[scope_first(scopes)].usage : NULL;
    return usage != NULL && usage->complete && usage->wanted.scopes == scopes ? &usage->objects : NULL;
}

void machine_usage_forget(struct machine *self)
{
    for (uint32_t scope = self->scopes.count; scope-- > 0;) {
        struct machine_usage *usage = self->scopes.items[scope].usage;
        if (usage != NULL && scope_first(usage->wanted.scopes) == scope)
            free(usage);
        self->scopes.items[scope].usage = NULL;
    }
}
