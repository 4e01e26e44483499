/* Codecs of patches. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <zstd.h>

#include "core/base/random.h"
#include "core/versions/delta.h"
#include "core/versions/memory.h"
#include "tests/unit/seed.h"
#include "twin.h"

#define TAIL 7u

static enum sluice_status apply(enum wire_codec codec, struct slice base, struct slice patch, char **out)
{
    struct buf *made = NULL;
    uint32_t size = 0;
    enum sluice_status status = delta_apply(codec, base, patch, TAIL, &made, &size);
    *out = NULL;
    if (status == SLUICE_OK) {
        cr_assert_geq(made->size, size + TAIL);
        *out = strndup((const char *)made->data, size);
        buf_unref(made);
    }
    return status;
}

static void expect_merge(const char *base, const char *patch, const char *wanted)
{
    char *made;
    enum sluice_status status = apply(WIRE_CODEC_MERGE, slice_of(base), slice_of(patch), &made);
    cr_assert_eq(status, SLUICE_OK, "%s with %s: %s", base, patch, sluice_status_text(status));
    cr_assert_str_eq(made, wanted, "%s with %s", base, patch);
    free(made);
}

Test(delta, merges_as_the_examples_of_rfc_7396_do)
{
    static const char *const examples[][3] = {
        {"{\"a\":\"b\"}", "{\"a\":\"c\"}", "{\"a\":\"c\"}"},
        {"{\"a\":\"b\"}", "{\"b\":\"c\"}", "{\"a\":\"b\",\"b\":\"c\"}"},
        {"{\"a\":\"b\"}", "{\"a\":null}", "{}"},
        {"{\"a\":\"b\",\"b\":\"c\"}", "{\"a\":null}", "{\"b\":\"c\"}"},
        {"{\"a\":[\"b\"]}", "{\"a\":\"c\"}", "{\"a\":\"c\"}"},
        {"{\"a\":\"c\"}", "{\"a\":[\"b\"]}", "{\"a\":[\"b\"]}"},
        {"{\"a\":{\"b\":\"c\"}}", "{\"a\":{\"b\":\"d\",\"c\":null}}", "{\"a\":{\"b\":\"d\"}}"},
        {"{\"a\":[{\"b\":\"c\"}]}", "{\"a\":[1]}", "{\"a\":[1]}"},
        {"[\"a\",\"b\"]", "[\"c\",\"d\"]", "[\"c\",\"d\"]"},
        {"{\"a\":\"b\"}", "[\"c\"]", "[\"c\"]"},
        {"{\"a\":\"foo\"}", "null", "null"},
        {"{\"a\":\"foo\"}", "\"bar\"", "\"bar\""},
        {"{\"e\":null}", "{\"a\":1}", "{\"e\":null,\"a\":1}"},
        {"[1,2]", "{\"a\":\"b\",\"c\":null}", "{\"a\":\"b\"}"},
        {"{}", "{\"a\":{\"bb\":{\"ccc\":null}}}", "{\"a\":{\"bb\":{}}}"},
    };
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++)
        expect_merge(examples[i][0], examples[i][1], examples[i][2]);
}

Test(delta, a_merge_leaves_numbers_order_and_spelling_as_they_were)
{
    expect_merge("{ \"z\" : 1.10e2, \"a\": 12345678901234567890, \"n\":{\"x\" :-0}}", "{\"a\":1.0}",
                 "{\"z\" : 1.10e2,\"a\": 1.0,\"n\":{\"x\" :-0}}");
    expect_merge(" [1] ", " {\"k\" : 1 } ", "{\"k\" : 1}");
}

Test(delta, names_are_the_same_however_they_are_written)
{
    expect_merge("{\"a\\u0062\":1,\"\\ud83d\\ude00\":2,\"\\/\":3}", "{\"ab\":4,\"\xf0\x9f\x98\x80\":null,\"/\":5}",
                 "{\"a\\u0062\":4,\"\\/\":5}");
}

Test(delta, of_names_that_occur_twice_the_last_one_counts)
{
    expect_merge("{\"a\":1}", "{\"a\":2,\"a\":3}", "{\"a\":3}");
    expect_merge("{\"a\":{\"x\":1},\"b\":0,\"a\":{\"y\":2}}", "{\"a\":{\"z\":3}}", "{\"b\":0,\"a\":{\"y\":2,\"z\":3}}");
    expect_merge("{}", "{\"a\":2,\"\\u0061\":null}", "{}");
}

Test(delta, what_is_no_json_is_refused_with_its_place)
{
    static const char *const bad[] = {"",          "{",     "{\"a\"}", "{\"a\":}", "{\"a\":1,}",  "[1,]",   "01",
                                      "1.",        "-",     "1e",      "\"\\x\"",  "\"\\u12g4\"", "\"\n\"", "\"a",
                                      "tru",       "{} {}", "{'a':1}", "\xff",     "[1 2]",       "+1",     "\"\\",
                                      "{\"a\" 1}", "nul",   "\"\\u",   "NaN"};
    char error[160], *made;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        error[0] = '\0';
        cr_assert_eq(delta_check(WIRE_CODEC_MERGE, slice_of(bad[i]), error, sizeof(error)), SLUICE_INVALID, "%s",
                     bad[i]);
        cr_assert_neq(strstr(error, "at byte"), NULL, "%s", error);
        cr_assert_eq(apply(WIRE_CODEC_MERGE, slice_of(bad[i]), slice_of("{}"), &made), SLUICE_UNPROCESSABLE);
        cr_assert_eq(apply(WIRE_CODEC_MERGE, slice_of("{}"), slice_of(bad[i]), &made), SLUICE_UNPROCESSABLE);
    }
}

Test(delta, deep_documents_are_refused_and_do_not_end_the_process)
{
    char text[4 * DELTA_JSON_DEPTH_MAX + 16], *made;
    for (uint32_t depth = DELTA_JSON_DEPTH_MAX; depth <= DELTA_JSON_DEPTH_MAX + 1; depth++) {
        memset(text, '[', depth);
        memset(text + depth, ']', depth);
        text[2 * depth] = '\0';
        enum sluice_status status = apply(WIRE_CODEC_MERGE, slice_of("{}"), slice_of(text), &made);
        cr_assert_eq(status, depth > DELTA_JSON_DEPTH_MAX ? SLUICE_UNPROCESSABLE : SLUICE_OK);
        free(made);
    }
}

/* ---- Against another implementation, on maps of values ---- */

