/* The conversion of an earlier release's data, which each node does in the background after an upgrade. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

static void report(struct findings *out, long long id, const json_t *conversion)
{
    const long long percent = member_number(conversion, "percent");
    if (member_is(conversion, "state", "stopped")) {
        findings_add(out, FINDING_WARNING, "conversion",
                     "node %lld: corruption has stopped the conversion of older data at %lld%%", id, percent);
        findings_advise(out, "See the log of node %lld, and run `sluice cluster scrub`. A restart resumes it.", id);
    } else if (member_is(conversion, "state", "paused")) {
        findings_add(out, FINDING_NOTE, "conversion",
                     "node %lld: the conversion of older data is paused at %lld%% for lack of free space", id, percent);
        findings_advise(out, "It resumes once a tenth of the disk, and twice the disk reserve, is free. Until then, "
                             "scans of older data are slower.");
    } else {
        findings_add(out, FINDING_NOTE, "conversion", "node %lld has converted %lld%% of its older data", id, percent);
        findings_advise(out, "No action is needed. Until it finishes, disk use can grow and scans are slower.");
    }
}

void doctor_check_conversion(struct findings *out, const json_t *status)
{
    const json_t *node;
    size_t i;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const json_t *conversion = json_object_get(json_object_get(node, "storage"), "conversion");
        if (conversion != NULL)
            report(out, member_number(node, "id"), conversion);
    }
}
