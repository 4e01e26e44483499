/* What a cluster map's document says of lambdas, their graphs and who may sign them. */
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/batches.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/files/signature.h"
#include "protocol/lambda/graph/graph.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/map/map__.h"
#include "protocol/map/rename.h"
#include "protocol/map/takeover.h"
#include "protocol/wire.h"

#define LAMBDAS_MAX 4096u

const char *map_lambda_name_error(const char *name)
{
    size_t size = name == NULL ? 0 : strlen(name);
    _Static_assert(MAP_LAMBDA_NAME_BYTES_MAX == 48, "as the sentence says");
    return size > 0 && size <= MAP_LAMBDA_NAME_BYTES_MAX && name[0] != '.' &&
                   strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.") == size
               ? NULL
               : "a lambda's name must have 1 to 48 of the characters a-z A-Z 0-9 _ - . and must not begin with a dot";
}

bool map_watch_is_fan_in(int kind, const char *pattern)
{
    return kind == MAP_WATCH_TIMED && strncmp(pattern, "fan-in ", 7) == 0;
}

bool map_loads(const char *selector, bool compute, const char *labels)
{
    return selector[0] == '\0' ? !compute : selector_matches(selector, labels);
}

uint64_t map_loaders(const struct map *self, const char *selector)
{
    uint64_t mask = 0;
    for (size_t i = 0; i < self->node_count; i++) {
        const struct map_node *node = &self->nodes[i];
        if (node->id < 64 && (node->state == MAP_NODE_UP || node->state == MAP_NODE_DRAINING) &&
            map_loads(selector, node->compute, node->labels))
            mask |= UINT64_C(1) << node->id;
    }
    return mask;
}

static enum sluice_status read_watches(const struct map__reading *reading, const json_t *item,
                                       struct map_lambda *lambda)
{
    const json_t *array = NULL;
    enum sluice_status status = map__array_of(reading, item, "a lambda", "watches", MAP__ITEMS_MAX,
                                              sizeof(*lambda->watches), &lambda->watches, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        const json_t *entry = json_array_get(array, i);
        uint64_t kind = 0, last = reading->map->level < MAP_LEVEL_DELTAS ? WIRE_PATTERN_REGEX : MAP_WATCH_DELTAS;
        last = reading->map->level >= MAP_LEVEL_IDENTITY ? MAP_WATCH_TIMED : last;
        lambda->watch_count = i + 1;
        status = map__number_of(reading, entry, "a watch", "kind", WIRE_PATTERN_KEY, last, &kind);
        lambda->watches[i].kind = (int)kind;
        if (status == SLUICE_OK)
            status =
                map__text_of(reading, entry, "a watch", "pattern", WIRE_KEY_BYTES_MAX, &lambda->watches[i].pattern);
    }
    return status;
}

static enum sluice_status read_sha256(const struct map__reading *reading, const json_t *item, struct map_lambda *lambda)
{
    const char *text = json_string_value(json_object_get(item, "sha256"));
    if (text == NULL || strlen(text) != sizeof(lambda->sha256) - 1 ||
        strspn(text, "0123456789abcdef") != sizeof(lambda->sha256) - 1)
        return map__refuse(reading, "cluster map: a lambda needs \"sha256\", 64 hexadecimal digits");
    memcpy(lambda->sha256, text, sizeof(lambda->sha256));
    return SLUICE_OK;
}

static enum sluice_status check_timed(const struct map__reading *reading, const struct map_lambda *lambda)
{
    for (size_t i = 0; i < lambda->watch_count; i++) {
        const char *text = lambda->watches[i].pattern;
        if (lambda->watches[i].kind != MAP_WATCH_TIMED)
            continue;
        if (strcmp(lambda->placement, "all") == 0)
            return map__refuse(reading, "lambda %.64s: the placement \"all\" allows no timers, windows or fan-in",
                               lambda->name);
        if (strncmp(text, "window ", 7) != 0 && !map_watch_is_fan_in(MAP_WATCH_TIMED, text))
            continue;
        if (lambda->options.label[0] != '\0')
            return map__refuse(
                reading, "lambda %.64s: windows and fan-in need a run for every version, so they allow no label filter",
                lambda->name);
        const bool bans_batches = reading->map->level < BATCH_SPLIT_LEVEL;
        if ((lambda->options.batch > 1 && bans_batches) || strcmp(map_lambda_order(lambda), "latest") == 0)
            return map__refuse(
                reading, "lambda %.64s: windows and fan-in need a run for every event, so they %s", lambda->name,
                bans_batches ? "allow neither batches nor the order \"latest\"" : "do not allow the order \"latest\"");
    }
    return SLUICE_OK;
}

