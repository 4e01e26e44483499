/* Label filters in listings and histories: a node skips a bounded number of versions, and then says where it is. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

#define WRITES 40u

static struct small_link link;

/* Version N of `cow`, and the key m/N, have the label rare=yes if N is 17 or 39. */
static void start(void)
{
    static const char rare[] = "a/b\0rare=yes\n", common[] = "a/b\0rare=no\n";
    small_open(1);
    small_start(1);
    small_wait_leader();
    for (unsigned i = 1; i <= WRITES; i++) {
        char key[8];
        (void)snprintf(key, sizeof(key), "m/%02u", i);
        small.type = i % 22 == 17 ? (struct slice){rare, sizeof(rare) - 1} : (struct slice){common, sizeof(common) - 1};
        small_put(key, key, 4);
        small_put("cow", key, 4);
    }
    small.nodes[1].host->options.scan_keys_max = 5;
}

TestSuite(label_filters, .init = start, .fini = small_close);

static bool answered(void)
{
    return link.replies > 0;
}

static void ask(enum wire_type type, const char *key, const char *filter, const char *after, uint64_t from)
{
    struct {
        struct wire_header header;
        struct wire_query query;
        char text[32];
    } request = {.query = {.version = 1,
                           .flags = WIRE_QUERY_VALUES,
                           .key_size = (uint16_t)strlen(key),
                           .filter_size = (uint16_t)strlen(filter),
                           .after_size = (uint16_t)strlen(after),
                           .from = from,
                           .to = UINT64_MAX,
                           .time_to = UINT64_MAX}};
    (void)snprintf(request.text, sizeof(request.text), "%s%s%s", key, filter, after);
    request.header = (struct wire_header){.magic = WIRE_MAGIC,
                                          .version = WIRE_VERSION,
                                          .type = (uint8_t)type,
                                          .body_size = (uint32_t)wire_query_bytes(&request.query),
                                          .request_id = 1,
                                          .shard = 1,
                                          .flags = WIRE_FLAG_LABELS};
    link = (struct small_link){0};
    host_client_message(small.nodes[1].host, &link, &request, sizeof(request.header) + request.header.body_size);
    cr_assert(small_until(answered, 1000 * SMALL_MS));
}

static void expect_the_rare_ones(enum wire_type type, const char *key)
{
    char after[8] = "", values[32] = "";
    uint64_t from = 0;
    unsigned pages = 0;
    do {
        struct wire_record_view view;
        ask(type, key, "rare=yes", after, from);
        cr_assert(link.header.status == SLUICE_OK && ++pages < WRITES);
        for (size_t offset = 0; wire_record_next(link.body, link.size, &offset, &view) == 1;) {
            bool hidden = (view.record->flags & WIRE_RECORD_HIDDEN) != 0;
            cr_assert_eq(view.record->carried_size, hidden ? 0 : 4);
            strncat(values, view.value, view.record->carried_size);
            if (type == WIRE_LIST)
                memcpy(after, view.key, view.record->key_size);
            else
                from = view.record->version + 1;
        }
    } while ((link.header.flags & WIRE_FLAG_MORE) != 0);
    cr_assert_str_eq(values, "m/17m/39");
    cr_assert_geq(pages, 7);
}

Test(label_filters, a_listing_goes_on_behind_what_it_has_skipped)
{
    expect_the_rare_ones(WIRE_LIST, "m/");
}

Test(label_filters, a_history_goes_on_behind_what_it_has_skipped)
{
    expect_the_rare_ones(WIRE_HISTORY, "cow");
}

Test(label_filters, malformed_filters_and_labels_are_refused)
{
    static const char escape[] = "a/b\0a=\x1b\n";
    ask(WIRE_LIST, "m/", "a b", "", 0);
    cr_assert_eq(link.header.status, SLUICE_INVALID);
    small.type = (struct slice){escape, sizeof(escape) - 1};
    link = (struct small_link){0};
    small_send_write(1, &link, "cow", "x", 1, 0);
    cr_assert(small_until(answered, 1000 * SMALL_MS));
    cr_assert_eq(link.header.status, SLUICE_INVALID);
}
