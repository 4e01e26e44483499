/* The wheels in the store (protocol/lambda/files/wheels.h), through the inner client: claiming, reading and collecting
 * them. Any thread but the reactor. Every node collects; the deletes are conditional, so they need no agreement. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/client.h"
#include "core/base/log/log.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/files/bundle.h"

#define HASH_DIGITS 64
#define NAME_AT     (sizeof(WHEELS_PREFIX) + HASH_DIGITS) /* in a key, behind the hash and its slash */

static const struct sluice_call admin = {.timeout_ms = 10000, .admin = true};

/* One call, of which `take` (or NULL) sees a good response. */
struct request {
    enum { REQUEST_POOL, REQUEST_FILES, REQUEST_GET, REQUEST_LIST, REQUEST_WRITE } kind;
    struct sluice_get get;
    struct sluice_list list;
    struct sluice_write write;
    enum sluice_status (*take)(void *arg, const struct sluice_answer *answer);
    void *arg;
    enum sluice_status status;
    struct inner_call *call;
};

static void answered(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    self->status = answer->status == SLUICE_OK && self->take != NULL ? self->take(self->arg, answer) : answer->status;
    inner_done(self->call);
}

static void start(struct sluice_client *client, struct inner_call *call)
{
    struct request *self = call->arg;
    self->call = call;
    self->get.call = self->list.call = self->write.call = admin;
    if (self->kind == REQUEST_POOL)
        sluice_pool_get(client, &admin, WHEELS_POOL, answered, self);
    else if (self->kind == REQUEST_FILES)
        sluice__lambda_files(client, &admin, answered, self);
    else if (self->kind == REQUEST_GET)
        sluice_get(client, &self->get, answered, self);
    else if (self->kind == REQUEST_LIST)
        sluice_list(client, &self->list, answered, self);
    else
        sluice_write(client, &self->write, answered, self);
}

static enum sluice_status call(struct node__lambdas *lambdas, struct request request)
{
    return inner_run(lambdas->inner, start, &request) ? request.status : SLUICE_CLOSED;
}

/* --- Claiming and reading --- */

static enum sluice_status add_sizes(void *arg, const struct sluice_answer *answer)
{
    for (size_t i = 0; i < answer->object_count; i++)
        *(uint64_t *)arg += answer->objects[i].size;
    return SLUICE_OK;
}

static enum sluice_status claim(void *arg, const struct wheel *wheel)
{
    char key[WHEELS_KEY_BYTES];
    uint64_t size = 0;
    (void)snprintf(key, sizeof(key), WHEELS_PREFIX "%s/" WHEELS_CLAIM, wheel->sha256);
    const struct sluice_operation put = {.kind = SLUICE_PUT, .key = key, .key_size = strlen(key), .data = ""};
    /* Without the pool, the key would go to the root pool and keep the pool from being created. */
    enum sluice_status status = call(arg, (struct request){.kind = REQUEST_POOL});
    if (status == SLUICE_OK)
        status =
            call(arg, (struct request){.kind = REQUEST_WRITE, .write = {.operations = &put, .operation_count = 1}});
    if (status == SLUICE_OK)
        status = call(arg, (struct request){.kind = REQUEST_LIST,
                                            .list = {.prefix = key, .prefix_size = NAME_AT},
                                            .take = add_sizes,
                                            .arg = &size});
    return status == SLUICE_OK && size != wheel->size ? SLUICE_NOT_FOUND : status;
}

static enum sluice_status keep_chunk(void *arg, const struct sluice_answer *answer)
{
    return answer->object_count == 1 ? lambda_env__keep(&answer->objects[0], arg) : SLUICE_INTERNAL;
}

static enum sluice_status read_chunk(void *arg, const struct wheel *wheel, uint32_t chunk, struct lambda_object *out)
{
    char key[WHEELS_KEY_BYTES];
    (void)snprintf(key, sizeof(key), WHEELS_PREFIX "%s/%u", wheel->sha256, chunk);
    enum sluice_status status = call(
        arg, (struct request){
                 .kind = REQUEST_GET, .get = {.key = key, .key_size = strlen(key)}, .take = keep_chunk, .arg = out});
    return status == SLUICE_DELETED ? SLUICE_NOT_FOUND : status;
}

/* --- Collecting --- */

struct survey {
    uint64_t keep_ns;
    json_t *wheels; /* by hash: the versions of its keys, by key */
    json_t *recent; /* hashes of wheels with a key that was written within keep_ns */
    char cursor[LAMBDA_CURSOR_BYTES];
};

static enum sluice_status survey_page(void *arg, const struct sluice_answer *answer)
{
    struct survey *self = arg;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *each = &answer->objects[i];
        if (each->key_size <= NAME_AT || each->key[NAME_AT - 1] != '/')
            continue;
        const char *hash = each->key + strlen(WHEELS_PREFIX);
        if (json_object_getn(self->wheels, hash, HASH_DIGITS) == NULL)
            (void)json_object_setn_new(self->wheels, hash, HASH_DIGITS, json_object());
        if (json_object_setn_new(json_object_getn(self->wheels, hash, HASH_DIGITS), each->key, each->key_size,
                                 json_integer((json_int_t)each->version)) != 0 ||
            (each->time_ns + self->keep_ns > answer->at_ns &&
             json_object_setn_new(self->recent, hash, HASH_DIGITS, json_true()) != 0))
            return SLUICE_MEMORY;
    }
    int size = snprintf(self->cursor, sizeof(self->cursor), "%s", answer->cursor == NULL ? "" : answer->cursor);
    return (size_t)size < sizeof(self->cursor) ? SLUICE_OK : SLUICE_INTERNAL;
}

