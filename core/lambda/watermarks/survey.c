#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "core/lambda/patience.h"
#include "core/lambda/watermarks/survey__.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/rename.h"

#define KEYS_MAX 32U /* the first ones */
#define HOPS_MAX 16U
#define CALL_NS  (1 * NS_PER_S)

struct listing {
    size_t count;
    struct listed {
        char key[WIRE_KEY_BYTES_MAX + 1];
        uint64_t version;
    } keys[KEYS_MAX];
};

static struct lambda_call call_of(const struct survey *self)
{
    return (struct lambda_call){.lambda = "",
                                .at = clock_realtime_ns(),
                                .deadline_ns = clock_monotonic_ns() + CALL_NS + patience_ns(self->host)};
}

/* Any other failure would recur, and must not hold a join back. */
static bool may_pass(enum sluice_status status)
{
    return status == SLUICE_DEADLINE || status == SLUICE_UNAVAILABLE || status == SLUICE_AGAIN ||
           status == SLUICE_BUSY || status == SLUICE_MEMORY || status == SLUICE_CLOSED ||
           status == SLUICE_OUTCOME_UNKNOWN;
}

static bool note_key(void *arg, const struct lambda_object *object)
{
    struct listing *self = arg;
    struct listed *listed = &self->keys[self->count++];
    (void)snprintf(listed->key, sizeof(listed->key), "%.*s", (int)object->key_size, object->key);
    listed->version = object->version;
    return self->count < KEYS_MAX;
}

/* Follows the runs that led to the version. True: the map has them all, or has been changed to. */
static bool trace(struct survey *self, struct listed *listed)
{
    const struct lambda_env *env = &self->host->options.env;
    enum sluice_status status = SLUICE_OK;
    for (unsigned hops = 0; status == SLUICE_OK && listed->version != 0 && hops < HOPS_MAX; hops++) {
        const struct lambda_call call = call_of(self);
        struct lambda_writer writer;
        status = env->writer(env->arg, &call, listed->key, listed->version, &writer);
        if (writer.timer.owner != NULL)
            env->release(env->arg, writer.timer.owner);
        const struct map_lambda *lambda = rename_resolve(self->map, writer.lambda);
        if (status != SLUICE_OK || lambda == NULL)
            break;
        if (!outputs_cover(lambda->outputs, listed->key, strlen(listed->key))) {
            json_auto_t *facts = json_pack("{s:[s]}", STAGES_OUTPUTS, listed->key);
            status = facts == NULL ? SLUICE_INVALID
                                   : env->note_stage(env->arg, &call, lambda->name, lambda->identity, facts);
            self->is_incomplete |= status == SLUICE_OK;
        }
        memcpy(listed->key, writer.key, sizeof(listed->key));
        listed->version = writer.version;
    }
    return !may_pass(status);
}

bool survey_is_empty(void *survey, const char *prefix, size_t size)
{
    struct survey *self = survey;
    const struct lambda_env *env = &self->host->options.env;
    const struct lambda_call call = call_of(self);
    char text[WIRE_KEY_BYTES_MAX + 1];
    (void)snprintf(text, sizeof(text), "%.*s", (int)size, prefix);
    if (json_object_get(self->filled, text) != NULL)
        return false;
    struct listing listing;
    listing.count = 0;
    const struct lambda_query query = {.kind = LAMBDA_QUERY_AT, .prefix = true, .key = text, .limit = KEYS_MAX};
    struct lambda_position position = {0};
    const enum sluice_status status = env->query(env->arg, &call, &query, &position, note_key, &listing);
    if (status == SLUICE_OK && listing.count == 0 && position.cursor[0] == '\0')
        return true;
    const bool was_incomplete = self->is_incomplete;
    self->is_incomplete = may_pass(status);
    for (size_t i = 0; !self->is_incomplete && i < listing.count; i++)
        if (!trace(self, &listing.keys[i]))
            self->is_incomplete = true;
    if (!self->is_incomplete)
        (void)json_object_set_new_nocheck(self->filled, text, json_true());
    self->is_incomplete |= was_incomplete;
    return false;
}
