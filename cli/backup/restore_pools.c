/* The pools of a restore. An existing pool keeps its kind, shards and replicas, and any policy that the user gave it.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/admin/pool_limits.h"
#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "protocol/map/pool_options.h"

/* `existing` is the pool whose policy this replaces, or NULL. */
static int replace_pool(const struct cli_common *common, const json_t *pool, const char *const *members,
                        const json_t *existing)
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
    pool_limits_reset_omitted(policy, existing);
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

static int put_pool(const struct cli_common *common, const json_t *pool, const char *const *members)
{
    return replace_pool(common, pool, members, NULL);
}

int restore_pools_get(const struct cli_common *common, json_t **out)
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
    struct pool_members members = pool_members(POOL_RESET, 0);
    members.names[members.count++] = "selector";
    json_t *pool = cli_must(json_deep_copy(existing));
    json_object_set(pool, "selector", selector);
    int code = put_pool(common, pool, members.names);
    json_decref(pool);
    return code;
}

int restore_pools_create(const struct backup_chain *chain, size_t index, const json_t *begin)
{
    json_t *here, *wanted;
    size_t i;
    int code = restore_pools_get(chain->common, &here);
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
            code = put_pool(chain->common, wanted, pool_members(POOL_SETTING, POOL_DELETES).names);
        } else if (is_trigger(existing)) {
            cli_complain(chain->common, "\"%s\" is a trigger pool here, but stores objects in the backup; remove it",
                         prefix);
            code = CLI_ERROR;
        } else if (prefix[0] == '\0' && json_object_get(wanted, "selector") != NULL &&
                   json_object_get(existing, "selector") == NULL) {
            code = select_root(chain->common, existing, json_object_get(wanted, "selector"));
        }
    }
    json_auto_t *created = NULL;
    if (code == CLI_OK)
        code = restore_pools_get(chain->common, &created);
    if (code == CLI_OK)
        code = restore_shared_create(chain->common, created, begin);
    json_decref(here);
    return code;
}

/* A shared pool starts with the cutoffs of the enclosing one, so all of them exist before any has a retention. */
static int create_again(const struct cli_common *common, const json_t *pool, const json_t *shared)
{
    const size_t count = json_array_size(shared);
    int code = count > 0 ? put_pool(common, pool, pool_members(POOL_SETTING, POOL_DELETES).names) : CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < count; i++)
        code = put_pool(common, json_array_get(shared, i), (const char *const[]){"shared", NULL});
    for (size_t i = 0; code == CLI_OK && i < count; i++)
        code = put_pool(common, json_array_get(shared, i), pool_members(POOL_OWN, 0).names);
    return code == CLI_OK ? put_pool(common, pool, pool_members(POOL_SETTING, 0).names) : code;
}

int restore_pools_clear(const struct cli_common *common, const char *prefix)
{
    struct http_answer answer = {0};
    struct bytes path = {0};
    json_t *here;
    int code = restore_pools_get(common, &here);
    const json_t *pool = backup_pool(here, prefix);
    cli_key_path(&path, "/v1/pools/", prefix);
    cli_query(&path, "force", "true");
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = prefix, .repeatable = true};
    json_auto_t *shared = cli_must(json_array());
    if (code == CLI_OK && pool != NULL)
        code = restore_shared_clear(common, here, prefix, shared);
    if (code == CLI_OK && pool != NULL)
        code = http_call(common, &request, &answer);
    if (code == CLI_OK && pool != NULL)
        code = create_again(common, pool, shared);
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
    if (json_is_string(value) ? strcmp(json_string_value(value), "0") == 0
                              : json_object_size(value) + json_array_size(value) == 0)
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
    const struct pool_members members = pool_members(POOL_RESET | POOL_STICKY, 0);
    for (const char *const *name = members.names; *name != NULL; name++) {
        if (!from_backups(existing, begins, *name))
            return false;
        differs = differs || !same_member(existing, wanted, *name);
    }
    /* The root pool is the same pool in every store, whatever shard count the store was founded with. */
    return differs && (backup_text(wanted, "prefix")[0] == '\0' || backup_pools_alike(existing, wanted));
}

/* A policy that was set after the time to restore may be the mistake that is being undone. */
const json_t *restore_policies_before(const struct backup_chain *chain, const json_t *begins)
{
    const size_t count = json_array_size(begins);
    const bool inside = chain->at != 0 && chain->at < backup_time(restore_last(begins), "at_ns");
    return inside && count > 1 ? json_array_get(begins, count - 2) : NULL;
}

