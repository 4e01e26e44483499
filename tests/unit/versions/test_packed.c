/* Pages and blocks: a store gets the same log of real commands as a shard in memory, and must give the same answers. */
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/random.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/cold/store__.h"
#include "core/versions/space.h"
#include "core/versions/step.h"
#include "core/versions/versions__.h"
#include "tests/sim/value_disk.h"
#include "twin.h"

#define KEYS        100u
#define ENTRIES_MAX 16384u
#define KIB         1024u
#define BEGINNING   UINT64_C(1800000000000000000)
#define TYPE        "text/plain"

/* Criterion's own assertions are too slow for inner loops. */
#define CHECK(condition)                                                                                               \
    do {                                                                                                               \
        if (!(condition))                                                                                              \
            cr_assert_fail("%s", #condition);                                                                          \
    } while (0)

TestSuite(packed, .timeout = 240);

static struct {
    struct random random;
    struct twin memory, stored;
    struct value_disk *disk;
    struct value_device device;
    uint32_t format;
    struct logged {
        struct entry entry;
        struct version *made;
        uint32_t count;
    } log[ENTRIES_MAX]; /* by revision */
    uint64_t last, time;
    bool disorder; /* some event times go back */
    char keys[KEYS][16];
    struct floor_mark floors[KEYS];
    struct versions_retention retention;
} world;

static uint64_t below(uint64_t bound)
{
    return random_below(&world.random, bound);
}

static struct slice key_of(uint64_t key)
{
    return slice_of(world.keys[key % KEYS]);
}

static void use_format(uint32_t format)
{
    world.format = format;
    cr_assert_eq(store_use_format(world.stored.store, format), SLUICE_OK);
}

static void begin(uint32_t format, uint64_t cache_bytes)
{
    random_seed(&world.random, test_seed("packed"));
    world.time = BEGINNING;
    for (uint32_t key = 0; key < KEYS; key++)
        (void)snprintf(world.keys[key], sizeof(world.keys[key]), "sensor/%u", key);
    world.disk = value_disk_create(below(UINT32_MAX));
    world.device = value_disk_device(world.disk, 1u << 20);
    twin_open(&world.memory, TWIN_MEMORY);
    twin_open_at(&world.stored, TWIN_REOPENED, format);
    world.stored.value_device = &world.device;
    world.stored.hot_bytes_max = 1;
    world.stored.cache_bytes = cache_bytes;
    twin_settle(&world.stored);
    use_format(format);
}

static void end(void)
{
    twin_close(&world.memory);
    twin_close(&world.stored);
    value_disk_destroy(world.disk);
    for (uint64_t revision = 1; revision <= world.last; revision++) {
        buf_unref(world.log[revision].entry.body);
        free(world.log[revision].made);
    }
}

/* ---- Writing ---- */

/* Five bytes are a reading. Longer values are random, or repetitive if their size is odd. */
static void fill_value(uint8_t *value, uint32_t size)
{
    for (uint32_t i = 0; i < size; i++)
        value[i] = (uint8_t)(size == 5  ? (i < 3 ? (uint64_t) "21."[i] : '0' + below(10))
                             : size % 2 ? i % 7
                                        : below(256));
}

static struct version add_put(struct wire_command *command, struct slice key, uint32_t size)
{
    struct version latest = {0};
    struct wire_operation *operation = (void *)((uint8_t *)command + command->size);
    *operation = (struct wire_operation){
        .kind = WIRE_PUT,
        .flags = WIRE_OBJECT_TIME,
        .key_size = (uint16_t)key.size,
        .content_type_size = sizeof(TYPE) - 1,
        .value_size = size,
        .size = (uint32_t)wire_operation_bytes(key.size, sizeof(TYPE) - 1, size),
        .object_time = (world.time / 1000000 - (world.disorder && below(6) == 0 ? below(200) : 0)) * 1000000};
    uint8_t *value = (uint8_t *)operation + wire_operation_value_offset(key.size, sizeof(TYPE) - 1);
    fill_value(value, size);
    if (versions_latest(world.memory.versions, key, false, &latest) == SLUICE_OK)
        version_release(&latest);
    struct version made = {.key = memcpy(operation + 1, key.data, key.size),
                           .content_type = memcpy((char *)(operation + 1) + key.size, TYPE, sizeof(TYPE) - 1),
                           .value = value,
                           .key_size = (uint32_t)key.size,
                           .content_type_size = sizeof(TYPE) - 1,
                           .value_size = size,
                           .flags = VERSION_OBJECT_TIME | (world.disorder && below(40) == 0 ? VERSION_DELAYED : 0),
                           .version = latest.version + 1,
                           .revision = world.last,
                           .time = world.time,
                           .object_time = operation->object_time,
                           .operation = command->operation_count++};
    CHECK(versions_mark_order(world.memory.versions, &latest, &made) == SLUICE_OK);
    command->size += operation->size;
    return made;
}

/* Logs an entry that puts `count` keys from this one on, and applies it in memory. */
static void put(uint64_t key, uint32_t count, uint32_t size)
{
    CHECK(world.last + 1 < ENTRIES_MAX);
    struct logged *logged = &world.log[++world.last];
    struct buf *body = buf_create((uint32_t)sizeof(struct wire_command) + count * (size + 72));
    struct wire_command *command = memset(body->data, 0, body->size);
    world.time += 1 + below(1000000);
    *command = (struct wire_command){.version = 1,
                                     .kind = WIRE_COMMAND_WRITE,
                                     .size = sizeof(*command),
                                     .deadline = world.time + 10000000000 - below(200000),
                                     .client = (1 + below(2)) * UINT64_C(0x9e3779b97f4a7c15),
                                     .sequence = world.last,
                                     .watermark = world.last - below(2)};
    *logged = (struct logged){.made = calloc(count + 1, sizeof(struct version)), .count = count};
    for (uint32_t i = 0; i < count; i++)
        logged->made[i] = add_put(command, key_of(key + i), size);
    body->size = command->size;
    if (world.disorder && below(20) == 0)
        body->data[below(2) == 0 ? body->size - 1 : offsetof(struct wire_command, idempotency)] ^= 1;
    logged->entry = (struct entry){.index = world.last,
                                   .ballot = 1 + world.last / 300,
                                   .opened = world.last / 300,
                                   .time = world.time,
                                   .epoch = world.memory.versions->epoch,
                                   .group = world.memory.versions->group,
                                   .kind = ENTRY_COMMAND,
                                   .body_crc = crc32c(body->data, body->size),
                                   .body = body};
    CHECK(versions_apply(world.memory.versions, &logged->entry, logged->made, count, NULL, 0) == SLUICE_OK);
}

static void catch_up(void)
{
    for (uint64_t revision = versions_applied(world.stored.versions, NULL) + 1; revision <= world.last; revision++) {
        const struct logged *logged = &world.log[revision];
        CHECK(versions_apply(world.stored.versions, &logged->entry, logged->made, logged->count, NULL, 0) == SLUICE_OK);
    }
}

/* A snapshot brings some of the missing entries, and of some batches only a part, and is then given up. */
static void deliver_in_part(void)
{
    uint64_t position = 0;
    cr_assert_eq(versions_ingest_begin(world.stored.versions, true, &position), SLUICE_OK);
    for (uint64_t revision = position + 1; revision <= world.last; revision += below(8) == 0 ? 1 + below(9) : 1) {
        const struct logged *logged = &world.log[revision];
        const uint32_t skipped = below(4) == 0 ? (uint32_t)below(logged->count + 1) : 0;
        CHECK(versions_ingest_entry(world.stored.versions, &logged->entry, logged->made + skipped,
                                    logged->count - skipped) == SLUICE_OK);
    }
}

static void enforce(struct twin *twin)
{
    versions_retain(twin->versions, &world.retention);
    for (uint32_t key = 0; key < KEYS; key++)
        if (world.floors[key].number != 0)
            cr_assert_eq(floors_put(twin->versions, key_of(key), &world.floors[key]), SLUICE_OK);
    floors_sort(twin->versions);
    cr_assert_eq(versions_compact(twin->versions, UINT64_MAX), SLUICE_OK);
    for (bool more = true; more; twin_drain(twin))
        cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
}

static void enforce_both(void)
{
    catch_up();
    enforce(&world.memory);
    enforce(&world.stored);
}

static void purge(uint64_t key)
{
    put(key, 1, 0);
    world.floors[key] = (struct floor_mark){
        .number = world.log[world.last].made[0].version, .revision = world.last, .time = world.time};
    enforce_both();
}

static void tidy(void)
{
    catch_up();
    cr_assert_eq(store__tidy(world.stored.versions->stored), SLUICE_OK);
    for (int i = 0; i < 16; i++)
        versions_indexed(world.stored.versions, world.last);
}

static void crash(void)
{
    value_disk_fail(world.disk, 0, UINT64_MAX, EIO);
    versions_destroy(world.stored.versions);
    twin_abandon(world.stored.store, world.stored.path);
    value_disk_cut_power(world.disk);
    twin_reopen(&world.stored);
    use_format(world.format);
    enforce_both();
}

/* ---- Comparing ---- */

/* The digests after each version of the expected response. A read that is deferred must have visited only those. */
static struct {
    enum { TRAIL_OFF, TRAIL_WRITES, TRAIL_CHECKS } mode;
    uint32_t digests[ENTRIES_MAX], count, at;
} trail;

static bool digest_version(void *arg, const struct version *version)
{
    uint32_t *digest = arg;
    const uint64_t fields[] = {version->version, version->revision,   version->time,     version->object_time,
                               version->flags,   version->value_size, version->operation};
    *digest = crc32c_extend(*digest, fields, sizeof(fields));
    *digest = crc32c_extend(*digest, version->key, version->key_size);
    *digest = crc32c_extend(*digest, version->content_type, version->content_type_size);
    if (version->value != NULL)
        *digest = crc32c_extend(*digest, version->value, version->value_size);
    if (trail.mode == TRAIL_WRITES)
        trail.digests[trail.count++] = *digest;
    if (trail.mode == TRAIL_CHECKS)
        CHECK(trail.at < trail.count && trail.digests[trail.at++] == *digest);
    return true;
}

enum question { HISTORY, TIMELINE, LIST, BY_TIME, BY_EVENT_TIME, BY_VERSION, QUESTIONS };

static uint64_t answer(struct versions *versions, enum question question, struct random random)
{
    const struct logged *logged = &world.log[1 + random_below(&random, world.last)];
    const struct slice key = key_of(random_below(&random, 8));
    const uint64_t from = logged->entry.time / 1000000 * 1000000, to = from + random_below(&random, 400000000);
    const bool descending = random_below(&random, 2), values = random_below(&random, 2),
               all = random_below(&random, 4) == 0;
    const struct versions_span span = {0, UINT64_MAX, all ? 0 : from, to, descending, values};
    const struct versions_timeline timeline = {all ? 0 : from, to, 0, random_below(&random, 2), descending, values};
    struct version version;
    uint32_t digest = 0;
    enum sluice_status status;
    if (question == HISTORY)
        status = versions_history(versions, key, &span, digest_version, &digest);
    else if (question == TIMELINE)
        status = versions_object_history(versions, key, &timeline, digest_version, &digest);
    else if (question == LIST)
        status = versions_list(versions, &(struct versions_range){.prefix = key, .at = to, .values = values},
                               digest_version, &digest);
    else if (question == BY_TIME)
        status = versions_by_time(versions, key, all ? world.retention.holds[0] : to, values, &version);
    else if (question == BY_EVENT_TIME)
        status = versions_by_object_time(versions, key, from, all ? to : UINT64_MAX, values, &version);
    else
        status = versions_by_version(versions, key, logged->made[0].version, values, &version);
    if (question >= BY_TIME && status == SLUICE_OK) {
        (void)digest_version(&digest, &version);
        version_release(&version);
    }
    return (uint64_t)status << 32 | digest;
}

static void compare_reads(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const enum question question = (enum question)below(QUESTIONS);
        const uint64_t wanted = answer(world.memory.versions, question, world.random);
        const uint64_t got = answer(world.stored.versions, question, world.random);
        if (got != wanted)
            cr_assert_fail("question %d: %llx, not %llx", question, (unsigned long long)got,
                           (unsigned long long)wanted);
    }
}

