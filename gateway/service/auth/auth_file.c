/* The token file: reading it, and replacing its tokens while requests use them. */
#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/http_client.h"
#include "core/base/log/log.h"
#include "core/base/options/reload.h"
#include "core/base/text_file.h"
#include "gateway/service/auth/auth__.h"
#include "protocol/text/bom.h"
#include "protocol/text/hex.h"

#define TOKENS_FILE_BYTES_MAX (4u << 20)
#define TOKEN_BYTES_MIN       16u

struct entry {
    uint8_t digest[AUTH_DIGEST_BYTES];
    size_t index;
    const char *subject;
    struct auth_grant grant;
};

/* NULL, or what is wrong with the entry. */
static const char *read_entry(json_t *json, struct entry *out)
{
    const char *token = NULL, *digest = NULL, *role = NULL, *prefix = NULL;
    if (json_unpack(json, "{s?s, s?s, s?s, s?s, s?s!}", "token", &token, "sha256", &digest, "role", &role, "prefix",
                    &prefix, "subject", &out->subject) != 0)
        return "expected an object with the members token or sha256, role, prefix and subject, all of them text";
    if ((token == NULL) == (digest == NULL))
        return "expected either a token or its sha256";
    const struct slice trimmed = http_client_trim(token != NULL ? token : ""); /* as clients send it */
    if (token != NULL && trimmed.size < TOKEN_BYTES_MIN)
        return "the token is shorter than 16 characters; make one with: openssl rand -hex 32";
    if (token != NULL)
        SHA256(trimmed.data, trimmed.size, out->digest);
    else if (!auth__hex_read(digest, out->digest))
        return "the sha256 is not 64 hex digits";
    return auth__grant_read(role, prefix, &out->grant);
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry *left = a, *right = b;
    int order = memcmp(left->digest, right->digest, AUTH_DIGEST_BYTES);
    return order != 0 ? order : (left->index > right->index) - (left->index < right->index);
}

static int compare_digest(const void *digest, const void *element)
{
    return memcmp(digest, (*(struct auth_subject *const *)element)->digest, AUTH_DIGEST_BYTES);
}

/* The time that this takes depends only on the hash of a guess, which says nothing about a token. */
static struct auth_subject **find(struct auth_subject **subjects, size_t count, const uint8_t *digest)
{
    return count > 0 ? bsearch(digest, subjects, count, sizeof(*subjects), compare_digest) : NULL;
}

struct auth_subject *auth__listed_find(const struct auth *self, const uint8_t digest[AUTH_DIGEST_BYTES])
{
    struct auth_subject **found = find(self->listed, self->listed_count, digest);
    return found != NULL ? *found : NULL;
}

void auth__listed_free(struct auth_subject **subjects, size_t count)
{
    for (size_t i = 0; i < count; i++)
        auth_subject_release(subjects[i]);
    free(subjects);
}

/* Makes one subject of all entries with the same token. NULL: no memory. */
static struct auth_subject **group(struct auth *self, struct entry *entries, size_t entry_count, size_t *count)
{
    struct auth_subject **subjects = calloc(entry_count, sizeof(*subjects)), *subject = NULL;
    if (subjects == NULL)
        return NULL;
    qsort(entries, entry_count, sizeof(*entries), compare_entries);
    *count = 0;
    for (const struct entry *entry = entries; entry < entries + entry_count; entry++) {
        if (subject == NULL || memcmp(subject->digest, entry->digest, AUTH_DIGEST_BYTES) != 0) {
            /* Without a name the digest's beginning tells subjects apart. */
            char name[2 * 8 + 1];
            hex_write(entry->digest, 8, name);
            subject = auth__subject_create(self, AUTH_KIND_FILE, entry->subject != NULL ? entry->subject : name);
            subjects[(*count)++] = subject;
        }
        if (subject == NULL || !auth__subject_grant(subject, &entry->grant)) {
            auth__listed_free(subjects, *count);
            return NULL;
        }
        memcpy(subject->digest, entry->digest, AUTH_DIGEST_BYTES);
    }
    return subjects;
}

static bool same(const struct auth_subject *a, const struct auth_subject *b)
{
    bool equal = strcmp(a->label, b->label) == 0 && a->grant_count == b->grant_count;
    for (size_t i = 0; equal && i < a->grant_count; i++)
        equal = a->grants[i].role == b->grants[i].role && strcmp(a->grants[i].prefix, b->grants[i].prefix) == 0;
    return equal;
}

