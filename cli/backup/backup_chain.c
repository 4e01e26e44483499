/* A store of cluster level 4 refuses an incremental backup across a restore or a pool removal. Earlier releases wrote
 * them, so the reader looks for both. */
#include "cli/backup/backup_chain.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "cli/backup/backup_lambdas.h"
#include "core/base/clock.h"
#include "core/base/crc.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/lambda/result_origin.h"
#include "protocol/large.h"
#include "protocol/wire.h"

/* The latest version so far of a key that an incremental backup changes. */
struct backup_chain_key {
    UT_hash_handle hh;
    uint64_t version, time; /* 0: none yet */
    bool deleted;
    char key[];
};

/* --- Pools --- */

json_t *backup_pools(const json_t *begin)
{
    return json_object_get(json_object_get(begin, "content"), "pools");
}

json_t *backup_pool(const json_t *begin, const char *prefix)
{
    json_t *pool;
    size_t i;
    json_array_foreach(backup_pools(begin), i, pool)
    {
        if (strcmp(backup_text(pool, "prefix"), prefix) == 0 && strcmp(backup_text(pool, "state"), "live") == 0)
            return pool;
    }
    return NULL;
}

bool backup_pools_alike(const json_t *pool, const json_t *other)
{
    return strcmp(backup_text(pool, "kind"), backup_text(other, "kind")) == 0 &&
           json_equal(json_object_get(pool, "shards"), json_object_get(other, "shards")) &&
           strcmp(backup_text(pool, "affinity"), backup_text(other, "affinity")) == 0;
}

static bool stores_versions(const json_t *pool)
{
    return strcmp(backup_text(pool, "state"), "live") == 0 && strcmp(backup_text(pool, "kind"), "trigger") != 0;
}

bool backup_removes_pool(const json_t *later, const json_t *pool)
{
    return stores_versions(pool) && !backup_pools_alike(pool, backup_pool(later, backup_text(pool, "prefix")));
}

bool backup_chain_removes(const struct backup_chain *self, size_t index, const json_t *pool)
{
    for (size_t i = index + 1; i < self->length; i++)
        if (backup_removes_pool(self->links[i]->begin, pool))
            return true;
    return false;
}

size_t backup_chain_replaces(const struct backup_chain *self, const char *prefix)
{
    return (size_t)json_integer_value(json_object_get(self->replaced, prefix));
}

const json_t *backup_of_pool(const json_t *pools, const char *key, size_t size)
{
    for (size_t end = size; pools != NULL && end-- > 0;) {
        const json_t *found = end == 0 || key[end] == '/' ? json_object_getn(pools, key, end) : NULL;
        if (found != NULL)
            return found;
    }
    return NULL;
}

static bool in_removed_pool(const struct backup_chain *self, const struct backup_view *view)
{
    return json_is_true(backup_of_pool(self->removed, view->key, view->record.key_size));
}

/* --- Notes --- */

static void forget_notes(struct backup_chain *self)
{
    const json_t *pool;
    size_t i;
    json_decref(self->gaps);
    json_decref(self->renewed);
    json_decref(self->windowed);
    json_decref(self->keyed);
    self->gaps = cli_must(json_object());
    json_array_foreach(backup_pools(self->file.begin), i, pool)
    {
        if (stores_versions(pool))
            json_object_set_new(self->gaps, backup_text(pool, "prefix"), json_null());
    }
    self->renewed = cli_must(json_copy(self->gaps));
    self->windowed = cli_must(json_copy(self->gaps));
    self->keyed = cli_must(json_copy(self->gaps));
    const json_t *lost = json_object_get(json_object_get(self->file.begin, "content"), "lost_keys");
    for (void *at = json_object_iter(self->keyed); lost != NULL && at != NULL;
         at = json_object_iter_next(self->keyed, at))
        json_object_iter_set_new(self->keyed, at, json_true());
    json_array_foreach(lost, i, pool)
    {
        json_object_set_new(self->keyed, json_string_value(pool), json_null());
    }
}

static bool has_prefix(const char *key, size_t size, const json_t *prefix)
{
    return json_is_string(prefix) && size >= json_string_length(prefix) &&
           memcmp(key, json_string_value(prefix), json_string_length(prefix)) == 0;
}

bool backup_chain_lists(const struct backup_chain *self, const char *key, size_t size)
{
    const json_t *list = self->file.note, *except = json_object_get(list, "except");
    for (size_t i = 0; i < json_array_size(except); i++)
        if (has_prefix(key, size, json_array_get(except, i)))
            return false;
    /* Each pool with a gap has an integer of its own, so this tells the list's pool from those inside it. */
    return has_prefix(key, size, json_object_get(list, "prefix")) && !wire_key_internal(key, size) &&
           backup_of_pool(self->gaps, key, size) == json_object_get(self->gaps, backup_text(list, "pool"));
}

