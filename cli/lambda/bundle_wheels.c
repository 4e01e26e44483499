/* The wheels of a bundle: bundle_resolve.py finds them, and those that the store lacks are uploaded in chunks. */
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <openssl/evp.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/common/temporary.h"
#include "cli/lambda/bundle.h"
#include "protocol/text/hex.h"

#define NO_REQUIREMENTS 3 /* an exit code of the script */

static unsigned char resolve_script[] = {
#embed "bundle_resolve.py"
    , 0};
static unsigned char bytecode_script[] = {
#embed "bundle_bytecode.py"
    , 0};

/* --- The store --- */

static int call(const struct cli_common *common, struct http_request *request)
{
    struct http_answer answer = {0};
    request->repeatable = true;
    int code = http_call(common, request, &answer);
    http_answer_free(&answer);
    return code;
}

int cli_wheels_pool(const struct cli_common *common)
{
    struct http_request request = {.method = "PUT", .path = "/v1/pools/" WHEELS_POOL, .what = WHEELS_POOL};
    char policy[128];
    json_t *root = NULL;
    int code = http_get_json(common, "/v1/pools/%2F", NULL, &root);
    (void)snprintf(policy, sizeof(policy), "{\"shards\":1,\"replicas\":%d,\"retention\":{\"count\":1}}",
                   (int)json_integer_value(json_object_get(root, "replicas")));
    json_decref(root);
    if (code == CLI_OK) {
        http_add_json(common, &request, policy);
        code = call(common, &request);
    }
    if (code == CLI_ERROR)
        cli_complain(common, "storing wheels needs the admin role for all keys");
    return code;
}

int cli_wheels_put(const struct cli_common *common, const char *key, const void *data, size_t size)
{
    struct bytes path = {0};
    cli_key_path(&path, "/v1/objects/", key);
    struct http_request request = {
        .method = "PUT", .path = cli_text(&path), .what = key, .body = data, .body_size = size};
    http_add(common, &request, "Content-Type", "application/octet-stream");
    int code = call(common, &request);
    bytes_free(&path);
    return code;
}

static bool is_listed(const json_t *listing, const char *key)
{
    const json_t *objects = json_object_get(listing, "objects");
    for (size_t i = 0; i < json_array_size(objects); i++) {
        const char *listed = json_string_value(json_object_get(json_array_get(objects, i), "key"));
        if (listed != NULL && strcmp(listed, key) == 0)
            return true;
    }
    return false;
}

static int unreadable(const struct cli_common *common, const char *name)
{
    cli_complain(common, "%s cannot be read: %s", name, errno != 0 ? strerror(errno) : "it has changed");
    return CLI_ERROR;
}

static int store_wheel(const struct cli_common *common, const struct wheel *wheel, FILE *file, uint8_t *buffer,
                       bool *lacks)
{
    char key[WHEELS_KEY_BYTES], path[WHEELS_KEY_BYTES + 32], size[CLI_NUMBER_BYTES];
    json_t *listing = NULL;
    bool announced = false;
    (void)snprintf(key, sizeof(key), WHEELS_PREFIX "%s/" WHEELS_CLAIM, wheel->sha256);
    (void)snprintf(path, sizeof(path), "/v1/objects?prefix=" WHEELS_PREFIX "%s/", wheel->sha256);
    cli_size_text(wheel->size, size);
    int code = lacks != NULL ? CLI_OK : cli_wheels_put(common, key, "", 0);
    if (code == CLI_OK)
        code = http_get_json(common, path, wheel->name, &listing);
    for (uint32_t i = 0; code == CLI_OK && i < wheel_chunks(wheel); i++) {
        uint64_t at = i * WHEELS_CHUNK_BYTES, left = wheel->size - at;
        size_t count = left < WHEELS_CHUNK_BYTES ? left : WHEELS_CHUNK_BYTES;
        (void)snprintf(key, sizeof(key), WHEELS_PREFIX "%s/%u", wheel->sha256, i);
        if (is_listed(listing, key))
            continue;
        if (lacks != NULL) {
            *lacks = true;
            break;
        }
        if (!announced)
            cli_complain(common, "storing %s (%s)", wheel->name, size);
        announced = true;
        errno = 0;
        code = pread(fileno(file), buffer, count, (off_t)at) == (ssize_t)count
                   ? cli_wheels_put(common, key, buffer, count)
                   : unreadable(common, wheel->name);
    }
    json_decref(listing);
    return code;
}

static bool hash_file(FILE *file, uint8_t *buffer, uint64_t *size, char sha256[65])
{
    EVP_MD_CTX *hash = cli_must(EVP_MD_CTX_new());
    bool good = EVP_DigestInit(hash, EVP_sha256()) == 1;
    while (good && *size <= WHEELS_BYTES_MAX && !feof(file) && !ferror(file)) {
        const size_t got = fread(buffer, 1, WHEELS_CHUNK_BYTES, file);
        good = EVP_DigestUpdate(hash, buffer, got) == 1;
        *size += got;
    }
    good = good && !ferror(file) && EVP_DigestFinal(hash, buffer, NULL) == 1;
    if (good)
        hex_write(buffer, 32, sha256);
    EVP_MD_CTX_free(hash);
    return good;
}

