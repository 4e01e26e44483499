/* The changes that add, replace, enable and remove a lambda. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/text.h"
#include "core/cluster/changes__.h"
#include "core/cluster/cluster.h"
#include "core/cluster/lambda/backfills__.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/files/kept_files.h"
#include "protocol/lambda/options/conventions.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/lambda/options/placement.h"
#include "protocol/lambda/run.h"
#include "protocol/lambda/run_load.h"
#include "protocol/map/rename.h"

#define LAMBDAS_MAX 256u

/* It names even the default conventions, because a text from below their level has those of the lambda. */
static char *lambda_text(const struct map *map, const struct map_lambda *lambda, uint64_t changed_version)
{
    json_t *before = json_pack("{s:I, s:s, s:s, s:s, s:b, s:s*, s:s*, s:O*}", "version", (json_int_t)lambda->version,
                               "config", lambda->config, "placement", lambda->placement, "isolation", lambda->isolation,
                               "enabled", lambda->watch_count > 0, "signature", lambda->signature, "order",
                               lambda->order, "permissions", lambda->permissions);
    bool good = before != NULL && lambda_options_write(&lambda->options, false, before) &&
                (map->level < LAMBDA_CONVENTIONS_LEVEL || lambda_options_write_conventions(&lambda->options, before));
    (void)json_object_del(before, LAMBDA_DELETES);
    if (good && map->level >= LAMBDA_DELETES_LEVEL) /* a text without it gets deletes */
        good = json_object_set(before, LAMBDA_DELETES, json_boolean(lambda->options.deletes)) == 0;
    if (good && map->level >= CHANGED_VERSION_LEVEL)
        good = json_object_set_new(before, CHANGED_VERSION, json_integer((json_int_t)changed_version)) == 0;
    char *text = good ? json_dumps(before, JSON_COMPACT) : NULL;
    json_decref(before);
    return text;
}

char *change__lambda_rollback(const struct map *map, const struct map_lambda *old, const struct map_lambda *fresh)
{
    if (map->level < KEEPS_ROLLBACK_LEVEL || strcmp(old->sha256, fresh->sha256) != 0)
        return lambda_text(map, old, fresh->version);
    json_error_t old_error = {0}, error = {0};
    json_auto_t *old_config = json_loads(old->config, 0, &old_error), *config = json_loads(fresh->config, 0, &error);
    if ((old_config == NULL && json_error_code(&old_error) <= json_error_out_of_memory) ||
        (config == NULL && json_error_code(&error) <= json_error_out_of_memory))
        return NULL;
    json_auto_t *old_options = json_object(), *options = json_object();
    if (!lambda_options_write(&old->options, true, old_options) ||
        !lambda_options_write(&fresh->options, true, options))
        return NULL;
    const bool same = json_equal(old_config, config) && strcmp(old->placement, fresh->placement) == 0 &&
                      strcmp(old->isolation, fresh->isolation) == 0 &&
                      strcmp(map_lambda_order(old), map_lambda_order(fresh)) == 0 &&
                      (old->watch_count > 0) == (fresh->watch_count > 0) &&
                      permissions_equal(old->permissions, fresh->permissions) && json_equal(old_options, options);
    return same && old->before != NULL ? strdup(old->before)
                                       : lambda_text(map, old, same ? old->version : fresh->version);
}

static enum sluice_status lambda_watches(struct map_lambda *lambda, const json_t *list)
{
    size_t count = json_array_size(list);
    lambda->watches = calloc(count + 1, sizeof(*lambda->watches));
    if (lambda->watches == NULL)
        return SLUICE_MEMORY;
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(list, i);
        const char *pattern = json_string_value(json_object_get(item, "pattern"));
        struct map_watch *watch = &lambda->watches[lambda->watch_count];
        if (pattern == NULL)
            continue;
        watch->kind = (int)json_integer_value(json_object_get(item, "kind"));
        if ((watch->pattern = strdup(pattern)) == NULL)
            return SLUICE_MEMORY;
        lambda->watch_count++;
    }
    return SLUICE_OK;
}

