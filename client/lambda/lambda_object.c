/* Reads one version of an object, checks its hash, and uploads those bytes like a file. The lambda keeps its own copy,
 * so overwriting the object, deleting it or losing it to retention changes nothing that runs. */
#include "client/lambda/lambda_object__.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/client__.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/text/bom.h"
#include "protocol/text/hex.h"

#define SHA256_DIGITS 64u

/* Lives from the call to its answer. The get and the upload that it starts each answer exactly once. */
struct source {
    struct sluice_client *client;
    struct sluice_call call;
    uint64_t deadline_ns;
    sluice_done done;
    void *arg;
    char *name;
    json_t *manifest; /* without "object" */
    json_t *grants;   /* under which the call began */
    json_t *object;   /* owns `key` and `sha256` */
    const char *key;
    const char *sha256; /* NULL: any */
    uint64_t version;   /* 0 until it is read: the latest */
};

static void source_free(struct source *self)
{
    json_decref(self->manifest);
    json_decref(self->object);
    json_decref(self->grants);
    free(self->name);
    free(self);
}

static void source_answer(struct source *self, const struct sluice_answer *answer)
{
    self->done(self->arg, answer);
    source_free(self);
}

static void source_fail(struct source *self, enum sluice_status status, uint32_t retry_after_ms, const char *why)
{
    char detail[WIRE_KEY_BYTES_MAX + 512], version[32] = "";
    if (self->version != 0)
        (void)snprintf(version, sizeof(version), " version %" PRIu64, self->version);
    (void)snprintf(detail, sizeof(detail), "object %.*s%s: %s", (int)WIRE_KEY_BYTES_MAX,
                   status == SLUICE_INVALID ? "key" : self->key, version, why);
    source_answer(self, &(struct sluice_answer){.status = status, .detail = detail, .retry_after_ms = retry_after_ms});
}

static void uploaded(void *arg, const struct sluice_answer *answer)
{
    struct source *self = arg;
    struct sluice_answer extended = *answer;
    json_t *document = answer->status == SLUICE_OK && answer->json != NULL ? json_loads(answer->json, 0, NULL) : NULL;
    char *text = NULL;
    if (document != NULL &&
        json_object_set_new(document, "object",
                            json_pack("{s:s, s:I}", "key", self->key, "version", (json_int_t)self->version)) == 0)
        text = json_dumps(document, JSON_COMPACT);
    if (text != NULL)
        extended.json = text;
    source_answer(self, &extended);
    free(text);
    json_decref(document);
}

static void upload(struct source *self, const struct sluice_object *object)
{
    uint64_t now = clock_monotonic_ns();
    char *manifest = json_dumps(self->manifest, JSON_COMPACT);
    struct sluice_lambda_upload request = {.call = self->call,
                                           .name = self->name,
                                           .manifest_json = manifest,
                                           .file = sluice_value_create((uint32_t)object->data_size),
                                           .file_size = object->data_size};
    request.call.timeout_ms = self->deadline_ns > now ? (uint32_t)((self->deadline_ns - now) / NS_PER_MS) + 1 : 1;
    if (manifest == NULL || request.file == NULL) {
        source_fail(self, SLUICE_MEMORY, 0, "no memory for a copy");
    } else {
        memcpy(sluice_value_data(request.file), object->data, object->data_size);
        struct sluice_client *client = self->client; /* `self` may be gone after the call */
        json_t *grants = client->grants;
        client->grants = json_incref(self->grants);
        sluice_lambda_upload(client, &request, uploaded, self);
        json_decref(client->grants);
        client->grants = grants;
    }
    sluice_value_unref(request.file);
    free(manifest);
}

static void fetched(void *arg, const struct sluice_answer *answer)
{
    struct source *self = arg;
    if (answer->status != SLUICE_OK) {
        /* These mean that the manifest is wrong, not that the lambda or the route is missing. */
        bool absent = answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED ||
                      answer->status == SLUICE_GONE || answer->status == SLUICE_TRIGGER_POOL;
        source_fail(self, absent ? SLUICE_UNPROCESSABLE : answer->status, answer->retry_after_ms, answer->detail);
        return;
    }
    const struct sluice_object *object = &answer->objects[0];
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char sha256[SHA256_DIGITS + 1], why[256];
    self->version = object->version;
    if (object->data_size == 0) {
        source_fail(self, SLUICE_UNPROCESSABLE, 0, "it is empty");
        return;
    }
    if (self->sha256 != NULL) {
        if (SHA256(object->data, object->data_size, digest) == NULL) {
            source_fail(self, SLUICE_MEMORY, 0, "no memory to compute its hash");
            return;
        }
        hex_write(digest, sizeof(digest), sha256);
        if (strcasecmp(sha256, self->sha256) != 0) {
            (void)snprintf(why, sizeof(why), "its SHA-256 is %s, but the manifest expects %s", sha256, self->sha256);
            source_fail(self, SLUICE_UNPROCESSABLE, 0, why);
            return;
        }
    }
    upload(self, object);
}

