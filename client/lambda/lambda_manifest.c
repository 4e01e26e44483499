/* Reads and checks the manifest of an upload. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lambda/lambda_bundle__.h"
#include "client/lambda/lambda_inherit__.h"
#include "client/lambda/lambda_job__.h"
#include "core/base/timestamp.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/files/bundle.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/rename.h"
#include "protocol/text/bom.h"

static bool take_text(struct lambda_job *self, const json_t *manifest, const char *name, const char *otherwise,
                      char *out, size_t size)
{
    const json_t *value = json_object_get(manifest, name);
    const char *text = value == NULL ? otherwise : json_string_value(value);
    if (text == NULL || strlen(text) >= size) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"%s\" must be a short string", name);
        return false;
    }
    snprintf(out, size, "%s", text);
    return true;
}

static bool take_signature(struct lambda_job *self, const json_t *manifest)
{
    const json_t *value = json_object_get(manifest, "signature");
    const char *text = json_string_value(value);
    if (value == NULL)
        return true;
    if (text == NULL || !signature_text_good(text)) {
        job__refuse(
            &self->job, SLUICE_INVALID,
            "the manifest's \"signature\" must be the base64 of an Ed25519 signature, %u characters in one line",
            SIGNATURE_TEXT_BYTES);
        return false;
    }
    memcpy(self->signature, text, SIGNATURE_TEXT_BYTES);
    return true;
}

/* As which lambda the file was signed: a graph's stage runs that of another one. */
const char *lambda_job__signed_as(const struct lambda_job *self)
{
    return self->made_of != NULL ? self->made_of : self->job.name;
}

bool lambda_job__has_limits(const struct lambda_job *self)
{
    return memcmp(&self->options.limits, &(struct lambda_limits){0}, sizeof(struct lambda_limits)) != 0;
}

static bool take_config(struct lambda_job *self, const json_t *manifest)
{
    const json_t *config = json_object_get(manifest, "config");
    if (config != NULL && !json_is_object(config)) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"config\" must be a JSON object");
        return false;
    }
    char *text = config == NULL ? text__dup("{}", 2) : json_dumps(config, JSON_COMPACT);
    self->config = text == NULL ? NULL : json_string(text);
    /* Nothing at all says that it is not to be initialised. */
    uint32_t size = text == NULL || self->idle ? 0 : (uint32_t)strlen(text);
    struct wire_signed proof = {0};
    size_t proof_size = self->signature[0] == '\0' ? 0 : sizeof(proof);
    snprintf(proof.name, sizeof(proof.name), "%s", lambda_job__signed_as(self));
    memcpy(proof.signature, self->signature, sizeof(self->signature));
    size_t limits_size = lambda_job__has_limits(self) ? sizeof(self->options.limits) : 0;
    self->check_body = malloc(sizeof(size) + size + proof_size + limits_size);
    if (self->check_body != NULL && text != NULL) {
        memcpy(self->check_body, &size, sizeof(size));
        memcpy(self->check_body + sizeof(size), text, size);
        memcpy(self->check_body + sizeof(size) + size, &proof, proof_size);
        memcpy(self->check_body + sizeof(size) + size + proof_size, &self->options.limits, limits_size);
        self->check.body_size = sizeof(size) + size + proof_size + limits_size;
    }
    free(text);
    if (self->config != NULL && self->check_body != NULL)
        return true;
    job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    return false;
}

static bool take_canary(struct lambda_job *self, const json_t *manifest)
{
    const json_t *share = json_object_get(manifest, "canary");
    if (share == NULL)
        return true;
    if (!canary__read_share(json_number_value(share), &self->share))
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's \"canary\" must be the share of the keys that the new version has, more than 0 and "
                    "less than 1: 0.05 is one key in twenty");
    else if (self->idle)
        job__refuse(&self->job, SLUICE_INVALID, "a canary is always enabled; leave out \"enabled\"");
    else
        return true;
    return false;
}

static bool read_from(const json_t *value, uint64_t *out, char error[TIMESTAMP_ERROR_BYTES])
{
    struct timestamp time = {0};
    const char *why = timestamp_from_json(value, &time);
    if (why != NULL)
        (void)snprintf(error, TIMESTAMP_ERROR_BYTES, "%s", why);
    *out = time.ns + (time.ns == 0);
    return why == NULL && timestamp_check_commit(time, error);
}

bool lambda__read_from(const json_t *value, uint64_t *out)
{
    char error[TIMESTAMP_ERROR_BYTES];
    return read_from(value, out, error);
}

