/* Changes of what is kept: a pool's retention, and holds. */
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/cluster/changes__.h"
#include "protocol/text/duration.h"
#include "protocol/text/size.h"

#define HOLD_NAME_BYTES_MAX 64u
#define TTL_NS_MIN          (100 * NS_PER_MS)
#define MAX_BYTES_MIN       1000u

/* Nanoseconds, or a number with a unit. */
static bool read_duration(const json_t *value, uint64_t *out)
{
    return json_is_string(value) ? duration_parse_stored(json_string_value(value), 1, out) : change__number(value, out);
}

/* Bytes, or a number with a unit. */
static bool read_size(const json_t *value, uint64_t *out)
{
    return json_is_string(value) ? size_parse(json_string_value(value), json_string_length(value), out)
                                 : change__number(value, out);
}

static bool is_expiry_limit(const char *name)
{
    return strcmp(name, "ttl") == 0 || strcmp(name, "max_bytes") == 0;
}

/* A number without a unit is easily meant as seconds or mebibytes, and would then delete everything. */
static bool read_expiry_limit(struct edit *edit, const char *name, const json_t *value, struct map_limits *out)
{
    if (edit->next->level < MAP_LEVEL_EXPIRY) {
        change__refuse(edit, SLUICE_INVALID,
                       "\"%s\" needs cluster level %u, and the cluster is at level %u; upgrade all nodes first", name,
                       MAP_LEVEL_EXPIRY, edit->next->level);
        return false;
    }
    if (strcmp(name, "ttl") == 0) {
        /* No lower bound catches a JSON number: a week in milliseconds is 0.6 s. Responses give a string. */
        if (read_duration(value, &out->ttl_ns) &&
            (out->ttl_ns == 0 || (json_is_string(value) && out->ttl_ns >= TTL_NS_MIN)))
            return true;
        change__refuse(edit, SLUICE_INVALID,
                       "\"ttl\" must be a whole number with the unit ms, s, m, h or d, such as \"90s\", and at least "
                       "100 ms; a string without a unit is nanoseconds, and the only JSON number is 0, for no limit");
        return false;
    }
    if (read_size(value, &out->max_bytes) && (out->max_bytes == 0 || out->max_bytes >= MAX_BYTES_MIN))
        return true;
    change__refuse(edit, SLUICE_INVALID,
                   "\"max_bytes\" must be a size such as \"500MB\" or \"20GiB\", and at least %u bytes; without a unit "
                   "it is bytes, and 0 is no limit",
                   MAX_BYTES_MIN);
    return false;
}

bool change__retention(struct edit *edit, const json_t *policy, struct map_limits *out)
{
    const json_t *retention = json_object_get(policy, "retention");
    const char *name, *wrong = "retention";
    json_t *value;
    *out = (struct map_limits){0};
    if (retention == NULL || json_is_null(retention))
        return true;
    bool good = json_is_object(retention);
    bool takes_units = edit->next->level >= MAP_LEVEL_EXPIRY; /* nodes of earlier releases refuse them */
    json_object_foreach((json_t *)(uintptr_t)retention, name, value)
    {
        wrong = good ? name : wrong;
        if (strcmp(name, "count") == 0)
            good = good && change__number(value, &out->count);
        else if (strcmp(name, "bytes") == 0)
            good = good && (takes_units ? read_size : change__number)(value, &out->bytes);
        else if (strcmp(name, "age") == 0)
            good = good && read_duration(value, &out->age_ns);
        else if (!is_expiry_limit(name))
            good = false;
        else if (!read_expiry_limit(edit, name, value, out))
            return false;
    }
    if (!good)
        change__refuse(
            edit, SLUICE_INVALID,
            "\"%.32s\" is not valid; "
            "\"retention\" must be an object with any of \"count\" (versions of each object), \"age\" (nanoseconds, or "
            "a text such as \"36h\" or \"30d\"), \"bytes\", \"ttl\" and \"max_bytes\"; 0 is no limit",
            wrong);
    return good;
}