/* An entry that can be read must be the logged one, byte for byte. */
static enum sluice_status read_entry(uint64_t revision)
{
    struct entry got;
    struct entry_header headers[2];
    const struct entry *wanted = &world.log[revision].entry;
    const enum sluice_status status = versions_entry(world.stored.versions, revision, &got);
    if (status != SLUICE_OK)
        return status;
    entry_header_write(wanted, &headers[0]);
    entry_header_write(&got, &headers[1]);
    CHECK(memcmp(&headers[0], &headers[1], sizeof(*headers)) == 0);
    CHECK(memcmp(got.body->data, wanted->body->data, got.body->size) == 0);
    buf_unref(got.body);
    return status;
}

static bool has_a_version(const struct logged *logged)
{
    struct version version;
    for (const struct version *made = logged->made; made < logged->made + logged->count; made++)
        if (versions_here(world.memory.versions, (struct slice){made->key, made->key_size}, made->version, 0,
                          &version) == SLUICE_OK) {
            version_release(&version);
            return true;
        }
    return false;
}

/* Exactly the entries that still have a version are left. */
static void compare_entries(void)
{
    uint64_t from = 1, next = 0;
    enforce_both();
    tidy();
    for (uint64_t revision = 1; revision <= world.last; revision++) {
        if (!has_a_version(&world.log[revision]))
            continue;
        CHECK(versions_next(world.stored.versions, from, &next) == SLUICE_OK && next == revision);
        CHECK(read_entry(revision) == SLUICE_OK);
        from = revision + 1;
    }
    CHECK(versions_next(world.stored.versions, from, &next) == SLUICE_NOT_FOUND);
}

