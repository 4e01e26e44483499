/* Canaries: a later version of a lambda on trial, which has a share of the keys while the version in service has the
 * others. */
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "core/cluster/lambda/backfills__.h"

static bool read_share(struct edit *edit, uint32_t *out)
{
    uint64_t share = 0;
    if (change__number(json_object_get(edit->document, "share"), &share) && share > 0 && share < MAP_SHARE_WHOLE) {
        *out = (uint32_t)share;
        return true;
    }
    change__refuse(edit, SLUICE_INVALID, "a canary's share of the keys must be more than 0 and less than 1");
    return false;
}

/* What the upload does not say is as with the version in service, since the two share its feeds. */
static enum sluice_status inherit(const struct edit *edit, const struct map_lambda *lambda, struct map_lambda *canary)
{
    if (canary->options.selector[0] == '\0')
        memcpy(canary->options.selector, lambda->options.selector, SELECTOR_BYTES);
    if (json_object_get(edit->document, "placement") == NULL) {
        free(canary->placement);
        canary->placement = strdup(lambda->placement);
        if (canary->placement == NULL)
            return SLUICE_MEMORY;
    }
    if (json_object_get(edit->document, "order") == NULL && lambda->order != NULL) {
        canary->order = strdup(lambda->order);
        if (canary->order == NULL)
            return SLUICE_MEMORY;
    }
    return SLUICE_OK;
}

/* A canary that is there makes way: its keys go on with the new one. */
static enum sluice_status put(struct edit *edit, struct map_lambda *lambda)
{
    struct map_lambda fresh = {0};
    uint32_t share = 0;
    const struct map_lambda *latest = lambda->canary != NULL ? lambda->canary : lambda;
    if (!read_share(edit, &share))
        return SLUICE_OK;
    enum sluice_status status = change__lambda_fill(edit, &fresh);
    if (status != SLUICE_OK || edit->change->outcome != SLUICE_OK)
        goto refused;
    if (fresh.version <= latest->version)
        change__refuse(edit, SLUICE_CONFLICT, "version %llu of %s was uploaded meanwhile",
                       (unsigned long long)latest->version, lambda->name);
    else
        status = inherit(edit, lambda, &fresh);
    if (status != SLUICE_OK || edit->change->outcome != SLUICE_OK)
        goto refused;
    if (strcmp(fresh.placement, lambda->placement) != 0)
        change__refuse(edit, SLUICE_CONFLICT,
                       "a canary must have the placement of the current version, which is \"%s\"", lambda->placement);
    else if (strcmp(map_lambda_order(&fresh), map_lambda_order(lambda)) != 0)
        change__refuse(edit, SLUICE_CONFLICT, "a canary must have the order of the current version, which is \"%s\"",
                       map_lambda_order(lambda));
    if (edit->change->outcome != SLUICE_OK)
        goto refused;
    struct map_lambda *canary = lambda->canary != NULL ? lambda->canary : calloc(1, sizeof(*canary));
    status = canary == NULL ? SLUICE_MEMORY : SLUICE_OK;
    if (canary == NULL)
        goto refused;
    if (lambda->canary != NULL)
        map_lambda_clear(canary);
    *canary = fresh;
    canary->share = share;
    canary->identity = lambda->identity;
    lambda->canary = canary;
    return change__backfill_inherit(edit, canary, lambda);

refused:
    map_lambda_clear(&fresh);
    return status;
}

/* It takes the place of the version in service, which can be gone back to; its cursors go on. */
static enum sluice_status promote(const struct map *map, struct map_lambda *lambda)
{
    struct map_lambda *canary = lambda->canary;
    canary->before = change__lambda_rollback(map, lambda, canary);
    if (canary->before == NULL)
        return SLUICE_MEMORY;
    canary->registered_ns = lambda->registered_ns;
    canary->enabled = lambda->enabled;
    canary->share = 0;
    lambda->canary = NULL;
    map_lambda_clear(lambda);
    *lambda = *canary;
    free(canary);
    return SLUICE_OK;
}

void change__canary_drop(struct map_lambda *lambda)
{
    map_lambda_clear(lambda->canary);
    free(lambda->canary);
    lambda->canary = NULL;
}

/* Who decides on a canary names it: another one may have come. */
static bool is_meant(struct edit *edit, const struct map_lambda *lambda)
{
    uint64_t version = 0;
    if (lambda->canary == NULL)
        change__refuse(edit, SLUICE_NOT_FOUND, "%s has no canary; upload one with \"canary\" in its manifest",
                       lambda->name);
    else if (!change__number(json_object_get(edit->document, "version"), &version) ||
             lambda->canary->version != version)
        change__refuse(edit, SLUICE_NOT_FOUND, "the canary of %s has changed to version %llu; review it and try again",
                       lambda->name, (unsigned long long)lambda->canary->version);
    return edit->change->outcome == SLUICE_OK;
}

enum sluice_status change__canary(struct edit *edit, const char *what)
{
    const char *name = json_string_value(json_object_get(edit->document, "name"));
    struct map_lambda *lambda = name == NULL ? NULL : map_lambda_find(edit->next, name);
    char words[256];
    if (strcmp(what, "put") == 0) {
        enum sluice_status status = map_upload_admit(edit->next, name == NULL ? "" : name, true, words, sizeof(words));
        if (status == SLUICE_OK)
            return put(edit, lambda);
        change__refuse(edit, status, "%s", words);
    } else if (lambda == NULL) {
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no lambda %s", name == NULL ? "without a name" : name);
    } else if (strcmp(what, "share") == 0) {
        (void)(is_meant(edit, lambda) && read_share(edit, &lambda->canary->share));
    } else if (strcmp(what, "promote") == 0) {
        return is_meant(edit, lambda) ? promote(edit->next, lambda) : SLUICE_OK;
    } else if (strcmp(what, "drop") != 0) {
        change__refuse(edit, SLUICE_INVALID, "this release does not support the change \"lambda_canary_%.64s\"", what);
    } else if (is_meant(edit, lambda)) {
        change__canary_drop(lambda);
    }
    return SLUICE_OK;
}
