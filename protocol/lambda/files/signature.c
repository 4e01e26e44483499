#include "protocol/lambda/files/signature.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "protocol/text/base64.h"

#define SIGNATURE_BYTES 64u

/* SubjectPublicKeyInfo of an Ed25519 key (RFC 8410): 12 bytes that are always the same, then the key. So the first 16
 * characters of its base64 are too. */
static const uint8_t der_head[] = {0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00};
#define DER_BYTES (sizeof(der_head) + MAP_KEY_BYTES)

_Static_assert((DER_BYTES + 2) / 3 * 4 == SIGNATURE_KEY_TEXT_BYTES, "with one character of padding");
_Static_assert((SIGNATURE_BYTES + 2) / 3 * 4 == SIGNATURE_TEXT_BYTES, "with two characters of padding");

size_t signature_message(const char *name, const char *sha256, char out[SIGNATURE_MESSAGE_BYTES_MAX])
{
    return (size_t)snprintf(out, SIGNATURE_MESSAGE_BYTES_MAX, "sluice-lambda-1\n%.255s\n%.64s\n", name, sha256);
}

/* Lenient, because the replicas of all releases must accept the same map changes. */
static bool decode(const char *text, size_t length, uint8_t *out, size_t expected)
{
    size_t size = 0;
    return base64_decode(BASE64_LENIENT, text, length, out, &size) && size == expected;
}

bool signature_text_good(const char *text)
{
    uint8_t signature[SIGNATURE_TEXT_BYTES / 4 * 3];
    return strlen(text) == SIGNATURE_TEXT_BYTES && decode(text, SIGNATURE_TEXT_BYTES, signature, SIGNATURE_BYTES);
}

bool signature_key_parse(const char *text, uint8_t out[MAP_KEY_BYTES])
{
    static const char begin[] = "-----BEGIN PUBLIC KEY-----", end[] = "-----END PUBLIC KEY-----";
    uint8_t der[SIGNATURE_KEY_TEXT_BYTES / 4 * 3];
    text += strspn(text, " \t\r\n");
    bool framed = strncmp(text, begin, sizeof(begin) - 1) == 0;
    text += framed ? sizeof(begin) - 1 : 0;
    text += strspn(text, " \t\r\n");
    size_t size = strcspn(text, " \t\r\n-");
    const char *rest = text + size + strspn(text + size, " \t\r\n");
    if (framed && strncmp(rest, end, sizeof(end) - 1) != 0)
        return false;
    rest += framed ? sizeof(end) - 1 : 0;
    if (size != SIGNATURE_KEY_TEXT_BYTES || rest[strspn(rest, " \t\r\n")] != '\0')
        return false;
    if (!decode(text, size, der, DER_BYTES) || memcmp(der, der_head, sizeof(der_head)) != 0)
        return false;
    memcpy(out, der + sizeof(der_head), MAP_KEY_BYTES);
    return true;
}

void signature_key_text(const uint8_t key[MAP_KEY_BYTES], char out[SIGNATURE_KEY_TEXT_BYTES + 1])
{
    uint8_t der[DER_BYTES];
    memcpy(der, der_head, sizeof(der_head));
    memcpy(der + sizeof(der_head), key, MAP_KEY_BYTES);
    base64_encode(BASE64_PADDED, der, sizeof(der), out);
}

void signature_claim_make(const struct map *map, const char *name, const char *signature, struct signature_claim *out)
{
    *out = (struct signature_claim){.key_count = map->key_count};
    snprintf(out->name, sizeof(out->name), "%s", name);
    if (signature != NULL && signature_text_good(signature))
        memcpy(out->signature, signature, SIGNATURE_TEXT_BYTES);
    for (size_t i = 0; i < map->key_count; i++)
        memcpy(out->keys[i], map->keys[i].bytes, MAP_KEY_BYTES);
}

/* 1: it signed; 0: it did not; -1: no memory. */
static int verify(const uint8_t key[MAP_KEY_BYTES], const uint8_t *signature, const char *message, size_t size)
{
    int good = -1;
    EVP_PKEY *public_key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key, MAP_KEY_BYTES);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    if (public_key != NULL && context != NULL && EVP_DigestVerifyInit(context, NULL, NULL, NULL, public_key) == 1)
        good = EVP_DigestVerify(context, signature, SIGNATURE_BYTES, (const uint8_t *)message, size) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(public_key);
    ERR_clear_error();
    return good;
}

enum sluice_status signature_signer(const struct signature_claim *self, const char *sha256, int *signer)
{
    char message[SIGNATURE_MESSAGE_BYTES_MAX];
    uint8_t signature[SIGNATURE_TEXT_BYTES / 4 * 3];
    *signer = -1;
    if (!decode(self->signature, SIGNATURE_TEXT_BYTES, signature, SIGNATURE_BYTES))
        return SLUICE_OK;
    size_t size = signature_message(self->name, sha256, message);
    for (size_t i = 0; i < self->key_count; i++) {
        int good = verify(self->keys[i], signature, message, size);
        if (good < 0)
            return SLUICE_MEMORY;
        if (good == 0)
            continue;
        *signer = (int)i;
        return SLUICE_OK;
    }
    return SLUICE_OK;
}

const char *signature_refusal(const struct signature_claim *self)
{
    return self->signature[0] == '\0' ? "this cluster accepts only signed lambdas, and this one is not signed: sluice "
                                        "lambda put FILE --sign KEYFILE, or \"signature\" in the manifest"
                                      : "the signature matches none of this cluster's keys, or is for another file or "
                                        "name: sign this file under the name that you upload it as";
}

enum sluice_status signature_admit(const struct signature_claim *self, const char *sha256, const char **why)
{
    int signer = -1;
    *why = "no memory to check the signature";
    if (self->key_count == 0)
        return SLUICE_OK;
    enum sluice_status status = signature_signer(self, sha256, &signer);
    if (status != SLUICE_OK || signer >= 0)
        return status;
    *why = signature_refusal(self);
    return SLUICE_UNPROCESSABLE;
}