struct census {
    uint64_t records[UINT8_MAX + 1]; /* by kind */
    uint64_t matches;
};

static struct census take_census(struct slice sought)
{
    struct census census = {0};
    struct cold_range range = {.end = "Z", .end_size = 1};
    struct slice name, stored;
    cold__range_open(&range, &world.stored.store->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); cold__range_at(&range, &name, &stored);
         rocksdb_iter_next(range.iterator)) {
        census.records[*(const uint8_t *)name.data]++;
        census.matches += sought.size > 0 && memmem(stored.data, stored.size, sought.data, sought.size) != NULL;
    }
    cr_assert_eq(cold__range_close(&range, &world.stored.store->cold), SLUICE_OK);
    return census;
}

/* ---- Random work ---- */

static void write_burst(void)
{
    static const uint32_t sizes[] = {5, 5, 5, 0, 40, 201, 300, KIB, KIB + 1, 5000};
    const uint32_t usual = sizes[below(9)], keys = 1 + (uint32_t)below(8);
    for (uint64_t left = below(below(3) == 0 ? 150 : 12); left > 0; left--)
        if (below(100) == 0)
            put(0, KEYS, 5);
        else
            put(below(keys), below(8) == 0 ? (uint32_t)below(5) : 1, below(10) == 0 ? sizes[below(10)] : usual);
}

static void advance_retention(void)
{
    struct versions_retention *retention = &world.retention;
    const uint64_t reached = retention->rule_count == 0 ? BEGINNING : retention->rules[retention->rule_count - 1].time;
    const uint64_t time = reached + below((world.time - reached) / 2 + 1);
    if (retention->hold_count < 2)
        retention->holds[retention->hold_count++] = (reached + time) / 2;
    else if (below(3) == 0)
        retention->hold_count = 0;
    versions_retention_rule(retention, time, below(2) == 0 ? 1 : 20);
    enforce_both();
}

