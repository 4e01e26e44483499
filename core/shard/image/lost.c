/* Names the values that an image lacks. A lost entry is a placeholder, which still has its keys. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/image/image__.h"
#include "core/versions/replication/export.h"
#include "protocol/large.h"

constexpr size_t NOTES_BYTES_MAX = 256U << 10; /* of one message; further values are only counted */

/* The key of the object that a chunk belongs to. NULL: it is no chunk, or the record of its upload cannot be read. */
static json_t *owner_of_chunk(struct versions *versions, struct slice chunk)
{
    constexpr size_t kind_at = LARGE_POOL_BYTES;
    char key[kind_at + 2 + LARGE_ID_DIGITS];
    struct version upload;
    struct large_record record;
    if (chunk.size <= sizeof(key))
        return NULL;
    memcpy(key, chunk.data, sizeof(key));
    if (memcmp(key, LARGE_POOL_PREFIX, strlen(LARGE_POOL_PREFIX)) != 0 || key[kind_at] != 'c')
        return NULL;
    key[kind_at] = 'u';
    if (versions_latest(versions, (struct slice){key, sizeof(key)}, true, &upload) != SLUICE_OK)
        return NULL;
    json_t *owner = large_record_read(upload.value, upload.value_size, &record)
                        ? json_stringn((const char *)upload.value + sizeof(record), record.key_size)
                        : NULL;
    version_release(&upload);
    return owner;
}

static void add_note(struct bytes *notes, struct versions *versions, struct slice key, uint64_t version)
{
    if (notes->size >= NOTES_BYTES_MAX)
        return;
    json_t *owner = owner_of_chunk(versions, key);
    json_auto_t *note = json_pack("{s:s, s:o, s:o*}", "note", "unreadable", "key",
                                  owner != NULL ? owner : json_stringn(key.data, key.size), "version",
                                  owner != NULL ? NULL : json_sprintf("%llu", (unsigned long long)version));
    char *text = json_dumps(note, JSON_COMPACT);
    if (text != NULL && bytes_append(notes, text, strlen(text) + 1) != SLUICE_OK)
        notes->size = 0;
    free(text);
}

/* The other replicas may have deleted an expired version that this one still has. Only a patch could need it. */
static bool has_expired(struct versions *versions, struct slice key, uint64_t number)
{
    struct version found;
    enum sluice_status status = versions_by_version(versions, key, number, false, &found);
    if (status == SLUICE_OK)
        version_release(&found);
    if (status != SLUICE_GONE)
        return false;
    status = versions_here(versions, key, number + 1, 0, &found);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND;
    const bool is_patch = (found.flags & VERSION_DELTA) != 0;
    version_release(&found);
    return !is_patch;
}

bool image__note_lost(struct versions *versions, const struct export_run *run, struct image__message *message)
{
    const struct export_entry *items = (const void *)run->entries.data;
    const struct export_made *made = (const void *)run->made.data;
    bool any = false;
    for (size_t i = 0; i < run->count; made += items[i++].made_count) {
        struct wire_operation_view view;
        size_t offset = 0;
        uint32_t values = 0;
        bool is_retained = false;
        if (!items[i].entry.lost)
            continue;
        any = true;
        for (uint32_t k = 0;
             k < items[i].made_count && wire_operation_next((const void *)items[i].entry.body->data, &offset, &view);
             k++) {
            const struct slice key = {view.key, view.operation->key_size};
            if (made[k].version == 0 || has_expired(versions, key, made[k].version))
                continue;
            is_retained = true;
            if ((made[k].flags & VERSION_TOMBSTONE) != 0)
                continue;
            add_note(&message->notes, versions, key, made[k].version);
            values++;
        }
        message->response.lost_entries += is_retained ? MAX(values, 1) : 0;
    }
    return any;
}
