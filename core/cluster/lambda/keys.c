/* Who may sign lambdas. While the map has a key, each of its lambdas is signed by one of them: so what is loaded may be
 * loaded again, and a restart surprises nobody. */
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/lambda/files/signature.h"

#define KEY_NAME_BYTES_MAX 64u

static bool name_good(const char *name)
{
    size_t size = name == NULL ? 0 : strlen(name);
    return size > 0 && size <= KEY_NAME_BYTES_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.") == size && name[0] != '.';
}

/* A graph's stage runs the file of the lambda that it was made of, which was signed as that. */
static void claim_of(const struct map *map, const struct map_lambda *lambda, struct signature_claim *out)
{
    signature_claim_make(map, lambda->image != NULL ? lambda->image : lambda->name, lambda->signature, out);
}

enum sluice_status change__lambda_signed(struct edit *edit, struct map_lambda *lambda)
{
    struct signature_claim claim;
    int signer = -1;
    if (lambda->signature != NULL && !signature_text_good(lambda->signature)) {
        change__refuse(edit, SLUICE_INVALID, "a signature must be the base64 of 64 bytes");
        return SLUICE_OK;
    }
    if (edit->next->key_count == 0)
        return SLUICE_OK;
    claim_of(edit->next, lambda, &claim);
    enum sluice_status status = signature_signer(&claim, lambda->sha256, &signer);
    if (status != SLUICE_OK)
        return status;
    if (signer < 0) {
        change__refuse(edit, SLUICE_UNPROCESSABLE, "%s", signature_refusal(&claim));
        return SLUICE_OK;
    }
    free(lambda->signed_by);
    lambda->signed_by = strdup(edit->next->keys[signer].name);
    return lambda->signed_by == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* The version in service, then its canary, then the next lambda's; `lambda` NULL: the first one. */
static struct map_lambda *next_version(const struct map *map, struct map_lambda *lambda, size_t *number)
{
    if (lambda != NULL && lambda->canary != NULL)
        return lambda->canary;
    *number = lambda == NULL ? 0 : *number + 1;
    return *number < map->lambda_count ? &map->lambdas[*number] : NULL;
}

/* With the first key all that is there has to be signed by it. */
static enum sluice_status sign_all(struct edit *edit)
{
    struct map_lambda *lambda = NULL;
    size_t number = 0;
    while ((lambda = next_version(edit->next, lambda, &number)) != NULL) {
        enum sluice_status status = change__lambda_signed(edit, lambda);
        if (status != SLUICE_OK)
            return status;
        if (edit->change->outcome == SLUICE_OK)
            continue;
        change__refuse(edit, SLUICE_CONFLICT,
                       "%s is not signed with this key: upload it again with its signature, or remove it, before you "
                       "add the first key",
                       lambda->image != NULL ? lambda->image : lambda->name);
        return SLUICE_OK;
    }
    return SLUICE_OK;
}

static enum sluice_status add_key(struct edit *edit, const char *name, const uint8_t bytes[MAP_KEY_BYTES])
{
    struct map *map = edit->next;
    struct map_key *keys = reallocarray(map->keys, map->key_count + 1, sizeof(*keys));
    if (keys == NULL)
        return SLUICE_MEMORY;
    map->keys = keys;
    keys[map->key_count] = (struct map_key){.name = strdup(name)};
    if (keys[map->key_count].name == NULL)
        return SLUICE_MEMORY;
    memcpy(keys[map->key_count].bytes, bytes, MAP_KEY_BYTES);
    map->key_count++;
    return map->key_count == 1 ? sign_all(edit) : SLUICE_OK;
}

static enum sluice_status put_key(struct edit *edit, const char *name)
{
    const struct map *map = edit->next;
    const char *text = json_string_value(json_object_get(edit->document, "public_key"));
    uint8_t bytes[MAP_KEY_BYTES];
    if (text == NULL || !signature_key_parse(text, bytes)) {
        change__refuse(edit, SLUICE_INVALID, "a key needs its \"public_key\", an Ed25519 key in PEM");
        return SLUICE_OK;
    }
    for (size_t i = 0; i < map->key_count; i++) {
        bool named = strcmp(map->keys[i].name, name) == 0, same = memcmp(map->keys[i].bytes, bytes, sizeof(bytes)) == 0;
        if (named && same)
            return SLUICE_OK;
        if (!named && !same)
            continue;
        change__refuse(edit, SLUICE_CONFLICT,
                       named ? "there is another key called %s: add this one under another name, then remove that one"
                             : "this key already exists, as %s",
                       map->keys[i].name);
        return SLUICE_OK;
    }
    if (map->key_count < MAP_KEYS_MAX)
        return add_key(edit, name, bytes);
    change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u keys; remove one", MAP_KEYS_MAX);
    return SLUICE_OK;
}

static void delete_key(struct edit *edit, const char *name)
{
    struct map *map = edit->next;
    struct map_key *key = map_key_find(map, name);
    if (key == NULL) {
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no key %s", name);
        return;
    }
    struct map_lambda *lambda = NULL;
    size_t number = 0;
    while ((lambda = next_version(map, lambda, &number)) != NULL) {
        if (map->key_count > 1 && lambda->signed_by != NULL && strcmp(lambda->signed_by, name) == 0) {
            change__refuse(edit, SLUICE_CONFLICT,
                           "%s is signed with this key; first upload it signed with another key, or remove it",
                           lambda->image != NULL ? lambda->image : lambda->name);
            return;
        }
    }
    /* Without any key nobody asks who signed. */
    while (map->key_count == 1 && (lambda = next_version(map, lambda, &number)) != NULL) {
        free(lambda->signed_by);
        lambda->signed_by = NULL;
    }
    free(key->name);
    memmove(key, key + 1, (map->key_count - (size_t)(key - map->keys) - 1) * sizeof(*key));
    map->key_count--;
}

enum sluice_status change__lambda_key(struct edit *edit, const char *what)
{
    const char *name = json_string_value(json_object_get(edit->document, "name"));
    if (!name_good(name))
        change__refuse(
            edit, SLUICE_INVALID,
            "a key's name must have 1 to %u of the characters a-z A-Z 0-9 _ - . and must not begin with a dot",
            KEY_NAME_BYTES_MAX);
    else if (strcmp(what, "put") == 0)
        return put_key(edit, name);
    else if (strcmp(what, "delete") == 0)
        delete_key(edit, name);
    else
        change__refuse(edit, SLUICE_INVALID, "this release does not support the change \"lambda_key_%.64s\"", what);
    return SLUICE_OK;
}
