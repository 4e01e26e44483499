/* Idempotency keys in the deduplication table: every replica gives the same response for the whole window. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/crc.h"
#include "core/shard/machine/machine__.h"
#include "core/versions/dedup/dedup.h"
#include "protocol/release.h"
#include "tests/unit/shard/small.h"

struct request {
    struct wire_header header;
    struct wire_command command;
    struct wire_operation operation;
    char key[8];
};

/* One of three requests fails its condition, so its entry makes no version and compaction drops it. */
static struct request request_of(uint64_t name, uint64_t digest)
{
    struct request self = {.header = {.magic = WIRE_MAGIC,
                                      .version = WIRE_VERSION,
                                      .type = WIRE_WRITE,
                                      .body_size = sizeof(self) - sizeof(self.header),
                                      .request_id = 1,
                                      .shard = 1},
                           .command = {.version = 1,
                                       .kind = WIRE_COMMAND_WRITE,
                                       .operation_count = 1,
                                       .size = sizeof(self) - sizeof(self.header),
                                       .idempotency = {[15] = 1},
                                       .request_digest = digest},
                           .operation = {.kind = WIRE_PUT,
                                         .flags = name % 3 == 0 ? WIRE_IF_VERSION : 0,
                                         .if_version = name % 3 == 0 ? UINT32_MAX : 0,
                                         .key_size = sizeof(self.key),
                                         .size = sizeof(self.operation) + sizeof(self.key)},
                           .key = {'t', 'h', 'e', '/', 'c', 'o', 'w', 's'}};
    memcpy(self.command.idempotency, &name, sizeof(name));
    self.header.body_crc = crc32c(&self.command, self.command.size);
    return self;
}

static struct store *open_store(const char *path)
{
    char error[300] = "";
    struct store *store = NULL;
    const struct store_options options = {.path = path, .memory = true};
    cr_assert_eq(store_open(&options, &store, error, sizeof(error)), SLUICE_OK, "%s", error);
    return store;
}

/* ---- One state machine ---- */

struct subject {
    struct store *store;
    struct versions *versions;
    struct machine *machine;
};

static void subject_open(struct subject *self)
{
    const struct versions_options options = {.group = 1, .epoch = 1, .store = self->store, .hot_bytes_max = 1u << 20};
    if (self->versions == NULL)
        cr_assert_eq(versions_create(&options, &self->versions), SLUICE_OK);
    cr_assert_eq(machine_create(self->versions, &self->machine), SLUICE_OK);
}

static void subject_restart(struct subject *self)
{
    machine_destroy(self->machine);
    if (self->store != NULL) {
        versions_destroy(self->versions);
        self->versions = NULL;
    }
    subject_open(self);
}

static void subject_close(struct subject *self)
{
    machine_destroy(self->machine);
    versions_destroy(self->versions);
    store_close(self->store);
}

static struct machine_outcome apply(struct subject *self, const struct request *request, uint64_t time)
{
    struct machine_outcome outcome;
    const struct entry entry = {.index = versions_applied(self->versions, NULL) + 1,
                                .ballot = 1 << 16 | 1,
                                .time = time,
                                .epoch = 1,
                                .group = 1,
                                .kind = ENTRY_COMMAND,
                                .body_crc = crc32c(&request->command, request->command.size),
                                .body = buf_dup(&request->command, request->command.size)};
    cr_assert_eq(machine_apply(self->machine, &entry, &outcome), SLUICE_OK);
    buf_unref(entry.body);
    return outcome;
}

static void start_table(struct subject *self, uint64_t time)
{
    struct request start = request_of(1, 0);
    start.command.kind = WIRE_COMMAND_DEDUP;
    memset(start.command.idempotency, 0, sizeof(start.command.idempotency));
    cr_assert_eq(apply(self, &start, time).status, SLUICE_OK);
}

