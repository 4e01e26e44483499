/* Long values: parts of them, a reactor that does not wait for them, and what damage, repair and retention make of it.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "tests/unit/versions/twin.h"

#define PIECE COLD_PIECE_BYTES
#define BYTES ((3u << 19) + 12344u) /* of a long value */

static uint8_t *bytes_of(uint64_t number)
{
    struct random random;
    random_seed(&random, number);
    uint8_t *value = malloc(BYTES);
    cr_assert_not_null(value);
    for (size_t i = 0; i < BYTES; i += 8) {
        uint64_t next = random_next(&random);
        memcpy(value + i, &next, 8);
    }
    return value;
}

/* Version `number` of the film; returns what it holds, which whoever reads compares with. */
static uint8_t *put_long(struct twin *twin, uint64_t number)
{
    uint8_t *value = bytes_of(number);
    const struct twin_put put = {
        .key = "film", .type = "video/mp4", .value = value, .value_size = BYTES, .version = number};
    cr_assert_eq(twin_apply(twin, twin->time + 10, &put, 1, NULL, 0), SLUICE_OK);
    return value;
}

static uint32_t pieces_held(const struct twin *twin)
{
    const struct cold *cold = &twin->store->cold;
    uint32_t group, count = 0;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(cold->db, cold->walk);
    for (rocksdb_iter_seek(iterator, "B", 1); cold__group_at(iterator, 'B', &group); rocksdb_iter_next(iterator))
        count++;
    rocksdb_iter_destroy(iterator);
    return count;
}

static void put_piece(const struct twin *twin, uint64_t revision, uint32_t piece, const void *data, size_t size)
{
    cold_key key;
    char *failure = NULL;
    size_t key_size = cold__piece_key(key, 7, revision, piece);
    if (data == NULL)
        rocksdb_delete(twin->store->cold.db, twin->store->write_options, (const char *)key, key_size, &failure);
    else
        rocksdb_put(twin->store->cold.db, twin->store->write_options, (const char *)key, key_size, data, size,
                    &failure);
    cr_assert_null(failure);
}

static enum sluice_status read_as(struct twin *twin, uint64_t offset, uint64_t size, uint64_t number,
                                  struct version *out)
{
    const struct versions_manner manner = {.offset = offset, .size = size};
    versions_read_as(twin->versions, &manner);
    enum sluice_status status = number == 0 ? versions_latest(twin->versions, slice_of("film"), true, out)
                                            : versions_by_version(twin->versions, slice_of("film"), number, true, out);
    versions_read_as(twin->versions, NULL);
    return status;
}

/* The same for who can wait. */
static enum sluice_status read_patiently(struct twin *twin, uint64_t offset, uint64_t size, uint64_t number,
                                         struct version *out)
{
    enum sluice_status status = read_as(twin, offset, size, number, out);
    if (status != SLUICE_AGAIN)
        return status;
    struct versions_fetch *fetch = versions_awaited(twin->versions);
    cr_assert_not_null(fetch);
    while (!versions_fetch_done(fetch)) {
        struct pollfd bell = {.fd = store_fd(twin->store), .events = POLLIN};
        cr_assert_eq(poll(&bell, 1, 30000), 1, "nobody says that the value was read");
        twin_drain(twin);
    }
    status = read_as(twin, offset, size, number, out);
    cr_assert_neq(status, SLUICE_AGAIN);
    versions_fetch_release(fetch);
    return status;
}

static void expect_part(struct version *version, const uint8_t *value, uint32_t offset, uint32_t size)
{
    cr_assert(version->flags & VERSION_PART);
    cr_assert_eq(version->value_from, offset);
    cr_assert_eq(version->value_size, BYTES);
    cr_assert_eq(memcmp(version->value, value + offset, size), 0, "%u bytes at %u", size, offset);
    cr_assert_eq(memcmp(version->content_type, "video/mp4", 9), 0);
    cr_assert_eq(memcmp(version->key, "film", 4), 0);
    version_release(version);
}

static void expect_whole(struct version *version, const uint8_t *value)
{
    cr_assert_eq(version->flags & VERSION_PART, 0);
    cr_assert_eq(version->value_size, BYTES);
    cr_assert_eq(memcmp(version->value, value, BYTES), 0);
    version_release(version);
}

