/* Writes a copy of versions: objects and definitions, but no work in progress of lambdas. Behind each block of versions
 * stands a mark from which the stream can be had again if it breaks. archive_pools.c decides what is read. */
#include "gateway/service/backup/archive__.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/random.h"
#include "gateway/service/call.h"
#include "gateway/text/emit.h"
#include "gateway/text/parse.h"
#include "protocol/backup/restored_order.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/result_origin.h"
#include "protocol/lambda/run.h"
#include "protocol/map/takeover.h"

#define PAGE_RECORDS     1000u
#define PATIENCE_MS      60000u /* without an answer of any shard, where the caller names no time: values may be large */
#define MAP_WAIT_MS      5000u
#define IN_TRANSIT_BYTES (32u << 20)

/* --- Parts -------------------------------------------------------------------------------------------------------- */

static void writer_free(struct archive_writer *self)
{
    /* A stream that has begun may be resumed, so its pin is left to expire. */
    if (self->plan.number == 0)
        sluice__pin_advance(self->pin, 0);
    sluice__pin_destroy(self->pin);
    json_decref(self->key_lists);
    json_decref(self->lost_keys);
    json_decref(self->origin);
    emit_free(&self->notes);
    archive__free_search(&self->readings);
    archive__free_inventory(self->inventory);
    json_decref(self->definitions);
    bytes_free(&self->page.records);
    free(self->page.cursor);
    free(self->cursor);
    free(self);
}

void archive_writer_destroy(struct archive_writer *self)
{
    if (self == NULL)
        return;
    self->given_up = true;
    if (!self->asking)
        writer_free(self);
}

/* Whoever gets a part may destroy the writer: the last thing that is done with it. */
void archive__fail(struct archive_writer *self, enum sluice_status status)
{
    const struct sluice_answer failure = {.status = status};
    self->part(self->arg, NULL, false, &failure);
}

void archive__send(struct archive_writer *self, struct emit *out, bool last)
{
    if (self->notes.out.size > 0 || self->notes.failed) {
        emit_bytes(&self->notes, out->out.data, out->out.size);
        self->notes.failed |= out->failed;
        emit_free(out);
        *out = self->notes;
        self->notes = (struct emit){0};
    }
    if (out->failed)
        archive__fail(self, SLUICE_MEMORY);
    else
        self->part(self->arg, &out->out, last, NULL);
    emit_free(out);
}

bool archive__over(struct archive_writer *self, const struct sluice_answer *answer)
{
    self->asking = false;
    if (self->given_up)
        writer_free(self);
    else if (answer->status != SLUICE_OK)
        self->part(self->arg, NULL, false, answer);
    else
        return false;
    return true;
}

void archive__next_phase(struct archive_writer *self)
{
    struct plan *plan = &self->plan;
    if (plan->phase == PHASE_HELD) {
        archive__next_hold(self);
        return;
    }
    if (plan->phase == PHASE_CUT && plan->site.cut != plan->at) {
        plan->phase = PHASE_RANGE;
        return;
    }
    plan->pool = sluice__backup_pool_after(self->client, plan->pool);
    plan->phase = plan->pool == 0 ? PHASE_END : PHASE_POOL;
}

void archive__keep_cursor(struct archive_writer *self, const struct sluice_answer *answer, struct emit *out)
{
    free(self->cursor);
    self->cursor = answer->cursor != NULL ? strdup(answer->cursor) : NULL;
    out->failed |= answer->cursor != NULL && self->cursor == NULL;
}

/* --- Pages --- */

static void note_lost_values(struct archive_writer *self, const struct sluice_answer *answer)
{
    for (size_t i = 0; i < answer->object_count; i++)
        if (answer->objects[i].lost)
            archive__note_unreadable(self, &answer->objects[i]);
}

static void send_page(struct archive_writer *self, const struct sluice_answer *answer, bool in_parts)
{
    struct emit out = {0};
    if (in_parts) {
        archive__hold_page(self, answer);
        return;
    }
    archive__put_objects(self, answer, BACKUP_RECORDS, &out);
    archive__keep_cursor(self, answer, &out);
    if (answer->cursor == NULL)
        archive__next_phase(self);
    archive__put_mark(self, &out);
    archive__send(self, &out, false);
}

