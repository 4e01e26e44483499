/* A long history against plain RocksDB: reads by version and time, puts, space, and opening after a crash.
 *
 * usage: versions_bench [--dir DIR] [--versions N] [--keys N] [--value BYTES] [--rounds N] [--reads N] [--commits N]
 * [--cache-bytes N] [--keep]
 *
 * The data lie in DIR/sluice-versions-bench (DIR: /tmp), which is erased before and after. With --keep they stay, and a
 * later run with --keep takes them as they are.
 * A process of its own fills log and store as a node does, with eight shards and the defaults of a node, and is killed
 * in the middle of its work once it has put N versions. What it left is opened (timed) and compared with what it had
 * acknowledged. The same keys, versions and values then go into a RocksDB with the very options of the store, and a
 * cache as large as all of ours. Each read of ours is followed by the plain get of the same value, each commit by a
 * synced write batch of the same bytes. Values do not compress, and each one that is read is checked. Prints a table,
 * and as the last line the figures as JSON. */
#include <dirent.h>
#include <getopt.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/random.h"
#include "core/versions/cold/cold.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions.h"
#include "core/versions/wal/wal.h"
#include "protocol/wire.h"
#include "tests/bench/lib/percentile.h"

#define SHARDS        8u
#define OWN_DIRECTORY "sluice-versions-bench"
#define LOAD_GROUP    256u
#define GROUP_MAX     256u
#define ROUNDS_MAX    32u
#define TIME_BASE     UINT64_C(1700000000000000000)
#define TIME_STEP     (100 * NS_PER_US)
#define CONTENT_TYPE  "application/octet-stream"

static struct {
    char directory[256];
    uint64_t versions;
    uint64_t cache_bytes;                               /* as a node's, and dealt out as in node/node.c */
    uint32_t keys, value_bytes, rounds, reads, commits; /* the last two: in each round */
    bool keep;
} options = {"/tmp/" OWN_DIRECTORY, 200000, 256u << 20, 10000, 1024, 7, 2000, 200, false};

static void check(enum sluice_status status, const char *what, const char *why)
{
    if (status == SLUICE_OK)
        return;
    fprintf(stderr, "versions_bench: %s: %s %s\n", what, sluice_status_text(status), why);
    exit(1);
}

static void expect(bool holds, const char *what)
{
    if (holds)
        return;
    fprintf(stderr, "versions_bench: wrong: %s\n", what);
    exit(1);
}

/* ---- What is put: the n-th put's key follows from a seed, its version from those before it ---- */

struct sequence {
    struct random random;
    uint32_t *counts; /* versions so far, by key */
    uint64_t done;
};

static void sequence_init(struct sequence *self)
{
    *self = (struct sequence){.counts = calloc(options.keys, sizeof(uint32_t))};
    expect(self->counts != NULL, "no memory");
    random_seed(&self->random, 1);
}

static uint32_t sequence_next(struct sequence *self)
{
    uint32_t key = (uint32_t)random_below(&self->random, options.keys);
    self->counts[key]++;
    self->done++;
    return key;
}

static uint32_t key_name(char out[32], uint32_t key)
{
    return (uint32_t)snprintf(out, 32, "farm/cow%08u", key);
}

static uint64_t value_seed(uint32_t key, uint64_t version)
{
    return (uint64_t)key << 32 | version;
}

static void value_write(uint8_t *out, uint32_t key, uint64_t version)
{
    uint64_t state = value_seed(key, version);
    for (uint32_t i = 0; i + 8 <= options.value_bytes; i += 8) {
        memcpy(out + i, &state, 8);
        state = (state ^ state >> 29) * UINT64_C(0xbf58476d1ce4e5b9) + i;
    }
}

static void value_check(const void *value, size_t size, uint32_t key, uint64_t version)
{
    uint64_t seed = 0;
    if (size == options.value_bytes)
        memcpy(&seed, value, sizeof(seed));
    expect(seed == value_seed(key, version), "another value than was put");
}

