#include "protocol/backup/inventory.h"

#include <string.h>

#define PREFIX_SIZE (sizeof(INVENTORY_TOKEN_PREFIX) - 1)

const char *inventory_name(enum inventory_list list)
{
    static const char *const names[INVENTORY_LISTS] = {[INVENTORY_TOKENS] = "tokens",
                                                       [INVENTORY_MIRRORS] = "mirrors",
                                                       [INVENTORY_HOLDS] = "holds",
                                                       [INVENTORY_QUOTAS] = "quotas",
                                                       [INVENTORY_EXPECTATIONS] = "expectations",
                                                       [INVENTORY_INPUTS] = "inputs",
                                                       [INVENTORY_RULES] = "rules",
                                                       [INVENTORY_LAMBDAS] = "lambdas"};
    return names[list];
}

enum inventory_need inventory_need(enum inventory_list list, struct inventory_wanted wanted)
{
    switch (list) {
    case INVENTORY_TOKENS:
        return wanted.tokens ? INVENTORY_NEEDED : INVENTORY_OPTIONAL;
    case INVENTORY_MIRRORS:
        return wanted.mirrors ? INVENTORY_NEEDED : INVENTORY_OPTIONAL;
    case INVENTORY_LAMBDAS:
        return wanted.lambdas ? INVENTORY_OPTIONAL : INVENTORY_UNWANTED;
    default:
        return INVENTORY_NEEDED;
    }
}

bool inventory_is_token(const char *key, size_t size)
{
    for (size_t i = PREFIX_SIZE; i < size; i++)
        if ((key[i] < '0' || key[i] > '9') && (key[i] < 'a' || key[i] > 'f'))
            return false;
    return size > PREFIX_SIZE;
}

bool inventory_append_token(json_t *items, const char *key, size_t size, json_t *record)
{
    return json_array_append_new(
               items, json_pack("{s:s%, s:O*}", "id", key + PREFIX_SIZE, size - PREFIX_SIZE, "record", record)) == 0;
}

static json_t *names_of(const json_t *items)
{
    json_auto_t *names = json_array();
    for (size_t i = 0; i < json_array_size(items); i++)
        if (json_array_append_new(names,
                                  json_pack("{s:O*}", "name", json_object_get(json_array_get(items, i), "name"))) != 0)
            return NULL;
    return json_incref(names);
}

static json_t *waiting_of(const json_t *lambdas)
{
    json_auto_t *waiting = json_array();
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        const json_t *lambda = json_array_get(lambdas, i);
        const json_int_t queued = json_integer_value(json_object_get(lambda, "queued"));
        const char *state = json_string_value(json_object_get(lambda, "state"));
        const bool stopped =
            (state == NULL || strcmp(state, "active") != 0) && json_array_size(json_object_get(lambda, "watches")) > 0;
        if ((queued > 0 || stopped) &&
            json_array_append_new(
                waiting, json_pack("{s:O*, s:I}", "name", json_object_get(lambda, "name"), "queued", queued)) != 0)
            return NULL;
    }
    return json_incref(waiting);
}

/* A restored store finds the other sensors by their keys. */
static json_t *inputs_of(const json_t *items)
{
    json_auto_t *inputs = json_array();
    for (size_t i = 0; i < json_array_size(items); i++) {
        const char *name = "", *kind = "", *state = "";
        json_int_t every_ms = 0;
        if (json_unpack(json_array_get(items, i), "{s:s, s:s, s:s, s:I}", "name", &name, "kind", &kind, "state", &state,
                        "every_ms", &every_ms) == 0 &&
            (strcmp(kind, "sensor") == 0) == (strcmp(state, "dismissed") == 0) &&
            json_array_append_new(inputs,
                                  json_pack("{s:s, s:s, s:I}", "name", name, "kind", kind, "every_ms", every_ms)) != 0)
            return NULL;
    }
    return json_incref(inputs);
}

bool inventory_add(json_t *inventory, enum inventory_list list, struct inventory_wanted wanted, json_t *items)
{
    const char *name = inventory_name(list);
    if (list == INVENTORY_LAMBDAS)
        return json_object_set_new(inventory, "waiting", waiting_of(items)) == 0;
    if (list == INVENTORY_INPUTS)
        return json_object_set_new(inventory, name, inputs_of(items)) == 0;
    if (list == INVENTORY_TOKENS && !wanted.tokens)
        return json_object_set_new(inventory, name, json_integer((json_int_t)json_array_size(items))) == 0;
    if (list == INVENTORY_MIRRORS && !wanted.mirrors)
        return json_object_set_new(inventory, name, names_of(items)) == 0;
    return json_object_set_new(inventory, name, items != NULL ? json_incref(items) : json_array()) == 0;
}
