/* The pool that holds a trial's plan, candidates and results. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/common/folder.h"
#include "cli/lambda/trial/trial.h"

constexpr unsigned POLL_US = 50000;
constexpr unsigned POLLS_MAX = 1200;

const json_t *trial_pool_of(const struct trial *self, const char *key)
{
    const json_t *found = nullptr;
    for (size_t i = 0; i < json_array_size(self->pools); i++) {
        const char *prefix = trial_text(json_array_get(self->pools, i), "prefix");
        const size_t size = strlen(prefix);
        if (strncmp(key, prefix, size) == 0 && (size == 0 || key[size] == '/' || key[size] == '\0') &&
            size >= strlen(trial_text(found, "prefix")))
            found = json_array_get(self->pools, i);
    }
    return found;
}

/* Sets `status`, and does not complain of 404. */
static int call_pool(const struct cli_common *common, const char *name, const char *method, const char *query,
                     const char *body, long *status)
{
    json_auto_t *pool = cli_must(json_sprintf(TRIAL_POOL, name));
    struct bytes path = {};
    struct http_answer answer = {};
    cli_key_path(&path, "/v1/pools/", json_string_value(pool));
    cli_must_status(bytes_printf(&path, "%s", query));
    struct http_request request = {
        .method = method, .path = cli_text(&path), .what = json_string_value(pool), .repeatable = true, .quiet = {404}};
    if (body != nullptr)
        http_add_json(common, &request, body);
    const int code = http_call(common, &request, &answer);
    *status = answer.status;
    http_answer_free(&answer);
    bytes_free(&path);
    return *status == 404 ? CLI_OK : code;
}

int trial_pool_remove(const struct cli_common *common, const char *name)
{
    struct remote remote = {.common = common};
    struct remote_object plan = {};
    json_auto_t *key = cli_must(json_sprintf(TRIAL_PLAN, name));
    long status;
    /* Without a plan, what it holds is not a trial's. */
    const bool has_plan = remote_stat(&remote, json_string_value(key), 0, 0, &plan) == 0;
    remote_object_free(&plan);
    int code = call_pool(common, name, "DELETE", has_plan ? "?force=true" : "", nullptr, &status);
    for (unsigned poll = 0; code == CLI_OK && status != 404 && poll < POLLS_MAX; poll++) {
        (void)usleep(poll == 0 ? 0 : POLL_US);
        code = call_pool(common, name, "GET", "", nullptr, &status);
    }
    return code;
}

int trial_pool_create(struct trial *self, const char *selector)
{
    json_auto_t *policy = cli_must(json_pack("{s:s, s:i, s:s, s:s*}", "kind", "persistent", "shards", 4, "lateness",
                                             "100ms", "selector", selector[0] != '\0' ? selector : nullptr));
    char *body = cli_must(json_dumps(policy, JSON_COMPACT));
    long status;
    const int code = call_pool(&self->command.common, self->command.name, "PUT", "", body, &status);
    free(body);
    return code;
}

static int put_bytes(struct trial *self, const json_t *key, const char *type, const void *data, size_t size)
{
    const struct remote_write write = {.key = json_string_value(key),
                                       .facts = &(struct remote_object){.type = (char *)type}};
    struct remote_object written = {};
    const int error = remote_put(&self->remote, &write, data, size, &written);
    self->started_ns = self->started_ns ?: written.time_ns;
    remote_object_free(&written);
    return remote_exit_code(&self->remote, error);
}

int trial_put_plan(struct trial *self, const json_t *plan)
{
    json_auto_t *key = cli_must(json_sprintf(TRIAL_PLAN, self->command.name));
    char *text = cli_must(json_dumps(plan, JSON_COMPACT));
    const int code = put_bytes(self, key, "application/json", text, strlen(text));
    free(text);
    return code;
}

static int put_model(struct trial *self, const char *key, const char *path)
{
    char why[CLI_FOLDER_ERROR_BYTES] = "";
    const bool is_folder = cli_is_folder(path);
    const int fd = is_folder ? cli_folder_pack(path, nullptr, why) : open(path, O_RDONLY | O_CLOEXEC);
    struct stat about;
    if (fd < 0 || fstat(fd, &about) != 0) {
        cli_complain(&self->command.common, "%s: %s", path, why[0] != '\0' ? why : strerror(errno));
        return CLI_ERROR;
    }
    const struct remote_object facts = {.type = (char *)(is_folder ? FOLDER_CONTENT_TYPE : cli_content_type(path))};
    struct remote_object written = {};
    const int error = remote_put_file(&self->remote, &(struct remote_write){.key = key, .facts = &facts}, nullptr, fd,
                                      (uint64_t)about.st_size, &written);
    remote_object_free(&written);
    (void)close(fd);
    return remote_exit_code(&self->remote, error);
}

int trial_put_candidates(struct trial *self)
{
    json_auto_t *code_key = cli_must(json_sprintf(TRIAL_CODE, self->command.name));
    int code = self->command.argument == nullptr
                   ? CLI_OK
                   : put_bytes(self, code_key, "application/octet-stream", self->code.data, self->code.size);
    const char *key;
    json_t *path;
    json_object_foreach(self->model_files, key, path)
    {
        json_t *copy = cli_must(json_sprintf(TRIAL_MODELS "%s", self->command.name, key));
        json_object_set_new(self->models, key, copy);
        code = code ?: put_model(self, json_string_value(copy), json_string_value(path));
    }
    return code;
}

int trial_download(struct remote *remote, const char *key, uint64_t version, struct bytes *out)
{
    struct remote_object object = {};
    int error = remote_stat(remote, key, 0, version, &object);
    if (error == 0 && object.size > 0) {
        cli_must_status(bytes_reserve(out, object.size));
        error = remote_read(remote, key, &object, 0, object.size, out->data);
        out->size = object.size;
    }
    if (error == ENOENT || error == ESTALE)
        cli_complain(remote->common, "%s is missing", key);
    remote_object_free(&object);
    return remote_exit_code(remote, error);
}