/* ---- Ours: log, store and eight shards, as in a node ---- */

struct shard {
    struct versions *versions;
    uint64_t revision;
};
static struct {
    struct wal *wal;
    struct store *store;
    struct shard shards[SHARDS];
    uint64_t puts; /* times rise with them */
} ours;

static struct entry make_entry(uint32_t key, uint64_t version)
{
    char name[32];
    uint32_t name_size = key_name(name, key), type_size = sizeof(CONTENT_TYPE) - 1;
    size_t size = wire_operation_bytes(name_size, type_size, options.value_bytes);
    struct buf *body = buf_create((uint32_t)(sizeof(struct wire_command) + size));
    expect(body != NULL, "no memory");
    memset(body->data, 0, body->size);
    struct wire_command *command = (struct wire_command *)body->data;
    struct wire_operation *operation = (struct wire_operation *)(command + 1);
    *command = (struct wire_command){.version = 1,
                                     .kind = WIRE_COMMAND_WRITE,
                                     .operation_count = 1,
                                     .size = body->size,
                                     .client = UINT64_C(0x5bd1e995a7c3f211),
                                     .sequence = ours.puts + 1,
                                     .watermark = ours.puts};
    *operation = (struct wire_operation){.kind = WIRE_PUT,
                                         .key_size = (uint16_t)name_size,
                                         .content_type_size = (uint16_t)type_size,
                                         .value_size = options.value_bytes,
                                         .size = (uint32_t)size};
    uint8_t *at = (uint8_t *)(operation + 1);
    memcpy(at, name, name_size);
    memcpy(at + name_size, CONTENT_TYPE, type_size);
    value_write((uint8_t *)operation + wire_operation_value_offset(name_size, type_size), key, version);
    struct shard *shard = &ours.shards[key % SHARDS];
    return (struct entry){.index = ++shard->revision,
                          .ballot = 65537,
                          .time = TIME_BASE + ++ours.puts * TIME_STEP,
                          .epoch = 1,
                          .group = 1 + key % SHARDS,
                          .kind = ENTRY_COMMAND,
                          .body_crc = crc32c(body->data, body->size),
                          .body = body};
}

static const void *entry_value(const struct entry *entry)
{
    return entry->body->data + entry->body->size - wire_pad(options.value_bytes);
}

static struct wire_operation_view entry_put(const struct entry *entry)
{
    const struct wire_command *command;
    struct wire_operation_view view;
    size_t offset = 0;
    const char *why = "";
    check(wire_command_read(entry->body->data, entry->body->size, &command, &why), "command", why);
    expect(wire_operation_next(command, &offset, &view) == 1, "a command without an operation");
    return view;
}

static struct slice entry_key(const struct entry *entry)
{
    struct wire_operation_view view = entry_put(entry);
    return (struct slice){view.key, view.operation->key_size};
}

/* What a shard's state machine does with a put: looks the newest number up and makes the next. */
static void apply_entry(const struct entry *entry)
{
    struct versions *versions = ours.shards[entry->group - 1].versions;
    struct wire_operation_view view = entry_put(entry);
    struct version latest;
    struct slice key = {view.key, view.operation->key_size};
    enum sluice_status status = versions_latest(versions, key, false, &latest);
    expect(status == SLUICE_OK || status == SLUICE_NOT_FOUND, "the newest version cannot be read");
    const struct version made = {
        .key = view.key,
        .key_size = view.operation->key_size,
        .content_type = view.content_type,
        .content_type_size = view.operation->content_type_size,
        .value = view.value,
        .value_size = view.operation->value_size,
        .version = status == SLUICE_OK ? latest.version + 1 : 1,
        .revision = entry->index,
        .time = entry->time,
        .object_time = entry->time,
    };
    if (status == SLUICE_OK)
        version_release(&latest);
    check(versions_apply(versions, entry, &made, 1, NULL, 0), "apply", "");
}

