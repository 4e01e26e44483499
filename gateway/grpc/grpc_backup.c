/* sluice.v1.Store.Backup and Restore: the bytes of GET /v1/backup, both ways. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/proto/sluice.pb-c.h"
#include "core/base/panic.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/grpc/protowire.h"
#include "gateway/service/backup/backups.h"
#include "gateway/service/backup/restore_gate.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/text/json_scan.h"
#include "protocol/wire.h"

#define PART_BYTES ((size_t)1 << 20) /* clients take messages of 4 MiB unless they say otherwise */

enum { PART_DATA = 1 };

static void release(void *state)
{
    free(state);
}

/* --- Backup ------------------------------------------------------------------------------------------------------- */

struct backup {
    struct backup_writer writer;
    bool asking;
};

/* The writer is the loop's: what is left of the call may be freed elsewhere. */
static void drop_writer(struct rpc *rpc)
{
    backup_writer_deinit(&((struct backup *)rpc->state)->writer);
}

static void backup_end(struct rpc *rpc, const struct sluice_answer *failure)
{
    drop_writer(rpc);
    if (failure != NULL)
        rpc_fail_answer(rpc, failure);
    else
        rpc_succeed(rpc, NULL);
}

static void backup_ask(struct rpc *rpc)
{
    struct backup *self = rpc->state;
    self->asking = true;
    backup_writer_next(&self->writer);
}

/* False: no memory. `room` as rpc_send says it. */
static bool send_parts(struct rpc *rpc, const struct bytes *blocks, bool *room)
{
    for (size_t at = 0, size; at < blocks->size; at += size) {
        struct rpc_message message = {0};
        size = blocks->size - at < PART_BYTES ? blocks->size - at : PART_BYTES;
        if (protowire_append_field(&message.head, PART_DATA, blocks->data + at, size) != SLUICE_OK) {
            rpc_message_free(&message);
            return false;
        }
        *room = rpc_send(rpc, &message);
    }
    return true;
}

static void backup_part(void *arg, struct bytes *blocks, bool last, const struct sluice_answer *failure)
{
    static const struct sluice_answer no_memory = {.status = SLUICE_MEMORY};
    struct rpc *rpc = arg;
    struct backup *self = rpc->state;
    bool room = true;
    self->asking = false;
    if (failure == NULL && !send_parts(rpc, blocks, &room))
        failure = &no_memory;
    if (failure != NULL || last)
        backup_end(rpc, failure);
    else if (room)
        backup_ask(rpc);
}

static void backup_ready(struct rpc *rpc)
{
    if (!((struct backup *)rpc->state)->asking)
        backup_ask(rpc);
}

static void backup_gone(struct rpc *rpc)
{
    drop_writer(rpc);
    rpc_fail(rpc, SLUICE_UNAVAILABLE, "the call was cancelled");
}

/* A field that is false cannot be told from one that is missing, so each part has a second field that leaves it out. */
static bool leave_out(struct rpc *rpc, const char *part, bool wanted_out)
{
    const struct parameter *parameter = rpc->call.operation->parameters;
    if (!wanted_out)
        return true;
    if (service_flag(&rpc->call, part))
        return service_refuse(&rpc->call, SLUICE_INVALID, "%s and no_%s exclude each other", part, part);
    while (strcmp(parameter->name, part) != 0)
        parameter++;
    return service_argument(&rpc->call, parameter, json_false());
}

static void backup_start(struct rpc *rpc)
{
    const Sluice__V1__BackupRequest *request = (const Sluice__V1__BackupRequest *)rpc->request;
    struct archive_wanted wanted;
    uint64_t at_ns = (uint64_t)request->at_ns;
    if (request->at_ns < 0) {
        rpc_fail(rpc, SLUICE_INVALID, "times must be nanoseconds since 1970 and not negative");
        return;
    }
    if (!rpc_time(rpc, "at_ns", false, NULL, 0, &at_ns) ||
        !rpc_passed(rpc, rpc__arguments(rpc) && leave_out(rpc, "history", request->no_history) &&
                             leave_out(rpc, "lambdas", request->no_lambdas) &&
                             leave_out(rpc, "tokens", request->no_tokens) &&
                             leave_out(rpc, "mirrors", request->no_mirrors) &&
                             leave_out(rpc, "image", request->no_image) && service_read_backup(&rpc->call, &wanted)))
        return;
    struct backup *self = calloc(1, sizeof(*self));
    rpc->state = self;
    if (self == NULL || !backup_writer_init(&self->writer, rpc_call(rpc), &wanted, backup_part, rpc))
        rpc_fail(rpc, SLUICE_MEMORY, NULL);
    else
        backup_ask(rpc);
}

/* --- Restore ------------------------------------------------------------------------------------------------------ */

