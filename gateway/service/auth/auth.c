#include "gateway/service/auth/auth.h"

#include <ctype.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "core/base/options/reload.h"
#include "core/base/text.h"
#include "gateway/service/auth/auth__.h"
#include "protocol/reservation.h"
#include "protocol/text/hex.h"

#define INTERNAL_PREFIX "_sluice/"
#define ONLY_METRICS    "this token may only read the metrics"

static const char *const role_names[] = {
    [AUTH_METRICS] = "metrics", [AUTH_READ] = "read", [AUTH_WRITE] = "write", [AUTH_ADMIN] = "admin"};

struct auth *auth__create(void)
{
    struct auth *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    pthread_mutex_init(&self->lock, NULL);
    atomic_init(&self->clock_offset_ns, clock_realtime_ns() - clock_monotonic_ns());
    return self;
}

struct auth *auth_create_open(void)
{
    struct auth *self = auth__create();
    if (self == NULL)
        return NULL;
    self->anybody = auth__subject_create(self, AUTH_KIND_OPEN, NULL);
    if (self->anybody != NULL && auth__subject_grant(self->anybody, &(struct auth_grant){AUTH_ADMIN, "", 0}))
        return self;
    auth_destroy(self);
    return NULL;
}

static void subject_destroy(struct auth_subject *subject)
{
    for (size_t i = 0; i < subject->grant_count; i++)
        free((char *)(uintptr_t)subject->grants[i].prefix);
    auth_subject_release(subject->issuer);
    free(subject->grants);
    free(subject->label);
    free(subject);
}

void auth_destroy(struct auth *self)
{
    if (self == NULL)
        return;
    reload_destroy(self->reload);
    auth__stored_free(self);
    auth__listed_free(self->listed, self->listed_count);
    if (self->anybody != NULL)
        subject_destroy(self->anybody);
    OPENSSL_cleanse(self->ticket_key, sizeof(self->ticket_key));
    pthread_mutex_destroy(&self->lock);
    free(self);
}

bool auth_is_open(const struct auth *self)
{
    return self->anybody != NULL;
}

uint64_t auth__now_ns(const struct auth *self)
{
    return clock_monotonic_ns() + atomic_load_explicit(&self->clock_offset_ns, memory_order_relaxed);
}

/* --- Text --- */

static bool has_prefix(const char *text, size_t size, const char *prefix)
{
    return size >= strlen(prefix) && memcmp(text, prefix, strlen(prefix)) == 0;
}

bool auth__hex_read(const char *hex, uint8_t out[AUTH_DIGEST_BYTES])
{
    char lower[2 * AUTH_DIGEST_BYTES];
    if (strlen(hex) != sizeof(lower))
        return false;
    for (size_t i = 0; i < sizeof(lower); i++)
        lower[i] = (char)tolower((unsigned char)hex[i]);
    return hex_read(lower, out, AUTH_DIGEST_BYTES);
}

const char *auth_role_name(enum auth_role role)
{
    return role_names[role];
}

const char *auth__grant_read(const char *role, const char *prefix, struct auth_grant *out)
{
    *out = (struct auth_grant){.prefix = prefix != NULL ? prefix + (prefix[0] == '/') : ""};
    for (int each = AUTH_METRICS; each <= AUTH_ADMIN; each++) {
        if (role != NULL && strcmp(role_names[each], role) == 0)
            out->role = (enum auth_role)each;
    }
    if (out->role == 0)
        return "the role must be metrics, read, write or admin";
    out->prefix_size = strlen(out->prefix);
    if (out->prefix_size > 0 && out->prefix[out->prefix_size - 1] == '/')
        out->prefix_size--;
    return out->prefix_size > 0 ? text_key_error(out->prefix, out->prefix_size) : NULL;
}

const char *auth__grant_parse(const char *text, struct auth_grant *out)
{
    char role[sizeof("metrics")] = "";
    size_t length = strcspn(text, ":");
    if (length < sizeof(role))
        memcpy(role, text, length);
    const char *prefix = text[length] == ':' ? text + length + 1 : NULL;
    /* An empty shell variable must not grant everything. */
    if (prefix != NULL && (prefix[0] == '\0' || strcmp(prefix, "//") == 0))
        return "the prefix is empty; to cover all keys, give only the role";
    if (prefix != NULL && prefix[strlen(prefix) - 1] == '*')
        return "a prefix is not a pattern; leave out the *";
    return auth__grant_read(role, prefix, out);
}