/* What the log brings back: as with a node, it is applied when all of it is there. */
static struct {
    struct entry *entries;
    uint64_t count, room;
} back;

static void replay(void *arg, const struct wal_record *record)
{
    (void)arg;
    if (record->type != WAL_ENTRY ||
        record->entry.index <= versions_applied(ours.shards[record->group - 1].versions, NULL))
        return;
    if (back.count == back.room) {
        back.room = 2 * back.room + 1024;
        back.entries = realloc(back.entries, back.room * sizeof(*back.entries));
        expect(back.entries != NULL, "no memory");
    }
    back.entries[back.count++] = record->entry;
    buf_ref(record->entry.body);
}

static void apply_back(void)
{
    struct slice *keys = calloc(back.count + 1, sizeof(*keys));
    expect(keys != NULL, "no memory");
    for (uint32_t group = 1; group <= SHARDS; group++) {
        uint32_t count = 0;
        for (uint64_t i = 0; i < back.count; i++)
            if (back.entries[i].group == group)
                keys[count++] = entry_key(&back.entries[i]);
        versions_learn(ours.shards[group - 1].versions, keys, count);
    }
    for (uint64_t i = 0; i < back.count; i++) {
        apply_entry(&back.entries[i]);
        buf_unref(back.entries[i].body);
    }
    free(keys);
    back.count = 0;
}

static void ours_open(uint64_t *replayed)
{
    char path[300], error[512] = "";
    snprintf(path, sizeof(path), "%s/ours/store", options.directory);
    const struct store_options store = {.path = path, .cache_bytes = options.cache_bytes / 2};
    check(store_open(&store, &ours.store, error, sizeof(error)), "store", error);
    for (uint32_t i = 0; i < SHARDS; i++) {
        const struct versions_options shard = {
            .group = i + 1, .epoch = 1, .store = ours.store, .hot_bytes_max = options.cache_bytes / SHARDS};
        check(versions_create(&shard, &ours.shards[i].versions), "versions", "");
    }
    struct wal_options log = {.thread = true};
    snprintf(path, sizeof(path), "%s/ours/log", options.directory);
    check(wal_device_open_directory(path, 0, &log.device, error, sizeof(error)), "log", error);
    check(wal_open(&log, replay, NULL, &ours.wal, error, sizeof(error)), "log", error);
    *replayed = back.count;
    apply_back();
    ours.puts = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        uint64_t time;
        ours.shards[i].revision = versions_applied(ours.shards[i].versions, &time);
        ours.puts += ours.shards[i].revision;
    }
}

static void ours_close(void)
{
    for (uint32_t i = 0; i < SHARDS; i++)
        versions_destroy(ours.shards[i].versions);
    store_close(ours.store);
    wal_close(ours.wal);
}

static void news(void *arg, uint32_t group, uint64_t indexed, uint64_t durable)
{
    (void)arg;
    versions_indexed(ours.shards[group - 1].versions, indexed);
    if (durable > 0)
        wal_release(ours.wal, group, durable);
}

static void commit_ours(struct entry *entries, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct wal_record record = {
            .type = WAL_ENTRY, .group = entries[i].group, .epoch = 1, .ballot = entries[i].ballot, .entry = entries[i]};
        check(wal_append(ours.wal, &record), "append", "");
    }
    uint64_t ticket = wal_submit(ours.wal);
    enum sluice_status error = SLUICE_OK;
    while (wal_completed(ours.wal, &error) < ticket) {
        check(error, "commit", "");
        struct pollfd bell = {.fd = wal_fd(ours.wal), .events = POLLIN};
        poll(&bell, 1, 1000);
    }
    for (uint32_t i = 0; i < count; i++)
        apply_entry(&entries[i]);
    check(store_poll(ours.store, news, NULL), "store", "");
    if (wal_wants_flush(ours.wal))
        store_flush(ours.store);
}