static enum sluice_status check_selector(const struct map__reading *reading, const struct map_lambda *lambda)
{
    if (lambda->options.selector[0] == '\0')
        return SLUICE_OK;
    if (strcmp(lambda->placement, "all") == 0)
        return map__refuse(reading,
                           "lambda %.64s: the placement \"all\" runs on every replica, so it allows no selector",
                           lambda->name);
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (lambda->watches[i].kind == MAP_WATCH_DELTAS)
            return map__refuse(reading,
                               "lambda %.64s: a delta codec runs on the replicas of its pool, so it allows no selector",
                               lambda->name);
    return SLUICE_OK;
}

static enum sluice_status read_permissions(const struct map__reading *reading, const json_t *item,
                                           struct map_lambda *lambda)
{
    char error[PERMISSIONS_ERROR_BYTES];
    enum sluice_status status = permissions_read(json_object_get(item, "permissions"), &lambda->permissions, error);
    if (status == SLUICE_MEMORY)
        return map__no_memory(reading);
    const char *why = status != SLUICE_OK
                          ? error
                          : permissions_sandbox_error(lambda->permissions, lambda->isolation, &lambda->options.limits);
    return why == NULL ? SLUICE_OK : map__refuse(reading, "lambda %.64s: %s", lambda->name, why);
}

static enum sluice_status read_lambda(const struct map__reading *reading, const json_t *item,
                                      struct map_lambda *lambda);

static enum sluice_status read_replace(const struct map__reading *reading, const json_t *item, struct map_replace *out)
{
    static const char what[] = "a replacing backfill";
    const char *refusal = json_string_value(json_object_get(item, "refusal"));
    uint64_t phase = 0;
    if (refusal == NULL || strlen(refusal) >= sizeof(out->refusal))
        return map__refuse(reading, "cluster map: %s has a malformed refusal", what);
    memcpy(out->refusal, refusal, strlen(refusal) + 1);
    enum sluice_status status = map__number_of(reading, item, what, "phase", REPLACE_WAITING, REPLACE_DONE, &phase);
    out->phase = phase;
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, what, "from", 1, INT64_MAX, &out->from_ns);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, what, "to", out->from_ns, INT64_MAX, &out->to_ns);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, what, "pins_until", 0, UINT64_MAX, &out->pins_until_ns);
    return status;
}

static enum sluice_status read_background(const struct map__reading *reading, const json_t *item,
                                          struct map_background *out)
{
    out->cancelled = json_is_true(json_object_get(item, "cancelled"));
    out->pins = json_incref(json_object_get(item, LAMBDA_PINS));
    if (out->pins != NULL && !lambda_pins_resolved(out->pins))
        return map__refuse(reading, "cluster map: a backfill has malformed pins");
    enum sluice_status status = map__number_of(reading, item, "a backfill", "from", 1, UINT64_MAX, &out->from_ns);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a backfill", "to", out->from_ns, UINT64_MAX, &out->to_ns);
    const json_t *replace = json_object_get(item, "replace");
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a backfill", "started_ns", replace != NULL ? 1 : out->to_ns, UINT64_MAX,
                                &out->started_ns);
    if (status == SLUICE_OK && replace != NULL)
        status = read_replace(reading, replace, &out->replace);
    return status;
}

static enum sluice_status read_backgrounds(const struct map__reading *reading, const json_t *item,
                                           struct map_background *out)
{
    const json_t *next = json_object_get(item, "next_backfills");
    if (json_array_size(next) >= MAP_BACKFILLS_MAX)
        return map__refuse(reading, "cluster map: a lambda has more than %u backfills", MAP_BACKFILLS_MAX);
    enum sluice_status status = read_background(reading, json_object_get(item, "background"), out);
    for (size_t i = 0; i < json_array_size(next) && status == SLUICE_OK; i++) {
        out = out->next = calloc(1, sizeof(*out));
        status = out == NULL ? SLUICE_MEMORY : read_background(reading, json_array_get(next, i), out);
    }
    return status;
}

static enum sluice_status read_backlog(const struct map__reading *reading, const json_t *item, struct map_former *out)
{
    enum sluice_status status = map__number_of(reading, item, "a backlog", "after_ns", 1, UINT64_MAX, &out->after_ns);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a backlog", "from_ns", 0, UINT64_MAX, &out->earlier_from_ns);
    if (status == SLUICE_OK)
        status =
            map__number_of(reading, item, "a backlog", "registered_ns", 0, UINT64_MAX, &out->earlier_registered_ns);
    return status;
}