static void send_listed(struct archive_writer *self, const struct sluice_answer *answer, bool in_parts)
{
    struct sluice_object *objects = calloc(answer->object_count + 1, sizeof(*objects));
    struct sluice_answer arranged = *answer;
    if (objects == NULL) {
        archive__fail(self, SLUICE_MEMORY);
        return;
    }
    arranged.objects = objects;
    arranged.object_count = archive__arrange_carried(self, answer, in_parts, objects);
    send_page(self, &arranged, in_parts);
    free(objects);
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    static const struct sluice_answer empty = {.status = SLUICE_OK};
    if (archive__skips_pool(self, answer->status))
        answer = &empty;
    if (archive__over(self, answer) || (answer->gap_count > 0 && !archive__passes_gap(self, answer->gaps)))
        return;
    note_lost_values(self, answer);
    bool in_parts = self->plan.sent > 0;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (object->large == NULL && !object->lost && object->data_size != object->size) {
            archive__fail(self, SLUICE_INTERNAL);
            return;
        }
        in_parts = in_parts || object->large != NULL;
    }
    (archive__is_listing(&self->plan) ? send_listed : send_page)(self, answer, in_parts);
}

static void ask_listing(struct archive_writer *self)
{
    const struct plan *plan = &self->plan;
    const bool held = plan->phase == PHASE_HELD;
    const struct sluice_list list = {.call = self->call,
                                     .prefix = "",
                                     .limit = PAGE_RECORDS,
                                     .cursor = self->cursor,
                                     .at_ns = held ? plan->site.hold : plan->site.cut,
                                     .values = true,
                                     .truncate = true,
                                     .deleted = true,
                                     .gaps = true,
                                     .pool = plan->pool};
    const struct site_list site = {.written_from = held ? plan->site.listed + 1 : 0,
                                   .replaced_by = held ? plan->site.cut : 0,
                                   .tags_from = plan->tags ? 1 : ORDER_WITHOUT_TAGS,
                                   .carries = true};
    sluice__site_list(self->client, &list, site, on_page, self);
}

/* A full backup leaves purged versions out. An incremental one cannot: its chain would have a gap. */
static void ask_range(struct archive_writer *self)
{
    const struct plan *plan = &self->plan;
    const bool incremental = plan->cut == 0 && plan->after != 0;
    const struct sluice_range range = {.call = self->call,
                                       .prefix = "",
                                       .time_from_ns = plan->after + 1,
                                       .time_to_ns = plan->at,
                                       .limit = PAGE_RECORDS,
                                       .cursor = self->cursor,
                                       .values = true,
                                       .truncate = true,
                                       .gaps = true,
                                       .pool = plan->pool};
    sluice__site_range(self->client, &range, incremental, plan->tags ? RANGE_WITH_ORIGINS : ORDER_WITHOUT_TAGS, on_page,
                       self);
}

void archive__ask_page(struct archive_writer *self)
{
    self->asking = true;
    if (archive__ask_keys(self))
        return;
    if (archive__is_listing(&self->plan))
        ask_listing(self);
    else if (self->plan.phase != PHASE_POOL)
        ask_range(self);
    else if (!archive__search_readings(self))
        archive__begin_pool(self);
}

/* --- Lambdas: their files, parked events, state and wheels --- */

static const char *const lambda_prefixes[] = {PARKED_PREFIX, RUN_STATE_POOL "/", WHEELS_PREFIX};

static void ask_preface(struct archive_writer *self);

static void on_parked(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct emit out = {0};
    if (archive__over(self, answer))
        return;
    note_lost_values(self, answer);
    archive__put_objects(self, answer, BACKUP_LAMBDAS, &out);
    archive__keep_cursor(self, answer, &out);
    if (answer->cursor == NULL && ++self->listed == sizeof(lambda_prefixes) / sizeof(lambda_prefixes[0])) {
        self->preface = false;
        archive__put_mark(self, &out);
    }
    if (out.out.size == 0 && !out.failed) /* nobody asks for more after an empty part */
        ask_preface(self);
    else
        archive__send(self, &out, false);
}

