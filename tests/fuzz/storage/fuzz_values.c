/* The records that point into value files: layouts and extents. A layout that parses encodes to the same bytes. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/values/layout.h"
#include "core/versions/values/values.h"
#include "tests/sim/platform/value_disk.h"

#define BODY_BYTES_MAX (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_layout(struct value_files *files, struct slice encoded, uint32_t from)
{
    struct value_layout layout;
    struct value_set *set = NULL;
    if (!value_layout_parse(encoded, &layout) || layout.body_size > BODY_BYTES_MAX)
        return;
    ASSERT(value_layout_recover(&layout, files, 0, &set) == SLUICE_OK && value_layout_size(set) == encoded.size);
    from %= layout.body_size;
    uint8_t *again = malloc(encoded.size), *part = malloc(layout.body_size - from);
    ASSERT(again != NULL && part != NULL);
    value_layout_encode(set, again);
    ASSERT(memcmp(again, encoded.data, encoded.size) == 0);
    const enum sluice_status status = value_layout_read(&layout, files, from, layout.body_size - from, part);
    ASSERT(status == SLUICE_OK || status == SLUICE_CORRUPT);
    (void)value_layout_reserve(&layout, files);
    value_layout_skip(&layout, from);
    ASSERT(value_layout_read(&layout, files, from, layout.body_size - from, part) == status);
    free(part);
    free(again);
    value_set_release(set);
}

/* Two values, of which the first is in the file, with the input's first bytes as changes to single bytes. */
static void try_changed_layout(struct value_files *files, const uint8_t *data, uint32_t size)
{
    uint32_t words[] = {size + 12, 2, 3, 1, 0, size, crc32c(data, size), size + 5, 1, 0, 4, crc32c(data, 4), 7, 7};
    for (uint32_t i = 0; i + 1 < MIN(size, 6); i += 2) {
        try_layout(files, (struct slice){words, sizeof(words)}, data[i]);
        ((uint8_t *)words)[data[i] % sizeof(words)] = data[i + 1];
    }
}

static void try_extent(struct value_files *files, struct buf *record)
{
    struct value_sweep sweep;
    const struct slice key = {"L", 1}, bytes = {record->data, record->size};
    const uint32_t crc = crc32c_extend(crc32c(record->data + sizeof(crc), record->size - sizeof(crc)), "L", 1);
    memcpy(record->data, &crc, sizeof(crc));
    ASSERT(value_sweep_begin(files, &sweep) == SLUICE_OK);
    for (size_t i = values_extent_count(key, bytes); i > 0; i--)
        (void)value_sweep_mark(files, values_extent_span(bytes, i - 1), (struct value_users){0});
    ASSERT(value_sweep_free(files, &sweep, NULL) == SLUICE_OK);
    value_sweep_end(files, &sweep, true);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < sizeof(uint32_t) || size > BODY_BYTES_MAX)
        return 0;
    struct value_disk *disk = value_disk_create(1);
    const struct value_files_options options = {
        .device = value_disk_device(disk, BODY_BYTES_MAX), .bytes_min = 1, .recent_slots = 4};
    struct value_files *files = NULL;
    struct buf *body = buf_dup(data, (uint32_t)size);
    log_set_level(LOG_LEVEL_NONE);
    ASSERT(body != NULL && value_files_open(&options, &files) == SLUICE_OK);
    struct value_set *set = value_set_of_body(files, body);
    value_set_write(set);
    value_files_sync(files);
    value_set_release(set);
    try_layout(files, (struct slice){data, size}, data[size - 1]);
    try_changed_layout(files, data, (uint32_t)size);
    try_extent(files, body);
    buf_unref(body);
    value_files_close(files);
    value_disk_destroy(disk);
    return 0;
}