/* Cursors of lambdas that run on every replica are those replicas' own. */
static bool runs_everywhere(const struct map_lambda *lambda)
{
    return strcmp(lambda->placement, "all") == 0;
}

/* By the map's level: a release that knows no other placement than the leader refuses them all. */
static void judge_place(struct edit *edit, const struct map_lambda *lambda)
{
    const char *placement = lambda->placement, *isolation = lambda->isolation;
    const bool automatic = strcmp(placement, "auto") == 0;
    if (!automatic && strcmp(placement, "leader") != 0 && strcmp(placement, "spread") != 0 && !runs_everywhere(lambda))
        change__refuse(
            edit, SLUICE_UNPROCESSABLE,
            "this release does not support the placement \"%s\"; use \"auto\", \"leader\", \"all\" or \"spread\"",
            placement);
    else if (strcmp(placement, "leader") != 0 && edit->next->level < (automatic ? RUN_LOAD_LEVEL : MAP_LEVEL_PLACEMENT))
        change__refuse(edit, SLUICE_UNPROCESSABLE,
                       "placement \"%s\" needs a higher cluster level; upgrade all nodes, or use \"leader\"",
                       placement);
    else if (strcmp(isolation, "inprocess") != 0 && strcmp(isolation, "process") != 0)
        change__refuse(edit, SLUICE_UNPROCESSABLE,
                       "this release does not support the isolation \"%s\"; use \"inprocess\" or \"process\"",
                       isolation);
}