static json_t *model_merge(json_t *target, json_t *patch)
{
    const char *name;
    json_t *value;
    if (!json_is_object(patch))
        return json_deep_copy(patch);
    json_t *made = json_is_object(target) ? json_deep_copy(target) : json_object();
    json_object_foreach(patch, name, value)
    {
        if (json_is_null(value))
            json_object_del(made, name);
        else
            json_object_set_new(made, name, model_merge(json_object_get(made, name), value));
    }
    return made;
}

static json_t *random_json(struct random *random, int depth)
{
    static const char *const names[] = {"a", "b", "c", "\"", "\xc3\xa4", "\n", ""};
    uint64_t kind = random_next(random) % (depth > 0 ? 8 : 4);
    if (kind == 0)
        return json_null();
    if (kind == 1)
        return json_integer((json_int_t)(random_next(random) % 1000) - 500);
    if (kind == 2)
        return json_string(names[random_next(random) % 7]);
    if (kind == 3)
        return json_boolean(random_next(random) % 2 == 0);
    json_t *made = kind == 4 ? json_array() : json_object();
    for (uint64_t count = random_next(random) % 6; count > 0; count--) {
        if (kind == 4)
            json_array_append_new(made, random_json(random, depth - 1));
        else
            json_object_set_new(made, names[random_next(random) % 7], random_json(random, depth - 1));
    }
    return made;
}

Test(delta, random_merges_agree_with_a_plain_model)
{
    struct random random;
    random_seed(&random, test_seed("merge"));
    for (int round = 0; round < 20000 / FEWER_WITH_TSAN; round++) {
        json_t *target = random_json(&random, 4), *patch = random_json(&random, 4);
        size_t flags = JSON_ENCODE_ANY | (random_next(&random) % 2 == 0 ? JSON_ENSURE_ASCII : 0) |
                       (random_next(&random) % 2 == 0 ? JSON_INDENT(2) : JSON_COMPACT);
        char *base = json_dumps(target, flags), *change = json_dumps(patch, JSON_ENCODE_ANY), *made;
        cr_assert_eq(apply(WIRE_CODEC_MERGE, slice_of(base), slice_of(change), &made), SLUICE_OK, "%s\n%s", base,
                     change);
        json_t *got = json_loads(made, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, NULL);
        json_t *wanted = model_merge(target, patch);
        cr_assert(json_equal(got, wanted), "%s\nwith %s\nbecame %s", base, change, made);
        json_decref(got);
        json_decref(wanted);
        json_decref(target);
        json_decref(patch);
        free(base);
        free(change);
        free(made);
    }
}

/* ---- zstd and append ---- */

