#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/pattern_index.h"
#include "core/base/random.h"
#include "tests/unit/seed.h"

enum { KEY = 1, PREFIX = 2, GLOB = 3, REGEX = 4 };

#define WATCHERS 600

struct watcher {
    struct pattern *pattern;
    struct pattern_item *items;
    char text[64];
    int found;
};

static struct watcher watchers[WATCHERS];
static struct random random_of_test;

static uint64_t below(uint64_t bound)
{
    return random_below(&random_of_test, bound);
}

static const char *any_of(const char *const *words, size_t count)
{
    return words[below(count)];
}
#define ANY_OF(words) any_of(words, sizeof(words) / sizeof((words)[0]))

/* Segments from a small stock, so that keys and patterns meet. */
static void make_text(char *out, size_t size, const char *const *words, size_t count)
{
    size_t used = 0;
    out[0] = '\0';
    for (uint64_t parts = 1 + below(4), i = 0; i < parts; i++)
        used += (size_t)snprintf(out + used, size - used, "%s%s",
                                 i == 0          ? ""
                                 : below(8) == 0 ? ""
                                                 : "/",
                                 any_of(words, count));
}

static const char *const plain[] = {"farm",        "cow", "cow1", "cow27", "Cow",         "gate",
                                    "gate12",      "a",   "b",    "ab12",  "k\xc3\xbc/x", "\xe2\x84\xaalvin",
                                    "ga\xc5\xbft", "x9"};
static const char *const globs[] = {"farm", "*",      "**",  "cow?", "cow[12]*", "[!a]*",
                                    "g*e",  "gate12", "*12", "ab12", "?"};
static const char *const regexes[] = {"farm",      ".*",  "(cow|gate)[0-9]*", "(?i:COW1)", "[a-z]+",
                                      "(?i)klvin", "x?",  "(?i:gast)",        "[ab]+",     "gate12",
                                      "cow[0-9]+", "K.*", "(?:a|farm)",       "[^/]*12",   "\\x{212a}lvin"};

static void start_watcher(struct pattern_index *index, struct watcher *self)
{
    char error[256] = "";
    int kind = 1 + (int)below(4);
    if (kind == GLOB)
        make_text(self->text, sizeof(self->text), globs, sizeof(globs) / sizeof(globs[0]));
    else if (kind == REGEX)
        make_text(self->text, sizeof(self->text), regexes, sizeof(regexes) / sizeof(regexes[0]));
    else
        make_text(self->text, sizeof(self->text), plain, sizeof(plain) / sizeof(plain[0]));
    size_t size = strlen(self->text);
    size = kind == PREFIX ? below(size + 1) : size;
    cr_assert_eq(pattern_compile(kind, self->text, size, &self->pattern, error, sizeof(error)), SLUICE_OK, "%s: %s",
                 self->text, error);
    cr_assert_eq(pattern_index_add(index, self->pattern, self, &self->items), SLUICE_OK);
}

static void stop_watcher(struct pattern_index *index, struct watcher *self)
{
    pattern_index_remove(index, &self->items);
    cr_assert_null(self->items);
    pattern_destroy(self->pattern);
    self->pattern = NULL;
}

static void found(void *arg, void *owner)
{
    struct watcher *self = owner;
    (void)arg;
    self->found++;
}

/* Compares the index with matching one by one. Returns how many match. */
static unsigned compare(struct pattern_index *index, const char *key, uint64_t seed)
{
    unsigned matched = 0;
    size_t size = strlen(key);
    for (size_t i = 0; i < WATCHERS; i++)
        watchers[i].found = 0;
    pattern_index_match(index, key, size, found, NULL);
    for (size_t i = 0; i < WATCHERS; i++) {
        const struct watcher *self = &watchers[i];
        int expected = self->pattern != NULL && pattern_match(self->pattern, key, size);
        matched += (unsigned)expected;
        cr_assert_eq(self->found, expected, "seed %llu: \"%s\" against %s was found %d times instead of %d",
                     (unsigned long long)seed, key, self->text, self->found, expected);
    }
    return matched;
}

