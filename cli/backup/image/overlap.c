#include "cli/backup/image/overlap.h"

#include <string.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_site.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/event_time/backdated.h"

static uint64_t number_of(const json_t *number)
{
    return (uint64_t)json_integer_value(number);
}

static void put_number(json_t *object, const char *name, size_t size, uint64_t number)
{
    if (json_object_setn_new_nocheck(object, name, size, json_integer((json_int_t)number)) != 0)
        cli_must(NULL);
}

static uint64_t gap_of(const struct image_overlap *self, const struct backup_view *view)
{
    return number_of(backup_of_pool(self->gaps, view->key, view->record.key_size));
}

/* Without the versions after its gap, a held one would pass for its key's value. */
static bool counts(const struct image_overlap *self, const struct backup_view *view)
{
    return (view->record.flags & BACKUP_HELD) == 0 && gap_of(self, view) != 0;
}

static bool next_version(const struct backup_file *file, size_t *offset, struct backup_view *out)
{
    return file->block.kind == BACKUP_RECORDS && backup_record_next(file->body.data, file->body.size, offset, out);
}

/* --- The later image --- */

static const json_t *epoch_of(const json_t *map, const json_t *id)
{
    const json_t *shards = json_object_get(map, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++)
        if (json_equal(json_object_get(json_array_get(shards, i), "id"), id))
            return json_object_get(json_array_get(shards, i), "epoch");
    return NULL;
}

/* A pool that is created again, or loses its memory, numbers its versions from 1 again. */
static bool keeps_numbers(const char *prefix, const json_t *earlier, const json_t *later)
{
    json_auto_t *like = cli_must(json_pack("{s:s}", "prefix", prefix));
    const json_t *pools = json_object_get(earlier, "pools");
    const json_t *shards = json_object_get(backup_site_find(pools, "prefix", like), "shards");
    bool same = json_equal(
        shards, json_object_get(backup_site_find(json_object_get(later, "pools"), "prefix", like), "shards"));
    for (size_t i = 0; same && i < json_array_size(shards); i++)
        same = json_equal(epoch_of(earlier, json_array_get(shards, i)), epoch_of(later, json_array_get(shards, i)));
    return same;
}

static void list_pools(struct image_overlap *self, const json_t *map)
{
    const json_t *pools = json_object_get(map, "pools");
    for (size_t i = 0; i < json_array_size(pools); i++) {
        const char *prefix = backup_text(json_array_get(pools, i), "prefix");
        if (strcmp(backup_text(json_array_get(pools, i), "state"), "live") == 0)
            put_number(self->gaps, prefix, strlen(prefix), 0);
    }
}

/* A purge is meant to remove the earlier versions from all later backups, so its tombstone continues none. */
static void take_later(struct image_overlap *self, const struct backup_view *view, uint64_t earlier_ns)
{
    uint64_t from_time = 0;
    const bool purges = (view->record.flags & BACKUP_DELETED) != 0 && view->record.time > earlier_ns &&
                        purge_type_read(view->content_type, view->record.content_type_size, &from_time) &&
                        from_time != PURGE_TYPE_NONE;
    if (!counts(self, view) || json_object_getn(self->keys, view->key, view->record.key_size) != NULL)
        return;
    put_number(self->keys, view->key, view->record.key_size, purges ? 0 : view->record.version);
    self->is_needed |= !purges && view->record.version > 1 &&
                       (view->record.time > self->at || labels_backdated(view->labels, view->labels_size));
}

int image_overlap_find(struct image_overlap *self, const char *copy, const json_t *earlier, const json_t *later)
{
    const json_t *before = json_object_get(earlier, "map");
    const json_t *after = json_object_get(later, "map");
    struct backup_file file;
    struct backup_view view;
    self->gaps = cli_must(json_object());
    self->keys = cli_must(json_object());
    list_pools(self, before);
    list_pools(self, after);
    int more = backup_file_open(self->common, &file, copy) ? 1 : -1;
    while (more == 1 && (more = backup_file_next(self->common, &file)) == 1) {
        const char *pool = backup_text(file.note, "pool");
        if (backup_time(file.note, "until_ns") > self->at && keeps_numbers(pool, before, after))
            put_number(self->gaps, pool, strlen(pool), backup_time(file.note, "until_ns"));
        for (size_t offset = 0; next_version(&file, &offset, &view);)
            take_later(self, &view, backup_time(earlier, "at_ns"));
    }
    backup_file_close(&file);
    return more == 0 ? CLI_OK : CLI_ERROR;
}

/* --- The earlier image --- */

/* Adds the keys whose versions reach up to their first one in the later image. */
static bool find_continued(const struct image_overlap *self, const char *copy, json_t *continued)
{
    struct backup_file file;
    struct backup_view view;
    int more = backup_file_open(self->common, &file, copy) ? 1 : -1;
    while (more == 1 && (more = backup_file_next(self->common, &file)) == 1)
        for (size_t offset = 0; next_version(&file, &offset, &view);) {
            const uint64_t first = number_of(json_object_getn(self->keys, view.key, view.record.key_size));
            if (counts(self, &view) && first != 0 && view.record.version + 1 >= first)
                put_number(continued, view.key, view.record.key_size, first);
        }
    backup_file_close(&file);
    return more == 0;
}

/* A shard takes versions only in the order of their times, so these include the ones that both images have. */
static int send_continued(const struct image_overlap *self, const struct backup_file *file, const json_t *continued,
                          backup_send send, void *arg, uint64_t *count)
{
    const bool is_chunk = file->block.kind == BACKUP_CHUNK;
    struct backup_view view;
    struct bytes body = {0};
    uint32_t records = 0;
    uint64_t cut = 0; /* a block has versions of one pool */
    for (size_t offset = 0; backup_record_next(file->body.data, file->body.size, &offset, &view);) {
        const uint64_t first = number_of(json_object_getn(continued, view.key, view.record.key_size));
        if (first == 0 || !counts(self, &view))
            continue;
        cli_must_status(backup_record_append(&body, &view));
        cut = gap_of(self, &view);
        records += !is_chunk;
        *count += !is_chunk && view.record.version < first;
    }
    const struct backup_block block =
        backup_block_make(file->block.kind, file->block.id, file->block.number, body.data, body.size, records);
    const int code = body.size > 0 ? send(arg, &block, &body, cut) : CLI_OK;
    bytes_free(&body);
    return code;
}

int image_overlap_restore(const struct image_overlap *self, const char *copy, backup_send send, void *arg,
                          uint64_t *count)
{
    json_auto_t *continued = cli_must(json_object());
    struct backup_file file = {0};
    int code = CLI_OK;
    int more = find_continued(self, copy, continued) && backup_file_open(self->common, &file, copy) ? 1 : -1;
    while (code == CLI_OK && more == 1 && (more = backup_file_next(self->common, &file)) == 1)
        if (file.block.kind == BACKUP_RECORDS || file.block.kind == BACKUP_CHUNK)
            code = send_continued(self, &file, continued, send, arg, count);
    backup_file_close(&file);
    return more < 0 ? CLI_ERROR : code;
}

void image_overlap_free(struct image_overlap *self)
{
    json_decref(self->gaps);
    json_decref(self->keys);
}
