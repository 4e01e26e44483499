/* Keys: who may sign lambdas. They lie in the map, and the map alone is changed. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "client/control__.h"
#include "protocol/lambda/files/signature.h"

struct key_job {
    struct job job;
    struct change change;
    uint8_t bytes[MAP_KEY_BYTES];
};

static void key_deinit(struct job *job)
{
    struct key_job *self = (struct key_job *)job;
    change__deinit(&self->change);
}

static json_t *key_json(const char *name, const uint8_t bytes[MAP_KEY_BYTES])
{
    char text[SIGNATURE_KEY_TEXT_BYTES + 1];
    signature_key_text(bytes, text);
    return json_pack("{s:s, s:s}", "name", name, "public_key", text);
}

/* --- Put --- */

static void put_shows(struct job *job)
{
    const struct key_job *self = (const struct key_job *)job;
    job__answer_document(job, key_json(self->job.name, self->bytes));
}

static void put_done(struct ask *ask, const struct reply *reply)
{
    struct key_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__when_changed(&self->job, put_shows);
    else
        job__fail_reply(&self->job, reply);
}

static void put_go(struct job *job)
{
    struct key_job *self = (struct key_job *)job;
    json_t *document = key_json(self->job.name, self->bytes);
    if (document != NULL && json_object_set_new(document, "change", json_string("lambda_key_put")) != 0) {
        json_decref(document);
        document = NULL;
    }
    if (!change__send(&self->change, job, document, put_done))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void sluice_lambda_key_put(struct sluice_client *client, const struct sluice_call *call, const char *name,
                           const char *public_key, sluice_done done, void *arg)
{
    struct key_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, key_deinit);
    if (self == NULL)
        return;
    if (signature_key_parse(public_key, self->bytes))
        job__later(&self->job, put_go);
    else if (strstr(public_key, "PRIVATE KEY") != NULL)
        job__refuse(&self->job, SLUICE_INVALID,
                    "that is a private key, which must stay with the signer: openssl pkey -in KEYFILE -pubout writes "
                    "the public one");
    else
        job__refuse(&self->job, SLUICE_INVALID,
                    "expected an Ed25519 public key, as openssl pkey -in KEYFILE -pubout writes it");
}

/* --- Delete, get --- */

static void delete_go(struct job *job)
{
    struct key_job *self = (struct key_job *)job;
    bool there = map_key_find(job->client->map, self->job.name) != NULL;
    change__delete(&self->change, job, "lambda_key_delete", self->job.name, there, delete_go);
}

void sluice_lambda_key_delete(struct sluice_client *client, const struct sluice_call *call, const char *name,
                              sluice_done done, void *arg)
{
    struct key_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, key_deinit);
    if (self != NULL)
        job__later(&self->job, delete_go);
}

static void get_go(struct job *job)
{
    struct key_job *self = (struct key_job *)job;
    const struct map *map = job->client->map;
    const struct map_key *key = self->job.name == NULL ? NULL : map_key_find(map, self->job.name);
    bool missing = self->job.name != NULL && key == NULL;
    if (missing && change__renew(&self->change, job, get_go))
        return;
    if (missing) {
        job__fail(job, SLUICE_NOT_FOUND, "there is no such key");
    } else if (key != NULL) {
        job__answer_document(job, key_json(key->name, key->bytes));
    } else {
        json_t *keys = json_array();
        for (size_t i = 0; i < map->key_count; i++)
            json_array_append_new(keys, key_json(map->keys[i].name, map->keys[i].bytes));
        job__answer_document(job, json_pack("{s:o}", "keys", keys));
    }
}

void sluice_lambda_key_get(struct sluice_client *client, const struct sluice_call *call, const char *name,
                           sluice_done done, void *arg)
{
    struct key_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, key_deinit);
    if (self != NULL)
        job__later(&self->job, get_go);
}
