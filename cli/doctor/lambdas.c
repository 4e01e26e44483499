/* Lambdas that do not run, fail or fall behind. */
#include <string.h>

#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"
#include "cli/lambda/health.h"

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

static void check_parked(struct findings *out, const json_t *lambda, const char *name)
{
    const long long parked = member_number(lambda, "parked");
    if (parked > 0) {
        findings_add(out, FINDING_WARNING, "lambdas", "%s has %s%lld parked event%s%s", name,
                     json_is_true(json_object_get(lambda, "parked_more")) ? "at least " : "", parked, plural(parked),
                     cause_of(lambda, "last_error").text);
        findings_advise(out,
                        "`sluice lambda parked %s` lists them, and when Sluice retries each. Correct the cause. "
                        "`sluice lambda replay %s` retries them now, and `sluice lambda skip %s` discards them.",
                        name, name, name);
    }
}

/* Idle nodes beside a backlog are a mistake. Other limits are normal, for example with the order "latest". */
static void check_health(struct findings *out, const json_t *lambda, const char *name)
{
    const struct cli_health health = cli_health_of(lambda);
    if (health.summary[0] == '\0')
        return;
    const bool has_error = strcmp(health.status, "failing") == 0 || strcmp(health.status, "stalled") == 0;
    findings_add(out, health.unhealthy || strcmp(health.limit, "placement") == 0 ? FINDING_WARNING : FINDING_NOTE,
                 "lambdas", "%s %s%s", name, health.summary, has_error ? cause_of(lambda, "last_error").text : "");
    findings_advise(out, "%s See `sluice lambda %s %s`.", health.advice,
                    strcmp(health.status, "failing") == 0 ? "log" : "get", name);
}

static void check_batches(struct findings *out, const json_t *lambda, const char *name)
{
    if (*member_text(lambda, "batch_warning") == '\0')
        return;
    findings_add(out, FINDING_WARNING, "lambdas", "%s: %s", name, member_text(lambda, "batch_warning"));
    findings_advise(out, "Make each write within `context.for_event(event)`, or give it a batch of 1.");
}

static void check_repeats(struct findings *out, const json_t *lambda, const char *name)
{
    if (!json_is_true(json_object_get(lambda, "results_outdated")))
        return;
    findings_add(out, FINDING_NOTE, "lambdas", "%s has outdated results, because it cannot follow changed inputs",
                 name);
    findings_advise(out,
                    "`sluice lambda set %s --from TIME --replace` runs it again, with any calls over the network. A "
                    "lateness and `--wait-for` make its first runs wait for delayed readings.",
                    name);
}

static void show_load(struct findings *out, const json_t *lambda)
{
    const struct cli_health health = cli_health_of(lambda);
    if (strcmp(health.age, "-") != 0 && strcmp(health.busy, "-") != 0)
        findings_add(out, FINDING_OK, "load", "%s: %s workers busy, results after %s, %s of events skipped",
                     member_text(lambda, "name"), health.busy, health.age, health.skipped);
}

void doctor_check_lambdas(struct findings *out, const json_t *response)
{
    const json_t *lambdas = json_object_get(response, "lambdas"), *lambda;
    size_t i;
    json_array_foreach(lambdas, i, lambda)
    {
        check_state(out, lambda, member_text(lambda, "name"));
        check_parked(out, lambda, member_text(lambda, "name"));
        check_health(out, lambda, member_text(lambda, "name"));
        check_batches(out, lambda, member_text(lambda, "name"));
        check_repeats(out, lambda, member_text(lambda, "name"));
    }
    if (json_array_size(lambdas) == 0)
        findings_pass(out, "lambdas", "there are none");
    findings_pass(out, "lambdas", "%zu running, without parked or stalled events", json_array_size(lambdas));
    json_array_foreach(lambdas, i, lambda) show_load(out, lambda);
}