Test(pieces, a_part_of_a_long_value_is_read_without_the_rest, .timeout = 60)
{
    static const uint32_t parts[][2] = {{0, 10},        {PIECE - 50, 100}, {PIECE * 2, PIECE},
                                        {5, PIECE * 3}, {BYTES - 1, 1},    {BYTES - PIECE * 2, PIECE * 2}};
    struct twin twin;
    struct version version;
    twin_open_without_files(&twin);
    uint8_t *value = put_long(&twin, 1);
    twin_settle(&twin);
    cr_assert_eq(pieces_held(&twin), BYTES / PIECE + 1);
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        cr_assert_eq(read_as(&twin, parts[i][0], parts[i][1], 0, &version), SLUICE_OK);
        expect_part(&version, value, parts[i][0], parts[i][1]);
        cr_assert_eq(read_as(&twin, parts[i][0], parts[i][1], 1, &version), SLUICE_OK);
        expect_part(&version, value, parts[i][0], parts[i][1]);
    }
    /* More than there is, and beyond it. */
    cr_assert_eq(read_as(&twin, BYTES - 7, UINT64_MAX, 0, &version), SLUICE_OK);
    expect_part(&version, value, BYTES - 7, 7);
    cr_assert_eq(read_as(&twin, UINT64_MAX, 5, 0, &version), SLUICE_OK);
    expect_part(&version, value, BYTES, 0);
    /* What was read of it is not taken for the whole later; and then the whole is in memory. */
    cr_assert_eq(versions_latest(twin.versions, slice_of("film"), true, &version), SLUICE_OK);
    expect_whole(&version, value);
    for (uint32_t piece = 0; piece <= BYTES / PIECE; piece++)
        if (piece != 4)
            put_piece(&twin, 1, piece, NULL, 0);
    twin_settle(&twin);
    cr_assert_eq(read_as(&twin, PIECE * 4 + 100, 1000, 0, &version), SLUICE_OK, "the other pieces are not asked for");
    expect_part(&version, value, PIECE * 4 + 100, 1000);
    log_set_level(LOG_LEVEL_NONE);
    cr_assert_eq(versions_latest(twin.versions, slice_of("film"), true, &version), SLUICE_CORRUPT);
    cr_assert_eq(read_patiently(&twin, 0, 10, 0, &version), SLUICE_CORRUPT);
    twin_close(&twin);
    free(value);
}

Test(pieces, who_can_wait_is_told_to_while_a_thread_reads, .timeout = 60)
{
    struct twin twin;
    struct version version, same;
    twin_open_without_files(&twin);
    uint8_t *first = put_long(&twin, 1), *second = put_long(&twin, 2);
    twin_put(&twin, "small", 1, "text");
    twin_settle(&twin);
    cr_assert_eq(read_as(&twin, 0, 0, 1, &version), SLUICE_AGAIN);
    struct versions_fetch *fetch = versions_awaited(twin.versions);
    cr_assert_null(versions_awaited(twin.versions), "told once");
    versions_read_as(twin.versions, &(struct versions_manner){0});
    cr_assert_eq(versions_latest(twin.versions, slice_of("small"), true, &version), SLUICE_OK, "it waits for nothing");
    twin_expect(&version, "small", 1, 3, "text");
    versions_read_as(twin.versions, NULL);
    while (!versions_fetch_done(fetch))
        poll(NULL, 0, 1);
    cr_assert_eq(read_as(&twin, 0, 0, 1, &version), SLUICE_OK);
    cr_assert_eq(read_as(&twin, 0, 0, 1, &same), SLUICE_OK);
    cr_assert_eq(version.owner, same.owner, "as long as it is held it is read once");
    version_release(&same);
    versions_fetch_release(fetch);
    expect_whole(&version, first);
    cr_assert_eq(read_patiently(&twin, 100, 5 << 18, 2, &version), SLUICE_OK);
    expect_part(&version, second, 100, 5 << 18);
    cr_assert_eq(read_patiently(&twin, 0, 0, 0, &version), SLUICE_OK);
    expect_whole(&version, second);
    cr_assert_eq(read_as(&twin, 0, 0, 0, &version), SLUICE_OK, "now memory has it");
    expect_whole(&version, second);
    twin_close(&twin);
    free(first);
    free(second);
}

