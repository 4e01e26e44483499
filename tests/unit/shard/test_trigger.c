/* Trigger pools: an event reaches who is there, at most once, and leaves nothing behind. */
#include <criterion/criterion.h>
#include <string.h>

#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

static void start(void)
{
    small_open(3);
    small.triggers = true;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_wait_leader();
    small_run(200 * SMALL_MS);
}

TestSuite(trigger, .init = start, .fini = small_close);

static void watch(uint16_t id, struct small_link *link, const char *prefix, uint16_t flags)
{
    uint8_t data[sizeof(struct wire_header) + sizeof(struct wire_query) + 64] __attribute__((aligned(8))) = {0};
    const struct wire_query query = {.version = 1,
                                     .kind = WIRE_PATTERN_PREFIX,
                                     .flags = flags,
                                     .key_size = (uint16_t)strlen(prefix),
                                     .limit = WIRE_PROGRESS_MS_MAX};
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = WIRE_WATCH,
                                       .body_size = (uint32_t)(sizeof(query) + strlen(prefix)),
                                       .request_id = 7,
                                       .shard = 1};
    memcpy(data, &header, sizeof(header));
    memcpy(data + sizeof(header), &query, sizeof(query));
    memcpy(data + sizeof(header) + sizeof(query), prefix, strlen(prefix));
    host_client_message(small.nodes[id].host, link, data, sizeof(header) + header.body_size);
    small_run(2 * SMALL_MS);
}

static struct wire_record_view record_of(const struct small_link *link)
{
    struct wire_record_view view = {0};
    size_t offset = 0;
    cr_assert_eq(wire_record_next(link->body, link->size, &offset, &view), 1);
    return view;
}

static struct host_figures figures(uint16_t id)
{
    struct host_figures out;
    host_figures(small.nodes[id].host, &out);
    return out;
}

/* Answered at once: nobody has to be asked. */
static uint64_t ring(uint16_t id, const char *key)
{
    struct small_link link = {0};
    small_send_write(id, &link, key, "ding", 4, 0);
    cr_assert_eq(link.replies, 1);
    cr_assert_eq(link.header.status, SLUICE_OK, "%.*s", (int)link.size, (char *)link.body);
    struct wire_record_view view = record_of(&link);
    cr_assert_eq(view.record->version, 0);
    cr_assert_eq(view.record->revision, 0);
    return view.record->time;
}

Test(trigger, an_event_reaches_who_watches_its_key_with_its_time)
{
    struct small_link door = {0}, all = {0}, other = {0};
    uint16_t leader = small_wait_leader();
    watch(leader, &door, "bell/door", WIRE_QUERY_VALUES);
    watch(leader, &all, "", 0);
    watch(leader, &other, "lamp/", WIRE_QUERY_VALUES);
    uint32_t before[3] = {door.events, all.events, other.events};
    uint64_t closed = door.header.time, time = ring(leader, "bell/door");
    cr_assert_eq(door.events, before[0] + 1);
    cr_assert_eq(all.events, before[1] + 1);
    cr_assert_eq(other.events, before[2]);
    struct wire_record_view view = record_of(&door);
    cr_assert_eq(view.record->carried_size, 4);
    cr_assert_eq(memcmp(view.value, "ding", 4), 0);
    cr_assert_eq(view.record->time, time);
    cr_assert_eq(view.record->version, 0);
    cr_assert_gt(time, closed, "what was closed stays closed");
    cr_assert_eq(record_of(&all).record->carried_size, 0, "values were not asked for");
    cr_assert_gt(ring(leader, "bell/door"), time);
}

Test(trigger, an_event_makes_no_entry_and_no_record_for_the_disk)
{
    uint16_t leader = small_wait_leader();
    uint64_t last = small_replica(leader)->paxos.last;
    size_t records[4];
    for (uint16_t id = 1; id <= 3; id++)
        records[id] = small.nodes[id].record_count;
    for (int i = 0; i < 1000; i++) {
        ring(leader, "bell/door");
        if (i % 10 == 0)
            small_run(SMALL_MS);
    }
    cr_assert_eq(small_wait_leader(), leader);
    cr_assert_eq(small_replica(leader)->paxos.last, last);
    for (uint16_t id = 1; id <= 3; id++)
        cr_assert_eq(small.nodes[id].record_count, records[id], "node %u", id);
    cr_assert_eq(figures(leader).triggers, 1000);
}

