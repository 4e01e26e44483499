#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/query/layout__.h"
#include "protocol/query/query.h"

#define TEXT(literal)                                                                                                  \
    {                                                                                                                  \
        literal, sizeof(literal) - 1                                                                                   \
    }
#define OPEN UINT64_MAX

struct message {
    struct wire_query head;
    char texts[64];
};

/* A query, and the message that release 0.7.0 sends for it. */
struct example {
    uint8_t type;
    struct query query;
    struct message message;
};

// clang-format off
static const struct example examples[] = {
    {WIRE_GET,
     {.kind = QUERY_GET, .key = TEXT("cow"), .timed = true, .at = 7, .by_event_time = true, .known = 9, .joins = true,
      .values = true, .get = {.offset = 2, .length = 3}},
     {{.kind = 1, .flags = 2 | 128, .key_size = 3, .at = 7, .to = 9, .time_to = OPEN, .offset = 2, .length = 3}, "cow"}},
    {WIRE_GET,
     {.kind = QUERY_GET, .key = TEXT("cow"),
      .get = {.by_version = true, .takes_renumbered = true, .version = 4, .length = OPEN}},
     {{.flags = 1 | 32, .key_size = 3, .object_version = 4, .from = 1, .to = OPEN, .time_to = OPEN, .length = OPEN},
      "cow"}},
    {WIRE_DIFFERENCE,
     {.kind = QUERY_DIFFERENCE, .key = TEXT("cow"), .values = true, .get = {.length = OPEN, .since = 1, .since_epoch = 5}},
     {{.key_size = 3, .from = 1, .to = OPEN, .time_to = OPEN, .length = OPEN, .epoch = 5}, "cow"}},
    {WIRE_GET,
     {.kind = QUERY_AUTHOR, .key = TEXT("cow"),
      .author = {.by_version = true, .version = 4, .with_evidence = true, .with_copies = true}},
     {{.flags = 4096 | 1, .key_size = 3, .limit = 1, .object_version = 4, .to = OPEN, .time_to = OPEN, .length = 1},
      "cow"}},
    {WIRE_GET,
     {.kind = QUERY_AUTHOR, .author = {.revision = 8, .operation = 1, .epoch = 5}},
     {{.flags = 4096, .operation = 1, .from = 8, .to = OPEN, .time_to = OPEN, .length = OPEN, .epoch = 5}, ""}},
    {WIRE_GET,
     {.kind = QUERY_AUTHORS, .key = TEXT("cow"), .authors = {.from = 2, .to = 5, .behind = 4}},
     {{.flags = 4096, .key_size = 3, .operation = 2, .object_version = 4, .to = OPEN, .time_from = 2, .time_to = 5,
       .length = OPEN}, "cow"}},
    {WIRE_LIST,
     {.kind = QUERY_LIST, .key = TEXT("a/"), .timed = true, .at = 7, .values = true, .skips_purged = true, .limit = 10,
      .list = {.after = TEXT("a/b"), .tombstones = true, .shared = SHARED_LIST_PRESENT, .accepted_losses = 6,
               .skip_rounds = 8, .readings = LIST_CARRIES_READINGS, .orders = true, .tags = true,
               .tags_from = 3, .written_from = 4, .replaced_by = 9}},
     {{.flags = 2 | 4 | 16 | 2048, .key_size = 2, .after_size = 3, .limit = 10, .operation = 2,
       .object_version = 9, .at = 7, .from = 6, .to = OPEN, .time_from = 4, .time_to = OPEN, .offset = 8, .length = 1,
       .epoch = 3}, "a/a/b"}},
    {WIRE_LIST,
     {.kind = QUERY_LIST, .timed = true, .at = 7,
      .list = {.readings = LIST_LACKING_READINGS, .backup_time = 9, .orders = true}},
     {{.flags = 2, .at = 7, .to = OPEN, .time_to = 9, .length = 2, .epoch = OPEN}, ""}},
    {WIRE_HISTORY,
     {.kind = QUERY_HISTORY, .key = TEXT("cow"), .labels = TEXT("a=b\n"), .timed = true, .at = 7, .values = true,
      .limit = 10, .time_from = 1, .time_to = 7, .cut = {.applies = true, .time = 5, .origin = 99},
      .history = {.descending = true, .version_from = 2, .version_to = 3}},
     {{.flags = 2 | 4 | 8 | 1024, .key_size = 3, .limit = 10, .filter_size = 4, .at = 7, .from = 2, .to = 3,
       .time_from = 1, .time_to = 7, .offset = 5, .length = OPEN, .epoch = 99}, "cowa=b\n"}},
    {WIRE_HISTORY,
     {.kind = QUERY_HISTORY, .key = TEXT("cow"), .timed = true, .at = 7, .by_event_time = true, .time_to = 6,
      .history = {.version_to = OPEN, .behind = 4}},
     {{.flags = 2 | 128, .key_size = 3, .object_version = 4, .at = 7, .to = OPEN, .time_to = 6, .offset = 7,
       .length = OPEN}, "cow"}},
    {WIRE_HISTORY,
     {.kind = QUERY_SERIES, .key = TEXT("cow"), .timed = true, .at = 7, .limit = 10, .time_from = 1, .time_to = 6,
      .cut = {.applies = true, .time = 5, .origin = 99}, .series.request = TEXT("scan")},
     {{.flags = 2 | 1024, .key_size = 3, .after_size = 4, .limit = 10, .at = 7, .time_from = 1, .time_to = 6,
       .offset = 5, .epoch = 99}, "cowscan"}},
    {WIRE_HISTORY,
     {.kind = QUERY_RANGE, .timed = true, .at = 7, .time_to = 7, .skips_purged = true, .with_gaps = true,
      .range = {.restored = true, .with_held = true, .names_shared = true, .unordered = true, .unordered_until = 5,
                .detail = RANGE_ORIGINS, .revision = 8, .operation = 3}},
     {{.flags = 2 | 256 | 512 | 2048 | 16384 | 32768, .operation = 3, .object_version = 7, .at = 7, .from = 8,
       .to = OPEN, .time_to = 7, .offset = 5, .length = 1, .epoch = 2}, ""}},
    {WIRE_HISTORY,
     {.kind = QUERY_RANGE, .key = TEXT("a/"), .timed = true, .at = 7, .time_to = 7, .skips_purged = true,
      .cut = {.applies = true, .time = 5, .origin = 2},
      .range = {.filter.object_from = 'x', .skips_purged_later = true, .needs_tags = true}},
     {{.flags = 2 | 256 | 1024 | 2048 | 8192, .key_size = 2, .after_size = 24, .at = 7, .to = 1, .time_to = 7,
       .offset = 5, .length = OPEN, .epoch = 2}, "a/x"}},
    {WIRE_WATCH,
     {.kind = QUERY_WATCH, .key = TEXT("a/"), .values = true, .with_gaps = true,
      .watch = {.pattern = WIRE_PATTERN_PREFIX, .progress_ms = 50, .revision = 8, .operation = 3, .epoch = 5,
                .no_deletes = true, .size_min = 5, .size_end = 9, .content_type = TEXT("image/*")}},
     {{.kind = 2, .flags = 4 | 16384, .key_size = 2, .after_size = 7, .limit = 50, .operation = 3, .at = 2, .from = 8,
       .to = OPEN, .time_to = OPEN, .offset = 5, .length = 4, .epoch = 5}, "a/image/*"}},
    {WIRE_WATCH,
     {.kind = QUERY_WATCH, .watch = {.by_time = true, .time = 7, .no_puts = true}},
     {{.flags = 64, .at = 1, .from = 7, .to = OPEN, .time_to = OPEN, .length = OPEN}, ""}},
};
// clang-format on
static constexpr size_t EXAMPLE_COUNT = sizeof(examples) / sizeof(examples[0]);

