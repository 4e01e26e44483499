/* Pools and lambdas. Their JSON is the store's own; here it is checked for being JSON, and files are taken in. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "gateway/http/http__.h"
#include "protocol/bundle.h"
#include "protocol/lambda_name.h"
#include "protocol/map.h"

/* --- Pools ----------------------------------------------------------------------------------------------------------
 */

static bool check_pool(struct request *request, enum auth_role role)
{
    const char *why;
    enum sluice_status status = request->key != NULL
                                    ? auth_pool(request->subject, role, request->key, request->key_size, &why)
                                    : auth_everything(request->subject, role, &why);
    request->call.admin = request->key != NULL && auth_internal(request->key, request->key_size);
    if (status != SLUICE_OK)
        reply__problem(request, status, "%s", why);
    return status == SLUICE_OK;
}

bool pool__check_read(struct request *request)
{
    return check_pool(request, AUTH_READ);
}

bool pool__check_write(struct request *request)
{
    bool force;
    return check_pool(request, AUTH_ADMIN) && request__flag(request, "force", &force);
}

void pool__get(struct request *request)
{
    sluice_pool_get(request->service->client, &request->call, request->key, reply__done, request);
}

/* The document of the body, as text that ends with a zero byte; free it. NULL: it has replied. */
static char *read_policy(struct request *request)
{
    json_error_t where;
    if (!request__takes_json(request, "the policy"))
        return NULL;
    json_t *json = json_loadb(collect__data(&request->body), request->body.size, JSON_REJECT_DUPLICATES, &where);
    if (json == NULL || !json_is_object(json)) {
        reply__problem(request, SLUICE_INVALID, "the policy is no JSON object: line %d, column %d: %s", where.line,
                       where.column, json == NULL ? where.text : "another type");
        json_decref(json);
        return NULL;
    }
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    if (text == NULL)
        reply__problem(request, SLUICE_MEMORY, "there is no memory for this request now; try again");
    return text;
}

void pool__put(struct request *request)
{
    char *policy = read_policy(request);
    if (policy == NULL)
        return;
    sluice_pool_put(request->service->client, &request->call, request->key, policy, reply__done, request);
    free(policy);
}

void pool__delete(struct request *request)
{
    bool force = false;
    if (request__flag(request, "force", &force))
        sluice_pool_delete(request->service->client, &request->call, request->key, force, reply__done, request);
}

/* --- Lambdas --------------------------------------------------------------------------------------------------------
 */

#define MANIFEST_BYTES_MAX (256u << 10)

struct upload {
    struct MHD_PostProcessor *parts; /* multipart/form-data; NULL: the body is the file */
    struct request *request;
    struct collect file, manifest;
    bool has_file, has_manifest;
    char *name;
    char *implied_name; /* from the file's name or the object's key; NULL: there is neither */
    bool from_object;
};

static void release_upload(struct request *request)
{
    struct upload *self = request->state;
    if (self->parts != NULL)
        MHD_destroy_post_processor(self->parts);
    collect__free(&self->file);
    collect__free(&self->manifest);
    free(self->name);
    free(self->implied_name);
    free(self);
}

bool lambda__check(struct request *request)
{
    const char *why;
    enum sluice_status status = auth_everything(request->subject, AUTH_ADMIN, &why);
    request->call.admin = true;
    if (status != SLUICE_OK)
        reply__problem(request, status, "%s", why);
    return status == SLUICE_OK;
}

/* A part of the form, or a piece of one. Returning MHD_NO stops the reader. */
static enum MHD_Result on_part(void *arg, enum MHD_ValueKind kind, const char *key, const char *filename,
                               const char *content_type, const char *encoding, const char *data, uint64_t offset,
                               size_t size)
{
    (void)kind;
    (void)content_type;
    struct upload *self = arg;
    bool is_file = key != NULL && strcmp(key, "file") == 0;
    bool is_manifest = key != NULL && strcmp(key, "manifest") == 0;
    bool *seen = is_file ? &self->has_file : &self->has_manifest;
    struct collect *into = is_file ? &self->file : &self->manifest;
    uint64_t limit = is_file ? self->request->service->options->value_bytes_max : MANIFEST_BYTES_MAX;
    if (!is_file && !is_manifest) {
        reply__problem(self->request, SLUICE_INVALID, "the form has the parts file and manifest, and no other");
        return MHD_NO;
    }
    if (encoding != NULL && strcmp(encoding, "binary") != 0 && strcmp(encoding, "8bit") != 0 &&
        strcmp(encoding, "7bit") != 0) {
        reply__problem(self->request, SLUICE_UNSUPPORTED_MEDIA,
                       "a part is sent as it is, without a Content-Transfer-Encoding");
        return MHD_NO;
    }
    if (offset == 0 && *seen) {
        reply__problem(self->request, SLUICE_INVALID, "the part %s is given twice", is_file ? "file" : "manifest");
        return MHD_NO;
    }
    /* curl calls its standard input "-". */
    if (is_file && !*seen && filename != NULL && strcmp(filename, "-") != 0)
        self->implied_name = lambda_name_from_path(filename);
    *seen = true;
    if (size > 0 && !collect__append(into, data, size, limit)) {
        if (into->size + size > limit)
            reply__problem(self->request, SLUICE_TOO_LARGE, "the part %s is larger than the limit of %llu bytes",
                           is_file ? "file" : "manifest", (unsigned long long)limit);
        return MHD_NO;
    }
    return MHD_YES;
}

