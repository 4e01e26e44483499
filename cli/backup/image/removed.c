#include "cli/backup/image/removed.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_site.h"
#include "protocol/backup/removals.h"
#include "protocol/map/map.h"

/* --- Which pools --- */

json_t *image_removals(const json_t *facts)
{
    char error[256];
    struct map *map = nullptr;
    char *text = json_dumps(json_object_get(facts, "map"), JSON_COMPACT);
    /* No store takes an image whose map is invalid. */
    const bool is_valid = text != nullptr && map_parse(text, strlen(text), &map, error) == SLUICE_OK;
    json_t *removals = cli_must(is_valid ? removals_json(map, UINT64_MAX) : json_object());
    if (is_valid)
        map_destroy(map);
    free(text);
    return removals;
}

bool image_removes_after(const json_t *facts, uint64_t at)
{
    json_auto_t *removals = image_removals(facts);
    for (void *each = json_object_iter(removals); each != nullptr; each = json_object_iter_next(removals, each))
        if (backup_time(removals, json_object_iter_key(each)) > at)
            return true;
    return false;
}

/* Is the innermost pool that has this prefix, or holds it, a revived one? */
static bool is_revived(const json_t *revived, const char *prefix)
{
    const json_t *own = json_object_get(revived, prefix);
    return json_is_true(own != nullptr ? own : backup_of_pool(revived, prefix, strlen(prefix)));
}

static bool is_live(const json_t *pool)
{
    return strcmp(backup_text(pool, "state"), "live") == 0;
}

/* The latest time at which a pool of this prefix can have been removed. */
static uint64_t removed_until(const json_t *map, const json_t *pool)
{
    const json_t *history = json_object_get(map, "history");
    const json_t *removal = backup_site_find(json_object_get(history, "removals"), "prefix", pool);
    return removal != nullptr ? backup_time(removal, "time_ns") : backup_time(history, "forgotten_ns");
}

json_t *image_removed_find(const json_t *earlier, const json_t *later, uint64_t at)
{
    const json_t *map = json_object_get(later, "map");
    const json_t *before = json_object_get(json_object_get(earlier, "map"), "pools");
    const json_t *after = json_object_get(map, "pools");
    json_auto_t *revived = cli_must(json_object());
    bool any = false;
    for (size_t i = 0; i < json_array_size(before); i++) {
        const json_t *pool = json_array_get(before, i);
        const json_t *successor = backup_site_find(after, "prefix", pool);
        const bool revives = is_live(pool) && strcmp(backup_text(pool, "kind"), "trigger") != 0 &&
                             (!is_live(successor) || backup_time(successor, "live_ns") > at) &&
                             removed_until(map, pool) > at;
        if (is_live(pool))
            (void)json_object_set_new(revived, backup_text(pool, "prefix"), json_boolean(revives));
        any = any || revives;
    }
    /* A pool that was created after `at` must not take keys from a revived one. */
    for (size_t i = 0; i < json_array_size(after); i++) {
        const json_t *pool = json_array_get(after, i);
        if (is_live(pool) && backup_time(pool, "live_ns") <= at)
            (void)json_object_set_new(revived, backup_text(pool, "prefix"), json_false());
    }
    return any ? json_incref(revived) : nullptr;
}

/* --- Merging the copies --- */

struct merge {
    const struct cli_common *common;
    json_t *revived;
    struct backup_file earlier, later;
    FILE *out;
    uint64_t number; /* of the next block */
};

static bool write_block(struct merge *self, enum backup_kind kind, const void *body, size_t size, uint32_t count)
{
    struct backup_block head = {.kind = (uint16_t)kind, .number = self->number++, .count = count};
    memcpy(head.id, self->later.block.id, sizeof(head.id));
    return backup_block_write(self->common, self->out, &head, body, size);
}

static bool copy_block(struct merge *self, const struct backup_file *file)
{
    return write_block(self, file->block.kind, file->body.data, file->body.size, file->block.count);
}

