/* What the nodes say of a lambda, put together. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "client/lambda/lambda__.h"
#include "client/lambda/lambda_status__.h"
#include "protocol/lambda/files/kept_files.h"
#include "protocol/lambda/graph/health.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/map/rename.h"

const void *lambda__entry(const struct gather_node *node, const char *name)
{
    size_t i;
    const json_t *entry;
    json_array_foreach((json_t *)node->json, i, entry)
    {
        const char *its = json_string_value(json_object_get(entry, "name"));
        if (its != NULL && strcmp(its, name) == 0)
            return entry;
    }
    return NULL;
}

static void add_counters(json_t *sums, const json_t *counters)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)counters, name, value)
    {
        json_int_t sum;
        if (json_is_integer(value) &&
            !__builtin_add_overflow(json_integer_value(json_object_get(sums, name)), json_integer_value(value), &sum))
            json_object_set_new(sums, name, json_integer(sum));
    }
}

const char *lambda__worse_state(const char *a, const char *b)
{
    static const char *const worst_first[] = {"missing", "failed", "waiting", "loading",
                                              "behind",  "active", "disabled"};
    for (size_t i = 0; i < sizeof(worst_first) / sizeof(worst_first[0]); i++)
        if (strcmp(a, worst_first[i]) == 0 || strcmp(b, worst_first[i]) == 0)
            return worst_first[i];
    return b;
}

static const char *const summed[] = {"events",         "runs",           "failures",         "crashes",
                                     "parked",         "effects",        "refused",          "skipped",
                                     "queued",         "overdue",        "run_ns",           "conflicts",
                                     "stale_writes",   "stalled",        "superseded",       "throttled",
                                     "resource_hits",  "resource_loads", "resource_load_ns", "resource_evictions",
                                     "resource_bytes", "denied"};

/* Adds one node's numbers to the document; returns the state that it reports. */
static const char *add_node(json_t *document, const struct gather_node *node, const json_t *entry, uint64_t version)
{
    const char *state = json_string_value(json_object_get(entry, "state"));
    const json_t *error = json_object_get(entry, "error"), *last_error = json_object_get(entry, "last_error");
    bool late = json_integer_value(json_object_get(entry, "version")) != (json_int_t)version;
    if (state == NULL || late)
        state = "loading";
    for (size_t i = 0; i < sizeof(summed) / sizeof(summed[0]); i++) {
        json_int_t sum = json_integer_value(json_object_get(document, summed[i]));
        if (!__builtin_add_overflow(sum, json_integer_value(json_object_get(entry, summed[i])), &sum))
            json_object_set_new(document, summed[i], json_integer(sum));
    }
    /* What waits longest says how far behind the whole is. */
    const json_t *lag = json_object_get(entry, "lag_ns");
    if (json_integer_value(lag) > json_integer_value(json_object_get(document, "lag_ns")))
        json_object_set(document, "lag_ns", (json_t *)(uintptr_t)lag);
    add_counters(json_object_get(document, "counters"), json_object_get(entry, "counters"));
    if (json_is_array(json_object_get(entry, "cursors")))
        json_array_extend(json_object_get(document, "cursors"), json_object_get(entry, "cursors"));
    if (json_is_string(json_object_get(entry, "warning")))
        json_object_set(document, "warning", json_object_get(entry, "warning"));
    if (json_is_string(last_error))
        json_object_set(document, "last_error", (json_t *)(uintptr_t)last_error);
    if (json_is_string(error)) {
        json_object_set(document, "error", (json_t *)(uintptr_t)error);
        json_object_set(document, "last_error", (json_t *)(uintptr_t)error);
    }
    /* Its own numbers too: of sums over nodes, one of which began anew, nobody can tell what was added. */
    json_t *own = json_pack("{s:i, s:s, s:s?, s:I}", "node", (int)node->node, "state", state, "error",
                            json_string_value(error), "lag_ns", json_integer_value(lag));
    for (size_t i = 0; i < sizeof(summed) / sizeof(summed[0]); i++)
        json_object_set_new(own, summed[i], json_integer(json_integer_value(json_object_get(entry, summed[i]))));
    json_object_set_new(own, "selected", json_boolean(!json_is_false(json_object_get(entry, "selected"))));
    if (json_is_object(json_object_get(entry, "counters")))
        json_object_set(own, "counters", json_object_get(entry, "counters"));
    if (!late && json_is_array(json_object_get(entry, "resources")))
        json_object_set(own, "resources", json_object_get(entry, "resources"));
    if (json_is_object(json_object_get(entry, "recent")))
        json_object_set(own, "recent", json_object_get(entry, "recent"));
    json_array_append_new(json_object_get(document, "nodes"), own);
    return state;
}