/* Links close while their values are read, replicas are taken away. */
Test(pieces, what_nobody_waits_for_any_more_is_let_go, .timeout = 60)
{
    struct twin twin;
    struct version version;
    twin_open_without_files(&twin);
    for (uint64_t number = 1; number <= 6; number++)
        free(put_long(&twin, number));
    twin_settle(&twin);
    for (int round = 0; round < 20 / FEWER_WITH_TSAN; round++) {
        struct versions_fetch *fetches[6];
        for (uint64_t number = 1; number <= 6; number++) {
            cr_assert_eq(read_as(&twin, 0, 0, number, &version), SLUICE_AGAIN);
            fetches[number - 1] = versions_awaited(twin.versions);
        }
        poll(NULL, 0, round % 5);
        for (int i = 0; i < 6; i++)
            versions_fetch_release(fetches[(i + round) % 6]);
    }
    cr_assert_eq(read_as(&twin, 0, 0, 3, &version), SLUICE_AGAIN); /* and nobody asks what for */
    cr_assert_eq(read_as(&twin, 0, 0, 4, &version), SLUICE_AGAIN);
    struct versions_fetch *held = versions_awaited(twin.versions);
    cr_assert_eq(versions_erase(twin.versions), SLUICE_OK);
    versions_fetch_release(held);
    cr_assert_eq(read_as(&twin, 0, 0, 4, &version), SLUICE_NOT_FOUND);
    cr_assert_eq(pieces_held(&twin), 0);
    twin_close(&twin);
}

Test(pieces, a_damaged_piece_is_reported_never_served_and_can_be_mended, .timeout = 60)
{
    struct twin twin;
    struct version version;
    struct entry entry;
    uint8_t wrong[1000] = {0};
    twin_open_without_files(&twin);
    uint8_t *value = put_long(&twin, 1);
    free(put_long(&twin, 2));
    twin_settle(&twin);
    cr_assert_eq(versions_entry(twin.versions, 1, &entry), SLUICE_OK);
    cr_assert_eq(entry.body_crc, crc32c(entry.body->data, entry.body->size));
    log_set_level(LOG_LEVEL_NONE);
    for (int kind = 0; kind < 3; kind++) {
        cold_key key;
        size_t size;
        char *failure = NULL;
        if (kind == 0) { /* bytes of nobody */
            put_piece(&twin, 1, 3, wrong, sizeof(wrong));
        } else if (kind == 1) { /* a whole piece of another entry */
            size_t key_size = cold__piece_key(key, 7, 2, 3);
            char *other =
                rocksdb_get(twin.store->cold.db, twin.store->cold.point, (const char *)key, key_size, &size, &failure);
            cr_assert_not_null(other);
            put_piece(&twin, 1, 3, other, size);
            rocksdb_free(other);
        } else { /* none */
            put_piece(&twin, 1, 3, NULL, 0);
        }
        cr_assert_eq(read_patiently(&twin, PIECE * 4 - 100, 1, 1, &version), SLUICE_CORRUPT, "kind %d",
                     kind); /* offsets in the body are some higher */
        cr_assert_eq(read_patiently(&twin, 0, 0, 1, &version), SLUICE_CORRUPT);
        cr_assert_eq(versions_by_version(twin.versions, slice_of("film"), 1, true, &version), SLUICE_CORRUPT);
        struct entry lost;
        cr_assert_eq(versions_entry(twin.versions, 1, &lost), SLUICE_CORRUPT);
        cr_assert_eq(read_as(&twin, PIECE * 4, 10, 1, &version), SLUICE_OK, "its neighbours are whole");
        expect_part(&version, value, PIECE * 4, 10);
        cr_assert_eq(versions_repair(twin.versions, &entry), SLUICE_OK);
        cr_assert_eq(read_as(&twin, PIECE * 4 - 100, 1, 1, &version), SLUICE_OK, "it is in pieces again");
        expect_part(&version, value, PIECE * 4 - 100, 1);
        cr_assert_eq(read_patiently(&twin, 0, 0, 1, &version), SLUICE_OK);
        expect_whole(&version, value);
    }
    /* Where not even the first piece is left, it is written whole, and read so. */
    put_piece(&twin, 1, 0, NULL, 0);
    cr_assert_eq(versions_repair(twin.versions, &entry), SLUICE_OK);
    cr_assert_eq(read_patiently(&twin, 5, 10, 1, &version), SLUICE_OK);
    cr_assert_eq(memcmp((const uint8_t *)version.value + 5 - version.value_from, value + 5, 10), 0);
    version_release(&version);
    buf_unref(entry.body);
    twin_close(&twin);
    free(value);
}

Test(pieces, they_go_with_the_version_that_retention_drops, .timeout = 60)
{
    struct twin twin;
    struct version version;
    twin_open_without_files(&twin);
    for (uint64_t number = 1; number <= 3; number++)
        free(put_long(&twin, number));
    uint8_t *last = put_long(&twin, 4);
    twin_settle(&twin);
    cr_assert_eq(pieces_held(&twin), 4 * (BYTES / PIECE + 1));
    twin_keep_newest(&twin, 1);
    cr_assert_eq(pieces_held(&twin), BYTES / PIECE + 1);
    cr_assert_eq(read_as(&twin, 0, 10, 3, &version), SLUICE_GONE);
    cr_assert_eq(read_as(&twin, 0, 10, 4, &version), SLUICE_OK);
    expect_part(&version, last, 0, 10);
    twin_close(&twin);
    free(last);
}

