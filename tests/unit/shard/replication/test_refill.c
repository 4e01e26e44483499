/* Retention at an empty replica while it is refilled. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/versions/cold/store__.h"
#include "tests/unit/shard/small.h"

#define KEYS     50
#define VERSIONS 12
#define EARLY    400u /* these revisions are sent first, and expire afterwards */

static uint16_t receiver;
static uint64_t let_through, early_at_the_end = UINT64_MAX;

static uint64_t early_entries(void)
{
    struct store *store = small.stores[receiver];
    uint64_t count = 0;
    cr_assert_eq(store__drain(store->groups), SLUICE_OK);
    for (uint64_t revision = 1; revision <= EARLY; revision++) {
        uint32_t left = 0;
        cr_assert_eq(cold_entry_versions(&store->cold, 1, revision, &left), SLUICE_OK);
        count += left;
    }
    return count;
}

static bool look(struct small_frame *frame)
{
    struct peer_header header;
    struct peer_snapshot snapshot;
    memcpy(&header, frame->data, sizeof(header));
    if (header.kind != PEER_SNAPSHOT)
        return true;
    memcpy(&snapshot, frame->data + sizeof(header), sizeof(snapshot));
    if (snapshot.type == PEER_SNAPSHOT_FACTS)
        early_at_the_end = early_entries();
    return snapshot.type == PEER_SNAPSHOT_BEGIN || snapshot.upto <= let_through;
}

static bool has_early_ones(void)
{
    return small_replica(receiver)->install.position > EARLY + KEYS;
}

static bool is_installed(void)
{
    return small.nodes[receiver].installed > 0;
}

Test(refill, an_empty_receiver_drops_what_expires_during_the_transfer)
{
    struct store *store = NULL;
    char key[16], error[200];
    cr_assert_eq(store_open(&(struct store_options){.path = "/refill", .memory = true}, &store, error, sizeof(error)),
                 SLUICE_OK, "%s", error);
    small_open(3);
    small.options.behind_max = 100;
    small.options.snapshot_chunk = 2000;
    small.options.retain_kept_ns = 100 * SMALL_MS;
    small.filter = look;
    small_start(1);
    small_start(2);
    for (int i = 0; i < KEYS * VERSIONS; i++) {
        (void)snprintf(key, sizeof(key), "key%d", i % KEYS);
        small_put(key, &i, sizeof(i));
    }
    receiver = 3;
    let_through = EARLY + 2 * KEYS;
    small.stores[receiver] = store;
    small_start(receiver);
    cr_assert(small_until(has_early_ones, 5000 * SMALL_MS));
    cr_assert_gt(early_entries(), EARLY - KEYS);
    host_group_retain(small.nodes[small_leader()].host, 1, &(struct host_retention){.count = 1, .map_epoch = 1});
    small_run(300 * SMALL_MS);
    let_through = UINT64_MAX;
    cr_assert(small_until(is_installed, 5000 * SMALL_MS));
    cr_assert_eq(early_at_the_end, 0);
    for (int i = 0; i < KEYS; i++) {
        struct version latest;
        const struct slice name = {key, (size_t)snprintf(key, sizeof(key), "key%d", i)};
        cr_assert_eq(versions_latest(small_replica(receiver)->versions, name, true, &latest), SLUICE_OK);
        cr_assert_eq(latest.version, VERSIONS);
        version_release(&latest);
    }
    small_close();
    store_close(store);
}