/* Puts without end; whoever waits sees in `acknowledged` how many are durable. */
static void fill(_Atomic uint64_t *acknowledged)
{
    static struct entry entries[LOAD_GROUP];
    struct sequence sequence;
    uint64_t replayed = 0;
    sequence_init(&sequence);
    ours_open(&replayed);
    for (;;) {
        for (uint32_t i = 0; i < LOAD_GROUP; i++) {
            uint32_t key = sequence_next(&sequence);
            entries[i] = make_entry(key, sequence.counts[key]);
        }
        commit_ours(entries, LOAD_GROUP);
        atomic_store(acknowledged, sequence.done);
        for (uint32_t i = 0; i < LOAD_GROUP; i++)
            buf_unref(entries[i].body);
    }
}

/* ---- Plain RocksDB: KEY/VERSION to value ---- */

static struct {
    struct cold cold; /* for its options; nothing of ours is in it */
    rocksdb_writeoptions_t *write;
    rocksdb_writebatch_t *batch;
} plain;

static size_t plain_key(char out[48], uint32_t key, uint64_t version)
{
    size_t size = key_name(out, key);
    version = __builtin_bswap64(version);
    memcpy(out + size, &version, sizeof(version));
    return size + sizeof(version);
}

static void plain_add(uint32_t key, uint64_t version, const void *value)
{
    char name[48];
    size_t size = plain_key(name, key, version);
    rocksdb_writebatch_put(plain.batch, name, size, value, options.value_bytes);
}

static void plain_commit(void)
{
    char *failure = NULL;
    rocksdb_write(plain.cold.db, plain.write, plain.batch, &failure);
    check(failure == NULL ? SLUICE_OK : SLUICE_IO, "plain", failure == NULL ? "" : failure);
    rocksdb_writebatch_clear(plain.batch);
}

static void plain_get(uint32_t key, uint64_t version)
{
    char name[48], *failure = NULL;
    size_t size = plain_key(name, key, version);
    rocksdb_pinnableslice_t *found = rocksdb_get_pinned(plain.cold.db, plain.cold.point, name, size, &failure);
    check(failure == NULL ? SLUICE_OK : SLUICE_IO, "plain", failure == NULL ? "" : failure);
    expect(found != NULL, "plain RocksDB lacks a value");
    const char *value = rocksdb_pinnableslice_value(found, &size);
    value_check(value, size, key, version);
    rocksdb_pinnableslice_destroy(found);
}

static void plain_flush(rocksdb_t *db)
{
    char *failure = NULL;
    rocksdb_flushoptions_t *flush = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(flush, 1);
    rocksdb_flush(db, flush, &failure);
    rocksdb_flushoptions_destroy(flush);
    check(failure == NULL ? SLUICE_OK : SLUICE_IO, "flush", failure == NULL ? "" : failure);
}

/* Fills it with the first `count` of the sequence, without its log: that is measured later. */
static void plain_open(uint64_t count, bool filled)
{
    char path[300], error[512] = "";
    snprintf(path, sizeof(path), "%s/plain", options.directory);
    const struct store_options store = {.path = path, .cache_bytes = 2 * options.cache_bytes};
    check(cold_open(&plain.cold, &store, false, error, sizeof(error)), "plain", error);
    plain.write = rocksdb_writeoptions_create();
    plain.batch = rocksdb_writebatch_create();
    rocksdb_writeoptions_disable_WAL(plain.write, 1);
    struct sequence sequence;
    uint8_t *value = malloc(options.value_bytes);
    expect(value != NULL, "no memory");
    sequence_init(&sequence);
    while (sequence.done < count && !filled) {
        uint32_t key = sequence_next(&sequence);
        value_write(value, key, sequence.counts[key]);
        plain_add(key, sequence.counts[key], value);
        if (sequence.done % LOAD_GROUP == 0 || sequence.done == count)
            plain_commit();
    }
    plain_flush(plain.cold.db);
    rocksdb_writeoptions_disable_WAL(plain.write, 0);
    rocksdb_writeoptions_set_sync(plain.write, 1);
    free(value);
    free(sequence.counts);
}