/* The members that define further versions of a lambda, each with a file. */
static const char *const other_versions[] = {"canary", TAKEOVER_SERVING};
#define LAMBDA_FILES (1 + sizeof(other_versions) / sizeof(other_versions[0]))

/* NULL: the lambda has no such version. */
static const json_t *file_definition(const struct archive_writer *self, size_t file)
{
    const json_t *lambda = json_array_get(json_object_get(self->definitions, "lambdas"), file / LAMBDA_FILES);
    return file % LAMBDA_FILES == 0 ? lambda : json_object_get(lambda, other_versions[file % LAMBDA_FILES - 1]);
}

/* A graph's stages run the same file as their lambda. Their records have the time of the upload and no value. */
static bool file_sent(const struct archive_writer *self)
{
    const json_t *sha256 = json_object_get(file_definition(self, self->file), "sha256");
    for (size_t i = 0; i < self->file; i++)
        if (json_equal(json_object_get(file_definition(self, i), "sha256"), sha256))
            return true;
    return false;
}

static void on_file(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct emit out = {0};
    bool missing = answer->status == SLUICE_GONE || answer->status == SLUICE_NOT_FOUND ||
                   answer->status == SLUICE_DELETED || answer->status == SLUICE_CORRUPT;
    if (missing && !self->given_up) {
        /* If the copy is missing too, the objects are still backed up; the reader reports the lambda. */
        self->file += self->in_service;
        self->in_service = !self->in_service;
        ask_preface(self);
        return;
    }
    if (archive__over(self, answer))
        return;
    self->file++;
    self->in_service = false;
    archive__put_objects(self, answer, BACKUP_LAMBDAS, &out);
    archive__send(self, &out, false);
}

static void ask_preface(struct archive_writer *self)
{
    char key[128];
    size_t files = LAMBDA_FILES * json_array_size(json_object_get(self->definitions, "lambdas"));
    struct sluice_call call = self->call;
    call.admin = true;
    self->asking = true;
    while (self->file < files && file_definition(self, self->file) == NULL)
        self->file++;
    if (self->file == files) {
        const char *prefix = lambda_prefixes[self->listed];
        /* Like the lambdas' files, wheels are those of the present. */
        uint64_t at = strcmp(prefix, WHEELS_PREFIX) == 0 ? 0 : self->plan.at;
        const struct sluice_list list = {.call = call,
                                         .prefix = prefix,
                                         .prefix_size = strlen(prefix),
                                         .limit = PAGE_RECORDS,
                                         .cursor = self->cursor,
                                         .at_ns = at,
                                         .values = true};
        sluice_backup_list(self->client, &list, on_parked, self);
        return;
    }
    const char *name = json_string_value(json_object_get(file_definition(self, self->file), "name"));
    json_int_t version = json_integer_value(json_object_get(file_definition(self, self->file), "version"));
    snprintf(key, sizeof(key), "_sluice/lambdas/%s%s", name, self->in_service ? "/in-service" : "");
    const struct sluice_get get = {.call = call,
                                   .key = key,
                                   .key_size = strlen(key),
                                   .version = self->in_service ? 0 : (uint64_t)version,
                                   .head = file_sent(self)};
    sluice_get(self->client, &get, on_file, self);
}

/* --- Histories --- */

