/* Gives the blocks of a backup stream back to the store. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_large.h"
#include "client/admin/retained.h"
#include "client/lambda/waiting.h"
#include "core/base/panic.h"
#include "gateway/service/backup/archive.h"
#include "protocol/backup/restored_order.h"

enum sluice_status archive_versions(const struct backup_block *block, const void *body, uint64_t cut_ns,
                                    struct sluice_version **out, const char **why)
{
    struct backup_view view;
    size_t offset = 0, count = 0;
    const size_t records = block->kind == BACKUP_CHUNK ? 1 : block->count;
    struct sluice_version *versions = calloc(records + 1, sizeof(*versions) + sizeof(uint64_t));
    if (versions == NULL)
        return SLUICE_MEMORY;
    uint64_t *tags = (uint64_t *)(versions + records);
    while (count < records && backup_record_next(body, block->body_size, &offset, &view)) {
        bool of_cut = (view.record.flags & BACKUP_CUT) != 0;
        if (of_cut && cut_ns < view.record.time) {
            *why = "the block belongs to a consistent cut: give its time with cut=TIME";
            free(versions);
            return SLUICE_INVALID;
        }
        tags[count] = view.tag;
        versions[count++] = (struct sluice_version){.key = view.key,
                                                    .key_size = view.record.key_size,
                                                    .content_type = view.content_type,
                                                    .content_type_size = view.record.content_type_size,
                                                    .data = view.value,
                                                    .data_size = view.record.value_size,
                                                    .version = view.record.version,
                                                    .time_ns = view.record.time,
                                                    .object_time_ns = view.record.object_time,
                                                    .cut_ns = cut_ns,
                                                    .ordered = !of_cut,
                                                    .deleted = (view.record.flags & BACKUP_DELETED) != 0,
                                                    .late = (view.record.flags & BACKUP_LATE) != 0,
                                                    .delayed = (view.record.flags & BACKUP_DELAYED) != 0,
                                                    .trace = view.trace,
                                                    .labels = view.labels,
                                                    .labels_size = view.labels_size};
    }
    ASSERT(count == records); /* the body was checked */
    *out = versions;
    return SLUICE_OK;
}

void archive_versions_have_all_keys(const struct backup_block *block, struct sluice_version *versions)
{
    uint64_t *tags = (uint64_t *)(versions + block->count);
    for (size_t i = 0; i < block->count; i++)
        tags[i] |= order_tag(ORDER_ALL_KEYS);
}

void archive_restore(struct sluice_client *client, const struct sluice_call *call, const struct backup_block *block,
                     const struct sluice_version *versions, sluice_done done, void *arg)
{
    if (block->kind == BACKUP_CHUNK)
        sluice_restore_chunk(client, call, versions, (versions->version - 1) * SLUICE_CHUNK_BYTES, done, arg);
    else
        sluice__restore_tagged(client, call, versions, (const uint64_t *)(versions + block->count), block->count, done,
                               arg);
}

void archive_restore_note(struct sluice_client *client, const struct sluice_call *call, const void *body, size_t size,
                          sluice_done done, void *arg)
{
    sluice__restore_vanished(client, call, body, size, done, arg);
}

const char *archive_failure(const struct sluice_answer *answer, char out[ARCHIVE_FAILURE_BYTES])
{
    if (answer->status != SLUICE_CONFLICT || answer->object_count != 1)
        return answer->detail;
    const struct sluice_object *object = &answer->objects[0];
    snprintf(out, ARCHIVE_FAILURE_BYTES, "%.*s and what follows it, from version %llu on: %s", (int)object->key_size,
             object->key, (unsigned long long)object->version, answer->detail);
    return out;
}

void archive_restore_waiting(struct sluice_client *client, const struct sluice_call *call, const char *page,
                             size_t size, sluice_done done, void *arg)
{
    sluice__waiting_resume(client, call, page, size, done, arg);
}
