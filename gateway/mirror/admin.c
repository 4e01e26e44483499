/* Adds and removes a mirror, which takes both clusters. */
#include "core/base/crc.h"
#include "core/base/pattern.h"
#include "gateway/mirror/remote__.h"
#include "gateway/mirror/sender__.h"
#include "protocol/text/duration.h"

#define UNDO_NS  (3 * NS_PER_S)
#define CLOSE_NS (15 * NS_PER_S) /* closing an end takes several commits */

/* The same for each attempt, so that a retry finds what an interrupted one has left in the other cluster. */
static json_t *foreign_name(const struct map *map, const char *name)
{
    const struct map_mirror *end = mirror_find(map, name);
    json_t *known = end != NULL ? json_object_get(json_object_get(end->document, "remote"), "name") : NULL;
    uint64_t site = map->history.id ^ (uint64_t)crc32c(map->cluster, sizeof(map->cluster)) << 16;
    return known != NULL ? json_incref(known) : json_sprintf("%s@%012llx", name, site & 0xffffffffffffULL);
}

static bool check_options(struct local_store *store, json_t *options, const char *prefix)
{
    struct settings settings;
    size_t size = 0;
    if (!settings__read(store, options, &settings))
        return false;
    const char *start = settings.glob != NULL ? pattern_prefix(settings.glob, &size) : "";
    const char *glob = member_text(options, "glob");
    bool reaches = strncmp(start, prefix, size < strlen(prefix) ? size : strlen(prefix)) == 0 &&
                   (glob[0] == '\0' || strchr(glob, '/') != NULL || strstr(glob, "**") != NULL);
    settings__free(&settings);
    return reaches ||
           local__fail(store, SLUICE_INVALID,
                       "glob must match whole source keys, as in %.100s**.jpg; this one matches none", prefix);
}

/* out->document becomes the request that opens the local end. `definition` is left with the options. */
static bool read_definition(struct local_store *store, const char *name, json_t *definition, struct map_mirror *out)
{
    static const char *const others[] = {"prefix", "into", "to", "from", "token", "ca", "resume", "paused", "replaces"};
    char prefix[PREFIX_BYTES], into[PREFIX_BYTES];
    json_t *to = json_object_get(definition, "to"), *from = json_object_get(definition, "from");
    const json_t *resume = json_object_get(definition, "resume");
    if (map_lambda_name_error(name) != NULL)
        return local__fail(
            store, SLUICE_INVALID,
            "a mirror's name must have 1 to 48 of the characters a-z A-Z 0-9 _ - . and must not begin with a dot");
    if ((to == NULL) == (from == NULL))
        return local__fail(store, SLUICE_INVALID, "a mirror has either \"to\" or \"from\": the other gateway's URL");
    if (resume != NULL && !json_is_boolean(resume))
        return local__fail(store, SLUICE_INVALID, "resume must be true or false");
    if (!settings__prefix(store, definition, "prefix", prefix) ||
        !settings__prefix(store, definition, json_object_get(definition, "into") != NULL ? "into" : "prefix", into))
        return false;
    out->target = from != NULL;
    memcpy(out->name, name, strlen(name) + 1);
    memcpy(out->prefix, out->target ? into : prefix, PREFIX_BYTES);
    out->document = json_pack("{s:s, s:b, s:O, s:{s:O, s:o, s:O*, s:O*}}", "peer_prefix", out->target ? prefix : into,
                              "resume", json_is_true(resume), "options", definition, "remote", "url",
                              out->target ? from : to, "name", foreign_name(sluice__map(store->client), name), "token",
                              json_object_get(definition, "token"), "ca", json_object_get(definition, "ca"));
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        json_object_del(definition, others[i]);
    duration_member_to_stored(definition, "hold_age"); /* the form that 0.7.0 reads at the other site */
    return (out->document != NULL || local__no_memory(store)) && check_options(store, definition, prefix) &&
           remote__check(store, json_object_get(out->document, "remote"));
}

/* `*linked` is what ends__linked says there. If the end has "keep", the target of a restored source keeps its keys. */
static bool open_remote(struct local_store *store, const struct map_mirror *end, bool exists, bool *linked)
{
    const bool keep = member_flag(end->document, "keep"), keep_there = keep && !end->target && ends__restored(store);
    json_auto_t *request =
        json_pack("{s:s, s:O, s:b, s:b, s:b, s:b}", "peer_prefix", end->prefix, "options",
                  json_object_get(end->document, "options"), "resume", member_flag(end->document, "resume"), "exists",
                  exists, "linked", ends__linked(store, end->prefix, end->target), "keep", keep_there);
    json_auto_t *response = remote__call(store, end, "open", request);
    *linked = member_flag(response, "linked");
    if (response == NULL)
        return false;
    if (keep_there && !member_flag(response, "keeps"))
        return local__fail(store, SLUICE_INVALID, MIRROR_TOO_OLD);
    return !keep || !end->target || json_is_false(json_object_get(response, "restored")) ||
           target__keep(store, end->name);
}