static struct buf *zstd_patch(struct slice old, struct slice new, bool with_size, bool checksum)
{
    struct buf *made = buf_create((uint32_t)ZSTD_compressBound(new.size));
    ZSTD_CCtx *context = ZSTD_createCCtx();
    ZSTD_CCtx_setParameter(context, ZSTD_c_contentSizeFlag, with_size);
    ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, checksum);
    cr_assert(!ZSTD_isError(ZSTD_CCtx_refPrefix(context, old.data, old.size)));
    size_t size = ZSTD_compress2(context, made->data, made->size, new.data, new.size);
    cr_assert(!ZSTD_isError(size));
    ZSTD_freeCCtx(context);
    made->size = (uint32_t)size;
    return made;
}

Test(delta, a_zstd_patch_says_what_changed_and_no_more)
{
    struct random random;
    char error[160], *made;
    random_seed(&random, test_seed("zstd"));
    uint32_t size = 60000;
    struct buf *old = buf_create(size), *new = buf_create(size);
    for (uint32_t i = 0; i < size; i++)
        old->data[i] = (uint8_t)(random_next(&random) % 255 + 1);
    memcpy(new->data, old->data, size);
    memcpy(new->data + 30000, "changed", 7);
    struct buf *patch = zstd_patch((struct slice){old->data, size}, (struct slice){new->data, size}, true, true);
    struct slice frame = {patch->data, patch->size};
    cr_assert_lt(patch->size, 200);
    cr_assert_eq(delta_check(WIRE_CODEC_ZSTD, frame, error, sizeof(error)), SLUICE_OK);
    cr_assert_eq(apply(WIRE_CODEC_ZSTD, (struct slice){old->data, size}, frame, &made), SLUICE_OK);
    cr_assert_eq(memcmp(made, new->data, size), 0);
    free(made);
    /* Of another value, as long as this one, it is no patch: the bytes that it would make are nobody's. */
    old->data[100] ^= 1;
    cr_assert_eq(apply(WIRE_CODEC_ZSTD, (struct slice){old->data, size}, frame, &made), SLUICE_UNPROCESSABLE);
    old->data[100] ^= 1;
    /* Its prefix is not there: the frame reaches before its own beginning. */
    cr_assert_eq(apply(WIRE_CODEC_ZSTD, (struct slice){old->data, 100}, frame, &made), SLUICE_UNPROCESSABLE);
    cr_assert_eq(delta_check(WIRE_CODEC_ZSTD, (struct slice){patch->data, patch->size - 1u}, error, sizeof(error)),
                 SLUICE_INVALID);
    cr_assert_eq(delta_check(WIRE_CODEC_ZSTD, slice_of("no frame"), error, sizeof(error)), SLUICE_INVALID);
    buf_unref(patch);
    patch = zstd_patch((struct slice){old->data, size}, (struct slice){new->data, size}, false, true);
    cr_assert_eq(delta_check(WIRE_CODEC_ZSTD, (struct slice){patch->data, patch->size}, error, sizeof(error)),
                 SLUICE_INVALID);
    cr_assert_neq(strstr(error, "how long"), NULL, "%s", error);
    buf_unref(patch);
    patch = zstd_patch((struct slice){old->data, size}, (struct slice){new->data, size}, true, false);
    cr_assert_eq(delta_check(WIRE_CODEC_ZSTD, (struct slice){patch->data, patch->size}, error, sizeof(error)),
                 SLUICE_INVALID);
    cr_assert_neq(strstr(error, "checksum"), NULL, "%s", error);
    buf_unref(patch);
    buf_unref(old);
    buf_unref(new);
}

/* ---- What delta_make writes ---- */

static void fill(struct random *random, uint8_t *at, size_t size)
{
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)random_next(random);
}

/* Pieces of the base, and some that are new: in between nothing at all. */
static struct buf *shuffled(struct random *random, const struct buf *base, uint32_t most)
{
    struct buf *made = buf_create((uint32_t)random_below(random, most + 1));
    for (uint32_t at = 0, size; at < made->size; at += size) {
        size = 1 + (uint32_t)random_below(random, made->size - at);
        if (base->size > 0 && random_below(random, 4) != 0) {
            uint32_t from = (uint32_t)random_below(random, base->size);
            size = size < base->size - from ? size : base->size - from;
            memcpy(made->data + at, base->data + from, size);
        } else {
            size = size < 500 ? size : 500;
            fill(random, made->data + at, size);
        }
    }
    return made;
}