static void work(uint32_t rounds)
{
    for (uint32_t round = 0; round < rounds; round++) {
        write_burst();
        while (world.format >= COLD_FORMAT_PACKED && below(5) == 0)
            deliver_in_part();
        catch_up();
        const uint64_t what = below(32);
        if (what < 12)
            twin_drain(&world.stored);
        else if (what < 16)
            tidy();
        else if (what < 19)
            advance_retention();
        else if (what < 20)
            purge(below(8));
        else if (what < 23)
            store__flush_now(world.stored.store);
        else if (what < 24)
            value_disk_fail(world.disk, below(4), 1, ENOSPC);
        else if (what < 26)
            crash();
        compare_reads(12);
    }
}

static void work_across_an_upgrade(uint64_t cache_bytes)
{
    begin(COLD_FORMAT_VALUES, cache_bytes);
    world.disorder = true;
    put(0, KEYS, 5);
    work(15);
    cr_assert_eq(take_census((struct slice){0}).records['G'], 0);
    use_format(COLD_FORMAT_PACKED);
    work(90 / FEWER_WITH_TSAN);
    compare_entries();
    /* When one entry has replaced everything, no other record is left. */
    world.disorder = false;
    put(0, KEYS, 5);
    world.retention.hold_count = 0;
    versions_retention_rule(&world.retention, world.time, 1);
    compare_entries();
    const struct census left = take_census((struct slice){0});
    cr_assert(left.records['I'] == KEYS && left.records['O'] == KEYS && left.records['E'] == 1 &&
              left.records['T'] == 1);
    cr_assert_eq(left.records['C'] + left.records['G'] + left.records['H'] + left.records['L'], 0);
    end();
}

Test(packed, random_work_with_crashes_agrees_across_an_upgrade)
{
    work_across_an_upgrade(0);
}

Test(packed, the_same_without_caches)
{
    work_across_an_upgrade(1);
}

/* ---- Single promises ---- */

Test(packed, readings_of_slow_sensors_settle_at_24_bytes)
{
    begin(COLD_FORMAT_PACKED, 0);
    for (uint64_t reading = 1; reading <= (uint64_t)100 * KEYS; reading++) {
        put(reading, 1, 5);
        catch_up();
        if (reading % 50 == 0)
            twin_drain(&world.stored);
    }
    tidy();
    rocksdb_compact_range(world.stored.store->cold.db, NULL, 0, NULL, 0);
    const uint64_t bytes = store__property(world.stored.store, "rocksdb.live-sst-files-size");
    cr_assert_leq(bytes, 24 * world.last, "%.1f bytes each", (double)bytes / (double)world.last);
    cr_assert_eq(store__property(world.stored.store, "rocksdb.live-blob-file-size"), 0);
    compare_reads(100);
    end();
}

static void put_row(uint32_t count, uint32_t size)
{
    for (uint32_t key = 0; key < count; key++)
        put(key, 1, size);
    tidy();
}

static uint64_t copies_of(uint64_t revision)
{
    const struct version *made = world.log[revision].made;
    return take_census((struct slice){made->value, made->value_size}).matches;
}

Test(packed, removed_values_leave_their_pages_and_blocks)
{
    begin(COLD_FORMAT_PACKED, 0);
    put_row(10, 16);
    put_row(40, KIB);
    cr_assert(copies_of(3) == 2 && copies_of(4) == 2 && value_disk_figures(world.disk).allocated_bytes > 0);
    purge(2); /* rewrites without being asked to */
    while (take_census((struct slice){0}).records['H'] > 0)
        twin_drain(&world.stored);
    cr_assert(copies_of(3) == 0 && copies_of(13) == 0 && copies_of(4) == 2);
    twin_settle(&world.stored);
    while (value_disk_figures(world.disk).allocated_bytes > 0)
        twin_drain(&world.stored);
    /* Retention's rewrite waits, but survives a restart. */
    versions_retention_rule(&world.retention, world.log[14].entry.time, 1);
    enforce_both();
    twin_settle(&world.stored);
    compare_entries();
    cr_assert(copies_of(4) == 0 && copies_of(5) == 2);
    end();
}

Test(packed, a_crash_leaves_no_sweep_without_the_entry_that_allowed_it)
{
    struct cold_state state;
    begin(COLD_FORMAT_PACKED, 0);
    struct versions *versions = world.stored.versions;
    put_row(1, 16);
    put_row(1, 16);
    cr_assert_eq(versions_compact(versions, 2), SLUICE_OK);
    versions_retention_rule(&world.retention, world.time, 1);
    put(0, 0, 0); /* stands for the entry with that rule */
    catch_up();
    versions_retain(versions, &world.retention);
    for (bool more = true; more; usleep(1000)) /* a drain would end the window */
        cr_assert_eq(versions_sweep(versions, &more), SLUICE_OK);
    /* A flush can make this state durable at any time. */
    cr_assert_eq(cold_state(versions->cold, versions->group, &state), SLUICE_OK);
    cr_assert(read_entry(1) == SLUICE_GONE && state.applied == 3);
    end();
}

