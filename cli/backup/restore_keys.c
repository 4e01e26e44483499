#include "cli/backup/restore_keys.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "protocol/retained.h"

/* The time up to which a later version can close a key's gap by itself. */
static uint64_t reach_of(const struct backup_chain *chain)
{
    const uint64_t until = backup_time(chain->file.note, "until_ns");
    return chain->at != 0 && chain->at < until ? chain->at : until;
}

static uint64_t number_of(const json_t *version)
{
    return (uint64_t)json_integer_value(json_object_get(version, "version"));
}

/* Is there a hold between the previous backup and that time? */
static bool follows_hold(const struct backup_file *file, uint64_t time)
{
    const json_t *holds = json_object_get(json_object_get(file->begin, "content"), "holds");
    for (size_t i = 0; i < json_array_size(holds); i++) {
        const uint64_t hold = backup_time(json_array_get(holds, i), "at_ns");
        if (hold > backup_time(file->note, "since_ns") && hold < time)
            return true;
    }
    return false;
}

/* Does the backup lack the version after this one, and bring none in time to replace it? */
static bool is_outdated(const struct restore_keys *self, const char *key, const json_t *version)
{
    const json_t *list = self->chain->file.note;
    const json_t *first = json_object_get(self->keys, key);
    if (backup_time(version, "time_ns") > backup_time(list, "since_ns"))
        return false; /* an earlier run has got further */
    const bool complete = json_is_true(json_object_get(list, "complete"));
    if (first == NULL)
        return complete;
    const char *text = json_string_value(json_array_get(first, 1));
    if (text == NULL || (uint64_t)json_integer_value(json_array_get(first, 0)) <= number_of(version) + 1)
        return false;
    const uint64_t time = strtoull(text, NULL, 10);
    /* A hold that keeps no version of the key fell between a vanished delete and the key's return. */
    const bool starts_anew = complete && !json_is_true(json_array_get(first, 2));
    return time > reach_of(self->chain) || (starts_anew && follows_hold(&self->chain->file, time));
}

/* A listing shows a key's current value, which backdated versions may follow. So this reads the latest version. */
static int add_if_outdated(const struct restore_keys *self, const char *key, struct bytes *body, uint32_t *count)
{
    json_auto_t *history = NULL;
    struct bytes path = {0};
    cli_key_path(&path, "/v1/history/", key);
    cli_query(&path, "order", "desc");
    cli_query(&path, "limit", "1");
    const int code = http_get_json(self->chain->common, cli_text(&path), key, &history);
    bytes_free(&path);
    const json_t *latest = json_array_get(json_object_get(history, "versions"), 0);
    if (code != CLI_OK || latest == NULL || !is_outdated(self, key, latest))
        return code;
    const uint64_t time = backup_time(self->chain->file.note, "since_ns") + 1;
    const struct backup_view tombstone = {.record = {.key_size = (uint16_t)strlen(key),
                                                     .content_type_size = sizeof(RESTORED_STAND_IN_TYPE) - 1,
                                                     .flags = BACKUP_DELETED,
                                                     .version = number_of(latest) + 1,
                                                     .time = time,
                                                     .object_time = time},
                                          .key = key,
                                          .content_type = RESTORED_STAND_IN_TYPE};
    cli_must_status(backup_record_append(body, &tombstone));
    ++*count;
    return CLI_OK;
}

static int remove_from_page(const struct restore_keys *self, const json_t *objects)
{
    const struct backup_file *file = &self->chain->file;
    struct bytes body = {0};
    uint32_t count = 0;
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(objects); i++) {
        const json_t *object = json_array_get(objects, i);
        const char *key = backup_text(object, "key");
        if (backup_chain_lists(self->chain, key, strlen(key)) && is_outdated(self, key, object))
            code = add_if_outdated(self, key, &body, &count);
    }
    if (code == CLI_OK && count > 0) {
        const struct backup_block block =
            backup_block_make(BACKUP_RECORDS, file->block.id, file->block.number, body.data, body.size, count);
        code = self->send(self->arg, &block, &body, backup_time(file->note, "until_ns"));
    }
    bytes_free(&body);
    return code;
}

static int remove_outdated(const struct restore_keys *self)
{
    json_auto_t *page = NULL;
    int code = CLI_OK;
    do {
        struct bytes path = {0};
        cli_must_status(bytes_printf(&path, "/v1/objects"));
        cli_query(&path, "prefix", backup_text(self->chain->file.note, "prefix"));
        cli_query(&path, "cursor", json_string_value(json_object_get(page, "cursor")));
        json_decref(page);
        page = NULL;
        code = http_get_json(self->chain->common, cli_text(&path), "the restored objects", &page);
        bytes_free(&path);
        if (code == CLI_OK)
            code = remove_from_page(self, json_object_get(page, "objects"));
    } while (code == CLI_OK && json_is_string(json_object_get(page, "cursor")));
    return code;
}

/* A key's versions can span several blocks. */
static void merge_key(struct restore_keys *self, const char *key, json_t *first)
{
    const json_t *earlier = json_object_get(self->keys, key);
    if (json_array_size(earlier) > 0)
        return;
    if (earlier != NULL && json_array_size(first) > 0)
        (void)json_array_set_new(first, 2, json_true());
    if (json_object_set(self->keys, key, first) != 0)
        cli_must_status(SLUICE_MEMORY);
}

int restore_keys_take(struct restore_keys *self)
{
    const json_t *list = self->chain->file.note;
    json_t *keys = json_object_get(list, "keys");
    if (!json_is_true(json_object_get(list, "complete")) && reach_of(self->chain) == backup_time(list, "until_ns"))
        return CLI_OK;
    if (self->keys == NULL)
        self->keys = cli_must(json_object());
    for (void *at = json_object_iter(keys); at != NULL; at = json_object_iter_next(keys, at))
        merge_key(self, json_object_iter_key(at), json_object_iter_value(at));
    if (!json_is_true(json_object_get(list, "last")))
        return CLI_OK;
    const int code = remove_outdated(self);
    restore_keys_free(self);
    return code;
}

void restore_keys_free(struct restore_keys *self)
{
    json_decref(self->keys);
    self->keys = NULL;
}
