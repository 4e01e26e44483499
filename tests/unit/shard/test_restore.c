/* Versions from a backup: they come with their numbers and times, once, in order, and the history of many keys at once
 * has them in its place. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/machine/machine.h"
#include "protocol/query/layout__.h"
#include "protocol/release.h"
#include "tests/unit/shard/small.h"

#define OLD UINT64_C(1000000000) /* long before the small cluster's clock */

struct piece {
    const char *key, *value;
    uint64_t number, time, cut;
    bool tombstone;
};

static struct small_link link;

static bool answered(void)
{
    return link.replies > 0;
}

static struct wire_header request(uint8_t type, size_t size, uint32_t flags)
{
    static uint64_t requests = 1000;
    memset(&link, 0, sizeof(link));
    return (struct wire_header){.magic = WIRE_MAGIC,
                                .version = WIRE_VERSION,
                                .type = type,
                                .body_size = (uint32_t)size,
                                .request_id = ++requests,
                                .shard = 1,
                                .flags = flags};
}

static enum sluice_status send_to(uint16_t node, struct wire_header *header, uint8_t *data, size_t size)
{
    header->body_crc = header->type == WIRE_WRITE ? crc32c(data + sizeof(*header), size) : 0;
    memcpy(data, header, sizeof(*header));
    host_client_message(small.nodes[node].host, &link, data, sizeof(*header) + size);
    cr_assert(small_until(answered, 6000 * SMALL_MS), "not answered");
    return (enum sluice_status)link.header.status;
}

static enum sluice_status send(struct wire_header *header, uint8_t *data, size_t size)
{
    return send_to(small_wait_leader(), header, data, size);
}

static enum sluice_status restore_as(const struct piece *pieces, size_t count, uint32_t flags)
{
    static uint8_t data[65536] __attribute__((aligned(8)));
    size_t at = sizeof(struct wire_header) + sizeof(struct wire_command);
    memset(data, 0, sizeof(data));
    for (size_t i = 0; i < count; i++) {
        const struct piece *piece = &pieces[i];
        const char *value = piece->value == NULL ? "" : piece->value;
        size_t key_size = strlen(piece->key), size = sizeof(struct wire_restored) + strlen(value);
        const struct wire_operation operation = {.kind = WIRE_PUT,
                                                 .flags = WIRE_OBJECT_TIME,
                                                 .key_size = (uint16_t)key_size,
                                                 .content_type_size = 4,
                                                 .value_size = (uint32_t)size,
                                                 .size = (uint32_t)wire_operation_bytes(key_size, 4, size),
                                                 .if_version = piece->number,
                                                 .object_time = piece->time - 7};
        const struct wire_restored head = {
            .time = piece->time, .cut = piece->cut, .flags = piece->tombstone ? WIRE_RESTORED_TOMBSTONE : 0};
        memcpy(data + at, &operation, sizeof(operation));
        memcpy(data + at + sizeof(operation), piece->key, key_size);
        memcpy(data + at + sizeof(operation) + key_size, "text", 4);
        uint8_t *body = data + at + wire_operation_value_offset(key_size, 4);
        memcpy(body, &head, sizeof(head));
        memcpy(body + sizeof(head), value, strlen(value));
        at += operation.size;
    }
    size_t body_size = at - sizeof(struct wire_header);
    const struct wire_command command = {
        .version = 1, .kind = WIRE_COMMAND_RESTORE, .operation_count = (uint16_t)count, .size = (uint32_t)body_size};
    memcpy(data + sizeof(struct wire_header), &command, sizeof(command));
    struct wire_header header = request(WIRE_WRITE, body_size, flags);
    return send(&header, data, body_size);
}

static enum sluice_status restore(const struct piece *pieces, size_t count)
{
    return restore_as(pieces, count, WIRE_FLAG_ADMIN);
}

static uint64_t applied(void)
{
    return versions_applied(small_replica(small_leader())->versions, NULL);
}