Test(pieces, a_part_can_span_a_long_value_and_its_delta, .timeout = 60)
{
    struct twin twin;
    struct version version;
    twin_open_without_files(&twin);
    uint8_t *value = put_long(&twin, 1);
    struct wire_delta delta = {.codec = WIRE_CODEC_APPEND,
                               .state = WIRE_DELTA_SETTLED,
                               .chain = 1,
                               .bytes = 3,
                               .size = BYTES + 3,
                               .crc = crc32c_extend(crc32c(value, BYTES), "end", 3),
                               .base = 1};
    const struct twin_put put = {
        .key = "film", .type = "video/mp4", .value = "end", .value_size = 3, .version = 2, .delta = &delta};
    cr_assert_eq(twin_apply(&twin, twin.time + 10, &put, 1, NULL, 0), SLUICE_OK);
    twin_settle(&twin);
    cr_assert_eq(read_patiently(&twin, BYTES - 1, 4, 0, &version), SLUICE_OK);
    cr_assert_eq(version.value_size, BYTES + 3);
    cr_assert_eq(version.value_from, BYTES - 1);
    cr_assert_eq(memcmp(version.value, value + BYTES - 1, 1), 0);
    cr_assert_eq(memcmp((const uint8_t *)version.value + 1, "end", 3), 0);
    version_release(&version);
    twin_close(&twin);
    free(value);
}

/* Appends `part` to what `whole` has by now. */
static void append(struct twin *twin, uint8_t *whole, uint32_t *size, uint64_t number, const void *part,
                   uint32_t part_size)
{
    memcpy(whole + *size, part, part_size);
    *size += part_size;
    struct wire_delta delta = {.codec = WIRE_CODEC_APPEND,
                               .state = WIRE_DELTA_SETTLED,
                               .chain = (uint16_t)(number - 1),
                               .bytes = part_size,
                               .size = *size,
                               .crc = crc32c(whole, *size),
                               .base = number - 1};
    const struct twin_put put = {
        .key = "film", .type = "video/mp4", .value = part, .value_size = part_size, .version = number, .delta = &delta};
    cr_assert_eq(twin_apply(twin, twin->time + 10, &put, 1, NULL, 0), SLUICE_OK);
}

Test(pieces, long_deltas_are_read_by_the_thread_too_all_at_once, .timeout = 60)
{
    enum { PARTS = 6 };
    struct twin twin;
    struct version version;
    twin_open_without_files(&twin);
    uint8_t *whole = realloc(put_long(&twin, 1), PARTS * BYTES);
    uint32_t size = BYTES, sizes[PARTS + 1] = {0, BYTES};
    cr_assert_not_null(whole);
    for (uint64_t number = 2; number <= PARTS; number++) {
        uint8_t *part = bytes_of(number);
        append(&twin, whole, &size, number, part, number == 3 ? 5 : BYTES);
        sizes[number] = size;
        free(part);
    }
    twin_settle(&twin);
    cr_assert_eq(pieces_held(&twin), (PARTS - 1) * (BYTES / PIECE + 1), "a short one lies as ever");
    /* Two who read what is built of the same: neither takes from the other what it waits for. */
    struct versions_fetch *held[2] = {0};
    const uint64_t numbers[2] = {PARTS, PARTS - 2};
    int tries[2] = {0};
    for (bool got[2] = {0}; !got[0] || !got[1];)
        for (int who = 0; who < 2; who++) {
            if (got[who] || !versions_fetch_done(held[who]))
                continue;
            enum sluice_status status = read_as(&twin, 0, 0, numbers[who], &version);
            got[who] = status == SLUICE_OK;
            versions_await(twin.versions, &held[who], got[who]);
            cr_assert_leq(++tries[who], 4, "who reads does not get on");
            cr_assert(got[who] || status == SLUICE_AGAIN, "%s", sluice_status_text(status));
            if (!got[who])
                continue;
            cr_assert_eq(version.value_size, sizes[numbers[who]]);
            cr_assert_eq(memcmp(version.value, whole, version.value_size), 0);
            version_release(&version);
        }
    /* They go with their versions. */
    free(put_long(&twin, PARTS + 1));
    twin_settle(&twin);
    twin_keep_newest(&twin, 1);
    cr_assert_eq(pieces_held(&twin), BYTES / PIECE + 1);
    twin_close(&twin);
    free(whole);
}

