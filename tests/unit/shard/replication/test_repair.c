/* A damaged entry is fetched from another replica, written back, and served. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/shard/common/common__.h"
#include "core/shard/image/image__.h"
#include "core/shard/replication/repair.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/cold/store__.h"
#include "protocol/release.h"
#include "tests/unit/shard/stalls.h"

#define VALUE_BYTES 2000
#define LONG_BYTES  (3u << 20)

static char path[64];

static struct store *open_store(void)
{
    const struct store_options options = {.path = path};
    struct store *store = NULL;
    char error[256] = "";
    cr_assert_eq(store_open(&options, &store, error, sizeof(error)), SLUICE_OK, "%s", error);
    return store;
}

static void value_of(int number, uint8_t value[VALUE_BYTES])
{
    struct random random;
    random_seed(&random, (uint64_t)number);
    for (int i = 0; i < VALUE_BYTES; i++)
        value[i] = (uint8_t)random_next(&random); /* nothing that compresses */
}

/* Flips a bit of each place where a file of the store holds these bytes. */
static int damage(const uint8_t *what, size_t size)
{
    int found = 0;
    DIR *directory = opendir(path);
    struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        char name[400];
        struct stat stat;
        snprintf(name, sizeof(name), "%s/%s", path, entry->d_name);
        int fd = open(name, O_RDWR);
        if (fd < 0 || fstat(fd, &stat) != 0 || !S_ISREG(stat.st_mode) || stat.st_size == 0) {
            close(fd);
            continue;
        }
        uint8_t *bytes = malloc((size_t)stat.st_size);
        cr_assert_eq(pread(fd, bytes, (size_t)stat.st_size, 0), stat.st_size);
        for (uint8_t *at = bytes; (at = memmem(at, (size_t)(bytes + stat.st_size - at), what, size)) != NULL; at++) {
            uint8_t flipped = at[5] ^ 1;
            cr_assert_eq(pwrite(fd, &flipped, 1, at + 5 - bytes), 1);
            found++;
        }
        free(bytes);
        close(fd);
    }
    closedir(directory);
    return found;
}

#define CHAIN_FIRST 20 /* numbers of what is appended to "chain" */
#define CHAIN_COUNT 6

/* A large value, and patches of it: each but the last one is something that a later version builds on. */
static void put_chain(void)
{
    static uint8_t large[30000];
    static struct small_link link;
    uint8_t value[VALUE_BYTES];
    small_put("chain", large, sizeof(large));
    for (int i = 0; i < CHAIN_COUNT; i++) {
        memset(&link, 0, sizeof(link));
        value_of(CHAIN_FIRST + i, value);
        small_send_patch(small_wait_leader(), &link, "chain", WIRE_CODEC_APPEND, value, sizeof(value), 0);
        small_run(50 * SMALL_MS);
        cr_assert(link.replies == 1 && link.header.status == SLUICE_OK, "status %u", link.header.status);
    }
}

/* Of ten values, or of what was appended to one, that of this number is damaged at node 2, which does not lead. */
static void start_with(int damaged)
{
    snprintf(path, sizeof(path), "/tmp/sluice-repair-%d", (int)getpid());
    char command[100];
    snprintf(command, sizeof(command), "rm -rf %s", path);
    cr_assert_eq(system(command), 0);
    small_open(3);
    small.stores[2] = open_store();
    small.options.cache_bytes = 1;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    /* Another one leads, so that node 2 answers for itself alone. */
    if (small_wait_leader() == 2)
        host_group_transfer(small.nodes[2].host, 1, 1);
    small_run(100 * SMALL_MS);
    cr_assert_neq(small_wait_leader(), 2);
    uint8_t value[VALUE_BYTES];
    put_chain();
    for (int i = 0; i < 10; i++) {
        char key[16];
        snprintf(key, sizeof(key), "key%d", i);
        value_of(i, value);
        small_put(key, value, sizeof(value));
    }
    small_run(300 * SMALL_MS);
    small_stop(2);
    store_close(small.stores[2]);
    value_of(damaged, value);
    cr_assert_gt(damage(value, sizeof(value)), 0, "the value is not where it was looked for");
    small.stores[2] = open_store();
    small_start(2);
    small_run(300 * SMALL_MS);
}

static void start(void)
{
    start_with(7);
}

static void stop(void)
{
    char command[100];
    struct store *store = small.stores[2];
    small_close();
    store_close(store);
    snprintf(command, sizeof(command), "rm -rf %s", path);
    (void)!system(command);
}

