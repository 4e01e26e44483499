/* A backup's inventory of its site: the member "site" in the content of the BEGIN document. A member of it is missing
 * if it could not be read.
 *
 * - holds, quotas, expectations, rules: as the API lists them
 * - inputs: "name", "kind" and "every_ms" of the sensors that are dismissed, and of the other inputs that are not
 * - mirrors: "name"; if they are wanted, all of its status
 * - tokens: their number; if they are wanted, the "id" of each and its "record", which has the hash
 * - waiting: "name" and "queued" of each lambda that had unfinished events or was disabled
 *
 * This file decides what it has, and the gateway fetches the lists. */
#ifndef PROTOCOL_INVENTORY_H
#define PROTOCOL_INVENTORY_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#define INVENTORY_MEMBER       "site"
#define INVENTORY_TOKEN_PREFIX "_sluice/tokens/"

struct inventory_wanted {
    bool tokens, mirrors, lambdas;
};

/* Each is the list of GET /v1/NAME, except for the tokens, which are the objects below INVENTORY_TOKEN_PREFIX. */
enum inventory_list {
    INVENTORY_TOKENS,
    INVENTORY_MIRRORS,
    INVENTORY_HOLDS,
    INVENTORY_QUOTAS,
    INVENTORY_EXPECTATIONS,
    INVENTORY_INPUTS,
    INVENTORY_RULES,
    INVENTORY_LAMBDAS,
    INVENTORY_LISTS
};
const char *inventory_name(enum inventory_list list);

enum inventory_need {
    INVENTORY_UNWANTED,
    INVENTORY_OPTIONAL, /* it only lets a restore say what it leaves out */
    INVENTORY_NEEDED    /* a restore brings it back */
};
enum inventory_need inventory_need(enum inventory_list list, struct inventory_wanted wanted);

/* Is the key that of a stored token? The key that signs tickets stays in the cluster. */
bool inventory_is_token(const char *key, size_t size);
/* Appends a token to the items of its list. `record` is borrowed, and may be NULL. False: out of memory. */
bool inventory_append_token(json_t *items, const char *key, size_t size, json_t *record);
/* Adds a list to the inventory. `items` is borrowed, and NULL is an empty list. False: out of memory. */
bool inventory_add(json_t *inventory, enum inventory_list list, struct inventory_wanted wanted, json_t *items);

#endif