static bool close_remote(struct local_store *store, const struct map_mirror *end)
{
    json_auto_t *response = remote__call(store, end, "close", NULL);
    if (response != NULL && !end->target)
        sender__forget(store, end);
    return response != NULL;
}

/* Does a copy of this cluster push to the remote end? CONFLICT means that there is no such end. */
static bool is_displaced(struct local_store *store, const struct map_mirror *end, bool *out)
{
    *out = false;
    if (end->target)
        return true;
    json_auto_t *state = remote__call(store, end, "page", NULL);
    return state != NULL ? sender__is_displaced(store, end, state, out) : store->status == SLUICE_CONFLICT;
}

/* With "resume", this cluster takes the prefix from its copy, and sends its history from the start. */
static bool claim_remote(struct local_store *store, const struct map_mirror *end, bool exists, bool *linked,
                         bool *displaced)
{
    if (!is_displaced(store, end, displaced))
        return false;
    if (*displaced && !(member_flag(end->document, "resume") ? close_remote(store, end) : sender__refuse(store)))
        return false;
    return open_remote(store, end, exists && !*displaced, linked);
}

/* Copies of a cluster derive the same name. The second choice also depends on the prefixes and the token. */
static bool rename_remote(struct local_store *store, const struct map_mirror *end)
{
    json_t *remote = json_object_get(end->document, "remote");
    const char *const parts[] = {member_text(remote, "name"), end->prefix, member_text(end->document, "peer_prefix"),
                                 member_text(remote, "token")};
    uint32_t hash = 0;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        hash = crc32c_extend(hash, parts[i], strlen(parts[i]) + 1);
    return json_object_set_new(remote, "name", json_sprintf("%s@%012x", end->name, hash)) == 0 ||
           local__no_memory(store);
}

static bool open_local(struct local_store *store, const struct map_mirror *end, const json_t *request)
{
    return ends__open(store, end->name, end->prefix, end->target, request, NULL);
}

/* Both ends are registered before either is checked for the last time. So of the mirrors of a cycle, the one that is
 * registered last sees its neighbours, even if they are added at the same time. An end without "remote" does not run.
 */
static bool link_ends(struct local_store *store, const struct map_mirror *end, bool linked)
{
    json_auto_t *pending = json_copy(end->document);
    json_object_del(pending, "remote");
    if (json_object_set_new(pending, "linked", json_boolean(linked)) != 0)
        return local__no_memory(store);
    if (!open_local(store, end, pending))
        return false;
    if (!ends__linked(store, end->prefix, end->target))
        return true;
    return open_remote(store, end, true, &linked) && (!linked || ends__refuse_cycle(store));
}

/* On a copy of the store, which keeps the error. */
static void undo(struct local_store store, const struct map_mirror *end)
{
    struct map_mirror local = {0};
    store.deadline_ns = clock_monotonic_ns() + UNDO_NS;
    bool found = local__find_end(&store, end->name, &local);
    if (json_object_get(local.document, "remote") == NULL &&
        (!found || mirror_is_paused(&local) || ends__close(&store, &local)))
        (void)close_remote(&store, end);
    json_decref(local.document);
}

static bool same_route(struct local_store *store, const struct map_mirror *end, const struct map_mirror *known)
{
    return (known->target == end->target && strcmp(known->prefix, end->prefix) == 0 &&
            strcmp(member_text(known->document, "peer_prefix"), member_text(end->document, "peer_prefix")) == 0) ||
           local__fail(store, SLUICE_CONFLICT,
                       "the mirror %s exists with another direction or prefix; remove it, or choose another name",
                       end->name);
}

/* Closes the end that the other cluster has for the store from which the paused mirror was restored. */
static bool take_over(struct local_store *store, const struct map_mirror *end, const struct map_mirror *paused)
{
    if (!member_flag(end->document, "resume"))
        return local__fail(store, SLUICE_CONFLICT, "the mirror %s is paused; add --resume to start it", end->name);
    if (!same_route(store, end, paused))
        return false;
    json_auto_t *document = json_deep_copy(end->document);
    struct map_mirror former = *end;
    former.document = document;
    if (json_object_set_new(json_object_get(document, "remote"), "name",
                            json_string(member_text(mirror_remote(paused), "name"))) != 0)
        return local__no_memory(store);
    return close_remote(store, &former);
}