struct restore {
    struct bytes parts; /* of which blocks are taken off the front */
    size_t taken;
    struct backup_reader reader;
    struct backup_block block;
    bool has_block; /* its header was read: the body follows */
    uint64_t cut_ns, versions;
    struct sluice_version *sent; /* the store has them; NULL: none */
    struct restore_gate gate;    /* each backup of the stream is one run */
    json_t *begin, *gaps;        /* of the current backup, for vanished_presume */
    json_t *presumed;            /* at its end, the notes that are still to be sent */
    const uint8_t *first_block;  /* of a chain of images, which is taken once the restore has begun */
    bool has_image;              /* that restore has begun */
    bool waiting;                /* for the store */
    bool gone;
};

static void restore_release(void *state)
{
    struct restore *self = state;
    free(self->sent);
    json_decref(self->begin);
    json_decref(self->gaps);
    json_decref(self->presumed);
    bytes_free(&self->parts);
    free(self);
}

static struct json_text member_of(struct json_text object, const char *name)
{
    (void)json_scan_token(&object);
    for (struct json_text item, before = {0}; (item = json_scan_value(&object)).size > 0; before = item)
        if (*item.data == ':' && before.size == strlen(name) + 2 && memcmp(before.data + 1, name, strlen(name)) == 0)
            return json_scan_value(&object);
    return (struct json_text){"", 0};
}

/* A backup's beginning can be long, so only these members are parsed. */
static json_t *parse_members(struct json_text object, const char *const *names)
{
    json_t *members = json_object();
    for (; *names != NULL; names++) {
        const struct json_text value = member_of(object, *names);
        if (json_scan_fits(value, JSON_SCAN_VALUES_MAX))
            (void)json_object_set_new(members, *names, json_loadb(value.data, value.size, JSON_DECODE_ANY, NULL));
    }
    return members;
}

/* The time of the cut that a backup begins with; false: its beginning says none. */
static bool read_begin(struct restore *self, const void *body, size_t size)
{
    static const char *const outer[] = {"kind", "since", "at_ns", "cut_ns", "notes", VANISHED_NOTED, NULL};
    static const char *const inner[] = {"pools", "shared_pools", NULL};
    const struct json_text text = {body, size};
    json_t *begin = parse_members(text, outer);
    (void)json_object_set_new(begin, "content", parse_members(member_of(text, "content"), inner));
    const char *cut = json_string_value(json_object_get(begin, "cut_ns"));
    const char *since = json_string_value(json_object_get(begin, "since"));
    if (cut != NULL)
        self->cut_ns = strtoull(cut, NULL, 10);
    self->gate = (struct restore_gate){.step = RESTORE_BEGIN, .until_ns = archive_time(begin, "at_ns")};
    backup_id_text(self->block.id, self->gate.backup);
    snprintf(self->gate.since, sizeof(self->gate.since), "%s", since != NULL ? since : "");
    json_decref(self->begin);
    json_decref(self->gaps);
    self->begin = begin;
    self->gaps = json_object();
    return cut != NULL;
}

/* False: the note replaces a pool, and this call changes no pools. */
static bool read_note(struct restore *self, const void *body, size_t size, bool *vanished)
{
    json_auto_t *note = json_loadb(body, size, 0, NULL);
    const char *kind = json_string_value(json_object_get(note, "note"));
    if (archive_time(note, "until_ns") > self->cut_ns)
        self->cut_ns = archive_time(note, "until_ns");
    const char *pool = json_string_value(json_object_get(note, "pool"));
    if (pool != NULL && json_object_size(self->gaps) < JSON_SCAN_VALUES_MAX && strlen(pool) <= WIRE_KEY_BYTES_MAX)
        (void)json_object_set_new(self->gaps, pool, json_integer((json_int_t)archive_time(note, "until_ns")));
    *vanished = kind != NULL && strcmp(kind, VANISHED_NOTE) == 0;
    return kind != NULL && strcmp(kind, "replaced") != 0;
}

static void restore_on(struct rpc *rpc);

static void restored(void *arg, const struct sluice_answer *answer)
{
    struct rpc *rpc = arg;
    struct restore *self = rpc->state;
    struct sluice_answer failure = *answer;
    char words[ARCHIVE_FAILURE_BYTES];
    free(self->sent);
    self->sent = NULL;
    self->waiting = false;
    if (self->gone) {
        rpc_fail(rpc, SLUICE_UNAVAILABLE, "the call was cancelled");
    } else if (answer->status != SLUICE_OK) {
        failure.detail = archive_failure(answer, words);
        rpc_fail_answer(rpc, &failure);
    } else {
        self->versions += self->block.count;
        restore_on(rpc);
    }
}

