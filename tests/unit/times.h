/* Keeps the tests' durations for scripts/test. */
#ifndef TESTS_UNIT_TIMES_H
#define TESTS_UNIT_TIMES_H

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static inline void record_time(const struct criterion_test *test, double seconds)
{
    const char *path = getenv("TEST_TIMES");
    FILE *file = path != NULL ? fopen(path, "ae") : NULL;
    if (file == NULL)
        return;
    (void)fprintf(file, "%.2f\t-\t%s %s/%s\n", seconds, test->data->file_, test->category, test->name);
    (void)fclose(file);
}

#endif
