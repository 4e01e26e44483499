/* The cluster map as its JSON document. */
#include <jansson.h>
#include <stdio.h>

#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/files/signature.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/map__.h"
#include "protocol/map/pool_options.h"
#include "protocol/map/takeover.h"
#include "protocol/text/hex.h"
#include "protocol/wire.h"

static json_t *number_text(uint64_t number)
{
    char text[24];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)number);
    return json_string(text);
}

/* These count changes that people make: they stay far below 2^53, but a document that says otherwise is kept whole. */
static json_t *small_number(uint64_t number)
{
    return number < UINT64_C(1) << 53 ? json_integer((json_int_t)number) : number_text(number);
}

/* Takes `item`; jansson's functions answer -1 for a NULL one, which is how running out of memory shows. */
static bool add(json_t *array, json_t *item)
{
    return json_array_append_new(array, item) == 0;
}

static bool set(json_t *object, const char *name, json_t *value)
{
    return json_object_set_new(object, name, value) == 0;
}

static json_t *format_nodes(const struct map *self)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->node_count; i++) {
        const struct map_node *node = &self->nodes[i];
        json_t *addresses = json_array();
        good = addresses != NULL;
        for (size_t k = 0; good && k < node->address_count; k++)
            good = add(addresses, json_string(node->addresses[k]));
        json_t *item = good ? json_pack("{s:i, s:o, s:O}", "id", (int)node->id, "incarnation",
                                        number_text(node->incarnation), "addresses", addresses)
                            : NULL;
        json_decref(addresses);
        if (item != NULL && node->state != MAP_NODE_UP)
            good = set(item, "state", json_string(map_node_state_name(node->state)));
        if (item != NULL && good && node->level_max > 1)
            good = set(item, "levels", json_pack("[i, i]", (int)node->level_min, (int)node->level_max));
        if (item != NULL && good && node->compute)
            good = set(item, "role", json_string(map_role_name(true)));
        if (item != NULL && good && node->labels[0] != '\0')
            good = set(item, "labels", json_string(node->labels));
        if (item != NULL && good && node->absence != MAP_NODE_PRESENT)
            good = set(item, "absence", json_string(map_absence_name(node->absence)));
        if (item != NULL && good && node->low_space)
            good = set(item, "low_space", json_true());
        if (item != NULL && good && node->capacity_bytes != 0)
            good = set(item, "capacity_bytes", number_text(node->capacity_bytes));
        good = add(array, item) && good;
    }
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

json_t *map_deltas_json(const struct map_pool *pool)
{
    if (pool->delta_codecs == 0 && pool->delta_chain == 0 && pool->delta_lambda == NULL)
        return NULL;
    json_t *deltas = json_object(), *codecs = pool->delta_codecs == 0 ? NULL : json_array();
    for (unsigned codec = 1; codecs != NULL && codec <= WIRE_CODEC_MAX; codec++)
        if (map_pool_takes(pool, codec))
            json_array_append_new(codecs, json_string(wire_codec_name(codec)));
    if (codecs != NULL)
        json_object_set_new(deltas, "codecs", codecs);
    if (pool->delta_lambda != NULL)
        json_object_set_new(deltas, "lambda", json_string(pool->delta_lambda));
    if (pool->delta_chain != 0)
        json_object_set_new(deltas, "chain", json_integer(pool->delta_chain));
    return deltas;
}

