/* Any bytes as a token file, a stored token's record, a grant and a credential. None of them may log in. */
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "gateway/service/auth/auth__.h"

#define TOKENS "{\"tokens\":[{\"sha256\":\"" ZEROS ZEROS "\",\"role\":\"admin\"}]}"
#define ZEROS  "00000000000000000000000000000000"
#define ID     "0123456789abcdef0123"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void store(struct auth *auth, const char *key, const void *data, size_t size)
{
    const struct sluice_object object = {.key = key, .key_size = strlen(key), .data = data, .data_size = size};
    ASSERT(auth__stored_apply(auth, &object, 1));
}

static void try_login(const struct auth *auth, const char *start, const uint8_t *data, size_t size)
{
    struct bytes header = {0};
    const struct auth_subject *subject;
    const char *why = NULL;
    ASSERT(bytes_printf(&header, "Bearer %s", start) == SLUICE_OK && bytes_append(&header, data, size) == SLUICE_OK);
    ASSERT(auth_login(auth, (const char *)header.data, header.size, &subject, &why) != SLUICE_OK);
    ASSERT(subject == NULL && why != NULL);
    bytes_free(&header);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct auth *auth;
    struct auth_grant grant;
    char error[256], *text = strndup((const char *)data, size);
    log_set_level(LOG_LEVEL_NONE);
    ASSERT(text != NULL && auth_create_from_json(TOKENS, strlen(TOKENS), &auth, error, sizeof(error)) == SLUICE_OK);
    store(auth, TOKEN_KEY_PREFIX TICKET_KEY_NAME, ZEROS, TICKET_KEY_BYTES);
    store(auth, TOKEN_KEY_PREFIX ID, data, size);
    auth__stored_listing_end(auth, auth__now_ns(auth));
    json_decref(auth__stored_describe(auth->listed[0], NULL));
    try_login(auth, "", data, size);
    try_login(auth, TOKEN_TEXT_PREFIX ID "_", data, size);
    try_login(auth, TICKET_TEXT_PREFIX "AAAAAAAAAAAAAAAAAAAAAAAAAAABAAAA", data, size); /* a valid header */
    if (auth__grant_parse(text, &grant) == NULL)
        ASSERT(grant.prefix_size > 0 || strchr(text, ':') == NULL || strcmp(strchr(text, ':'), ":/") == 0);
    if (auth_replace_from_json(auth, (const char *)data, size, error, sizeof(error)) != SLUICE_OK)
        ASSERT(auth->listed_count == 1);
    auth_destroy(auth);
    free(text);
    return 0;
}