static struct message message_of(size_t example)
{
    struct message message = examples[example].message;
    message.head.version = 1;
    return message;
}

static void expect_message(const struct query *query, size_t example)
{
    const struct message expected = message_of(example);
    struct query_body body;
    char sent[sizeof(expected)];
    size_t size = 0;
    query_encode(query, &body);
    cr_assert_eq(query_type(query), examples[example].type, "example %zu", example);
    cr_assert_eq(body.size, wire_query_bytes(&expected.head), "example %zu", example);
    for (unsigned i = 0; i < body.part_count; size += body.parts[i++].size)
        memcpy(sent + size, body.parts[i].data, body.parts[i].size);
    cr_assert_arr_eq(sent, &expected, body.size, "example %zu", example);
}

Test(query, each_kind_is_encoded_as_the_last_release_does)
{
    for (size_t i = 0; i < EXAMPLE_COUNT; i++)
        expect_message(&examples[i].query, i);
}

Test(query, a_copy_of_a_decoded_query_has_all_of_the_message)
{
    for (size_t i = 0; i < EXAMPLE_COUNT; i++) {
        struct message message = message_of(i);
        struct query query;
        const char *why = "";
        cr_assert_eq(query_decode(examples[i].type, &message, wire_query_bytes(&message.head), &query, &why), SLUICE_OK,
                     "example %zu: %s", i, why);
        cr_assert_eq(query.kind, examples[i].query.kind, "example %zu", i);
        struct query *copy = query_dup(&query);
        memset(&message, 0xff, sizeof(message));
        expect_message(copy, i);
        free(copy);
    }
}

Test(query, a_message_is_exactly_as_long_as_its_parts)
{
    const struct message message = {{.version = 1, .key_size = 6, .after_size = 4}, "farm/*last"};
    const size_t size = wire_query_bytes(&message.head);
    struct query query;
    const char *why = NULL;
    for (size_t sent = 0; sent <= size + 1; sent++)
        cr_assert_eq(query_decode(WIRE_LIST, &message, sent, &query, &why), sent == size ? SLUICE_OK : SLUICE_INVALID);
    for (size_t bit = 0; bit < size * 8; bit++) {
        struct message flipped = message;
        ((uint8_t *)&flipped)[bit / 8] ^= (uint8_t)(1U << bit % 8);
        if (query_decode(WIRE_LIST, &flipped, size, &query, &why) == SLUICE_OK)
            cr_assert_eq(QUERY_HEAD_BYTES + query_texts_size(&query), size);
    }
}

Test(query, a_watch_whose_length_is_open_has_no_bound_on_sizes)
{
    static const uint64_t lengths[] = {0, OPEN};
    for (size_t i = 0; i < 2; i++) {
        const struct wire_query head = {.version = 1, .offset = 3, .length = lengths[i]};
        struct query query;
        const char *why = NULL;
        cr_assert_eq(query_decode(WIRE_WATCH, &head, sizeof(head), &query, &why), SLUICE_OK);
        cr_assert(query.watch.size_min == 3 && query.watch.size_end == 0);
    }
}