Test(idempotency, memory_and_store_agree_with_a_model_across_restarts_and_windows)
{
    enum { NAMES = 1500 };
    static struct machine_outcome first[NAMES];
    struct subject memory = {0}, stored = {.store = open_store("/idempotency-model")};
    struct random random;
    uint64_t time = NS_PER_S, replays = 0, expiries = 0;
    random_seed(&random, 7);
    subject_open(&memory);
    subject_open(&stored);
    start_table(&memory, time);
    start_table(&stored, time);
    for (int step = 0; step < 8000; step++) {
        uint64_t name = random_below(&random, NAMES);
        const struct request request = request_of(name, 1);
        time += 1 + random_below(&random, 1200 * NS_PER_MS);
        if (step % 997 == 0)
            subject_restart(step % 2 == 0 ? &memory : &stored);
        struct machine_outcome a = apply(&memory, &request, time), b = apply(&stored, &request, time);
        cr_assert(a.status == b.status && a.replayed == b.replayed && a.revision == b.revision && a.time == b.time &&
                      a.version == b.version,
                  "step %d", step);
        bool known = first[name].time != 0;
        if (known && time <= first[name].time + MACHINE_ANSWER_KEPT_NS)
            cr_assert(a.replayed, "step %d: forgotten early", step);
        if (!known || time > first[name].time + (DEDUP_WINDOW_S + 1) * NS_PER_S)
            cr_assert_not(a.replayed, "step %d", step);
        if (a.replayed)
            cr_assert(a.status == first[name].status && a.version == first[name].version && a.time == first[name].time);
        else
            first[name] = a;
        replays += a.replayed;
        expiries += known && !a.replayed;
    }
    cr_assert(replays > 1000 && expiries > 1000);
    cr_assert_lt(dedup_bytes(memory.versions), 100 * NAMES, "expired records stay in memory");
    subject_close(&memory);
    subject_close(&stored);
}

Test(idempotency, a_shard_at_the_old_limit_takes_new_keys_and_keeps_the_old_ones)
{
    struct subject self = {0};
    uint64_t time = NS_PER_S;
    subject_open(&self);
    for (uint64_t name = 1; name <= MACHINE_IDEMPOTENCY_MAX; name++) {
        const struct request request = request_of(3 * name, 1);
        (void)apply(&self, &request, ++time);
    }
    const struct request old = request_of(3, 1), fresh = request_of(1, 1), other = request_of(1, 2);
    cr_assert_eq(apply(&self, &fresh, ++time).status, SLUICE_BUSY);
    start_table(&self, ++time);
    cr_assert_eq(apply(&self, &fresh, ++time).status, SLUICE_OK);
    cr_assert(apply(&self, &fresh, ++time).replayed);
    cr_assert(apply(&self, &old, ++time).replayed);
    cr_assert_eq(apply(&self, &other, ++time).status, SLUICE_IDEMPOTENCY_MISMATCH);
    subject_close(&self);
}

Test(idempotency, a_clock_step_expires_no_key)
{
    struct subject self = {0};
    const struct request request = request_of(1, 1);
    uint64_t time = NS_PER_S;
    subject_open(&self);
    start_table(&self, time);
    cr_assert_not(apply(&self, &request, ++time).replayed);
    time += NS_PER_S * 3600 * 24 * 365;
    for (int minute = 0; minute <= 15; minute++)
        cr_assert(apply(&self, &request, time + (uint64_t)minute * 60 * NS_PER_S).replayed, "minute %d", minute);
    subject_close(&self);
}

/* ---- A cluster ---- */

static struct small_link link;

static bool answered(void)
{
    return link.replies > 0;
}

static struct wire_header keyed_write(uint64_t name)
{
    const struct request request = request_of(name, 1);
    link = (struct small_link){0};
    host_client_message(small.nodes[small_wait_leader()].host, &link, &request, sizeof(request));
    cr_assert(small_until(answered, 1000 * SMALL_MS));
    return link.header;
}

