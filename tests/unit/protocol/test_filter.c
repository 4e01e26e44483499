#include <criterion/criterion.h>
#include <string.h>

#include "api/filter.h"
#include "protocol/wire.h"

static bool wants(const struct sluice_filter *filter, uint64_t size, const char *type)
{
    return sluice_filter_wants(filter, false, size, type, strlen(type));
}

static struct sluice_filter of_type(const char *type)
{
    return (struct sluice_filter){.content_type = type, .content_type_size = strlen(type)};
}

Test(filter, without_one_everything_is_wanted)
{
    const struct sluice_filter all = {0};
    cr_assert_null(sluice_filter_error(&all));
    cr_assert(wants(&all, 0, "") && wants(&all, UINT64_MAX, "a/b") && sluice_filter_wants(&all, true, 0, "", 0));
}

Test(filter, size_and_type_are_of_puts_and_leave_deletes_alone)
{
    struct sluice_filter filter = of_type("image/*");
    filter.size_min = 10;
    filter.size_end = 21;
    cr_assert_null(sluice_filter_error(&filter));
    cr_assert(wants(&filter, 10, "image/png") && wants(&filter, 20, "image/png"));
    cr_assert_not(wants(&filter, 9, "image/png") || wants(&filter, 21, "image/png") ||
                  wants(&filter, 15, "text/plain"));
    cr_assert(sluice_filter_wants(&filter, true, 0, "", 0));
    filter.no_deletes = true;
    cr_assert_not(sluice_filter_wants(&filter, true, 0, "", 0));
    filter = (struct sluice_filter){.no_puts = true};
    cr_assert(sluice_filter_wants(&filter, true, 0, "", 0) && !wants(&filter, 1, "a/b"));
}

Test(filter, media_types_are_compared_without_parameters_and_case)
{
    const struct sluice_filter text = of_type("Text/Plain"), any = of_type("image/*"),
                               bytes = of_type("application/octet-stream");
    cr_assert(wants(&text, 1, "text/plain; charset=utf-8") && wants(&text, 1, "TEXT/plain ;x"));
    cr_assert_not(wants(&text, 1, "text/plainer") || wants(&text, 1, "text/plai") || wants(&text, 1, ""));
    cr_assert(wants(&any, 1, "image/x") && !wants(&any, 1, "image/") && !wants(&any, 1, "images/x"));
    cr_assert(wants(&bytes, 1, ""), "what has no type is bytes");
}

Test(filter, what_could_never_match_is_refused_in_words)
{
    static const char *const bad[] = {"", "image", "/", "image/", "/png", "text/plain; charset=utf-8"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        const struct sluice_filter filter = of_type(bad[i]);
        cr_assert_not_null(sluice_filter_error(&filter), "%s", bad[i]);
    }
    const struct sluice_filter nothing = {.no_puts = true, .no_deletes = true}, none = {.size_min = 5, .size_end = 5};
    cr_assert(sluice_filter_error(&nothing) != NULL && sluice_filter_error(&none) != NULL);
}
