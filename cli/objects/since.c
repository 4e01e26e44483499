/* get --since: what has changed comes over the wire alone, and is applied to what the caller has. */
#include <stdlib.h>
#include <string.h>

#include <zstd.h>

#include "cli/common/http.h"

/* Does OLD have the length that the answer's version has? All that can be checked where no checksum came. */
static bool same_length(const struct http_answer *answer, const struct bytes *old)
{
    const char *length = http_header(answer, "Content-Length");
    return length == NULL || strtoull(length, NULL, 10) == old->size;
}

static int wrong_file(const struct cli_common *common, const struct http_since *since)
{
    cli_complain(common, "%s is not version %s of %s, so the patch cannot be applied to it", since->from,
                 since->version, since->key);
    return CLI_ERROR;
}

/* An appended part says nothing of what it is appended to. */
static int append(const struct cli_common *common, const struct http_since *since, const struct bytes *old,
                  struct bytes *patch)
{
    struct bytes path = {0}, value = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/objects/", since->key);
    const char *dot = strchr(since->version, '.');
    cli_query(&path, "version", dot != NULL ? dot + 1 : since->version);
    struct http_request request = {.method = "HEAD", .path = cli_text(&path), .what = since->key};
    int code = http_call(common, &request, &answer);
    if (code == CLI_OK && !same_length(&answer, old))
        code = wrong_file(common, since);
    if (code == CLI_OK) {
        cli_must_status(bytes_append(&value, old->data, old->size));
        cli_must_status(bytes_append(&value, patch->data, patch->size));
        bytes_free(patch);
        *patch = value;
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int decompress(const struct cli_common *common, const struct http_since *since, const struct bytes *old,
                      struct bytes *patch)
{
    struct bytes value = {0};
    unsigned long long size = ZSTD_getFrameContentSize(patch->data, patch->size);
    if (size == ZSTD_CONTENTSIZE_ERROR || size == ZSTD_CONTENTSIZE_UNKNOWN) {
        cli_complain(common, "%s: the response is not a valid patch", since->key);
        return CLI_ERROR;
    }
    ZSTD_DCtx *context = ZSTD_createDCtx();
    cli_must(context);
    cli_must_status(bytes_reserve(&value, size));
    ZSTD_DCtx_refPrefix(context, old->data, old->size);
    value.size = ZSTD_decompressDCtx(context, value.data, size, patch->data, patch->size);
    ZSTD_freeDCtx(context);
    if (value.size != size) {
        bytes_free(&value);
        return wrong_file(common, since);
    }
    bytes_free(patch);
    *patch = value;
    return CLI_OK;
}

static void tell(const struct cli_common *common, const struct http_since *since, const struct http_answer *answer)
{
    const char *version = http_header(answer, "Sluice-Version");
    if (http_header(answer, "Sluice-Since") != NULL)
        cli_complain(common, "%s: a patch (%s) that makes version %s of version %s", since->key,
                     http_header(answer, "Content-Type"), version, since->version);
    else
        cli_complain(common, "%s: version %s as a whole: there is no patch from version %s that is much shorter",
                     since->key, version, since->version);
}

int http_since(const struct cli_common *common, const struct http_since *since, const struct bytes *old,
               struct http_answer *answer)
{
    const char *type = http_header(answer, "Content-Type");
    if (answer->status == 304) {
        if (since->from != NULL && !same_length(answer, old))
            return wrong_file(common, since);
        if (!common->json)
            cli_complain(common, "%s: still version %s", since->key, since->version);
        cli_must_status(bytes_append(&answer->body, old->data, old->size));
        return CLI_OK;
    }
    if (since->from == NULL) {
        if (!common->json)
            tell(common, since, answer);
        return CLI_OK;
    }
    if (http_header(answer, "Sluice-Since") == NULL)
        return CLI_OK;
    if (type != NULL && strcmp(type, "application/vnd.sluice.append") == 0)
        return append(common, since, old, &answer->body);
    if (type != NULL && strcmp(type, "application/zstd") == 0)
        return decompress(common, since, old, &answer->body);
    cli_complain(common,
                 "%s: the patch is in the format of the pool's lambda (%s), which this command cannot apply; omit "
                 "--from to get the patch, or --since to get the whole value",
                 since->key, type != NULL ? type : "no type");
    return CLI_ERROR;
}