/* A long delta is awaited first, and then all that it builds on. */
static void read_in_rounds(struct twin *twin, uint64_t offset, uint64_t size, uint64_t number, struct version *out)
{
    struct versions_fetch *held = NULL;
    enum sluice_status status = SLUICE_AGAIN;
    for (int round = 0; status == SLUICE_AGAIN && round < 4; round++) {
        while (!versions_fetch_done(held)) {
            (void)poll(&(struct pollfd){.fd = store_fd(twin->store), .events = POLLIN}, 1, 100);
            twin_drain(twin);
        }
        status = read_as(twin, offset, size, number, out);
        versions_await(twin->versions, &held, status != SLUICE_AGAIN);
    }
    cr_assert_eq(status, SLUICE_OK);
}

Test(pieces, a_range_of_an_appended_value_is_not_built_whole, .timeout = 60)
{
    static const uint32_t added[] = {5, 0, 70000, BYTES, 1, BYTES};
    struct twin twin;
    twin_open_without_files(&twin);
    uint8_t *whole = realloc(put_long(&twin, 1), 4 * BYTES);
    uint32_t size = BYTES;
    cr_assert_not_null(whole);
    for (uint64_t number = 2; number < 2 + sizeof(added) / sizeof(added[0]); number++) {
        uint8_t *part = bytes_of(number);
        append(&twin, whole, &size, number, part, added[number - 2]);
        free(part);
        const uint32_t ranges[][2] = {{0, 9},        {7, BYTES - 8}, {BYTES - 2, 9}, {BYTES + 4, BYTES},
                                      {size - 1, 9}, {1, size}};
        for (size_t i = 0; i < 2 * sizeof(ranges) / sizeof(ranges[0]); i++) {
            const uint32_t offset = ranges[i / 2][0], length = MIN(ranges[i / 2][1], size - offset);
            struct version version;
            if (i == 1)
                twin_settle(&twin);
            read_in_rounds(&twin, offset, ranges[i / 2][1], number, &version);
            cr_assert((version.flags & VERSION_PART) != 0 && version.value_from == offset &&
                      version.value_size == size);
            cr_assert_eq(memcmp(version.value, whole + offset, length), 0, "version %d, range %zu", (int)number, i / 2);
            version_release(&version);
        }
    }
    twin_close(&twin);
    free(whole);
}

static bool count_visit(void *arg, const struct version *version)
{
    ++*(int *)arg;
    cr_assert_eq(version->key_size, 4);
    cr_assert_eq(version->value_size, BYTES);
    return true;
}

/* Whoever asks for a page anew when one value has been read must get on. */
Test(pieces, a_list_reads_no_long_value_that_it_does_not_show, .timeout = 60)
{
    struct twin twin;
    const struct versions_manner patient = {0};
    int seen = 0, waits = 0;
    twin_open_without_files(&twin);
    free(put_long(&twin, 1));
    uint64_t then = twin.time;
    free(put_long(&twin, 2));
    uint8_t *value = bytes_of(1);
    for (int i = 0; i < 3; i++) {
        char key[16] = {'_', 's', '/', (char)('a' + i)};
        const struct twin_put put = {.key = key, .value = value, .value_size = BYTES, .version = 1};
        cr_assert_eq(twin_apply(&twin, then + 100, &put, 1, NULL, 0), SLUICE_OK);
    }
    twin_settle(&twin);
    const struct versions_range range = {.at = then, .values = true};
    const struct versions_range latest = {.at = UINT64_MAX, .values = true, .except = slice_of("_s/")};
    const struct versions_range *ranges[] = {&range, &latest};
    for (int i = 0; i < 2; i++, seen = 0) {
        struct versions_fetch *held = NULL;
        enum sluice_status status;
        for (waits = 0; waits < 5; waits++) {
            versions_read_as(twin.versions, &patient);
            status = versions_list(twin.versions, ranges[i], count_visit, &seen);
            versions_read_as(twin.versions, NULL);
            versions_fetch_release(held);
            if (status != SLUICE_AGAIN)
                break;
            held = versions_awaited(twin.versions);
            while (!versions_fetch_done(held))
                poll(NULL, 0, 1);
        }
        cr_assert_eq(status, SLUICE_OK, "%s", sluice_status_text(status));
        cr_assert_eq(seen, 1);
        cr_assert_eq(waits, 1);
    }
    twin_close(&twin);
    free(value);
}
