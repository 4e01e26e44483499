/* Lambdas that do not run, fail or fall behind. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"
#include "core/base/clock.h"

#define LAG_S_MAX 60

struct cause {
    char text[256];
};

/* ": " and the first line of the error, if there is one. `sluice lambda get` shows all of it. */
static struct cause cause_of(const json_t *lambda, const char *name)
{
    struct cause out = {""};
    const char *error =
        *member_text(lambda, name) != '\0' ? member_text(lambda, name) : member_text(lambda, "last_error");
    const size_t line = strcspn(error, "\n"), room = sizeof(out.text) - sizeof(": ...");
    if (line > 0)
        (void)snprintf(out.text, sizeof(out.text), ": %.*s%s", (int)(line < room ? line : room), error,
                       line > room ? "..." : "");
    return out;
}

static void check_state(struct findings *out, const json_t *lambda, const char *name)
{
    if (member_is(lambda, "state", "disabled") && *member_text(lambda, "crashed") != '\0') {
        findings_add(out, FINDING_FAILURE, "lambdas", "%s was disabled after it crashed a node%s", name,
                     cause_of(lambda, "crashed").text);
        findings_advise(out, "Upload a corrected version, or run `sluice lambda rollback %s`.", name);
    } else if (member_is(lambda, "state", "disabled")) {
        findings_add(out, FINDING_NOTE, "lambdas", "%s is disabled", name);
        findings_advise(out, "`sluice lambda enable %s` resumes it.", name);
    } else if (member_is(lambda, "state", "failed")) {
        findings_add(out, FINDING_FAILURE, "lambdas", "%s cannot be loaded%s", name, cause_of(lambda, "error").text);
        findings_advise(out, "`sluice lambda get %s` shows the error. Correct it, or run `sluice lambda rollback %s`.",
                        name, name);
    } else if (member_is(lambda, "state", "waiting")) {
        findings_add(out, FINDING_FAILURE, "lambdas", "%s waits, because no running node matches its selector \"%s\"",
                     name, member_text(lambda, "selector"));
        findings_advise(out, "Start a node with those labels. `sluice cluster` lists the nodes' labels.");
    } else if (member_is(lambda, "state", "behind")) {
        findings_add(out, FINDING_FAILURE, "lambdas", "%s is so far behind that retention removes its events", name);
        findings_advise(
            out, "Make its runs shorter, raise --lambda-workers, or keep more history. See `sluice lambda get %s`.",
            name);
    }
}

static void check_events(struct findings *out, const json_t *lambda, const char *name)
{
    const long long parked = member_number(lambda, "parked"), stalled = member_number(lambda, "stalled");
    const long long lag_s = member_number(lambda, "lag_ns") / (long long)NS_PER_S;
    const long long failures = member_number(lambda, "failures"), runs = member_number(lambda, "runs");
    if (parked > 0) {
        findings_add(out, FINDING_WARNING, "lambdas", "%s has %s%lld parked event%s%s", name,
                     json_is_true(json_object_get(lambda, "parked_more")) ? "at least " : "", parked, plural(parked),
                     cause_of(lambda, "last_error").text);
        findings_advise(out,
                        "`sluice lambda parked %s` lists them. Correct the cause and run `sluice lambda replay %s`, or "
                        "discard them with `sluice lambda skip %s`.",
                        name, name, name);
    } else if (failures > 0 && 2 * failures > runs && member_number(lambda, "queued") > 0) {
        findings_add(out, FINDING_WARNING, "lambdas", "%lld of the %lld runs of %s have failed%s", failures, runs, name,
                     cause_of(lambda, "last_error").text);
        findings_advise(out, "Follow it with `sluice lambda log %s`.", name);
    }
    if (stalled > 0) {
        findings_add(out, FINDING_WARNING, "lambdas", "%s has %lld stalled event%s%s", name, stalled, plural(stalled),
                     cause_of(lambda, "last_error").text);
        findings_advise(out, "They continue once the cause is gone. See `sluice lambda get %s`.", name);
    } else if (lag_s > LAG_S_MAX && member_is(lambda, "state", "active") &&
               !json_is_false(json_object_get(json_object_get(lambda, "backfill"), "finished"))) {
        findings_add(out, FINDING_WARNING, "lambdas", "%s is %lld s behind", name, lag_s);
        findings_advise(out, "Make its runs shorter, or raise --lambda-workers. See `sluice lambda get %s`.", name);
    }
}

void doctor_check_lambdas(struct findings *out, const json_t *response)
{
    const json_t *lambdas = json_object_get(response, "lambdas"), *lambda;
    size_t i;
    json_array_foreach(lambdas, i, lambda)
    {
        check_state(out, lambda, member_text(lambda, "name"));
        check_events(out, lambda, member_text(lambda, "name"));
    }
    if (json_array_size(lambdas) == 0)
        findings_pass(out, "lambdas", "there are none");
    findings_pass(out, "lambdas", "%zu running, without parked or stalled events", json_array_size(lambdas));
}