static enum sluice_status read_incomplete(const struct map__reading *reading, json_t *list, struct map_lambda *lambda)
{
    const char *from, *to, *gap;
    bool good = json_is_array(list) && json_array_size(list) <= MAP_BACKFILLS_MAX;
    for (size_t i = 0; good && i < json_array_size(list); i++)
        good = json_unpack(json_array_get(list, i), "{s:s, s:s, s:s}", "from", &from, "to", &to, "gap", &gap) == 0;
    if (!good)
        return map__refuse(reading, "cluster map: lambda %.64s has malformed incomplete backfills", lambda->name);
    lambda->incomplete = json_incref(list);
    return SLUICE_OK;
}

static enum sluice_status read_canary(const struct map__reading *reading, const json_t *item, struct map_lambda *lambda)
{
    uint64_t share = 0;
    if (json_object_get(item, "canary") != NULL)
        return map__refuse(reading, "cluster map: the canary of lambda %.64s has one itself", lambda->name);
    enum sluice_status status = map__number_of(reading, item, "a canary", "share", 1, MAP_SHARE_WHOLE - 1, &share);
    if (status != SLUICE_OK)
        return status;
    lambda->canary = calloc(1, sizeof(*lambda->canary));
    if (lambda->canary == NULL)
        return map__no_memory(reading);
    lambda->canary->share = (uint32_t)share;
    status = read_lambda(reading, item, lambda->canary);
    if (status == SLUICE_OK && strcmp(lambda->canary->name, lambda->name) != 0)
        status = map__refuse(reading, "cluster map: the canary of lambda %.64s has a different name", lambda->name);
    return status;
}