/* Only what a backup writes. */
static bool is_identity(const char *text)
{
    char again[24];
    snprintf(again, sizeof(again), "%llu", strtoull(text, NULL, 10));
    return strcmp(again, text) == 0;
}

bool lambda_job__take_range(struct lambda_job *self, const json_t *manifest)
{
    char error[TIMESTAMP_ERROR_BYTES];
    const json_t *from = json_object_get(manifest, "from"), *to = json_object_get(manifest, "to");
    const json_t *replace = json_object_get(manifest, "replace");
    const bool to_now = json_is_string(to) && strcmp(json_string_value(to), "now") == 0;
    self->replaces = json_is_true(replace);
    if (to_now || self->replaces)
        self->to_ns = INT64_MAX; /* the map lowers a commit timestamp to that of the upload */
    if (from != NULL && !read_from(from, &self->from_ns, error))
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's from: %s", error);
    else if (to != NULL && !to_now && !read_from(to, &self->to_ns, error))
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's to: %s", error);
    else if (to != NULL && (from == NULL || self->to_ns < self->from_ns))
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's to ends a backfill, so it needs an earlier from (--from)");
    else if (replace != NULL && (!json_is_boolean(replace) || (self->replaces && from == NULL)))
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's replace must be true or false, and needs from (--from)");
    else
        return true;
    return false;
}

static bool take_options(struct lambda_job *self, const json_t *manifest)
{
    char error[LAMBDA_OPTION_ERROR_BYTES];
    const json_t *from = json_object_get(manifest, "from"), *identity = json_object_get(manifest, "identity");
    const char *why = NULL;
    if (!take_text(self, manifest, RENAMED_FROM, "", self->renamed_from, sizeof(self->renamed_from)) ||
        !take_text(self, manifest, "identity", "", self->identity, sizeof(self->identity)) ||
        !pinning__take(&self->pinning, &self->job, json_object_get(manifest, LAMBDA_PINS)))
        return false;
    const json_t *to = json_object_get(manifest, "to"), *in_order = json_object_get(manifest, "in_order");
    const json_t *skips = json_object_get(manifest, BACKFILL_SKIPS);
    if (!lambda_job__take_range(self, manifest))
        return false;
    if (!lambda_options_read(&self->options, manifest, error, sizeof(error)))
        why = error;
    else if (in_order != NULL && !json_is_boolean(in_order))
        why = "in_order must be true or false";
    else if (json_is_true(in_order) && (from == NULL || to != NULL || self->replaces))
        why = "in_order applies to a backfill without an end, so it needs from (--from) and excludes to and replace";
    else if (skips != NULL && !json_is_boolean(skips))
        why = BACKFILL_SKIPS " must be true or false";
    else if (json_is_true(skips) && (from == NULL || to != NULL || self->replaces))
        why = BACKFILL_SKIPS " skips the events before from (--from), so it needs that and excludes to and replace";
    else if (from != NULL && self->options.sample != 0 && strcmp(self->order, "latest") != 0)
        why = "sample needs the order \"latest\"";
    else if (identity != NULL && !is_identity(self->identity))
        why = "identity must be a 64-bit number in decimal, as a backup has it";
    else if ((from != NULL || identity != NULL) && self->share != 0)
        why = "from and identity cannot be given for a canary, which shares the events and the state of the current "
              "version";
    else if (json_object_get(manifest, RENAMED_FROM) != NULL &&
             (map_lambda_name_error(self->renamed_from) != NULL || identity != NULL || self->share != 0))
        why = "renamed_from must be the name of a lambda, and cannot be given for a canary or with an identity";
    else if (json_object_get(manifest, FIRST_NAME) != NULL &&
             (map_lambda_name_error(json_string_value(json_object_get(manifest, FIRST_NAME))) != NULL ||
              identity == NULL))
        why = "first_name is for a restore, which gives it with the identity; to rename a lambda, give renamed_from";
    else if (from != NULL && self->idle)
        why = "from cannot be given for a lambda that runs only in graphs; give it at the vertex";
    else if (from == NULL && self->pinning.pins != NULL)
        why = "pins apply to a backfill, so they need from (--from)";
    else if (from != NULL && strcmp(self->placement, "all") == 0)
        why = "from needs a durable cursor, which the placement \"all\" does not have";
    else if (self->options.batch_ms != 0 && self->options.batch < 2 && !self->idle)
        why = "batch_ms needs a batch of 2 or more";
    if (why != NULL)
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's %s", why);
    return why == NULL;
}