static json_t *format_pools(const struct map *self)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->pool_count; i++) {
        const struct map_pool *pool = &self->pools[i];
        json_t *shards = json_array();
        good = shards != NULL;
        for (size_t k = 0; good && k < pool->shard_count; k++)
            good = add(shards, json_integer(pool->shards[k]));
        if (good)
            good = add(array, json_pack("{s:s, s:s, s:s, s:i, s:s?, s:O}", "prefix", pool->prefix, "kind",
                                        map_pool_kind_name(pool->kind), "state", map_pool_state_name(pool->state),
                                        "replicas", (int)pool->replicas, "affinity", pool->affinity, "shards", shards));
        good = good && pool_options_write(pool, POOL_SETTING, json_array_get(array, i));
        good = good && map__write_shared_pools(pool, json_array_get(array, i));
        if (good && pool->former_replicas != 0)
            good = set(json_array_get(array, i), "former_replicas", json_integer(pool->former_replicas));
        json_decref(shards);
    }
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *format_replicas(const struct map_replica *replicas, size_t count)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < count; i++) {
        json_t *item =
            json_pack("{s:i, s:o}", "node", (int)replicas[i].node, "incarnation", number_text(replicas[i].incarnation));
        if (item != NULL && replicas[i].since != 0)
            good = set(item, "since", number_text(replicas[i].since));
        if (item != NULL && good && replicas[i].reserved_bytes != 0)
            good = set(item, "reserved_bytes", number_text(replicas[i].reserved_bytes));
        good = add(array, item) && good;
    }
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *format_mask(uint64_t mask)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (unsigned node = 0; good && node < 64; node++)
        if ((mask >> node & 1) != 0)
            good = add(array, json_integer((json_int_t)node));
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

/* What only a shard that has moved has to say is left out otherwise: there may be thousands of them. */
static json_t *format_shard(const struct map_shard *shard)
{
    json_t *item = json_pack("{s:I, s:o, s:o}", "id", (json_int_t)shard->id, "epoch", small_number(shard->epoch),
                             "replicas", format_replicas(shard->replicas, shard->replica_count));
    bool good = item != NULL;
    if (good && shard->leaving_count > 0)
        good = set(item, "leaving", format_replicas(shard->leaving, shard->leaving_count));
    if (good && shard->founders != map_wanted(shard))
        good = set(item, "founders", format_mask(shard->founders));
    if (good && shard->moving != 0)
        good = set(item, "moving", small_number(shard->moving));
    if (good && shard->shrinking)
        good = set(item, "shrinking", json_true());
    if (good && shard->busy)
        good = set(item, "busy", json_true());
    if (good && shard->bytes != 0)
        good = set(item, "bytes", number_text(shard->bytes));
    if (good)
        return item;
    json_decref(item);
    return NULL;
}

static json_t *format_shards(const struct map *self)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->shard_count; i++)
        good = add(array, format_shard(&self->shards[i]));
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *format_watches(const struct map_lambda *lambda)
{
    json_t *watches = json_array();
    bool good = watches != NULL;
    for (size_t i = 0; good && i < lambda->watch_count; i++)
        good = add(watches,
                   json_pack("{s:i, s:s}", "kind", lambda->watches[i].kind, "pattern", lambda->watches[i].pattern));
    if (good)
        return watches;
    json_decref(watches);
    return NULL;
}

static json_t *format_replace(const struct map_replace *self)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:s}", "phase", number_text(self->phase), "from", number_text(self->from_ns),
                     "to", number_text(self->to_ns), "pins_until", number_text(self->pins_until_ns), "refusal",
                     self->refusal);
}

static json_t *format_background(const struct map_background *self)
{
    json_t *item = json_pack("{s:o, s:o, s:o, s:b}", "from", number_text(self->from_ns), "to", number_text(self->to_ns),
                             "started_ns", number_text(self->started_ns), "cancelled", self->cancelled);
    if (item == NULL || ((self->pins == NULL || set(item, LAMBDA_PINS, json_deep_copy(self->pins))) &&
                         (self->replace.phase == REPLACE_NONE || set(item, "replace", format_replace(&self->replace)))))
        return item;
    json_decref(item);
    return NULL;
}

static json_t *format_backgrounds(const struct map_background *self)
{
    json_auto_t *list = json_array();
    while (self != NULL && json_array_append_new(list, format_background(self)) == 0)
        self = self->next;
    return self == NULL ? json_incref(list) : NULL;
}