static void plain_close(void)
{
    rocksdb_writebatch_destroy(plain.batch);
    rocksdb_writeoptions_destroy(plain.write);
    cold_close(&plain.cold);
}

/* Compactions go on for a while after the last put. RocksDB may call one pending for ever that it does not start. */
static void settle(rocksdb_t *db)
{
    uint64_t running = 1, pending = 1;
    for (int quiet = 0; pending != 0 && quiet < 10; quiet = running == 0 ? quiet + 1 : 0) {
        usleep(200000);
        if (rocksdb_property_int(db, "rocksdb.num-running-compactions", &running) != 0 ||
            rocksdb_property_int(db, "rocksdb.compaction-pending", &pending) != 0)
            return;
    }
}

/* ---- Figures ---- */

/* Ours and the plain way of one thing, a pair of samples a round: medians, and the median of the rounds' ratios. */
struct pair {
    double ours_us[ROUNDS_MAX], plain_us[ROUNDS_MAX], ratio[ROUNDS_MAX];
    uint32_t rounds;
};

static void pair_add(struct pair *self, double *ours_us, double *plain_us, uint32_t count)
{
    double mine = median(ours_us, count), theirs = median(plain_us, count);
    self->ours_us[self->rounds] = mine;
    self->plain_us[self->rounds] = theirs;
    self->ratio[self->rounds++] = mine / theirs;
}

static char json[4096];
static size_t json_size;

static void pair_print(struct pair *self, const char *what, double bound)
{
    double mine = median(self->ours_us, self->rounds), theirs = median(self->plain_us, self->rounds);
    double ratio = median(self->ratio, self->rounds);
    printf("%-22s %10.1f us %10.1f us   %5.2f (%.2f to %.2f)   at most %.2f%s\n", what, mine, theirs, ratio,
           self->ratio[0], self->ratio[self->rounds - 1], bound, ratio <= bound ? "" : "   MISSED");
    fflush(stdout);
    json_size += (size_t)snprintf(json + json_size, sizeof(json) - json_size,
                                  "\"%s\":{\"ours_us\":%.2f,\"plain_us\":%.2f,\"ratio\":%.3f,\"bound\":%.2f},", what,
                                  mine, theirs, ratio, bound);
}

enum read_kind { READ_LATEST, READ_VERSION, READ_TIME };

/* One read of ours and the plain get of the same value. */
static void read_once(enum read_kind kind, struct random *random, const struct sequence *known, double *ours_us,
                      double *plain_us)
{
    char name[32];
    uint32_t key;
    do
        key = (uint32_t)random_below(random, options.keys);
    while (known->counts[key] == 0);
    struct slice slice = {name, key_name(name, key)};
    struct versions *versions = ours.shards[key % SHARDS].versions;
    struct version found;
    uint64_t number = kind == READ_LATEST ? known->counts[key] : 1 + random_below(random, known->counts[key]);
    uint64_t time = TIME_BASE + (1 + random_below(random, ours.puts)) * TIME_STEP;
    enum sluice_status status = SLUICE_OK;
    uint64_t began = clock_monotonic_ns();
    if (kind == READ_LATEST)
        status = versions_latest(versions, slice, true, &found);
    else if (kind == READ_VERSION)
        status = versions_by_version(versions, slice, number, true, &found);
    else
        status = versions_by_time(versions, slice, time, true, &found);
    if (status == SLUICE_OK)
        value_check(found.value, found.value_size, key, found.version);
    uint64_t between = clock_monotonic_ns();
    /* Before its first version a key has none; then the first one stands for the plain get. */
    expect(status == SLUICE_OK || (kind == READ_TIME && status == SLUICE_NOT_FOUND), "a version cannot be read");
    if (kind != READ_TIME)
        expect(found.version == number, "another version than was asked for");
    else if (status == SLUICE_OK)
        expect(found.time <= time, "a version of later than was asked for");
    number = status == SLUICE_OK ? found.version : 1;
    if (status == SLUICE_OK)
        version_release(&found);
    uint64_t again = clock_monotonic_ns();
    plain_get(key, number);
    *plain_us = (double)(clock_monotonic_ns() - again) / 1e3;
    *ours_us = (double)(between - began) / 1e3;
}

