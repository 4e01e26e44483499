#include "protocol/lambda/options/permissions.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "protocol/alerts/records.h"
#include "protocol/lambda/graph/graph.h"
#include "protocol/map/map__.h"
#include "protocol/map/mirror.h"
#include "protocol/reservation.h"
#include "protocol/wire.h"

/* --- Reading --- */

static enum sluice_status read_prefix(const json_t *given, const char *member, json_t **out, char *error)
{
    char prefix[WIRE_KEY_BYTES_MAX + 1];
    const char *text = json_string_value(given), *why = NULL;
    size_t size = json_string_length(given);
    if (size > 0 && text[0] == '/') {
        text++;
        size--;
    }
    size_t bare = size > 1 && text[size - 1] == '/' ? size - 1 : size;
    if (text == NULL)
        why = "a prefix must be a string, such as \"farm/\"";
    else if (size > 0 && text[size - 1] == '*')
        why = "a prefix is not a pattern; \"farm/\" covers every key below farm";
    else if (bare > WIRE_KEY_BYTES_MAX - 2)
        why = "a prefix has at most 1,022 bytes, because a key below it has at most 1,024";
    if (why == NULL && size > 0) {
        memcpy(prefix, text, bare);
        prefix[bare] = '\0';
        if (strlen(prefix) != bare || !map__prefix_good(prefix))
            why = "a prefix is written like a key: no control characters, and no segment that is empty, . or ..";
        prefix[bare] = '/';
        size = bare + 1;
        why = wire_key_internal(prefix, size) ? "no lambda may use keys below _sluice/" : why;
    }
    if (why != NULL) {
        (void)snprintf(error, PERMISSIONS_ERROR_BYTES, "permissions.%s: %s", member, why);
        return SLUICE_INVALID;
    }
    *out = json_stringn(size > 0 ? prefix : "", size);
    return *out == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* A single prefix may stand for a list. */
static enum sluice_status read_list(const json_t *given, const char *member, json_t *out, char *error)
{
    const json_t *list = json_object_get(given, member);
    size_t count = json_is_array(list) ? json_array_size(list) : list != NULL;
    if (count > PERMISSIONS_PREFIXES_MAX) {
        (void)snprintf(error, PERMISSIONS_ERROR_BYTES, "permissions.%s has %zu prefixes; the limit is %u", member,
                       count, PERMISSIONS_PREFIXES_MAX);
        return SLUICE_INVALID;
    }
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        json_t *prefix = NULL;
        status = read_prefix(json_is_array(list) ? json_array_get(list, i) : list, member, &prefix, error);
        if (status == SLUICE_OK && json_array_append_new(json_object_get(out, member), prefix) != 0)
            status = SLUICE_MEMORY;
    }
    return status;
}

static enum sluice_status read_owner(const json_t *given, json_t *out, char *error)
{
    json_t *owner = NULL;
    enum sluice_status status = given == NULL ? SLUICE_OK : read_prefix(given, "owner", &owner, error);
    if (owner == NULL)
        return status;
    if (json_object_set_new(out, "owner", owner) != 0)
        return SLUICE_MEMORY;
    if (json_string_length(owner) > 0)
        return SLUICE_OK;
    (void)snprintf(error, PERMISSIONS_ERROR_BYTES, "permissions.owner must be a prefix, such as \"farm/\"");
    return SLUICE_INVALID;
}

enum sluice_status permissions_read(const json_t *given, json_t **out, char error[PERMISSIONS_ERROR_BYTES])
{
    static const char *const members[] = {"owner", "read", "write"};
    size_t known = 0;
    *out = NULL;
    if (given == NULL || json_is_null(given))
        return SLUICE_OK;
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        known += json_object_get(given, members[i]) != NULL;
    if (known == 0 || known != json_object_size(given)) {
        (void)snprintf(error, PERMISSIONS_ERROR_BYTES,
                       "permissions must be an object with one or more of read, write and owner, and nothing else");
        return SLUICE_INVALID;
    }
    (void)snprintf(error, PERMISSIONS_ERROR_BYTES, "permissions cannot be read: out of memory");
    json_t *self = json_pack("{s:[], s:[]}", "read", "write");
    enum sluice_status status = self == NULL ? SLUICE_MEMORY : read_list(given, "read", self, error);
    if (status == SLUICE_OK)
        status = read_list(given, "write", self, error);
    if (status == SLUICE_OK)
        status = read_owner(json_object_get(given, "owner"), self, error);
    if (status == SLUICE_OK)
        *out = self;
    else
        json_decref(self);
    return status;
}