/* Any key of a complete list may have been deleted in the gap, and come again later with a higher number. */
static void presume_deleted(struct backup_chain *self)
{
    for (struct backup_chain_key *key = self->keys; key != NULL; key = key->hh.next)
        key->deleted = key->deleted || backup_chain_lists(self, key->key, key->hh.keylen);
}

static void take_note(struct backup_chain *self)
{
    const json_t *note = self->file.note;
    if (json_object_get(note, "pool") == NULL)
        return;
    json_object_set_new(self->gaps, backup_text(note, "pool"), json_integer((json_int_t)backup_time(note, "until_ns")));
    if (backup_note_is(note, "windows"))
        json_object_set_new(self->windowed, backup_text(note, "pool"), json_true());
    if (backup_note_is(note, "replaced"))
        json_object_set_new(self->renewed, backup_text(note, "pool"), json_true());
    if (backup_note_is(note, "incomplete") || backup_note_is(note, "lost"))
        json_object_set_new(self->keyed, backup_text(note, "pool"), json_null());
    if (json_is_true(json_object_get(note, "complete")) && json_is_true(json_object_get(note, "last")))
        presume_deleted(self);
}

bool backup_chain_heeds(const struct backup_chain *self, const json_t *note)
{
    const char *key = backup_text(note, backup_note_is(note, VANISHED_NOTE) ? "folder" : "key");
    const json_t *removed = key[0] != '\0' ? backup_of_pool(self->removed, key, strlen(key))
                                           : json_object_get(self->removed, backup_text(note, "pool"));
    return !json_is_true(removed);
}

const json_t *backup_chain_note(const struct backup_chain *self)
{
    return backup_chain_heeds(self, self->file.note) ? self->file.note : NULL;
}

/* In a history with notes, each pool has a cut of its own, and a block has versions of one pool. */
static uint64_t cut_of(const struct backup_chain *self, const struct backup_view *view)
{
    const json_t *begin = self->file.begin;
    const bool windowed = json_is_true(backup_of_pool(self->windowed, view->key, view->record.key_size));
    if (!backup_has_notes(begin) || (strcmp(backup_text(begin, "kind"), "cut") == 0 && !windowed))
        return backup_time(begin, "cut_ns");
    return (uint64_t)json_integer_value(backup_of_pool(self->gaps, view->key, view->record.key_size));
}

/* --- Pools that are left out --- */

static void find_removed_pools(struct backup_chain *self)
{
    const json_t *pool;
    size_t i;
    bool any = false;
    json_decref(self->removed);
    self->removed = cli_must(json_object());
    json_array_foreach(backup_pools(self->file.begin), i, pool)
    {
        bool removed = self->links != NULL && (backup_chain_removes(self, self->next - 1, pool) ||
                                               backup_chain_replaces(self, backup_text(pool, "prefix")) >= self->next);
        if (stores_versions(pool))
            json_object_set_new(self->removed, backup_text(pool, "prefix"), json_boolean(removed));
        any = any || removed;
    }
    if (any)
        return;
    json_decref(self->removed);
    self->removed = NULL;
}

/* The objects of a removed pool can be left out only if the removal is known in advance. Its time is not recorded. */
static bool pools_continue(const struct backup_chain *self, bool foreseen)
{
    const json_t *pool;
    size_t i;
    bool inside = self->at != 0 && self->at < backup_time(self->file.begin, "at_ns");
    json_array_foreach(backup_pools(self->previous), i, pool)
    {
        if (!backup_removes_pool(self->file.begin, pool) || (foreseen && !inside))
            continue;
        cli_complain(self->common, "%s: the pool \"%s\" was removed at an unknown time after the backup of %s; %s",
                     self->file.path, backup_text(pool, "prefix"), backup_text(self->previous, "at"),
                     inside ? "restore to the time of one of the two backups"
                            : "restore these backups from separate files");
        return false;
    }
    return true;
}

/* --- Backups --- */

static bool take_begin(struct backup_chain *self, bool first_of_file)
{
    const json_t *begin = self->file.begin;
    const char *since = backup_text(begin, "since"), *path = self->file.path;
    if (self->previous != NULL && strcmp(since, backup_text(self->previous, "id")) != 0) {
        cli_complain(self->common, "%s: the backup of %s does not continue the one before it, of %s", path,
                     backup_text(begin, "at"), backup_text(self->previous, "at"));
        return false;
    }
    if (self->previous == NULL && self->at != 0 && self->at < backup_earliest(begin)) {
        cli_complain(self->common, "%s: no backup here reaches that time; the first is of %s", path,
                     backup_text(begin, "at"));
        return false;
    }
    find_removed_pools(self);
    forget_notes(self);
    bool needed = self->at == 0 || self->at > backup_time(self->previous, "at_ns");
    return !needed || pools_continue(self, first_of_file);
}

