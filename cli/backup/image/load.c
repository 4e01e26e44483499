#include "cli/backup/image/load.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/common/retry.h"

#define BATCH_BYTES     (4U << 20)
#define SILENCE_SECONDS 600 /* the store may have to examine every key before a restore begins again */
#define POLL_MS_MIN     10
#define POLL_MS_MAX     500

static int post(const struct image_load *self, const char *path, const struct bytes *body, bool begins,
                struct http_answer *answer)
{
    struct http_request request = {.method = "POST",
                                   .path = path,
                                   .body = body->data,
                                   .body_size = body->size,
                                   .repeatable = true,
                                   .silence_s = SILENCE_SECONDS,
                                   .quiet = {begins ? 422 : 0, begins && self->optional ? 409 : 0}};
    if (body->size > 0)
        http_add(self->store, &request, "Content-Type", "application/vnd.sluice.backup");
    return http_call(self->store, &request, answer);
}

int image_load_begin(struct image_load *self, const char *first, const struct bytes *block)
{
    struct http_answer answer = {0};
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/restore?image=begin"));
    cli_query(&path, "backup", first);
    cli_query(&path, "omit", self->omit);
    const int code = post(self, cli_text(&path), block, true, &answer);
    if (answer.status == 422 || (answer.status == 409 && self->optional)) {
        json_auto_t *problem = json_loadb((const char *)answer.body.data, answer.body.size, 0, NULL);
        self->mismatch = cli_must(strdup(backup_text(problem, "detail")));
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int flush(struct image_load *self)
{
    struct http_answer answer = {0};
    const int code =
        self->batch.size > 0 ? post(self, "/v1/restore?image=blocks", &self->batch, false, &answer) : CLI_OK;
    http_answer_free(&answer);
    self->batch.size = 0;
    return code;
}

int image_load_block(struct image_load *self, const struct backup_file *file)
{
    int code = self->batch.size + file->body.size > BATCH_BYTES ? flush(self) : CLI_OK;
    backup_file_append_block(file, &self->batch);
    if (code == CLI_OK && file->block.kind == BACKUP_END)
        code = flush(self);
    if (code == CLI_OK)
        backup_progress_add(&self->progress, &file->block);
    return code;
}

static int load_image(struct image_load *self, const struct chain_image *image)
{
    struct backup_file file;
    if (!backup_file_open(self->store, &file, image->path))
        return CLI_ERROR;
    int code = CLI_OK;
    if (fseeko(file.file, (off_t)image->offset, SEEK_SET) != 0) {
        cli_complain(self->store, "%s: %s", image->path, strerror(errno));
        code = CLI_ERROR;
    }
    file.offset = image->offset;
    while (code == CLI_OK && file.block.kind != BACKUP_END)
        code = backup_file_next(self->store, &file) == 1 ? image_load_block(self, &file) : CLI_ERROR;
    backup_file_close(&file);
    return code;
}

int image_load_chain(struct image_load *self, const struct image_chain *chain, size_t length)
{
    int code = CLI_OK;
    self->progress.total_bytes = length == chain->length ? chain->bytes : 0;
    for (size_t i = 0; code == CLI_OK && i < length; i++)
        code = load_image(self, &chain->images[i]);
    backup_progress(&self->progress, true);
    return code;
}

int image_load_end(struct image_load *self, bool paused)
{
    struct retry poll = {.pause_ms = POLL_MS_MIN, .pause_ms_max = POLL_MS_MAX};
    bool shown = false, restored = false;
    int code = CLI_OK;
    do {
        struct http_answer answer = {0};
        char left[CLI_NUMBER_BYTES];
        code = post(self, paused ? "/v1/restore?image=end&paused=true" : "/v1/restore?image=end", &self->batch, false,
                    &answer);
        json_auto_t *state = code == CLI_OK ? http_json(self->store, &answer) : NULL;
        http_answer_free(&answer);
        code = code == CLI_OK && state == NULL ? CLI_ERROR : code;
        restored = json_is_true(json_object_get(state, "restored"));
        shown = shown || (code == CLI_OK && !restored && isatty(STDERR_FILENO) != 0);
        if (shown)
            (void)fprintf(stderr, "\rfilling the replicas, %s shards left   ", cli_member(state, "shards_left", left));
    } while (code == CLI_OK && !restored && retry_wait(&poll));
    if (shown)
        (void)fputc('\n', stderr);
    return code;
}

void image_load_free(struct image_load *self)
{
    bytes_free(&self->batch);
    free(self->mismatch);
}
