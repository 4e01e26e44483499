/* Large entries are written in slices: other groups pass them, and no crash breaks the order within a group. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/wal/wal__.h"
#include "tests/unit/versions/disk.h"
#include "tests/unit/versions/old.h"
#include "tests/unit/versions/twin.h"

#define GROUPS        (WAL_BEHIND_MAX + 4)
#define INDEXES_MAX   2048u
#define SLICE_BYTES   4096u
#define SEGMENT_BYTES (64u << 10)
#define SMALL         100u
#define LARGE         (10 * SLICE_BYTES + 3)

struct log {
    struct disk disk;
    struct wal *wal;
    struct wal_progress progress;
    uint64_t last[GROUPS], released[GROUPS]; /* indexes: appended or replayed; durable elsewhere */
    uint64_t promised[GROUPS];               /* as replayed */
    uint64_t tickets[GROUPS][INDEXES_MAX];
    uint32_t sizes[GROUPS][INDEXES_MAX];
    uint64_t ballot;
    unsigned damages;
};

static struct buf *body_of(uint32_t group, uint64_t index, uint32_t size)
{
    struct buf *body = buf_create(size);
    for (uint32_t i = 0; i < size; i++)
        body->data[i] = (uint8_t)(group + index * 3 + i + i / 251);
    return body;
}

static void see(void *arg, const struct wal_record *record)
{
    struct log *self = arg;
    uint32_t group = record->group;
    uint64_t index = record->entry.index;
    if ((record->type == WAL_ENTRY || record->type == WAL_PROMISE) && record->ballot > self->promised[group])
        self->promised[group] = record->ballot;
    if (record->type != WAL_ENTRY)
        return;
    struct buf *wanted = body_of(group, index, self->sizes[group][index]);
    cr_assert_eq(record->entry.body->size, wanted->size);
    cr_assert_eq(memcmp(record->entry.body->data, wanted->data, wanted->size), 0);
    buf_unref(wanted);
    if (index > self->released[group])
        cr_assert_eq(index, ++self->last[group], "group %u is out of order, or has a hole", group);
}

static void damaged(void *arg, const struct wal_damage *damage)
{
    (void)damage;
    ((struct log *)arg)->damages++;
}

static void open_log(struct log *self)
{
    char error[512] = "";
    const struct wal_options options = {
        .device = disk_device(&self->disk), .slice_bytes = SLICE_BYTES, .damaged = damaged};
    memcpy(self->last, self->released, sizeof(self->last));
    memset(self->promised, 0, sizeof(self->promised));
    memset(self->tickets, 0, sizeof(self->tickets));
    self->progress = (struct wal_progress){0};
    cr_assert_eq(wal_open(&options, see, self, &self->wal, error, sizeof(error)), SLUICE_OK, "%s", error);
}

static struct log *create(struct random *random)
{
    struct log *self = calloc(1, sizeof(*self));
    disk_init(&self->disk, SEGMENT_BYTES, random);
    log_set_level(LOG_LEVEL_NONE);
    self->ballot = 1;
    open_log(self);
    return self;
}

static void destroy(struct log *self)
{
    wal_close(self->wal);
    disk_deinit(&self->disk);
    free(self);
}

static void crash(struct log *self)
{
    self->disk.powerless = true;
    wal_close(self->wal);
    self->disk.powerless = false;
    self->disk.power_lost_at = 0;
}

static uint64_t put(struct log *self, uint32_t group, uint32_t size)
{
    uint64_t index = ++self->last[group];
    cr_assert_lt(index, INDEXES_MAX);
    struct buf *body = body_of(group, index, size);
    const struct wal_record record = {.type = WAL_ENTRY,
                                      .group = group,
                                      .epoch = 1,
                                      .ballot = self->ballot,
                                      .entry = {.index = index,
                                                .ballot = self->ballot,
                                                .epoch = 1,
                                                .group = group,
                                                .kind = ENTRY_COMMAND,
                                                .body_crc = crc32c(body->data, size),
                                                .body = body}};
    (void)!wal_append(self->wal, &record); /* fails once power is lost */
    buf_unref(body);
    self->sizes[group][index] = size;
    return self->tickets[group][index] = wal_submit(self->wal);
}

static uint64_t put_words(struct log *self, enum wal_record_type type, uint32_t group)
{
    const struct wal_record record = {.type = type, .group = group, .epoch = 1, .ballot = self->ballot};
    (void)!wal_append(self->wal, &record);
    return wal_submit(self->wal);
}

