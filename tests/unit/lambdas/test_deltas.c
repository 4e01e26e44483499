/* Delta codecs in each language: what they make of a value and a patch, and how they refuse. */
#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host.h"

#define CLOSURES "unit/lambdas/fixtures/deltas"

static void makes(struct stage *stage, bool diff, const char *value, const char *other, const char *expected)
{
    size_t size;
    const char *made = stage_code(stage, diff, value, strlen(value), other, strlen(other), &size);
    cr_assert_not_null(made, "\"%s\" and \"%s\": %s", value, other, stage_line(stage));
    cr_expect(size == strlen(expected) && memcmp(made, expected, size) == 0, "made \"%s\", not \"%s\"", made, expected);
}

static void refuses(struct stage *stage, bool diff, const char *value, const char *other, const char *words)
{
    size_t size;
    cr_expect_null(stage_code(stage, diff, value, strlen(value), other, strlen(other), &size), "%s", other);
    cr_expect_str_eq(stage_line(stage), words);
}

/* --- C++ ------------------------------------------------------------------------------------------------------------
 */

Test(deltas_cpp, closures_make_values_and_patches)
{
    struct stage *stage = stage_open(CLOSURES, "name");
    cr_assert_not_null(stage, "%s", stage_error());
    makes(stage, false, "one", " two", "one two");
    makes(stage, false, "", "", "");
    makes(stage, true, "one", "one two", " two");
    makes(stage, true, "one", "one", "");
    stage_close(stage);
}

Test(deltas_cpp, an_exception_refuses_the_patch_in_its_words)
{
    struct stage *stage = stage_open(CLOSURES, "name");
    refuses(stage, false, "one", "error", "the cow is a horse");
    refuses(stage, false, "one", "number", "it threw something that is no std::exception");
    refuses(stage, false, "one", "memory", "no memory, or more than a run may hold");
    refuses(stage, false, "one", "much", "it made 67108865 bytes, more than an object may have");
    refuses(stage, true, "one", "two", "name: it was rewritten");
    makes(stage, false, "one", " two", "one two");
    stage_close(stage);
}

Test(deltas_cpp, a_codec_is_one_and_may_go_one_way)
{
    cr_assert_null(stage_open(CLOSURES, "twice"));
    cr_assert_str_eq(stage_error(), "one delta codec at most");
    struct stage *stage = stage_open(CLOSURES, "one way");
    cr_assert_not(stage_has_diff(stage));
    makes(stage, false, "one", " two", "one two");
    stage_close(stage);
    stage_is_old();
    cr_assert_null(stage_open(CLOSURES, "{}"));
    cr_assert_str_eq(stage_error(), "this node is older than 0.7.0: upgrade it");
}

/* --- Python ---------------------------------------------------------------------------------------------------------
 */

static const char counter[] = "from sluice_lambda import deltas\n"
                              "held = []\n"
                              "def add(value, patch):\n"
                              "    held.append(value)\n"
                              "    if patch == b'held': return held[0]\n"
                              "    if patch == b'7': return 7\n"
                              "    if patch == b'much': return bytes(1 << 21)\n"
                              "    return str(int(value) + int(patch))\n"
                              "def between(value, later):\n"
                              "    return b'%+d' % (int(later) - int(value))\n";

static struct stage *python(const char *end)
{
    char text[1024];
    snprintf(text, sizeof(text), "%s%s\n", counter, end);
    return stage_open_text("python", text, "{}");
}

Test(deltas_python, functions_make_values_and_patches)
{
    struct stage *stage = python("deltas(add, between)");
    cr_assert_not_null(stage, "%s", stage_error());
    makes(stage, false, "39", "+3", "42");
    makes(stage, true, "39", "42", "+3");
    makes(stage, false, "1", "held", "39");
    stage_close(stage);
}

Test(deltas_python, an_exception_refuses_the_patch_in_its_last_line)
{
    struct stage *stage = python("deltas(add, between)");
    refuses(stage, false, "39", "moo", "ValueError: invalid literal for int() with base 10: b'moo'");
    refuses(stage, false, "39", "7", "TypeError: a bytes-like object is required, not 'int'");
    refuses(stage, false, "39", "much", "ValueError: 2097152 bytes are more than an object may have");
    refuses(stage, true, "39", "", "ValueError: invalid literal for int() with base 10: b''");
    makes(stage, false, "39", "-3", "36");
    stage_close(stage);
}

Test(deltas_python, a_codec_is_one_and_may_go_one_way)
{
    static const struct {
        const char *text, *words;
    } bad[] = {
        {"deltas(add); deltas(add)", "one delta codec at most"},
        {"deltas(3)", "TypeError: expected functions, got 3 and None"},
        {"deltas(add, 3)", "TypeError: expected functions, got <function add at "},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_expect_null(python(bad[i].text));
        cr_expect_not_null(strstr(stage_error(), bad[i].words), "said \"%s\", not \"%s\"", stage_error(), bad[i].words);
    }
    struct stage *stage = python("deltas(add)");
    cr_assert_not(stage_has_diff(stage));
    makes(stage, false, "39", "+3", "42");
    stage_close(stage);
    stage_is_old();
    cr_assert_null(python("deltas(add)"));
    cr_assert_not_null(strstr(stage_error(), "this node is older than 0.7.0: restart it"));
}