/* One more put of each key, or of nearly each: a running node knows its newest versions, one that has just started
 * reads them from the store. */
static void warm_up(struct sequence *known)
{
    static struct entry entries[LOAD_GROUP];
    for (uint64_t puts = 0; puts < 3 * (uint64_t)options.keys; puts += LOAD_GROUP) {
        for (uint32_t i = 0; i < LOAD_GROUP; i++) {
            uint32_t key = sequence_next(known);
            entries[i] = make_entry(key, known->counts[key]);
            plain_add(key, known->counts[key], entry_value(&entries[i]));
        }
        commit_ours(entries, LOAD_GROUP);
        plain_commit();
        for (uint32_t i = 0; i < LOAD_GROUP; i++)
            buf_unref(entries[i].body);
    }
}

/* The store that was filled first has lain idle since, and the system may have dropped its tables from the page cache.
 * So those of both are read once. The values, in blob files, stay where they are. */
static void touch_tables(void)
{
    char command[512];
    snprintf(command, sizeof(command), "find '%s' -name '*.sst' -exec cat {} + >/dev/null", options.directory);
    expect(system(command) == 0, "the tables cannot be read");
}

static void measure_reads(const struct sequence *known)
{
    static const char *const names[] = {"get latest", "get by version", "get by time"};
    static struct pair pairs[3];
    double *ours_us = calloc(options.reads, sizeof(double)), *plain_us = calloc(options.reads, sizeof(double));
    struct random random;
    expect(ours_us != NULL && plain_us != NULL, "no memory");
    random_seed(&random, 2);
    for (uint32_t round = 0; round < options.rounds; round++)
        for (int kind = 0; kind < 3; kind++) {
            for (uint32_t i = 0; i < options.reads; i++)
                read_once((enum read_kind)kind, &random, known, &ours_us[i], &plain_us[i]);
            pair_add(&pairs[kind], ours_us, plain_us, options.reads);
        }
    for (int kind = 0; kind < 3; kind++)
        pair_print(&pairs[kind], names[kind], 1.5);
    const struct store_figures figures = store_figures(ours.store);
    printf("%-22s %10llu     in memory, %llu in RocksDB\n", "looks into the index",
           (unsigned long long)figures.index_hits, (unsigned long long)figures.index_misses);
    free(ours_us);
    free(plain_us);
}

/* One group commit of ours and a synced batch of the same entries' bytes. */
static void put_once(struct sequence *sequence, uint32_t count, double *ours_us, double *plain_us)
{
    static struct entry entries[GROUP_MAX];
    for (uint32_t i = 0; i < count; i++) {
        uint32_t key = sequence_next(sequence);
        entries[i] = make_entry(key, sequence->counts[key]);
        plain_add(key, sequence->counts[key], entry_value(&entries[i]));
    }
    uint64_t began = clock_monotonic_ns();
    commit_ours(entries, count);
    uint64_t between = clock_monotonic_ns();
    plain_commit();
    *plain_us = (double)(clock_monotonic_ns() - between) / 1e3;
    *ours_us = (double)(between - began) / 1e3;
    for (uint32_t i = 0; i < count; i++)
        buf_unref(entries[i].body);
}