static uint64_t durable(struct log *self, uint32_t group)
{
    (void)wal_progress(self->wal, &self->progress);
    return wal_is_behind(&self->progress, group) ? self->progress.all : self->progress.others;
}

Test(wal_slices, another_group_passes_a_large_entry_and_its_own_group_does_not)
{
    enum sluice_status error;
    struct log *log = create(NULL);
    uint64_t large = put(log, 0, LARGE), behind = put(log, 0, SMALL);
    put_words(log, WAL_CEILING, 0);
    for (unsigned i = 0; i < LARGE / SLICE_BYTES; i++) {
        uint64_t small = put(log, 1, SMALL);
        cr_assert(wal_step(log->wal));
        cr_assert_leq(log->disk.last_size, SLICE_BYTES + WAL_BLOCK_BYTES);
        cr_assert_eq(durable(log, 1), small);
        cr_assert_lt(durable(log, 0), large);
        cr_assert_lt(wal_completed(log->wal, &error), large);
    }
    cr_assert(wal_step(log->wal));
    cr_assert_geq(durable(log, 0), behind);
    crash(log);
    open_log(log);
    cr_assert_eq(log->last[0], 2);
    cr_assert_eq(log->last[1], LARGE / SLICE_BYTES);
    destroy(log);
}

Test(wal_slices, promises_and_forgetting_wait_for_a_large_entry)
{
    const enum wal_record_type types[] = {WAL_PROMISE, WAL_FORGET};
    for (unsigned i = 0; i < 2; i++) {
        struct log *log = create(NULL);
        uint64_t large = put(log, 0, LARGE), word = put_words(log, types[i], 1);
        while (wal_step(log->wal))
            cr_assert_eq(durable(log, 1) >= word, durable(log, 0) >= large);
        cr_assert_eq(durable(log, 1), word);
        destroy(log);
    }
}

Test(wal_slices, a_progress_mark_waits_for_a_large_entry_and_holds_back_no_small_one)
{
    const uint32_t marks = WAL_MARK_GROUP | 1;
    struct log *log = create(NULL);
    uint64_t large = put(log, 0, LARGE), mark = put_words(log, WAL_PROMISE, marks), small = put(log, 1, SMALL);
    cr_assert(wal_step(log->wal));
    cr_assert_eq(durable(log, 1), small);
    cr_assert_lt(durable(log, marks), large);
    while (wal_step(log->wal))
        cr_assert_eq(durable(log, marks) >= mark, durable(log, 0) >= large);
    cr_assert_eq(durable(log, marks), small);
    destroy(log);
}

static void add_segment(void *arg, const struct old_item *item)
{
    struct disk *disk = arg;
    disk->segments[disk->count++] =
        (struct disk_segment){.number = old_number(item->name),
                              .data = memcpy(malloc(item->value.size), item->value.data, item->value.size),
                              .size = item->value.size};
}

static void replay_and_continue(const char *name)
{
    struct log *log = calloc(1, sizeof(*log));
    disk_init(&log->disk, SEGMENT_BYTES, NULL);
    old_read(name, add_segment, &log->disk);
    for (uint32_t index = 1; index <= 4; index++)
        log->sizes[0][index] = log->sizes[1][index] = index % 2 == 1 ? SMALL : LARGE;
    log->ballot = 1;
    for (uint64_t last = 4; last <= 6; last++) {
        open_log(log);
        cr_assert(log->last[0] == last && log->last[1] == 4 && log->damages == 0);
        cr_assert_eq(atomic_load(&log->wal->format), WAL_FORMAT);
        (void)put(log, 0, LARGE);
        wal_flush(log->wal);
        crash(log);
    }
    open_log(log);
    destroy(log);
}

Test(wal_slices, a_log_of_an_earlier_format_is_replayed_and_continued_across_crashes)
{
    replay_and_continue("wal-1");
    replay_and_continue("wal-3");
}

Test(wal_slices, slices_grow_while_no_other_group_writes_and_shrink_when_one_does)
{
    struct log *log = create(NULL);
    for (unsigned i = 0; i < 50; i++) {
        put(log, 0, LARGE);
        put(log, 0, SMALL);
        wal_flush(log->wal);
    }
    put(log, 0, LARGE);
    uint64_t small = put(log, 1, SMALL);
    cr_assert(wal_step(log->wal));
    cr_assert_eq(durable(log, 0), small);
    uint64_t large = put(log, 0, LARGE);
    cr_assert(wal_step(log->wal));
    cr_assert_lt(durable(log, 0), large);
    destroy(log);
}

