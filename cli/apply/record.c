#include "cli/apply/record.h"

#include <libgen.h>
#include <sys/stat.h>

#define RECORD_PATH   "/v1/objects/_sluice/applied"
#define RECORD_FORMAT 1
#define SAVE_ATTEMPTS 8

static json_t *key_of(const struct site_section *section, const char *name)
{
    return cli_must(json_sprintf("%s %s", section->kind, name));
}

static json_t *entries_of(const struct site *site)
{
    return json_object_get(site->record, "entries");
}

json_t *record_find(const struct site *site, const struct site_section *section, const char *name)
{
    json_auto_t *key = key_of(section, name);
    return json_object_get(entries_of(site), json_string_value(key));
}

bool record_disabled(const struct site *site, const struct site_entry *entry)
{
    return json_is_true(json_object_get(record_find(site, entry->section, entry->name), "disabled"));
}

/* --- Which file --- */

/* A link to the file is not followed, because Kubernetes points it to a new folder at each change. */
static json_t *identify(const struct site *site)
{
    struct stat about;
    if (site_text(site->document.sections, "name") != NULL)
        return cli_must(json_pack("{s:s}", "name", site_text(site->document.sections, "name")));
    if (strcmp(site->path, "-") == 0 || strncmp(site->path, "/dev/", strlen("/dev/")) == 0 ||
        stat(site->path, &about) != 0 || !S_ISREG(about.st_mode))
        return json_null();
    char *path = cli_must(strdup(site->path)), *given = site_path(site, "."), *folder = realpath(given, NULL);
    json_t *identity =
        json_pack("{s:s, s:s, s:O}", "folder", folder, "file", basename(path), "variables", site->document.naming);
    free(folder);
    free(given);
    free(path);
    return identity != NULL ? identity : json_null();
}

static bool same_member(const json_t *left, const json_t *right, const char *name)
{
    return json_equal(json_object_get(left, name), json_object_get(right, name));
}

static bool contains(const json_t *list, const json_t *value)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_equal(json_array_get(list, i), value))
            return true;
    return false;
}

/* This file, and its copies in other folders: those of the same name that applied one of its lambdas, graphs or
 * mirrors. Different sites may well declare the same pool or object. */
static json_t *find_copies(const struct site *site)
{
    json_t *copies = cli_must(json_pack("[O]", site->identity));
    for (const struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++) {
        const char *name = entry->renamed_from != NULL ? entry->renamed_from : entry->name;
        json_t *other = json_object_get(record_find(site, entry->section, name), "site");
        if (!entry->section->is_path && same_member(other, site->identity, "file") &&
            same_member(other, site->identity, "variables") && !contains(copies, other))
            json_array_append(copies, other);
    }
    return copies;
}

json_t *record_own_entries(const struct site *site)
{
    json_auto_t *copies = find_copies(site);
    json_t *keys = cli_must(json_array()), *value;
    const char *key;
    json_object_foreach(entries_of(site), key, value)
    {
        if (json_is_object(site->identity) && contains(copies, json_object_get(value, "site")))
            json_array_append_new(keys, cli_must(json_string(key)));
    }
    return keys;
}

/* --- Reading and writing --- */

/* `tag` gets the version, or stays NULL if there is none. `out` stays NULL if the record cannot be used. */
static int fetch(const struct site *site, json_t **out, json_t **tag)
{
    struct http_request request = {.method = "GET", .path = RECORD_PATH, .quiet = {403, 404}};
    struct http_answer answer = {0};
    const int code = http_call(&site->common, &request, &answer);
    const long status = answer.status;
    if (status == 404)
        *out = cli_must(json_pack("{s:i, s:{}}", "format", RECORD_FORMAT, "entries"));
    if (code == CLI_OK) {
        json_auto_t *record = json_loadb(cli_text(&answer.body), answer.body.size, 0, NULL);
        *tag = json_string(http_header(&answer, "ETag"));
        if (json_integer_value(json_object_get(record, "format")) == RECORD_FORMAT &&
            json_is_object(json_object_get(record, "entries")))
            *out = json_incref(record);
        else
            (void)site_error(NULL, NULL, "warning: the object _sluice/applied has an unknown format, and is ignored");
    }
    http_answer_free(&answer);
    return status == 403 || status == 404 ? CLI_OK : code;
}

int record_load(struct site *site)
{
    json_auto_t *tag = NULL;
    site->identity = identify(site);
    return fetch(site, &site->record, &tag);
}

static void note(const struct site *site, const struct site_entry *entry, json_t *entries)
{
    json_auto_t *key = key_of(entry->section, entry->name);
    const json_t *before = json_object_get(entries, json_string_value(key));
    /* An entry of the file stays marked until a run has enabled it again. */
    const bool stays_disabled = json_is_true(json_object_get(before, "disabled")) &&
                                (entry->line == 0 || (site_changes(entry) && !entry->done));
    json_t *digest = entry->done || !site_changes(entry) ? entry->digest : NULL;
    json_object_set_new(entries, json_string_value(key),
                        cli_must(json_pack("{s:O, s:O*, s:O*, s:O*}", "site", site->identity, "written",
                                           entry->written ?: json_object_get(before, "written"), "digest",
                                           digest ?: json_object_get(before, "digest"), "disabled",
                                           entry->disabled || stays_disabled ? json_true() : NULL)));
}

static void update(const struct site *site, json_t *entries)
{
    for (const struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++) {
        if (entry->done && entry->renamed_from != NULL) {
            json_auto_t *former = key_of(entry->section, entry->renamed_from);
            json_object_del(entries, json_string_value(former));
        }
        if (entry->done || (entry->current != NULL && entry->renamed_from == NULL))
            note(site, entry, entries);
    }
    for (const struct site_entry *entry = site->leftovers; entry < site->leftovers + site->leftover_count; entry++) {
        json_auto_t *key = key_of(entry->section, entry->name);
        if (!json_equal(json_object_get(entries, json_string_value(key)),
                        record_find(site, entry->section, entry->name)))
            continue; /* another run has applied it meanwhile */
        if (entry->done || entry->current == NULL)
            json_object_del(entries, json_string_value(key));
        else
            note(site, entry, entries);
    }
}

/* CLI_CONDITION: another run has written the record meanwhile. */
static int try_to_save(const struct site *site)
{
    json_auto_t *record = NULL, *tag = NULL;
    int code = fetch(site, &record, &tag);
    json_auto_t *before = json_deep_copy(record);
    if (record == NULL)
        return code;
    update(site, json_object_get(record, "entries"));
    if (json_equal(record, before))
        return CLI_OK;
    char *text = cli_must(json_dumps(record, JSON_COMPACT));
    struct http_request request = {.method = "PUT", .path = RECORD_PATH, .repeatable = true, .quiet = {412}};
    struct http_answer answer = {0};
    http_add_json(&site->common, &request, text);
    http_add(&site->common, &request, tag != NULL ? "If-Match" : "If-None-Match",
             tag != NULL ? json_string_value(tag) : "*");
    code = http_call(&site->common, &request, &answer);
    code = answer.status == 412 ? CLI_CONDITION : code;
    http_answer_free(&answer);
    free(text);
    return code;
}

void record_save(struct site *site)
{
    int code = site->record != NULL ? CLI_CONDITION : CLI_OK;
    site_focus(site, NULL, "");
    for (int attempt = 0; code == CLI_CONDITION && attempt < SAVE_ATTEMPTS; attempt++)
        code = try_to_save(site);
    if (code != CLI_OK)
        (void)site_error(NULL, NULL,
                         "warning: the store has not recorded this run; run it again, so that a later "
                         "--prune knows its entries");
}
