#include "core/cluster/changes.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/cluster/balance/balance__.h"
#include "core/cluster/changes__.h"
#include "core/cluster/cluster.h"
#include "core/cluster/healing/healing__.h"
#include "core/cluster/lambda/backfills__.h"
#include "core/cluster/quotas__.h"
#include "core/cluster/shared_pools__.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/mirror.h"
#include "protocol/map/pool_patch.h"
#include "protocol/map/preview.h"
#include "protocol/map/quota.h"
#include "protocol/map/takeover.h"

#define MAP_TEXT_BYTES_MAX (14u << 20)

void change__refuse(struct edit *edit, enum sluice_status outcome, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(edit->change->words, sizeof(edit->change->words), format, arguments);
    va_end(arguments);
    edit->change->outcome = outcome;
}

bool change__number(const json_t *value, uint64_t *out)
{
    if (json_is_integer(value) && json_integer_value(value) >= 0) {
        *out = (uint64_t)json_integer_value(value);
        return true;
    }
    const char *text = json_string_value(value);
    char *end = NULL;
    if (text == NULL || *text < '0' || *text > '9')
        return false;
    *out = strtoull(text, &end, 10);
    return *end == '\0';
}

/* ---- Bootstrap ---- */

static enum sluice_status apply_bootstrap(struct edit *edit)
{
    char error[256];
    if (edit->change->map != NULL) {
        /* Somebody was first, which is what the author wanted too: nothing changes. */
        map_destroy(edit->next);
        edit->next = NULL;
        return SLUICE_OK;
    }
    char *text = json_dumps(json_object_get(edit->document, "map"), JSON_COMPACT);
    if (text == NULL) {
        change__refuse(edit, SLUICE_INVALID, "bootstrap needs a map");
        return SLUICE_OK;
    }
    enum sluice_status status = map_parse(text, strlen(text), &edit->next, error);
    free(text);
    if (status == SLUICE_MEMORY)
        return status;
    if (status != SLUICE_OK)
        change__refuse(edit, status, "%s", error);
    return SLUICE_OK;
}

/* ---- The whole ---- */

static enum sluice_status dispatch(struct edit *edit);

/* The message may have been cut within a character. */
static char *refusal_text(size_t index, char *words)
{
    for (char *at = text_utf8_valid(words, strlen(words)) ? NULL : words; at != NULL && *at != '\0'; at++)
        *at = (unsigned char)*at < 0x80 ? *at : '?';
    json_auto_t *refusal = json_pack("{s:I, s:s}", "refused", (json_int_t)index, "detail", words);
    return json_dumps(refusal, JSON_COMPACT);
}

