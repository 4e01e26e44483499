/* Pages of a snapshot's list of survivors, taken by a replica that holds a few objects. Whatever they say, the
 * replica's own state stays as it is until the snapshot is installed. */
#include "core/base/panic.h"
#include "core/versions/replication/survivors.h"

#define KEYS 4U

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char names[KEYS] = {'a', 'b', 'c', 'd'};

static void put(struct versions *versions, uint32_t number)
{
    const struct entry entry = {
        .index = number + 1, .time = number + 1, .group = 1, .epoch = 1, .body = buf_dup(&names[number], 1)};
    ASSERT(entry.body != NULL);
    const struct version made = {.key = (const char *)entry.body->data,
                                 .key_size = 1,
                                 .version = 1,
                                 .revision = entry.index,
                                 .time = entry.time};
    ASSERT(versions_apply(versions, &entry, &made, 1, NULL, 0) == SLUICE_OK);
    buf_unref(entry.body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct versions *versions = NULL;
    uint64_t position = 0;
    ASSERT(versions_create(&(struct versions_options){.group = 1, .epoch = 1}, &versions) == SLUICE_OK);
    for (uint32_t i = 0; i < KEYS; i++)
        put(versions, i);
    ASSERT(versions_ingest_begin(versions, false, &position) == SLUICE_OK);
    /* Each call gets one key further. */
    for (uint32_t calls = 0; survivors_take(versions, 1, (struct slice){data, size}, 1) == SLUICE_AGAIN; calls++)
        ASSERT(calls < KEYS);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct version version;
        ASSERT(versions_latest(versions, (struct slice){&names[i], 1}, false, &version) == SLUICE_OK);
        version_release(&version);
    }
    versions_destroy(versions);
    return 0;
}
