/* Removing a group, installing a snapshot and reading by event time do a bounded amount of work in one round. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

#define ROUNDS_PER_MS 8u /* of small_run */
#define STEPS         10u

static void open_nodes(uint16_t count, bool memory_only, struct store *store)
{
    small_open(count);
    small.memory_only = memory_only;
    small.stores[1] = store;
    small.options.behind_max = 100;
    small.options.scan_keys_max = STEPS;
    for (uint16_t id = 1; id <= count; id++)
        small_start(id);
    small_wait_leader();
}

static void put_keys(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "key%u", i);
        small_put(key, "value", 5);
    }
}

static uint64_t references(struct buf *const *bodies, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++)
        sum += bodies[i] == NULL ? 0 : bodies[i]->refs - 1;
    return sum;
}

Test(rounds, a_removed_group_is_freed_over_many_rounds, .fini = small_close)
{
    enum { KEYS = 2 * HOST__TRASH_STEPS };
    static struct buf *bodies[KEYS];
    open_nodes(1, true, NULL);
    put_keys(KEYS);
    struct host *host = small.nodes[1].host;
    for (size_t i = 0; i < KEYS; i++) {
        struct entry entry;
        cr_assert_eq(versions_entry(small_replica(1)->versions, small_replica(1)->paxos.stable - i, &entry), SLUICE_OK);
        bodies[i] = entry.body;
    }
    uint64_t held = references(bodies, KEYS);
    cr_assert_gt(held, 3 * HOST__TRASH_STEPS);
    host_group_leave(host, 1);
    cr_assert_eq(references(bodies, KEYS), held);
    for (unsigned round = 0; held > 0; round++) {
        cr_assert_lt(round, 20);
        cr_assert_eq(host_next_ns(host), 0, "the reactor would sleep");
        host_flush(host);
        cr_assert_leq(held - references(bodies, KEYS), HOST__TRASH_STEPS);
        held = references(bodies, KEYS);
    }
    for (size_t i = 0; i < KEYS; i++)
        buf_unref(bodies[i]);
}

static struct store *memory_store(void)
{
    struct store *store = NULL;
    char error[200];
    const struct store_options options = {.path = "/rounds", .memory = true};
    cr_assert_eq(store_open(&options, &store, error, sizeof(error)), SLUICE_OK, "%s", error);
    return store;
}

static struct store *group_left_in_a_store(void)
{
    struct store *store = memory_store();
    open_nodes(1, false, store);
    put_keys(10);
    host_group_leave(small.nodes[1].host, 1);
    return store;
}

/* What an opening of the group finds, which waits for the index thread. */
static uint64_t stored_revision(struct store *store)
{
    struct versions *versions = NULL;
    const struct versions_options options = {.group = 1, .epoch = 1, .store = store};
    cr_assert_eq(versions_create(&options, &versions), SLUICE_OK);
    uint64_t applied = versions_applied(versions, NULL);
    versions_destroy(versions);
    return applied;
}

Test(rounds, a_stored_group_is_erased_in_a_later_round_once_the_log_says_so)
{
    struct store *store = group_left_in_a_store();
    struct host *host = small.nodes[1].host;
    cr_assert_eq(host_erase_left_later(host, 1), SLUICE_OK);
    cr_assert_eq(host_erase_left_later(host, 2), SLUICE_BUSY);
    cr_assert_gt(stored_revision(store), 10, "the log's record is not durable yet");
    small_run(SMALL_MS);
    cr_assert_eq(stored_revision(store), 0);
    small_close();
    store_close(store);
}

Test(rounds, a_group_that_returns_before_it_is_erased_keeps_its_new_data)
{
    struct store *store = group_left_in_a_store();
    struct host *host = small.nodes[1].host;
    const struct host_group group = {.group = 1, .epoch = 2, .replica_count = 1, .replicas = {1}};
    cr_assert_eq(host_erase_left_later(host, 1), SLUICE_OK);
    cr_assert_eq(host_group_add(host, &group), SLUICE_OK);
    cr_assert_eq(versions_applied(small_replica(1)->versions, NULL), 0);
    cr_assert_eq(host->erasing.ticket, 0, "the erasure is still due");
    small_close();
    store_close(store);
}

