/* What happened under a prefix, over all shards, in the order of time and from any place on; and versions that are
 * brought back. */
#include "api/sluice_backup.h"
#include "protocol/query/layout__.h"
#include "protocol/query/query.h"
#include "tests/unit/client/fake.h"

#define SHARDS 4
#define EVENTS 40

/* ---- Ranges ---- */

/* Event i of the stream: its time rises with i, but for pairs of the same time in different shards. Each third one was
 * restored: its revisions say nothing of its time among the others. */
static struct fake_record event_of(unsigned i)
{
    static char key[16];
    snprintf(key, sizeof(key), "farm/%u", i);
    return (struct fake_record){.key = key,
                                .value = i % 5 == 0 ? NULL : "moo",
                                .version = i + 1,
                                .revision = i % 3 == 0 ? 1000 + i : 10 + i,
                                .time = 100 + i / 2 * 2,
                                .shard = i % SHARDS + 1,
                                .tombstone = i % 5 == 0,
                                .restored = i % 3 == 0};
}

static unsigned page_limit, pages;
static uint64_t whole_after; /* up to here something is missing; 0: nothing */

static void ranges(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    const struct wire_query *query = (const void *)body;
    const char *why = NULL;
    struct bytes out = {0};
    if (header->type == WIRE_TIME) {
        fake_reply(node, link, header, SLUICE_OK, 0, NULL, 0);
        return;
    }
    cr_assert_eq(query_decode(header->type, body, header->body_size, &(struct query){0}, &why), SLUICE_OK, "%s", why);
    cr_assert(header->type == WIRE_HISTORY && (query->flags & WIRE_QUERY_RANGE) && query->at == query->time_to);
    if (whole_after != 0 && query->time_from <= whole_after) {
        fake_reply_after(node, link, header, SLUICE_GONE, 0, whole_after, "gone", 4);
        return;
    }
    uint64_t next = 0;
    unsigned count = 0;
    pages++;
    for (unsigned i = 0; i < EVENTS && next == 0; i++) {
        const struct fake_record record = event_of(i);
        if (record.shard != header->shard || record.restored != ((query->flags & WIRE_QUERY_RESTORED) != 0) ||
            record.revision < query->from || record.time < query->time_from || record.time > query->time_to)
            continue;
        if (count++ == page_limit)
            next = record.revision;
        else
            fake_add(&out, &record);
    }
    fake_reply_after(node, link, header, SLUICE_OK, next != 0 ? WIRE_FLAG_MORE : 0, next, out.data, out.size);
    bytes_free(&out);
}

static void ask(struct bed *bed, const struct sluice_range *request, struct got *got)
{
    got_free(got);
    *got = (struct got){0};
    sluice_range(bed->client, request, got_answer, got);
    bed_run(bed, &got->done, 3000);
}

static void open_bed(struct bed *bed, unsigned limit)
{
    page_limit = limit;
    pages = 0;
    whole_after = 0;
    bed_open(bed, 3, ranges);
}

/* The events from `first` on, `count` of them; those of one time stand by shard, restored ones behind. */
static void check(const struct got *got, unsigned first, unsigned count)
{
    cr_assert_eq(got->status, SLUICE_OK, "%s", got->detail);
    cr_assert_eq(got->count, count, "%zu instead of %u", got->count, count);
    for (unsigned i = 0; i < count; i++)
        cr_assert_eq(got->versions[i], first + i + 1, "at %u comes version %llu", i,
                     (unsigned long long)got->versions[i]);
}

Test(range, all_shards_and_what_was_restored_come_in_the_order_of_time)
{
    struct bed bed;
    struct got got = {0};
    for (unsigned limit = 1; limit < 20; limit += 6) {
        open_bed(&bed, limit);
        ask(&bed, &(struct sluice_range){.prefix = "farm/", .prefix_size = 5, .time_to_ns = 500, .values = true}, &got);
        check(&got, 0, EVENTS);
        cr_assert(got.at == 500 && got.cursor == NULL);
        cr_assert(got.deleted[5] && !got.deleted[6] && strcmp(got.data[6], "moo") == 0);
        bed_close(&bed);
    }
    got_free(&got);
}

