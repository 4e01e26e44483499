/* The pools of a restore. An existing pool keeps its kind, shards and replicas, and any policy that the user gave it.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/backup/restore.h"
#include "cli/common/http.h"

static const char *const created_with[] = {"kind",     "shards", "replicas",        "affinity", "selector",
                                           "lateness", "deltas", "event_time_unit", NULL};
static const char *const policy_members[] = {"retention", "lateness", "deltas", "event_time_unit", NULL};

static int put_pool(const struct cli_common *common, const json_t *pool, const char *const *members)
{
    const char *prefix = backup_text(pool, "prefix");
    struct http_answer answer = {0};
    struct bytes path = {0};
    json_t *policy = json_object();
    for (; *members != NULL; members++) {
        json_t *value = json_object_get(pool, *members);
        if (value != NULL && !json_is_null(value))
            json_object_set(policy, *members, value);
    }
    char *text = cli_must(json_dumps(policy, JSON_COMPACT));
    cli_must_status(bytes_printf(&path, "/v1/pools/"));
    cli_encode(&path, prefix[0] != '\0' ? prefix : "/", false);
    struct http_request request = {.method = "PUT", .path = cli_text(&path), .what = prefix, .repeatable = true};
    http_add_json(common, &request, text);
    int code = http_call(common, &request, &answer);
    if (code != CLI_OK && answer.status == 409 && json_object_get(policy, "selector") != NULL)
        cli_complain(common, "give the nodes those labels, or restore with --no-selectors");
    http_answer_free(&answer);
    free(text);
    json_decref(policy);
    bytes_free(&path);
    return code;
}

/* In the form of a BEGIN document. */
static int get_pools(const struct cli_common *common, json_t **out)
{
    json_t *content = NULL;
    int code = http_get_json(common, "/v1/pools", NULL, &content);
    *out = json_pack("{s:o*}", "content", content);
    return code;
}

static bool is_trigger(const json_t *pool)
{
    return strcmp(backup_text(pool, "kind"), "trigger") == 0;
}

static bool is_live(const json_t *pool)
{
    return strcmp(backup_text(pool, "state"), "live") == 0;
}

/* The root pool is always there, so it gets its selector by a change. Its other policies stay as they are. */
static int select_root(const struct cli_common *common, const json_t *existing, json_t *selector)
{
    static const char *const members[] = {"retention", "lateness", "deltas", "selector", NULL};
    json_t *pool = cli_must(json_deep_copy(existing));
    json_object_set(pool, "selector", selector);
    int code = put_pool(common, pool, members);
    json_decref(pool);
    return code;
}

int restore_pools_create(const struct backup_chain *chain, size_t index, const json_t *begin)
{
    json_t *here, *wanted;
    size_t i;
    int code = get_pools(chain->common, &here);
    json_array_foreach(backup_pools(begin), i, wanted)
    {
        const char *prefix = backup_text(wanted, "prefix");
        const json_t *existing = backup_pool(here, prefix);
        if (code != CLI_OK || !is_live(wanted) || is_trigger(wanted))
            continue;
        if (backup_chain_removes(chain, index, wanted)) {
            cli_complain(chain->common, "the pool \"%s\" was removed after the backup of %s; its objects are left out",
                         prefix, backup_text(begin, "at"));
        } else if (existing == NULL) {
            code = put_pool(chain->common, wanted, created_with);
        } else if (is_trigger(existing)) {
            cli_complain(chain->common, "\"%s\" is a trigger pool here, but stores objects in the backup; remove it",
                         prefix);
            code = CLI_ERROR;
        } else if (prefix[0] == '\0' && json_object_get(wanted, "selector") != NULL &&
                   json_object_get(existing, "selector") == NULL) {
            code = select_root(chain->common, existing, json_object_get(wanted, "selector"));
        }
    }
    json_decref(here);
    return code;
}

int restore_pools_clear(const struct cli_common *common, const char *prefix, bool force)
{
    static const char *const members[] = {"kind",     "shards", "replicas",        "affinity",  "selector",
                                          "lateness", "deltas", "event_time_unit", "retention", NULL};
    struct http_answer answer = {0};
    struct bytes path = {0};
    json_t *here;
    int code = get_pools(common, &here);
    const json_t *pool = backup_pool(here, prefix);
    cli_key_path(&path, "/v1/pools/", prefix);
    cli_query(&path, "force", force ? "true" : NULL);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = prefix, .repeatable = true};
    if (code == CLI_OK && pool != NULL)
        code = http_call(common, &request, &answer);
    if (code == CLI_OK && pool != NULL)
        code = put_pool(common, pool, members);
    http_answer_free(&answer);
    bytes_free(&path);
    json_decref(here);
    return code;
}

static bool same_member(const json_t *pool, const json_t *other, const char *name)
{
    const json_t *ours = json_object_get(pool, name), *theirs = json_object_get(other, name);
    return ours == theirs || json_equal(ours, theirs);
}

/* Is this part of a policy unset, or from one of the backups? */
static bool from_backups(const json_t *existing, const json_t *begins, const char *name)
{
    const json_t *value = json_object_get(existing, name), *begin;
    size_t i;
    if (json_is_string(value) ? strcmp(json_string_value(value), "0") == 0 : json_object_size(value) == 0)
        return true;
    json_array_foreach(begins, i, begin)
    {
        if (same_member(existing, backup_pool(begin, backup_text(existing, "prefix")), name))
            return true;
    }
    return false;
}

static bool needs_policy(const json_t *existing, const json_t *wanted, const json_t *begins)
{
    bool differs = false;
    for (const char *const *name = policy_members; *name != NULL; name++) {
        if (!from_backups(existing, begins, *name))
            return false;
        differs = differs || !same_member(existing, wanted, *name);
    }
    /* The root pool is the same pool in every store, whatever shard count the store was founded with. */
    return differs && (backup_text(wanted, "prefix")[0] == '\0' || backup_pools_alike(existing, wanted));
}

int restore_pools_finish(const struct backup_chain *chain, const json_t *begins)
{
    size_t count = json_array_size(begins), i;
    const json_t *last = json_array_get(begins, count - 1), *pool;
    /* A policy that was set after the time to restore may be the mistake that is being undone. */
    bool inside = chain->at != 0 && chain->at < backup_time(last, "at_ns");
    const json_t *earlier = inside && count > 1 ? json_array_get(begins, count - 2) : NULL;
    json_t *here;
    int code = get_pools(chain->common, &here);
    json_array_foreach(backup_pools(last), i, pool)
    {
        const char *prefix = backup_text(pool, "prefix");
        const json_t *existing = backup_pool(here, prefix), *before = backup_pool(earlier, prefix);
        const json_t *wanted = before != NULL && backup_pools_alike(before, pool) ? before : pool;
        if (code != CLI_OK || !is_live(pool))
            continue;
        if (existing == NULL)
            code = put_pool(chain->common, wanted, created_with);
        else if (needs_policy(existing, wanted, begins))
            code = put_pool(chain->common, wanted, policy_members);
    }
    json_decref(here);
    return code;
}