bool lambda__check_upload(struct request *request)
{
    const char *name = request__parameter(request, "name", NULL), *type = request->headers.content_type;
    bool form = parse_media_type_is(type, "multipart/form-data");
    if (!lambda__check(request))
        return false;
    if (!form && name == NULL && !parse_media_type_is(type, "application/json")) {
        reply__problem(request, SLUICE_UNSUPPORTED_MEDIA,
                       "send multipart/form-data with the parts file and manifest, the file alone with ?name=NAME, or "
                       "a manifest with an \"object\" as application/json");
        return false;
    }
    if (name != NULL && map_lambda_name_error(name) != NULL) {
        reply__problem(request, SLUICE_INVALID, "%s", map_lambda_name_error(name));
        return false;
    }
    struct upload *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        reply__problem(request, SLUICE_MEMORY, "there is no memory for an upload now; try again");
        return false;
    }
    request->state = self;
    request->release = release_upload;
    self->request = request;
    if (!form)
        return true;
    self->parts = MHD_create_post_processor(request->connection, 4096, on_part, self);
    if (self->parts == NULL)
        reply__problem(request, SLUICE_INVALID, "multipart/form-data needs a boundary, of at most 70 characters");
    return self->parts != NULL;
}

bool lambda__upload_data(struct request *request, const char *data, size_t size)
{
    struct upload *self = request->state;
    if (self->parts == NULL)
        return collect__append(&self->file, data, size, request->service->options->value_bytes_max);
    if (MHD_post_process(self->parts, data, size) == MHD_YES)
        return true;
    if (!request->replied)
        reply__problem(request, SLUICE_INVALID, "the form is malformed, or there is no memory for it");
    return false;
}

/* A JSON object is never a lambda's code, so such a body is the manifest. */
static void body_as_manifest(const struct request *request, struct upload *self)
{
    if (!parse_media_type_is(request->headers.content_type, "application/json") || self->file.size > MANIFEST_BYTES_MAX)
        return;
    const char *body = collect__data(&self->file);
    size_t at = 0;
    while (at < self->file.size && strchr(" \t\r\n", body[at]) != NULL)
        at++;
    if (request__parameter(request, "name", NULL) != NULL && (at == self->file.size || body[at] != '{'))
        return;
    const struct collect empty = self->manifest;
    self->manifest = self->file;
    self->file = empty;
    self->has_manifest = true;
}

static void note_object(struct upload *self, const json_t *object)
{
    const char *key = json_string_value(json_is_object(object) ? json_object_get(object, "key") : object);
    self->from_object = object != NULL;
    if (key != NULL && self->implied_name == NULL)
        self->implied_name = lambda_name_from_path(key);
}