/* Forgets the log beyond this revision, as a forced recovery can. */
static void lose_log(uint64_t kept)
{
    for (; world.last > kept; world.last--) {
        buf_unref(world.log[world.last].entry.body);
        free(world.log[world.last].made);
    }
    cr_assert_eq(versions_erase(world.memory.versions), SLUICE_OK);
    for (const struct logged *logged = &world.log[1]; logged <= &world.log[kept]; logged++)
        CHECK(versions_apply(world.memory.versions, &logged->entry, logged->made, logged->count, NULL, 0) == SLUICE_OK);
}

Test(packed, an_unfinished_snapshot_of_a_lost_history_replaces_no_later_write)
{
    struct dedup_record records[] = {{.key = {1}, .revision = 10, .second = 1},
                                     {.key = {2}, .revision = 12, .second = 1}};
    struct dedup_record got;
    begin(COLD_FORMAT_PACKED, 0);
    put(0, KEYS, 5);
    while (world.last < 300)
        write_burst();
    deliver_in_part();
    cr_assert_eq(dedup_ingest(world.stored.versions, records, 2), SLUICE_OK);
    twin_settle(&world.stored);
    lose_log(10);
    while (world.last < 300)
        write_burst();
    catch_up();
    twin_settle(&world.stored);
    compare_reads(200);
    compare_entries();
    cr_assert_eq(dedup_advance(world.stored.versions, 1), SLUICE_OK);
    cr_assert_eq(dedup_find(world.stored.versions, records[0].key, &got), SLUICE_OK);
    cr_assert_eq(dedup_find(world.stored.versions, records[1].key, &got), SLUICE_NOT_FOUND);
    end();
}

Test(packed, rewritten_table_blocks_count_toward_the_next_compaction)
{
    begin(COLD_FORMAT_PACKED, 0);
    put_row(KEYS, 40);
    purge(0);
    tidy();
    cr_assert_geq(atomic_load(&world.stored.store->dropped_bytes), (uint64_t)KEYS * 40);
    end();
}

/* Such a search would also step over all deleted marks. */
Test(packed, only_a_start_searches_for_untidy_spans)
{
    cold_key key;
    char *failure = NULL;
    begin(COLD_FORMAT_PACKED, 0);
    put_row(10, 16);
    rocksdb_put(world.stored.store->cold.db, world.stored.store->write_options, (const char *)key,
                span_key(key, 'H', world.stored.versions->group, ENTRIES_MAX), "", 1, &failure);
    cr_assert_null(failure);
    purge(2);
    tidy();
    cr_assert(copies_of(3) == 0 && take_census((struct slice){0}).records['H'] == 1);
    twin_settle(&world.stored);
    tidy();
    cr_assert_eq(take_census((struct slice){0}).records['H'], 0);
    end();
}

static _Thread_local unsigned reads_that_waited;

static int read_uncached(void *context, int handle, uint64_t offset, void *data, uint32_t size, bool waits)
{
    reads_that_waited += waits;
    return waits ? value_disk_device(world.disk, 1u << 20).read(context, handle, offset, data, size, true) : EAGAIN;
}

Test(packed, another_thread_waits_for_the_disk)
{
    begin(COLD_FORMAT_PACKED, 0);
    put_row(40, KIB);
    world.device.read = read_uncached;
    twin_settle(&world.stored);
    versions_read_as(world.stored.versions, &versions_patient);
    cr_assert_eq(read_entry(7), SLUICE_AGAIN);
    struct versions_fetch *fetch = versions_awaited(world.stored.versions);
    while (!versions_fetch_done(fetch))
        twin_drain(&world.stored);
    cr_assert(read_entry(7) == SLUICE_OK && reads_that_waited == 0);
    versions_fetch_release(fetch);
    end();
}

static uint64_t miss_factor; /* chooses the blocks; 0: none */
static struct {
    bool on;
    uint32_t count;
} blob_misses;

static bool is_blob_file(int fd)
{
    char link[32], path[PATH_MAX] = "";
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, ".blob") != NULL;
}

/* Replaces the C library's, so that the kernel's cache lacks a quarter of the blocks. */
ssize_t preadv2(int fp, const struct iovec *iovec, int count, off_t offset, int flags)
{
    (void)flags;
    if (blob_misses.on && is_blob_file(fp))
        blob_misses.count++;
    else if (((uint64_t)offset + 1) * miss_factor >> 62 != 1)
        return preadv(fp, iovec, count, offset);
    errno = EAGAIN;
    return -1;
}

/* Returns how often the read was deferred. */
static uint32_t compare_in_steps(enum question question)
{
    struct versions *versions = world.stored.versions;
    struct versions_fetch *fetch = NULL;
    miss_factor = random_next(&world.random);
    trail.mode = TRAIL_WRITES;
    trail.count = 0;
    const uint64_t wanted = answer(world.memory.versions, question, world.random);
    trail.mode = TRAIL_CHECKS;
    for (uint32_t deferred = 0;; deferred++) {
        CHECK(deferred < 5000);
        while (!versions_step_begin(versions, fetch))
            (void)usleep(20);
        trail.at = 0;
        const uint64_t got = answer(versions, question, world.random);
        CHECK(!versions->fetches.waits);
        const bool complete = versions_step_end(versions, &fetch);
        CHECK(got == wanted || (!complete && got >> 32 == SLUICE_AGAIN));
        if (got == wanted) {
            versions_fetch_release(fetch);
            trail.mode = TRAIL_OFF;
            return deferred;
        }
    }
}

