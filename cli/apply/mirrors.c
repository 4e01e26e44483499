/* The section "mirrors". */
#include "cli/apply/site.h"

/* The target of a mirror must be empty, and only the mirror writes there. */
static int check_target(const struct site *site, const struct site_entry *entry)
{
    const char *field = site_text(entry->fields, "into") != NULL ? "into" : "prefix";
    const char *target = site_text(entry->fields, field);
    target += target[0] == '/';
    size_t size = strlen(target);
    size -= size > 0 && target[size - 1] == '/';
    for (const struct site_entry *other = site->entries; other < entry; other++)
        if (other->section == &site_objects && strncmp(other->name, target, size) == 0 && other->name[size] == '/')
            return site_error(entry->fields, field, "the object %s is in its target, where only the mirror can write",
                              other->name);
    return CLI_OK;
}

static int read_mirror(struct site *site, struct site_entry *entry)
{
    int code = site_forbid(entry->fields, "paused, replaces, dry_run");
    code |= site_convert_units(entry->fields);
    code |= site_expect_texts(entry->fields, "prefix, into, to, from, token, ca");
    site_warn_of_pattern(entry->fields, "prefix", site_text(entry->fields, "prefix"));
    if (json_object_get(entry->fields, "prefix") == NULL)
        return site_error(NULL, NULL, "expected \"prefix\", the folder at the source");
    return code == CLI_OK && site_text(entry->fields, "from") != NULL ? check_target(site, entry) : code;
}

/* A put keeps what it omits, but the file is a complete description. */
static void reset_omitted(const struct site_entry *entry)
{
    json_auto_t *nulls = cli_must(json_pack("{s:n, s:n, s:n}", "into", "token", "ca"));
    json_t *options = json_object_get(entry->current, "options");
    for (void *at = json_object_iter(options); at != NULL; at = json_object_iter_next(options, at))
        json_object_set_new(nulls, json_object_iter_key(at), json_null());
    json_object_update_missing(entry->fields, nulls);
}

static int inspect_mirror(struct site *site, struct site_entry *entry)
{
    json_auto_t *definition = cli_must(json_pack("{s:b}", "dry_run", true)), *response = NULL;
    int code = site_request(site, "GET", "mirrors", entry->name, NULL, &entry->current);
    if (entry->current != NULL)
        reset_omitted(entry);
    json_object_update(definition, entry->fields);
    if (code == CLI_OK)
        code = site_request(site, "PUT", "mirrors", entry->name, definition, &response);
    if (entry->current == NULL) {
        site_compare(entry, "", NULL, entry->fields);
        return code;
    }
    const json_t *changes = json_object_get(response, "changes");
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const char *name = json_string_value(json_array_get(changes, i));
        if (name != NULL && strcmp(name, "options") != 0)
            site_change(entry, "%s: changed", name);
    }
    site_compare(entry, "", json_object_get(entry->current, "options"), json_object_get(response, "options"));
    const char *state = site_text(entry->current, "state");
    if (!site_changes(entry) && state != NULL && strcmp(state, "paused") == 0)
        (void)site_error(NULL, NULL, "warning: it is paused; `sluice mirror resume %s` starts it", entry->name);
    return code;
}

const struct site_section site_mirrors = {
    .name = "mirrors", .kind = "mirror", .read = read_mirror, .inspect = inspect_mirror, .apply = site_put};
