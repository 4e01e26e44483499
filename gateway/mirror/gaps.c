/* Which pools of the source a gap concerns. A gap is {from, to, pools, lost}:
 *
 *   pools  by prefix, the time up to which that pool may lack versions. The innermost pool of a key decides, so an
 *          intact pool within another is listed with 0. Without this member, the gap concerns all pools.
 *   lost   the key of the last version in the gap whose value was corrupt */
#include <sys/param.h>

#include "gateway/mirror/mirror__.h"

static bool is_within(const char *pool, const char *text)
{
    size_t size = strlen(pool);
    return size == 0 || (strncmp(text, pool, size) == 0 && text[size] == '/');
}

static bool raise_pool(json_t *pools, const char *pool, uint64_t until)
{
    return member_set_number(pools, pool, MAX(until, member_number(pools, pool)));
}

/* Is it an object of pools that fits into a page? */
static bool fits(const json_t *pools)
{
    return json_object_size(pools) > 0 && json_dumpb(pools, NULL, 0, JSON_COMPACT) < PAGE_POOLS_BYTES;
}

/* --- At the source --- */

void gaps__add_pool(const struct map *map, const struct map_mirror *end, const char *pool, uint64_t until,
                    struct page *page)
{
    json_auto_t *pools = page->gap == 0 ? json_object() : json_loads(page->pools, 0, NULL);
    bool good = raise_pool(pools, pool, until);
    for (size_t i = 0; good && i < map->pool_count; i++)
        if (is_within(pool, map->pools[i].prefix) && mirror_has_pool(map, end, &map->pools[i]))
            good = raise_pool(pools, map->pools[i].prefix, 0);
    page->pools[good && fits(pools) ? json_dumpb(pools, page->pools, sizeof(page->pools), JSON_COMPACT) : 0] = '\0';
    page->gap = MAX(page->gap, until);
}

json_t *gaps__checked_copy(const json_t *gap)
{
    json_t *pools = json_object_get(gap, "pools");
    const char *lost = member_text(gap, "lost");
    return json_pack("{s:I, s:I, s:o*, s:s*}", "from", (json_int_t)member_number(gap, "from"), "to",
                     (json_int_t)member_number(gap, "to"), "pools", fits(pools) ? json_deep_copy(pools) : NULL, "lost",
                     lost[0] != '\0' && strlen(lost) <= WIRE_KEY_BYTES_MAX ? lost : NULL);
}

/* --- At the target --- */

static bool merge(json_t *gap, const json_t *other)
{
    json_t *pools = json_object_get(gap, "pools"), *others = json_object_get(other, "pools");
    json_t *lost = json_object_get(other, "lost");
    bool named = others != NULL;
    for (void *at = json_object_iter(others); named && at != NULL; at = json_object_iter_next(others, at))
        named = raise_pool(pools, json_object_iter_key(at), member_number(others, json_object_iter_key(at)));
    if (!named || !fits(pools))
        (void)json_object_del(gap, "pools");
    return member_set_number(gap, "from", MIN(member_number(gap, "from"), member_number(other, "from"))) &&
           member_set_number(gap, "to", MAX(member_number(gap, "to"), member_number(other, "to"))) &&
           (lost == NULL || json_object_set(gap, "lost", lost) == 0);
}

json_t *gaps__start(const json_t *state)
{
    json_auto_t *gap = json_pack("{s:I, s:O*}", "to", (json_int_t)member_number(state, "start"), "pools",
                                 json_object_get(state, "start_pools"));
    return gap != NULL ? gaps__checked_copy(gap) : NULL;
}

bool gaps__set_start(json_t *state, const json_t *gap)
{
    json_t *pools = json_object_get(gap, "pools");
    (void)json_object_del(state, "start_pools");
    return gap != NULL && member_set_number(state, "start", member_number(gap, "to")) &&
           (pools == NULL || json_object_set(state, "start_pools", pools) == 0);
}

/* Takes the gap. */
static bool add_gap(json_t *state, json_t *taken)
{
    json_auto_t *given = taken;
    const uint64_t from = member_number(given, "from");
    json_auto_t *gap = given != NULL ? gaps__checked_copy(given) : NULL, *start = gaps__start(state);
    if (gap == NULL || start == NULL)
        return false;
    if (from == 0)
        return (member_number(start, "to") == 0 || merge(gap, start)) && gaps__set_start(state, gap);
    if (json_object_get(state, "gaps") == NULL && json_object_set_new(state, "gaps", json_array()) != 0)
        return false;
    json_t *gaps = json_object_get(state, "gaps"), *last = json_array_get(gaps, json_array_size(gaps) - 1);
    if (from <= member_number(last, "to"))
        return merge(last, gap);
    if (json_array_size(gaps) == GAPS_MAX &&
        (!merge(json_array_get(gaps, 0), json_array_get(gaps, 1)) || json_array_remove(gaps, 1) != 0))
        return false;
    return member_set_number(state, "gap_count", member_number(state, "gap_count") + 1) &&
           json_array_append(gaps, gap) == 0;
}

bool gaps__note(json_t *state, const struct page *page)
{
    if (page->gap != 0 &&
        !add_gap(state, json_pack("{s:I, s:I, s:o*}", "from", (json_int_t)position_closed(&page->from), "to",
                                  (json_int_t)page->gap, "pools", json_loads(page->pools, 0, NULL))))
        return false;
    /* Neither bound belongs to a gap. */
    const json_int_t before = (json_int_t)MIN(page->lost_time, INT64_MAX - 1) - 1, after = before + 2;
    return page->lost_time == 0 ||
           add_gap(state, json_pack("{s:I, s:I, s:{s%:I}, s:s}", "from", before, "to", after, "pools", page->lost,
                                    (size_t)MIN(page->lost_pool_size, strlen(page->lost)), after, "lost", page->lost));
}

bool gaps__concern(const json_t *gap, uint64_t time_ns, const char *name, bool is_prefix)
{
    json_t *pools = json_object_get(gap, "pools");
    const char *around = NULL;
    if (time_ns >= member_number(gap, "to") ||
        (time_ns <= member_number(gap, "from") && member_number(gap, "from") > 0))
        return false;
    for (void *at = json_object_iter(pools); at != NULL; at = json_object_iter_next(pools, at)) {
        const char *pool = json_object_iter_key(at);
        if (is_prefix && strncmp(pool, name, strlen(name)) == 0 && time_ns < member_number(pools, pool))
            return true;
        if (is_within(pool, name) && (around == NULL || strlen(pool) > strlen(around)))
            around = pool;
    }
    return pools == NULL || (around != NULL && time_ns < member_number(pools, around));
}

bool gaps__describe(const json_t *gap, json_t *out)
{
    json_t *pools = json_object_get(gap, "pools");
    json_auto_t *names = pools != NULL ? json_array() : NULL;
    for (void *at = json_object_iter(pools); at != NULL; at = json_object_iter_next(pools, at))
        if (member_number(pools, json_object_iter_key(at)) != 0 &&
            json_array_append_new(names, json_string(json_object_iter_key(at))) != 0)
            return false;
    return json_object_update_new(out,
                                  json_pack("{s:O*, s:O*}", "pools", names, "lost", json_object_get(gap, "lost"))) == 0;
}
