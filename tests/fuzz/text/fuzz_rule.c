/* An input is a rule as JSON, and then a line with a key and one with a reading. */
#include <string.h>

#include "core/base/panic.h"
#include "protocol/alerts/rule.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct json_text take_line(struct json_text *rest)
{
    const char *end = memchr(rest->data, '\n', rest->size);
    const struct json_text line = {rest->data, end == nullptr ? rest->size : (size_t)(end - rest->data)};
    const size_t taken = line.size + (end != nullptr);
    *rest = (struct json_text){rest->data + taken, rest->size - taken};
    return line;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_text rest = {size > 0 ? (const char *)data : "", size};
    const struct json_text text = take_line(&rest), key = take_line(&rest);
    json_auto_t *document = json_loadb(text.data, text.size, JSON_DECODE_ANY, nullptr);
    struct alert_rule rule;
    struct alert_match match;
    char error[ALERT_ERROR_BYTES] = "";
    double number;
    if (!alert_rule_read(&rule, "fuzzed", document, error)) {
        ASSERT(error[0] != '\0');
        return 0;
    }
    ASSERT(alert_rule_same_condition(document, document));
    if (alert_rule_matches(&rule, key, &match))
        ASSERT(match.name.size <= key.size && match.machine.size <= key.size);
    (void)alert_rule_test(&rule, rest, &number);
    return 0;
}