void *lambda__watches_json(const struct map_lambda *lambda)
{
    json_t *watches = json_array();
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (lambda->watches[i].kind < MAP_WATCH_DELTAS)
            json_array_append_new(watches, json_pack("{s:i, s:s}", "kind", lambda->watches[i].kind, "pattern",
                                                     lambda->watches[i].pattern));
    return watches;
}

/* What it can do as a delta codec; NULL: it is none. */
static json_t *deltas_json(const struct map_lambda *lambda)
{
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (lambda->watches[i].kind == MAP_WATCH_DELTAS)
            return json_string(lambda->watches[i].pattern);
    return NULL;
}

static json_t *timers_json(const struct map_lambda *lambda)
{
    json_t *timers = json_array();
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (lambda->watches[i].kind == MAP_WATCH_TIMED)
            json_array_append_new(timers, json_string(lambda->watches[i].pattern));
    return timers;
}

void *lambda__config_json(const struct map_lambda *lambda)
{
    json_t *config = json_loads(lambda->config, JSON_DECODE_ANY, NULL);
    return config != NULL ? config : json_string(lambda->config);
}

uint16_t lambda_status__loader(const struct gather *gather, const char *selector, char words[LAMBDA_STATUS_WORDS_BYTES])
{
    uint64_t loaders = map_loaders(gather->client->map, selector);
    uint16_t connected = 0;
    for (size_t i = 0; i < gather->count; i++) {
        uint16_t node = gather->nodes[i].node;
        const struct peer *peer = link__peer(gather->client, node);
        if (node >= 64 || (loaders >> node & 1) == 0)
            continue;
        if (gather->nodes[i].json != NULL)
            return node;
        connected = peer != NULL && peer->link != NULL ? node : connected;
    }
    if (selector[0] == '\0')
        snprintf(words, LAMBDA_STATUS_WORDS_BYTES, "no storage node is running");
    else if (loaders == 0)
        snprintf(words, LAMBDA_STATUS_WORDS_BYTES,
                 "no node matches the selector \"%s\"; sluice cluster shows the nodes' labels", selector);
    else
        snprintf(words, LAMBDA_STATUS_WORDS_BYTES,
                 "no node that matches the selector \"%s\" is running; start one, such as node %d", selector,
                 __builtin_ctzll(loaders));
    return connected;
}

/* Whether or not events have come yet. */
static bool lacks_nodes(json_t *document, const struct gather *gather, const struct map_lambda *lambda)
{
    char words[LAMBDA_STATUS_WORDS_BYTES];
    if (lambda == NULL || lambda->options.selector[0] == '\0' ||
        lambda_status__loader(gather, lambda->options.selector, words) != 0)
        return false;
    json_object_set_new(document, "error", json_sprintf("events wait: %s", words));
    return true;
}

void lambda_status__add_health(void *document, const struct map *map, const struct map_lambda *lambda)
{
    char error[256];
    const bool can_join = wait_for_check(lambda->options.wait_for, map, error, sizeof(error));
    json_object_set_new(document, "health", lambda_health(document, can_join ? NULL : error));
}

