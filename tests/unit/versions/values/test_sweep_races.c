/* A read looks into the store several times, and the index thread can delete between any two of them. These tests hold
 * that thread back, and let it finish before the n-th look of a read, for every n. */
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "tests/unit/versions/twin.h"

#define ANSWER_BYTES 256
#define TIME_STEP    10u /* between the entries of a twin */

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER; /* the test holds it to stop writes */
static _Thread_local struct twin *held_back;
static _Thread_local unsigned looks_left, looks;
static _Atomic unsigned errors_logged;

static void let_go(void)
{
    struct twin *twin = held_back;
    held_back = NULL;
    (void)pthread_mutex_unlock(&gate);
    cr_assert_eq(store__tidy(twin->versions->stored), SLUICE_OK);
}

static void before_look(void)
{
    looks++;
    if (held_back != NULL && looks_left-- == 0)
        let_go();
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker gives these names */
__typeof__(rocksdb_write) __real_rocksdb_write, __wrap_rocksdb_write;
__typeof__(rocksdb_get_pinned) __real_rocksdb_get_pinned, __wrap_rocksdb_get_pinned;
__typeof__(rocksdb_create_iterator) __real_rocksdb_create_iterator, __wrap_rocksdb_create_iterator;
__typeof__(rocksdb_create_snapshot) __real_rocksdb_create_snapshot, __wrap_rocksdb_create_snapshot;
__typeof__(log_write) __real_log_write, __wrap_log_write;

void __wrap_log_write(enum log_level level, const char *component, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    errors_logged += level == LOG_LEVEL_ERROR;
    __real_log_write(level, component, "%s", text);
}

void __wrap_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options, rocksdb_writebatch_t *batch,
                          char **failure)
{
    (void)pthread_mutex_lock(&gate);
    (void)pthread_mutex_unlock(&gate);
    __real_rocksdb_write(db, options, batch, failure);
}

rocksdb_pinnableslice_t *__wrap_rocksdb_get_pinned(rocksdb_t *db, const rocksdb_readoptions_t *options, const char *key,
                                                   size_t key_size, char **failure)
{
    before_look();
    return __real_rocksdb_get_pinned(db, options, key, key_size, failure);
}

rocksdb_iterator_t *__wrap_rocksdb_create_iterator(rocksdb_t *db, const rocksdb_readoptions_t *options)
{
    before_look();
    return __real_rocksdb_create_iterator(db, options);
}

const rocksdb_snapshot_t *__wrap_rocksdb_create_snapshot(rocksdb_t *db)
{
    before_look();
    return __real_rocksdb_create_snapshot(db);
}
/* NOLINTEND(bugprone-reserved-identifier) */

/* One entry for each letter: a put of that key or, as a capital, its deletion. A dot makes no version. */
static const char history[] = "bb.cCB.aaaaa.c.";
#define ENTRIES (sizeof(history) - 1)
#define HELD    9u  /* a hold keeps the state at this revision */
#define RULED   12u /* up to this revision, retention keeps one version of each key and no tombstone */

static const char *first_value = "value", *other_value;

static void fill_and_hold_back(struct twin *twin)
{
    uint64_t numbers[3] = {0};
    cr_assert_eq(versions_erase(twin->versions), SLUICE_OK);
    twin->time = 0;
    for (const char *letter = history; *letter != '\0'; letter++) {
        const char key[] = {(char)(*letter | 0x20), '\0'};
        if (*letter == '.')
            cr_assert_eq(twin_apply(twin, twin->time + TIME_STEP, NULL, 0, NULL, 0), SLUICE_OK);
        else if (*letter == key[0])
            (void)twin_put(twin, key, ++numbers[key[0] - 'a'], letter == history ? first_value : other_value);
        else
            (void)twin_delete(twin, key, ++numbers[key[0] - 'a']);
    }
    twin_settle(twin);
    struct versions_retention retention = {.purged_time = (uint64_t)RULED * TIME_STEP,
                                           .purged_version = 3,
                                           .hold_count = 1,
                                           .holds = {(uint64_t)HELD * TIME_STEP}};
    versions_retention_rule(&retention, retention.purged_time, 1);
    versions_retain(twin->versions, &retention);
    bool more = false;
    (void)pthread_mutex_lock(&gate);
    cr_assert_eq(versions_compact(twin->versions, UINT64_MAX), SLUICE_OK);
    cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
}