/* RocksDB opens 16 tables at its start, and the others when they are read. */
static void reopen_with_many_tables(void)
{
    rocksdb_t *db = world.stored.store->cold.db;
    char *failure = NULL;
    rocksdb_set_options(db, 2, (const char *[]){"target_file_size_base", "block_based_table_factory"},
                        (const char *[]){"1000", "{block_size=256}"}, &failure);
    cr_assert_null(failure, "%s", failure);
    rocksdb_compact_range(db, NULL, 0, NULL, 0);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(db);
    cr_assert_gt(rocksdb_livefiles_count(files), 20, "%d", rocksdb_livefiles_count(files));
    rocksdb_livefiles_destroy(files);
    crash();
}

static void compare_with_misses(void)
{
    uint32_t deferred = 0;
    begin(COLD_FORMAT_VALUES, 1);
    world.disorder = true;
    for (uint32_t round = 0; round < 6; round++) {
        if (round == 2)
            use_format(COLD_FORMAT_PACKED);
        work(4);
        tidy();
        store__flush_now(world.stored.store);
        if (round == 5)
            reopen_with_many_tables();
        put(below(8), 2, 5);
        catch_up();
        for (uint32_t i = 0; i < 60; i++)
            deferred += compare_in_steps((enum question)below(QUESTIONS));
    }
    cr_assert(deferred > 100 && !store_damaged(world.stored.store), "%u", deferred);
    end();
}

Test(packed, a_miss_at_any_read_defers_the_step_and_never_changes_its_result)
{
    compare_with_misses();
}

/* With this seed, a block that one attempt finds in RocksDB's cache is missing in the next. */
Test(packed, a_miss_at_any_read_lets_the_step_advance)
{
    cr_assert_eq(setenv("SLUICE_SEED", "892592375", 1), 0);
    compare_with_misses();
}

Test(packed, a_deferred_blob_starts_no_search_for_a_corrupt_one)
{
    struct versions_fetch *fetch = NULL;
    uint64_t next = 0;
    begin(COLD_FORMAT_VALUES, 1);
    put(0, 1, 2 * KIB);
    catch_up();
    tidy();
    store__flush_now(world.stored.store);
    struct cold cold = *world.stored.versions->cold;
    cold.gaps = UINT64_MAX;
    blob_misses.on = true;
    cr_assert(versions_step_begin(world.stored.versions, NULL));
    cr_assert_eq(cold_next(&cold, world.stored.versions->group, 1, 50, &next), SLUICE_AGAIN);
    cr_assert_not(versions_step_end(world.stored.versions, &fetch));
    cr_assert_eq(blob_misses.count, 1, "%u", blob_misses.count);
    versions_fetch_release(fetch);
    end();
}

static void corrupt_in_file(uint64_t revision, uint32_t at)
{
    struct span span;
    struct value_extent extent;
    const struct cold *cold = &world.stored.store->cold;
    cr_assert_eq(span_read(cold, world.stored.versions->group, revision, &span), SLUICE_OK);
    cr_assert_eq(values_extent_find(cold, span.group, span_head(&span, revision), &extent), SLUICE_OK);
    extent.place.offset += span_file_offset(&span, span_head(&span, revision), revision) + at;
    cr_assert(value_disk_flip(world.disk, extent.place));
}

static void expect_corrupt(uint64_t mask)
{
    for (uint64_t revision = 1; revision <= 40; revision++)
        cr_assert_eq(read_entry(revision), mask >> revision & 1 ? SLUICE_CORRUPT : SLUICE_OK, "%d", (int)revision);
}

static void corrupt_and_repair(uint32_t size)
{
    begin(COLD_FORMAT_PACKED, 0);
    put_row(40, size);
    corrupt_in_file(1, 0);
    corrupt_in_file(7, 30);
    corrupt_in_file(20, size == KIB ? 1000 : 20);
    expect_corrupt(1u << 1 | 1u << 7 | 1u << 20);
    cr_assert_eq(versions_repair(world.stored.versions, &world.log[1].entry), SLUICE_OK);
    tidy();
    expect_corrupt(1u << 7 | 1u << 20);
    cr_assert_eq(versions_repair(world.stored.versions, &world.log[7].entry), SLUICE_OK);
    expect_corrupt(1u << 20);
    /* A repair that comes after a purge revives nothing. */
    purge(19);
    cr_assert_eq(versions_repair(world.stored.versions, &world.log[20].entry), SLUICE_OK);
    compare_entries();
    end();
}

Test(packed, a_flipped_bit_in_a_file_block_costs_one_entry)
{
    corrupt_and_repair(KIB);
}

Test(packed, the_same_with_compressed_entries)
{
    corrupt_and_repair(KIB + 1);
}