static const json_t *wanted_pool(const struct backup_chain *chain, const json_t *begins, const json_t *pool)
{
    const json_t *earlier = restore_policies_before(chain, begins);
    const json_t *before = backup_pool(earlier, backup_text(pool, "prefix"));
    return before != NULL && backup_pools_alike(before, pool) ? before : pool;
}

static const char *name_of(const json_t *pool)
{
    return backup_text(pool, "prefix")[0] != '\0' ? backup_text(pool, "prefix") : "/";
}

int restore_pools_finish(const struct backup_chain *chain, const json_t *begins, bool *deferred)
{
    const json_t *pool;
    json_t *here;
    size_t i;
    int code = restore_pools_get(chain->common, &here);
    if (code == CLI_OK)
        code = restore_shared_finish(chain, here, begins, deferred);
    json_array_foreach(backup_pools(restore_last(begins)), i, pool)
    {
        const json_t *existing = backup_pool(here, backup_text(pool, "prefix"));
        json_auto_t *wanted = cli_must(json_deep_copy(wanted_pool(chain, begins, pool)));
        if (code != CLI_OK || !is_live(pool) || (existing != NULL && !needs_policy(existing, wanted, begins)))
            continue;
        if (deferred != NULL && (chain->has_waiting || backup_time(wanted, "lateness") != 0) &&
            json_object_size(json_object_get(wanted, "retention")) > 0) {
            cli_complain(chain->common, "the pool \"%s\" gets its retention once the %s have run", name_of(pool),
                         chain->has_waiting ? "waiting events" : "overdue windows");
            json_object_del(wanted, "retention");
            *deferred = true;
        }
        const struct pool_members members =
            existing == NULL ? pool_members(POOL_SETTING, POOL_DELETES) : pool_members(POOL_RESET | POOL_STICKY, 0);
        code = replace_pool(chain->common, wanted, members.names, existing);
    }
    json_decref(here);
    return code == CLI_OK ? restore_shared_timings(chain, begins) : code;
}

/* A pool was created as its first backup had it. The root pool was not, and never loses replicas here. */
static bool follows_replicas(struct restore_site *site, const json_t *existing, const json_t *wanted,
                             const json_t *begins)
{
    const char *prefix = backup_text(existing, "prefix");
    const json_int_t count = json_integer_value(json_object_get(wanted, "replicas"));
    json_auto_t *patch = cli_must(json_pack("{s:I}", "replicas", count));
    bool follows = prefix[0] == '\0' && count > json_integer_value(json_object_get(existing, "replicas"));
    for (size_t i = 0; prefix[0] != '\0' && i < json_array_size(begins); i++)
        follows = follows || same_member(existing, backup_pool(json_array_get(begins, i), prefix), "replicas");
    const struct restore_call call = {
        .method = "PATCH", .route = "/v1/pools/", .name = prefix, .is_prefix = true, .body = patch};
    return follows && restore_site_call(site, call) == 200;
}

int restore_pools_compare(const struct backup_chain *chain, const json_t *begins, struct restore_site *site)
{
    json_auto_t *here = NULL;
    const json_t *pool;
    size_t i;
    const struct pool_members all = pool_members(POOL_SETTING, 0);
    const int code = restore_pools_get(chain->common, &here);
    json_array_foreach(backup_pools(restore_last(begins)), i, pool)
    {
        const json_t *existing = backup_pool(here, backup_text(pool, "prefix")),
                     *wanted = wanted_pool(chain, begins, pool);
        struct bytes names = {0};
        const bool deferred = site->lacks_retention && json_object_size(json_object_get(existing, "retention")) == 0;
        for (const char *const *name = all.names; existing != NULL && *name != NULL; name++)
            if (!same_member(existing, wanted, *name) && (strcmp(*name, "retention") != 0 || !deferred) &&
                (strcmp(*name, "replicas") != 0 || !follows_replicas(site, existing, wanted, begins)))
                cli_must_status(bytes_printf(&names, "%s%s", names.size > 0 ? ", " : "", *name));
        if (names.size > 0)
            restore_site_omit(site, "the %s of the pool %s: this store has its own", cli_text(&names), name_of(pool));
        bytes_free(&names);
    }
    restore_shared_compare(chain, here, begins, site);
    return code;
}
