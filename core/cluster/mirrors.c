/* The changes that add, update and remove the end of a mirror. */
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/map/mirror.h"

static bool same_member(const struct map_mirror *a, const struct map_mirror *b, const char *name)
{
    const json_t *left = json_object_get(a->document, name), *right = json_object_get(b->document, name);
    return left == right || json_equal(left, right);
}

static enum sluice_status update(struct edit *edit, struct map_mirror *end, const struct map_mirror *wanted)
{
    if (end->target != wanted->target || !same_member(end, wanted, "prefix") ||
        !same_member(end, wanted, "peer_prefix")) {
        change__refuse(edit, SLUICE_CONFLICT,
                       "the mirror %s exists with another direction or prefix; remove it, or choose another name",
                       end->name);
        return SLUICE_OK;
    }
    json_object_del(wanted->document, "id");
    json_object_del(wanted->document, "subject");
    return json_object_update(end->document, wanted->document) == 0 ? SLUICE_OK : SLUICE_MEMORY;
}

static bool admits(struct edit *edit, const struct map_mirror *wanted)
{
    const struct map *map = edit->next;
    const struct map_mirror *writer = wanted->target ? mirror_overlapping(map, true, wanted->prefix) : NULL;
    size_t of_subject = 0;
    for (size_t i = 0; i < map->mirror_count; i++)
        of_subject += same_member(&map->mirrors[i], wanted, "subject");
    /* Without its ID, which would let the caller pose as that mirror. */
    if (writer != NULL)
        change__refuse(edit, SLUICE_CONFLICT, "a prefix has one writing site, and the mirror %.*s already writes there",
                       (int)strcspn(writer->name, "@"), writer->name);
    else if (json_object_get(wanted->document, "subject") == NULL && of_subject >= MIRROR_OWN_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "a cluster runs at most %u mirrors; remove one", MIRROR_OWN_MAX);
    else if (of_subject >= MIRROR_SUBJECT_ENDS_MAX(map->level) || map->mirror_count >= MIRROR_ENDS_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u ends of mirrors, and %u for one token subject",
                       MIRROR_ENDS_MAX, MIRROR_SUBJECT_ENDS_MAX(map->level));
    else
        return true;
    return false;
}

enum sluice_status change__mirror_put(struct edit *edit)
{
    struct map *map = edit->next;
    struct map_mirror wanted;
    if (!mirror_end_read(json_object_get(edit->document, "end"), &wanted)) {
        change__refuse(edit, SLUICE_INVALID, "the end of the mirror is malformed");
        return SLUICE_OK;
    }
    struct map_mirror *end = mirror_find(map, wanted.name);
    if (end != NULL)
        return update(edit, end, &wanted);
    if (!admits(edit, &wanted))
        return SLUICE_OK;
    struct map_mirror *ends = reallocarray(map->mirrors, map->mirror_count + 1, sizeof(*ends));
    if (ends == NULL)
        return SLUICE_MEMORY;
    map->mirrors = ends;
    json_incref(wanted.document);
    ends[map->mirror_count++] = wanted;
    return SLUICE_OK;
}

/* By ID, so that a late repetition cannot remove a later end of the same name. */
enum sluice_status change__mirror_delete(struct edit *edit)
{
    struct map *map = edit->next;
    uint64_t id = (uint64_t)json_integer_value(json_object_get(edit->document, "id"));
    size_t kept = 0;
    for (size_t i = 0; i < map->mirror_count; i++) {
        if (map->mirrors[i].id == id)
            json_decref(map->mirrors[i].document);
        else
            map->mirrors[kept++] = map->mirrors[i];
    }
    map->mirror_count = kept;
    return SLUICE_OK;
}
