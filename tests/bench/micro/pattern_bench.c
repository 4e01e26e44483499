/* What a key costs that is compared with many patterns: exact keys, prefixes, globs and regular expressions in equal
 * parts, as services watch things that have numbers. Each key is matched by the index and, for scale, one by one.
 *
 * pattern_bench [ROUNDS] */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/pattern_index.h"
#include "core/base/random.h"

#define PATTERNS_MAX 100000u
#define KEYS         1024u

static struct pattern *patterns[PATTERNS_MAX];
static char keys[KEYS][64];
static size_t sizes[KEYS];

static struct pattern *make_pattern(unsigned number)
{
    static const struct {
        int kind;
        const char *text;
    } forms[] = {{1, "site/%u/door"},        {2, "site/%u/sensors/"},    {3, "site/*/camera%u"},
                 {4, "site/[0-9]+/cow%u"},   {3, "line%u/**/alarm"},     {2, "line%u/"},
                 {4, "(north|south)/%u/.*"}, {1, "north/%u/temperature"}};
    struct pattern *pattern = NULL;
    char text[64], error[256];
    int size = snprintf(text, sizeof(text), forms[number % 8].text, number);
    if (pattern_compile(forms[number % 8].kind, text, (size_t)size, &pattern, error, sizeof(error)) != SLUICE_OK)
        PANIC("%s: %s", text, error);
    return pattern;
}

static void make_keys(unsigned count)
{
    static const char *const forms[] = {"site/%u/door",  "site/%u/sensors/heat", "site/77/camera%u",
                                        "site/3/cow%u",  "line%u/4/alarm",       "line%u/x",
                                        "south/%u/wind", "north/%u/temperature"};
    struct random random;
    random_seed(&random, count);
    for (unsigned i = 0; i < KEYS; i++)
        sizes[i] =
            (size_t)snprintf(keys[i], sizeof(keys[i]), forms[i % 8], (unsigned)random_below(&random, PATTERNS_MAX));
}

static void found(void *arg, void *owner)
{
    (void)owner;
    ++*(uint64_t *)arg;
}

static double each_ns(uint64_t since, unsigned rounds)
{
    return (double)(clock_monotonic_ns() - since) / rounds / KEYS;
}

/* The best of several rounds: others work on this machine too. */
static double measure(struct pattern_index *index, unsigned rounds, uint64_t *matches, uint64_t *tried)
{
    double best = 1e18;
    for (unsigned round = 0; round < rounds; round++) {
        uint64_t start = clock_monotonic_ns();
        *matches = *tried = 0;
        for (unsigned i = 0; i < KEYS; i++)
            *tried += pattern_index_match(index, keys[i], sizes[i], found, matches);
        double ns = each_ns(start, 1);
        best = ns < best ? ns : best;
    }
    return best;
}

static double one_by_one(unsigned count, uint64_t *matches)
{
    uint64_t start = clock_monotonic_ns();
    *matches = 0;
    for (unsigned i = 0; i < KEYS; i++)
        for (unsigned k = 0; k < count; k++)
            *matches += pattern_match(patterns[k], keys[i], sizes[i]);
    return each_ns(start, 1);
}

int main(int count, char **arguments)
{
    unsigned rounds = count > 1 ? (unsigned)atoi(arguments[1]) : 50;
    struct pattern_index *index = pattern_index_create(random_os());
    struct pattern_item *items = NULL;
    unsigned added = 0;
    double ten = 0;
    if (index == NULL || rounds == 0)
        PANIC("no memory, or no rounds");
    for (unsigned wanted = 10; wanted <= PATTERNS_MAX; wanted *= 10) {
        uint64_t matches, tried, expected, slowest = 0, start = clock_monotonic_ns();
        unsigned before = added;
        for (; added < wanted; added++) {
            patterns[added] = make_pattern(added);
            uint64_t began = clock_monotonic_ns();
            if (pattern_index_add(index, patterns[added], patterns[added], &items) != SLUICE_OK)
                PANIC("no memory");
            uint64_t took = clock_monotonic_ns() - began;
            slowest = took > slowest ? took : slowest;
        }
        double add = (double)(clock_monotonic_ns() - start) / (added - before);
        make_keys(wanted);
        double ns = measure(index, rounds, &matches, &tried);
        double alone = one_by_one(wanted, &expected);
        ASSERT(matches == expected);
        ten = wanted == 10 ? ns : ten;
        printf("%6u patterns: %6.0f ns a key (%.2f times ten patterns), %9.0f one by one; adding one %5.0f ns, at most "
               "%llu us; %llu matches of %llu tried\n",
               wanted, ns, ns / ten, alone, add, (unsigned long long)slowest / 1000, (unsigned long long)matches,
               (unsigned long long)tried);
    }
    pattern_index_remove(index, &items);
    for (unsigned i = 0; i < added; i++)
        pattern_destroy(patterns[i]);
    pattern_index_destroy(index);
    return 0;
}