json_t *auth__grants_describe(const struct auth_subject *subject)
{
    json_t *grants = json_array();
    for (size_t i = 0; i < subject->grant_count; i++) {
        const struct auth_grant *grant = &subject->grants[i];
        const char *role = auth_role_name(grant->role);
        json_t *text = grant->prefix_size > 0 ? json_sprintf("%s:%s/", role, grant->prefix) : json_string(role);
        if (json_array_append_new(grants, text) != 0) {
            json_decref(grants);
            return NULL;
        }
    }
    return grants;
}

/* --- Subjects --- */

struct auth_subject *auth__subject_create(struct auth *auth, enum auth_kind kind, const char *label)
{
    struct auth_subject *subject = calloc(1, sizeof(*subject));
    if (subject == NULL)
        return NULL;
    atomic_init(&subject->references, 1);
    subject->auth = auth;
    subject->kind = kind;
    if (label != NULL && (subject->label = strdup(label)) == NULL) {
        free(subject);
        return NULL;
    }
    return subject;
}

bool auth__subject_grant(struct auth_subject *subject, const struct auth_grant *grant)
{
    struct auth_grant *grants = reallocarray(subject->grants, subject->grant_count + 1, sizeof(*grants));
    if (grants == NULL)
        return false;
    subject->grants = grants;
    char *prefix = strndup(grant->prefix, grant->prefix_size);
    if (prefix != NULL)
        grants[subject->grant_count++] = (struct auth_grant){grant->role, prefix, grant->prefix_size};
    return prefix != NULL;
}

/* The subject of an open set is not counted: all threads would contend for its counter. */
const struct auth_subject *auth_subject_ref(const struct auth_subject *subject)
{
    struct auth_subject *counted = (struct auth_subject *)(uintptr_t)subject;
    if (subject->kind != AUTH_KIND_OPEN)
        atomic_fetch_add_explicit(&counted->references, 1, memory_order_relaxed);
    return subject;
}

void auth_subject_release(const struct auth_subject *subject)
{
    struct auth_subject *counted = (struct auth_subject *)(uintptr_t)subject;
    if (subject != NULL && subject->kind != AUTH_KIND_OPEN &&
        atomic_fetch_sub_explicit(&counted->references, 1, memory_order_acq_rel) == 1)
        subject_destroy(counted);
}

static const struct auth_subject *token_of(const struct auth_subject *subject)
{
    return subject->kind == AUTH_KIND_TICKET ? subject->issuer : subject;
}

const char *auth_subject_name(const struct auth_subject *subject)
{
    subject = token_of(subject);
    return subject->kind == AUTH_KIND_STORED ? subject->scope : subject->label;
}

const char *auth_subject_label(const struct auth_subject *subject)
{
    return token_of(subject)->label;
}

const char *auth_subject_id(const struct auth_subject *subject)
{
    subject = token_of(subject);
    return subject->kind == AUTH_KIND_STORED ? subject->id : NULL;
}

bool auth_subject_is_ticket(const struct auth_subject *subject)
{
    return subject->kind == AUTH_KIND_TICKET;
}

const struct auth_grant *auth_subject_grants(const struct auth_subject *subject, size_t *count)
{
    *count = subject->kind == AUTH_KIND_TICKET ? 0 : subject->grant_count;
    return subject->grants;
}

/* --- Logging in --- */

static enum sluice_status login_token(struct auth *self, const char *token, size_t size,
                                      const struct auth_subject **out, const char **why)
{
    uint8_t digest[AUTH_DIGEST_BYTES];
    SHA256((const unsigned char *)token, size, digest);
    pthread_mutex_lock(&self->lock);
    const struct auth_subject *listed = auth__listed_find(self, digest);
    *out = listed != NULL ? auth_subject_ref(listed) : NULL;
    pthread_mutex_unlock(&self->lock);
    if (*out != NULL)
        return SLUICE_OK;
    if (has_prefix(token, size, TICKET_TEXT_PREFIX))
        return auth_login_ticket(self, token, size, out, why);
    if (size == TOKEN_TEXT_LENGTH && has_prefix(token, size, TOKEN_TEXT_PREFIX)) {
        char id[TOKEN_ID_LENGTH + 1] = "";
        memcpy(id, token + strlen(TOKEN_TEXT_PREFIX), TOKEN_ID_LENGTH);
        if (auth__is_token_id(id, TOKEN_ID_LENGTH))
            return auth__stored_login(self, id, digest, out, why);
    }
    *why = "this token is not known";
    return SLUICE_UNAUTHENTICATED;
}

