/* A store that is damaged beyond single entries is set aside where peers can fill a new one, and refused where not. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/random.h"
#include "twin.h"

static void run(const char *format, const char *path)
{
    char command[256];
    snprintf(command, sizeof(command), format, path, path);
    cr_assert_eq(system(command), 0, "%s", command);
}

static void make(const char *path)
{
    struct twin twin = {.kind = TWIN_REOPENED};
    char error[256] = "";
    const struct store_options options = {.path = path};
    cr_assert_eq(store_open(&options, &twin.store, error, sizeof(error)), SLUICE_OK, "%s", error);
    const struct versions_options shard = {.group = 7, .epoch = 3, .store = twin.store, .hot_bytes_max = 1u << 20};
    cr_assert_eq(versions_create(&shard, &twin.versions), SLUICE_OK);
    twin.time = 1;
    cr_assert(store_empty(twin.store));
    for (uint64_t i = 1; i <= 50; i++)
        twin_put(&twin, "key", i, "value");
    twin_drain(&twin);
    versions_destroy(twin.versions);
    cr_assert_not(store_empty(twin.store));
    store_close(twin.store);
}

static enum sluice_status reopen(const char *path, bool *set_aside, struct store **store)
{
    char error[512] = "";
    const struct store_options options = {.path = path, .set_aside = set_aside};
    enum sluice_status status = store_open(&options, store, error, sizeof(error));
    cr_assert_eq(status == SLUICE_OK, error[0] == 0 || status == SLUICE_OK);
    return status;
}

static void expect_set_aside(const char *path)
{
    struct store *store;
    bool set_aside = false;
    cr_assert_eq(reopen(path, NULL, &store), SLUICE_CORRUPT);
    cr_assert_eq(reopen(path, &set_aside, &store), SLUICE_OK);
    cr_assert(set_aside);
    cr_assert(store_empty(store));
    store_close(store);
    /* What was damaged is kept for whoever wants to look at it. */
    run("test -d %s.damaged-*", path);
    /* A crash before it is known elsewhere changes nothing. */
    set_aside = false;
    cr_assert_eq(reopen(path, &set_aside, &store), SLUICE_OK);
    cr_assert(set_aside);
    cr_assert_eq(store_settle(store), SLUICE_OK);
    store_close(store);
    cr_assert_eq(reopen(path, &set_aside, &store), SLUICE_OK);
    cr_assert_not(set_aside);
    store_close(store);
}

static const char *const harms[] = {
    "rm %s/CURRENT",
    "for f in %s/MANIFEST-*; do truncate -s 20 $f; done",
    "for f in %s/MANIFEST-*; do printf 'xxxxxxxxxxxxxxxx' | dd of=$f bs=1 seek=3 conv=notrunc 2>/dev/null; done",
    "rm %s/*.sst",
};

Test(store_aside, a_store_that_does_not_open_makes_room_for_an_empty_one, .timeout = 60)
{
    log_set_level(LOG_LEVEL_NONE);
    for (size_t i = 0; i < sizeof(harms) / sizeof(harms[0]); i++) {
        char directory[64], path[80];
        twin_directory(directory);
        snprintf(path, sizeof(path), "%s/store", directory);
        make(path);
        log_set_level(LOG_LEVEL_NONE);
        run(harms[i], path);
        expect_set_aside(path);
        twin_remove(directory);
    }
}

Test(store_aside, one_that_is_condemned_while_it_is_used_goes_at_the_next_start)
{
    char directory[64], path[80];
    struct store *store;
    bool set_aside = false;
    log_set_level(LOG_LEVEL_NONE);
    twin_directory(directory);
    snprintf(path, sizeof(path), "%s/store", directory);
    make(path);
    log_set_level(LOG_LEVEL_NONE);
    cr_assert_eq(reopen(path, &set_aside, &store), SLUICE_OK);
    cr_assert_not(set_aside);
    store_condemn(store, STORE_CONDEMNED);
    store_close(store);
    expect_set_aside(path);
    twin_remove(directory);
}

Test(store_aside, a_crash_between_the_two_renames_is_got_over)
{
    char directory[64], path[80];
    struct store *store;
    bool set_aside = false;
    log_set_level(LOG_LEVEL_NONE);
    twin_directory(directory);
    snprintf(path, sizeof(path), "%s/store", directory);
    make(path);
    run("mkdir %s.new && touch %s.new/SET_ASIDE", path);
    run("mv %s %s.damaged-then", path);
    cr_assert_eq(reopen(path, &set_aside, &store), SLUICE_OK);
    cr_assert(set_aside);
    store_close(store);
    twin_remove(directory);
}