Test(range, it_goes_on_behind_a_page_and_behind_any_version)
{
    struct bed bed;
    struct got got = {0};
    char cursor[SLUICE_RANGE_CURSOR_BYTES];
    open_bed(&bed, 3);
    struct sluice_range request = {.prefix = "farm/", .prefix_size = 5, .time_to_ns = 500, .limit = 7};
    for (unsigned first = 0; first < EVENTS; first += 7) {
        ask(&bed, &request, &got);
        check(&got, first, EVENTS - first < 7 ? EVENTS - first : 7);
        cr_assert_eq(got.cursor != NULL, first + 7 < EVENTS);
        snprintf(cursor, sizeof(cursor), "%s", got.cursor != NULL ? got.cursor : "");
        request.cursor = cursor;
    }
    request.limit = 0;
    for (unsigned i = 0; i < EVENTS - 1; i++) {
        const struct fake_record at = event_of(i);
        const struct sluice_object object = {
            .time_ns = at.time, .revision = at.revision, .shard = at.shard, .restored = at.restored};
        sluice_range_cursor(&object, 500, cursor);
        ask(&bed, &request, &got);
        check(&got, i + 1, EVENTS - i - 1);
    }
    bed_close(&bed);
    got_free(&got);
}

Test(range, a_backup_begins_where_nothing_is_missing_unless_a_time_was_named)
{
    struct bed bed;
    struct got got = {0};
    open_bed(&bed, 3);
    whole_after = 109;
    sluice_backup_range(bed.client, &(struct sluice_range){.prefix = "", .time_to_ns = 500}, got_answer, &got);
    bed_run(&bed, &got.done, 3000);
    check(&got, 10, EVENTS - 10);
    ask(&bed, &(struct sluice_range){.prefix = "", .time_from_ns = 105, .time_to_ns = 500}, &got);
    cr_assert_eq(got.status, SLUICE_GONE);
    ask(&bed, &(struct sluice_range){.prefix = "", .time_from_ns = 110, .time_to_ns = 113}, &got);
    check(&got, 10, 4);
    bed_close(&bed);
    got_free(&got);
}

Test(range, what_is_no_cursor_or_prefix_is_refused)
{
    struct bed bed;
    struct got got = {0};
    static char prefix[1025];
    open_bed(&bed, 3);
    ask(&bed, &(struct sluice_range){.prefix = "", .cursor = "nonsense"}, &got);
    cr_assert_eq(got.status, SLUICE_INVALID);
    memset(prefix, 'x', sizeof(prefix));
    ask(&bed, &(struct sluice_range){.prefix = prefix, .prefix_size = sizeof(prefix)}, &got);
    cr_assert_eq(got.status, SLUICE_INVALID);
    cr_assert_eq(pages, 0);
    bed_close(&bed);
    got_free(&got);
}

/* Requests of pages that are not answered yet. */
static struct {
    struct fake *node;
    struct fabric_link *link;
    struct wire_header header;
} held[2 * SHARDS];
static unsigned held_count;

static void holds(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    (void)body;
    cr_assert_lt(held_count, 2 * SHARDS, "what is on its way is asked for again");
    held[held_count].node = node;
    held[held_count].link = link;
    held[held_count++].header = *header;
}

static void answer_slowly(struct bed *bed, struct got *got, unsigned count)
{
    bed_wait(bed, &held_count, count, 200);
    for (unsigned i = 0; i < count; i++) {
        bed_idle(bed, 300);
        cr_assert_not(got->done, "after %u of %u answers: %s", i, count, got->detail);
        fake_reply(held[i].node, held[i].link, &held[i].header, SLUICE_OK, 0, NULL, 0);
    }
    bed_run(bed, &got->done, 300);
    cr_assert_eq(got->status, SLUICE_OK, "%s", got->detail);
    got_free(got);
    *got = (struct got){0};
    held_count = 0;
}

/* A few large values take long, one after the other. */
Test(range, the_timeout_is_for_each_answer_where_values_are_asked_for)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {.timeout_ms = 500};
    const struct sluice_range range = {.call = call, .prefix = "", .values = true, .time_to_ns = 99};
    const struct sluice_list list = {.call = call, .prefix = "", .values = true, .at_ns = 99};
    bed_open(&bed, 1, holds);
    sluice_range(bed.client, &range, got_answer, &got);
    answer_slowly(&bed, &got, 2 * SHARDS);
    sluice_list(bed.client, &list, got_answer, &got);
    answer_slowly(&bed, &got, SHARDS);
    /* Where nothing comes, it ends. */
    sluice_list(bed.client, &list, got_answer, &got);
    bed_run(&bed, &got.done, 600);
    cr_assert_eq(got.status, SLUICE_DEADLINE);
    bed_close(&bed);
    got_free(&got);
}