/* It does not call the other cluster, whose end may still serve the original of a restored store. */
static bool add_paused(struct local_store *store, const struct map_mirror *end, json_t *replaces)
{
    const struct map_mirror *known = mirror_find(sluice__map(store->client), end->name);
    json_t *remote = json_object_get(end->document, "remote");
    if (known != NULL && !mirror_is_paused(known))
        return local__fail(store, SLUICE_CONFLICT, "the mirror %s exists, and cannot be paused", end->name);
    if ((replaces != NULL && json_object_set(remote, "name", replaces) != 0) ||
        json_object_set(end->document, "paused", remote) != 0)
        return local__no_memory(store);
    json_object_del(end->document, "remote");
    return open_local(store, end, end->document);
}

/* `stored`: the definition is the stored one, as with "sluice mirror resume". */
static bool add(struct local_store *store, const struct map_mirror *end, bool stored)
{
    const struct map_mirror *known = mirror_find(sluice__map(store->client), end->name);
    bool linked, exists = known != NULL && json_object_get(known->document, "remote") != NULL;
    const bool paused = known != NULL && mirror_is_paused(known);
    const bool keep =
        (stored || paused) && json_object_get(json_object_get(end->document, "options"), "events") == NULL;
    if (json_object_set_new(end->document, "keep", json_boolean(keep)) != 0)
        return local__no_memory(store);
    if (paused && !take_over(store, end, known))
        return false;
    /* A running pull continues as soon as the source has its end again. */
    if (keep && exists && end->target && !target__keep(store, end->name))
        return false;
    /* With "resume", the other cluster may have lost its end in a restore. */
    bool displaced,
        opened = claim_remote(store, end, exists && !member_flag(end->document, "resume"), &linked, &displaced);
    if (!opened && !exists && !displaced && (store->status == SLUICE_CONFLICT || store->status == SLUICE_UNPROCESSABLE))
        opened = rename_remote(store, end) && claim_remote(store, end, exists, &linked, &displaced);
    if (!opened)
        return false;
    if (exists || link_ends(store, end, linked))
        return (json_object_set_new(end->document, "paused", json_false()) == 0 || local__no_memory(store)) &&
               open_local(store, end, end->document);
    undo(*store, end);
    return false;
}

static void drop_nulls(json_t *object)
{
    for (void *each = json_object_iter(object), *next; each != NULL; each = next) {
        next = json_object_iter_next(object, each);
        if (json_is_null(json_object_iter_value(each)))
            json_object_del(object, json_object_iter_key(each));
    }
}

/* Adds the stored members that the definition omits. The credentials are only for the URL that they were given with. */
static bool keep_omitted(struct local_store *store, const struct map_mirror *end, json_t *definition)
{
    json_auto_t *document = json_deep_copy(end->document), *remote = json_deep_copy(mirror_remote(end));
    const char *direction = end->target ? "from" : "to";
    const json_t *url = json_object_get(definition, direction);
    const bool same_url = url == NULL || json_equal(url, json_object_get(remote, "url"));
    if (json_object_get(definition, end->target ? "to" : "from") != NULL) /* it is refused later */
        return true;
    json_t *route = json_pack("{s:s, s:s, s:s, s:O*, s:O*}", end->target ? "into" : "prefix", end->prefix,
                              end->target ? "prefix" : "into", member_text(document, "peer_prefix"), direction,
                              member_text(remote, "url"), "token", same_url ? json_object_get(remote, "token") : NULL,
                              "ca", same_url ? json_object_get(remote, "ca") : NULL);
    return (json_object_update_missing_new(definition, route) == 0 && remote != NULL &&
            json_object_update_missing(definition, json_object_get(document, "options")) == 0) ||
           local__no_memory(store);
}

/* `stored`: the definition has only "resume", so the mirror must exist. A paused one, from a restore, is complete. An
 * empty one is refused later. */
static bool complete(struct local_store *store, const char *name, json_t *definition, bool stored)
{
    const struct map_mirror *known = mirror_find(sluice__map(store->client), name);
    if (known != NULL && mirror_remote(known) != NULL)
        return json_object_size(definition) == 0 || member_flag(definition, "paused") ||
               keep_omitted(store, known, definition);
    if (!stored)
        return true;
    struct map_mirror end = {0};
    if (!local__find_end(store, name, &end))
        return false;
    json_decref(end.document);
    return local__fail(store, SLUICE_CONFLICT, "this cluster does not run the mirror %s; resume it where it was added",
                       name);
}

static bool check_pause(struct local_store *store, const json_t *paused, const json_t *replaces)
{
    if (paused != NULL && !json_is_boolean(paused))
        return local__fail(store, SLUICE_INVALID, "paused must be true or false");
    return replaces == NULL ||
           (json_is_true(paused) && json_is_string(replaces) && ends__is_foreign_name(json_string_value(replaces))) ||
           local__fail(store, SLUICE_INVALID, "replaces needs paused, and must be a name like NAME@ID");
}

