#include "twin.h"

#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "tests/unit/seed.h"

#define GROUP 7u
#define EPOCH 3u

uint64_t test_seed(const char *what)
{
    uint64_t seed = next_seed();
    fprintf(stderr, "%s: seed %llu\n", what, (unsigned long long)seed);
    return seed;
}

const char *twin_name(enum twin_kind kind)
{
    static const char *const names[TWIN_KINDS] = {"memory", "stored", "evicted", "reopened"};
    return names[kind];
}

void twin_directory(char path[64])
{
    snprintf(path, 64, "/tmp/sluice-versions-XXXXXX");
    cr_assert_not_null(mkdtemp(path));
}

void twin_remove(const char *path)
{
    char command[128];
    snprintf(command, sizeof(command), "rm -rf %s", path);
    cr_assert_eq(system(command), 0);
}

void twin_abandon(struct store *store, const char *path)
{
    char pattern[96], *failure = NULL;
    struct stat flushed;
    glob_t manifests;
    rocksdb_disable_file_deletions(store->cold.db, &failure);
    cr_assert_null(failure);
    snprintf(pattern, sizeof(pattern), "%s/MANIFEST-*", path);
    cr_assert_eq(glob(pattern, 0, NULL, &manifests), 0);
    const char *manifest = manifests.gl_pathv[manifests.gl_pathc - 1];
    cr_assert_eq(stat(manifest, &flushed), 0);
    store_close(store);
    cr_assert_eq(truncate(manifest, flushed.st_size), 0);
    globfree(&manifests);
}

void twin_reopen(struct twin *self)
{
    char error[512] = "";
    struct versions_options options = {.group = GROUP, .epoch = EPOCH, .hot_bytes_max = 1u << 30};
    if (self->kind != TWIN_MEMORY) {
        const struct store_options store = {.path = self->path,
                                            .cache_bytes = self->cache_bytes,
                                            .memory = self->kind != TWIN_REOPENED,
                                            .free_bytes = self->free_bytes,
                                            .value_device = self->value_device};
        cr_assert_eq(store_open(&store, &self->store, error, sizeof(error)), SLUICE_OK, "%s", error);
        cr_assert_eq(store_use_format(self->store, release_formats_latest()->store), SLUICE_OK);
        options.store = self->store;
    }
    if (self->kind == TWIN_EVICTED)
        options.hot_bytes_max = 1;
    if (self->hot_bytes_max != 0)
        options.hot_bytes_max = self->hot_bytes_max;
    cr_assert_eq(versions_create(&options, &self->versions), SLUICE_OK);
    versions_applied(self->versions, &self->time);
}

void twin_open(struct twin *self, enum twin_kind kind)
{
    log_set_level(LOG_LEVEL_ERROR);
    *self = (struct twin){.kind = kind, .cache_bytes = kind == TWIN_REOPENED ? 1 : 0};
    twin_directory(self->path);
    twin_reopen(self);
}

static int refuse_file(void *context, uint32_t file, int *handle)
{
    (void)context, (void)file, (void)handle;
    return EOPNOTSUPP;
}

void twin_open_without_files(struct twin *self)
{
    static struct value_device device;
    twin_open(self, TWIN_REOPENED);
    device = value_device_directory(self->path);
    device.create = refuse_file;
    self->value_device = &device;
    twin_settle(self);
}

void twin_close(struct twin *self)
{
    versions_destroy(self->versions);
    store_close(self->store);
    twin_remove(self->path);
}

static void take_news(void *arg, uint32_t group, uint64_t indexed, uint64_t durable)
{
    struct twin *self = arg;
    cr_assert_eq(group, GROUP);
    cr_assert_leq(durable, indexed);
    versions_indexed(self->versions, indexed);
}

static void ignore_fact(void *arg, struct slice name, struct slice value)
{
    (void)arg;
    (void)name;
    (void)value;
}

void twin_drain(struct twin *self)
{
    if (self->store == NULL || versions_applied(self->versions, NULL) == 0)
        return;
    /* Facts are read once the store has everything; its news are there then. */
    cr_assert_eq(versions_facts(self->versions, ignore_fact, NULL), SLUICE_OK);
    cr_assert_eq(store_poll(self->store, take_news, self), SLUICE_OK);
}

void twin_keep_newest(struct twin *self, uint64_t count)
{
    struct versions_retention retention = {0};
    versions_retention_rule(&retention, self->time, count);
    versions_retain(self->versions, &retention);
    cr_assert_eq(versions_compact(self->versions, UINT64_MAX), SLUICE_OK);
    for (bool more = true; more; twin_drain(self))
        cr_assert_eq(versions_sweep(self->versions, &more), SLUICE_OK);
}