uint64_t archive_time(const json_t *document, const char *name)
{
    const char *text = json_string_value(json_object_get(document, name));
    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

/* Orders the map group's clock after the backup's time, so that a later change of history has a later time. */
static void ask_state(struct archive_writer *self, struct sluice_backup_state request, sluice_done done)
{
    request.call =
        (struct sluice_call){.timeout_ms = self->call.timeout_ms, .after_ns = self->plan.at, .admin = request.lambdas};
    self->asking = true;
    sluice_backup_state(self->client, &request, done, self);
}

/* A pool that was removed during the backup is in it only in part. */
static void on_state_again(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer changed = {
        .status = SLUICE_GONE,
        .detail = "a pool was removed, or the store was restored, during the backup; start it again"};
    static const struct sluice_answer released = {.status = SLUICE_GONE,
                                                  .detail = "a hold was removed during the backup; start it again"};
    struct archive_writer *self = arg;
    struct emit out = {0};
    if (archive__over(self, answer))
        return;
    json_t *state = json_loads(answer->json, 0, NULL);
    uint64_t time = archive_time(state, "changed");
    bool read = state != NULL;
    json_decref(state);
    self->unchecked = false;
    if (!read) {
        archive__fail(self, SLUICE_MEMORY);
    } else if (self->plan.changed != 0 ? time != self->plan.changed : time > self->plan.at) {
        self->part(self->arg, NULL, false, &changed);
    } else if (archive__holds_changed(self)) {
        self->part(self->arg, NULL, false, &released);
    } else if (self->plan.phase == PHASE_END) {
        sluice__pin_advance(self->pin, 0);
        archive__put_end(self, &out);
        archive__send(self, &out, true);
    } else {
        archive__ask_page(self);
    }
}

/* --- The beginning: which time, from where on, which pools ---------------------------------------------------------
 */

static void on_pools(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct emit out = {0};
    if (archive__over(self, answer))
        return;
    archive__put_begin(self, answer->json, &out);
    self->preface = json_array_size(json_object_get(self->definitions, "lambdas")) > 0;
    if (!self->preface)
        archive__put_mark(self, &out); /* the first block of versions may be the one that takes long */
    archive__send(self, &out, false);
}

void archive__begin_stream(struct archive_writer *self)
{
    self->asking = true;
    if (!archive__ask_inventory(self))
        sluice_pool_get(self->client, &self->call, NULL, on_pools, self);
}

static void on_state_kept(void *arg, const struct sluice_answer *answer);

static void ask_state_kept(struct archive_writer *self, const char *cursor)
{
    struct sluice_list list = {.call = self->call,
                               .prefix = RUN_STATE_POOL "/",
                               .prefix_size = strlen(RUN_STATE_POOL "/"),
                               .limit = PAGE_RECORDS,
                               .cursor = cursor,
                               .at_ns = self->plan.at};
    list.call.admin = true;
    sluice_list(self->client, &list, on_state_kept, self);
}

static void on_state_kept(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer no_state = {
        .status = SLUICE_GONE,
        .detail = "the state of lambdas is kept for only a minute after it changes, or under a hold; back up the "
                  "present, or leave the lambdas out"};
    struct archive_writer *self = arg;
    if (archive__over(self, answer->status == SLUICE_GONE ? &no_state : answer))
        return;
    self->asking = true;
    if (answer->cursor != NULL)
        ask_state_kept(self, answer->cursor);
    else
        archive__begin_stream(self);
}

/* The stream cannot report an error once it has begun, so the state of lambdas is listed once beforehand. */
void archive__ask_pools(struct archive_writer *self)
{
    self->asking = true;
    if (json_array_size(json_object_get(self->definitions, "lambdas")) > 0)
        ask_state_kept(self, NULL);
    else
        archive__begin_stream(self);
}

/* `sluice backup` tells by this whose folder it writes to. A restore that has not ended has made no successor yet. */
static json_t *origin_of(json_t *state)
{
    const char *cause = "", *first = "", *current = "";
    (void)json_unpack(state, "{s:s, s:{s:s, s:s}}", "cause", &cause, "restore", "first", &first, "current", &current);
    const bool restored = first[0] != '\0' && current[0] == '\0';
    return json_pack("{s:s, s:s*, s:O*, s:O*}", "cause",
                     json_is_true(json_object_get(state, "recorded")) ? cause : "unrecorded", "restored_from",
                     restored ? first : NULL, "restore", restored ? json_object_get(state, "restore") : NULL, "ended",
                     json_object_get(state, "ended"));
}

static void on_state(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, answer))
        return;
    json_t *state = json_loads(answer->json, 0, NULL);
    if (state == NULL) {
        archive__fail(self, SLUICE_MEMORY);
        return;
    }
    self->plan.history = archive_time(state, "history");
    self->plan.changed = archive_time(state, "changed");
    self->definitions = json_incref(json_object_get(state, "lambdas"));
    self->origin = origin_of(state);
    json_decref(state);
    archive__plan_pools(self);
}