/* ---- Versions brought back ---- */

#define KEYS     10
#define VERSIONS 60

static unsigned taken[KEYS], commands;
static unsigned refuse_version; /* of key 3 */

/* Takes each key's versions in their order alone, and each key once a command. */
static void takes(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    const struct wire_command *command = NULL;
    struct wire_operation_view view;
    const char *why = NULL;
    size_t offset = 0;
    unsigned seen = 0;
    cr_assert_eq(header->type, WIRE_WRITE);
    cr_assert_neq(header->flags & WIRE_FLAG_ADMIN, 0);
    cr_assert_eq(wire_command_read(body, header->body_size, &command, &why), SLUICE_OK, "%s", why);
    cr_assert(command->kind == WIRE_COMMAND_RESTORE && wire_restore_read(command, &why) == SLUICE_OK);
    commands++;
    while (wire_operation_next(command, &offset, &view)) {
        unsigned key = (unsigned)view.key[1] - '0';
        const struct wire_restored *head = wire_restored(&view);
        cr_assert_not(seen & 1u << key, "a command names a key twice");
        seen |= 1u << key;
        if (key == 3 && view.operation->if_version == refuse_version) {
            fake_refuse(node, link, header, SLUICE_CONFLICT, "another one is there");
            return;
        }
        cr_assert_eq(view.operation->if_version, ++taken[key]);
        cr_assert_eq(head->time, 100 + (taken[key] - 1) * KEYS + key);
        cr_assert_eq((head->flags & WIRE_RESTORED_TOMBSTONE) != 0, taken[key] == 4);
    }
    fake_reply(node, link, header, SLUICE_OK, 0, NULL, 0);
}

static void restore(unsigned refused, bool admin, struct got *got)
{
    static char keys[KEYS][3];
    static struct sluice_version versions[VERSIONS];
    struct bed bed;
    for (unsigned i = 0; i < VERSIONS; i++) {
        snprintf(keys[i % KEYS], sizeof(keys[0]), "k%u", i % KEYS);
        versions[i] = (struct sluice_version){.key = keys[i % KEYS],
                                              .key_size = 2,
                                              .data = "moo",
                                              .data_size = i / KEYS == 3 ? 0 : 3,
                                              .version = i / KEYS + 1,
                                              .time_ns = 100 + i,
                                              .object_time_ns = 90 + i,
                                              .deleted = i / KEYS == 3};
    }
    memset(taken, 0, sizeof(taken));
    commands = 0;
    refuse_version = refused;
    bed_open(&bed, 3, takes);
    sluice_restore(bed.client, &(struct sluice_call){.admin = admin}, versions, VERSIONS, got_answer, got);
    bed_run(&bed, &got->done, 3000);
    bed_close(&bed);
}

Test(restore, each_shard_gets_its_versions_in_their_order)
{
    struct got got = {0};
    restore(0, true, &got);
    cr_assert_eq(got.status, SLUICE_OK, "%s", got.detail);
    for (unsigned key = 0; key < KEYS; key++)
        cr_assert_eq(taken[key], VERSIONS / KEYS);
    cr_assert_leq(commands, SHARDS * VERSIONS / KEYS, "versions of different keys go together");
    got_free(&got);
}

Test(restore, what_the_store_does_not_take_is_named)
{
    struct got got = {0};
    restore(5, true, &got);
    cr_assert_eq(got.status, SLUICE_CONFLICT);
    cr_assert_str_eq(got.detail, "another one is there");
    cr_assert(got.count == 1 && got.versions[0] == 5, "version %llu of %s", (unsigned long long)got.versions[0],
              got.keys[0]);
    cr_assert_eq(taken[3], 4);
    got_free(&got);
}

Test(restore, it_needs_admin)
{
    struct got got = {0};
    restore(0, false, &got);
    cr_assert_eq(got.status, SLUICE_INVALID);
    cr_assert_eq(commands, 0);
    got_free(&got);
}
