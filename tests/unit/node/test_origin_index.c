#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "node/lambda/origin_index.h"
#include "tests/unit/seed.h"

#define ROWS 600U

static struct origin_span model(const struct origin_row *rows, const struct origin_search *search)
{
    struct origin_span found = {UINT64_MAX, 0};
    for (const struct origin_row *row = rows; row < rows + ROWS; row++)
        if (row->time == search->span.first ||
            (row->tag == search->tag && row->time > search->span.first && row->time <= search->span.last))
            found = (struct origin_span){MIN(found.first, row->time), MAX(found.last, row->time)};
    return found;
}

/* Pages arrive late, overlap and end early, as those of several threads do, and there are more names than slots. */
Test(origin_index, a_span_is_exact_or_unknown_in_any_order_of_pages)
{
    static struct origin_row rows[ORIGIN_INDEX_SLOTS + 8][ROWS];
    struct origin_index index;
    unsigned seed = (unsigned)next_seed(), known = 0;
    uint64_t now_ns = 1;
    origin_index_init(&index);
    for (size_t name = 0; name < ORIGIN_INDEX_SLOTS + 8; name++)
        for (uint64_t i = 0, time = 1; i < ROWS; i++)
            rows[name][i] = (struct origin_row){time += (unsigned)rand_r(&seed) % 3, (unsigned)rand_r(&seed) % 90};
    for (unsigned step = 0; step < 20000; step++) {
        const unsigned name = (unsigned)rand_r(&seed) % (step % 2 == 0 ? 2 : ORIGIN_INDEX_SLOTS + 8);
        const uint64_t first = 1 + ((unsigned)rand_r(&seed) % ROWS);
        char text[16];
        struct origin_span span;
        (void)snprintf(text, sizeof(text), "%u", name);
        now_ns += step % 500 == 0 ? 100 * NS_PER_S : 1;
        const struct origin_search search = {
            text, {first, first + ((unsigned)rand_r(&seed) % 200)}, (unsigned)rand_r(&seed) % 90, now_ns};
        if (origin_index_find(&index, &search, &span)) {
            const struct origin_span expected = model(rows[name], &search);
            cr_assert(span.first == expected.first && span.last == expected.last, "step %u", step);
            known++;
            continue;
        }
        if (rand_r(&seed) % 4 == 0)
            span = search.span;
        span.last -= (unsigned)rand_r(&seed) % 2 * ((unsigned)rand_r(&seed) % (span.last - span.first + 2));
        size_t start = 0;
        while (start < ROWS && rows[name][start].time < span.first)
            start++;
        origin_index_add(&index, &search, span, rows[name] + start, ROWS - start);
    }
    cr_assert_gt(known, 5000);
    origin_index_deinit(&index);
}

Test(origin_index, a_full_slot_forgets_its_older_half)
{
    static struct origin_row page[4096];
    struct origin_index index;
    struct origin_search search = {.name = "a", .now_ns = 1};
    struct origin_span span;
    uint64_t time = 0;
    origin_index_init(&index);
    while (time <= ORIGIN_INDEX_ROWS_MAX) {
        for (size_t i = 0; i < 4096; i++, time++)
            page[i] = (struct origin_row){time + 1, time + 1};
        origin_index_add(&index, &search, (struct origin_span){page[0].time, time}, page, 4096);
    }
    cr_assert_leq(index.slots[0].capacity, ORIGIN_INDEX_ROWS_MAX);
    search.span = (struct origin_span){(ORIGIN_INDEX_ROWS_MAX / 2) + 1, time};
    search.tag = time;
    cr_assert(!origin_index_find(&index, &search, &span) && span.first == search.span.first);
    search.span.first++;
    cr_assert(origin_index_find(&index, &search, &span) && span.first == search.span.first && span.last == time);
    origin_index_deinit(&index);
}
