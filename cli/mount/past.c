/* The folder .sluice: cuts by their time, and the versions of each key. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/fs.h"
#include "core/base/text.h"
#include "core/base/timestamp.h"

static int store_time(const char *key, uint64_t *now_ns)
{
    char *prefix = path_join(key, "");
    struct remote_listing listing = {.prefix = prefix, .limit = 1};
    int error = remote_list(&fs.remote, &listing, NULL, NULL);
    *now_ns = listing.at_ns;
    free(prefix);
    return error;
}

/* Retention is not checked here: one pool without that time must not hide the files of the others. */
static int resolve_time(const char *name, struct entry *out)
{
    char why[TIMESTAMP_ERROR_BYTES];
    uint64_t age = 0, now = 0, at = 0;
    const bool relative = strcmp(name, "now") == 0 || cli_age(name, &age);
    if (!relative && !timestamp_parse_commit(name, strlen(name), &at, why)) {
        if (name[0] >= '0' && name[0] <= '9') /* shells and file managers probe for other names */
            cli_complain(fs.remote.common, LAYOUT_PAST "/at/%s: %s", name, why);
        return 0;
    }
    int error = store_time(out->key, &now);
    if (error != 0 || age >= now)
        return error;
    if (at > now + PAST_AHEAD_NS_MAX) {
        cli_complain(fs.remote.common, LAYOUT_PAST "/at/%s: this time is in the future", name);
        return 0;
    }
    out->view = VIEW_CUT;
    out->at_ns = relative ? now - age : at != 0 ? at : 1;
    out->kind = relative ? S_IFLNK : S_IFDIR;
    return 0;
}

/* --- Versions --- */

static uint64_t version_of(const char *name)
{
    const size_t digits = strspn(name, "0123456789");
    return name[digits] == '\0' && name[0] != '0' && digits <= 18 ? strtoull(name, NULL, 10) : 0;
}

static int had_children(const char *key, bool *out)
{
    struct bytes path = {0};
    json_t *page = NULL;
    char *prefix = path_join(key, "");
    cli_must_status(bytes_printf(&path, "/v1/history?limit=1"));
    cli_query(&path, "prefix", prefix);
    int error = strlen(prefix) < KEY_BYTES_MAX ? remote_get_json(&fs.remote, cli_text(&path), &page) : 0;
    *out = json_array_size(json_object_get(page, "versions")) > 0;
    json_decref(page);
    free(prefix);
    bytes_free(&path);
    return error;
}

int past_has_children(const char *key, bool *out)
{
    const int error = lookup_has_children(key, 0, out);
    return error != 0 || *out ? error : had_children(key, out);
}

/* In order: a child that exists, a version of the folder's own key, a child that has been deleted. */
static int resolve_version(const struct entry *folder, const char *name, struct entry *out)
{
    const bool has_children = out->key != NULL && strcmp(folder->name, LAYOUT_OWN_OBJECT) != 0;
    const uint64_t version = strcmp(folder->key, fs.root->entry.key) != 0 ? version_of(name) : 0;
    struct remote_object child = {0};
    int error = has_children ? remote_stat(&fs.remote, out->key, 0, 0, &child) : ENOENT;
    bool found = error == 0;
    const bool deleted = child.version != 0;
    remote_object_free(&child);
    if (error == ENOENT)
        error = has_children ? lookup_has_children(out->key, 0, &found) : 0;
    if (error == 0 && !found && version != 0) {
        error = remote_stat(&fs.remote, folder->key, 0, version, &out->object);
        if (error == 0 && layout_kind(&out->object) != S_IFDIR) {
            free(out->key);
            out->key = cli_must(strdup(folder->key));
            out->kind = S_IFREG;
            return 0;
        }
        remote_object_free(&out->object);
        error = error == ENOENT || deleted ? 0 : error;
    }
    if (error == 0 && !found && !deleted && has_children)
        error = had_children(out->key, &found);
    out->kind = found || deleted ? S_IFDIR : 0;
    return error;
}

int past_resolve(const struct entry *folder, const char *name, struct entry *out)
{
    if (folder->view == VIEW_VERSIONS)
        return resolve_version(folder, name, out);
    out->key = cli_must(strdup(folder->key));
    if (folder->view == VIEW_CUTS)
        return resolve_time(name, out);
    out->view = strcmp(name, "at") == 0 ? VIEW_CUTS : VIEW_VERSIONS;
    out->kind = out->view == VIEW_CUTS || strcmp(name, "versions") == 0 ? S_IFDIR : 0;
    return 0;
}

static int on_version(void *arg, const char *key, struct remote_object *object)
{
    char name[CLI_NUMBER_BYTES];
    (void)key;
    (void)snprintf(name, sizeof(name), "%llu", (unsigned long long)object->version);
    if (layout_kind(object) != S_IFDIR)
        entries_add_name(arg, name, S_IFREG);
    return 0;
}

int past_list(const struct entry *folder, struct entries *out)
{
    if (folder->view == VIEW_PAST) {
        entries_add_name(out, "at", S_IFDIR);
        entries_add_name(out, "versions", S_IFDIR);
    }
    if (folder->view != VIEW_VERSIONS)
        return 0;
    const bool top = strcmp(folder->key, fs.root->entry.key) == 0;
    struct entries children = {0}, versions = {0};
    int error = strcmp(folder->name, LAYOUT_OWN_OBJECT) != 0 ? entries_list(&children, folder, top) : 0;
    if (error == 0 && !top)
        error = remote_history(&fs.remote, folder->key, on_version, &versions);
    for (size_t i = 0; i < children.count; i++)
        entries_add_name(out, children.items[i].name, S_IFDIR);
    if (children.count > 0 && versions.count > 0) /* their numbers could be the names of children */
        entries_add_name(out, LAYOUT_OWN_OBJECT, S_IFDIR);
    for (size_t i = 0; children.count == 0 && i < versions.count; i++)
        entries_add_name(out, versions.items[i].name, S_IFREG);
    entries_free(&children);
    entries_free(&versions);
    return error == ENOENT ? 0 : error;
}
