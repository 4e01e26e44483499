/* Backups: whatever a file holds, what is taken can be read to its last byte, and what is refused has a reason. With
 * the checksums made right, so that what they would have stopped is looked at too. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/backup.h"
#include "core/base/panic.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static volatile unsigned sink;

static void touch(const void *data, size_t size)
{
    const uint8_t *bytes = data;
    unsigned sum = 0;
    for (size_t i = 0; i < size; i++)
        sum += bytes[i];
    sink = sum;
}

static void read_blocks(const uint8_t *data, size_t size, bool mend)
{
    struct backup_reader reader = {0};
    struct backup_block block;
    while (size >= sizeof(block)) {
        const char *why = NULL;
        memcpy(&block, data, sizeof(block));
        size_t left = size - sizeof(block);
        uint8_t *body = malloc(left + 1); /* not a byte more than there is */
        ASSERT(body != NULL);
        if (left > 0)
            memcpy(body, data + sizeof(block), left);
        if (mend && block.body_size <= left)
            block = backup_block_make((enum backup_kind)block.kind, block.id, block.number, body, block.body_size,
                                      block.count);
        bool good = backup_block_read(&reader, &block, &block, &why) == SLUICE_OK;
        good = good && block.body_size <= left;
        if (good && backup_body_read(&reader, &block, body, &why) == SLUICE_OK) {
            struct backup_view view;
            size_t offset = 0;
            uint32_t count = 0;
            bool uncounted = block.kind == BACKUP_LAMBDAS || block.kind == BACKUP_CHUNK;
            bool records = block.kind == BACKUP_RECORDS || uncounted;
            while (records && backup_record_next(body, block.body_size, &offset, &view)) {
                touch(view.key, view.record.key_size);
                touch(view.content_type, view.record.content_type_size);
                touch(view.value, view.record.value_size);
                if (view.trace != NULL)
                    touch(view.trace, sizeof(*view.trace));
                count++;
            }
            ASSERT(uncounted ? offset == block.body_size : count == block.count);
            ASSERT(block.kind != BACKUP_CHUNK || count == 1);
        } else {
            ASSERT(why != NULL || block.body_size > left);
            good = false;
        }
        free(body);
        if (!good)
            return;
        data += sizeof(block) + block.body_size;
        size -= sizeof(block) + block.body_size;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    read_blocks(data, size, false);
    read_blocks(data, size, true);
    return 0;
}
