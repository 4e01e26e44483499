/* Records at a source what the target has stored. That takes a log entry in each shard with retention, so a hub records
 * the progress of idle pulls less often the more mirrors it has. */
#include <sys/param.h>

#include "gateway/mirror/mirror__.h"

#define IDLE_NS_PER_END (125 * NS_PER_MS)
#define IDLE_NS_MAX     (25 * NS_PER_S) /* a shard with a full disk takes 30 s without progress for a stall */

uint64_t source__idle_ns(const struct map *map, const struct map_mirror *end)
{
    if (end->target || mirror_remote(end) != NULL)
        return 0;
    return MIN(map->mirror_count * IDLE_NS_PER_END, IDLE_NS_MAX);
}

/* The state comes from another cluster, so only its known members are kept. */
static json_t *summary(const json_t *state, const struct position *position)
{
    const json_t *given = json_object_get(state, "gaps");
    json_t *gaps = json_array();
    for (size_t i = 0; i < MIN(json_array_size(given), GAPS_MAX); i++)
        json_array_append_new(gaps, gaps__checked_copy(json_array_get(given, i)));
    return json_pack("{s:o, s:o, s:I, s:I, s:I}", "position", position_json(position), "gaps", gaps, "gap_count",
                     (json_int_t)member_number(state, "gap_count"), "versions",
                     (json_int_t)member_number(state, "versions"), "bytes", (json_int_t)member_number(state, "bytes"));
}

/* Has only the time advanced since the stored record, and by less than `idle_ns`? */
static bool is_idle(const json_t *stored, const json_t *state, struct position position, uint64_t idle_ns)
{
    struct position recorded;
    if (!position_read(json_object_get(stored, "position"), &recorded) || position.time <= recorded.time ||
        position.time - recorded.time >= idle_ns)
        return false;
    position.time = recorded.time;
    return position_equal(&position, &recorded) && member_number(stored, "bytes") == member_number(state, "bytes") &&
           member_number(stored, "gap_count") == member_number(state, "gap_count");
}

bool source__acknowledge(struct local_store *store, const struct map_mirror *end, const json_t *state)
{
    struct position position;
    if (!position_read(json_object_get(state, "position"), &position))
        return local__fail(store, SLUICE_INVALID, "the target's position is malformed");
    uint64_t version = 0;
    json_auto_t *stored = local__load(store, end->id, "state", &version);
    if (is_idle(stored, state, position, source__idle_ns(sluice__map(store->client), end)))
        return true;
    const struct sluice_call call = local__call(store);
    struct sluice_answer *answer = NULL;
    uint64_t sent = MIN(MAX(position.cut, position_closed(&position)), sluice_now_ns(store->client));
    sluice__mirror_release(store->client, &call, end, sent, LOCAL_KEEP(answer));
    json_auto_t *record = summary(state, &position), *start = gaps__start(state);
    /* It only informs. A source whose disk is full must go on sending. Its time is that of the last progress. */
    if (record != NULL && gaps__set_start(record, start) && !json_equal(record, stored))
        (void)local__save(store, end->id, "state", record, RECORD_ANY_VERSION);
    return local__finish(store, &answer);
}