/* Older releases pass it over, so this one does too while they may be there. */
static enum sluice_status take_order(struct edit *edit, struct map_lambda *lambda)
{
    const char *order = text_of(edit, "order");
    char words[256];
    if (order == NULL || strcmp(order, "key") == 0 || edit->next->level < MAP_LEVEL_ORDER)
        return SLUICE_OK;
    if (map_order_admit(edit->next, order, words, sizeof(words)) != SLUICE_OK)
        change__refuse(edit, SLUICE_UNPROCESSABLE, "%s", words);
    lambda->order = strdup(order);
    return lambda->order == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* Older releases ignore these members, so this one does too while they may be in the cluster. */
static void take_options(struct edit *edit, struct map_lambda *lambda)
{
    char error[LAMBDA_OPTION_ERROR_BYTES];
    lambda->options.deletes = lambda_deletes_implied(edit->next->level);
    if (edit->next->level < MAP_LEVEL_OPTIONS)
        return;
    const struct map_lambda *former = map_lambda_find(edit->next, lambda->name);
    /* An older client that changes the configuration does not know the options, and must not reset them. */
    if (former != NULL && json_object_get(edit->document, "after") != NULL)
        lambda->options = former->options;
    if (!lambda_options_read_at(&lambda->options, edit->document, edit->next->level, error, sizeof(error)))
        change__refuse(edit, SLUICE_INVALID, "%s", error);
    (void)change__number(json_object_get(edit->document, "from"), &lambda->from_ns);
    if (lambda->from_ns > edit->change->time)
        change__refuse(edit, SLUICE_UNPROCESSABLE, "\"from\" is in the future; a backfill starts in the past");
    if (edit->next->level >= LAMBDA_PINS_LEVEL && lambda->from_ns != 0)
        lambda->pins = json_incref(json_object_get(edit->document, LAMBDA_PINS));
    if (lambda->pins != NULL && !lambda_pins_resolved(lambda->pins))
        change__refuse(edit, SLUICE_INVALID, "lambda_put has malformed pins");
    /* The stages of a graph arrive in one change, so the time alone would not distinguish them. */
    if (!change__number(json_object_get(edit->document, "identity"), &lambda->identity))
        lambda->identity = former != NULL
                               ? former->identity
                               : edit->change->time ^ (uint64_t)crc32c(lambda->name, strlen(lambda->name)) << 32;
}

/* A restore, which gives the identity, must succeed even if the pool had lost its lateness before the backup. */
static void check_wait_for(struct edit *edit, const struct map_lambda *lambda)
{
    char error[256];
    if (json_object_get(edit->document, "identity") == NULL &&
        !wait_for_check(lambda->options.wait_for, edit->next, error, sizeof(error)))
        change__refuse(edit, SLUICE_UNPROCESSABLE, "%s", error);
}

/* An older client that configures a lambda or makes a stage of it does not know permissions, and must not drop them. */
static enum sluice_status take_permissions(struct edit *edit, struct map_lambda *lambda)
{
    char error[PERMISSIONS_ERROR_BYTES];
    if (edit->next->level < PERMISSIONS_LEVEL)
        return SLUICE_OK;
    const json_t *given = json_object_get(edit->document, "permissions");
    const char *source = lambda->image != NULL                              ? lambda->image
                         : json_object_get(edit->document, "after") != NULL ? lambda->name
                                                                            : NULL;
    const struct map_lambda *former = source == NULL ? NULL : map_lambda_find(edit->next, source);
    enum sluice_status status =
        permissions_read(given == NULL && former != NULL ? former->permissions : given, &lambda->permissions, error);
    if (status == SLUICE_INVALID)
        change__refuse(edit, status, "%s", error);
    return status == SLUICE_INVALID ? SLUICE_OK : status;
}

enum sluice_status change__lambda_fill(struct edit *edit, struct map_lambda *lambda)
{
    uint64_t version = 0, size = 0;
    const char *name = text_of(edit, "name"), *sha256 = text_of(edit, "sha256");
    const json_t *config = json_object_get(edit->document, "config");
    const char *placement = text_of(edit, "placement"), *isolation = text_of(edit, "isolation");
    const char *image = text_of(edit, "image"), *signature = text_of(edit, "signature");
    (void)change__number(json_object_get(edit->document, "size"), &size);
    if (!change__number(json_object_get(edit->document, "version"), &version) || sha256 == NULL ||
        strlen(sha256) != 64) {
        change__refuse(edit, SLUICE_INVALID, "lambda_put needs a version and the SHA-256 of the file");
        return SLUICE_OK;
    }
    *lambda = (struct map_lambda){
        .name = strdup(name),
        .version = version,
        .config = json_is_string(config)   ? strdup(json_string_value(config))
                  : json_is_object(config) ? json_dumps(config, JSON_COMPACT)
                                           : strdup("{}"),
        .placement = strdup(placement != NULL                    ? placement
                            : edit->next->level < RUN_LOAD_LEVEL ? "leader"
                                                                 : lambda_default_placement(edit->next, name)),
        .isolation = strdup(isolation == NULL ? "inprocess" : isolation),
        .enabled = !json_is_false(json_object_get(edit->document, "enabled")),
        .registered_ns = edit->change->time,
        .size = size,
        .image = image == NULL ? NULL : strdup(image),
        .signature = signature == NULL ? NULL : strdup(signature),
    };
    memcpy(lambda->sha256, sha256, 65);
    if (lambda->name == NULL || lambda->config == NULL || lambda->placement == NULL || lambda->isolation == NULL ||
        (image != NULL && lambda->image == NULL) || (signature != NULL && lambda->signature == NULL))
        return SLUICE_MEMORY;
    judge_place(edit, lambda);
    take_options(edit, lambda);
    check_wait_for(edit, lambda);
    enum sluice_status status = take_order(edit, lambda);
    if (status == SLUICE_OK)
        status = change__lambda_first_name(edit, lambda);
    if (status == SLUICE_OK)
        status = take_permissions(edit, lambda);
    if (status == SLUICE_OK)
        status = lambda_watches(lambda, json_object_get(edit->document, "watches"));
    if (status == SLUICE_OK)
        status = change__take_outputs(edit, lambda);
    change__backfill_range(edit, lambda);
    change__backfill_restore(edit, lambda);
    return status == SLUICE_OK && edit->change->outcome == SLUICE_OK ? change__lambda_signed(edit, lambda) : status;
}

enum sluice_status change__lambda_put(struct edit *edit)
{
    struct map *map = edit->next;
    const char *name = text_of(edit, "name");
    struct map_lambda fresh = {0};
    uint64_t after = 0; /* the version that was given another configuration */
    char words[256];
    if (map_lambda_name_error(name) != NULL) {
        change__refuse(edit, SLUICE_INVALID, "%s", map_lambda_name_error(name));
        return SLUICE_OK;
    }
    enum sluice_status status = change__lambda_rename(edit, name);
    if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK)
        status = change__lambda_fill(edit, &fresh);
    struct map_lambda *lambda = map_lambda_find(map, name);
    if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK && lambda == NULL) {
        const struct map_lambda *renamed = rename_find(map, name);
        if (renamed != NULL)
            change__refuse(edit, SLUICE_CONFLICT, RENAME_NAME_TAKEN, name, renamed->name);
        else if (map->lambda_count >= LAMBDAS_MAX)
            change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u lambdas; remove one", LAMBDAS_MAX);
        struct map_lambda *lambdas = reallocarray(map->lambdas, map->lambda_count + 1, sizeof(*lambdas));
        if (lambdas == NULL)
            status = SLUICE_MEMORY;
        else {
            map->lambdas = lambdas;
            lambda = &lambdas[map->lambda_count];
        }
        if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK) {
            *lambda = fresh;
            map->lambda_count++;
            return SLUICE_OK;
        }
    } else if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK) {
        if ((fresh.image == NULL) != (lambda->image == NULL)) {
            change__refuse(edit, SLUICE_CONFLICT,
                           lambda->image == NULL ? "a lambda named %s already exists; rename the vertex"
                                                 : "%s is a stage of a graph; change it there",
                           name);
        } else if (map_upload_admit(map, name, false, words, sizeof(words)) != SLUICE_OK) {
            change__refuse(edit, SLUICE_CONFLICT, "%s", words);
        } else if (change__number(json_object_get(edit->document, "after"), &after) && lambda->version != after) {
            change__refuse(edit, SLUICE_CONFLICT, "%s was uploaded again meanwhile; try again", name);
        } else if (fresh.version <= lambda->version) {
            change__refuse(edit, SLUICE_CONFLICT, "version %llu of %s was uploaded meanwhile",
                           (unsigned long long)lambda->version, name);
        } else if (lambda->image == NULL && lambda->version != 0 &&
                   (fresh.before = change__lambda_rollback(map, lambda, &fresh)) == NULL) {
            status = SLUICE_MEMORY;
        } else {
            if (runs_everywhere(lambda) == runs_everywhere(&fresh) && fresh.from_ns == 0) {
                fresh.registered_ns = lambda->registered_ns; /* its cursors go on */
                fresh.serving = lambda->serving;
                lambda->serving = NULL;
                status = change__backfill_inherit(edit, &fresh, lambda);
            } else {
                change__backfill_split(edit, &fresh, lambda);
            }
            if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK) {
                map_lambda_clear(lambda);
                *lambda = fresh;
                return change__replace_spread(edit, lambda);
            }
        }
    }
    map_lambda_clear(&fresh);
    return status;
}

