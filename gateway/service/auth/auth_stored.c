/* The gateway's copy of the tokens that are stored in the cluster. token_feed.c keeps it current.
 *
 * A token is the object _sluice/tokens/ID: {"format": 1, "subject", "grants": ["ROLE:PREFIX"], "verifier",
 * "created_by", "parent"?, "owner"?, "expires_ns"?}. Revoking it deletes the object. A token is valid only while its
 * parent is, so revoking a whole tree is one write, although its objects lie in different shards. */
#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "gateway/service/auth/auth__.h"
#include "protocol/text/hex.h"

#define ID_TIME_DIGITS  11
#define EXPIRED_KEPT_NS (3600 * NS_PER_S)
#define REVOKED_KEPT_NS (60 * NS_PER_S)

struct auth_stored {
    char id[TOKEN_ID_LENGTH + 1];
    char parent[TOKEN_ID_LENGTH + 1]; /* empty: it was created with a file token */
    char owner[TOKEN_ID_LENGTH + 1];  /* see struct auth_usage */
    uint64_t time_ns;                 /* of the version */
    uint64_t listing;                 /* the latest one that contained it */
    bool revoked;                     /* kept for a while, so that an older version cannot come back */
    struct auth_subject *subject;     /* NULL: revoked, or in a format that this release cannot read */
    char *created_by;
    uint64_t expires_ns;
    uint8_t verifier[AUTH_DIGEST_BYTES];
};

/* --- IDs --- */

bool auth__is_token_id(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if ((text[i] < '0' || text[i] > '9') && (text[i] < 'a' || text[i] > 'f'))
            return false;
    }
    return size == TOKEN_ID_LENGTH;
}

static uint64_t created_ns(const char *id)
{
    char digits[ID_TIME_DIGITS + 1] = "";
    memcpy(digits, id, ID_TIME_DIGITS);
    return strtoull(digits, NULL, 16) * NS_PER_MS;
}

bool auth__token_generate(uint64_t now_ns, char id[TOKEN_ID_LENGTH + 1], char token[TOKEN_TEXT_LENGTH + 1],
                          char verifier[2 * AUTH_DIGEST_BYTES + 1])
{
    uint8_t secret[AUTH_DIGEST_BYTES], suffix[TOKEN_ID_LENGTH / 2], digest[AUTH_DIGEST_BYTES], twice[AUTH_DIGEST_BYTES];
    char time[17];
    if (RAND_priv_bytes(secret, sizeof(secret)) != 1 || RAND_bytes(suffix, sizeof(suffix)) != 1)
        return false;
    hex_write(suffix, sizeof(suffix), id);
    snprintf(time, sizeof(time), "%0*" PRIx64, ID_TIME_DIGITS, now_ns / NS_PER_MS);
    memcpy(id, time, ID_TIME_DIGITS);
    int length = snprintf(token, TOKEN_TEXT_LENGTH + 1, TOKEN_TEXT_PREFIX "%s_", id);
    hex_write(secret, sizeof(secret), token + length);
    SHA256((const unsigned char *)token, TOKEN_TEXT_LENGTH, digest);
    SHA256(digest, sizeof(digest), twice);
    hex_write(twice, sizeof(twice), verifier);
    OPENSSL_cleanse(secret, sizeof(secret));
    return true;
}

/* --- Looking up; the caller holds the lock --- */

