/* The changes named "image_*", which take the map through the restore of an image (docs/design/images.md).
 *
 * Each change names the `since` of the restore that it belongs to. It is refused if another one has begun, so a
 * change that is logged twice, or late, does no harm. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/cluster/changes__.h"
#include "core/cluster/restore__.h"
#include "protocol/map/mirror.h"

/* An image's numbers must leave room for the restored cluster's own. */
constexpr uint64_t EPOCH_MAX = UINT64_C(1) << 33;

static void refuse_step(struct edit *edit, const char *why)
{
    change__refuse(edit, SLUICE_CONFLICT, "%s; run the restore again", why);
}

static bool read_id(struct edit *edit, const char *name, char out[MAP_BACKUP_ID_BYTES])
{
    const char *text = text_of(edit, name);
    if (text != NULL && strlen(text) == MAP_BACKUP_ID_BYTES - 1) {
        memcpy(out, text, MAP_BACKUP_ID_BYTES);
        return true;
    }
    change__refuse(edit, SLUICE_INVALID, "\"%s\" must be the ID of a backup", name);
    return false;
}

static uint32_t omitted_of(const struct edit *edit)
{
    return (uint32_t)json_integer_value(json_object_get(edit->document, "omitted"));
}

/* --- The image's map --- */

/* The restored cluster must not act for the original, so its own mirrors wait for a command. Those that another
 * cluster runs lose their ends here. They then fail until they are resumed, which keeps a target's newer keys. */
static bool pause_mirrors(json_t *document)
{
    json_t *mirrors = json_object_get(document, "mirrors");
    for (size_t i = json_array_size(mirrors); i-- > 0;) {
        json_t *end = json_array_get(mirrors, i);
        json_t *remote = json_object_get(end, "remote");
        if (remote != NULL && (json_object_set(end, "paused", remote) != 0 || json_object_del(end, "remote") != 0))
            return false;
        if (json_object_get(end, "paused") == NULL)
            (void)json_array_remove(mirrors, i);
    }
    return true;
}

static void omit(json_t *document, uint32_t omitted)
{
    if ((omitted & MAP_IMAGE_LAMBDAS) != 0) {
        (void)json_array_clear(json_object_get(document, "lambdas"));
        (void)json_object_del(document, "graphs");
        (void)json_object_del(document, "lambda_keys");
    }
    if ((omitted & MAP_IMAGE_HOLDS) != 0)
        (void)json_object_del(document, "holds");
    if ((omitted & MAP_IMAGE_MIRRORS) != 0)
        (void)json_object_del(document, "mirrors");
}

static void omit_selectors(struct map *map)
{
    for (size_t i = 0; i < map->pool_count; i++)
        map->pools[i].selector[0] = '\0';
    for (size_t i = 0; i < map->lambda_count; i++)
        for (struct map_lambda *lambda = &map->lambdas[i]; lambda != NULL; lambda = lambda->canary)
            lambda->options.selector[0] = '\0';
}

/* `*out` stays NULL after a refusal. */
static enum sluice_status read_map(struct edit *edit, uint32_t omitted, bool discards, struct map **out)
{
    char error[256] = "it is missing";
    json_t *document = json_object_get(edit->document, "map");
    omit(document, omitted);
    char *text = json_is_object(document) && pause_mirrors(document) ? json_dumps(document, JSON_COMPACT) : NULL;
    enum sluice_status status = json_is_object(document) ? SLUICE_MEMORY : SLUICE_INVALID;
    if (text != NULL)
        status = map_parse(text, strlen(text), out, error);
    free(text);
    if (status == SLUICE_MEMORY)
        return status;
    if (status != SLUICE_OK) {
        change__refuse(edit, SLUICE_INVALID, "the backup's cluster map is not valid: %s", error);
        return SLUICE_OK;
    }
    if ((*out)->level > edit->next->level)
        change__refuse(edit, SLUICE_CONFLICT, "the backup is of a newer release; upgrade all nodes first");
    else if ((*out)->level < MAP_IMAGE_LEVEL || (*out)->epoch > EPOCH_MAX || (*out)->next_shard > MAP_IMAGE_SHARD_MAX)
        change__refuse(edit, SLUICE_INVALID, "the backup's cluster map has a level, epoch or shard that no store has");
    else if (discards && MAX(edit->next->image.restores, (*out)->image.restores) == MAP_IMAGE_RESTORES_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "this store or the backup's has reached the limit of %u restores",
                       MAP_IMAGE_RESTORES_MAX);
    else if ((omitted & MAP_IMAGE_SELECTORS) != 0)
        omit_selectors(*out);
    if (edit->change->outcome != SLUICE_OK) {
        map_destroy(*out);
        *out = NULL;
    }
    return SLUICE_OK;
}

