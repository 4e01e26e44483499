#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>

#include "core/cluster/cluster.h"
#include "protocol/lambda/graph/stages.h"
#include "tests/unit/cluster/applied.h"

__attribute__((format(printf, 1, 2))) static enum sluice_status change(const char *format, ...)
{
    char json[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(json, sizeof(json), format, arguments);
    va_end(arguments);
    return apply(json);
}

static enum sluice_status upload(const char *name, unsigned version, const char *more)
{
    return change("{\"change\":\"lambda_put\",\"name\":\"%s\",\"version\":%u,\"sha256\":\"%064u\",\"config\":{},"
                  "\"size\":5,\"watches\":[{\"kind\":2,\"pattern\":\"raw/\"}]%s}",
                  name, version, version, more);
}

static const struct map_lambda *named(const char *name)
{
    return map_lambda_find(map, name);
}

static enum sluice_status note(const char *name, const char *facts)
{
    return change("{\"change\":\"" STAGES_CHANGE "\",\"name\":\"%s\",\"identity\":\"%" PRIu64 "\",%s}", name,
                  named(name)->identity, facts);
}

static enum sluice_status decide(const char *has_missed, uint64_t epoch)
{
    char facts[64];
    (void)snprintf(facts, sizeof(facts), "\"has_missed\":%s,\"epoch\":%" PRIu64, has_missed, epoch);
    return note("join", facts);
}

static void begin(void)
{
    char *first = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1}, 1, 1, 1, 0);
    cr_assert_eq(apply(first), SLUICE_OK);
    free(first);
    cr_assert_eq(change("{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"1\",\"addresses\":[],"
                        "\"levels\":[1,%u]}",
                        STAGES_LEVEL),
                 SLUICE_OK);
    cr_assert_eq(upload("stage", 1, ",\"outputs\":[\"old/a\"]"), SLUICE_OK, "%s", last.words);
    cr_assert_eq(upload("join", 1, ""), SLUICE_OK);
}

static void end(void)
{
    map_destroy(map);
    free(last.reply);
}

TestSuite(outputs, .init = begin, .fini = end);

Test(outputs, their_times_outlast_merges_and_new_versions)
{
    for (unsigned i = 0; i < 200; i++) {
        char facts[64];
        (void)snprintf(facts, sizeof(facts), "\"outputs\":[\"%s/%u/%03u\"]", i < 100 ? "old" : "new", i % 9, i);
        cr_assert_eq(note("stage", facts), SLUICE_OK, "%s", last.words);
    }
    cr_assert_eq(upload("stage", 2, ""), SLUICE_OK);
    cr_assert_eq(json_array_size(named("stage")->output_times), STAGES_TIMES_MAX);
    cr_assert_eq(output_times_last(named("stage")), last.time);
}

Test(outputs, malformed_times_are_refused)
{
    static const char *const bad[] = {"{}",          "[[\"a\"]]",        "[[\"a\",5]]",
                                      "[[1,\"5\"]]", "[[\"a\",\"-5\"]]", "[[\"a\",\"\"]]"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        char more[64];
        (void)snprintf(more, sizeof(more), ",\"output_times\":%s", bad[i]);
        cr_assert_eq(upload("other", 1, more), SLUICE_INVALID, "%s", bad[i]);
        cr_assert_not_null(strstr(last.words, "output_times"));
    }
}

Test(outputs, at_level_7_a_suspicion_ends_only_in_the_map_in_which_it_was_checked)
{
    cr_assert_eq(note("stage", "\"outputs\":[\"w/a\"],\"suspects\":{\"join\":50,\"gone\":1}"), SLUICE_OK);
    const uint64_t checked = map->epoch;
    cr_assert_eq(note("stage", "\"suspects\":{\"join\":60}"), SLUICE_OK);
    cr_assert_eq(upload("join", 2, ""), SLUICE_OK);
    cr_assert_eq(decide("false", checked), SLUICE_CONFLICT);
    cr_assert(named("join")->suspect_ns == 50 && named("join")->missed_ns == 0);
    cr_assert_eq(decide("false", map->epoch), SLUICE_OK);
    cr_assert(named("join")->suspect_ns == 0 && named("join")->missed_ns == 0);

    cr_assert_eq(note("stage", "\"suspects\":{\"join\":60}"), SLUICE_OK);
    cr_assert_eq(decide("true", map->epoch), SLUICE_OK);
    cr_assert_eq(note("stage", "\"suspects\":{\"join\":70}"), SLUICE_OK);
    cr_assert(named("join")->suspect_ns == 0 && named("join")->missed_ns == 60);
}

Test(outputs, the_marks_of_level_7_last_until_the_next_backfill)
{
    cr_assert_eq(note("stage", "\"suspects\":{\"join\":50},\"missed_ns\":\"40\""), SLUICE_OK);
    cr_assert_eq(upload("stage", 2, ",\"from\":\"1\""), SLUICE_OK, "%s", last.words);
    cr_assert_eq(change("{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"1\",\"addresses\":[],"
                        "\"levels\":[1,8]}"),
                 SLUICE_OK);
    cr_assert_eq(map->level, 8);
    cr_assert_eq(upload("join", 2, ""), SLUICE_OK);
    cr_assert(named("join")->suspect_ns == 0 && named("join")->missed_ns == 50);
    cr_assert_eq(upload("join", 3, ",\"from\":\"1\""), SLUICE_OK, "%s", last.words);
    cr_assert(named("join")->missed_ns == 0 && named("stage")->missed_ns == 40);
}
