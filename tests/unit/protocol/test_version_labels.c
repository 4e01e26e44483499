/* The labels of versions: their rules, filters, and their place in a stored content type. */
#include <criterion/criterion.h>
#include <stdio.h>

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