/* "NUMBER VALUE" of a key at a time, "-" where nothing was there. */
static const char *at(const char *key, uint64_t time)
{
    static char text[64];
    struct version version;
    enum sluice_status status = versions_by_time(small_replica(small_leader())->versions,
                                                 (struct slice){key, strlen(key)}, time, true, &version);
    if (status != SLUICE_OK)
        return "-";
    snprintf(text, sizeof(text), "%llu %s%.*s", (unsigned long long)version.version,
             (version.flags & VERSION_TOMBSTONE) != 0 ? "deleted" : "", (int)version.value_size,
             (const char *)version.value);
    version_release(&version);
    return text;
}

/* Pages through a range; "KEY:NUMBER " of each version, in the order in which they came. */
static const char *range(const char *prefix, uint64_t from, uint64_t to, uint16_t flags, uint32_t limit)
{
    static char text[8192];
    uint8_t data[sizeof(struct wire_header) + sizeof(struct wire_query) + 64] __attribute__((aligned(8)));
    struct wire_query query = {.version = 1,
                               .flags = (uint16_t)(WIRE_QUERY_RANGE | WIRE_QUERY_VALUES | flags),
                               .key_size = (uint16_t)strlen(prefix),
                               .limit = limit,
                               .time_from = from,
                               .time_to = to};
    text[0] = '\0';
    do {
        struct wire_header header = request(WIRE_HISTORY, sizeof(query) + strlen(prefix), 0);
        struct wire_record_view view;
        size_t offset = 0;
        uint64_t last = 0;
        uint32_t operation = 0;
        memcpy(data + sizeof(header), &query, sizeof(query));
        memcpy(data + sizeof(header) + sizeof(query), prefix, strlen(prefix));
        if (send(&header, data, header.body_size) != SLUICE_OK)
            return sluice_status_code((enum sluice_status)link.header.status);
        while (wire_record_next(link.body, link.size, &offset, &view) == 1) {
            size_t used = strlen(text);
            snprintf(text + used, sizeof(text) - used, "%.*s:%llu ", view.record->key_size, view.key,
                     (unsigned long long)view.record->version);
            last = view.record->revision;
            operation = view.record->operation;
        }
        query.from = link.header.after;
        query.operation = last == query.from ? (uint16_t)(operation + 1) : 0;
    } while ((link.header.flags & WIRE_FLAG_MORE) != 0);
    return text;
}

/* In memory, and over a store that is asked for everything. */
static bool stored;

static void start(void)
{
    char error[200];
    const struct store_options options = {.path = "/restored", .memory = true};
    small_open(1);
    if (stored) {
        cr_assert_eq(store_open(&options, &small.stores[1], error, sizeof(error)), SLUICE_OK, "%s", error);
        small.options.cache_bytes = 1;
    }
    small_start(1);
    small_wait_leader();
    small_run(10 * SMALL_MS);
}

static void stop(void)
{
    struct store *store = small.stores[1];
    small_close();
    if (store != NULL)
        store_close(store);
    small.stores[1] = NULL;
}