/* The rule of the shards: a key's versions have no gaps, except where retention has removed them. */
static bool continues_key(const struct backup_chain *self, const struct backup_view *view)
{
    const struct backup_record *record = &view->record;
    struct backup_chain_key *key = NULL;
    char time[CLOCK_TEXT_BYTES];
    HASH_FIND(hh, self->keys, view->key, record->key_size, key);
    if (key == NULL || (record->flags & BACKUP_HELD) != 0)
        return true;
    bool follows = record->version == key->version + 1 ||
                   ((key->deleted || record->time <= self->cut) && record->version > key->version);
    if (key->version != 0 && !json_is_true(backup_of_pool(self->renewed, view->key, record->key_size)) &&
        (!follows || record->time <= key->time)) {
        clock_format_rfc3339(record->time, time);
        cli_complain(self->common,
                     "%s belongs to another history than the backups before it: version %llu of \"%.*s\", written at "
                     "%s, cannot follow version %llu. Only the earlier backups can be restored; make a full backup",
                     self->file.path, (unsigned long long)record->version, (int)record->key_size, view->key, time,
                     (unsigned long long)key->version);
        return false;
    }
    key->version = record->version;
    key->time = record->time;
    key->deleted = (record->flags & BACKUP_DELETED) != 0;
    return true;
}

static bool wanted(const struct backup_chain *self, const struct backup_view *view)
{
    /* Without the versions after its gap, a held one would pass for the latest. */
    if ((view->record.flags & BACKUP_HELD) != 0 &&
        (self->drops_held || (self->at != 0 && self->at < cut_of(self, view))))
        return false;
    return (self->at == 0 || view->record.time <= self->at) && !in_removed_pool(self, view);
}

static void take_chunk(struct backup_chain *self)
{
    struct backup_view view;
    size_t offset = 0;
    (void)backup_record_next(self->file.body.data, self->file.body.size, &offset, &view); /* the body was checked */
    self->chunk_wanted = wanted(self, &view);
    self->cut = cut_of(self, &view);
    self->chunk_bytes += view.record.value_size;
    self->chunk_crc = crc32c_extend(self->chunk_crc, view.value, view.record.value_size);
}

static bool has_chunks(struct backup_chain *self, const struct backup_view *view)
{
    const struct sluice_large *large = large_find(view->content_type, view->record.content_type_size);
    bool good = large == NULL || (large_size(large) == self->chunk_bytes && large_crc(large) == self->chunk_crc);
    if (!good)
        cli_complain(self->common, "%s: the chunks of \"%.*s\", version %llu, do not have its size and checksum",
                     self->file.path, (int)view->record.key_size, view->key, (unsigned long long)view->record.version);
    self->chunk_bytes = self->chunk_crc = 0;
    return good;
}

static bool take_records(struct backup_chain *self)
{
    struct backup_file *file = &self->file;
    struct backup_view view;
    struct bytes body = {0};
    uint32_t count = 0;
    bool changed = false;
    for (size_t offset = 0; backup_record_next(file->body.data, file->body.size, &offset, &view);) {
        if (!has_chunks(self, &view))
            return false;
        if (self->first_version == 0 || view.record.time < self->first_version)
            self->first_version = view.record.time;
        if (!wanted(self, &view))
            continue;
        if (count == 0) {
            self->cut = cut_of(self, &view);
            self->all_keys = self->cut != 0 && (self->at == 0 || self->at >= self->cut) &&
                             json_is_true(backup_of_pool(self->keyed, view.key, view.record.key_size));
        }
        if (!continues_key(self, &view))
            return false;
        if (self->at != 0 && view.labels != NULL)
            changed |= result_origin_rewind((char *)file->body.data + (view.labels - (const char *)file->body.data),
                                            view.labels_size, self->at);
        count++;
    }
    if (count == file->block.count && !changed)
        return true;
    for (size_t offset = 0; backup_record_next(file->body.data, file->body.size, &offset, &view);)
        if (wanted(self, &view))
            cli_must_status(backup_record_append(&body, &view));
    file->block = backup_block_make(BACKUP_RECORDS, file->block.id, file->block.number, body.data, body.size, count);
    bytes_free(&file->body);
    file->body = body;
    return true;
}

/* A time before all that the chain's first backup has is a mistake, and would restore an empty store. */
static bool reaches_back(const struct backup_chain *self)
{
    char time[CLOCK_TEXT_BYTES];
    if (self->previous != NULL || self->is_preceded || self->at == 0 || self->at >= self->first_version)
        return true;
    clock_format_rfc3339(self->first_version, time);
    cli_complain(self->common, "no backup here reaches that time; the first version is of %s", time);
    return false;
}

