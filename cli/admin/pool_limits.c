#include "cli/admin/pool_limits.h"

#include <string.h>

#include "core/base/text.h"
#include "protocol/map/backlog_defaults.h"
#include "protocol/map/pool_options.h"
#include "protocol/text/size.h"

static const char *text_of(const json_t *pool, const char *name)
{
    const char *text = json_string_value(json_object_get(pool, name));
    return text != NULL ? text : "";
}

json_t *pool_limits_around(const json_t *pools, const char *key)
{
    for (size_t i = json_array_size(pools); i-- > 0;) {
        json_t *pool = json_array_get(pools, i);
        const char *prefix = text_of(pool, "prefix");
        if (strcmp(text_of(pool, "state"), "live") == 0 && text_prefix_holds(prefix, strlen(prefix), key, strlen(key)))
            return pool;
    }
    return NULL;
}

bool pool_limits_govern(const json_t *pools, const char *prefix, const char *key)
{
    return strlen(text_of(pool_limits_around(pools, key), "prefix")) <= strlen(prefix);
}

void pool_limits_reset_omitted(json_t *policy, const json_t *current)
{
    const struct pool_members members = pool_members(POOL_RESET, 0);
    for (const char *const *name = members.names; *name != NULL; name++)
        if (json_object_get(policy, *name) == NULL && json_object_get(current, *name) != NULL)
            json_object_set_new(policy, *name, json_null());
}

/* --- Limits --- */

static bool is_duration(const char *name)
{
    return strcmp(name, "ttl") == 0 || strcmp(name, "age") == 0;
}

/* An invalid limit counts as none, because the store refuses it. */
static uint64_t read_limit(const json_t *limits, const char *name)
{
    char scratch[CLI_NUMBER_BYTES], days[DURATION_TEXT_BYTES];
    const char *text = duration_to_stored(cli_member(limits, name, scratch), days);
    uint64_t limit = 0;
    const bool valid =
        is_duration(name) ? duration_parse_stored(text, 1, &limit) : size_parse(text, strlen(text), &limit);
    return valid ? limit : 0;
}

/* The age of history defaults to the TTL. */
uint64_t pool_limits_get(const json_t *pool, const char *name)
{
    const json_t *retention = json_object_get(pool, "retention");
    const uint64_t limit = read_limit(retention, name);
    return limit == 0 && strcmp(name, "age") == 0 ? read_limit(retention, "ttl") : limit;
}

static uint64_t backlog_of(const json_t *pool, const char *name, uint64_t fallback)
{
    const uint64_t limit = read_limit(json_object_get(pool, "backlog"), name);
    return limit != 0 ? limit : fallback;
}

/* Retention then deletes the versions of waiting and parked events. */
bool pool_limits_shorten_backlog(const json_t *before, const json_t *after)
{
    const uint64_t bytes =
        (uint64_t)json_integer_value(json_object_get(before, "shards")) * DEFAULT_BACKLOG_SHARD_BYTES;
    return backlog_of(after, "age", DEFAULT_BACKLOG_NS) < backlog_of(before, "age", DEFAULT_BACKLOG_NS) ||
           backlog_of(after, "bytes", bytes) < backlog_of(before, "bytes", bytes);
}

/* --- In words --- */

static void format_limit(const char *name, uint64_t limit, char out[CLI_NUMBER_BYTES])
{
    _Static_assert(DURATION_TEXT_BYTES <= CLI_NUMBER_BYTES, "a duration fits");
    if (is_duration(name))
        duration_format(limit, out);
    else if (strcmp(name, "count") == 0)
        (void)snprintf(out, CLI_NUMBER_BYTES, "%llu", (unsigned long long)limit);
    else
        cli_size_text(limit, out);
}

json_t *pool_limits_deleted(const json_t *before, const json_t *after, bool own)
{
    static const struct {
        const char *name, *start, *end;
    } limits[] = {
        {"ttl", "objects last written over ", " ago"},
        {"max_bytes", "the oldest objects beyond ", ""},
        {"age", "versions replaced or deleted over ", " ago"},
        {"count", "each object's versions beyond its newest ", ""},
        {"bytes", "the oldest replaced versions beyond ", ""},
    };
    struct bytes list = {0};
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
        const uint64_t old = pool_limits_get(before, limits[i].name), limit = pool_limits_get(after, limits[i].name);
        char text[CLI_NUMBER_BYTES];
        if (limit == 0 || (old != 0 && limit >= old))
            continue;
        format_limit(limits[i].name, limit, text);
        cli_must_status(
            bytes_printf(&list, "%s%s%s%s", list.size > 0 ? ", and " : "", limits[i].start, text, limits[i].end));
    }
    if (own && pool_limits_shorten_backlog(before, after))
        cli_must_status(bytes_printf(&list, "%sversions that were kept for the waiting and parked events of lambdas",
                                     list.size > 0 ? ", and " : ""));
    json_t *text = list.size > 0 ? cli_must(json_string(cli_text(&list))) : NULL;
    bytes_free(&list);
    return text;
}
