/* Holds are placed before the versions, so that the shards keep what they need. */
#include <string.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/restore.h"
#include "cli/common/http.h"
#include "protocol/retained.h"

/* The holds whose versions the gateway has put into the backup. */
static json_t *covered_by(const json_t *begin)
{
    return json_object_get(json_object_get(begin, "content"), "holds");
}

static json_t *holds_of(const json_t *begin)
{
    json_t *holds = cli_must(json_array());
    const json_t *listed = backup_site_list(begin, "holds");
    json_array_extend(holds, covered_by(begin));
    for (size_t i = 0; i < json_array_size(listed); i++)
        if (backup_site_find(holds, "name", json_array_get(listed, i)) == NULL)
            json_array_append(holds, json_array_get(listed, i));
    return holds;
}

static bool names(const json_t *begin, const json_t *hold)
{
    json_auto_t *holds = holds_of(begin);
    return backup_time(backup_site_find(holds, "name", hold), "at_ns") == backup_time(hold, "at_ns");
}

/* If a hold was made after the backup, retention had not passed its time before the backup. */
static bool has_versions(const json_t *begin, const json_t *hold)
{
    const uint64_t time = backup_time(hold, "at_ns");
    if (time >= backup_time(begin, "at_ns"))
        return true;
    if (backup_site_find(covered_by(begin), "at_ns", hold) != NULL)
        return true;
    return time >= backup_time(begin, "cut_ns") && (covered_by(begin) != NULL || !backup_has_notes(begin));
}

static uint64_t restored_time(const struct restore_site *self, const json_t *begins)
{
    const uint64_t last = backup_time(restore_last(begins), "at_ns");
    return self->at != 0 && self->at < last ? self->at : last;
}

/* NULL: it can be placed. */
static const char *obstacle(const struct restore_site *self, const json_t *begins, const json_t *hold)
{
    if (self->no_holds)
        return "--no-holds";
    if (backup_time(hold, "at_ns") > restored_time(self, begins))
        return "it is later than the restored time";
    for (size_t i = 0; i < json_array_size(begins); i++)
        if (!has_versions(json_array_get(begins, i), hold))
            return "the backup lacks versions of its time";
    return NULL;
}

/* Removes a hold that an earlier backup brought and the last one lacks. Any other hold in the restored past would
 * seem to have its versions. */
static int check_existing(const struct restore_site *self, const json_t *begins, const json_t *hold)
{
    const struct restore_call call = {.method = "DELETE", .route = "/v1/holds/", .name = backup_text(hold, "name")};
    const bool continues = backup_text(json_array_get(begins, 0), "since")[0] != '\0';
    bool named = false, covers = false;
    if (backup_time(hold, "at_ns") > restored_time(self, begins) ||
        (names(restore_last(begins), hold) && obstacle(self, begins, hold) == NULL))
        return CLI_OK;
    for (size_t i = 0; i < json_array_size(begins); i++) {
        named = named || names(json_array_get(begins, i), hold);
        covers = covers || json_array_size(covered_by(json_array_get(begins, i))) > 0;
    }
    if (named)
        return restore_site_call(self, call) == 200 ? CLI_OK : CLI_ERROR;
    if (!continues && (!covers || self->no_holds))
        return CLI_OK;
    if (continues && covered_by(restore_last(begins)) == NULL)
        return CLI_OK;
    cli_complain(self->common, "the hold %s is earlier than the backup, which does not have it; remove it", call.name);
    return CLI_ERROR;
}

static int place(struct restore_site *self, const json_t *begins, const json_t *hold)
{
    json_auto_t *body = cli_must(json_pack("{s:s}", "at", backup_text(hold, "at_ns")));
    const struct restore_call call = {
        .method = "PUT", .route = "/v1/holds/", .name = backup_text(hold, "name"), .body = body, .quiet = {410}};
    const char *why = obstacle(self, begins, hold);
    const long status = why == NULL ? restore_site_call(self, call) : 200;
    if (status == 410)
        why = "this store has already removed or skipped versions of its time";
    else if (status != 200)
        return CLI_ERROR;
    json_object_set_new(self->holds, call.name, why == NULL ? json_true() : json_string(why));
    self->hold_count += why == NULL;
    return CLI_OK;
}

int restore_holds(struct restore_site *self, const json_t *begins)
{
    json_auto_t *here = NULL, *wanted = holds_of(restore_last(begins));
    json_decref(self->holds);
    self->holds = cli_must(json_object());
    self->hold_count = 0;
    int code = http_get_json(self->common, "/v1/holds", "the holds", &here);
    for (size_t i = 0; code == CLI_OK && i < json_array_size(json_object_get(here, "holds")); i++)
        code = check_existing(self, begins, json_array_get(json_object_get(here, "holds"), i));
    for (size_t i = 0; code == CLI_OK && i < json_array_size(wanted); i++)
        code = place(self, begins, json_array_get(wanted, i));
    return code;
}

/* Other policies have themselves removed all that was superseded before a gap. */
static bool has_history_before_gaps(const json_t *pool)
{
    const json_t *retention = json_object_get(pool, "retention");
    return json_object_size(retention) == 0 || backup_time(retention, "count") > 1;
}

static bool is_at_limit(const json_t *shard)
{
    const json_t *replicas = json_object_get(shard, "replicas");
    for (size_t i = 0; i < json_array_size(replicas); i++)
        if (backup_time(json_array_get(replicas, i), "purged_keys") >= RESTORED_HELD_GAPS_MAX)
            return true;
    return false;
}

/* False: the pool had no history to lose. */
static bool report_loss(struct restore_site *self, const char *prefix, const json_t *pool)
{
    if (!has_history_before_gaps(pool))
        return false;
    restore_site_omit(self,
                      "older versions in the pool %s: a shard reached its limit of %u held keys with a gap; "
                      "restore into an empty store in which the pool has more shards, or with --no-holds",
                      prefix[0] != '\0' ? prefix : "/", RESTORED_HELD_GAPS_MAX);
    return true;
}

int restore_holds_check(struct restore_site *self, const json_t *begins)
{
    json_auto_t *cluster = NULL;
    int code = self->hold_count > 0 ? http_get_json(self->common, "/v1/cluster", NULL, &cluster) : CLI_OK;
    const json_t *shards = json_object_get(cluster, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const char *pool = backup_text(json_array_get(shards, i), "pool");
        if (!is_at_limit(json_array_get(shards, i)))
            continue;
        if (report_loss(self, pool, backup_pool(restore_last(begins), pool)))
            code = CLI_ERROR;
        size_t next = 0;
        for (const json_t *shared; (shared = restore_shared_next(restore_last(begins), pool, &next)) != NULL;)
            if (report_loss(self, backup_text(shared, "prefix"), shared))
                code = CLI_ERROR;
    }
    return code;
}
