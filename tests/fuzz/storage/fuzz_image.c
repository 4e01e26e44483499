/* One shard of an image whose checksums are right, whatever it says. The input is a run of messages, each behind a
 * struct image_part. If the loader founds the shard, a node must be able to open it, read it and send it. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/shard/image/image__.h"
#include "core/versions/replication/export.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void sum_entries(uint8_t *message, size_t size)
{
    struct entry_header header;
    for (size_t at = sizeof(struct peer_snapshot); at + sizeof(header) <= size; at += sizeof(uint64_t)) {
        memcpy(&header, message + at, sizeof(header));
        if (header.magic != ENTRY_MAGIC || header.body_size > size - at - sizeof(header))
            continue;
        header.body_crc = crc32c(message + at + sizeof(header), header.body_size);
        header.header_crc = crc32c((const uint8_t *)&header + offsetof(struct entry_header, body_crc),
                                   sizeof(header) - offsetof(struct entry_header, body_crc));
        memcpy(message + at, &header, sizeof(header));
    }
}

/* The message is cut into two parts at `part.offset`. */
static enum sluice_status take(struct image__loaded *loaded, struct image_part part, const uint8_t *data)
{
    uint8_t *message = malloc(part.size);
    ASSERT(message != nullptr);
    memcpy(message, data, part.size);
    sum_entries(message, part.size);
    part.crc = crc32c(message, part.size);
    const uint32_t cut = part.offset < part.size ? part.offset : 0;
    part.offset = 0;
    enum sluice_status status = cut > 0 ? loaded__take(loaded, &part, message, cut) : SLUICE_OK;
    part.offset = cut;
    if (status == SLUICE_OK)
        status = loaded__take(loaded, &part, message + cut, part.size - cut);
    free(message);
    return status;
}

static bool touch(void *, const struct version *version)
{
    if (version->value != nullptr)
        (void)crc32c(version->value, version->value_size);
    return true;
}

static bool read_key(void *versions, const struct version *latest)
{
    const struct slice key = {latest->key, latest->key_size};
    const struct versions_span span = {.version_to = UINT64_MAX, .time_to = UINT64_MAX, .values = true};
    return versions_history(versions, key, &span, touch, nullptr) == SLUICE_OK &&
           versions_object_history(versions, key, &(struct versions_timeline){.to = UINT64_MAX, .retained = true},
                                   touch, nullptr) == SLUICE_OK;
}

static void export_entries(struct versions *versions)
{
    struct export_run run = {0};
    struct entry entry;
    enum sluice_status status = SLUICE_OK;
    for (uint64_t revision = 0; status == SLUICE_OK && versions_next(versions, revision + 1, &revision) == SLUICE_OK;) {
        ASSERT(versions_entry(versions, revision, &entry) == SLUICE_OK);
        status = export_run_add(&run, versions, &entry);
        buf_unref(entry.body);
    }
    export_run_deinit(&run);
}

static void use(struct versions *versions)
{
    struct machine *machine = nullptr;
    struct machine_outcome outcome;
    struct entry opening = {.group = 1, .epoch = 1, .kind = ENTRY_NOOP};
    opening.index = versions_applied(versions, &opening.time) + 1;
    opening.time++;
    ASSERT(machine_create(versions, &machine) == SLUICE_OK);
    ASSERT(machine_apply(machine, &opening, &outcome) == SLUICE_OK);
    export_entries(versions);
    const struct versions_range all = {.at = UINT64_MAX, .tombstones = true};
    enum sluice_status status = versions_list(versions, &all, read_key, versions);
    for (bool more = true; status == SLUICE_OK && more;)
        status = versions_sweep(versions, &more);
    machine_destroy(machine);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct image__loaded loaded = {.group = 1, .epoch = 1};
    struct image_part part;
    ASSERT(versions_create(&(struct versions_options){.group = 1, .epoch = 1}, &loaded.versions) == SLUICE_OK);
    for (size_t at = 0; size - at > sizeof(part); at += part.size) {
        memcpy(&part, data + at, sizeof(part));
        at += sizeof(part);
        part.size = (uint32_t)MIN(MAX(part.size, 1), size - at);
        (void)take(&loaded, part, data + at); /* a node goes on after an error too */
    }
    /* The cluster map refuses an image from the future. */
    if (loaded.cut_ns != 0 && loaded.cut_ns < INT64_MAX && loaded__found(&loaded, 1, 1, loaded.cut_ns) == SLUICE_OK)
        use(loaded.versions);
    machine_destroy(loaded.machine);
    bytes_free(&loaded.facts);
    bytes_free(&loaded.message);
    versions_destroy(loaded.versions);
    return 0;
}
