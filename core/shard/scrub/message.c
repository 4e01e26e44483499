#include "core/shard/scrub/message.h"

#include <string.h>

enum sluice_status scrub_message_write(const struct scrub_message *message, struct bytes *out)
{
    const struct scrub_head head = {.epoch = message->epoch,
                                    .id = message->id,
                                    .revision = message->revision,
                                    .sum = message->sum,
                                    .from_number = message->from.number,
                                    .to_number = message->to.number,
                                    .from_size = message->from.key_size,
                                    .to_size = message->to.key_size,
                                    .type = (uint16_t)message->type,
                                    .digest_count = (uint16_t)(message->digests.size / sizeof(uint64_t))};
    const struct slice parts[] = {
        {&head, sizeof(head)}, message->digests, {message->from.key, head.from_size}, {message->to.key, head.to_size}};
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]) && status == SLUICE_OK; i++)
        if (parts[i].size > 0)
            status = bytes_append(out, parts[i].data, parts[i].size);
    return status;
}

bool scrub_message_read(const void *data, size_t size, struct scrub_message *out)
{
    struct scrub_head head;
    if (size < sizeof(head))
        return false;
    memcpy(&head, data, sizeof(head));
    const struct slice digests = {(const uint8_t *)data + sizeof(head), head.digest_count * sizeof(uint64_t)};
    if (head.type < SCRUB_COMPARE || head.type > SCRUB_WORKING || head.digest_count > SCRUB_DIGESTS_MAX ||
        head.from_size > KEY_BYTES_MAX || head.to_size > KEY_BYTES_MAX ||
        size != sizeof(head) + digests.size + head.from_size + head.to_size)
        return false;
    *out = (struct scrub_message){.type = (enum scrub_message_type)head.type,
                                  .epoch = head.epoch,
                                  .id = head.id,
                                  .revision = head.revision,
                                  .sum = head.sum,
                                  .from = {.number = head.from_number, .key_size = head.from_size},
                                  .to = {.number = head.to_number, .key_size = head.to_size},
                                  .digests = digests};
    const uint8_t *keys = (const uint8_t *)digests.data + digests.size;
    memcpy(out->from.key, keys, head.from_size);
    memcpy(out->to.key, keys + head.from_size, head.to_size);
    return true;
}