int backup_chain_next(struct backup_chain *self)
{
    struct backup_file *file = &self->file;
    if (file->file != NULL && file->block.kind == BACKUP_END) {
        json_decref(self->previous);
        self->previous = json_incref(file->begin);
    }
    int more = file->file == NULL ? 0 : backup_file_next(self->common, file);
    bool opens = more == 0 && self->next < (self->links == NULL ? 1 : self->length);
    if (opens) {
        backup_file_close(file);
        if (!backup_file_open(self->common, file, self->links == NULL ? "-" : self->links[self->next]->path))
            return -1;
        self->next++;
        more = backup_file_next(self->common, file);
    }
    self->chunk_wanted = self->all_keys = false;
    if (more == 1 && file->note != NULL)
        take_note(self);
    if (more == 1 && file->block.kind == BACKUP_CHUNK)
        take_chunk(self);
    if (more == 1 && file->block.kind == BACKUP_BEGIN)
        return take_begin(self, opens) ? 1 : -1;
    if (more == 1 && file->block.kind == BACKUP_RECORDS)
        return take_records(self) ? 1 : -1;
    if (more == 1 && file->block.kind == BACKUP_END)
        return reaches_back(self) ? 1 : -1;
    return more;
}

void backup_chain_close(struct backup_chain *self)
{
    struct backup_chain_key *key = self->keys;
    HASH_CLEAR(hh, self->keys);
    while (key != NULL) {
        struct backup_chain_key *next = key->hh.next;
        free(key);
        key = next;
    }
    backup_file_close(&self->file);
    json_decref(self->previous);
    json_decref(self->removed);
    json_decref(self->replaced);
    json_decref(self->gaps);
    json_decref(self->renewed);
    json_decref(self->windowed);
    json_decref(self->keyed);
}

/* --- Checking --- */

static void follow_key(struct backup_chain *self, const struct backup_view *view)
{
    struct backup_chain_key *key = NULL;
    size_t size = view->record.key_size;
    HASH_FIND(hh, self->keys, view->key, size, key);
    if (key != NULL)
        return;
    key = cli_must(calloc(1, sizeof(*key) + size));
    memcpy(key->key, view->key, size);
    HASH_ADD_KEYPTR(hh, self->keys, key->key, size, key);
}

/* Memory then depends on the keys that changed, not on the size of the full backup. */
static bool follow_keys(struct backup_chain *self, size_t index)
{
    struct backup_file file;
    struct backup_view view;
    int more = -1;
    if (!backup_file_open(self->common, &file, self->links[index]->path))
        return false;
    while ((more = backup_file_next(self->common, &file)) == 1) {
        if (backup_note_is(file.note, "replaced") && json_equal(file.begin, self->links[index]->begin))
            json_object_set_new(self->replaced, backup_text(file.note, "pool"), json_integer((json_int_t)index));
        /* A store that has the earlier backups may have a cutoff which a new shared pool would inherit. */
        const char *pool = backup_text(file.note, "pool");
        if (file.block.kind == BACKUP_KEYS && self->links[0]->since[0] == '\0' &&
            json_object_get(self->replaced, pool) == NULL)
            json_object_set_new(self->replaced, pool, json_integer(0));
        for (size_t offset = 0;
             file.block.kind == BACKUP_RECORDS && backup_record_next(file.body.data, file.body.size, &offset, &view);)
            follow_key(self, &view);
    }
    backup_file_close(&file);
    return more == 0;
}

uint64_t backup_chain_check(struct backup_chain *chain, bool lambdas, struct backup_notes *notes)
{
    chain->replaced = cli_must(json_object());
    struct backup_chain self = {.common = chain->common,
                                .links = chain->links,
                                .length = chain->length,
                                .at = chain->at,
                                .is_preceded = chain->is_preceded,
                                .replaced = json_incref(chain->replaced)};
    struct backup_lambdas found = {0};
    const struct backup_file *file = &self.file;
    int more = 1;
    for (size_t i = 1; more == 1 && i < self.length; i++)
        more = follow_keys(&self, i) ? 1 : -1;
    while (more == 1 && (more = backup_chain_next(&self)) == 1) {
        if (file->block.kind == BACKUP_BEGIN && notes != NULL)
            backup_notes_take_removals(notes, self.common, file->begin, 0);
        if (file->block.kind == BACKUP_BEGIN)
            backup_lambdas_start(&found, file->begin);
        else if (notes != NULL && backup_chain_note(&self) != NULL)
            backup_notes_take(notes, self.common, file->note, 0);
        else if (file->block.kind == BACKUP_LAMBDAS && lambdas)
            backup_lambdas_take(&found, file->body.data, file->body.size, 0);
    }
    bool good = more == 0 && (!lambdas || backup_lambdas_complete(self.common, &found, file->path));
    uint64_t at = good ? backup_time(self.previous, "at_ns") : 0;
    backup_lambdas_free(&found);
    backup_chain_close(&self);
    return at;
}
