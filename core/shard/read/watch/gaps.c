#include "core/shard/read/watch/gaps.h"

#include <sys/param.h>

#include "core/base/audit.h"
#include "core/versions/rules/scopes.h"

/* A reader of more keys in one shard is assumed to have lost a version, which bounds the reactor's work. */
#define EXAMINED_KEYS_MAX 64U

struct examination {
    struct versions *versions;
    const struct gap_scope *scope;
    uint64_t cutoff;
    uint32_t keys;
    bool lost;
};

void gaps__add(struct gap *self, uint64_t until, uint32_t flags)
{
    self->until = MAX(self->until, until);
    self->flags |= flags;
}

static bool copy_first(void *out, const struct version *version)
{
    *(struct version *)out =
        (struct version){.version = version->version, .revision = version->revision, .time = version->time};
    return false;
}

/* The number, revision and time of the first version in the history of `version`'s key. */
static bool find_oldest(struct versions *versions, const struct version *version, struct version *out)
{
    const struct versions_span all = {.version_to = UINT64_MAX, .time_to = UINT64_MAX};
    *out = (struct version){0};
    return versions_history(versions, (struct slice){version->key, version->key_size}, &all, copy_first, out) ==
           SLUICE_OK;
}

bool gaps__only_held(struct versions *versions, const struct version *version)
{
    struct version oldest;
    return find_oldest(versions, version, &oldest) && version->version < oldest.version;
}

static bool count_key(void *arg, struct slice key)
{
    struct examination *self = arg;
    (void)key;
    self->lost = self->lost || ++self->keys > EXAMINED_KEYS_MAX;
    return !self->lost;
}

/* Retention removes a key's versions from the oldest on, so the oldest remaining one tells. */
static bool examine_key(void *arg, const struct version *latest)
{
    struct examination *self = arg;
    const struct gap_scope *scope = self->scope;
    struct version oldest;
    AUDIT(!self->lost); /* a later key would overwrite the finding */
    const uint32_t owner = versions_scope_of(self->versions, (struct slice){latest->key, latest->key_size});
    if (latest->version > 1 && (scope->ignored & scope_bit(owner)) == 0 &&
        (scope->pattern == NULL || pattern_match(scope->pattern, latest->key, latest->key_size)))
        self->lost = !find_oldest(self->versions, latest, &oldest) ||
                     (oldest.version > 1 && oldest.time <= self->cutoff &&
                      (scope->revision != 0 ? oldest.revision > scope->revision : oldest.time > scope->time));
    return count_key(self, (struct slice){0});
}

static bool has_lost_tombstones(const struct replica *replica, const struct gap_scope *scope, uint64_t time)
{
    uint64_t after = 0;
    if (time == 0 || scope->revision == 0)
        return time != 0 && time >= scope->time;
    return versions_revision_after(replica->versions, time, &after) != SLUICE_OK || after > scope->revision;
}

static void examine(struct gap *self, const struct replica *replica, const struct gap_scope *scope, uint64_t cutoff,
                    uint64_t purged_time)
{
    struct examination examination = {.versions = replica->versions, .scope = scope, .cutoff = cutoff};
    const struct versions_range keys = {
        .prefix = scope->prefix, .at = UINT64_MAX, .tombstones = true, .skipped = count_key};
    if (has_lost_tombstones(replica, scope, purged_time))
        gaps__add(self, cutoff, WIRE_GAP_KEYS);
    else if (versions_list(replica->versions, &keys, examine_key, &examination) != SLUICE_OK || examination.lost)
        gaps__add(self, cutoff, 0);
}

void gaps__add_retention(struct gap *self, const struct replica *replica, const struct gap_scope *scope,
                         uint64_t cutoff)
{
    const struct versions *versions = replica->versions;
    for (uint64_t rest = versions_scopes_under(versions, scope->prefix) & ~scope->ignored; rest != 0;
         rest &= rest - 1) {
        const struct scope_cutoffs own = versions_cutoffs(versions, scope_bit(scope_first(rest)));
        const struct slice folder = versions_scope_folder(versions, scope_first(rest));
        struct gap_scope part = *scope;
        if (folder.size > part.prefix.size)
            part.prefix = folder;
        if (own.time != 0 && (scope->revision != 0 ? own.whole_from > scope->revision : own.time >= scope->time))
            examine(self, replica, &part, MIN(cutoff, own.time), own.purged_time);
    }
}

enum sluice_status gaps__append(const struct gap *self, const struct replica *replica, struct bytes *body)
{
    const struct wire_record record = {.flags = WIRE_RECORD_GAP,
                                       .key_size = (uint16_t)self->pool.size,
                                       .shard = replica->group,
                                       .operation = self->flags,
                                       .epoch = replica->epoch,
                                       .time = self->until};
    const uint64_t padding = 0;
    AUDIT(self->pool.size <= WIRE_KEY_BYTES_MAX);
    if (self->until == 0)
        return SLUICE_OK;
    enum sluice_status status = bytes_append(body, &record, sizeof(record));
    if (status != SLUICE_OK || self->pool.size == 0)
        return status;
    status = bytes_append(body, self->pool.data, self->pool.size);
    return status == SLUICE_OK ? bytes_append(body, &padding, wire_pad(self->pool.size) - self->pool.size) : status;
}