Test(rounds, a_volatile_replica_prepares_for_a_snapshot_over_many_rounds, .fini = small_close)
{
    open_nodes(3, true, NULL);
    put_keys(1000);
    uint16_t behind = (uint16_t)(small_leader() % 3 + 1);
    small_cut_off(behind);
    put_keys(500);
    memset(small.cut, 0, sizeof(small.cut));
    const struct versions *versions = small_replica(behind)->versions;
    uint64_t copied = 0, copying_ms = 0;
    for (unsigned ms = 0; small.nodes[behind].installed == 0; ms++) {
        cr_assert_lt(ms, 10000, "no snapshot was installed");
        small_run(SMALL_MS);
        if (!versions->copying)
            continue;
        cr_assert_leq(versions->next->last - copied, (ROUNDS_PER_MS + 1) * STEPS);
        copied = versions->next->last;
        copying_ms++;
    }
    cr_assert_geq(copying_ms, 1000 / (ROUNDS_PER_MS * STEPS) - 1);
    for (unsigned i = 0; i < 1000; i++) {
        char key[16];
        struct version version;
        const struct slice name = {key, (size_t)snprintf(key, sizeof(key), "key%u", i)};
        cr_assert_eq(versions_latest(small_replica(behind)->versions, name, false, &version), SLUICE_OK);
        cr_assert_eq(version.version, i < 500 ? 2 : 1);
        version_release(&version);
    }
}

Test(rounds, a_snapshot_pauses_while_the_store_is_behind)
{
    struct store *store = memory_store();
    small_open(3);
    small.stores[3] = store;
    small.options.behind_max = 100;
    small.options.snapshot_chunk = 1000;
    small_start(1);
    small_start(2);
    put_keys(1000);
    store->behind_entries += STORE_BEHIND_ENTRIES_MAX / 2;
    small_start(3);
    const struct replica *receiver = small_replica(3);
    for (unsigned ms = 0; receiver->install.position == 0; ms++) {
        cr_assert_lt(ms, 10000, "no snapshot began");
        small_run(SMALL_MS);
    }
    small_run(400 * SMALL_MS);
    cr_assert(receiver->install.begun);
    cr_assert_lt(receiver->install.position, 50, "more than one window of chunks came");
    store->behind_entries -= STORE_BEHIND_ENTRIES_MAX / 2;
    small_run(20 * SMALL_MS);
    cr_assert_gt(receiver->install.position, 50, "the sender was not told to go on");
    small_close();
    store_close(store);
}

#define NEWER 300u

static struct small_link link;

/* Key "a" has nothing at the time of `ask`, and "b" its first version; then each gets NEWER more. Returns the commit
 * timestamp before those. */
static uint64_t write_long_keys(void)
{
    open_nodes(1, true, NULL);
    small.object_time = 9000;
    small_put("a", "x", 1);
    small.object_time = 1;
    small_put("b", "x", 1);
    uint64_t known = host_time(small.nodes[1].host);
    for (small.object_time = 2; small.object_time < 2 + NEWER; small.object_time++) {
        small_put("a", "y", 1);
        small_put("b", "y", 1);
    }
    return known;
}

/* Returns how many rounds the answer took. */
static unsigned ask(enum wire_type type, const char *key, uint64_t known)
{
    struct {
        struct wire_header header;
        struct wire_query query;
        char key[8];
    } request = {.header = {.magic = WIRE_MAGIC,
                            .version = WIRE_VERSION,
                            .type = (uint8_t)type,
                            .body_size = (uint32_t)(sizeof(struct wire_query) + strlen(key)),
                            .request_id = 1,
                            .shard = 1},
                 .query = {.version = 1,
                           .flags = WIRE_QUERY_AT | WIRE_QUERY_OBJECT_CLOCK,
                           .key_size = (uint16_t)strlen(key),
                           .at = 5000,
                           .to = known,
                           .length = UINT64_MAX}};
    unsigned rounds = 1;
    (void)snprintf(request.key, sizeof(request.key), "%s", key);
    link = (struct small_link){0};
    host_client_message(small.nodes[1].host, &link, &request, sizeof(request.header) + request.header.body_size);
    for (; link.replies == 0; rounds++) {
        cr_assert_lt(rounds, 10 * NEWER, "the read does not advance");
        host_flush(small.nodes[1].host);
    }
    const struct wire_record *record = (const struct wire_record *)(const void *)link.body;
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert(record->version == 1 && record->key_size == 1 && *(const char *)(record + 1) == 'b');
    cr_assert_eq(small.nodes[1].host->load_bytes, 0);
    return rounds;
}

Test(rounds, a_get_by_event_time_skips_newer_versions_over_many_rounds, .fini = small_close)
{
    cr_assert_geq(ask(WIRE_GET, "b", write_long_keys()), NEWER / (STEPS + 1));
}

Test(rounds, a_listing_by_event_time_skips_newer_versions_over_many_rounds, .fini = small_close)
{
    cr_assert_geq(ask(WIRE_LIST, "", write_long_keys()), 2 * NEWER / (STEPS + 2));
    cr_assert_not(link.header.flags & WIRE_FLAG_MORE);
}