static void measure_puts(struct sequence *known)
{
    static const uint32_t groups[] = {1, 16, 64, 256};
    double *ours_us = calloc(options.commits, sizeof(double)), *plain_us = calloc(options.commits, sizeof(double));
    expect(ours_us != NULL && plain_us != NULL, "no memory");
    for (size_t group = 0; group < sizeof(groups) / sizeof(groups[0]); group++) {
        struct pair pair = {0};
        char name[32];
        for (uint32_t round = 0; round < options.rounds; round++) {
            for (uint32_t i = 0; i < options.commits; i++)
                put_once(known, groups[group], &ours_us[i], &plain_us[i]);
            pair_add(&pair, ours_us, plain_us, options.commits);
        }
        snprintf(name, sizeof(name), "put, %u a commit", groups[group]);
        pair_print(&pair, name, 1.3);
    }
    free(ours_us);
    free(plain_us);
}

static uint64_t bytes_below(const char *path)
{
    char name[600];
    uint64_t bytes = 0;
    DIR *directory = opendir(path);
    struct dirent *entry;
    while (directory != NULL && (entry = readdir(directory)) != NULL) {
        struct stat about;
        snprintf(name, sizeof(name), "%s/%s", path, entry->d_name);
        if (entry->d_name[0] != '.' && stat(name, &about) == 0)
            bytes += (uint64_t)about.st_blocks * 512;
    }
    if (directory != NULL)
        closedir(directory);
    return bytes;
}

static void measure_space(uint64_t count)
{
    static const char *const parts[] = {"ours/store", "ours/log", "plain"};
    /* The payload is what a client sends: key, content type and value. */
    char name[32];
    double bytes[3], payload = options.value_bytes + key_name(name, 0) + sizeof(CONTENT_TYPE) - 1;
    double bound = 1.15 * payload + 100;
    char path[300];
    for (int i = 0; i < 3; i++) {
        snprintf(path, sizeof(path), "%s/%s", options.directory, parts[i]);
        bytes[i] = (double)bytes_below(path) / (double)count;
    }
    printf("%-22s %10.0f B  %10.0f B    and %.0f B in the log's segments   at most %.0f B%s\n", "space, a version",
           bytes[0], bytes[2], bytes[1], bound, bytes[0] + bytes[1] <= bound ? "" : "   MISSED");
    json_size +=
        (size_t)snprintf(json + json_size, sizeof(json) - json_size,
                         "\"space\":{\"store_bytes\":%.0f,\"log_bytes\":%.0f,\"plain_bytes\":%.0f,\"bound\":%.0f},",
                         bytes[0], bytes[1], bytes[2], bound);
}

/* ---- The whole ---- */

static void clear_directory(bool again)
{
    char command[1024];
    snprintf(command, sizeof(command), "rm -rf '%s'%s%s%s", options.directory, again ? " && mkdir -p '" : "",
             again ? options.directory : "", again ? "/ours'" : "");
    if (system(command) != 0)
        exit(1);
}