/* Returns the codec. */
static uint8_t leads_back(const struct buf *base, const struct buf *value)
{
    const struct slice from = {base->data, base->size};
    struct buf *patch = NULL, *made = NULL;
    uint32_t size = 0;
    char error[200] = "";
    uint8_t codec = delta_make(from, (struct slice){value->data, value->size}, &patch);
    cr_assert_eq(codec == 0, patch == NULL);
    if (codec == 0)
        return 0;
    const struct slice by = {patch->data, patch->size};
    cr_assert_leq(patch->size + sizeof(struct wire_delta), value->size / 2, "%u bytes for %u", patch->size,
                  value->size);
    cr_assert_eq(delta_check(codec, by, error, sizeof(error)), SLUICE_OK, "%s", error);
    cr_assert_eq(delta_apply(codec, from, by, TAIL, &made, &size), SLUICE_OK);
    cr_assert(size == value->size && memcmp(made->data, value->data, size) == 0, "%u bytes became %u", value->size,
              size);
    buf_unref(made);
    buf_unref(patch);
    return codec;
}

Test(delta, what_it_makes_of_two_values_leads_from_the_one_to_the_other, .timeout = 120)
{
    static const uint32_t most[] = {0, 1, 80, 2000, 100000};
    struct random random;
    uint32_t counts[4] = {0};
    uint64_t seed = next_seed();
    random_seed(&random, seed);
    printf("seed %llu\n", (unsigned long long)seed);
    for (int i = 0; i < 3000; i++) {
        struct buf *base = buf_create((uint32_t)random_below(&random, most[random_below(&random, 5)] + 1));
        fill(&random, base->data, base->size);
        struct buf *value = shuffled(&random, base, most[random_below(&random, 5)]);
        counts[leads_back(base, value)]++;
        struct buf *same = buf_dup(base->data, base->size);
        cr_assert(base->size < 200 || leads_back(base, same) == WIRE_CODEC_ZSTD, "the same again is next to nothing");
        buf_unref(same);
        if (i % 10 == 0 && base->size > 200) { /* a log */
            struct buf *more = buf_create(base->size + 20);
            memcpy(more->data, base->data, base->size);
            fill(&random, more->data + base->size, 20);
            cr_assert_eq(leads_back(base, more), WIRE_CODEC_APPEND);
            buf_unref(more);
        }
        buf_unref(base);
        buf_unref(value);
    }
    cr_assert(counts[0] > 100 && counts[WIRE_CODEC_ZSTD] > 100, "%u have none, %u are zstd", counts[0],
              counts[WIRE_CODEC_ZSTD]);
}

/* What is the same may lie anywhere in both. */
Test(delta, what_it_makes_of_large_values_finds_what_lies_far_back, .timeout = 120)
{
    const uint32_t size = 40u << 20, moved = 30u << 20;
    struct random random;
    random_seed(&random, 1);
    struct buf *base = buf_create(size), *value = buf_create(size);
    for (uint32_t i = 0; i < size; i += 8) {
        uint64_t word = random_next(&random);
        memcpy(base->data + i, &word, 8);
    }
    memcpy(value->data, base->data + moved, size - moved);
    memcpy(value->data + size - moved, base->data, moved);
    cr_assert_eq(leads_back(base, value), WIRE_CODEC_ZSTD);
    buf_unref(base);
    buf_unref(value);
}

Test(delta, appending_ends_at_the_largest_value)
{
    char *made;
    cr_assert_eq(apply(WIRE_CODEC_APPEND, slice_of("ab"), slice_of("cd"), &made), SLUICE_OK);
    cr_assert_str_eq(made, "abcd");
    free(made);
    cr_assert_eq(apply(WIRE_CODEC_APPEND, slice_of(""), slice_of(""), &made), SLUICE_OK);
    free(made);
    struct buf *large = buf_create(WIRE_VALUE_BYTES_MAX);
    cr_assert_eq(apply(WIRE_CODEC_APPEND, (struct slice){large->data, large->size}, slice_of("x"), &made),
                 SLUICE_TOO_LARGE);
    buf_unref(large);
}

Test(delta, memory_that_is_out_is_an_error)
{
    char *made = NULL;
    enum sluice_status status = SLUICE_MEMORY;
    for (long left = 0; status == SLUICE_MEMORY; left++) {
        cr_assert_lt(left, 100);
        memory__fail_after(left);
        status = apply(WIRE_CODEC_MERGE, slice_of("{\"a\":{\"b\":1}}"), slice_of("{\"a\":{\"c\":2}}"), &made);
    }
    memory__fail_after(-1);
    cr_assert_eq(status, SLUICE_OK);
    cr_assert_str_eq(made, "{\"a\":{\"b\":1,\"c\":2}}");
    free(made);
}