enum sluice_status auth_login(const struct auth *self, const char *authorization, size_t size,
                              const struct auth_subject **out, const char **why)
{
    *out = self->anybody;
    if (*out != NULL)
        return SLUICE_OK;
    static const char scheme[] = "Bearer ";
    size_t scheme_size = sizeof(scheme) - 1;
    if (authorization == NULL || size <= scheme_size || strncasecmp(authorization, scheme, scheme_size) != 0) {
        *why = "send a token in the header \"Authorization: Bearer TOKEN\"";
        return SLUICE_UNAUTHENTICATED;
    }
    const char *token = authorization + scheme_size;
    size_t token_size = size - scheme_size;
    while (token_size > 0 && *token == ' ') {
        token++;
        token_size--;
    }
    while (token_size > 0 && token[token_size - 1] == ' ')
        token_size--;
    return login_token((struct auth *)(uintptr_t)self, token, token_size, out, why);
}

enum sluice_status auth_check(const struct auth_subject *subject, const char **why)
{
    if (subject->kind == AUTH_KIND_TICKET && auth__now_ns(subject->auth) >= subject->expires_ns) {
        *why = "this ticket has expired; ask for a new one";
        return SLUICE_UNAUTHENTICATED;
    }
    subject = token_of(subject);
    if (subject->kind == AUTH_KIND_STORED)
        return auth__stored_check(subject->auth, subject->id, why);
    switch (atomic_load(&subject->listing)) {
    case AUTH_CHANGED:
        *why = "the permissions of this token have changed; send the request again";
        return SLUICE_UNAVAILABLE;
    case AUTH_REMOVED:
        *why = "this token was removed from the token file";
        return SLUICE_UNAUTHENTICATED;
    default:
        return SLUICE_OK;
    }
}

/* --- Permissions --- */

bool auth_internal(const char *key_or_prefix, size_t size)
{
    size_t length = sizeof(INTERNAL_PREFIX) - 1;
    return size >= length && memcmp(key_or_prefix, INTERNAL_PREFIX, length) == 0;
}

static enum sluice_status refuse_ticket(const char **why)
{
    *why = "a ticket can only read the key or the prefix that it was created for";
    return SLUICE_FORBIDDEN;
}

static bool holds_role(const struct auth_subject *subject, enum auth_role role)
{
    for (size_t i = 0; i < subject->grant_count; i++) {
        if (subject->grants[i].role >= role)
            return true;
    }
    return false;
}

enum sluice_status auth_everything(const struct auth_subject *subject, enum auth_role role, const char **why)
{
    if (subject->kind == AUTH_KIND_TICKET)
        return refuse_ticket(why);
    for (size_t i = 0; i < subject->grant_count; i++) {
        if (subject->grants[i].prefix_size == 0 && subject->grants[i].role >= role)
            return SLUICE_OK;
    }
    *why = role == AUTH_ADMIN                ? "this needs a token with the role admin for everything"
           : !holds_role(subject, AUTH_READ) ? ONLY_METRICS
                                             : "this needs a token for everything, not for a prefix";
    return SLUICE_FORBIDDEN;
}

enum sluice_status auth_anywhere(const struct auth_subject *subject, enum auth_role role, const char **why)
{
    if (subject->kind == AUTH_KIND_TICKET)
        return refuse_ticket(why);
    if (holds_role(subject, role))
        return SLUICE_OK;
    *why = role == AUTH_READ    ? ONLY_METRICS
           : role == AUTH_WRITE ? "this needs a token with the role write"
                                : "this needs a token with the role admin";
    return SLUICE_FORBIDDEN;
}

/* Is `name` at the grant's prefix or below? With `whole`, `name` itself ends at a segment. */
static bool holds(const struct auth_grant *grant, const char *name, size_t size, bool whole)
{
    if (text_prefix_holds(grant->prefix, grant->prefix_size, name, size))
        return true;
    return whole && size == grant->prefix_size && memcmp(grant->prefix, name, size) == 0;
}

