/* JSON values as columns: they come back byte for byte, and a member is what a parser finds in the whole value. */
#include <stdio.h>
#include <string.h>

#include "core/versions/packed/shredded.h"
#include "packed.h"

#define VALUE_BYTES  256u
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

TestSuite(shredded, .timeout = 120);

static struct random chance;
static char texts[PAGE_ROWS_MAX][VALUE_BYTES];
static struct slice values[PAGE_ROWS_MAX];
static uint8_t stored[PAGE_COPY_BYTES_MAX], room[2 * PAGE_COPY_BYTES_MAX];
static struct shredder shredder;

static const char *const odd_scalars[] = {"0",
                                          "-0",
                                          "-0.0",
                                          "0.10",
                                          "100",
                                          "1e3",
                                          "1E-400",
                                          "1e999",
                                          "+1",
                                          "01",
                                          "00.5",
                                          ".5",
                                          "5.",
                                          "NaN",
                                          "-Infinity",
                                          "null",
                                          "true",
                                          "\"\"",
                                          "\"12\"",
                                          "\"a\\\"}\"",
                                          "999999999999999999",
                                          "-999999999999999999",
                                          "9999999999999999999",
                                          "0.00000000000000001",
                                          "0.000000000000000001",
                                          "9007199254740993",
                                          "123456789.123456789"};
static const char *const members[] = {"a", "b", "c", "/c/0", "/c/1", "/c/d", "/0", "/2", "missing", ""};

static void write_scalar(char out[32], uint64_t style, uint64_t odd_share)
{
    const double number = ((double)random_below(&chance, 4000) - 1000) / 100;
    if (random_below(&chance, 100) < odd_share)
        (void)snprintf(out, 32, "%s", odd_scalars[random_below(&chance, COUNT(odd_scalars))]);
    else if (style == 0)
        (void)snprintf(out, 32, "%g", number);
    else
        (void)snprintf(out, 32, "%.*f", (int)style - 1, number);
}

static void write_value(size_t row, uint64_t shape, uint64_t style, uint64_t odd_share)
{
    char a[32], b[32], c[32], *out = texts[row];
    write_scalar(a, style, odd_share);
    write_scalar(b, style, 0);
    write_scalar(c, 0, odd_share);
    const int size = shape == 0   ? snprintf(out, VALUE_BYTES, "{\"a\":%s,\"b\":%s,\"c\":%s}", a, b, c)
                     : shape == 1 ? snprintf(out, VALUE_BYTES, " {\"b\" : %s, \"c\": [%s, {}, %s]}\n", a, b, c)
                     : shape == 2 ? snprintf(out, VALUE_BYTES, "{\"a\":%s,\"c\":{\"d\":%s},\"\\u0061\":%s}", a, b, c)
                     : shape == 3 ? snprintf(out, VALUE_BYTES, "[%s,%s,%s]", a, b, c)
                                  : snprintf(out, VALUE_BYTES, "{}");
    values[row] = (struct slice){out, (size_t)size};
}

static struct shredded encode(size_t count)
{
    struct shredded out = {.stored = {stored, shredded_encode(&shredder, values, count, stored, sizeof(stored))},
                           .count = count,
                           .room = room};
    for (size_t row = 0; row < count; row++)
        out.size += values[row].size;
    return out;
}

static bool equal(struct slice a, const void *data, size_t size)
{
    return a.size == size && memcmp(a.data, data, size) == 0;
}

static void check_member(const struct shredded *input, const struct slice *wanted, const char *member)
{
    struct slice got[PAGE_ROWS_MAX];
    struct reading_path path;
    CHECK(reading_path_init(&path, member) == nullptr && shredded_member(input, &path, got));
    for (size_t row = 0; row < input->count; row++) {
        struct reading_value found;
        CHECK(reading_find((struct json_text){wanted[row].data, wanted[row].size}, &path, &found));
        const bool is_scalar = found.kind != READING_MISSING && found.kind < READING_OBJECT;
        CHECK(is_scalar ? equal(got[row], found.text.data, found.text.size) : got[row].data == nullptr);
    }
}

Test(shredded, values_and_members_come_back_also_without_the_first_rows)
{
    random_seed(&chance, 1);
    for (size_t round = 0; round < 600; round++) {
        const size_t count = 60 + random_below(&chance, PAGE_ROWS_MAX - 59),
                     skipped = round % 2 * random_below(&chance, count);
        const uint64_t shapes = 1 + round % 5, style = random_below(&chance, 5),
                       odd_share = round % 7 * (round % 7) * 2;
        for (size_t row = 0; row < count; row++)
            write_value(row, random_below(&chance, shapes), style, odd_share);
        struct shredded input = encode(count);
        struct slice got[PAGE_ROWS_MAX];
        input.count -= skipped;
        memcpy(got, values + skipped, input.count * sizeof(*got));
        CHECK(shredded_has_mark(input.stored) && shredded_values(&input, got));
        for (size_t row = 0; row < input.count; row++)
            CHECK(got[row].data != values[skipped + row].data &&
                  equal(got[row], values[skipped + row].data, values[skipped + row].size));
        for (size_t member = 0; member < COUNT(members); member++)
            check_member(&input, values + skipped, members[member]);
    }
}

Test(shredded, a_number_takes_about_the_bits_of_its_range)
{
    random_seed(&chance, 2);
    for (uint64_t style = 0; style < 5; style++) {
        for (size_t row = 0; row < PAGE_ROWS_MAX; row++)
            write_value(row, 0, style, 0);
        const size_t size = encode(PAGE_ROWS_MAX).stored.size;
        cr_assert(size > 0 && size < 3 * PAGE_ROWS_MAX * 2 + 300, "style %u: %zu bytes", (unsigned)style, size);
    }
}

Test(shredded, one_malformed_value_or_many_shapes_leave_the_page_to_zstd)
{
    static const char *const malformed[] = {"{\"a\":1,\"b\":2,\"c\":x}", "{\"a\":1,\"b\":2,\"c\":3}}",
                                            "{\"a\":1,\"b\":2,\"c\":", "{\"a\":,\"b\":2,\"c\":3}", "12"};
    random_seed(&chance, 3);
    for (size_t row = 0; row < PAGE_ROWS_MAX; row++)
        write_value(row, 0, 0, 0);
    cr_assert_eq(shredded_encode(&shredder, values, PAGE_ROWS_MAX, stored, 100), 0);
    for (size_t i = 0; i < COUNT(malformed); i++) {
        values[77] = (struct slice){malformed[i], strlen(malformed[i])};
        cr_assert_eq(encode(PAGE_ROWS_MAX).stored.size, 0, "%s", malformed[i]);
    }
    for (size_t row = 0; row < PAGE_ROWS_MAX; row++)
        values[row] = (struct slice){texts[row], (size_t)snprintf(texts[row], VALUE_BYTES, "{\"m%zu\":1}", row % 20)};
    cr_assert_eq(encode(PAGE_ROWS_MAX).stored.size, 0);
}

Test(shredded, truncated_columns_are_refused)
{
    struct slice got[PAGE_ROWS_MAX];
    random_seed(&chance, 4);
    for (size_t row = 0; row < PAGE_ROWS_MAX; row++)
        write_value(row, row % 3, 2, 10);
    for (struct shredded input = encode(PAGE_ROWS_MAX); input.stored.size-- > 0;) {
        memcpy(got, values, sizeof(got));
        CHECK(!shredded_values(&input, got) && !shredded_member(&input, &reading_root, got));
    }
}