/* Sends the presumed notes one after another, and then ends the run. */
static void end_backup(void *arg, const struct sluice_answer *answer)
{
    struct rpc *rpc = arg;
    struct restore *self = rpc->state;
    struct sluice_client *client = rpc->shared->service->client;
    if (self->gone || answer->status != SLUICE_OK) {
        restored(rpc, answer);
        return;
    }
    const struct sluice_call call = rpc_call(rpc)->store;
    char *note = json_dumps(json_array_get(self->presumed, 0), JSON_COMPACT);
    if (note != NULL) {
        (void)json_array_remove(self->presumed, 0);
        archive_restore_note(client, &call, note, strlen(note), end_backup, rpc);
        free(note);
    } else if (self->presumed == NULL || json_array_size(self->presumed) > 0) {
        restored(rpc, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)});
    } else {
        self->gate.step = RESTORE_END;
        memcpy(self->gate.last, self->gate.backup, sizeof(self->gate.last));
        restore_gate_pass(client, &call, &self->gate, restored, rpc);
    }
}

static void take_first_block(void *arg, const struct sluice_answer *answer)
{
    struct rpc *rpc = arg;
    struct restore *self = rpc->state;
    if (self->gone || answer->status != SLUICE_OK)
        restored(rpc, answer);
    else
        image_restore_blocks(rpc->shared->service->client, &rpc_call(rpc)->store, self->first_block,
                             sizeof(self->block) + self->block.body_size, restored, rpc);
}

/* Takes the checked block at `at`. */
static void take_image_block(struct rpc *rpc, const uint8_t *at)
{
    struct restore *self = rpc->state;
    struct sluice_client *client = rpc->shared->service->client;
    const size_t size = sizeof(self->block) + self->block.body_size;
    self->has_block = false;
    self->taken += size;
    self->waiting = true;
    if (self->has_image) {
        image_restore_blocks(client, &rpc_call(rpc)->store, at, size, restored, rpc);
        return;
    }
    const struct slice body = {at + sizeof(self->block), self->block.body_size};
    if (member_of((struct json_text){body.data, body.size}, "since").size > 0) {
        restored(rpc, &(struct sluice_answer){
                          .status = SLUICE_CONFLICT,
                          .detail = "this image continues another one; send the whole chain in one call"});
        return;
    }
    char first[BACKUP_ID_TEXT_BYTES];
    backup_id_text(self->block.id, first);
    self->has_image = true;
    self->first_block = at;
    const struct image_restore request = {
        .call = rpc_call(rpc)->store, .first = first, .begin = body.data, .begin_size = body.size};
    backup_begin_image(client, &request, take_first_block, rpc);
}

/* The block whose header was read, if all of it is there: 1 it was taken, 0 more has to come, -1 the rpc is not ours
 * any more. */
static int take_block(struct rpc *rpc)
{
    struct restore *self = rpc->state;
    const uint8_t *at = self->parts.data + self->taken;
    size_t left = self->parts.size - self->taken;
    const char *why = NULL;
    enum sluice_status status = SLUICE_OK;
    if (!self->has_block) {
        if (left < sizeof(self->block))
            return 0;
        status = backup_block_read(&self->reader, at, &self->block, &why);
        self->has_block = true;
    }
    if (status == SLUICE_OK && left - sizeof(self->block) < self->block.body_size)
        return 0;
    const uint8_t *body = at + sizeof(self->block);
    if (status == SLUICE_OK)
        status = backup_body_read(&self->reader, &self->block, body, &why);
    if (status == SLUICE_OK && (self->reader.image || self->has_image)) {
        take_image_block(rpc, at);
        return -1;
    }
    if (status == SLUICE_OK && self->block.kind == BACKUP_BEGIN && !read_begin(self, body, self->block.body_size)) {
        status = SLUICE_INVALID;
        why = "the backup's first block has no timestamp";
    }
    bool vanished = false;
    if (status == SLUICE_OK && self->block.kind == BACKUP_NOTE &&
        !read_note(self, body, self->block.body_size, &vanished)) {
        status = SLUICE_INVALID;
        why = "this incremental backup replaces a pool; restore its chain with sluice restore";
    }
    if (status == SLUICE_OK && self->block.kind == BACKUP_KEYS) {
        status = SLUICE_INVALID;
        why = "this incremental backup has a gap in a shared pool; restore its chain with sluice restore";
    }
    bool stores = self->block.kind == BACKUP_RECORDS || self->block.kind == BACKUP_CHUNK;
    if (status == SLUICE_OK && stores)
        status = archive_versions(&self->block, body, self->cut_ns, &self->sent, &why);
    if (status != SLUICE_OK) {
        rpc_fail(rpc, status == SLUICE_MEMORY ? status : SLUICE_INVALID, why);
        return -1;
    }
    self->has_block = false;
    self->taken += sizeof(self->block) + self->block.body_size;
    if (self->block.kind == BACKUP_MARK || self->block.kind == BACKUP_LAMBDAS ||
        (self->block.kind == BACKUP_NOTE && !vanished))
        return 1;
    struct sluice_client *client = rpc->shared->service->client;
    const struct sluice_call call = rpc_call(rpc)->store;
    self->waiting = true;
    if (self->block.kind == BACKUP_END) {
        json_decref(self->presumed);
        self->presumed = vanished_presume(self->begin, self->gaps);
        end_backup(rpc, &(struct sluice_answer){.status = SLUICE_OK});
    } else if (stores) {
        archive_restore(client, &call, &self->block, self->sent, restored, rpc);
    } else if (vanished) {
        archive_restore_note(client, &call, body, self->block.body_size, restored, rpc);
    } else {
        restore_gate_pass(client, &call, &self->gate, restored, rpc);
    }
    return -1;
}