static enum sluice_status read_lambda(const struct map__reading *reading, const json_t *item, struct map_lambda *lambda)
{
    char error[LAMBDA_OPTION_ERROR_BYTES];
    const json_t *enabled = json_object_get(item, "enabled");
    enum sluice_status status = map__text_of(reading, item, "a lambda", "name", MAP__NAME_BYTES_MAX, &lambda->name);
    if (status == SLUICE_OK && (lambda->name[0] == '\0' || !map__prefix_good(lambda->name)))
        status = map__refuse(reading, "cluster map: a lambda has an invalid name");
    if (status == SLUICE_OK && !json_is_boolean(enabled))
        status = map__refuse(reading, "cluster map: lambda %.64s needs \"enabled\", true or false", lambda->name);
    lambda->enabled = json_is_true(enabled);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a lambda", "version", 1, UINT64_MAX, &lambda->version);
    if (status == SLUICE_OK)
        status = read_sha256(reading, item, lambda);
    if (status == SLUICE_OK)
        status = map__text_of(reading, item, "a lambda", "config", WIRE_BODY_BYTES_MAX, &lambda->config);
    if (status == SLUICE_OK)
        status = map__text_of(reading, item, "a lambda", "placement", MAP__NAME_BYTES_MAX, &lambda->placement);
    if (status == SLUICE_OK)
        status = map__text_of(reading, item, "a lambda", "isolation", MAP__NAME_BYTES_MAX, &lambda->isolation);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a lambda", "registered_ns", 0, UINT64_MAX, &lambda->registered_ns);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a lambda", "size", 0, UINT64_MAX, &lambda->size);
    if (status == SLUICE_OK)
        status = read_watches(reading, item, lambda);
    if (status == SLUICE_OK && json_object_get(item, "order") != NULL)
        status = map__text_of(reading, item, "a lambda", "order", MAP__NAME_BYTES_MAX, &lambda->order);
    if (status == SLUICE_OK && json_object_get(item, "image") != NULL)
        status = map__text_of(reading, item, "a lambda", "image", MAP__NAME_BYTES_MAX, &lambda->image);
    if (status == SLUICE_OK && json_object_get(item, "crashed") != NULL)
        status = map__text_of(reading, item, "a lambda", "crashed", WIRE_BODY_BYTES_MAX, &lambda->crashed);
    if (status == SLUICE_OK && json_object_get(item, "before") != NULL)
        status = map__text_of(reading, item, "a lambda", "before", WIRE_BODY_BYTES_MAX, &lambda->before);
    if (status == SLUICE_OK && json_object_get(item, "serving") != NULL)
        status = map__text_of(reading, item, "a lambda", "serving", WIRE_BODY_BYTES_MAX, &lambda->serving);
    if (status == SLUICE_OK && json_object_get(item, "signature") != NULL)
        status = map__text_of(reading, item, "a lambda", "signature", SIGNATURE_TEXT_BYTES, &lambda->signature);
    if (status == SLUICE_OK && json_object_get(item, "signed_by") != NULL)
        status = map__text_of(reading, item, "a lambda", "signed_by", MAP__NAME_BYTES_MAX, &lambda->signed_by);
    if (status == SLUICE_OK && json_object_get(item, "identity") != NULL)
        status = map__number_of(reading, item, "a lambda", "identity", 0, UINT64_MAX, &lambda->identity);
    if (status == SLUICE_OK && json_object_get(item, "first_name") != NULL)
        status = map__text_of(reading, item, "a lambda", "first_name", MAP__NAME_BYTES_MAX, &lambda->first_name);
    if (status == SLUICE_OK && lambda->first_name != NULL && map_lambda_name_error(lambda->first_name) != NULL)
        status = map__refuse(reading, "cluster map: lambda %.64s has an invalid first name", lambda->name);
    if (status == SLUICE_OK && json_object_get(item, "disabled_ns") != NULL)
        status = map__number_of(reading, item, "a lambda", "disabled_ns", 0, UINT64_MAX, &lambda->disabled_ns);
    if (status == SLUICE_OK && json_object_get(item, STAGES_MISSED) != NULL)
        status = map__number_of(reading, item, "a lambda", STAGES_MISSED, 0, UINT64_MAX, &lambda->missed_ns);
    if (status == SLUICE_OK && json_object_get(item, STAGES_SUSPECT) != NULL)
        status = map__number_of(reading, item, "a lambda", STAGES_SUSPECT, 0, UINT64_MAX, &lambda->suspect_ns);
    if (status == SLUICE_OK && json_object_get(item, "selection_ns") != NULL)
        status = map__number_of(reading, item, "a lambda", "selection_ns", 0, UINT64_MAX, &lambda->selection_ns);
    if (status == SLUICE_OK && json_object_get(item, "pins_until_ns") != NULL)
        status = map__number_of(reading, item, "a lambda", "pins_until_ns", 0, UINT64_MAX, &lambda->pins_until_ns);
    if (status == SLUICE_OK && json_object_get(item, "from") != NULL)
        status = map__number_of(reading, item, "a lambda", "from", 0, UINT64_MAX, &lambda->from_ns);
    if (status == SLUICE_OK && json_object_get(item, "background") != NULL)
        status = read_backgrounds(reading, item, &lambda->background);
    if (status == SLUICE_OK && json_object_get(item, "incomplete_backfills") != NULL)
        status = read_incomplete(reading, json_object_get(item, "incomplete_backfills"), lambda);
    lambda->outputs = json_incref(json_object_get(item, STAGES_OUTPUTS));
    lambda->output_times = json_incref(json_object_get(item, STAGES_TIMES));
    if (status == SLUICE_OK && ((lambda->outputs != NULL && !outputs_valid(lambda->outputs)) ||
                                (lambda->output_times != NULL && !output_times_valid(lambda->output_times))))
        status = map__refuse(reading, "cluster map: lambda %.64s has malformed outputs", lambda->name);
    lambda->joins = json_incref(json_object_get(item, JOINS_MEMBER));
    if (status == SLUICE_OK && lambda->joins != NULL && !joins_read(lambda->joins, &(struct joins){0}))
        status = map__refuse(reading, "cluster map: lambda %.64s has malformed joins", lambda->name);
    const json_t *former = json_object_get(item, "former");
    if (status == SLUICE_OK && former != NULL)
        status = map__number_of(reading, former, "a backfill", "from_ns", 0, UINT64_MAX, &lambda->former.from_ns);
    if (status == SLUICE_OK && former != NULL)
        status = map__number_of(reading, former, "a backfill", "registered_ns", 1, UINT64_MAX,
                                &lambda->former.registered_ns);
    if (status == SLUICE_OK && json_object_get(item, "backlog") != NULL)
        status = read_backlog(reading, json_object_get(item, "backlog"), &lambda->former);
    lambda->former.narrowed = json_is_true(json_object_get(former, "narrowed"));
    lambda->from_cancelled = json_is_true(json_object_get(item, "from_cancelled"));
    lambda->pins = json_incref(json_object_get(item, LAMBDA_PINS));
    if (status == SLUICE_OK && lambda->pins != NULL && !lambda_pins_resolved(lambda->pins))
        status = map__refuse(reading, "cluster map: lambda %.64s has malformed pins", lambda->name);
    lambda->options.deletes = lambda_deletes_implied(reading->map->level);
    if (status == SLUICE_OK && !lambda_options_read(&lambda->options, item, error, sizeof(error)))
        status = map__refuse(reading, "cluster map: lambda %.64s: %s", lambda->name, error);
    if (status == SLUICE_OK)
        status = check_timed(reading, lambda);
    if (status == SLUICE_OK)
        status = check_selector(reading, lambda);
    if (status == SLUICE_OK)
        status = read_permissions(reading, item, lambda);
    if (status == SLUICE_OK && json_object_get(item, "canary") != NULL)
        status = read_canary(reading, json_object_get(item, "canary"), lambda);
    return status;
}

