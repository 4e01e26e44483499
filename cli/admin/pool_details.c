#include "cli/admin/pool_details.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/common/http.h"
#include "core/base/text.h"

static bool has_text(const json_t *object, const char *name, const char *text)
{
    const char *found = json_string_value(json_object_get(object, name));
    return found != NULL && strcmp(found, text) == 0;
}

static uint64_t limit_of(const json_t *pool, const char *name)
{
    char scratch[CLI_NUMBER_BYTES];
    return strtoull(cli_member(json_object_get(pool, "retention"), name, scratch), NULL, 10);
}

static void describe_retention(const json_t *pool, struct bytes *out)
{
    static const struct {
        const char *name, *meaning;
        void (*format)(uint64_t limit, char *out);
    } limits[] = {{"count", "versions of each object", NULL},
                  {"age", "after a version is superseded", duration_format},
                  {"bytes", "of superseded versions", cli_size_text},
                  {"ttl", "after an object's latest write", duration_format},
                  {"max_bytes", "for the whole pool", cli_size_text}};
    const size_t start = out->size;
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
        char text[DURATION_TEXT_BYTES + CLI_NUMBER_BYTES];
        const uint64_t limit = limit_of(pool, limits[i].name);
        if (limit == 0)
            continue;
        if (limits[i].format != NULL)
            limits[i].format(limit, text);
        else
            (void)snprintf(text, sizeof(text), "%llu", (unsigned long long)limit);
        cli_must_status(bytes_printf(out, "retention: %s %s (%s)\n", limits[i].name, text, limits[i].meaning));
    }
    if (has_text(pool, "kind", "trigger"))
        cli_must_status(bytes_printf(out, "retention: events are not stored\n"));
    else if (has_text(pool, "kind", "volatile"))
        cli_must_status(bytes_printf(out, "retention: in memory, within the nodes' --volatile-bytes\n"));
    else if (out->size == start)
        cli_must_status(bytes_printf(out, "retention: no limit\n"));
}

/* The pool whose shards hold the keys of `prefix`: for a shared pool, the closest enclosing one. NULL if unknown. */
static const char *owner_of(const json_t *shards, const char *prefix)
{
    const char *owner = NULL;
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const char *each = json_string_value(json_object_get(json_array_get(shards, i), "pool"));
        if (each != NULL && (owner == NULL || strlen(each) > strlen(owner)) &&
            (strcmp(each, prefix) == 0 || text_prefix_holds(each, strlen(each), prefix, strlen(prefix))))
            owner = each;
    }
    return owner;
}

/* A learner's copy is still incomplete. */
static size_t copies_of(const json_t *shard)
{
    const json_t *replicas = json_object_get(shard, "replicas");
    size_t copies = 0;
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        const json_t *each = json_array_get(replicas, i);
        copies += !json_is_true(json_object_get(each, "learner")) &&
                  (has_text(each, "role", "leader") || has_text(each, "role", "follower") ||
                   has_text(each, "role", "candidate"));
    }
    return copies;
}

static void describe_copies(const json_t *pool, const json_t *shards, struct bytes *out)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *prefix = cli_member(pool, "prefix", scratch);
    const char *owner = json_is_true(json_object_get(pool, "shared")) ? owner_of(shards, prefix) : prefix;
    const size_t wanted = (size_t)json_integer_value(json_object_get(pool, "replicas"));
    size_t fewest = SIZE_MAX, most = 0;
    for (size_t i = 0; owner != NULL && i < json_array_size(shards); i++) {
        if (!has_text(json_array_get(shards, i), "pool", owner))
            continue;
        const size_t copies = copies_of(json_array_get(shards, i));
        fewest = MIN(fewest, copies);
        most = MAX(most, copies);
    }
    if (fewest == SIZE_MAX) {
        cli_must_status(bytes_printf(out, "copies: unknown\n"));
        return;
    }
    cli_must_status(bytes_printf(out, "copies: %zu", fewest));
    if (most > fewest)
        cli_must_status(bytes_printf(out, " to %zu", most));
    cli_must_status(bytes_printf(out, " online for each shard, of %zu requested%s\n", wanted,
                                 fewest < wanted ? "; `sluice cluster` shows the nodes" : ""));
}

void pool_details_show(const struct cli_common *common, const json_t *pool)
{
    json_auto_t *cluster = NULL;
    struct bytes text = {0};
    (void)fflush(stdout);
    (void)http_get_json(common, "/v1/cluster", "counting the copies", &cluster);
    describe_retention(pool, &text);
    describe_copies(pool, json_object_get(cluster, "shards"), &text);
    (void)fputs(cli_text(&text), stderr);
    bytes_free(&text);
}
