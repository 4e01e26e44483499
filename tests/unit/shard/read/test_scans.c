/* A request that has much to look at yields to others, and still returns everything. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/crc.h"
#include "protocol/query/layout__.h"
#include "protocol/query/list_progress.h"
#include "protocol/retained.h"
#include "protocol/series/series.h"
#include "tests/unit/shard/small.h"

#define KEYS 1024u

struct batch {
    struct wire_header header;
    struct wire_command command;
    struct {
        struct wire_operation operation;
        char key[8];
    } items[KEYS];
};

static struct small_link link;

static bool answered(void)
{
    return link.replies > 0;
}

static struct wire_header header_of(enum wire_type type, size_t body_size)
{
    return (struct wire_header){.magic = WIRE_MAGIC,
                                .version = WIRE_VERSION,
                                .type = (uint8_t)type,
                                .body_size = (uint32_t)body_size,
                                .request_id = 1,
                                .shard = 1,
                                .flags = WIRE_FLAG_ADMIN};
}

static void send_batch(struct batch *batch, enum wire_command_kind kind, uint16_t count)
{
    size_t size = sizeof(batch->command) + count * sizeof(batch->items[0]);
    batch->command =
        (struct wire_command){.version = 1, .kind = (uint8_t)kind, .operation_count = count, .size = (uint32_t)size};
    batch->header = header_of(WIRE_WRITE, size);
    batch->header.body_crc = crc32c(&batch->command, size);
    link = (struct small_link){0};
    host_client_message(small.nodes[1].host, &link, batch, sizeof(batch->header) + size);
    cr_assert(small_until(answered, 1000 * SMALL_MS));
}

/* Of the keys m/00000 to m/01023. */
static void write_all(enum wire_operation_kind kind)
{
    static struct batch batch;
    for (unsigned i = 0; i < KEYS; i++) {
        batch.items[i].operation =
            (struct wire_operation){.kind = (uint8_t)kind, .key_size = 7, .size = sizeof(batch.items[i])};
        (void)snprintf(batch.items[i].key, sizeof(batch.items[i].key), "m/%05u", i);
    }
    send_batch(&batch, WIRE_COMMAND_WRITE, KEYS);
    cr_assert_eq(link.header.status, SLUICE_OK);
}

static void start(void)
{
    small_open(1);
    small_start(1);
    small_wait_leader();
    write_all(WIRE_PUT);
}

TestSuite(scans, .init = start, .fini = small_close);

static void send_query(enum wire_type type, struct wire_query query, const char *after, uint32_t timeout_ms)
{
    struct {
        struct wire_header header;
        struct wire_query query;
        char text[32];
    } request = {.query = query};
    request.query.version = 1;
    request.query.key_size = 2;
    request.query.after_size = (uint16_t)strlen(after);
    size_t size = sizeof(query) + (size_t)snprintf(request.text, sizeof(request.text), "m/%s", after);
    request.header = header_of(type, size);
    request.header.timeout_ms = timeout_ms;
    link = (struct small_link){0};
    host_client_message(small.nodes[1].host, &link, &request, sizeof(request.header) + size);
}

static void expect_only(const char *key)
{
    struct wire_record_view view;
    size_t offset = 0;
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert_eq(wire_record_next(link.body, link.size, &offset, &view), 1);
    cr_assert(view.record->key_size == strlen(key) && memcmp(view.key, key, strlen(key)) == 0);
    cr_assert_eq(wire_record_next(link.body, link.size, &offset, &view), 0);
}

Test(scans, a_listing_over_tombstones_yields_and_finds_what_is_behind_them)
{
    write_all(WIRE_DELETE);
    small_put("m/0", "first", 5);
    small_put("m/z", "last", 4);
    small.reading_ns = SMALL_MS / 4;
    send_query(WIRE_LIST, (struct wire_query){0}, "", 0);
    expect_only("m/0");
    cr_assert(link.header.flags & WIRE_FLAG_MORE);
    send_query(WIRE_LIST, (struct wire_query){0}, "m/0", 0);
    cr_assert_not(answered(), "it did not yield");
    cr_assert(small_until(answered, 1000 * SMALL_MS));
    expect_only("m/z");
    cr_assert_not(link.header.flags & WIRE_FLAG_MORE);
    cr_assert_eq(small.nodes[1].host->load_bytes, 0);
}

Test(scans, a_listing_that_yields_ends_at_its_deadline)
{
    write_all(WIRE_DELETE);
    small.nodes[1].host->options.scan_keys_max = 1;
    send_query(WIRE_LIST, (struct wire_query){0}, "", 20);
    cr_assert(small_until(answered, 30 * SMALL_MS));
    cr_assert_eq(link.header.status, SLUICE_DEADLINE);
}

Test(scans, a_listing_reports_its_progress_after_the_rounds_that_it_was_given)
{
    write_all(WIRE_DELETE);
    small_put("m/z", "last", 4);
    small.nodes[1].host->options.scan_keys_max = 100;
    const char *const keys[] = {"", "m/00399", "m/00799", "m/z"};
    for (unsigned i = 1; i <= 3; i++) {
        struct wire_record_view view;
        size_t offset = 0;
        send_query(WIRE_LIST, (struct wire_query){.offset = 4}, keys[i - 1], 0);
        cr_assert(small_until(answered, 1000 * SMALL_MS));
        expect_only(keys[i]);
        cr_assert_eq(wire_record_next(link.body, link.size, &offset, &view), 1);
        cr_assert_eq(wire_record_is_progress(view.record), i < 3);
        cr_assert_eq((link.header.flags & WIRE_FLAG_MORE) != 0, i < 3);
    }
}

