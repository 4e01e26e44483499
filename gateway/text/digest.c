#include "gateway/text/digest.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "protocol/text/base64.h"

#define BASE64_BYTES BASE64_TEXT_BYTES(EVP_MAX_MD_SIZE)
#define BLANKS       " \t"
#define LETTERS      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define BASE64       LETTERS "0123456789+/="

enum algorithm { MD5, SHA_256, SHA_512, ALGORITHMS };
static const struct {
    const char *name;
    const char *alias; /* as OpenSSL and hashlib spell it; ignoring it would skip the check silently */
    const EVP_MD *(*method)(void);
    size_t size;
} algorithms[ALGORITHMS] = {
    {"md5", "md5", EVP_md5, 16}, {"sha-256", "sha256", EVP_sha256, 32}, {"sha-512", "sha512", EVP_sha512, 64}};

struct hash {
    EVP_MD_CTX *context; /* NULL: it has not seen the body from its start */
    const char *field;   /* that sent `expected`; NULL: none has */
    uint8_t expected[EVP_MAX_MD_SIZE];
};

struct digest {
    struct hash hashes[ALGORITHMS];
    bool begun;  /* the body has */
    bool failed; /* OpenSSL has */
};

struct digest *digest_create(void)
{
    return calloc(1, sizeof(struct digest));
}

void digest_destroy(struct digest *self)
{
    for (size_t i = 0; self != NULL && i < ALGORITHMS; i++)
        EVP_MD_CTX_free(self->hashes[i].context);
    free(self);
}

static enum sluice_status openssl_failed(char *error)
{
    ERR_clear_error();
    (void)snprintf(error, DIGEST_ERROR_BYTES, "OpenSSL could not compute the body's digest; nothing was written");
    return SLUICE_MEMORY;
}

static enum sluice_status start(struct digest *self, enum algorithm algorithm, char *error)
{
    struct hash *hash = &self->hashes[algorithm];
    if (hash->context != NULL || self->begun)
        return SLUICE_OK;
    hash->context = EVP_MD_CTX_new();
    if (hash->context != NULL && EVP_DigestInit_ex(hash->context, algorithms[algorithm].method(), NULL) == 1)
        return SLUICE_OK;
    EVP_MD_CTX_free(hash->context);
    hash->context = NULL;
    return openssl_failed(error);
}

/* The padding is optional (RFC 9651, 4.2.7). */
static bool decode(const char *text, size_t size, size_t wanted, uint8_t out[EVP_MAX_MD_SIZE])
{
    char padded[BASE64_BYTES];
    uint8_t bytes[BASE64_BYTES];
    size_t padded_size = (wanted + 2) / 3 * 4, decoded = 0;
    if (size > padded_size)
        return false;
    memset(padded, '=', padded_size);
    memcpy(padded, text, size);
    if (!base64_decode(BASE64_PADDED, padded, padded_size, bytes, &decoded) || decoded != wanted)
        return false;
    memcpy(out, bytes, wanted);
    return true;
}

static enum sluice_status expect(struct digest *self, enum algorithm algorithm, const char *field, struct slice text,
                                 char *error)
{
    struct hash *hash = &self->hashes[algorithm];
    size_t size = algorithms[algorithm].size;
    uint8_t expected[EVP_MAX_MD_SIZE];
    if (!decode(text.data, text.size, size, expected)) {
        (void)snprintf(error, DIGEST_ERROR_BYTES, "%s: expected the %zu bytes of the %s digest in base64%s", field,
                       size, algorithms[algorithm].name, text.size == 2 * size ? ", not in hexadecimal" : "");
        return SLUICE_INVALID;
    }
    if (hash->field != NULL && memcmp(hash->expected, expected, size) != 0) {
        (void)snprintf(error, DIGEST_ERROR_BYTES, "%s: the request has two different %s digests", field,
                       algorithms[algorithm].name);
        return SLUICE_INVALID;
    }
    hash->field = field;
    memcpy(hash->expected, expected, size);
    return start(self, algorithm, error);
}

/* The parameters of a member mean nothing here. Returns what follows them; NULL: a string does not end. */
static const char *skip_parameters(const char *at)
{
    bool quoted = false;
    if (*at != ';')
        return at;
    for (; *at != '\0' && (quoted || *at != ','); at++) {
        if (quoted && *at == '\\' && at[1] != '\0')
            at++;
        else if (*at == '"')
            quoted = !quoted;
    }
    return quoted ? NULL : at;
}

/* One `key=:base64:` of a dictionary (RFC 9651, 3.2). Returns the next one, or the end; NULL: it is malformed. */
static const char *read_member(const char *at, struct slice *key, struct slice *value)
{
    *key = (struct slice){at, strspn(at, LETTERS "0123456789_-.*")};
    at += key->size;
    if (key->size == 0 || at[0] != '=' || at[1] != ':')
        return NULL;
    *value = (struct slice){at + 2, strspn(at + 2, BASE64)};
    at += 2 + value->size;
    at = *at == ':' ? skip_parameters(at + 1) : NULL;
    if (at == NULL)
        return NULL;
    at += strspn(at, BLANKS);
    if (*at != ',')
        return *at == '\0' ? at : NULL;
    at += 1 + strspn(at + 1, BLANKS);
    return *at != '\0' ? at : NULL;
}

