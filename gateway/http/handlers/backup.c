/* Backups over HTTP: one stream of checked blocks, and their way back, a block a request. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/http/common/stream.h"
#include "gateway/service/auth/tokens.h"
#include "gateway/service/backup/backups.h"
#include "gateway/service/backup/restore_gate.h"

struct backup_state {
    struct stream stream;
    struct request *request;
    struct backup_writer writer;
    bool opened, asking, last;
};

static void ask_part(struct backup_state *self)
{
    self->asking = true;
    backup_writer_next(&self->writer);
}

static void on_drained(struct stream *stream)
{
    struct backup_state *self = (struct backup_state *)((char *)stream - offsetof(struct backup_state, stream));
    if (!self->asking && !self->last)
        ask_part(self);
}

static void open_stream(struct backup_state *self)
{
    self->opened = true;
    stream__open(&self->stream, self->request);
    self->stream.drained = on_drained;
    struct MHD_Response *response = stream__response(&self->stream);
    if (response != NULL) {
        reply__header(response, "Content-Type", "application/vnd.sluice.backup");
        reply__header(response, "X-Content-Type-Options", "nosniff");
    }
    reply__response(self->request, 200, response);
}

static void on_part(void *arg, struct bytes *blocks, bool last, const struct sluice_answer *failure)
{
    struct backup_state *self = arg;
    self->asking = false;
    if (failure != NULL && !self->opened) {
        reply__answer_problem(self->request, failure);
        return;
    }
    if (!self->opened)
        open_stream(self);
    if (failure != NULL) {
        stream__push(&self->stream, NULL); /* broken off, so that nobody takes the part for the whole */
        return;
    }
    struct emit text = {.out = *blocks};
    *blocks = (struct bytes){0};
    stream__push_text(&self->stream, &text);
    self->last = last;
    if (last)
        stream__end(&self->stream);
}

static void release_backup(struct request *request)
{
    struct backup_state *self = request->state;
    if (self->opened)
        stream__close(&self->stream);
    backup_writer_deinit(&self->writer);
    free(self);
}

void backup__run(struct request *request)
{
    struct archive_wanted wanted;
    if (!request__passed(request, service_read_backup(&request->call, &wanted)))
        return;
    struct backup_state *self = calloc(1, sizeof(*self));
    if (self == NULL || !backup_writer_init(&self->writer, &request->call, &wanted, on_part, self)) {
        free(self);
        reply__problem(request, SLUICE_MEMORY, "there is no memory for a stream now; try again");
        return;
    }
    self->request = request;
    request->state = self;
    request->release = release_backup;
    ask_part(self);
}

/* --- The way back ------------------------------------------------------------------------------------------------- */

static bool read_cut(struct request *request, uint64_t *cut)
{
    size_t size;
    const char *text = request__parameter(request, "cut", &size);
    *cut = 0;
    return text == NULL || (size == 1 && text[0] == '0') || request__time(request, "cut", text, size, cut);
}

static bool read_id(struct request *request, const char *name, bool required, char out[BACKUP_ID_TEXT_BYTES])
{
    uint8_t id[BACKUP_ID_BYTES];
    const char *text = request__parameter(request, name, NULL);
    if (text == NULL ? required : !backup_id_parse(text, id)) {
        reply__problem(request, SLUICE_INVALID, "%s must be the ID of a backup, 32 hexadecimal digits", name);
        return false;
    }
    snprintf(out, BACKUP_ID_TEXT_BYTES, "%s", text != NULL ? text : "");
    return true;
}

static bool read_gate(struct request *request, struct restore_gate *out)
{
    const char *step = service_text(&request->call, "step");
    *out = (struct restore_gate){0};
    if (!read_id(request, "backup", step != NULL, out->backup))
        return false;
    if (step == NULL) {
        out->step = out->backup[0] != '\0' ? RESTORE_BLOCK : RESTORE_LONE_BLOCK;
        return true;
    }
    out->until_ns = service_number(&request->call, "until");
    if (out->until_ns == 0) {
        reply__problem(request, SLUICE_INVALID, "step must be begin or end, and needs until=TIME");
        return false;
    }
    out->step = strcmp(step, "begin") == 0 ? RESTORE_BEGIN : RESTORE_END;
    out->final = service_flag(&request->call, "final");
    return out->step == RESTORE_BEGIN ? read_id(request, "since", false, out->since)
                                      : read_id(request, "last", false, out->last);
}

bool restore__check(struct request *request)
{
    uint64_t cut;
    struct restore_gate gate;
    return service_text(&request->call, "token_id") != NULL || (read_cut(request, &cut) && read_gate(request, &gate));
}

