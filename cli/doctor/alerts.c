/* Rules of alerts whose pages wait, or that cannot do their work. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

void doctor_check_alerts(struct findings *out, const json_t *response)
{
    const json_t *rules = json_object_get(response, "rules");
    for (size_t i = 0; i < json_array_size(rules); i++) {
        const json_t *rule = json_array_get(rules, i);
        const char *name = member_text(rule, "name");
        const long long waiting = member_number(rule, "waiting_pages");
        if (waiting > 0) {
            findings_add(out, FINDING_FAILURE, "alerts", "the webhook of the rule %s has not taken %lld page%s: %s",
                         name, waiting, plural(waiting), member_text(rule, "webhook_error"));
            findings_advise(out, "Repair the receiver, or correct the rule's webhook. Sluice keeps trying.");
        }
        if (member_text(rule, "error")[0] != '\0') {
            findings_add(out, FINDING_WARNING, "alerts", "the rule %s: %s", name, member_text(rule, "error"));
            findings_advise(out, "Remove the cause, and the rule catches up by itself.");
        } else if (member_is(rule, "state", "live") && member_number(rule, "keys") == 0) {
            findings_add(out, FINDING_NOTE, "alerts", "the rule %s watches %s, which has no keys", name,
                         member_text(json_object_get(rule, "rule"), "watch"));
            findings_advise(out, "If readings have arrived, correct its watch.");
        }
    }
    if (json_array_size(rules) > 0)
        findings_pass(out, "alerts", "no page waits; %zu rule%s", json_array_size(rules),
                      plural((long long)json_array_size(rules)));
}
