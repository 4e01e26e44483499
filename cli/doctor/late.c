/* Pools that have recently had late readings, or a sensor that stays behind its key's current value. */
#include "protocol/event_time/late.h"
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define RECENT_MS (15LL * 60 * 1000) /* as in the alert SluiceReadingsLate */

/* Each leader has its own count. Returns the last report of each pool, with the sum of the counts. */
static json_t *merge(const json_t *nodes, const char *kind)
{
    json_t *pools = cli_must(json_object());
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *reports = json_object_get(json_array_get(nodes, i), kind);
        for (size_t k = 0; k < json_array_size(reports); k++) {
            const json_t *report = json_array_get(reports, k),
                         *known = json_object_get(pools, member_text(report, "pool"));
            const bool newer = known == NULL || member_number(report, "age_ms") < member_number(known, "age_ms");
            json_t *merged = cli_must(json_deep_copy(newer ? report : known));
            (void)json_object_set_new(merged, "count",
                                      json_integer(member_number(report, "count") + member_number(known, "count")));
            (void)json_object_set_new(pools, member_text(report, "pool"), merged);
        }
    }
    return pools;
}

static void check_behind(struct findings *out, const json_t *status)
{
    json_auto_t *pools = merge(json_object_get(status, "nodes"), "behind");
    for (void *at = json_object_iter(pools); at != NULL; at = json_object_iter_next(pools, at)) {
        const json_t *pool = json_object_iter_value(at);
        if (member_number(pool, "age_ms") >= RECENT_MS)
            continue;
        findings_add(out, FINDING_WARNING, "inputs",
                     "the readings of %s keep arriving older than its current value, which therefore stays; the last "
                     "was %lld s old",
                     member_text(pool, "key"), member_number(pool, "late_by_ms") / 1000);
        findings_advise(out, "Set the sensor's clock.");
    }
}

void doctor_check_late(struct findings *out, const json_t *status)
{
    check_behind(out, status);
    json_auto_t *pools = merge(json_object_get(status, "nodes"), "late");
    for (void *at = json_object_iter(pools); at != NULL; at = json_object_iter_next(pools, at)) {
        const json_t *pool = json_object_iter_value(at);
        const long long count = member_number(pool, "count"), age_ms = member_number(pool, "age_ms");
        if (age_ms >= RECENT_MS)
            continue;
        findings_add(out, FINDING_WARNING, "late",
                     "pool %s has had %lld late reading%s, which " LATE_EFFECT "; the "
                     "last came %lld s ago to %s, %.3f s after its event time",
                     member_text(pool, "pool"), count, plural(count), age_ms / 1000, member_text(pool, "key"),
                     (double)member_number(pool, "late_by_ms") / 1000);
        findings_advise(out, "Check the sensor's clock. Otherwise " LATE_REMEDY ".");
    }
}
