/* Headers of H.265 that cameras send and x265 does not: predicted reference sets, and long-term references. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "video/syntax/continuity.h"

#define INTERVAL INT64_C(40000000)
#define ONES_32  "11111111111111111111111111111111"

enum { TRAILING = 1, IDR = 19, SPS = 33, PPS = 34 };

/* A slice's choice of a set, and its long-term references. */
#define PREVIOUS      "1 0  1"
#define PREVIOUS_TWO  "1 1  1"
#define LONG_TERM(at) "1 0  010 " at " 1 0"

static struct continuity stream;
static int64_t pts;

/* `text` has the unit's bits. Returns whether a loss precedes it. */
static bool feed(int type, const char *text)
{
    uint8_t data[64] = {0, 0, 1, (uint8_t)(type << 1), 1};
    size_t bit = 40;
    for (; *text != '\0'; bit += *text++ != ' ')
        data[bit / 8] |= (uint8_t)((*text == '1') << (7 - bit % 8));
    data[bit / 8 + 1] = 0x80;
    const struct continuity_frame frame = {{data, bit / 8 + 2}, pts += INTERVAL, .key = type == IDR};
    return continuity_next(&stream, &frame).after_loss;
}

static bool picture(int order, const char *references)
{
    char text[64];
    (void)snprintf(text, sizeof(text), "1 1 010 %d%d%d%d %s", order >> 3 & 1, order >> 2 & 1, order >> 1 & 1, order & 1,
                   references);
    return feed(TRAILING, text);
}

static void start(void)
{
    stream.is_h265 = true;
    (void)feed(SPS, "0000 000 1" ONES_32 ONES_32 ONES_32 /* the profile */
                    "1 010 0001001 0001001 0 1 1 1"      /* 8x8, with four bits of order */
                    "1 111 11 1111 0 00 0"               /* buffering, blocks and tools */
                    "011  010 1 1 1  1 1 1 1 1"          /* the sets {-1} and, predicted from it, {-1, -2} */
                    "1 1");                              /* long-term references, with none listed here */
    (void)feed(PPS, "1 1 0 0 000");
    cr_assert(!feed(IDR, "1 0 1"));
}

static void finish(void)
{
    continuity_deinit(&stream);
}

TestSuite(continuity, .init = start, .fini = finish);

Test(continuity, a_predicted_set_names_both_references)
{
    for (int order = 1; order <= 20; order++)
        cr_assert(!picture(order, PREVIOUS_TWO), "picture %d", order);
    cr_assert(!picture(22, "0 0 010 1 010 1  1")); /* a set of its own: {-2} */
    cr_assert(picture(23, PREVIOUS_TWO));
}

Test(continuity, a_long_term_reference_must_have_been_kept)
{
    cr_assert(!picture(1, PREVIOUS));
    for (int order = 2; order < 6; order++)
        cr_assert(!picture(order, LONG_TERM("0000")));
    cr_assert(picture(6, LONG_TERM("0010")));
}

Test(continuity, a_pause_that_the_numbers_would_miss_is_a_loss_unless_it_keeps_coming)
{
    for (int order = 1; order <= 100; order++) {
        pts += order % 20 == 0 ? 16 * INTERVAL : 0;
        cr_assert(picture(order, PREVIOUS) == (order == 20 || order == 40), "picture %d", order);
    }
}