Test(wal_slices, more_groups_and_records_than_the_backlog_holds_wait_their_turn)
{
    struct log *log = create(NULL);
    for (uint32_t group = 0; group < GROUPS; group++)
        put(log, group, LARGE);
    for (unsigned i = 0; i < WAL_BACKLOG_MAX + 10; i++)
        put(log, GROUPS - 1, SMALL);
    wal_close(log->wal);
    open_log(log);
    for (uint32_t group = 0; group < GROUPS; group++)
        cr_assert_eq(log->last[group], group == GROUPS - 1 ? WAL_BACKLOG_MAX + 11 : 1);
    destroy(log);
}

Test(wal_slices, a_released_entry_whose_first_slices_were_recycled_leaves_its_promise)
{
    struct log *log = create(NULL);
    log->ballot = 7;
    put(log, 0, 3 * SEGMENT_BYTES);
    wal_flush(log->wal);
    uint64_t first = log->disk.segments[0].number;
    wal_release(log->wal, 0, log->released[0] = 1);
    wal_flush(log->wal);
    cr_assert_null(disk_find(&log->disk, first));
    crash(log);
    open_log(log);
    cr_assert_eq(log->damages, 0);
    cr_assert_eq(log->promised[0], 7);
    destroy(log);
}

Test(wal_slices, a_corrupt_slice_is_damage_and_not_a_torn_end)
{
    struct log *log = create(NULL);
    log->ballot = 7;
    put(log, 0, 3 * SEGMENT_BYTES);
    wal_flush(log->wal);
    crash(log);
    log->disk.segments[0].data[2 * WAL_BLOCK_BYTES + 1000] ^= 1;
    open_log(log);
    cr_assert_gt(log->damages, 0);
    cr_assert(wal_lost(log->wal, 0));
    cr_assert_eq(log->last[0], 0);
    cr_assert_eq(log->promised[0], 7);
    destroy(log);
}

/* Writes until the disk loses power. `acknowledged`: each group's last durable index. */
static void live(struct log *log, struct random *random, uint64_t acknowledged[GROUPS])
{
    while (!log->disk.powerless) {
        uint32_t group = (uint32_t)random_below(random, random_below(random, 8) == 0 ? GROUPS : 3);
        uint64_t what = random_below(random, 40);
        if (what < 2) {
            put(log, group, SLICE_BYTES + (uint32_t)random_below(random, 2 * SEGMENT_BYTES));
        } else if (what < 16) {
            put(log, group, 1 + (uint32_t)random_below(random, SLICE_BYTES / 2));
        } else if (what < 18) {
            put_words(log, random_below(random, 8) == 0 ? WAL_PROMISE : WAL_CEILING, group);
        } else if (what < 22) {
            log->released[group] += random_below(random, acknowledged[group] - log->released[group] + 1);
            wal_release(log->wal, group, log->released[group]);
        } else {
            (void)wal_step(log->wal);
        }
        for (group = 0; group < GROUPS; group++)
            while (acknowledged[group] < log->last[group] &&
                   log->tickets[group][acknowledged[group] + 1] <= durable(log, group) && !log->disk.powerless)
                acknowledged[group]++;
    }
}

Test(wal_slices, after_power_failures_each_group_has_a_prefix_with_all_that_was_acknowledged, .timeout = 120)
{
    struct random random;
    random_seed(&random, test_seed("slices under power failures"));
    for (int run = 0; run < 20 / FEWER_WITH_TSAN + 1; run++) {
        struct log *log = create(&random);
        for (int life = 0; life < 8; life++) {
            uint64_t acknowledged[GROUPS];
            memcpy(acknowledged, log->last, sizeof(acknowledged));
            log->disk.power_lost_at = log->disk.operations + 1 + random_below(&random, 80);
            live(log, &random, acknowledged);
            crash(log);
            open_log(log);
            cr_assert_eq(log->damages, 0);
            for (uint32_t group = 0; group < GROUPS; group++) {
                cr_assert_geq(log->last[group], acknowledged[group]);
                wal_release(log->wal, group, log->released[group]);
            }
        }
        destroy(log);
    }
}