/* The API prints some 64-bit numbers as strings, so both forms are accepted. */
static bool read_version(const json_t *value, uint64_t *out)
{
    const char *text = json_string_value(value);
    if (text == NULL) {
        *out = (uint64_t)json_integer_value(value);
        return json_integer_value(value) > 0;
    }
    errno = 0;
    *out = strtoull(text, NULL, 10);
    return text[strspn(text, "0123456789")] == '\0' && errno == 0 && *out > 0 && *out <= INT64_MAX;
}

/* NULL, or what is wrong with the member "object". */
static const char *read_object(struct source *self)
{
    const json_t *key = json_is_string(self->object) ? self->object : json_object_get(self->object, "key");
    const json_t *version = json_object_get(self->object, "version"), *hash = json_object_get(self->object, "sha256");
    self->key = json_string_value(key);
    self->sha256 = json_string_value(hash);
    if (self->key == NULL ||
        json_object_size(self->object) > (size_t)1 + (version != NULL ? 1u : 0u) + (hash != NULL ? 1u : 0u))
        return "the manifest's \"object\" must be a key, or a JSON object with \"key\" and optionally \"version\" and "
               "\"sha256\"";
    if (self->key[0] == '/')
        self->key++;
    if (version != NULL && !read_version(version, &self->version))
        return "the \"version\" of the manifest's \"object\" must be a whole number from 1";
    if (hash != NULL && (self->sha256 == NULL || strlen(self->sha256) != SHA256_DIGITS ||
                         strspn(self->sha256, "0123456789abcdefABCDEF") != SHA256_DIGITS))
        return "the \"sha256\" of the manifest's \"object\" must have 64 hexadecimal digits";
    return NULL;
}

static void refuse(struct sluice_client *client, const struct sluice_call *call, enum sluice_status status,
                   const char *why, sluice_done done, void *arg)
{
    struct job *job = job__create(client, sizeof(*job), call, done, arg, NULL);
    if (job != NULL)
        job__refuse(job, status, "%s", why);
}

bool lambda_object__upload(struct sluice_client *client, const struct sluice_lambda_upload *request, sluice_done done,
                           void *arg)
{
    json_t *manifest =
        request->manifest_json == NULL
            ? NULL
            : bom_json_load(request->manifest_json, strlen(request->manifest_json), JSON_REJECT_DUPLICATES, NULL);
    json_t *object = json_object_get(manifest, "object");
    struct source *self = object == NULL ? NULL : calloc(1, sizeof(*self));
    if (self == NULL) {
        json_decref(manifest);
        if (object != NULL)
            refuse(client, &request->call, SLUICE_MEMORY, "no memory for the request", done, arg);
        return object != NULL;
    }
    uint32_t timeout_ms = request->call.timeout_ms != 0 ? request->call.timeout_ms : client->timeout_ms;
    *self = (struct source){.client = client,
                            .call = request->call,
                            .deadline_ns = clock_monotonic_ns() + timeout_ms * NS_PER_MS,
                            .done = done,
                            .arg = arg,
                            .name = strdup(request->name == NULL ? "" : request->name),
                            .manifest = manifest,
                            .grants = json_incref(client->grants),
                            .object = json_incref(object)};
    (void)json_object_del(manifest, "object");
    const char *why = self->name == NULL        ? "no memory for the request"
                      : request->file_size != 0 ? "an upload has a file or an \"object\" in its manifest, not both"
                                                : read_object(self);
    enum sluice_status status = self->name == NULL ? SLUICE_MEMORY : SLUICE_INVALID;
    if (why == NULL && !permissions_allow(self->grants, PERMISSION_READ, self->key, strlen(self->key))) {
        status = SLUICE_FORBIDDEN;
        why = "this token may not read the manifest's \"object\"";
    }
    if (why != NULL) {
        refuse(client, &request->call, status, why, done, arg);
        source_free(self);
        return true;
    }
    const struct sluice_get get = {
        .call = request->call, .key = self->key, .key_size = strlen(self->key), .version = self->version};
    sluice_get(client, &get, fetched, self);
    return true;
}