static enum sluice_status below(const struct auth_subject *subject, enum auth_role role, const char *name, size_t size,
                                bool whole, const char **why)
{
    if (auth_internal(name, size))
        return auth_everything(subject, AUTH_ADMIN, why);
    if (subject->kind == AUTH_KIND_TICKET) {
        bool reads = role == AUTH_READ && !subject->one_key && holds(subject->grants, name, size, whole);
        return reads ? SLUICE_OK : refuse_ticket(why);
    }
    bool known = false;
    for (size_t i = 0; i < subject->grant_count; i++) {
        const struct auth_grant *grant = &subject->grants[i];
        bool inside = holds(grant, name, size, whole);
        if (inside && grant->role >= role)
            return SLUICE_OK;
        known = known || (inside && grant->role >= AUTH_READ);
    }
    *why = !holds_role(subject, AUTH_READ) ? ONLY_METRICS
           : !known                        ? "this token is for another prefix"
           : role == AUTH_WRITE            ? "this token may read here, not write"
                                           : "this needs a token with the role admin";
    return SLUICE_FORBIDDEN;
}

enum sluice_status auth_key(const struct auth_subject *subject, enum auth_role role, const char *key, size_t size,
                            const char **why)
{
    if (subject->one_key && role == AUTH_READ && size == subject->grants->prefix_size &&
        memcmp(key, subject->grants->prefix, size) == 0)
        return SLUICE_OK;
    /* Otherwise an administrator could revive a revoked token, or extend its own. */
    if (role > AUTH_READ && has_prefix(key, size, TOKEN_KEY_PREFIX)) {
        *why = "keys below " TOKEN_KEY_PREFIX " cannot be written; use /v1/tokens";
        return SLUICE_FORBIDDEN;
    }
    if (role > AUTH_READ && has_prefix(key, size, RESERVATION_PREFIX)) {
        *why = "keys below " RESERVATION_PREFIX " cannot be written; use /v1/reservations";
        return SLUICE_FORBIDDEN;
    }
    const enum sluice_status status = below(subject, role, key, size, false, why);
    const char *unused;
    if (status != SLUICE_OK && size > 0 && subject->kind != AUTH_KIND_TICKET &&
        below(subject, role, key, size, true, &unused) == SLUICE_OK)
        *why = "this token covers only the keys below this one; a grant for farm/gate covers farm/gate/1, but not "
               "farm/gate";
    return status;
}

bool auth_reaches_into(const struct auth_subject *subject, enum auth_role role, const char *prefix, size_t size)
{
    if (subject->kind == AUTH_KIND_TICKET || auth_internal(prefix, size))
        return false;
    const char *unused;
    bool reaches = below(subject, role, prefix, size, true, &unused) == SLUICE_OK;
    for (size_t i = 0; !reaches && i < subject->grant_count; i++) {
        const struct auth_grant *grant = &subject->grants[i];
        reaches = grant->role >= role && text_prefix_holds(prefix, size, grant->prefix, grant->prefix_size);
    }
    return reaches;
}

enum sluice_status auth_prefix(const struct auth_subject *subject, enum auth_role role, const char *prefix, size_t size,
                               const char **why)
{
    /* "farm/" lies within a grant for farm, "farm" does not: it would show farmland too. */
    if (size > 1 && prefix[size - 1] == '/')
        return below(subject, role, prefix, auth_internal(prefix, size) ? size : size - 1, true, why);
    const enum sluice_status status = below(subject, role, prefix, size, false, why);
    const char *unused;
    if (status == SLUICE_OK || auth_internal(prefix, size))
        return status;
    if (size > 0 && below(subject, role, prefix, size, true, &unused) == SLUICE_OK)
        *why = "end the prefix with a slash: without one, it also matches keys outside this credential's prefix";
    else if (size == 0 && subject->kind != AUTH_KIND_TICKET && holds_role(subject, role))
        *why = "this token is not for all keys; name a prefix that it covers";
    return status;
}

enum sluice_status auth_pool(const struct auth_subject *subject, enum auth_role role, const char *prefix, size_t size,
                             const char **why)
{
    static const char internal[] = "_sluice";
    if (subject->kind == AUTH_KIND_TICKET)
        return refuse_ticket(why);
    if (size == sizeof(internal) - 1 && memcmp(prefix, internal, size) == 0)
        return auth_everything(subject, AUTH_ADMIN, why);
    return below(subject, role, prefix, size, true, why);
}
