/* The rule of an alert, as docs/guides/alerts.md describes it. Pure functions. */
#ifndef PROTOCOL_ALERTS_RULE_H
#define PROTOCOL_ALERTS_RULE_H

#include <jansson.h>

#include "protocol/series/reading.h"

#define ALERT_RULE_FIELDS "watch, member, above, below, equals, for, cooldown, keep, webhook, console"
constexpr size_t ALERT_RULES_MAX = 256;
constexpr size_t ALERT_ERROR_BYTES = 256;

/* It borrows from its document, and must not be copied. */
struct alert_rule {
    const char *watch;
    size_t prefix_size; /* of `watch`, up to its asterisk */
    const char *member;
    struct reading_path path;
    const json_t *above, *below, *equals; /* each may be NULL */
    uint64_t for_ns, cooldown_ns;
    json_t *keep;                  /* durations by prefix, or NULL */
    const char *webhook, *console; /* each may be NULL */
};

/* False: `error` says what is wrong, and begins with the field's name if it has one. */
[[nodiscard]] bool alert_rule_read(struct alert_rule *self, const char *name, const json_t *document,
                                   char error[ALERT_ERROR_BYTES]);
/* Do the two documents find the same episodes? */
bool alert_rule_same_condition(const json_t *one, const json_t *other);

/* The parts of a watched key, from which they borrow. */
struct alert_match {
    struct json_text name;    /* tells it from the rule's other keys; empty if it is `watch` itself */
    struct json_text machine; /* what an asterisk in `keep` stands for */
};
bool alert_rule_matches(const struct alert_rule *self, struct json_text key, struct alert_match *out);

enum alert_finding { ALERT_UNUSABLE, ALERT_NORMAL, ALERT_HOLDS };
/* `number` gets what a limit was compared with, or NaN. */
enum alert_finding alert_rule_test(const struct alert_rule *self, struct json_text value, double *number);

#endif