void archive__on_time(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, answer))
        return;
    self->plan.at = answer->at_ns;
    ask_state(self,
              (struct sluice_backup_state){
                  .since_ns = self->plan.after, .since_history = self->plan.history, .lambdas = self->lambdas},
              on_state);
}

static bool has_fan_in(const struct map *map)
{
    for (size_t i = 0; i < map->lambda_count; i++)
        for (const struct map_lambda *lambda = &map->lambdas[i]; lambda != NULL; lambda = lambda->canary)
            for (size_t k = 0; k < lambda->watch_count; k++)
                if (map_watch_is_fan_in(lambda->watches[k].kind, lambda->watches[k].pattern))
                    return true;
    return false;
}

static void on_map(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    (void)answer;
    if (self->given_up) {
        writer_free(self);
        return;
    }
    const struct map *map = sluice__map(self->client);
    self->plan.tags = self->lambdas && map->lambda_count > 0;
    self->plan.fans_in = self->plan.tags && has_fan_in(map);
    archive__pin(self);
}

/* The newest map tells what the backup must pin. If it does not come in a moment, the client's own will do. */
static void begin(struct archive_writer *self)
{
    for (size_t i = 0; i < sizeof(self->plan.id); i += 8) {
        uint64_t lot = random_os();
        memcpy(self->plan.id + i, &lot, sizeof(lot));
    }
    uint32_t wait_ms = self->call.timeout_ms / 4 < MAP_WAIT_MS ? self->call.timeout_ms / 4 + 1 : MAP_WAIT_MS;
    const struct sluice_backup_state request = {.call = {.timeout_ms = wait_ms}};
    self->asking = true;
    sluice_backup_state(self->client, &request, on_map, self);
}

struct archive_writer *archive_writer_create(const struct service_call *caller, const struct archive_wanted *wanted,
                                             archive_part part, void *arg)
{
    const char *cursor;
    struct sluice_client *client = caller->service->client;
    struct archive_writer *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    *self = (struct archive_writer){.client = client,
                                    .call = caller->store,
                                    .part = part,
                                    .arg = arg,
                                    .history = wanted->history,
                                    .lambdas = wanted->lambdas,
                                    .remotes = wanted->mirrors,
                                    .unchecked = wanted->cursor != NULL};
    if (self->call.timeout_ms == 0)
        self->call.timeout_ms = PATIENCE_MS;
    const char *error = archive__read_wanted(wanted, &self->plan, self->since, &cursor);
    ASSERT(error == NULL);
    if ((cursor[0] != '\0' && (self->cursor = strdup(cursor)) == NULL) ||
        (self->inventory = archive__create_inventory(caller, wanted)) == NULL) {
        free(self->cursor);
        free(self);
        return NULL;
    }
    if (wanted->cursor != NULL)
        self->pin = sluice__pin_create(client, self->plan.at);
    return self;
}

/* A broken stream resumes from the last mark that arrived, so a pool stays pinned while its end may be in a socket. */
static void release_pools(struct archive_writer *self)
{
    if (self->preface || self->plan.bytes < self->release_bytes)
        return;
    if (self->release_pool != 0)
        sluice__pin_advance(self->pin, self->release_pool);
    self->release_pool = self->plan.pool;
    self->release_bytes = self->plan.bytes + IN_TRANSIT_BYTES;
}

void archive_writer_next(struct archive_writer *self)
{
    ASSERT(!self->asking && !self->given_up);
    release_pools(self);
    if (self->plan.phase == PHASE_START)
        begin(self);
    else if (self->preface)
        ask_preface(self);
    else if (self->page.records.size > 0)
        archive__send_held(self);
    else if (self->plan.phase == PHASE_END || self->unchecked)
        ask_state(self, (struct sluice_backup_state){0}, on_state_again);
    else
        archive__ask_page(self);
}