Test(scans, a_watch_takes_a_slow_batch_in_several_rounds)
{
    small.reading_ns = SMALL_MS / 4;
    send_query(WIRE_WATCH, (struct wire_query){.kind = WIRE_PATTERN_PREFIX, .from = 1}, "", 0);
    host_flush(small.nodes[1].host);
    cr_assert_lt(small.nodes[1].host->figures.watch_events, KEYS / 2);
    small_run(100 * SMALL_MS);
    cr_assert_eq(small.nodes[1].host->figures.watch_events, KEYS);
}

Test(scans, a_page_of_a_range_ends_within_a_slow_batch)
{
    small.reading_ns = SMALL_MS / 4;
    send_query(WIRE_HISTORY, (struct wire_query){.flags = WIRE_QUERY_RANGE, .to = UINT64_MAX, .time_to = UINT64_MAX},
               "", 0);
    cr_assert(small_until(answered, 1000 * SMALL_MS));
    cr_assert_eq(link.header.status, SLUICE_OK);
    cr_assert((link.header.flags & WIRE_FLAG_MORE) && link.size > 0 && link.size < 2000);
}

/* Reads a range as a client does, and returns the sum of its version numbers. */
static uint64_t read_range(struct wire_query query)
{
    uint64_t sum = 0;
    for (unsigned pages = 0; pages == 0 || (link.header.flags & WIRE_FLAG_MORE); pages++) {
        struct wire_record_view view;
        cr_assert_lt(pages, 20 * KEYS, "the range stays at revision %llu", (unsigned long long)query.from);
        send_query(WIRE_HISTORY, query, "", 0);
        cr_assert(small_until(answered, 1000 * SMALL_MS));
        cr_assert_eq(link.header.status, SLUICE_OK);
        query.from = link.header.after;
        query.operation = 0;
        for (size_t offset = 0; wire_record_next(link.body, link.size, &offset, &view) == 1;) {
            sum += view.record->version;
            query.operation = view.record->revision == query.from ? (uint16_t)(view.record->operation + 1) : 0;
        }
    }
    return sum;
}

Test(scans, a_range_passes_removed_versions_when_each_step_takes_a_whole_page_of_time)
{
    struct host *host = small.nodes[1].host;
    const uint64_t hold = host_time(host);
    small_run(10 * SMALL_MS);
    for (unsigned version = 2; version <= 4; version++)
        write_all(WIRE_PUT);
    host->options.retain_kept_ns = 100 * SMALL_MS;
    host_group_retain(host, 1, &(struct host_retention){.count = 1, .map_epoch = 1, .holds = &hold, .hold_count = 1});
    small_run(3000 * SMALL_MS);
    host->options.scan_keys_max = 1; /* so that even this short log gets an index walk */
    const struct wire_query query = {.flags = WIRE_QUERY_RANGE | WIRE_QUERY_RETAINED | WIRE_QUERY_AT,
                                     .limit = 16,
                                     .at = host_time(host),
                                     .time_to = host_time(host)};
    cr_assert_eq(read_range(query), KEYS * (1 + 4), "the held versions and the latest ones");
    small.reading_ns = HOST__PAGE_NS;
    cr_assert_eq(read_range(query), KEYS * (1 + 4));
}

Test(scans, closing_a_prefix_with_many_versions_is_refused_without_an_entry)
{
    static struct batch batch = {
        .items = {{.operation = {.kind = WIRE_PUT, .key_size = 1, .size = sizeof(batch.items[0])}, .key = "m"}}};
    uint64_t applied = versions_applied(small_replica(1)->versions, NULL);
    send_batch(&batch, WIRE_COMMAND_CLOSE_PREFIX, 1);
    cr_assert_eq(link.header.status, SLUICE_CONFLICT);
    cr_assert_eq(((const struct wire_record *)(const void *)link.body)->version, WIRE_PREFIX_COUNT_MAX);
    cr_assert_eq(versions_applied(small_replica(1)->versions, NULL), applied);
}

Test(scans, an_aggregate_yields_to_puts_and_keeps_its_cut)
{
    struct {
        struct wire_header header;
        struct wire_query query;
        [[gnu::nonstring]] char key[8];
        struct series_request series;
    } request = {.key = "m/sensor", .series.step_ns = INT64_MAX};
    struct sluice_step step;
    unsigned slices = 0;
    for (unsigned i = 0; i < KEYS; i++)
        small_put("m/sensor", "2", 1);
    const uint64_t cut = host_time(small.nodes[1].host);
    request.header = header_of(WIRE_HISTORY, sizeof(request) - sizeof(request.header));
    request.query = (struct wire_query){.version = 1,
                                        .flags = WIRE_QUERY_AT | WIRE_QUERY_CUT,
                                        .key_size = sizeof(request.key),
                                        .after_size = sizeof(request.series),
                                        .limit = 1,
                                        .at = cut,
                                        .offset = cut,
                                        .time_to = UINT64_MAX};
    do {
        small_put("m/sensor", "9", 1);
        link = (struct small_link){0};
        small.reading_ns = SMALL_MS / 4;
        host_client_message(small.nodes[1].host, &link, &request, sizeof(request));
        small.reading_ns = 0;
        cr_assert(answered() && link.header.status == SLUICE_OK);
        memcpy(&request.series.position, link.body, sizeof(request.series.position));
        slices++;
    } while ((link.header.flags & WIRE_FLAG_MORE) != 0);
    memcpy(&step, link.body + sizeof(request.series.position), sizeof(step));
    cr_assert(step.count == KEYS && step.sum == 2 * KEYS);
    cr_assert_geq(slices, 8);
}
