/* The decisions about inputs, in simulated time. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/base/clock.h"
#include "gateway/service/inputs/verdict.h"
#include "tests/unit/seed.h"

#define S(seconds) ((UINT64_C(1800000000) + (seconds)) * NS_PER_S)
#define CALM       UINT64_MAX
#define DAY        (24 * 3600)

static struct input_record record_of(enum input_kind kind, enum input_state state, uint64_t every_s)
{
    return (struct input_record){
        .status = {.kind = kind, .state = state, .every_ms = every_s * 1000, .since_ns = S(0), .last_seen_ns = S(0)}};
}

static struct evidence seen(uint64_t seen_ns, uint64_t now_ns)
{
    return (struct evidence){
        .activity = {.written_ns = seen_ns, .seen_ns = seen_ns}, .now_ns = now_ns, .calm_ns = CALM};
}

Test(input_verdict, an_input_is_silent_exactly_after_its_interval_and_the_tolerance)
{
    static const uint64_t cases[][2] = {{1, 2}, {15, 30}, {300, 320}, {DAY, DAY + 20}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct input_record record = record_of(INPUT_JOB, INPUT_OK, cases[i][0]);
        struct evidence evidence = seen(S(7), S(7 + cases[i][1]) - 1);
        const struct verdict early = verdict_reach(&record, &evidence);
        cr_assert(!early.changed && early.wait_ns == 1);
        evidence.now_ns++;
        cr_assert(verdict_reach(&record, &evidence).changed);
        cr_assert(record.status.state == INPUT_SILENT && record.status.last_seen_ns == S(7));
    }
}

Test(input_verdict, a_loss_waits_until_the_store_has_been_back_for_a_while)
{
    struct input_record record = record_of(INPUT_CAMERA, INPUT_OK, 15);
    struct evidence evidence = {.now_ns = S(9000), .calm_ns = 19 * NS_PER_S};
    cr_assert_eq(verdict_reach(&record, &evidence).wait_ns, NS_PER_S);
    cr_assert_eq(record.status.state, INPUT_OK);
    evidence.calm_ns += NS_PER_S;
    cr_assert(verdict_reach(&record, &evidence).changed);
    cr_assert_eq(record.status.last_seen_ns, 0, "the time of its first heartbeat would mislead");
}

Test(input_verdict, an_outdated_heartbeat_is_neither_shown_nor_taken_for_a_return)
{
    struct input_record record = record_of(INPUT_BRIDGE, INPUT_OK, 15);
    const struct evidence evidence = seen(S(5), S(9000));
    cr_assert(verdict_reach(&record, &evidence).changed);
    cr_assert(record.status.state == INPUT_SILENT && record.status.last_seen_ns == 0);
    cr_assert_not(verdict_reach(&record, &evidence).changed);
}

Test(input_verdict, a_long_interval_keeps_its_deadline_without_the_heartbeat)
{
    struct input_record record = record_of(INPUT_BACKUP, INPUT_OK, DAY);
    cr_assert_not(verdict_reach(&record, &(struct evidence){.now_ns = S(DAY), .calm_ns = CALM}).changed);
    cr_assert(verdict_reach(&record, &(struct evidence){.now_ns = S(DAY + 20), .calm_ns = CALM}).changed);
    cr_assert_eq(record.status.last_seen_ns, S(0));
}

Test(input_verdict, a_dismissed_input_stays_while_it_reports_errors_and_is_forgotten_a_day_later)
{
    struct input_record record = record_of(INPUT_CAMERA, INPUT_DISMISSED, 15);
    struct evidence evidence = {.activity = {.written_ns = S(5 * DAY)}, .now_ns = S(6 * DAY), .calm_ns = CALM};
    const struct verdict kept = verdict_reach(&record, &evidence);
    cr_assert(!kept.changed && !kept.forgotten);
    evidence.now_ns++;
    cr_assert(verdict_reach(&record, &evidence).forgotten);
    evidence.expected_ms = 1000;
    cr_assert_not(verdict_reach(&record, &evidence).forgotten, "its key would come back as a silent sensor");
}

/* A sensor writes at random times, and is checked only when its last verdict said so. */
Test(input_verdict, losses_and_returns_are_found_in_time_with_one_check_per_write)
{
    uint64_t random = next_seed();
    for (uint64_t every_s = 1; every_s < 3000; every_s *= 3) {
        struct input_record record = record_of(INPUT_SENSOR, INPUT_OK, every_s);
        const uint64_t allowed_s = every_s + (every_s < 20 ? every_s : 20);
        uint64_t written = 0, next_write = 0, due_ns = 0, writes = 0, idle_checks = 0, changes = 0;
        for (uint64_t now = 0; writes < 100; now++) {
            if (now == next_write) {
                random = random * 6364136223846793005U + 1442695040888963407U;
                written = now;
                next_write = now + 1 + (random >> 33) % (writes++ % 10 == 0 ? 5 * allowed_s + 100 : every_s);
            }
            if (S(now) >= due_ns) {
                struct evidence evidence = seen(S(written), S(now));
                evidence.expected_ms = every_s * 1000;
                const struct verdict verdict = verdict_reach(&record, &evidence);
                changes += verdict.changed;
                idle_checks += !verdict.changed && record.status.state == INPUT_OK;
                due_ns = S(now) + verdict.wait_ns;
            }
            if (record.status.state == INPUT_OK)
                cr_assert(now - written < allowed_s || record.status.since_ns == S(now));
            else if (record.status.last_seen_ns == S(written))
                cr_assert_geq(now - written, allowed_s);
            else
                cr_assert_leq(now - written, 30);
        }
        cr_assert(changes > 0 && idle_checks <= writes);
    }
}