/* A shard keeps the nodes that this restore has given it. It is founded on one of them, and then moves to all. */
static enum sluice_status place(struct map *map, const struct map *before)
{
    size_t first = 0;
    for (const struct map_shard *known;
         before != NULL && first < map->shard_count && (known = map_shard_find(before, map->shards[first].id)) != NULL;
         first++) {
        struct map_shard *shard = &map->shards[first];
        const struct map_shard own = *shard;
        *shard = *known;
        shard->epoch = own.epoch;
        shard->pool = own.pool;
    }
    for (struct map_shard *shard = map->shards + first; shard < map->shards + map->shard_count; shard++)
        *shard = (struct map_shard){.id = shard->id, .epoch = shard->epoch, .pool = shard->pool};
    const enum sluice_status status = replicas__place_new(map, first);
    for (struct map_shard *shard = map->shards + first; shard < map->shards + map->shard_count; shard++) {
        shard->founders = UINT64_C(1) << shard->replicas[0].node;
        shard->moving = map->image.since;
        for (size_t i = 0; i < shard->replica_count; i++) {
            shard->replicas[i].since = map->image.since;
            if (i > 0)
                shard->replicas[i].incarnation = 0;
        }
    }
    return status;
}

/* Takes `map`, which gets what belongs to this cluster, and becomes the next one. Shards have recorded the epochs and
 * the generation of the original's maps, so those must not fall. */
static enum sluice_status adopt(struct edit *edit, struct map *map, bool keeps_placement)
{
    struct map *own = edit->next;
    const uint64_t generation = map_stamp_generation(map);
    const struct map image = *map;
    memcpy(map->cluster, own->cluster, sizeof(map->cluster));
    map->epoch = MAX(map->epoch, own->epoch);
    map->next_shard = MAX(map->next_shard, own->next_shard);
    map->group = own->group;
    map->recovery = own->recovery;
    map->heals_by_default = own->heals_by_default;
    map->balancing = own->balancing;
    map->image = own->image;
    map->image.recoveries = generation - MIN(generation, own->recovery.generation);
    map->image.copied_ns = map_image_copied_ns(&image);
    map->nodes = own->nodes;
    map->node_count = own->node_count;
    map->history = own->history;
    own->nodes = image.nodes;
    own->node_count = image.node_count;
    own->history = image.history;
    edit->next = map;
    levels__raise(map);
    const enum sluice_status status = place(map, keeps_placement ? own : NULL);
    map_destroy(own);
    return status;
}

/* --- The steps --- */

static bool has_live_mirror(const struct map *map)
{
    for (size_t i = 0; i < map->mirror_count; i++)
        if (!mirror_is_paused(&map->mirrors[i]))
            return true;
    return false;
}

/* A store that an image of the same chain has filled has nothing of its own, until either cluster resumes a mirror.
 * One that took the image's versions may have. */
static enum sluice_status close_store(struct edit *edit)
{
    struct map *own = edit->next;
    struct map *map = NULL;
    char first[MAP_BACKUP_ID_BYTES];
    const enum sluice_status status =
        read_id(edit, "first", first) ? read_map(edit, omitted_of(edit), true, &map) : SLUICE_OK;
    if (map != NULL && restore__has_nodes(edit, map) &&
        ((own->image.at_ns != 0 && strcmp(own->history.restore.first, first) == 0 && !has_live_mirror(own)) ||
         restore__drops_nothing(edit, map))) {
        own->image.phase = MAP_IMAGE_CLOSED;
        own->image.since = own->epoch + 1;
    }
    map_destroy(map);
    return status;
}

static void start_history(struct edit *edit)
{
    const struct map_restore restore = edit->next->history.restore;
    change__history_start(edit, MAP_HISTORY_RESTORED);
    edit->next->history.restore = restore;
}

static enum sluice_status discard(struct edit *edit)
{
    struct map *map = NULL;
    struct map_restore restore = {0};
    const enum sluice_status status =
        read_id(edit, "first", restore.first) ? read_map(edit, omitted_of(edit), true, &map) : SLUICE_OK;
    if (map == NULL || !restore__has_nodes(edit, map)) {
        map_destroy(map);
        return status;
    }
    struct map *own = edit->next;
    own->epoch = MAX(own->epoch, map->epoch);
    own->image = (struct map_image){.phase = MAP_IMAGE_LOADING,
                                    .omitted = omitted_of(edit),
                                    .since = own->epoch + 1,
                                    .restores = MAX(own->image.restores, map->image.restores) + 1};
    own->history.restore = restore;
    start_history(edit);
    return adopt(edit, map, false);
}

/* The BEGIN block of an image. */
static void begin_image(struct edit *edit)
{
    struct map_restore *restore = &edit->next->history.restore;
    const char *previous = text_of(edit, "previous");
    char id[MAP_BACKUP_ID_BYTES];
    if (!read_id(edit, "id", id) || strcmp(id, restore->current) == 0)
        return;
    if (previous == NULL ? strcmp(id, restore->first) != 0 || restore->current[0] != '\0'
                         : strcmp(previous, restore->last) != 0 || strcmp(previous, restore->current) != 0)
        refuse_step(edit, "this backup does not continue the last one that was restored here");
    else
        memcpy(restore->current, id, sizeof(id));
}