bool permissions_equal(const json_t *self, const json_t *other)
{
    return self == other || json_equal(self, other);
}

const char *permissions_owner(const json_t *self)
{
    return json_string_value(json_object_get(self, "owner"));
}

const char *permissions_sandbox_error(const json_t *self, const char *isolation, const struct lambda_limits *limits)
{
    if (self != NULL && strcmp(isolation, "process") != 0)
        return "a lambda with permissions needs the isolation \"process\": nothing restricts in-process code";
    if (permissions_owner(self) != NULL && limits->network != 0)
        return "a lambda that a prefix owns cannot have \"network\", which would let it reach the nodes' ports";
    if (permissions_owner(self) != NULL && limits->devices != 0)
        return "a lambda that a prefix owns cannot have \"devices\": a driver can expose the memory of other lambdas";
    return NULL;
}

/* --- Keys --- */

static bool holds(const json_t *list, const char *start, size_t size)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *prefix = json_array_get(list, i);
        if (json_is_string(prefix) && json_string_length(prefix) <= size &&
            memcmp(json_string_value(prefix), start, json_string_length(prefix)) == 0)
            return true;
    }
    return false;
}

bool permissions_allow(const json_t *self, enum permission access, const char *start, size_t size)
{
    if (self == NULL)
        return true;
    return !wire_key_internal(start, size) &&
           (holds(json_object_get(self, "write"), start, size) ||
            (access == PERMISSION_READ && holds(json_object_get(self, "read"), start, size)));
}

static bool has_prefix_below(const json_t *list, const char *start, size_t size)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *prefix = json_string_value(json_array_get(list, i));
        if (prefix != NULL && strncmp(prefix, start, size) == 0)
            return true;
    }
    return false;
}

bool permissions_allow_pool(const json_t *self, const char *pool, bool partly)
{
    char start[WIRE_KEY_BYTES_MAX + 2];
    (void)snprintf(start, sizeof(start), "%s%s", pool, pool[0] == '\0' ? "" : "/");
    size_t size = strlen(start);
    return permissions_allow(self, PERMISSION_READ, start, size) ||
           (partly && (has_prefix_below(json_object_get(self, "read"), start, size) ||
                       has_prefix_below(json_object_get(self, "write"), start, size)));
}

bool permissions_reach_pool(const struct map_lambda *lambda, const char *pool)
{
    if (strcmp(pool, RESERVATION_POOL) == 0 || strcmp(pool, MIRROR_POOL) == 0 || strcmp(pool, ALERT_POOL) == 0)
        return false;
    return pool[0] == '\0' || strcmp(pool, "_sluice") == 0 || wire_key_internal(pool, strlen(pool)) ||
           permissions_allow_pool(lambda->permissions, pool, true) ||
           (lambda->canary != NULL && permissions_allow_pool(lambda->canary->permissions, pool, true));
}

/* --- Owners --- */

static bool cover_list(const json_t *grants, const json_t *permissions, enum permission access, char *error)
{
    const char *member = access == PERMISSION_READ ? "read" : "write";
    const json_t *list = json_object_get(permissions, member);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *prefix = json_string_value(json_array_get(list, i));
        if (permissions_allow(grants, access, prefix, strlen(prefix)))
            continue;
        if (error != NULL)
            (void)snprintf(error, PERMISSIONS_ERROR_BYTES, "permissions.%s[%zu] names keys that this token may not %s",
                           member, i, member);
        return false;
    }
    return true;
}

bool grants_cover(const json_t *grants, const json_t *permissions, char *error)
{
    const char *owner = permissions_owner(permissions);
    if (grants == NULL)
        return true;
    if (owner != NULL && holds(json_object_get(grants, "admin"), owner, strlen(owner)))
        return cover_list(grants, permissions, PERMISSION_READ, error) &&
               cover_list(grants, permissions, PERMISSION_WRITE, error);
    if (error != NULL)
        (void)snprintf(error, PERMISSIONS_ERROR_BYTES,
                       "permissions.owner must be a prefix for which this token has the role admin");
    return false;
}

bool grants_own_lambda(const json_t *grants, const struct map_lambda *lambda)
{
    return grants_cover(grants, lambda->permissions, NULL) &&
           (lambda->canary == NULL || grants_cover(grants, lambda->canary->permissions, NULL));
}

bool grants_own_graph(const json_t *grants, const struct map *map, const char *graph)
{
    bool owns = grants == NULL;
    for (size_t i = 0; grants != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        if (lambda->image == NULL || !graph_stage_of(graph, lambda->name))
            continue;
        if (!grants_own_lambda(grants, lambda))
            return false;
        owns = true;
    }
    return owns;
}