/* The lists are sorted by prefix, so that outer pools come first. */
static void merge_list(const struct merge *self, json_t *content, const char *name)
{
    const json_t *earlier = json_object_get(json_object_get(self->earlier.begin, "content"), name);
    const json_t *later = json_object_get(content, name);
    json_t *merged = cli_must(json_array());
    for (size_t i = 0, k = 0; i < json_array_size(earlier) || k < json_array_size(later);) {
        const bool is_earlier =
            k == json_array_size(later) ||
            (i < json_array_size(earlier) && strcmp(backup_text(json_array_get(earlier, i), "prefix"),
                                                    backup_text(json_array_get(later, k), "prefix")) < 0);
        json_t *pool = is_earlier ? json_array_get(earlier, i++) : json_array_get(later, k++);
        if (is_revived(self->revived, backup_text(pool, "prefix")) == is_earlier)
            (void)json_array_append(merged, pool);
    }
    (void)json_object_set_new(content, name, merged);
}

static bool write_begin(struct merge *self)
{
    json_t *content = json_object_get(self->later.begin, "content");
    json_t *origins = cli_must(json_object());
    merge_list(self, content, "pools");
    merge_list(self, content, "shared_pools");
    for (void *at = json_object_iter(self->revived); at != nullptr; at = json_object_iter_next(self->revived, at))
        if (json_is_true(json_object_iter_value(at))) {
            (void)json_object_set(origins, json_object_iter_key(at), json_object_get(self->earlier.begin, "at"));
            (void)json_array_append_new(json_object_get(content, "lost_keys"), json_string(json_object_iter_key(at)));
        }
    (void)json_object_set_new(content, IMAGE_REVIVED, origins);
    char *text = cli_must(json_dumps(self->later.begin, JSON_COMPACT));
    const bool good = write_block(self, BACKUP_BEGIN, text, strlen(text), 0);
    free(text);
    return good;
}

static bool concerns_revived(const struct merge *self, const json_t *note)
{
    if (json_object_get(note, "pool") != nullptr || json_object_get(note, "prefix") != nullptr)
        return is_revived(self->revived,
                          backup_text(note, json_object_get(note, "pool") != nullptr ? "pool" : "prefix"));
    const char *key = backup_text(note, json_object_get(note, "key") != nullptr ? "key" : "folder");
    return json_is_true(backup_of_pool(self->revived, key, strlen(key)));
}

static bool copy_revived(struct merge *self)
{
    const struct backup_file *file = &self->earlier;
    if (file->block.kind != BACKUP_RECORDS && file->block.kind != BACKUP_CHUNK)
        return !concerns_revived(self, file->note) || copy_block(self, file);
    struct backup_view view;
    struct bytes body = {0};
    uint32_t count = 0;
    for (size_t offset = 0; backup_record_next(file->body.data, file->body.size, &offset, &view);)
        if (json_is_true(backup_of_pool(self->revived, view.key, view.record.key_size))) {
            cli_must_status(backup_record_append(&body, &view));
            count += file->block.kind == BACKUP_RECORDS;
        }
    const bool good = body.size == 0 || write_block(self, file->block.kind, body.data, body.size, count);
    bytes_free(&body);
    return good;
}

/* The later copy's versions under a revived prefix are from after the removal, so the restore leaves them out. */
static bool merge(struct merge *self)
{
    int more = backup_file_next(self->common, &self->earlier) == 1 &&
                       backup_file_next(self->common, &self->later) == 1 && write_begin(self)
                   ? 1
                   : -1;
    while (more == 1 && (more = backup_file_next(self->common, &self->earlier)) == 1)
        more = copy_revived(self) ? 1 : -1;
    if (more < 0)
        return false;
    while ((more = backup_file_next(self->common, &self->later)) == 1)
        if (!concerns_revived(self, self->later.note) && !copy_block(self, &self->later))
            return false;
    return more == 0;
}

bool image_removed_merge(const struct cli_common *common, json_t *revived, const char *earlier, const char *later,
                         const char *out)
{
    struct merge self = {.common = common, .revived = revived, .out = fopen(out, "we")};
    if (self.out == nullptr) {
        cli_complain(common, "%s: %s", out, strerror(errno));
        return false;
    }
    const bool good = backup_file_open(common, &self.earlier, earlier) &&
                      backup_file_open(common, &self.later, later) && merge(&self);
    backup_file_close(&self.later);
    backup_file_close(&self.earlier);
    return fclose(self.out) == 0 && good;
}
