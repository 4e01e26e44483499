/* Finds the changes that call for no repeat, by who has written them. The cluster map cannot tell, because it knows
 * keys only by their prefixes. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_blocking.h"
#include "api/sluice_cause.h"
#include "client/lambda/runs/pipeline.h"
#include "node/lambda/joins/follower__.h"
#include "protocol/lambda/author.h"
#include "protocol/map/timing.h"

constexpr size_t CAUSES_MAX = 64;      /* keys that are visited for one change */
constexpr size_t OWN_KEYS_MAX = 65536; /* that are remembered */

struct version_request {
    const char *key;
    uint64_t version; /* 0: the latest */
};

static void start_cause(struct sluice_client *client, const void *request, void *arg)
{
    const struct version_request *self = request;
    sluice_cause(client, &FOLLOWER_CALL, self->key, strlen(self->key), self->version, follower__answered, arg);
}

/* `*out` is NULL if the version is gone. */
static bool read_cause(struct follower *self, const char *key, uint64_t version, json_t **out)
{
    struct sluice_answer *answer = follower__call(self, start_cause, &(struct version_request){key, version});
    const bool goes_on = answer != nullptr;
    *out = goes_on && answer->status == SLUICE_OK ? json_loads(answer->json, 0, nullptr) : nullptr;
    sluice_answer_free(answer);
    return goes_on;
}

static const char *text_of(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name)) ?: "";
}

/* --- What the lambda's own results lead to --- */

json_t *follower__reached(const struct map *map, const struct map_lambda *lambda)
{
    const json_t *keys = json_object_get(lambda->joins, "keys");
    bool reached[STAGES_LAMBDAS_MAX] = {};
    json_auto_t *all = json_object();
    joins_reached(map, lambda, reached);
    for (size_t i = 0; i < map->lambda_count; i++) {
        json_auto_t *written = json_array();
        for (size_t k = 0; reached[i] && k < json_array_size(keys); k++) {
            const json_t *key = json_array_get(keys, k);
            if (stages_writes(&map->lambdas[i], json_string_value(key), json_string_length(key)) &&
                json_array_append_new(written, json_deep_copy(key)) != 0)
                return nullptr;
        }
        if (reached[i] && json_object_set(all, map->lambdas[i].name, written) != 0)
            return nullptr;
    }
    return json_incref(all);
}

static bool may_be_own(const struct follower *self, const char *key)
{
    const char *name;
    const json_t *written;
    json_object_foreach(self->reached, name, written) if (outputs_cover(written, key, strlen(key))) return true;
    return false;
}

/* The search goes back from a version, through the events and the reads by event time of the runs. */
struct search {
    struct follower *follower;
    json_t *visited;
    bool is_own;
};

static bool visit(struct search *self, const char *key, const json_t *version);

/* The record of a run does not name the keys that it has found below a prefix. */
static bool visit_read(struct search *self, const json_t *read)
{
    const char *key = text_of(read, "key"), *name;
    const json_t *unused;
    if (!json_is_true(json_object_get(read, "by_event_time")))
        return true;
    if (strcmp(text_of(read, "kind"), "prefix") != 0)
        return visit(self, key, json_object_get(read, "version") ?: json_object_get(read, "last_version"));
    json_object_foreach(self->follower->reached, name, unused) self->is_own |=
        stages_writes(map_lambda_find(self->follower->map, name), key, strlen(key));
    return true;
}

static bool visit(struct search *self, const char *key, const json_t *version)
{
    json_auto_t *cause = nullptr;
    if (self->is_own || key[0] == '\0' || json_object_get(self->visited, key) != nullptr)
        return true;
    self->is_own =
        json_object_get(self->follower->own_keys, key) != nullptr || json_object_size(self->visited) == CAUSES_MAX;
    if (self->is_own)
        return true;
    if (json_object_set_new(self->visited, key, json_true()) != 0 ||
        !read_cause(self->follower, key, (uint64_t)json_integer_value(version), &cause))
        return false;
    const char *lambda = text_of(cause, "lambda");
    const json_t *event = json_object_get(cause, "event"), *run = json_object_get(cause, "run");
    const json_t *reads = json_object_get(run, "reads");
    if (json_object_get(self->follower->reached, lambda) == nullptr)
        return true;
    self->is_own = strcmp(lambda, self->follower->lambda->name) == 0 ||
                   (json_integer_value(json_object_get(run, "omitted")) > 0 &&
                    map_lambda_find(self->follower->map, lambda)->joins != nullptr);
    bool good = visit(self, text_of(event, "key"), json_object_get(event, "version")) &&
                visit(self, text_of(json_object_get(run, "timer"), "key"), nullptr);
    for (size_t i = 0; good && i < json_array_size(reads); i++)
        good = visit_read(self, json_array_get(reads, i));
    return good;
}

/* Repeats for such a key would not end. */
static bool is_own(struct follower *self, const char *key, uint64_t version, bool *out)
{
    json_auto_t *visited = json_object(), *number = json_integer((json_int_t)version);
    struct search search = {.follower = self, .visited = visited};
    const bool good = !may_be_own(self, key) || visit(&search, key, number);
    if (json_object_size(self->own_keys) == OWN_KEYS_MAX)
        (void)json_object_clear(self->own_keys);
    if (search.is_own)
        (void)json_object_set_new(self->own_keys, key, json_true());
    *out = search.is_own;
    return good;
}