Test(idempotency, the_table_starts_once_when_a_shard_has_too_many_keys_in_memory, .fini = small_close)
{
    small_open(3);
    small.options.dedup_from = 1000;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    for (uint64_t name = 1; name <= 20; name++)
        (void)keyed_write(name);
    cr_assert_eq(versions_applied(small_replica(small_leader())->versions, NULL), 21, "an entry of another kind");
    small.nodes[small_leader()].host->options.dedup_from = 5;
    for (uint64_t name = 1; name <= 40; name++)
        cr_assert_eq((keyed_write(name).flags & WIRE_FLAG_REPLAYED) != 0, name <= 20);
    small_run(200 * SMALL_MS);
    for (uint16_t id = 1; id <= 3; id++)
        cr_assert(small_replica(id)->machine->dedup.time != 0 && small_replica(id)->machine->keyed_count == 20);
}

static uint16_t behind;

static bool lose_some(struct small_frame *frame)
{
    static uint32_t seen;
    struct peer_header header;
    memcpy(&header, frame->data, sizeof(header));
    return header.kind != PEER_SNAPSHOT || ++seen % 11 != 0;
}

static bool caught_up(void)
{
    uint16_t leader = small_leader();
    return leader != 0 && small_replica(behind)->paxos.stable == small_replica(leader)->paxos.stable;
}

static void snapshot_brings_the_keys(bool stores)
{
    enum { NAMES = 2500 };
    small_open(3);
    small.options.dedup_from = 5;
    small.options.behind_max = 100;
    small.options.snapshot_chunk = 40000;
    small.filter = lose_some;
    for (uint16_t id = 1; id <= 3; id++) {
        char path[32];
        (void)snprintf(path, sizeof(path), "/idempotency-%u", id);
        small.stores[id] = stores ? open_store(path) : NULL;
        small_start(id);
    }
    behind = small_wait_leader() % 3 + 1;
    for (uint64_t name = 1; name <= NAMES; name++) {
        if (name == 50)
            small_cut_off(behind);
        (void)keyed_write(name);
    }
    cr_assert_gt(versions_gaps(small_replica(small_leader())->versions), 0, "no entry was dropped");
    memset(small.cut, 0, sizeof(small.cut));
    cr_assert(small_until(caught_up, 30000 * SMALL_MS));
    cr_assert_gt(small.nodes[behind].installed, 0);
    for (uint64_t name = 1; name <= NAMES + 1; name++) {
        const struct request request = request_of(name, 1);
        struct dedup_record ours = {0}, theirs = {0};
        cr_assert_eq(machine_answered(small_replica(behind)->machine, &request.command), name <= NAMES, "%lu", name);
        cr_assert_eq(dedup_find(small_replica(behind)->versions, request.command.idempotency, &ours),
                     dedup_find(small_replica(small_leader())->versions, request.command.idempotency, &theirs));
        cr_assert_arr_eq(&ours, &theirs, sizeof(ours));
    }
    struct store *opened[3] = {small.stores[1], small.stores[2], small.stores[3]};
    small_close();
    for (int i = 0; i < 3; i++)
        store_close(opened[i]);
}

Test(idempotency, a_snapshot_brings_the_keys_in_memory)
{
    snapshot_brings_the_keys(false);
}

Test(idempotency, a_snapshot_brings_the_keys_of_a_store)
{
    snapshot_brings_the_keys(true);
}

Test(idempotency, an_idle_volatile_shard_frees_its_keys, .fini = small_close)
{
    small_open(1);
    small.memory_only = true;
    small.options.dedup_from = 1;
    small_start(1);
    for (uint64_t name = 1; name <= 10; name++)
        (void)keyed_write(name);
    for (int minute = 0; minute < 20; minute++) {
        if (minute <= 15)
            cr_assert_gt(dedup_bytes(small_replica(1)->versions), 0);
        small.now += 58 * NS_PER_S;
        small.wall += 58 * NS_PER_S;
        small_run(2000 * SMALL_MS);
    }
    cr_assert_eq(dedup_bytes(small_replica(1)->versions), 0);
}