Test(pattern_index, it_finds_what_matching_one_by_one_finds)
{
    uint64_t seed = next_seed();
    fprintf(stderr, "seed %llu\n", (unsigned long long)seed);
    random_seed(&random_of_test, seed);
    struct pattern_index *index = pattern_index_create(random_next(&random_of_test));
    unsigned matched = 0;
    for (int round = 0; round < 1500; round++) {
        /* Waves: many come, then many go. */
        for (int change = 0; change < 4; change++) {
            struct watcher *self = &watchers[below(WATCHERS)];
            if (self->pattern != NULL && (round / 250) % 2 == 1)
                stop_watcher(index, self);
            else if (self->pattern == NULL && (round / 250) % 2 == 0)
                start_watcher(index, self);
        }
        char key[128];
        make_text(key, sizeof(key), plain, sizeof(plain) / sizeof(plain[0]));
        matched += compare(index, key, seed);
    }
    cr_assert_gt(matched, 5000u, "the examples must not all fail to match");
    for (size_t i = 0; i < WATCHERS; i++)
        if (watchers[i].pattern != NULL)
            stop_watcher(index, &watchers[i]);
    pattern_index_destroy(index);
}

/* Beyond ASCII, two letters alone are what an expression that does not mind case takes for one of a to z: those that
 * pattern_fold knows. */
Test(pattern_index, folding_knows_all_letters_that_stand_for_ascii_ones)
{
    struct pattern *pattern;
    char error[256];
    cr_assert_eq(pattern_compile(REGEX, "(?i)[a-z]", 9, &pattern, error, sizeof(error)), SLUICE_OK);
    unsigned letters = 0;
    for (unsigned point = 0x80; point < 0x20000; point++) {
        char text[4], folded[4];
        size_t size = 0;
        if (point < 0x800) {
            text[size++] = (char)(0xc0 | point >> 6);
        } else if (point < 0x10000) {
            text[size++] = (char)(0xe0 | point >> 12);
            text[size++] = (char)(0x80 | (point >> 6 & 0x3f));
        } else {
            text[size++] = (char)(0xf0 | point >> 18);
            text[size++] = (char)(0x80 | (point >> 12 & 0x3f));
            text[size++] = (char)(0x80 | (point >> 6 & 0x3f));
        }
        text[size++] = (char)(0x80 | (point & 0x3f));
        bool letter = pattern_match(pattern, text, size);
        letters += letter;
        cr_assert_eq(pattern_fold(text, size, folded) == 1, letter, "U+%04X", point);
    }
    cr_assert_eq(letters, 2);
    pattern_destroy(pattern);
}

/* A key is matched against what it may match: the others' number is of no matter to it. */
Test(pattern_index, of_thousands_of_patterns_few_are_tried)
{
    static const char *const forms[] = {"farm/cow%d", "farm/*/gate%d", "site%d/**/door", "(a|b)/sensor%d/[0-9]+"};
    static const int kinds[] = {KEY, GLOB, GLOB, REGEX};
    struct pattern_index *index = pattern_index_create(1);
    struct pattern_item *items = NULL;
    static struct pattern *patterns[2000];
    for (int i = 0; i < 2000; i++) {
        char text[64], error[256];
        int size = snprintf(text, sizeof(text), forms[i % 4], i);
        cr_assert_eq(pattern_compile(kinds[i % 4], text, (size_t)size, &patterns[i], error, sizeof(error)), SLUICE_OK);
        cr_assert_eq(pattern_index_add(index, patterns[i], &watchers[0], &items), SLUICE_OK);
    }
    watchers[0].found = 0;
    static const char *const keys[] = {"farm/x/gate1001", "site2/3/4/door", "b/sensor7/77", "farm/cow1000"};
    for (size_t i = 0; i < 4; i++) {
        size_t tried = pattern_index_match(index, keys[i], strlen(keys[i]), found, NULL);
        cr_assert_leq(tried, 64, "%s was matched against %zu patterns", keys[i], tried);
        cr_assert_eq(watchers[0].found, (int)i + 1, "%s", keys[i]);
    }
    pattern_index_remove(index, &items);
    for (int i = 0; i < 2000; i++)
        pattern_destroy(patterns[i]);
    pattern_index_destroy(index);
}