/* A token that is unchanged keeps its subject, so that its open streams go on. */
static void install(struct auth *self, struct auth_subject **subjects, size_t count)
{
    pthread_mutex_lock(&self->lock);
    struct auth_subject **before = self->listed;
    size_t before_count = self->listed_count;
    for (size_t i = 0; i < before_count; i++) {
        struct auth_subject *old = before[i], **now = find(subjects, count, old->digest);
        if (now != NULL && same(old, *now)) {
            before[i] = *now;
            *now = old;
        } else {
            atomic_store(&old->listing, now != NULL ? AUTH_CHANGED : AUTH_REMOVED);
        }
    }
    self->listed = subjects;
    self->listed_count = count;
    pthread_mutex_unlock(&self->lock);
    auth__listed_free(before, before_count);
}

static enum sluice_status replace(struct auth *self, const json_t *tokens, char *error, size_t error_size)
{
    size_t entry_count = json_array_size(tokens), count = 0;
    struct entry *entries = calloc(entry_count, sizeof(*entries));
    for (size_t i = 0; entries != NULL && i < entry_count; i++) {
        const char *wrong = read_entry(json_array_get(tokens, i), &entries[i]);
        entries[i].index = i;
        if (wrong != NULL) {
            snprintf(error, error_size, "entry %zu of the tokens: %s", i + 1, wrong);
            free(entries);
            return SLUICE_INVALID;
        }
    }
    struct auth_subject **subjects = entries != NULL ? group(self, entries, entry_count, &count) : NULL;
    free(entries);
    if (subjects == NULL) {
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    install(self, subjects, count);
    return SLUICE_OK;
}

enum sluice_status auth_replace_from_json(struct auth *self, const char *text, size_t size, char *error,
                                          size_t error_size)
{
    json_error_t where;
    json_t *json = bom_json_load(text, size, JSON_REJECT_DUPLICATES, &where);
    if (json == NULL) {
        /* Jansson quotes the text near the error, which may be a token. */
        const char *quote = strstr(where.text, " near '");
        snprintf(error, error_size, "the tokens are not valid JSON: line %d, column %d: %.*s", where.line, where.column,
                 (int)(quote != NULL ? (size_t)(quote - where.text) : strlen(where.text)), where.text);
        return SLUICE_INVALID;
    }
    const json_t *tokens = json_object_get(json, "tokens");
    enum sluice_status status = SLUICE_INVALID;
    /* With an empty list, losing the stored tokens would lock everybody out. */
    if (json_array_size(tokens) == 0 || json_object_size(json) != 1)
        snprintf(error, error_size, "the tokens must be an object {\"tokens\":[…]} with at least one entry");
    else
        status = replace(self, tokens, error, error_size);
    json_decref(json);
    return status;
}

static enum sluice_status replace_from_file(struct auth *self, const char *path, char *error, size_t error_size)
{
    struct bytes text = {0};
    FILE *file = fopen(path, "re");
    const char *why = text_file_read(file, TOKENS_FILE_BYTES_MAX, "it is larger than 4 MiB", &text);
    if (file != NULL)
        fclose(file);
    enum sluice_status status = SLUICE_IO;
    if (why != NULL)
        snprintf(error, error_size, "cannot read the tokens file %s: %s", path, why);
    else
        status = auth_replace_from_json(self, (const char *)text.data, text.size, error, error_size);
    if (text.data != NULL)
        OPENSSL_cleanse(text.data, text.size);
    bytes_free(&text);
    return status;
}

static void on_change(void *arg, const char *const *paths)
{
    char error[512];
    if (replace_from_file(arg, paths[0], error, sizeof(error)) == SLUICE_OK)
        LOG_INFO("gateway", "reloaded the token file %s", paths[0]);
    else
        LOG_WARN("gateway", "keeping the previous tokens, because %s is not usable: %s", paths[0], error);
}

static enum sluice_status hand_over(struct auth *self, enum sluice_status status, struct auth **out)
{
    if (status == SLUICE_OK)
        *out = self;
    else
        auth_destroy(self);
    return status;
}

enum sluice_status auth_create_from_json(const char *text, size_t size, struct auth **out, char *error,
                                         size_t error_size)
{
    struct auth *self = auth__create();
    if (self == NULL) {
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    return hand_over(self, auth_replace_from_json(self, text, size, error, error_size), out);
}

enum sluice_status auth_create_from_file(const char *path, struct auth **out, char *error, size_t error_size)
{
    struct auth *self = auth__create();
    if (self == NULL || (self->reload = reload_create(&path, 1)) == NULL) {
        snprintf(error, error_size, "no memory");
        return hand_over(self, SLUICE_MEMORY, out);
    }
    enum sluice_status status = replace_from_file(self, path, error, error_size);
    if (status == SLUICE_OK)
        reload_start(self->reload, on_change, self);
    return hand_over(self, status, out);
}
