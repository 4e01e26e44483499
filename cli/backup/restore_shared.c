/* The shared pools of a restore. They exist before the first version, even the removed ones, so that the gaps which
 * their retention has left cost the enclosing pool no history. */
#include <string.h>

#include "cli/backup/restore.h"
#include "core/base/text.h"

static const json_t *shared_pools(const json_t *begin)
{
    return json_object_get(json_object_get(begin, "content"), "shared_pools");
}

static const json_t *entry_of(const json_t *begin, const char *prefix)
{
    for (size_t i = 0; i < json_array_size(shared_pools(begin)); i++)
        if (strcmp(backup_text(json_array_get(shared_pools(begin), i), "prefix"), prefix) == 0)
            return json_array_get(shared_pools(begin), i);
    return NULL;
}

static bool is_shared(const json_t *pool)
{
    return json_is_true(json_object_get(pool, "shared"));
}

/* Takes the body. `tolerated` is a status that is no failure. */
static int call(const struct cli_common *common, const char *method, const char *prefix, json_t *body, long tolerated)
{
    const struct restore_site site = {.common = common};
    const long status = restore_site_call(
        &site, (struct restore_call){
                   .method = method, .route = "/v1/pools/", .name = prefix, .body = body, .quiet = {tolerated}});
    json_decref(body);
    return status == 200 || (tolerated != 0 && status == tolerated) ? CLI_OK : CLI_ERROR;
}

/* NULL removes all limits. */
static int set_retention(const struct cli_common *common, const char *prefix, json_t *retention)
{
    json_t *all = cli_must(json_pack("{s:n, s:n, s:n, s:n, s:n}", "count", "age", "bytes", "ttl", "max_bytes"));
    if (retention != NULL && json_object_update(all, retention) != 0)
        cli_must_status(SLUICE_MEMORY);
    return call(common, "PATCH", prefix, cli_must(json_pack("{s:o}", "retention", all)), 0);
}

int restore_shared_put(const struct cli_common *common, const char *prefix)
{
    return call(common, "PUT", prefix, cli_must(json_pack("{s:b}", "shared", true)), 0);
}

int restore_shared_create(const struct cli_common *common, const json_t *here, const json_t *begin)
{
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(shared_pools(begin)); i++) {
        const char *prefix = backup_text(json_array_get(shared_pools(begin), i), "prefix");
        if (backup_pool(here, prefix) == NULL && backup_pool(begin, prefix) == NULL)
            code = restore_shared_put(common, prefix);
    }
    return code;
}

static const char *host_of(const json_t *here, const char *prefix)
{
    for (size_t i = json_array_size(backup_pools(here)); i-- > 0;) {
        const json_t *pool = json_array_get(backup_pools(here), i);
        const char *outer = backup_text(pool, "prefix");
        if (!is_shared(pool) && text_prefix_holds(outer, strlen(outer), prefix, strlen(prefix)))
            return outer;
    }
    return "";
}

/* A stricter pool around it would prevent a removal. The list has the outer pools first. */
int restore_shared_clear(const struct cli_common *common, const json_t *here, const char *host, json_t *removed)
{
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(backup_pools(here)); i++) {
        json_t *pool = json_array_get(backup_pools(here), i);
        if (!is_shared(pool) || strcmp(host_of(here, backup_text(pool, "prefix")), host) != 0)
            continue;
        if (json_array_size(removed) == 0)
            code = set_retention(common, host, NULL);
        if (code == CLI_OK)
            code = call(common, "DELETE", backup_text(pool, "prefix"), NULL, 404);
        if (json_array_append(removed, pool) != 0)
            cli_must_status(SLUICE_MEMORY);
    }
    return code;
}

/* NULL: the pool was removed. A pool that may be younger than the restored time gets no limits, because either its own
 * or the enclosing pool's could delete what the restore is meant to bring back. */
static json_t *wanted_retention(const struct backup_chain *chain, const json_t *begins, const json_t *entry)
{
    const json_t *earlier = restore_policies_before(chain, begins);
    const json_t *then = earlier != NULL ? entry_of(earlier, backup_text(entry, "prefix")) : entry;
    if (json_is_false(json_object_get(then, "removed")))
        return json_incref(json_object_get(then, "retention"));
    return earlier == NULL || (then != NULL && json_equal(then, entry)) ? NULL : cli_must(json_object());
}

static bool has_own_retention(const json_t *existing, const json_t *begins)
{
    const json_t *retention = json_object_get(existing, "retention");
    for (size_t i = 0; i < json_array_size(begins); i++)
        if (json_equal(retention, json_object_get(entry_of(json_array_get(begins, i), backup_text(existing, "prefix")),
                                                  "retention")))
            return false;
    return json_object_size(retention) > 0;
}

/* The pool of this store that stands for the entry. A removed entry's prefix may belong to another pool by now. */
static const json_t *existing_pool(const json_t *here, const json_t *begins, const json_t *entry)
{
    const char *prefix = backup_text(entry, "prefix");
    return backup_pool(restore_last(begins), prefix) != NULL ? NULL : backup_pool(here, prefix);
}

/* The innermost pool of this store around the prefix, shared or not. */
static const json_t *enclosing_pool(const json_t *here, const char *prefix)
{
    for (size_t i = json_array_size(backup_pools(here)); i-- > 0;) {
        const json_t *pool = json_array_get(backup_pools(here), i);
        const char *outer = backup_text(pool, "prefix");
        if (text_prefix_holds(outer, strlen(outer), prefix, strlen(prefix)))
            return pool;
    }
    return backup_pool(here, "");
}

