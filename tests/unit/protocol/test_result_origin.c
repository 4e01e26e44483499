/* A result's origin as a backup's label, and as the hidden line of a restored version. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "protocol/lambda/result_origin.h"
#include "protocol/lambda/run.h"

static const struct result_origin origin = {.time = UINT64_C(1800000000000000001),
                                            .object_time = UINT64_C(1700000000000000002),
                                            .marks = RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED,
                                            .patches = true};

/* The version as a backup has it. */
static struct stored_type backed_up(const char *field, size_t size)
{
    struct stored_type type = stored_type_read(field, size);
    cr_assert(size <= WIRE_STORED_TYPE_BYTES_MAX && stored_type_fits(field, size));
    cr_assert_not_null(stored_type_error(field, size), "a client cannot write the line");
    type.labels = type.origin;
    type.labels_size += type.origin_size;
    cr_assert_eq(result_origin_label_size(type.labels, type.labels_size), type.origin_size);
    return type;
}

static void check_round_trip(const struct stored_type *type)
{
    char plain[WIRE_STORED_TYPE_BYTES_MAX], labeled[sizeof(plain)], restored[sizeof(plain)], scratch[sizeof(plain)];
    const size_t plain_size = stored_type_size(type);
    struct result_origin found;
    stored_type_put(type, plain);
    const size_t labeled_size = result_origin_label(plain, plain_size, &origin, 0, labeled);
    size_t size = result_origin_restore(backed_up(labeled, labeled_size), restored);
    cr_assert(result_origin_read(restored, size, &found));
    cr_assert(found.time == origin.time && found.object_time == origin.object_time && found.marks == origin.marks &&
              found.patches);
    cr_assert_eq(stored_type_read(restored, size).labels_size, type->labels_size);
    cr_assert_not_null(stored_type_error(restored, size), "a client cannot write the line");
    const char *shown = stored_type_shown(restored, &size, WIRE_FLAG_TRACES | WIRE_FLAG_LABELS, scratch);
    cr_assert_eq(size, plain_size);
    cr_assert_eq(memcmp(shown, plain, size), 0);
}

Test(result_origin, a_restored_version_keeps_it_and_shows_its_own_type)
{
    char labels[80];
    for (int size = -1; size < 64; size++) {
        (void)snprintf(labels, sizeof(labels), "z=%0*d\n", size, 0);
        struct stored_type type = {
            .type = "text/plain", .labels = size < 0 ? NULL : labels, .labels_size = size < 0 ? 0 : strlen(labels)};
        check_round_trip(&type);
        type.type_size = strlen(type.type);
        check_round_trip(&type);
    }
}

Test(result_origin, a_replaced_result_keeps_it_only_in_a_restore_to_an_earlier_time)
{
    const uint64_t replaced_at = origin.time + 5;
    for (uint64_t time = replaced_at - 1; time <= replaced_at; time++) {
        char labeled[WIRE_STORED_TYPE_BYTES_MAX], restored[sizeof(labeled)];
        struct result_origin found;
        const size_t labeled_size = result_origin_label("text/plain", 10, &origin, replaced_at, labeled);
        const struct stored_type type = backed_up(labeled, labeled_size);
        cr_assert_eq(result_origin_rewind(labeled + (type.labels - labeled), type.labels_size, time),
                     time < replaced_at);
        const size_t size = result_origin_restore(type, restored);
        cr_assert_eq(result_origin_read(restored, size, &found), time < replaced_at);
        cr_assert(time < replaced_at ? found.time == origin.time : size == 10);
    }
}

Test(result_origin, it_fits_beside_the_longest_type_and_labels)
{
    char name[WIRE_CONTENT_TYPE_BYTES_MAX], labels[SLUICE_LABELS_TEXT_MAX + 1];
    char plain[WIRE_STORED_TYPE_BYTES_MAX], labeled[sizeof(plain)];
    memset(name, 't', sizeof(name));
    (void)snprintf(labels, sizeof(labels), "a=%01021d\n" SLUICE_SOURCE_TIME_LABEL "=1800000000000000001\n", 0);
    const struct stored_type type = {
        .type = name, .type_size = sizeof(name), .labels = labels, .labels_size = strlen(labels)};
    check_round_trip(&type);
    stored_type_put(&type, plain);
    const size_t size = result_origin_label(plain, stored_type_size(&type), &origin, origin.time, labeled);
    cr_assert_eq(backed_up(labeled, size).labels_size, strlen(labels) + RESULT_ORIGIN_LINE_BYTES_MAX - 1);
}
