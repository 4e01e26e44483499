/* Base64 (RFC 4648) by OpenSSL, with the URL alphabet and the strict checks that it lacks. */
#ifndef PROTOCOL_BASE64_H
#define PROTOCOL_BASE64_H

#include <stdbool.h>
#include <stddef.h>

enum base64_form {
    BASE64_PADDED,  /* section 4 */
    BASE64_LENIENT, /* the same, but the unused bits of the last digit need not be zero */
    BASE64_URL,     /* section 5, without padding */
};

/* Enough for the text of `size` bytes and its zero byte. */
#define BASE64_TEXT_BYTES(size) (((size) + 2) / 3 * 4 + 1)

/* Writes the text and a zero byte. Returns the length of the text. */
size_t base64_encode(enum base64_form form, const void *data, size_t size, char *out);
/* Writes at most length * 3 / 4 bytes. False: the text is malformed. */
bool base64_decode(enum base64_form form, const char *text, size_t length, void *out, size_t *out_size);

#endif