static struct map_lambda *lambda_named(struct edit *edit)
{
    const char *name = text_of(edit, "name");
    struct map_lambda *lambda = name == NULL ? NULL : map_lambda_find(edit->next, name);
    if (lambda == NULL)
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no lambda %s", name == NULL ? "without a name" : name);
    return lambda;
}

void change__lambda_remove(struct map *map, struct map_lambda *lambda)
{
    size_t at = (size_t)(lambda - map->lambdas);
    map_lambda_clear(lambda);
    memmove(lambda, lambda + 1, (map->lambda_count - at - 1) * sizeof(*lambda));
    map->lambda_count--;
}

/* A stage that was made of the lambda; NULL: none. */
static struct map_lambda *stage_made_of(const struct map *map, const char *name)
{
    for (size_t i = 0; i < map->lambda_count; i++)
        if (map->lambdas[i].image != NULL && strcmp(map->lambdas[i].image, name) == 0)
            return &map->lambdas[i];
    return NULL;
}

/* By force it goes with the stages that run it. Their graphs stay as they were put, so that they can be applied again
 * once there is such a lambda. */
enum sluice_status change__lambda_delete(struct edit *edit)
{
    struct map_lambda *lambda = lambda_named(edit);
    if (lambda == NULL)
        return SLUICE_OK;
    struct map *map = edit->next;
    const char *name = text_of(edit, "name");
    struct map_lambda *user = stage_made_of(map, name);
    bool force = json_is_true(json_object_get(edit->document, "force"));
    if (lambda->image != NULL)
        change__refuse(edit, SLUICE_CONFLICT, "%s is a stage of a graph; remove it from the graph", name);
    else if (user != NULL && map->level >= PERMISSIONS_LEVEL && json_object_get(edit->document, "by") != NULL)
        change__refuse(edit, SLUICE_CONFLICT,
                       "a graph runs %s; remove it from the graph first: only an admin of all keys can force this",
                       name);
    else if (user != NULL && !force)
        change__refuse(
            edit, SLUICE_CONFLICT,
            "a graph runs %s, as %s; remove it from the graph first, or force the removal, which stops that stage",
            name, user->name);
    else if (user != NULL && map->level < MAP_LEVEL_FORCE)
        change__refuse(edit, SLUICE_CONFLICT, "a graph runs %s, as %s; to force the removal, upgrade all nodes first",
                       name, user->name);
    if (edit->change->outcome != SLUICE_OK)
        return SLUICE_OK;
    for (; user != NULL; user = stage_made_of(map, name))
        change__lambda_remove(map, user);
    change__lambda_remove(map, map_lambda_find(map, name));
    return SLUICE_OK;
}