bool follower__keys(struct follower *self, json_t **out)
{
    json_auto_t *followed = joins_followed(self->map, self->lambda), *keys = json_array();
    for (size_t i = 0; i < json_array_size(self->joins.keys); i++) {
        json_t *key = json_array_get(self->joins.keys, i);
        bool own = false;
        if ((!outputs_cover(followed, json_string_value(key), json_string_length(key)) &&
             !is_own(self, json_string_value(key), 0, &own)) ||
            (!own && json_array_append(keys, key) != 0))
            return false;
    }
    *out = json_incref(keys);
    return true;
}

/* --- What it has waited for --- */

struct authors_request {
    const struct change *change;
    struct bytes *out;
};

static void start_authors(struct sluice_client *client, const void *request, void *arg)
{
    const struct authors_request *self = request;
    const struct query_authors span = {self->change->from, self->change->from, self->change->version - 1};
    sluice__authors(client, &FOLLOWER_CALL, self->change->key, span, self->out, follower__answered, arg);
}

static void start_oldest(struct sluice_client *client, const void *request, void *arg)
{
    const struct sluice_range range = {
        .call = FOLLOWER_CALL, .prefix = request, .prefix_size = wait_for_size(request), .limit = 1, .gaps = true};
    sluice_range(client, &range, follower__answered, arg);
}

/* Is it the result of a live event that came before the result's time was final? */
static bool is_punctual_result(struct follower *self, const struct change *change, bool *out)
{
    const struct map_pool *pool = map_pool_of(self->map, change->key, strlen(change->key));
    struct bytes reply = {};
    struct authored found;
    size_t at = 0;
    struct sluice_answer *answer = follower__call(self, start_authors, &(struct authors_request){change, &reply});
    const bool goes_on = answer != nullptr;
    *out = false;
    if (pool != nullptr && authors_next(reply.data, reply.size, &at, &found) == 1) {
        const struct map_timing timing = map_key_timing(pool, change->key, strlen(change->key));
        const struct run_origin *origin = &found.author->origin;
        *out = found.view.record->version == change->version && (found.author->flags & WIRE_AUTHOR_RUN) != 0 &&
               run_origin_marks(origin) == 0 && origin->time <= change->from + timing.lateness_ns &&
               change->time < origin->time + JOINS_NEW_STAGE_NS;
    }
    sluice_answer_free(answer);
    bytes_free(&reply);
    return goes_on;
}

/* A shard takes the results of a stage that the map does not know yet for unawaited. But while a prefix is empty, a
 * join waits for all such stages, and from then on for the one that has written there first. A needless repeat changes
 * nothing, so only a lambda that would count it as outdated asks. */
static bool was_awaited(struct follower *self, const struct change *change, bool *out)
{
    const char *prefix = self->lambda->options.wait_for;
    while (*prefix != '\0' && strncmp(change->key, prefix, wait_for_size(prefix)) != 0)
        prefix = wait_for_next(prefix);
    *out = false;
    if (*prefix == '\0' || stages_follows(self->lambda) || change->from != change->to ||
        self->joins.ahead_ns + self->joins.near_ns > 2 * self->lambda->options.wait_ahead_ms * NS_PER_MS)
        return true;
    if (!is_punctual_result(self, change, out))
        return false;
    json_auto_t *own = nullptr, *first = nullptr;
    struct sluice_answer *oldest = *out ? follower__call(self, start_oldest, prefix) : nullptr;
    const bool good =
        oldest == nullptr
            ? !*out
            : oldest->object_count == 0 || (read_cause(self, oldest->objects->key, oldest->objects->version, &first) &&
                                            read_cause(self, change->key, change->version, &own));
    sluice_answer_free(oldest);
    const struct map_lambda *stage = own != nullptr ? map_lambda_find(self->map, text_of(own, "lambda")) : nullptr;
    *out = stage != nullptr && !stages_waits(stage) && strcmp(stage->name, text_of(first, "lambda")) == 0;
    return good;
}

bool follower__sift(struct follower *self, struct bytes *changes)
{
    struct change *all = (void *)changes->data;
    const size_t count = changes->size / sizeof(*all);
    json_auto_t *foreign = json_object(); /* the latest change of a key stands for the others of its round */
    bool good = foreign != nullptr && self->reached != nullptr && self->own_keys != nullptr;
    for (size_t i = count; good && i-- > 0 && all[i].version != 0;) {
        bool drops = false;
        if (!all[i].of_deletes && json_object_get(foreign, all[i].key) == nullptr)
            good = is_own(self, all[i].key, all[i].version, &drops) &&
                   (drops || json_object_set_new(foreign, all[i].key, json_true()) == 0);
        good = good && (drops || all[i].of_deletes || was_awaited(self, &all[i], &drops));
        all[i].version = 0;
        all[i].time = drops && good ? 0 : all[i].time;
    }
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (all[i].time != 0)
            all[kept++] = all[i];
        else
            free(all[i].key);
    changes->size = kept * sizeof(*all);
    return good;
}