/* A read appends what it finds to `answer`. Its argument runs from 0 to a limit. */
typedef enum sluice_status read_function(struct versions *versions, uint64_t argument, char *answer);

static void note(char *answer, uint64_t revision)
{
    size_t size = strlen(answer);
    (void)snprintf(answer + size, ANSWER_BYTES - size, "%llu ", (unsigned long long)revision);
}

static bool note_version(void *answer, const struct version *version)
{
    note(answer, version->revision);
    return true;
}

static enum sluice_status note_read(enum sluice_status status, struct version *version, char *answer)
{
    if (status == SLUICE_OK) {
        note(answer, version->revision);
        version_release(version);
    }
    return status;
}

static void ask(struct twin *twin, read_function *read, uint64_t argument, char *answer)
{
    answer[0] = '\0';
    enum sluice_status status = read(twin->versions, argument, answer);
    cr_assert(status == SLUICE_OK || status == SLUICE_NOT_FOUND || status == SLUICE_GONE, "argument %llu: %s",
              (unsigned long long)argument, sluice_status_text(status));
    size_t size = strlen(answer);
    (void)snprintf(answer + size, ANSWER_BYTES - size, "(%s)", sluice_status_text(status));
}

/* Returns false if the read ended before that look. */
static bool race_once(struct twin *twin, read_function *read, uint64_t argument, unsigned look)
{
    char before[ANSWER_BYTES], during[ANSWER_BYTES], after[ANSWER_BYTES];
    fill_and_hold_back(twin);
    ask(twin, read, argument, before);
    for (int round = 0; round < 64; round++) /* evicts what that read has cached */
        versions_indexed(twin->versions, 0);
    held_back = twin;
    looks_left = look;
    ask(twin, read, argument, during);
    bool raced = held_back == NULL;
    if (!raced)
        let_go();
    ask(twin, read, argument, after);
    struct entry first;
    cr_assert_eq(versions_entry(twin->versions, 1, &first), SLUICE_GONE, "the sweep has deleted nothing");
    cr_assert(strcmp(during, before) == 0 || strcmp(during, after) == 0,
              "argument %llu, look %u: %s before the sweep, %s during it, %s after it", (unsigned long long)argument,
              look, before, during, after);
    /* Otherwise the next round would end this sweep instead of starting its own. */
    for (bool more = true; more; twin_drain(twin))
        cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
    return raced;
}

/* The answer is the one from before the deletions or the one from after them, and no corruption is logged. */
static void race(read_function *read, uint64_t arguments)
{
    struct twin twin;
    unsigned races = 0;
    static char beyond_page[PAGE_COPY_BYTES_MAX + 2];
    memset(beyond_page, 'v', sizeof(beyond_page) - 1);
    twin_open(&twin, TWIN_EVICTED);
    for (uint64_t i = 0; i < 2 * arguments; i++) {
        other_value = i < arguments ? "value" : beyond_page; /* a value in a page can take a single look */
        for (unsigned look = 1; race_once(&twin, read, i % arguments, look); look++)
            races++;
    }
    cr_assert_eq(errors_logged, 0);
    cr_assert_gt(races, 0);
    twin_close(&twin);
}

/* Six arguments in a row give each key with and without its value. */
static struct slice key_of(uint64_t argument)
{
    return (struct slice){&"abc"[argument % 3], 1};
}

#define TIMES UINT64_C(5)

static uint64_t time_of(uint64_t argument)
{
    static const uint64_t revisions[TIMES] = {1, 4, HELD, HELD + 2, ENTRIES};
    return revisions[argument / 6] * TIME_STEP;
}

static enum sluice_status read_revision_after(struct versions *versions, uint64_t argument, char *answer)
{
    uint64_t revision = 0;
    enum sluice_status status = versions_revision_after(versions, argument * TIME_STEP, &revision);
    note(answer, revision);
    return status;
}

Test(sweep_races, a_time_is_found_in_the_log)
{
    race(read_revision_after, ENTRIES);
}

