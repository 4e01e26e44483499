#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>

#include "node/lambda/call_journal.h"

static void add(struct call_journal *journal, uint64_t origin)
{
    const struct call_report report = {.kind = CALL_HANDLED,
                                       .origin = {.time = origin, .id = origin},
                                       .lambda = "a",
                                       .key = "k",
                                       .key_size = 1,
                                       .text = ""};
    call_journal_add(journal, &report);
    call_journal_drain(journal, origin);
}

/* -1: the journal does not know the origin. */
static int is_partial(struct call_journal *journal, uint64_t origin)
{
    char *text;
    cr_assert_eq(call_journal_read(journal, &origin, sizeof(origin), 1, &text), SLUICE_OK);
    json_t *reply = json_loads(text, 0, NULL);
    int partial = -1;
    (void)json_unpack(reply, "{s:[{s:b}]}", "calls", "partial", &partial);
    json_decref(reply);
    free(text);
    return partial;
}

Test(call_journal, a_call_whose_first_reports_were_evicted_is_partial)
{
    struct call_journal journal = {0};
    uint64_t origin = 0;
    while (journal.evicted == 0)
        add(&journal, origin += 2);
    cr_assert_leq(journal.bytes, CALL_JOURNAL_BYTES);
    cr_assert_eq(is_partial(&journal, origin), 0);
    cr_assert_eq(is_partial(&journal, 2), -1);
    add(&journal, 2);
    cr_assert_eq(is_partial(&journal, 2), 1);
    call_journal_deinit(&journal);
    cr_assert_eq(journal.bytes, 0);
}

Test(call_journal, a_request_must_be_a_short_list_of_origins)
{
    struct call_journal journal = {0};
    const uint64_t origins[CALL_ORIGINS_MAX + 1] = {0};
    char *text;
    cr_assert_eq(call_journal_read(&journal, origins, 7, 1, &text), SLUICE_INVALID);
    cr_assert_eq(call_journal_read(&journal, origins, sizeof(origins), 1, &text), SLUICE_INVALID);
}