static bool is_stricter(uint64_t limit, uint64_t other)
{
    return limit != 0 && (other == 0 || limit < other);
}

static uint64_t history_age(const json_t *retention)
{
    return backup_time(retention, backup_time(retention, "age") != 0 ? "age" : "ttl");
}

/* The cutoff of a limit in bytes depends on the pool's other keys, so it can be any time. */
static bool may_remove_more(const json_t *outer, const json_t *own)
{
    return backup_time(own, "count") != 1 && (is_stricter(backup_time(outer, "count"), backup_time(own, "count")) ||
                                              is_stricter(history_age(outer), history_age(own)) ||
                                              backup_time(outer, "bytes") != 0 || backup_time(outer, "max_bytes") != 0);
}

/* Will the restore remove the prefix's host and create it again, without its cutoffs? */
static bool renews_host(const struct backup_chain *chain, const json_t *here, const json_t *begins, const char *prefix)
{
    const char *host = host_of(here, prefix);
    return host[0] != '\0' && json_object_get(chain->replaced, host) != NULL &&
           strcmp(host, host_of(restore_last(begins), prefix)) == 0;
}

/* A new shared pool inherits the enclosing pool's cutoffs, which advance even while that pool is empty. */
int restore_shared_check(const struct backup_chain *chain, const json_t *begins, json_t *early)
{
    const json_t *last = restore_last(begins);
    json_auto_t *here = NULL;
    int code = json_array_size(shared_pools(last)) > 0 ? restore_pools_get(chain->common, &here) : CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(shared_pools(last)); i++) {
        const json_t *entry = json_array_get(shared_pools(last), i);
        const char *prefix = backup_text(entry, "prefix");
        const json_t *outer = enclosing_pool(here, prefix);
        const char *name = backup_text(outer, "prefix");
        json_auto_t *wanted = wanted_retention(chain, begins, entry);
        const bool gets_new_host = strlen(host_of(last, prefix)) > strlen(name);
        if (wanted == NULL || backup_pool(here, prefix) != NULL || backup_pool(last, prefix) != NULL || gets_new_host)
            continue;
        if (early != NULL && renews_host(chain, here, begins, prefix)) {
            if (json_array_append(early, json_object_get(entry, "prefix")) != 0)
                cli_must_status(SLUICE_MEMORY);
        } else if (may_remove_more(json_object_get(outer, "retention"), wanted)) {
            cli_complain(chain->common,
                         "this store's retention of the pool %s could remove history of the shared pool %s, even if "
                         "you lift it now; restore into an empty store in which that pool has never had retention",
                         name[0] != '\0' ? name : "/", prefix);
            code = CLI_ERROR;
        }
    }
    return code;
}

const json_t *restore_shared_next(const json_t *begin, const char *host, size_t *index)
{
    while (*index < json_array_size(shared_pools(begin))) {
        const json_t *entry = json_array_get(shared_pools(begin), (*index)++);
        if (json_is_false(json_object_get(entry, "removed")) &&
            strcmp(host_of(begin, backup_text(entry, "prefix")), host) == 0)
            return entry;
    }
    return NULL;
}

/* Inner pools come first, while the enclosing ones have no limits that would prevent a removal. */
int restore_shared_finish(const struct backup_chain *chain, const json_t *here, const json_t *begins, bool *deferred)
{
    const json_t *last = restore_last(begins);
    int code = CLI_OK;
    for (size_t i = json_array_size(shared_pools(last)); code == CLI_OK && i-- > 0;) {
        const json_t *entry = json_array_get(shared_pools(last), i), *existing = existing_pool(here, begins, entry);
        const char *prefix = backup_text(entry, "prefix");
        json_auto_t *wanted = wanted_retention(chain, begins, entry);
        if (existing == NULL || has_own_retention(existing, begins))
            continue;
        const bool waits = deferred != NULL && json_object_size(wanted) > 0 &&
                           backup_time(backup_pool(last, host_of(last, prefix)), "lateness") != 0;
        if (waits) {
            cli_complain(chain->common, "the pool \"%s\" gets its retention once the overdue windows have run", prefix);
            *deferred = true;
        }
        code = set_retention(chain->common, prefix, waits ? NULL : wanted);
        if (code == CLI_OK && wanted == NULL && is_shared(existing))
            code = call(chain->common, "DELETE", prefix, NULL, 409);
    }
    return code;
}

void restore_shared_compare(const struct backup_chain *chain, const json_t *here, const json_t *begins,
                            struct restore_site *site)
{
    const json_t *entries = shared_pools(restore_last(begins));
    for (size_t i = 0; i < json_array_size(entries); i++) {
        const json_t *entry = json_array_get(entries, i), *existing = existing_pool(here, begins, entry);
        const char *prefix = backup_text(entry, "prefix");
        json_auto_t *wanted = wanted_retention(chain, begins, entry);
        if (existing == NULL)
            continue;
        if (has_own_retention(existing, begins))
            restore_site_omit(site, "the retention of the pool %s: this store has its own", prefix);
        else if (wanted == NULL && is_shared(existing))
            restore_site_omit(site, "the removal of the pool %s, which now keeps all its versions", prefix);
        else if (wanted != NULL && !json_equal(wanted, json_object_get(entry, "retention")))
            restore_site_omit(site, "the latest retention of the pool %s, which may be from after that time", prefix);
    }
}