/* A MAP block. Until the chain's first one, the map is that of its last image, whose shards may differ. */
static enum sluice_status take_map(struct edit *edit)
{
    struct map_image *image = &edit->next->image;
    struct map *map = NULL;
    const uint64_t before = image->at_ns;
    uint64_t at = 0;
    if (!change__number(json_object_get(edit->document, "at_ns"), &at) || at == 0 || at > edit->change->time) {
        change__refuse(edit, SLUICE_INVALID, "the time of the backup's cluster map is missing or in the future");
        return SLUICE_OK;
    }
    if (at < before)
        return SLUICE_OK;
    image->at_ns = at;
    if (!map_image_read_spans(image, json_object_get(edit->document, "spans"))) {
        change__refuse(edit, SLUICE_INVALID, "the backup's timeline is not valid");
        return SLUICE_OK;
    }
    const enum sluice_status status = read_map(edit, image->omitted, false, &map);
    return map == NULL ? status : adopt(edit, map, before != 0);
}

/* The END block of an image. */
static void end_image(struct edit *edit)
{
    struct map_restore *restore = &edit->next->history.restore;
    uint64_t at = 0;
    if (!change__number(json_object_get(edit->document, "at_ns"), &at) || at != edit->next->image.at_ns) {
        refuse_step(edit, "a block of the backup is missing");
        return;
    }
    memcpy(restore->last, restore->current, sizeof(restore->last));
    restore->until_ns = at;
}

/* A pool's replica count or selector may have changed since the map that placed its shards. */
static enum sluice_status found(struct edit *edit)
{
    struct map *map = edit->next;
    if (!map_image_is_loaded(map)) {
        refuse_step(edit, "the end of the backup is missing");
        return SLUICE_OK;
    }
    map->image.phase = MAP_IMAGE_COPYING;
    for (size_t i = 0; i < map->shard_count; i++)
        map->shards[i].moving = map->epoch + 1;
    return replicas__replan(edit);
}

static void resume(struct edit *edit)
{
    struct map_image *image = &edit->next->image;
    image->phase = MAP_IMAGE_NONE;
    if (image->at_ns != 0 && image->resumed_ns == 0)
        image->resumed_ns = edit->change->time;
}

static void open_store(struct edit *edit)
{
    struct map *map = edit->next;
    if (map->image.phase == MAP_IMAGE_COPYING) {
        if (map_image_shards_left(map) > 0) {
            refuse_step(edit, "the placement of a shard has changed");
            return;
        }
        map->history.restore.current[0] = '\0';
        start_history(edit);
    }
    map->image.phase = MAP_IMAGE_PAUSED;
    if (!json_is_true(json_object_get(edit->document, "paused")))
        resume(edit);
}

static enum sluice_status load(struct edit *edit, const char *step)
{
    if (strcmp(step, "map") == 0)
        return take_map(edit);
    if (strcmp(step, "found") == 0)
        return found(edit);
    if (strcmp(step, "begin") == 0)
        begin_image(edit);
    else if (strcmp(step, "end") == 0)
        end_image(edit);
    else
        refuse_step(edit, "another restore into this store is running");
    return SLUICE_OK;
}

enum sluice_status change__image(struct edit *edit, const char *step)
{
    const struct map_image *image = &edit->next->image;
    const enum map_image_phase phase = image->phase;
    uint64_t since = 0;
    if (!change__number(json_object_get(edit->document, "since"), &since) || since != image->since)
        refuse_step(edit, "another restore into this store has begun");
    else if (strcmp(step, "close") == 0 && phase != MAP_IMAGE_LOADING && phase != MAP_IMAGE_COPYING)
        return close_store(edit);
    else if (strcmp(step, "reopen") == 0 && phase == MAP_IMAGE_CLOSED)
        resume(edit);
    else if (strcmp(step, "discard") == 0 && map_image_closes(image))
        return discard(edit);
    else if (image->interrupted)
        refuse_step(edit, "a node has restarted during the restore");
    else if (phase == MAP_IMAGE_LOADING)
        return load(edit, step);
    else if (strcmp(step, "open") == 0 && (phase == MAP_IMAGE_COPYING || phase == MAP_IMAGE_PAUSED))
        open_store(edit);
    else
        refuse_step(edit, "the restore is not at this step");
    return SLUICE_OK;
}

bool change__image_forbids(struct edit *edit, const char *name)
{
    static const char *const allowed[] = {"node_register", "shards_settled", "shard_admit", "cluster_recover"};
    bool forbids = map_image_closes(&edit->next->image);
    for (size_t i = 0; i < sizeof(allowed) / sizeof(allowed[0]); i++)
        forbids = forbids && strcmp(name, allowed[i]) != 0;
    if (forbids)
        change__refuse(edit, SLUICE_CONFLICT, "%s", map_image_explain(&edit->next->image));
    return forbids;
}
