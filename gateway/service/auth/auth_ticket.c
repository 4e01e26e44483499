/* Tickets: read-only credentials that are encrypted instead of stored. The text is "ticket_" and the base64url of a
 * header in the clear, a body and a scope under AES-256-GCM, and the tag, which also covers the header. */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>

#include "core/base/text.h"
#include "gateway/service/auth/auth__.h"
#include "protocol/text/base64.h"

#define TICKET_FORMAT 1
#define TAG_BYTES     16

struct header {
    uint64_t issued_ns; /* tells a gateway without the key whether the key may still be on its way */
    uint8_t nonce[12];
    uint32_t format;
};

struct body {
    uint64_t expires_ns;
    uint8_t digest[AUTH_DIGEST_BYTES]; /* of the token; it proves that the issuer had the token */
    char id[TOKEN_ID_LENGTH];          /* zeros for a file token */
    uint32_t one_key;
};

struct sealed {
    struct header header;
    struct body body;
    uint8_t rest[KEY_BYTES_MAX + TAG_BYTES]; /* the scope and the tag */
};

#define FIXED_BYTES (sizeof(struct header) + sizeof(struct body) + TAG_BYTES)
_Static_assert(sizeof(struct header) == 24 && offsetof(struct sealed, rest) == 88, "other gateways read this layout");

/* Encrypts or decrypts in place. False: the tag does not match, or there is no memory. */
static bool cipher(const uint8_t key[TICKET_KEY_BYTES], struct sealed *sealed, size_t scope_size, bool encrypt)
{
    uint8_t *text = (uint8_t *)sealed + sizeof(sealed->header), *tag = sealed->rest + scope_size;
    int size;
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    bool good = context != NULL &&
                EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, key, sealed->header.nonce, encrypt) == 1 &&
                EVP_CipherUpdate(context, NULL, &size, (const uint8_t *)sealed, sizeof(sealed->header)) == 1 &&
                EVP_CipherUpdate(context, text, &size, text, (int)(sizeof(sealed->body) + scope_size)) == 1 &&
                (encrypt || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, tag) == 1) &&
                EVP_CipherFinal_ex(context, text, &size) == 1 &&
                (!encrypt || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(context);
    return good;
}

static bool decode(const char *text, size_t length, struct sealed *out, size_t *scope_size)
{
    size_t size = length * 3 / 4;
    if (size < FIXED_BYTES || size > FIXED_BYTES + KEY_BYTES_MAX)
        return false;
    *scope_size = size - FIXED_BYTES;
    return base64_decode(BASE64_URL, text, length, out, &size) && out->header.format == TICKET_FORMAT;
}

enum sluice_status auth__ticket_allowed(const struct auth_subject *issuer, const struct auth_ticket *ticket,
                                        const char **why)
{
    enum sluice_status status = auth_anywhere(issuer, AUTH_READ, why);
    if (status != SLUICE_OK)
        return status;
    return ticket->one_key ? auth_key(issuer, AUTH_READ, ticket->scope, ticket->scope_size, why)
                           : auth_pool(issuer, AUTH_READ, ticket->scope, ticket->scope_size, why);
}

enum sluice_status auth__ticket_seal(const struct auth_subject *issuer, const struct auth_ticket *ticket,
                                     struct bytes *out)
{
    struct auth *self = issuer->auth;
    uint8_t key[TICKET_KEY_BYTES];
    char text[BASE64_TEXT_BYTES(sizeof(struct sealed))];
    struct sealed sealed = {.header = {.issued_ns = auth__now_ns(self), .format = TICKET_FORMAT},
                            .body = {.expires_ns = ticket->expires_ns, .one_key = ticket->one_key}};
    if (ticket->scope_size > KEY_BYTES_MAX)
        return SLUICE_INVALID;
    memcpy(sealed.body.id, issuer->id, TOKEN_ID_LENGTH);
    memcpy(sealed.rest, ticket->scope, ticket->scope_size);
    pthread_mutex_lock(&self->lock);
    bool has_key = self->has_ticket_key;
    memcpy(key, self->ticket_key, sizeof(key));
    memcpy(sealed.body.digest, issuer->digest, AUTH_DIGEST_BYTES);
    pthread_mutex_unlock(&self->lock);
    if (!has_key)
        return SLUICE_NOT_FOUND;
    if (RAND_bytes(sealed.header.nonce, sizeof(sealed.header.nonce)) != 1 ||
        !cipher(key, &sealed, ticket->scope_size, true))
        return SLUICE_MEMORY;
    size_t length = base64_encode(BASE64_URL, &sealed, FIXED_BYTES + ticket->scope_size, text);
    return bytes_printf(out, TICKET_TEXT_PREFIX "%.*s", (int)length, text);
}