void twin_settle(struct twin *self)
{
    if (self->kind == TWIN_EVICTED) {
        twin_drain(self);
        for (int i = 0; i < 64; i++) /* the clock needs rounds */
            versions_indexed(self->versions, 0);
        cr_assert_lt(versions_hot_bytes(self->versions), 1024, "%llu bytes stayed hot",
                     (unsigned long long)versions_hot_bytes(self->versions));
    }
    if (self->kind == TWIN_REOPENED) {
        versions_destroy(self->versions);
        store_close(self->store);
        twin_reopen(self);
    }
}

struct slice slice_of(const char *text)
{
    return (struct slice){text, strlen(text)};
}

static uint32_t type_size_of(const struct twin_put *put)
{
    return put->type == NULL || put->type_size != 0 ? put->type_size : (uint32_t)strlen(put->type);
}

enum sluice_status twin_apply(struct twin *self, uint64_t time, const struct twin_put *puts, uint32_t count,
                              const struct versions_fact *facts, uint32_t fact_count)
{
    uint64_t revision = versions_applied(self->versions, NULL) + 1;
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += strlen(puts[i].key) + type_size_of(&puts[i]) + puts[i].value_size + 3 +
                (puts[i].delta == NULL ? 0 : sizeof(*puts[i].delta));
    struct buf *body = size == 0 ? NULL : buf_create((uint32_t)size);
    struct version made[64];
    cr_assert_leq(count, 64);
    size_t at = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct twin_put *put = &puts[i];
        uint32_t key_size = (uint32_t)strlen(put->key), type_size = type_size_of(put);
        memset(body->data + at, 0xee, 3);
        at += 3;
        made[i] = (struct version){
            .key = (const char *)body->data + at,
            .key_size = key_size,
            .content_type = (const char *)body->data + at + key_size,
            .content_type_size = type_size,
            .value = body->data + at + key_size + type_size,
            .value_size = put->value_size,
            .flags = put->flags | (put->tombstone ? VERSION_TOMBSTONE : 0),
            .version = put->version,
            .revision = revision,
            .time = time,
            .object_time = put->object_time == 0 ? time : put->object_time,
            .operation = i,
        };
        memcpy(body->data + at, put->key, key_size);
        memcpy(body->data + at + key_size, put->type == NULL ? "" : put->type, type_size);
        if (put->value_size > 0)
            memcpy(body->data + at + key_size + type_size, put->value, put->value_size);
        at += key_size + type_size + put->value_size;
        if (put->delta != NULL) {
            uint8_t *value = body->data + at - put->value_size;
            memmove(value + sizeof(*put->delta), value, put->value_size);
            memcpy(value, put->delta, sizeof(*put->delta));
            made[i].flags |= VERSION_DELTA;
            made[i].value_size = put->delta->size;
            at += sizeof(*put->delta);
        }
    }
    const struct entry entry = {
        .index = revision,
        .ballot = revision * 65536 + 1,
        .time = time,
        .epoch = EPOCH,
        .group = GROUP,
        .kind = count == 0 ? ENTRY_NOOP : ENTRY_COMMAND,
        .body_crc = body == NULL ? 0 : crc32c(body->data, size),
        .body = body,
    };
    enum sluice_status status = versions_apply(self->versions, &entry, made, count, facts, fact_count);
    buf_unref(body);
    if (status == SLUICE_OK)
        self->time = time;
    return status;
}

static uint64_t apply_one(struct twin *self, const struct twin_put *put)
{
    enum sluice_status status = twin_apply(self, self->time + 10, put, 1, NULL, 0);
    cr_assert_eq(status, SLUICE_OK, "%s", sluice_status_text(status));
    return versions_applied(self->versions, NULL);
}

uint64_t twin_put(struct twin *self, const char *key, uint64_t version, const char *value)
{
    return apply_one(self, &(struct twin_put){.key = key,
                                              .type = "text/plain",
                                              .value = value,
                                              .value_size = (uint32_t)strlen(value),
                                              .version = version});
}

uint64_t twin_delete(struct twin *self, const char *key, uint64_t version)
{
    return apply_one(self, &(struct twin_put){.key = key, .version = version, .tombstone = true});
}

void twin_expect(struct version *version, const char *key, uint64_t number, uint64_t revision, const char *value)
{
    cr_assert_eq(version->key_size, strlen(key));
    cr_assert_eq(memcmp(version->key, key, version->key_size), 0);
    cr_assert_eq(version->version, number);
    cr_assert_eq(version->revision, revision);
    if (value == NULL) {
        cr_assert_eq(version->flags, VERSION_TOMBSTONE);
        cr_assert_eq(version->value_size, 0);
    } else {
        cr_assert_eq(version->flags, 0);
        cr_assert_eq(version->value_size, strlen(value));
        cr_assert_not_null(version->value);
        cr_assert_eq(memcmp(version->value, value, version->value_size), 0);
        cr_assert_eq(version->content_type_size, 10);
        cr_assert_eq(memcmp(version->content_type, "text/plain", 10), 0);
    }
    version_release(version);
}
