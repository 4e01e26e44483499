/* What passes have found, as JSON: for the API, and to resume after a restart. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/shard/scrub/scrub__.h"
#include "protocol/large.h"

#define FINDINGS_MAX 1000u /* beyond these, a pass lists only the first of each kind in a shard */

/* ---- Findings ---- */

static json_t *add_finding(struct scrub *self, const char *kind, uint64_t nodes)
{
    json_t *finding = json_pack("{s:s, s:I, s:[]}", "kind", kind, "shard", (json_int_t)self->now.group, "nodes");
    for (; nodes != 0; nodes &= nodes - 1)
        json_array_append_new(json_object_get(finding, "nodes"), json_integer(__builtin_ctzll(nodes)));
    if (json_array_append_new(self->findings, finding) != 0)
        return NULL;
    self->now.finding_count++;
    return finding;
}

/* The key of the large object that a chunk belongs to, or NULL. The upload's record is in the same shard. */
static json_t *owner_of(struct versions *versions, struct slice key)
{
    const char *text = key.data, *mark = memmem(text, key.size, "/c/", strlen("/c/"));
    char name[KEY_BYTES_MAX];
    struct version upload;
    struct large_record record;
    const size_t size = mark == NULL ? 0 : (size_t)(mark - text) + strlen("/c/") + LARGE_ID_DIGITS;
    if (mark == NULL || size > key.size || strncmp(text, LARGE_POOL_PREFIX, strlen(LARGE_POOL_PREFIX)) != 0)
        return NULL;
    memcpy(name, text, size);
    name[mark - text + 1] = 'u';
    if (versions_latest(versions, (struct slice){name, size}, true, &upload) != SLUICE_OK)
        return NULL;
    json_t *owner = large_record_read(upload.value, upload.value_size, &record)
                        ? json_stringn((const char *)upload.value + sizeof(record), record.key_size)
                        : NULL;
    version_release(&upload);
    return owner;
}

static void name_version(struct scrub *self, json_t *finding, struct slice key, uint64_t number)
{
    json_object_set_new(finding, "key", json_stringn(key.data, key.size));
    json_object_set_new(finding, "version", json_integer((json_int_t)number));
    json_object_set_new(finding, "chunk_of", owner_of(self->visit.replica->versions, key));
}

/* NULL: it is only counted. */
static json_t *add_corrupt(struct scrub *self)
{
    const bool first = self->now.pass.corrupt_versions++ == self->checkpoint.pass.corrupt_versions;
    self->visit.flawed = true;
    if (!first && self->now.finding_count >= FINDINGS_MAX)
        return NULL;
    return add_finding(self, "corrupt", paxos_mask(self->host->options.pairs.node));
}

void scrub__note_corrupt(struct scrub *self, struct slice key, uint64_t number)
{
    json_t *finding = add_corrupt(self);
    LOG_ERROR("scrub", "group=%u version %llu of %.*s is corrupt, and could not be repaired",
              self->visit.replica->group, (unsigned long long)number, (int)key.size, (const char *)key.data);
    if (finding != NULL)
        name_version(self, finding, key, number);
}

void scrub__note_corrupt_entry(struct scrub *self, uint64_t revision)
{
    LOG_ERROR("scrub", "group=%u revision %llu is corrupt, and could not be repaired", self->visit.replica->group,
              (unsigned long long)revision);
    json_object_set_new(add_corrupt(self), "revision", json_integer((json_int_t)revision));
}

void scrub__note_divergent(struct scrub *self, struct slice key, uint64_t number, uint64_t lacking)
{
    const bool first = self->now.pass.divergent_versions++ == self->checkpoint.pass.divergent_versions;
    if (!first && self->now.finding_count >= FINDINGS_MAX)
        return;
    LOG_WARN("scrub", "group=%u version %llu of %.*s is missing or different on %u other replicas",
             self->visit.replica->group, (unsigned long long)number, (int)key.size, (const char *)key.data,
             paxos_mask_count(lacking));
    name_version(self, add_finding(self, "divergent", lacking), key, number);
}

/* A node that is down affects every shard, and must leave room for the keys. */
void scrub__note_incomplete(struct scrub *self, uint64_t nodes)
{
    self->now.pass.incomplete_shards += !self->visit.incomplete;
    self->visit.incomplete = true;
    if (self->now.pass.incomplete_shards <= FINDINGS_MAX / 10)
        (void)add_finding(self, "incomplete", nodes);
}

static void truncate_list(json_t *list, size_t size)
{
    while (json_array_size(list) > size)
        json_array_remove(list, json_array_size(list) - 1);
}

void scrub__roll_back(struct scrub *self)
{
    const uint64_t bytes = self->now.pass.bytes, group = self->now.group;
    self->now = self->checkpoint;
    self->now.pass.bytes = bytes;
    self->now.group = group;
    truncate_list(self->findings, self->now.finding_count);
}

/* ---- Documents ---- */

struct field {
    const char *name;
    size_t offset; /* of a uint64_t */
    bool as_text;  /* JavaScript could not hold the number */
};
/* clang-format off */
#define PASS(member, as_text) {#member, offsetof(struct scrub_pass, member), as_text}
#define PLACE(member)         {#member, offsetof(struct scrub__progress, member), true}
static const struct field pass_fields[] = {
    PASS(number, false), PASS(started_ns, true), PASS(ended_ns, true), PASS(bytes, false), PASS(versions, false),
    PASS(shards_done, false), PASS(repaired_entries, false), PASS(rebuilt_replicas, false),
    PASS(corrupt_versions, false), PASS(divergent_versions, false), PASS(incomplete_shards, false),
    PASS(unreadable_tables, false), {0}};