static json_t *format_lambda(const struct map_lambda *lambda, uint32_t level)
{
    json_t *item = json_pack("{s:s, s:o, s:s, s:s, s:s, s:s, s:b, s:o, s:o, s:o, s:s*, s:s*, s:s*, s:s*, s:s*, s:s*}",
                             "name", lambda->name, "version", small_number(lambda->version), "sha256", lambda->sha256,
                             "config", lambda->config, "placement", lambda->placement, "isolation", lambda->isolation,
                             "enabled", lambda->enabled ? 1 : 0, "registered_ns", number_text(lambda->registered_ns),
                             "size", small_number(lambda->size), "watches", format_watches(lambda), "image",
                             lambda->image, "before", lambda->before, "signature", lambda->signature, "signed_by",
                             lambda->signed_by, "order", lambda->order, "crashed", lambda->crashed);
    bool good = item != NULL && lambda_options_write(&lambda->options, false, item);
    if (level < LAMBDA_DELETES_LEVEL)
        (void)json_object_del(item, LAMBDA_DELETES);
    if (good && lambda->permissions != NULL)
        good = set(item, "permissions", json_deep_copy(lambda->permissions));
    if (good && lambda->identity != 0)
        good = set(item, "identity", number_text(lambda->identity));
    if (good && lambda->first_name != NULL)
        good = set(item, "first_name", json_string(lambda->first_name));
    if (good && lambda->serving != NULL)
        good = set(item, "serving", json_string(lambda->serving));
    if (good && lambda->disabled_ns != 0)
        good = set(item, "disabled_ns", number_text(lambda->disabled_ns));
    if (good && lambda->missed_ns != 0)
        good = set(item, STAGES_MISSED, number_text(lambda->missed_ns));
    if (good && lambda->suspect_ns != 0)
        good = set(item, STAGES_SUSPECT, number_text(lambda->suspect_ns));
    if (good && lambda->selection_ns != 0)
        good = set(item, "selection_ns", number_text(lambda->selection_ns));
    if (good && lambda->from_ns != 0)
        good = set(item, "from", number_text(lambda->from_ns));
    if (good && lambda->background.started_ns != 0)
        good = set(item, "background", format_background(&lambda->background));
    if (good && lambda->background.next != NULL)
        good = set(item, "next_backfills", format_backgrounds(lambda->background.next));
    if (good && json_array_size(lambda->incomplete) > 0)
        good = set(item, "incomplete_backfills", json_deep_copy(lambda->incomplete));
    if (good && lambda->outputs != NULL)
        good = set(item, STAGES_OUTPUTS, json_deep_copy(lambda->outputs));
    if (good && lambda->output_times != NULL)
        good = set(item, STAGES_TIMES, json_deep_copy(lambda->output_times));
    if (good && lambda->joins != NULL)
        good = set(item, JOINS_MEMBER, json_deep_copy(lambda->joins));
    if (good && lambda->from_cancelled)
        good = set(item, "from_cancelled", json_true());
    if (good && lambda->former.registered_ns != 0)
        good = set(item, "former",
                   json_pack("{s:o, s:o, s:b}", "from_ns", number_text(lambda->former.from_ns), "registered_ns",
                             number_text(lambda->former.registered_ns), "narrowed", lambda->former.narrowed));
    if (good && lambda->former.after_ns != 0)
        good = set(item, "backlog",
                   json_pack("{s:o, s:o, s:o}", "after_ns", number_text(lambda->former.after_ns), "from_ns",
                             number_text(lambda->former.earlier_from_ns), "registered_ns",
                             number_text(lambda->former.earlier_registered_ns)));
    if (good && lambda->pins != NULL)
        good = set(item, LAMBDA_PINS, json_deep_copy(lambda->pins));
    if (good && lambda->pins_until_ns != 0)
        good = set(item, "pins_until_ns", number_text(lambda->pins_until_ns));
    if (good && lambda->share != 0)
        good = set(item, "share", json_integer(lambda->share));
    if (good && lambda->canary != NULL)
        good = set(item, "canary", format_lambda(lambda->canary, level));
    if (good)
        return item;
    json_decref(item);
    return NULL;
}

