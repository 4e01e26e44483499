#include "protocol/backup/restored_losses.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/map/shared_pools.h"
#include "protocol/wire.h"

/* --- Keys that vanished together with their deletes --- */

static const char *text_of(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name)) ?: "";
}

/* Is the second pool strictly inside the first? */
static bool holds(const json_t *outer, const json_t *inner)
{
    const char *prefix = text_of(outer, "prefix"), *key = text_of(inner, "prefix");
    const size_t size = strlen(prefix);
    return size == 0 ? key[0] != '\0' : strncmp(prefix, key, size) == 0 && key[size] == '/';
}

json_t *vanished_folder(const char *pool)
{
    return json_sprintf("%s%s", pool, pool[0] != '\0' ? "/" : "");
}

static size_t limit_count(const json_t *pool)
{
    return json_object_size(json_object_get(pool, "retention"));
}

/* A count above 1 keeps a delete and the version before it. The former limits of a removed shared pool are unknown. */
static bool removes_keys(const json_t *pool)
{
    const char *count = text_of(json_object_get(pool, "retention"), "count");
    const size_t harmless = count[0] != '\0' && strcmp(count, "1") != 0 ? 1 : 0;
    return limit_count(pool) > harmless || json_is_true(json_object_get(pool, "removed"));
}

static bool is_live(const json_t *pool)
{
    return strcmp(text_of(pool, "state"), "live") == 0;
}

/* The host, and the shared pools in its shards. */
static json_t *scopes_of(const json_t *content, json_t *host)
{
    const json_t *pools = json_object_get(content, "pools"), *shared = json_object_get(content, "shared_pools");
    json_auto_t *scopes = json_pack("[O]", host);
    for (size_t i = 0; i < json_array_size(shared) && json_array_size(scopes) <= SHARED_POOLS_MAX; i++) {
        json_t *each = json_array_get(shared, i);
        bool is_hosted = holds(host, each);
        for (size_t k = 0; is_hosted && k < json_array_size(pools); k++) {
            const json_t *other = json_array_get(pools, k);
            is_hosted = other == host || !is_live(other) || !holds(other, each) || holds(other, host);
        }
        if (is_hosted && json_array_append(scopes, each) != 0)
            return NULL;
    }
    return json_incref(scopes);
}

/* `has_gap`: one of the scopes did lose versions. Unless another scope has limits, that may be any scope, because its
 * own limits may have been changed since. */
static bool presume_in(json_t *notes, const json_t *scopes, uint64_t time, bool has_gap)
{
    const bool is_volatile = strcmp(text_of(json_array_get(scopes, 0), "kind"), "volatile") == 0;
    bool good = scopes != NULL;
    for (size_t i = 0; good && i < json_array_size(scopes); i++) {
        const json_t *scope = json_array_get(scopes, i);
        json_auto_t *except = json_array();
        bool owns_gap = has_gap;
        for (size_t k = 0; good && k < json_array_size(scopes); k++) {
            const json_t *other = json_array_get(scopes, k);
            owns_gap = owns_gap && (k == i || limit_count(other) == 0);
            good = k == i || !holds(scope, other) ||
                   json_array_append_new(except, vanished_folder(text_of(other, "prefix"))) == 0;
        }
        if (good && (is_volatile || owns_gap || removes_keys(scope)))
            good =
                json_array_append_new(notes, json_pack("{s:s, s:o, s:O, s:o}", "note", VANISHED_NOTE, "folder",
                                                       vanished_folder(text_of(scope, "prefix")), "except", except,
                                                       "time_ns", json_sprintf("%llu", (unsigned long long)time))) == 0;
    }
    return good;
}

json_t *vanished_presume(const json_t *begin, const json_t *gaps)
{
    const json_t *content = json_object_get(begin, "content"), *pools = json_object_get(content, "pools");
    /* Only there does each pool have a gap of its own. Other backups begin at one time for all. */
    const bool names_gaps = json_is_true(json_object_get(begin, "notes")) && strcmp(text_of(begin, "kind"), "cut") != 0;
    const uint64_t cut = names_gaps ? 0 : strtoull(text_of(begin, "cut_ns"), NULL, 10);
    json_auto_t *notes = json_array();
    for (size_t i = 0; !json_is_true(json_object_get(begin, VANISHED_NOTED)) && i < json_array_size(pools); i++) {
        json_t *host = json_array_get(pools, i);
        const char *prefix = text_of(host, "prefix");
        const json_t *gap = json_object_get(gaps, prefix);
        const uint64_t time = json_is_integer(gap) ? (uint64_t)json_integer_value(gap) : cut;
        if (time == 0 || !is_live(host) || wire_key_internal(prefix, strlen(prefix)))
            continue;
        json_auto_t *scopes = scopes_of(content, host);
        if (!presume_in(notes, scopes, time, names_gaps))
            return NULL;
    }
    return json_incref(notes);
}

/* --- Purges --- */

#define PREFIX_BYTES (sizeof(PURGE_TYPE_PREFIX) - 1)
#define DIGITS       (PURGE_TYPE_BYTES - PREFIX_BYTES)

void purge_type_write(uint64_t from_time, char out[PURGE_TYPE_BYTES + 1])
{
    (void)snprintf(out, PURGE_TYPE_BYTES + 1, PURGE_TYPE_PREFIX "%016llx", (unsigned long long)from_time);
}

bool purge_type_read(const char *field, size_t size, uint64_t *from_time)
{
    char digits[DIGITS + 1] = {0};
    if (size < PURGE_TYPE_BYTES || memcmp(field, PURGE_TYPE_PREFIX, PREFIX_BYTES) != 0)
        return false;
    memcpy(digits, field + PREFIX_BYTES, DIGITS);
    if (strspn(digits, "0123456789abcdef") != DIGITS)
        return false;
    *from_time = strtoull(digits, NULL, 16);
    return true;
}
