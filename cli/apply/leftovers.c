#include "cli/apply/leftovers.h"

#include "cli/apply/record.h"
#include "cli/lambda/state_loss.h"

static bool is_wanted(const struct site *site, const struct site_section *section, const char *name)
{
    for (size_t i = 0; section == &site_lambdas && i < site->count; i++)
        if (site->entries[i].renamed_from != NULL && strcmp(site->entries[i].renamed_from, name) == 0)
            return true;
    return site_find(site, section, name) != NULL || (section == &site_lambdas && site_runs_in_graph(site, name));
}

static int add_leftover(struct site *site, const struct site_section *section, const char *name)
{
    struct site_entry *entry = &site->leftovers[site->leftover_count++];
    *entry = (struct site_entry){.section = section,
                                 .name = cli_must(strdup(name)),
                                 .changes = cli_must(json_array()),
                                 .stays = section == &site_pools ? "it stays with its data and its policy" : NULL};
    site_focus(site, entry, "");
    const int code = section == &site_objects ? site_inspect_leftover_object(site, entry)
                                              : site_request(site, "GET", section->name, name, NULL, &entry->current);
    /* Only once: an operator may enable it again. */
    const bool runs = section == &site_graphs
                          ? entry->current != NULL
                          : section == &site_lambdas && json_is_true(json_object_get(entry->current, "enabled"));
    entry->disables = runs && !site->prune && !record_disabled(site, entry);
    return code;
}

int leftovers_find(struct site *site)
{
    if (site->prune && site->record == NULL)
        return site_error(NULL, NULL,
                          "--prune must read the object _sluice/applied, which needs the role admin for all keys");
    if (site->prune && !json_is_object(site->identity))
        return site_error(NULL, NULL,
                          "--prune cannot tell which site this is; give the file a line such as name: north");
    json_auto_t *keys = record_own_entries(site);
    int code = CLI_OK;
    site->leftovers = cli_must(calloc(json_array_size(keys) + 1, sizeof(*site->leftovers)));
    for (size_t rank = SITE_SECTION_COUNT; rank-- > 0;) {
        const struct site_section *section = site_sections[rank];
        const size_t size = strlen(section->kind);
        for (size_t i = 0; code == CLI_OK && i < json_array_size(keys); i++) {
            const char *key = json_string_value(json_array_get(keys, i));
            if (strncmp(key, section->kind, size) == 0 && key[size] == ' ' && !is_wanted(site, section, key + size + 1))
                code = add_leftover(site, section, key + size + 1);
        }
    }
    return code;
}

static bool creates_lambda(const struct site *site)
{
    for (size_t i = 0; i < site->count; i++)
        if (site->entries[i].section == &site_lambdas && site->entries[i].current == NULL)
            return true;
    return false;
}

/* --prune is the confirmation. */
static void warn_of_state(const struct site *site, const struct site_entry *entry)
{
    json_auto_t *loss = entry->section == &site_lambdas  ? state_loss_of_lambda(&site->common, entry->name)
                        : entry->section == &site_graphs ? state_loss_of_graph(&site->common, entry->name, NULL)
                                                         : NULL;
    if (loss != NULL)
        (void)site_error(NULL, NULL, "warning: %s", json_string_value(loss));
}

size_t leftovers_show(struct site *site)
{
    size_t changes = 0;
    for (struct site_entry *entry = site->leftovers; entry < site->leftovers + site->leftover_count; entry++) {
        if (entry->current == NULL)
            continue;
        site_focus(site, entry, "");
        if (entry->stays != NULL) {
            (void)site_error(NULL, NULL, "warning: it is no longer in the file; %s%s", entry->stays,
                             site->prune ? "" : ", and --prune only ends this warning");
        } else if (site->prune) {
            site_show(site, entry, "remove");
            warn_of_state(site, entry);
            changes++;
        } else if (entry->disables) {
            site_show(site, entry, "disable");
            (void)site_error(NULL, NULL,
                             "warning: it is no longer in the file; it keeps its state until --prune removes it");
            changes++;
        } else {
            (void)site_error(NULL, NULL, "warning: it is no longer in the file, but still %s; --prune removes it",
                             json_is_true(json_object_get(entry->current, "enabled")) ? "runs" : "exists");
        }
        if (entry->section == &site_lambdas && creates_lambda(site))
            (void)site_error(NULL, NULL, "warning: a new lambda gets its cursor and state only with renamed_from: %s",
                             entry->name);
    }
    return changes;
}

int leftovers_remove(struct site *site, size_t *count)
{
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < site->leftover_count; i++) {
        struct site_entry *entry = &site->leftovers[i];
        site_focus(site, entry, "");
        if (entry->disables) {
            code = site_switch(site, entry, entry->current, "disable");
            entry->disabled = code == CLI_OK;
            *count += code == CLI_OK;
        } else if (site->prune && entry->current != NULL && entry->stays == NULL) {
            code = site_delete(site, entry);
            *count += code == CLI_OK;
        }
        entry->done = site->prune && code == CLI_OK;
    }
    return code;
}
