/* The section "pools". */
#include "cli/admin/pool_limits.h"
#include "cli/admin/pool_loss.h"
#include "cli/apply/site.h"

static int read_pool(struct site *site, struct site_entry *entry)
{
    const char *name;
    json_t *value;
    (void)site;
    /* The API ignores these, and unknown members of "deltas". */
    int code = site_forbid(entry->fields, "prefix, state, misplaced_replicas, missing_replicas");
    code |= site_allow(json_object_get(entry->fields, "deltas"), "codecs, lambda, chain");
    if (json_is_array(json_object_get(entry->fields, "shards")))
        code = site_error(entry->fields, "shards", "shards must be a number");
    json_object_foreach(entry->fields, name, value)
    {
        code |= site_convert_units(value);
    }
    entry->preview = json_incref(entry->fields);
    return code | site_convert_units(entry->fields);
}

static bool is_live(const json_t *pool)
{
    return site_text(pool, "state") != NULL && strcmp(site_text(pool, "state"), "live") == 0;
}

static bool is_shared(const json_t *pool)
{
    return json_is_true(json_object_get(pool, "shared"));
}

/* Looks in the first page of a listing or of a range for a value that a new pool would take over. */
static int find_version(const struct site *site, const char *prefix, const char *route, const char *member, bool *found)
{
    json_auto_t *folder = cli_must(json_sprintf("%s/", prefix)), *page = NULL;
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "%s", route));
    cli_query(&path, "prefix", json_string_value(folder));
    const int code = http_get_json(&site->common, cli_text(&path), NULL, &page);
    bytes_free(&path);
    const json_t *versions = json_object_get(page, member);
    for (size_t i = 0; !*found && i < json_array_size(versions); i++) {
        const json_t *version = json_array_get(versions, i);
        const char *key = site_text(version, "key");
        *found = key != NULL && !json_is_true(json_object_get(version, "deleted")) &&
                 pool_limits_govern(site->pools, prefix, key);
    }
    return code;
}

/* A prefix that has versions can only become a shared pool. */
static int inspect_new(struct site *site, struct site_entry *entry)
{
    bool used = false;
    int code = find_version(site, entry->name, "/v1/objects", "objects", &used);
    if (code == CLI_OK && !used)
        code = find_version(site, entry->name, "/v1/history", "versions", &used);
    if (code != CLI_OK || !used || is_shared(entry->fields))
        return code;
    if (json_object_get(entry->fields, "shared") != NULL ||
        (!json_is_object(json_object_get(entry->fields, "retention")) &&
         json_object_get(entry->fields, "lateness") == NULL))
        return site_error(NULL, NULL,
                          "the prefix has versions, so it can get only a retention or a lateness; give it one, or "
                          "choose another prefix");
    json_object_set(entry->fields, "shared", json_true());
    return CLI_OK;
}

static int inspect_pool(struct site *site, struct site_entry *entry)
{
    json_auto_t *list = NULL;
    int code = site_request(site, "GET", "pools", entry->name, NULL, &entry->current);
    if (code != CLI_OK || is_live(entry->current))
        return code;
    json_decrefp(&entry->current); /* a put finishes an interrupted creation */
    if (site->pools == NULL) {
        code = http_get_json(&site->common, "/v1/pools", NULL, &list);
        site->pools = json_incref(json_object_get(list, "pools"));
    }
    return code == CLI_OK ? inspect_new(site, entry) : code;
}

/* The pool whose limits apply to the prefix now. */
static const json_t *present_pool(const struct site *site, const struct site_entry *entry)
{
    return entry->current != NULL ? entry->current : pool_limits_around(site->pools, entry->name);
}

/* Without what describes its state, or comes from the enclosing pool. */
static json_t *policy_of(json_t *pool)
{
    if (is_shared(pool))
        return cli_must(json_pack("{s:O*, s:O*, s:O*}", "retention", json_object_get(pool, "retention"), "lateness",
                                  json_object_get(pool, "lateness"), "sources", json_object_get(pool, "sources")));
    json_t *policy = json_copy(pool);
    json_object_del(policy, "misplaced_replicas");
    json_object_del(policy, "missing_replicas");
    return policy;
}

static int plan_pool(struct site *site, struct site_entry *entry)
{
    json_auto_t *current = policy_of(entry->current), *wanted = policy_of(entry->wanted);
    site_compare(entry, "", current, current != NULL ? wanted : entry->fields);
    const struct pool_change change = {.prefix = entry->name,
                                       .before = current != NULL ? current : present_pool(site, entry),
                                       .after = wanted,
                                       .own = current != NULL};
    if (current != NULL || is_shared(entry->wanted))
        entry->deletes = pool_limits_deleted(change.before, change.after, change.own);
    if (entry->deletes != NULL)
        entry->loss = pool_loss_find(&site->common, &change);
    return CLI_OK;
}

/* This leaves a shorter retention to a later put. */
static int apply_pool(struct site *site, struct site_entry *entry)
{
    json_auto_t *policy = cli_must(json_copy(entry->fields));
    json_t *before = json_object_get(present_pool(site, entry), "retention");
    if (entry->deletes != NULL)
        json_object_set(policy, "retention", before != NULL ? before : json_null());
    if (entry->deletes != NULL && !is_shared(entry->wanted) &&
        pool_limits_shorten_backlog(entry->current, entry->wanted)) {
        json_t *backlog = json_object_get(entry->current, "backlog");
        json_object_set(policy, "backlog", backlog != NULL ? backlog : json_null());
    }
    /* The later put must also lift what this one has kept, or has taken from the enclosing pool. */
    pool_limits_reset_omitted(entry->fields, policy);
    /* Versions that the plan has not seen must not come under the new limits without a confirmation. */
    if (entry->current == NULL && !is_shared(entry->wanted) && !site->yes)
        json_object_set(policy, "shared", json_false());
    const bool resizes =
        entry->current != NULL && !is_shared(entry->current) &&
        !json_equal(json_object_get(entry->current, "replicas"), json_object_get(entry->wanted, "replicas"));
    const int code = resizes ? site_request(site, "PATCH", "pools", entry->name, policy, NULL) : CLI_OK;
    pool_limits_reset_omitted(policy, entry->current);
    return code == CLI_OK ? site_request(site, "PUT", "pools", entry->name, policy, NULL) : code;
}

const struct site_section site_pools = {.name = "pools",
                                        .kind = "pool",
                                        .is_path = true,
                                        .read = read_pool,
                                        .inspect = inspect_pool,
                                        .plan = plan_pool,
                                        .apply = apply_pool};