bool change__backlog(struct edit *edit, const json_t *policy, struct map_backlog *out)
{
    json_t *backlog = json_object_get(policy, "backlog"), *value;
    const char *name;
    bool good = backlog == NULL || json_is_null(backlog) || json_is_object(backlog);
    *out = (struct map_backlog){0};
    json_object_foreach(backlog, name, value)
    {
        if (strcmp(name, "age") == 0)
            good = good && (json_is_null(value) || read_duration(value, &out->age_ns));
        else
            good = good && strcmp(name, "bytes") == 0 && (json_is_null(value) || read_size(value, &out->bytes));
    }
    if (good && (out->age_ns == 0 || out->age_ns >= NS_PER_S) && (out->bytes == 0 || out->bytes >= MAX_BYTES_MIN))
        return true;
    change__refuse(
        edit, SLUICE_INVALID,
        "\"backlog\" must be an object with \"age\", such as \"12h\" and at least 1 s, or \"bytes\", such as "
        "\"20GiB\" and at least %u; 0 is the default",
        MAX_BYTES_MIN);
    return false;
}

static bool name_good(const char *name)
{
    size_t size = name == NULL ? 0 : strlen(name);
    return size > 0 && size <= HOLD_NAME_BYTES_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.:") == size && name[0] != '.';
}

static enum sluice_status hold_put(struct edit *edit, const char *name)
{
    struct map *map = edit->next;
    uint64_t time = 0;
    struct map_hold *hold = map_hold_find(map, name);
    if (!change__number(json_object_get(edit->document, "time"), &time) || time == 0) {
        change__refuse(edit, SLUICE_INVALID, "a hold needs a timestamp");
        return SLUICE_OK;
    }
    if (hold != NULL && hold->time != time) {
        change__refuse(edit, SLUICE_CONFLICT,
                       "the hold %s keeps another time (%llu); remove it first, or choose another "
                       "name",
                       name, (unsigned long long)hold->time);
        return SLUICE_OK;
    }
    if (hold != NULL)
        return SLUICE_OK;
    if (map->hold_count >= MAP_HOLDS_MAX) {
        change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u holds; remove one", MAP_HOLDS_MAX);
        return SLUICE_OK;
    }
    struct map_hold *holds = reallocarray(map->holds, map->hold_count + 1, sizeof(*holds));
    if (holds == NULL)
        return SLUICE_MEMORY;
    map->holds = holds;
    holds[map->hold_count] = (struct map_hold){.name = strdup(name), .time = time, .since = map->epoch + 1};
    if (holds[map->hold_count].name == NULL)
        return SLUICE_MEMORY;
    map->hold_count++;
    return SLUICE_OK;
}

enum sluice_status change__hold(struct edit *edit, const char *what)
{
    struct map *map = edit->next;
    const char *name = json_string_value(json_object_get(edit->document, "name"));
    if (!name_good(name)) {
        change__refuse(
            edit, SLUICE_INVALID,
            "a hold's name must have 1 to %u of the characters a-z A-Z 0-9 _ - . : and must not begin with a dot",
            HOLD_NAME_BYTES_MAX);
        return SLUICE_OK;
    }
    if (strcmp(what, "put") == 0)
        return hold_put(edit, name);
    struct map_hold *hold = map_hold_find(map, name);
    if (hold == NULL) {
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no hold %s", name);
    } else if (strcmp(what, "live") == 0) {
        hold->live = true;
    } else if (strcmp(what, "delete") == 0) {
        free(hold->name);
        size_t at = (size_t)(hold - map->holds);
        memmove(hold, hold + 1, (map->hold_count - at - 1) * sizeof(*hold));
        map->hold_count--;
    } else {
        change__refuse(edit, SLUICE_INVALID, "this release does not support the change \"hold_%.64s\"", what);
    }
    return SLUICE_OK;
}