#define BOTH(name)                                                                                                     \
    static void name(void);                                                                                            \
    Test(restore, name##_in_memory)                                                                                    \
    {                                                                                                                  \
        stored = false;                                                                                                \
        start();                                                                                                       \
        name();                                                                                                        \
        stop();                                                                                                        \
    }                                                                                                                  \
    Test(restore, name##_in_a_store)                                                                                   \
    {                                                                                                                  \
        stored = true;                                                                                                 \
        start();                                                                                                       \
        name();                                                                                                        \
        stop();                                                                                                        \
    }                                                                                                                  \
    static void name(void)

static const struct piece history[] = {
    {"farm/cow", "a", 3, OLD + 10, 0, false},
    {"farm/hen", "b", 1, OLD + 20, 0, false},
    {"sea/fish", "c", 1, OLD + 30, 0, false},
    {"farm/pig", "d", 1, OLD + 30, 0, false},
};
static const struct piece later[] = {
    {"farm/cow", "e", 4, OLD + 40, 0, false},
    {"farm/hen", NULL, 2, OLD + 50, 0, true},
};

BOTH(reads_at_old_times_answer_as_before_and_numbers_go_on)
{
    cr_assert_eq(restore(history, 4), SLUICE_OK, "%.*s", (int)link.size, (char *)link.body);
    cr_assert_eq(restore(later, 2), SLUICE_OK);
    small_put("farm/cow", "new", 3);
    small_put("farm/hen", "back", 4);
    small_run(50 * SMALL_MS);
    cr_assert_str_eq(at("farm/cow", OLD + 9), "-");
    cr_assert_str_eq(at("farm/cow", OLD + 10), "3 a");
    cr_assert_str_eq(at("farm/cow", OLD + 39), "3 a");
    cr_assert_str_eq(at("farm/cow", OLD + 40), "4 e");
    cr_assert_str_eq(at("farm/cow", UINT64_MAX), "5 new");
    cr_assert_str_eq(at("farm/hen", OLD + 49), "1 b");
    cr_assert_str_eq(at("farm/hen", OLD + 50), "2 deleted");
    cr_assert_str_eq(at("farm/hen", UINT64_MAX), "3 back");
    struct version version;
    cr_assert_eq(versions_by_version(small_replica(1)->versions, (struct slice){"farm/cow", 8}, 4, true, &version),
                 SLUICE_OK);
    cr_assert_eq(version.object_time, OLD + 33);
    cr_assert(version.content_type_size == 4 && memcmp(version.content_type, "text", 4) == 0);
    version_release(&version);
}

static enum sluice_status number(const char *key, uint64_t wanted)
{
    struct version version;
    enum sluice_status status =
        versions_by_version(small_replica(1)->versions, (struct slice){key, strlen(key)}, wanted, true, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status;
}

BOTH(numbers_before_what_was_restored_have_gone_and_others_never_were)
{
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_eq(number("farm/cow", 3), SLUICE_OK);
    cr_assert_eq(number("farm/cow", 2), SLUICE_GONE);
    cr_assert_eq(number("farm/cow", 4), SLUICE_NOT_FOUND);
    cr_assert_eq(number("farm/hen", 2), SLUICE_NOT_FOUND);
    cr_assert_eq(number("farm/none", 1), SLUICE_NOT_FOUND);
}

BOTH(repeating_a_part_of_a_restore_changes_nothing)
{
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_eq(restore(later, 2), SLUICE_OK);
    uint64_t before = applied();
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_neq(link.header.flags & WIRE_FLAG_REPLAYED, 0);
    cr_assert_eq(applied(), before, "what is there already enters the log again");
    /* One of these is new. */
    const struct piece mixed[] = {later[0], later[1], {"farm/cow", "f", 5, OLD + 60, 0, false}};
    cr_assert_eq(restore(mixed, 2), SLUICE_OK);
    cr_assert_eq(restore(mixed + 1, 2), SLUICE_OK);
    cr_assert_str_eq(at("farm/cow", OLD + 60), "5 f");
    cr_assert_str_eq(at("farm/hen", OLD + 60), "2 deleted");
}

/* Retention had forgotten that it was deleted when it came again: numbers went on from a higher one. */
BOTH(an_object_that_came_again_long_after_its_deletion_comes_back)
{
    const struct piece more[] = {{"farm/pig", NULL, 2, OLD + 45, 0, true}, later[1]};
    const struct piece again = {"farm/hen", "back", 9, OLD + 80, 0, false};
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_eq(restore(more, 2), SLUICE_OK);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(restore(&again, 1), SLUICE_OK, "%.*s", (int)link.size, (char *)link.body);
        cr_assert_str_eq(at("farm/hen", OLD + 80), "9 back");
        cr_assert_str_eq(at("farm/hen", OLD + 49), "-");
        cr_assert_str_eq(at("farm/cow", OLD + 80), "3 a");
        cr_assert_eq(restore(history, 4), SLUICE_OK, "%.*s", (int)link.size, (char *)link.body);
        cr_assert_eq(restore(more, 2), SLUICE_OK, "%.*s", (int)link.size, (char *)link.body);
        small_run(50 * SMALL_MS);
    }
    small_put("farm/hen", "new", 3);
    cr_assert_str_eq(at("farm/hen", UINT64_MAX), "10 new");
    cr_assert_str_eq(at("farm/pig", UINT64_MAX), "-");
}

BOTH(what_would_contradict_the_history_is_refused_and_leaves_nothing)
{
    static const struct {
        struct piece piece;
        const char *words;
    } cases[] = {
        {{"farm/cow", "xx", 3, OLD + 10, 0, false}, "another version of that number"},
        {{"farm/cow", "x", 2, OLD + 5, 0, false}, "another version of that number"},
        {{"farm/cow", "x", 5, OLD + 60, 0, false}, "missing"},
        {{"farm/cow", "x", 4, OLD + 10, 0, false}, "missing"},
        {{"farm/cow", "x", 4, OLD + 60, OLD + 70, false}, "missing"},
        {{"farm/dog", "x", 1, OLD + 29, 0, false}, "later backup"},
        {{"farm/dog", "x", 1, UINT64_MAX - 1, 0, false}, "clocks"},
        {{"written", "x", 2, OLD + 60, 0, false}, "written since"},
    };
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    small_put("written", "here", 4);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct piece pieces[] = {{"fresh", "x", 1, OLD + 60, 0, false}, cases[i].piece};
        cr_assert_eq(restore(pieces, 2), SLUICE_CONFLICT, "case %zu", i);
        cr_assert_not_null(memmem(link.body, link.size, cases[i].words, strlen(cases[i].words)), "case %zu: %.*s", i,
                           (int)link.size, (char *)link.body);
        cr_assert_str_eq(at("fresh", UINT64_MAX), "-", "a refused command left something");
    }
    cr_assert_eq(restore_as(later, 2, 0), SLUICE_INVALID, "without admin");
}

BOTH(the_history_of_many_keys_is_in_the_order_of_its_times)
{
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_eq(restore(later, 2), SLUICE_OK);
    small_put("farm/cow", "new", 3);
    small_put("sea/fish", "new", 3);
    small_put("farm/ox", "new", 3);
    small_run(50 * SMALL_MS);
    for (uint32_t limit = 0; limit < 4; limit++) {
        cr_assert_str_eq(range("", 0, UINT64_MAX, WIRE_QUERY_RESTORED, limit),
                         "farm/cow:3 farm/hen:1 sea/fish:1 farm/pig:1 farm/cow:4 farm/hen:2 ");
        cr_assert_str_eq(range("farm/", OLD + 20, OLD + 40, WIRE_QUERY_RESTORED, limit),
                         "farm/hen:1 farm/pig:1 farm/cow:4 ");
        cr_assert_str_eq(range("", 0, UINT64_MAX, 0, limit), "farm/cow:5 sea/fish:2 farm/ox:1 ");
        cr_assert_str_eq(range("farm/", OLD, UINT64_MAX, 0, limit), "farm/cow:5 farm/ox:1 ");
        cr_assert_str_eq(range("farm/", OLD, OLD + 100, 0, limit), "");
    }
}

BOTH(a_shard_to_which_nothing_was_restored_says_so)
{
    cr_assert_str_eq(range("", 0, UINT64_MAX, WIRE_QUERY_RESTORED, 0), "");
    small_put("a", "v", 1);
    cr_assert_str_eq(range("", 0, UINT64_MAX, WIRE_QUERY_RESTORED, 0), "");
}

BOTH(a_range_finds_its_beginning_among_many_entries)
{
    char key[16], wanted[32];
    for (uint64_t i = 0; i < 300; i++) {
        snprintf(key, sizeof(key), "k%llu", (unsigned long long)i);
        const struct piece piece = {key, "v", 1, OLD + 10 * i, 0, false};
        cr_assert_eq(restore(&piece, 1), SLUICE_OK);
        if (i % 7 == 0)
            small_put("between", "v", 1); /* entries of the other run */
    }
    for (uint64_t i = 0; i < 300; i += 13) {
        snprintf(wanted, sizeof(wanted), "k%llu:1 ", (unsigned long long)i);
        cr_assert_str_eq(range("k", OLD + 10 * i - 9, OLD + 10 * i, WIRE_QUERY_RESTORED, 0), wanted);
    }
}

BOTH(before_a_restored_cut_the_history_is_gone_and_not_empty)
{
    const struct piece cut[] = {{"b", "x", 7, OLD + 50, OLD + 100, false}, {"a", "x", 3, OLD + 60, OLD + 100, false}};
    const struct piece after = {"a", "y", 4, OLD + 110, 0, false};
    cr_assert_eq(restore(cut, 2), SLUICE_OK);
    cr_assert_eq(restore(&after, 1), SLUICE_OK);
    cr_assert_str_eq(at("b", OLD + 100), "7 x");
    cr_assert_str_eq(range("", OLD + 100, UINT64_MAX, WIRE_QUERY_RESTORED, 0), "gone");
    cr_assert_eq(link.header.after, OLD + 100);
    cr_assert_str_eq(range("", OLD + 101, UINT64_MAX, WIRE_QUERY_RESTORED, 0), "a:4 ");
    cr_assert_str_eq(range("", OLD, OLD + 10, 0, 0), "gone");
    cr_assert_eq(restore(&history[0], 1), SLUICE_CONFLICT);
}

/* How a node answers a read at a time, of a client that has heard of `after`. */
static enum sluice_status read_at(uint16_t node, const char *key, uint64_t time, uint16_t clock, uint64_t after)
{
    static uint8_t data[256] __attribute__((aligned(8)));
    struct wire_query query = {.version = 1,
                               .flags = WIRE_QUERY_AT | clock,
                               .key_size = (uint16_t)strlen(key),
                               .at = time,
                               .to = UINT64_MAX,
                               .time_to = UINT64_MAX,
                               .length = UINT64_MAX};
    memcpy(data + sizeof(struct wire_header), &query, sizeof(query));
    memcpy(data + sizeof(struct wire_header) + sizeof(query), key, query.key_size);
    struct wire_header header = request(WIRE_GET, sizeof(query) + query.key_size, 0);
    header.after = after;
    return send_to(node, &header, data, sizeof(query) + query.key_size);
}

/* How a read of what the sensors saw at a time is answered. */
static enum sluice_status seen(const char *key, uint64_t time)
{
    return read_at(small_wait_leader(), key, time, WIRE_QUERY_OBJECT_CLOCK, 0);
}

BOTH(before_a_restored_cut_what_stayed_behind_may_be_what_the_sensors_saw)
{
    const struct piece cut[] = {{"b", "x", 7, OLD + 50, OLD + 100, false}, {"c", "x", 1, OLD + 60, OLD + 100, false}};
    const struct piece after = {"b", "y", 8, OLD + 110, 0, false};
    cr_assert_eq(restore(cut, 2), SLUICE_OK);
    cr_assert_eq(restore(&after, 1), SLUICE_OK);
    cr_assert_eq(seen("b", OLD + 20), SLUICE_GONE);
    cr_assert_eq(seen("b", OLD + 90), SLUICE_GONE);
    cr_assert_eq(seen("b", OLD + 100), SLUICE_GONE, "a version that stayed behind may have been seen after this one");
    cr_assert_eq(seen("b", OLD + 110), SLUICE_OK);
    cr_assert_eq(seen("c", OLD + 90), SLUICE_OK, "all of it came back");
}

static void retain_from(uint64_t time)
{
    struct host *host = small.nodes[1].host;
    const struct host_retention wanted = {.age_ns = host_time(host) - time, .map_epoch = 1};
    host_group_retain(host, 1, &wanted);
    small_run(10 * SMALL_MS);
    cr_assert_eq(versions_whole_from(small_replica(1)->versions), 1, "the cutoff is older than the log");
}

BOTH(a_range_is_gone_once_retention_reaches_restored_versions)
{
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_eq(restore(later, 2), SLUICE_OK);
    retain_from(OLD / 2);
    cr_assert_str_eq(range("farm/cow", 1, 3 * OLD, WIRE_QUERY_RESTORED, 0), "farm/cow:3 farm/cow:4 ");
    retain_from(2 * OLD);
    cr_assert_str_eq(at("farm/cow", OLD + 10), "-");
    cr_assert_str_eq(range("farm/cow", 1, 3 * OLD, WIRE_QUERY_RESTORED, 0), "gone");
    cr_assert_str_eq(range("farm/cow", link.header.after + 1, 3 * OLD, WIRE_QUERY_RESTORED, 0), "");
}

static uint16_t returning;

static bool caught_up(void)
{
    return small_replica(returning)->paxos.stable == small_replica(small_wait_leader())->paxos.stable;
}

Test(restore, a_snapshot_to_a_replica_that_lags_carries_them)
{
    small_open(3);
    small.options.behind_max = 50;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    returning = (uint16_t)(small_wait_leader() % 3 + 1);
    small_stop(returning);
    cr_assert_eq(restore(history, 4), SLUICE_OK);
    cr_assert_eq(restore(later, 2), SLUICE_OK);
    for (int i = 0; i < 200; i++)
        small_put("other", "v", 1);
    small_start(returning);
    cr_assert(small_until(caught_up, 20000 * SMALL_MS));
    cr_assert_gt(small.nodes[returning].installed, 0, "no snapshot was needed");
    struct replica *self = small_replica(returning);
    struct version version;
    cr_assert_eq(versions_by_time(self->versions, (struct slice){"farm/cow", 8}, OLD + 39, true, &version), SLUICE_OK);
    cr_assert(version.version == 3 && version.value_size == 1 && memcmp(version.value, "a", 1) == 0);
    version_release(&version);
    cr_assert_eq(memcmp(machine_restored(self->machine), machine_restored(small_replica(small_leader())->machine),
                        sizeof(struct machine_restored)),
                 0);
    small_close();
}

static const struct piece calf = {"cow", "calf", 1, OLD + 10, 0, false},
                          grown = {"cow", "grown", 2, OLD + 20, 0, false};

/* Returns a follower. */
static uint16_t start_three(bool leases_off)
{
    small_open(3);
    small.options.leases_off = leases_off;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    uint16_t follower = (uint16_t)(small_wait_leader() % 3 + 1);
    small_run(200 * SMALL_MS);
    return follower;
}

Test(restore, a_replica_that_missed_all_of_it_does_not_say_that_there_was_nothing)
{
    uint16_t follower = start_three(false);
    small_cut_off(follower);
    cr_assert_eq(restore(&calf, 1), SLUICE_OK);
    cr_assert_eq(read_at(follower, "cow", OLD + 15, 0, 0), SLUICE_NOT_LEADER);
    cr_assert_eq(read_at(small_leader(), "cow", OLD + 15, 0, 0), SLUICE_OK);
    small_close();
}

Test(restore, a_replica_that_missed_its_end_answers_for_its_beginning_alone)
{
    const struct piece old = {"cow", "old", 3, OLD + 30, 0, false};
    uint16_t follower = start_three(true);
    cr_assert_eq(restore(&calf, 1), SLUICE_OK);
    cr_assert_eq(restore(&grown, 1), SLUICE_OK);
    small_run(200 * SMALL_MS);
    small_cut_off(follower);
    cr_assert_eq(restore(&old, 1), SLUICE_OK);
    cr_assert_eq(read_at(follower, "cow", OLD + 15, 0, 0), SLUICE_OK);
    cr_assert_eq(read_at(follower, "cow", OLD + 35, 0, 0), SLUICE_NOT_LEADER);
    cr_assert_eq(read_at(small_leader(), "cow", OLD + 35, 0, 0), SLUICE_OK, "by a quorum's word, without a lease");
    small_close();
}

Test(restore, once_the_shard_is_in_use_any_replica_answers_for_all_of_the_past)
{
    uint16_t follower = start_three(false);
    cr_assert_eq(restore(&calf, 1), SLUICE_OK);
    small_put("gate", "open", 4);
    small_run(200 * SMALL_MS);
    small_cut_off(follower);
    cr_assert_eq(read_at(follower, "cow", OLD + 15, 0, 0), SLUICE_OK);
    small_close();
}

Test(restore, who_has_heard_of_it_is_not_answered_by_a_replica_that_has_not)
{
    uint16_t follower = start_three(false);
    small_put("gate", "open", 4);
    small_run(200 * SMALL_MS);
    small_cut_off(follower);
    cr_assert_eq(restore(&calf, 1), SLUICE_OK);
    uint64_t heard = link.header.time;
    cr_assert_eq(read_at(follower, "cow", OLD + 15, 0, heard), SLUICE_NOT_LEADER);
    cr_assert_eq(read_at(small_leader(), "cow", OLD + 15, 0, heard), SLUICE_OK);
    small_close();
}
