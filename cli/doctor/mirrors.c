/* Mirrors that are failing or behind. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

void doctor_check_mirrors(struct findings *out, const json_t *response)
{
    const json_t *mirrors = json_object_get(response, "mirrors");
    for (size_t i = 0; i < json_array_size(mirrors); i++) {
        const json_t *mirror = json_array_get(mirrors, i), *activity = json_object_get(mirror, "activity");
        const char *name = member_text(mirror, "name"), *state = member_text(mirror, "state");
        if (strcmp(state, "paused") == 0) {
            findings_add(out, FINDING_WARNING, "mirrors", "%s is paused and copies nothing", name);
            findings_advise(out, "If this store replaces the one that was backed up, run `sluice mirror resume`.");
            continue;
        }
        if (strcmp(state, "failing") == 0)
            findings_add(out, FINDING_WARNING, "mirrors", "%s is failing: %s", name, member_text(mirror, "error"));
        else if (json_is_true(json_object_get(activity, "stalled")))
            findings_add(out, FINDING_WARNING, "mirrors",
                         "%s is behind and has made no progress for %lld s; it waits for %s", name,
                         member_number(activity, "no_progress_ms") / 1000, member_text(activity, "waits_for"));
        else if (strcmp(state, "behind") == 0)
            findings_add(out, FINDING_WARNING, "mirrors", "%s is %.0f s behind", name,
                         json_number_value(json_object_get(mirror, "lag_seconds")));
        else
            continue;
        findings_advise(out, "Check the link, and run `sluice mirror ls` in the cluster where the mirror was added.");
    }
    findings_pass(out, "mirrors", "%s", json_array_size(mirrors) == 0 ? "there are none" : "none is failing or behind");
}
