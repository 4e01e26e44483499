/* What 0.7.0 has stored of a result's origin: a backup's label, and the hidden line of a restored version. */
#include <criterion/criterion.h>

#include "protocol/lambda/result_origin.h"

#define ORIGIN "18fae27693b4000117979cfe362a000289"

static size_t label_size(const char *labels)
{
    return result_origin_label_size(labels, strlen(labels));
}

Test(result_origin, a_backups_label_is_found_and_a_users_is_not)
{
    static const char current[] = RESULT_ORIGIN_LABEL "=" ORIGIN "\n";
    cr_assert_eq(label_size(RESULT_ORIGIN_LABEL "=" ORIGIN "\nz=1\n"), strlen(current));
    cr_assert_eq(label_size(RESULT_ORIGIN_LABEL "=" ORIGIN "18fae27693b40002\n"), strlen(current) + 16);
    cr_assert_eq(label_size(RESULT_ORIGIN_LABEL "=barn\n"), 0);
    cr_assert_eq(label_size("z=" ORIGIN "\n"), 0);
}

static void check_shown(const char *stored, size_t size, const char *plain, size_t plain_size)
{
    char scratch[WIRE_STORED_TYPE_BYTES_MAX];
    cr_assert(stored_type_fits(stored, size));
    cr_assert_not_null(stored_type_error(stored, size), "a client cannot write the line");
    const char *shown = stored_type_shown(stored, &size, WIRE_FLAG_TRACES | WIRE_FLAG_LABELS, scratch);
    cr_assert_eq(size, plain_size);
    cr_assert_eq(memcmp(shown, plain, size), 0);
}

Test(result_origin, a_restored_version_shows_its_own_type)
{
    static const char bare[] = "text/plain\0\1" ORIGIN "\n", labeled[] = "text/plain\0\1" ORIGIN "\nz=1\n";
    static const char plain[] = "text/plain\0z=1\n";
    check_shown(bare, sizeof(bare) - 1, plain, strlen(plain));
    check_shown(labeled, sizeof(labeled) - 1, plain, sizeof(plain) - 1);
}

/* `at` 0: the restore reaches to the backup's end. */
static bool restores_origin(const char *text, uint64_t at)
{
    char labels[128], field[WIRE_STORED_TYPE_BYTES_MAX];
    struct result_origin found;
    const size_t labels_size = strlen(text);
    memcpy(labels, text, labels_size + 1);
    if (at != 0)
        (void)result_origin_rewind(labels, labels_size, at);
    const struct stored_type type = {
        .type = "text/plain", .type_size = strlen("text/plain"), .labels = labels, .labels_size = labels_size};
    const size_t size = result_origin_restore(type, field);
    cr_assert_eq(stored_type_read(field, size).labels_size, strlen("z=1\n"));
    if (!result_origin_read(field, size, &found))
        return false;
    cr_assert(found.time == UINT64_C(0x18fae27693b40001) && found.object_time == UINT64_C(0x17979cfe362a0002));
    return true;
}

Test(result_origin, a_restore_keeps_it_only_for_a_result_that_is_current_at_its_end)
{
    static const char replaced[] = RESULT_ORIGIN_LABEL "=" ORIGIN "18fae27693b40009\nz=1\n";
    const uint64_t replaced_at = UINT64_C(0x18fae27693b40009);
    cr_assert(restores_origin(RESULT_ORIGIN_LABEL "=" ORIGIN "\nz=1\n", 0));
    cr_assert_not(restores_origin(replaced, 0));
    cr_assert_not(restores_origin(replaced, replaced_at));
    cr_assert(restores_origin(replaced, replaced_at - 1));
}
