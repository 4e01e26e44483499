/* A listing or history with a label filter ends its page in time, wherever the search is, and goes on from there. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/query/layout__.h"
#include "tests/unit/client/fake.h"

static struct bed bed;
static uint64_t found_at = UINT64_MAX; /* the number of the only match */
static uint64_t reached;

/* Each reply skips one key or version, forever. All keys are in shard 1. */
static void search(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    const struct wire_query *query = (const struct wire_query *)(const void *)body;
    bool lists = header->type == WIRE_LIST;
    struct bytes page = {0};
    char key[24] = "";
    cr_assert(query->filter_size == 3 && memcmp(wire_query_filter(query), "cow", 3) == 0);
    if (lists && header->shard != 1) {
        fake_reply(node, link, header, SLUICE_OK, 0, NULL, 0);
        return;
    }
    memcpy(key, wire_query_after(query), query->after_size);
    reached = lists ? strtoull(key, NULL, 10) + 1 : query->from + (query->from == 0);
    (void)snprintf(key, sizeof(key), "%012llu", (unsigned long long)reached);
    fake_add(&page,
             &(struct fake_record){.key = lists ? key : "k", .version = reached, .shard = header->shard, .epoch = 1});
    if (reached != found_at)
        ((struct wire_record *)(void *)page.data)->flags |= WIRE_RECORD_HIDDEN;
    fake_reply(node, link, header, SLUICE_OK, reached != found_at ? WIRE_FLAG_MORE : 0, page.data, page.size);
    bytes_free(&page);
}

static void page(bool lists, const char *cursor, struct got *got)
{
    const struct sluice_call call = {.timeout_ms = 100};
    if (lists)
        sluice_list(bed.client,
                    &(struct sluice_list){.call = call,
                                          .prefix = "",
                                          .at_ns = 5,
                                          .cursor = cursor,
                                          .label_filter = "cow",
                                          .label_filter_size = 3},
                    got_answer, got);
    else
        sluice_history(bed.client,
                       &(struct sluice_history){.call = call,
                                                .key = "k",
                                                .key_size = 1,
                                                .cursor = cursor,
                                                .label_filter = "cow",
                                                .label_filter_size = 3},
                       got_answer, got);
    bed_run(&bed, &got->done, 1000);
}

static void expect_an_empty_page_and_then_the_match(bool lists)
{
    struct got first = {0}, second = {0};
    bed_open(&bed, 1, search);
    bed_map(&bed, "", "", 5);
    bed_idle(&bed, 10);
    page(lists, NULL, &first);
    cr_assert(first.status == SLUICE_OK && first.count == 0 && first.cursor != NULL, "%s", first.detail);
    found_at = reached + 3;
    page(lists, first.cursor, &second);
    cr_assert(second.status == SLUICE_OK && second.count == 1 && second.versions[0] == found_at &&
              second.cursor == NULL);
    got_free(&first);
    got_free(&second);
    bed_close(&bed);
}

Test(label_search, a_listing_ends_its_page_before_the_deadline)
{
    expect_an_empty_page_and_then_the_match(true);
}

Test(label_search, a_history_ends_its_page_before_the_deadline)
{
    expect_an_empty_page_and_then_the_match(false);
}
