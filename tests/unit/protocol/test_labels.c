#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "protocol/map/labels.h"

static char error[LABEL_ERROR_BYTES];

Test(labels, are_sorted_by_key_whatever_their_order_and_spacing)
{
    char labels[LABELS_BYTES] = "";
    cr_assert(labels_add(labels, " site = barn ,gpu=a100,\r\n", error), "%s", error);
    cr_assert(labels_add(labels, "zone/x=1,gpu=a100,a=b,gpu.count=2", error), "%s", error);
    cr_assert_str_eq(labels, "a=b,gpu=a100,gpu.count=2,site=barn,zone/x=1");
}

Test(labels, that_are_malformed_are_refused_by_name)
{
    static const char *const bad[] = {"gpu",      "gpu=",  "=a100", "gpu=a 100", "gpu:a100", "!gpu=a",     "gpu!=a",
                                      "a=b,,c=d", "a=b=c", "a=b/c", "a=\"b\"",   "a=b;c=d",  "k\xc3\xbc=1"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_assert_not(labels_add((char[LABELS_BYTES]){""}, bad[i], error), "%s", bad[i]);
        cr_assert_not_null(strstr(error, "is not KEY=VALUE"), "%s", error);
    }
    cr_assert_not(labels_add((char[LABELS_BYTES]){""}, "gpu=a100,gpu=h100", error));
    cr_assert_not_null(strstr(error, "gpu is given twice"));
}

Test(labels, have_limits)
{
    char labels[LABELS_BYTES] = "", text[300], selector[SELECTOR_BYTES];
    (void)snprintf(text, sizeof(text), "%063d=%063d", 1, 1);
    cr_assert(labels_add(labels, text, error));
    (void)snprintf(text, sizeof(text), "%064d=1", 1);
    cr_assert_not(labels_add(labels, text, error));
    for (int i = 2; i <= 9; i++) {
        (void)snprintf(text, sizeof(text), "%063d=%063d", i, i);
        cr_assert_eq(labels_add(labels, text, error), i <= 8);
    }
    cr_assert_eq(strlen(labels), LABELS_BYTES - 1);
    cr_assert_not_null(strstr(error, "1023 bytes"));
    (void)snprintf(text, sizeof(text), "%063d=%063d,%063d=%063d", 1, 1, 2, 2);
    cr_assert(selector_parse(text, selector, error));
    (void)snprintf(text, sizeof(text), "%063d=%063d,%063d!=%063d", 1, 1, 2, 2);
    cr_assert_not(selector_parse(text, selector, error));
    cr_assert_not_null(strstr(error, "255 bytes"));
}

Test(labels, a_selector_matches_if_all_its_requirements_do)
{
    static const struct {
        const char *text;
        bool matches;
    } cases[] = {
        {"", true},
        {"gpu", true},
        {"gp", false},
        {"gpu=a100", true},
        {"gpu==a100", true},
        {"gpu=a10", false},
        {"GPU", false},
        {"!gpu", false},
        {"!disk", true},
        {"gpu!=a100", false},
        {"gpu!=h100", true},
        {"disk!=hdd", true},
        {"site=barn, gpu", true},
        {"site=barn,disk", false},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char selector[SELECTOR_BYTES];
        cr_assert(selector_parse(cases[i].text, selector, error), "%s", error);
        cr_assert_eq(selector_matches(selector, "gpu=a100,site=barn"), cases[i].matches, "%s", cases[i].text);
    }
}

Test(labels, a_malformed_selector_is_refused)
{
    static const char *const bad[] = {",",     "gpu=",  "!gpu=a", "gpu in (a,b)", "gpu site", "gpu=a|b",
                                      "gpu>1", "gpu=*", "!"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_assert_not(selector_parse(bad[i], (char[SELECTOR_BYTES]){""}, error), "%s", bad[i]);
}