TestSuite(repair, .init = start, .fini = stop, .timeout = 60);

static bool is_value(const struct small_link *link, int number)
{
    uint8_t value[VALUE_BYTES];
    struct wire_record_view view;
    size_t offset = 0;
    value_of(number, value);
    return link->header.status == SLUICE_OK && wire_record_next(link->body, link->size, &offset, &view) == 1 &&
           view.record->carried_size == VALUE_BYTES && memcmp(view.value, value, VALUE_BYTES) == 0;
}

static uint64_t repairs(void)
{
    struct host_figures figures;
    host_figures(small.nodes[2].host, &figures);
    return figures.repairs;
}

Test(repair, a_read_of_a_damaged_value_waits_until_a_peer_has_given_it)
{
    struct small_link link = {0};
    small_send_get(2, &link, "key7", WIRE_FLAG_STABLE);
    cr_assert_eq(link.replies, 0, "status %u", link.header.status);
    small_run(50 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    cr_assert(is_value(&link, 7), "status %u", link.header.status);
    cr_assert_eq(repairs(), 1);
    /* Written back: the next one finds it whole, after a restart too. */
    memset(&link, 0, sizeof(link));
    small_send_get(2, &link, "key7", WIRE_FLAG_STABLE);
    cr_assert(link.replies == 1 && is_value(&link, 7));
    small_stop(2);
    store_close(small.stores[2]);
    small.stores[2] = open_store();
    small_start(2);
    small_run(300 * SMALL_MS);
    memset(&link, 0, sizeof(link));
    small_send_get(2, &link, "key7", WIRE_FLAG_STABLE);
    cr_assert(link.replies == 1 && is_value(&link, 7));
    cr_assert_eq(repairs(), 0);
}

Test(repair, it_is_reported_as_stalled_until_a_peer_returns)
{
    struct small_link link = {0};
    small_cut_off(2);
    small_send_get(2, &link, "key7", WIRE_FLAG_STABLE);
    cr_assert(small_stalls(2, ACTIVITY_REPAIR, "another replica's copy of the corrupt revision"));
    memset(small.cut, 0, sizeof(small.cut));
    small_run(2000 * SMALL_MS);
    cr_assert_not(small_stalls(2, ACTIVITY_REPAIR, ""));
    cr_assert_eq(repairs(), 1);
}

static bool node_2_leads(void)
{
    return small_leader() == 2;
}

Test(repair, an_image_does_not_count_an_expired_value_as_lost)
{
    small_replica(2)->image_holds++; /* it deletes nothing, as during a seal */
    for (uint16_t id = 1; id <= 3; id++) {
        small.nodes[id].host->options.retain_kept_ns = 100 * SMALL_MS;
        small.nodes[id].host->options.retain_tail_bytes = 1;
        host_group_retain(small.nodes[id].host, 1, &(struct host_retention){.count = 1, .map_epoch = 2});
    }
    small_put("key7", "new", 3);
    small_run(2000 * SMALL_MS);
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
    cr_assert(small_until(node_2_leads, 5000 * SMALL_MS));

    const struct image_request request = {.stage = IMAGE_SEAL, .epoch = 1};
    struct image__source *source = image__source_create(small_replica(2), &request, 1);
    for (struct image__message message = {0}; !message.response.done; small_run(SMALL_MS)) {
        const enum sluice_status status = image__source_next(source, &message);
        cr_assert(status == SLUICE_OK || status == SLUICE_AGAIN, "%s", sluice_status_text(status));
        cr_assert_eq(message.response.lost_entries, 0);
        buf_unref(message.bytes);
        bytes_free(&message.notes);
    }
    image__source_destroy(source);
    cr_assert(small.nodes[2].host->figures.repairs_failed > 0 && repairs() == 0, "no other replica had the entry");
}

static bool without_repairs_from_node_1(struct small_frame *frame)
{
    return frame->from != 1 || ((const struct peer_header *)(void *)frame->data)->kind != PEER_REPAIR;
}

Test(repair, a_shrinking_shard_keeps_a_silent_voter_that_may_have_the_only_good_copy)
{
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
    small_run(300 * SMALL_MS);
    small.filter = without_repairs_from_node_1;
    small_cut_off(3);
    host_group_shrinking(small.nodes[2].host, 1, true);
    host_group_want(small.nodes[2].host, 1, &(struct host_wanted){.node = 2}, 1, 5, 5);
    small_run(1000 * SMALL_MS);
    cr_assert(small_stalls(2, ACTIVITY_SHRINK, "node 3, which may have the only good copy"));
    cr_assert_eq(host_group_members(small.nodes[2].host, 1), 0xe);
    memset(small.cut, 0, sizeof(small.cut));
    small_run(3000 * SMALL_MS);
    cr_assert_eq(repairs(), 1);
    cr_assert_eq(host_group_members(small.nodes[2].host, 1), 0x4);
}

static bool with_denials_from_node_1(struct small_frame *frame)
{
    if (!without_repairs_from_node_1(frame))
        frame->size = sizeof(struct peer_header) + sizeof(struct peer_repair);
    return true;
}

static bool has_declared_a_loss(void)
{
    return small.nodes[2].host->figures.repairs_failed > 0;
}

Test(repair, a_shrinking_shard_repairs_a_lost_entry_from_a_voter_that_returns)
{
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
    small_run(300 * SMALL_MS);
    small.filter = with_denials_from_node_1;
    small_cut_off(3);
    host_group_shrinking(small.nodes[2].host, 1, true);
    host_group_want(small.nodes[2].host, 1, &(struct host_wanted){.node = 2}, 1, 5, 5);
    cr_assert(small_until(has_declared_a_loss, 100000 * SMALL_MS));
    memset(small.cut, 0, sizeof(small.cut));
    small_run(15000 * SMALL_MS);
    cr_assert_eq(host_group_members(small.nodes[2].host, 1), 0x4);
    cr_assert_eq(repairs(), 1);
}

Test(repair, where_nobody_can_help_the_read_says_so_and_nothing_wrong_is_served)
{
    struct small_link link = {0};
    small_stop(1);
    small_stop(3);
    small_send_get(2, &link, "key7", WIRE_FLAG_STABLE);
    small_run(6000 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    cr_assert(link.header.status == SLUICE_CORRUPT || link.header.status == SLUICE_DEADLINE, "status %u",
              link.header.status);
    memset(&link, 0, sizeof(link));
    small_send_get(2, &link, "key6", WIRE_FLAG_STABLE);
    cr_assert(link.replies == 1 && is_value(&link, 6), "the others are served");
}

Test(repair, a_leader_repairs_its_entries_before_a_full_follower_may_erase_the_good_copies)
{
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
    small_run(100 * SMALL_MS);
    cr_assert_eq(small_wait_leader(), 2);
    disk_report(small.nodes[3].host, DISK_NO_REPLICATION, 0);
    small_run(5 * SMALL_MS);
    snapshot__begin(small_replica(2), 3);
    cr_assert(disk__outdated_before(small_replica(2), 3) == 0 && repairs() == 0);
    small_run(100 * SMALL_MS);
    cr_assert_eq(repairs(), 1);
    cr_assert_neq(disk__outdated_before(small_replica(2), 3), 0);
}

Test(repair, a_value_is_not_lost_while_a_replica_may_be_restarting)
{
    struct version version;
    cr_assert_eq(versions_latest(small_replica(2)->versions, (struct slice){"key7", 4}, false, &version), SLUICE_OK);
    const uint64_t revision = version.revision;
    version_release(&version);
    small_stop(1);
    host_group_remove(small.nodes[3].host, 1, true);
    small_stop(3);
    small_start(3);
    unsigned seconds = 0;
    for (; seconds < 100 && !repair__lost(small_replica(2), revision); seconds++)
        small_run(1000 * SMALL_MS);
    cr_assert(seconds >= 59 && seconds < 70, "lost after %u s", seconds);
}

Test(repair, a_value_that_builds_on_a_damaged_delta_is_read_once_a_peer_has_given_that)
{
    struct small_link link = {0};
    struct version version;
    uint8_t value[VALUE_BYTES];
    stop();
    start_with(CHAIN_FIRST + 2);
    small_send_get(2, &link, "chain", WIRE_FLAG_STABLE);
    cr_assert_eq(link.replies, 0, "status %u", link.header.status);
    small_run(50 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK, "status %u", link.header.status);
    cr_assert_eq(repairs(), 1);
    cr_assert_eq(versions_latest(small_replica(2)->versions, (struct slice){"chain", 5}, true, &version), SLUICE_OK);
    cr_assert_eq(version.value_size, 30000 + CHAIN_COUNT * VALUE_BYTES);
    for (int i = 0; i < CHAIN_COUNT; i++) {
        value_of(CHAIN_FIRST + i, value);
        cr_assert_eq(memcmp((const uint8_t *)version.value + 30000 + i * VALUE_BYTES, value, VALUE_BYTES), 0);
    }
    version_release(&version);
}

static const struct pattern *chain(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? small_key_pattern("chain") : NULL;
}

static bool take_offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    uint64_t *seen = arg;
    (void)origin;
    cr_assert_eq(version->version, *seen + 1, "in order, and none left out");
    cr_assert_eq(version->value_size, 30000 + *seen * VALUE_BYTES);
    ++*seen;
    return true;
}

Test(repair, a_watch_waits_for_a_damaged_delta_and_leaves_no_version_out)
{
    uint64_t seen = 0;
    struct host_feed *feed = NULL;
    stop();
    start_with(CHAIN_FIRST + 2);
    const struct host_feed_options options = {
        .group = 1, .epoch = small_replica(2)->epoch, .pattern = chain, .offer = take_offer, .arg = &seen};
    cr_assert_eq(host_feed_start(small.nodes[2].host, &options, &feed), SLUICE_OK);
    small_run(100 * SMALL_MS);
    cr_assert_eq(seen, CHAIN_COUNT + 1);
    cr_assert_eq(repairs(), 1);
    host_feed_stop(feed);
    small_run(5 * SMALL_MS);
}

/* The leader needs the value to settle a patch: it waits for it, and so does nobody else. */
Test(repair, a_patch_of_a_damaged_value_waits_until_a_peer_has_given_it)
{
    struct small_link link = {0}, other = {0};
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
    small_run(200 * SMALL_MS);
    cr_assert_eq(small_wait_leader(), 2);
    small_send_patch(2, &link, "key7", WIRE_CODEC_MERGE, "1", 1, 0);
    small_send_patch(2, &other, "key6", WIRE_CODEC_APPEND, "1", 1, 0);
    small_run(100 * SMALL_MS);
    cr_assert(other.replies == 1 && other.header.status == SLUICE_OK, "status %u", other.header.status);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_UNPROCESSABLE, "status %u: it is no JSON",
              link.header.status);
    cr_assert_eq(repairs(), 1);
}