static int add_wheel(const struct cli_common *common, const char *path, json_t *list, bool *lacks)
{
    char sha256[65];
    struct wheel wheel = {.name = basename(path), .sha256 = sha256};
    FILE *file = fopen(path, "rbe");
    if (file == NULL)
        return unreadable(common, wheel.name);
    uint8_t *buffer = cli_must(malloc(WHEELS_CHUNK_BYTES));
    int code = hash_file(file, buffer, &wheel.size, sha256) ? CLI_OK : unreadable(common, wheel.name);
    if (code == CLI_OK && (wheel.size == 0 || wheel.size > WHEELS_BYTES_MAX)) {
        cli_complain(common, "%s is %s", wheel.name, wheel.size == 0 ? "empty" : "larger than the limit of 2 GiB");
        code = CLI_ERROR;
    }
    if (code == CLI_OK && json_array_append_new(list, json_pack("{s:s, s:s, s:I}", "name", wheel.name, "sha256", sha256,
                                                                "size", (json_int_t)wheel.size)) != 0) {
        cli_complain(common, "the name of %s is not UTF-8", wheel.name);
        code = CLI_ERROR;
    }
    if (code == CLI_OK)
        code = store_wheel(common, &wheel, file, buffer, lacks);
    free(buffer);
    (void)fclose(file);
    return code;
}

/* --- Resolving --- */

static int is_wheel(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && fnmatch("*.whl", entry->d_name, 0) == 0;
}

static int add_wheels(const struct cli_common *common, const char *folder, json_t *list, bool *lacks)
{
    struct dirent **entries = NULL;
    int count = scandir(folder, &entries, is_wheel, alphasort);
    int code = count >= 0 ? CLI_OK : unreadable(common, folder);
    if (count > (int)WHEELS_COUNT_MAX) {
        cli_complain(common, "the bundle needs %d wheels; the limit is %u", count, WHEELS_COUNT_MAX);
        code = CLI_ERROR;
    }
    if (code == CLI_OK && count > 0 && lacks == NULL)
        code = cli_wheels_pool(common);
    for (int i = 0; i < count; i++) {
        struct bytes path = {0};
        cli_must_status(bytes_printf(&path, "%s/%s", folder, entries[i]->d_name));
        code = code == CLI_OK ? add_wheel(common, cli_text(&path), list, lacks) : code;
        bytes_free(&path);
        free(entries[i]);
    }
    free((void *)entries);
    return code;
}

/* Gives the script's exit code, or CLI_ERROR. */
static int resolve(const struct cli_common *common, const char *folder, const char *output, const json_t *platform)
{
    char *text = cli_must(json_dumps(platform, 0));
    char *const arguments[] = {"python3",
                               "-I",
                               "-c",
                               (char *)resolve_script,
                               (char *)(uintptr_t)folder,
                               (char *)(uintptr_t)output,
                               text,
                               (char *)bytecode_script,
                               NULL};
    pid_t pid;
    int status = 0, failed = posix_spawnp(&pid, arguments[0], NULL, NULL, arguments, environ);
    free(text);
    if (failed != 0) {
        cli_complain(common, "resolving requirements needs python3 and pip: %s", strerror(failed));
        return CLI_ERROR;
    }
    while (waitpid(pid, &status, 0) < 0)
        if (errno != EINTR)
            return unreadable(common, "the result of pip");
    return WIFEXITED(status) ? WEXITSTATUS(status) : CLI_ERROR;
}

/* Sets `*list` to NULL if the folder turns out to have no requirements. */
static int add_resolved(const struct cli_common *common, const char *folder, const json_t *platform, json_t **list,
                        bool *lacks)
{
    struct bytes output = {0};
    const char *temporary = getenv("TMPDIR");
    cli_must_status(
        bytes_printf(&output, "%s/sluice-wheels-XXXXXX", temporary != NULL && *temporary != '\0' ? temporary : "/tmp"));
    char *path = cli_must(strdup(cli_text(&output)));
    int code = CLI_ERROR;
    if (mkdtemp(path) == NULL) {
        cli_complain(common, "%s cannot be created: %s", path, strerror(errno));
    } else {
        int result = resolve(common, folder, path, platform);
        code = result == 0 ? add_wheels(common, path, *list, lacks) : result == NO_REQUIREMENTS ? CLI_OK : CLI_ERROR;
        if (result == NO_REQUIREMENTS) {
            json_decref(*list);
            *list = NULL;
        }
        temporary_remove_tree(path);
    }
    free(path);
    bytes_free(&output);
    return code;
}

static bool has_wheels(const char *folder)
{
    struct dirent **entries = NULL;
    int count = scandir(folder, &entries, is_wheel, NULL);
    for (int i = 0; i < count; i++)
        free(entries[i]);
    free((void *)entries);
    return count > 0;
}

int cli_wheels_provide(const struct cli_common *common, const struct cli_bundle *bundle, const json_t *manifest,
                       json_t **lock)
{
    const char *folder = bundle->path;
    struct bytes wheels = {0};
    json_t *platform = cli_must(json_pack("{s:s}", "python", bundle_python)), *list = NULL;
    (void)json_object_update(platform, json_object_get(manifest, "platform"));
    cli_must_status(bytes_printf(&wheels, "%s/" BUNDLE_WHEELS, folder));
    bool asks = cli_folder_holds(folder, "requirements.txt") || cli_folder_holds(folder, "pyproject.toml");
    int code = CLI_OK;
    if (asks) {
        list = cli_must(json_array());
        code = add_resolved(common, folder, platform, &list, bundle->lacks_wheels);
    }
    if (code == CLI_OK && list == NULL && has_wheels(cli_text(&wheels))) {
        list = cli_must(json_array());
        code = add_wheels(common, cli_text(&wheels), list, bundle->lacks_wheels);
    }
    *lock = NULL;
    if (code == CLI_OK && (asks || list != NULL))
        *lock = cli_must(json_pack("{s:i, s:O, s:O*}", "format", BUNDLE_LOCK_FORMAT, "python",
                                   json_object_get(platform, "python"), "wheels", list));
    json_decref(list);
    json_decref(platform);
    bytes_free(&wheels);
    return code;
}