char *takeover_format(const struct map_lambda *lambda)
{
    struct map_lambda alone = *lambda;
    alone.before = alone.serving = NULL;
    alone.canary = NULL;
    json_auto_t *item = format_lambda(&alone, LAMBDA_DELETES_LEVEL);
    return item != NULL && set(item, LAMBDA_DELETES, json_boolean(lambda->options.deletes))
               ? json_dumps(item, JSON_COMPACT)
               : NULL;
}

static json_t *format_lambdas(const struct map *self)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->lambda_count; i++)
        good = add(array, format_lambda(&self->lambdas[i], self->level));
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *format_holds(const struct map *self)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->hold_count; i++) {
        const struct map_hold *hold = &self->holds[i];
        good = add(array, json_pack("{s:s, s:o, s:o, s:b}", "name", hold->name, "time", number_text(hold->time),
                                    "since", small_number(hold->since), "live", hold->live ? 1 : 0));
    }
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *format_graphs(const struct map *self)
{
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->graph_count; i++)
        good = add(array, json_pack("{s:s, s:s}", "name", self->graphs[i].name, "document", self->graphs[i].document));
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

static json_t *format_keys(const struct map *self)
{
    char text[SIGNATURE_KEY_TEXT_BYTES + 1];
    json_t *array = json_array();
    bool good = array != NULL;
    for (size_t i = 0; good && i < self->key_count; i++) {
        signature_key_text(self->keys[i].bytes, text);
        good = add(array, json_pack("{s:s, s:s}", "name", self->keys[i].name, "public_key", text));
    }
    if (good)
        return array;
    json_decref(array);
    return NULL;
}

char *map_format(const struct map *self)
{
    char cluster[33];
    hex_write(self->cluster, sizeof(self->cluster), cluster);
    /* json_pack releases what it was given when one of them is NULL. */
    json_t *document =
        json_pack("{s:i, s:o, s:s, s:I, s:o, s:o, s:o, s:o}", "format", MAP_FORMAT, "epoch", small_number(self->epoch),
                  "cluster", cluster, "next_shard", (json_int_t)self->next_shard, "nodes", format_nodes(self), "pools",
                  format_pools(self), "shards", format_shards(self), "lambdas", format_lambdas(self));
    bool good = document != NULL;
    if (good && self->level > 1)
        good = set(document, "level", json_integer((json_int_t)self->level));
    /* At the first level members are fixed, and the readers of then know no more. */
    if (good && self->level > 1 && self->group.replica_count > 0)
        good = set(document, "map_group", format_shard(&self->group));
    if (good && self->hold_count > 0)
        good = set(document, "holds", format_holds(self));
    if (good && self->graph_count > 0)
        good = set(document, "graphs", format_graphs(self));
    if (good && self->key_count > 0)
        good = set(document, "lambda_keys", format_keys(self));
    if (good && self->recovery.generation != 0)
        good = set(document, "recovery",
                   json_pack("{s:I, s:o, s:I}", "generation", (json_int_t)self->recovery.generation, "survivors",
                             number_text(self->recovery.survivors), "shard", (json_int_t)self->recovery.shard));
    if (good && self->heals_by_default)
        good = set(document, "heals_by_default", json_true());
    if (good && self->balancing)
        good = set(document, "balancing", json_true());
    if (good && self->loosened_known_ns != 0)
        good = set(document, "loosened_known_ns", number_text(self->loosened_known_ns));
    if (good && self->unsubscribed.time_ns != 0)
        good = set(document, "unsubscribed_ns", number_text(self->unsubscribed.time_ns)) &&
               set(document, "unsubscribed", json_string(self->unsubscribed.lambda));
    good = good && map__write_history(self, document) && map__write_image(self, document);
    good = good && map__write_quotas(self, document) && map__write_mirrors(self, document);
    char *text = good ? json_dumps(document, JSON_COMPACT) : NULL;
    json_decref(document);
    return text;
}