static const struct field place_fields[] = {PLACE(table), PLACE(group), PLACE(epoch), PLACE(revision), {0}};
/* clang-format on */

static void write_fields(const struct field *field, const void *from, json_t *out)
{
    for (; field->name != NULL; field++) {
        const uint64_t value = *(const uint64_t *)(const void *)((const char *)from + field->offset);
        json_object_set_new(out, field->name,
                            field->as_text ? json_sprintf("%llu", (unsigned long long)value)
                                           : json_integer((json_int_t)value));
    }
}

static void read_fields(const struct field *field, const json_t *from, void *out)
{
    for (; field->name != NULL; field++) {
        const json_t *value = json_object_get(from, field->name);
        *(uint64_t *)(void *)((char *)out + field->offset) =
            json_is_string(value) ? strtoull(json_string_value(value), NULL, 10) : (uint64_t)json_integer_value(value);
    }
}

static json_t *pass_json(const struct scrub_pass *pass, json_t *findings)
{
    if (pass->number == 0)
        return NULL;
    json_t *out = json_pack("{s:b, s:b, s:o*}", "requested", pass->requested, "database_corrupt",
                            pass->database_corrupt, "findings", json_copy(findings));
    write_fields(pass_fields, pass, out);
    return out;
}

static void read_pass(const json_t *from, struct scrub_pass *out, json_t *findings)
{
    read_fields(pass_fields, from, out);
    out->requested = json_is_true(json_object_get(from, "requested"));
    out->database_corrupt = json_is_true(json_object_get(from, "database_corrupt"));
    json_array_extend(findings, json_object_get(from, "findings"));
}

json_t *scrub_save(const struct host *host)
{
    const struct scrub *self = host->scrub;
    json_t *running = pass_json(&self->checkpoint.pass, self->findings);
    truncate_list(json_object_get(running, "findings"), self->checkpoint.finding_count);
    write_fields(place_fields, &self->checkpoint, running);
    return json_pack("{s:o*, s:o*}", "running", running, "last", pass_json(&self->last, self->last_findings));
}

void scrub__restore(struct scrub *self, const json_t *saved)
{
    const json_t *running = json_object_get(saved, "running");
    if (self->options.interval_ns == 0 && !json_is_true(json_object_get(running, "requested")))
        running = NULL;
    read_pass(json_object_get(saved, "last"), &self->last, self->last_findings);
    read_pass(running, &self->now.pass, self->findings);
    read_fields(place_fields, running, &self->now);
    self->now.finding_count = json_array_size(self->findings);
    self->checkpoint = self->now;
}

/* Findings are in the order of their shards. */
static bool lists(const json_t *findings, json_int_t group, const char *wanted)
{
    size_t low = 0;
    for (size_t high = json_array_size(findings); low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (json_integer_value(json_object_get(json_array_get(findings, middle), "shard")) < group)
            low = middle + 1;
        else
            high = middle;
    }
    const char *kind = NULL;
    json_int_t shard = 0;
    while (low < json_array_size(findings) &&
           json_unpack(json_array_get(findings, low++), "{s:s, s:I}", "kind", &kind, "shard", &shard) == 0 &&
           shard == group)
        if (strcmp(kind, wanted) == 0)
            return true;
    return false;
}

/* The last pass counts until the running one has finished the shard. */
static bool has_found(const struct scrub *self, uint32_t group, const char *kind)
{
    return lists(self->findings, group, kind) || (group >= self->now.group && lists(self->last_findings, group, kind));
}

bool scrub_knows_corrupt(const struct host *host, uint32_t group)
{
    const struct scrub *self = host->scrub;
    const struct replica *replica = host__replica(host, group);
    if (replica == NULL || self == NULL)
        return replica != NULL && replica->repair_count > 0;
    return replica->repair_count > 0 || (self->visit.replica == replica && self->corrupt.size > 0) ||
           has_found(self, group, "corrupt");
}

json_t *scrub_status(const struct host *host, bool findings)
{
    const struct scrub *self = host->scrub;
    json_t *corrupt = json_array(), *divergent = json_array();
    json_int_t shards = 0;
    for (const struct replica *replica = host->replicas; replica != NULL; replica = replica->next, shards++) {
        if (scrub_knows_corrupt(host, replica->group))
            json_array_append_new(corrupt, json_integer(replica->group));
        if (has_found(self, replica->group, "divergent"))
            json_array_append_new(divergent, json_integer(replica->group));
    }
    return json_pack("{s:I, s:I, s:o, s:o, s:o*, s:o*}", "interval_ms",
                     (json_int_t)(self->options.interval_ns / NS_PER_MS), "shards", shards, "corrupt_shards", corrupt,
                     "divergent_shards", divergent, "running",
                     pass_json(&self->now.pass, findings ? self->findings : NULL), "last",
                     pass_json(&self->last, findings ? self->last_findings : NULL));
}

const struct scrub_pass *scrub_running(const struct host *host)
{
    return &host->scrub->now.pass;
}

const struct scrub_pass *scrub_last(const struct host *host)
{
    return &host->scrub->last;
}