#define ROUNDS    12 /* tables of one size: enough that they are merged */
#define PER_ROUND 300

static void take_durable(void *arg, uint32_t group, uint64_t indexed, uint64_t durable)
{
    (void)group;
    (void)indexed;
    *(uint64_t *)arg = durable;
}

/* A table with as many versions more. */
static enum sluice_status write_table(struct twin *twin)
{
    uint64_t applied = versions_applied(twin->versions, &twin->time), durable = 0;
    enum sluice_status status = SLUICE_OK;
    struct random random;
    random_seed(&random, applied);
    twin->time++;
    for (uint64_t i = 1; i <= PER_ROUND && status == SLUICE_OK; i++) {
        uint64_t noise[8]; /* spreads the versions over many blocks of the table */
        for (size_t k = 0; k < sizeof(noise) / sizeof(*noise); k++)
            noise[k] = random_next(&random);
        const struct twin_put put = {
            .key = "key", .type = "text/plain", .value = noise, .value_size = sizeof(noise), .version = applied + i};
        status = twin_apply(twin, twin->time + 10, &put, 1, NULL, 0);
    }
    if (status != SLUICE_OK) /* a merge may end the store between two puts; nothing else may refuse one */
        cr_assert_eq(store_poll(twin->store, take_durable, &durable), status);
    for (int i = 0; i < 5000 && status == SLUICE_OK && durable < applied + PER_ROUND; i++) {
        store_flush(twin->store);
        usleep(2000);
        status = store_poll(twin->store, take_durable, &durable);
    }
    return status;
}

static void open_twin(struct twin *twin, const char *path)
{
    *twin = (struct twin){.kind = TWIN_REOPENED};
    cr_assert_eq(reopen(path, NULL, &twin->store), SLUICE_OK);
    const struct versions_options shard = {.group = 7, .epoch = 3, .store = twin->store, .hot_bytes_max = 1u << 20};
    cr_assert_eq(versions_create(&shard, &twin->versions), SLUICE_OK);
}

/* The first table of several is damaged before they are merged. */
static enum sluice_status merge_damaged(const char *path, bool rests, bool *damaged)
{
    struct twin twin;
    open_twin(&twin, path);
    enum sluice_status status = write_table(&twin);
    cr_assert_eq(status, SLUICE_OK);
    versions_destroy(twin.versions);
    store_close(twin.store);
    run("for f in $(ls -S %s/*.sst | head -1); do s=$(stat -c %%s $f); printf 'xxxx' | dd of=$f bs=1 seek=$((s / 3)) "
        "conv=notrunc "
        "2>/dev/null; done",
        path);
    open_twin(&twin, path);
    if (rests)
        store_rest(twin.store);
    for (int round = 1; round < ROUNDS && status == SLUICE_OK; round++)
        status = write_table(&twin);
    const uint64_t until = clock_monotonic_ns() + 25 * NS_PER_S;
    while (!rests && status == SLUICE_OK && clock_monotonic_ns() < until) {
        uint64_t durable;
        usleep(2000);
        status = write_table(&twin);
        if (status == SLUICE_OK)
            status = store_poll(twin.store, take_durable, &durable);
    }
    *damaged = store_damaged(twin.store);
    versions_destroy(twin.versions);
    store_close(twin.store);
    return status;
}

Test(store_aside, a_damaged_table_ends_the_store_that_merges_it_and_not_one_that_rests, .timeout = 60)
{
    char directory[64], path[80];
    bool damaged;
    log_set_level(LOG_LEVEL_NONE);
    for (int rests = 0; rests < 2; rests++) {
        twin_directory(directory);
        snprintf(path, sizeof(path), "%s/store", directory);
        enum sluice_status status = merge_damaged(path, rests, &damaged);
        cr_expect_eq(status, rests ? SLUICE_OK : SLUICE_CORRUPT, "%d: %s", rests, sluice_status_text(status));
        cr_expect(damaged || rests); /* the converter may read the block in a store that rests, and does not end it */
        twin_remove(directory);
    }
}