static bool is_named(struct slice key, const char *name)
{
    return key.size == strlen(name) && strncasecmp(key.data, name, key.size) == 0;
}

static enum sluice_status read_dictionary(struct digest *self, const char *at, char *error)
{
    enum sluice_status status = SLUICE_OK;
    while (status == SLUICE_OK && *at != '\0') {
        struct slice key, value;
        at = read_member(at, &key, &value);
        if (at == NULL) {
            (void)snprintf(error, DIGEST_ERROR_BYTES,
                           "Content-Digest is malformed: expected sha-256=:BASE64: or sha-512=:BASE64:, with the "
                           "colons, and a comma between two digests");
            return SLUICE_INVALID;
        }
        for (enum algorithm i = 0; i < ALGORITHMS; i++)
            if (is_named(key, algorithms[i].name) || is_named(key, algorithms[i].alias))
                status = expect(self, i, "Content-Digest", value, error);
    }
    return status;
}

bool digest_concerns(const char *name, const char *value)
{
    return strcasecmp(name, "Content-MD5") == 0 || strcasecmp(name, "Content-Digest") == 0 ||
           (strcasecmp(name, "Trailer") == 0 &&
            (strcasestr(value, "Content-MD5") != NULL || strcasestr(value, "Content-Digest") != NULL));
}

enum sluice_status digest_field(struct digest *self, const char *name, const char *value,
                                char error[DIGEST_ERROR_BYTES])
{
    value += strspn(value, BLANKS);
    if (strcasecmp(name, "Content-Digest") == 0)
        return read_dictionary(self, value, error);
    if (strcasecmp(name, "Content-MD5") == 0) {
        size_t size = strlen(value);
        while (size > 0 && strchr(BLANKS, value[size - 1]) != NULL)
            size--;
        return size > 0 ? expect(self, MD5, "Content-MD5", (struct slice){value, size}, error) : SLUICE_OK;
    }
    /* Which algorithms a trailer will use is not known before it comes. */
    bool any = strcasestr(value, "Content-Digest") != NULL;
    enum sluice_status status = SLUICE_OK;
    for (enum algorithm i = 0; status == SLUICE_OK && i < ALGORITHMS; i++)
        if (any || i == MD5)
            status = start(self, i, error);
    return status;
}

bool digest_active(const struct digest *self)
{
    for (size_t i = 0; i < ALGORITHMS; i++)
        if (self->hashes[i].context != NULL)
            return true;
    return false;
}

void digest_update(struct digest *self, const void *data, size_t size)
{
    self->begun = true;
    for (size_t i = 0; i < ALGORITHMS; i++)
        if (self->hashes[i].context != NULL && EVP_DigestUpdate(self->hashes[i].context, data, size) != 1)
            self->failed = true;
}

static enum sluice_status verify(const struct hash *hash, enum algorithm algorithm, const struct slice *body,
                                 char *error)
{
    uint8_t found[EVP_MAX_MD_SIZE];
    char sent_text[BASE64_BYTES], found_text[BASE64_BYTES];
    size_t size = algorithms[algorithm].size;
    if (hash->context == NULL && body == NULL) {
        (void)snprintf(error, DIGEST_ERROR_BYTES,
                       "the trailer %s came too late to be checked, and nothing was written; announce it with the "
                       "header \"Trailer: %s\"",
                       hash->field, hash->field);
        return SLUICE_INVALID;
    }
    if ((hash->context != NULL
             ? EVP_DigestFinal_ex(hash->context, found, NULL)
             : EVP_Digest(body->data, body->size, found, NULL, algorithms[algorithm].method(), NULL)) != 1)
        return openssl_failed(error);
    if (memcmp(found, hash->expected, size) == 0)
        return SLUICE_OK;
    base64_encode(BASE64_PADDED, hash->expected, size, sent_text);
    base64_encode(BASE64_PADDED, found, size, found_text);
    (void)snprintf(error, DIGEST_ERROR_BYTES, "%s says that the body's %s is %s, but it is %s; nothing was written",
                   hash->field, algorithms[algorithm].name, sent_text, found_text);
    return SLUICE_INVALID;
}

enum sluice_status digest_finish(struct digest *self, const struct slice *body, char error[DIGEST_ERROR_BYTES])
{
    enum sluice_status status = self->failed ? openssl_failed(error) : SLUICE_OK;
    for (enum algorithm i = 0; status == SLUICE_OK && i < ALGORITHMS; i++)
        if (self->hashes[i].field != NULL)
            status = verify(&self->hashes[i], i, body, error);
    return status;
}
