/* W3C trace contexts, read as the standard's section 3.2 says, and how they stand behind content types. */
#include <criterion/criterion.h>
#include <string.h>

#include "api/filter.h"
#include "protocol/wire.h"

#define TRACE  "4bf92f3577b34da6a3ce929d0e0e4736"
#define PARENT "00f067aa0ba902b7"

static const char *again(const char *text)
{
    static char out[SLUICE_TRACE_TEXT_BYTES];
    struct sluice_trace trace;
    if (!sluice_trace_read(text, strlen(text), &trace))
        return "";
    sluice_trace_text(&trace, out);
    return out;
}

Test(trace, a_context_is_the_same_text_again)
{
    cr_assert_str_eq(again("00-" TRACE "-" PARENT "-01"), "00-" TRACE "-" PARENT "-01");
    cr_assert_str_eq(again("00-" TRACE "-" PARENT "-00"), "00-" TRACE "-" PARENT "-00");
}

Test(trace, flags_that_are_not_known_are_not_passed_on)
{
    cr_assert_str_eq(again("00-" TRACE "-" PARENT "-ff"), "00-" TRACE "-" PARENT "-03");
    cr_assert_str_eq(again("00-" TRACE "-" PARENT "-fc"), "00-" TRACE "-" PARENT "-00");
}

Test(trace, a_later_version_is_read_as_far_as_this_one_goes)
{
    cr_assert_str_eq(again("01-" TRACE "-" PARENT "-01"), "00-" TRACE "-" PARENT "-01");
    cr_assert_str_eq(again("cc-" TRACE "-" PARENT "-01-what-the-future-will-be-like"), "00-" TRACE "-" PARENT "-01");
    cr_assert_str_eq(again("cc-" TRACE "-" PARENT "-01.what"), "");
}

Test(trace, what_is_malformed_is_none)
{
    static const char *const bad[] = {
        "",
        "00",
        "00-" TRACE "-" PARENT,
        "00-" TRACE "-" PARENT "-0",
        "00-" TRACE "-" PARENT "-01-",
        "00-" TRACE "-" PARENT "-01 ",
        "00-" TRACE "-" PARENT "-0x",
        "00-" TRACE "-" PARENT "_01",
        "00_" TRACE "-" PARENT "-01",
        "00-" TRACE "0" PARENT "-01",
        "ff-" TRACE "-" PARENT "-01",
        "0-" TRACE "-" PARENT "-01",
        "00-4BF92F3577B34DA6A3CE929D0E0E4736-" PARENT "-01",
        "00-00000000000000000000000000000000-" PARENT "-01",
        "00-" TRACE "-0000000000000000-01",
        " 00-" TRACE "-" PARENT "-01",
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_assert_str_eq(again(bad[i]), "", "\"%s\" was taken", bad[i]);
}

Test(trace, a_content_type_with_one_behind_it_is_the_same_type)
{
    char type[64] = "image/png";
    struct sluice_trace trace;
    const char *text = "00-" TRACE "-" PARENT "-01";
    cr_assert(sluice_trace_read(text, strlen(text), &trace));
    size_t plain = strlen(type), size = wire_traced_size(plain, &trace);
    memcpy(type + plain, &trace, sizeof(trace));
    cr_assert(size == plain + 26 && wire_type_size(type, size) == plain);
    cr_assert_eq((const void *)wire_trace(type, size), type + plain);
    cr_assert(wire_trace(type, plain) == NULL && wire_type_size(type, plain) == plain);
    const struct sluice_filter filter = {.content_type = "image/png", .content_type_size = 9};
    cr_assert(sluice_filter_wants(&filter, false, 1, type, size));
    /* Behind none. */
    cr_assert(wire_traced_size(0, &trace) == 26 && wire_type_size((const char *)&trace, 26) == 0);
}

Test(trace, behind_the_longest_types_there_is_no_room)
{
    const struct sluice_trace trace = {.flags = 1};
    cr_assert_eq(wire_traced_size(229, &trace), 255);
    cr_assert_eq(wire_traced_size(230, &trace), 230);
    cr_assert_eq(wire_traced_size(9, NULL), 9);
}