static bool take_limits(struct lambda_job *self)
{
    const char *sandboxed = lambda_limits_need_sandbox(&self->options.limits);
    if (self->implies_model)
        self->options.profile = LAMBDA_PROFILE_MODEL;
    if (sandboxed == NULL && self->options.profile == LAMBDA_PROFILE_MODEL)
        sandboxed = "profile";
    if (sandboxed != NULL && strcmp(self->isolation, "inprocess") == 0) {
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's %s needs the isolation \"process\": an in-process lambda has no sandbox",
                    sandboxed);
        return false;
    }
    if (sandboxed != NULL && self->isolation[0] == '\0')
        (void)snprintf(self->isolation, sizeof(self->isolation), "process");
    self->job.deadline_ns += lambda_options_upload_ns(&self->options);
    return true;
}

bool lambda_job__take_manifest(struct lambda_job *self, const char *manifest_json)
{
    static const char *const known[] = {"name",     "config",      "placement", "isolation",    "order",
                                        "enabled",  "signature",   "canary",    "from",         "to",
                                        "identity", "permissions", LAMBDA_PINS, "backfilled",   "in_order",
                                        "replace",  RENAMED_FROM,  FIRST_NAME,  STAGES_LEARNED, BACKFILL_SKIPS};
    json_error_t where = {0};
    const char *name;
    json_t *value;
    json_t *manifest = manifest_json == NULL
                           ? json_object()
                           : bom_json_load(manifest_json, strlen(manifest_json), JSON_REJECT_DUPLICATES, &where);
    bool good = json_is_object(manifest);
    if (!good)
        job__refuse(&self->job, SLUICE_INVALID, "the manifest must be a JSON object: line %d, column %d: %s",
                    where.line, where.column, manifest == NULL ? where.text : "got another type");
    const json_t *dry_run = json_object_get(manifest, "dry_run");
    if (dry_run != NULL && !json_is_boolean(dry_run)) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"dry_run\" must be true or false");
        good = false;
    }
    self->dry_run = json_is_true(dry_run);
    const json_t *validate = json_object_get(manifest, "validate");
    self->unchecked = self->dry_run && json_is_false(validate);
    if (good && validate != NULL && !json_is_true(validate) && !self->unchecked) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"validate\" must be true, or false in a dry run");
        good = false;
    }
    json_object_del(manifest, "dry_run");
    json_object_del(manifest, "validate");
    if (good && self->file != NULL)
        good = lambda_inherit__begin(self, manifest) &&
               lambda_bundle__complete(&self->job, sluice_value_data(self->file), self->file_size, manifest,
                                       &self->implies_model) &&
               lambda_inherit__complete(self, manifest);
    json_object_foreach(manifest, name, value)
    {
        size_t i = 0;
        while (i < sizeof(known) / sizeof(known[0]) && strcmp(known[i], name) != 0)
            i++;
        if (good && i == sizeof(known) / sizeof(known[0]) && lambda_option_find(name) == NULL) {
            job__refuse(&self->job, SLUICE_UNPROCESSABLE,
                        "the manifest has the unknown field \"%.32s\"; the fields are name, config, placement, "
                        "isolation, order, enabled, signature, canary, object, from, to, in_order, replace, pins, "
                        "skip_backlog, renamed_from, inherit, "
                        "permissions" LAMBDA_OPTION_NAMES "%s",
                        name,
                        self->file != NULL && bundle_is(sluice_value_data(self->file), self->file_size)
                            ? "; and in " BUNDLE_MANIFEST ", entry, exclude, environment and platform"
                            : "");
            good = false;
        }
    }
    const json_t *enabled = json_object_get(manifest, "enabled");
    self->idle = json_is_false(enabled);
    if (good && enabled != NULL && !json_is_boolean(enabled)) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"enabled\" must be true or false");
        good = false;
    }
    good = good && take_canary(self, manifest) &&
           take_text(self, manifest, "placement", "", self->placement, sizeof(self->placement)) &&
           take_text(self, manifest, "isolation", "", self->isolation, sizeof(self->isolation)) &&
           take_text(self, manifest, "order", self->share == 0 ? "key" : "", self->order, sizeof(self->order)) &&
           take_options(self, manifest) && take_limits(self) && lambda_job__take_permissions(self, manifest) &&
           take_signature(self, manifest) && take_config(self, manifest);
    json_decref(self->manifest);
    self->manifest = manifest;
    return good;
}
