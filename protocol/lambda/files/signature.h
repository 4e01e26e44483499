/* Signed lambdas: who vouches for a file as which lambda. Ed25519 (RFC 8032) over a short text, so that
 * `openssl pkeyutl` makes a signature as well as `sluice lambda put --sign`. */
#ifndef SLUICE_SIGNATURE_H
#define SLUICE_SIGNATURE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/map/map.h"

#define SIGNATURE_TEXT_BYTES        88u  /* base64 of the 64 bytes, as manifests and the map have it */
#define SIGNATURE_KEY_TEXT_BYTES    60u  /* base64 of the public key's DER, as openssl puts it between its two lines */
#define SIGNATURE_MESSAGE_BYTES_MAX 352u /* with a zero byte */

/* What is signed: three lines, "sluice-lambda-1", the lambda's name, and the SHA-256 of its file as 64 lower-case
 * hexadecimal digits; each ends with a newline. Returns their size. A name has at most 255 bytes. */
size_t signature_message(const char *name, const char *sha256, char out[SIGNATURE_MESSAGE_BYTES_MAX]);
/* Is it the text of a signature, whoever made it? */
bool signature_text_good(const char *text);

/* A public key as `openssl pkey -pubout` writes it, with or without its first and last line. False: it is none. */
bool signature_key_parse(const char *text, uint8_t out[MAP_KEY_BYTES]);
void signature_key_text(const uint8_t key[MAP_KEY_BYTES], char out[SIGNATURE_KEY_TEXT_BYTES + 1]);

/* What an upload says of itself, with the keys of the map at that time: copied where the map may be read, judged where
 * there is time for it. */
struct signature_claim {
    char name[256];                            /* what it was signed as */
    char signature[SIGNATURE_TEXT_BYTES + 1];  /* "": none */
    uint8_t keys[MAP_KEYS_MAX][MAP_KEY_BYTES]; /* in the map's order; none: nothing has to be signed */
    size_t key_count;
};
/* `signature` may be NULL. */
void signature_claim_make(const struct map *map, const char *name, const char *signature, struct signature_claim *out);
/* OK with the key that signed, or with -1 where none of them did. MEMORY: nothing is known. Takes about a tenth of a
 * millisecond for each key. */
enum sluice_status signature_signer(const struct signature_claim *self, const char *sha256,
                                    int *signer) SLUICE_MUST_CHECK;
/* May the file be used? `why` says why not: a constant. */
enum sluice_status signature_admit(const struct signature_claim *self, const char *sha256,
                                   const char **why) SLUICE_MUST_CHECK;
/* The words for a claim that no key holds. */
const char *signature_refusal(const struct signature_claim *self);

#endif