static bool survey_make(struct node__lambdas *lambdas, struct survey *self)
{
    do {
        const struct sluice_list list = {.prefix = WHEELS_PREFIX,
                                         .prefix_size = strlen(WHEELS_PREFIX),
                                         .cursor = self->cursor[0] == '\0' ? NULL : self->cursor};
        if (call(lambdas, (struct request){.kind = REQUEST_LIST, .list = list, .take = survey_page, .arg = self}) !=
            SLUICE_OK)
            return false;
    } while (self->cursor[0] != '\0');
    return true;
}

/* The hashes of the wheels that a lambda's file lists, as the members of a new object. NULL: not known just now. */
static json_t *wheels_of(struct node__lambdas *lambdas, const json_t *file)
{
    const struct lambda_env env = lambda_env__make(lambdas);
    char error[BUNDLE_ERROR_BYTES];
    struct lambda_object object = {0};
    struct bundle bundle = {0};
    enum sluice_status status = env.fetch(lambdas, json_string_value(json_array_get(file, 0)),
                                          (uint64_t)json_integer_value(json_array_get(file, 1)), &object);
    bool known = status == SLUICE_OK || status == SLUICE_GONE;
    if (status == SLUICE_OK && !object.deleted && bundle_is(object.value, object.value_size))
        known = bundle_open(&bundle, object.value, object.value_size, error);
    json_t *hashes = json_object();
    for (size_t i = 0; i < bundle.wheel_count; i++)
        known = known && json_object_set_new(hashes, bundle.wheels[i].sha256, json_true()) == 0;
    bundle_close(&bundle);
    lambda_env__release(lambdas, object.owner);
    if (known)
        return hashes;
    json_decref(hashes);
    return NULL;
}

static enum sluice_status parse(void *arg, const struct sluice_answer *answer)
{
    *(json_t **)arg = json_loads(answer->json, 0, NULL);
    return *(json_t **)arg != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

/* Adds the hashes that lambdas use. A file is read once: `lambdas->wheel_users` remembers those of the last pass. */
static bool add_used(struct node__lambdas *lambdas, const atomic_bool *stopped, json_t *kept)
{
    json_t *files = NULL, *users = json_object();
    bool good = call(lambdas, (struct request){.kind = REQUEST_FILES, .take = parse, .arg = &files}) == SLUICE_OK;
    for (size_t i = 0; good && i < json_array_size(files); i++) {
        char *name = json_dumps(json_array_get(files, i), JSON_COMPACT);
        json_t *hashes = json_incref(json_object_get(lambdas->wheel_users, name));
        if (hashes == NULL && !atomic_load(stopped))
            hashes = wheels_of(lambdas, json_array_get(files, i));
        good = json_object_update(kept, hashes) == 0 && json_object_set(users, name, hashes) == 0;
        json_decref(hashes);
        free(name);
    }
    json_decref(good ? lambdas->wheel_users : users);
    lambdas->wheel_users = good ? users : lambdas->wheel_users;
    json_decref(files);
    return good;
}

static void delete_wheel(struct node__lambdas *lambdas, const char *hash, json_t *keys)
{
    char claim_key[WHEELS_KEY_BYTES];
    const char *key;
    json_t *version;
    size_t count = 1;
    struct sluice_operation *operations = calloc(json_object_size(keys) + 1, sizeof(*operations));
    if (operations == NULL)
        return;
    (void)snprintf(claim_key, sizeof(claim_key), WHEELS_PREFIX "%s/" WHEELS_CLAIM, hash);
    uint64_t claimed = (uint64_t)json_integer_value(json_object_get(keys, claim_key));
    /* A wheel without a claim gets one, which a later pass deletes. */
    operations[0] = (struct sluice_operation){.kind = claimed != 0 ? SLUICE_DELETE : SLUICE_PUT,
                                              .key = claim_key,
                                              .key_size = strlen(claim_key),
                                              .data = claimed != 0 ? NULL : "",
                                              .if_version = claimed,
                                              .if_match = claimed != 0,
                                              .if_absent = claimed == 0};
    json_object_foreach(keys, key, version)
    {
        if (strcmp(key, claim_key) != 0)
            operations[count++] = (struct sluice_operation){.kind = SLUICE_DELETE, .key = key, .key_size = strlen(key)};
    }
    const struct sluice_write write = {.operations = operations, .operation_count = count};
    if (call(lambdas, (struct request){.kind = REQUEST_WRITE, .write = write}) == SLUICE_OK)
        LOG_INFO("lambda", "deleted the unused wheel %s", hash);
    free(operations);
}

/* The map is read after the listing. An upload that is in neither has claimed its wheels within keep_ns or since. */
static void collect(void *arg, uint64_t keep_ns, const atomic_bool *stopped)
{
    struct survey survey = {.keep_ns = keep_ns, .wheels = json_object(), .recent = json_object()};
    const char *hash;
    json_t *keys;
    if (survey_make(arg, &survey) && json_object_size(survey.wheels) > json_object_size(survey.recent) &&
        add_used(arg, stopped, survey.recent)) {
        json_object_foreach(survey.wheels, hash, keys)
        {
            if (json_object_get(survey.recent, hash) == NULL && !atomic_load(stopped))
                delete_wheel(arg, hash, keys);
        }
    }
    json_decref(survey.wheels);
    json_decref(survey.recent);
}

void lambda_wheels__offer(struct lambda_env *env)
{
    env->wheel_claim = claim;
    env->wheel_chunk = read_chunk;
    env->wheels_collect = collect;
}

void lambda_wheels__free(struct node__lambdas *self)
{
    json_decref(self->wheel_users);
    self->wheel_users = NULL;
}