/* --- C: the heat map ------------------------------------------------------------------------------------------------
 */

struct change {
    uint32_t cell;
    float celsius;
};

Test(heat, a_patch_changes_the_cells_that_it_names)
{
    struct stage *stage = stage_open("heat", "{}");
    const float before[] = {18, 19, 20, 21}, after[] = {18, 24.5f, 20, NAN};
    const struct change changes[] = {{3, 1}, {1, 24.5f}, {3, NAN}}, least[] = {{1, 24.5f}, {3, NAN}};
    size_t size;
    const char *made = stage_code(stage, false, before, sizeof(before), changes, sizeof(changes), &size);
    cr_assert_not_null(made, "%s", stage_line(stage));
    cr_assert(size == sizeof(after) && memcmp(made, after, size) == 0);
    made = stage_code(stage, true, before, sizeof(before), after, sizeof(after), &size);
    cr_assert_not_null(made, "%s", stage_line(stage));
    cr_assert(size == sizeof(least) && memcmp(made, least, size) == 0, "each cell that differs, once");
    cr_assert_not_null(stage_code(stage, true, after, sizeof(after), after, sizeof(after), &size));
    cr_assert_eq(size, 0u);
    stage_close(stage);
}

Test(heat, what_fits_no_map_is_refused)
{
    struct stage *stage = stage_open("heat", "{}");
    refuses(stage, false, "12345678", "1234567",
            "a map has 4 bytes a cell and a patch 8 a change; these have 8 and 7 bytes");
    const struct change beyond = {2, 20}, far = {UINT32_MAX, 20};
    size_t size;
    cr_assert_null(stage_code(stage, false, "12345678", 8, &beyond, sizeof(beyond), &size));
    cr_assert_str_eq(stage_line(stage), "there is no cell 2: the map has 2");
    cr_assert_null(stage_code(stage, false, "", 0, &far, sizeof(far), &size));
    cr_assert_str_eq(stage_line(stage), "there is no cell 4294967295: the map has 0");
    refuses(stage, false, "12345", "", "a map has 4 bytes a cell and a patch 8 a change; these have 5 and 0 bytes");
    refuses(stage, true, "1234", "12345678", "no patch makes a map of 8 bytes of one of 4");
    refuses(stage, true, "12345", "54321", "no patch makes a map of 5 bytes of one of 5");
    makes(stage, false, "", "", "");
    stage_close(stage);
}

Test(heat, any_bytes_are_refused_or_come_back)
{
    struct stage *stage = stage_open("heat", "{}");
    unsigned made_some = 0;
    srand(17);
    for (int i = 0; i < 20000; i++) {
        unsigned char value[64], other[64];
        size_t value_size = (size_t)rand() % sizeof(value), other_size = (size_t)rand() % sizeof(other), size, again;
        for (size_t j = 0; j < sizeof(value); j++) {
            value[j] = (unsigned char)rand();
            other[j] = (unsigned char)(rand() % 4 == 0 ? rand() % 16 : 0); /* small numbers of cells */
        }
        const char *made = stage_code(stage, false, value, value_size, other, other_size, &size);
        if (made == NULL)
            continue;
        made_some++;
        cr_assert_eq(size, value_size);
        unsigned char later[64], patch[128];
        memcpy(later, made, size);
        made = stage_code(stage, true, value, value_size, later, size, &again);
        cr_assert_not_null(made);
        memcpy(patch, made, again);
        made = stage_code(stage, false, value, value_size, patch, again, &size);
        cr_assert(made != NULL && size == value_size && memcmp(made, later, size) == 0);
    }
    cr_assert_gt(made_some, 100u, "%u", made_some);
    stage_close(stage);
}

/* --- C: the counter -------------------------------------------------------------------------------------------------
 */

Test(count, numbers_are_added_and_anything_else_is_refused)
{
    struct stage *stage = stage_open("count", "{}");
    cr_assert_not_null(stage, "%s", stage_error());
    makes(stage, false, "0\n", "+3\n", "3");
    makes(stage, false, "-9223372036854775808", "9223372036854775807", "-1");
    static const char *const wrong[] = {
        "", "three", "1 2", "3.5", "9223372036854775807", "00000000000000000000000000000001"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        refuses(stage, false, "1", wrong[i], "the value and the patch are whole numbers, and so is their sum");
        if (i != 4)
            refuses(stage, false, wrong[i], "1", "the value and the patch are whole numbers, and so is their sum");
    }
    stage_close(stage);
}
