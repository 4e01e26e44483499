/* Cameras, bridges, backups, jobs and sensors that are silent. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define SENSORS_MAX 10 /* that are named; one broker can silence thousands */

static const char *advice_for(const json_t *input)
{
    if (member_is(input, "kind", "sensor"))
        return "Check the sensor, and whatever forwards its readings.";
    if (member_is(input, "kind", "backup"))
        return "Check that it is scheduled, and read the log of its last run.";
    if (json_object_get(input, "error") == NULL)
        return "Check that its program runs and can reach a gateway.";
    return member_is(input, "kind", "camera") ? "Check the camera and its network." : "Read its log.";
}

static void report(struct findings *out, const json_t *input)
{
    const char *name = member_text(input, "name"), *error = member_text(input, "error");
    char since[48] = "";
    if (json_object_get(input, "last_seen") != NULL)
        (void)snprintf(since, sizeof(since), " since %.19sZ", member_text(input, "last_seen"));
    findings_add(out, FINDING_WARNING, "inputs", "the %s %s is silent%s%s%s", member_text(input, "kind"), name, since,
                 *error != '\0' ? ": " : "", error);
    findings_advise(out, "%s If it is retired, run `sluice input dismiss %s%s`.", advice_for(input),
                    *name == '-' ? "-- " : "", shell_word(name).text);
}

void doctor_check_inputs(struct findings *out, const json_t *response)
{
    const json_t *silent = json_object_get(response, "inputs"), *warnings = json_object_get(response, "warnings");
    long long sensors = 0;
    for (size_t i = 0; i < json_array_size(silent); i++)
        if (!member_is(json_array_get(silent, i), "kind", "sensor") || ++sensors <= SENSORS_MAX)
            report(out, json_array_get(silent, i));
    if (sensors > SENSORS_MAX) {
        findings_add(out, FINDING_WARNING, "inputs", "%lld sensors are silent in all", sensors);
        findings_advise(out, "`sluice input ls --state silent` lists them.");
    }
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        const char *warning = json_string_value(json_array_get(warnings, i));
        findings_add(out, FINDING_WARNING, "inputs", "%s", warning != NULL ? warning : "");
        findings_advise(out, "Remove the cause, or change the expectation; `sluice expect ls` lists them.");
    }
    if (member_number(response, "ok") > 0)
        findings_pass(out, "inputs", "none is silent; %lld monitored", member_number(response, "ok"));
}