/* The index of the first token whose ID is not less. */
static size_t position(const struct auth *self, const char *id)
{
    size_t low = 0, high = self->stored_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(self->stored[middle]->id, id) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct auth_stored *find(const struct auth *self, const char *id)
{
    size_t at = position(self, id);
    return at < self->stored_count && strcmp(self->stored[at]->id, id) == 0 ? self->stored[at] : NULL;
}

bool auth__stored_has_seen(const struct auth *self, uint64_t begun_ns)
{
    /* The second covers the error of a gateway's estimate of the cluster time. */
    uint64_t margin = TOKEN_WRITE_TIMEOUT_MS * NS_PER_MS + NS_PER_S;
    if (self->closed_ns == 0)
        return false;
    /* No gateway has made up a time that is still to come. */
    return begun_ns > auth__now_ns(self) + margin || begun_ns + margin <= self->closed_ns;
}

static enum sluice_status current(const struct auth *self, const char **why)
{
    if (self->closed_ns != 0 && auth__now_ns(self) <= self->closed_ns + TOKEN_STALE_NS)
        return SLUICE_OK;
    *why = self->closed_ns == 0 ? "this gateway has not read the stored tokens yet; try again"
                                : "this gateway has been unable to read the stored tokens for over 10 s; try again";
    return SLUICE_UNAVAILABLE;
}

enum standing { INTACT, REVOKED, NOT_SEEN_YET, UNREADABLE };
struct lineage {
    enum standing standing;
    uint64_t expires_ns;
    unsigned depth;
};

/* What the token and those that it descends from say together. */
static struct lineage trace(const struct auth *self, const struct auth_stored *token)
{
    struct lineage out = {.standing = INTACT, .expires_ns = AUTH_NEVER};
    for (;;) {
        if (token->subject == NULL || ++out.depth > TOKEN_DEPTH_MAX) {
            out.standing = token->revoked ? REVOKED : UNREADABLE;
            return out;
        }
        if (token->expires_ns < out.expires_ns)
            out.expires_ns = token->expires_ns;
        if (token->parent[0] == '\0')
            return out;
        const struct auth_stored *parent = find(self, token->parent);
        if (parent == NULL) {
            /* Shards deliver independently, so a token can arrive before its parent. */
            out.standing = auth__stored_has_seen(self, created_ns(token->parent)) ? REVOKED : NOT_SEEN_YET;
            return out;
        }
        token = parent;
    }
}

/* Revocation and expiry are final, so they are reported even from a stale copy. */
static enum sluice_status judge(const struct auth *self, const char *id, const struct auth_stored *token,
                                const char **why)
{
    struct lineage lineage = {.expires_ns = AUTH_NEVER};
    if (token != NULL)
        lineage = trace(self, token);
    else
        lineage.standing = auth__stored_has_seen(self, created_ns(id)) ? REVOKED : NOT_SEEN_YET;
    if (lineage.standing == REVOKED) {
        *why = token == NULL    ? "this token is not known; it may have expired or been revoked"
               : token->revoked ? "this token was revoked"
                                : "this token was revoked along with the token that created it";
        return SLUICE_UNAUTHENTICATED;
    }
    if (auth__now_ns(self) >= lineage.expires_ns) {
        *why = "this token has expired";
        return SLUICE_UNAUTHENTICATED;
    }
    enum sluice_status status = current(self, why);
    if (status != SLUICE_OK || lineage.standing == INTACT)
        return status;
    *why = lineage.standing == NOT_SEEN_YET ? "this token may be too new for this gateway; try again"
                                            : "this gateway cannot read this token's record; upgrade the gateway";
    return SLUICE_UNAVAILABLE;
}

static bool manages(const struct auth_subject *admin, const struct auth_subject *token)
{
    const char *why;
    for (size_t i = 0; i < token->grant_count; i++) {
        if (auth_pool(admin, AUTH_ADMIN, token->grants[i].prefix, token->grants[i].prefix_size, &why) != SLUICE_OK)
            return false;
    }
    return true;
}

/* --- Asking --- */

enum sluice_status auth__stored_login(struct auth *self, const char *id, const uint8_t digest[AUTH_DIGEST_BYTES],
                                      const struct auth_subject **out, const char **why)
{
    uint8_t verifier[AUTH_DIGEST_BYTES];
    enum sluice_status status = SLUICE_UNAUTHENTICATED;
    SHA256(digest, AUTH_DIGEST_BYTES, verifier);
    *out = NULL;
    *why = "this token is not known";
    pthread_mutex_lock(&self->lock);
    const struct auth_stored *token = find(self, id);
    if (token == NULL || token->subject == NULL || CRYPTO_memcmp(token->verifier, verifier, sizeof(verifier)) == 0)
        status = judge(self, id, token, why);
    if (status == SLUICE_OK && token != NULL && token->subject != NULL) {
        memcpy(token->subject->digest, digest, AUTH_DIGEST_BYTES);
        *out = auth_subject_ref(token->subject);
    }
    pthread_mutex_unlock(&self->lock);
    return status;
}

enum sluice_status auth__stored_check(struct auth *self, const char *id, const char **why)
{
    pthread_mutex_lock(&self->lock);
    enum sluice_status status = judge(self, id, find(self, id), why);
    pthread_mutex_unlock(&self->lock);
    return status;
}

enum sluice_status auth__stored_current(struct auth *self, const char **why)
{
    pthread_mutex_lock(&self->lock);
    enum sluice_status status = current(self, why);
    pthread_mutex_unlock(&self->lock);
    return status;
}

uint64_t auth__stored_expiry(const struct auth_subject *subject, unsigned *depth)
{
    struct lineage lineage = {.expires_ns = AUTH_NEVER};
    pthread_mutex_lock(&subject->auth->lock);
    const struct auth_stored *token = subject->kind == AUTH_KIND_STORED ? find(subject->auth, subject->id) : NULL;
    if (token != NULL)
        lineage = trace(subject->auth, token);
    pthread_mutex_unlock(&subject->auth->lock);
    *depth = lineage.depth;
    return lineage.expires_ns;
}

struct auth_usage auth__stored_usage(const struct auth_subject *creator)
{
    struct auth *self = creator->auth;
    struct auth_usage usage = {0};
    const char *why;
    if (auth_everything(creator, AUTH_ADMIN, &why) != SLUICE_OK) {
        uint8_t digest[AUTH_DIGEST_BYTES];
        SHA256((const unsigned char *)auth_subject_name(creator), strlen(auth_subject_name(creator)), digest);
        hex_write(digest, TOKEN_ID_LENGTH / 2, usage.owner);
    }
    pthread_mutex_lock(&self->lock);
    const struct auth_stored *own = creator->kind == AUTH_KIND_STORED ? find(self, creator->id) : NULL;
    if (own != NULL && own->owner[0] != '\0')
        memcpy(usage.owner, own->owner, sizeof(usage.owner));
    for (size_t i = 0; i < self->stored_count; i++) {
        const struct auth_stored *token = self->stored[i];
        usage.all += !token->revoked;
        usage.owned += usage.owner[0] != '\0' && strcmp(token->owner, usage.owner) == 0;
    }
    pthread_mutex_unlock(&self->lock);
    return usage;
}

/* What a listing shows of a token. It is copied under the lock, and encoded without it. */
struct row {
    const struct auth_subject *subject;
    char *created_by;
    char parent[TOKEN_ID_LENGTH + 1];
    uint64_t expires_ns;
};

static json_t *describe(const struct row *row, uint64_t now_ns)
{
    char created[CLOCK_TEXT_BYTES], expires[CLOCK_TEXT_BYTES];
    const struct auth_subject *subject = row->subject;
    json_t *grants = auth__grants_describe(subject);
    if (grants == NULL)
        return NULL;
    clock_format_rfc3339(created_ns(subject->id), created);
    clock_format_rfc3339(row->expires_ns, expires);
    return json_pack("{s:s, s:s, s:o, s:s, s:s, s:s*, s:s*, s:b}", "id", subject->id, "subject", subject->label,
                     "grants", grants, "created_at", created, "created_by", row->created_by, "parent",
                     row->parent[0] != '\0' ? row->parent : NULL, "expires_at",
                     row->expires_ns != AUTH_NEVER ? expires : NULL, "expired", now_ns >= row->expires_ns);
}

json_t *auth__stored_describe(const struct auth_subject *admin, const char *id)
{
    struct auth *self = admin->auth;
    size_t count = 0;
    pthread_mutex_lock(&self->lock);
    size_t first = id != NULL ? position(self, id) : 0;
    size_t end = id != NULL ? first + (find(self, id) != NULL) : self->stored_count;
    struct row *rows = calloc(end - first + 1, sizeof(*rows));
    for (size_t i = first; rows != NULL && i < end; i++) {
        const struct auth_stored *token = self->stored[i];
        struct lineage lineage = trace(self, token);
        if (lineage.standing != INTACT || !manages(admin, token->subject))
            continue;
        rows[count] = (struct row){.subject = auth_subject_ref(token->subject),
                                   .created_by = strdup(token->created_by),
                                   .expires_ns = lineage.expires_ns};
        memcpy(rows[count++].parent, token->parent, sizeof(token->parent));
    }
    pthread_mutex_unlock(&self->lock);
    json_t *tokens = rows != NULL ? json_array() : NULL;
    for (size_t i = 0; i < count; i++) {
        if (json_array_append_new(tokens, describe(&rows[i], auth__now_ns(self))) != 0) {
            json_decref(tokens);
            tokens = NULL;
        }
        auth_subject_release(rows[i].subject);
        free(rows[i].created_by);
    }
    free(rows);
    return tokens;
}

size_t auth__stored_dead(struct auth *self, char (*ids)[TOKEN_ID_LENGTH + 1], size_t capacity)
{
    size_t count = 0;
    pthread_mutex_lock(&self->lock);
    for (size_t i = 0; i < self->stored_count && count < capacity; i++) {
        const struct auth_stored *token = self->stored[i];
        struct lineage lineage = trace(self, token);
        bool expired = self->closed_ns > EXPIRED_KEPT_NS && lineage.expires_ns < self->closed_ns - EXPIRED_KEPT_NS;
        if (token->subject != NULL && (lineage.standing == REVOKED || expired))
            memcpy(ids[count++], token->id, sizeof(token->id));
    }
    pthread_mutex_unlock(&self->lock);
    return count;
}

/* --- Changing --- */

static void token_destroy(struct auth_stored *token)
{
    if (token == NULL)
        return;
    auth_subject_release(token->subject);
    free(token->created_by);
    free(token);
}

static enum sluice_status read_record(struct auth *self, json_t *record, struct auth_stored *token)
{
    const char *label, *verifier, *created_by, *parent = "", *owner = "", *expires = NULL;
    int format;
    json_t *grants;
    token->expires_ns = AUTH_NEVER;
    /* An unknown member might be a restriction, so it makes the record unreadable. */
    if (json_unpack(record, "{s:i, s:s, s:o, s:s, s:s, s?s, s?s, s?s!}", "format", &format, "subject", &label, "grants",
                    &grants, "verifier", &verifier, "created_by", &created_by, "parent", &parent, "owner", &owner,
                    "expires_ns", &expires) != 0 ||
        format != 1 || json_array_size(grants) == 0 || !auth__hex_read(verifier, token->verifier) ||
        (parent[0] != '\0' && !auth__is_token_id(parent, strlen(parent))) ||
        (expires != NULL && !clock_parse(expires, strlen(expires), &token->expires_ns)))
        return SLUICE_INVALID;
    snprintf(token->parent, sizeof(token->parent), "%s", parent);
    snprintf(token->owner, sizeof(token->owner), "%s", owner);
    token->created_by = strdup(created_by);
    token->subject = auth__subject_create(self, AUTH_KIND_STORED, label);
    if (token->created_by == NULL || token->subject == NULL)
        return SLUICE_MEMORY;
    memcpy(token->subject->id, token->id, sizeof(token->id));
    snprintf(token->subject->scope, sizeof(token->subject->scope), TOKEN_KEY_PREFIX "%s", token->id);
    for (size_t i = 0; i < json_array_size(grants); i++) {
        const char *text = json_string_value(json_array_get(grants, i));
        struct auth_grant grant;
        if (text == NULL || auth__grant_parse(text, &grant) != NULL)
            return SLUICE_INVALID;
        if (!auth__subject_grant(token->subject, &grant))
            return SLUICE_MEMORY;
    }
    return SLUICE_OK;
}

bool auth__stored_valid(struct auth *self, json_t *record, uint64_t *expires_ns)
{
    struct auth_stored *token = calloc(1, sizeof(*token));
    const bool valid = token != NULL && read_record(self, record, token) == SLUICE_OK;
    if (valid)
        *expires_ns = token->expires_ns;
    token_destroy(token);
    return valid;
}

/* NULL: no memory. */
static struct auth_stored *token_create(struct auth *self, const char *id, const struct sluice_object *object)
{
    struct auth_stored *token = calloc(1, sizeof(*token));
    if (token == NULL)
        return NULL;
    memcpy(token->id, id, TOKEN_ID_LENGTH);
    token->time_ns = object->time_ns;
    token->revoked = object->deleted;
    if (token->revoked)
        return token;
    json_t *record = json_loadb(object->data, object->data_size, JSON_REJECT_DUPLICATES, NULL);
    enum sluice_status status = read_record(self, record, token);
    json_decref(record);
    if (status == SLUICE_MEMORY) {
        token_destroy(token);
        return NULL;
    }
    if (status != SLUICE_OK) {
        LOG_WARN("gateway", "ignoring the stored token %s: its record is not in a format of this release", token->id);
        auth_subject_release(token->subject);
        token->subject = NULL;
    }
    return token;
}

/* Takes the token. */
static bool put(struct auth *self, struct auth_stored *token, uint64_t listed_at_ns)
{
    struct auth_stored *known = find(self, token->id);
    size_t at = position(self, token->id);
    /* A gateway applies its own writes without waiting for the watch, so versions can arrive twice or out of order. */
    bool outdated = listed_at_ns != 0 ? known != NULL && known->time_ns > listed_at_ns
                                      : token->time_ns <= (known != NULL ? known->time_ns : self->closed_ns);
    token->listing = listed_at_ns != 0 ? self->listing : 0;
    if (outdated) {
        token_destroy(token);
        return true;
    }
    if (known == NULL) {
        struct auth_stored **grown = reallocarray(self->stored, self->stored_count + 1, sizeof(*grown));
        if (grown == NULL) {
            token_destroy(token);
            return false;
        }
        memmove(grown + at + 1, grown + at, (self->stored_count++ - at) * sizeof(*grown));
        self->stored = grown;
    }
    self->stored[at] = token;
    token_destroy(known);
    return true;
}

bool auth__stored_apply(struct auth *self, const struct sluice_object *object, uint64_t listed_at_ns)
{
    if (object->key_size <= strlen(TOKEN_KEY_PREFIX))
        return true;
    const char *name = object->key + strlen(TOKEN_KEY_PREFIX);
    size_t size = object->key_size - strlen(TOKEN_KEY_PREFIX);
    if (size == strlen(TICKET_KEY_NAME) && memcmp(name, TICKET_KEY_NAME, size) == 0) {
        pthread_mutex_lock(&self->lock);
        self->has_ticket_key = !object->deleted && object->data_size == TICKET_KEY_BYTES;
        if (self->has_ticket_key)
            memcpy(self->ticket_key, object->data, TICKET_KEY_BYTES);
        self->ticket_key_listing = self->listing;
        pthread_mutex_unlock(&self->lock);
        return true;
    }
    if (!auth__is_token_id(name, size))
        return true;
    struct auth_stored *token = token_create(self, name, object);
    if (token == NULL)
        return false;
    pthread_mutex_lock(&self->lock);
    bool stored = put(self, token, listed_at_ns);
    pthread_mutex_unlock(&self->lock);
    return stored;
}

void auth__stored_listing_begin(struct auth *self)
{
    pthread_mutex_lock(&self->lock);
    self->listing++;
    pthread_mutex_unlock(&self->lock);
}

static void advance(struct auth *self, uint64_t closed_ns, bool listed)
{
    size_t kept = 0;
    pthread_mutex_lock(&self->lock);
    for (size_t i = 0; i < self->stored_count; i++) {
        struct auth_stored *token = self->stored[i];
        bool gone = token->revoked ? token->time_ns + REVOKED_KEPT_NS < closed_ns
                                   : listed && token->listing != self->listing && token->time_ns <= closed_ns;
        if (gone)
            token_destroy(token);
        else
            self->stored[kept++] = token;
    }
    self->stored_count = kept;
    if (listed && self->ticket_key_listing != self->listing)
        self->has_ticket_key = false;
    if (listed || closed_ns > self->closed_ns)
        self->closed_ns = closed_ns;
    pthread_mutex_unlock(&self->lock);
}

void auth__stored_listing_end(struct auth *self, uint64_t at_ns)
{
    advance(self, at_ns, true);
}

void auth__stored_advance(struct auth *self, uint64_t closed_ns)
{
    advance(self, closed_ns, false);
}

void auth__stored_free(struct auth *self)
{
    for (size_t i = 0; i < self->stored_count; i++)
        token_destroy(self->stored[i]);
    free(self->stored);
}
