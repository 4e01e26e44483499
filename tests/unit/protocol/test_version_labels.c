/* The labels of versions: their rules, filters, and their place in a stored content type. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/stored_type.h"

static const char *error_of(const char *text)
{
    struct sluice_labels labels;
    return sluice_labels_read(text, strlen(text), &labels);
}

static bool matches(const char *filter, const char *labels)
{
    cr_assert_null(sluice_label_filter_error(filter, strlen(filter)), "%s", filter);
    return sluice_labels_match(filter, strlen(filter), labels, strlen(labels));
}

Test(version_labels, are_sorted_by_name_and_keep_their_values)
{
    static const char text[] = "cow.1=x\ncow=a=b, c \nBarn=\nname=Zo\xc3\xab \xf0\x9f\x90\x84";
    struct sluice_labels labels;
    struct sluice_label found;
    cr_assert_null(sluice_labels_read(text, strlen(text), &labels));
    cr_assert_str_eq(labels.text, "Barn=\ncow=a=b, c \ncow.1=x\nname=Zo\xc3\xab \xf0\x9f\x90\x84\n");
    cr_assert(sluice_labels_find(labels.text, labels.size, "cow", &found) && found.value_size == 7);
    cr_assert_not(sluice_labels_find(labels.text, labels.size, "co", &found));
}

Test(version_labels, refuse_what_could_be_misread)
{
    static const char *const bad[] = {"cow",
                                      "=1",
                                      "a b=1",
                                      "-a=1",
                                      "a!=1",
                                      "a=1\n\nb=2",
                                      "a=1\na=1",
                                      "a=\r",
                                      "a=\x1b[2J",
                                      "a=\x7f",
                                      "a=\xc2\x9b",
                                      "a=\xe2\x80\xa8",
                                      "a=\xe2\x81\xa6\xe2\x81\xa9",
                                      "a=\xff",
                                      "a=\xc3",
                                      "a=\xc0\x8a",
                                      "a=\xed\xa0\x80",
                                      "a=\xf4\x90\x80\x80",
                                      "\xc3\xab=1"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_assert_not_null(error_of(bad[i]), "case %zu", i);
    struct sluice_labels labels = {0};
    cr_assert_not_null(sluice_labels_add_pair(&labels, "a=1\nb=2", 7));
    cr_assert_not_null(sluice_labels_add_pair(&labels, "a=1\0", 4));
    cr_assert_eq(labels.size, 0);
}

Test(version_labels, end_exactly_at_their_limits)
{
    char text[2048];
    (void)snprintf(text, sizeof(text), "%063d=%0959d", 0, 0);
    cr_assert_null(error_of(text));
    (void)snprintf(text, sizeof(text), "%063d=%0960d", 0, 0);
    cr_assert_not_null(strstr(error_of(text), "1,024 bytes"));
    (void)snprintf(text, sizeof(text), "%064d=", 0);
    cr_assert_not_null(strstr(error_of(text), "1 to 63"));
    size_t size = 0;
    for (unsigned count = 1; count <= SLUICE_LABELS_MAX + 1; count++) {
        size += (size_t)snprintf(text + size, sizeof(text) - size, "%u=\n", count);
        cr_assert_eq(error_of(text) == NULL, count <= SLUICE_LABELS_MAX);
        cr_assert_eq(sluice_label_filter_error(text, size) == NULL, count <= SLUICE_LABELS_MAX);
    }
}

Test(version_labels, a_filter_needs_all_of_its_requirements)
{
    static const char labels[] = "cow=2716\nnote=\nsum=a!=b\n";
    cr_assert(matches("", labels) && matches("cow=2716", labels) && matches("cow\nnote=\n!barn", labels));
    cr_assert(matches("cow!=271\nbarn!=north", labels) && matches("sum=a!=b", labels) && matches("!cow", ""));
    cr_assert_not(matches("cow=271", labels) || matches("Cow", labels) || matches("cow\nbarn", labels));
    cr_assert_not(matches("cow!=2716", labels) || matches("!note", labels) || matches("barn=", labels));
    static const char *const bad[] = {"\n", "!", "!=1", "!cow=1", "cow!", "!!cow", "cow =1", "cow=\t"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_assert_not_null(sluice_label_filter_error(bad[i], strlen(bad[i])), "case %zu", i);
}

/* An earlier client must get exactly the field that the version would have without labels. */
static void check_shown(struct stored_type given, const char *field, size_t size)
{
    for (uint32_t flags = 0; flags <= WIRE_FLAG_TRACES; flags += WIRE_FLAG_TRACES) {
        char scratch[WIRE_STORED_TYPE_BYTES_MAX], bare[WIRE_CONTENT_TYPE_BYTES_MAX];
        struct stored_type plain = {.type = given.type, .type_size = given.type_size, .large = given.large};
        plain.trace = flags != 0 ? given.trace : NULL;
        stored_type_put(&plain, bare);
        size_t shown_size = size;
        const char *shown = stored_type_shown(field, &shown_size, flags, scratch);
        cr_assert(shown_size == stored_type_size(&plain) && memcmp(shown, bare, shown_size) == 0);
    }
}

