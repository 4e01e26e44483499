#include "cli/lambda/upload.h"

#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/text/hex.h"

static void add_part(curl_mime *mime, const char *name, const char *type, const char *file_name, const void *data,
                     size_t size)
{
    curl_mimepart *part = cli_must(curl_mime_addpart(mime));
    if (curl_mime_name(part, name) != CURLE_OK || curl_mime_type(part, type) != CURLE_OK ||
        (file_name != NULL && curl_mime_filename(part, file_name) != CURLE_OK) ||
        curl_mime_data(part, data, size) != CURLE_OK)
        cli_must(NULL);
}

int cli_lambda_upload(const struct cli_common *common, struct http_request *request, const json_t *manifest,
                      struct bytes *file, json_t **out)
{
    struct http_answer answer = {0};
    char *text = cli_must(json_dumps(manifest, JSON_COMPACT));
    request->method = "POST";
    request->path = "/v1/lambdas";
    request->mime = cli_must(curl_mime_init(http_handle()));
    add_part(request->mime, "manifest", "application/json", NULL, text, strlen(text));
    if (file != NULL)
        add_part(request->mime, "file", "application/octet-stream", "lambda.so", cli_text(file), file->size);
    int code = http_call(common, request, &answer);
    if (answer.status != 0 && (answer.status == request->quiet[0] || answer.status == request->quiet[1]))
        code = -1; /* the caller handles it */
    *out = code == CLI_OK ? http_json(common, &answer) : NULL;
    http_answer_free(&answer);
    free(text);
    return code == CLI_OK && *out == NULL ? CLI_ERROR : code;
}

bool cli_lambda_sign_file(const struct cli_common *common, const char *key_path, const char *name, struct bytes *file,
                          struct bytes *out)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char sha256[2 * SHA256_DIGEST_LENGTH + 1];
    hex_write(cli_must(SHA256((const uint8_t *)cli_text(file), file->size, digest)), sizeof(digest), sha256);
    return cli_sign_lambda(common, key_path, name, sha256, out);
}
