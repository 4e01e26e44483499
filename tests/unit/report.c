/* Additions to Criterion's own runner, which neither names skipped tests nor fails when a filter matches nothing. */
#include <criterion/criterion.h>
#include <criterion/hooks.h>
#include <criterion/options.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/unit/times.h"

static unsigned skipped;

ReportHook(POST_TEST)(struct criterion_test_stats *stats)
{
    record_time(stats->test, (double)stats->elapsed_time);
    if (stats->test_status != CR_STATUS_SKIPPED)
        return;
    skipped++;
    (void)fprintf(stderr, "skipped: %s/%s: %s\n", stats->test->category, stats->test->name,
                  stats->message != NULL && *stats->message != '\0' ? stats->message : "no reason given");
}

ReportHook(POST_ALL)(struct criterion_global_stats *stats)
{
    if (stats->tests_passed + stats->tests_failed + skipped > 0)
        return;
    (void)fprintf(stderr, "[FAIL] no test matches \"%s\"\n",
                  criterion_options.pattern != NULL ? criterion_options.pattern : "*");
    _exit(EXIT_FAILURE);
}