/* Takes the blocks that are there, then lets more come. */
static void restore_on(struct rpc *rpc)
{
    struct restore *self = rpc->state;
    int taken;
    do
        taken = take_block(rpc);
    while (taken > 0);
    if (taken < 0)
        return;
    self->parts.size -= self->taken;
    if (self->taken > 0 && self->parts.size > 0)
        memmove(self->parts.data, self->parts.data + self->taken, self->parts.size);
    self->taken = 0;
    rpc_next(rpc, self->parts.size);
}

static void restore_succeed(struct rpc *rpc)
{
    const struct restore *self = rpc->state;
    struct rpc_message message = {0};
    Sluice__V1__RestoreResponse response = SLUICE__V1__RESTORE_RESPONSE__INIT;
    response.versions = self->versions;
    if (protowire_append(&message.head, &response.base) == SLUICE_OK) {
        rpc_succeed(rpc, &message);
        return;
    }
    rpc_message_free(&message);
    rpc_fail(rpc, SLUICE_MEMORY, NULL);
}

/* Asks until the store is open. A response without a document starts that. */
static void end_image(void *arg, const struct sluice_answer *answer)
{
    struct rpc *rpc = arg;
    struct restore *self = rpc->state;
    json_auto_t *progress = answer->json != NULL ? json_loads(answer->json, 0, NULL) : NULL;
    self->waiting = !json_is_true(json_object_get(progress, "restored"));
    if (self->gone || answer->status != SLUICE_OK)
        restored(rpc, answer);
    else if (self->waiting)
        image_restore_end(rpc->shared->service->client, &rpc_call(rpc)->store, false, end_image, rpc);
    else
        restore_succeed(rpc);
}

static void restore_end(struct rpc *rpc)
{
    const struct restore *self = rpc->state;
    if (self == NULL || self->reader.open || self->parts.size > 0)
        rpc_fail(rpc, SLUICE_INVALID,
                 self != NULL && self->has_image
                     ? "the backup is truncated; the store stays closed until a restore has finished"
                     : "the backup is truncated; the part that arrived was restored");
    else if (self->has_image)
        end_image(rpc, &(struct sluice_answer){.status = SLUICE_OK});
    else
        restore_succeed(rpc);
}

static void restore_start(struct rpc *rpc)
{
    if (rpc->request == NULL) {
        restore_end(rpc);
        return;
    }
    if (rpc->state == NULL)
        rpc->state = calloc(1, sizeof(struct restore));
    struct restore *self = rpc->state;
    if (self == NULL ||
        (rpc->value != NULL && bytes_append(&self->parts, sluice_value_data(rpc->value), rpc->value_size) != SLUICE_OK))
        rpc_fail(rpc, SLUICE_MEMORY, NULL);
    else
        restore_on(rpc);
}

static void restore_gone(struct rpc *rpc)
{
    struct restore *self = rpc->state;
    if (self != NULL && self->waiting)
        self->gone = true; /* the store has its bytes */
    else
        rpc_fail(rpc, SLUICE_UNAVAILABLE, "the call was cancelled");
}

const struct rpc_method rpc_backup_methods[] = {
    {.path = "/sluice.v1.Store/Backup",
     .request = &sluice__v1__backup_request__descriptor,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = backup_start,
     .ready = backup_ready,
     .gone = backup_gone,
     .release = release},
    {.path = "/sluice.v1.Store/Restore",
     .takes_stream = true,
     .by_turns = true,
     .request = &sluice__v1__backup_part__descriptor,
     .value_field = PART_DATA,
     .request_bytes_max = RPC_SMALL_BYTES_MAX,
     .start = restore_start,
     .gone = restore_gone,
     .release = restore_release},
};
const size_t rpc_backup_method_count = sizeof(rpc_backup_methods) / sizeof(rpc_backup_methods[0]);
