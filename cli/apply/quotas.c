/* The section "quotas". */
#include "cli/apply/site.h"
#include "protocol/map/quota.h"

static int read_quota(struct site *site, struct site_entry *entry)
{
    uint64_t limits[QUOTA_LIMITS];
    char error[160];
    struct bytes names = {0};
    for (size_t i = 0; i < QUOTA_LIMITS; i++)
        cli_must_status(bytes_printf(&names, "%s%s", i > 0 ? ", " : "", quota_limit_names[i]));
    const int code = site_allow(entry->fields, cli_text(&names));
    bytes_free(&names);
    if (code != CLI_OK)
        return code;
    const char *why = quota_prefix_error(entry->name, strlen(entry->name));
    if (why != NULL || !quota_limits_read(entry->fields, limits, error, sizeof(error))) {
        cli_complain(&site->common, "%s", why != NULL ? why : error);
        return CLI_ERROR;
    }
    entry->wanted = json_object();
    if (!quota_limits_write(limits, entry->wanted))
        cli_must(NULL);
    return CLI_OK;
}

static int inspect_quota(struct site *site, struct site_entry *entry)
{
    json_auto_t *limits = cli_must(json_object());
    const int code = site_request(site, "GET", "quotas", entry->name, NULL, &entry->current);
    for (size_t i = 0; i < QUOTA_LIMITS; i++) {
        json_object_set(limits, quota_limit_names[i], json_object_get(entry->current, quota_limit_names[i]));
        if (json_object_get(entry->fields, quota_limit_names[i]) == NULL) /* a put would keep it */
            json_object_set_new(entry->fields, quota_limit_names[i], json_null());
    }
    site_compare(entry, "", limits, entry->wanted);
    entry->preview = site_changes(entry) ? json_incref(entry->wanted) : NULL;
    return code;
}

const struct site_section site_quotas = {.name = "quotas",
                                         .kind = "quota",
                                         .is_path = true,
                                         .read = read_quota,
                                         .inspect = inspect_quota,
                                         .apply = site_put};
