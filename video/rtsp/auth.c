#include "video/rtsp/auth.h"

#include <ctype.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cli/common/cli.h"
#include "protocol/text/hex.h"

#define HASH_TEXT_BYTES (2 * EVP_MAX_MD_SIZE + 1)

/* Reads NAME=VALUE or NAME="VALUE". `out` is empty if the challenge lacks it. */
static bool field(const char *challenge, const char *name, char out[RTSP_VALUE_BYTES])
{
    for (const char *at = challenge; *at != '\0'; at += strspn(at, ", \"")) {
        const size_t length = strcspn(at, "=, ");
        const bool matches = length == strlen(name) && strncasecmp(at, name, length) == 0;
        at += length;
        if (*at != '=')
            continue;
        const bool quoted = *++at == '"';
        char *end = out;
        for (at += quoted; *at != '\0' && strchr(quoted ? "\"" : ", ", *at) == NULL; at++) {
            at += quoted && *at == '\\' && at[1] != '\0';
            *end++ = *at;
        }
        *end = '\0';
        if (matches)
            return true;
    }
    *out = '\0';
    return false;
}

static bool has_scheme(const char *challenge, const char *scheme)
{
    const size_t size = strlen(scheme);
    return strncasecmp(challenge, scheme, size) == 0 && strchr(" ,", challenge[size]) != NULL;
}

/* Like rtsp_next_value, but joins continuation lines, and turns tabs into spaces. */
static bool next_header(struct slice *head, char out[RTSP_VALUE_BYTES])
{
    if (!rtsp_next_value(head, "WWW-Authenticate:", out))
        return false;
    char more[RTSP_VALUE_BYTES];
    while (head->size > 0 && isblank(*(const unsigned char *)head->data) && rtsp_next_value(head, "", more)) {
        const size_t size = strlen(out);
        (void)snprintf(out + size, RTSP_VALUE_BYTES - size, "%s%.*s", size > 0 ? " " : "", RTSP_VALUE_BYTES - 2, more);
    }
    for (char *tab = out; (tab = strchr(tab, '\t')) != NULL;)
        *tab = ' ';
    return true;
}

/* A header can list several challenges (RFC 9110, section 11.6.1). The first one ends before the next known scheme. */
static size_t challenge_size(const char *list)
{
    bool quoted = false, separated = false;
    const char *at = list;
    for (; *at != '\0'; at++) {
        if (!quoted && separated && (has_scheme(at, "Basic") || has_scheme(at, "Digest")))
            break;
        quoted ^= *at == '"';
        separated = *at == ' ' ? separated : strchr(",;\"", *at) != NULL;
        at += quoted && *at == '\\' && at[1] != '\0';
    }
    return (size_t)(at - list);
}

/* NULL unless it is a digest challenge with a supported algorithm. */
static const EVP_MD *algorithm_of(const char *challenge)
{
    char name[RTSP_VALUE_BYTES];
    if (strncasecmp(challenge, "Digest ", 7) != 0)
        return NULL;
    if (!field(challenge, "algorithm", name) || strncasecmp(name, "MD5", 3) == 0)
        return EVP_md5();
    if (strncasecmp(name, "SHA-256", 7) == 0)
        return EVP_sha256();
    return strncasecmp(name, "SHA-512-256", 11) == 0 ? EVP_sha512_256() : NULL;
}

/* A server lists its digests in its order of preference. Basic reveals the password, so it is the last resort. */
static void consider(struct rtsp_auth *self, const char *offer)
{
    const bool digest = algorithm_of(offer) != NULL;
    if (digest ? self->digests == 0 || self->takes_last : !self->shuns_basic && strncasecmp(offer, "Basic", 5) == 0)
        memcpy(self->challenge, offer, strlen(offer) + 1);
    self->digests += digest;
    self->shuns_basic |= digest;
}

bool rtsp_auth_choose(struct rtsp_auth *self, struct slice head)
{
    *self->challenge = '\0';
    self->uses = self->digests = 0;
    char list[RTSP_VALUE_BYTES], offer[RTSP_VALUE_BYTES];
    while (next_header(&head, list)) {
        for (const char *at = list; *at != '\0'; at += strlen(offer)) {
            *(char *)mempcpy(offer, at, challenge_size(at)) = '\0';
            consider(self, offer);
        }
    }
    return *self->challenge != '\0';
}