/* Asks for a page of an end that does not exist. The other gateway says so only after it has accepted the token. */
static bool probe_remote(struct local_store *store, const struct map_mirror *end)
{
    json_auto_t *document = json_deep_copy(end->document);
    struct map_mirror absent = *end;
    absent.document = document;
    if (json_object_set_new(json_object_get(document, "remote"), "name", json_string("dry-run@0")) != 0)
        return local__no_memory(store);
    json_auto_t *response = remote__call(store, &absent, "page", NULL);
    return response != NULL || store->status == SLUICE_CONFLICT;
}

static bool dry_run(struct local_store *store, struct mirror_task *task, const struct map_mirror *end)
{
    static const char *const members[] = {"url", "token", "ca"};
    const struct map_mirror *known = mirror_find(sluice__map(store->client), end->name);
    if (known != NULL && !same_route(store, end, known))
        return false;
    const json_t *before = known != NULL ? mirror_remote(known) : NULL;
    json_auto_t *changes = json_array();
    bool good = true;
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        if (strcmp(member_text(before, members[i]), member_text(mirror_remote(end), members[i])) != 0)
            good = good && json_array_append_new(changes, json_string(members[i])) == 0;
    if (known != NULL &&
        !json_equal(json_object_get(known->document, "options"), json_object_get(end->document, "options")))
        good = good && json_array_append_new(changes, json_string("options")) == 0;
    if (!good)
        return local__no_memory(store);
    if (json_array_size(changes) > 0 && known != NULL && mirror_is_paused(known) &&
        !member_flag(end->document, "resume"))
        return local__fail(store, SLUICE_CONFLICT, "the mirror %s is paused; changing it needs \"resume\"", end->name);
    return (known != NULL || ends__admits(store, end->prefix, end->target, end->document)) &&
           (json_array_size(changes) == 0 || probe_remote(store, end)) &&
           status__respond(task, json_pack("{s:s, s:O, s:O}", "name", end->name, "changes", changes, "options",
                                           json_object_get(end->document, "options")));
}

bool admin__put(struct local_store *store, struct mirror_task *task)
{
    json_error_t error;
    struct map_mirror end = {0};
    json_auto_t *definition = json_loads(member_text(task->arguments, "definition"), JSON_REJECT_DUPLICATES, &error);
    if (definition == NULL)
        return local__fail(store, SLUICE_INVALID, "the definition is not valid JSON at line %d, column %d", error.line,
                           error.column);
    json_auto_t *given = json_copy(definition); /* with its nulls, which reset options */
    drop_nulls(definition);
    const json_t *dry = json_object_get(definition, "dry_run");
    if (dry != NULL && !json_is_boolean(dry))
        return local__fail(store, SLUICE_INVALID, "dry_run must be true or false");
    const bool is_dry = json_is_true(dry);
    json_object_del(definition, "dry_run");
    const char *name = member_text(task->arguments, "name");
    json_auto_t *paused = json_incref(json_object_get(definition, "paused"));
    json_auto_t *replaces = json_incref(json_object_get(definition, "replaces"));
    const bool stored = json_object_size(definition) == 1 && member_flag(definition, "resume");
    json_object_del(given, "dry_run");
    bool good = check_pause(store, paused, replaces) && complete(store, name, given, stored);
    drop_nulls(given);
    good = good && read_definition(store, name, given, &end) &&
           (is_dry                 ? dry_run(store, task, &end)
            : json_is_true(paused) ? add_paused(store, &end, replaces)
                                   : add(store, &end, stored));
    json_decref(end.document);
    return good && (is_dry || status__get(store, task));
}

/* The end stays if a copy of this cluster uses it. */
static bool release_remote(struct local_store *store, const struct map_mirror *end)
{
    bool displaced;
    return is_displaced(store, end, &displaced) && (displaced || close_remote(store, end));
}

static bool remove_ends(struct local_store *store, const struct map_mirror *end, bool force)
{
    if (force)
        store->deadline_ns = clock_monotonic_ns() + UNDO_NS;
    if (json_object_get(end->document, "remote") != NULL && !release_remote(store, end) && !force)
        return local__fail(store, store->status, "%.300s; --force removes only this cluster's end", store->why);
    store->deadline_ns += CLOSE_NS;
    return ends__close(store, end);
}

bool admin__delete(struct local_store *store, struct mirror_task *task)
{
    struct map_mirror end = {0};
    bool good = local__find_end(store, member_text(task->arguments, "name"), &end) &&
                remove_ends(store, &end, member_flag(task->arguments, "force"));
    json_decref(end.document);
    return good && status__respond(task, json_pack("{s:s, s:b}", "name", end.name, "deleted", true));
}