static enum sluice_status read_entry(struct versions *versions, uint64_t argument, char *answer)
{
    struct entry entry;
    enum sluice_status status = versions_entry(versions, argument + 1, &entry);
    if (status == SLUICE_OK) {
        note(answer, entry.index);
        buf_unref(entry.body);
    }
    return status;
}

Test(sweep_races, an_entry_is_there_or_gone)
{
    race(read_entry, ENTRIES);
}

static enum sluice_status read_fetched_entry(struct versions *versions, uint64_t argument, char *answer)
{
    versions_read_as(versions, &versions_patient);
    enum sluice_status status = read_entry(versions, argument, answer);
    struct versions_fetch *fetch = versions_awaited(versions);
    while (!versions_fetch_done(fetch))
        (void)usleep(1000);
    if (status == SLUICE_AGAIN)
        status = read_entry(versions, argument, answer);
    versions_fetch_release(fetch);
    versions_read_as(versions, NULL);
    return status;
}

Test(sweep_races, a_long_entry_is_fetched_or_gone)
{
    static char value[COLD_LONG_BYTES + 1];
    first_value = memset(value, 'v', COLD_LONG_BYTES);
    race(read_fetched_entry, 1);
}

static enum sluice_status read_latest(struct versions *versions, uint64_t argument, char *answer)
{
    struct version version;
    return note_read(versions_latest(versions, key_of(argument), true, &version), &version, answer);
}

Test(sweep_races, the_latest_version_is_read)
{
    race(read_latest, 3);
}

static enum sluice_status read_list(struct versions *versions, uint64_t argument, char *answer)
{
    const uint64_t times[] = {UINT64_MAX, (uint64_t)RULED * TIME_STEP, (uint64_t)HELD * TIME_STEP};
    const struct versions_range range = {.at = times[argument], .values = true, .tombstones = true};
    return versions_list(versions, &range, note_version, answer);
}

Test(sweep_races, objects_are_listed_with_their_values)
{
    race(read_list, 3);
}

static enum sluice_status read_by_version(struct versions *versions, uint64_t argument, char *answer)
{
    struct version version;
    const uint64_t number = argument / 6 + 1;
    return note_read(versions_by_version(versions, key_of(argument), number, argument % 2, &version), &version, answer);
}

Test(sweep_races, a_version_is_read_by_its_number)
{
    race(read_by_version, 30);
}

static enum sluice_status read_by_time(struct versions *versions, uint64_t argument, char *answer)
{
    struct version version;
    return note_read(versions_by_time(versions, key_of(argument), time_of(argument), argument % 2, &version), &version,
                     answer);
}

Test(sweep_races, a_version_is_read_by_its_time)
{
    race(read_by_time, 6 * TIMES);
}

static enum sluice_status read_by_object_time(struct versions *versions, uint64_t argument, char *answer)
{
    struct version version;
    return note_read(
        versions_by_object_time(versions, key_of(argument), time_of(argument), UINT64_MAX, argument % 2, &version),
        &version, answer);
}

Test(sweep_races, a_version_is_read_by_its_object_time)
{
    race(read_by_object_time, 6 * TIMES);
}

static enum sluice_status read_history(struct versions *versions, uint64_t argument, char *answer)
{
    const struct versions_span span = {
        .version_to = UINT64_MAX, .time_to = UINT64_MAX, .descending = argument >= 3, .values = true};
    return versions_history(versions, key_of(argument), &span, note_version, answer);
}

Test(sweep_races, a_history_is_read_with_its_values)
{
    race(read_history, 6);
}

Test(sweep_races, a_search_by_time_bisects_the_swept_versions)
{
    struct twin twin;
    struct version version;
    twin_open(&twin, TWIN_EVICTED);
    for (uint64_t number = 1; number <= 1024; number++) {
        (void)twin_put(&twin, "sensor", number, "reading");
        twin_drain(&twin);
    }
    twin_keep_newest(&twin, 600);
    twin_settle(&twin);
    looks = 0;
    cr_assert_eq(versions__by_time(twin.versions, (struct slice){"sensor", 6}, 1, false, &version), SLUICE_NOT_FOUND);
    cr_assert(looks > 0 && looks <= 16, "%u looks", looks);
    twin_close(&twin);
}