bool rtsp_auth_leads_with_basic(struct slice head)
{
    bool basic = false;
    for (char value[RTSP_VALUE_BYTES]; rtsp_next_value(&head, "WWW-Authenticate:", value);) {
        if (strncasecmp(value, "Digest ", 7) == 0)
            return false;
        basic |= strncasecmp(value, "Basic", 5) == 0;
    }
    return basic;
}

/* Hashes the parts, joined by colons. `out` may be one of them. */
#define HASH(algorithm, out, ...) hash(algorithm, (const char *const[]){__VA_ARGS__, NULL}, out)

static void hash(const EVP_MD *algorithm, const char *const *parts, char out[HASH_TEXT_BYTES])
{
    struct bytes text = {0};
    for (size_t i = 0; parts[i] != NULL; i++)
        cli_must_status(bytes_printf(&text, "%s%s", i > 0 ? ":" : "", parts[i]));
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    *out = '\0';
    if (EVP_Digest(text.data, text.size, digest, &size, algorithm, NULL) == 1)
        hex_write(digest, size, out);
    bytes_free(&text);
}

static void append_quoted(struct bytes *out, const char *prefix, const char *value)
{
    cli_must_status(bytes_printf(out, "%s=\"", prefix));
    for (; *value != '\0'; value++)
        cli_must_status(bytes_printf(out, "%s%c", strchr("\"\\", *value) != NULL ? "\\" : "",
                                     strchr("\r\n", *value) != NULL ? ' ' : *value));
    cli_must_status(bytes_printf(out, "\""));
}

static void append_digest(struct rtsp_auth *self, const char *method, const char *url, struct bytes *out)
{
    const EVP_MD *algorithm = algorithm_of(self->challenge);
    char realm[RTSP_VALUE_BYTES], nonce[RTSP_VALUE_BYTES], name[RTSP_VALUE_BYTES], value[RTSP_VALUE_BYTES];
    char secret[HASH_TEXT_BYTES], response[HASH_TEXT_BYTES], count[9], client_nonce[17];
    unsigned long long random = 0;
    const ssize_t drawn = getrandom(&random, sizeof(random), 0);
    ASSERT(drawn == sizeof(random));
    (void)snprintf(client_nonce, sizeof(client_nonce), "%016llx", random);
    (void)snprintf(count, sizeof(count), "%08x", ++self->uses);
    (void)field(self->challenge, "realm", realm);
    (void)field(self->challenge, "nonce", nonce);
    const bool counts = field(self->challenge, "qop", value) && *value != '\0';
    HASH(algorithm, secret, self->user, realm, self->password);
    if (field(self->challenge, "algorithm", name) && strcasestr(name, "-sess") != NULL)
        HASH(algorithm, secret, secret, nonce, client_nonce);
    HASH(algorithm, response, method, url);
    if (counts)
        HASH(algorithm, response, secret, nonce, count, client_nonce, "auth", response);
    else
        HASH(algorithm, response, secret, nonce, response);
    append_quoted(out, "Digest username", self->user);
    append_quoted(out, ", realm", realm);
    append_quoted(out, ", nonce", nonce);
    append_quoted(out, ", uri", url);
    append_quoted(out, ", response", response);
    /* RFC 7616 has the algorithm and qop without quotes, but cameras are tested against FFmpeg, which quotes them. */
    if (*name != '\0')
        append_quoted(out, ", algorithm", name);
    if (field(self->challenge, "opaque", value))
        append_quoted(out, ", opaque", value);
    if (counts)
        cli_must_status(bytes_printf(out, ", qop=\"auth\", cnonce=\"%s\", nc=%s", client_nonce, count));
}

void rtsp_auth_append(struct rtsp_auth *self, const char *method, const char *url, struct bytes *out)
{
    if (*self->challenge == '\0' || self->user == NULL)
        return;
    cli_must_status(bytes_printf(out, "Authorization: "));
    if (algorithm_of(self->challenge) != NULL) {
        append_digest(self, method, url, out);
    } else {
        struct bytes pair = {0};
        cli_must_status(bytes_printf(&pair, "%s:%s", self->user, self->password));
        cli_must_status(bytes_printf(out, "Basic "));
        cli_base64_encode(pair.data, pair.size, out);
        bytes_free(&pair);
    }
    cli_must_status(bytes_printf(out, "\r\n"));
}