bool takeover_read(const struct map *map, const struct map_lambda *lambda, struct map_lambda *out)
{
    char error[256];        /* as for map_parse */
    struct map copy = *map; /* a lambda's reader only looks at it */
    json_auto_t *item = lambda->serving != NULL ? json_loads(lambda->serving, 0, NULL) : NULL;
    *out = (struct map_lambda){0};
    /* Only the releases in which all lambdas get deletes leave the option out of this text. */
    if (json_object_get(item, LAMBDA_DELETES) == NULL && json_object_set(item, LAMBDA_DELETES, json_true()) != 0)
        return false;
    return read_lambda(&(struct map__reading){&copy, error}, item, out) == SLUICE_OK &&
           strcmp(out->name, lambda->name) == 0 && out->registered_ns == lambda->registered_ns &&
           out->version < lambda->version;
}

/* Two lambdas would share their cursors otherwise. */
static enum sluice_status check_first_names(const struct map__reading *reading)
{
    const struct map *map = reading->map;
    for (const struct map_lambda *renamed = map->lambdas; renamed < map->lambdas + map->lambda_count; renamed++)
        for (size_t i = 0; renamed->first_name != NULL && i < map->lambda_count; i++)
            if (&map->lambdas[i] != renamed &&
                (strcmp(map->lambdas[i].name, renamed->first_name) == 0 ||
                 strcmp(map_lambda_first_name(&map->lambdas[i]), renamed->first_name) == 0))
                return map__refuse(reading, RENAME_NAME_TAKEN, renamed->first_name, renamed->name);
    return SLUICE_OK;
}

enum sluice_status map__read_lambdas(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    enum sluice_status status =
        map__array_of(reading, document, "it", "lambdas", LAMBDAS_MAX, sizeof(*map->lambdas), &map->lambdas, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        status = read_lambda(reading, json_array_get(array, i), &map->lambdas[i]);
        if (status == SLUICE_OK && map_lambda_find(map, map->lambdas[i].name) != NULL)
            status = map__refuse(reading, "cluster map: lambda %.64s appears twice", map->lambdas[i].name);
        map->lambda_count = i + 1;
    }
    return status == SLUICE_OK ? check_first_names(reading) : status;
}

/* Who has no graphs does not speak of them. */
enum sluice_status map__read_graphs(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    if (json_object_get(document, "graphs") == NULL)
        return SLUICE_OK;
    enum sluice_status status =
        map__array_of(reading, document, "it", "graphs", MAP_GRAPHS_MAX, sizeof(*map->graphs), &map->graphs, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        const json_t *item = json_array_get(array, i);
        struct map_graph *graph = &map->graphs[i];
        status = map__text_of(reading, item, "a graph", "name", MAP__NAME_BYTES_MAX, &graph->name);
        if (status == SLUICE_OK && map_graph_find(map, graph->name) != NULL)
            status = map__refuse(reading, "cluster map: graph %.64s appears twice", graph->name);
        map->graph_count = i + 1;
        if (status == SLUICE_OK)
            status = map__text_of(reading, item, "a graph", "document", GRAPH_BYTES_MAX, &graph->document);
    }
    return status;
}

enum sluice_status map__read_keys(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    if (json_object_get(document, "lambda_keys") == NULL)
        return SLUICE_OK;
    enum sluice_status status =
        map__array_of(reading, document, "it", "lambda_keys", MAP_KEYS_MAX, sizeof(*map->keys), &map->keys, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        const json_t *item = json_array_get(array, i);
        struct map_key *key = &map->keys[i];
        const char *text = json_string_value(json_object_get(item, "public_key"));
        status = map__text_of(reading, item, "a key", "name", MAP__NAME_BYTES_MAX, &key->name);
        if (status == SLUICE_OK && map_key_find(map, key->name) != NULL)
            status = map__refuse(reading, "cluster map: key %.64s appears twice", key->name);
        map->key_count = i + 1;
        if (status == SLUICE_OK && (text == NULL || !signature_key_parse(text, key->bytes)))
            status = map__refuse(reading, "cluster map: key %.64s needs \"public_key\", an Ed25519 key", key->name);
    }
    return status;
}
