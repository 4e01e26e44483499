/* Hands on what is put below one folder: the same bytes under another, behind a word of its own. The smallest lambda
 * that is given its place by a configuration, so that one upload can run at many vertices of a graph.
 *
 *     cc -shared -fPIC -I. -o relay.so lambdas/relay/relay.c -ljansson
 *
 * Config: "from" and "to", two beginnings of keys; "say", what is written before the value (nothing). */
#include "api/sluice_lambda.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEY_BYTES 1025u

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

struct relay {
    const struct sluice_host *host;
    char *from, *to, *say;
};

static int hand_on(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct relay *self = closure;
    const struct sluice_lambda_object *object = &event->object;
    char key[KEY_BYTES];
    size_t said = strlen(self->say);
    if (snprintf(key, sizeof(key), "%s%s", self->to, object->key + strlen(self->from)) >= (int)sizeof(key)) {
        self->host->fail(context, "the key that it would have below %s is too long", self->to);
        return 1;
    }
    if (object->deleted) /* only with the option --deletes */
        return self->host->remove(context, key);
    char *value = malloc(said + object->size + 1);
    if (value == NULL)
        return SLUICE_LAMBDA_MEMORY;
    memcpy(value, self->say, said);
    if (object->size > 0)
        memcpy(value + said, object->value, object->size);
    int result = self->host->put(context, key, value, said + object->size, object->content_type);
    free(value);
    return result;
}

void sluice_lambda_shutdown(void *state)
{
    struct relay *self = state;
    free(self->from);
    free(self->to);
    free(self->say);
    free(self);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    json_t *config = json_loads(config_json, 0, NULL);
    const char *from = json_string_value(json_object_get(config, "from"));
    const char *to = json_string_value(json_object_get(config, "to"));
    const char *say = json_string_value(json_object_get(config, "say"));
    struct relay *self = calloc(1, sizeof(*self));
    int result = SLUICE_LAMBDA_MEMORY;
    if (self == NULL)
        goto fail;
    if (from == NULL || to == NULL || strncmp(from, to, strlen(from)) == 0) {
        host->error(host, "config: \"from\" and \"to\" are two beginnings of keys, such as \"in/\" and \"out/\"");
        result = SLUICE_LAMBDA_INVALID;
        goto fail;
    }
    *self = (struct relay){host, strdup(from), strdup(to), strdup(say == NULL ? "" : say)};
    if (self->from == NULL || self->to == NULL || self->say == NULL)
        goto fail;
    result = host->watch(host, SLUICE_PREFIX, self->from, hand_on, self);
    if (result != 0)
        goto fail;
    *state = self;
    json_decref(config);
    return 0;

fail:
    if (self != NULL)
        sluice_lambda_shutdown(self);
    json_decref(config);
    return result;
}