static bool votes_again(void)
{
    const struct host_wanted nodes[] = {{.node = 1}, {.node = 2}, {.node = 3}};
    for (uint16_t id = 1; id <= 3; id++)
        host_group_want(small.nodes[id].host, 1, nodes, 3, 0, 0);
    return !small_replica(2)->paxos.options.amnesiac;
}

/* What it says of the ballot at its newest entry goes into every election that it votes in. */
Test(repair, a_replica_that_cannot_tell_of_its_newest_entry_has_no_vote_until_it_was_taken_in_anew)
{
    stop();
    start_with(9);
    uint64_t opened = small_replica(small_leader())->paxos.stable_opened;
    cr_assert_gt(opened, 0);
    cr_assert_not(small_replica(2)->paxos.options.amnesiac, "its log tells");
    cr_assert_eq(small_replica(2)->paxos.stable_opened, opened);
    small_stop(2);
    struct small_node *node = &small.nodes[2];
    size_t kept = 0;
    for (size_t i = 0; i < node->record_count; i++) {
        if (node->records[i].type == WAL_ENTRY)
            buf_unref(node->records[i].entry.body);
        else
            node->records[kept++] = node->records[i];
    }
    node->record_count = kept;
    small_start(2);
    cr_assert_not(small_replica(2)->paxos.options.amnesiac, "the entry's header is intact");
    cr_assert_eq(small_replica(2)->paxos.stable_opened, opened);
    struct entry newest;
    struct entry_header header;
    cr_assert_eq(
        versions_entry(small_replica(1)->versions, versions_applied(small_replica(2)->versions, NULL), &newest),
        SLUICE_OK);
    entry_header_write(&newest, &header);
    buf_unref(newest.body);
    small_stop(2);
    store_close(small.stores[2]);
    cr_assert_gt(damage((const uint8_t *)&header, sizeof(header)), 0);
    small.stores[2] = open_store();
    small_start(2);
    cr_assert(small_replica(2)->paxos.options.amnesiac);
    cr_assert(small_until(votes_again, 10000 * SMALL_MS));
}