static void on_restored(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    char words[ARCHIVE_FAILURE_BYTES];
    if (answer->status == SLUICE_CONFLICT) {
        reply__problem(request, answer->status, "%s", archive_failure(answer, words));
        return;
    }
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    struct emit json = {0};
    emit_text(&json, "{\"restored\":true}");
    reply__json_at(request, &json, answer->at_ns);
}

struct restore_state {
    struct sluice_version *versions;
    struct backup_block block;
    const uint8_t *body;
};

static void release_versions(struct request *request)
{
    struct restore_state *self = request->state;
    free(self->versions);
    free(self);
}

static void on_admitted(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    const struct restore_state *self = request->state;
    if (answer->status != SLUICE_OK)
        on_restored(request, answer);
    else if (self->block.kind == BACKUP_NOTE)
        archive_restore_note(request->call.service->client, &request->call.store, self->body, self->block.body_size,
                             on_restored, request);
    else
        archive_restore(request->call.service->client, &request->call.store, &self->block, self->versions, on_restored,
                        request);
}

/* One block of versions or a note, checked. NULL: it has replied. */
static const uint8_t *read_block(struct request *request, struct backup_block *block)
{
    const uint8_t *data = (const uint8_t *)collect__data(&request->body);
    const char *why = "it is shorter than a block header";
    struct backup_reader reader = {.open = true};
    enum sluice_status status = SLUICE_INVALID;
    if (request->body.size >= sizeof(*block)) {
        /* Its place in the backup is the business of who reads the file. */
        memcpy(block, data, sizeof(*block));
        reader.next = block->number;
        reader.image = block->version == BACKUP_VERSION_IMAGE;
        memcpy(reader.id, block->id, sizeof(reader.id));
        status = backup_block_read(&reader, data, block, &why);
    }
    if (status == SLUICE_OK &&
        ((block->kind != BACKUP_RECORDS && block->kind != BACKUP_CHUNK && block->kind != BACKUP_NOTE) ||
         block->body_size != request->body.size - sizeof(*block))) {
        status = SLUICE_INVALID;
        why = reader.image ? "it is of an image; restore it with sluice restore, or back up with format=9"
                           : "send exactly one complete block of versions per request";
    }
    if (status == SLUICE_OK)
        status = backup_body_read(&reader, block, data + sizeof(*block), &why);
    if (status == SLUICE_OK)
        return data + sizeof(*block);
    reply__problem(request, SLUICE_INVALID, "the body is not a valid backup block: %s", why);
    return NULL;
}

static void restore_block(struct request *request, struct restore_gate *gate)
{
    struct backup_block block;
    uint64_t cut;
    const uint8_t *body = read_block(request, &block);
    if (body == NULL || !read_cut(request, &cut))
        return;
    const char *why = NULL;
    struct restore_state *self = calloc(1, sizeof(*self));
    enum sluice_status status = self == NULL ? SLUICE_MEMORY : SLUICE_OK;
    if (status == SLUICE_OK && block.kind != BACKUP_NOTE)
        status = archive_versions(&block, body, cut, &self->versions, &why);
    if (status != SLUICE_OK) {
        free(self);
        reply__problem(request, status, "%s", why != NULL ? why : "there is no memory for this request now; try again");
        return;
    }
    if (block.kind == BACKUP_RECORDS && service_flag(&request->call, "all_keys"))
        archive_versions_have_all_keys(&block, self->versions);
    self->block = block;
    self->body = body;
    request->state = self;
    request->release = release_versions;
    if (gate->step == RESTORE_LONE_BLOCK)
        backup_id_text(block.id, gate->backup);
    gate->cut = cut != 0;
    restore_gate_pass(request->call.service->client, &request->call.store, gate, on_admitted, request);
}

void restore__run(struct request *request)
{
    struct restore_gate gate;
    if (service_text(&request->call, "image") != NULL) {
        restore_image__run(request, service_text(&request->call, "image"));
        return;
    }
    if (service_text(&request->call, "token_id") != NULL) {
        service_restore_token(&request->call, collect__data(&request->body), request->body.size, reply__done, request);
        return;
    }
    if (service_number(&request->call, "known") != 0) {
        sluice__restore_known(request->call.service->client, &request->call.store,
                              service_number(&request->call, "known"), on_restored, request);
        return;
    }
    if (service_flag(&request->call, "waiting")) {
        archive_restore_waiting(request->call.service->client, &request->call.store, collect__data(&request->body),
                                request->body.size, on_restored, request);
        return;
    }
    if (!read_gate(request, &gate))
        return;
    if (gate.step == RESTORE_BLOCK || gate.step == RESTORE_LONE_BLOCK)
        restore_block(request, &gate);
    else if (request->body.size > 0)
        reply__problem(request, SLUICE_INVALID, "a request with step has no body; send blocks without step");
    else
        restore_gate_pass(request->call.service->client, &request->call.store, &gate, on_restored, request);
}