void lambda_status__hide_shards(void *document, const struct map *map, const struct map_lambda *lambda)
{
    json_t *cursors = json_object_get(document, "cursors");
    for (size_t i = json_array_size(cursors); i > 0; i--) {
        json_int_t id = json_integer_value(json_object_get(json_array_get(cursors, i - 1), "shard"));
        const struct map_shard *shard = map_shard_find(map, (uint32_t)id);
        if (shard == NULL || !permissions_allow_pool(lambda->permissions, map->pools[shard->pool].prefix, true))
            json_array_remove(cursors, i - 1);
    }
}

void *lambda__json(const struct gather *gather, const struct map_lambda *lambda)
{
    json_t *document =
        json_pack("{s:s, s:I, s:s, s:I, s:o, s:s, s:s, s:s, s:b, s:o, s:{}, s:n, s:n, s:[], s:[]}", "name",
                  lambda->name, "version", (json_int_t)lambda->version, "sha256", lambda->sha256, "size",
                  (json_int_t)lambda->size, "config", lambda__config_json(lambda), "placement", lambda->placement,
                  "isolation", lambda->isolation, "order", map_lambda_order(lambda), "enabled", lambda->enabled ? 1 : 0,
                  "watches", lambda__watches_json(lambda), "counters", "error", "last_error", "cursors", "nodes");
    if (document == NULL)
        return NULL;
    (void)lambda_options_show(&lambda->options, document);
    json_object_set_new(document, "identity", json_sprintf("%llu", (unsigned long long)lambda->identity));
    json_auto_t *before = lambda->before == NULL ? NULL : json_loads(lambda->before, 0, NULL);
    json_object_set(document, CHANGED_VERSION, json_object_get(before, CHANGED_VERSION));
    if (lambda->first_name != NULL)
        json_object_set_new(document, FIRST_NAME, json_string(lambda->first_name));
    if (lambda->permissions != NULL)
        json_object_set(document, "permissions", lambda->permissions);
    if (lambda->missed_ns != 0)
        json_object_set_new(document, "results_outdated", json_true());
    if (lambda->outputs != NULL)
        json_object_set_new(document, "outputs", json_deep_copy(lambda->outputs));
    json_object_set_new(document, "timers", timers_json(lambda));
    json_t *deltas = deltas_json(lambda);
    if (deltas != NULL)
        json_object_set_new(document, "deltas", deltas);
    if (lambda->signed_by != NULL)
        json_object_set_new(document, "signed_by", json_string(lambda->signed_by));
    for (size_t i = 0; i < sizeof(summed) / sizeof(summed[0]); i++)
        json_object_set_new(document, summed[i], json_integer(0));
    json_object_set_new(document, "lag_ns", json_integer(0));
    if (lambda->crashed != NULL) {
        json_object_set_new(document, "crashed", json_string(lambda->crashed));
        if (!lambda->enabled)
            json_object_set_new(document, "error",
                                json_sprintf("it has crashed a node (%s): upload a version without the fault, or this "
                                             "one with the isolation \"process\"; enabling it tries again",
                                             lambda->crashed));
    }
    const char *state = NULL;
    bool shares_origins = false;
    for (size_t i = 0; i < gather->count; i++) {
        const json_t *entry = lambda__entry(&gather->nodes[i], lambda->name);
        if (entry == NULL)
            continue;
        shares_origins |= json_is_true(json_object_get(entry, "shares_origins"));
        const char *its = add_node(document, &gather->nodes[i], entry, lambda->version);
        state = state == NULL ? its : lambda__worse_state(state, its);
    }
    if (shares_origins)
        json_object_set_new(document, "batch_warning",
                            json_string("its batch handler writes outside for_event, so its events run one by one"));
    if (lambda->enabled && (lacks_nodes(document, gather, lambda) || lacks_nodes(document, gather, lambda->canary)))
        state = "waiting";
    json_object_set_new(document, "state",
                        json_string(!lambda->enabled ? "disabled"
                                    : state == NULL  ? "loading"
                                                     : state));
    lambda_backfill__show(document, gather->client->map, lambda);
    canary__show(document, gather, lambda);
    return document;
}