/* Another value under the same revision. */
static bool forge(struct small_frame *frame)
{
    struct peer_header header;
    memcpy(&header, frame->data, sizeof(header));
    if (header.kind == PEER_REPAIR)
        frame->data[frame->size - 100] ^= 1;
    return true;
}

Test(repair, what_a_peer_gives_is_checked_before_it_is_taken)
{
    struct small_link link = {0};
    small.filter = forge;
    small_send_get(2, &link, "key7", WIRE_FLAG_STABLE);
    small_run(1000 * SMALL_MS);
    cr_assert_eq(repairs(), 0);
    cr_assert_eq(link.replies, 0);
    small.filter = NULL;
    small_run(1000 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    cr_assert(is_value(&link, 7));
}

static uint8_t *noise(size_t size)
{
    struct random random;
    random_seed(&random, 1);
    uint8_t *value = malloc(size);
    for (size_t i = 0; i < size; i++)
        value[i] = (uint8_t)random_next(&random);
    return value;
}

/* Node 2 has everything on its disk alone then. In between a bit of `value` is flipped; NULL: of none. */
static void start_anew(const uint8_t *value)
{
    small_run(300 * SMALL_MS);
    small_stop(2);
    store_close(small.stores[2]);
    if (value != NULL)
        cr_assert_gt(damage(value, 64), 0, "the value is not where it was looked for");
    small.stores[2] = open_store();
    small_start(2);
    small_run(300 * SMALL_MS);
}

/* Puts a value of some MiB, and starts node 2 anew, with a bit of it flipped where `damaged` says; 0: nowhere. */
static uint8_t *start_with_long_value(size_t damaged)
{
    uint8_t *value = noise(LONG_BYTES);
    small_put("film", value, LONG_BYTES);
    start_anew(damaged > 0 ? value + damaged : NULL);
    return value;
}

static void get_part(struct small_link *link, uint64_t offset, uint64_t size)
{
    memset(link, 0, sizeof(*link));
    small.part_offset = offset;
    small.part_size = size;
    small_send_get(2, link, "film", WIRE_FLAG_STABLE);
    small.part_offset = small.part_size = 0;
}

static bool is_part(const struct small_link *link, const uint8_t *wanted, uint32_t size)
{
    struct wire_record_view view;
    size_t offset = 0;
    return link->header.status == SLUICE_OK && wire_record_next(link->body, link->size, &offset, &view) == 1 &&
           view.record->value_size == LONG_BYTES && view.record->carried_size == size &&
           memcmp(view.value, wanted, size) == 0;
}

/* The store's thread reads while the test's clock stands. */
static void wait_for_thread(const struct small_link *link)
{
    for (int i = 0; i < 4000 && link->replies == 0; i++) {
        usleep(2000);
        small_run(SMALL_MS);
    }
    cr_assert_eq(link->replies, 1);
}

static atomic_bool fetches_paused;

void __real_rocksdb_release_snapshot(void *db, const void *snapshot);
void __wrap_rocksdb_release_snapshot(void *db, const void *snapshot);

/* The fetch thread calls this just before it publishes a result. */
void __wrap_rocksdb_release_snapshot(void *db, const void *snapshot)
{
    char thread[16] = "";
    pthread_getname_np(pthread_self(), thread, sizeof(thread));
    for (int i = 0; i < 10000 && atomic_load(&fetches_paused) && strcmp(thread, "fetch") == 0; i++)
        usleep(1000);
    __real_rocksdb_release_snapshot(db, snapshot);
}

Test(repair, while_a_long_value_is_read_from_the_disk_others_are_answered)
{
    static struct small_link link, other, gone;
    uint8_t *value = start_with_long_value(0);
    atomic_store(&fetches_paused, true);
    small_send_get(2, &link, "film", WIRE_FLAG_STABLE);
    small_send_get(2, &gone, "film", WIRE_FLAG_STABLE);
    cr_assert_eq(link.replies, 0, "status %u", link.header.status);
    small_send_get(2, &other, "key6", WIRE_FLAG_STABLE);
    cr_assert(other.replies == 1 && is_value(&other, 6));
    get_part(&other, 1000000, 500);
    cr_assert(other.replies == 1 && is_part(&other, value + 1000000, 500), "a part is read at once");
    host_client_down(small.nodes[2].host, &gone);
    atomic_store(&fetches_paused, false);
    wait_for_thread(&link);
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert_gt(link.header.body_size, LONG_BYTES);
    cr_assert_eq(memcmp(link.body + link.header.body_size - LONG_BYTES, value, 2000), 0);
    cr_assert_eq(gone.replies, 0);
    get_part(&other, LONG_BYTES - 500, 1000);
    cr_assert(other.replies == 1 && is_part(&other, value + LONG_BYTES - 500, 500), "memory has it now");
    get_part(&other, LONG_BYTES, 10);
    cr_assert_eq(other.header.status, SLUICE_RANGE);
    free(value);
}

Test(repair, a_damaged_part_of_a_long_value_is_fetched_from_a_peer_and_the_rest_is_served)
{
    static struct small_link link;
    uint8_t *value = start_with_long_value(2000000);
    get_part(&link, 100, 1000);
    cr_assert(link.replies == 1 && is_part(&link, value + 100, 1000));
    get_part(&link, 2000000, 1000);
    cr_assert_eq(link.replies, 0);
    wait_for_thread(&link);
    cr_assert(is_part(&link, value + 2000000, 1000), "status %u", link.header.status);
    cr_assert_eq(repairs(), 1);
    get_part(&link, 2000000, 1000);
    cr_assert(link.replies == 1 && is_part(&link, value + 2000000, 1000));
    free(value);
}

/* ---- Readers that come to a long value on the disk ---- */

struct film_reader {
    const uint8_t *wanted;
    uint32_t good, bad;
};

static const struct pattern *film(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? small_key_pattern("film") : NULL;
}

static bool take_film(void *arg, const struct version *version, const struct run_origin *origin)
{
    struct film_reader *reader = arg;
    (void)origin;
    bool good = version->value_size == LONG_BYTES && memcmp(version->value, reader->wanted, LONG_BYTES) == 0;
    *(good ? &reader->good : &reader->bad) += 1;
    return true;
}

Test(repair, a_feed_gets_a_long_value_that_lies_on_the_disk_alone)
{
    uint8_t *value = start_with_long_value(0);
    struct film_reader reader = {.wanted = value};
    struct host_feed *feed;
    const struct host_feed_options options = {
        .group = 1, .epoch = 1, .from = 1, .unawaited = true, .pattern = film, .offer = take_film, .arg = &reader};
    cr_assert_eq(host_feed_start(small.nodes[2].host, &options, &feed), SLUICE_OK);
    for (int i = 0; i < 4000 && reader.good == 0; i++) {
        small_run(SMALL_MS);
        usleep(2000);
    }
    cr_assert(reader.good == 1 && reader.bad == 0);
    small_run(100 * SMALL_MS);
    cr_assert_eq(reader.good, 1, "once");
    host_feed_stop(feed);
    free(value);
}

Test(repair, a_value_that_builds_on_several_long_ones_is_read_from_the_disk)
{
    static struct small_link link;
    const uint32_t step = LONG_BYTES / 2;
    uint8_t *value = noise(LONG_BYTES + 2 * step);
    small_put("film", value, LONG_BYTES);
    for (uint32_t i = 0; i < 2; i++) {
        memset(&link, 0, sizeof(link));
        small_send_patch(small_wait_leader(), &link, "film", WIRE_CODEC_APPEND, value + LONG_BYTES + i * step, step, 0);
        small_run(50 * SMALL_MS);
        cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    }
    start_anew(NULL);
    memset(&link, 0, sizeof(link));
    small_send_get(2, &link, "film", WIRE_FLAG_STABLE);
    wait_for_thread(&link);
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert_gt(link.header.body_size, LONG_BYTES + 2 * step);
    free(value);
}

static void lead(void)
{
    for (int i = 0; i < 100 && small_wait_leader() != 2; i++) {
        host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
        small_run(100 * SMALL_MS);
    }
    cr_assert_eq(small_wait_leader(), 2);
}

Test(repair, a_batch_of_patches_waits_for_several_long_values_on_the_disk)
{
    static struct small_link link;
    uint8_t *value = noise(LONG_BYTES);
    for (int i = 0; i < 3; i++) {
        char key[16];
        snprintf(key, sizeof(key), "film%d", i);
        small_put(key, value, LONG_BYTES);
    }
    start_anew(NULL);
    lead();
    small_send_patches(2, &link, "film", 3, WIRE_CODEC_APPEND, "x", 1);
    wait_for_thread(&link);
    cr_assert_eq(link.header.status, SLUICE_OK);
    free(value);
}

/* An append needs the value only where the entry is to bring it whole. */
Test(repair, an_append_that_ends_a_chain_waits_for_the_long_value_that_it_begins_with)
{
    static struct small_link link;
    uint8_t *value = noise(LONG_BYTES);
    struct version version;
    small_put("film", value, LONG_BYTES);
    for (int i = 0; i < 64; i++) {
        memset(&link, 0, sizeof(link));
        small_send_patch(small_wait_leader(), &link, "film", WIRE_CODEC_APPEND, "x", 1, 0);
        small_run(5 * SMALL_MS);
        cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    }
    start_anew(NULL);
    lead();
    memset(&link, 0, sizeof(link));
    small_send_patch(2, &link, "film", WIRE_CODEC_APPEND, "x", 1, 0);
    wait_for_thread(&link);
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert_eq(versions_latest(small_replica(2)->versions, (struct slice){"film", 4}, false, &version), SLUICE_OK);
    cr_expect(version.version == 66 && (version.flags & VERSION_DELTA) == 0);
    version_release(&version);
    free(value);
}

static uint32_t given[3];

static bool count_given(struct small_frame *frame)
{
    struct peer_header header;
    struct peer_repair repair;
    memcpy(&header, frame->data, sizeof(header));
    if (header.kind != PEER_REPAIR)
        return true;
    memcpy(&repair, frame->data + sizeof(header), sizeof(repair));
    cr_assert_gt(frame->size, LONG_BYTES);
    given[repair.revision % 3]++;
    return false;
}

Test(repair, a_peer_gives_several_long_values_that_are_asked_for_at_a_time)
{
    uint8_t *value = noise(LONG_BYTES);
    uint64_t revision = 0;
    for (int i = 0; i < 3; i++) {
        char key[16];
        snprintf(key, sizeof(key), "film%d", i);
        small_put(key, value, LONG_BYTES);
        revision = versions_applied(small_replica(small_wait_leader())->versions, NULL);
    }
    start_anew(NULL);
    small.filter = count_given;
    memset(given, 0, sizeof(given));
    /* As often as a node asks that has lost them. */
    for (int round = 0; round < 10; round++) {
        for (uint32_t i = 0; i < 3; i++) {
            struct peer_header header = {.kind = PEER_REPAIR_ASK, .group = 1};
            const struct peer_repair body = {.epoch = 1, .revision = revision - i};
            struct slice parts[2] = {[1] = {&body, sizeof(body)}};
            if (given[(revision - i) % 3] == 0)
                peers__send(small.nodes[1].host, 2, &header, parts, 2);
        }
        for (int i = 0; i < 40; i++) {
            small_run(10 * SMALL_MS);
            usleep(1000);
        }
    }
    for (int i = 0; i < 3; i++)
        cr_expect_geq(given[i], 1, "revision %d", i);
    small.filter = NULL;
    free(value);
}

/* Node 2 alone has it on a disk, and leads. */
static uint8_t *lead_with_long_value(void)
{
    uint8_t *value = start_with_long_value(0);
    lead();
    return value;
}

Test(repair, a_patch_waits_for_a_long_value_on_the_disk)
{
    static struct small_link link;
    uint8_t *value = lead_with_long_value();
    small_send_patch(2, &link, "film", WIRE_CODEC_LAMBDA, "x", 1, 0);
    for (int i = 0; i < 4000 && small.nodes[2].coding == NULL; i++) {
        small_run(SMALL_MS);
        usleep(2000);
    }
    const struct host_coding *coding = small.nodes[2].coding;
    cr_assert_not_null(coding, "users' code is given the value");
    cr_assert(coding->value.size == LONG_BYTES && memcmp(coding->value.data, value, LONG_BYTES) == 0);
    free(value);
}

Test(repair, a_follower_that_lags_is_fed_a_long_value_that_lies_on_the_disk_alone)
{
    uint8_t *value = lead_with_long_value();
    /* Its disk is another one now. */
    small_stop(3);
    for (size_t i = 0; i < small.nodes[3].record_count; i++)
        buf_unref(small.nodes[3].records[i].entry.body);
    small.nodes[3].record_count = 0;
    small_start(3);
    struct version version;
    enum sluice_status status = SLUICE_NOT_FOUND;
    for (int i = 0; i < 4000 && status != SLUICE_OK; i++) {
        small_run(SMALL_MS);
        usleep(2000);
        status = versions_latest(small_replica(3)->versions, (struct slice){"film", 4}, true, &version);
    }
    cr_assert_eq(status, SLUICE_OK);
    cr_assert(version.value_size == LONG_BYTES && memcmp(version.value, value, LONG_BYTES) == 0);
    version_release(&version);
    free(value);
}

#define NAMES     60
#define NAME_SIZE 900 /* so that there are many blocks of the index, of which no start reads more than the ends */

static const char *name_of(int number)
{
    static char name[NAME_SIZE + 1];
    struct random random;
    random_seed(&random, (uint64_t)number + 1000);
    int size = snprintf(name, sizeof(name), "name%02d", number);
    for (char *at = name + size; at < name + NAME_SIZE; at++)
        *at = (char)('a' + random_next(&random) % 26);
    return name;
}

/* Flips a bit in each KiB of what lies between the ends of the store's tables. */
static void damage_tables(void)
{
    char command[400];
    snprintf(command, sizeof(command),
             "for f in %s/*.sst; do s=$(stat -c %%s $f); for at in $(seq $((s / 3)) 1000 $((s * 2 / 3))); do "
             "printf '\\252' | dd of=$f bs=1 seek=$at conv=notrunc 2>/dev/null; done; done",
             path);
    cr_assert_eq(system(command), 0);
}

static void ask_for_names(struct small_link links[NAMES], uint32_t flags)
{
    memset(links, 0, NAMES * sizeof(links[0]));
    for (int i = 0; i < NAMES; i++)
        small_send_get(2, &links[i], name_of(i), flags);
}

/* How many answers have come with this status; all others must be right. */
static int told(const struct small_link links[NAMES], enum sluice_status status)
{
    int count = 0;
    for (int i = 0; i < NAMES; i++) {
        struct wire_record_view view;
        size_t offset = 0;
        if (links[i].replies > 0 && links[i].header.status == status)
            count++;
        else if (links[i].replies > 0)
            cr_assert(links[i].header.status == SLUICE_OK &&
                          wire_record_next(links[i].body, links[i].size, &offset, &view) == 1 &&
                          memcmp(view.key, name_of(i), NAME_SIZE) == 0 && *(const uint8_t *)view.value == i,
                      "%d: status %u", i, links[i].header.status);
    }
    return count;
}

static void start_with_damaged_tables(void)
{
    for (int i = 0; i < NAMES; i++) {
        uint8_t value = (uint8_t)i;
        small_put(name_of(i), &value, 1);
    }
    small_run(300 * SMALL_MS);
    /* An unfinished conversion would resume after the restart, and read the undamaged index into the cache. */
    while (!convert_is_finished(&small.stores[2]->cold))
        usleep(1000);
    small_stop(2);
    store_close(small.stores[2]);
    small.stores[2] = open_store();
    small_start(2);
    small_run(300 * SMALL_MS);
    while (!small.stores[2]->loaded) /* only the test's reads may meet the damage */
        usleep(1000);
    damage_tables();
}

Test(repair, what_a_follower_cannot_find_the_leader_is_asked_for)
{
    static struct small_link links[NAMES];
    start_with_damaged_tables();
    cr_assert_not(host_unsound(small.nodes[2].host));
    ask_for_names(links, WIRE_FLAG_STABLE);
    small_run(1000 * SMALL_MS);
    int left = told(links, SLUICE_NOT_LEADER);
    cr_assert(left > 0 && left < NAMES, "%d", left);
    for (int i = 0; i < NAMES; i++)
        cr_assert_eq(links[i].replies, 1);
    cr_assert(host_unsound(small.nodes[2].host));
    cr_assert(store_damaged(small.stores[2]));
}

Test(repair, what_a_leader_cannot_find_waits_for_another_leader)
{
    static struct small_link links[NAMES];
    start_with_damaged_tables();
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 2);
    small_run(200 * SMALL_MS);
    cr_assert_eq(small_wait_leader(), 2);
    ask_for_names(links, 0);
    small_run(1000 * SMALL_MS);
    int found = told(links, SLUICE_OK);
    cr_assert(found > 0 && found < NAMES, "%d", found);
    cr_assert(host_unsound(small.nodes[2].host));
    host_group_transfer(small.nodes[2].host, 1, 1);
    small_run(200 * SMALL_MS);
    cr_assert_eq(told(links, SLUICE_NOT_LEADER), NAMES - found);
    /* Where nobody takes the lead, the damage is told, and at once from then on. */
    host_group_transfer(small.nodes[1].host, 1, 2);
    small_run(200 * SMALL_MS);
    cr_assert_eq(small_wait_leader(), 2);
    ask_for_names(links, 0);
    small_run(2500 * SMALL_MS);
    cr_assert_eq(told(links, SLUICE_CORRUPT), NAMES - found);
    ask_for_names(links, 0);
    cr_assert_eq(told(links, SLUICE_CORRUPT), NAMES - found);
}
