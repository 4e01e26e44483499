/* Signed lambdas: what openssl signs is good for this file under this name alone. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/files/signature.h"

#define ABC "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
#define KEY "MCowBQYDK2VwAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3HA="
/* printf 'sluice-lambda-1\n%s\n%s\n' thumb ABC >message; openssl pkeyutl -sign -rawin -inkey … -in message | base64 */
#define SIGNATURE "whwsIlBG05I7m36Yi17GIVgGlWA6WESgG9MpbHEI5UHuezehnN4uVDPMzP2k5B5Zlw5h0zSa2+oGwhh7b2aWCg=="

static struct map_key key = {.name = (char[]){"release"}};
static const struct map map = {.keys = &key, .key_count = 1}, keyless;

static enum sluice_status admit(const struct map *by, const char *name, const char *sha256, const char *signature,
                                const char **why)
{
    struct signature_claim claim;
    cr_assert(signature_key_parse(KEY, key.bytes));
    signature_claim_make(by, name, signature, &claim);
    return signature_admit(&claim, sha256, why);
}

Test(signature, what_is_signed_is_three_lines)
{
    char message[SIGNATURE_MESSAGE_BYTES_MAX];
    size_t size = signature_message("thumb", ABC, message);
    cr_assert_str_eq(message, "sluice-lambda-1\nthumb\n" ABC "\n");
    cr_assert_eq(size, strlen(message));
}

Test(signature, one_by_openssl_holds_for_this_file_and_this_name_alone)
{
    char other[] = SIGNATURE, file[] = ABC;
    const char *why;
    cr_assert_eq(admit(&map, "thumb", ABC, SIGNATURE, &why), SLUICE_OK);
    cr_assert_eq(admit(&map, "thumbs", ABC, SIGNATURE, &why), SLUICE_UNPROCESSABLE);
    cr_assert_not_null(strstr(why, "matches none of this cluster's keys"));
    file[10] = '1';
    cr_assert_eq(admit(&map, "thumb", file, SIGNATURE, &why), SLUICE_UNPROCESSABLE);
    for (size_t i = 0; i < 85; i++) {
        other[i] = other[i] == 'A' ? 'B' : 'A';
        cr_assert_eq(admit(&map, "thumb", ABC, other, &why), SLUICE_UNPROCESSABLE, "character %zu", i);
        other[i] = SIGNATURE[i];
    }
    cr_assert_eq(admit(&map, "thumb", ABC, NULL, &why), SLUICE_UNPROCESSABLE);
    cr_assert_not_null(strstr(why, "not signed"));
    cr_assert_eq(admit(&keyless, "thumb", ABC, NULL, &why), SLUICE_OK, "without keys nobody asks");
}

Test(signature, a_public_key_is_read_as_openssl_writes_it)
{
    static const char *const good[] = {KEY, "-----BEGIN PUBLIC KEY-----\n" KEY "\n-----END PUBLIC KEY-----\n",
                                       " -----BEGIN PUBLIC KEY-----\r\n" KEY "\r\n-----END PUBLIC KEY-----\r\n",
                                       KEY "\n"};
    static const char *const bad[] = {
        "", "=", "-----BEGIN PUBLIC KEY-----", "-----BEGIN PUBLIC KEY-----\n" KEY "\n", KEY "x", KEY "\n" KEY,
        "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIOQm47xOcYXhklT1aB50RCPl7l2CZ0x9R4E6blHlIFLW\n"
        "-----END PRIVATE KEY-----\n",
        /* X25519, which signs nothing */
        "MCowBQYDK2VuAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3HA=",
        "MCowBQYDK2VwAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3H==",
        "MCowBQYDK2VwAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3HAA"};
    uint8_t bytes[MAP_KEY_BYTES];
    char text[SIGNATURE_KEY_TEXT_BYTES + 1];
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        memset(bytes, 0, sizeof(bytes));
        cr_assert(signature_key_parse(good[i], bytes), "%s", good[i]);
        signature_key_text(bytes, text);
        cr_assert_str_eq(text, KEY);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        cr_expect_not(signature_key_parse(bad[i], bytes), "%s", bad[i]);
}