Test(trigger, a_watcher_without_room_misses_events_which_are_counted)
{
    struct small_link link = {0};
    uint16_t leader = small_wait_leader();
    watch(leader, &link, "bell/", WIRE_QUERY_VALUES);
    uint32_t events = link.events;
    small.pending = HOST_LINK_PENDING_MAX + 1;
    ring(leader, "bell/door");
    ring(leader, "bell/door");
    cr_assert_eq(link.events, events);
    cr_assert_eq(figures(leader).triggers_missed, 2);
    small.pending = 0;
    ring(leader, "bell/door");
    cr_assert_eq(link.events, events + 1, "it goes on with what comes next");
    cr_assert_eq(figures(leader).triggers_missed, 2);
}

static struct offered {
    unsigned count;
    uint64_t time, origin;
    bool full;
} offered;

static struct pattern *door;

static const struct pattern *pattern(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? door : NULL;
}

static bool offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    (void)arg;
    cr_assert_eq(version->value_size, 4);
    cr_assert_eq(memcmp(version->value, "ding", 4), 0);
    if (offered.full)
        return false;
    offered.count++;
    offered.time = version->time;
    offered.origin = origin->time;
    return true;
}

Test(trigger, a_feed_within_the_process_gets_it_too)
{
    uint16_t leader = small_wait_leader();
    const struct host_feed_options options = {.group = 1, .epoch = 1, .pattern = pattern, .offer = offer};
    struct host_feed *feed;
    char error[256];
    cr_assert_eq(pattern_compile(WIRE_PATTERN_KEY, "bell/door", 9, &door, error, sizeof(error)), SLUICE_OK);
    cr_assert_eq(host_feed_start(small.nodes[leader].host, &options, &feed), SLUICE_OK);
    uint64_t time = ring(leader, "bell/door");
    cr_assert_eq(offered.time, time);
    cr_assert_eq(offered.origin, time);
    small.digest = 7;
    ring(leader, "bell/door");
    cr_assert_eq(offered.origin, 7, "it is an effect, and says of what");
    offered.count--;
    ring(leader, "bell/gate");
    cr_assert_eq(offered.count, 1);
    offered.full = true;
    ring(leader, "bell/door");
    offered.full = false;
    small_run(10 * SMALL_MS);
    cr_assert_eq(offered.count, 1, "it is not offered again");
    cr_assert_eq(figures(leader).triggers_missed, 1);
    host_feed_stop(feed);
    small_run(10 * SMALL_MS);
    pattern_destroy(door);
}

Test(trigger, what_would_need_something_stored_is_refused)
{
    static char large[WIRE_EVENT_BYTES_MAX + 1];
    uint16_t leader = small_wait_leader();
    const struct {
        struct wire_operation operation;
        size_t size;
        enum sluice_status status;
    } cases[] = {
        {{.kind = WIRE_DELETE}, 0, SLUICE_TRIGGER_POOL},
        {{.kind = WIRE_PUT, .flags = WIRE_IF_VERSION, .if_version = 1}, 1, SLUICE_INVALID},
        {{.kind = WIRE_PUT, .flags = WIRE_IF_ABSENT}, 1, SLUICE_INVALID},
        {{.kind = WIRE_PUT, .flags = WIRE_IF_PRESENT}, 1, SLUICE_INVALID},
        {{.kind = WIRE_PUT}, sizeof(large), SLUICE_TOO_LARGE},
        {{.kind = WIRE_PUT}, sizeof(large) - 1, SLUICE_OK},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct small_link link = {0};
        small_send_operation(leader, &link, "bell/door", cases[i].operation, large, cases[i].size, 0);
        cr_assert_eq(link.replies, 1);
        cr_assert_eq(link.header.status, cases[i].status, "case %zu: %u", i, link.header.status);
    }
    for (uint16_t id = 1; id <= 3; id++) {
        struct small_link link = {0};
        small_send_get(id, &link, "bell/door", id == leader ? 0 : WIRE_FLAG_STABLE);
        cr_assert_eq(link.header.status, SLUICE_TRIGGER_POOL);
    }
}

Test(trigger, only_who_surely_leads_dispatches_and_the_next_ones_times_are_later)
{
    uint16_t leader = small_wait_leader(), follower = leader == 1 ? 2 : 1;
    struct small_link link = {0};
    uint64_t time = ring(leader, "bell/door");
    small_send_write(follower, &link, "bell/door", "ding", 4, 0);
    cr_assert_eq(link.header.status, SLUICE_NOT_LEADER);
    cr_assert_eq(link.header.node, leader);
    small_cut_off(leader);
    small_run(400 * SMALL_MS);
    memset(&link, 0, sizeof(link));
    small_send_write(leader, &link, "bell/door", "ding", 4, 0);
    cr_assert_eq(link.replies, 1);
    cr_assert_neq(link.header.status, SLUICE_OK, "it may have been replaced");
    small_stop(leader);
    cr_assert_gt(ring(small_wait_leader(), "bell/door"), time);
}