Test(version_labels, of_any_length_are_never_taken_for_another_part_of_the_stored_type)
{
    static const struct sluice_trace trace = {.id = {1}, .parent = {2}, .flags = '\n'};
    const struct sluice_large large = large_make("3000000000000000000000000000000a", UINT64_C(1) << 30, 7);
    char type[176], text[SLUICE_LABELS_BYTES_MAX], field[WIRE_STORED_TYPE_BYTES_MAX];
    memset(type, 't', sizeof(type));
    memset(text, '1', sizeof(text));
    text[1] = '=';
    for (size_t length = 2; length < sizeof(text); length++) {
        for (unsigned parts = 0; parts < 8; parts++) {
            const struct stored_type given = {type,
                                              parts & 1 ? sizeof(type) : 0,
                                              text,
                                              length,
                                              parts & 2 ? &large : NULL,
                                              parts & 4 ? &trace : NULL,
                                              NULL,
                                              0};
            size_t size = stored_type_size(&given);
            cr_assert_leq(size, sizeof(field));
            stored_type_put(&given, field);
            const struct stored_type read = stored_type_read(field, size);
            cr_assert(stored_type_may_have_labels(field, size) && stored_type_error(field, size) == NULL);
            cr_assert(read.type_size == given.type_size && read.labels_size == length + 1 &&
                      memcmp(read.labels, text, length) == 0);
            cr_assert((read.large == NULL) == (given.large == NULL) && (read.trace == NULL) == (given.trace == NULL));
            check_shown(given, field, size);
        }
    }
}

Test(version_labels, a_stored_type_from_outside_must_be_canonical)
{
    static const char good[] = "a/b\0a=1\nb=2\n", unsorted[] = "a/b\0b=2\na=1\n", padded[] = "a/b\0\na=1\n",
                      escape[] = "a/b\0a=\x1b\n";
    cr_assert_null(stored_type_error(good, sizeof(good) - 1));
    cr_assert_not_null(stored_type_error(unsorted, sizeof(unsorted) - 1));
    cr_assert_not_null(stored_type_error(padded, sizeof(padded) - 1));
    cr_assert_not_null(stored_type_error(escape, sizeof(escape) - 1));
}

#define SOURCE_TIME SLUICE_SOURCE_TIME_LABEL "=1800000000000000001\n"

/* Labels that reach the limit of their number or of their size, and a source time. */
static void fill(bool by_count, struct sluice_labels *out)
{
    char text[2048];
    size_t size = by_count ? 0 : (size_t)snprintf(text, sizeof(text), "z=%01021d\n", 0);
    for (unsigned i = 0; by_count && i < SLUICE_LABELS_MAX; i++)
        size += (size_t)snprintf(text + size, sizeof(text) - size, "%c%u=\n", i % 2 ? 'a' : 'z', i);
    size += (size_t)snprintf(text + size, sizeof(text) - size, SOURCE_TIME);
    cr_assert_null(sluice_labels_read(text, size, out));
}

static struct stored_type shown_to(uint32_t flags, const struct stored_labels *labels, char *field, char *scratch)
{
    const struct stored_type type = {
        .type = "a/b", .type_size = 3, .labels = labels->text, .labels_size = labels->size};
    size_t size = stored_type_size(&type);
    stored_type_put(&type, field);
    cr_assert(stored_type_error(field, size) == NULL && stored_type_fits(field, size));
    const char *shown = stored_type_shown(field, &size, flags, scratch);
    return stored_type_read(shown, size);
}

Test(version_labels, full_ones_have_room_for_marks_that_other_clients_do_not_get)
{
    char field[WIRE_STORED_TYPE_BYTES_MAX], scratch[WIRE_STORED_TYPE_BYTES_MAX];
    for (int by_count = 0; by_count <= 1; by_count++) {
        struct sluice_labels own, passed_on;
        struct stored_labels marked;
        fill(by_count, &own);
        cr_assert(labels_mark(own.text, own.size, RESTATED_LABEL, UINT64_MAX, &marked));
        cr_assert(labels_add_name(&marked, SUPERSEDED_LABEL));
        cr_assert(labels_mark(own.text, own.size, BACKDATED_LABEL, 0, &marked));
        cr_assert(labels_add_name(&marked, REINSTATED_LABEL));
        cr_assert(labels_fit_with_marks(own.text, own.size));
        cr_assert_not(labels_fit_with_marks(marked.text, marked.size));
        struct stored_type shown = shown_to(WIRE_FLAG_LABELS, &marked, field, scratch);
        cr_assert(shown.labels_size == own.size && memcmp(shown.labels, own.text, own.size) == 0);

        cr_assert(labels_add_name(&marked, SUPERSEDED_LABEL));
        shown = shown_to(STORED_TYPE_ALL_PARTS, &marked, field, scratch);
        cr_assert(shown.labels_size == marked.size && memcmp(shown.labels, marked.text, marked.size) == 0);
        shown = shown_to(WIRE_FLAG_LABELS, &marked, field, scratch);
        cr_assert(labels_fit_with_marks(shown.labels, shown.labels_size));
        cr_assert(labels_have(shown.labels, shown.labels_size, SUPERSEDED_LABEL));

        cr_assert_null(sluice_labels_read(marked.text, marked.size, &passed_on));
        cr_assert_str_eq(passed_on.text, by_count ? marked.text : own.text);
    }
}
