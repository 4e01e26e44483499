/* Which versions of a watched key are events of a lambda. Delivery, skipping and the count of missed events all ask
 * here. */
#ifndef VERSIONS_RULES_EVENTS_H
#define VERSIONS_RULES_EVENTS_H

#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "protocol/lambda/options/lambda_options.h"

struct event_rule {
    const struct lambda_options *options;
    bool latest;          /* the order is "latest" */
    uint64_t backfill_to; /* the commit timestamp up to which events belong to a backfill; 0: none does */
};

/* Does only a key's newest value count, for an event of this time? */
static inline bool event_rule_skips(struct event_rule self, uint64_t time)
{
    return self.latest && (time > self.backfill_to || self.options->sample != 0);
}

static inline bool version_is_event(const struct version *version, struct event_rule rule)
{
    const bool deletes = (version->flags & VERSION_TOMBSTONE) != 0 || version_is_late_delete(version);
    if (deletes && rule.options->deletes == 0)
        return false;
    if (version_is_restated(version) || (version_may_be_marked(version) && version_is_spare(version)) ||
        version_is_withdrawal(version) || version_is_relabel(version) ||
        (event_rule_skips(rule, version->time) && version_is_backdated(version)))
        return false;
    if (rule.options->label[0] == '\0' || version_is_retraction(version))
        return true;
    struct labeled_version scratch;
    const struct version *shown = version_labeled(version, &scratch);
    return lambda_options_accept(rule.options, deletes, shown->content_type, shown->content_type_size);
}

#endif