/* The name is the query's or the manifest's; where both are given they agree. Without either, it is implied. */
static bool read_manifest(struct request *request, struct upload *self, char **out)
{
    json_error_t where;
    const char *name = request__parameter(request, "name", NULL);
    *out = NULL;
    if (self->has_manifest) {
        json_t *json = json_loadb(collect__data(&self->manifest), self->manifest.size, JSON_REJECT_DUPLICATES, &where);
        if (json == NULL || !json_is_object(json)) {
            reply__problem(request, SLUICE_INVALID, "the manifest is no JSON object: line %d, column %d: %s",
                           where.line, where.column, json == NULL ? where.text : "another type");
            json_decref(json);
            return false;
        }
        const char *given = json_string_value(json_object_get(json, "name"));
        if (given != NULL && (name == NULL || strcmp(name, given) == 0))
            self->name = strdup(given);
        else if (given != NULL)
            reply__problem(request, SLUICE_INVALID, "the manifest's name and ?name= differ");
        else if (json_object_get(json, "name") != NULL && name == NULL)
            reply__problem(request, SLUICE_INVALID, "the manifest's name is a string");
        note_object(self, json_object_get(json, "object"));
        *out = json_dumps(json, JSON_COMPACT);
        json_decref(json);
    }
    if (request->replied)
        return false;
    if (self->file.size == 0 && !self->from_object) {
        reply__problem(request, SLUICE_INVALID,
                       "the part file is missing or empty, and the manifest names no \"object\" instead");
        return false;
    }
    if (self->name == NULL && name == NULL)
        self->name = bundle_name(collect__data(&self->file), self->file.size);
    bool implied = self->name == NULL && name == NULL;
    if (implied)
        name = self->implied_name;
    if (self->name == NULL && name != NULL)
        self->name = strdup(name);
    const char *why = map_lambda_name_error(self->name);
    if (why != NULL)
        reply__problem(request, SLUICE_INVALID, "%s%s",
                       !implied ? ""
                       : name == NULL
                           ? "the upload has no name: give ?name= or \"name\" in the manifest; "
                           : "the file's name cannot be the lambda's: give ?name= or \"name\" in the manifest; ",
                       why);
    return why == NULL;
}

void lambda__upload(struct request *request)
{
    struct upload *self = request->state;
    char *manifest = NULL;
    if (self->parts != NULL) {
        enum MHD_Result ended = MHD_destroy_post_processor(self->parts);
        self->parts = NULL;
        if (ended != MHD_YES) {
            reply__problem(request, SLUICE_INVALID, "the form is malformed: it ends before its last boundary");
            return;
        }
    } else {
        body_as_manifest(request, self);
    }
    if (read_manifest(request, self, &manifest)) {
        struct sluice_lambda_upload upload = {.call = request->call,
                                              .name = self->name,
                                              .manifest_json = manifest,
                                              .file = self->file.value,
                                              .file_size = self->file.size};
        sluice_lambda_upload(request->service->client, &upload, reply__created, request);
    }
    free(manifest);
}

void lambda__get(struct request *request)
{
    sluice_lambda_get(request->service->client, &request->call, request->key, reply__done, request);
}

void lambda__delete(struct request *request)
{
    bool force = false;
    if (request__flag(request, "force", &force))
        sluice_lambda_delete(request->service->client, &request->call, request->key, force, reply__done, request);
}

void lambda__enable(struct request *request)
{
    sluice_lambda_action(request->service->client, &request->call, request->key, "enable", reply__done, request);
}

void lambda__rollback(struct request *request)
{
    sluice_lambda_action(request->service->client, &request->call, request->key, "rollback", reply__done, request);
}

/* As in paths, one slash before it is ignored. NULL: all keys. */
static const char *parked_key(const struct request *request, size_t *size)
{
    const char *key = request__parameter(request, "key", size);
    bool slash = key != NULL && *size > 0 && key[0] == '/';
    *size -= slash;
    return slash ? key + 1 : key;
}

bool lambda__check_parked(struct request *request)
{
    size_t size;
    uint64_t version = 0;
    const char *key = parked_key(request, &size);
    if (!lambda__check(request) || !request__number(request, "version", 1, INT64_MAX, &version))
        return false;
    const char *why = key == NULL ? NULL : text_key_error(key, size);
    if (why != NULL)
        reply__problem(request, SLUICE_INVALID, "key: %s", why);
    else if (version != 0 && key == NULL)
        reply__problem(request, SLUICE_INVALID, "a version is one of a key: give key too");
    return !request->replied;
}

static void change_parked(struct request *request, bool skip)
{
    struct sluice_lambda_parked parked = {.call = request->call, .name = request->key, .skip = skip};
    parked.key = parked_key(request, &parked.key_size);
    if (request__number(request, "version", 1, INT64_MAX, &parked.version))
        sluice_lambda_parked(request->service->client, &parked, reply__done, request);
}

void lambda__replay(struct request *request)
{
    change_parked(request, false);
}

void lambda__skip(struct request *request)
{
    change_parked(request, true);
}

void lambda__disable(struct request *request)
{
    sluice_lambda_action(request->service->client, &request->call, request->key, "disable", reply__done, request);
}