/* Fills the store in a process of its own and kills that. Returns how many puts it had acknowledged. */
static uint64_t crash(void)
{
    _Atomic uint64_t *acknowledged =
        mmap(NULL, sizeof(*acknowledged), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    expect(acknowledged != MAP_FAILED, "no memory");
    uint64_t began = clock_monotonic_ns();
    pid_t child = fork();
    expect(child >= 0, "no process can be had");
    if (child == 0)
        fill(acknowledged);
    while (atomic_load(acknowledged) < options.versions && waitpid(child, NULL, WNOHANG) == 0)
        usleep(1000);
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    uint64_t count = atomic_load(acknowledged);
    expect(count >= options.versions, "the process that fills the store has ended");
    printf("%llu versions of %u bytes over %u keys, put at %.0f/s\n", (unsigned long long)count, options.value_bytes,
           options.keys, (double)count / ((double)(clock_monotonic_ns() - began) / 1e9));
    fflush(stdout);
    return count;
}

static void run(void)
{
    char path[300];
    snprintf(path, sizeof(path), "%s/plain", options.directory);
    bool filled = options.keep && access(path, F_OK) == 0;
    if (!filled)
        clear_directory(true);
    uint64_t acknowledged = filled ? 0 : crash(), replayed = 0, began = clock_monotonic_ns();
    ours_open(&replayed);
    double seconds = (double)(clock_monotonic_ns() - began) / 1e9;
    expect(ours.puts >= acknowledged, "a put that was acknowledged is gone");
    printf("%-22s %10.2f s   with %llu puts replayed from the log   at most 3 s%s\n", "open after SIGKILL", seconds,
           (unsigned long long)replayed, seconds <= 3 ? "" : "   MISSED");
    json_size += (size_t)snprintf(json, sizeof(json), "{\"versions\":%llu,\"keys\":%u,\"open_s\":%.3f,",
                                  (unsigned long long)ours.puts, options.keys, seconds);
    while (!ours.store->loaded)
        usleep(10000);
    printf("%-22s %10.2f s   after the start, %.1f MiB\n", "index in memory",
           (double)(clock_monotonic_ns() - began) / 1e9, (double)store_figures(ours.store).index_bytes / (1 << 20));
    plain_open(ours.puts, filled);
    plain_flush(ours.store->cold.db);
    settle(ours.store->cold.db);
    settle(plain.cold.db);
    struct sequence known;
    sequence_init(&known);
    while (known.done < ours.puts)
        sequence_next(&known);
    printf("%-22s %13s %13s   %s\n", "", "ours", "plain", "ratio");
    measure_space(ours.puts);
    warm_up(&known);
    settle(ours.store->cold.db);
    settle(plain.cold.db);
    touch_tables();
    measure_reads(&known);
    if (options.commits > 0)
        measure_puts(&known);
    free(known.counts);
    plain_close();
    ours_close();
    if (!options.keep)
        clear_directory(false);
    json[json_size - 1] = '}';
    printf("%s\n", json);
}

int main(int count, char **arguments)
{
    static const struct option names[] = {{"keep", no_argument, NULL, 'K'},
                                          {"dir", required_argument, NULL, 'd'},
                                          {"versions", required_argument, NULL, 'n'},
                                          {"keys", required_argument, NULL, 'k'},
                                          {"value", required_argument, NULL, 'v'},
                                          {"rounds", required_argument, NULL, 'r'},
                                          {"reads", required_argument, NULL, 'g'},
                                          {"commits", required_argument, NULL, 'c'},
                                          {"cache-bytes", required_argument, NULL, 'C'},
                                          {0}};
    int option;
    while ((option = getopt_long(count, arguments, "", names, NULL)) != -1) {
        if (option == 'K')
            options.keep = true;
        else if (option == 'd')
            snprintf(options.directory, sizeof(options.directory), "%s/" OWN_DIRECTORY, optarg);
        else if (option == 'n')
            options.versions = strtoull(optarg, NULL, 10);
        else if (option == 'C')
            options.cache_bytes = strtoull(optarg, NULL, 10);
        else if (option == 'k')
            options.keys = (uint32_t)strtoul(optarg, NULL, 10);
        else if (option == 'v')
            options.value_bytes = (uint32_t)strtoul(optarg, NULL, 10);
        else if (option == 'r')
            options.rounds = (uint32_t)strtoul(optarg, NULL, 10);
        else if (option == 'c')
            options.commits = (uint32_t)strtoul(optarg, NULL, 10);
        else if (option == 'g')
            options.reads = (uint32_t)strtoul(optarg, NULL, 10);
        else
            return 2;
    }
    if (options.versions < 1 || options.keys < 1 || options.value_bytes < 8 || options.value_bytes > (1u << 20) ||
        options.rounds < 1 || options.rounds > ROUNDS_MAX || options.reads < 1) {
        fprintf(stderr,
                "versions_bench: --versions, --keys and --reads from 1, --value 8 to 1048576, --rounds 1 to %u\n",
                ROUNDS_MAX);
        return 2;
    }
    log_set_level(LOG_LEVEL_WARN);
    run();
    return 0;
}
