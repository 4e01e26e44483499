/* The section "alerts". */
#include <string.h>

#include "cli/apply/site.h"
#include "protocol/alerts/rule.h"

static int read_alert(struct site *site, struct site_entry *entry)
{
    struct alert_rule rule;
    char error[ALERT_ERROR_BYTES], field[16] = "";
    (void)site;
    if (site_allow(entry->fields, ALERT_RULE_FIELDS) != CLI_OK)
        return CLI_ERROR;
    if (alert_rule_read(&rule, entry->name, entry->fields, error))
        return CLI_OK;
    (void)snprintf(field, sizeof(field), "%.*s", (int)strcspn(error, ": "), error);
    return site_error(json_object_get(entry->fields, field) != nullptr ? entry->fields : nullptr, field, "%s", error);
}

static void warn_of_triggers(const struct site *site, const struct site_entry *entry)
{
    const char *watch = site_text(entry->fields, "watch");
    for (const struct site_entry *pool = site->entries; pool < entry; pool++) {
        const size_t size = strlen(pool->name);
        if (pool->section == &site_pools && strcmp(site_text(pool->fields, "kind") ?: "", "trigger") == 0 &&
            strncmp(watch, pool->name, size) == 0 && (watch[size] == '/' || watch[size] == '\0'))
            (void)site_error(entry->fields, "watch",
                             "warning: the trigger pool %s stores nothing, so it raises no alert", pool->name);
    }
}

static int inspect_alert(struct site *site, struct site_entry *entry)
{
    if (json_object_get(entry->fields, "webhook") != nullptr && json_object_get(entry->fields, "console") == nullptr)
        json_object_set_new(entry->fields, "console", json_string(site->common.url));
    warn_of_triggers(site, entry);
    const int code = site_request(site, "GET", entry->section->name, entry->name, nullptr, &entry->current);
    site_compare(entry, "", json_object_get(entry->current, "rule"), entry->fields);
    return code;
}

const struct site_section site_alerts = {
    .name = "alerts", .kind = "alert", .read = read_alert, .inspect = inspect_alert, .apply = site_put};