Test(packed, a_flipped_bit_in_a_batch_of_readings_costs_one_entry)
{
    char pattern[96];
    glob_t blobs;
    begin(COLD_FORMAT_PACKED, 0);
    for (uint32_t i = 0; i < 40; i++)
        put(0, i == 0 ? 10 : 1, 5);
    tidy();
    expect_corrupt(0);
    twin_settle(&world.stored);
    (void)snprintf(pattern, sizeof(pattern), "%s/*.blob", world.stored.path);
    cr_assert_eq(glob(pattern, 0, NULL, &blobs), 0);
    FILE *file = fopen(blobs.gl_pathv[0], "r+be");
    cr_assert(file != NULL && fseek(file, 150, SEEK_SET) == 0);
    const int byte = fgetc(file);
    cr_assert(fseek(file, 150, SEEK_SET) == 0 && fputc(byte ^ 1, file) != EOF && fclose(file) == 0);
    globfree(&blobs);
    expect_corrupt(1u << 1);
    cr_assert(!store_damaged(world.stored.store));
    cr_assert_eq(versions_repair(world.stored.versions, &world.log[1].entry), SLUICE_OK);
    compare_entries();
    end();
}

Test(packed, idempotency_records_are_found_in_both_formats_and_after_a_second_delivery)
{
    struct dedup_record records[40] = {0}, got[40];
    begin(COLD_FORMAT_VALUES, 0);
    struct versions *versions = world.stored.versions;
    cr_assert_eq(dedup_advance(versions, 1), SLUICE_OK);
    for (uint8_t i = 0; i < 40; i++)
        records[i] = (struct dedup_record){.key = {i, 1}, .revision = i + 1u, .version = i, .second = 1};
    cr_assert_eq(dedup_ingest(versions, records, 18), SLUICE_OK);
    for (uint32_t i = 0; i < 40; i++) {
        if (i == 10) {
            use_format(COLD_FORMAT_PACKED);
            cr_assert_eq(dedup_ingest(versions, records + 10, 20), SLUICE_OK);
        }
        cr_assert_eq(dedup_add(versions, &records[i]), SLUICE_OK);
        put(0, 1, 5);
        catch_up();
        if (i % 3 == 0)
            twin_drain(&world.stored);
    }
    for (uint32_t i = 0; i < 40; i++) {
        uint32_t count = 40;
        cr_assert(dedup_find(versions, records[i].key, got) == SLUICE_OK && got[0].version == i);
        cr_assert_eq(dedup_read(versions, i + 1, i + 11, got, &count), SLUICE_OK);
        cr_assert(count == MIN(11, 40 - i) && memcmp(got, records + i, count * sizeof(*got)) == 0);
    }
    cr_assert_lt(take_census((struct slice){0}).records['K'], 40 + 18 + 5);
    end();
}

Test(packed, a_key_that_is_written_while_idempotency_records_expire_passes_the_key_filter)
{
    cold_key prefix;
    begin(COLD_FORMAT_VALUES, 0);
    struct versions *versions = world.stored.versions;
    struct key_filter *filter = world.stored.store->cold.filter;
    const struct slice name = {prefix, cold__index_prefix(prefix, versions->group, key_of(1))};
    for (uint32_t i = 0; i < KEY_FILTER_MISSES; i++)
        key_filter_missed(filter);
    put_row(1, 5);
    while (!key_filter_excludes(filter, name))
        twin_drain(&world.stored);
    cr_assert(dedup_advance(versions, 1) == SLUICE_OK && dedup_advance(versions, 2 * DEDUP_WINDOW_S) == SLUICE_OK);
    put_row(2, 5);
    cr_assert(!key_filter_excludes(filter, name));
    end();
}

/* ---- Purges, full disks and unreadable records ---- */

struct record {
    cold_key name;
    uint8_t value[COLD_TABLE_BYTES_MAX];
    size_t name_size, size;
};

static struct record last_record(char kind)
{
    struct record record = {0};
    struct cold_range range = {.from = {(uint8_t)kind}, .from_size = 1, .end = {(uint8_t)(kind + 1)}, .end_size = 1};
    struct slice name, stored;
    cold__range_open(&range, &world.stored.store->cold, false);
    rocksdb_iter_seek_to_last(range.iterator);
    if (cold__range_at(&range, &name, &stored)) {
        memcpy(record.name, name.data, record.name_size = name.size);
        memcpy(record.value, stored.data, record.size = stored.size);
    }
    cr_assert_eq(cold__range_close(&range, &world.stored.store->cold), SLUICE_OK);
    return record;
}

/* A second call ends the fault. */
static void flip_record(struct record *record)
{
    char *failure = NULL;
    record->value[0] ^= 1;
    rocksdb_put(world.stored.store->cold.db, world.stored.store->write_options, (const char *)record->name,
                record->name_size, (const char *)record->value, record->size, &failure);
    cr_assert(failure == NULL && record->size > 0);
}

static void retain_from(uint64_t revision)
{
    versions_retention_rule(&world.retention, world.log[revision].entry.time, 1);
    enforce_both();
}

/* A purge cannot find what retention has removed from the index. */
Test(packed, further_changes_do_not_postpone_the_rewrite_of_a_block_with_a_removed_value)
{
    begin(COLD_FORMAT_PACKED, 0);
    put_row(10, 16);
    put_row(10, 16);
    retain_from(11);
    const struct record first = last_record('H');
    put(0, 1, 16);
    retain_from(12);
    const struct record later = last_record('H');
    cr_assert(memcmp(first.value, later.value, sizeof(uint64_t)) == 0 || copies_of(1) == 0);
    end();
}