/* Whatever is in service by now may be another version, which has done nothing. */
static enum sluice_status lambda_crashed(struct edit *edit, struct map_lambda *lambda)
{
    uint64_t version = 0;
    (void)change__number(json_object_get(edit->document, "version"), &version);
    bool canary = lambda->canary != NULL && lambda->canary->version == version;
    if (!canary && lambda->version != version)
        return SLUICE_OK;
    char *words = strdup(text_of(edit, "crashed"));
    if (words == NULL)
        return SLUICE_MEMORY;
    free(lambda->crashed);
    lambda->crashed = words;
    if (canary)
        change__canary_drop(lambda);
    else
        lambda->enabled = false;
    return SLUICE_OK;
}

enum sluice_status change__lambda_enable(struct edit *edit)
{
    struct map_lambda *lambda = lambda_named(edit);
    bool enabled = json_is_true(json_object_get(edit->document, "enabled"));
    if (lambda != NULL && enabled && lambda->watch_count == 0)
        change__refuse(edit, SLUICE_CONFLICT,
                       "%s was uploaded only for graphs and was never initialized; give it a configuration to start it",
                       lambda->name);
    else if (lambda != NULL && !enabled && edit->next->level >= MAP_LEVEL_CRASHED && text_of(edit, "crashed") != NULL)
        return lambda_crashed(edit, lambda);
    else if (lambda != NULL)
        lambda->enabled = enabled;
    if (lambda != NULL && enabled) {
        free(lambda->crashed);
        lambda->crashed = NULL;
    }
    return SLUICE_OK;
}

/* A late takeover may erase what a later version needs. The nodes that still wait then record it again. */
enum sluice_status change__lambda_takeover(struct edit *edit)
{
    struct map_lambda *lambda = lambda_named(edit);
    const char *serving = text_of(edit, "serving");
    uint64_t version = 0;
    (void)change__number(json_object_get(edit->document, "version"), &version);
    if (lambda == NULL || (serving != NULL && version != lambda->version))
        return SLUICE_OK;
    free(lambda->serving);
    lambda->serving = serving != NULL ? strdup(serving) : NULL;
    return serving != NULL && lambda->serving == NULL ? SLUICE_MEMORY : SLUICE_OK;
}