static enum sluice_status preview(struct edit *edit)
{
    const json_t *changes = json_object_get(edit->document, "changes");
    struct change change = {.map = edit->change->map, .time = edit->change->time};
    size_t count = 0;
    while (count < json_array_size(changes) && change.outcome == SLUICE_OK && edit->next != NULL) {
        struct edit step = {.change = &change, .next = edit->next, .document = json_array_get(changes, count++)};
        enum sluice_status status = dispatch(&step);
        edit->next = step.next;
        free(change.reply);
        change.reply = NULL;
        if (status != SLUICE_OK)
            return status;
        /* A client finishes one pool before it begins the next. */
        const char *prefix = step.next != NULL ? text_of(&step, "prefix") : NULL;
        const struct map_pool *pool = prefix != NULL ? map_pool_find(step.next, prefix, strlen(prefix)) : NULL;
        if (pool != NULL)
            step.next->pools[pool - step.next->pools].state = MAP_POOL_LIVE;
    }
    if (edit->next == NULL) {
        change__refuse(edit, SLUICE_INVALID, "this change has no preview");
        return SLUICE_OK;
    }
    edit->next->epoch++;
    edit->change->reply = change.outcome == SLUICE_OK ? map_format(edit->next) : refusal_text(count - 1, change.words);
    map_destroy(edit->next);
    edit->next = NULL;
    return edit->change->reply != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

static enum sluice_status dispatch(struct edit *edit)
{
    const char *name = text_of(edit, "change");
    if (name == NULL) {
        change__refuse(edit, SLUICE_INVALID, "a change of the map must be a JSON object with a \"change\"");
        return SLUICE_OK;
    }
    if (strcmp(name, "bootstrap") == 0)
        return apply_bootstrap(edit);
    if (edit->next == NULL) {
        change__refuse(edit, SLUICE_UNAVAILABLE, "the cluster has not been bootstrapped yet; try again");
        return SLUICE_OK;
    }
    if (strncmp(name, "image_", 6) == 0 && edit->next->level >= MAP_IMAGE_LEVEL)
        return change__image(edit, name + 6);
    if (change__image_forbids(edit, name))
        return SLUICE_OK;
    if (strcmp(name, PREVIEW_CHANGE) == 0 && edit->next->level >= PREVIEW_LEVEL)
        return preview(edit);
    if (strcmp(name, "node_register") == 0)
        return membership__register(edit);
    if (strcmp(name, "node_add") == 0)
        return membership__add(edit);
    if (strcmp(name, "node_remove") == 0)
        return membership__remove(edit);
    if (strcmp(name, "node_replace") == 0)
        return membership__replace(edit);
    if (strcmp(name, "nodes_observed") == 0 && edit->next->level >= MAP_LEVEL_HEALING)
        return healing__observed(edit);
    if (strcmp(name, "replicas_replace") == 0 && edit->next->level >= MAP_LEVEL_HEALING)
        return healing__replace(edit);
    if (strcmp(name, "rebalance") == 0 && edit->next->level >= MAP_LEVEL_BALANCE)
        return rebalance__apply(edit);
    if (strcmp(name, "balancing_set") == 0 && edit->next->level >= MAP_LEVEL_BALANCE)
        return rebalance__set(edit);
    if (strcmp(name, "cluster_recover") == 0)
        return change__recover(edit);
    if (strcmp(name, "shards_settled") == 0)
        return membership__settled(edit);
    if (strcmp(name, "shard_admit") == 0)
        return membership__admit(edit);
    if (strcmp(name, "pool_begin") == 0)
        return change__pool_begin(edit);
    if (strcmp(name, POOL_PATCH_CHANGE) == 0)
        return change__pool_patch(edit);
    if (strcmp(name, "pool_unshare") == 0 && edit->next->level >= SHARED_POOLS_LEVEL)
        return shared__remove(edit);
    if (strcmp(name, "pool_live") == 0)
        return change__pool_live(edit);
    if (strcmp(name, "pool_abort") == 0 || strcmp(name, "pool_delete") == 0)
        return change__pool_remove(edit, name[5] == 'a');
    if (strcmp(name, "lambda_put") == 0)
        return change__lambda_put(edit);
    if (strcmp(name, "lambda_delete") == 0)
        return change__lambda_delete(edit);
    if (strcmp(name, "lambda_cancel_backfill") == 0 && edit->next->level >= MAP_LEVEL_BACKGROUND)
        return change__backfill_cancel(edit);
    if (strcmp(name, "lambda_next_backfill") == 0 && edit->next->level >= MAP_LEVEL_BACKFILL_QUEUE)
        return change__backfill_next(edit);
    if (strcmp(name, REPLACE_CHANGE) == 0 && edit->next->level >= REPLACE_LEVEL)
        return change__replace(edit);
    if (strcmp(name, REPLACE_STEP) == 0 && edit->next->level >= REPLACE_LEVEL)
        return change__replace_step(edit);
    if (strcmp(name, STAGES_CHANGE) == 0 && edit->next->level >= STAGES_LEVEL)
        return change__lambda_outputs(edit);
    if (strcmp(name, TAKEOVER_CHANGE) == 0 && edit->next->level >= TAKEOVER_LEVEL)
        return change__lambda_takeover(edit);
    if (strcmp(name, "lambda_enable") == 0)
        return change__lambda_enable(edit);
    if (strncmp(name, "lambda_canary_", 14) == 0)
        return change__canary(edit, name + 14);
    if (strcmp(name, "graph_put") == 0)
        return change__graph_put(edit);
    if (strcmp(name, "graph_delete") == 0)
        return change__graph_delete(edit);
    if (strncmp(name, "lambda_key_", 11) == 0)
        return change__lambda_key(edit, name + 11);
    if (strncmp(name, "hold_", 5) == 0)
        return change__hold(edit, name + 5);
    if ((strcmp(name, "quota_put") == 0 || strcmp(name, "quota_delete") == 0) && edit->next->level >= QUOTA_LEVEL)
        return change__quota(edit, name[6] == 'p');
    if (strcmp(name, "mirror_put") == 0 && edit->next->level >= MIRROR_LEVEL)
        return change__mirror_put(edit);
    if (strcmp(name, "mirror_delete") == 0 && edit->next->level >= MIRROR_LEVEL)
        return change__mirror_delete(edit);
    if (strncmp(name, "history_", 8) == 0)
        return change__history(edit, name);
    change__refuse(edit, SLUICE_INVALID, "this release does not support the change \"%.64s\"", name);
    return SLUICE_OK;
}

static enum sluice_status copy_map(struct edit *edit)
{
    char error[256];
    if (edit->change->map == NULL)
        return SLUICE_OK;
    char *text = map_format(edit->change->map);
    enum sluice_status status = text == NULL ? SLUICE_MEMORY : map_parse(text, strlen(text), &edit->next, error);
    free(text);
    return status;
}

/* The new map is what its text says, so that every node and every restart reads the same. */
static enum sluice_status finish(struct edit *edit)
{
    struct change *change = edit->change;
    char error[256];
    if (change->outcome != SLUICE_OK || edit->next == NULL)
        return SLUICE_OK;
    edit->next->epoch++;
    levels__finish(edit);
    /* An image's pools and lambdas are no change of those that the store had. */
    const bool compares = edit->next->image.phase != MAP_IMAGE_LOADING;
    if (compares) {
        change__stamp_selections(edit);
        change__stamp_subscriptions(edit);
        change__stamp_loosenings(edit);
    }
    change->text = !compares || change__follow_stages(edit) == SLUICE_OK ? map_format(edit->next) : NULL;
    if (change->text == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = SLUICE_OK;
    if (strlen(change->text) > MAP_TEXT_BYTES_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "the cluster map would grow beyond %u MiB", MAP_TEXT_BYTES_MAX >> 20);
    else
        status = map_parse(change->text, strlen(change->text), &change->result, error);
    if (status == SLUICE_MEMORY)
        return status;
    if (status != SLUICE_OK)
        change__refuse(edit, SLUICE_INVALID, "the change is not valid: %s", error);
    if (change->outcome != SLUICE_OK) {
        free(change->text);
        change->text = NULL;
    }
    return SLUICE_OK;
}

enum sluice_status change_apply(struct change *self, const char *json, size_t size)
{
    json_error_t where;
    struct edit edit = {.change = self, .document = json_loadb(json, size, 0, &where)};
    self->outcome = SLUICE_OK;
    if (edit.document == NULL) {
        change__refuse(&edit, SLUICE_INVALID, "a change of the map must be JSON: %s at line %d", where.text,
                       where.line);
        return SLUICE_OK;
    }
    enum sluice_status status = copy_map(&edit);
    if (status == SLUICE_OK)
        change__check_owner(&edit);
    if (status == SLUICE_OK && self->outcome == SLUICE_OK)
        status = dispatch(&edit);
    if (status == SLUICE_OK && self->outcome == SLUICE_OK)
        change__check_owner(&edit);
    if (status == SLUICE_OK)
        status = finish(&edit);
    if (edit.next != NULL)
        map_destroy(edit.next);
    json_decref(edit.document);
    if (self->outcome != SLUICE_OK) {
        free(self->reply);
        self->reply = NULL;
    }
    return status;
}

char *cluster_bootstrap(const uint8_t cluster[16], const uint16_t *nodes, size_t node_count, size_t root_shards,
                        uint32_t level, uint64_t time)
{
    struct map map = {.next_shard = 1};
    struct map_pool root = {
        .prefix = (char[]){""}, .kind = MAP_POOL_PERSISTENT, .state = MAP_POOL_LIVE, .replicas = CLUSTER_REPLICAS};
    char *text = NULL, *change = NULL;
    memcpy(map.cluster, cluster, sizeof(map.cluster));
    map.nodes = calloc(node_count, sizeof(*map.nodes));
    if (map.nodes == NULL)
        return NULL;
    map.node_count = node_count;
    for (size_t i = 0; i < node_count; i++)
        map.nodes[i] = (struct map_node){.id = nodes[i], .level_min = 1, .level_max = (uint16_t)level};
    levels__found(&map, level, time);
    map.pools = &root;
    map.pool_count = 1;
    if (change__add_shards(&map, &root, 0, root_shards) == SLUICE_OK)
        text = map_format(&map);
    if (text != NULL && asprintf(&change, "{\"change\":\"bootstrap\",\"map\":%s}", text) < 0)
        change = NULL;
    free(text);
    free(map.shards);
    free(root.shards);
    free(map.nodes);
    return change;
}