static enum sluice_status unseal(struct auth *self, const char *text, size_t size, struct sealed *out,
                                 size_t *scope_size, const char **why)
{
    size_t skip = strlen(TICKET_TEXT_PREFIX);
    uint8_t key[TICKET_KEY_BYTES];
    if (size < skip || memcmp(text, TICKET_TEXT_PREFIX, skip) != 0) {
        *why = "expected a ticket from POST /v1/tickets; a token is accepted only in the header Authorization";
        return SLUICE_UNAUTHENTICATED;
    }
    *why = "this ticket is incomplete, or was not issued by this cluster";
    if (!decode(text + skip, size - skip, out, scope_size))
        return SLUICE_UNAUTHENTICATED;
    pthread_mutex_lock(&self->lock);
    bool has_key = self->has_ticket_key, awaited = !has_key && !auth__stored_has_seen(self, out->header.issued_ns);
    memcpy(key, self->ticket_key, sizeof(key));
    pthread_mutex_unlock(&self->lock);
    if (awaited) {
        *why = "this gateway has not read the cluster's ticket key yet; try again";
        return SLUICE_UNAVAILABLE;
    }
    return has_key && cipher(key, out, *scope_size, false) ? SLUICE_OK : SLUICE_UNAUTHENTICATED;
}

static enum sluice_status find_issuer(struct auth *self, const struct body *body, const struct auth_subject **out,
                                      const char **why)
{
    char id[TOKEN_ID_LENGTH + 1] = "";
    memcpy(id, body->id, TOKEN_ID_LENGTH);
    if (auth__is_token_id(id, TOKEN_ID_LENGTH))
        return auth__stored_login(self, id, body->digest, out, why);
    pthread_mutex_lock(&self->lock);
    const struct auth_subject *listed = auth__listed_find(self, body->digest);
    *out = listed != NULL ? auth_subject_ref(listed) : NULL;
    pthread_mutex_unlock(&self->lock);
    *why = "the token that created this ticket is not in this gateway's token file";
    return *out != NULL ? SLUICE_OK : SLUICE_UNAUTHENTICATED;
}

static enum sluice_status admit(struct auth_subject *subject, const struct sealed *sealed, size_t scope_size,
                                const char **why)
{
    const struct auth_ticket ticket = {
        .scope = (const char *)sealed->rest, .scope_size = scope_size, .one_key = sealed->body.one_key != 0};
    subject->one_key = ticket.one_key;
    subject->expires_ns = sealed->body.expires_ns;
    enum sluice_status status = find_issuer(subject->auth, &sealed->body, &subject->issuer, why);
    if (status == SLUICE_OK)
        status = auth_check(subject, why);
    if (status != SLUICE_OK)
        return status;
    /* The token file may have changed since the ticket was issued. */
    if (auth__ticket_allowed(subject->issuer, &ticket, why) != SLUICE_OK) {
        *why = "the token that created this ticket may no longer read its keys";
        return SLUICE_UNAUTHENTICATED;
    }
    *why = sluice_status_text(SLUICE_MEMORY);
    return auth__subject_grant(subject, &(struct auth_grant){AUTH_READ, ticket.scope, scope_size}) ? SLUICE_OK
                                                                                                   : SLUICE_MEMORY;
}

enum sluice_status auth_login_ticket(const struct auth *self, const char *ticket, size_t size,
                                     const struct auth_subject **out, const char **why)
{
    struct auth *shared = (struct auth *)(uintptr_t)self;
    struct sealed sealed;
    size_t scope_size = 0;
    *out = self->anybody;
    if (*out != NULL)
        return SLUICE_OK;
    enum sluice_status status = unseal(shared, ticket, size, &sealed, &scope_size, why);
    if (status != SLUICE_OK)
        return status;
    struct auth_subject *subject = auth__subject_create(shared, AUTH_KIND_TICKET, NULL);
    *why = sluice_status_text(SLUICE_MEMORY);
    status = subject != NULL ? admit(subject, &sealed, scope_size, why) : SLUICE_MEMORY;
    if (status == SLUICE_OK)
        *out = subject;
    else
        auth_subject_release(subject);
    return status;
}
