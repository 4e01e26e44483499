#include "protocol/lambda/graph/joins.h"

#include <jansson.h>
#include <sys/param.h>

#include "protocol/lambda/graph/stages.h"

/* A follower has taken up an earlier change of the joins within this time. */
constexpr uint64_t TAKEN_UP_NS = UINT64_C(120000000000);

bool joins_read(const json_t *json, struct joins *out)
{
    json_int_t ahead, behind, near, lead = 0, early = 0, late = 0, first, since, noted;
    json_t *keys, *removed = nullptr;
    if (json_unpack((json_t *)json, "{s:o, s?o, s:I, s:I, s:I, s?I, s?I, s?I, s:I, s:I, s:I}", "keys", &keys, "removed",
                    &removed, "ahead_ns", &ahead, "behind_ns", &behind, "near_ns", &near, "lead_ns", &lead, "early_ns",
                    &early, "late_ns", &late, "first_ns", &first, "since_ns", &since, "noted_ns", &noted) != 0 ||
        !outputs_valid(keys) || (removed != nullptr && !outputs_valid(removed)) ||
        (ahead | behind | near | lead | early | late | first | since | noted) < 0)
        return false;
    *out = (struct joins){keys,           removed,         (uint64_t)ahead, (uint64_t)behind, (uint64_t)near,
                          (uint64_t)lead, (uint64_t)early, (uint64_t)late,  (uint64_t)first,  (uint64_t)since,
                          (uint64_t)noted};
    return true;
}

static bool cover_all(const json_t *known, const json_t *more)
{
    for (size_t i = 0; i < json_array_size(more); i++)
        if (!outputs_cover(known, json_string_value(json_array_get(more, i)),
                           json_string_length(json_array_get(more, i))))
            return false;
    return true;
}

/* All windows of a lambda have the same `first_ns`, so only `since_ns` shows that one has run earlier. */
static bool has_read_earlier(const struct joins *known, const struct joins *more)
{
    return json_array_size(more->keys) > 0 && more->first_ns == known->first_ns && more->since_ns < known->since_ns;
}

bool joins_cover(const json_t *json, const struct joins *more)
{
    struct joins known;
    return joins_read(json, &known) && !has_read_earlier(&known, more) && more->ahead_ns <= known.ahead_ns &&
           more->behind_ns <= known.behind_ns && more->near_ns <= known.near_ns && more->lead_ns <= known.lead_ns &&
           more->early_ns <= known.early_ns && more->late_ns <= known.late_ns && more->first_ns >= known.first_ns &&
           cover_all(known.keys, more->keys) && cover_all(known.removed, more->removed);
}

/* Rounded up to a power of two, so that durations which vary cause few changes of the map. */
static json_int_t longer(uint64_t known, uint64_t more)
{
    if (more <= known)
        return (json_int_t)known;
    return more >= UINT64_C(1) << 62 ? INT64_MAX : (INT64_C(1) << (64 - __builtin_clzll(more))) - 1;
}

bool joins_add(json_t **json, const struct joins *more)
{
    struct joins known = {.first_ns = INT64_MAX};
    const bool is_recent = joins_read(*json, &known) && known.noted_ns + TAKEN_UP_NS > more->noted_ns;
    json_auto_t *keys = known.keys != nullptr ? json_deep_copy(known.keys) : json_array();
    json_auto_t *removed = json_deep_copy(known.removed);
    if (!outputs_add_all(&keys, more->keys) || !outputs_add_all(&removed, more->removed))
        return false;
    json_t *all =
        json_pack("{s:O, s:O*, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "keys", keys, "removed", removed,
                  "ahead_ns", longer(known.ahead_ns, more->ahead_ns), "behind_ns",
                  longer(known.behind_ns, more->behind_ns), "near_ns", longer(known.near_ns, more->near_ns), "lead_ns",
                  longer(known.lead_ns, more->lead_ns), "early_ns", longer(known.early_ns, more->early_ns), "late_ns",
                  longer(known.late_ns, more->late_ns), "first_ns", (json_int_t)MIN(known.first_ns, more->first_ns),
                  "since_ns", (json_int_t)(is_recent ? MIN(known.since_ns, more->since_ns) : more->since_ns),
                  "noted_ns", (json_int_t)more->noted_ns);
    if (all == nullptr)
        return false;
    json_decref(*json);
    *json = all;
    return true;
}

static bool writes(const struct map_lambda *lambda, const json_t *key)
{
    return stages_writes(lambda, json_string_value(key), json_string_length(key));
}

static bool feeds(const struct map_lambda *writer, const struct map_lambda *reader)
{
    const json_t *keys = json_object_get(reader->joins, "keys");
    for (size_t i = 0; i < json_array_size(keys); i++)
        if (writes(writer, json_array_get(keys, i)))
            return true;
    return stages_triggers(writer, reader);
}

void joins_reached(const struct map *map, const struct map_lambda *lambda, bool *out)
{
    out[lambda - map->lambdas] = true;
    for (size_t i = 0; i < map->lambda_count; i++)
        if (!out[i] && feeds(lambda, &map->lambdas[i]))
            joins_reached(map, &map->lambdas[i], out);
}

/* A list of outputs has whole keys until it is full, and then also their common prefixes. */
static bool writes_exactly(const struct map_lambda *lambda, const json_t *key)
{
    const size_t size = json_string_length(key);
    for (size_t i = 0; size > 0 && json_string_value(key)[size - 1] != '/' && i < json_array_size(lambda->outputs); i++)
        if (json_equal(json_array_get(lambda->outputs, i), key))
            return true;
    return false;
}

static json_t *keys_without(const struct map *map, const struct map_lambda *lambda, bool of_later_stages)
{
    const json_t *keys = json_object_get(lambda->joins, "keys");
    if (keys == nullptr || map->lambda_count > STAGES_LAMBDAS_MAX)
        return nullptr;
    bool reached[STAGES_LAMBDAS_MAX] = {};
    json_auto_t *kept = json_array();
    reached[lambda - map->lambdas] = true;
    if (of_later_stages)
        joins_reached(map, lambda, reached);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        bool is_excluded = false;
        for (size_t k = 0; k < map->lambda_count && !is_excluded; k++)
            is_excluded = reached[k] && writes_exactly(&map->lambdas[k], json_array_get(keys, i));
        if (!is_excluded && json_array_append_new(kept, json_deep_copy(json_array_get(keys, i))) != 0)
            return nullptr;
    }
    return json_array_size(kept) > 0 ? json_incref(kept) : nullptr;
}

json_t *joins_followed(const struct map *map, const struct map_lambda *lambda)
{
    return keys_without(map, lambda, true);
}

json_t *joins_watched(const struct map *map, const struct map_lambda *lambda)
{
    return keys_without(map, lambda, false);
}
