/* Begins a test with a store in an old format, and with the log that it was made from. */
#include <stdlib.h>
#include <string.h>

#include "old.h"
#include "packed.h"

static void add_entry(const struct old_item *item)
{
    struct entry *entry = &packed.log[++packed.last].entry;
    uint32_t size = 0;
    CHECK(entry_header_read(item->name.data, item->name.size, entry, &size) == SLUICE_OK && size == item->value.size);
    entry->body = buf_dup(item->value.data, size);
    packed.time = entry->time;
}

static void apply_last(struct slice marks)
{
    struct logged *logged = &packed.log[packed.last];
    const struct wire_command *command = (const void *)logged->entry.body->data;
    struct wire_operation_view view;
    logged->made = calloc(command->operation_count + 1U, sizeof(*logged->made));
    for (size_t offset = 0; wire_operation_next(command, &offset, &view); logged->count++) {
        struct {
            uint32_t version, flags;
        } mark;
        memcpy(&mark, (const uint8_t *)marks.data + logged->count * sizeof(mark), sizeof(mark));
        logged->made[logged->count] = (struct version){.key = view.key,
                                                       .content_type = view.content_type,
                                                       .value = view.value,
                                                       .key_size = view.operation->key_size,
                                                       .content_type_size = view.operation->content_type_size,
                                                       .value_size = view.operation->value_size,
                                                       .flags = mark.flags,
                                                       .version = mark.version,
                                                       .revision = packed.last,
                                                       .time = packed.time,
                                                       .object_time = view.operation->object_time,
                                                       .operation = logged->count};
    }
    CHECK(versions_apply(packed.memory.versions, &logged->entry, logged->made, logged->count, nullptr, 0) == SLUICE_OK);
}

static void add_file(uint32_t number, struct slice bytes)
{
    const struct value_device *device = &packed.device;
    int handle = -1;
    CHECK(device->create(device->context, number, &handle) == 0);
    CHECK(bytes.size == 0 || device->write(device->context, handle, 0, bytes.data, (uint32_t)bytes.size) == 0);
    CHECK(device->sync(device->context, handle) == 0);
    device->close(device->context, handle);
}

static void take(void *batch, const struct old_item *item)
{
    if (item->kind == OLD_ENTRY)
        add_entry(item);
    else if (item->kind == OLD_MADE)
        apply_last(item->value);
    else if (item->kind == OLD_RULE)
        versions_retention_rule(&packed.retention, old_number(item->name), old_number(item->value));
    else if (item->kind == OLD_HOLD)
        packed.retention.holds[packed.retention.hold_count++] = old_number(item->name);
    else if (item->kind == OLD_PURGE)
        memcpy(&packed.floors[old_number(item->name)], item->value.data, sizeof(struct floor_mark));
    else if (item->kind == OLD_RECORD)
        rocksdb_writebatch_put(batch, item->name.data, item->name.size, item->value.data, item->value.size);
    else
        add_file((uint32_t)old_number(item->name), item->value);
}

/* Without the storage engine's threads, which would mark the empty store as converted. */
static void fill_store(const char *name)
{
    struct cold cold;
    char error[256] = "", *failure = nullptr;
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    rocksdb_writeoptions_t *options = rocksdb_writeoptions_create();
    rocksdb_flushoptions_t *flush = rocksdb_flushoptions_create();
    old_read(name, take, batch);
    CHECK(cold_open(&cold, &(struct store_options){.path = packed.stored.path}, false, error, sizeof(error)) ==
          SLUICE_OK);
    rocksdb_writeoptions_disable_WAL(options, 1);
    rocksdb_write(cold.db, options, batch, &failure);
    rocksdb_flush(cold.db, flush, &failure);
    cr_assert_null(failure, "%s", failure);
    cold_close(&cold);
    rocksdb_flushoptions_destroy(flush);
    rocksdb_writeoptions_destroy(options);
    rocksdb_writebatch_destroy(batch);
}

static uint64_t nearly_full(const char *path, uint64_t *total)
{
    (void)path;
    *total = UINT64_C(10) << 30;
    return *total / 16;
}

/* A shard's state machine would restore the retention. */
static void resume(void)
{
    packed_catch_up();
    if (packed.retention.rule_count > 0)
        packed_enforce_both();
}

void packed_begin_old(const char *name, uint64_t cache_bytes)
{
    packed_prepare(cache_bytes);
    fill_store(name);
    packed.stored.free_bytes = nearly_full;
    twin_reopen(&packed.stored);
    resume();
}

void packed_allow_conversion(void)
{
    packed_catch_up();
    packed.stored.free_bytes = nullptr;
    twin_settle(&packed.stored);
    resume();
}
