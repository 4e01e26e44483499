#include "cli/backup/image/earlier_run.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/image/load.h"
#include "cli/backup/restore_site.h"
#include "cli/common/http.h"

#define ALL_KEYS "limit=10000&deleted=true"

int earlier_run_is_possible(const struct cli_common *store, bool *out, uint64_t *now_ns)
{
    json_auto_t *cluster = NULL, *page = NULL;
    int code = http_get_json(store, "/v1/cluster", NULL, &cluster);
    const json_t *nodes = json_object_get(cluster, "nodes");
    *now_ns = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++)
        *now_ns = MAX(*now_ns, backup_time(json_object_get(json_array_get(nodes, i), "clock"), "time_ns"));
    *out = json_object_get(cluster, "restore") != NULL;
    if (code == CLI_OK && !*out)
        code = http_get_json(store, "/v1/objects?limit=1&deleted=true", NULL, &page);
    *out = *out || json_array_size(json_object_get(page, "objects")) > 0;
    return code;
}

int earlier_run_discard(const struct cli_common *store, const char *first, const char *empty)
{
    const struct backup_link link = {.path = cli_must(strdup(empty))};
    struct image_load load = {.store = store, .optional = true, .progress.verb = "restored"};
    struct image_chain chain = {0};
    /* The store admits the restore under the chain's ID, and then lets any other one take its place. */
    int code = image_chain_read(&chain, store, &(const struct backup_link *){&link}, 1, 0)
                   ? image_load_begin(&load, first, &chain.images[0].first)
                   : CLI_ERROR;
    const bool is_left_alone = load.mismatch != NULL;
    load.optional = false;
    if (code == CLI_OK)
        code = image_load_begin(&load, backup_text(chain.images[0].facts, "id"), &chain.images[0].first);
    if (code == CLI_OK)
        code = image_load_chain(&load, &chain, 1);
    if (code == CLI_OK)
        code = image_load_end(&load, false);
    image_load_free(&load);
    image_chain_free(&chain);
    free(link.path);
    return is_left_alone ? CLI_OK : code;
}

static json_int_t version_of(const json_t *object)
{
    return json_integer_value(json_object_get(object, "version"));
}

/* After a purge, a key's history begins with a tombstone. Retention can leave the same, and then counts as a purge. It
 * can also remove the versions that have replaced `own` up to the time `at`. */
static bool is_outdated(struct restore_listing *images, const json_t *own, uint64_t at)
{
    json_auto_t *history = NULL;
    struct bytes path = {0};
    cli_key_path(&path, "/v1/history/", backup_text(own, "key"));
    cli_query(&path, "limit", "1");
    images->code = http_get_json(images->store, cli_text(&path), NULL, &history);
    bytes_free(&path);
    const json_t *first = json_array_get(json_object_get(history, "versions"), 0);
    const bool in_gap = at != 0 && backup_time(first, "time_ns") > at && version_of(first) > version_of(own) + 1;
    return images->code != CLI_OK || in_gap ||
           (json_is_true(json_object_get(first, "deleted")) && version_of(first) > version_of(own));
}

int earlier_run_check(const struct cli_common *store, const struct cli_common *unpacked,
                      const struct earlier_run_scope *scope)
{
    struct restore_listing target = {.store = store, .query = ALL_KEYS};
    struct restore_listing images = {.store = unpacked, .query = ALL_KEYS};
    const json_t *own = NULL, *kept = NULL;
    bool good = true;
    while (good && (own = restore_listing_next(&target)) != NULL) {
        const char *key = backup_text(own, "key");
        if (backup_time(own, "time_ns") > scope->image_ns)
            continue; /* it is no restored version, and the store decides about it */
        if (json_is_true(backup_of_pool(scope->revived, key, strlen(key))) != scope->has_revived)
            continue;
        while (strcmp(backup_text(kept, "key"), key) < 0 && (kept = restore_listing_next(&images)) != NULL)
            continue;
        if (strcmp(backup_text(kept, "key"), key) != 0)
            good = json_is_true(json_object_get(own, "deleted"));
        else
            good = version_of(kept) == version_of(own) || !is_outdated(&images, own, scope->at);
    }
    if (!good && images.code == CLI_OK)
        cli_complain(store, "the store has \"%s\", which the backup lacks or has purged; restore into an empty store",
                     backup_text(own, "key"));
    json_decref(target.page);
    json_decref(images.page);
    return good && images.code == CLI_OK ? target.code : CLI_ERROR;
}