static uint64_t nearly_nothing(const char *path, uint64_t *total)
{
    (void)path;
    *total = 1u << 30;
    return 12u << 20;
}

Test(packed, a_purge_rewrites_its_blocks_on_a_full_disk_and_adds_nothing)
{
    begin(COLD_FORMAT_PACKED, 0);
    put_row(10, 16);
    for (int i = 0; i < 12; i++) /* more than may be rewritten between two compactions */
        put_row(50, 4 * KIB);
    const uint64_t before = value_disk_figures(world.disk).allocated_bytes,
                   records = take_census((struct slice){0}).records['E'];
    world.stored.free_bytes = nearly_nothing;
    twin_settle(&world.stored);
    store_want_space(world.stored.store, true);
    purge(0);
    for (const uint64_t until_ns = clock_monotonic_ns() + 30 * NS_PER_S; last_record('H').size > 0; usleep(20000))
        CHECK(clock_monotonic_ns() < until_ns);
    cr_assert(copies_of(1) == 0 && take_census((struct slice){0}).records['E'] <= records);
    twin_settle(&world.stored);
    while (value_disk_figures(world.disk).allocated_bytes > before - (uint64_t)12 * 4 * KIB)
        usleep(1000);
    compare_entries();
    end();
}

static void drop_behind_unreadable(char kind)
{
    begin(COLD_FORMAT_PACKED, 0);
    put(0, 2, 5000);
    put_row(10, 16);
    put_row(40, KIB);
    put_row(40, 5000);
    struct record record = last_record(kind);
    flip_record(&record);
    twin_settle(&world.stored);
    retain_from(world.last);
    tidy();
    flip_record(&record);
    twin_settle(&world.stored);
    compare_entries();
    const struct census left = take_census((struct slice){0});
    cr_assert_eq(left.records['C'] + left.records['L'] + left.records['T'] + left.records['U'], 0);
    end();
}

Test(packed, entries_go_once_their_directory_is_readable_again)
{
    drop_behind_unreadable('G');
}

Test(packed, a_batch_goes_once_its_count_is_readable_again)
{
    drop_behind_unreadable('T');
}

Test(packed, a_block_whose_extent_is_unreadable_is_freed_without_a_restart)
{
    uint64_t freed = 0;
    begin(COLD_FORMAT_PACKED, 0);
    put_row(40, KIB);
    put_row(40, 5);
    twin_settle(&world.stored);
    cr_assert_eq(values_collect(world.stored.store, &freed), SLUICE_OK);
    struct record extent = last_record('L');
    flip_record(&extent);
    retain_from(world.last);
    cr_assert_eq(values_collect(world.stored.store, &freed), SLUICE_OK);
    cr_assert_eq(value_disk_figures(world.disk).allocated_bytes, 0);
    end();
}

Test(packed, an_unreadable_pack_of_idempotency_records_costs_no_later_record)
{
    struct dedup_record records[10], got[10];
    struct record pack = {0};
    begin(COLD_FORMAT_PACKED, 0);
    struct versions *versions = world.stored.versions;
    cr_assert_eq(dedup_advance(versions, 1), SLUICE_OK);
    for (uint8_t i = 0; i < 10; i++) {
        records[i] = (struct dedup_record){.key = {i, 1}, .revision = i + 1u, .version = i, .second = 1};
        cr_assert_eq(dedup_add(versions, &records[i]), SLUICE_OK);
        put_row(1, 5);
        cr_assert_eq(store__dedup_find(versions->stored, 1, records[i].key, world.last, got), SLUICE_OK);
        if (i == 1)
            pack = last_record('K');
        if (i == 1 || i == 3)
            flip_record(&pack);
    }
    for (uint32_t i = 0; i < 8; i++) {
        uint32_t count = 3;
        cr_assert(dedup_find(versions, records[i].key, got) == SLUICE_OK && got[0].version == i);
        cr_assert_eq(dedup_read(versions, i + 1, 10, got, &count), SLUICE_OK);
        cr_assert(count == 3 && memcmp(got, records + i, count * sizeof(*got)) == 0);
    }
    end();
}

/* In a blob file, one flipped bit would end every collection and not count as a corrupt index. */
Test(packed, the_extents_of_a_scattered_batch_stay_in_the_tables_and_go_with_it)
{
    uint64_t freed = 0;
    begin(COLD_FORMAT_PACKED, 0);
    put_row(1, 5);
    struct store *store = world.stored.store;
    put(0, KEYS, VALUE_BYTES_MIN);
    struct value_set *set = value_set_queue(store->cold.values, world.log[2].entry.body, false);
    value_set_await(set);
    for (uint32_t i = 0; i < KEYS; i += 2) { /* as if it shared the values of other entries */
        const struct value_span span = set->parts[i].span;
        set->parts[i].span = set->parts[i + 1].span;
        set->parts[i + 1].span = span;
    }
    tidy();
    value_set_release(set);
    cr_assert_eq(take_census((struct slice){0}).records['L'], 3);
    cr_assert(values_collect(store, &freed) == SLUICE_OK && freed == 0);
    put_row(KEYS, 5);
    retain_from(world.last);
    cr_assert(values_collect(store, &freed) == SLUICE_OK && value_disk_figures(world.disk).allocated_bytes == 0);
    end();
}
