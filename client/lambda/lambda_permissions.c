/* The permissions of an upload: those that its manifest asks for, or else the uploader's own. */
#include <stdio.h>
#include <string.h>

#include "client/grants__.h"
#include "client/lambda/lambda_job__.h"
#include "protocol/map/rename.h"

/* Adds what the manifest leaves out. A version that was stored before is complete as it is. False: out of memory. */
static bool complete(const struct lambda_job *self, json_t *wanted)
{
    const json_t *grants = self->job.grants;
    const struct map_lambda *former = self->job.client->map == NULL ? NULL : grants__lambda(&self->job, self->job.name);
    if (former == NULL && self->job.client->map != NULL)
        former = grants__lambda(&self->job, self->renamed_from);
    bool good = true;
    if (grants != NULL && json_object_get(wanted, "owner") == NULL)
        good = json_object_set(wanted, "owner",
                               former != NULL ? json_object_get(former->permissions, "owner")
                                              : json_array_get(json_object_get(grants, "admin"), 0)) == 0;
    if (json_object_get(wanted, "read") != NULL || json_object_get(wanted, "write") != NULL)
        return good;
    if (grants == NULL)
        return json_object_get(wanted, "owner") == NULL ||
               json_object_set(wanted, "write", json_object_get(wanted, "owner")) == 0;
    return good && json_object_set(wanted, "read", json_object_get(grants, "read")) == 0 &&
           json_object_set(wanted, "write", json_object_get(grants, "write")) == 0;
}

static bool reuses_stored(const struct lambda_job *self)
{
    return self->made_of != NULL && !json_is_object(json_object_get(self->patch, "permissions"));
}

static enum sluice_status resolve(struct lambda_job *self, const json_t *given, char error[PERMISSIONS_ERROR_BYTES])
{
    bool absent = given == NULL || json_is_null(given);
    if (reuses_stored(self) || (absent ? self->job.grants == NULL : !json_is_object(given)))
        return permissions_read(given, &self->permissions, error);
    json_t *wanted = absent ? json_object() : json_deep_copy(given);
    enum sluice_status status = SLUICE_MEMORY;
    (void)snprintf(error, PERMISSIONS_ERROR_BYTES, "permissions cannot be read: out of memory");
    if (wanted != NULL && complete(self, wanted))
        status = permissions_read(wanted, &self->permissions, error);
    json_decref(wanted);
    return status;
}

bool lambda_job__take_permissions(struct lambda_job *self, const json_t *manifest)
{
    char error[PERMISSIONS_ERROR_BYTES];
    const json_t *grants = self->job.grants;
    enum sluice_status status = resolve(self, json_object_get(manifest, "permissions"), error);
    if (self->permissions != NULL && self->isolation[0] == '\0')
        (void)snprintf(self->isolation, sizeof(self->isolation), "process");
    const char *sandbox = permissions_sandbox_error(self->permissions, self->isolation, &self->options.limits);
    bool covered = status == SLUICE_OK && grants_cover(grants, self->permissions, error);
    if (status == SLUICE_OK && !covered && reuses_stored(self))
        job__refuse(&self->job, SLUICE_FORBIDDEN, "this token does not own that version of the lambda");
    else if (!covered)
        job__refuse(&self->job, status == SLUICE_OK ? SLUICE_FORBIDDEN : status, "the manifest's %s", error);
    else if (sandbox != NULL)
        job__refuse(&self->job, grants != NULL ? SLUICE_FORBIDDEN : SLUICE_INVALID, "%s", sandbox);
    else if (grants != NULL && self->identity[0] != '\0') /* it selects the state of an earlier lambda */
        job__refuse(&self->job, SLUICE_FORBIDDEN, "the manifest's identity needs the role admin for all keys");
    else
        return true;
    return false;
}

static bool rename_permitted(struct lambda_job *self)
{
    char words[256];
    const struct map *map = self->job.client->map;
    const struct map_lambda *renamed = map_lambda_find(map, self->renamed_from);
    enum sluice_status status = SLUICE_OK;
    if (renamed != NULL && !grants_own_lambda(self->job.grants, renamed)) {
        status = SLUICE_FORBIDDEN;
        (void)snprintf(words, sizeof(words), "renamed_from names a lambda that this token does not own");
    } else if (renamed != NULL && strcmp(renamed->name, self->job.name) != 0) {
        status = rename_admit(map, renamed, self->job.name, words, sizeof(words));
    }
    if (status != SLUICE_OK)
        job__fail(&self->job, status, words);
    return status == SLUICE_OK;
}

bool lambda_job__name_permitted(struct lambda_job *self)
{
    const struct map_lambda *former = map_lambda_find(self->job.client->map, self->job.name);
    if (former == NULL || grants_own_lambda(self->job.grants, former))
        return rename_permitted(self);
    job__fail(&self->job, SLUICE_CONFLICT,
              "a lambda that this token does not own has this name; names are shared by all teams, so choose another");
    return false;
}

static bool watch_permitted(const json_t *permissions, int kind, const char *text)
{
    char error[256];
    size_t size = 0;
    struct pattern *pattern = NULL;
    if (pattern_compile(kind, text, strlen(text), &pattern, error, sizeof(error)) != SLUICE_OK)
        return false;
    const char *start = pattern_prefix(pattern, &size);
    bool good = permissions_allow(permissions, PERMISSION_READ, start, size);
    pattern_destroy(pattern);
    return good;
}

bool lambda_job__watches_permitted(struct lambda_job *self)
{
    char words[CLIENT_DETAIL_BYTES];
    for (size_t i = 0; self->permissions != NULL && i < json_array_size(self->watches); i++) {
        const json_t *watch = json_array_get(self->watches, i);
        const char *text = json_string_value(json_object_get(watch, "pattern"));
        int kind = (int)json_integer_value(json_object_get(watch, "kind"));
        if (text == NULL || kind >= MAP_WATCH_DELTAS || watch_permitted(self->permissions, kind, text))
            continue;
        /* Not cut within a character. */
        (void)snprintf(words, sizeof(words),
                       "the lambda watches \"%s\", which its permissions do not cover: a pattern must begin with a "
                       "prefix that the lambda may read, including the slash",
                       strlen(text) <= 100 ? text : "(a long pattern)");
        job__fail(&self->job, self->job.grants != NULL ? SLUICE_FORBIDDEN : SLUICE_UNPROCESSABLE, words);
        return false;
    }
    return true;
}
